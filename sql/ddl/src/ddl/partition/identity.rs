//! Identity columns of partitioned tables.
//!
//! At release 15 only rows that are inserted through the table get a value. From 17 on the partitions share the identity. A partition's
//! column then has the table's identity and default, and owns no sequence.

use crate::catalog::descriptor::*;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AlterAction, ColumnChange};
use crate::types::release::Release;

fn is_shared(column: &ColumnDescriptor) -> bool {
    column.identity.is_some() && column.owned_sequence.is_none()
}

/// A partition that becomes a table of its own loses the identities that it has shared.
pub(super) fn forget_shared_identities(table: &mut TableDescriptor) {
    table.columns.iter_mut().filter(|column| is_shared(column)).for_each(|column| (column.identity, column.default) = (None, None));
}

/// Refuses, at release 18, to attach a table with an identity of its own.
pub(super) fn refuse_own_identity(child: &RelationDescriptor) -> Result<()> {
    let mut columns = child.table().into_iter().flat_map(|table| &table.columns);
    let Some(column) = columns.find(|column| column.identity.is_some() && Release::is_18()) else { return Ok(()) };
    let message = format!("table \"{}\" being attached contains an identity column \"{}\"", child.name, column.name);
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).detail("The new partition may not contain an identity column."))
}

impl DdlRun<'_> {
    /// Brings the shared identities of a partition's columns up to date with those of its table.
    pub(super) fn follow_identities(&self, table: &TableDescriptor, columns: &mut [ColumnDescriptor]) {
        let shares = Release::is_18();
        for own in columns {
            let Some(column) = table.column(own.id) else { continue };
            if is_shared(own) || shares && column.identity.is_some() && own.default.is_none() {
                (own.identity, own.default) = (column.identity, column.default.clone().filter(|_| column.identity.is_some()));
            }
        }
    }

    /// Refuses, at release 18, to change an identity in a partition or in ONLY its table.
    pub(in crate::ddl) fn refuse_partial_identity(&self, id: Oid, action: &AlterAction) -> Result<()> {
        let (AlterAction::AlterColumn { name, change }, Some(relation)) = (action, self.catalog().relations.get(&id)) else {
            return Ok(());
        };
        let what = match change {
            ColumnChange::AddIdentity { .. } => "add identity to a column",
            ColumnChange::SetIdentity { .. } => "change identity column",
            ColumnChange::DropIdentity { .. } => "drop identity from a column",
            ColumnChange::Default(_) | ColumnChange::NotNull(false)
                if crate::rights::check::columns(relation).iter().any(|column| column.name == *name && is_shared(column)) =>
            {
                let message = format!("column \"{name}\" of relation \"{}\" is an identity column", relation.name);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            _ => return Ok(()),
        };
        let refused = |whose: &str| SqlError::new(SqlState::INVALID_TABLE_DEFINITION, format!("cannot {what} of {whose}"));
        match (&relation.partitioned, &relation.partition) {
            _ if !Release::is_18() => Ok(()),
            (Some(_), _) if self.only => Err(refused("only the partitioned table").hint("Do not specify the ONLY keyword.")),
            (_, Some(_)) => Err(refused("a partition")),
            _ => Ok(()),
        }
    }
}
