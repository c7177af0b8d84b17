//! INSERT, with ON CONFLICT. Many rows without either of ON CONFLICT and RETURNING are loaded in bulk, as by COPY.

use std::collections::VecDeque;
use std::sync::Arc;

use meridian_clock::thresholds::BULK_LOAD_ROWS;

use super::changed_keys::ChangedKeys;
use super::checks::{ask_queries, check_written, must_stay_in_partition};
use super::conflict::{Met, Upsert, affected_twice, searches_before_placing};
use super::effects::{Change, Driver, RowRules};
use super::operator::{BatchDriver, Source};
use super::pipeline::LockedKeys;
use super::writer::TableWriter;
use crate::catalog::terms::ordinal_of;
use crate::error::Result;
use crate::exec::batch::{RowBatch, WIDE_BATCH_BYTES, bytes_of};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::copy::BulkWriter;
use crate::exec::fk;
use crate::exec::relational::basic::mismatch;
use crate::exec::relational::cte;
use crate::exec::spill::RowStore;
use crate::plan::node::{Insert, Node, Plan};
use crate::types::Datum;

/// A source with more bytes is a bulk load, however few rows it has.
const READ_AHEAD_BYTES: usize = 4 * WIDE_BATCH_BYTES;

/// State of an `Insert`.
#[derive(Default)]
pub(crate) struct InsertDriver(Option<State>);

struct State {
    writer: Arc<TableWriter>,
    /// Place of each source column in the row.
    ordinals: Vec<usize>,
    /// Batches read ahead.
    ahead: VecDeque<RowBatch>,
    source_done: bool,
    /// The rows of the source, if it had to be read completely.
    drained: Option<Box<RowStore>>,
    /// The rest of a batch in which ON CONFLICT has met wide rows, and how many of them to try next.
    rest: Option<(RowBatch, usize)>,
    driver: Driver,
    /// Many rows: they are laid early.
    bulk: Option<BulkWriter>,
    /// Primary keys that this statement inserted or updated (ON CONFLICT DO UPDATE may not touch a row twice).
    touched: ChangedKeys,
}

/// The next batch of the source, whose size does not depend on how many rows the client has asked for.
async fn pull(source: &mut Source, insert: &Insert, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
    let asked = std::mem::replace(&mut cx.pace.wanted, if source.has_single_rows { 1 } else { u64::MAX });
    let batch = source.operator.next(&insert.source, cx).await;
    cx.pace.wanted = asked;
    batch
}

impl State {
    async fn start(source: &mut Source, insert: &Insert, cx: &mut ExecContext<'_>) -> Result<State> {
        let writer = insert.derived.get(|| TableWriter::new(&insert.table))?;
        begin(insert, &writer, cx).await?;
        let table = table_of(&insert.table)?;
        let ordinals = source_ordinals(insert)?;
        let (ahead, touched, driver) = (VecDeque::new(), ChangedKeys::default(), Driver::Batches);
        let mut state = State { writer, ordinals, ahead, source_done: false, drained: None, rest: None, driver, bulk: None, touched };
        if insert.conflict.is_none() && !source.has_single_rows {
            let (mut rows, mut bytes) = (0, 0);
            while !state.source_done && rows < BULK_LOAD_ROWS.get() && bytes < READ_AHEAD_BYTES {
                match pull(source, insert, cx).await? {
                    None => state.source_done = true,
                    Some(batch) => {
                        (rows, bytes) = (rows + batch.len, bytes + bytes_of(&batch.datums));
                        state.ahead.push_back(batch);
                    }
                }
            }
            if state.source_done && state.ahead.len() <= 1 {
                state.driver = Driver::WholeInsert;
            }
            if !state.source_done && insert.returning.is_none() && !ask_queries(&insert.checks) && !cx.state.written.tracks(insert.table.id)
            {
                let bulk = BulkWriter::new(&insert.table, Arc::new(insert.checks.clone()))?;
                state.bulk = Some(if cx.state.writes_once { bulk.with_ingestion() } else { bulk });
            }
        }
        if insert.conflict.is_some() && fk::exclude::excludes(table) {
            // Rows are looked for among those that the statement has written: its source must not see them.
            let rows = state.drained.insert(Box::new(RowStore::new(insert.source.columns.len(), &cx.memory, &cx.spill)));
            while let Some(batch) = pull(source, insert, cx).await? {
                rows.push(batch)?;
            }
            rows.rewind()?;
        }
        Ok(state)
    }

    async fn next_source(&mut self, source: &mut Source, insert: &Insert, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if let Some((mut batch, count)) = self.rest.take() {
            self.rest = batch.split_off(count).map(|rest| (rest, 2 * count));
            return Ok(Some(batch));
        }
        if let Some(rows) = &mut self.drained {
            return rows.take_next();
        }
        match self.ahead.pop_front() {
            None if !self.source_done => pull(source, insert, cx).await,
            batch => Ok(batch),
        }
    }

    /// Leaves the source rows after the first `done` to the next call.
    fn keep_rest(&mut self, mut batch: RowBatch, done: usize) {
        let Some(mut rest) = batch.split_off(done) else { return };
        if let Some((later, _)) = &self.rest {
            later.rows().for_each(|row| rest.push(row));
        }
        self.rest = Some((rest, done));
    }
}

impl BatchDriver for InsertDriver {
    async fn write_next(&mut self, source: &mut Source, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Insert(insert) = &plan.node else { return Err(mismatch()) };
        let mut state = match self.0.take() {
            Some(state) => state,
            None => {
                if !cx.state.writes_once {
                    Box::pin(cte::finish_writers_read_by(plan, cx)).await?;
                }
                State::start(source, insert, cx).await?
            }
        };
        let Some(batch) = state.next_source(source, insert, cx).await? else {
            if let Some(bulk) = state.bulk {
                bulk.finish(cx).await?;
            }
            return Ok(None);
        };
        cx.cancel.go_on().await?;
        if let Some(bulk) = &mut state.bulk {
            let (width, mut row) = (table_of(&insert.table)?.columns.len(), Vec::new());
            for source in batch.rows() {
                fill_row(&mut row, width, &state.ordinals, source);
                bulk.push(None, &mut row, cx).await?;
            }
            cx.state.affected += batch.len as u64;
            self.0 = Some(state);
            return Ok(Some(RowBatch::new(0)));
        }
        let rules = RowRules::new(&state.writer, &insert.checks, state.driver);
        let written = match &insert.conflict {
            None => {
                let mut rows = full_rows(insert, &state.ordinals, &batch)?;
                rules.write(&mut rows.datums.chunks_mut(rows.width).map(Change::insert).collect::<Vec<_>>(), cx).await?;
                rows
            }
            Some(conflict) => {
                let rows = full_rows(insert, &state.ordinals, &batch)?.rows().map(<[Datum]>::to_vec).collect();
                let (written, done) = insert_or(Upsert { rules, insert, conflict }, &mut state.touched, rows, cx).await?;
                state.keep_rest(batch, done);
                written
            }
        };
        check_written(&insert.table, &insert.checks, &written, cx).await?;
        cx.state.affected += written.len as u64;
        self.0 = Some(state);
        Ok(Some(written))
    }

    fn holds_rows(&self) -> bool {
        true
    }
}

/// What precedes the first row of the source.
pub(in crate::exec) async fn begin(insert: &Insert, writer: &TableWriter, cx: &mut ExecContext<'_>) -> Result<()> {
    writer.prepare(cx).await?;
    // Only if the statement has a single writer: a second one would take the values of the first for fresh ones.
    if cx.state.writes_once {
        fk::regional::note_fresh(&insert.table, &insert.source, &insert.columns, &mut cx.state.checks);
    }
    Ok(())
}

/// Inserts the only row of a statement, and returns the row that RETURNING sees. `None`: ON CONFLICT has left it out. `ordinals`: from [`source_ordinals`].
pub(in crate::exec) async fn insert_row(
    insert: &Insert,
    writer: &TableWriter,
    ordinals: &[usize],
    source: Vec<Datum>,
    locked: &mut LockedKeys,
    cx: &mut ExecContext<'_>,
) -> Result<Option<Vec<Datum>>> {
    let mut row = vec![Datum::Null; writer.reader.width];
    ordinals.iter().zip(source).for_each(|(ordinal, value)| row[*ordinal] = value);
    if let Some(conflict) = &insert.conflict {
        let upsert = Upsert { rules: RowRules::new(writer, &insert.checks, Driver::Batches), insert, conflict };
        let (written, _) = Box::pin(insert_or(upsert, &mut ChangedKeys::default(), vec![row], cx)).await?;
        cx.state.affected += written.len as u64;
        return Ok((!written.is_empty()).then_some(written.datums));
    }
    let (rules, changes) = (RowRules::new(writer, &insert.checks, Driver::WholeInsert), &mut [Change::insert(&mut row)]);
    rules.complete(changes, cx).await?;
    locked.early_error.take().map_or(Ok(()), Err)?;
    rules.compute(changes, None, cx).await?;
    rules.store(changes, locked, cx).await?;
    cx.state.affected += 1;
    Ok(Some(row))
}

/// Whether RETURNING sees, behind each row, whether `DO UPDATE` has written it, and the row that it has replaced.
fn returns_update_flag(insert: &Insert) -> bool {
    insert.returning.is_some() && insert.conflict.as_ref().is_some_and(|conflict| conflict.update.is_some())
}

/// Appends what [`returns_update_flag`] describes to a row that was written.
pub(super) fn append_replaced(insert: &Insert, row: &mut Vec<Datum>, old: Option<Vec<Datum>>) {
    if !returns_update_flag(insert) {
        return;
    }
    let width = row.len();
    row.push(Datum::Bool(old.is_some()));
    row.extend(old.unwrap_or_default());
    row.resize(2 * width + 1, Datum::Null);
}

/// The position of each source column in the table's row.
pub(in crate::exec) fn source_ordinals(insert: &Insert) -> Result<Vec<usize>> {
    insert.columns.iter().map(|id| ordinal_of(table_of(&insert.table)?, *id)).collect()
}

/// Full rows from source rows; columns that the statement does not name are null.
pub(super) fn full_rows(insert: &Insert, ordinals: &[usize], source: &RowBatch) -> Result<RowBatch> {
    let width = table_of(&insert.table)?.columns.len();
    let (mut rows, mut row) = (RowBatch::with_capacity(width, source.len), Vec::new());
    for values in source.rows() {
        fill_row(&mut row, width, ordinals, values);
        rows.push_owned(row.drain(..));
    }
    Ok(rows)
}

fn fill_row(row: &mut Vec<Datum>, width: usize, ordinals: &[usize], source: &[Datum]) {
    row.clear();
    row.resize(width, Datum::Null);
    for (ordinal, datum) in ordinals.iter().zip(source) {
        row[*ordinal] = datum.clone();
    }
}

/// ON CONFLICT: the keys of all rows are locked, and then the rows are taken one by one. It stops early if they are wide, and returns how
/// many it has taken.
async fn insert_or(
    upsert: Upsert<'_>,
    touched: &mut ChangedKeys,
    mut rows: Vec<Vec<Datum>>,
    cx: &mut ExecContext<'_>,
) -> Result<(RowBatch, usize)> {
    let Upsert { rules, insert, .. } = upsert;
    let (writer, is_placed) = (rules.writer, !searches_before_placing(insert, cx)?);
    if is_placed {
        fk::region_key::place_new(&insert.table, &mut rows, cx).await?;
    }
    for row in &mut rows {
        rules.check(&mut Change::insert(row), cx).await?;
    }
    let mut locked = upsert.lock(&mut rows, is_placed, cx).await?;
    touched.load(writer, locked.existing.values().map(Vec::as_slice), cx).await?;
    locked.keys.ahead = writer.lock_companions(locked.existing.values().map(Vec::as_slice).collect(), cx).await?;
    let width = writer.reader.width;
    let mut written = RowBatch::new(if returns_update_flag(insert) { 2 * width + 1 } else { width });
    let (mut done, mut bytes) = (0, 0);
    for (mut row, entries) in rows.into_iter().zip(std::mem::take(&mut locked.entries)) {
        if bytes >= WIDE_BATCH_BYTES {
            break;
        }
        done += 1;
        let (update, old) = match upsert.met(&row, &entries, &mut locked, cx).await? {
            Met::Nothing => {
                touched.insert(writer.primary_key(&row)?);
                upsert.insert(&mut row, entries, &mut locked, cx).await?;
                append_replaced(insert, &mut row, None);
                written.push_owned(row);
                continue;
            }
            Met::Skip => continue,
            Met::Update(update, old) => (update, old),
        };
        let key = writer.primary_key(&old)?;
        if touched.contains(&key) {
            return Err(affected_twice());
        }
        let Some(mut new) = upsert.updated(update, &old, &row, cx).await? else { continue };
        must_stay_in_partition(&insert.table, &insert.checks, &new, cx)?;
        let changes = &mut [Change::update(&old, &mut new)];
        rules.complete(changes, cx).await?;
        rules.compute(changes, None, cx).await?;
        rules.store(changes, &mut locked.keys, cx).await?;
        touched.insert(key);
        touched.insert(writer.primary_key(&new)?);
        bytes += bytes_of(&new);
        append_replaced(insert, &mut new, Some(old));
        written.push_owned(new);
    }
    Ok((written, done))
}
