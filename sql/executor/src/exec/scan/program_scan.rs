//! A scan that is given as spans and a program, and so needs no catalog.

use async_trait::async_trait;
use bytes::Bytes;
use meridian_storage::Span;
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Scan};

use super::pieces::Pieces;
use super::ranges::Stretch;
use super::spread;
use crate::error::Result;
use crate::exec::Columnar;
use crate::exec::columns::{Batch, Rest};
use crate::exec::context::ExecContext;
use crate::plan::node::Plan;

pub(in crate::exec) struct ProgramScan {
    spans: Vec<Span>,
    template: Scan,
    pieces: Option<Pieces>,
    rest: Rest,
}

impl ProgramScan {
    pub fn new(spans: Vec<Span>, program: Bytes) -> Self {
        let (span, direction, columns) = (Span::all(), Direction::Forward, Columns::All);
        let template = Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: Some(program), lock: None };
        ProgramScan { spans, template, pieces: None, rest: Rest::default() }
    }
}

/// Other nodes are asked all at once, and local spans by as many tasks as there are cores.
async fn pieces(spans: Vec<Span>, rows: f64, cx: &mut ExecContext<'_>) -> Result<Pieces> {
    let stretches: Vec<Stretch> = spans.into_iter().map(Stretch::Span).collect();
    if spread::is_worth_it(&stretches, true, cx) {
        return Ok(Pieces::of_ranges(&spread::by_range(stretches, Direction::Forward, cx).await?));
    }
    let parallel = match &stretches[..] {
        [Stretch::Span(span)] => Pieces::new(span, rows as u64, false, cx),
        _ => Pieces::of_buckets(&stretches, cx),
    };
    Ok(parallel.unwrap_or_else(|| Pieces::of_ranges(&stretches)))
}

#[async_trait]
impl Columnar for ProgramScan {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let pieces = match &mut self.pieces {
            Some(pieces) => pieces,
            unstarted => unstarted.insert(pieces(std::mem::take(&mut self.spans), plan.rows, cx).await?),
        };
        pieces.next(&self.template, plan.columns.len(), cx).await
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }
}
