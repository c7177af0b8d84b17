//! Locks on whole tables in a cluster below version 8, whose nodes may not know [`super::object_locks`].
//!
//! These locks are kept at a leaseholder, and taking one with every write would cost a trip. So a table has locks only
//! once a session has locked it in such a mode. The first LOCK TABLE marks the table (`RelationDescriptor::lockable`) in a transaction of its own. A writer
//! whose plan is older than the mark relies on the unmarked table, and so cannot commit. A writer whose plan is newer takes the locks first. Plain reads
//! take no lock and run beside every mode. Only a transaction that holds the strongest lock takes the mark away.
//!
//! Two keys that nobody writes stand for a table, below an index that no table has:
//!
//! ```text
//!                                     first key        second key
//!   SELECT … FOR UPDATE               KEY SHARE
//!   INSERT, UPDATE, DELETE, COPY      SHARE
//!   SHARE UPDATE EXCLUSIVE            KEY SHARE        NO KEY UPDATE
//!   SHARE, SHARE ROW EXCLUSIVE        NO KEY UPDATE    NO KEY UPDATE
//!   (ACCESS) EXCLUSIVE                UPDATE
//! ```
//! With the compatibility of row locks, this gives PostgreSQL's table of conflicts, with one exception: two SHARE locks wait for each other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_storage::Key;
use meridian_storage::key::TABLE_PREFIX;
use meridian_txn::Txn;
use meridian_txn::api::{Columns, Get, KvError, LockStrength, LockWait, Locking, TxnOptions};
use rustc_hash::FxHashSet;

use super::descriptor::{Oid, ReferentialAction, RelationDescriptor, RelationKind};
use super::keys::index_prefix;
use super::objects::Kind;
use super::partition;
use super::snapshot::CatalogSnapshot;
use super::store::{CatalogChanges, CatalogStore};
use super::uses::Use;
use crate::error::{Result, SqlError, SqlState};

/// Runs of a transaction of ours before a conflict is shown.
const MARK_RETRIES: u32 = 20;
/// For so long writers may stand in line behind one who waits to take a mark away.
const UNMARK_WAIT: Duration = Duration::from_secs(2);

/// A lock to be taken.
pub type Lock = (Key, LockStrength);

/// How a statement locks a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Wanted {
    /// The table, or a partition of it.
    pub table: Oid,
    /// In which mode.
    pub mode: Mode,
    /// Its rows may take those of other tables with them, by foreign keys.
    pub cascades: bool,
}

impl Wanted {
    /// A table in this mode.
    pub fn new(table: Oid, mode: Mode) -> Self {
        Wanted { table, mode, cascades: false }
    }

    /// A table whose rows are changed or deleted.
    pub fn changed(table: Oid) -> Self {
        Wanted { table, mode: Mode::RowExclusive, cascades: true }
    }
}

/// PostgreSQL's modes, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mode {
    /// What reads take.
    AccessShare,
    /// What row locks take.
    RowShare,
    /// What writes take.
    RowExclusive,
    /// Keeps out itself and all that is stronger.
    ShareUpdateExclusive,
    /// Keeps out writes.
    Share,
    /// The same, and itself.
    ShareRowExclusive,
    /// Keeps out all but reads.
    Exclusive,
    /// The default of LOCK TABLE.
    AccessExclusive,
}

impl Mode {
    /// The mode of this name, in small letters.
    pub fn named(name: &str) -> Option<Mode> {
        Some(match name {
            "access share" => Mode::AccessShare,
            "row share" => Mode::RowShare,
            "row exclusive" => Mode::RowExclusive,
            "share update exclusive" => Mode::ShareUpdateExclusive,
            "share" => Mode::Share,
            "share row exclusive" => Mode::ShareRowExclusive,
            "exclusive" => Mode::Exclusive,
            "access exclusive" => Mode::AccessExclusive,
            _ => return None,
        })
    }

    /// Whether it is stronger than what statements take by themselves.
    pub fn is_strong(self) -> bool {
        self > Mode::RowExclusive
    }

    /// How strongly it locks the two keys.
    fn strengths(self) -> [Option<LockStrength>; 2] {
        use LockStrength::{KeyShare, NoKeyUpdate, Share, Update};
        match self {
            Mode::AccessShare => [None, None],
            Mode::RowShare => [Some(KeyShare), None],
            Mode::RowExclusive => [Some(Share), None],
            Mode::ShareUpdateExclusive => [Some(KeyShare), Some(NoKeyUpdate)],
            Mode::Share | Mode::ShareRowExclusive => [Some(NoKeyUpdate), Some(NoKeyUpdate)],
            Mode::Exclusive | Mode::AccessExclusive => [Some(Update), None],
        }
    }

    fn locks(self, table: Oid) -> impl Iterator<Item = Lock> {
        [0_u8, 1].into_iter().zip(self.strengths()).filter_map(move |(at, strength)| {
            let mut key = index_prefix(table, 0);
            key.push(at);
            Some((Key::from(key), strength?))
        })
    }
}

/// The table that a key of such a lock stands for.
pub fn table_of(key: &[u8]) -> Option<Oid> {
    let rest = key.strip_prefix(&[TABLE_PREFIX])?;
    let (table, rest) = rest.split_first_chunk::<4>()?;
    matches!(rest, [0, 0, 0, 0, 0 | 1]).then(|| Oid::from_be_bytes(*table))
}

/// The mode that `pg_locks` shows for a lock on such a key: the weakest that takes it.
pub fn mode_shown(key: &[u8], strength: LockStrength) -> &'static str {
    match (key.last(), strength) {
        (Some(1), _) => "ShareUpdateExclusiveLock",
        (_, LockStrength::KeyShare) => "RowShareLock",
        (_, LockStrength::Share) => "RowExclusiveLock",
        (_, LockStrength::NoKeyUpdate) => "ShareLock",
        (_, LockStrength::Update) => "ExclusiveLock",
    }
}

/// The table that has the rows of a relation: a partition has none of its own.
pub(super) fn with_rows(catalog: &CatalogSnapshot, relation: Oid) -> Option<&Arc<RelationDescriptor>> {
    let mut found = catalog.relations.get(&relation)?;
    while let Some(partition) = &found.partition {
        found = catalog.relations.get(&partition.parent)?;
    }
    Some(found)
}

/// The relations that LOCK TABLE locks for `relation`: a table and its children, or a view and the views and tables that it reads.
pub fn meant(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Result<Vec<Oid>> {
    let refused = match &relation.kind {
        RelationKind::Table(_) if relation.materialized.is_some() => Some("materialized views"),
        RelationKind::Sequence(_) => Some("sequences"),
        _ => None,
    };
    if let Some(kind) = refused {
        let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot lock relation \"{}\"", relation.name));
        return Err(error.detail(format!("This operation is not supported for {kind}.")));
    }
    let (mut locked, mut seen, mut rest) = (vec![], FxHashSet::default(), vec![relation.id]);
    while let Some(next) = rest.pop() {
        let Some(relation) = with_rows(catalog, next).filter(|relation| seen.insert(relation.id)) else { continue };
        match &relation.kind {
            RelationKind::Table(_) if relation.materialized.is_none() => {
                locked.push(relation.id);
                rest.extend(relation.heirs.iter().rev());
            }
            RelationKind::View(view) => {
                locked.push(relation.id);
                rest.extend(view.depends_on.iter().rev());
            }
            _ => {}
        }
    }
    Ok(locked)
}

/// Whether those who write a table take its locks.
pub fn is_lockable(catalog: &CatalogSnapshot, table: Oid) -> bool {
    catalog.relations.get(&table).is_some_and(|table| table.lockable)
}

/// Whether the transaction that this catalog belongs to has changed the definition of a table that it did not make.
pub fn is_altered(catalog: &CatalogSnapshot, known: &CatalogSnapshot, table: Oid) -> bool {
    catalog.stored.own.contains(&Use::Object(Kind::Relation, table)) && known.relations.get(&table).is_some()
}

/// The locks that a statement takes: none of tables that are not lockable.
pub fn needed(catalog: &CatalogSnapshot, wanted: &[Wanted]) -> Arc<[Lock]> {
    let mut locks: BTreeMap<Key, LockStrength> = BTreeMap::new();
    let (mut seen, mut rest) = (FxHashSet::default(), wanted.to_vec());
    while let Some(wanted) = rest.pop() {
        let Some(relation) = with_rows(catalog, wanted.table) else { continue };
        if !seen.insert(Wanted { table: relation.id, ..wanted }) {
            continue;
        }
        if relation.lockable {
            for (key, strength) in wanted.mode.locks(relation.id) {
                locks.entry(key).and_modify(|known| *known = strength.max(*known)).or_insert(strength);
            }
        }
        if let Some(table) = relation.table().filter(|_| wanted.cascades) {
            let written = table.referenced_by.iter().filter(|child| is_written_with(catalog, **child, relation.id));
            rest.extend(written.map(|child| Wanted::changed(*child)));
        }
    }
    locks.into_iter().collect()
}

/// Whether a foreign key of `child` changes its rows with those of `parent`.
pub(super) fn is_written_with(catalog: &CatalogSnapshot, child: Oid, parent: Oid) -> bool {
    let acts = |action: ReferentialAction| !matches!(action, ReferentialAction::NoAction | ReferentialAction::Restrict);
    let Some(child) = catalog.relations.get(&child) else { return false };
    child.region_key().is_some_and(|(_, key)| key.referenced_table == parent)
        || child.table().is_some_and(|child| {
            child.foreign_keys.iter().any(|key| key.referenced_table == parent && (acts(key.on_delete) || acts(key.on_update)))
        })
}

/// The relations that the transaction of this catalog has made, changed or dropped.
pub fn altered(catalog: &CatalogSnapshot) -> impl Iterator<Item = Oid> + '_ {
    catalog.stored.own.iter().filter_map(|one| match one {
        Use::Object(Kind::Relation, oid) => Some(*oid),
        _ => None,
    })
}

/// The locks that a transaction takes after changing the definitions of tables. `known`: the catalog that still has the tables that it has dropped.
pub fn needed_to_alter(catalog: &CatalogSnapshot, known: &CatalogSnapshot) -> Vec<Lock> {
    let lockable =
        altered(catalog).filter(|oid| is_lockable(catalog, *oid) || (catalog.relations.get(oid).is_none() && is_lockable(known, *oid)));
    lockable.flat_map(|table| Mode::AccessExclusive.locks(table)).collect()
}

impl CatalogStore {
    /// Makes every later writer of these tables take their locks. Tables that no other transaction can see yet are left out.
    pub async fn make_lockable(&self, tables: &[Oid]) -> Result<()> {
        self.set_lockable(tables, true).await
    }

    /// Spares later writers the locks again, once nobody holds one. Fails if that takes long.
    pub async fn make_unlockable(&self, tables: &[Oid]) -> Result<()> {
        self.set_lockable(tables, false).await
    }

    async fn set_lockable(&self, tables: &[Oid], lockable: bool) -> Result<()> {
        let mut tries = 0;
        loop {
            let mut txn = self.kv.begin(TxnOptions::default());
            let outcome = self.mark(txn.as_mut(), tables, lockable).await;
            txn.rollback().await;
            match outcome {
                Err(error) if tries < MARK_RETRIES && matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. })) => {
                    tries += 1
                }
                outcome => return outcome,
            }
        }
    }

    async fn mark(&self, txn: &mut Txn, tables: &[Oid], lockable: bool) -> Result<()> {
        if !lockable {
            let wait = LockWait::Block(Some(UNMARK_WAIT));
            let get = |(key, strength): Lock| Get { key, columns: Columns::Existence, lock: Some(Locking { strength, wait }) };
            txn.get(tables.iter().flat_map(|table| Mode::AccessExclusive.locks(*table)).map(get).collect()).await?;
        }
        let catalog = self.snapshot(txn).await?;
        let mut changes = CatalogChanges::new(&catalog);
        for table in tables {
            if let Some(relation) = catalog.relations.get(table).filter(|relation| relation.lockable != lockable) {
                let mut relation = relation.as_ref().clone();
                partition::unlead(&mut relation);
                relation.lockable = lockable;
                changes.put_relation(relation);
            }
        }
        let at = txn.read_timestamp();
        txn.rely_on(&changes.take_relied(), catalog.stored.whole(), at);
        changes.flush(txn).await?;
        let sealed = changes.seal(txn, LockWait::Block(None)).await?;
        txn.commit().await?;
        sealed.into_iter().for_each(|committed| self.adopt(committed));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODES: [Mode; 8] = [
        Mode::AccessShare,
        Mode::RowShare,
        Mode::RowExclusive,
        Mode::ShareUpdateExclusive,
        Mode::Share,
        Mode::ShareRowExclusive,
        Mode::Exclusive,
        Mode::AccessExclusive,
    ];

    /// PostgreSQL's compatibility of row locks.
    fn rows_conflict(a: LockStrength, b: LockStrength) -> bool {
        let (weak, strong) = (a.min(b), a.max(b));
        match strong {
            LockStrength::Update => true,
            LockStrength::NoKeyUpdate => weak >= LockStrength::Share,
            LockStrength::Share | LockStrength::KeyShare => false,
        }
    }

    fn conflict(a: Mode, b: Mode) -> bool {
        a.strengths().into_iter().zip(b.strengths()).any(|pair| matches!(pair, (Some(a), Some(b)) if rows_conflict(a, b)))
    }

    #[test]
    fn modes_conflict_as_in_postgres() {
        // One line a mode, one column each: the documentation's table of conflicting lock modes. Reads take no locks here, and SHARE (S) keeps itself out.
        let table = [
            "........", // ACCESS SHARE
            "......xx", // ROW SHARE
            "....xxxx", // ROW EXCLUSIVE
            "...xxxxx", // SHARE UPDATE EXCLUSIVE
            "..xxSxxx", // SHARE
            "..xxxxxx", // SHARE ROW EXCLUSIVE
            ".xxxxxxx", // EXCLUSIVE
            ".xxxxxxx", // ACCESS EXCLUSIVE
        ];
        for (a, line) in MODES.into_iter().zip(table) {
            for (b, sign) in MODES.into_iter().zip(line.chars()) {
                assert_eq!(conflict(a, b), sign != '.', "{a:?} and {b:?}");
            }
        }
    }

    #[test]
    fn keys_name_their_table() {
        for mode in MODES {
            assert!(mode.locks(16_400).all(|(key, _)| table_of(&key) == Some(16_400)));
        }
        assert_eq!(table_of(&index_prefix(16_400, 1)), None);
        assert_eq!(table_of(&index_prefix(16_400, 0)), None);
    }
}
