//! Reads of spans that only this transaction knows, such as a table that it has created. The write buffer answers them, and they need no locks.

use meridian_storage::{Key, Span};

use crate::api::{Get, Got, KvError, Page, Scan};
use crate::coordinator::Txn;
use crate::leaseholder::rest;

impl Txn {
    /// The private span that contains `key`, unless writes may have left the buffer.
    pub(in crate::coordinator) fn private_span(&self, key: &Key) -> Option<Span> {
        self.declared_span(key).filter(|_| self.bulk.is_none() && !self.wrote_bulk)
    }

    fn declared_span(&self, key: &Key) -> Option<Span> {
        let (start, end) = self.private_spans.range::<Key, _>(..=key).next_back()?;
        (key < end).then(|| Span { start: start.clone(), end: end.clone() })
    }

    pub(in crate::coordinator) fn get_private(&self, get: &Get) -> Option<Got> {
        self.declared_span(&get.key)?;
        let is_buffered = self.spilled().map_or(self.bulk.is_none() && !self.wrote_bulk, |spilled| spilled.around(&get.key).is_none());
        is_buffered.then(|| Got::Value(self.buffer.visible(&get.key, get.lock.is_some()).cloned().flatten()))
    }

    pub(in crate::coordinator) fn scan_private(&self, scan: &Scan) -> Result<Option<Page>, KvError> {
        if scan.span.is_empty() || self.private_span(&scan.span.start).is_none_or(|span| !span.covers(&scan.span)) {
            return Ok(None);
        }
        let (own, mut page) = (self.own_writes(&scan.span, scan.direction, scan.lock.is_some(), &[]), Page::default());
        let last = self.overlay(scan, own, Vec::new(), false, &mut page)?;
        page.resume = last.and_then(|last| rest(&scan.span, scan.direction, &last)).filter(|span| !span.is_empty());
        Ok(Some(page))
    }
}
