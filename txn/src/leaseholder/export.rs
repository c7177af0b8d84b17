//! Reads versions for backups: the rows at one timestamp, or all changes between two.
//!
//! **(B1) An export at `at` returns every version at or below `at` that its span will ever have.** It closes the past of the span like any read (T2), and
//! waits until the intents at or below `at` are resolved or pushed above it. So consecutive exports of changes miss nothing and repeat nothing.
//!
//! Versions and intents come from one snapshot of the engine. So the intents can be checked after the page is read, and for its keys only.

use std::sync::Arc;

use meridian_clock::controls::{self, Control};
use meridian_clock::heavy;
use meridian_storage::Span;
use meridian_storage::mvcc::{Direction, Export, ExportPage, Selection};

use super::Leaseholders;
use super::range::{Blocked, RangeState};
use super::span_claims::writers_in;
use crate::request::{Header, Refusal, Response};

impl Leaseholders {
    /// Reads one page. The span of `export` lies in this range.
    pub(super) async fn export(&self, state: &Arc<RangeState>, header: &Header, export: &Export) -> Result<Response, Refusal> {
        // Writers may wait for this step, so it does not run at low priority.
        self.read_loop(state, header, None, &|| close_past(state, header, export).map(|()| Response::Done)).await?;
        let _stay = heavy::stay().await;
        self.read_loop(state, header, None, &|| self.try_export(state, header, export).map(Response::Exported)).await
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

/// From here on no write in the span commits at or below the export's timestamp, except for stored intents.
fn close_past(state: &RangeState, header: &Header, export: &Export) -> Result<(), Blocked> {
    state.lease_at(export.at)?;
    let is_closed = state.replica.closed_timestamp() >= export.at;
    let mut inner = state.lock();
    state.admit_span(&inner, &export.span)?;
    if is_closed || controls::off(Control::ExportedPast) {
        return Ok(());
    }
    if let Some(writers) = writers_in(&mut inner.latches, std::iter::once(export.span.clone())) {
        return Err(writers);
    }
    inner.tscache.raise_span(&export.span, export.at, header.attempt);
    Ok(())
}
