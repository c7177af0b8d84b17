//! The state that all productions share: random choices, fresh names, and what an expression can refer to.

use std::cell::{Cell, RefCell};

use meridian_clock::{Entropy, Rng};
use rand::Rng as _;

use super::schema::Schema;
use super::types::{Class, Type};
use crate::random::piece::Piece;

/// Row combinations that one statement may have to visit, so that a timeout means a fault.
pub const WORK_MAX: u64 = 40_000;

/// Random choices through a shared reference, so that productions can nest in one Rust expression.
pub struct Dice(RefCell<Rng>);

impl Dice {
    pub fn new(seed: u64, purpose: &str) -> Dice {
        Dice(RefCell::new(Entropy::seeded(seed).fork(purpose).rng()))
    }

    pub fn below(&self, limit: u64) -> u64 {
        self.0.borrow_mut().random_range(0..limit)
    }

    pub fn chance(&self, probability: f64) -> bool {
        self.0.borrow_mut().random_bool(probability)
    }

    /// One element of a list that is not empty.
    pub fn pick<T: Clone>(&self, from: &[T]) -> T {
        from[self.below(from.len() as u64) as usize].clone()
    }

    /// One of these, if there are any.
    pub fn among<T: Clone>(&self, from: impl Iterator<Item = T>) -> Option<T> {
        let from: Vec<T> = from.collect();
        (!from.is_empty()).then(|| self.pick(&from))
    }

    /// A value of a type. The first few come most often, so that joins and groups find equal values.
    pub fn value(&self, of: &Type) -> &'static str {
        let values = of.values();
        self.pick(if self.chance(0.55) { &values[..values.len().min(3)] } else { &values[..] })
    }
}

/// A column, a parameter or an output of a query.
#[derive(Clone, Debug)]
pub struct Value {
    pub text: String,
    pub class: &'static Class,
    /// Its type, if that is known.
    pub of: Option<&'static Type>,
}

/// A relation whose whole row can be referred to.
#[derive(Clone, Debug)]
pub struct Row {
    pub alias: String,
    /// Rows with the same shape have the same type.
    pub shape: String,
    pub fields: Vec<Value>,
}

/// What an expression can refer to.
#[derive(Clone, Debug)]
pub struct Scope {
    pub values: Vec<Value>,
    pub rows: Vec<Row>,
    /// Sort keys under which only identical rows tie (D3).
    pub key: Vec<String>,
    /// An integer column without duplicates.
    pub unique: Option<String>,
    /// A column and a direction by which a subquery has sorted its rows, which tempts a planner to omit a later sort.
    pub sorted_by: Option<(Value, &'static str)>,
    /// An upper bound of the number of rows.
    pub size: u64,
    pub allows_subqueries: bool,
}

impl Default for Scope {
    fn default() -> Self {
        Scope { values: Vec::new(), rows: Vec::new(), key: Vec::new(), unique: None, sorted_by: None, size: 1, allows_subqueries: true }
    }
}

impl Scope {
    /// The scope of a relation with these columns.
    pub fn of_relation(alias: &str, shape: &str, fields: Vec<Value>, size: u64) -> Scope {
        let values = fields.iter().map(|field| Value { text: format!("{alias}.{}", field.text), ..field.clone() }).collect();
        let rows = vec![Row { alias: alias.to_owned(), shape: shape.to_owned(), fields }];
        Scope { values, rows, key: vec![format!("{alias}::text")], size: size.max(1), ..Scope::default() }
    }

    /// Both scopes at once, as in a join or a correlated subquery.
    pub fn with(&self, other: &Scope) -> Scope {
        Scope {
            values: [self.values.as_slice(), other.values.as_slice()].concat(),
            rows: [self.rows.as_slice(), other.rows.as_slice()].concat(),
            key: [self.key.as_slice(), other.key.as_slice()].concat(),
            unique: None,
            sorted_by: self.sorted_by.clone().or_else(|| other.sorted_by.clone()),
            size: self.size.saturating_mul(other.size),
            allows_subqueries: self.allows_subqueries && other.allows_subqueries,
        }
    }

    pub fn without_subqueries(&self) -> Scope {
        Scope { allows_subqueries: false, ..self.clone() }
    }

    pub fn total_order(&self) -> String {
        self.key.join(", ")
    }
}

/// Generates one case over a schema.
pub struct Generator<'s> {
    pub schema: &'s Schema,
    pub dice: Dice,
    names: Cell<u32>,
    /// Literals used so far. They recur, because a planner may confuse expressions that look alike.
    pub literals: RefCell<Vec<Value>>,
}

impl<'s> Generator<'s> {
    /// Cases do not depend on each other: one can be generated alone.
    pub fn new(schema: &'s Schema, seed: u64, number: u64) -> Self {
        Generator { schema, dice: Dice::new(seed, &format!("case {number}")), names: Cell::new(0), literals: RefCell::default() }
    }

    /// A name that nothing else in the case has.
    pub fn name(&self, prefix: &str) -> String {
        self.names.set(self.names.get() + 1);
        format!("{prefix}{}", self.names.get())
    }

    /// With this probability a piece that the shrinker may remove; otherwise nothing.
    pub fn perhaps(&self, probability: f64, piece: impl FnOnce() -> Piece) -> Piece {
        if self.dice.chance(probability) { Piece::maybe(piece()) } else { "".into() }
    }

    /// From one to `most` of something.
    pub fn some<T>(&self, most: u64, mut one: impl FnMut() -> T) -> Vec<T> {
        (0..=self.dice.below(most)).map(|_| one()).collect()
    }

    /// A class, usually that of a visible value.
    pub fn class(&self, scope: &Scope) -> &'static Class {
        match self.dice.among(scope.values.iter()) {
            Some(value) if self.dice.chance(0.85) => value.class,
            _ if self.dice.chance(0.4) => Class::named(self.dice.pick(&["Bool", "Decimal", "Float", "Text"])),
            _ => self.dice.pick(&self.schema.types).class(),
        }
    }

    /// A class whose values can be compared.
    pub fn comparable_class(&self, scope: &Scope) -> &'static Class {
        Some(self.class(scope)).filter(|class| class.is_comparable()).unwrap_or(Class::named("Integer"))
    }

    /// A visible value that can be compared, or a constant if there is none.
    pub fn comparable_value(&self, scope: &Scope) -> Value {
        let found = self.dice.among(scope.values.iter().filter(|value| value.class.is_comparable()));
        found.cloned().unwrap_or_else(|| self.literal(Class::named("Integer")))
    }

    pub fn direction(&self) -> &'static str {
        self.dice.pick(&["", "", "", " desc", " desc", " nulls first", " desc nulls last"])
    }
}
