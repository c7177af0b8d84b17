//! The type modifier of a bound expression: the length of a `varchar(10)`, the precision and scale of a `numeric(8, 2)`.
//!
//! An expression has one only if all of its values conform to it. The rules are PostgreSQL's.

use super::expr::{Expr, FunctionRef, SubqueryKind};
use super::logical::{ColInfo, Subquery, subquery_ref};
use crate::functions::collation::COLLATED;
use crate::types::own::attributes;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Where the modifiers of columns and subqueries are found.
#[derive(Clone, Copy)]
pub(crate) struct Modifiers<'a> {
    /// Columns by number.
    pub cols: &'a [ColInfo],
    /// Subqueries of expressions.
    pub subqueries: &'a [Subquery],
}

impl Modifiers<'_> {
    /// The modifier of an expression's type.
    pub fn of(self, e: &Expr) -> i32 {
        match e {
            Expr::Column { ordinal, ty } => self.cols.get(*ordinal).map_or(NO_TYPMOD, |col| match col.ty.base_with(col.typmod) {
                _ if col.ty == *ty => col.typmod,
                (base, typmod) if base == *ty => typmod,
                _ => NO_TYPMOD,
            }),
            Expr::Cast { typmod, .. } => *typmod,
            Expr::Case { branches, otherwise: Some(otherwise), .. } => {
                self.common(branches.iter().map(|branch| &branch.1).chain([&**otherwise]))
            }
            Expr::Coalesce { args, .. } | Expr::MinMax { args, .. } | Expr::Array { elements: args, .. } => self.common(args),
            Expr::Subscript { input, .. } => self.of(input),
            Expr::Let { body, .. } => self.of(body),
            Expr::Call { function, args, .. } if *function == FunctionRef(&COLLATED) => args.first().map_or(NO_TYPMOD, |arg| self.of(arg)),
            Expr::Field { input, index, .. } => {
                attributes(input.ty()).and_then(|all| Some(all.get(*index)?.as_ref()?.typmod)).unwrap_or(NO_TYPMOD)
            }
            Expr::Subquery { plan, kind: SubqueryKind::Scalar | SubqueryKind::Array { .. }, .. } => {
                let column = self.subqueries.get(subquery_ref(plan)).and_then(|subquery| subquery.cols.first());
                column.map_or(NO_TYPMOD, |id| self.cols[*id].typmod)
            }
            _ => NO_TYPMOD,
        }
    }

    /// The modifier that all of these have.
    pub fn common<'e>(self, exprs: impl IntoIterator<Item = &'e Expr>) -> i32 {
        // A domain's value that was converted to the base type has none.
        let is_converted = |e: &Expr| matches!(e, Expr::Column { ordinal, ty } if self.cols.get(*ordinal).is_some_and(|col| col.ty != *ty));
        let mut modifiers = exprs.into_iter().map(|e| if is_converted(e) { NO_TYPMOD } else { self.of(e) });
        match modifiers.next() {
            Some(first) if first != NO_TYPMOD && modifiers.all(|other| other == first) => first,
            _ => NO_TYPMOD,
        }
    }

    /// Whether values of `character` can be equal although their numbers of trailing blanks differ.
    pub(crate) fn has_uneven_padding(self, e: &Expr) -> bool {
        let is_null = matches!(e, Expr::Const { value: Datum::Null, .. });
        e.ty().base() == DataType::BPCHAR && !is_null && e.ty().base_with(self.of(e)).1 == NO_TYPMOD
    }
}

/// Whether this is the NULL branch of a bound NULLIF, which has an implicit cast to its own type to carry the modifier.
pub(super) fn is_null_of_nullif(e: &Expr) -> bool {
    matches!(e, Expr::Cast { input, from, to, explicit: false, .. } if from == to && matches!(**input, Expr::Const { value: Datum::Null, .. }))
}
