//! A large UPDATE or DELETE reads a page without locks, and writes it as intents in one request. From cluster version 10.
//!
//! No row enters the lock table, the read set or the write buffer. The leaseholder refuses a page that another transaction has touched (W6). The
//! statement then locks those rows as usual, and the first read does not count.
//!
//! **(W7) The gateway fences a page that is not confirmed, and then looks whether it was written.** The fence is an intent in the page's span, so a
//! late copy of the request cannot change the rows a second time. `tests/model/src/page_writes.rs` is the model.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::{Key, Span, Version};

use super::spill::Extent;
use crate::api::{KvError, LockStrength, Page, Scan};
use crate::coordinator::bulk::{Landed, send_all};
use crate::coordinator::fetch::range_scan;
use crate::coordinator::{Txn, check_size};
use crate::leaseholder::covered;
use crate::request::{Header, PageWrite, RangeScan, Request, Response, SpanRead};
use crate::router::{Router, unexpected};

/// The page that was read last, and the one in flight.
#[derive(Default)]
pub(in crate::coordinator) struct Pages {
    read: Option<SpanRead>,
    /// The flag is set once it is written.
    sent: Option<(SpanRead, Arc<AtomicBool>)>,
}

fn no_page() -> KvError {
    KvError::Internal("no page has been read".into())
}

impl Txn {
    /// Whether the rows of `span` can be changed with [`BulkWrites::write_page`]: the transaction has not written there.
    pub(in crate::coordinator) fn can_write_pages(&self, span: &Span) -> bool {
        let has_special_reads =
            self.is_constraint_read() || self.guessed > 0 || self.read.at.is_some() || self.new_storage.is_ingested(&span.start);
        self.gateway.router.all_know(Version::LARGE_CLUSTERS) && !has_special_reads && self.is_plain(span) && !self.has_written_in(span)
    }

    fn pages(&mut self) -> Result<&mut Pages, KvError> {
        self.bulk.as_mut().map(|bulk| &mut **bulk.pages.get_or_insert_default()).ok_or_else(no_page)
    }

    pub(in crate::coordinator) async fn read_unlocked_page(&mut self, scan: Scan) -> Result<Page, KvError> {
        self.spilling(&scan.span.start);
        let request = range_scan(&scan, &scan.span, None, false, 0, scan.limit_bytes);
        let (part, reply) =
            self.scan_range(self.header(), RangeScan { recorded: self.records_reads(), takes_over: false, ..request }).await?;
        self.seen = self.seen.max(reply.newest);
        let RangeScan { span, direction, columns, program, .. } = part;
        let span = covered(&span, direction, reply.resume.as_ref());
        let resume = Some(Span { start: span.end.clone(), end: scan.span.end }).filter(|rest| !rest.is_empty());
        self.pages()?.read = Some(SpanRead { span, direction, columns, program, digest: reply.digest, valid_at: reply.valid_at });
        Ok(Page { rows: reply.rows, resume, handed: None })
    }

    pub(in crate::coordinator) fn start_page_write(
        &mut self,
        writes: Vec<(Key, Option<Bytes>)>,
        strength: LockStrength,
    ) -> Result<(), KvError> {
        writes.iter().try_for_each(|(key, value)| check_size(key.len() + value.as_ref().map_or(0, Bytes::len)))?;
        let (read, is_written) = (self.pages()?.read.take().ok_or_else(no_page)?, Arc::new(AtomicBool::new(false)));
        let (span, header) = (read.span.clone(), Header::new(self.attempt, read.valid_at));
        self.pages()?.sent = Some((read, is_written.clone()));
        // A page that ends right behind its only row has no room for a fence, and counts as refused.
        if writes.first().is_some_and(|(first, _)| !span.contains(&fence_key(first, &header))) {
            return Ok(());
        }
        let (seq, has_savepoints, router) = (self.buffer.next_seq(), self.buffer.has_savepoints(), self.gateway.router.clone());
        let (anchor, spilled) = self.spilling(&span.start);
        if !writes.is_empty() {
            let has_deletes = writes.iter().any(|(_, value)| value.is_none());
            spilled.note_page(Extent { span: span.clone(), first_seq: seq, has_deletes }, has_savepoints);
        }
        self.start_portion(async move {
            let at = send_page(&router, &header, PageWrite { anchor, span, seq, writes }, strength).await?;
            is_written.store(at.is_some(), Ordering::Release);
            Ok(Landed { highest: at.unwrap_or(header.read_ts), locks: Vec::new() })
        });
        Ok(())
    }

    pub(in crate::coordinator) async fn finish_page_write(&mut self) -> Result<bool, KvError> {
        let landed = self.land_portions(0).await;
        self.bulk_step(landed)?;
        let (read, is_written) = self.pages()?.sent.take().ok_or_else(no_page)?;
        let is_written = is_written.load(Ordering::Acquire);
        if is_written && self.records_reads() {
            self.long_reads = true;
            self.reads.span(read);
        }
        Ok(is_written)
    }
}

/// A key between `first` and the next row.
fn fence_key(first: &[u8], header: &Header) -> Key {
    [first, &[0], &header.attempt.0.to_be_bytes()].concat().into()
}

/// Returns the timestamp of the page's intents. `None`: it is not written, and never will be.
async fn send_page(router: &Router, header: &Header, page: PageWrite, strength: LockStrength) -> Result<Option<Timestamp>, KvError> {
    let (anchor, seq, first) = (page.anchor.clone(), page.seq, page.writes.first().map(|(key, _)| key.clone()));
    let route = router.route(&page.span.start).await?;
    let changes_keys = strength == LockStrength::Update && page.writes.iter().any(|(_, value)| value.is_some());
    let request = if changes_keys { Request::WriteKeyPage(Box::new(page)) } else { Request::WritePage(Box::new(page)) };
    if let Ok(Response::Pushed(at)) = router.send(&route, header, request).await {
        return Ok(Some(at));
    }
    let Some(first) = first.filter(|_| !Control::PageFence.is_off()) else { return Ok(None) };
    let fence = fence_key(&first, header);
    send_all(router, header, vec![fence.clone()], |key| key, &|_| Request::FencePage { anchor: anchor.clone(), key: fence.clone() })
        .await?;
    match router.ask(&first, header, &Request::FindPage { key: first.clone(), seq }).await? {
        Response::Pushed(at) => Ok(Some(at)),
        Response::Done => Ok(None),
        other => Err(unexpected(&other)),
    }
}
