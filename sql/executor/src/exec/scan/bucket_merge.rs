//! Merges the buckets of a co-located or hash-sharded index into the order of the index.
//!
//! One round reads a short page of every bucket that is running low, and the pages of a bucket double. An entry is returned once each
//! unfinished bucket has a buffered entry to compare it with. Large values are loaded only for the entries that are returned.

use std::collections::VecDeque;

use bytes::Bytes;
use meridian_clock::thresholds::BATCH_ROWS;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::Scan;

use super::ranges::Stretch;
use crate::error::Result;
use crate::exec::context::ExecContext;

/// The bytes that the pages of all buckets hold together, about.
const BUFFER_BYTES: u64 = 8 << 20;

struct Bucket {
    entries: VecDeque<(Key, Bytes)>,
    unread: Option<Span>,
    /// The rows that its last page was limited to.
    page_rows: u64,
}

pub(super) struct BucketMerge {
    buckets: Vec<Bucket>,
    /// The bytes of a key in front of its columns.
    prefix: usize,
    /// Entries in their final order.
    merged: VecDeque<(Key, Bytes)>,
}

impl BucketMerge {
    pub fn new(stretches: Vec<Stretch>, prefix: usize) -> Self {
        let bucket = |stretch: Stretch| Bucket { entries: VecDeque::new(), unread: Some(stretch.into_span()), page_rows: 0 };
        BucketMerge { buckets: stretches.into_iter().map(bucket).collect(), prefix, merged: VecDeque::new() }
    }

    /// The next entries; `None` at the end. `template` is the scan of any span, and its row limit says how many entries are wanted.
    pub async fn next(&mut self, template: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<(Key, Bytes)>>> {
        let batch = BATCH_ROWS.get() as u64;
        let wanted = if template.limit_rows == 0 { batch } else { template.limit_rows.min(batch) };
        while self.merged.is_empty() {
            self.buckets.retain(|bucket| bucket.unread.is_some() || !bucket.entries.is_empty());
            if self.buckets.is_empty() {
                return Ok(None);
            }
            self.refill(template, wanted, cx).await?;
            self.merge(template.direction);
        }
        cx.complete_rows(template, &mut self.merged, wanted as usize).await.map(Some)
    }

    async fn refill(&mut self, template: &Scan, wanted: u64, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.go_on().await?;
        let count = self.buckets.len() as u64;
        let (first_page, limit_bytes) = ((2 * wanted / count + 2).min(wanted), BUFFER_BYTES / count);
        let (mut low, mut scans) = (Vec::new(), Vec::new());
        for bucket in self.buckets.iter_mut().filter(|bucket| bucket.is_low(limit_bytes)) {
            let Some(span) = bucket.unread.clone() else { continue };
            bucket.page_rows = (2 * bucket.page_rows).max(first_page).min(BATCH_ROWS.get() as u64);
            scans.push(Scan { span, limit_rows: bucket.page_rows, limit_bytes, ..template.clone() });
            low.push(bucket);
        }
        for (bucket, page) in low.into_iter().zip(cx.scan_many_stored(scans).await?) {
            bucket.entries.extend(page.rows);
            bucket.unread = page.resume;
        }
        Ok(())
    }

    /// Moves the entries that no unread entry can precede to `merged`.
    fn merge(&mut self, direction: Direction) {
        let prefix = self.prefix;
        let order = |a: &Key, b: &Key| match direction {
            Direction::Forward => a.get(prefix..).cmp(&b.get(prefix..)),
            Direction::Reverse => b.get(prefix..).cmp(&a.get(prefix..)),
        };
        let unfinished = self.buckets.iter().filter(|bucket| bucket.unread.is_some());
        let Some(last_keys) = unfinished.map(|bucket| Some(bucket.entries.back()?.0.clone())).collect::<Option<Vec<Key>>>() else { return };
        let bound = last_keys.into_iter().min_by(order);
        for bucket in &mut self.buckets {
            let count = bucket.entries.partition_point(|(key, _)| bound.as_ref().is_none_or(|bound| order(key, bound).is_le()));
            self.merged.extend(bucket.entries.drain(..count));
        }
        // The stable sort merges the sorted runs.
        self.merged.make_contiguous().sort_by(|a, b| order(&a.0, &b.0));
    }
}

impl Bucket {
    /// Whether it holds half a page at most.
    fn is_low(&self, page_bytes: u64) -> bool {
        let bytes = || self.entries.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum::<u64>();
        2 * self.entries.len() as u64 <= self.page_rows && 2 * bytes() <= page_bytes
    }
}
