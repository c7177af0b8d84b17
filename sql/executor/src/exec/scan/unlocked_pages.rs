//! Lends the unread part of a locking scan to a writer that reads it without locks ([`crate::exec::dml::page_writes`]).

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds::WRITTEN_PAGE_ROWS;
use meridian_storage::mvcc::Direction;
use meridian_storage::row::has_references;
use meridian_storage::{Key, Span};
use meridian_txn::api::Scan;

use super::ranges::Stretch;
use super::{Access, Part, ScanOperator, Started};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::program::ScanProgram;
use crate::exec::program::deferred::deferred_row;

/// Bytes of one page. Other writers of the range wait for its proposal.
const PAGE_BYTES: u64 = 512 << 10;

/// How the pages of a scan are requested and decoded.
pub(in crate::exec) struct PageFormat {
    template: Scan,
    access: Arc<Access>,
    /// The leaseholder does not apply the scan's filter.
    pub(crate) is_unfiltered: bool,
}

impl PageFormat {
    pub fn request(&self, span: Span, rows: u64) -> Scan {
        Scan { span, limit_rows: rows.min(WRITTEN_PAGE_ROWS.get()), ..self.template.clone() }
    }

    pub(crate) fn has_large_values(&self, value: &Bytes) -> bool {
        if self.template.program.is_some() { deferred_row(value).is_some() } else { has_references(value) }
    }

    /// Appends the row of an entry without large values.
    pub fn decode(&self, key: &Key, value: &Bytes, rows: &mut RowBatch) -> Result<()> {
        if self.template.program.is_some() {
            return ScanProgram::decode(value, rows);
        }
        rows.len += 1;
        self.access.reader.read(key, value, &mut rows.datums)
    }
}

impl Started {
    /// Whether the stretches are all that is left, and are read in order from the primary index.
    fn is_plain_primary_scan(&self) -> bool {
        let has_other_sources = self.merge.is_some() || self.nearest.is_some() || self.pieces.is_some() || !self.elsewhere.is_empty();
        let has_rules = self.may_skip_regions || self.global_parent.is_some() || self.later.is_some();
        let is_whole = matches!(self.part, Part::Whole) && self.left.is_none() && self.direction == Direction::Forward;
        let has_rows = !self.handed.is_empty() || !self.unfetched.is_empty();
        self.access.layout.primary && is_whole && !has_other_sources && !has_rules && !has_rows
    }
}

impl ScanOperator {
    /// Takes the span that the scan would read next. `None`: its rows need locks of their own, or the scan holds some.
    pub(in crate::exec) fn take_span(&mut self) -> Option<(Span, PageFormat)> {
        let is_between_pages = self.rest.is_empty() && self.waiting.is_empty() && self.untested.is_none() && !self.filter_suspends;
        let state = self.state.as_mut().filter(|state| is_between_pages && state.is_plain_primary_scan())?;
        let Some(Stretch::Span(span)) = state.stretches.front() else { return None };
        let span = span.clone();
        let stretch = state.stretches.pop_front()?;
        let template = Scan { lock: None, limit_bytes: PAGE_BYTES, ..state.scan_of(stretch) };
        Some((span, PageFormat { template, access: state.access.clone(), is_unfiltered: state.filter_here }))
    }

    /// Makes `span` the next one that the scan reads.
    pub(in crate::exec) fn put_back(&mut self, span: Span) {
        if let Some(state) = &mut self.state {
            state.stretches.push_front(Stretch::Span(span));
        }
    }
}
