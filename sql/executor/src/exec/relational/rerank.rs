//! Sorts the candidates of a vector search by their exact distances, so that pages by `OFFSET` neither repeat nor skip a row.
//!
//! A later page has more candidates, and one of those may be nearer than a row that an earlier page has shown. So rows are assigned to pages by a
//! rule that does not depend on the page: row k is the nearest unassigned one among the candidates of a search for k rows. Each page is then sorted.

use std::collections::VecDeque;

use async_trait::async_trait;

use super::basic::mismatch;
use super::limit::count_of;
use super::sort::{Sort, compare_keys, key_exprs};
use crate::error::Result;
use crate::exec::Operator;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::plan::node::{Node, Plan, SortKey};
use crate::plan::optimize::nearest::{candidates, page_of};
use crate::types::Datum;
use crate::value::row_size;

/// Beyond so many rows, or beyond `work_mem`, an ordinary sort takes over, which can spill.
const ROWS_MAX: u64 = 5000;

/// The sort keys of a candidate, and its row.
type Candidate = (Vec<Datum>, Vec<Datum>);

/// State of the `Sort` above the candidates.
pub(in crate::exec) struct Rerank {
    /// The input, and after the first call the sorted rows.
    source: Option<Box<dyn Operator>>,
    is_started: bool,
}

impl Rerank {
    pub fn new(input: Box<dyn Operator>) -> Self {
        Rerank { source: Some(input), is_started: false }
    }
}

#[async_trait]
impl Operator for Rerank {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if let Some(input) = self.source.take_if(|_| !self.is_started) {
            (self.source, self.is_started) = (Some(sorted(input, plan, cx).await?), true);
        }
        self.source.as_mut().ok_or_else(mismatch)?.next(plan, cx).await
    }
}

async fn sorted(mut source: Box<dyn Operator>, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Box<dyn Operator>> {
    let Node::Sort { input, keys, .. } = &plan.node else { return Err(mismatch()) };
    let (limit, offset) = page_of(input).ok_or_else(mismatch)?;
    let offset = count_of(offset, cx).await?.unwrap_or(0);
    let Some(end) = count_of(limit, cx).await?.map(|limit| limit.saturating_add(offset)).filter(|end| *end <= ROWS_MAX) else {
        return Ok(Box::new(Sort::new(source)));
    };
    let (mut rows, mut memory) = (VecDeque::new(), cx.memory.reservation());
    while let Some(batch) = source.next(input, cx).await? {
        rows.extend(batch.rows().map(<[Datum]>::to_vec));
        if !memory.grow(row_size(&batch.datums)) {
            memory.release();
            return Ok(Box::new(Sort::new(Box::new(Buffered { rows, rest: Some(source), _memory: memory }))));
        }
    }
    let mut all = Vec::with_capacity(rows.len());
    for row in rows {
        all.push((key_exprs(keys, &row, cx).await?, row));
    }
    let mut assigned = assign(all, keys, (1..=end).map(|rank| candidates(rank.cast_signed(), &cx.session) as usize));
    assigned.get_mut(offset as usize..).unwrap_or_default().sort_by(|a, b| compare_keys(keys, &a.0, &b.0));
    Ok(Box::new(Buffered { rows: assigned.into_iter().map(|(_, row)| row).collect(), rest: None, _memory: memory }))
}

/// For each of the ascending `counts`, the nearest remaining one among so many first candidates.
fn assign(all: Vec<Candidate>, keys: &[SortKey], counts: impl Iterator<Item = usize>) -> Vec<Candidate> {
    let (mut all, mut remaining, mut assigned) = (all.into_iter(), VecDeque::<Candidate>::new(), Vec::new());
    for count in counts {
        for next in all.by_ref().take(count.saturating_sub(remaining.len() + assigned.len())) {
            remaining.insert(remaining.partition_point(|other| compare_keys(keys, &other.0, &next.0).is_le()), next);
        }
        assigned.extend(remaining.pop_front());
    }
    assigned
}

/// Yields rows that were read already, and then the rest of an input.
struct Buffered {
    rows: VecDeque<Vec<Datum>>,
    rest: Option<Box<dyn Operator>>,
    _memory: Reservation,
}

#[async_trait]
impl Operator for Buffered {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Some(mut batch) = self.rows.front().map(|row| RowBatch::new(row.len())) else {
            return if let Some(rest) = &mut self.rest { rest.next(plan, cx).await } else { Ok(None) };
        };
        while !batch.is_full()
            && let Some(row) = self.rows.pop_front()
        {
            batch.push_owned(row);
        }
        Ok(Some(batch))
    }
}
