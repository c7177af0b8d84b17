//! Decides which node runs which fragment, and the spans that it reads.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_clock::thresholds::{FRAGMENT_SPANS, REMOTE_FRAGMENTS};
use meridian_storage::Span;
use meridian_txn::api::NodeId;

use super::compile::{Compiled, Role, Source};
use crate::catalog::locality;
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};
use crate::plan::node::Node;

/// A scan with more spans than this is a long list of keys, which batched reads serve better.
const SPANS_MAX: usize = 4096;

pub(super) struct Fragment {
    pub node: NodeId,
    /// The spans of each source.
    pub spans: Vec<Vec<Span>>,
    /// `KvTxn::leaf_state`. `None`: the statement runs this fragment itself.
    pub leaf: Option<Bytes>,
}

/// `None`: the plan runs at the gateway.
pub(super) async fn place(compiled: &Compiled<'_>, is_forced: bool, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Fragment>>> {
    let sources = &compiled.sources;
    let Some(partitioned) = sources.iter().find(|source| source.role == Role::Partitioned) else { return Ok(None) };
    if sources.iter().any(|source| source.spans.len() > SPANS_MAX) || cx.txn.leaf_state(&[]).is_none() {
        return Ok(None);
    }
    let (gateway, mut by_node) = (cx.kv.node(), BTreeMap::<NodeId, Vec<Span>>::new());
    for (span, node) in leaseholders(partitioned, cx).await? {
        by_node.entry(node.unwrap_or(gateway)).or_default().push(span);
    }
    let nodes: Vec<NodeId> = by_node.keys().copied().collect();
    if !is_forced && !is_broadcast_cheap(sources, partitioned, nodes.len()) || !stays_in_regions(sources, &nodes, is_forced, cx).await? {
        return Ok(None);
    }
    let mut fragments = Vec::new();
    for (node, own) in by_node.iter().flat_map(|(node, spans)| spans.chunks(FRAGMENT_SPANS.get()).map(|own| (*node, own))) {
        let spans: Vec<Vec<Span>> = sources.iter().map(|source| spans_of(source, partitioned, own)).collect();
        fragments.push(Fragment { node, leaf: cx.txn.leaf_state(&spans.concat()), spans });
    }
    let remote = fragments.iter().filter(|fragment| fragment.node != gateway && fragment.leaf.is_some()).count();
    Ok((remote >= REMOTE_FRAGMENTS.get()).then_some(fragments))
}

async fn leaseholders(source: &Source<'_>, cx: &mut ExecContext<'_>) -> Result<Vec<(Span, Option<NodeId>)>> {
    cx.cancel.run(cx.txn.leaseholders(source.spans.clone())).await?.map_err(kv_error)
}

/// Whether the further copies of the broadcast scans cost less than the partitioned scan does.
fn is_broadcast_cheap(sources: &[Source<'_>], partitioned: &Source<'_>, nodes: usize) -> bool {
    let broadcast = sources.iter().filter(|source| source.role == Role::Broadcast);
    let (rows, cost) = broadcast.fold((0.0, 0.0), |(rows, cost), source| (rows + source.plan.rows, cost + source.plan.cost));
    let copies = nodes.saturating_sub(1) as f64;
    rows * copies <= partitioned.plan.rows && cost * copies <= partitioned.plan.cost
}

/// Whether `nodes` find all joined rows in their own region. With `is_forced` only those of confined tables count, which a fragment might spill.
async fn stays_in_regions(sources: &[Source<'_>], nodes: &[NodeId], is_forced: bool, cx: &mut ExecContext<'_>) -> Result<bool> {
    let members = cx.kv.nodes();
    let regions: BTreeMap<NodeId, _> = members.iter().map(|member| (member.id, member.locality.tier("region"))).collect();
    for source in sources {
        let is_confined = || matches!(&source.plan.node, Node::Scan(scan) if locality::is_confined(&cx.catalog, scan.table.id));
        if source.role == Role::Partitioned || is_forced && !is_confined() {
            continue;
        }
        let is_far = |leaseholder: NodeId| nodes.iter().any(|node| regions.get(node) != regions.get(&leaseholder));
        if leaseholders(source, cx).await?.into_iter().filter_map(|(_, node)| node).any(is_far) {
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
