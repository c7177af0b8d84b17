//! Routes the reads of backups and the writes of restores, both outside of transactions (`leaseholder::backup::export`, `leaseholder::bulk::ingest`).

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::thresholds::INGEST_FILE_BYTES;
use meridian_storage::mvcc::{Export, ExportPage};
use meridian_storage::{Key, Span};

use crate::api::KvError;
use crate::coordinator::{Gateway, next_attempt, snapshot};
use crate::request::{Header, Request, Response};
use crate::router::{Backoff, Route, SendError, unexpected};

impl Gateway {
    /// See `Kv::export`.
    pub(crate) async fn export(&self, export: &Export) -> Result<ExportPage, KvError> {
        let begun = snapshot(&self.clock);
        if export.at > begun {
            return Err(KvError::TimestampOutOfRange(format!("cannot read at {}: it is in the future", export.at)));
        }
        self.check_kept(export.oldest(), begun)?;
        let (header, mut part) = (Header::new(next_attempt(self, begun), export.at), export.clone());
        let request = |route: &Route| {
            part.span.end = export.span.end.clone().min(route.span.end.clone());
            Request::Export(part.clone())
        };
        let mut page = match self.send_to_range(&export.span.start, &header, request).await? {
            Response::Exported(page) => page,
            other => return Err(unexpected(&other)),
        };
        self.check_kept(export.oldest(), begun)?;
        let rest = page.rest.get_or_insert_with(|| Export::new(Span::new(part.span.end, Key::new()), export.at, export.selection));
        rest.span.end = export.span.end.clone();
        page.rest.take_if(|rest| rest.span.is_empty());
        Ok(page)
    }

    /// See `Kv::led_spans`.
    pub(crate) async fn led_spans(&self, changes: Option<(Timestamp, Timestamp)>) -> Vec<(Span, bool)> {
        let begun = snapshot(&self.clock);
        let header = Header::new(next_attempt(self, begun), changes.map_or(begun, |(_, at)| at));
        let after = changes.filter(|(_, at)| *at <= begun).map(|(after, _)| after);
        self.router.leaseholders().led_spans(&header, after).await
    }

    /// See `Kv::ingest`.
    pub(crate) async fn ingest(&self, mut entries: &[(Key, Option<Bytes>)]) -> Result<(), KvError> {
        let mut highest = Timestamp::ZERO;
        while let Some((first, _)) = entries.first() {
            let now = snapshot(&self.clock);
            let (header, mut sent) = (Header::new(next_attempt(self, now), now), 0);
            let request = |route: &Route| {
                let mut bytes = 0;
                let fits = |(key, value): &&(Key, Option<Bytes>)| {
                    let has_room = bytes < INGEST_FILE_BYTES.get();
                    bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
                    has_room && route.span.contains(key)
                };
                sent = entries.iter().take_while(fits).count();
                Request::Ingest { entries: entries[..sent].to_vec() }
            };
            match self.send_to_range(first, &header, request).await? {
                Response::Committed(at) => highest = highest.max(at),
                other => return Err(unexpected(&other)),
            }
            entries = &entries[sent..];
        }
        self.wait_past(highest).await;
        Ok(())
    }

    /// Sends a request to the range of `key` until it is answered. `request` makes it for the bounds that the range has at each try.
    async fn send_to_range(
        &self,
        key: &Key,
        header: &Header,
        mut request: impl FnMut(&Route) -> Request + Send,
    ) -> Result<Response, KvError> {
        let mut backoff = Backoff::new();
        loop {
            let route = self.router.route(key).await?;
            match self.router.send(&route, header, request(&route)).await {
                Ok(response) => return Ok(response),
                Err(SendError::Kv(KvError::Overloaded(_)) | SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {}
                Err(SendError::Kv(error)) => return Err(error),
            }
            backoff.pause_at(&self.router, key, "a range does not answer").await?;
        }
    }

    /// Fails if garbage collection may have passed `at`.
    pub(in crate::coordinator) fn check_kept(&self, at: Timestamp, begun: Timestamp) -> Result<(), KvError> {
        let now = self.clock.now();
        if self.protection.allows(at, now) { Ok(()) } else { Err(KvError::TimestampOutOfRange(self.protection.refusal(at, begun, now))) }
    }
}
