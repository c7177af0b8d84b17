//! Calls of users' functions.
//!
//! A function runs statements, so the session runs it. The executor has borrowed the session's transaction, and hands it back for the
//! duration of the call ([`Borrowed`]). Afterwards the calling statement reads what it read before.

use std::sync::Arc;

use meridian_clock::Rng;
use meridian_txn::Txn;

use super::context::ExecContext;
use super::fk::DeferredChecks;
use super::relational::window_frame::Bounds;
use super::sequence::Sequences;
use super::spill::RowStore;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::error::{Result, SqlError};
use crate::plan::routine::Callee;
use crate::types::Datum;

/// The parts of the session that an [`ExecContext`] borrows.
pub struct Borrowed<'a> {
    /// [`ExecContext::txn`]
    pub txn: &'a mut Txn,
    /// [`ExecContext::sequences`]
    pub sequences: &'a mut Sequences,
    /// [`ExecContext::deferred`]
    pub deferred: &'a mut DeferredChecks,
    /// [`ExecContext::rng`]
    pub rng: &'a mut Rng,
    /// The role that a call runs as, if it is not the session's.
    pub role: Option<Oid>,
}

/// What the session is asked to run.
#[derive(Clone, Copy)]
pub enum RoutineCall<'a> {
    /// A function, with the values of its input parameters.
    Function(&'a Callee, &'a [Datum]),
    /// A trigger function.
    Trigger(&'a TriggerCall),
    /// An aggregate over each frame of a partition. It returns a set, with a value for each row.
    Frames(&'a Callee, &'a WindowPartition<'a>),
}

/// The rows of a partition, for a user's aggregate.
pub struct WindowPartition<'a> {
    /// A record of arguments for each row, or NULL if FILTER leaves it out.
    pub rows: &'a [Datum],
    /// The frame of each row.
    pub frames: &'a Bounds,
    /// The aggregate uses its inverse function, if it has one.
    pub may_remove_rows: bool,
}

/// One firing of a trigger.
#[derive(Clone, Debug)]
pub struct TriggerCall {
    /// The trigger function.
    pub function: Oid,
    /// `TG_NAME`
    pub name: Arc<str>,
    /// `TG_WHEN`
    pub timing: &'static str,
    /// `TG_LEVEL`
    pub level: &'static str,
    /// `TG_OP`
    pub operation: &'static str,
    /// The table or view.
    pub relation: Arc<RelationDescriptor>,
    /// `TG_ARGV`
    pub arguments: Vec<String>,
    /// `OLD`: the relation's visible columns.
    pub old: Option<Vec<Datum>>,
    /// `NEW`, the same.
    pub new: Option<Vec<Datum>>,
}

/// The result of a call.
pub enum Returned {
    /// One value. That of a trigger function is NULL, or a record of the relation's visible columns.
    Value(Datum),
    /// The values of a set, in one column.
    Set(Box<RowStore>),
}

async fn run(call: RoutineCall<'_>, cx: &mut ExecContext<'_>) -> Result<Returned> {
    cx.state.routine_calls += 1;
    let borrowed = Borrowed { txn: &mut *cx.txn, sequences: cx.sequences, deferred: cx.deferred, rng: cx.rng, role: cx.state.routine_role };
    let returned = cx.functions.call_routine(call, borrowed).await;
    cx.refresh_settings();
    returned
}

fn callee_of(args: &[Datum]) -> Result<(Callee, &[Datum])> {
    let parts = args.split_first().and_then(|(callee, args)| Some((Callee::of_value(callee)?, args)));
    parts.ok_or_else(|| SqlError::internal("a call without its function"))
}

async fn run_function(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Returned> {
    let (callee, args) = callee_of(args)?;
    run(RoutineCall::Function(&callee, args), cx).await
}

/// Calls a function that returns one value. The first argument is the [`Callee`].
pub(crate) async fn call(args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    let (callee, args) = callee_of(args)?;
    match (callee.converts_parts, args) {
        (Some(from), [value]) => Box::pin(super::json_casts::convert_parts(&callee, from, value, cx)).await,
        _ => call_one(&callee, args, cx).await,
    }
}

pub(super) async fn call_one(callee: &Callee, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    match run(RoutineCall::Function(callee, args), cx).await? {
        Returned::Value(value) => Ok(value),
        Returned::Set(_) => Err(SqlError::internal("a set where one value was expected")),
    }
}

/// Calls a function as a set: `emit` gets each value as a row of one column.
pub(crate) async fn call_set(
    args: &[Datum],
    cx: &mut ExecContext<'_>,
    emit: &mut (dyn FnMut(Vec<Datum>) -> Result<()> + Send),
) -> Result<()> {
    emit_values(run_function(args, cx).await?, cx, emit)
}

/// Calls an aggregate over each frame of a partition: `emit` gets each value as a row of one column.
pub(crate) async fn fold_frames(
    callee: &Callee,
    partition: &WindowPartition<'_>,
    cx: &mut ExecContext<'_>,
    emit: &mut (dyn FnMut(Vec<Datum>) -> Result<()> + Send),
) -> Result<()> {
    emit_values(run(RoutineCall::Frames(callee, partition), cx).await?, cx, emit)
}

fn emit_values(returned: Returned, cx: &ExecContext<'_>, emit: &mut (dyn FnMut(Vec<Datum>) -> Result<()> + Send)) -> Result<()> {
    let mut values = match returned {
        Returned::Value(value) => return emit(vec![value]),
        Returned::Set(values) => values,
    };
    values.rewind()?;
    while let Some(batch) = values.take_next()? {
        cx.cancel.check()?;
        batch.datums.into_iter().try_for_each(|value| emit(vec![value]))?;
    }
    Ok(())
}

/// Calls a trigger function, and returns the row that it returns.
pub(crate) async fn call_trigger(trigger: &TriggerCall, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
    match run(RoutineCall::Trigger(trigger), cx).await? {
        Returned::Value(Datum::Record(row)) => Ok(Some(row.to_vec())),
        Returned::Value(Datum::Null) => Ok(None),
        _ => Err(SqlError::internal("a trigger function has returned no row")),
    }
}
