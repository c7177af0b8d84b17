//! The text and plan that are kept of a statement. Neither has constants.

use std::hash::{Hash, Hasher};
use std::sync::OnceLock;

use super::normalize::{self, HASHED_BYTES_MAX};
use crate::front::{self, ExplainFormat, ExplainOptions};
use crate::functions::SessionView;
use crate::grammar::MAX_DEPTH;
use crate::plan::node::{Node, Plan};
use crate::plan::{explain, walk};
use crate::session::plan_cache::Planned;

/// Bytes that are kept of a statement's text.
const TEXT_BYTES_MAX: usize = 2048;
/// Bytes that are kept of its plan.
const PLAN_BYTES_MAX: usize = 2048;
/// A light statement of at most so many bytes has no deep expressions, and needs no large stack.
const SHALLOW_BYTES_MAX: usize = 256;

/// The query id and the shape of a plan, computed at its first execution.
#[derive(Debug, Default)]
pub(crate) struct PlanIdentity(OnceLock<(i64, u64)>);

/// The query id of a statement, and the shape of its plan if it has one.
pub(super) fn identify(text: &str, planned: Option<&Planned>) -> (i64, Option<u64>) {
    let Some(planned) = planned else { return (normalize::query_id(text), None) };
    let compute = || (normalize::query_id(text), shape_of(&planned.prepared.plan));
    let (query_id, shape) = *planned.identity.0.get_or_init(compute);
    (query_id, Some(shape))
}

fn with_enough_stack<T>(text: &str, planned: &Planned, work: impl FnOnce() -> T) -> T {
    front::with_stack(if planned.light && text.len() <= SHALLOW_BYTES_MAX { 0 } else { text.len().min(MAX_DEPTH) }, work)
}

/// A hash of the operators, tables and indexes of a plan. Plans that differ only in constants and estimates have the same.
fn shape_of(plan: &Plan) -> u64 {
    let mut hasher = rustc_hash::FxHasher::default();
    walk::any_node(plan, &mut |part| {
        std::mem::discriminant(&part.node).hash(&mut hasher);
        if let Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } = &part.node {
            (scan.table.id, scan.index, scan.ranges.is_empty()).hash(&mut hasher);
        }
        false
    });
    hasher.finish()
}

/// What the views show of a statement beside its counters.
#[derive(Debug)]
pub(super) struct Description {
    pub text: String,
    pub plan: Option<String>,
    /// The shape of that plan; `None` if the statement ran without one.
    pub shape: Option<u64>,
}

impl Description {
    pub(super) fn new(text: &str, planned: Option<&Planned>, shape: Option<u64>, session: &SessionView) -> Self {
        let plan = planned.filter(|_| text.len() <= HASHED_BYTES_MAX);
        let plan = plan.map(|planned| with_enough_stack(text, planned, || plan_text(&planned.prepared.plan, session)));
        Description { text: normalize::cut(&normalize::normalized(text), TEXT_BYTES_MAX).to_owned(), plan, shape }
    }

    /// Whether it describes an execution with a plan of this shape. Every description fits an execution without a plan.
    pub(super) fn fits(&self, shape: Option<u64>) -> bool {
        shape.is_none() || self.shape == shape
    }
}

/// `EXPLAIN (COSTS OFF)`, with `_` for constants.
fn plan_text(plan: &Plan, session: &SessionView) -> String {
    let options = ExplainOptions {
        analyze: false,
        verbose: false,
        costs: false,
        timing: false,
        summary: None,
        buffers: false,
        settings: false,
        format: ExplainFormat::Text,
    };
    let lines = explain::print(plan, &options, session, &explain::no_figures);
    let lines: Vec<String> = lines.iter().map(|line| normalize::replace_constants(line, || "_".to_owned())).collect();
    normalize::cut(&lines.join("\n"), PLAN_BYTES_MAX).to_owned()
}
