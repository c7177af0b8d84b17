//! How strongly a statement locks a row that it is going to update, before it knows the new values.
//!
//! A row that gives up a unique key needs `FOR UPDATE`, and any other one `FOR NO KEY UPDATE`. If foreign keys refer to the table, their
//! writers must not wait for an update that sets a key to the value that it has. The executor then strengthens the lock of each row whose key
//! does change (`exec::dml::update_locks`).

use meridian_txn::api::LockStrength;

use super::expr::Expr;
use crate::catalog::descriptor::{IndexDescriptor, RelationDescriptor};

/// The statement that updates the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdatedBy {
    /// UPDATE, or a foreign key action.
    Update,
    /// MERGE.
    Merge,
    /// ON CONFLICT DO UPDATE. As in PostgreSQL, the assigned columns alone decide its lock.
    Conflict,
}

/// The first lock of a row that gets these assignments, by column id.
pub fn lock_strength(relation: &RelationDescriptor, assignments: &[(u32, Expr)], by: UpdatedBy) -> LockStrength {
    let Some(table) = relation.table() else { return LockStrength::NoKeyUpdate };
    let is_strengthened = !table.referenced_by.is_empty() && by != UpdatedBy::Conflict;
    let is_key = |id: u32| {
        let has_column = |index: &IndexDescriptor| index.keys.iter().any(|key| key.column == id);
        let moves_row = has_column(&table.primary) || relation.divided().is_some_and(|division| division.rests_on(table, id));
        // MERGE often assigns all columns, the primary key included.
        let of_referenced = moves_row && by == UpdatedBy::Update;
        if is_strengthened { of_referenced } else { moves_row || table.all_indexes().any(|index| index.unique && has_column(index)) }
    };
    if assignments.iter().any(|(id, _)| is_key(*id)) { LockStrength::Update } else { LockStrength::NoKeyUpdate }
}
