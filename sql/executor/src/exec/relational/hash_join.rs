//! Hash join: the right side is built into a table, the left side probes it.
//!
//! When the right side does not fit, both sides are split by hash of the key over files, and each pair of parts is joined on its own (splitting again
//! where a part is still too large). A left row meets all its matches within its part, so every join kind works part by part. Too many rows of
//! one key are joined in blocks (`join_blocks.rs`).
//!
//! With keys of everyday types the join runs in columns, in memory (`column_join.rs`) or part by part (`split_join.rs`).

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::thresholds::{RECURSION_TABLE_ROWS, SYSTEM_JOIN_KEYS};

use super::basic::mismatch;
use super::column_join::{Built, ColumnJoin, Join, Read};
use super::join_blocks::Blocks;
use super::partition::{LEVELS_MAX, Partitions};
use super::split_join::SplitJoin;
use super::system_scan::{plain_column, reads_system_column, selects_schemas};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::columns::matches::Order;
use crate::exec::columns::{Batch, Rest};
use crate::exec::context::ExecContext;
use crate::exec::eval::eval_bool;
use crate::exec::memory::Reservation;
use crate::exec::scan::bound::{forget_keys, tell_keys};
use crate::exec::spill::SpillReader;
use crate::exec::{Columnar, Operator, subquery, value, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{JoinKind, Node, Plan};
use crate::types::Datum;

const NONE: u32 = u32::MAX;

/// Right rows by key.
struct JoinTable {
    keys: value::KeyMap,
    /// First row of each key.
    first: Vec<u32>,
    /// Last one, behind which the next goes: partners come in the order in which they were read.
    last: Vec<u32>,
    /// Next row of the same key.
    next: Vec<u32>,
    rows: RowBatch,
    matched: Vec<bool>,
    reservation: Reservation,
}

impl JoinTable {
    fn new(key_width: usize, width: usize, cx: &ExecContext<'_>) -> Self {
        JoinTable {
            keys: value::KeyMap::new(key_width),
            first: Vec::new(),
            last: Vec::new(),
            next: Vec::new(),
            rows: RowBatch::new(width),
            matched: Vec::new(),
            reservation: cx.memory.reservation(),
        }
    }

    /// Adds a row; answers whether there is room for more.
    fn add(&mut self, hash: u64, key: &[Datum], row: &[Datum]) -> bool {
        let number = self.rows.len as u32;
        self.rows.push(row);
        self.matched.push(false);
        // A NULL key matches nothing: the row is only kept for FULL.
        self.next.push(NONE);
        if !key.iter().any(|k| matches!(k, Datum::Null)) {
            let (at, new) = self.keys.insert(hash, key);
            if new {
                self.first.push(number);
                self.last.push(number);
            } else {
                let last = std::mem::replace(&mut self.last[at], number);
                self.next[last as usize] = number;
            }
        }
        self.reservation.grow(value::row_size(row) + value::row_size(key) + 40)
    }

    fn find(&self, hash: u64, key: &[Datum]) -> u32 {
        if key.iter().any(|k| matches!(k, Datum::Null)) {
            return NONE;
        }
        self.keys.find(hash, key).map_or(NONE, |at| self.first[at])
    }
}

/// The left rows being probed.
struct Probe {
    rows: RowBatch,
    keys: RowBatch,
    row: usize,
    /// Next candidate of the row at hand; `None`: not looked up yet.
    candidate: Option<u32>,
    matched: bool,
}

/// Where left rows come from.
#[derive(Default)]
enum LeftSource {
    #[default]
    Operator,
    Part(SpillReader),
}

/// A pair of parts still to be joined.
struct Parts {
    left: Option<SpillReader>,
    right: Option<SpillReader>,
    level: u32,
}

/// State of a `HashJoin`.
#[derive(Default)]
pub(crate) struct HashJoin {
    left: Box<dyn Operator>,
    right: Box<dyn Operator>,
    /// Left rows that were read before the right side, to know their keys.
    ahead: VecDeque<Batch>,
    /// Right rows that were read for a join in columns, which there is none of.
    read: Read,
    /// What is left of a batch of them, or of one of the join's own.
    rest: Rest,
    columns: Option<Box<ColumnJoin>>,
    split: Option<SplitJoin>,
    table: Option<JoinTable>,
    /// A short table of the whole right side, once the left one is through.
    whole: Option<JoinTable>,
    level: u32,
    source: LeftSource,
    probe: Option<Probe>,
    parts: Vec<Parts>,
    /// Set while `table` has only a block of its part.
    blocks: Option<Blocks>,
    /// Next right row to look at for FULL, once the left side is through.
    unmatched: Option<usize>,
    started: bool,
}

/// What of the node does not change.
struct JoinSpec<'p> {
    join: Join<'p>,
    suspends: bool,
}

impl<'p> std::ops::Deref for JoinSpec<'p> {
    type Target = Join<'p>;
    fn deref(&self) -> &Join<'p> {
        &self.join
    }
}

/// The first key that is a column of a system table, on one side: its number among the keys, and the column.
fn system_key(side: &Plan, keys: &[&Expr]) -> Option<(usize, usize)> {
    keys.iter().enumerate().find_map(|(at, key)| Some((at, plain_column(key).filter(|column| reads_system_column(side, *column))?)))
}

impl HashJoin {
    /// Over two inputs.
    pub fn new(left: Box<dyn Operator>, right: Box<dyn Operator>) -> Self {
        HashJoin { left, right, ..HashJoin::default() }
    }

    async fn next_left(&mut self, shape: &JoinSpec<'_>, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        match self.ahead.pop_front() {
            Some(batch) => Ok(Some(batch.into_rows())),
            None => self.left.next(shape.left, cx).await,
        }
    }

    /// Where the right side reads a system table by a key, and the left one is thought to be no larger: reads the left side first, and if it is short,
    /// has the right one make only what matches.
    async fn narrow_right(&mut self, shape: &JoinSpec<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let told = system_key(shape.right, &shape.right_keys);
        let Some((at, column)) = told.filter(|_| shape.kind != JoinKind::Full && shape.left.rows <= shape.right.rows) else {
            return Ok(());
        };
        // Many schemas may have a table of one name, so a schema that is named goes first.
        let narrows_left = matches!(shape.kind, JoinKind::Inner | JoinKind::Semi) && system_key(shape.left, &shape.left_keys).is_some();
        if narrows_left && shape.right.rows <= shape.left.rows && selects_schemas(shape.right) {
            return Ok(());
        }
        let suspends = walk::suspends(shape.left_keys[at]);
        let mut values = Vec::new();
        while let Some(batch) = self.left.next(shape.left, cx).await? {
            values.extend(subquery::project(&shape.left_keys[at..=at], suspends, &batch, cx).await?.datums);
            self.ahead.push_back(Batch::Rows(batch));
            if values.len() > SYSTEM_JOIN_KEYS.get() {
                return Ok(());
            }
            cx.cancel.go_on().await?;
        }
        self.right.narrow(shape.right, column, &values.into());
        Ok(())
    }

    /// The same the other way, once the right side is known and the left one has not begun.
    fn narrow_left(&mut self, shape: &JoinSpec<'_>) {
        let (Some(table), JoinKind::Inner | JoinKind::Semi) = (&self.table, shape.kind) else { return };
        if table.keys.len() > SYSTEM_JOIN_KEYS.get() || !self.ahead.is_empty() {
            return;
        }
        if let Some((at, column)) = system_key(shape.left, &shape.left_keys) {
            let values = (0..table.keys.len()).filter_map(|number| table.keys.key(number).get(at).cloned()).collect();
            self.left.narrow(shape.left, column, &values);
        }
    }

    /// Builds the table; if it does not fit, splits both sides.
    async fn build(&mut self, shape: &JoinSpec<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let (key_width, width) = (shape.right_keys.len(), shape.right.columns.len());
        let suspends = walk::any_suspends(shape.right_keys.iter().copied());
        let mut table = JoinTable::new(key_width, width, cx);
        let mut split: Option<Partitions> = None;
        while let Some(batch) = self.read.next(&mut self.rest, &mut *self.right, shape.right, cx).await? {
            cx.cancel.go_on().await?;
            let keys = subquery::project(&shape.right_keys, suspends, &batch, cx).await?;
            for (key, row) in keys.rows().zip(batch.rows()) {
                let hash = value::hash_row(key, 0);
                match &mut split {
                    Some(parts) => parts.push(hash, &joined(key, row))?,
                    None => {
                        if !table.add(hash, key, row) && table.rows.len > 16 {
                            split = Some(Self::spill_table(&mut table, shape, 1, cx).await?);
                        }
                    }
                }
            }
        }
        match split {
            None => self.table = Some(table),
            Some(right) => {
                drop(table);
                let left = self.split_left(shape, 1, cx).await?;
                self.add_parts(left, right)?;
            }
        }
        Ok(())
    }

    fn add_parts(&mut self, left: Partitions, right: Partitions) -> Result<()> {
        let level = left.level;
        for (left, right) in left.finish()?.into_iter().zip(right.finish()?) {
            self.parts.push(Parts { left, right, level });
        }
        Ok(())
    }

    /// Moves a table's rows into parts.
    async fn spill_table(table: &mut JoinTable, shape: &JoinSpec<'_>, level: u32, cx: &mut ExecContext<'_>) -> Result<Partitions> {
        let mut parts = Partitions::new(shape.right_keys.len() + table.rows.width, level, &cx.spill);
        let suspends = walk::any_suspends(shape.right_keys.iter().copied());
        let keys = subquery::project(&shape.right_keys, suspends, &table.rows, cx).await?;
        for (key, row) in keys.rows().zip(table.rows.rows()) {
            parts.push(value::hash_row(key, u64::from(level - 1)), &joined(key, row))?;
        }
        *table = JoinTable::new(shape.right_keys.len(), table.rows.width, cx);
        Ok(parts)
    }

    async fn split_left(&mut self, shape: &JoinSpec<'_>, level: u32, cx: &mut ExecContext<'_>) -> Result<Partitions> {
        let mut parts = Partitions::new(shape.left_keys.len() + shape.left.columns.len(), level, &cx.spill);
        let suspends = walk::any_suspends(shape.left_keys.iter().copied());
        while let Some(batch) = self.next_left(shape, cx).await? {
            cx.cancel.go_on().await?;
            let keys = subquery::project(&shape.left_keys, suspends, &batch, cx).await?;
            for (key, row) in keys.rows().zip(batch.rows()) {
                parts.push(value::hash_row(key, u64::from(level - 1)), &joined(key, row))?;
            }
        }
        Ok(parts)
    }

    /// Takes the next pair of parts; answers whether there was one.
    async fn next_parts(&mut self, shape: &JoinSpec<'_>, cx: &mut ExecContext<'_>) -> Result<bool> {
        if self.next_block(shape, cx)? {
            return Ok(true);
        }
        let Some(Parts { left, right, level }) = self.parts.pop() else { return Ok(false) };
        let mut left = match left {
            Some(reader) => reader,
            None => cx.spill.create(shape.left_keys.len() + shape.left.columns.len())?.finish()?,
        };
        self.level = level;
        if level >= LEVELS_MAX
            && let Some(right) = right
        {
            self.blocks = Some(Blocks::new(right, left.rows()));
            self.source = LeftSource::Part(left);
            return Ok(true);
        }
        let (key_width, width) = (shape.right_keys.len(), shape.right.columns.len());
        let mut table = JoinTable::new(key_width, width, cx);
        let mut split: Option<Partitions> = None;
        if let Some(mut reader) = right {
            while let Some(batch) = reader.next()? {
                for whole in batch.rows() {
                    let (key, row) = whole.split_at(key_width);
                    let hash = value::hash_row(key, u64::from(level));
                    if let Some(parts) = &mut split {
                        parts.push(hash, whole)?;
                        continue;
                    }
                    if !table.add(hash, key, row) && table.rows.len > 16 && !reader.is_one_batch() {
                        split = Some(Self::spill_table(&mut table, shape, level + 1, cx).await?);
                    }
                }
            }
        }
        if let Some(right) = split {
            drop(table);
            let mut parts = Partitions::new(shape.left_keys.len() + shape.left.columns.len(), level + 1, &cx.spill);
            while let Some(batch) = left.next()? {
                for whole in batch.rows() {
                    parts.push(value::hash_row(&whole[..key_width], u64::from(level)), whole)?;
                }
            }
            self.add_parts(parts, right)?;
            return Ok(true);
        }
        self.table = Some(table);
        self.source = LeftSource::Part(left);
        Ok(true)
    }

    /// Loads the next block of a part that is joined in blocks; answers whether there was one.
    fn next_block(&mut self, shape: &JoinSpec<'_>, cx: &ExecContext<'_>) -> Result<bool> {
        self.blocks.take_if(|blocks| blocks.is_last());
        let (Some(blocks), LeftSource::Part(left)) = (&mut self.blocks, &mut self.source) else { return Ok(false) };
        let key_width = shape.right_keys.len();
        let (mut table, mut fits) = (JoinTable::new(key_width, shape.right.columns.len(), cx), true);
        while fits && let Some(batch) = blocks.next_batch()? {
            for (key, row) in batch.rows().map(|whole| whole.split_at(key_width)) {
                fits &= table.add(value::hash_row(key, u64::from(self.level)), key, row);
            }
        }
        self.table = Some(table);
        left.rewind().map(|()| true)
    }

    /// Takes over the parts that the join in columns could not load.
    async fn take_oversized(&mut self, split: SplitJoin, shape: &JoinSpec<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        for (left, right) in split.oversized {
            let left = Some(with_keys(left, shape.left, &shape.left_keys, cx).await?);
            let right = Some(with_keys(right, shape.right, &shape.right_keys, cx).await?);
            self.parts.push(Parts { left, right, level: LEVELS_MAX });
        }
        Ok(())
    }

    async fn next_probe(&mut self, shape: &JoinSpec<'_>, cx: &mut ExecContext<'_>) -> Result<Option<Probe>> {
        match &mut self.source {
            LeftSource::Operator => {
                let Some(rows) = self.next_left(shape, cx).await? else { return Ok(None) };
                let suspends = walk::any_suspends(shape.left_keys.iter().copied());
                let keys = subquery::project(&shape.left_keys, suspends, &rows, cx).await?;
                Ok(Some(Probe { rows, keys, row: 0, candidate: None, matched: false }))
            }
            LeftSource::Part(reader) => {
                let Some(batch) = reader.next()? else { return Ok(None) };
                let mut keys = RowBatch::with_capacity(shape.left_keys.len(), batch.len);
                let mut rows = RowBatch::with_capacity(shape.left.columns.len(), batch.len);
                for whole in batch.rows() {
                    keys.push(&whole[..shape.left_keys.len()]);
                    rows.push(&whole[shape.left_keys.len()..]);
                }
                Ok(Some(Probe { rows, keys, row: 0, candidate: None, matched: false }))
            }
        }
    }

    /// Probes until the output is full or the left rows at hand are through.
    async fn run_probe(&mut self, shape: &JoinSpec<'_>, probe: &mut Probe, out: &mut RowBatch, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(table) = &mut self.table else { return Ok(()) };
        let right_width = shape.right.columns.len();
        let pairs = matches!(shape.kind, JoinKind::Inner | JoinKind::Left | JoinKind::Full);
        let mut scratch = RowBatch::new(probe.rows.width + right_width);
        while probe.row < probe.rows.len && !out.is_full() {
            let left = probe.rows.row(probe.row);
            let was_matched = self.blocks.as_ref().is_some_and(Blocks::was_matched);
            let mut candidate = match probe.candidate {
                Some(candidate) => candidate,
                None if was_matched && !pairs => NONE,
                None => {
                    let key = probe.keys.row(probe.row);
                    table.find(value::hash_row(key, u64::from(self.level)), key)
                }
            };
            while candidate != NONE && !out.is_full() {
                let at = candidate as usize;
                candidate = table.next[at];
                if let Some(residual) = shape.residual {
                    scratch.datums.clear();
                    scratch.len = 0;
                    scratch.push_pair(left, table.rows.row(at));
                    if !passes(residual, shape.suspends, &scratch.datums, cx).await? {
                        continue;
                    }
                }
                probe.matched = true;
                table.matched[at] = true;
                if pairs {
                    out.push_pair(left, table.rows.row(at));
                } else {
                    candidate = NONE;
                }
            }
            if candidate != NONE {
                probe.candidate = Some(candidate);
                return Ok(());
            }
            let has_no_partner = !probe.matched && !was_matched && self.blocks.as_ref().is_none_or(Blocks::is_last);
            match shape.kind {
                JoinKind::Left | JoinKind::Full if has_no_partner => out.push_padded(left, right_width),
                JoinKind::Semi if probe.matched => out.push(left),
                JoinKind::Anti if has_no_partner => out.push(left),
                _ => {}
            }
            if let Some(blocks) = &mut self.blocks {
                blocks.finish_row(probe.matched);
            }
            probe.row += 1;
            probe.candidate = None;
            probe.matched = false;
        }
        Ok(())
    }

    fn run_unmatched(&mut self, shape: &JoinSpec<'_>, out: &mut RowBatch) {
        let (Some(table), Some(at)) = (&self.table, &mut self.unmatched) else { return };
        while *at < table.rows.len && !out.is_full() {
            if !table.matched[*at] {
                out.push_padded_left(shape.left.columns.len(), table.rows.row(*at));
            }
            *at += 1;
        }
        if *at >= table.rows.len {
            self.unmatched = None;
            self.table = None;
        }
    }
}

fn joined(key: &[Datum], row: &[Datum]) -> Vec<Datum> {
    let mut whole = Vec::with_capacity(key.len() + row.len());
    whole.extend_from_slice(key);
    whole.extend_from_slice(row);
    whole
}

/// Copies a part, with the keys before each row.
async fn with_keys(mut part: SpillReader, side: &Plan, keys: &[&Expr], cx: &mut ExecContext<'_>) -> Result<SpillReader> {
    let mut copy = cx.spill.create(keys.len() + side.columns.len())?;
    part.rewind()?;
    while let Some(batch) = part.next()? {
        cx.cancel.go_on().await?;
        let values = subquery::project(keys, walk::any_suspends(keys.iter().copied()), &batch, cx).await?;
        values.rows().zip(batch.rows()).try_for_each(|(key, row)| copy.push(&joined(key, row)))?;
    }
    copy.finish()
}

/// Whether a joined row passes a condition.
pub(crate) async fn passes(condition: &Expr, suspends: bool, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    if suspends {
        return Ok(matches!(subquery::eval_suspending(condition, row, cx).await?, Datum::Bool(true)));
    }
    eval_bool(condition, row, &mut cx.eval())
}

/// What of a node does not change.
fn shape(plan: &Plan) -> Result<JoinSpec<'_>> {
    let Node::HashJoin { left, right, kind, left_keys, right_keys, residual } = &plan.node else { return Err(mismatch()) };
    let join = Join {
        kind: *kind,
        left,
        right,
        left_keys: left_keys.iter().collect(),
        right_keys: right_keys.iter().collect(),
        residual: residual.as_ref(),
    };
    Ok(JoinSpec { join, suspends: residual.as_ref().is_some_and(walk::suspends) })
}

impl HashJoin {
    /// Reads the right side. `joined`: rows of the join, as the planner thinks.
    async fn start(&mut self, shape: &JoinSpec<'_>, joined: f64, cx: &mut ExecContext<'_>) -> Result<()> {
        self.started = true;
        self.narrow_right(shape, cx).await?;
        // A system table on the left makes only the rows that have one of the right side's keys. That needs the join row by row.
        if system_key(shape.left, &shape.left_keys).is_none() {
            shape.left_keys.iter().take(1).for_each(|key| forget_keys(shape.left, key, cx));
            match ColumnJoin::build(&shape.join, &mut *self.right, Order::Newest, cx).await? {
                Built::Table(mut columns) => {
                    // Who has no partner is not wanted.
                    let keys = columns.keys.take().filter(|_| self.ahead.is_empty());
                    if let (JoinKind::Inner | JoinKind::Semi, Some(keys), Some(key)) = (shape.kind, keys, shape.left_keys.first()) {
                        tell_keys(shape.left, key, joined, keys, cx);
                    }
                    self.columns = Some(columns);
                    return Ok(());
                }
                Built::Rows(mut read) if !read.is_all && !read.batches.is_empty() => {
                    let ahead = (&mut self.ahead, &mut read.batches);
                    let split = SplitJoin::new(&shape.join, (ahead.0, &mut *self.left), (ahead.1, &mut *self.right), cx);
                    self.split = Some(Box::pin(split).await?);
                    return Ok(());
                }
                Built::Rows(read) => self.read = read,
            }
        }
        self.build(shape, cx).await?;
        self.narrow_left(shape);
        Ok(())
    }

    /// The next rows, joined one by one.
    async fn join_rows(&mut self, shape: &JoinSpec<'_>, width: usize, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let mut out = RowBatch::new(width);
        loop {
            cx.cancel.go_on().await?;
            if self.table.is_none() {
                if !out.is_empty() {
                    return Ok(Some(out));
                }
                if !self.next_parts(shape, cx).await? {
                    return Ok(None);
                }
                continue;
            }
            if self.unmatched.is_some() {
                self.run_unmatched(shape, &mut out);
            } else {
                let probe = match self.probe.take() {
                    Some(probe) => Some(probe),
                    None => self.next_probe(shape, cx).await?,
                };
                match probe {
                    Some(mut probe) => {
                        self.run_probe(shape, &mut probe, &mut out, cx).await?;
                        self.probe = (probe.row < probe.rows.len).then_some(probe);
                    }
                    None if shape.kind == JoinKind::Full => self.unmatched = Some(0),
                    None => {
                        let is_whole = matches!(self.source, LeftSource::Operator);
                        self.whole = self.table.take().filter(|table| is_whole && table.rows.len <= RECURSION_TABLE_ROWS.get());
                    }
                }
            }
            if out.is_full() {
                return Ok(Some(out));
            }
        }
    }
}

#[async_trait]
impl Columnar for HashJoin {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let shape = shape(plan)?;
        if !self.started {
            self.start(&shape, plan.rows, cx).await?;
        }
        if let Some(split) = &mut self.split
            && let Some(rows) = split.next(&shape.join, cx).await?
        {
            return Ok(Some(Batch::Columns(rows)));
        }
        if let Some(split) = self.split.take() {
            Box::pin(self.take_oversized(split, &shape, cx)).await?;
        }
        match &mut self.columns {
            Some(columns) => Ok(columns.next(&shape.join, &mut self.ahead, &mut *self.left, cx).await?.map(Batch::Columns)),
            None => Ok(self.join_rows(&shape, plan.columns.len(), cx).await?.map(Batch::Rows)),
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        if let Node::HashJoin { left, kind, .. } = &plan.node
            && *kind != JoinKind::Full
            && column < left.columns.len()
        {
            self.left.narrow(left, column, values);
        }
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        let Node::HashJoin { left, right, right_keys, .. } = &plan.node else { return false };
        // A system table may have made only the rows that the first round's keys asked for.
        let is_narrowed = system_key(right, &right_keys.iter().collect::<Vec<_>>()).is_some();
        let is_there = !is_narrowed && (self.columns.is_some() || self.whole.is_some());
        let depends = || walk::any_node(right, &mut |node| matches!(node.node, Node::WorkTable { .. }));
        if !is_there || depends() || !self.left.begin_again(left) {
            return false;
        }
        if let Some(whole) = self.whole.take() {
            self.table = Some(whole);
        }
        true
    }
}
