//! Range addressing: `META_PREFIX ‖ end key` → descriptor, itself in ranges. The first range, where addressing begins, comes from the directory.
//!
//! A lookup reads one page of one range at the present time, after finding that range in the first one if it is not cached. What it finds may be outdated a moment later. Then the request is refused, and the cache
//! learns the new descriptor.

use meridian_replication::api::RangeDescriptor;
use meridian_storage::key::META_PREFIX;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};

use super::{Backoff, Route, Router, SendError, Target, unexpected, voters};
use crate::api::{Columns, KvError, Trips};
use crate::request::{RangeScan, Request, Response};

/// Descriptors read at once.
pub(super) const PAGE: u64 = 1000;

/// Where range addressing has the range that holds `key`: in the first entry of this span.
pub(super) fn addressing_from(key: &[u8]) -> Span {
    Span::new([&[META_PREFIX], key, &[0]].concat(), vec![META_PREFIX + 1])
}

/// Asks for the first entry of a span.
pub(super) fn first_entry(span: Span) -> RangeScan {
    entries(span, 1)
}

fn entries(span: Span, limit_rows: u64) -> RangeScan {
    RangeScan {
        span,
        direction: Direction::Forward,
        columns: Columns::All,
        limit_rows,
        limit_bytes: u64::MAX,
        program: None,
        lock: None,
        snapshot: false,
        recorded: false,
        takes_over: false,
    }
}

impl Router {
    /// The descriptor of the range that holds `key`, as range addressing has it.
    pub(super) async fn lookup(&self, key: &[u8]) -> Result<Option<RangeDescriptor>, KvError> {
        let first = self.directory.first_range();
        if let Some(first) = &first
            && first.span.contains(key)
        {
            return Ok(Some((**first).clone()));
        }
        self.lookup_from(addressing_from(key)).await
    }

    /// The descriptor of the range that holds the keys right below `end`.
    pub(super) async fn lookup_below(&self, end: &[u8]) -> Result<Option<RangeDescriptor>, KvError> {
        if let Some(first) = self.directory.first_range()
            && first.span.start[..] < *end
            && *end <= first.span.end[..]
        {
            return Ok(Some((*first).clone()));
        }
        self.lookup_from(Span::new([&[META_PREFIX], end].concat(), vec![META_PREFIX + 1])).await
    }

    /// The first descriptor of a span of range addressing.
    async fn lookup_from(&self, span: Span) -> Result<Option<RangeDescriptor>, KvError> {
        Ok(self.page_from(span, 1).await?.into_iter().next())
    }

    /// Takes all that range addressing has of `span` into the cache, where what is newer stays.
    pub(super) async fn look_up_all(&self, span: &Span) -> Result<(), KvError> {
        let mut from = span.start.to_vec();
        loop {
            let page = self.page_from(addressing_from(&from), PAGE).await?;
            let Some(last) = page.last() else { return Ok(()) };
            from = last.span.end.to_vec();
            page.iter().for_each(|descriptor| self.cache.write().insert(descriptor));
            if from[..] >= span.end[..] {
                return Ok(());
            }
        }
    }

    /// Some descriptors from the beginning of a span on.
    pub(super) async fn page_from(&self, mut span: Span, limit: u64) -> Result<Vec<RangeDescriptor>, KvError> {
        let mut backoff = Backoff::new();
        while !span.is_empty() && self.directory.first_range().is_some() {
            if self.addressing_route(&span).is_none() {
                let found = self.page_of_range(&addressing_from(&span.start), 1).await?;
                found.iter().flat_map(|(page, _)| page).for_each(|descriptor| self.cache.write().insert(descriptor));
            }
            match self.page_of_range(&span, limit).await? {
                Some((page, end)) if page.is_empty() => span.start = end,
                Some((page, _)) => return Ok(page),
                None => backoff.pause(self, "a range of range addressing cannot be found").await?,
            }
        }
        Ok(Vec::new())
    }

    /// The same within one range, and the end of that range. `None`: the range is not known.
    async fn page_of_range(&self, span: &Span, limit: u64) -> Result<Option<(Vec<RangeDescriptor>, Key)>, KvError> {
        let header = self.system_header();
        let mut backoff = Backoff::new();
        loop {
            let Some(route) = self.addressing_route(span) else { return Ok(None) };
            let Some(span) = span.intersect(&route.span) else { return Ok(None) };
            match self.send(&route, &header, Request::Scan(entries(span.clone(), limit))).await {
                Ok(Response::Page(page)) => {
                    let decode = |(_, value): &(_, bytes::Bytes)| postcard::from_bytes(value);
                    let descriptors = page.rows.iter().map(decode).collect::<Result<_, _>>();
                    return Ok(Some((descriptors.map_err(|e| KvError::Corruption(format!("range addressing: {e}")))?, span.end)));
                }
                Ok(other) => return Err(unexpected(&other)),
                Err(SendError::Kv(e)) => return Err(e),
                Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                    backoff.pause_at(self, &span.start, "range addressing does not answer").await?
                }
            }
        }
    }

    /// The route to range addressing without a lookup: served here, cached, or where the directory says it begins.
    pub(super) fn addressing_route(&self, span: &Span) -> Option<Route> {
        if let Some(route) = self.route_now(&span.start) {
            return Some(route);
        }
        let first = self.directory.first_range().filter(|first| first.span.contains(&span.start))?;
        let node = *voters(&first).first()?;
        self.cache.write().insert(&first);
        self.route_now(&span.start).or(Some(Route {
            range: first.id,
            span: first.span.clone(),
            looked_up: Trips::default(),
            target: Target::Remote(node),
        }))
    }
}
