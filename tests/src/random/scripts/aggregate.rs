//! Aggregates and window functions.
//!
//! Their arguments refer only to the query's own relations: an aggregate over outer columns alone would belong to the outer query.

use super::expression::canonical;
use super::generator::{Generator, Scope};
use super::types::Class;
use crate::random::piece::{Piece, all};

const HAVE_MIN_AND_MAX: &str = "Integer Decimal Float Text Char Citext Moment Time Timetz Interval Integers Texts Inet Money Enum Oid Lsn";
/// Above this many rows, frames are bounded and no aggregate collects its input: the work would be quadratic.
const COLLECTED_ROWS_MAX: u64 = 300;

impl Generator<'_> {
    /// An aggregate of any class.
    pub fn aggregate(&self, scope: &Scope, depth: u32) -> (Piece, &'static Class) {
        let class = if self.dice.chance(0.5) { self.class(scope) } else { Class::named(self.dice.pick(&["Integer", "Text", "Decimal"])) };
        match self.aggregate_of(class, scope, depth) {
            Some(piece) => (piece, class),
            None => ("count(*)".into(), Class::named("Integer")),
        }
    }

    /// An aggregate of this class, if the class has any.
    pub fn aggregate_of(&self, class: &'static Class, scope: &Scope, depth: u32) -> Option<Piece> {
        let filter = self.perhaps(0.15, || all![" filter (where ", self.condition(scope, depth), ")"]);
        let is_small = scope.size <= COLLECTED_ROWS_MAX;
        let body = match (class.name, self.dice.below(6)) {
            ("Integer", 0..=2) => {
                all!["count(distinct ", self.expression(self.comparable_class(scope), scope, depth.max(1)), ")", filter]
            }
            ("Text", 0..=2) if is_small => self.collection(scope, depth, &format!(" order by {}", scope.total_order()), filter),
            ("Text", 3) if is_small => {
                // The argument and the sort key must stay the same expression.
                let argument = self.expression(class, scope, 0).text();
                all![format!("string_agg(distinct {argument}::text, ',' order by {argument}::text{})", self.direction()), filter]
            }
            (_, 0) if class.is_comparable() && !class.is_among("Integers Texts") => {
                let call = self.dice.pick(&["percentile_disc(0.5)", "mode()"]);
                canonical(class, all![call, " within group (order by ", self.expression(class, scope, depth), ")", filter])
            }
            _ => self.unordered(class, scope, depth, filter)?,
        };
        // Not marked as an expression: the shrinker would replace it by its argument, which has many rows.
        Some(body)
    }

    /// An aggregate that ignores the order of its input. `suffix` is its `FILTER` or `OVER` clause.
    fn unordered(&self, class: &'static Class, scope: &Scope, depth: u32, suffix: Piece) -> Option<Piece> {
        let argument = || self.expression(class, scope, depth);
        let integer = || self.expression(Class::named("Integer"), scope, depth);
        Some(match (class.name, self.dice.below(4)) {
            ("Bool", _) => all![self.dice.pick(&["bool_and(", "bool_or("]), argument(), ")", suffix],
            ("Integer", 0) => all!["count(*)", suffix],
            ("Integer", 1 | 2) => all!["count(", self.collected(scope, depth), ")", suffix],
            ("Decimal", 0..=2) => all![self.dice.pick(&["sum(", "avg("]), argument(), ")", suffix],
            ("Float", 0) => all!["sum((", integer(), " % 100)::float8)", suffix],
            ("Interval" | "Money", 0) => all!["sum(", argument(), ")", suffix],
            _ if class.is_among(HAVE_MIN_AND_MAX) => canonical(class, all![self.dice.pick(&["min(", "max("]), argument(), ")", suffix]),
            _ => return None,
        })
    }

    /// The text of an aggregate that keeps all its input in order.
    fn collection(&self, scope: &Scope, depth: u32, order: &str, suffix: Piece) -> Piece {
        let (before, after) = self.dice.pick(&[
            ("(array_agg(", ")::text"),
            ("(json_agg(", ")::text"),
            ("(jsonb_agg(", ")::text"),
            ("to_json(array_agg(", ")::text"),
        ]);
        all![before, self.collected(scope, depth), order, ")", suffix, after]
    }

    /// One window function. A query has only one: two could number identical rows in different orders.
    pub fn window(&self, scope: &Scope, depth: u32) -> (Piece, &'static Class) {
        let scope = &scope.without_subqueries();
        let partition = self.perhaps(0.4, || all!["partition by ", self.expression(self.comparable_class(scope), scope, 0), " "]);
        let key = self.comparable_value(scope);
        let start = all![" over (", partition, "order by ", key.text.as_str(), self.direction()];
        let (integer, class) = (Class::named("Integer"), self.class(scope));
        let is_small = scope.size <= COLLECTED_ROWS_MAX;
        let aggregate = |over: Piece| match self.unordered(class, scope, depth, over.clone()) {
            Some(piece) => (piece, class),
            None => (all!["count(*)", over], integer),
        };
        let offsets = ["0", "1", "2"].as_slice();
        match self.dice.below(10) {
            0 => return (all![self.dice.pick(&["rank()", "dense_rank()"]), start, ")"], integer),
            1 if is_small => return aggregate(all![start, self.frame("groups", offsets, true), ")"]),
            2..=5 if is_small => return aggregate(all![start, self.frame("range", range_offsets(key.class), true), ")"]),
            _ => {}
        }
        let over = all![start, ", ", scope.total_order(), self.frame("rows", offsets, is_small), ")"];
        let (function, rest) =
            self.dice.pick(&[("lag(", ")"), ("lead(", ", 2)"), ("first_value(", ")"), ("last_value(", ")"), ("nth_value(", ", 2)")]);
        match self.dice.below(6) {
            0 => (all![self.dice.pick(&["row_number()", "ntile(3)"]), over], integer),
            1 if scope.size <= 50 => (self.collection(scope, depth, "", over), Class::named("Text")),
            2 => (all!["to_json(", function, self.collected(scope, depth), rest, over, ")::text"], Class::named("Text")),
            3 => aggregate(over),
            _ => (all![function, self.expression(class, scope, depth), rest, over], class),
        }
    }

    fn frame(&self, mode: &str, offsets: &[&str], may_be_unbounded: bool) -> Piece {
        let bound = |side: &str| match self.dice.among(offsets.iter()) {
            Some(offset) if self.dice.chance(0.65) => format!("{offset} {side}"),
            _ if may_be_unbounded && self.dice.chance(0.5) => format!("unbounded {side}"),
            _ => "current row".to_owned(),
        };
        let (start, end) = match (self.dice.among(offsets.iter()), self.dice.among(offsets.iter())) {
            (Some(first), Some(second)) if self.dice.chance(0.2) => {
                let side = self.dice.pick(&["preceding", "following"]);
                (format!("{first} {side}"), format!("{second} {side}"))
            }
            _ => (bound("preceding"), bound("following")),
        };
        let exclusion = self.perhaps(0.25, || self.dice.pick(&[" exclude current row", " exclude group", " exclude ties"]).into());
        all![format!(" {mode} between {start} and {end}"), exclusion]
    }
}

/// Offsets of a `RANGE` frame that every type of the class accepts.
fn range_offsets(class: &Class) -> &'static [&'static str] {
    match class.name {
        "Integer" => &["0", "1", "2", "100000", "4000000000"],
        "Decimal" | "Float" => &["0", "1", "2"],
        "Moment" | "Time" | "Timetz" | "Interval" => {
            &["interval '12 hours'", "interval '1 day'", "interval '36 hours'", "interval '1 mon'"]
        }
        _ => &[],
    }
}
