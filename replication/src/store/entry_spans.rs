//! Follows the log entries of sampled statements to the disk of every replica.
//!
//! Each replica records a `raft.log_sync` span from the moment that it has such an entry until the entry is durable there. The leader
//! names the sampled entries in the `context` field of `MsgAppend`, as pairs of an index (8 bytes, big-endian) and a span context. Raft
//! does not use that field in this message. It is filled from cluster version 8. Nothing of a trace is stored in the log.

use meridian_clock::trace::{self, Parent, Span, SpanContext, SpanKind};
use meridian_storage::Version;
use raft::prelude::{Message, MessageType};

use super::replica::{Effects, Replica};
use super::worker::Request;

/// The most sampled entries that one replica follows at a time.
const ENTRIES_MAX: usize = 256;
const PAIR_BYTES: usize = 8 + SpanContext::BYTES;

/// An entry that a sampled statement proposed.
pub(super) struct SampledEntry {
    index: u64,
    /// The span of the proposal.
    proposal: SpanContext,
    /// Open until the entry is durable here.
    sync: Span,
}

impl Request {
    /// Ties a proposal to its span, if that is sampled.
    pub(super) fn traced_by(self, span: &Span) -> Request {
        match span.as_parent() {
            Some(parent) => Request::Traced { parent: parent.clone(), request: Box::new(self) },
            None => self,
        }
    }
}

impl Replica {
    /// Handles `request`, and follows the entry that it appends.
    pub(super) fn on_traced_request(&mut self, parent: &Parent, request: Request, fx: &mut Effects) {
        let before = self.last_index();
        self.on_request(request, fx);
        if self.last_index() > before {
            self.follow_entry(self.last_index(), parent);
        }
    }

    fn follow_entry(&mut self, index: u64, parent: &Parent) {
        if self.sampled_entries.len() < ENTRIES_MAX && self.sampled_entries.iter().all(|entry| entry.index != index) {
            let sync = parent.child("raft.log_sync", SpanKind::Internal).with_number("meridian.range.id", self.range.0);
            self.sampled_entries.push(SampledEntry { index, proposal: parent.context(), sync });
        }
    }

    /// Names the sampled entries of an outgoing message.
    pub(super) fn attach_span_contexts(&self, message: &mut Message) {
        if self.sampled_entries.is_empty() || message.get_msg_type() != MessageType::MsgAppend {
            return;
        }
        if !self.ctx.transport.version().allows(Version::GATEWAY_LEASES) {
            return;
        }
        let carried = message.index + 1..=message.index + message.entries.len() as u64;
        for entry in self.sampled_entries.iter().filter(|entry| carried.contains(&entry.index)) {
            message.context.extend(entry.index.to_be_bytes());
            message.context.extend(entry.proposal.to_bytes());
        }
    }

    /// Follows the sampled entries that an incoming message is about to append.
    pub(super) fn extract_span_contexts(&mut self, message: &Message) {
        if message.context.is_empty() || message.get_msg_type() != MessageType::MsgAppend || !trace::is_enabled() {
            return;
        }
        let last = self.last_index();
        if message.index > last || message.term < self.term() {
            return;
        }
        let appended = last + 1..=message.index + message.entries.len() as u64;
        for (index, context) in message.context.chunks_exact(PAIR_BYTES).filter_map(decode_pair) {
            if appended.contains(&index) {
                self.follow_entry(index, &Parent::remote(context));
            }
        }
    }

    /// Ends the spans of the entries that are durable. An entry is kept until it is applied, since a follower may not have it yet.
    pub(super) fn end_sync_spans(&mut self) {
        let (durable, applied) = (self.raw.raft.raft_log.persisted, self.applied.index);
        self.sampled_entries.retain_mut(|entry| {
            if entry.index <= durable {
                entry.sync = Span::NONE;
            }
            entry.index > applied
        });
    }
}

fn decode_pair(pair: &[u8]) -> Option<(u64, SpanContext)> {
    let (index, context) = pair.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*index), SpanContext::from_bytes(context)?))
}
