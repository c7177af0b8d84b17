//! Direct arguments of ordered-set aggregates, which PostgreSQL computes once for each group.
//!
//! Most of them have one value in all rows of a group, so the aggregate takes them with each row. That fails for a volatile argument.
//! Such a call is split, and its second step runs above the aggregation:
//!
//! ```text
//!   percentile_disc(f()) WITHIN GROUP (ORDER BY x)   →   percentile_disc(f(), collected(x ORDER BY x))
//! ```

use sqlparser::ast::{self, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::arguments::Args;
use crate::error::Result;
use crate::functions::ordered_set::{COLLECTED, DESCENDING, HYPOTHETICAL, NULLS_FIRST, PERCENTILE_CONT, PERCENTILE_DISC};
use crate::functions::{FunctionDef, select_common_type};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::{ColId, Rel, volatile};
use crate::plan::node::AggregateCall;
use crate::types::{DataType, Datum, NO_TYPMOD};

impl Binder<'_> {
    /// Whether an argument, a key or the filter of a hypothetical-set aggregate is volatile. Its usual formula would run that several times.
    pub(super) fn has_volatile_part(&mut self, f: &ast::Function, args: &Args<'_>) -> Result<bool> {
        let parts = args.exprs.iter().copied().chain(f.within_group.iter().map(|key| &key.expr)).chain(f.filter.as_deref());
        // The parts are bound again, so they leave nothing in the scopes.
        let before: Vec<_> = self.scopes.iter().map(|scope| (scope.aggregates.len(), scope.written_subqueries.clone())).collect();
        let bound = parts.map(|part| self.expr(part)).collect::<Result<Vec<_>>>();
        for (scope, (aggregates, subqueries)) in self.scopes.iter_mut().zip(before) {
            scope.aggregates.truncate(aggregates);
            scope.written_subqueries = subqueries;
        }
        Ok(bound?.iter().any(volatile))
    }

    /// A hypothetical-set aggregate as a call that [`Self::split_ordered_sets`] splits. None for another aggregate.
    pub(super) fn hypothetical_parts(
        &mut self,
        name: &str,
        f: &ast::Function,
        args: &Args<'_>,
        span: Span,
    ) -> Result<Option<AggregateCall>> {
        let function = HYPOTHETICAL.iter().find(|function| function.name == name && !f.within_group.is_empty());
        let Some(function) = function.map(FunctionRef) else { return Ok(None) };
        let (mut direct, mut flags, mut keys) = (Vec::new(), Vec::new(), Vec::new());
        for (argument, written) in args.exprs.iter().zip(&f.within_group) {
            let (argument, key) = (self.expr(argument)?, self.expr(&written.expr)?);
            let ty = select_common_type(&[key.ty(), argument.ty()], "WITHIN GROUP").map_err(|error| self.at(span, error))?;
            direct.push(self.coerce(argument, ty, span)?);
            let key = self.coerce(key, ty, span)?;
            let order = self.sort_key(key.clone(), &written.options, written.expr.span())?;
            let value = Datum::Int4(DESCENDING * i32::from(order.descending) + NULLS_FIRST * i32::from(order.nulls_first));
            flags.push(Expr::Const { value, ty: DataType::INT4 });
            keys.push(key);
        }
        let filter = match &f.filter {
            Some(filter) => Some(self.expr(filter).and_then(|bound| self.boolean(bound, "FILTER", filter.span()))?),
            None => None,
        };
        let args = direct.into_iter().chain(flags).chain([Expr::Row { fields: keys }]).collect();
        let ty = if matches!(name, "rank" | "dense_rank") { DataType::INT8 } else { DataType::FLOAT8 };
        Ok(Some(AggregateCall { function, args, distinct: false, order: Vec::new(), filter, ty }))
    }

    /// Replaces the calls that need it by their first steps. Returns the second steps, with the columns of the calls.
    pub(super) fn split_ordered_sets(&mut self, calls: &mut [(ColId, AggregateCall)]) -> Vec<(ColId, Expr)> {
        let mut second_steps = Vec::new();
        for (id, call) in calls {
            let Some(function) = second_step(call) else { continue };
            let Some(value) = call.args.pop() else { continue };
            let collected = self.column("?collected?", value.ty().array_of(), NO_TYPMOD);
            let mut args = std::mem::replace(&mut call.args, vec![value]);
            args.push(self.column_expr(collected));
            second_steps.push((*id, Expr::Call { function: FunctionRef(function), args, ty: call.ty }));
            (*id, call.function, call.ty) = (collected, FunctionRef(&COLLECTED), self.cols[collected].ty);
        }
        second_steps
    }

    /// An aggregation with the columns of the second steps.
    pub(super) fn with_second_steps(&self, rel: Rel, steps: Vec<(ColId, Expr)>) -> Rel {
        if steps.is_empty() {
            return rel;
        }
        let kept = rel.outputs().into_iter().map(|id| (id, Expr::Column { ordinal: id, ty: self.cols[id].ty }));
        Rel::Project { exprs: kept.chain(steps).collect(), input: Box::new(rel) }
    }
}

fn second_step(call: &AggregateCall) -> Option<&'static FunctionDef> {
    match (call.function.0.name, &call.args[..]) {
        ("percentile_cont", [direct, _]) if volatile(direct) => Some(&PERCENTILE_CONT),
        ("percentile_disc", [direct, _]) if volatile(direct) => Some(&PERCENTILE_DISC),
        _ => HYPOTHETICAL.iter().any(|function| std::ptr::eq(function, call.function.0)).then_some(call.function.0),
    }
}
