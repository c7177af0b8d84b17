//! Users' aggregates. The executor collects the argument rows of a group or a window partition, and the session folds them.

use std::ops::Range;

use super::routine_of;
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Aggregate, Body, Routine};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::RowBatch;
use crate::exec::routine::{Returned, WindowPartition};
use crate::functions::coerce::{is_polymorphic, solve_polymorphic};
use crate::functions::function_by_oid;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::routine::Callee;
use crate::procedural::frame::Typed;
use crate::session::Session;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// A larger result of a frame goes to the store at once, where it counts towards the statement's memory.
const WIDE_RESULT_BYTES: usize = 1 << 10;

/// A support function with the types of one use.
enum Support {
    /// Its call over parameters.
    BuiltIn(Expr),
    Routine(Callee),
}

/// An aggregate's functions for one use, and its state.
struct Folding<'c> {
    parameters: &'c [DataType],
    transition: Support,
    is_strict: bool,
    /// `MINVFUNC`
    inverse: Option<Support>,
    /// `FINALFUNC`, and the number of its arguments.
    finisher: Option<(Support, usize)>,
    initial: Option<Datum>,
    /// `None`: there is no `INITCOND`, and no row yet.
    state: Option<Datum>,
    /// The rows that the state has taken in.
    rows: usize,
}

impl Folding<'_> {
    fn restart(&mut self) {
        self.state.clone_from(&self.initial);
        self.rows = 0;
    }
}

impl Session {
    /// The value of an aggregate. `args` has the array of the group's rows.
    pub(super) async fn fold(&mut self, routine: &Routine, aggregate: &Aggregate, callee: &Callee, args: &[Datum]) -> Result<Datum> {
        let mut folding = self.folding(routine, aggregate, None, callee).await?;
        let rows = if let Some(Datum::Array(rows)) = args.first() { &rows.elements[..] } else { &[] };
        self.add_rows(&mut folding, rows).await?;
        self.folded(&folding).await
    }

    /// The values of an aggregate over each frame of a partition. The state is kept from frame to frame where PostgreSQL keeps it.
    pub(super) async fn fold_frames(&mut self, callee: &Callee, partition: &WindowPartition<'_>) -> Result<Returned> {
        let routine = routine_of(&*self.planned_with().await?, callee.routine)?;
        let (aggregate, inverse) = match &routine.body {
            Body::MovingAggregate { moving, inverse, .. } if partition.may_remove_rows => (moving, Some(*inverse)),
            body => (body.aggregate().ok_or_else(|| SqlError::internal("not an aggregate"))?, None),
        };
        let mut folding = self.folding(&routine, aggregate, inverse, callee).await?;
        let (mut results, mut batch) = (self.set_store(), RowBatch::new(1));
        // The rows in the state, and their result.
        let mut held: Option<(Range<usize>, Datum)> = None;
        for row in 0..partition.rows.len() {
            let value = match (partition.frames.stretches(row), held.take()) {
                (&[(from, to)], Some((rows, value))) if rows == (from..to) => held.insert((rows, value)).1.clone(),
                (&[(from, to)], before) => {
                    self.move_frame(&mut folding, partition.rows, before.map(|before| before.0), from..to).await?;
                    held.insert((from..to, self.folded(&folding).await?)).1.clone()
                }
                (parts, _) => {
                    folding.restart();
                    for (from, to) in parts {
                        self.add_rows(&mut folding, &partition.rows[*from..*to]).await?;
                    }
                    self.folded(&folding).await?
                }
            };
            let is_wide = value.size() > WIDE_RESULT_BYTES;
            batch.push_owned([value]);
            if is_wide || batch.is_full() {
                results.push(std::mem::replace(&mut batch, RowBatch::new(1)))?;
            }
        }
        results.push(batch)?;
        Ok(Returned::Set(Box::new(results)))
    }

    /// Makes the state that of the rows at `wanted`. It has those at `held`.
    async fn move_frame(
        &mut self,
        folding: &mut Folding<'_>,
        rows: &[Datum],
        held: Option<Range<usize>>,
        wanted: Range<usize>,
    ) -> Result<()> {
        let overlaps = |held: &Range<usize>| held.start == wanted.start || held.contains(&wanted.start);
        if let Some(held) = held.filter(|held| overlaps(held) && held.end <= wanted.end)
            && self.remove_rows(folding, &rows[held.start..wanted.start]).await?
        {
            return self.add_rows(folding, &rows[held.end..wanted.end]).await;
        }
        folding.restart();
        self.add_rows(folding, &rows[wanted]).await
    }

    async fn folding<'c>(
        &mut self,
        routine: &Routine,
        aggregate: &Aggregate,
        inverse: Option<Oid>,
        callee: &'c Callee,
    ) -> Result<Folding<'c>> {
        let state_type = match aggregate.state {
            ty if is_polymorphic(ty) => solve_polymorphic(&callee.parameters, &routine.input_types(), ty)?.1,
            ty => ty,
        };
        let types: Vec<DataType> = std::iter::once(state_type).chain(callee.parameters.iter().copied()).collect();
        let (transition, is_strict) = self.support(aggregate.transition, &types, state_type, callee).await?;
        let inverse = match inverse {
            Some(inverse) => Some(self.support(inverse, &types, state_type, callee).await?.0),
            None => None,
        };
        let width = if aggregate.finisher_takes_arguments { types.len() } else { 1 };
        let finisher = match aggregate.finisher {
            Some(finisher) => Some((self.support(finisher, &types[..width], callee.returns, callee).await?.0, width)),
            None => None,
        };
        let initial =
            aggregate.initial.as_ref().map(|text| self.converted(Typed::new(Datum::text(text), DataType::TEXT), state_type, NO_TYPMOD));
        let initial = initial.transpose()?;
        Ok(Folding { parameters: &callee.parameters, transition, is_strict, inverse, finisher, state: initial.clone(), initial, rows: 0 })
    }

    /// The arguments in a row. `None` if FILTER has left the row out, or a strict function skips it.
    fn aggregated_values(&mut self, folding: &Folding<'_>, row: &Datum) -> Result<Option<Vec<Datum>>> {
        let Datum::Record(row) = row else { return Ok(None) };
        let value = |(at, ty): (usize, &DataType)| self.converted(Typed::new(row.value_at(at).clone(), row.type_at(at)), *ty, NO_TYPMOD);
        let values = folding.parameters.iter().enumerate().map(value).collect::<Result<Vec<_>>>()?;
        Ok(Some(values).filter(|values| !folding.is_strict || !values.iter().any(Datum::is_null)))
    }

    async fn add_rows(&mut self, folding: &mut Folding<'_>, rows: &[Datum]) -> Result<()> {
        for row in rows {
            self.cancel.go_on().await?;
            let Some(mut values) = self.aggregated_values(folding, row)? else { continue };
            let state = match folding.state.take() {
                // The first value is the state of a strict function without INITCOND.
                None if folding.is_strict => values.into_iter().next().unwrap_or(Datum::Null),
                state => {
                    values.insert(0, state.unwrap_or(Datum::Null));
                    self.call_support(&folding.transition, &values).await?
                }
            };
            if state.is_null() && folding.inverse.is_some() {
                return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "moving-aggregate transition function must not return null"));
            }
            folding.state = Some(state);
            folding.rows += 1;
        }
        Ok(())
    }

    /// Takes the oldest rows out of the state. `false`: the aggregate cannot, and must start again.
    async fn remove_rows(&mut self, folding: &mut Folding<'_>, rows: &[Datum]) -> Result<bool> {
        for row in rows {
            self.cancel.go_on().await?;
            let Some(inverse) = &folding.inverse else { return Ok(false) };
            let Some(mut values) = self.aggregated_values(folding, row)? else { continue };
            if folding.rows == 1 {
                folding.restart();
                continue;
            }
            values.insert(0, folding.state.take().unwrap_or(Datum::Null));
            match self.call_support(inverse, &values).await? {
                Datum::Null => return Ok(false),
                state => folding.state = Some(state),
            }
            folding.rows -= 1;
        }
        Ok(true)
    }

    async fn folded(&mut self, folding: &Folding<'_>) -> Result<Datum> {
        let state = folding.state.clone().unwrap_or(Datum::Null);
        let Some((finisher, width)) = &folding.finisher else { return Ok(state) };
        let mut values = vec![state];
        values.resize(*width, Datum::Null);
        self.call_support(finisher, &values).await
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
