//! Scalar expressions, conditions and whole rows. None of them can fail (D1).

use super::generator::{Generator, Row, Scope, Value, WORK_MAX};
use super::types::{Class, TYPES, quoted};
use crate::random::piece::{Kind, Piece, all};

const COMPARISONS: [&str; 10] = [" = ", " = ", " = ", " <> ", " < ", " <= ", " > ", " >= ", " is distinct from ", " is not distinct from "];

/// Marks a piece as an expression, which the shrinker may replace by another of its class.
pub fn typed(class: &Class, body: impl Into<Piece>) -> Piece {
    Piece::Whole(Kind::Class(class.simplest), Box::new(body.into()))
}

/// The canonical form of a value (D2).
pub fn canonical(class: &Class, body: impl Into<Piece>) -> Piece {
    let (before, after) = class.canonical();
    all![before, body.into(), after]
}

/// A rule as the text before its first placeholder, and each placeholder with the text after it.
fn placeholders(rule: &str) -> (&str, impl Iterator<Item = (&str, &str)>) {
    let mut parts = rule.split('$');
    let start = parts.next().unwrap_or_default();
    (start, parts.map(|part| part.split_at(part.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(part.len()))))
}

impl Generator<'_> {
    pub fn expression(&self, class: &'static Class, scope: &Scope, depth: u32) -> Piece {
        if depth == 0 || self.dice.chance(0.2) && class.name != "Bool" {
            return typed(class, self.leaf(class, scope));
        }
        let body = match self.dice.below(20) {
            0..=11 if class.name == "Bool" => self.predicate(scope, depth - 1),
            0..=6 => self.conditional(class, scope, depth - 1),
            7 | 8 if self.may_nest(scope) => self.scalar_subquery(class, scope, depth - 1),
            9 => self.field(class, scope, depth - 1),
            _ => self.rule(class, scope, depth - 1),
        };
        typed(class, body)
    }

    pub fn condition(&self, scope: &Scope, depth: u32) -> Piece {
        self.expression(Class::named("Bool"), scope, depth.max(1))
    }

    fn may_nest(&self, scope: &Scope) -> bool {
        scope.allows_subqueries && scope.size <= WORK_MAX / 4
    }

    fn leaf(&self, class: &'static Class, scope: &Scope) -> Piece {
        let own = self.dice.chance(0.6) && scope.values.iter().any(|value| value.class == class);
        match self.dice.among(scope.values.iter().filter(|value| if own { value.class == class } else { class.accepts(value.class) })) {
            Some(value) if self.dice.chance(0.8) => value.text.as_str().into(),
            _ => self.literal(class).text.into(),
        }
    }

    pub fn literal(&self, class: &'static Class) -> Value {
        let earlier = self.dice.among(self.literals.borrow().iter().filter(|value| class.accepts(value.class))).cloned();
        if let Some(value) = earlier.filter(|_| self.dice.chance(0.4)) {
            return value;
        }
        let own = self.dice.chance(0.5);
        let of = self
            .dice
            .among(TYPES.iter().filter(|of| if own { of.class() == class } else { class.accepts(of.class()) }))
            .expect("every class has a type");
        let text = match self.dice.value(of) {
            _ if self.dice.chance(0.06) => format!("null::{}", of.name),
            value => of.literal(value),
        };
        let value = Value { text, class: of.class(), of: Some(of) };
        self.literals.borrow_mut().push(value.clone());
        value
    }

    /// One of the class's rules whose operands this schema has.
    fn rule(&self, class: &'static Class, scope: &Scope, depth: u32) -> Piece {
        let available = |name: &str| match Class::find(name) {
            Some(operand) => operand == class || name == "Bool" || self.schema.types.iter().any(|of| of.class() == operand),
            None => name == "Any" || !scope.rows.is_empty(),
        };
        let Some(rule) = self.dice.among(class.rules.iter().filter(|rule| placeholders(rule).1.all(|(name, _)| available(name)))) else {
            return self.leaf(class, scope);
        };
        let (start, rest) = placeholders(rule);
        let mut parts = vec![Piece::from(start)];
        for (name, after) in rest {
            parts.push(match name {
                "Any" => self.expression(self.class(scope), scope, depth),
                "Row" => self.record(&self.dice.pick(&scope.rows), scope, depth + 1),
                _ => self.expression(Class::named(name), scope, depth),
            });
            parts.push(after.into());
        }
        Piece::All(parts)
    }

    /// The forms that unify the types of their operands.
    fn conditional(&self, class: &'static Class, scope: &Scope, depth: u32) -> Piece {
        let operand = || self.expression(class, scope, depth);
        match self.dice.below(8) {
            0 | 1 if class.is_comparable() => all!["nullif(", operand(), ", ", operand(), ")"],
            2 if class.is_comparable() => all![self.dice.pick(&["greatest(", "least("]), operand(), ", ", operand(), ")"],
            3 => {
                let compared = self.comparable_class(scope);
                let key = || self.expression(compared, scope, depth);
                let branches = Piece::List(self.some(2, || all![" when ", key(), " then ", operand()]), "");
                all!["(case ", key(), branches, self.perhaps(0.7, || all![" else ", operand()]), " end)"]
            }
            4 => {
                let otherwise = self.perhaps(0.7, || all![" else ", operand()]);
                all!["(case when ", self.condition(scope, depth), " then ", operand(), otherwise, " end)"]
            }
            _ => all!["coalesce(", operand(), ", ", Piece::List(self.some(2, operand), ", "), ")"],
        }
    }

    fn predicate(&self, scope: &Scope, depth: u32) -> Piece {
        let class = self.comparable_class(scope);
        let operand = || self.expression(class, scope, depth);
        let (comparison, not) = (self.dice.pick(&COMPARISONS), self.dice.pick(&["", "", " not"]));
        match self.dice.below(14) {
            0 => all!["(", operand(), not, self.dice.pick(&[" between ", " between symmetric "]), operand(), " and ", operand(), ")"],
            1 => all!["(", operand(), not, " in (", Piece::List(self.some(4, operand), ", "), "))"],
            2 => {
                let second = self.comparable_class(scope);
                let pair = || all!["(", operand(), ", ", self.expression(second, scope, depth), ")"];
                all!["(", pair(), comparison, pair(), ")"]
            }
            3 | 4 => self.row_comparison(scope, depth).unwrap_or_else(|| self.column_test(scope)),
            5 | 6 if self.may_nest(scope) => {
                let (from, inner) = self.relation(scope, depth.max(1));
                all!["(", not, " exists (select from ", from, " where ", self.join_condition(scope, &inner, depth), "))"]
            }
            7 if self.may_nest(scope) => {
                let quantifier = self.dice.pick(&[" in (", " in (", " not in (", " < any (", " >= all ("]);
                let outer = if self.dice.chance(0.5) { scope.clone() } else { Scope { size: scope.size, ..Scope::default() } };
                all!["(", operand(), quantifier, self.select_of(&[class], &outer, depth).piece, "))"]
            }
            8..=10 => self.column_test(scope),
            _ => all!["(", operand(), comparison, operand(), ")"],
        }
    }

    /// A column against a constant: what indexes and partition pruning serve.
    pub fn column_test(&self, scope: &Scope) -> Piece {
        let column = self.comparable_value(scope);
        let constant = match column.of {
            Some(of) if of.name != "pair" && self.dice.chance(0.4) => quoted(self.dice.value(of)),
            _ if column.class.is_among("Integer Decimal") => self.literal(Class::named("Float")).text,
            _ => self.literal(column.class).text,
        };
        all!["(", column.text, self.dice.pick(&COMPARISONS), constant, ")"]
    }

    /// Two whole rows of one type.
    pub fn row_comparison(&self, scope: &Scope, depth: u32) -> Option<Piece> {
        let left = self.dice.among(scope.rows.iter().filter(|row| row.fields.iter().all(|field| field.class.is_comparable())))?;
        let right = self.dice.among(scope.rows.iter().filter(|row| row.shape == left.shape && row.alias != left.alias)).unwrap_or(left);
        let side = |row: &Row| if self.dice.chance(0.3) { format!("{}.*", row.alias).into() } else { self.record(row, scope, depth) };
        Some(all!["(", side(left), self.dice.pick(&COMPARISONS), side(right), ")"])
    }

    /// An expression whose value is a whole row of the type of `row`.
    pub fn record(&self, row: &Row, scope: &Scope, depth: u32) -> Piece {
        let alias = row.alias.as_str();
        if depth == 0 {
            return alias.into();
        }
        let other = self.dice.among(scope.rows.iter().filter(|other| other.shape == row.shape)).unwrap_or(row).alias.as_str();
        match self.dice.below(9) {
            0 => all!["(case when ", self.condition(scope, depth - 1), " then ", alias, " end)"],
            1 => all!["coalesce(", alias, ", ", other, ")"],
            2 => all!["(array[", alias, ", ", other, "])[2]"],
            3 if scope.allows_subqueries => all!["(select ", alias, ")"],
            _ => alias.into(),
        }
    }

    fn field(&self, class: &'static Class, scope: &Scope, depth: u32) -> Piece {
        let fields = scope.rows.iter().flat_map(|row| row.fields.iter().map(move |field| (row, field)));
        match self.dice.among(fields.filter(|(_, field)| class.accepts(field.class))) {
            // PostgreSQL finds the fields of a computed row only if its type has a name.
            Some((row, field)) if row.shape == row.alias => format!("({}).{}", row.alias, field.text).into(),
            Some((row, field)) => all!["(", self.record(row, scope, depth + 1), ").", field.text.as_str()],
            None => self.leaf(class, scope),
        }
    }

    fn scalar_subquery(&self, class: &'static Class, outer: &Scope, depth: u32) -> Piece {
        let (from, inner) = self.relation(outer, depth);
        let both = inner.with(outer);
        let source = all![" from ", from, self.perhaps(0.7, || all![" where ", self.join_condition(outer, &inner, depth)])];
        let order = format!(" order by {}", inner.total_order());
        if class.name == "Text" && self.dice.chance(0.4) {
            return all!["to_json(array(select ", self.collected(&inner, depth), source, order, " limit 3))::text"];
        }
        match self.aggregate_of(class, &Scope { size: both.size, ..inner }, depth) {
            Some(aggregate) if self.dice.chance(0.6) => all!["(select ", aggregate, source, ")"],
            _ => all!["(select ", self.expression(class, &both, depth), source, order, " limit 1)"],
        }
    }

    /// What an array or a JSON aggregate collects: a whole row or a scalar. Arrays of different lengths would fail.
    pub fn collected(&self, scope: &Scope, depth: u32) -> Piece {
        match self.dice.among(scope.rows.iter()) {
            Some(row) if self.dice.chance(0.4) => self.record(row, scope, depth),
            _ => {
                let class = Some(self.class(scope)).filter(|class| !class.is_among("Integers Texts"));
                self.expression(class.unwrap_or(Class::named("Text")), scope, depth)
            }
        }
    }
}
