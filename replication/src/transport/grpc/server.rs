//! The answering side: accepts streams and single calls, hands envelopes to the inbox, sends answers back.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::super::inbox::TransportCounters;
use super::super::{BODY_BYTES_MAX, NOBODY};
use super::Core;
use super::entry::Caller;
use super::hello::Hello;
use super::link::NOT_MEANT;
use super::wire::proto::transport_server::{Transport as TransportRpc, TransportServer};
use super::wire::{self, Envelope, FRAME_ENVELOPES_MAX, FRAME_OVERHEAD, Frame, Kind, Outgoing, QueueReceiver, QueueSender};
use crate::api::NodeId;

/// A call at an address is given up after this, whatever its caller thinks.
const CALL_DEADLINE: Duration = Duration::from_secs(30);

pub(super) struct Answerer {
    core: Arc<Core>,
}

/// The tonic service with our limits.
pub(super) fn service(core: &Arc<Core>) -> TransportServer<Answerer> {
    let limit = BODY_BYTES_MAX + FRAME_OVERHEAD;
    TransportServer::new(Answerer { core: core.clone() }).max_decoding_message_size(limit).max_encoding_message_size(limit)
}

#[tonic::async_trait]
impl TransportRpc for Answerer {
    type OpenStream = Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>;

    async fn open(&self, request: Request<Streaming<Frame>>) -> Result<Response<Self::OpenStream>, Status> {
        let theirs = self.meet(&request)?;
        self.check(&theirs)?;
        let core = self.core.clone();
        // Permits bound what is being executed; an answer always has its place in the queue.
        let (sender, receiver) = wire::queue(core.limits.requests_per_stream, usize::MAX / 2);
        let end = core.end_of_accepted_streams(theirs.from);
        let reader = Reader {
            peer: theirs.from,
            delay: core.latency.one_way(&core.region, &theirs.region),
            permits: Arc::new(Semaphore::new(core.limits.requests_per_stream)),
            answers: sender,
            end: end.clone(),
            core: core.clone(),
        };
        core.peer_is_back(theirs.from);
        core.inbox.tasks().spawn(reader.run(request.into_inner()));
        let mut response = Response::new(answers(core.clone(), &theirs, receiver, end));
        core.hello(None, None).write(response.metadata_mut());
        Ok(response)
    }

    async fn call(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        let theirs = self.meet(&request)?;
        let frame = request.into_inner();
        let stamp = if theirs.cluster == 0 || self.core.cluster() == 0 { frame.stamp().of_stranger() } else { frame.stamp() };
        let accepted = self.core.inbox.accept(theirs.from, stamp, 1);
        let envelope = frame.envelopes.into_iter().next().ok_or_else(|| Status::invalid_argument("no envelope"))?;
        let outcome = match (accepted, wire::service(envelope.service)) {
            (Err(reason), _) => Err(reason),
            (_, None) => Err(format!("unknown service {}", envelope.service)),
            (Ok(()), Some(service)) => {
                let (sender, receiver) = oneshot::channel();
                self.core.inbox.request(theirs.from, service, envelope.body, move |outcome| drop(sender.send(outcome)));
                match tokio::time::timeout(CALL_DEADLINE, receiver).await {
                    Ok(Ok(outcome)) => outcome,
                    Ok(Err(_)) | Err(_) => return Err(Status::deadline_exceeded("the call did not end")),
                }
            }
        };
        Ok(Response::new(Frame::of(self.core.inbox.stamp(), vec![Envelope::answer(envelope.correlation, outcome)])))
    }
}

impl Answerer {
    /// Reads what the caller says of itself, and turns it away if the two cannot live together.
    fn meet<T>(&self, request: &Request<T>) -> Result<Hello, Status> {
        let theirs = Hello::read(request.metadata()).map_err(Status::failed_precondition)?;
        let Some(why) = Hello::objection(&theirs, &self.core.hello(None, None)) else { return Ok(theirs) };
        let from = request.extensions().get::<Caller>().and_then(|caller| caller.0).map_or("?".into(), |address| address.ip().to_string());
        self.core.turned_away.note(&if theirs.from == NOBODY { from } else { format!("{} at {from}", theirs.from) }, &why);
        Err(Status::failed_precondition(why))
    }

    fn check(&self, theirs: &Hello) -> Result<(), Status> {
        let us = self.core.local();
        if us == NOBODY || theirs.to != Some(us) {
            return Err(Status::failed_precondition(format!("{NOT_MEANT}{us}, not the node that was meant")));
        }
        if theirs.from == NOBODY || theirs.class.is_none() {
            return Err(Status::failed_precondition("a stream needs a node id and a traffic class"));
        }
        Ok(())
    }
}

/// The answers of one stream, as frames. Ends with `end`, or when the reader and every request are gone.
fn answers(core: Arc<Core>, caller: &Hello, queue: QueueReceiver, end: CancellationToken) -> <Answerer as TransportRpc>::OpenStream {
    let (peer, reads) = (caller.from, caller.speaks.newest);
    Box::pin(futures::stream::unfold((core, queue, end), move |(core, mut queue, end)| async move {
        loop {
            let envelopes = tokio::select! {
                biased;
                () = end.cancelled() => return None,
                envelopes = queue.gather() => envelopes?,
            };
            if core.outgoing_blocked(peer) {
                continue;
            }
            let stamp = core.inbox.stamp();
            if stamp.version > reads {
                return None;
            }
            wire::count_sent(&core.inbox.counters, &envelopes);
            let frame = Frame::of(stamp, envelopes);
            return Some((Ok(frame), (core, queue, end)));
        }
    }))
}

/// Reads one stream.
struct Reader {
    core: Arc<Core>,
    peer: NodeId,
    delay: Duration,
    permits: Arc<Semaphore>,
    answers: QueueSender,
    end: CancellationToken,
}

impl Reader {
    async fn run(self, mut inbound: Streaming<Frame>) {
        loop {
            let frame = tokio::select! {
                biased;
                () = self.end.cancelled() => return,
                frame = inbound.message() => frame,
            };
            match frame {
                Ok(Some(frame)) if frame.envelopes.len() > FRAME_ENVELOPES_MAX => {
                    tracing::warn!(peer = %self.peer, envelopes = frame.envelopes.len(), "stream closed: a frame above the limit");
                    return;
                }
                Ok(Some(_)) if self.core.incoming_blocked(self.peer) => {}
                Ok(Some(frame)) => self.frame(frame).await,
                Ok(None) => return,
                Err(status) => {
                    tracing::debug!(peer = %self.peer, "incoming stream ended: {}", status.message());
                    return;
                }
            }
        }
    }

    async fn frame(&self, frame: Frame) {
        let accepted = self.core.inbox.accept(self.peer, frame.stamp(), frame.envelopes.len() as u64);
        for envelope in frame.envelopes {
            let (kind, correlation) = (envelope.kind(), envelope.correlation);
            let service = wire::service(envelope.service);
            match (kind, &accepted, service) {
                (Kind::Message, Ok(()), Some(service)) => self.core.inbox.message(self.peer, service, envelope.body),
                (Kind::Message, Err(_), _) => {}
                (Kind::Request, accepted, service) => {
                    // Out of permits: stop reading, which by flow control stops the sender.
                    let Ok(permit) = self.permits.clone().acquire_owned().await else { return };
                    match (accepted, service) {
                        (Ok(()), Some(service)) => {
                            let (answers, delay) = (self.answers.clone(), self.delay);
                            let reply = move |outcome| answer(&answers, delay, correlation, outcome, permit);
                            self.core.inbox.request(self.peer, service, envelope.body, reply);
                        }
                        (Ok(()), None) => {
                            let reason = format!("unknown service {}", envelope.service);
                            answer(&self.answers, self.delay, correlation, Err(reason), permit);
                        }
                        (Err(reason), _) => answer(&self.answers, self.delay, correlation, Err(reason.clone()), permit),
                    }
                }
                (Kind::Message, Ok(()), None) | (Kind::Answer | Kind::Refusal, ..) => {
                    TransportCounters::add(&self.core.inbox.counters.malformed, 1);
                }
            }
        }
    }
}

fn answer(answers: &QueueSender, delay: Duration, correlation: u64, outcome: Result<bytes::Bytes, String>, permit: OwnedSemaphorePermit) {
    let envelope = Envelope::answer(correlation, outcome);
    // Fails only when the stream is gone, and the caller with it.
    let _ = answers.offer(Outgoing { envelope, not_before: wire::leave_at(delay), permit: Some(permit) });
}
