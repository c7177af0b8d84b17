//! Polls for committed versions, and decodes each with the catalog of its commit.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_clock::{Timestamp, heavy};
use meridian_storage::Span;
use tokio::time::{Instant, sleep};

use super::super::consumer::{Consumer, Selection};
use super::super::frames::REPORT_EVERY;
use super::super::positions::{explain, position_after};
use super::super::yield_to_keepalives;
use super::encoder::{Encoder, Types};
use super::schema_change::SchemaChange;
use super::source::Sources;
use super::window::{Window, versions_between};
use crate::Streams;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::Definitions;
use crate::catalog::replication::state::catalog_version_key;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::SessionView;
use crate::pgoutput::{Frame, Lsn};
use crate::reader;
use crate::types::own;

const POLL_EVERY: Duration = Duration::from_millis(200);
/// A poll ends so far in the past, so that it pushes few of the transactions that are committing.
const POLL_LAG: Duration = Duration::from_millis(50);
/// Each window of a bounded read is so many times as long as the one before.
const WINDOW_GROWTH: u32 = 4;

pub(in super::super) struct VersionReader {
    streams: Arc<Streams>,
    of: Oid,
    view: Arc<SessionView>,
    cancel: CancelToken,
    selection: Selection,
    sources: Sources,
    types: Types,
    /// All up to here has been encoded.
    after: Timestamp,
}

/// Publications contradict each other from `commit` on. Changes are decoded with the definitions of their time, so a later repair is not enough.
fn in_definitions_of(commit: Timestamp, error: SqlError) -> SqlError {
    if error.code != SqlState::FEATURE_NOT_SUPPORTED {
        return error;
    }
    let hint = "Repair the publications. Then advance the slot past the repair, and copy the tables that have changed meanwhile.";
    error.detail(format!("The publications conflict at position {}.", Lsn(position_after(commit)))).hint(hint)
}

impl VersionReader {
    pub async fn open(consumer: Consumer, selection: Selection, after: Timestamp) -> Result<Self> {
        let Consumer { streams, of, view, cancel, .. } = consumer;
        let catalog = streams.catalog.snapshot_at(after).await.map_err(explain)?;
        let types = Types::of(&catalog, of, &view);
        let sources = own::within_now(&types.seen, || Sources::of(catalog, of, &selection, None))?;
        Ok(VersionReader { streams, of, view, cancel, selection, sources, types, after })
    }

    /// Sends all changes up to `until`, in windows that grow from `reach`.
    pub async fn read_until(&mut self, until: Timestamp, mut reach: Duration, encoder: &mut Encoder) -> Result<()> {
        let _protection = reader(&self.streams.kv, Some(self.after));
        self.streams.kv.wait_past(until).await;
        while self.after < until {
            let end = if until.since(self.after) > reach { self.after.plus(reach) } else { until };
            if let Some(shorter) = self.try_advance(end, encoder).await.map_err(explain)? {
                reach = shorter;
                continue;
            }
            encoder.out.flush().await?;
            // The receiver may have enough.
            yield_to_keepalives(&self.cancel).await?;
            reach = reach.saturating_mul(WINDOW_GROWTH);
        }
        Ok(())
    }

    /// Sends changes as they commit. Returns when it has caught up after `deadline`.
    pub async fn follow(&mut self, deadline: Instant, encoder: &mut Encoder, sent: &AtomicU64) -> Result<()> {
        let (mut next_report, mut reach) = (Instant::now(), Duration::MAX);
        let mut _protection = reader(&self.streams.kv, Some(self.after));
        loop {
            let (started, now) = (Instant::now(), self.streams.kv.now());
            let is_behind = now.since(self.after) > reach;
            let until = if is_behind { self.after.plus(reach) } else { now.max(self.after) };
            sleep(POLL_LAG).await;
            self.streams.kv.wait_past(until).await;
            if let Some(shorter) = self.try_advance(until, encoder).await.map_err(explain)? {
                reach = shorter;
                continue;
            }
            _protection = reader(&self.streams.kv, Some(until));
            if encoder.out.has_frames() || started >= next_report {
                encoder.out.put(&Frame::Keepalive(Lsn(position_after(until)), false));
                encoder.out.flush().await?;
                sent.store(position_after(until), Ordering::Relaxed);
                next_report = started + REPORT_EVERY;
            }
            heavy::leave();
            if !is_behind {
                reach = Duration::MAX;
                tokio::time::sleep_until(started + POLL_EVERY).await;
                if started >= deadline {
                    return Ok(());
                }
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
        encoder.out.flush().await.and(Err(error))
    }

    /// Encodes all up to `until`. A schema change that concerns a published table is a window by itself.
    async fn advance(&mut self, until: Timestamp, encoder: &mut Encoder) -> Result<()> {
        for commit in self.schema_changes(until).await? {
            yield_to_keepalives(&self.cancel).await?;
            let catalog = self.streams.catalog.snapshot_at(commit).await?;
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
                SchemaChange { streams: &self.streams, of: self.of, cancel: &self.cancel, commit, before, after }.send(encoder).await?;
                self.after = commit;
            }
            (self.sources, self.types) = (sources, types);
        }
        self.send_window(until, encoder).await
    }

    /// The commits that have changed the catalog, ascending.
    async fn schema_changes(&self, until: Timestamp) -> Result<Vec<Timestamp>> {
        let versions = versions_between(&self.streams, Span::point(catalog_version_key()), self.after, until).await?;
        Ok(versions.iter().rev().map(|version| version.ts).collect())
    }

    /// Fails if a publication is gone for good. Its consumer would otherwise pass over changes without a word.
    fn check_publications(&self, catalog: &CatalogSnapshot) -> Result<()> {
        let Selection::Publications(names) = &self.selection else { return Ok(()) };
        let (then, now) = (Definitions::in_database(catalog, self.of), Definitions::in_database(&self.streams.catalog.latest(), self.of));
        names.iter().try_for_each(|name| then.publication(name).or_else(|_| now.publication(name)).map(|_| ()))
    }

    async fn send_window(&mut self, until: Timestamp, encoder: &mut Encoder) -> Result<()> {
        if until > self.after {
            let mut window = Window::new(&self.streams, &self.cancel);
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
