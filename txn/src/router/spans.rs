//! Trace spans of KV requests.
//!
//! A sampled call carries its span context behind the encoded `Envelope`, from cluster version 8.

use bytes::Bytes;
use meridian_clock::trace::{Parent, Span, SpanContext, SpanKind};
use meridian_replication::api::{NodeId, RangeId};
use meridian_replication::transport::Transport;
use meridian_storage::Version;

use crate::request::Request;

/// The span of a call to `node`, and the body to send.
pub(super) fn call(transport: &dyn Transport, node: NodeId, body: Bytes) -> (Span, Bytes) {
    let span = Span::child("kv.call", SpanKind::Client).with_number("meridian.peer.id", node.0.into());
    let body = match span.as_parent().filter(|_| transport.version().allows(Version::GATEWAY_LEASES)) {
        Some(parent) => [&body[..], &parent.context().to_bytes()[..]].concat().into(),
        None => body,
    };
    (span, body)
}

/// The span of serving a call, given the bytes behind its envelope.
pub(super) fn serve(trailer: &[u8]) -> Span {
    SpanContext::from_bytes(trailer).map_or(Span::NONE, |caller| Parent::remote(caller).child("kv.serve", SpanKind::Server))
}

/// The span of evaluating `request` at the leaseholder.
pub(super) fn execute(range: RangeId, request: &Request) -> Span {
    let name = match request.bare() {
        Request::Get { .. } => "kv.get",
        Request::Scan(_) | Request::Scans { .. } => "kv.scan",
        Request::Validate { .. } => "kv.validate",
        Request::OnePhase { .. } | Request::BoundedOnePhase { .. } | Request::CheckedOnePhase { .. } => "kv.commit_one_phase",
        Request::Intents { .. } | Request::Spill { .. } | Request::SpillLocks { .. } => "kv.write_intents",
        Request::WritePage(_) | Request::WriteKeyPage(_) => "kv.write_intents",
        Request::Stage { .. } | Request::CommitRecord { .. } | Request::Finish { .. } | Request::ReportCommit { .. } => "kv.write_record",
        Request::Count { .. } => "kv.next_value",
        _ => "kv.other",
    };
    Span::child(name, SpanKind::Internal).with_number("meridian.range.id", range.0)
}
