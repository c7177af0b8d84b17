//! Parents that must exist: the keys that new rows refer to, each of them once.
//!
//! A key is looked for by a locking read (`KEY SHARE`) of the parent's unique key, many in one request and in their order, so that neighbours are found together. A
//! load that refers to more keys than are worth remembering looks for them while it runs: what is found is forgotten, and what is not may still come.

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds::PARENT_KEYS_IN_MEMORY;
use meridian_txn::api::{LockStrength, LockWait, Locking};

use super::in_turn::Turns;
use super::parent_locks::ParentLocks;
use super::{Check, FOREIGN_KEY_BATCH, ForeignKey, children, not_present, number_of_child, regional};
use crate::catalog::descriptor::{PARTITION_NUMBER, RelationDescriptor};
use crate::catalog::locality::TableLocality;
use crate::catalog::partition::referenced_index;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval;
use crate::exec::scan::layout::{IndexLayout, KeyPart};
use crate::exec::value::{self, KeyMap};
use crate::plan::node::RowChecks;
use crate::types::{DataType, Datum};

/// Keys whose parents must exist.
#[derive(Debug, Default)]
pub struct Parents(Vec<Wanted>);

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
    pub async fn check(self, deferred: bool, cx: &mut ExecContext<'_>) -> Result<()> {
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
}

/// Looks for the parents of what a load has written so far, if they are many. Unless it `copies`, its source must not see that: what would need plain reads waits for the end.
pub async fn check_early(copies: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    for place in 0..cx.state.checks.parents.0.len() {
        let Wanted { key, keys, .. } = &cx.state.checks.parents.0[place];
        // A table that refers to itself may still get the parents.
        let own = key.descriptor()?.referenced_table == key.child.id;
        if keys.len() < PARENT_KEYS_IN_MEMORY.get() || own || key.has_period() || cx.deferred.puts_off(key.timing()) {
            continue;
        }
        let parent = ParentKey::new(key, cx)?;
        if !copies && (!parent.locks.is_locking() || parent.places.is_some()) {
            continue;
        }
        let key = key.clone();
        let keys = std::mem::take(&mut cx.state.checks.parents.0[place].keys);
        let mut left = KeyMap::new(key.descriptor()?.columns.len());
        for n in missing_among(&key, &keys, cx).await? {
            left.insert(value::hash_row(keys.key(n), 0), keys.key(n));
        }
        cx.state.checks.parents.0[place].keys = left;
        cx.state.checks.parents.0[place].turns = Turns::default();
    }
    if copies { regional::check_early(PARENT_KEYS_IN_MEMORY.get(), cx).await } else { Ok(()) }
}

/// The same between two batches of a statement that is no load.
pub(crate) async fn check_many_early(cx: &mut ExecContext<'_>) -> Result<()> {
    let are_many = cx.state.checks.parents.0.iter().any(|wanted| wanted.keys.len() >= PARENT_KEYS_IN_MEMORY.get());
    if are_many { Box::pin(check_early(false, cx)).await } else { Ok(()) }
}

/// Numbers of the keys without a parent, ascending. The parents found stay locked.
async fn missing_among(key: &ForeignKey, keys: &KeyMap, cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
    if key.has_period() {
        let values: Vec<Vec<Datum>> = (0..keys.len()).map(|n| keys.key(n).to_vec()).collect();
        return Box::pin(super::temporal::uncovered(key, &values, cx)).await;
    }
    ParentKey::new(key, cx)?.missing(keys.len(), |n| keys.key(n), cx).await
}

/// Positions of those of `values` (in child columns' order and types) without a parent. The parents found stay locked.
pub async fn missing_parents(key: &ForeignKey, values: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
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
struct ParentKey {
    layout: IndexLayout,
    /// For each part of it the place among the child's values, and their type; `None`: the number of a partition.
    parts: Vec<Option<(usize, DataType)>>,
    /// For a partitioned parent: what computes that number, and the width of its rows. A unique key has all columns that decide about the number.
    number: Option<(Arc<RowChecks>, usize)>,
    /// For a parent whose rows name their region, unless the region follows from the key: where the row may be.
    places: Option<[Vec<i32>; 2]>,
    /// For a key that refers to one partition: the numbers of its rows.
    partitions: Option<Vec<i32>>,
    /// A parent that is found stays as long as the transaction lasts. One of a table that every region reads at home is not locked where the commit holds to plain reads:
    /// that would be a trip.
    locks: ParentLocks,
}

impl ParentKey {
    fn new(key: &ForeignKey, cx: &ExecContext<'_>) -> Result<Self> {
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
        let at_home = parent.locality == Some(TableLocality::Global) && cx.txn.is_strict();
        let lock = (!at_home).then(|| Locking { strength: LockStrength::KeyShare, wait: cx.lock_wait(LockWait::Block(None)) });
        let locks = ParentLocks::new(table, &layout, lock)?;
        Ok(ParentKey { layout, parts, number, places, partitions, locks })
    }

    /// The numbers of those of `count` child keys that have no parent, ascending.
    async fn missing<'k>(&self, count: usize, key: impl Fn(usize) -> &'k [Datum], cx: &mut ExecContext<'_>) -> Result<Vec<usize>> {
        if self.places.is_some() || self.partitions.is_some() {
            let wanted = (0..count).map(|n| self.parts(key(n), cx)).collect::<Result<Vec<_>>>()?;
            return match self.places.clone() {
                Some(places) => regional::missing(&self.layout, wanted, places, &self.locks, cx).await,
                None => self.missing_in_partitions(wanted, cx).await,
            };
        }
        let mut wanted = Vec::with_capacity(count);
        for n in 0..count {
            if n.is_multiple_of(FOREIGN_KEY_BATCH.get()) {
                cx.cancel.go_on().await?;
            }
            wanted.push((self.layout.key_of_values(&self.parts(key(n), cx)?)?, n));
        }
        absent(wanted, &self.locks, cx).await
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
