//! Schema changes of the foreign keys that only one partition has. How they are stored: `catalog::partition::foreign_key`.

use crate::catalog::descriptor::*;
use crate::catalog::partition::lineage;
use crate::ddl::DdlRun;
use crate::ddl::constraint::constraint_names;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::AlterAction;

impl DdlRun<'_> {
    /// Carries out an action if it names a foreign key that only this partition has, and answers whether it did.
    pub(super) async fn alter_own_foreign_key(&mut self, partition: &RelationDescriptor, action: &AlterAction) -> Result<bool> {
        let (AlterAction::DropConstraint { name, .. }
        | AlterAction::ValidateConstraint(name)
        | AlterAction::AlterConstraint { name, .. }
        | AlterAction::AlterConstraintOptions { name, inherit: None, .. }
        | AlterAction::RenameConstraint { from: name, .. }) = action
        else {
            return Ok(false);
        };
        let Some(of) = &partition.partition else { return Ok(false) };
        let mut table = self.current(of.table)?;
        let RelationKind::Table(own) = &mut table.kind else { return Ok(false) };
        let is_named = |key: &&mut ForeignKeyDescriptor| key.partition() == Some(partition.id) && key.shown_name() == name;
        let Some(key) = own.foreign_keys.iter_mut().find(is_named) else { return Ok(false) };
        match action {
            AlterAction::RenameConstraint { to, .. } => {
                if constraint_names(&self.as_shown(partition.clone())).contains(to) {
                    let message = format!("constraint \"{to}\" for relation \"{}\" already exists", partition.name);
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                key.name.clone_from(to);
                key.set_partition(Some(partition.id));
                self.changes.put_relation(table);
            }
            AlterAction::AlterConstraint { deferrable, initially_deferred, .. } => {
                self.alter_constraint(of.table, &key.name, *deferrable, *initially_deferred)?
            }
            AlterAction::AlterConstraintOptions { timing, enforced, .. } => {
                self.set_enforced(of.table, &key.name, *enforced)?;
                timing.map_or(Ok(()), |(deferrable, deferred)| self.alter_constraint(of.table, &key.name, deferrable, deferred))?;
            }
            AlterAction::ValidateConstraint(_) => self.validate_constraint(of.table, &key.name)?,
            _ => self.drop_constraint(of.table, &key.name, false, false).await?,
        }
        Ok(true)
    }

    /// Removes the foreign keys of partitions that have left `table`, and stores the table.
    pub(super) fn put_without_keys_of(&mut self, mut table: RelationDescriptor, has_left: impl Fn(Oid) -> bool) {
        let (id, mut released) = (table.id, Vec::new());
        if let RelationKind::Table(own) = &mut table.kind {
            for key in own.foreign_keys.extract_if(.., |key| key.partition().is_some_and(&has_left)) {
                table.set_on_delete.remove(&key.oid);
                released.push(key.referenced_table);
            }
            released.retain(|target| own.foreign_keys.iter().all(|key| key.referenced_table != *target));
        }
        self.changes.put_relation(table);
        released.into_iter().for_each(|target| self.forget_reference(target, id));
    }
}

/// Removes the keys that a new key of a parent replaces. As in PostgreSQL, that is the first equal key of each partition.
pub(in crate::ddl) fn merge_foreign_keys(table: &mut RelationDescriptor, new: &ForeignKeyDescriptor) {
    let is_below = |partition: Oid| new.partition().is_none_or(|above| above != partition && lineage(table, partition).contains(&above));
    let is_replaced = |key: &&ForeignKeyDescriptor| {
        key.partition().is_some_and(is_below)
            && table.options_of_key(key.oid) == table.options_of_key(new.oid)
            && **key == ForeignKeyDescriptor { oid: key.oid, name: key.name.clone(), ..new.clone() }
    };
    let equal: Vec<&ForeignKeyDescriptor> = table.table().iter().flat_map(|own| &own.foreign_keys).filter(is_replaced).collect();
    let is_first = |key: &ForeignKeyDescriptor| {
        let holders = key.partition().map(|partition| lineage(table, partition)).unwrap_or_default();
        // The key of a partition above takes precedence, because this partition has inherited it.
        let first = holders.iter().find_map(|holder| equal.iter().find(|other| other.partition() == Some(*holder)));
        first.is_some_and(|first| first.oid == key.oid)
    };
    let replaced: Vec<Oid> = equal.iter().filter(|key| is_first(key)).map(|key| key.oid).collect();
    if let RelationKind::Table(own) = &mut table.kind {
        own.foreign_keys.retain(|key| !replaced.contains(&key.oid));
    }
}
