//! Reads versions for backups: the rows at one timestamp, or all changes between two.
//!
//! **(B1) An export at `at` returns every version at or below `at` that its span will ever have.** It closes the past of the span like any read (T2), and
//! waits until the intents at or below `at` are resolved or pushed above it. So consecutive exports of changes miss nothing and repeat nothing.
//!
//! Versions and intents come from one snapshot of the engine. So the intents can be checked after the page is read, and for its keys only.

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_clock::{Timestamp, heavy};
use meridian_storage::Span;
use meridian_storage::mvcc::{self, Direction, Export, ExportPage, Selection};

use crate::leaseholder::concurrency::span_claims::writers_in;
use crate::leaseholder::range::{Blocked, Inner, RangeState};
use crate::leaseholder::{Leaseholders, span_of};
use crate::request::{Header, Refusal, Response};

impl Leaseholders {
    /// Reads one page. The span of `export` lies in this range.
    pub(in crate::leaseholder) async fn export(
        &self,
        state: &Arc<RangeState>,
        header: &Header,
        export: &Export,
    ) -> Result<Response, Refusal> {
        // Writers may wait for this step, so it does not run at low priority.
        self.read_loop(state, header, None, &|| close_past(state, header, &export.span).map(|()| Response::Done)).await?;
        let _stay = heavy::stay().await;
        self.read_loop(state, header, None, &|| self.try_export(state, header, export).map(Response::Exported)).await
    }

    /// The spans that are served here, each with whether it certainly has no version above `after` and up to the header's timestamp.
    pub(crate) async fn led_spans(&self, header: &Header, after: Option<Timestamp>) -> Vec<(Span, bool)> {
        let mut spans = Vec::new();
        for state in self.all().into_iter().filter(|state| state.lease_at(header.read_ts).is_ok()) {
            let span = span_of(&state);
            let is_unchanged = after.is_some_and(|after| self.is_unchanged(&state, header, &span, after).unwrap_or(false));
            spans.push((span, is_unchanged));
            heavy::breathe().await;
        }
        spans
    }

    /// An export of changes that would be empty, without its waits and pushes. An idle range needs no read of the engine.
    fn is_unchanged(&self, state: &RangeState, header: &Header, span: &Span, after: Timestamp) -> Result<bool, Blocked> {
        close_past(state, header, span)?;
        let has_no_versions = |inner: &mut Inner| -> Result<bool, Blocked> {
            state.admit_span(inner, span)?;
            inner.changes.start(inner.recent.highest(), &self.change_buffer_bytes);
            Ok(inner.latches.writer_in(span).is_none() && inner.changes.poll(after).is_some_and(|written| written.is_empty()))
        };
        let since = {
            let inner = &mut *state.lock();
            let has_no_versions = has_no_versions(inner)?;
            if !has_no_versions || inner.settled.is_free(span) {
                return Ok(has_no_versions);
            }
            inner.settled.since()
        };
        if mvcc::first_intent(self.reader(), span)?.is_some() {
            return Ok(false);
        }
        // An intent may have become a version meanwhile.
        let inner = &mut *state.lock();
        let is_unchanged = has_no_versions(inner)?;
        inner.settled.note(since, span);
        Ok(is_unchanged)
    }

    fn try_export(&self, state: &RangeState, header: &Header, export: &Export) -> Result<ExportPage, Blocked> {
        let engine = self.engine.get().ok_or_else(|| state.not_serving())?;
        // Before the buffer is read: it then names every version that the snapshot has.
        let snapshot = engine.engine.snapshot();
        let written = {
            let inner = &mut *state.lock();
            state.admit_span(inner, &export.span)?;
            match export.selection {
                Selection::Changes(after) => {
                    inner.changes.start(inner.recent.highest(), &self.change_buffer_bytes);
                    inner.changes.poll(after)
                }
                _ => None,
            }
        };
        let page = match written {
            Some(written) => export.look_up(&*snapshot, &written)?,
            None => export.scan(&*snapshot)?,
        };
        let end = page.rest.as_ref().map_or_else(|| export.span.end.clone(), |rest| Span::point(rest.span.start.clone()).end);
        match self.first_intent(&*snapshot, &Span::new(export.span.start.clone(), end), Direction::Forward, header.attempt, export.at)? {
            Some((key, intent)) => Err(Blocked::Intent { key, intent: Box::new(intent), push_to: Some(export.at) }),
            None => Ok(page),
        }
    }
}

/// From here on no write in the span commits at or below the header's timestamp, except for stored intents.
fn close_past(state: &RangeState, header: &Header, span: &Span) -> Result<(), Blocked> {
    state.lease_at(header.read_ts)?;
    let is_closed = state.replica.closed_timestamp() >= header.read_ts;
    let mut inner = state.lock();
    state.admit_span(&inner, span)?;
    if is_closed || Control::ExportedPast.is_off() {
        return Ok(());
    }
    if let Some(writers) = writers_in(&mut inner.latches, std::iter::once(span.clone())) {
        return Err(writers);
    }
    inner.tscache.raise_span(span, header.read_ts, header.attempt);
    Ok(())
}
