//! Unique keys of tables whose rows name their region.
//!
//! An index of such a table begins with the region, so the same key may stand in each region. That raises three questions. None of them is asked where
//! the region follows from the key ([`ByRow::follows_from`]):
//!
//! * **Is a new key new?** Writers note their keys, and at the end of the statement the keys are looked up in the other regions, all at once. At
//!   SERIALIZABLE a plain read is proof enough, because it must still hold where the transaction commits. The weaker levels hold only reads under a lock
//!   to that. So there the keys are locked, and of two transactions with the same key the second waits, as in PostgreSQL.
//! * **Where is the row that is in the way?** ON CONFLICT must know that before it writes ([`super::regional_conflicts`]).
//! * **Where is a parent row?** At home, or else in one of the other regions.
//!
//! A value that was just made by `gen_random_uuid()` or `unique_rowid()` counts as new without a look. A key that includes the table's region
//! key is in one region (RF1). A value of a regional sequence is looked up only in the region that owns it (RS1).

use std::collections::BTreeSet;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_clock::thresholds::{PARENT_KEYS_IN_MEMORY, REGIONAL_KEY_BATCH};
use meridian_txn::api::{ChangedSince, Columns, Expect, Get, Got, LockStrength, LockWait, Locking, Validation};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Check, StatementChecks, UniqueKey, region_key, values_of};
use crate::catalog::descriptor::{IndexDescriptor, Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::locality::ByRow;
use crate::catalog::locality::regional_sequence::KeyOwners;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::describe::unique_violation;
use crate::exec::dml::{TableWriter, key_owners};
use crate::exec::eval::eval_bool;
use crate::exec::scan::layout::IndexLayout;
use crate::exec::scan::other_regions::Lookup;
use crate::exec::value;
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, RowChecks};
use crate::plan::trips::FRESH_VALUES;
use crate::types::Datum;

/// The keys and the rows up to which a statement checks other regions without locks.
const OPTIMISTIC_KEYS_MAX: usize = 64;

/// What the statement knows of unique keys without looking.
#[derive(Debug, Default)]
pub(crate) struct Known {
    /// Tables and columns with values that are made for their rows.
    fresh: Vec<(Oid, u32)>,
    /// Keys that are in no other region.
    pub(super) absent: FxHashSet<Bytes>,
}

/// The unique indexes whose keys may stand in several regions.
pub(super) fn spread<'t>(table: &'t TableDescriptor, by_row: &'t ByRow) -> impl Iterator<Item = &'t IndexDescriptor> {
    let generated = move |index: &IndexDescriptor| {
        // The hidden key of a co-located table has that column in front.
        index.declared().iter().any(|key| table.column(key.column).is_some_and(|c| c.hidden && !c.unlisted && !c.index_expression))
    };
    let unique = move |index: &&IndexDescriptor| index.unique || index.id == table.primary.id;
    table.ordered_indexes().filter(unique).filter(move |index| !generated(index) && !by_row.follows_from(index))
}

/// Notes which columns of an INSERT get values that are new by themselves.
pub(crate) fn note_fresh(relation: &RelationDescriptor, source: &Plan, columns: &[u32], checks: &mut StatementChecks) {
    checks.known.fresh.retain(|(table, _)| *table != relation.id);
    let (Some(_), Node::Values { rows }) = (relation.by_row(), &source.node) else { return };
    let fresh = |value: Option<&Expr>| matches!(value, Some(Expr::Call { function, .. }) if FRESH_VALUES.contains(&function.0.name));
    let all = columns.iter().enumerate().filter(|(at, _)| rows.iter().all(|row| fresh(row.get(*at)))).map(|(_, id)| (relation.id, *id));
    checks.known.fresh.extend(all);
}

/// Notes the keys of a new version of a row, if they are new.
pub(super) fn note(
    relation: &Arc<RelationDescriptor>,
    table: &TableDescriptor,
    old: Option<&[Datum]>,
    new: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(by_row) = relation.by_row() else { return Ok(()) };
    for index in spread(table, by_row) {
        let mut had = old.is_some();
        if index.predicate.is_some() {
            let checks = cx.row_checks(relation)?;
            if !has(index, &checks, new, cx)? {
                continue;
            }
            had = match old {
                Some(old) => has(index, &checks, old, cx)?,
                None => false,
            };
        }
        let columns: Vec<u32> = index.keys.iter().map(|key| key.column).collect();
        let values = values_of(table, &columns, new);
        let null = !index.nulls_not_distinct && values.iter().any(Datum::is_null);
        // If a row only moves to another region, its key stays unique.
        let stays = had && old.is_some_and(|old| value::equal_rows(&values_of(table, &columns, old)[1..], &values[1..]));
        let fresh = old.is_none() && columns.iter().any(|id| cx.state.checks.known.fresh.contains(&(relation.id, *id)));
        if !null && !stays && !fresh && !region_key::confines(relation, index, (old, new), cx)? {
            let key = UniqueKey { relation: relation.clone(), index: index.id };
            cx.state.checks.checks.push(Check::Elsewhere { key, values });
        }
    }
    Ok(())
}

/// Whether a row has an entry in an index.
pub(super) fn has(index: &IndexDescriptor, checks: &RowChecks, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
    match checks.predicates.iter().find(|(id, _)| *id == index.id) {
        Some((_, predicate)) if crate::exec::walk::suspends(predicate) => Err(crate::error::SqlError::unsupported(
            "a function that cannot be inlined in the predicate of a unique index of a REGIONAL BY ROW table",
        )),
        Some((_, predicate)) => eval_bool(predicate, row, &mut cx.eval()),
        None => Ok(true),
    }
}

/// RS1: keeps the claim of a row in step with its key and its region.
pub(super) fn update_claim(
    relation: &RelationDescriptor,
    old: Option<&[Datum]>,
    new: Option<&[Datum]>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(owners) = relation.by_row().and_then(|_| KeyOwners::of(relation)) else { return Ok(()) };
    let at = crate::catalog::terms::ordinal_of(table_of(relation)?, owners.column)?;
    let claim = |row: &[Datum]| if let Datum::Int4(region) = row[0] { owners.claim(row[at].as_i64()?, region) } else { None };
    let (old, new) = (old.and_then(claim), new.and_then(claim));
    if old == new || Control::KeyClaims.is_off() {
        return Ok(());
    }
    old.map_or(Ok(()), |claim| cx.delete(claim))?;
    new.map_or(Ok(()), |claim| cx.put(claim, Bytes::new(), Expect::AsRead))
}

/// A key that must not be in some region.
pub(super) struct Probe {
    /// The position of the row or check that asks.
    pub of: usize,
    pub region: i32,
    pub entry: Bytes,
    /// Exists if the entry does, and is read in its place (RS1).
    pub claim: Option<Bytes>,
}

/// One unique index in all regions.
pub(super) struct Spread {
    pub layout: IndexLayout,
    regions: Vec<i32>,
    owners: Option<KeyOwners>,
}

impl Spread {
    pub fn new(relation: &RelationDescriptor, index: &IndexDescriptor) -> Result<Self> {
        let layout = IndexLayout::new(table_of(relation)?, index)?;
        let owners = KeyOwners::of(relation).filter(|_| layout.primary);
        Ok(Spread { layout, regions: relation.by_row().map(ByRow::numbers).unwrap_or_default(), owners })
    }

    /// The same key in each region. `values` begin with the number of a region.
    pub fn probes(&self, of: usize, values: &[Datum]) -> Result<Vec<Probe>> {
        let mut values = values.to_vec();
        let in_region = |region: &i32| {
            values[0] = Datum::Int4(*region);
            let claim = self.owners.as_ref().and_then(|owners| owners.claim(values.get(1)?.as_i64()?, *region));
            Ok(Probe { of, region: *region, entry: self.layout.key_of_values(&values)?, claim })
        };
        self.regions.iter().map(in_region).collect()
    }

    /// The same without the key's own region.
    pub fn elsewhere(&self, of: usize, values: &[Datum]) -> Result<Vec<Probe>> {
        Ok(self.probes(of, values)?.into_iter().filter(|probe| Datum::Int4(probe.region) != values[0]).collect())
    }
}

/// The lock for so many keys that must not be there. `None`: the commit validates plain reads. Below SERIALIZABLE only a small statement that
/// is a whole transaction does so, because it can run again unnoticed.
pub(super) fn proof(keys: usize, cx: &ExecContext<'_>) -> Option<Locking> {
    let is_optimistic =
        cx.autocommit && !cx.txn.status().has_restarted() && keys <= OPTIMISTIC_KEYS_MAX && cx.state.affected <= OPTIMISTIC_KEYS_MAX as u64;
    (!cx.txn.is_strict() && !is_optimistic).then(|| key_lock(cx))
}

/// The lock that an insert takes on its key. It does not wait for the writers of children.
pub(super) fn key_lock(cx: &ExecContext<'_>) -> Locking {
    Locking { strength: LockStrength::NoKeyUpdate, wait: cx.lock_wait(LockWait::Block(None)) }
}

/// Those of `keys` that are there. Each comes with the position of its row, and one row has at most `per_row` of them. The others stay absent until
/// the commit, unless so many are found.
async fn existing(
    mut keys: Vec<(Bytes, usize)>,
    per_row: usize,
    lock: Option<Locking>,
    cx: &mut ExecContext<'_>,
) -> Result<FxHashSet<Bytes>> {
    keys.sort_unstable();
    let view = cx.txn.view();
    cx.txn.snapshot().see_own_writes();
    let answers = match lock {
        // The locks are the proof. Plain reads only choose the key to wait for.
        Some(lock) => Box::pin(lock_in_all_regions(keys, per_row, lock, &mut cx.validating(Validation::ByIsolation))).await,
        None => {
            let keys: Vec<Bytes> = keys.into_iter().map(|(key, _)| key).collect();
            read(&keys, &mut cx.validating(Validation::Always)).await.map(|got| keys.into_iter().zip(got).collect())
        }
    };
    cx.txn.snapshot().restore(view);
    Ok(answers?.into_iter().filter_map(|(key, got)| matches!(got, Got::Value(Some(_))).then_some(key)).collect())
}

/// Reads whether `keys` exist, without locks.
pub(super) async fn read(keys: &[Bytes], cx: &mut ExecContext<'_>) -> Result<Vec<Got>> {
    cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock: None }).collect()).await
}

/// Locks `keys` in one round if none is busy. Otherwise it waits for one row at a time, and holds only the keys of earlier rows meanwhile. The other
/// transaction may need the rest: later rows, the key to which it moves the row, or the claim that it writes when it commits.
async fn lock_in_all_regions(
    mut keys: Vec<(Bytes, usize)>,
    per_row: usize,
    lock: Locking,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<(Bytes, Got)>> {
    let mut answers = Vec::with_capacity(keys.len());
    while !keys.is_empty() {
        let asked: Vec<Bytes> = keys.iter().map(|(key, _)| key.clone()).collect();
        let mut new: BTreeSet<Bytes> = asked.iter().filter(|key| is_untouched(key, cx)).cloned().collect();
        let got = cx.lock_absent(&asked, Locking { wait: LockWait::SkipLocked, ..lock }).await?;
        let busy = keys.iter().zip(&got).filter(|(_, got)| **got == Got::Skipped).map(|((_, row), _)| *row).min();
        for ((key, _), got) in keys.iter().zip(got).filter(|((_, row), _)| busy.is_none_or(|busy| *row < busy)) {
            new.remove(key);
            answers.push((key.clone(), got));
        }
        let Some(busy) = busy else { break };
        let held: Vec<Bytes> = new.into_iter().filter(|key| cx.txn.status().lock_strength(key).is_some()).collect();
        cx.txn.row_locks().unlock(&held).await;
        let of_row = keys.iter().filter(|(_, row)| *row == busy).map(|(key, _)| key.clone()).collect();
        let (of_row, got) =
            Lookup { columns: &Columns::Existence, lock, rows: per_row, is_check: true }.lock(of_row, &mut Vec::new(), cx).await?;
        answers.extend(of_row.into_iter().zip(got));
        keys.retain(|(_, row)| *row > busy);
    }
    Ok(answers)
}

/// Whether the transaction has neither locked nor written `key`.
pub(in crate::exec) fn is_untouched(key: &Bytes, cx: &ExecContext<'_>) -> bool {
    cx.txn.status().lock_strength(key).is_none() && cx.txn.status().own_write(key).is_none()
}

/// The entries of `probes` that are there. They stand for `rows` keys. A claim proves nothing: its row may be about to be deleted, or it may be
/// left from earlier owners.
pub(super) async fn taken(probes: &[Probe], rows: usize, lock: Option<Locking>, cx: &mut ExecContext<'_>) -> Result<FxHashSet<Bytes>> {
    let per_row = 1 + rows.saturating_sub(probes.iter().map(|probe| probe.of).collect::<FxHashSet<_>>().len());
    let asked = probes.iter().map(|probe| (probe.claim.as_ref().unwrap_or(&probe.entry).clone(), probe.of)).collect();
    let mut there = existing(asked, per_row, lock, cx).await?;
    let is_claimed = |probe: &&Probe| probe.claim.as_ref().is_some_and(|claim| there.contains(claim));
    let doubted: FxHashSet<usize> = probes.iter().filter(is_claimed).map(|probe| probe.of).collect();
    if doubted.is_empty() {
        return Ok(there);
    }
    let doubted: Vec<&Probe> = probes.iter().filter(|probe| doubted.contains(&probe.of)).collect();
    // The writer of the row needs its claims to commit, and the locks on the entries take their place.
    let is_only_locked = |claim: &Bytes| cx.txn.status().lock_strength(claim).is_some() && cx.txn.status().own_write(claim).is_none();
    let claims: Vec<Bytes> = doubted.iter().filter_map(|probe| probe.claim.clone()).filter(is_only_locked).collect();
    cx.txn.row_locks().unlock(&claims).await;
    there.extend(existing(doubted.iter().map(|probe| (probe.entry.clone(), probe.of)).collect(), per_row, lock, cx).await?);
    Ok(there)
}

/// `23505` for a key that two regions have.
pub(super) async fn check(checks: &[(UniqueKey, Vec<Datum>)], cx: &mut ExecContext<'_>) -> Result<()> {
    if checks.is_empty() {
        return Ok(());
    }
    let (known, mut indexes) = (std::mem::take(&mut cx.state.checks.known.absent), FxHashMap::default());
    for checks in checks.chunks(REGIONAL_KEY_BATCH.get()) {
        let mut probes = Vec::new();
        for (at, (key, values)) in checks.iter().enumerate() {
            let spread = match indexes.entry((key.relation.id, key.index)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(Spread::new(&key.relation, key.index()?.1)?),
            };
            probes.extend(spread.elsewhere(at, values)?);
        }
        // These keys were absent before the statement wrote. Another row of the statement may have them now.
        probes.retain(|Probe { entry, .. }| {
            !known.contains(entry) || cx.txn.status().own_write(entry).is_some() || cx.txn.status().may_have_spilled(entry)
        });
        let mut lock = proof(probes.len(), cx);
        let mut there = taken(&probes, checks.len(), lock, cx).await?;
        let mut awaited = FxHashSet::default();
        while !there.is_empty() && Box::pin(wait_for_owners(checks, &probes, &there, lock, &mut awaited, cx)).await? {
            lock = Some(key_lock(cx));
            there = taken(&probes, checks.len(), lock, cx).await?;
        }
        for (key, values) in probes.iter().filter(|probe| there.contains(&probe.entry)).map(|probe| &checks[probe.of]).collect::<Vec<_>>() {
            // The statement may have moved the row itself there since it wrote the key.
            let spread = Spread::new(&key.relation, key.index()?.1)?;
            let entries: Vec<Bytes> = spread.probes(0, values)?.into_iter().map(|probe| probe.entry).collect();
            let has_left = cx.own_write(&spread.layout.key_of_values(values)?).await? == Some(None);
            if !has_left || entries.iter().filter(|entry| there.contains(*entry)).count() > 1 || !cx.deferred.separation.is_possible {
                return Err(unique_violation(&cx.catalog, &key.relation, key.index()?.1, values));
            }
        }
    }
    Ok(())
}

/// Waits for the open writers of the rows that have the entries `there`, which were read with `lock`. Returns whether there were any.
async fn wait_for_owners(
    checks: &[(UniqueKey, Vec<Datum>)],
    probes: &[Probe],
    there: &FxHashSet<Bytes>,
    lock: Option<Locking>,
    awaited: &mut FxHashSet<Bytes>,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let found: Vec<&Probe> =
        probes.iter().filter(|probe| there.contains(&probe.entry) && cx.txn.status().own_write(&probe.entry).is_none()).collect();
    if cx.txn.is_strict() {
        return Ok(false);
    }
    let got = cx.get(found.iter().map(|probe| Get { key: probe.entry.clone(), columns: Columns::Existence, lock }).collect()).await?;
    let mut rows = Vec::with_capacity(found.len());
    for (probe, got) in found.iter().zip(got) {
        if let Got::Value(Some(value)) = got {
            rows.push(key_owners::owner_of(&TableWriter::new(&checks[probe.of].0.relation)?, &probe.entry, &value)?);
        }
    }
    rows.retain(|row| !awaited.contains(row));
    let changing = key_owners::changing(rows, ChangedSince::Now, cx).await?;
    if changing.is_empty() {
        return Ok(false);
    }
    // The writers need these entries to commit.
    let locked: Vec<Bytes> =
        found.iter().map(|probe| probe.entry.clone()).filter(|entry| cx.txn.status().lock_strength(entry).is_some()).collect();
    cx.txn.row_locks().unlock(&locked).await;
    awaited.extend(changing.iter().cloned());
    key_owners::wait_for_writers(changing, cx).await.map(|()| true)
}

/// Whether the statement has noted at least so many checks, and the last one is of a key in other regions.
pub(super) fn has_many_checks(count: usize, cx: &ExecContext<'_>) -> bool {
    cx.state.checks.checks.len() >= count && matches!(cx.state.checks.checks.last(), Some(Check::Elsewhere { .. }))
}

/// Looks up the keys of what a load has written so far, if they are many. Of two rows with the same key the later one finds the other.
pub(in crate::exec) async fn check_early(cx: &mut ExecContext<'_>) -> Result<()> {
    let (checks, few) = (&mut cx.state.checks.checks, PARENT_KEYS_IN_MEMORY.get());
    if checks.len() < few || !checks.iter().rev().take(few).any(|check| matches!(check, Check::Elsewhere { .. })) {
        return Ok(());
    }
    let mut keys = Vec::new();
    for check in std::mem::take(checks) {
        match check {
            Check::Elsewhere { key, values } => keys.push((key, values)),
            other => checks.push(other),
        }
    }
    cx.state.checks.turns = Default::default();
    check(&keys, cx).await
}

/// Whether the gateway is in a region, so that a round of requests may be a long trip.
pub(in crate::exec) fn has_regions(cx: &ExecContext<'_>) -> bool {
    cx.session.region().is_some()
}

/// The number that the gateway's region has in the database of `relation`.
pub(in crate::exec) fn home(relation: &RelationDescriptor, cx: &ExecContext<'_>) -> Option<i32> {
    Some(cx.catalog.databases.get(&relation.database)?.regions.as_ref()?.named(cx.session.region()?)?.number)
}

/// The numbers under which a row of `parent` may stand: that of this gateway's region, and those of the others. `None`: the key says which it is.
pub(super) fn places(parent: &RelationDescriptor, index: &IndexDescriptor, cx: &ExecContext<'_>) -> Result<Option<[Vec<i32>; 2]>> {
    let Some(by_row) = parent.by_row().filter(|by_row| !by_row.follows_from(index)) else { return Ok(None) };
    let home = cx.session.region();
    let (near, far): (Vec<_>, Vec<_>) = by_row.regions(table_of(parent)?).into_iter().partition(|(_, name)| home == Some(name.as_str()));
    Ok(Some([near, far].map(|regions| regions.into_iter().map(|(number, _)| number).collect())))
}
