//! Identity columns and their sequences.

use super::not_a_table;
use crate::catalog::descriptor::*;
use crate::ddl::DdlRun;
use crate::ddl::column::{may_be_identity, visible_column};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::SequenceOption;

fn kind(always: bool) -> Identity {
    if always { Identity::Always } else { Identity::ByDefault }
}

fn not_identity(column: &str, table: &str) -> SqlError {
    let message = format!("column \"{column}\" of relation \"{table}\" is not an identity column");
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

impl DdlRun<'_> {
    pub(super) async fn add_identity(
        &mut self,
        mut relation: RelationDescriptor,
        name: &str,
        always: bool,
        options: &[SequenceOption],
    ) -> Result<()> {
        let table_name = relation.name.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&table_name)) };
        let column = visible_column(table, name, &table_name)?;
        let refuse = |what: &str| {
            let message = format!("column \"{name}\" of relation \"{table_name}\" {what}");
            Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
        };
        if !column.not_null {
            return refuse("must be declared NOT NULL before identity can be added");
        }
        if column.identity.is_some() {
            return refuse("is already an identity column");
        }
        if column.default.is_some() {
            return refuse("already has a default value");
        }
        may_be_identity(column.ty)?;
        column.identity = Some(kind(always));
        let (column, ty) = (column.id, column.ty);
        self.own_sequence(&mut relation, column, ty, options).await?;
        self.changes.put_relation(relation);
        Ok(())
    }

    /// SET GENERATED, and options of the column's sequence.
    pub(super) fn set_identity(&mut self, id: Oid, name: &str, always: Option<bool>, options: &[SequenceOption]) -> Result<()> {
        let mut relation = self.current(id)?;
        let table_name = relation.name.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&table_name)) };
        let column = visible_column(table, name, &table_name)?;
        let Some(identity) = column.identity else { return Err(not_identity(name, &table_name)) };
        column.identity = Some(always.map_or(identity, kind));
        let sequence = column.owned_sequence;
        self.changes.put_relation(relation);
        match sequence {
            Some(sequence) if !options.is_empty() => self.change_sequence(sequence, options),
            _ => Ok(()),
        }
    }

    pub(super) fn drop_identity(&mut self, id: Oid, name: &str, if_exists: bool) -> Result<()> {
        let mut relation = self.current(id)?;
        let table_name = relation.name.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&table_name)) };
        let column = visible_column(table, name, &table_name)?;
        if column.identity.take().is_none() {
            let error = not_identity(name, &table_name);
            if if_exists {
                self.notice(SqlState::SUCCESS, format!("{}, skipping", error.message));
                return Ok(());
            }
            return Err(error);
        }
        column.default = None;
        if let Some(sequence) = column.owned_sequence.take() {
            self.changes.drop_relation(sequence);
        }
        self.changes.put_relation(relation);
        Ok(())
    }
}
