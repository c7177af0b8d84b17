//! Finds the child rows that refer to given parent keys.
//!
//! Mostly there are none, and [`referred`] finds that out first. An index on the foreign key is read in one go; once that has gone through many more rows
//! than there are keys, the remaining keys are looked up one by one. Without an index, one scan serves all keys.

use meridian_clock::thresholds::{CHILD_ENTRIES_PER_KEY, CHILD_FILTER_KEYS, CHILD_PAGE_ROWS, DIRECT_ACTION_KEYS};
use meridian_storage::key::{Key, Span, prefix_end};
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Get, Got, Isolation, LockStrength, LockWait, Locking, Scan as KvScan, Validation};
use rustc_hash::{FxHashMap, FxHashSet};

use super::equality::Equality;
use super::{FOREIGN_KEY_BATCH, ForeignKey, region_key, values_of};
use crate::catalog::descriptor::{IndexDescriptor, IndexState, TableDescriptor};
use crate::catalog::locality::TableLocality;
use crate::catalog::partition::lineage;
use crate::catalog::sharding::Shards;
use crate::error::{Result, SqlError};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::large_values::Unused;
use crate::exec::scan::layout::{IndexLayout, KeyPart};
use crate::exec::scan::ranges::{Stretch, stretches};
use crate::exec::scan::span_pages::SpanPages;
use crate::exec::scan::{Access, ScanOperator};
use crate::exec::{Operator, value};
use crate::plan::expr::Expr;
use crate::plan::node::{Derived, IndexRange, Node, OutputColumn, Plan, RowLock, Scan, within_partitions};
use crate::types::{DataType, Datum};

/// Positions of those of `keys` (in child types) that some row of the child refers to, ascending.
pub(crate) async fn referred(key: &ForeignKey, keys: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    let validation = validation(key, cx)?;
    let outer = std::mem::replace(&mut cx.state.written.large.unused, Unused::all(table_of(&key.child)?));
    let found = keys_referred_to(key, keys, &mut cx.validating(validation)).await;
    cx.state.written.large.unused = outer;
    found
}

/// Whether the commit must check that no child has come where none was seen. Mostly that is not needed: a transaction that adds a child locks its parent, and so waits
/// for one that deletes the parent. But a serializable child takes no lock on a `GLOBAL` parent where `global_parents::can_lock` says no.
/// And where timestamps are closed ahead, as with `global_reads`, the parent's lock can be free before the child's commit is visible.
pub(super) fn validation(key: &ForeignKey, cx: &ExecContext<'_>) -> Result<Validation> {
    let parent = cx.relation(key.descriptor()?.referenced_table)?;
    // A snapshot that stays may be older than the child.
    let stays = cx.pace.isolation == Isolation::RepeatableRead;
    let is_needed = stays || cx.txn.status().has_lock_closed_ahead() || parent.locality == Some(TableLocality::Global);
    Ok(if is_needed { Validation::Always } else { Validation::ByIsolation })
}

async fn keys_referred_to(key: &ForeignKey, keys: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    let table = table_of(&key.child)?;
    let columns = &key.descriptor()?.columns;
    let equality = Equality::of(key, cx)?;
    let regions = region_key::regions_of_deleted(key, keys, cx)?;
    let keys = &equality.all_folded(columns, keys)?;
    let index = best_index(key, table, columns, &equality);
    let has_one_span = |index: &IndexDescriptor| Shards::of(index).is_none() || index.keys.len() == columns.len();
    let mut found = match index {
        Some((index, leading)) if leading == columns.len() && has_one_span(index) && key.child.divided().is_none() => {
            let layout = IndexLayout::new(table, index)?;
            let mut wanted = Vec::with_capacity(keys.len());
            for (at, values) in keys.iter().enumerate() {
                let mut prefix = layout.prefix.clone();
                encode_prefix(&layout.keys[..leading], columns, values, &mut prefix)?;
                layout.set_bucket(&mut prefix)?;
                wanted.push((Key::from(prefix), at));
            }
            wanted.sort_unstable();
            by_prefix(&wanted, !layout.crosses_buckets(0), cx).await?
        }
        // Without an index all rows are read, whatever is asked for.
        _ => {
            by_rows(key, &equality, keys, if index.is_some() { FOREIGN_KEY_BATCH.get() } else { keys.len() }, regions.as_deref(), cx)
                .await?
        }
    };
    found.sort_unstable();
    Ok(found)
}

pub(super) fn scan_of(span: Span, limit_rows: u64) -> KvScan {
    let (direction, columns) = (Direction::Forward, Columns::Existence);
    KvScan { span, direction, columns, limit_rows, limit_bytes: 0, program: None, lock: None }
}

/// The numbers of those of `wanted` that entries begin with. They ascend. `is_contiguous`: only entries of this index lie between them.
async fn by_prefix(wanted: &[(Key, usize)], is_contiguous: bool, cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    let (Some((first, _)), Some((last, _))) = (wanted.first(), wanted.last()) else { return Ok(Vec::new()) };
    let (mut found, mut at, mut seen) = (Vec::new(), 0, 0);
    let mut rest = (wanted.len() > 1 && is_contiguous).then(|| Span { start: first.clone(), end: prefix_end(last) });
    let in_one_go = rest.is_some();
    let mut pages = SpanPages::all(rest.clone().map(|span| scan_of(span, CHILD_PAGE_ROWS.get())));
    while seen <= CHILD_ENTRIES_PER_KEY.get() * wanted.len()
        && let Some((_, page)) = pages.next(cx).await?
    {
        seen += page.rows.len();
        for (entry, _) in &page.rows {
            while wanted.get(at).is_some_and(|(prefix, _)| *prefix < *entry && !entry.starts_with(prefix)) {
                at += 1;
            }
            while let Some((_, number)) = wanted.get(at).filter(|(prefix, _)| entry.starts_with(prefix)) {
                found.push(*number);
                at += 1;
            }
        }
        rest = page.resume;
    }
    // Where the scan stopped short, the last key looked at may have more entries: it counts already.
    let left: &[(Key, usize)] = match (&rest, in_one_go) {
        (None, true) => &[],
        (Some(span), _) => &wanted[at.max(wanted.partition_point(|(prefix, _)| prefix_end(prefix) <= span.start))..],
        (None, false) => wanted,
    };
    for some in left.chunks(FOREIGN_KEY_BATCH.get()) {
        cx.cancel.go_on().await?;
        let pages = cx.scan_firsts(some.iter().map(|(prefix, _)| scan_of(Span::prefix(prefix.clone()), 1)).collect()).await?;
        found.extend(some.iter().zip(pages).filter(|(_, page)| !page.rows.is_empty()).map(|((_, number), _)| *number));
    }
    Ok(found)
}

/// The same by reading rows, for `at_once` keys at a time.
async fn by_rows(
    key: &ForeignKey,
    equality: &Equality,
    keys: &[Vec<Datum>],
    at_once: usize,
    regions: Option<&[i32]>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<usize>> {
    let table = table_of(&key.child)?;
    let columns = &key.descriptor()?.columns;
    let mut found = Vec::new();
    for (n, some) in keys.chunks(at_once.max(1)).enumerate() {
        let mut wanted: FxHashMap<&[Datum], usize> = some.iter().enumerate().map(|(at, values)| (&values[..], n * at_once + at)).collect();
        let plan = scan_plan(key, (columns, equality), some, None, regions)?;
        let Node::Scan(scan) = &plan.node else { continue };
        let mut operator = ScanOperator::new(scan);
        while !wanted.is_empty()
            && let Some(batch) = operator.next(&plan, cx).await?
        {
            for row in batch.rows() {
                found.extend(wanted.remove(&equality.folded(columns, values_of(table, columns, row))?[..]));
            }
        }
    }
    Ok(found)
}

/// Whole rows of the child whose foreign key is one of `keys` (in child types), locked if asked. Each row comes once, in the order of `keys`.
pub(crate) async fn rows(
    key: &ForeignKey,
    keys: &[Vec<Datum>],
    lock: Option<LockStrength>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Vec<Datum>>> {
    rows_by(key, &key.descriptor()?.columns, keys, lock, cx).await
}

/// The same for an action: locked, and with placeholders for their large values.
pub(super) async fn rows_with_placeholders(key: &ForeignKey, keys: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Vec<Vec<Datum>>> {
    let outer = std::mem::replace(&mut cx.state.written.large.unused, Unused::all(table_of(&key.child)?));
    let found = rows(key, keys, Some(LockStrength::Update), cx).await;
    cx.state.written.large.unused = outer;
    found
}

/// [`rows`] by some of the foreign key's columns.
pub(crate) async fn rows_by(
    key: &ForeignKey,
    columns: &[u32],
    keys: &[Vec<Datum>],
    lock: Option<LockStrength>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Vec<Datum>>> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let regions = region_key::regions_of_deleted(key, keys, cx)?;
    let mut scan = ChildScan::new(key, columns, keys, lock, regions.as_deref(), cx)?;
    let locked = cx.state.checks.locked_children.remove(&key.descriptor()?.oid);
    let locked = locked
        .filter(|rows| rows.iter().all(|(row, _)| cx.txn.status().own_write(row).is_none() && !cx.txn.status().may_have_spilled(row)));
    let locked = match (locked, lock) {
        (None, Some(strength)) if keys.len() > CHILD_FILTER_KEYS.get() && !scan.has_exact_index()? => {
            let unlocked = ChildScan::new(key, columns, keys, None, regions.as_deref(), cx)?;
            Box::pin(unlocked.lock_by_key(strength, cx)).await?
        }
        (locked, _) => locked,
    };
    if let (Some(rows), Node::Scan(of)) = (locked, &mut scan.plan.node) {
        (of.index, of.fetch_primary) = (table_of(&key.child)?.primary.id, false);
        scan.operator = Box::pin(ScanOperator::of_rows(of, rows, cx)).await?;
    }
    let (mut found, mut memory) = (Vec::new(), cx.memory.reservation());
    while let Some(rows) = scan.next(cx).await? {
        rows.iter().try_for_each(|(_, row)| memory.require(value::row_size(row), "A foreign key action"))?;
        found.extend(rows);
    }
    // PostgreSQL acts on the children of one parent after the other.
    found.sort_by_key(|(place, _)| *place);
    Ok(found.into_iter().map(|(_, row)| row).collect())
}

/// Reads the rows of the child that have one of some keys, page by page.
pub(super) struct ChildScan<'a> {
    key: &'a ForeignKey,
    columns: &'a [u32],
    equality: Equality,
    /// The position of each key.
    wanted: FxHashMap<Vec<Datum>, usize>,
    plan: Plan,
    operator: ScanOperator,
}

impl<'a> ChildScan<'a> {
    fn new(
        key: &'a ForeignKey,
        columns: &'a [u32],
        keys: &[Vec<Datum>],
        lock: Option<LockStrength>,
        regions: Option<&[i32]>,
        cx: &ExecContext<'_>,
    ) -> Result<Self> {
        let equality = Equality::of(key, cx)?;
        let keys = equality.all_folded(columns, keys)?;
        let plan = scan_plan(key, (columns, &equality), &keys, lock, regions)?;
        let Node::Scan(scan) = &plan.node else { return Err(SqlError::internal("not a scan")) };
        let (operator, wanted) = (ScanOperator::new(scan), keys.iter().cloned().zip(0..).collect());
        Ok(ChildScan { key, columns, equality, wanted, plan, operator })
    }

    /// Locks the rows in these regions `FOR UPDATE`.
    pub fn locking(key: &'a ForeignKey, keys: &[Vec<Datum>], regions: &[i32], cx: &ExecContext<'_>) -> Result<Self> {
        Self::new(key, &key.descriptor()?.columns, keys, Some(LockStrength::Update), Some(regions), cx)
    }

    /// Whether an index leads to just the rows with the keys.
    fn has_exact_index(&self) -> Result<bool> {
        let index = best_index(self.key, table_of(&self.key.child)?, self.columns, &self.equality);
        Ok(index.is_some_and(|(_, leading)| leading == self.columns.len()))
    }

    /// Locks the rows that this scan finds without locks, and no others. The parents are locked, so no row can join them.
    /// `None`: one of them has left its primary key, and only a locking scan is sure to find it.
    async fn lock_by_key(mut self, strength: LockStrength, cx: &mut ExecContext<'_>) -> Result<Option<Vec<(Key, Got)>>> {
        let table = table_of(&self.key.child)?;
        let (primary, columns) =
            (IndexLayout::new(table, &table.primary)?, table.primary.keys.iter().map(|k| k.column).collect::<Vec<_>>());
        let lock = Some(Locking { strength, wait: cx.lock_wait(LockWait::Block(None)) });
        let (mut locked, mut memory) = (Vec::new(), cx.memory.reservation());
        while let Some(rows) = self.next(cx).await? {
            rows.iter().try_for_each(|(_, row)| memory.require(value::row_size(row), "A foreign key action"))?;
            let keys = rows.iter().map(|(_, row)| primary.key_of_values(&values_of(table, &columns, row))).collect::<Result<Vec<_>>>()?;
            let got = cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock }).collect()).await?;
            if got.contains(&Got::Value(None)) {
                return Ok(None);
            }
            locked.extend(keys.into_iter().zip(got));
        }
        Ok(Some(locked))
    }

    /// The next rows, each with the position of its key. They may be none.
    pub async fn next(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<Vec<(usize, Vec<Datum>)>>> {
        let batch = self.operator.next(&self.plan, &mut cx.validating(validation(self.key, cx)?)).await?;
        let (Some(batch), table, mut rows) = (batch, table_of(&self.key.child)?, Vec::new()) else { return Ok(None) };
        for row in batch.rows() {
            let place = self.wanted.get(&self.equality.folded(self.columns, values_of(table, self.columns, row))?);
            rows.extend(place.map(|place| (*place, row.to_vec())));
        }
        Ok(Some(rows))
    }
}

/// The index that leads to the children with a few `keys`, and its spans. `None`: there is no such index.
pub(super) fn index_spans(key: &ForeignKey, keys: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Option<ChildSpans>> {
    if key.has_period() || keys.len() > DIRECT_ACTION_KEYS.get() || key.child.partitioned.is_some() {
        return Ok(None);
    }
    let (table, columns, equality) = (table_of(&key.child)?, &key.descriptor()?.columns, Equality::of(key, cx)?);
    let Some((_, leading)) = best_index(key, table, columns, &equality) else { return Ok(None) };
    let regions = region_key::regions_of_deleted(key, keys, cx)?;
    let plan = scan_plan(key, (columns, &equality), &equality.all_folded(columns, keys)?, None, regions.as_deref())?;
    let Node::Scan(scan) = &plan.node else { return Ok(None) };
    let (access, mut found) = (Access::new(scan)?, Vec::new());
    scan.ranges.iter().try_for_each(|range| stretches(&access.layout, range, &[], &mut cx.eval(), &mut found))?;
    Ok(Some(ChildSpans { access, spans: found.into_iter().map(Stretch::into_span).collect(), is_exact: leading == columns.len() }))
}

pub(super) struct ChildSpans {
    pub access: Access,
    pub spans: Vec<Span>,
    /// The spans have no other rows.
    pub is_exact: bool,
}

/// The index with the most leading columns among `columns`.
fn best_index<'t>(
    key: &ForeignKey,
    table: &'t TableDescriptor,
    columns: &[u32],
    equality: &Equality,
) -> Option<(&'t IndexDescriptor, usize)> {
    let partitions = key.descriptor().ok().and_then(|key| key.partition()).map(|only| lineage(&key.child, only)).unwrap_or_default();
    let has_all_rows = |index: &IndexDescriptor| match &index.only {
        Some(only) => only.predicate.is_none() && partitions.contains(&only.relation),
        None => index.predicate.is_none(),
    };
    table
        .ordered_indexes()
        // The keys of an exclusion constraint are stored in another order.
        .filter(|i| i.state == IndexState::Public && has_all_rows(i) && i.exclusion.is_none())
        .map(|i| (i, equality.leading_keys(i, columns)))
        .filter(|(_, leading)| *leading > 0)
        .max_by_key(|(_, leading)| *leading)
}

/// The ranges in each partition whose rows the foreign key constrains, or in each of `regions`.
fn constrained_ranges(key: &ForeignKey, regions: Option<&[i32]>, ranges: Vec<IndexRange>) -> Vec<IndexRange> {
    let Some(numbers) = regions.map(<[i32]>::to_vec).or_else(|| key.descriptor().ok()?.partition_numbers(&key.child)) else {
        return within_partitions(&key.child, ranges);
    };
    // Without partitions there are no rows, and NULL equals no number.
    let numbers = if numbers.is_empty() { vec![Datum::Null] } else { numbers.into_iter().map(Datum::Int4).collect() };
    let numbers: Vec<Expr> = numbers.into_iter().map(|value| Expr::Const { value, ty: DataType::INT4 }).collect();
    numbers.iter().flat_map(|number| ranges.iter().map(|range| range.within(number))).collect()
}

/// One of `keys` for each value of the index's first `leading` columns. A scan returns a row once for each of its ranges that contains it.
fn with_distinct_prefixes<'k>(
    table: &TableDescriptor,
    index: &IndexDescriptor,
    leading: usize,
    columns: &[u32],
    keys: &'k [Vec<Datum>],
) -> Result<Vec<&'k [Datum]>> {
    if let [only] = keys {
        return Ok(vec![only]);
    }
    let layout = IndexLayout::new(table, index)?;
    let parts = &layout.keys[layout.keys.len() - index.declared().len()..][..leading];
    let (mut seen, mut distinct) = (FxHashSet::default(), Vec::new());
    for values in keys {
        let mut prefix = Vec::new();
        encode_prefix(parts, columns, values, &mut prefix)?;
        if seen.insert(prefix) {
            distinct.push(values.as_slice());
        }
    }
    Ok(distinct)
}

/// Appends the first `parts` of an index key. `values` are those of `columns`.
fn encode_prefix(parts: &[KeyPart], columns: &[u32], values: &[Datum], out: &mut Vec<u8>) -> Result<()> {
    parts.iter().try_for_each(|part| part.encode(&values[columns.iter().position(|c| *c == part.column).unwrap_or(0)], out))
}

fn scan_plan(
    key: &ForeignKey,
    (columns, equality): (&[u32], &Equality),
    keys: &[Vec<Datum>],
    lock: Option<LockStrength>,
    regions: Option<&[i32]>,
) -> Result<Plan> {
    let table = table_of(&key.child)?;
    let all: Vec<u32> = table.columns.iter().map(|c| c.id).collect();
    let constant = |column: u32, values: &[Datum]| {
        let at = columns.iter().position(|c| *c == column).unwrap_or(0);
        let ty = table.column(column).map_or(DataType::UNKNOWN, |c| c.ty);
        let is_sort_key = matches!(values[at], Datum::Bytea(_)) && ty.base().is_string();
        Expr::Const { value: values[at].clone(), ty: if is_sort_key { DataType::BYTEA } else { ty } }
    };
    let (index, ranges) = match best_index(key, table, columns, equality) {
        Some((index, leading)) => {
            let bound = |values: &[Datum]| index.declared()[..leading].iter().map(|k| constant(k.column, values)).collect();
            let keys = with_distinct_prefixes(table, index, leading, columns, keys)?;
            let ranges = keys.into_iter().map(|values| IndexRange { equal: bound(values), ..IndexRange::default() }).collect();
            (index.id, constrained_ranges(key, regions, ranges))
        }
        None => (table.primary.id, constrained_ranges(key, regions, vec![IndexRange::default()])),
    };
    // Few keys: the leaseholder can do the comparing, and locks no other rows. More: here, against a set.
    let is_one = |values: &Vec<Datum>| {
        Expr::And(
            columns
                .iter()
                .filter_map(|id| Some((table.columns.iter().position(|c| c.id == *id)?, *id)))
                .map(|(ordinal, id)| Expr::IsDistinct {
                    left: Box::new(equality.folded_expr(id, Expr::Column { ordinal, ty: table.columns[ordinal].ty })),
                    right: Box::new(constant(id, values)),
                    negated: true,
                })
                .collect(),
        )
    };
    let filter = match keys {
        [one] => Some(is_one(one)),
        few if few.len() <= CHILD_FILTER_KEYS.get() => Some(Expr::Or(few.iter().map(is_one).collect())),
        _ => None,
    };
    let output = table.columns.iter().map(|c| OutputColumn { name: c.name.clone(), ty: c.ty, typmod: c.typmod, origin: None }).collect();
    Ok(Plan {
        node: Node::Scan(Box::new(Scan {
            table: key.child.clone(),
            index,
            ranges,
            reverse: false,
            columns: all,
            fetch_primary: index != table.primary.id,
            filter,
            limit: None,
            aggregate: None,
            lock: lock.map(|strength| RowLock { strength, wait: LockWait::Block(None) }),
            partitions: None,
            search: None,
            extent: Default::default(),
            derived: Derived::default(),
        })),
        columns: output,
        rows: 0.0,
        cost: 0.0,
        guarantees: None,
    })
}
