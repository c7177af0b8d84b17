//! Applies the publisher's transactions. Those that arrive within a short time commit together as a group, so readers see whole ones, in their order.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use rustc_hash::FxHashMap;
use tokio::time::{Instant, timeout_at};

use super::row_batch::{PendingBatches, RowBatch};
use super::target::{Operation, Statement, Target};
use super::worker::{Worker, is_permanent};
use crate::catalog::replication::state::{self, Position, Tables};
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::trigger::APPLYING_SETTING;
use crate::session::Session;
use crate::session::background::now_micros;
use crate::session::internal::TextRows;
use meridian_sql_logical_replication::metrics::OldestUnapplied;
use meridian_sql_logical_replication::pgoutput::{Frame, Lsn, Message, Relation, Value};
use meridian_sql_logical_replication::publisher::{Publisher, local_table};

/// A group ends at the first commit after this time.
const GROUP_TIME: Duration = Duration::from_millis(50);
/// How often the publisher hears of the position.
const FEEDBACK_EVERY: Duration = Duration::from_secs(1);
/// A publisher that does not answer for so long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// With more prepared statements, all are closed.
const STATEMENTS_MAX: usize = 1000;

pub(super) struct Applier<'w> {
    worker: &'w mut Worker,
    session: &'w mut Session,
    publisher: &'w mut dyn Publisher,
    tables: Tables,
    /// What is stored, and what the open group will store.
    position: Position,
    next: Position,
    /// All before this is applied and durable, or had nothing to apply.
    confirmed: u64,
    relations: BTreeMap<u32, Relation>,
    /// By the publisher's OID; `None` for a table that is not subscribed.
    targets: BTreeMap<u32, Option<(Target, u64)>>,
    /// The version of the catalog that `targets` are from.
    catalog_version: u64,
    pending: PendingBatches,
    /// A statement for many rows has failed. Its error names no row, so the worker starts over and applies them one by one.
    has_failed_batch: bool,
    statements: FxHashMap<(String, Vec<u32>), String>,
    /// The commit LSN of the publisher's open transaction.
    open: Option<Lsn>,
    /// When the open group is due.
    group_ends: Option<Instant>,
    oldest_unapplied: Arc<OldestUnapplied>,
}

fn violation(message: &str) -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, format!("the publisher has sent {message}"))
}

fn row_not_found() -> SqlError {
    SqlError::new(SqlState::of("P0002"), "the row to be updated was not found")
}

impl<'w> Applier<'w> {
    pub fn new(
        worker: &'w mut Worker,
        session: &'w mut Session,
        publisher: &'w mut dyn Publisher,
        position: Position,
        tables: Tables,
    ) -> Self {
        let (relations, targets, statements) = Default::default();
        let (next, confirmed) = (position, position.applied);
        Applier {
            oldest_unapplied: worker.database.streams.gauges.register_applier(),
            worker,
            session,
            publisher,
            tables,
            position,
            next,
            confirmed,
            relations,
            targets,
            catalog_version: 0,
            pending: PendingBatches::default(),
            has_failed_batch: false,
            statements,
            open: None,
            group_ends: None,
        }
    }

    /// Returns with an error, or to be started again.
    pub async fn run(mut self) -> Result<()> {
        let outcome = self.follow().await;
        let reached = self.open.map_or(self.next.applied, |commit| commit.0.saturating_add(1));
        self.worker.failed_at = self.worker.failed_at.max(reached);
        if self.has_failed_batch { Ok(()) } else { outcome }
    }

    async fn follow(&mut self) -> Result<()> {
        self.run_sql(&format!("SET {APPLYING_SETTING} = 'on'")).await?;
        self.start().await?;
        let (mut heard, mut next_feedback) = (Instant::now(), Instant::now());
        loop {
            if self.open.is_none() && self.group_ends.is_none() {
                *self.oldest_unapplied.lock() = None;
            }
            let group_ends = self.group_ends.filter(|_| self.open.is_none());
            let received = match self.publisher.receive().now_or_never() {
                Some(received) => Some(received),
                None => {
                    meridian_clock::heavy::leave();
                    timeout_at(group_ends.unwrap_or(next_feedback), self.publisher.receive()).await.ok()
                }
            };
            if let Some(received) = received {
                let ended = || SqlError::new(SqlState::CONNECTION_FAILURE, "the publisher has ended the stream");
                if self.handle(Frame::decode(received?.ok_or_else(ended)?)?).await? {
                    next_feedback = Instant::now();
                }
                heard = Instant::now();
            }
            let now = Instant::now();
            if self.open.is_none() && self.group_ends.is_some_and(|due| due <= now || self.position.applied < self.worker.failed_at) {
                self.commit().await?;
                (heard, next_feedback) = (Instant::now(), now);
            } else if now - heard > SILENCE_MAX {
                return Err(SqlError::new(SqlState::CONNECTION_FAILURE, "the publisher does not answer"));
            }
            if now >= next_feedback {
                // The answer to an idle subscriber shows that the publisher is there, and how far it is.
                let feedback = Frame::Feedback(Lsn(self.confirmed), now - heard > FEEDBACK_EVERY / 2);
                self.publisher.send(feedback.encode(now_micros(&self.worker.database))).await?;
                next_feedback = now + FEEDBACK_EVERY;
            }
        }
    }

    async fn start(&mut self) -> Result<()> {
        let subscription = &self.worker.subscription;
        let names = subscription.publications.iter().map(|name| quote(name)).collect::<Vec<_>>().join(",").replace('\'', "''");
        let (slot, from) = (quote(subscription.slot.as_deref().unwrap_or_default()), Lsn(self.position.applied));
        self.publisher
            .start_copy(&format!("START_REPLICATION SLOT {slot} LOGICAL {from} (proto_version '1', publication_names '{names}')"))
            .await
    }

    /// Returns whether the publisher wants feedback now.
    async fn handle(&mut self, frame: Frame) -> Result<bool> {
        match frame {
            Frame::Data(_, message) => self.apply(message).await.map(|()| false),
            Frame::Keepalive(sent, wants_answer) => {
                if self.open.is_none() && self.group_ends.is_none() {
                    self.confirmed = self.confirmed.max(sent.0);
                    if self.confirmed >= self.worker.failed_at {
                        self.worker.note_progress().await?;
                    }
                }
                Ok(wants_answer)
            }
            Frame::Feedback(..) => Err(violation("feedback")),
        }
    }

    async fn apply(&mut self, message: Message) -> Result<()> {
        match (message, self.open) {
            (Message::Relation(relation), _) => {
                self.apply_pending(relation.id).await?;
                self.targets.remove(&relation.id);
                self.relations.insert(relation.id, relation);
            }
            (Message::Type(..) | Message::Origin(_) | Message::Logical(..), _) => {}
            (Message::Begin(commit, micros, _), None) => {
                self.open = Some(commit);
                self.oldest_unapplied.lock().get_or_insert(micros);
            }
            (Message::Commit(_, end, micros), Some(_)) => {
                if end.0 > self.next.applied {
                    (self.next.applied, self.next.committed_micros) = (end.0, micros);
                    self.begin().await?;
                }
                self.open = None;
            }
            (Message::Begin(..), Some(_)) | (_, None) => return Err(violation("a message out of order")),
            (_, Some(commit)) if commit.0 < self.next.applied || self.worker.subscription.skip == Some(commit.0) => {}
            (Message::Truncate(relations, cascades, restarts), Some(commit)) => {
                self.truncate(&relations, (cascades, restarts), commit).await?
            }
            (Message::Insert(relation, new), Some(commit)) => self.change(relation, None, Some(new), commit).await?,
            (Message::Update(relation, old, new), Some(commit)) => {
                self.change(relation, Some(old.map_or_else(|| new.clone(), |old| old.values)), Some(new), commit).await?;
            }
            (Message::Delete(relation, old), Some(commit)) => self.change(relation, Some(old.values), None, commit).await?,
        }
        Ok(())
    }

    /// The table for a relation, if it needs the transaction that commits at `commit`.
    async fn target(&mut self, relation: u32, commit: Lsn) -> Result<Option<&Target>> {
        if !self.targets.contains_key(&relation) {
            let remote = self.relations.get(&relation).ok_or_else(|| violation("a change of an unknown relation"))?;
            let catalog = self.worker.database.catalog.present().await?;
            let from = self.tables.get(&local_table(&catalog, self.worker.of, &remote.schema, &remote.name)?.id).copied().flatten();
            self.targets
                .insert(relation, from.map(|from| Target::of(&catalog, self.worker.of, remote).map(|target| (target, from))).transpose()?);
        }
        Ok(self.targets.get(&relation).and_then(Option::as_ref).filter(|(_, from)| commit.0 >= *from).map(|(target, _)| target))
    }

    /// Adds a change to its table's batch if it can, and otherwise applies it.
    async fn change(&mut self, relation: u32, old: Option<Vec<Value>>, new: Option<Vec<Value>>, commit: Lsn) -> Result<()> {
        let may_wait = commit.0 >= self.worker.failed_at && !self.worker.unbatched.contains(&relation);
        self.begin().await?;
        let Some(target) = self.target(relation, commit).await? else { return Ok(()) };
        let Some(shape) = target.shape(old.as_deref(), new.as_deref()).filter(|_| may_wait) else {
            if target.has_triggers {
                self.apply_all_pending().await?
            } else {
                self.apply_pending(relation).await?
            }
            return self.change_row(relation, old.as_deref(), new.as_deref(), commit).await;
        };
        if let Some(ended) = self.pending.push(relation, shape, new.or(old).unwrap_or_default()) {
            self.apply_batch(relation, &ended).await?;
        }
        if self.pending.is_full() { self.apply_all_pending().await } else { Ok(()) }
    }

    async fn apply_all_pending(&mut self) -> Result<()> {
        while let Some(relation) = self.pending.first() {
            self.apply_pending(relation).await?;
        }
        Ok(())
    }

    async fn apply_pending(&mut self, relation: u32) -> Result<()> {
        let Some(batch) = self.pending.take(relation) else { return Ok(()) };
        self.apply_batch(relation, &batch).await
    }

    async fn apply_batch(&mut self, relation: u32, batch: &RowBatch) -> Result<()> {
        for rows in batch.statements() {
            let Some(Some((target, _))) = self.targets.get(&relation) else { return Err(SqlError::internal("a batch has no table")) };
            let error = match self.execute(target.change_rows(&batch.shape, rows)?).await {
                Ok(count) if count < rows.len() as u64 && batch.shape.operation == Operation::Update => row_not_found(),
                Ok(_) => continue,
                Err(error) => error,
            };
            if is_permanent(&error) {
                tracing::info!(subscription = self.worker.subscription.name, code = %error.code, "a table's changes are applied one by one");
                self.worker.unbatched.insert(relation);
                self.has_failed_batch = true;
            }
            return Err(error);
        }
        Ok(())
    }

    async fn change_row(&mut self, relation: u32, old: Option<&[Value]>, new: Option<&[Value]>, commit: Lsn) -> Result<()> {
        let Some(target) = self.target(relation, commit).await? else { return Ok(()) };
        let statement = match (old, new) {
            (Some(old), Some(new)) => target.update(old, new),
            (Some(old), None) => target.delete(old).map(Some),
            (None, new) => target.insert(new.unwrap_or_default()).map(Some),
        };
        let may_replace = target.has_fixed_columns();
        let mut outcome = match statement {
            Ok(Some(statement)) => self.execute(statement).await,
            other => other.map(|_| u64::from(!may_replace)),
        };
        if let (Ok(0), Some(old), Some(new), true) = (&outcome, old, new, may_replace)
            && let Some(target) = self.target(relation, commit).await?
        {
            let statement = target.replace(old, new)?;
            outcome = self.execute(statement).await;
        }
        let mut error = match outcome {
            // A row that is gone already is what a delete wants.
            Ok(0) if old.is_some() && new.is_some() => row_not_found(),
            Ok(_) => return Ok(()),
            Err(error) => error,
        };
        if is_permanent(&error) {
            // The row is at fault, and not its batch.
            self.worker.unbatched.remove(&relation);
        }
        if let Some(target) = self.target(relation, commit).await? {
            let row = target.describe(old.or(new).unwrap_or_default());
            error.fields().context = Some(format!("Row {row} of table {}, in the transaction with finish LSN {commit}", target.name));
        }
        Err(error)
    }

    async fn truncate(&mut self, relations: &[u32], (cascades, restarts): (bool, bool), commit: Lsn) -> Result<()> {
        let mut names = Vec::new();
        for relation in relations {
            names.extend(self.target(*relation, commit).await?.map(|target| format!("{}{}", target.only, target.name)));
        }
        if names.is_empty() {
            return Ok(());
        }
        self.begin().await?;
        self.apply_all_pending().await?;
        let is_partial = names.len() < relations.len();
        let sql = match is_partial {
            // The others were copied later, or are not subscribed. Their rows stay, whatever they refer to.
            true => names.iter().map(|name| format!("DELETE FROM {name};")).collect(),
            false => format!(
                "TRUNCATE {}{}{}",
                names.join(", "),
                if restarts { " RESTART IDENTITY" } else { "" },
                if cascades { " CASCADE" } else { "" }
            ),
        };
        self.run_sql(&format!("SET CONSTRAINTS ALL IMMEDIATE; {sql}; SET CONSTRAINTS ALL DEFERRED")).await.map_err(|mut error| {
            error.fields().context = Some(format!("TRUNCATE in the transaction with finish LSN {commit}"));
            error
        })
    }

    /// Returns the number of rows that it has changed.
    async fn execute(&mut self, Statement { sql, types, values }: Statement) -> Result<u64> {
        if self.statements.len() >= STATEMENTS_MAX {
            self.statements.drain().for_each(|(_, name)| self.session.close_statement(&name));
        }
        let (key, mut result) = ((sql, types), TextRows::default());
        if !self.statements.contains_key(&key) {
            let name = format!("change_{}", self.statements.len());
            self.session.parse(&name, &format!("{}{}", crate::plan::bind::GENERATED_SQL, key.0), &key.1).await?;
            self.statements.insert(key.clone(), name);
        }
        self.session.bind("", self.statements.get(&key).map_or("", String::as_str), &[], &values, &[]).await?;
        self.session.execute("", 0, false, &mut result).await.map(|_| result.count)
    }

    async fn run_sql(&mut self, sql: &str) -> Result<()> {
        self.session.simple_query(sql, &mut TextRows::default()).await
    }

    /// Opens a group unless one is open. The publisher may have checked a deferrable constraint only at its statement's end.
    async fn begin(&mut self) -> Result<()> {
        if self.group_ends.is_none() {
            self.run_sql("BEGIN; SET CONSTRAINTS ALL DEFERRED").await?;
            self.group_ends = Some(Instant::now() + GROUP_TIME);
            let version = self.worker.database.catalog.latest().version;
            if std::mem::replace(&mut self.catalog_version, version) != version {
                self.targets.clear();
            }
        }
        Ok(())
    }

    /// I1.
    async fn commit(&mut self) -> Result<()> {
        self.apply_all_pending().await?;
        let txn = self.session.kv_transaction();
        self.worker.lock_position(txn, self.position).await?;
        state::write(txn, &self.worker.subscription.id.to_be_bytes(), Some(&self.next))?;
        self.run_sql("COMMIT").await.map_err(|mut error| {
            error.fields().context = Some(format!("While committing the transactions up to {}", Lsn(self.next.applied)));
            error
        })?;
        (self.position, self.confirmed, self.group_ends) = (self.next, self.confirmed.max(self.next.applied), None);
        self.worker.note_progress().await
    }
}
