//! Requests for a range that is no more, since its left neighbour has taken it in.

use meridian_storage::Key;

use super::Router;
use crate::request::{Batch, Refusal, Request};

impl Router {
    /// The answer to a request for such a range: the range that has the keys now, as far as a replica here knows. `None`: the range was not merged.
    pub(super) fn taken_in(&self, batch: &Batch) -> Option<Refusal> {
        let key = first_key(&batch.request).filter(|_| self.host.is_merged(batch.range))?;
        Some(Refusal::Mismatch(vec![(*self.host.replica_for_key(key)?.descriptor()).clone()]))
    }
}

/// A key of the range that a request is for.
pub(crate) fn first_key(request: &Request) -> Option<&Key> {
    match request {
        Request::Get { gets } => gets.first().map(|get| &get.key),
        Request::Scan(scan) => Some(&scan.span.start),
        Request::Scans { scans } => scans.first().map(|scan| &scan.span.start),
        Request::Validate { reads, .. } => {
            reads.points.first().map(|read| &read.key).or_else(|| reads.spans.first().map(|read| &read.span.start))
        }
        Request::OnePhase { writes, .. }
        | Request::BoundedOnePhase { writes, .. }
        | Request::CheckedOnePhase { writes, .. }
        | Request::Intents { writes, .. } => writes.first().map(|write| &write.key),
        Request::Stage { anchor, .. }
        | Request::CommitRecord { anchor, .. }
        | Request::Finish { anchor, .. }
        | Request::ReportCommit { anchor, .. }
        | Request::Heartbeat { anchor }
        | Request::Push { anchor, .. }
        | Request::Recover { anchor, .. } => Some(anchor),
        Request::Forget { records } => records.first().map(|(anchor, _)| anchor),
        Request::Prevent { keys, .. } | Request::Resolve { keys, .. } | Request::ChangingRows { keys, .. } => keys.first(),
        Request::ResolveSpan { span, .. }
        | Request::Clear { span, .. }
        | Request::UnlockSpan { span, .. }
        | Request::Cuts { span, .. }
        | Request::LockedKeys { span } => Some(&span.start),
        Request::Learn { key, .. }
        | Request::Release { key }
        | Request::Fence { key, .. }
        | Request::Split { key }
        | Request::SplitIfWritten { key, .. }
        | Request::Unlock { key, .. }
        | Request::Count { key, .. }
        | Request::GiveBack { key, .. }
        | Request::FencePage { key, .. }
        | Request::FindPage { key, .. }
        | Request::Standing { key } => Some(key),
        Request::Raise(raise) => Some(&raise.key),
        Request::WritePage(page) | Request::WriteKeyPage(page) => Some(&page.span.start),
        Request::Spill { writes, .. } => writes.first().map(|write| &write.key),
        Request::UnlockKeys { keys } => keys.first().map(|(key, _)| key),
        Request::SpillLocks { locks, .. } => locks.first().map(|lock| &lock.key),
        Request::GetSpilled { anchor, keys, .. } => keys.first().or(Some(anchor)),
        Request::RollBackSpilled { span, .. } | Request::ScanSpilled { span, .. } => Some(&span.start),
        Request::BeginValidation { anchor, .. } => Some(anchor),
        Request::Fill { entries, .. } | Request::Load { entries } => entries.first().map(|(key, _)| key),
        Request::Recorded(inner, _) => first_key(inner),
        Request::WritePieces { pieces } => pieces.first().map(|((key, ..), _)| key),
        Request::ReadPieces { pieces } => pieces.first().map(|(key, ..)| key),
        Request::PollCommits { span, .. } => Some(&span.start),
        Request::Export(export) => Some(&export.span.start),
        Request::Ingest { entries } => entries.first().map(|(key, _)| key),
    }
}
