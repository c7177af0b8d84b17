//! The entries of a new index are computed and sorted on all cores of the table's leaseholders. The gateway merges the sorted outputs.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, VecDeque};

use bytes::Bytes;
use futures::future::join_all;
use meridian_clock::thresholds::EXCHANGE_CHUNK_BYTES;
use meridian_storage::Key;

use super::compile::{Compiled, compile_rows};
use super::dispatch::{Progress, Run, task};
use super::exchange::Stream;
use super::message::{Answer, Destination, IndexOutput, Producer};
use super::outputs::{Output, OutputWriter};
use super::pipeline::Pipeline;
use super::placement::{self, Division};
use super::{FragmentEnvelope, has_workers, setting};
use crate::error::{Result, SqlError};
use crate::exec::backfill::sorted::{EntrySorter, decode_entry, encode_entry};
use crate::exec::context::{ExecContext, kv_error};
use crate::exec::monitor;
use crate::exec::scan::layout::WireLayout;
use crate::plan::node::{Node, Plan};

/// The chunks that the gateway holds of all outputs together, and of one.
const CHUNKS_MAX: usize = 32;
const CHUNKS_OF_ONE_MAX: usize = 4;

/// Sorts the entries of all rows of a fragment.
pub(super) async fn produce(pipeline: &mut Pipeline, index: IndexOutput, cx: &mut ExecContext<'_>) -> Result<(Output, [u64; 2])> {
    let layout = index.layout.resolve()?;
    let mut sorter = EntrySorter::new(layout.common_prefix().len(), cx);
    sorter.from = index.from;
    while let Some(batch) = pipeline.next(cx).await? {
        batch.rows().try_for_each(|row| sorter.push_entry(&layout, row))?;
    }
    let (counts, mut entries, mut output) = ([sorter.added, sorter.dropped], sorter.finish()?, OutputWriter::new(1, cx));
    while let Some((key, value)) = entries.next()? {
        output.push(0, |out| encode_entry(&key, &value, out))?;
    }
    Ok((output.finish()?, counts))
}

/// A build that fragments can run.
pub(in crate::exec) struct DistributedBuild<'p> {
    compiled: Compiled<'p>,
    layout: WireLayout,
    envelope: FragmentEnvelope,
}

impl<'p> DistributedBuild<'p> {
    /// `rows`: filters and projections over one scan, which return what `layout` needs. `None`: they must run at the gateway.
    pub fn new(rows: &'p Plan, layout: WireLayout, cx: &mut ExecContext<'_>) -> Option<Self> {
        let envelope = cx.functions.fragment_envelope().filter(|_| setting(cx) != "off" && has_workers(cx))?;
        Some(DistributedBuild { compiled: compile_rows(rows, cx)?, layout, envelope })
    }

    /// Has all entries from the key `from` on sorted. `None`: the gateway has to do that.
    pub async fn run(self, from: Key, progress: Progress<'_>, cx: &mut ExecContext<'_>) -> Result<Option<MergedEntries>> {
        let [stage] = &self.compiled.stages[..] else { return Ok(None) };
        let Some(source) = stage.sources.first() else { return Ok(None) };
        let Some(division) = Division::of(&source.spans, cx).await? else { return Ok(None) };
        let fragments = placement::fragments(&stage.sources, &division, placement::cores(cx), cx).await?;
        if fragments.iter().any(|fragment| fragment.leaf.is_none()) || !placement::is_parallel(&fragments, cx) {
            return Ok(None);
        }
        let of_fragment = |(output, fragment): (usize, &placement::Fragment)| {
            let index = IndexOutput { output, layout: self.layout.clone(), from: from.clone() };
            (fragment.node, task(&stage.steps, fragment, Destination::Index(Box::new(index)), self.compiled.needs_session, cx))
        };
        let (tasks, mut run) = (fragments.iter().enumerate().map(of_fragment).collect(), Run::begin(self.envelope, cx));
        let answers = run.execute(tasks, progress, cx).await?;
        let producers = fragments.iter().enumerate().map(|(output, fragment)| Producer { node: fragment.node, output });
        let mut merged = MergedEntries::new(run, producers);
        let outcome = match answers.into_iter().collect::<Option<Vec<Answer>>>() {
            Some(answers) => merged.begin(&answers, source.plan, cx).await,
            None => Ok(false),
        };
        if !matches!(outcome, Ok(true)) {
            merged.release().await;
        }
        outcome.map(|has_begun| has_begun.then_some(merged))
    }
}

/// The unread part of one sorted output.
struct SortedOutput {
    stream: Stream,
    pieces: VecDeque<Bytes>,
}

impl SortedOutput {
    fn needs_fetch(&self) -> bool {
        self.pieces.is_empty() && !self.stream.has_ended
    }

    fn pop(&mut self) -> Result<Option<(Key, Bytes)>> {
        let Some(piece) = self.pieces.front_mut() else { return Ok(None) };
        let entry = decode_entry(piece)?;
        if piece.is_empty() {
            self.pieces.pop_front();
        }
        Ok(Some(entry))
    }
}

/// What [`MergedEntries::pop`] has found.
pub(in crate::exec) enum Popped {
    Entry(Key, Bytes),
    End,
    /// Call [`MergedEntries::fetch`] first.
    NeedsFetch,
}

/// The entries of all fragments, ascending by key. The owner calls [`Self::release`] in the end.
pub(in crate::exec) struct MergedEntries {
    run: Run,
    outputs: Vec<SortedOutput>,
    /// The first entry of each output, with the number of that output.
    heads: BinaryHeap<Reverse<(Key, usize, Bytes)>>,
    pub(crate) scanned_rows: u64,
    /// As in [`EntrySorter`].
    pub(crate) added: u64,
    pub dropped: u64,
}

impl MergedEntries {
    fn new(run: Run, producers: impl Iterator<Item = Producer>) -> Self {
        let outputs = producers.map(|producer| SortedOutput { stream: Stream::new(producer, 0), pieces: VecDeque::new() }).collect();
        MergedEntries { run, outputs, heads: BinaryHeap::new(), scanned_rows: 0, added: 0, dropped: 0 }
    }

    /// Takes over the reads of the fragments (E2). `false`: an output is lost.
    async fn begin(&mut self, answers: &[Answer], scan: &Plan, cx: &mut ExecContext<'_>) -> Result<bool> {
        if !self.fetch(cx).await? {
            return Ok(false);
        }
        for (number, (output, answer)) in self.outputs.iter_mut().zip(answers).enumerate() {
            cx.txn.routing().add_leaf_reads(&answer.reads).map_err(kv_error)?;
            self.heads.extend(output.pop()?.map(|(key, value)| Reverse((key, number, value))));
            self.scanned_rows += answer.figures.first().map_or(0, |scan| scan.rows);
            (self.added, self.dropped) = (self.added + answer.entries[0], self.dropped + answer.entries[1]);
        }
        if let Node::Scan(scan) = &scan.node {
            monitor::count_scan(scan, 1, self.scanned_rows as usize, cx);
        }
        Ok(true)
    }

    /// Refills the outputs that have no piece left. `false`: one of them is lost.
    pub async fn fetch(&mut self, cx: &mut ExecContext<'_>) -> Result<bool> {
        self.run.keep_outputs().await;
        let chunk = EXCHANGE_CHUNK_BYTES.get();
        let (peers, bytes) = (&self.run.peers, (CHUNKS_MAX * chunk / self.outputs.len()).min(CHUNKS_OF_ONE_MAX * chunk));
        let mut fetches = Vec::new();
        for output in self.outputs.iter_mut().filter(|output| output.needs_fetch()) {
            fetches.push(async move { output.stream.fetch(peers, bytes).await.map(|pieces| output.pieces = pieces.into()) });
        }
        Ok(cx.cancel.run(join_all(fetches)).await?.iter().all(Option::is_some))
    }

    pub fn pop(&mut self) -> Result<Popped> {
        let Some(mut least) = self.heads.peek_mut() else { return Ok(Popped::End) };
        let number = least.0.1;
        let output = self.outputs.get_mut(number).ok_or_else(|| SqlError::internal("an entry of no output"))?;
        if output.needs_fetch() {
            return Ok(Popped::NeedsFetch);
        }
        let (key, _, value) = match output.pop()? {
            Some((key, value)) => std::mem::replace(&mut least.0, (key, number, value)),
            None => PeekMut::pop(least).0,
        };
        Ok(Popped::Entry(key, value))
    }

    pub async fn release(&self) {
        self.run.release().await;
    }
}
