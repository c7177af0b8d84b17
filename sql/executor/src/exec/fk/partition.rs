//! The parent's side of foreign keys that refer to one partition.
//!
//! Such a key sees only the rows with its partition's numbers. As in PostgreSQL, a row that moves to another partition is deleted for it.

use meridian_clock::controls::Control;

use super::{ForeignKey, ParentChange};
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::partition::{division, holder, lineage};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::ExecContext;
use crate::types::Datum;

fn is_among(row: &[Datum], numbers: &[i32]) -> bool {
    matches!(row.first(), Some(Datum::Int4(number)) if numbers.contains(number))
}

/// Whether an update moves a row out of a partition that one of `keys` refers to.
///
/// # Errors
/// `0A000` if that partition is partitioned itself, and the statement names a table above it.
pub(super) fn leaves_referenced(
    table: &RelationDescriptor,
    keys: &[ForeignKey],
    old: &[Datum],
    new: &[Datum],
    cx: &ExecContext<'_>,
) -> Result<bool> {
    if table.partitioned.is_none() || old.first() == new.first() || Control::PartitionExits.is_off() {
        return Ok(false);
    }
    let source = lineage(table, holder(&cx.catalog, table, old.first()).id);
    let named = table.triggers.named.map(|named| lineage(table, named)).unwrap_or_default();
    let mut leaves = false;
    for partition in keys.iter().filter_map(ForeignKey::referenced_partition).filter(|partition| source.contains(partition)) {
        if division(table, partition).is_some() && !named.contains(&partition) {
            let (ancestor, root) = (cx.relation(partition)?.name.clone(), &table.name);
            let message = "cannot move tuple across partitions when a non-root ancestor of the source partition is directly referenced in a foreign key";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .detail(format!("A foreign key points to ancestor \"{ancestor}\" but not the root ancestor \"{root}\"."))
                .hint(format!("Consider defining the foreign key on table \"{root}\".")));
        }
        leaves = true;
    }
    Ok(leaves)
}

/// The changes of `parent` as a key to one of its partitions sees them. `None`: the key refers to the whole table.
pub(super) fn changes_for(key: &ForeignKey, parent: &RelationDescriptor, changes: &[ParentChange]) -> Result<Option<Vec<ParentChange>>> {
    let Some(numbers) = key.child.referenced_numbers(key.descriptor()?, parent) else { return Ok(None) };
    let mut seen: Vec<ParentChange> =
        changes.iter().filter(|change| change.parent.id == parent.id && is_among(&change.old, &numbers)).cloned().collect();
    for change in &mut seen {
        change.new.take_if(|new| !is_among(new, &numbers));
    }
    Ok(Some(seen))
}
