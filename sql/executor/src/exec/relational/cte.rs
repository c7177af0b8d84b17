//! WITH, WITH RECURSIVE.
//!
//! A CTE is evaluated by whoever reads it first, batch by batch, into a log that all its readers share; so `LIMIT` over an endless recursion ends.
//! A CTE that writes is run to its end after the body, read or not: the last one first, as in PostgreSQL.

use std::sync::Arc;

use async_trait::async_trait;

use super::basic::mismatch;
use super::distinct::DistinctSet;
use super::lock_rows::{Paced, Takes};
use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, node_id};
use crate::exec::spill::BatchLog;
use crate::exec::trigger::transition_batch;
use crate::exec::{Operator, open_node, walk};
use crate::plan::bind::trigger::{NEW_TABLE, OLD_TABLE};
use crate::plan::node::{Node, Plan};
use crate::types::Datum;

/// One CTE's rows so far, and the operator that makes more.
pub(crate) struct CteBuffer {
    plan: Arc<Plan>,
    /// How often the CTE was made anew: a WITH in a subquery is, for every row around it that matters.
    pub round: i64,
    /// The rows around the WITH. Whoever reads the CTE may be further down.
    outer: Vec<Arc<[Datum]>>,
    operator: Option<Box<dyn Operator>>,
    rows: BatchLog,
}

impl CteBuffer {
    pub(crate) fn plan(&self) -> &Plan {
        &self.plan
    }
}

/// Sees that batch number `index` of a CTE is there if it exists, and answers it.
async fn pull(cte: usize, index: usize, cx: &mut ExecContext<'_>) -> Result<Option<Arc<RowBatch>>> {
    if matches!(cte, OLD_TABLE | NEW_TABLE) {
        return transition_batch(cte, index, cx);
    }
    loop {
        let unknown = || SqlError::internal(format!("CTE {cte} is not in scope"));
        let buffer = cx.state.ctes.get_mut(&cte).ok_or_else(unknown)?;
        if let Some(batch) = buffer.rows.get(index)? {
            return Ok(Some(batch));
        }
        let Some(mut operator) = buffer.operator.take() else { return Ok(None) };
        let plan = buffer.plan.clone();
        let around = std::mem::replace(&mut cx.state.outer, buffer.outer.clone());
        // Rows that a CTE writes are not the statement's own.
        let affected = cx.state.affected;
        // Its rows may have other readers than the UPDATE or DELETE that asks for them now.
        let unused = cx.state.written.large.unused.take();
        let next = operator.next(&plan, cx).await;
        cx.state.written.large.unused = unused;
        cx.state.outer = around;
        cx.state.affected = affected;
        let next = next?;
        let buffer = cx.state.ctes.get_mut(&cte).ok_or_else(unknown)?;
        if let Some(batch) = next {
            buffer.operator = Some(operator);
            if !batch.is_empty() {
                buffer.rows.push(batch)?;
            }
        }
    }
}

/// State of a `With`.
pub(crate) struct With {
    body: Box<dyn Operator>,
    started: bool,
}

impl With {
    /// Around a body.
    pub fn new(body: Box<dyn Operator>) -> Self {
        With { body, started: false }
    }
}

/// Lets figures of a copied plan be kept under the nodes of the original.
pub(super) fn alias(original: &Plan, copy: &Plan, pairs: &mut Vec<(usize, usize)>) {
    pairs.push((node_id(copy), node_id(original)));
    for ((a, _), (b, _)) in walk::inputs(original).into_iter().zip(walk::inputs(copy)) {
        alias(a, b, pairs);
    }
}

/// Runs a CTE to its end.
pub(crate) async fn finish(cte: usize, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut index = 0;
    while pull(cte, index, cx).await?.is_some() {
        index += 1;
    }
    Ok(())
}

/// Runs the writing CTEs to their end that `plan` reads, directly or through other CTEs. An INSERT does so first: it reads the unique keys of a whole
/// batch at once, and a CTE must not change them before the batch is written.
pub(crate) async fn finish_writers_read_by(plan: &Plan, cx: &mut ExecContext<'_>) -> Result<()> {
    fn add_read(plan: &Plan, read: &mut Vec<usize>) {
        walk::any_node(plan, &mut |node| {
            if let Node::CteScan { cte } = &node.node
                && !read.contains(cte)
            {
                read.push(*cte);
            }
            false
        });
    }
    let (mut read, mut next) = (Vec::new(), 0);
    add_read(plan, &mut read);
    while let Some(cte) = read.get(next).copied() {
        next += 1;
        let Some(plan) = cx.state.ctes.get(&cte).map(|buffer| buffer.plan.clone()) else { continue };
        if walk::modifies(&plan) {
            finish(cte, cx).await?;
        } else {
            add_read(&plan, &mut read);
        }
    }
    Ok(())
}

#[async_trait]
impl Operator for With {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::With { ctes, body } = &plan.node else { return Err(mismatch()) };
        if !self.started {
            self.started = true;
            for cte in ctes {
                // Readers may be anywhere below, where only the CTE's number is known: the plan must be in the state, so it is copied.
                let copy = Arc::new(cte.plan.clone());
                let analyze = cx.state.stats.is_some();
                if analyze {
                    let mut pairs = Vec::new();
                    alias(&cte.plan, &copy, &mut pairs);
                    cx.state.aliases.extend(pairs);
                }
                let mut operator = open_node(&copy, analyze);
                if cte.modifies {
                    operator = Paced::input(&copy, Takes::All, operator);
                }
                let buffer = CteBuffer {
                    operator: Some(operator),
                    rows: BatchLog::new(copy.columns.len(), &cx.memory, &cx.spill),
                    plan: copy,
                    round: cx.state.ctes.get(&cte.id).map_or(0, |before| before.round + 1),
                    outer: cx.state.outer.clone(),
                };
                cx.state.ctes.insert(cte.id, buffer);
            }
        }
        if let Some(batch) = self.body.next(body, cx).await? {
            return Ok(Some(batch));
        }
        for cte in ctes.iter().rev().filter(|c| c.modifies) {
            finish(cte.id, cx).await?;
        }
        Ok(None)
    }
}

/// State of a `CteScan`.
#[derive(Default)]
pub(crate) struct CteScan {
    position: usize,
}

#[async_trait]
impl Operator for CteScan {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::CteScan { cte } = &plan.node else { return Err(mismatch()) };
        let batch = pull(*cte, self.position, cx).await?;
        self.position += 1;
        Ok(batch.map(|b| (*b).clone()))
    }
}

/// State of a `RecursiveUnion`.
pub(crate) struct RecursiveUnion {
    current: Box<dyn Operator>,
    in_step: bool,
    done: bool,
    analyze: bool,
    seen: Option<DistinctSet>,
    /// Rows of the present round, which are the next round's work table.
    produced: Vec<RowBatch>,
}

impl RecursiveUnion {
    /// Over the non-recursive term.
    pub fn new(base: Box<dyn Operator>, analyze: bool) -> Self {
        RecursiveUnion { current: base, in_step: false, done: false, analyze, seen: None, produced: Vec::new() }
    }
}

#[async_trait]
impl Operator for RecursiveUnion {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::RecursiveUnion { id, base, step, distinct } = &plan.node else { return Err(mismatch()) };
        if *distinct && self.seen.is_none() {
            self.seen = Some(DistinctSet::in_memory(plan.columns.len(), cx));
        }
        while !self.done {
            cx.cancel.go_on().await?;
            let running = if self.in_step { step } else { base };
            match self.current.next(running, cx).await? {
                Some(mut batch) => {
                    if let Some(seen) = &mut self.seen {
                        let mut keep = Vec::with_capacity(batch.len);
                        for row in batch.rows() {
                            keep.push(seen.insert(row, cx)?);
                        }
                        batch.retain(&keep);
                    }
                    if !batch.is_empty() {
                        self.produced.push(batch.clone());
                        return Ok(Some(batch));
                    }
                }
                None if self.produced.is_empty() => self.done = true,
                None => {
                    cx.state.work_tables.insert(*id, Arc::new(std::mem::take(&mut self.produced)));
                    if !self.in_step || !self.current.begin_again(step) {
                        self.current = open_node(step, self.analyze);
                    }
                    self.in_step = true;
                }
            }
        }
        cx.state.work_tables.remove(id);
        Ok(None)
    }
}

/// State of a `WorkTable`.
#[derive(Default)]
pub(crate) struct WorkTable {
    rows: Option<Arc<Vec<RowBatch>>>,
    position: usize,
}

#[async_trait]
impl Operator for WorkTable {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::WorkTable { id } = &plan.node else { return Err(mismatch()) };
        let rows = self.rows.get_or_insert_with(|| cx.state.work_tables.get(id).cloned().unwrap_or_default());
        self.position += 1;
        Ok(rows.get(self.position - 1).cloned())
    }

    fn begin_again(&mut self, _: &Plan) -> bool {
        *self = WorkTable::default();
        true
    }
}
