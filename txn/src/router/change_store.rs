//! Routes the requests of [`ChangeStore`].

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use meridian_clock::Timestamp;
use meridian_replication::api::NodeId;
use meridian_storage::{Key, Span};

use super::{Backoff, Router, SendError, unexpected};
use crate::api::change_log::{PieceId, unpack_piece};
use crate::api::{ChangeChunk, ChangeStore, KvError, PolledCommits};
use crate::attempt::NOBODY;
use crate::request::{Envelope, Header, Request, Response};

/// How long a poll waits for a node.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);
/// Spans that no node has answered for are polled by range, so many at a time.
const GAPS_AT_ONCE: usize = 64;
/// Pieces that one round of requests removes.
const REMOVALS_AT_ONCE: usize = 4096;

/// The keys that are in none of `spans`.
fn gaps(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_unstable();
    let (mut rest, mut gaps) = (Span::all(), Vec::new());
    for span in spans {
        gaps.push(Span::new(rest.start.clone(), span.start));
        rest.start = rest.start.max(span.end);
    }
    gaps.push(rest);
    gaps.retain(|gap| !gap.is_empty());
    gaps
}

impl Router {
    async fn poll_node(&self, node: NodeId, after: Timestamp, until: Timestamp) -> Option<(Vec<Span>, PolledCommits)> {
        if node == self.node {
            return Some(self.leaseholders.poll_all(after, until).await);
        }
        let body = postcard::to_stdvec(&Envelope::PollCommits { after, until }).ok()?;
        postcard::from_bytes(&self.links.watched_call(node, body.into(), NODE_TIMEOUT).await.ok()?).ok()
    }

    async fn poll_span(&self, mut rest: Span, after: Timestamp, until: Timestamp) -> Result<PolledCommits, KvError> {
        let (header, mut all, mut backoff) = (Header::new(NOBODY, until), PolledCommits::empty(until), Backoff::new());
        while !rest.is_empty() {
            let route = self.route(&rest.start).await?;
            let span = Span::new(rest.start.clone(), rest.end.clone().min(route.span.end.clone()));
            match self.send(&route, &header, Request::PollCommits { span: span.clone(), after }).await {
                Ok(Response::Commits(polled)) => {
                    all.merge(polled);
                    (rest.start, backoff) = (span.end, Backoff::new());
                }
                Ok(other) => return Err(unexpected(&other)),
                Err(SendError::Kv(error)) => return Err(error),
                Err(_) => backoff.pause_at(self, &rest.start, "a range does not answer").await?,
            }
        }
        Ok(all)
    }

    /// Sends one request to each range that has a key of `items`.
    async fn ask_by_key<T: Clone + Send + Sync>(
        &self,
        items: Vec<(Key, T)>,
        request: fn(Vec<T>) -> Request,
    ) -> Result<Vec<Response>, KvError> {
        let mut by_key = BTreeMap::<Key, Vec<T>>::new();
        items.into_iter().for_each(|(key, item)| by_key.entry(key).or_default().push(item));
        let (keys, mut backoff): (Vec<Key>, _) = (by_key.keys().cloned().collect(), Backoff::new());
        let of_range = |keys: Vec<Key>| request(keys.iter().filter_map(|key| by_key.get(key)).flatten().cloned().collect());
        loop {
            match self.ask_all(&keys, &self.system_header(), &of_range).await {
                Err(KvError::Overloaded(_)) => backoff.pause(self, "a range is overloaded").await?,
                outcome => return outcome,
            }
        }
    }

    /// Stores pieces, and removes those without a value.
    pub(crate) async fn write_pieces(&self, pieces: Vec<(PieceId, Option<Bytes>)>) -> Result<(), KvError> {
        let items = pieces.into_iter().map(|piece| (piece.0.0.clone(), piece)).collect();
        self.ask_by_key(items, |pieces| Request::WritePieces { pieces }).await.map(drop)
    }

    pub(crate) async fn remove_pieces(&self, pieces: Vec<PieceId>) -> Result<(), KvError> {
        for some in pieces.chunks(REMOVALS_AT_ONCE) {
            self.write_pieces(some.iter().map(|id| (id.clone(), None)).collect()).await?;
        }
        Ok(())
    }
}

fn pieces_of(chunks: &[&ChangeChunk]) -> Vec<PieceId> {
    chunks.iter().flat_map(|chunk| chunk.pieces.iter().cloned()).collect()
}

#[async_trait]
impl ChangeStore for Router {
    fn position_now(&self) -> Timestamp {
        self.clock.tick().max(self.clock.now().latest)
    }

    fn retention(&self) -> Duration {
        self.leaseholders.change_retention()
    }

    fn note_oldest_position(&self, position: Timestamp) {
        self.leaseholders.note_oldest_position(position);
    }

    fn scarce_room(&self) -> Option<u64> {
        self.directory.scarce_room()
    }

    async fn poll_commits(&self, after: Timestamp, until: Timestamp) -> Result<PolledCommits, KvError> {
        self.clock.wait_until_past(until).await;
        let others = self.nodes().into_iter().filter(|node| node.live && node.id != self.node).map(|node| node.id);
        let polls: Vec<_> = others.chain([self.node]).map(|node| self.poll_node(node, after, until)).collect();
        let (mut all, mut covered) = (PolledCommits::empty(until), Vec::new());
        for (spans, polled) in join_all(polls).await.into_iter().flatten() {
            covered.extend(spans);
            all.merge(polled);
        }
        for some in gaps(covered).chunks(GAPS_AT_ONCE) {
            let polls: Vec<_> = some.iter().map(|gap| self.poll_span(gap.clone(), after, until)).collect();
            try_join_all(polls).await?.into_iter().for_each(|polled| all.merge(polled));
        }
        all.sort();
        Ok(all)
    }

    async fn read_chunks(&self, chunks: &[&ChangeChunk]) -> Result<Vec<Option<Bytes>>, KvError> {
        let (items, mut found) = (pieces_of(chunks).into_iter().map(|id| (id.0.clone(), id)).collect(), BTreeMap::new());
        for answer in self.ask_by_key(items, |pieces| Request::ReadPieces { pieces }).await? {
            let Response::Pieces(pieces) = answer else { return Err(unexpected(&answer)) };
            found.extend(pieces);
        }
        let assemble = |chunk: &&ChangeChunk| {
            let mut bytes = vec![0; chunk.length as usize];
            chunk.pieces.iter().try_for_each(|id| found.get(id).map(|piece| unpack_piece(piece, &mut bytes)))?;
            Some(bytes.into())
        };
        Ok(chunks.iter().map(assemble).collect())
    }

    async fn remove_chunks(&self, chunks: &[&ChangeChunk]) -> Result<(), KvError> {
        self.remove_pieces(pieces_of(chunks)).await
    }
}
