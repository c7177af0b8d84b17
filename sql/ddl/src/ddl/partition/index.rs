//! Indexes of partitions: those that stand for one of the table, and those that only a partition has.
//!
//! `CREATE INDEX … ON ONLY table` makes the whole index at once, but it counts as invalid until each partition has said how its part of it is called. So a restored dump,
//! which makes the partitions' indexes first and attaches them, does the work once.

use sqlparser::ast;

use super::attach::{keep_index, same_index};
use super::settle::is_own;
use crate::catalog::descriptor::*;
use crate::catalog::partition::{as_table, division, has_index, parts};
use crate::ddl::column::forget_unused_expressions;
use crate::ddl::names::display;
use crate::ddl::{DdlRun, Job};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AlterAction, ConstraintDefinition, CreateIndex, IndexElement, IndexTarget, KeyDefinition, Rule};

impl DdlRun<'_> {
    /// Lets a new index of a partition stand for one that `ONLY` its table has, if there is one like it. `false`: it is the partition's alone.
    pub(in crate::ddl) async fn claim_index(
        &mut self,
        partition: &RelationDescriptor,
        table: &RelationDescriptor,
        new: &IndexDescriptor,
    ) -> Result<bool> {
        let (Some(partitioned), Some(own), Some(of)) = (&table.partitioned, table.table(), &partition.partition) else {
            return Ok(false);
        };
        let waits = |i: &&IndexDescriptor| {
            i.alone && !is_own(i, partition.id) && has_index(partitioned, partition.id, i) && !of.indexes.contains_key(&i.oid)
        };
        let Some(found) = own.all_indexes().filter(waits).find(|i| same_index((own, new), (own, *i))) else { return Ok(false) };
        let constraint = if new.constraint.is_some() { Some(self.store.allocate_oid().await?) } else { None };
        let name = new.name.trim_start_matches(MARKER).to_owned();
        let mut changed = partition.clone();
        if let Some(of) = &mut changed.partition {
            of.indexes.insert(found.oid, OwnIndex { oid: new.oid, name, constraint, loose: true });
        }
        self.changes.put_relation(changed);
        Ok(true)
    }

    /// ADD PRIMARY KEY and UNIQUE of a partition.
    pub(super) async fn key_of_partition(
        &mut self,
        partition: &RelationDescriptor,
        constraint: &ConstraintDefinition,
        key: &KeyDefinition,
    ) -> Result<()> {
        let Some(of) = &partition.partition else { return Err(SqlError::internal("a partition that is none")) };
        let table = self.current(of.table)?;
        let shown = as_table(partition, &table).ok_or_else(|| SqlError::internal("a partition of no table"))?;
        let Some(own) = shown.table() else { return Err(SqlError::internal("a partition of no table")) };
        if key.primary && own.all_indexes().any(|i| matches!(i.constraint, Some(ConstraintKind::Primary(_)))) {
            let message = format!("multiple primary keys for table \"{}\" are not allowed", partition.name);
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        if let Some(missing) = key.columns.iter().find(|name| own.column_named(name).is_none_or(|c| c.hidden)) {
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{missing}\" named in key does not exist")));
        }
        let name = match &constraint.name {
            Some(name) => name.clone(),
            None if key.primary => self.choose_name(partition.schema, &partition.name, "", "pkey", &[]),
            None => self.choose_name(partition.schema, &partition.name, &key.columns.join("_"), "key", &[]),
        };
        if key.primary {
            let nullable: Vec<u32> =
                key.columns.iter().filter_map(|name| own.column_named(name)).filter(|c| !c.not_null).map(|c| c.id).collect();
            for column in nullable.iter().filter_map(|id| own.column(*id)) {
                self.jobs.push(self.not_null_rows(partition, &column.name));
            }
            self.change_part(partition, |part| part.not_null.extend(nullable))?;
        }
        let element = |name: &String| IndexElement {
            target: IndexTarget::Column(name.clone()),
            collation: None,
            class: None,
            descending: false,
            nulls_first: None,
        };
        let create = CreateIndex {
            name: Some(name),
            unique: true,
            concurrently: false,
            if_not_exists: false,
            only: self.only,
            table: ast::ObjectName(vec![]),
            method: None,
            keys: key.columns.iter().map(element).collect(),
            include: key.include.clone(),
            nulls_not_distinct: key.nulls_not_distinct,
            with: key.with.clone(),
            tablespace: key.tablespace.clone(),
            predicate: None,
        };
        let oid = self.store.allocate_oid().await?;
        let kind = if key.primary { ConstraintKind::Primary(oid) } else { ConstraintKind::Unique(oid) };
        let table = self.current(table.id)?;
        self.index_on(table, &create, Some((partition, Some(kind)))).await
    }

    /// ADD of a constraint of a partition whose index is not unique: EXCLUDE, a key WITHOUT OVERLAPS, or a DEFERRABLE key.
    pub(super) async fn checked_key_of_partition(
        &mut self,
        partition: &RelationDescriptor,
        constraint: &ConstraintDefinition,
    ) -> Result<()> {
        let Some(of) = &partition.partition else { return Err(SqlError::internal("a partition that is none")) };
        let before = self.as_shown(partition.clone());
        let mut shown = before.clone();
        match &constraint.rule {
            Rule::Exclude(exclusion) => self.add_exclusion(&mut shown, constraint, exclusion).await?,
            Rule::TemporalKey(key) => self.add_temporal_key(&mut shown, constraint, key).await?,
            Rule::Key(key) => self.add_key(&mut shown, constraint, key).await?,
            _ => return Err(SqlError::internal("a constraint without an index")),
        };
        let missing = || SqlError::internal("the index vanished");
        let (own, old) = shown.table().zip(before.table()).ok_or_else(missing)?;
        let index = own.indexes.last().ok_or_else(missing)?;
        for column in own.columns.iter().filter(|column| column.not_null && old.column(column.id).is_some_and(|old| !old.not_null)) {
            self.jobs.push(self.not_null_rows(partition, &column.name));
            self.change_part(partition, |part| part.not_null.push(column.id))?;
        }
        let mut table = self.current(of.table)?;
        keep_index(&mut table, own, index, partition.id)?;
        let kept = table.table().and_then(|table| table.indexes.last()).cloned().ok_or_else(missing)?;
        if self.claim_index(partition, &table, &kept).await? {
            return Ok(());
        }
        if kept.exclusion.is_none() {
            return Err(SqlError::unsupported("a DEFERRABLE constraint that only a partition has"));
        }
        if let Rule::TemporalKey(key) = &constraint.rule {
            self.refuse_empty_periods(partition, key);
        }
        self.hide_until_filled(&mut table, kept.id);
        self.jobs.push(Job::CheckExclusion { table: table.id, index: kept.id });
        self.changes.put_relation(table);
        Ok(())
    }

    /// ALTER INDEX of an index that a partition has.
    pub(in crate::ddl) fn alter_partition_index(&mut self, id: Oid, name: &str, actions: &[AlterAction]) -> Result<()> {
        let mut name = name.to_owned();
        for action in actions {
            let mut partition = self.current(id)?;
            let schema = partition.schema;
            let vanished = || SqlError::internal("the index vanished");
            let Some(of) = &mut partition.partition else { return Err(vanished()) };
            let (oid, own) = of.indexes.iter_mut().find(|(_, own)| own.name == name).ok_or_else(vanished)?;
            match action {
                AlterAction::RenameTo(to) => {
                    self.must_be_free(schema, to)?;
                    own.name.clone_from(to);
                    name.clone_from(to);
                    self.changes.put_relation(partition);
                }
                AlterAction::AttachIndex(other) => {
                    let oid = *oid;
                    self.attach_index(id, oid, &name, other)?;
                }
                AlterAction::SetParameters(with) => {
                    crate::ddl::sharding::refuse_on_partition(&name, &self.storage_options(with, Some("btree"))?)?
                }
                AlterAction::ResetParameters(_) => {}
                AlterAction::Harmless(advice) => self.no_effect(&advice.words),
                _ => return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table"))),
            }
        }
        Ok(())
    }

    /// `ALTER INDEX name ATTACH PARTITION other`. `index` is of `parent`: by its OID in the table that has the rows.
    pub(in crate::ddl) fn attach_index(&mut self, parent: Oid, index: Oid, name: &str, other: &ast::ObjectName) -> Result<()> {
        let last = self.split_name(other)?.1;
        let owner = self.find(other)?.and_then(|id| self.catalog().relations.get(&id)).filter(|r| r.name != last).cloned();
        let Some(owner) = owner else {
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", display(other))));
        };
        let refuse = |code, detail: String| {
            let message = format!("cannot attach index \"{last}\" as a partition of index \"{name}\"");
            Err(SqlError::new(code, message).detail(detail))
        };
        let mut changed = owner.as_ref().clone();
        let Some(of) = changed.partition.as_mut().filter(|of| of.parent == parent) else {
            let parent = self.current(parent)?.name;
            let detail = format!("Index \"{last}\" is not an index on any partition of table \"{parent}\".");
            return refuse(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, detail);
        };
        let Some((held, own)) = of.indexes.iter().find(|(_, own)| own.name == last).map(|(oid, own)| (*oid, own.clone())) else {
            return Err(SqlError::internal("the index vanished"));
        };
        let table = self.current(of.table)?;
        if held != index {
            let Some(there) = table.table() else { return Err(SqlError::internal("an index of no table")) };
            let found = |oid: Oid| there.all_indexes().find(|i| i.oid == oid);
            let (Some(a), Some(b)) = (found(held), found(index)) else { return Err(SqlError::internal("the index vanished")) };
            // A loose index stands for one of the table only because it came first.
            let is_loose = own.loose && !is_own(a, owner.id) && of.indexes.get(&index).is_some_and(|waiting| waiting.loose);
            if !is_own(a, owner.id) && !is_loose {
                let detail = format!("Index \"{last}\" is already attached to another index.");
                return refuse(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, detail);
            }
            let waiting = of.indexes.get(&index).cloned();
            if waiting.as_ref().is_some_and(|own| !own.loose) {
                let detail = format!("Another index is already attached for partition \"{}\".", owner.name);
                return refuse(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, detail);
            }
            if !same_index((there, a), (there, b)) {
                return refuse(SqlState::INVALID_OBJECT_DEFINITION, "The index definitions do not match.".into());
            }
            let Some(waiting) = waiting else {
                self.stand_for(owner.id, held, index)?;
                let table = self.current(table.id)?;
                self.complete_index(table, index);
                return Ok(());
            };
            // The two are alike: the one that waited stays the partition's own, with the entries of the other.
            of.indexes.insert(held, OwnIndex { loose: is_loose, ..waiting });
        }
        of.indexes.insert(index, OwnIndex { loose: false, ..own });
        self.changes.put_relation(changed);
        let table = self.current(table.id)?;
        self.complete_index(table, index);
        Ok(())
    }

    /// Has a partition's own index be its part of one of the table, which has the rows of all partitions.
    fn stand_for(&mut self, partition: Oid, held: Oid, index: Oid) -> Result<()> {
        let mut changed = self.current(partition)?;
        let Some(of) = &mut changed.partition else { return Err(SqlError::internal("a partition that is none")) };
        let Some(own) = of.indexes.remove(&held) else { return Err(SqlError::internal("the index vanished")) };
        of.indexes.insert(index, OwnIndex { loose: false, ..own });
        let mut table = self.current(of.table)?;
        self.changes.put_relation(changed);
        if let RelationKind::Table(there) = &mut table.kind {
            for gone in there.indexes.extract_if(.., |i| i.oid == held) {
                self.changes.discard_index(there.storage_id, gone.id);
            }
        }
        // What its own partitions have of it is of the table's index now.
        let below: Vec<Oid> = division(&table, partition).map(parts).unwrap_or_default().iter().map(|p| p.relation).collect();
        self.changes.put_relation(table);
        for id in below {
            let mut partition = self.current(id)?;
            let Some(of) = &mut partition.partition else { continue };
            let Some(own) = of.indexes.remove(&held) else { continue };
            of.indexes.insert(index, own);
            self.changes.put_relation(partition);
        }
        Ok(())
    }

    /// Partitions that have an index like a new one of their table keep none twice.
    pub(in crate::ddl) fn adopt_indexes(&mut self, table: Oid, index: Oid) -> Result<()> {
        let relation = self.current(table)?;
        let (Some(partitioned), Some(there)) = (&relation.partitioned, relation.table()) else { return Ok(()) };
        let Some(new) = there.all_indexes().find(|i| i.oid == index) else { return Ok(()) };
        for part in parts(&partitioned.division) {
            let alike = |i: &&IndexDescriptor| is_own(i, part.relation) && !i.alone && same_index((there, *i), (there, new));
            let Some(held) = there.indexes.iter().find(alike).map(|i| i.oid) else { continue };
            // The partition above may have brought one.
            let of = self.current(part.relation)?.partition;
            if of.is_some_and(|of| of.indexes.contains_key(&held) && !of.indexes.contains_key(&index)) {
                self.stand_for(part.relation, held, index)?;
            }
        }
        Ok(())
    }

    /// An index that was made for `ONLY` its table counts as valid when every partition has its part of it.
    fn complete_index(&mut self, mut table: RelationDescriptor, index: Oid) {
        let Some(partitioned) = &table.partitioned else { return };
        let Some(found) = table.table().and_then(|t| t.all_indexes().find(|i| i.oid == index)).filter(|i| i.alone) else { return };
        let attached = |part: &&Part| {
            let relation = self.catalog().relations.get(&part.relation);
            relation.and_then(|r| r.partition.as_ref()?.indexes.get(&index)).is_some_and(|own| !own.loose)
        };
        let concerned = parts(&partitioned.division).into_iter().filter(|part| has_index(partitioned, part.relation, found));
        if !concerned.collect::<Vec<_>>().iter().all(attached) {
            return;
        }
        if let RelationKind::Table(own) = &mut table.kind {
            let all = std::iter::once(&mut own.primary).chain(&mut own.indexes);
            all.filter(|i| i.oid == index).for_each(|i| i.alone = false);
        }
        self.changes.put_relation(table);
    }

    /// DROP INDEX of one that a partition has.
    pub(in crate::ddl) fn drop_partition_index(&mut self, partition: &RelationDescriptor, name: &str, cascade: bool) -> Result<()> {
        let vanished = || SqlError::internal("the index vanished");
        let Some(of) = &partition.partition else { return Err(vanished()) };
        let (index, own) = of.indexes.iter().find(|(_, own)| own.name == name).ok_or_else(vanished)?;
        let needed = |message: String, hint: String| Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).hint(hint));
        if own.constraint.is_some() {
            let on = format!("constraint {name} on table {}", partition.name);
            return needed(format!("cannot drop index {name} because {on} requires it"), format!("You can drop {on} instead."));
        }
        if !self.discard_own_index(partition, *index)? {
            let above = self.name_above(of, *index);
            return needed(
                format!("cannot drop index {name} because index {above} requires it"),
                format!("You can drop index {above} instead."),
            );
        }
        self.drop_keys_without_index(of.table, name, &format!("index {name}"), cascade)
    }

    /// What the index is called one level up.
    fn name_above(&self, of: &PartitionOf, index: Oid) -> String {
        let relation = self.catalog().relations.get(&of.parent);
        let there = |r: &RelationDescriptor| match &r.partition {
            Some(of) => Some(of.indexes.get(&index)?.name.clone()),
            None => Some(r.table()?.all_indexes().find(|i| i.oid == index)?.name.clone()),
        };
        relation.and_then(|r| there(r)).unwrap_or_default()
    }

    /// Removes an index that a partition has for itself, or one that is not attached yet. `false`: it stands for one of the table.
    pub(super) fn discard_own_index(&mut self, partition: &RelationDescriptor, index: Oid) -> Result<bool> {
        let Some(of) = &partition.partition else { return Ok(false) };
        let mut table = self.current(of.table)?;
        let RelationKind::Table(there) = &mut table.kind else { return Ok(false) };
        if let Some(at) = there.indexes.iter().position(|i| i.oid == index && is_own(i, partition.id)) {
            crate::ddl::index::discard(self.changes, there.storage_id, &there.indexes.remove(at));
            forget_unused_expressions(there);
            self.changes.put_relation(table);
        } else if !of.indexes.get(&index).is_some_and(|own| own.loose) {
            return Ok(false);
        }
        let mut changed = partition.clone();
        if let Some(of) = &mut changed.partition {
            of.indexes.remove(&index);
        }
        self.changes.put_relation(changed);
        Ok(true)
    }
}

/// A new index of a partition, as the table keeps it.
pub(in crate::ddl) type OfPartition<'p> = (&'p RelationDescriptor, Option<ConstraintKind>);
