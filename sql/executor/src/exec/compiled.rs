//! What the executor derives from a plan once, for all of its runs.

use std::sync::Arc;

use super::context::ExecState;
use super::dml::reentry::Reentry;
use super::dml::written_rows::WrittenRows;
use super::large_values::Unused;
use super::point::PointPlan;
use super::setting_order::SettingOrder;
use super::{settle, walk};
use crate::plan::node::{Node, Plan};

/// A plan that is ready for any number of runs, which then need not walk it. [`super::open_compiled`] begins one.
pub struct CompiledPlan {
    pub(super) plan: Arc<Plan>,
    pub(super) point: Option<PointPlan>,
    writers: usize,
    reentry: Reentry,
    written: WrittenRows,
    /// The large values that a query need not load.
    unused: Option<Arc<Unused>>,
    /// [`SettingOrder::is_interleaved`]
    is_interleaved: bool,
    pub(super) has_several_reads: bool,
    /// Some of its expressions can be computed once a run.
    pub(super) can_settle: bool,
}

impl std::fmt::Debug for CompiledPlan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CompiledPlan").field("is_point_plan", &self.point.is_some()).finish_non_exhaustive()
    }
}

impl CompiledPlan {
    /// Compiles `plan`, to a point plan if it has such a shape.
    pub fn new(plan: &Arc<Plan>) -> Self {
        let compiled = CompiledPlan::for_operators(plan);
        let runs_statements = compiled.reentry.is_possible || compiled.reentry.calls_routines;
        let point = if runs_statements || compiled.is_interleaved { None } else { PointPlan::of(plan) };
        CompiledPlan { point, ..compiled }
    }

    /// Compiles `plan` for a tree of operators.
    pub(super) fn for_operators(plan: &Arc<Plan>) -> Self {
        let writers = walk::writers(plan);
        let is_interleaved = SettingOrder::of(plan).is_interleaved;
        let mut reentry = if writers == 0 { Reentry::default() } else { Reentry::of(plan) };
        reentry.is_possible |= writers > 0 && is_interleaved;
        let written = match writers {
            0 => WrittenRows::default(),
            _ if reentry.is_possible => WrittenRows::of_tables(&reentry.tables),
            _ => WrittenRows::of(plan),
        };
        let (has_several_reads, can_settle) = (has_several_reads(plan), settle::can_settle(plan));
        let unused = if writers == 0 { Unused::of_query(plan) } else { None };
        CompiledPlan { plan: plan.clone(), point: None, writers, reentry, written, unused, is_interleaved, has_several_reads, can_settle }
    }

    pub(super) fn writes(&self) -> bool {
        self.writers > 0
    }

    /// Makes `state`, which must be new, that of a run which begins.
    pub(super) fn initialize(&self, state: &mut ExecState) {
        (state.writes_once, state.only_reads) = (self.writers == 1, self.writers == 0);
        state.setting_order.is_interleaved = self.is_interleaved;
        if self.writes() {
            (state.reentry, state.written) = (self.reentry.clone(), self.written.clone());
        } else {
            state.written.large.unused = self.unused.clone();
        }
    }
}

/// Whether a plan reads tables at more than one place.
fn has_several_reads(plan: &Plan) -> bool {
    let mut reads = 0;
    walk::any_node(plan, &mut |node| {
        reads += usize::from(matches!(node.node, Node::Scan(_) | Node::LookupJoin { .. }));
        reads > 1
    })
}
