//! Reads the changes after a position: from versions, from the change log, or first one and then the other.
//!
//! A slot reads versions for the time in which writers did not record its tables: before an upgrade, or before a consumer without a publication named
//! them. Once they are recorded, its consumer stores a [`LogStart`]. Versions serve up to that snapshot, and the log from that LSN.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio::time::Instant;

use super::super::pgoutput::{Frame, Lsn};
use super::change_log::{self, LogReader};
use super::consumer::{Consumer, Output, Selection, invalid};
use super::frames::FrameSender;
use super::positions::{consumed_at, explain, head, position_after, times_of};
use super::slots;
use super::versions::{Encoder, VersionReader};
use crate::catalog::replication::log::{LogStart, MARK_BYTES, is_lsn};
use crate::catalog::replication::recording::SlotTables;
use crate::catalog::replication::state::Slot;
use crate::error::{Result, SqlState};

/// How often a slot that reads versions tries to move to the log.
const SWITCH_EVERY: Duration = Duration::from_secs(5);
/// How far a timestamp of another node's clock may be ahead.
const CLOCK_LEAD_MAX: Duration = Duration::from_secs(5);

pub struct SlotReader {
    pub consumer: Consumer,
    output: Output,
    /// The name of the slot's row. The session has locked it.
    pub slot: Option<String>,
    /// Where the stream begins.
    pub position: u64,
    /// Set if that is a timestamp.
    versions: Option<VersionReader>,
    start: Option<LogStart>,
}

impl SlotReader {
    /// Begins at `from`, or at the slot if that is further.
    pub async fn open(consumer: Consumer, output: Output, slot: Option<(String, Slot)>, from: u64) -> Result<Self> {
        consumer.check_publications(&output.selection)?;
        let (kv, (name, slot)) = (consumer.streams.kv.clone(), slot.unzip());
        // A position of another cluster would skip changes without an error.
        let end = if is_lsn(from) { head(&kv, None).await?.lsn + MARK_BYTES } else { kv.now().plus(CLOCK_LEAD_MAX).as_raw() };
        if from > end {
            return invalid(format!("position {} is in the future", Lsn(from)));
        }
        let Slot { confirmed, start, .. } = slot.unwrap_or_default();
        let mut reader = SlotReader { consumer, output, slot: name, position: confirmed, versions: None, start };
        reader.leave_log_unless_recorded().await?;
        let from = reader.in_log(from).await?;
        let needs_timestamp = is_lsn(from) && !is_lsn(reader.position) && reader.start.is_none_or(|start| from < start.lsn);
        reader.position = reader.position.max(if needs_timestamp { position_after(times_of(&kv, from).await?.0) } else { from });
        if !is_lsn(reader.position) {
            let (consumer, selection) = (reader.consumer.clone(), reader.output.selection.clone());
            reader.versions = Some(VersionReader::open(consumer, selection, consumed_at(reader.position)).await?);
            reader.try_switch_to_log().await?;
        }
        Ok(reader)
    }

    /// Turns a timestamp after the slot's start in the log into an LSN.
    async fn in_log(&self, position: u64) -> Result<u64> {
        let Some(start) = self.start.filter(|start| !is_lsn(position) && position > position_after(start.snapshot)) else {
            return Ok(position);
        };
        let streams = &self.consumer.streams;
        let translated = change_log::translate(streams, position.min(streams.kv.now().as_raw())).await?;
        Ok(translated.unwrap_or_default().max(start.lsn))
    }

    /// Whether writers record all that the consumer asks for.
    async fn is_recorded(&self, slot: &str) -> Result<bool> {
        let Some(slots) = self.consumer.streams.present_definitions(self.consumer.of).await?.recording else { return Ok(false) };
        let wanted = &self.output.tables;
        let has_wanted = slots.get(slot).is_some_and(|names| names.is_empty() || !wanted.is_empty() && wanted.is_subset(names));
        Ok(has_wanted || matches!(self.output.selection, Selection::Publications(_)))
    }

    async fn new_start(&self) -> Result<LogStart> {
        let Consumer { streams, of, view, .. } = &self.consumer;
        change_log::start_at_snapshot(streams, (*of, view.backend_pid), change_log::snapshot_now(streams)).await
    }

    async fn leave_log_unless_recorded(&mut self) -> Result<()> {
        let (Some(name), Some(start), streams) = (&self.slot, self.start, &self.consumer.streams) else { return Ok(()) };
        if self.is_recorded(name).await? {
            return Ok(());
        }
        let mut position = self.position;
        if is_lsn(position) {
            // Afterwards the log has every transaction that can have a timestamp below the position's time.
            self.new_start().await?;
            let after = if position == start.lsn { start.snapshot } else { times_of(&streams.kv, position).await?.0.max(start.snapshot) };
            head(&streams.kv, Some(after)).await.map_err(explain)?;
            position = position_after(after);
        }
        slots::edit(streams, name, move |slot| (slot.confirmed, slot.start) = (position, None)).await?;
        (self.position, self.start) = (position, None);
        Ok(())
    }

    /// Does nothing while a long writer prevents it.
    async fn try_switch_to_log(&mut self) -> Result<()> {
        let Consumer { streams, recorded_tables, of, .. } = &self.consumer;
        let Some(name) = self.slot.as_ref().filter(|_| self.start.is_none()) else { return Ok(()) };
        if !self.is_recorded(name).await? {
            let wanted = (!matches!(self.output.selection, Selection::Publications(_))).then(|| (name.clone(), self.output.tables.clone()));
            let add = move |slots: &mut SlotTables| {
                let Some((name, tables)) = wanted.clone() else { return };
                let names = slots.entry(name).or_default();
                if tables.is_empty() { names.clear() } else { names.extend(tables) }
            };
            match recorded_tables.clone().try_edit(*of, Box::new(add)).await {
                Err(error) if error.code == SqlState::LOCK_NOT_AVAILABLE => return Ok(()),
                outcome => outcome?,
            }
        }
        // The consumer's position may come from a clock that is ahead.
        streams.kv.wait_past(consumed_at(self.position)).await;
        let start = self.new_start().await?;
        self.start = slots::edit(streams, name, move |slot| slot.start = Some(start)).await?.start;
        Ok(())
    }

    fn log_reader(&self, start: LogStart, frames: &FrameSender) -> LogReader {
        LogReader::new(&self.consumer, self.output.clone(), (self.position.max(start.lsn), start.snapshot), frames.clone())
    }

    /// Sends changes as they commit, and keeps `sent` at the position that a keepalive may report. Ends only with an error.
    pub async fn follow(&mut self, frames: &FrameSender, sent: &AtomicU64) -> Result<()> {
        let mut encoder = Encoder::new(&self.consumer, self.output.format, frames.clone());
        while let (Some(versions), None) = (&mut self.versions, self.start) {
            versions.follow(Instant::now() + SWITCH_EVERY, &mut encoder, sent).await?;
            self.try_switch_to_log().await?;
        }
        let start = self.start.unwrap_or_default();
        if let Some(mut versions) = self.versions.take() {
            versions.read_until(start.snapshot, Duration::MAX, &mut encoder).await?;
            encoder.out.put(&Frame::Keepalive(Lsn(position_after(start.snapshot)), false));
            encoder.out.flush().await?;
        }
        self.log_reader(start, frames).follow(sent).await
    }

    /// Sends the transactions that have committed below `until`, and returns the position after them. Versions are read in windows that grow from `reach`.
    pub async fn read_until(&mut self, until: u64, reach: Duration, frames: FrameSender) -> Result<u64> {
        let streams = self.consumer.streams.clone();
        let until = self.in_log(until).await?.min(change_log::current_position(&streams).await?);
        let (start, mut reached) = (self.start.filter(|start| until >= start.lsn), self.position);
        if let Some(versions) = &mut self.versions {
            let end = match start {
                Some(start) => start.snapshot,
                None if is_lsn(until) => times_of(&streams.kv, until).await?.1,
                None => consumed_at(until).min(streams.kv.now()),
            };
            let end = self.start.map_or(end, |start| end.min(start.snapshot));
            versions.read_until(end, reach, &mut Encoder::new(&self.consumer, self.output.format, frames.clone())).await?;
            reached = position_after(end);
        }
        match start {
            Some(start) => self.log_reader(start, &frames).read_until(until).await.map(|()| until),
            None => Ok(reached),
        }
    }
}
