//! The messages between a gateway and a [`FragmentWorker`](super::FragmentWorker), since cluster version 10.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::{Key, Span};
use meridian_txn::api::NodeId;
use serde::{Deserialize, Serialize};

use crate::exec::program::WireAggregate;
use crate::exec::program::wire::WireExpr;
use crate::exec::scan::layout::WireLayout;
use crate::functions::SessionView;
use crate::plan::node::JoinKind;
use crate::types::DataType;

/// Names the fragments of one run of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct RunId {
    pub gateway: NodeId,
    pub pid: i32,
    /// The gateway's clock.
    pub started: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Answered with an `Option<Answer>`. `None`: the gateway has to run it.
    Run(RunId, Box<Task>),
    /// The gateway still waits. Answered with whether such a fragment runs.
    Heartbeat(RunId),
    /// Stops the fragments, and frees their outputs.
    Cancel(RunId),
    /// The gateway still needs the outputs. Answered with the rows that the fragments have scanned, as a `u64`.
    KeepOutputs(RunId),
    /// About so many bytes of an output. Answered with an `Option<Chunk>`. `None`: it is lost.
    Fetch(RunId, ChunkId, usize),
}

/// Where an output is kept. Its number is unique within its run.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Producer {
    pub node: NodeId,
    pub output: usize,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ChunkId {
    pub output: usize,
    pub partition: usize,
    pub first_piece: usize,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Chunk {
    pub pieces: Vec<Bytes>,
    pub is_last: bool,
}

/// Where the rows of a fragment go.
#[derive(Serialize, Deserialize)]
pub(super) enum Destination {
    /// Into its answer.
    Gateway { bytes_max: usize },
    /// Into an output, by the hash of `keys`. `hash`: the gateway's `hash_fingerprint`.
    Exchange { output: usize, keys: Vec<WireExpr>, partitions: usize, hash: u64 },
    /// Their index entries go into an output, sorted.
    Index(Box<IndexOutput>),
}

#[derive(Serialize, Deserialize)]
pub(super) struct IndexOutput {
    pub output: usize,
    pub layout: WireLayout,
    /// Entries below this key are left out.
    pub from: Key,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Task {
    pub steps: Vec<Step>,
    /// The spans of each scan, in the order of the steps.
    pub spans: Vec<Vec<Span>>,
    /// The outputs that each `Operation::Receive` reads, and which partition of them.
    pub producers: Vec<Vec<Producer>>,
    pub partition: usize,
    pub destination: Destination,
    /// `Reader::leaf_state`.
    pub leaf: Bytes,
    /// Only if an expression needs it.
    pub session: Option<Arc<SessionView>>,
    pub transaction_micros: i64,
    pub statement_micros: i64,
    pub work_mem_bytes: usize,
    pub spill_bytes_max: u64,
}

/// One operator. Steps are in postfix order: each takes its inputs from a stack.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Step {
    pub operation: Operation,
    /// Of its output.
    pub types: Vec<DataType>,
    pub estimated_rows: f64,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Operation {
    /// With this scan program.
    Scan(Bytes),
    Filter(WireExpr),
    Project(Vec<WireExpr>),
    Join {
        #[serde(with = "WireJoinKind")]
        kind: JoinKind,
        left_keys: Vec<WireExpr>,
        right_keys: Vec<WireExpr>,
        residual: Option<WireExpr>,
    },
    Top {
        keys: Vec<WireSortKey>,
        rows: i64,
    },
    Distinct,
    PartialAggregate(WireAggregate),
    /// Over partial states.
    FinalAggregate(WireAggregate),
    /// The rows of an exchange.
    Receive,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "JoinKind")]
enum WireJoinKind {
    Inner,
    Left,
    Full,
    Semi,
    Anti,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct WireSortKey {
    pub expr: WireExpr,
    pub descending: bool,
    pub nulls_first: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    /// Batches in the spill codec.
    pub batches: Vec<Bytes>,
    /// `Status::leaf_reads`.
    pub reads: Bytes,
    /// One for each step.
    pub figures: Vec<Figures>,
    /// For `Destination::Index`: all entries, and those that are left out.
    pub entries: [u64; 2],
}

/// What a step has returned, and how long it and its inputs have taken.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Figures {
    pub rows: u64,
    pub micros: u64,
}
