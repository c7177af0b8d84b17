//! Queries of `FOR` loops that lock rows or have volatile conditions.
//!
//! Other queries are computed whole before the first round. These are computed in portions, so a loop that ends early locks no more rows than in
//! PostgreSQL, whose portions they have: one row where the block may commit, and otherwise 10 rows and then 50.

use std::sync::Arc;

use parking_lot::Mutex;

use super::sink::Inner;
use crate::error::{Result, SqlError};
use crate::plan::logical::has_effects;
use crate::plan::node::{Node, Plan};
use crate::plan::walk;
use crate::procedural::host::Rows;
use crate::session::Session;
use crate::session::api::ResultSink;
use crate::session::plan_cache::Planned;
use crate::session::run::{Commit, Running};
use crate::types::Datum;

/// A query that has more rows.
pub(super) struct LoopQuery {
    pub running: Box<Running>,
    pub params: Arc<[Datum]>,
    pub planned: Arc<Planned>,
}

impl LoopQuery {
    /// Makes it the source of the rows after `rows`.
    pub fn attach(self, rows: &mut Rows) {
        rows.rest = Some(Mutex::new(Box::new(self)));
    }
}

pub(super) fn first_portion(may_commit: bool) -> u64 {
    if may_commit { 1 } else { 10 }
}

pub(super) fn later_portion(may_commit: bool) -> u64 {
    if may_commit { 1 } else { 50 }
}

/// Whether finding a row of a query locks it, or calls a volatile function.
pub(super) fn acts_per_row(plan: &Plan) -> bool {
    let mut acts = |part: &Plan| match &part.node {
        Node::LockRows { .. } => true,
        Node::Scan(scan) => scan.lock.is_some() || scan.filter.as_ref().is_some_and(has_effects),
        Node::Filter { predicate, .. } => has_effects(predicate),
        _ => false,
    };
    walk::any_node(plan, &mut acts) && !walk::modifies(plan)
}

/// Appends the next `portion` rows of the query to `rows`; 0: all that are left.
pub(super) async fn continue_query(session: &mut Session, rows: &mut Rows, portion: u64, mut sink: Inner<'_>) -> Result<()> {
    let Some(rest) = rows.rest.take() else { return Ok(()) };
    let mut query = rest.into_inner().downcast::<LoopQuery>().map_err(|_| SqlError::internal("the rows of another host"))?;
    if let Some(fields) = &query.planned.fields {
        sink.begin(fields).await?;
    }
    let (_, is_complete) = Box::pin(session.pull(&mut query.running, query.params.clone(), portion, Commit::Later, &mut sink)).await?;
    if let Some(store) = sink.all {
        rows.append(store)?;
    }
    if !is_complete {
        query.attach(rows);
    }
    Ok(())
}
