//! `CONFIGURE ZONE`

use meridian_txn::api::NodeInfo;
use meridian_txn::api::span_config::{Constraint, Demanded};
use sqlparser::ast;

use crate::catalog::descriptor::*;
use crate::catalog::locality::Zone;
use crate::catalog::store::Descriptor;
use crate::ddl::DdlRun;
use crate::ddl::names::display;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ZoneChange, ZoneTarget};

impl DdlRun<'_> {
    /// Changes the zone of an object.
    pub(super) fn configure_zone(&mut self, of: &ZoneTarget, change: &ZoneChange) -> Result<()> {
        match of {
            ZoneTarget::Database(name) => {
                let mut database = self.database_called(name)?;
                database.zone = self.changed_zone(database.zone, change)?;
                self.changes.put(Descriptor::Database(database));
                Ok(())
            }
            ZoneTarget::Index { name, index } => {
                let (table, index) = self.index_called(name, index.as_deref())?;
                self.configure_index(table, &index, change)
            }
            ZoneTarget::Partition { name, table } => {
                let (partition, table) = (self.relation(name)?, self.relation(table)?);
                let within = |of: &PartitionOf| of.table == table.id || of.parent == table.id;
                if !partition.partition.as_ref().is_some_and(within) {
                    let message = format!("\"{}\" is not a partition of \"{}\"", partition.name, table.name);
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                self.configure_relation(partition, change)
            }
            ZoneTarget::Table(name) => {
                let relation = self.relation(name)?;
                self.configure_relation(relation, change)
            }
        }
    }

    fn configure_relation(&mut self, mut relation: RelationDescriptor, change: &ZoneChange) -> Result<()> {
        let has_rows = relation.table().is_some() || relation.partition.is_some();
        if !has_rows || self.is_temporary(&relation) {
            let message = format!("relation \"{}\" has no rows that could be placed", relation.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        relation.zone = self.changed_zone(relation.zone, change)?;
        self.changes.put_relation(relation);
        Ok(())
    }

    /// The table of `t@i` or `i`, and the index.
    fn index_called(&self, name: &ast::ObjectName, index: Option<&str>) -> Result<(RelationDescriptor, String)> {
        if let Some(index) = index {
            return Ok((self.relation(name)?, index.to_owned()));
        }
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{}\" does not exist", display(name)));
        let table = self.find(name)?.ok_or_else(missing)?;
        Ok((self.current(table)?, self.split_name(name)?.1))
    }

    fn configure_index(&mut self, mut relation: RelationDescriptor, name: &str, change: &ZoneChange) -> Result<()> {
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist"));
        let RelationKind::Table(table) = &mut relation.kind else { return Err(missing()) };
        let index = std::iter::once(&mut table.primary).chain(&mut table.indexes).find(|index| index.name == name).ok_or_else(missing)?;
        index.zone = self.changed_zone(index.zone.take(), change)?;
        self.changes.put_relation(relation);
        Ok(())
    }

    fn changed_zone(&mut self, zone: Option<Box<Zone>>, change: &ZoneChange) -> Result<Option<Box<Zone>>> {
        let ZoneChange::Using(variables) = change else { return Ok(None) };
        let zone = with_variables(zone.map(|zone| *zone).unwrap_or_default(), variables, &self.store.kv().nodes())?;
        for (name, value) in variables {
            // Small ranges do not merge yet, and old versions are kept for --gc-ttl everywhere: what reads in the past rest on is one time for all.
            if matches!(name.as_str(), "range_min_bytes" | "gc.ttlseconds") && value.is_some() {
                self.no_effect(name);
            }
        }
        Ok((!zone.is_empty()).then(|| Box::new(zone)))
    }
}

/// The zone after `USING variables`, if the cluster of `nodes` can meet it.
pub fn with_variables(mut zone: Zone, variables: &[(String, Option<String>)], nodes: &[NodeInfo]) -> Result<Zone> {
    variables.iter().try_for_each(|(name, value)| zone.set(name, value.as_deref()))?;
    zone.check()?;
    zone.demands().try_for_each(|constraint| must_be_met_somewhere(constraint, nodes))?;
    Ok(zone)
}

/// `42704` for a place where no node stands.
fn must_be_met_somewhere(constraint: &Constraint, nodes: &[NodeInfo]) -> Result<()> {
    if constraint.demanded == Demanded::Prohibited || nodes.iter().any(|node| constraint.admits(&node.locality)) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("no node stands where {constraint} wants it"))
        .hint("SHOW REGIONS FROM CLUSTER says where nodes stand."))
}
