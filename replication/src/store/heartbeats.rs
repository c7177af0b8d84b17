//! The exchange of liveness messages (see [`crate::liveness`]).
//!
//! Sending and receiving run on the transport's liveness thread, where it has one, so that no amount of other work lets a promise lapse. Nothing
//! there may touch the disk or look at every replica. A task on the main runtime does such things. When that task stops running, so do the heartbeats:
//! a node that cannot work must lose its leases.
//!
//! Two replicas that do not vote never lead or follow each other, so their nodes exchange no heartbeats for that range. One of them may have missed the
//! promotion of the other. So a node answers the heartbeats of any node with which it shares a range, unless those are answers themselves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::engine::Batch;
use meridian_storage::{Version, grown};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

use super::context::Context;
use super::disk_monitor::{DISK_REPORTS, DiskReport};
use super::worker::Internal;
use super::{arrivals, codec, layout};
use crate::api::{NodeId, RangeReplica as _};
use crate::liveness::{LivenessMessage, PeerEvent};
use crate::transport::{Handler, Service, TrafficClass};

/// A node whose main runtime has stalled for this long sends no heartbeats.
const STALL_MAX: Duration = Duration::from_secs(3);
/// The numbers of the fields behind a liveness message.
const DISK_FIELD: u32 = 1;
const LAG_FIELD: u32 = 2;
const ANSWER_FIELD: u32 = 3;
const TIMING_FIELD: u32 = 4;
/// For so long most peers must disagree with this node's clock before it takes itself out: a single late look proves nothing.
const CLOCK_SUSPICION: Duration = Duration::from_secs(1);
/// Bounds below this many nanoseconds are not worth a word.
const BOUND_WORTH_SAYING: u64 = 5_000_000;

/// The nodes with which this one shares ranges.
#[derive(Default)]
struct RangePeers {
    all: BTreeSet<NodeId>,
    /// Those that always get heartbeats: one of the two nodes votes in a shared range.
    voting: BTreeSet<NodeId>,
}

/// The fields behind a liveness message.
struct Trailer {
    disk: DiskReport,
    lag: Duration,
    is_answer: bool,
    /// The sender's `earliest`, and the delay of the receiver's messages to it in microseconds (`closed::lead`).
    timing: Option<(Timestamp, u32)>,
}

/// What the task on the main runtime tells the sender.
struct Shared {
    peers: Arc<RangePeers>,
    last_run: Instant,
}

pub(super) fn start(ctx: &Arc<Context>) {
    let shared = Arc::new(Mutex::new(Shared { peers: Arc::new(shared_with(ctx)), last_run: Instant::now() }));
    ctx.tasks.spawn(housekeeping(ctx.clone(), shared.clone()));
    let runtime = ctx.transport.liveness_runtime();
    let _entered = runtime.as_ref().map(tokio::runtime::Handle::enter);
    ctx.tasks.spawn(send_heartbeats(ctx.clone(), shared));
}

pub(super) struct LivenessReceiver(pub Arc<Context>);

#[async_trait]
impl Handler for LivenessReceiver {
    fn message(&self, from: NodeId, body: Bytes) {
        match decode(&body) {
            Ok((message, Trailer { disk, lag, is_answer, timing })) => {
                if let Some((sent, outgoing)) = timing {
                    self.0.closed.delays.note(from, self.0.clock.now().latest.since(sent), Duration::from_micros(outgoing.into()));
                }
                if let Some(delta) = &message.closed {
                    for range in self.0.closed.inlet.replaced_by(from, message.incarnation, delta) {
                        self.0.map.read().get(range).inspect(|replica| replica.keep_published());
                    }
                    self.0.closed.inlet.take(from, message.incarnation, delta);
                }
                self.0.lags.note(from, lag);
                self.0.peers.peer(from).note_answer(is_answer);
                for event in self.0.peers.heard(from, &message, Instant::now()) {
                    self.0.tell_workers(|| Internal::Peer(from, event));
                }
                if self.0.disks.update(from, disk) {
                    self.0.tell_workers(|| Internal::Peer(from, PeerEvent::DiskImpaired));
                }
            }
            Err(error) => tracing::warn!(%from, %error, "liveness message dropped"),
        }
    }

    async fn call(&self, _: NodeId, _: Bytes) -> Result<Bytes, String> {
        Err("liveness takes messages, not calls".into())
    }
}

/// A liveness message with its [`Trailer`], as far as the cluster version allows that.
fn encode(ctx: &Context, to: NodeId, message: &LivenessMessage, is_answer: bool) -> Bytes {
    let Ok(mut writer) = grown::Writer::new(message, ctx.transport.version().get()) else { return codec::to_bytes(message).into() };
    let lag_ms = u32::try_from(ctx.lags.of(ctx.node).as_millis()).unwrap_or(u32::MAX);
    _ = writer.field(DISK_REPORTS, DISK_FIELD, &ctx.disks.of(ctx.node));
    _ = writer.field(Version::LARGE_CLUSTERS, LAG_FIELD, &lag_ms);
    _ = writer.field(Version::LARGE_CLUSTERS, ANSWER_FIELD, &is_answer);
    let delay = u32::try_from(ctx.closed.delays.incoming(to).as_micros()).unwrap_or(u32::MAX);
    _ = writer.field(Version::LOCAL_READS, TIMING_FIELD, &Some((ctx.clock.now().earliest, delay)));
    writer.finish().into()
}

fn decode(bytes: &[u8]) -> postcard::Result<(LivenessMessage, Trailer)> {
    let (message, mut fields) = grown::read(bytes)?;
    let lag = Duration::from_millis(fields.take::<u32>(LAG_FIELD)?.into());
    Ok((
        message,
        Trailer { disk: fields.take(DISK_FIELD)?, lag, is_answer: fields.take(ANSWER_FIELD)?, timing: fields.take(TIMING_FIELD)? },
    ))
}

/// Every interval, sends one small message to each peer that needs one, and notices those that have fallen silent.
async fn send_heartbeats(ctx: Arc<Context>, shared: Arc<Mutex<Shared>>) {
    let mut ticks = tokio::time::interval(ctx.config.liveness.interval / 2);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut suspected = None;
    for count in 0_u64.. {
        ticks.tick().await;
        if Control::ElectionPacing.is_off() {
            ctx.processor.run(0).await;
        }
        let now = Instant::now();
        let (peers, is_stalled) = {
            let shared = shared.lock();
            (shared.peers.clone(), now.saturating_duration_since(shared.last_run) > STALL_MAX)
        };
        if count.is_multiple_of(2) && !is_stalled {
            ctx.closed.advance(ctx.clock.now(), ctx.config.closed_lag, |basis| ctx.peers.lease_end(basis));
            peers.all.iter().for_each(|node| send_heartbeat(&ctx, *node, !peers.voting.contains(node), now));
            judge_own_clock(&ctx, &peers.voting, now, &mut suspected);
        }
        for node in ctx.peers.fallen(now) {
            if peers.voting.contains(&node) {
                tracing::warn!(node = %ctx.node, peer = %node, "peer has fallen silent");
            } else {
                ctx.peers.peer(node).excuse_silence();
                tracing::info!(node = %ctx.node, peer = %node, "peer needs no heartbeats from this node any more");
            }
            ctx.tell_workers(|| Internal::Peer(node, PeerEvent::Down));
        }
    }
}

fn send_heartbeat(ctx: &Context, node: NodeId, is_answer: bool, now: Instant) {
    if is_answer && !ctx.peers.peer(node).wants_answer() {
        return;
    }
    let message = ctx.peers.message(node, now, &ctx.closed, ctx.transport.clock_refused(node));
    if let Err(error) = ctx.transport.send(node, TrafficClass::Control, Service::Liveness, encode(ctx, node, &message, is_answer)) {
        tracing::trace!(to = %node, %error, "heartbeat not sent");
    }
}

/// The part of each interval's work that may take long or wait for the disk.
async fn housekeeping(ctx: Arc<Context>, shared: Arc<Mutex<Shared>>) {
    let mut ticks = tokio::time::interval(ctx.config.liveness.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut bound, mut known) = (BoundWatch::new(&ctx), None);
    loop {
        let due = ticks.tick().await;
        let now = Instant::now();
        shared.lock().last_run = now;
        if ctx.transport.version().allows(Version::LARGE_CLUSTERS) {
            ctx.peers.allow_margins();
        }
        ctx.lags.expire();
        ctx.lags.note(ctx.node, now.saturating_duration_since(due));
        arrivals::expire(&ctx);
        // The set of these nodes changes rarely. With many ranges, working it out costs more than sending the messages.
        let version = Some((ctx.membership.load(Ordering::Relaxed), ctx.transport.version().get()));
        if std::mem::replace(&mut known, version) != version {
            let peers = Arc::new(shared_with(&ctx));
            shared.lock().peers = peers;
        }
        bound.look(&ctx);
        remember_reach(&ctx, now);
        super::time_mark::renew(&ctx);
    }
}

/// Makes durable how far promises are to reach, if that has changed.
fn remember_reach(ctx: &Arc<Context>, now: Instant) {
    let Some(reach) = ctx.peers.reach().to_write(now, !ctx.peers.silent(ctx.clock.now())) else { return };
    let mut batch = Batch::new();
    layout::put_reach(&mut batch, reach);
    let me = ctx.clone();
    let submitted = ctx.log_writer.submit(
        &batch,
        Box::new(move |outcome| {
            match &outcome {
                Ok(()) => tracing::info!(node = %me.node, ?reach, "promises may reach so far"),
                Err(error) => tracing::warn!(node = %me.node, ?reach, %error, "promises cannot reach so far: it cannot be made durable"),
            }
            me.peers.reach().written(reach, outcome.is_ok(), Instant::now());
        }),
    );
    if submitted.is_err() {
        ctx.peers.reach().written(reach, false, now);
    }
}

/// A node that most of its peers cannot agree with about the time is the one that is wrong, whatever its own source says: it takes itself out. With one
/// peer nobody can tell which of the two it is; they refuse each other's messages, and an operator must look.
fn judge_own_clock(ctx: &Context, peers: &BTreeSet<NodeId>, now: Instant, suspected: &mut Option<Instant>) {
    let against: Vec<NodeId> =
        peers.iter().copied().filter(|peer| ctx.transport.clock_refused(*peer) || ctx.peers.refused_by(*peer, now)).collect();
    if against.len() < 2 || against.len() * 2 <= peers.len() {
        *suspected = None;
        return;
    }
    let since = *suspected.get_or_insert(now);
    if now.saturating_duration_since(since) >= CLOCK_SUSPICION && ctx.clock_verdict.borrow().is_none() {
        let side = if ctx.transport.clock_refused(against[0]) { "behind" } else { "ahead of" };
        let error = Duration::from_nanos(ctx.clock.error_nanos());
        let why = format!(
            "the clock of this node is {side} the clocks of most of its peers ({} of {}: {against:?}) by more than the bounds allow (own bound ±{error:?})",
            against.len(),
            peers.len()
        );
        tracing::error!(node = %ctx.node, "{why}: it takes itself out of service");
        ctx.clock_verdict.send_replace(Some(why));
    }
}

/// Says when the bound on the clock's error grows: commits wait it out before they are answered.
struct BoundWatch {
    said: u64,
}

impl BoundWatch {
    fn new(ctx: &Context) -> Self {
        BoundWatch { said: ctx.clock.error_nanos().max(BOUND_WORTH_SAYING) }
    }

    fn look(&mut self, ctx: &Context) {
        let error = ctx.clock.error_nanos();
        let shown = Duration::from_nanos(error);
        if error >= self.said.saturating_mul(2) {
            tracing::warn!(node = %ctx.node, error = ?shown, "the bound on the clock's error has grown: a commit may wait up to twice as long for its answer");
            self.said = error;
        } else if error.saturating_mul(2) <= self.said && self.said > BOUND_WORTH_SAYING {
            tracing::info!(node = %ctx.node, error = ?shown, "the bound on the clock's error has shrunk again");
            self.said = error.max(BOUND_WORTH_SAYING);
        }
    }
}

fn shared_with(ctx: &Context) -> RangePeers {
    // Older binaries expect heartbeats from every replica.
    let (mut peers, to_all) = (RangePeers::default(), !ctx.transport.version().allows(Version::LARGE_CLUSTERS));
    for handle in ctx.map.read().all() {
        let descriptor = handle.descriptor();
        let votes = descriptor.replica_on(ctx.node).is_none_or(|own| own.role.votes());
        for replica in descriptor.replicas.iter().filter(|replica| replica.node != ctx.node) {
            peers.all.insert(replica.node);
            if to_all || votes || replica.role.votes() {
                peers.voting.insert(replica.node);
            }
        }
    }
    peers
}
