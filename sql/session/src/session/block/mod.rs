//! DO: a session runs a procedural block.
//!
//! ```text
//!   types    types that a block names, by the catalog
//!   host     what the block's machine asks for: SQL with variables, savepoints, notices
//!   cursors  its cursors, which are those of the session
//!   place    where errors of that SQL stand
//!   sink     where the results of the block's own statements go
//! ```
//! A block that is a whole transaction commits with its statement, and runs again inside the server after a conflict, as any statement does. COMMIT within it ends that: what has been
//! committed stays.

mod cursors;
mod host;
mod place;
mod sink;
mod types;

use std::sync::Arc;

use meridian_txn::api::KvError;

use super::Session;
use super::api::ResultSink;
use super::database::SqlCounters;
use super::settings::boolean;
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::Conflict;
use crate::front::{DoBlock, Source, too_deep};
use crate::procedural::code::{Code, Options, Sql};
use crate::procedural::{self, Failure, with_context};

/// What errors call a block.
const NAME: &str = "inline_code_block";
/// Blocks that run others, within each other.
const DEPTH_MAX: usize = 50;
/// Stack that is left when an inner block gets a new piece, and the size of a piece: unoptimised, a statement's futures need megabytes.
const RED_ZONE: usize = 4 << 20;
const STACK: usize = 16 << 20;
/// Runs of a block inside the server before a serialization failure is shown.
const MAX_RETRIES: u32 = 30;

impl Session {
    /// Runs a block and answers for it. `alone`: nothing else belongs to its implicit transaction.
    pub(super) async fn do_block(&mut self, block: &DoBlock, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        check_language(block.language.as_deref().unwrap_or("plpgsql"))?;
        if self.env.blocks >= DEPTH_MAX {
            return Err(too_deep());
        }
        self.env.blocks += 1;
        let outcome = self.compiled_and_run(block, alone, sink).await;
        self.env.blocks -= 1;
        outcome?;
        sink.complete("DO").await
    }

    async fn compiled_and_run(&mut self, block: &DoBlock, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        let whole = alone && !self.txn.as_ref().is_some_and(|txn| txn.explicit || txn.answered > 0);
        sink.mark();
        for tries in 0.. {
            let (code, sql) = self.compile(block).await?;
            let code = Arc::new(code);
            // A statement within the block is not the transaction's first: none begins the transaction again by itself.
            self.transaction().answered += 1;
            let savepoints = self.savepoints();
            let (outcome, again) = {
                let mut host = host::BlockHost::new(self, sink, sql, &code, whole, whole && tries < MAX_RETRIES);
                let outcome = on_enough_stack(procedural::run(code, NAME, &mut host)).await;
                (outcome, host.again)
            };
            let changes_catalog = self.txn.as_ref().is_some_and(|txn| txn.changes.is_some());
            let error = match outcome {
                Ok(()) if whole && self.txn.is_some() => match self.commit_kv().await {
                    Ok(()) => {
                        SqlCounters::add(&self.db.counters.commits);
                        self.env.functions.advisory.rollback_to(0).await;
                        self.finish_transaction(true);
                        if changes_catalog {
                            self.tell_of_commit().await;
                        }
                        return Ok(());
                    }
                    Err(error) => error,
                },
                Ok(()) => return Ok(()),
                Err(error) => error,
            };
            self.forget_savepoints(savepoints);
            if !again || !is_conflict(&error) || self.txn.is_none() || !sink.rewind() {
                return Err(self.explain_commit_error(error));
            }
            self.db.counters.retried(&error);
            self.begin_again().await;
        }
        Err(SqlError::internal("a block that was run again without end"))
    }

    async fn compile(&mut self, block: &DoBlock) -> Result<(Code, Vec<Sql>)> {
        let catalog = self.catalog().await?;
        // Types of users are found by what the session sees.
        self.lookup(&catalog);
        let types = types::CatalogTypes { catalog, database: self.database, path: self.env.view.search_path.clone() };
        let source = Source::new(&block.code);
        procedural::compile(&source, NAME, &types, self.block_options()).map_err(|failure| of_the_statement(failure, block))
    }
}

impl Session {
    /// The settings `plpgsql.…`, which are there when they have been set.
    fn block_options(&self) -> Options {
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

/// Whether the transaction has to begin again.
fn is_conflict(error: &SqlError) -> bool {
    matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. }))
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

/// An error in the text of a block, told of the statement that the text stands in.
fn of_the_statement(failure: Failure, block: &DoBlock) -> SqlError {
    let Failure { mut error, line } = failure;
    let fields = error.more.get_or_insert_default();
    match (fields.position.take(), block.before) {
        (Some(position), Some(before)) => fields.position = Some(before + position),
        (Some(position), None) => fields.inner = Some((position, block.code.clone())),
        (None, _) => return with_context(error, &format!("compilation of PL/pgSQL function \"{NAME}\" near line {line}")),
    }
    error
}

/// Does work that may be far down on the stack already: blocks run blocks.
async fn on_enough_stack<F: Future>(work: F) -> F::Output {
    let mut work = Box::pin(work);
    std::future::poll_fn(move |cx| stacker::maybe_grow(RED_ZONE, STACK, || work.as_mut().poll(cx))).await
}
