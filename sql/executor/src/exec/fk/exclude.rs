//! Exclusion constraints: no two rows may have keys for which all operators of the constraint are true (`EXCLUDE USING gist (room WITH =, during WITH
//! &&)`).
//!
//! The constraint's index is an ordinary one, in which the keys that must be equal come first ([`IndexDescriptor::stored_keys`]). Rows that can exclude
//! each other therefore form a *group*: one span of the index, ordered by the other keys. A group has a guard, a key of its own beside the index:
//!
//! ```text
//!   storage ‖ index id                  ‖ room ‖ during ‖ primary key → entry
//!   storage ‖ index id with the top bit ‖ room                        → guard
//! ```
//! Writers note each new row. The notes are worked off at the end of the statement, or at the end of the transaction if the constraint is deferred.
//!
//! **(EX1) Two transactions never both commit rows that exclude each other.** Before it reads a group, a transaction waits for all others that have
//! written a row there which excludes one of its own ([`claims`]). READ COMMITTED and REPEATABLE READ then read the group as it is after their commits.
//! SERIALIZABLE validates what it has read of the group at the commit, and so does REPEATABLE READ until all nodes check locks.
//!
//! **(EX2) Comparing neighbours is enough**, if the only other operator is `&&` between ranges. Let A and B overlap, let A come before B in the index, and
//! let C lie between them. C begins no later than B does, so C begins within A: A already overlaps its next neighbour. Rows that were there before do not
//! overlap, so one of two overlapping neighbours is new, and each new row is compared with both of its neighbours. The same holds for `<>`: if all
//! neighbours are equal, no two rows of the group differ. With other operators, or more of them, the whole group is read.
//!
//! A row that stands in the way may be about to be deleted or changed. So it is locked, which waits for the transaction that changes it, and then the
//! group is searched once more.

mod claims;

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds::EXCLUSION_PAGE_ROWS;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Get, Got, Isolation, LockStrength, LockWait, Locking, ReadOptions, Scan, Validation};

use super::{Timing, values_of};
use crate::catalog::descriptor::{ConstraintKind, Exclusion, IndexDescriptor, RelationDescriptor, TableDescriptor};
use crate::catalog::keys::index_prefix;
use crate::catalog::partition::{holder, index_name};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::describe::key_text;
use crate::exec::dml::index_calls::satisfies;
use crate::exec::eval::eval;
use crate::exec::scan::layout::{EntryReader, IndexLayout, index_of};
use crate::exec::scan::span_pages::SpanPages;
use crate::exec::value;
use crate::functions::operators_named;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::node::RowChecks;
use crate::types::{DataType, Datum};

/// An exclusion constraint.
#[derive(Clone, Debug)]
pub(crate) struct Excluding {
    /// Its table.
    pub(super) relation: Arc<RelationDescriptor>,
    /// Its index.
    pub(super) index: u32,
}

impl Excluding {
    pub(super) fn is(&self, other: &Excluding) -> bool {
        self.relation.id == other.relation.id && self.index == other.index
    }

    pub(super) fn timing(&self) -> Option<Timing> {
        let index = index_of(self.relation.table()?, self.index).ok()?;
        let (ConstraintKind::Unique(oid) | ConstraintKind::Primary(oid)) = index.constraint?;
        let deferrable = index.deferrable;
        Some(Timing { oid, deferrable: deferrable.is_some(), initially_deferred: deferrable.is_some_and(|d| d.initially_deferred) })
    }
}

/// The constraints of a table.
fn constraints(table: &TableDescriptor) -> impl Iterator<Item = (&IndexDescriptor, &Exclusion)> {
    table.indexes.iter().filter_map(|index| Some((index, index.exclusion.as_ref()?)))
}

/// What a new version of a row has to be looked at for, if it may be in another's way: its constraints, and of the row the columns that they need.
pub(super) fn notes(
    relation: &Arc<RelationDescriptor>,
    table: &TableDescriptor,
    old: Option<&[Datum]>,
    new: &[Datum],
) -> Vec<(Excluding, Vec<Datum>)> {
    let mut notes = Vec::new();
    for (index, _) in constraints(table) {
        let columns: Vec<u32> = index.keys.iter().map(|k| k.column).collect();
        let values = values_of(table, &columns, new);
        let null = values.iter().any(|v| matches!(v, Datum::Null));
        // Under a predicate a row may come to the others with its old key.
        let stays = index.predicate.is_none() && old.is_some_and(|old| value::identical_rows(&values_of(table, &columns, old), &values));
        if null || stays {
            continue;
        }
        let needed = |id: u32| columns.contains(&id) || table.primary.keys.iter().any(|k| k.column == id);
        let row = table.columns.iter().zip(new).map(|(c, value)| if needed(c.id) { value.clone() } else { Datum::Null });
        notes.push((Excluding { relation: relation.clone(), index: index.id }, row.collect()));
    }
    notes
}

/// A constraint, ready to be looked at.
struct Rule<'a> {
    relation: &'a RelationDescriptor,
    table: &'a TableDescriptor,
    index: &'a IndexDescriptor,
    exclusion: &'a Exclusion,
    layout: IndexLayout,
    /// Reads an entry: the columns of the key as declared, then those of the primary key.
    reader: EntryReader,
    /// Operators other than `=`, by place in the key.
    operators: Vec<(usize, FunctionRef)>,
    /// A row's neighbours tell whether it is in the way of any other (EX2).
    neighbours: bool,
}

/// Two rows that exclude each other.
struct Met {
    /// Keys of the later one and of the one that was there.
    new: Vec<Datum>,
    there: Vec<Datum>,
    /// Primary key of the row that was found.
    row: Key,
}

impl<'a> Rule<'a> {
    fn new(excluding: &'a Excluding) -> Result<Self> {
        let table = table_of(&excluding.relation)?;
        let index = index_of(table, excluding.index)?;
        let exclusion = index.exclusion.as_ref().ok_or_else(|| SqlError::internal("the index excludes nothing"))?;
        let layout = IndexLayout::new(table, index)?;
        let columns: Vec<u32> = index.keys.iter().chain(&table.primary.keys).map(|k| k.column).collect();
        let reader = layout.reader(table, &columns)?;
        let mut operators = Vec::new();
        for (place, (symbol, oid)) in exclusion.operators.iter().enumerate().filter(|(place, _)| !exclusion.is_equal(*place)) {
            let operator = operators_named(symbol).iter().find(|o| o.oid == *oid);
            let operator = operator.ok_or_else(|| SqlError::internal("an operator of a constraint is gone"))?;
            operators.push((place, FunctionRef(operator.function)));
        }
        let ty = |place: usize| table.column(index.keys[place].column).map_or(DataType::TEXT, |c| c.ty.stored());
        let neighbours = match &operators[..] {
            [] => true,
            [(place, _)] => match exclusion.operators[*place].0.as_str() {
                "&&" => ty(*place).is_range(),
                symbol => symbol == "<>",
            },
            _ => false,
        };
        Ok(Rule { relation: &excluding.relation, table, index, exclusion, layout, reader, operators, neighbours })
    }

    /// The values of the key as it was declared.
    fn key_of(&self, row: &[Datum]) -> Vec<Datum> {
        let columns: Vec<u32> = self.index.keys.iter().map(|k| k.column).collect();
        values_of(self.table, &columns, row)
    }

    /// What the entries of a group begin with; with the number of the guards' index, its guard.
    fn group(&self, index: u32, key: &[Datum]) -> Result<Vec<u8>> {
        let mut group = index_prefix(self.table.storage_id, index);
        let equal = self.index.keys.iter().zip(key).enumerate().filter(|(place, _)| self.exclusion.is_equal(*place));
        for (_, (part, datum)) in equal {
            let ty = self.table.column(part.column).map_or(DataType::TEXT, |c| c.ty.stored());
            value::encode_key(datum, ty, part.descending, part.nulls_first, &mut group)?;
        }
        Ok(group)
    }

    /// Whether two keys of one group exclude each other.
    fn excludes(&self, a: &[Datum], b: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
        for (place, function) in &self.operators {
            let ty = self.table.column(self.index.keys[*place].column).map_or(DataType::TEXT, |c| c.ty.stored());
            let args = [a, b].map(|key| Expr::Const { value: key[*place].clone(), ty });
            let call = Expr::Call { function: *function, args: args.to_vec(), ty: DataType::BOOL };
            if !matches!(eval(&call, &[], &mut cx.eval())?, Datum::Bool(true)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The entries that rows have to be compared with: each with the number of the row. `rows`: numbers, keys, and where their own entries are.
    async fn others(&self, rows: &[(usize, Vec<Datum>, &Key)], cx: &mut ExecContext<'_>) -> Result<Vec<(usize, Key, Bytes)>> {
        let scan = |span: Span, direction: Direction, limit_rows: u64| Scan {
            span,
            direction,
            columns: self.reader.dependency(),
            limit_rows,
            limit_bytes: 0,
            program: None,
            lock: None,
        };
        let mut spans = Vec::with_capacity(2 * rows.len());
        for (number, key, entry) in rows {
            let group = Span::prefix(self.group(self.index.id, key)?);
            spans.push((*number, Span { start: group.start.clone(), end: (*entry).clone() }, Direction::Reverse));
            spans.push((*number, Span { start: Span::point((*entry).clone()).end, end: group.end }, Direction::Forward));
        }
        spans.retain(|(_, span, _)| !span.is_empty());
        let mut found = Vec::new();
        if self.neighbours {
            let numbers: Vec<usize> = spans.iter().map(|(number, ..)| *number).collect();
            let pages = cx.scan_firsts(spans.into_iter().map(|(_, span, direction)| scan(span, direction, 1)).collect()).await?;
            let entries = numbers.into_iter().zip(pages).flat_map(|(number, page)| page.rows.into_iter().map(move |row| (number, row)));
            found.extend(entries.map(|(number, (key, value))| (number, key, value)));
            return Ok(found);
        }
        let mut memory = cx.memory.reservation();
        for (number, span, _) in spans {
            let mut pages = SpanPages::all([scan(span, Direction::Forward, EXCLUSION_PAGE_ROWS.get())]);
            while let Some((_, page)) = pages.next(cx).await? {
                memory.require(page.rows.iter().map(|(key, value)| key.len() + value.len()).sum(), "An exclusion constraint")?;
                found.extend(page.rows.into_iter().map(|(key, value)| (number, key, value)));
            }
        }
        Ok(found)
    }

    /// The first new row that another one excludes, as of now. `keys`: the entries of the rows. `present`: the numbers of those that count.
    async fn first_met(&self, rows: &[Vec<Datum>], keys: &[Key], present: &[usize], cx: &mut ExecContext<'_>) -> Result<Option<Met>> {
        let there: Vec<(usize, Vec<Datum>, &Key)> =
            present.iter().map(|number| (*number, self.key_of(&rows[*number]), &keys[*number])).collect();
        cx.txn.begin_statement();
        let at = cx.txn.snapshot().present();
        let may_be_outdated = cx.pace.isolation == Isolation::RepeatableRead && at.is_none();
        let validation = if may_be_outdated { Validation::Always } else { Validation::ByIsolation };
        let others = self.others(&there, &mut cx.with_reads(ReadOptions { validation, at, ..cx.reads.clone() })).await?;
        let primary = IndexLayout::new(self.table, &self.table.primary)?;
        let mut first: Option<(usize, Met)> = None;
        for (number, key, value) in others {
            let own = self.key_of(&rows[number]);
            let mut other = Vec::with_capacity(self.reader.width);
            self.reader.read(&key, &value, &mut other)?;
            let row = other.split_off(self.index.keys.len());
            if !self.excludes(&own, &other, cx)? {
                continue;
            }
            // If both rows are new, the later one is reported.
            let later = keys.iter().position(|k| *k == key).filter(|later| *later > number);
            let (new, there) = if later.is_some() { (other, own) } else { (own, other) };
            let number = later.unwrap_or(number);
            if first.as_ref().is_none_or(|(before, _)| number < *before) {
                first = Some((number, Met { new, there, row: primary.key_of_values(&row)? }));
            }
        }
        Ok(first.map(|(_, met)| met))
    }

    /// The same, after waiting for the transactions that are writing a row in the way, or changing it.
    async fn met(&self, rows: &[Vec<Datum>], written: bool, cx: &mut ExecContext<'_>) -> Result<Option<Met>> {
        // The entries that the statement has written are to be seen.
        cx.txn.begin_statement();
        let keys = rows.iter().map(|row| self.layout.key(row)).collect::<Result<Vec<Key>>>()?;
        let present = present(&keys, written, cx).await?;
        let claims = self.claim(&present.iter().map(|number| &rows[*number][..]).collect::<Vec<_>>(), cx).await?;
        let Some(met) = self.first_met(rows, &keys, &present, cx).await? else { return Ok(None) };
        let lock = Some(Locking { strength: LockStrength::Share, wait: cx.lock_wait(LockWait::Block(None)) });
        cx.get(vec![Get { key: met.row, columns: Columns::Existence, lock }]).await?;
        let met = self.first_met(rows, &keys, &present, cx).await?;
        if met.is_some() {
            cx.txn.row_locks().unlock(&claims).await;
        }
        Ok(met)
    }

    /// `23P01` about a row with this key, in the name of its partition.
    fn error(&self, message: &str, conflicts_with: &str, keys: [&[Datum]; 2], cx: &ExecContext<'_>) -> SqlError {
        let holder = holder(&cx.catalog, self.relation, keys[0].first());
        let [first, second] = keys.map(|key| key_text(holder.id, self.table, self.index, key));
        let name = index_name(holder, self.index);
        SqlError::new(SqlState::EXCLUSION_VIOLATION, format!("{message} \"{name}\""))
            .detail(format!("Key conflicts with {conflicts_with}."))
            .row_detail(first.join(second, |first, second| format!("Key {first} conflicts with {conflicts_with} {second}.")))
            .of_relation(&cx.catalog, holder)
            .constraint(name)
    }
}

/// The numbers of the new entries that count. `written`: they are in the index, unless the transaction has changed or removed their rows since.
async fn present(keys: &[Key], written: bool, cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    if !written {
        return Ok((0..keys.len()).collect());
    }
    let got = cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock: None }).collect()).await?;
    Ok(got.iter().enumerate().filter(|(_, got)| matches!(got, Got::Value(Some(_)))).map(|(number, _)| number).collect())
}

/// Looks whether new rows exclude others.
pub(super) async fn check(excluding: &Excluding, rows: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<()> {
    let rule = Rule::new(excluding)?;
    let Some(met) = rule.met(rows, true, cx).await? else { return Ok(()) };
    Err(rule.error("conflicting key value violates exclusion constraint", "existing key", [&met.new, &met.there], cx))
}

/// Whether a row that is not written yet would exclude another, by one of the constraints of these indexes, or of any: `ON CONFLICT DO NOTHING`.
pub(crate) async fn is_excluded(
    relation: &Arc<RelationDescriptor>,
    arbiters: &[u32],
    row: &[Datum],
    checks: &RowChecks,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    for (excluding, row_of_key) in notes(relation, table_of(relation)?, None, row) {
        let predicate = checks.predicates.iter().find(|(id, _)| *id == excluding.index).map(|(_, predicate)| predicate);
        let asked = arbiters.is_empty() || arbiters.contains(&excluding.index);
        let applies = match predicate {
            Some(predicate) if asked => satisfies(None, predicate, row, cx).await?,
            _ => asked,
        };
        if !applies {
            continue;
        }
        // The check reads the present. The rest of the statement goes on with its own snapshot.
        let view = cx.txn.view();
        let met = Rule::new(&excluding)?.met(&[row_of_key], false, cx).await?;
        cx.txn.snapshot().restore(view);
        if met.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a table has constraints of this kind.
pub(crate) fn excludes(table: &TableDescriptor) -> bool {
    constraints(table).next().is_some()
}

/// Looks whether rows exclude each other that were there before the constraint. Reads its index, in the caller's transaction.
pub async fn validate(relation: &Arc<RelationDescriptor>, index: u32, cx: &mut ExecContext<'_>) -> Result<()> {
    let excluding = Excluding { relation: relation.clone(), index };
    let rule = Rule::new(&excluding)?;
    let (span, columns, direction) = (Span::prefix(rule.layout.prefix.clone()), rule.reader.dependency(), Direction::Forward);
    let limit_rows = EXCLUSION_PAGE_ROWS.get();
    let mut pages = SpanPages::all([Scan { span, direction, columns, limit_rows, limit_bytes: 0, program: None, lock: None }]);
    let (mut group, mut members): (Vec<u8>, Vec<Vec<Datum>>) = Default::default();
    while let Some((_, page)) = pages.next(cx).await? {
        for (key, value) in &page.rows {
            let mut own = Vec::with_capacity(rule.reader.width);
            rule.reader.read(key, value, &mut own)?;
            own.truncate(rule.index.keys.len());
            if own.iter().any(Datum::is_null) {
                continue;
            }
            let of = rule.group(index, &own)?;
            if of != group {
                (group, members) = (of, Vec::new());
            }
            for other in &members {
                if rule.excludes(other, &own, cx)? {
                    return Err(rule.error("could not create exclusion constraint", "key", [other, &own], cx));
                }
            }
            if rule.neighbours {
                members.clear();
            }
            members.push(own);
        }
    }
    Ok(())
}
