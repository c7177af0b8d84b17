//! Polls for committed changes, and decodes each with the catalog of its commit.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::Span;
use meridian_txn::api::{KvError, ObjectLocks};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::super::pgoutput::{Frame, Lsn};
use super::super::reader;
use super::encoder::{Encoder, Types};
use super::schema_change::SchemaChange;
use super::slots::{self, position_after};
use super::source::{Selection, Sources};
use super::window::{Window, versions_between};
use super::yield_to_keepalives;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::Definitions;
use crate::catalog::replication::state::catalog_version_key;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::SessionView;
use crate::session::background::now_micros;
use crate::session::{Database, Session};
use crate::types::own;

const POLL_EVERY: Duration = Duration::from_millis(200);
/// A poll ends so far in the past, so that it pushes few of the transactions that are committing.
const POLL_LAG: Duration = Duration::from_millis(50);
/// How often an idle stream tells its position, and how often a slot's row is written.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// How often a stream that is busy with a large window shows that it is alive, and asks for feedback.
const PING_EVERY: Duration = Duration::from_secs(10);

/// The changes for one consumer, after `START_REPLICATION`.
pub struct ChangeStream {
    reader: Box<ChangeReader>,
    slot: Option<(String, ObjectLocks)>,
}

struct ChangeReader {
    database: Arc<Database>,
    of: Oid,
    view: Arc<SessionView>,
    cancel: CancelToken,
    selection: Selection,
    sources: Sources,
    types: Types,
    /// All up to here has been encoded.
    after: Timestamp,
}

/// Names the cause if the versions at a position are gone.
fn explain(error: SqlError) -> SqlError {
    if !matches!(error.kv(), Some(KvError::TimestampOutOfRange(_))) {
        return error;
    }
    let lost = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "can no longer get changes from this position");
    lost.detail(error.message).hint("Create a new slot, and copy the tables again.")
}

impl ChangeStream {
    pub(super) async fn open(
        session: &mut Session,
        selection: Selection,
        after: Timestamp,
        slot: Option<(String, ObjectLocks)>,
    ) -> Result<Self> {
        let (database, of, view) = (session.db.clone(), session.database, session.env.view.clone());
        let catalog = database.catalog.snapshot_at(after).await.map_err(explain)?;
        let types = Types::of(&catalog, of, &view);
        let sources = own::within_now(&types.seen, || Sources::of(catalog, of, &selection, None))?;
        let cancel = session.cancel.with_deadline(None);
        Ok(ChangeStream { reader: Box::new(ChangeReader { database, of, view, cancel, selection, sources, types, after }), slot })
    }

    /// Sends the contents of CopyData messages to `frames`, and takes the consumer's from `feedback`, until that is closed.
    pub async fn run(mut self, frames: mpsc::Sender<Vec<Bytes>>, feedback: mpsc::Receiver<Bytes>) -> Result<()> {
        let (database, cancel) = (self.reader.database.clone(), self.reader.cancel.clone());
        let (sent, slot) = (AtomicU64::new(position_after(self.reader.after)), self.slot.as_ref().map(|(name, _)| name.as_str()));
        let mut encoder = Encoder::new(database.clone(), self.reader.view.clone(), cancel.clone(), frames.clone());
        let both = async {
            tokio::select! {
                biased;
                outcome = follow_feedback(&database, slot, &sent, &frames, feedback) => outcome,
                outcome = self.reader.poll_forever(&mut encoder, &sent) => outcome.map_err(explain),
            }
        };
        cancel.run(Box::pin(both)).await?
    }
}

/// Moves the slot as the consumer confirms changes. `sent` is the position that may be told in a keepalive.
async fn follow_feedback(
    database: &Database,
    slot: Option<&str>,
    sent: &AtomicU64,
    frames: &mpsc::Sender<Vec<Bytes>>,
    mut feedback: mpsc::Receiver<Bytes>,
) -> Result<()> {
    let (mut confirmed, mut stored, mut next_store, mut next_ping) = (0, 0, Instant::now(), Instant::now() + PING_EVERY);
    // A full queue means that the consumer has frames to read anyway.
    let keepalive = |wants_answer| {
        drop(frames.try_send(vec![Frame::Keepalive(Lsn(sent.load(Ordering::Relaxed)), wants_answer).encode(now_micros(database))]))
    };
    loop {
        let received = tokio::time::timeout(REPORT_EVERY, feedback.recv()).await;
        let is_closed = matches!(received, Ok(None));
        if let Some(Frame::Feedback(position, wants_answer)) = received.ok().flatten().map(Frame::decode).transpose()? {
            (confirmed, next_ping) = (confirmed.max(position.0.min(database.kv.now().as_raw())), Instant::now() + PING_EVERY);
            wants_answer.then(|| keepalive(false));
        }
        if Instant::now() >= next_ping {
            keepalive(true);
            next_ping = Instant::now() + PING_EVERY;
        }
        if let Some(slot) = slot.filter(|_| confirmed > stored && (is_closed || Instant::now() >= next_store)) {
            (stored, next_store) = (slots::advance(database, slot, confirmed).await?, Instant::now() + REPORT_EVERY);
        }
        if is_closed {
            return Ok(());
        }
    }
}

impl ChangeReader {
    async fn poll_forever(&mut self, encoder: &mut Encoder, sent: &AtomicU64) -> Result<()> {
        let (mut next_report, mut reach) = (Instant::now(), Duration::MAX);
        let mut _protection = reader(&*self.database.kv, Some(self.after));
        loop {
            let (started, now) = (Instant::now(), self.database.kv.now());
            let is_behind = now.since(self.after) > reach;
            let until = if is_behind { self.after.plus(reach) } else { now.max(self.after) };
            sleep(POLL_LAG).await;
            self.database.kv.wait_past(until).await;
            match self.advance(until, encoder).await {
                // The window was too large for its temporary files. Nothing of it was sent.
                Err(error) if error.code == SqlState::CONFIGURATION_LIMIT_EXCEEDED && until.since(self.after) > POLL_EVERY => {
                    reach = until.since(self.after) / 2;
                    continue;
                }
                outcome => outcome?,
            }
            _protection = reader(&*self.database.kv, Some(until));
            if encoder.has_frames() || started >= next_report {
                encoder.put(&Frame::Keepalive(Lsn(position_after(until)), false));
                encoder.flush().await?;
                sent.store(position_after(until), Ordering::Relaxed);
                next_report = started + REPORT_EVERY;
            }
            heavy::leave();
            if !is_behind {
                reach = Duration::MAX;
                tokio::time::sleep_until(started + POLL_EVERY).await;
            }
        }
    }

    /// Encodes all up to `until`. A schema change that concerns a published table is a window by itself.
    async fn advance(&mut self, until: Timestamp, encoder: &mut Encoder) -> Result<()> {
        for commit in self.schema_changes(until).await? {
            yield_to_keepalives(&self.cancel).await?;
            let catalog = self.database.catalog.snapshot_at(commit).await?;
            self.check_publications(&catalog)?;
            let types = Types::of(&catalog, self.of, &self.view);
            let sources = own::within_now(&types.seen, || Sources::of(catalog, self.of, &self.selection, Some(&self.sources)))?;
            if !sources.is_same(&self.sources) {
                self.send_window(commit.prev(), encoder).await?;
                let (before, after) = ((&self.sources, &self.types), (&sources, &types));
                SchemaChange { database: &self.database, of: self.of, cancel: &self.cancel, commit, before, after }.send(encoder).await?;
                self.after = commit;
            }
            (self.sources, self.types) = (sources, types);
        }
        self.send_window(until, encoder).await
    }

    /// The commits that have changed the catalog, ascending.
    async fn schema_changes(&self, until: Timestamp) -> Result<Vec<Timestamp>> {
        let versions = versions_between(&self.database, Span::point(catalog_version_key()), self.after, until).await?;
        Ok(versions.iter().rev().map(|version| version.ts).collect())
    }

    /// Fails if a publication is gone for good. Its consumer would otherwise pass over changes without a word.
    fn check_publications(&self, catalog: &CatalogSnapshot) -> Result<()> {
        let Selection::Publications(names) = &self.selection else { return Ok(()) };
        let (then, now) =
            (Definitions::in_database(catalog, self.of)?, Definitions::in_database(&self.database.catalog.latest(), self.of)?);
        names.iter().try_for_each(|name| then.publication(name).or_else(|_| now.publication(name)).map(|_| ()))
    }

    async fn send_window(&mut self, until: Timestamp, encoder: &mut Encoder) -> Result<()> {
        if until > self.after {
            let mut window = Window::new(&self.database, &self.cancel);
            window.add_changes(&self.sources, (self.after, until), &|_| true).await?;
            let mut changes = window.finish()?;
            while let Some(change) = changes.next(&self.cancel).await? {
                encoder.change(change, &self.types).await?;
            }
            encoder.commit();
            self.after = until;
        }
        Ok(())
    }
}
