//! Decides which node runs which fragment, and the spans that it reads.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::try_join_all;
use meridian_clock::thresholds::{FRAGMENT_CORES_MIN, FRAGMENT_SPANS, REMOTE_FRAGMENTS};
use meridian_storage::Span;
use meridian_txn::api::NodeId;

use super::compile::{Compiled, Role, Source, Strategy};
use crate::catalog::locality;
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};
use crate::plan::node::Node;

/// A scan with more spans than this is a long list of keys, which batched reads serve better.
const SPANS_MAX: usize = 4096;
/// With fewer spans than this for each core of a node, every span is cut for the cores.
const SPANS_PER_CORE_MIN: usize = 4;
/// The most partitions of an exchange. Each consumer asks every producer.
const PARTITIONS_MAX: usize = 64;

pub(super) struct Fragment {
    pub node: NodeId,
    /// The spans of each source.
    pub spans: Vec<Vec<Span>>,
    /// `Reader::leaf_state`. `None`: the statement runs this fragment itself.
    pub leaf: Option<Bytes>,
}

/// The cores of a node. Other nodes are taken to have as many as the gateway.
pub(super) fn cores(cx: &ExecContext<'_>) -> usize {
    cx.txn.topology().scan_tasks().max(FRAGMENT_CORES_MIN.get())
}

/// The spans of a scan, by their leaseholders.
pub(super) struct Division(BTreeMap<NodeId, Vec<Span>>);

impl Division {
    /// `None`: no fragment can read them.
    pub async fn of(spans: &[Span], cx: &mut ExecContext<'_>) -> Result<Option<Self>> {
        if spans.len() > SPANS_MAX || cx.txn.reader(cx.reads.clone()).leaf_state(&[]).is_none() {
            return Ok(None);
        }
        let (gateway, mut by_node) = (cx.kv.node(), BTreeMap::<NodeId, Vec<Span>>::new());
        for (span, node) in leaseholders(spans, cx).await? {
            by_node.entry(node.unwrap_or(gateway)).or_default().push(span);
        }
        Ok((!by_node.is_empty()).then_some(Division(by_node)))
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.0.keys().copied().collect()
    }

    /// The spans of each fragment, for so many cores of each node.
    async fn shares(&self, cores: usize, cx: &mut ExecContext<'_>) -> Result<Vec<(NodeId, Vec<Span>)>> {
        let is_cut = |spans: &[Span]| cores > 1 && spans.len() < SPANS_PER_CORE_MIN * cores;
        let (kv, gateway, mut asked) = (cx.kv.clone(), cx.kv.node(), Vec::new());
        for (_, spans) in self.0.iter().filter(|(node, spans)| **node != gateway && is_cut(spans)) {
            asked.extend(spans.iter().map(|span| kv.leaseholder_cuts(span, cores)));
        }
        let (mut cuts, mut shares) = (cx.cancel.run(try_join_all(asked)).await?.map_err(kv_error)?.into_iter(), Vec::new());
        for (node, spans) in &self.0 {
            let mut of_cores = vec![Vec::new(); cores];
            let pieces_of = |span: &Span| match (is_cut(spans), *node == gateway) {
                (false, _) => vec![span.clone()],
                (true, true) => cx.txn.topology().scan_pieces(span, cores),
                (true, false) => cut(span, cuts.next().unwrap_or_default()),
            };
            spans.iter().flat_map(pieces_of).zip((0..cores).cycle()).for_each(|(piece, core)| of_cores[core].push(piece));
            shares.extend(of_cores.iter().flat_map(|own| own.chunks(FRAGMENT_SPANS.get())).map(|own| (*node, own.to_vec())));
        }
        Ok(shares)
    }
}

fn cut(span: &Span, keys: Vec<Bytes>) -> Vec<Span> {
    let (mut rest, mut pieces) = (span.clone(), Vec::new());
    for key in keys {
        if rest.start < key && key < rest.end {
            pieces.push(Span { start: std::mem::replace(&mut rest.start, key.clone()), end: key });
        }
    }
    pieces.push(rest);
    pieces
}

async fn leaseholders(spans: &[Span], cx: &mut ExecContext<'_>) -> Result<Vec<(Span, Option<NodeId>)>> {
    cx.cancel.run(cx.txn.routing().leaseholders(spans.to_vec())).await?.map_err(kv_error)
}

/// Whether fragments put another node or another core to work.
pub(super) fn is_parallel(fragments: &[Fragment], cx: &ExecContext<'_>) -> bool {
    let leaves = || fragments.iter().filter(|fragment| fragment.leaf.is_some());
    leaves().filter(|fragment| fragment.node != cx.kv.node()).count() >= REMOTE_FRAGMENTS.get() || leaves().count() > 1
}

/// The fragments of a stage whose partitioned scan is divided so.
pub(super) async fn fragments(
    sources: &[Source<'_>],
    division: &Division,
    cores: usize,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Fragment>> {
    let Some(partitioned) = sources.iter().find(|source| source.role == Role::Partitioned) else { return Ok(Vec::new()) };
    let fragment = |(node, own): (NodeId, Vec<Span>), cx: &mut ExecContext<'_>| {
        let spans: Vec<Vec<Span>> = sources.iter().map(|source| spans_of(source, partitioned, &own)).collect();
        Fragment { node, leaf: cx.txn.reader(cx.reads.clone()).leaf_state(&spans.concat()), spans }
    };
    Ok(division.shares(cores, cx).await?.into_iter().map(|share| fragment(share, cx)).collect())
}

/// The fragments of a stage that reads exchanges: one for each partition.
fn consumers(sources: &[Source<'_>], nodes: &[NodeId], cores: usize, cx: &mut ExecContext<'_>) -> Vec<Fragment> {
    let spans: Vec<Vec<Span>> = sources.iter().map(|source| source.spans.clone()).collect();
    let (leaf, count) = (cx.txn.reader(cx.reads.clone()).leaf_state(&spans.concat()), (nodes.len() * cores).min(PARTITIONS_MAX));
    nodes.iter().cycle().take(count).map(|node| Fragment { node: *node, spans: spans.clone(), leaf: leaf.clone() }).collect()
}

/// The fragments of each stage. `largest`: the division of the plan's largest scan. `None`: this strategy does not fit.
pub(super) async fn place(
    compiled: &Compiled<'_>,
    largest: &Division,
    strategy: Strategy,
    cx: &mut ExecContext<'_>,
) -> Result<Option<Vec<Vec<Fragment>>>> {
    let (nodes, has_exchanges, mut stages) = (largest.nodes(), compiled.stages.len() > 1, Vec::new());
    let sources = || compiled.stages.iter().flat_map(|stage| &stage.sources);
    let moved: Vec<&Source<'_>> = sources().filter(|source| has_exchanges || source.role != Role::Partitioned).collect();
    if sources().any(|source| source.spans.len() > SPANS_MAX) || !stays_in_regions(&moved, &nodes, strategy.is_forced, cx).await? {
        return Ok(None);
    }
    for stage in &compiled.stages {
        stages.push(match stage.sources.iter().find(|source| source.role == Role::Partitioned) {
            None => consumers(&stage.sources, &nodes, strategy.cores, cx),
            Some(_) if !has_exchanges => fragments(&stage.sources, largest, strategy.cores, cx).await?,
            Some(partitioned) => {
                let Some(division) = Division::of(&partitioned.spans, cx).await? else { return Ok(None) };
                fragments(&stage.sources, &division, strategy.cores, cx).await?
            }
        });
    }
    // The gateway can stand in for a fragment only if that has no part in an exchange.
    let has_leaves = !has_exchanges || stages.iter().flatten().all(|fragment| fragment.leaf.is_some());
    Ok((has_leaves && stages.last().is_some_and(|last| is_parallel(last, cx))).then_some(stages))
}

/// Whether `nodes` find all rows of `moved` in their own region. With `is_forced` only those of confined tables count, which a fragment might spill.
async fn stays_in_regions(moved: &[&Source<'_>], nodes: &[NodeId], is_forced: bool, cx: &mut ExecContext<'_>) -> Result<bool> {
    let members = cx.kv.nodes();
    let regions: BTreeMap<NodeId, _> = members.iter().map(|member| (member.id, member.locality.tier("region"))).collect();
    for source in moved {
        if is_forced && !matches!(&source.plan.node, Node::Scan(scan) if locality::is_confined(&cx.catalog, scan.table.id)) {
            continue;
        }
        let is_far = |leaseholder: NodeId| nodes.iter().any(|node| regions.get(node) != regions.get(&leaseholder));
        if leaseholders(&source.spans, cx).await?.into_iter().filter_map(|(_, node)| node).any(is_far) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// What the fragment that has `own` of the partitioned scan reads of `source`.
fn spans_of(source: &Source<'_>, partitioned: &Source<'_>, own: &[Span]) -> Vec<Span> {
    let aligned = match source.role {
        Role::Partitioned => return own.to_vec(),
        Role::Aligned => partitioned.access.layout.aligned_spans(own, &source.access.layout),
        Role::Broadcast => None,
    };
    let Some(aligned) = aligned else { return source.spans.clone() };
    let mut spans = Vec::new();
    for span in &source.spans {
        let candidates = &aligned[aligned.partition_point(|other| other.end <= span.start)..];
        spans.extend(candidates.iter().take_while(|other| other.start < span.end).filter_map(|other| other.intersect(span)));
    }
    spans
}
