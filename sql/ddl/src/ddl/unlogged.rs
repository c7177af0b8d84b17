//! PostgreSQL's rules for unlogged tables. Such a table is durable here, so they apply only at release 18: earlier
//! releases of Meridian accepted these statements. The rule for published tables always applies, because their changes would be lost.

use super::DdlRun;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::replication::{Definitions, recording};
use crate::error::{Result, SqlError, SqlState};
use crate::types::release::Release;

/// Refuses `UNLOGGED` for a new partitioned table.
pub(super) fn refuse_unlogged_partitioned(relation: &RelationDescriptor) -> Result<()> {
    if relation.unlogged && Release::is_18() {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "partitioned tables cannot be unlogged"));
    }
    Ok(())
}

impl DdlRun<'_> {
    /// Tells the client what `UNLOGGED` does to a table.
    pub(super) fn notice_unlogged_table(&mut self) {
        self.notice(SqlState::WARNING, "an unlogged table is as durable as any other, but change streams skip it".to_owned());
    }

    /// What streams the changes of a table by name: a publication, or the slot of `meridian changes --table`.
    fn consumer_of(&self, relation: &RelationDescriptor) -> Result<Option<String>> {
        let catalog = self.catalog();
        let definitions = Definitions::in_database(catalog, relation.database);
        if definitions.publications.iter().any(|publication| publication.tables.contains_key(&relation.id)) {
            return Ok(Some("a publication".to_owned()));
        }
        let lineage: Vec<&RelationDescriptor> =
            std::iter::successors(Some(relation), |below| Some(&**catalog.relations.get(&below.partition.as_ref()?.parent)?)).collect();
        let mut slots = definitions.recording.iter().flatten();
        let slot = slots.find(|(_, names)| !names.is_empty() && lineage.iter().any(|table| recording::is_named(names, catalog, table)));
        Ok(slot.map(|(slot, _)| format!("replication slot \"{slot}\"")))
    }

    /// Refuses `SET [UN]LOGGED` of a partitioned table, and where a logged table would refer to an unlogged one.
    pub(super) fn may_set_logged(&self, id: Oid, logged: bool) -> Result<()> {
        let relation = self.current(id)?;
        if !logged && let Some(consumer) = self.consumer_of(&relation)? {
            let message = format!("cannot change table \"{}\" to unlogged because it is part of {consumer}", relation.name);
            return Err(
                SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).detail("Unlogged relations cannot be replicated.")
            );
        }
        let Some(table) = relation.table().filter(|_| Release::is_18()) else { return Ok(()) };
        let (name, word) = (&relation.name, if logged { "logged" } else { "unlogged" });
        if relation.partitioned.is_some() {
            let message = format!("ALTER action SET {} cannot be performed on relation \"{name}\"", word.to_uppercase());
            return Err(
                SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).detail("This operation is not supported for partitioned tables.")
            );
        }
        let related: Vec<Oid> =
            if logged { table.foreign_keys.iter().map(|key| key.referenced_table).collect() } else { table.referenced_by.clone() };
        let mut others = related.iter().filter(|other| **other != id).filter_map(|other| self.catalog().relations.get(other));
        let Some(other) = others.find(|other| other.unlogged == logged && relation.unlogged == logged) else { return Ok(()) };
        let opposite = if logged { "unlogged" } else { "logged" };
        let message = format!("could not change table \"{name}\" to {word} because it references {opposite} table \"{}\"", other.name);
        Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message))
    }
}
