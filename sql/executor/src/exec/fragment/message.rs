//! The messages between a gateway and a [`FragmentWorker`](super::FragmentWorker), since cluster version 10.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::Span;
use meridian_txn::api::NodeId;
use serde::{Deserialize, Serialize};

use crate::exec::program::WireAggregate;
use crate::exec::program::wire::WireExpr;
use crate::functions::SessionView;
use crate::plan::node::JoinKind;
use crate::types::DataType;

/// Names the fragments of one run of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    Cancel(RunId),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Task {
    pub steps: Vec<Step>,
    /// The spans of each scan, in the order of the steps.
    pub spans: Vec<Vec<Span>>,
    /// `KvTxn::leaf_state`.
    pub leaf: Bytes,
    /// Only if an expression needs it.
    pub session: Option<Arc<SessionView>>,
    pub transaction_micros: i64,
    pub statement_micros: i64,
    pub work_mem_bytes: usize,
    pub spill_bytes_max: u64,
    pub answer_bytes_max: usize,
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
    /// `KvTxn::leaf_reads`.
    pub reads: Bytes,
    /// One for each step.
    pub figures: Vec<Figures>,
}

/// What a step has returned, and how long it and its inputs have taken.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Figures {
    pub rows: u64,
    pub micros: u64,
}
