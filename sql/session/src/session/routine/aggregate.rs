//! Users' aggregates. The executor collects the argument rows of a group in an array, and the session folds them.

use super::routine_of;
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Aggregate, Routine};
use crate::error::{Result, SqlError};
use crate::exec::routine::Returned;
use crate::functions::coerce::{is_polymorphic, solve_polymorphic};
use crate::functions::function_by_oid;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::routine::Callee;
use crate::procedural::frame::Typed;
use crate::session::Session;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// A support function with the types of one use.
enum Support {
    /// Its call over parameters.
    BuiltIn(Expr),
    Routine(Callee),
}

impl Session {
    /// The value of an aggregate. `args` has the array of the group's rows.
    pub(super) async fn fold(&mut self, routine: &Routine, aggregate: &Aggregate, callee: &Callee, args: &[Datum]) -> Result<Datum> {
        let state_type = match aggregate.state {
            ty if is_polymorphic(ty) => solve_polymorphic(&callee.parameters, &routine.input_types(), ty)?.1,
            ty => ty,
        };
        let types: Vec<DataType> = std::iter::once(state_type).chain(callee.parameters.iter().copied()).collect();
        let (transition, is_strict) = self.support(aggregate.transition, &types, state_type, callee).await?;
        let initial =
            aggregate.initial.as_ref().map(|text| self.converted(Typed::new(Datum::text(text), DataType::TEXT), state_type, NO_TYPMOD));
        let mut state = initial.transpose()?;
        let rows = if let Some(Datum::Array(rows)) = args.first() { &rows.elements[..] } else { &[] };
        for row in rows {
            self.cancel.go_on().await?;
            let Datum::Record(row) = row else { return Err(SqlError::internal("an aggregate over no rows of arguments")) };
            let value =
                |(at, ty): (usize, &DataType)| self.converted(Typed::new(row.value_at(at).clone(), row.type_at(at)), *ty, NO_TYPMOD);
            let mut values = callee.parameters.iter().enumerate().map(value).collect::<Result<Vec<_>>>()?;
            if is_strict && values.iter().any(Datum::is_null) {
                continue;
            }
            state = Some(match state {
                // The first value is the state of a strict function without INITCOND.
                None if is_strict => values.into_iter().next().unwrap_or(Datum::Null),
                state => {
                    values.insert(0, state.unwrap_or(Datum::Null));
                    self.call_support(&transition, &values).await?
                }
            });
        }
        let mut values = vec![state.unwrap_or(Datum::Null)];
        let Some(finisher) = aggregate.finisher else { return Ok(values.swap_remove(0)) };
        values.resize(if aggregate.finisher_takes_arguments { types.len() } else { 1 }, Datum::Null);
        let (finisher, _) = self.support(finisher, &types[..values.len()], callee.returns, callee).await?;
        self.call_support(&finisher, &values).await
    }

    /// A support function, and whether it is strict.
    async fn support(&mut self, oid: Oid, types: &[DataType], returns: DataType, of: &Callee) -> Result<(Support, bool)> {
        if let Some(def) = function_by_oid(oid) {
            let args = types.iter().enumerate().map(|(index, ty)| Expr::Param { index, ty: *ty }).collect();
            return Ok((Support::BuiltIn(Expr::Call { function: FunctionRef(def), args, ty: returns }), def.strict));
        }
        let routine = routine_of(&*self.planned_with().await?, oid)?;
        let concrete =
            |ty: DataType| if is_polymorphic(ty) { solve_polymorphic(types, &routine.input_types(), ty).map(|s| s.1) } else { Ok(ty) };
        let parameters = routine.parameters.iter().map(|parameter| concrete(parameter.ty)).collect::<Result<_>>()?;
        Ok((
            Support::Routine(Callee { collation: of.collation.clone(), ..Callee::new(&routine, parameters, returns) }),
            routine.options.strict,
        ))
    }

    async fn call_support(&mut self, support: &Support, values: &[Datum]) -> Result<Datum> {
        match support {
            Support::BuiltIn(call) => self.computed(call, values),
            Support::Routine(callee) => match self.call_function(callee, values).await? {
                Returned::Value(value) => Ok(value),
                Returned::Set(_) => Err(SqlError::internal("a support function has returned a set")),
            },
        }
    }
}
