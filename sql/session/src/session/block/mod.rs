//! DO and CALL: a session runs procedural code.
//!
//! ```text
//!   types    types that a block names, by the catalog
//!   host     what the block's machine asks for: SQL with variables, savepoints, notices
//!   arithmetic  its simplest expressions, compiled
//!   cursors  its cursors, which are those of the session
//!   loops    queries of FOR loops that are computed as the loop goes
//!   place    where errors of that SQL stand
//!   sink     where the results of the block's own statements go
//!   stack    further stack for nested calls
//! ```
//! A block that is a whole transaction commits with its statement, and runs again inside the server after a conflict, as any statement does. COMMIT within it ends that: what has been
//! committed stays.

mod arithmetic;
mod cursors;
mod host;
mod loops;
mod place;
mod sink;
mod stack;
mod types;

use std::sync::Arc;

use super::Session;
use super::api::Field;
use super::api::ResultSink;
use super::database::SqlCounters;
use super::isolation::retry::{forced_conflict, is_conflict};
use super::routine::{CallQuery, Control};
use super::settings::boolean;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::RowBatch;
use crate::front::variables::Conflict;
use crate::front::{DoBlock, Source, too_deep};
use crate::procedural::code::{Code, Options, Sql};
use crate::procedural::{self, Failure, with_context};
use crate::types::Datum;
pub(super) use host::{BlockHost, Piece, variables_of};
pub(super) use stack::on_enough_stack;
pub(super) use types::row_type;

/// What errors call a block.
const NAME: &str = "inline_code_block";
/// Blocks that run others, within each other.
const DEPTH_MAX: usize = 50;
/// Runs of a block inside the server before a serialization failure is shown.
const MAX_RETRIES: u32 = 30;

/// What the client has asked for.
#[derive(Clone, Copy)]
enum Program<'a> {
    Block(&'a DoBlock),
    Call(CallQuery<'a>),
}

/// The columns and values of the output parameters of a procedure.
type Outputs = Option<(Arc<[Field]>, Vec<Datum>)>;

impl Session {
    /// Runs a CALL and answers for it.
    pub(super) async fn call_statement(&mut self, query: CallQuery<'_>, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        let outputs = self.run_until_done(Program::Call(query), alone, sink).await;
        self.note_call();
        if let Some((fields, datums)) = outputs? {
            sink.begin(&fields).await?;
            self.give(&RowBatch { width: datums.len(), len: 1, datums }, sink).await?;
        }
        sink.complete("CALL").await
    }

    /// Runs a block and answers for it. `alone`: nothing else belongs to its implicit transaction.
    pub(super) async fn do_block(&mut self, block: &DoBlock, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        check_language(block.language.as_deref().unwrap_or("plpgsql"))?;
        if self.env.blocks >= DEPTH_MAX {
            return Err(too_deep());
        }
        self.env.blocks += 1;
        let outcome = self.run_until_done(Program::Block(block), alone, sink).await;
        self.env.blocks -= 1;
        outcome?;
        sink.complete("DO").await
    }

    async fn run_once(&mut self, program: Program<'_>, control: &mut Control, sink: &mut dyn ResultSink) -> Result<Outputs> {
        // A statement within the block is not the transaction's first: none begins the transaction again by itself.
        self.transaction().note_statement();
        let block = match program {
            Program::Block(block) => block,
            Program::Call(query) => return self.call_once(query, control, sink).await,
        };
        let (code, sql) = self.compile(block).await?;
        let mut host = BlockHost::new(self, sink, sql, &code, control.may_commit, control.retries);
        let outcome = on_enough_stack(|| procedural::run(Arc::new(code), NAME, &mut host)).await;
        control.retries = host.again;
        outcome.map(|()| None)
    }

    async fn run_until_done(&mut self, program: Program<'_>, alone: bool, sink: &mut dyn ResultSink) -> Result<Outputs> {
        let whole = alone && self.begins_implicit();
        let outside = self.env.routines.retries_outside;
        let point = whole.then(|| Box::new(self.restart_point()));
        sink.mark();
        for tries in 0.. {
            let savepoints = self.savepoints();
            let mut control = Control { may_commit: whole, retries: outside || (whole && tries < MAX_RETRIES), cursors: vec![] };
            self.env.routines.retries_outside = control.retries;
            let outcome = self.run_once(program, &mut control, sink).await;
            self.env.routines.retries_outside = outside;
            let point = point.as_deref().filter(|_| control.retries);
            let changes_catalog = self.txn.as_ref().is_some_and(|txn| txn.changes.is_some());
            let error = match outcome {
                Ok(_) if tries == 0 && point.is_some_and(|point| self.forces_retry(point)) && sink.rewind() => forced_conflict(),
                Ok(outputs) if whole && self.txn.is_some() => match self.commit_with(&outputs).await {
                    Ok(()) => {
                        SqlCounters::add(&self.db.counters.commits);
                        self.env.functions.advisory.rollback_to(0).await;
                        self.finish_transaction(true);
                        if changes_catalog {
                            self.tell_of_commit().await;
                        }
                        return Ok(outputs);
                    }
                    Err(error) => error,
                },
                Ok(outputs) => return Ok(outputs),
                Err(error) => error,
            };
            self.forget_savepoints(savepoints);
            match point {
                Some(point) if self.may_retry(point, &error, tries + 1) && sink.rewind() => self.return_to(point, &error).await?,
                _ => return Err(self.explain_commit_error(error)),
            }
        }
        Err(SqlError::internal("a block that was run again without end"))
    }

    /// Commits a program whose outputs have not been sent yet.
    async fn commit_with(&mut self, outputs: &Outputs) -> Result<()> {
        if let (Some(call), Some((_, values))) = (&self.env.functions.proxy, outputs) {
            call.check_output(crate::value::row_size(values))?;
        }
        self.commit_kv().await
    }

    async fn compile(&mut self, block: &DoBlock) -> Result<(Code, Vec<Sql>)> {
        let types = self.declared_types().await?;
        procedural::compile(&Source::new(&block.code), NAME, &types, self.block_options()).map_err(|Failure { error, line }| {
            in_source(error, &block.code, block.before, &format!("compilation of PL/pgSQL function \"{NAME}\" near line {line}"))
        })
    }

    /// The types that declarations can name.
    pub(super) async fn declared_types(&mut self) -> Result<impl procedural::Types + use<>> {
        let catalog = self.catalog().await?;
        // Types of users are found by what the session sees.
        self.lookup(&catalog);
        Ok(types::CatalogTypes { catalog, database: self.database, path: self.env.view.search_path.clone() })
    }
}

impl Session {
    /// The settings `plpgsql.…`, which are there when they have been set.
    pub(super) fn block_options(&self) -> Options {
        let said = |name: &str| self.env.settings.get(&format!("plpgsql.{name}")).ok();
        let on = |name: &str| said(name).and_then(|value| boolean(&value));
        Options {
            conflict: match said("variable_conflict").as_deref() {
                Some("use_variable") => Conflict::Variable,
                Some("use_column") => Conflict::Column,
                _ => Conflict::Error,
            },
            shows_parameters: on("print_strict_params").unwrap_or(false),
            asserts: on("check_asserts").unwrap_or(true),
        }
    }
}

fn check_language(language: &str) -> Result<()> {
    match language {
        "plpgsql" => Ok(()),
        "sql" | "c" | "internal" => {
            let message = format!("language \"{language}\" does not support inline code execution");
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        }
        _ => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("language \"{language}\" does not exist"))),
    }
}

/// An error in the text of a body, told of the statement that has `before` characters before that text. One without a position gets `context`.
pub(super) fn in_source(mut error: SqlError, text: &str, before: Option<u32>, context: &str) -> SqlError {
    let fields = error.more.get_or_insert_default();
    match (fields.position.take(), before) {
        (Some(position), Some(before)) => fields.position = Some(before + position),
        (Some(position), None) => fields.inner = Some((position, text.to_owned())),
        (None, _) => return with_context(error, context),
    }
    error
}
