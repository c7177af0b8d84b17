//! Parents that must exist: the keys that new rows refer to, each of them once.
//!
//! A key is looked for by a locking read (`KEY SHARE`) of the parent's unique key, many in one request and in their order, so that neighbours are found together. A
//! load that refers to more keys than are worth remembering looks for them while it runs: what is found is forgotten, and what is not may still come.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds::PARENT_KEYS_IN_MEMORY;
use meridian_txn::api::{Isolation, LockStrength, LockWait, Locking, Validation};
use rustc_hash::FxHashSet;

use super::check_log::BYTES_IN_MEMORY;
use super::in_turn::Turns;
use super::parent_locks::{ParentLocks, try_lock};
use super::parent_regions::{Candidates, locate, release_absent};
use super::{
    Check, FOREIGN_KEY_BATCH, ForeignKey, changed_references, children, global_parents, needs_parent, not_present, number_of_child,
    region_moves, regional, values_of,
};
use crate::catalog::descriptor::{Oid, PARTITION_NUMBER, RelationDescriptor};
use crate::catalog::locality::TableLocality;
use crate::catalog::partition::referenced_index;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::effects::Change;
use crate::exec::eval::eval;
use crate::exec::scan::layout::{IndexLayout, KeyPart};
use crate::exec::value::{self, KeyMap};
use crate::plan::node::RowChecks;
use crate::types::{DataType, Datum};

/// Keys whose parents must exist.
#[derive(Debug, Default)]
pub(crate) struct Parents(Vec<Wanted>);

/// Those of one foreign key, in the order in which they came.
#[derive(Debug)]
struct Wanted {
    key: ForeignKey,
    keys: KeyMap,
    turns: Turns,
}

impl Parents {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether one foreign key has so many keys, or such wide ones, that they should spill.
    pub(super) fn is_large(&self, count: usize) -> bool {
        let bytes = |keys: &KeyMap| keys.len().checked_sub(1).map_or(0, |last| value::row_size(keys.key(last)).saturating_mul(keys.len()));
        self.0.iter().any(|of| of.keys.len() >= count || bytes(&of.keys) >= BYTES_IN_MEMORY)
    }

    /// Adds the key of a row, none of whose values is NULL.
    pub fn add(&mut self, child: &Arc<RelationDescriptor>, index: usize, values: &[Datum]) {
        let place = self.0.iter().position(|of| of.key.index == index && of.key.child.id == child.id);
        let place = place.unwrap_or_else(|| {
            let key = ForeignKey { child: child.clone(), index };
            self.0.push(Wanted { key, keys: KeyMap::new(values.len()), turns: Turns::default() });
            self.0.len() - 1
        });
        self.0[place].keys.insert(value::hash_row(values, 0), values);
    }

    /// The keys that have no turn yet follow this trigger event.
    pub(super) fn assign_turns(&mut self, event: i64) {
        self.0.iter_mut().for_each(|of| of.turns.assign(event, of.keys.len()));
    }

    /// Each key as a check, with the event that it follows.
    pub(super) fn with_turns(self) -> Vec<(i64, Check)> {
        let check = |of: &Wanted, n: usize| (of.turns.of(n), Check::ParentExists { key: of.key.clone(), values: of.keys.key(n).to_vec() });
        self.0.iter().flat_map(|of| (0..of.keys.len()).map(move |n| check(of, n))).collect()
    }

    /// Takes out those of foreign keys that are put off: with their values.
    pub fn put_off(&mut self, cx: &ExecContext<'_>) -> Vec<(ForeignKey, Vec<Datum>)> {
        let put_off = self.0.extract_if(.., |of| cx.deferred.puts_off(of.key.timing()));
        put_off.flat_map(|of| (0..of.keys.len()).map(move |n| (of.key.clone(), of.keys.key(n).to_vec())).collect::<Vec<_>>()).collect()
    }

    /// Looks for all of them: `23503` for the first that is not there. `deferred`: rows may have gone since, and then nobody refers to it.
    pub async fn check(mut self, deferred: bool, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.0.len() > 1 && regional::has_regions(cx) {
            Box::pin(self.lock_together(cx)).await?;
        }
        for Wanted { key, keys, .. } in self.0 {
            let missing = missing_among(&key, &keys, cx).await?;
            for n in missing {
                let values = keys.key(n).to_vec();
                if deferred && children::rows(&key, std::slice::from_ref(&values), None, cx).await?.is_empty() {
                    continue;
                }
                let number = number_of_child(&key, &values, cx).await?;
                return Err(not_present(&key, &values, number.as_ref(), cx)?);
            }
        }
        Ok(())
    }

    /// Locks the free parents of all foreign keys together, in one trip between regions at most, and forgets those that it finds.
    async fn lock_together(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let mut parents = Vec::new();
        for (at, Wanted { key, keys, .. }) in self.0.iter().enumerate() {
            if keys.len() <= FOREIGN_KEY_BATCH.get() && !key.has_period() && !key.gives_region() {
                parents.extend(Some((at, ParentKey::new(key, cx)?)).filter(|(_, of)| of.global.is_none() && of.partitions.is_none()));
            }
        }
        let (mut rounds, mut found) = ([Vec::new(), Vec::new()], FxHashSet::default());
        for (at, parent) in &parents {
            for n in 0..self.0[*at].keys.len() {
                for (region, key) in parent.candidates(self.0[*at].keys.key(n), cx)? {
                    let is_near = parent.places.as_ref().is_some_and(|[home, _]| home.contains(&region)) || cx.txn.status().holds_row(&key);
                    rounds[usize::from(!is_near)].push(((*at, n), (&parent.locks, key)));
                }
            }
        }
        let (mut new_locks, mut first_busy) = (Vec::new(), usize::MAX);
        for round in rounds {
            let (places, keys): (Vec<_>, Vec<_>) = round.into_iter().filter(|(place, _)| !found.contains(place)).unzip();
            let count = places.iter().collect::<FxHashSet<_>>().len();
            let answers = try_lock(&keys, count, |asked, key| new_locks.push((places[asked].0, key.clone())), cx).await?;
            found.extend(places.iter().zip(&answers).filter(|(_, exists)| **exists == Some(true)).map(|(place, _)| *place));
            // The check of a busy parent will wait for it, and must not hold its other keys then.
            let busy: FxHashSet<_> = places.iter().zip(&answers).filter(|(_, exists)| exists.is_none()).map(|(place, _)| place).collect();
            first_busy = busy.iter().map(|(at, _)| *at).fold(first_busy, usize::min);
            let absent =
                places.iter().zip(keys).zip(&answers).filter(|((place, _), exists)| busy.contains(place) && **exists == Some(false));
            release_absent(absent.map(|((_, (_, key)), _)| key).collect(), cx).await;
        }
        // As in PostgreSQL, the statement holds no parent of a later foreign key while it waits. An earlier key may have the same parent.
        new_locks.retain(|(at, key)| *at > first_busy && cx.txn.status().lock_strength(key).is_some());
        if !new_locks.is_empty() {
            cx.txn.row_locks().unlock(&new_locks.into_iter().map(|(_, key)| key).collect::<Vec<_>>()).await;
            return Ok(());
        }
        for (at, _) in &parents {
            let Wanted { key, keys, .. } = &mut self.0[*at];
            *keys = subset(key, keys, (0..keys.len()).filter(|n| !found.contains(&(*at, *n))))?;
        }
        self.0.retain(|wanted| !wanted.keys.is_empty());
        Ok(())
    }
}

/// Those of the `keys` of a foreign key that have these numbers.
fn subset(key: &ForeignKey, keys: &KeyMap, numbers: impl IntoIterator<Item = usize>) -> Result<KeyMap> {
    let mut subset = KeyMap::new(key.descriptor()?.columns.len());
    for n in numbers {
        subset.insert(value::hash_row(keys.key(n), 0), keys.key(n));
    }
    Ok(subset)
}

/// Looks for the parents of what a load has written so far, if they are many. Unless it `copies`, its source must not see that: what would need plain reads waits for the end.
pub(crate) async fn check_parents_early(copies: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    for place in 0..cx.state.checks.parents.0.len() {
        let Wanted { key, keys, .. } = &cx.state.checks.parents.0[place];
        // A table that refers to itself may still get the parents.
        let own = key.descriptor()?.referenced_table == key.child.id;
        if keys.len() < PARENT_KEYS_IN_MEMORY.get() || own || key.has_period() || key.gives_region() || cx.deferred.puts_off(key.timing()) {
            continue;
        }
        let parent = ParentKey::new(key, cx)?;
        if !copies && !parent.locks.is_locking() {
            continue;
        }
        let key = key.clone();
        let keys = std::mem::take(&mut cx.state.checks.parents.0[place].keys);
        // The locks at the gateway come with plain reads.
        let missing = ParentKey { global: None, ..parent }.missing(keys.len(), |n| keys.key(n), cx).await?;
        cx.state.checks.parents.0[place].keys = subset(&key, &keys, missing)?;
        cx.state.checks.parents.0[place].turns = Turns::default();
    }
    Ok(())
}

/// The same between two batches of a statement that is no load, and for its keys in other regions.
pub(crate) async fn check_many_early(cx: &mut ExecContext<'_>) -> Result<()> {
    let are_many = cx.state.checks.parents.0.iter().any(|wanted| wanted.keys.len() >= PARENT_KEYS_IN_MEMORY.get());
    let are_many = are_many || regional::has_many_checks(PARENT_KEYS_IN_MEMORY.get(), cx);
    if are_many {
        Box::pin(check_parents_early(false, cx)).await?;
        Box::pin(regional::check_early(cx)).await?;
    }
    Ok(())
}

/// The rows in other regions that the checks of `changes` will lock at the end of the statement, as far as one request can lock them.
pub(crate) fn distant_parents(relation: &Arc<RelationDescriptor>, changes: &[Change<'_>], cx: &mut ExecContext<'_>) -> Result<Vec<Bytes>> {
    let (table, mut parents, mut rows) = (table_of(relation)?, Parents::default(), Vec::new());
    // The lock of a parent that was deleted after the snapshot fails there, and a duplicate must be reported before that.
    if cx.pace.isolation == Isolation::RepeatableRead {
        return Ok(rows);
    }
    for (old, new) in changes.iter().filter_map(|change| Some((change.old, change.new.as_deref()?))) {
        for index in changed_references(relation, table, old, new) {
            let key = &table.foreign_keys[index];
            let values = values_of(table, &key.columns, new);
            // The statement itself may add the parent of a row of the same table.
            if key.referenced_table != relation.id && !values.iter().any(Datum::is_null) && needs_parent(key, relation, new, cx) {
                parents.add(relation, index, &values);
            }
        }
    }
    parents.0.retain(|Wanted { key, .. }| !key.has_period() && !key.gives_region() && !cx.deferred.puts_off(key.timing()));
    for Wanted { key, keys, .. } in parents.0 {
        // The check reports any error, in its turn.
        let Some(parent) = ParentKey::new(&key, cx).ok().filter(ParentKey::is_one_row) else { continue };
        rows.extend((0..keys.len()).flat_map(|n| parent.candidates(keys.key(n), cx).unwrap_or_default()).map(|(_, row)| row));
    }
    rows.retain(|row| cx.txn.topology().is_in_other_region(row) && !cx.txn.status().holds_row(row));
    Ok(rows)
}

/// Numbers of the keys without a parent, ascending. The parents found stay locked.
async fn missing_among(key: &ForeignKey, keys: &KeyMap, cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    if key.has_period() {
        let values: Vec<Vec<Datum>> = (0..keys.len()).map(|n| keys.key(n).to_vec()).collect();
        return Box::pin(super::temporal::uncovered(key, &values, cx)).await;
    }
    if key.gives_region() {
        return missing_parents(key, &(0..keys.len()).map(|n| keys.key(n).to_vec()).collect::<Vec<_>>(), cx).await;
    }
    ParentKey::new(key, cx)?.missing(keys.len(), |n| keys.key(n), cx).await
}

/// Positions of those of `values` (in child columns' order and types) without a parent. The parents found stay locked.
pub(crate) async fn missing_parents(key: &ForeignKey, values: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    if key.gives_region() {
        return region_moves::move_to_parents(key, values, None, cx).await;
    }
    ParentKey::new(key, cx)?.missing(values.len(), |n| &values[n], cx).await
}

/// The numbers of the keys that do not exist, ascending.
async fn absent(mut wanted: Vec<(Bytes, usize)>, locks: &ParentLocks, cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    if !locks.is_locking() {
        // A plain read sees what earlier statements have written.
        cx.txn.begin_statement();
    }
    wanted.sort_unstable();
    let mut missing = Vec::new();
    for some in wanted.chunks(FOREIGN_KEY_BATCH.get()) {
        cx.cancel.go_on().await?;
        let found = locks.found(&some.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), cx).await?;
        missing.extend(some.iter().zip(found).filter(|(_, exists)| !exists).map(|((_, number), _)| *number));
    }
    missing.sort_unstable();
    Ok(missing)
}

/// The unique key of the parent that a foreign key refers to.
pub(super) struct ParentKey {
    layout: IndexLayout,
    /// For each part of it the place among the child's values, and their type; `None`: the number of a partition.
    parts: Vec<Option<(usize, DataType)>>,
    /// For a partitioned parent: what computes that number, and the width of its rows. A unique key has all columns that decide about the number.
    number: Option<(Arc<RowChecks>, usize)>,
    /// For a parent whose rows name their region, unless the region follows from the key: where the row may be.
    places: Option<[Vec<i32>; 2]>,
    /// For a key that refers to one partition: the numbers of its rows.
    partitions: Option<Vec<i32>>,
    /// A parent that is found stays as long as the transaction lasts. One of a table that every region reads at home gets no row lock where the commit holds to plain reads:
    /// that would be a trip.
    locks: ParentLocks,
    /// The parent's table, if it is `GLOBAL`.
    global: Option<Oid>,
}

impl ParentKey {
    pub fn new(key: &ForeignKey, cx: &ExecContext<'_>) -> Result<Self> {
        let (descriptor, child) = (key.descriptor()?, table_of(&key.child)?);
        let parent = cx.relation(descriptor.referenced_table)?;
        let table = table_of(&parent)?;
        let index = referenced_index(&key.child, descriptor, &parent).ok_or_else(|| {
            let message = format!("there is no unique constraint matching foreign key \"{}\"", descriptor.name);
            SqlError::new(SqlState::INVALID_FOREIGN_KEY, message)
        })?;
        let layout = IndexLayout::new(table, index)?;
        let part = |part: &KeyPart| {
            (part.column != PARTITION_NUMBER).then(|| {
                let place = descriptor.referenced_columns.iter().position(|c| *c == part.column).unwrap_or(0);
                (place, child.column(descriptor.columns[place]).map_or(part.ty, |c| c.ty))
            })
        };
        let parts = layout.keys.iter().map(part).collect();
        let places = regional::places(&parent, index, cx)?;
        let partitions = key.child.referenced_numbers(descriptor, &parent);
        let number = match parent.divided() {
            Some(_) if places.is_none() && partitions.is_none() => Some((cx.expressions.row_checks(&parent)?, table.columns.len())),
            _ => None,
        };
        let global = (parent.locality == Some(TableLocality::Global)).then_some(parent.id);
        let at_home = global.is_some() && cx.txn.is_strict();
        let lock = (!at_home).then(|| Locking { strength: LockStrength::KeyShare, wait: cx.lock_wait(LockWait::Block(None)) });
        let locks = ParentLocks::new(table, &layout, lock)?;
        Ok(ParentKey { layout, parts, number, places, partitions, locks, global })
    }

    /// Whether the check locks one primary key for each parent, at its leaseholder.
    fn is_one_row(&self) -> bool {
        self.layout.primary && self.places.is_none() && self.partitions.is_none() && self.global.is_none()
    }

    /// The keys that the parent of a child with these values may have. The number of the region is 0 if its table has none.
    pub fn candidates(&self, values: &[Datum], cx: &mut ExecContext<'_>) -> Result<Candidates> {
        let mut parts = self.parts(values, cx)?;
        let Some(places) = &self.places else {
            let number = if let (Some(_), Datum::Int4(number)) = (&self.number, &parts[0]) { *number } else { 0 };
            return Ok(vec![(number, self.layout.key_of_values(&parts)?)]);
        };
        let in_region = |number: &i32| {
            parts[0] = Datum::Int4(*number);
            Ok((*number, self.layout.key_of_values(&parts)?))
        };
        places.iter().flatten().map(in_region).collect()
    }

    /// Locks the parents of `count` child keys, and returns the region of each that exists.
    pub async fn locate<'k>(&self, count: usize, key: impl Fn(usize) -> &'k [Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Option<i32>>> {
        let parents = (0..count).map(|n| self.candidates(key(n), cx)).collect::<Result<Vec<_>>>()?;
        let home = self.places.as_ref().and_then(|[home, _]| home.first().copied());
        Box::pin(locate(&parents, home, &self.locks, cx)).await
    }

    /// The numbers of those of `count` child keys that have no parent, ascending.
    async fn missing<'k>(&self, count: usize, key: impl Fn(usize) -> &'k [Datum], cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
        if self.places.is_some() {
            let regions = self.locate(count, key, cx).await?;
            return Ok((0..count).filter(|n| regions[*n].is_none()).collect());
        }
        if self.partitions.is_some() {
            let wanted = (0..count).map(|n| self.parts(key(n), cx)).collect::<Result<Vec<_>>>()?;
            return self.missing_in_partitions(wanted, cx).await;
        }
        let mut wanted = Vec::with_capacity(count);
        for n in 0..count {
            if n.is_multiple_of(FOREIGN_KEY_BATCH.get()) {
                cx.cancel.go_on().await?;
            }
            wanted.push((self.layout.key_of_values(&self.parts(key(n), cx)?)?, n));
        }
        if let Some(table) = self.global.filter(|_| global_parents::can_lock(count, cx)) {
            let keys: Vec<Bytes> = wanted.iter().map(|(key, _)| key.clone()).collect();
            if let Some(found) = Box::pin(global_parents::found(table, &keys, &self.locks, cx)).await? {
                return Ok((0..count).filter(|n| !found[*n]).collect());
            }
            let lock = Locking { strength: LockStrength::KeyShare, wait: cx.lock_wait(LockWait::Block(None)) };
            let locks = ParentLocks::new(table_of(&*cx.relation(table)?)?, &self.layout, Some(lock))?;
            return absent(wanted, &locks, cx).await;
        }
        let is_validated = self.global.is_some() && self.locks.is_locking();
        if !is_validated {
            return absent(wanted, &self.locks, cx).await;
        }
        // The remover of a `GLOBAL` parent validates its search for children, so the commit need not check these locks.
        absent(wanted, &self.locks, &mut cx.validating(Validation::Always)).await
    }

    /// Positions of the keys that none of the partitions has. The columns of the key need not decide the number, so each is asked in turn.
    async fn missing_in_partitions(&self, mut keys: Vec<Vec<Datum>>, cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
        let mut left: Vec<usize> = (0..keys.len()).collect();
        for number in self.partitions.iter().flatten() {
            let mut wanted = Vec::with_capacity(left.len());
            for at in left {
                keys[at][0] = Datum::Int4(*number);
                wanted.push((self.layout.key_of_values(&keys[at])?, at));
            }
            left = absent(wanted, &self.locks, cx).await?;
        }
        Ok(left)
    }

    /// The values of the key of the parent's entry. Where the place is not known, NULL stands for it.
    fn parts(&self, values: &[Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
        let (mut parts, mut fits) = (Vec::with_capacity(self.parts.len()), true);
        for (part, from) in self.layout.keys.iter().zip(&self.parts) {
            parts.push(match from {
                None => Datum::Null,
                Some((place, ty)) if *ty == part.ty => values[*place].clone(),
                Some((place, ty)) => match value::cast(values[*place].clone(), *ty, part.ty, -1, false, &mut cx.eval().functions) {
                    // Keys have all integers in one form, so a value that the parent's column cannot hold gives a key that no partition has.
                    Err(error) if error.code == SqlState::NUMERIC_VALUE_OUT_OF_RANGE => {
                        fits = false;
                        values[*place].clone()
                    }
                    cast => cast?,
                },
            });
        }
        if let Some((checks, width)) = self.number.as_ref().filter(|_| fits)
            && let Some((_, number)) = checks.generated.first()
        {
            let mut row = vec![Datum::Null; *width];
            self.layout.keys.iter().zip(&parts).for_each(|(part, value)| row[part.ordinal] = value.clone());
            parts[0] = eval(number, &row, &mut cx.eval())?;
        }
        Ok(parts)
    }
}
