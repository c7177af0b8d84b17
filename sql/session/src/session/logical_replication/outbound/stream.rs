//! Polls for committed changes, and decodes each with the catalog of its commit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::Span;
use meridian_txn::api::{KvError, ObjectLocks};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::super::pgoutput::{Frame, Lsn};
use super::super::reader;
use super::encoder::{Encoder, Format, Types};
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
use crate::session::settings::millis;
use crate::session::{Database, Session};
use crate::types::own;

const POLL_EVERY: Duration = Duration::from_millis(200);
/// A poll ends so far in the past, so that it pushes few of the transactions that are committing.
const POLL_LAG: Duration = Duration::from_millis(50);
/// How often an idle stream tells its position, and how often a slot's row is written.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// How often a stream asks a silent consumer for feedback, unless its timeout is short.
const PING_EVERY: Duration = Duration::from_secs(10);
/// Each window of a bounded read is so many times as long as the one before.
const WINDOW_GROWTH: u32 = 4;

/// The changes for one consumer, after `START_REPLICATION`.
pub struct ChangeStream {
    reader: Box<ChangeReader>,
    slot: Option<(String, ObjectLocks)>,
    format: Format,
    timeout: Option<Duration>,
}

/// What the tasks of a stream share.
struct Link<'l> {
    database: &'l Database,
    frames: mpsc::Sender<Vec<Bytes>>,
    /// The position that a keepalive may report.
    sent: AtomicU64,
    has_feedback: AtomicBool,
}

/// The session for which changes are decoded.
pub(in crate::session) struct Consumer {
    pub(super) database: Arc<Database>,
    pub(super) of: Oid,
    view: Arc<SessionView>,
    cancel: CancelToken,
}

impl Consumer {
    /// Fails if the session's client encoding would need a conversion.
    pub fn new(database: Arc<Database>, of: Oid, (view, encoding): (Arc<SessionView>, &str), cancel: CancelToken) -> Result<Self> {
        if !matches!(encoding, "UTF8" | "SQL_ASCII") {
            return Err(SqlError::unsupported("logical replication in another client encoding than UTF8"));
        }
        Ok(Consumer { database, of, view, cancel })
    }
}

pub(super) struct ChangeReader {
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

/// Publications contradict each other from `commit` on. Changes are decoded with the definitions of their time, so a later repair is not enough.
fn in_definitions_of(commit: Timestamp, error: SqlError) -> SqlError {
    if error.code != SqlState::FEATURE_NOT_SUPPORTED {
        return error;
    }
    let hint = "Repair the publications. Then advance the slot past the repair, and copy the tables that have changed meanwhile.";
    error.detail(format!("The publications conflict at position {}.", Lsn(position_after(commit)))).hint(hint)
}

impl ChangeStream {
    pub(super) async fn open(
        session: &mut Session,
        (selection, format): (Selection, Format),
        after: Timestamp,
        slot: Option<(String, ObjectLocks)>,
    ) -> Result<Self> {
        let (view, encoding) = (session.env.view.clone(), session.env.settings.get("client_encoding")?);
        let consumer = Consumer::new(session.db.clone(), session.database, (view, &encoding), session.cancel.with_deadline(None))?;
        let timeout = millis(&session.env.settings.get("wal_sender_timeout")?).filter(|millis| *millis > 0).map(Duration::from_millis);
        let reader = Box::new(ChangeReader::open(consumer, selection, after).await?);
        Ok(ChangeStream { reader, slot, format, timeout })
    }

    /// `wal_sender_timeout`: the caller ends the stream when the consumer has sent nothing for this long.
    pub fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// Sends the contents of CopyData messages to `frames`, and takes the consumer's from `feedback`, until that is closed.
    pub async fn run(mut self, frames: mpsc::Sender<Vec<Bytes>>, feedback: mpsc::Receiver<Bytes>) -> Result<()> {
        let (database, cancel) = (self.reader.database.clone(), self.reader.cancel.clone());
        let mut encoder = self.reader.encoder(self.format, frames.clone());
        let link = Link { database: &database, frames, sent: position_after(self.reader.after).into(), has_feedback: false.into() };
        let slot = self.slot.as_ref().map(|(name, _)| name.as_str());
        // A request goes out after one or two silent periods, so the consumer has half of the timeout for its answer.
        let ping_every = self.timeout.map_or(PING_EVERY, |timeout| PING_EVERY.min(timeout / 4));
        let all = async {
            tokio::select! {
                biased;
                outcome = link.follow_feedback(slot, feedback) => outcome,
                outcome = self.reader.poll_forever(&mut encoder, &link.sent) => outcome.map_err(explain),
                never = link.ping_forever(ping_every) => never,
            }
        };
        cancel.run(Box::pin(all)).await?
    }
}

impl Link<'_> {
    fn keepalive(&self, wants_answer: bool) -> Vec<Bytes> {
        vec![Frame::Keepalive(Lsn(self.sent.load(Ordering::Relaxed)), wants_answer).encode(now_micros(self.database))]
    }

    /// Asks a silent consumer for feedback. The request waits for its turn, so it also reaches a consumer that is behind.
    async fn ping_forever(&self, period: Duration) -> Result<()> {
        loop {
            sleep(period).await;
            if !self.has_feedback.swap(false, Ordering::Relaxed) {
                _ = self.frames.send(self.keepalive(true)).await;
            }
        }
    }

    /// Moves the slot as the consumer confirms changes.
    async fn follow_feedback(&self, slot: Option<&str>, mut feedback: mpsc::Receiver<Bytes>) -> Result<()> {
        let (mut confirmed, mut stored, mut next_store) = (0, 0, Instant::now());
        loop {
            let received = tokio::time::timeout(REPORT_EVERY, feedback.recv()).await;
            let is_closed = matches!(received, Ok(None));
            if let Some(Frame::Feedback(position, wants_answer)) = received.ok().flatten().map(Frame::decode).transpose()? {
                confirmed = confirmed.max(position.0.min(self.database.kv.now().as_raw()));
                self.has_feedback.store(true, Ordering::Relaxed);
                if wants_answer {
                    // A full queue means that the consumer has frames to read anyway.
                    _ = self.frames.try_send(self.keepalive(false));
                }
            }
            if let Some(slot) = slot.filter(|_| confirmed > stored && (is_closed || Instant::now() >= next_store)) {
                (stored, next_store) = (slots::advance(self.database, slot, confirmed).await?, Instant::now() + REPORT_EVERY);
            }
            if is_closed {
                return Ok(());
            }
        }
    }
}

impl ChangeReader {
    pub async fn open(consumer: Consumer, selection: Selection, after: Timestamp) -> Result<Self> {
        let Consumer { database, of, view, cancel } = consumer;
        if let Selection::Publications(names) = &selection {
            let definitions = Definitions::in_database(&database.catalog.latest(), of)?;
            names.iter().try_for_each(|name| definitions.publication(name).map(|_| ()))?;
        }
        let catalog = database.catalog.snapshot_at(after).await.map_err(explain)?;
        let types = Types::of(&catalog, of, &view);
        let sources = own::within_now(&types.seen, || Sources::of(catalog, of, &selection, None))?;
        Ok(ChangeReader { database, of, view, cancel, selection, sources, types, after })
    }

    pub fn encoder(&self, format: Format, frames: mpsc::Sender<Vec<Bytes>>) -> Encoder {
        Encoder::new(self.database.clone(), (self.view.clone(), format), self.cancel.clone(), frames)
    }

    /// Sends all changes up to `until`, in windows that grow from `reach`.
    pub async fn read_until(&mut self, until: Timestamp, mut reach: Duration, mut encoder: Encoder) -> Result<()> {
        let _protection = reader(&*self.database.kv, Some(self.after));
        self.database.kv.wait_past(until).await;
        while self.after < until {
            let end = if until.since(self.after) > reach { self.after.plus(reach) } else { until };
            if let Some(shorter) = self.try_advance(end, &mut encoder).await.map_err(explain)? {
                reach = shorter;
                continue;
            }
            encoder.flush().await?;
            // The receiver may have enough.
            yield_to_keepalives(&self.cancel).await?;
            reach = reach.saturating_mul(WINDOW_GROWTH);
        }
        Ok(())
    }

    async fn poll_forever(&mut self, encoder: &mut Encoder, sent: &AtomicU64) -> Result<()> {
        let (mut next_report, mut reach) = (Instant::now(), Duration::MAX);
        let mut _protection = reader(&*self.database.kv, Some(self.after));
        loop {
            let (started, now) = (Instant::now(), self.database.kv.now());
            let is_behind = now.since(self.after) > reach;
            let until = if is_behind { self.after.plus(reach) } else { now.max(self.after) };
            sleep(POLL_LAG).await;
            self.database.kv.wait_past(until).await;
            if let Some(shorter) = self.try_advance(until, encoder).await? {
                reach = shorter;
                continue;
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

    /// Returns a shorter length if the window was too large for its temporary files. Nothing of it was sent then.
    async fn try_advance(&mut self, until: Timestamp, encoder: &mut Encoder) -> Result<Option<Duration>> {
        let Err(error) = self.advance(until, encoder).await else { return Ok(None) };
        if error.code == SqlState::CONFIGURATION_LIMIT_EXCEEDED && until.since(self.after) > POLL_EVERY {
            return Ok(Some(until.since(self.after) / 2));
        }
        // An operator may skip the transaction that fails, so the consumer needs those before it.
        encoder.flush().await.and(Err(error))
    }

    /// Encodes all up to `until`. A schema change that concerns a published table is a window by itself.
    async fn advance(&mut self, until: Timestamp, encoder: &mut Encoder) -> Result<()> {
        for commit in self.schema_changes(until).await? {
            yield_to_keepalives(&self.cancel).await?;
            let catalog = self.database.catalog.snapshot_at(commit).await?;
            self.check_publications(&catalog)?;
            let types = Types::of(&catalog, self.of, &self.view);
            let sources = own::within_now(&types.seen, || Sources::of(catalog, self.of, &self.selection, Some(&self.sources)));
            let sources = match sources {
                Ok(sources) => sources,
                Err(error) => return self.send_window(commit.prev(), encoder).await.and(Err(in_definitions_of(commit, error))),
            };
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
