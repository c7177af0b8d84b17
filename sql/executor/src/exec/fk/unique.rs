//! Unique constraints that may be violated for a while (`UNIQUE … DEFERRABLE`).
//!
//! Their indexes are stored like those that are not unique, so two rows can share a key until the constraint is checked. Writers note the keys of new
//! rows. The check comes at the end of the statement, or of the transaction: each noted key must then have one row at most.
//!
//! Two transactions that write the same key do not see each other's rows. So each transaction locks and writes a *guard*, a key of its own beside the
//! index, before it counts the rows:
//!
//! ```text
//!   storage ‖ index id                  ‖ key ‖ primary key → entry
//!   storage ‖ index id with the top bit ‖ key               → guard
//! ```
//! The second transaction waits for the first, and then counts the rows that the first has committed. If the lock was lost meanwhile, the second fails as
//! with any two writes to one key.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Get, LockStrength, LockWait, Locking, Scan};

use super::{Check, Timing, values_of};
use crate::catalog::descriptor::{ConstraintKind, IndexDescriptor, RelationDescriptor, TableDescriptor};
use crate::catalog::keys::{guard_index, index_prefix};
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::dml::describe::unique_violation;
use crate::exec::scan::layout::index_of;
use crate::exec::value;
use crate::types::Datum;

/// A unique constraint that can be put off.
#[derive(Clone, Debug)]
pub struct UniqueKey {
    /// Its table.
    pub(super) relation: Arc<RelationDescriptor>,
    /// Its index.
    pub(super) index: u32,
}

impl UniqueKey {
    pub(super) fn index(&self) -> Result<(&TableDescriptor, &IndexDescriptor)> {
        let table = table_of(&self.relation)?;
        Ok((table, index_of(table, self.index)?))
    }

    pub(super) fn timing(&self) -> Option<Timing> {
        let (_, index) = self.index().ok()?;
        let (Some(ConstraintKind::Primary(oid) | ConstraintKind::Unique(oid)), Some(deferrable)) = (index.constraint, index.deferrable)
        else {
            return None;
        };
        Some(Timing { oid, deferrable: true, initially_deferred: deferrable.initially_deferred })
    }
}

/// Notes the keys of a new version of a row, if they are new.
pub(super) fn note(
    relation: &Arc<RelationDescriptor>,
    table: &TableDescriptor,
    old: Option<&[Datum]>,
    new: &[Datum],
    cx: &mut ExecContext<'_>,
) {
    for index in table.indexes.iter().filter(|i| i.deferrable.is_some() && i.exclusion.is_none()) {
        let columns: Vec<u32> = index.keys.iter().map(|k| k.column).collect();
        let values = values_of(table, &columns, new);
        let null = !index.nulls_not_distinct && values.iter().any(|v| matches!(v, Datum::Null));
        let stays = old.is_some_and(|old| value::equal_rows(&values_of(table, &columns, old), &values));
        if !null && !stays {
            let key = UniqueKey { relation: relation.clone(), index: index.id };
            cx.state.checks.checks.push(Check::Unique { key, values });
        }
    }
}

/// Locks and writes guards, so that transactions with the same ones come here one after the other.
pub(super) async fn meet(mut guards: Vec<Key>, cx: &mut ExecContext<'_>) -> Result<()> {
    let lock = Some(Locking { strength: LockStrength::Update, wait: cx.lock_wait(LockWait::Block(None)) });
    // In key order, so that two transactions with the same keys do not deadlock.
    guards.sort_unstable();
    guards.dedup();
    cx.get(guards.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock }).collect()).await?;
    for guard in guards {
        cx.put(guard, Bytes::new(), Expect::AsRead)?;
    }
    // What others have committed before they let go of the guards is to be seen.
    cx.txn.begin_statement();
    Ok(())
}

/// Looks whether each key has one row at most.
pub(super) async fn check(keys: &[(UniqueKey, Vec<Datum>)], cx: &mut ExecContext<'_>) -> Result<()> {
    let (mut guards, mut spans) = (Vec::with_capacity(keys.len()), Vec::with_capacity(keys.len()));
    for (key, values) in keys {
        let (table, index) = key.index()?;
        let mut encoded = Vec::new();
        for (at, (part, datum)) in index.keys.iter().zip(values).enumerate() {
            let ty = table.column(part.column).map_or(crate::types::DataType::TEXT, |c| c.ty);
            index.encode_key(at, datum, ty, &mut encoded)?;
        }
        let under = |id: u32| Key::from([&index_prefix(table.storage_id, id)[..], &encoded[..]].concat());
        guards.push(under(guard_index(index.id)));
        spans.push(Span::prefix(under(index.id)));
    }
    meet(guards, cx).await?;
    let scan = |span: Span| Scan {
        span,
        direction: Direction::Forward,
        columns: Columns::Existence,
        limit_rows: 2,
        limit_bytes: 0,
        program: None,
        lock: None,
    };
    let found = cx.scan_firsts(spans.into_iter().map(scan).collect()).await?;
    for ((key, values), page) in keys.iter().zip(found) {
        if page.rows.len() > 1 {
            return Err(unique_violation(&cx.catalog, &key.relation, key.index()?.1, values));
        }
    }
    Ok(())
}
