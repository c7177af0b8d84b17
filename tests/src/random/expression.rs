//! Expressions of a wanted type. Each stands in parentheses or is a call, so that any can stand anywhere.

use rand::Rng as _;
use rand::seq::IteratorRandom;

use super::catalog::{Call, Form};
use super::maker::{Maker, Scope};
use super::piece::{Piece, all};
use super::types::Type;

/// What certain arguments have to be: function, argument, literals.
const WORDS: [(&str, usize, &[&str]); 14] = [
    ("date_trunc", 0, &["'year'::text", "'month'::text", "'week'::text", "'day'::text", "'hour'::text", "'quarter'::text"]),
    ("date_trunc", 2, &["'UTC'::text", "'Europe/Berlin'::text"]),
    ("date_part", 0, &["'year'::text", "'month'::text", "'day'::text", "'epoch'::text"]),
    ("\"extract\"", 0, &["'year'::text", "'month'::text", "'day'::text", "'epoch'::text"]),
    ("timezone", 0, &["'UTC'::text", "'Europe/Berlin'::text", "'America/New_York'::text", "'1 hour'::interval"]),
    ("date_bin", 0, &["'15 minutes'::interval", "'2 days'::interval"]),
    ("to_char", 1, &["'YYYY-MM-DD'::text", "'FM000'::text", "'HH24:MI:SS'::text", "'999D99'::text"]),
    ("regexp_replace", 3, &["'g'::text", "'i'::text", "''::text"]),
    ("regexp_match", 2, &["'i'::text", "''::text"]),
    ("regexp_like", 2, &["'i'::text", "''::text"]),
    ("regexp_split_to_array", 2, &["'i'::text", "''::text"]),
    ("width_bucket", 3, &["3", "5"]),
    ("similar_escape", 1, &["'#'::text"]),
    ("like_escape", 1, &["'#'::text"]),
];

/// Casts that nearly every value survives.
const CASTS: [(Type, Type); 26] = [
    (Type::Int4, Type::Int8),
    (Type::Int4, Type::Numeric),
    (Type::Int4, Type::Float8),
    (Type::Int4, Type::Text),
    (Type::Int4, Type::Bool),
    (Type::Bool, Type::Int4),
    (Type::Bool, Type::Text),
    (Type::Int8, Type::Numeric),
    (Type::Int8, Type::Text),
    (Type::Numeric, Type::Int4),
    (Type::Numeric, Type::Int8),
    (Type::Numeric, Type::Float8),
    (Type::Float8, Type::Numeric),
    (Type::Date, Type::Timestamp),
    (Type::Date, Type::Timestamptz),
    (Type::Date, Type::Text),
    (Type::Timestamp, Type::Date),
    (Type::Timestamp, Type::Time),
    (Type::Timestamp, Type::Timestamptz),
    (Type::Timestamptz, Type::Timestamp),
    (Type::Timestamptz, Type::Date),
    (Type::Time, Type::Interval),
    (Type::Interval, Type::Time),
    (Type::Uuid, Type::Text),
    (Type::Int4s, Type::Text),
    (Type::Texts, Type::Text),
];

impl Maker<'_> {
    /// An expression of a type, at most so many calls deep.
    pub fn value(&mut self, of: Type, scope: &Scope, depth: u32) -> Piece {
        let choice = self.rng.random_range(0..18);
        let body = match choice {
            _ if depth == 0 => self.leaf(of, scope),
            0..=4 => self.leaf(of, scope),
            5 => {
                let (condition, yes, no) =
                    (self.value(Type::Bool, scope, depth - 1), self.value(of, scope, depth - 1), self.value(of, scope, 0));
                all!["(case when ", condition, " then ", yes, " else ", no, " end)"]
            }
            6 => {
                let name = if of.exact() { *self.pick(&["coalesce", "nullif", "greatest", "least"]) } else { "coalesce" };
                all![name, "(", self.value(of, scope, depth - 1), ", ", self.value(of, scope, 0), ")"]
            }
            7 if !scope.closed => self.subquery(of, scope),
            8 => self.cast(of, scope, depth - 1),
            _ if of == Type::Bool && choice < 15 => self.condition(scope, depth - 1),
            _ => self.call(of, scope, depth - 1),
        };
        Piece::value(of, body)
    }

    /// A column or a literal.
    fn leaf(&mut self, of: Type, scope: &Scope) -> Piece {
        let columns = scope.of(of);
        if !columns.is_empty() && self.chance(0.8) {
            return self.pick(&columns).clone();
        }
        self.literal(of.values(), of).into()
    }

    fn cast(&mut self, to: Type, scope: &Scope, depth: u32) -> Piece {
        let from: Vec<Type> = CASTS.iter().filter(|cast| cast.1 == to).map(|cast| cast.0).collect();
        if from.is_empty() {
            return self.leaf(to, scope);
        }
        let from = *self.pick(&from);
        all!["(", self.value(from, scope, depth), ")::", to.name()]
    }

    fn call(&mut self, of: Type, scope: &Scope, depth: u32) -> Piece {
        let catalog = self.catalog;
        let Some(calls) = catalog.calls.get(&of).and_then(|names| names.values().choose(&mut self.rng)) else {
            return self.leaf(of, scope);
        };
        let call = self.pick(calls);
        let arguments = (0..call.arguments.len()).map(|n| self.argument(call, n, scope, depth)).collect();
        call.with(arguments)
    }

    /// An argument that the function takes: few statements are to end in an error.
    pub(super) fn argument(&mut self, call: &Call, n: usize, scope: &Scope, depth: u32) -> Piece {
        let of = call.arguments[n];
        if let Some((_, _, words)) = WORDS.iter().find(|(name, at, _)| *name == call.name && *at == n && of != Type::Bytea) {
            return (*self.pick(words)).into();
        }
        // Nothing is divided by zero.
        if n == 1 && matches!(call.name.as_str(), "/" | "%" | "div" | "mod") {
            return self.literal(&of.values()[1..], of).into();
        }
        // Lengths, positions and digits.
        let counts = call.form == Form::Function && of == Type::Int4 && call.arguments.iter().any(|other| *other != Type::Int4);
        if counts {
            return self.rng.random_range(1..=4).to_string().into();
        }
        self.value(of, scope, depth)
    }

    /// What only conditions are made of.
    fn condition(&mut self, scope: &Scope, depth: u32) -> Piece {
        let exact: Vec<Type> = Type::all().filter(|of| of.exact()).collect();
        // What the tables have is compared more often than what they do not.
        let of = match scope.exact().as_slice() {
            [] => *self.pick(&exact),
            there => self.pick(there).of,
        };
        let value = self.value(of, scope, depth);
        match self.rng.random_range(0..14) {
            0 | 1 => {
                let word = *self.pick(&[" and ", " or "]);
                all!["(", self.value(Type::Bool, scope, depth), word, self.value(Type::Bool, scope, depth), ")"]
            }
            2 => all!["(not ", self.value(Type::Bool, scope, depth), ")"],
            3 => all!["(", value, *self.pick(&[" is null)", " is not null)"])],
            4 => {
                let items = (0..self.rng.random_range(1..=4)).map(|_| self.value(of, scope, 0)).collect();
                all!["(", value, *self.pick(&[" in (", " in (", " not in ("]), Piece::List(items, ", "), "))"]
            }
            5 => all!["(", value, " between ", self.value(of, scope, 0), " and ", self.value(of, scope, 0), ")"],
            6 => all!["(", value, *self.pick(&[" is distinct from ", " is not distinct from "]), self.value(of, scope, 0), ")"],
            7 if !scope.closed => {
                let (from, inner) = self.relation(0);
                let condition = self.value(Type::Bool, &inner.inside(scope), 1);
                let query = Piece::query(all![
                    "select ",
                    Piece::Columns(vec!["1".into()]),
                    " from ",
                    from,
                    Piece::maybe(all![" where ", condition])
                ]);
                all!["(", *self.pick(&["exists", "not exists"]), " (", query, "))"]
            }
            8 if !scope.closed => {
                let compared = *self.pick(&[" in ", " not in ", " = any ", " <> all ", " < any ", " >= all "]);
                let (from, inner) = self.relation(0);
                let inside = inner.inside(scope);
                let column = self.value(of, &inside, 1);
                let condition = self.perhaps(0.5, |maker| all![" where ", maker.value(Type::Bool, &inside, 1)]);
                all![
                    "(",
                    value,
                    compared,
                    "(",
                    Piece::query(all!["select ", Piece::Columns(vec![column]), " from ", from, condition]),
                    "))"
                ]
            }
            9 => {
                let pattern = *self.pick(&["'%a%'", "'a%'", "'_b%'", "'%'", "'ab'"]);
                all!["(", self.value(Type::Text, scope, depth), *self.pick(&[" like ", " ilike ", " not like "]), pattern, ")"]
            }
            _ => {
                let compared = *self.pick(&[" = ", " = ", " <> ", " < ", " <= ", " > ", " >= "]);
                all!["(", value, compared, self.value(of, scope, 0), ")"]
            }
        }
    }

    /// A query of one value.
    fn subquery(&mut self, of: Type, scope: &Scope) -> Piece {
        let (from, inner) = self.relation(0);
        let inside = inner.inside(scope);
        let condition = self.perhaps(0.7, |maker| all![" where ", maker.value(Type::Bool, &inside, 1)]);
        if of.exact() && self.chance(0.5) {
            let column = Piece::Columns(vec![self.value(of, &inside, 1)]);
            let order = *self.pick(&[" order by 1 limit 1", " order by 1 desc limit 1", " order by 1 desc nulls last limit 1 offset 1"]);
            return all!["(", Piece::query(all!["select ", column, " from ", from, condition, order]), ")"];
        }
        match self.aggregate(of, &inner) {
            Some(column) => all!["(", Piece::query(all!["select ", Piece::Columns(vec![column]), " from ", from, condition]), ")"],
            None => self.leaf(of, scope),
        }
    }

    /// An aggregate that gives a type and does not care for the order of its rows.
    pub(super) fn aggregate(&mut self, of: Type, scope: &Scope) -> Option<Piece> {
        let scope = &Scope { closed: true, ..scope.clone() };
        let filter = self.perhaps(0.15, |maker| all![" filter (where ", maker.value(Type::Bool, scope, 1), ")"]);
        let sorted = match of {
            Type::Int8 if self.chance(0.5) => return Some(Piece::value(of, all!["count(*)", filter])),
            Type::Text if self.chance(0.5) => Some((Type::Text, "string_agg(", ", ','")),
            Type::Int4s if self.chance(0.7) => Some((Type::Int4, "array_agg(", "")),
            Type::Texts if self.chance(0.7) => Some((Type::Text, "array_agg(", "")),
            _ => None,
        };
        if let Some((from, name, rest)) = sorted {
            let (value, direction) = (self.value(from, scope, 1), *self.pick(&["", " desc", " nulls first"]));
            // One text: what is sorted and what it is sorted by stay the same.
            let sorted = all![name, &value, rest, " order by ", &value, direction, ")"].text();
            return Some(Piece::value(of, all![sorted, filter]));
        }
        let catalog = self.catalog;
        let call = catalog.aggregates.get(&of)?.iter().choose(&mut self.rng)?;
        let distinct = if call.arguments[0].exact() && self.chance(0.2) { "distinct " } else { "" };
        Some(Piece::value(of, all![format!("{}({distinct}", call.name), self.value(call.arguments[0], scope, 1), ")", filter]))
    }
}
