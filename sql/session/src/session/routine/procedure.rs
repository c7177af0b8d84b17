//! CALL. Its query computes the arguments (`plan::bind::routine`), and the session runs the procedure as it runs a DO block.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::compile::Instance;
use super::{arguments, routine_of};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::routine::Returned;
use crate::front::Parsed;
use crate::plan::routine::Callee;
use crate::procedural::frame::Typed;
use crate::session::Session;
use crate::session::api::{Field, ResultSink};
use crate::session::extended::Statement;
use crate::types::Datum;

/// How a routine relates to the transaction.
pub(in crate::session) struct Control {
    /// It may commit and roll back.
    pub(crate) may_commit: bool,
    /// A conflict makes the client's statement run again. The first commit ends that.
    pub(crate) retries: bool,
    /// The cursors of the loops around the call, which must outlive a commit.
    pub(crate) cursors: Vec<String>,
}

/// The query that computes the arguments of a client's CALL.
#[derive(Clone, Copy)]
pub(in crate::session) enum CallQuery<'a> {
    Text(&'a Parsed),
    /// With the values of its parameters.
    Prepared(&'a Statement, &'a Arc<[Datum]>),
}

/// A call whose arguments are computed.
pub(in crate::session) struct ProcedureCall {
    callee: Callee,
    /// For each output parameter, the position of its argument.
    pub(crate) positions: Vec<Option<usize>>,
    inputs: Vec<Datum>,
}

impl ProcedureCall {
    /// From the row of the query.
    pub fn of(row: Option<Vec<Datum>>) -> Result<ProcedureCall> {
        let read = |row: &[Datum]| {
            let [callee, Datum::Record(positions), values @ ..] = row else { return None };
            let positions: Vec<Option<usize>> = positions.iter().map(|at| at.as_i64().map(|at| at as usize)).collect();
            let inputs = values.get(..values.len().checked_sub(positions.len())?)?.to_vec();
            Some(ProcedureCall { callee: Callee::of_value(callee)?, positions, inputs })
        };
        row.as_deref().and_then(read).ok_or_else(|| SqlError::internal("CALL without its arguments"))
    }

    /// `42601` unless the argument of each output parameter is a variable.
    pub fn check_writable(&self, is_variable: &(dyn Fn(usize) -> bool + Sync)) -> Result<()> {
        let Some(at) = self.positions.iter().position(|position| !position.is_some_and(is_variable)) else { return Ok(()) };
        let name = self.callee.columns.get(at).map_or("", |column| &column.0);
        let message = format!("procedure parameter \"{name}\" is an output parameter but corresponding argument is not writable");
        Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
    }
}

/// The result columns of a CALL, from those of its query.
pub(in crate::session) fn result_fields(of_query: Option<&Arc<[Field]>>) -> Option<Arc<[Field]>> {
    let named: Arc<[Field]> = of_query?.iter().filter(|field| !field.name.is_empty()).cloned().collect();
    (!named.is_empty()).then_some(named)
}

impl Session {
    /// Runs a procedure, and returns the values of its output parameters. Boxed, since procedures call procedures.
    pub(in crate::session) fn run_procedure<'a>(
        &'a mut self,
        call: &'a ProcedureCall,
        control: &'a mut Control,
        client: &'a mut dyn ResultSink,
    ) -> BoxFuture<'a, Result<Vec<Typed>>> {
        Box::pin(async move {
            let routine = routine_of(&*self.planned_with().await?, call.callee.routine)?;
            let arguments = arguments(&routine, &call.callee, &call.inputs);
            let returned = self.invoke(&routine, Instance::Call(&call.callee), arguments, control, client).await?;
            let value = |at: usize| match &returned {
                Returned::Value(Datum::Record(row)) => row.value_at(at).clone(),
                _ => Datum::Null,
            };
            Ok(call.callee.columns.iter().enumerate().map(|(at, column)| Typed::new(value(at), column.1)).collect())
        })
    }

    /// The client's CALL, without the end of its transaction. Returns the result row, if there is one.
    pub(in crate::session) async fn call_once(
        &mut self,
        query: CallQuery<'_>,
        control: &mut Control,
        client: &mut dyn ResultSink,
    ) -> Result<Option<(Arc<[Field]>, Vec<Datum>)>> {
        let (fields, row) = self.first_row_of(query, client).await?;
        let outputs = self.run_procedure(&ProcedureCall::of(row)?, control, client).await?;
        Ok(result_fields(fields.as_ref()).map(|fields| (fields, outputs.into_iter().map(|output| output.value).collect())))
    }
}
