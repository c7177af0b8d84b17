//! The unique keys that an `INSERT` has written without reading them, and that only its commit checks.
//!
//! PostgreSQL reports a duplicate before a missing parent. So a statement that lacks a parent reads these keys before it fails.

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, View};
use smallvec::SmallVec;

use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::dml::describe::unique_violation_of;

/// The keys, and a view from before their writes.
#[derive(Debug, Default)]
pub(super) struct UncheckedKeys(Option<(View, SmallVec<[Key; 2]>)>);

/// Notes a key of a table with foreign keys, before it is written.
pub(in crate::exec) fn note_unchecked_key(key: &Key, cx: &mut ExecContext<'_>) {
    // A key that the statement has deleted is free.
    if cx.txn.status().own_write(key).is_none() {
        let view = cx.txn.view();
        cx.state.checks.unchecked.0.get_or_insert_with(|| (view, SmallVec::new())).1.push(key.clone());
    }
}

impl UncheckedKeys {
    /// `23505` for the first key that exists already. The statement must fail afterwards, since this changes its view.
    pub async fn duplicate(self, cx: &mut ExecContext<'_>) -> Result<Option<SqlError>> {
        let Some((view, keys)) = self.0 else { return Ok(None) };
        cx.txn.snapshot().restore(view);
        let found = cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::Existence, lock: None }).collect()).await?;
        let duplicate = keys.iter().zip(found).find(|(_, got)| matches!(got, Got::Value(Some(_))));
        Ok(duplicate.map(|(key, _)| unique_violation_of(&cx.catalog, key)))
    }
}
