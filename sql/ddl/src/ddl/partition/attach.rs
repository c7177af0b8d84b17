//! ATTACH and DETACH PARTITION.
//!
//! Either way the rows are copied by an ordinary INSERT, since a partition's rows lie in its table's storage, and then the relation changes its kind under its own name
//! and OID. What it had keeps its names: its indexes stand for those of the table that are alike, and others are kept for it alone. A table that is partitioned itself
//! brings its partitions along, and takes them away again.

use std::collections::BTreeMap;

use sqlparser::ast;

use super::bound_order::set_bound_order;
use super::identity::{forget_shared_identities, refuse_own_identity};
use super::referenced::Relocation;
use super::settle::{is_declared, is_own};
use super::{must_be_empty, must_have_partition_key, next_number, window_on};
use crate::catalog::descriptor::*;
use crate::catalog::options::ForeignKeyOptions;
use crate::catalog::partition::{
    as_declared, as_table, column_order, condition, constraint, division, is_covered_by, lineage, parts, reference_name,
    renumber_references, renumbered,
};
use crate::ddl::column::{expression_column, forget_unused_expressions};
use crate::ddl::inherited_checks::must_have_checks;
use crate::ddl::names::quote;
use crate::ddl::{DdlRun, Job, JobError, VALUES};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{BoundDefinition, Detach};
use crate::types::format_type;

impl DdlRun<'_> {
    /// ATTACH PARTITION: the table's rows are written as the partition's, then its name stands for those.
    pub(in crate::ddl) fn attach_partition(&mut self, parent: Oid, name: &ast::ObjectName, bound: &BoundDefinition) -> Result<()> {
        let (parent, child) = (self.current(parent)?, self.relation(name)?);
        let mut table = self.divided(&parent).map_err(|mut error| {
            error.message.insert_str(0, "table ");
            error
        })?;
        self.refuse_to_attach(&table, &parent, &child)?;
        crate::ddl::colocation::refuse(&child, "be a partition")?;
        for index in child.table().into_iter().flat_map(|table| table.all_indexes()) {
            crate::ddl::sharding::refuse_on_partition(&index.name, &index.options)?;
        }
        let whole = if parent.id == table.id { as_declared(&table) } else { as_table(&parent, &table).unwrap_or_else(|| table.clone()) };
        let columns = fitting_columns(&whole, &child)?;
        let child_keys = child.table().into_iter().flat_map(|own| &own.columns).filter(|column| column.partition_key);
        child_keys.filter_map(|key| key.generated.as_deref()).try_for_each(|text| self.must_route_under_collations(&table, text))?;
        let bound = self.bound(&table, parent.id, &child.name, bound)?;
        let part = self.part_of(&mut table, &whole, &child, bound)?;
        let (Some(own), Some(divided)) = (table.table(), division(&table, parent.id)) else {
            return Err(SqlError::internal("partitions of no table"));
        };
        let conditions: Vec<String> =
            [condition(own, parent.id, divided, &part.bound), constraint(&table, parent.id)].into_iter().flatten().collect();
        if !conditions.is_empty() {
            let message = format!("partition constraint of relation \"{}\" is violated by some row", child.name);
            let rows = format!("{} WHERE NOT coalesce({}, false)", self.qualified(&child), conditions.join(" AND "));
            self.jobs.push(must_be_empty(rows, message, &child));
        }
        self.add_part(&mut table, parent.id, part)?;
        let columns = columns.iter().map(|c| quote(c)).collect::<Vec<_>>().join(", ");
        let (to, from, table_id) = (self.qualified(&table), self.qualified(&child), table.id);
        self.changes.put_relation(table);
        for key in child.table().iter().flat_map(|own| &own.foreign_keys) {
            self.note_reference(key.referenced_table, table_id);
        }
        self.jobs.push(Job::Run(format!("INSERT INTO {to} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} FROM {from}")));
        self.jobs.push(Job::BecomePartition { table: child.id, parent: table_id });
        Ok(())
    }

    fn refuse_to_attach(&self, table: &RelationDescriptor, parent: &RelationDescriptor, child: &RelationDescriptor) -> Result<()> {
        if child.partition.is_some() {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is already a partition", child.name)));
        }
        let Some(own) = child.table().filter(|_| child.materialized.is_none()) else {
            let message = format!("ALTER action ATTACH PARTITION cannot be performed on relation \"{}\"", child.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        if child.id == table.id {
            let detail = format!("\"{}\" is already a child of \"{}\".", parent.name, child.name);
            return Err(SqlError::new(SqlState::DUPLICATE_TABLE, "circular inheritance not allowed").detail(detail));
        }
        if !child.parents.is_empty() || !self.heirs_of(child.id).is_empty() {
            let which = if child.parents.is_empty() { "parent" } else { "child" };
            let message = format!("cannot attach inheritance {which} as partition");
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        self.refuse_transition_triggers(child, "a partition", "on partitions")?;
        if child.locality.is_some() {
            return Err(SqlError::unsupported("ATTACH PARTITION of a table with a locality"));
        }
        refuse_own_identity(child)?;
        for referring in own.referenced_by.iter().filter_map(|by| self.catalog().relations.get(by)) {
            let keys = referring.table().into_iter().flat_map(|table| &table.foreign_keys);
            for key in keys.filter(|key| key.referenced_table == child.id) {
                self.may_refer_to_partition(referring.options_of_key(key.oid).period)?;
                if is_covered_by(self.catalog(), parent.id, &[key.partition().unwrap_or(referring.id)]) {
                    let (name, key) = (&child.name, key.shown_name());
                    let message =
                        format!("cannot attach table \"{name}\" as a partition because it is referenced by foreign key \"{key}\"");
                    return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
                }
            }
        }
        self.must_last_alike(table, child, "attach", &parent.name)
    }

    /// What the table will know of a partition that is a table now. `whole`: the parent as it is shown.
    fn part_of(
        &self,
        table: &mut RelationDescriptor,
        whole: &RelationDescriptor,
        child: &RelationDescriptor,
        bound: PartitionBound,
    ) -> Result<Part> {
        let (Some(own), Some(shown)) = (child.table(), whole.table()) else {
            return Err(SqlError::internal("a partition that is no table"));
        };
        must_have_checks(whole, child)?;
        table.check_options.extend(child.check_options.iter().map(|(oid, options)| (*oid, *options)));
        for key in &own.foreign_keys {
            let is_same = |other: &ForeignKeyDescriptor| {
                same_key((own, key), (shown, other)) && child.options_of_key(key.oid) == whole.options_of_key(other.oid)
            };
            let conflicts = |other: &&ForeignKeyDescriptor| {
                let options = whole.options_of_key(other.oid);
                let opposite = ForeignKeyOptions { not_enforced: !options.not_enforced, ..options };
                same_key((own, key), (shown, other)) && child.options_of_key(key.oid) == opposite
            };
            if let Some(other) = shown.foreign_keys.iter().find(conflicts).filter(|_| !shown.foreign_keys.iter().any(is_same)) {
                let (theirs, name, table) = (other.shown_name(), key.shown_name(), &child.name);
                let message =
                    format!("constraint \"{theirs}\" enforceability conflicts with constraint \"{name}\" on relation \"{table}\"");
                return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
            }
            if key.partition().is_some() || !shown.foreign_keys.iter().any(is_same) {
                keep_foreign_key(table, child, own, key)?;
            }
        }
        let parent_takes_null = |c: &ColumnDescriptor| shown.column_named(&c.name).is_some_and(|other| !other.refuses_null());
        if own.columns.iter().any(|c| c.refuses_null() && !c.not_null && parent_takes_null(c)) {
            let error = SqlError::unsupported("attaching a table with a NOT VALID not-null constraint that its parent lacks");
            return Err(error.hint("Validate the constraint first."));
        }
        let id_there = |id: u32| own.column(id).and_then(|c| shown.column_named(&c.name)).map(|c| c.id);
        let may_be_null = |c: &&ColumnDescriptor| c.not_null && shown.column_named(&c.name).is_some_and(|other| !other.not_null);
        let not_null = own.columns.iter().filter(|c| !c.hidden).filter(may_be_null).filter_map(|c| id_there(c.id)).collect();
        let checks = own.checks.iter().filter(|c| !shown.checks.iter().any(|other| other.name == c.name)).cloned().collect();
        let rows = match &child.partitioned {
            None => PartRows::Numbered(next_number(table)),
            Some(partitioned) => PartRows::Divided(division_of(table, own, &partitioned.division)?),
        };
        let is_primary = |index: &IndexDescriptor| matches!(index.constraint, Some(ConstraintKind::Primary(_)));
        if let Some(primary) = shown.all_indexes().find(|index| is_primary(index))
            && own.all_indexes().any(is_primary)
            && !own.all_indexes().any(|index| index.constraint.is_some() && has_same_entries((own, index), (shown, primary)))
        {
            let message = format!("multiple primary keys for table \"{}\" are not allowed", child.name);
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        for index in own.all_indexes().filter(|i| is_declared(own, i)) {
            let stands = |other: &IndexDescriptor| is_declared(shown, other) && same_index((own, index), (shown, other));
            if index.only.is_some() || !shown.all_indexes().any(stands) {
                keep_index(table, own, index, child.id)?;
            }
        }
        Ok(Part { relation: child.id, bound, rows, checks, not_null })
    }

    /// The end of ATTACH PARTITION. `table` has the rows.
    pub(crate) async fn become_partition(&mut self, id: Oid, table: Oid) -> Result<()> {
        let (mut relation, whole) = (self.current(id)?, self.current(table)?);
        let (Some(partitioned), Some(own)) = (&whole.partitioned, whole.table()) else {
            return Err(SqlError::internal("a partition of no table"));
        };
        let RelationKind::Table(old) = relation.kind.clone() else { return Err(SqlError::internal("a partition that was no table")) };
        let parent = partitioned.path(id).iter().rev().nth(1).map_or(whole.id, |(_, part)| part.relation);
        // What stood for something of its own now stands for something of the table.
        let mut moved = Moved::default();
        let mut of = PartitionOf { table: whole.id, parent, indexes: BTreeMap::new(), constraints: BTreeMap::new() };
        for index in own.all_indexes().filter(|i| is_declared(own, i) && i.only.as_ref().is_none_or(|only| only.relation == id)) {
            let known = old.all_indexes().find(|i| match is_own(index, id) {
                true => i.oid == index.oid,
                false => is_declared(&old, i) && same_index((&old, *i), (own, index)),
            });
            let Some(known) = known else { continue };
            let constraint = index.constraint.and(known.constraint).map(|kind| match kind {
                ConstraintKind::Primary(oid) | ConstraintKind::Unique(oid) => oid,
            });
            moved.indexes.insert(known.oid, index.oid);
            of.indexes.insert(index.oid, OwnIndex { oid: known.oid, name: known.name.clone(), constraint, loose: false });
        }
        let checks = own.checks.iter().filter_map(|c| Some((c.oid, old.checks.iter().find(|o| o.name == c.name)?.oid)));
        let same = |key: &ForeignKeyDescriptor| {
            old.foreign_keys.iter().find(|o| o.partition().is_none() && same_key((&old, *o), (own, key))).map(|o| o.oid)
        };
        let above = lineage(&whole, parent);
        let inherited = own.foreign_keys.iter().filter(|key| key.partition().is_none_or(|only| above.contains(&only)));
        of.constraints = checks.chain(inherited.filter_map(|key| Some((key.oid, same(key)?)))).collect();
        moved.constraints = of.constraints.iter().map(|(there, here)| (*here, *there)).collect();
        moved.columns = old.columns.iter().filter_map(|c| Some((c.id, own.column_named(&c.name)?.id))).collect();
        let mut window = window_on(&whole, parent);
        window.columns = old.columns.iter().filter(|c| !c.hidden).cloned().collect();
        self.changes.discard_storage(old.storage_id);
        for target in old.foreign_keys.iter().map(|key| key.referenced_table).filter(|target| *target != id) {
            self.forget_reference(target, id);
        }
        relation.kind = RelationKind::View(window);
        relation.set_on_delete.clear();
        relation.key_options.clear();
        relation.check_options.clear();
        (relation.partitioned, relation.partition) = (None, Some(of));
        self.move_columns(&mut relation, &moved)?;
        self.changes.put_relation(relation);
        let below = partitioned.part(id).and_then(Part::division).map(parts).unwrap_or_default();
        let relations: Vec<Oid> = below.into_iter().map(|part| part.relation).chain([id]).collect();
        self.follow(relations.iter().copied().filter(|relation| *relation != id), whole.id, &moved)?;
        let relocation = Relocation { from: id, to: whole.id, relations: &relations, columns: &moved.columns };
        self.relocate_references(&old.referenced_by, &relocation)?;
        self.settle_partitions(whole.id).await
    }

    /// Gives the columns of a partition the ids that they have in its new table. They keep their order and their `attnum`s.
    fn move_columns(&mut self, partition: &mut RelationDescriptor, moved: &Moved) -> Result<()> {
        let RelationKind::View(window) = &partition.kind else { return Ok(()) };
        let numbered: Vec<(u32, u32)> = window.columns.iter().map(|c| (partition.attnum(c.id), moved.column(c.id))).collect();
        partition.column_order = column_order(&numbered);
        if let RelationKind::View(window) = &mut partition.kind {
            window.columns.iter_mut().for_each(|column| column.id = moved.column(column.id));
        }
        renumber_references(partition, &|id| moved.column(id));
        self.move_sequences(partition.id, moved)
    }

    /// The sequences that a relation's columns own follow them to their new ids.
    fn move_sequences(&mut self, owner: Oid, moved: &Moved) -> Result<()> {
        for sequence in self.sequences_owned_by(owner) {
            let mut sequence = self.current(sequence)?;
            if let RelationKind::Sequence(SequenceDescriptor { owned_by: Some((_, column)), .. }) = &mut sequence.kind {
                *column = moved.column(*column);
            }
            self.changes.put_relation(sequence);
        }
        Ok(())
    }

    /// Partitions whose table has become part of another, or a table of its own, are of that one now.
    fn follow(&mut self, partitions: impl Iterator<Item = Oid>, table: Oid, moved: &Moved) -> Result<()> {
        for id in partitions {
            let mut partition = self.current(id)?;
            let Some(of) = &mut partition.partition else { continue };
            of.table = table;
            of.indexes = std::mem::take(&mut of.indexes).into_iter().map(|(oid, own)| (moved.index(oid), own)).collect();
            of.constraints = std::mem::take(&mut of.constraints).into_iter().map(|(oid, own)| (moved.constraint(oid), own)).collect();
            let parent = of.parent;
            if let RelationKind::View(window) = &mut partition.kind {
                window.depends_on = if parent == table { vec![table] } else { vec![table, parent] };
            }
            self.move_columns(&mut partition, moved)?;
            self.changes.put_relation(partition);
        }
        Ok(())
    }

    /// DETACH PARTITION: its rows are written to a table of their own.
    pub(in crate::ddl) async fn detach_partition(&mut self, parent: Oid, name: &ast::ObjectName, how: Detach) -> Result<()> {
        let (parent, partition) = (self.current(parent)?, self.relation(name)?);
        let Some(of) = partition.partition.clone().filter(|of| of.parent == parent.id) else {
            let message = format!("relation \"{}\" is not a partition of relation \"{}\"", partition.name, parent.name);
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
        };
        let table = self.current(of.table)?;
        let not_now = |message: String| SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        if how == Detach::Finalize {
            return Err(not_now(format!("cannot complete detaching partition \"{}\"", partition.name))
                .detail("There's no pending concurrent detach."));
        }
        if how == Detach::Concurrently && division(&table, parent.id).is_some_and(|d| d.default_part().is_some()) {
            return Err(not_now("cannot detach partitions concurrently when a default partition exists".into()));
        }
        self.rows_must_not_be_referenced(&table, &partition);
        let copy = self.store.allocate_oid().await?;
        let mut new = apart(&partition, &table, copy)?;
        (new.id, new.name) = (copy, format!("meridian_detached_{copy}"));
        let mut columns = vec![];
        if let RelationKind::Table(own) = &mut new.kind {
            own.foreign_keys.clear();
            for index in std::iter::once(&mut own.primary).chain(&mut own.indexes) {
                index.name = format!("{}_{copy}", index.name);
            }
            columns.extend(own.columns.iter().filter(|c| !c.hidden && c.generated.is_none()).map(|c| quote(&c.name)));
        }
        let (to, from, columns) = (self.qualified(&new), self.qualified(&partition), columns.join(", "));
        self.changes.put_relation(new);
        self.jobs.push(Job::Run(format!("INSERT INTO {to} ({columns}) OVERRIDING SYSTEM VALUE SELECT {columns} FROM {from}")));
        self.jobs.push(Job::LeaveTable { partition: partition.id, copy });
        Ok(())
    }

    /// Rows that other tables refer to must not go.
    fn rows_must_not_be_referenced(&mut self, table: &RelationDescriptor, partition: &RelationDescriptor) {
        let Some(own) = table.table() else { return };
        for child in own.referenced_by.iter().filter_map(|by| self.catalog().relations.get(by)).cloned().collect::<Vec<_>>() {
            let Some(from) = child.table() else { continue };
            // A key that refers to the partition itself, or to one below it, goes along.
            let above = partition.partition.as_ref().map_or(table.id, |of| of.parent);
            let stays = |key: &&ForeignKeyDescriptor| {
                child.is_enforced(key.oid) && is_covered_by(self.catalog(), above, &[child.referenced_by_key(key)])
            };
            for key in from.foreign_keys.iter().filter(stays).collect::<Vec<_>>() {
                let name = |table: &TableDescriptor, id: u32| table.column(id).map(|c| quote(&c.name)).unwrap_or_default();
                let pairs: Vec<(String, String)> =
                    key.columns.iter().zip(&key.referenced_columns).map(|(a, b)| (name(from, *a), name(own, *b))).collect();
                let period = child.options_of_key(key.oid).period.then(|| pairs.len() - 1);
                let operator = |at: usize| if period == Some(at) { "&&" } else { "=" };
                let equal: Vec<String> = pairs.iter().enumerate().map(|(at, (a, b))| format!("c.{a} {} p.{b}", operator(at))).collect();
                let values: Vec<String> = pairs.iter().map(|(_, b)| format!("p.{b}::text")).collect();
                let referring = key.relation(self.catalog(), &child).clone();
                let (rows, here) = (self.qualified(&referring), self.qualified(partition));
                let query = format!("SELECT {} FROM {rows} c JOIN {here} p ON {} LIMIT 1", values.join(", "), equal.join(" AND "));
                let constraint = match self.catalog().relations.get(&child.referenced_by_key(key)).and_then(|r| as_table(r, table)) {
                    Some(referenced) => reference_name(&referenced, partition.id, &child, key),
                    None => reference_name(table, partition.id, &child, key),
                };
                let message = format!("removing partition \"{}\" violates foreign key constraint \"{constraint}\"", partition.name);
                let names: Vec<String> = key.referenced_columns.iter().filter_map(|id| own.column(*id)).map(|c| c.name.clone()).collect();
                let error = JobError {
                    code: SqlState::FOREIGN_KEY_VIOLATION,
                    message,
                    detail: Some(format!("Key ({})=({VALUES}) is still referenced from table \"{}\".", names.join(", "), referring.name)),
                    table: referring.id,
                    constraint: Some(constraint),
                    column: None,
                };
                self.jobs.push(Job::MustBeEmpty { query, error: Box::new(error) });
            }
        }
    }

    /// The end of DETACH PARTITION.
    pub(crate) fn leave_table(&mut self, id: Oid, copy: Oid) -> Result<()> {
        let mut relation = self.current(id)?;
        let Some(of) = relation.partition.clone() else { return Err(SqlError::internal("a partition that is none")) };
        let table = self.current(of.table)?;
        let mut new = apart(&relation, &table, copy)?;
        crate::ddl::sort_keys::take_over(&mut new, &self.current(copy)?);
        let below = table.partitioned.as_ref().and_then(|p| p.part(id)?.division().map(parts)).unwrap_or_default();
        let below: Vec<Oid> = below.into_iter().map(|part| part.relation).collect();
        self.changes.forget_relation(copy);
        self.discard_part(id, of.table);
        let targets: Vec<Oid> = new.table().into_iter().flat_map(|t| t.foreign_keys.iter().map(|key| key.referenced_table)).collect();
        let columns = relation.column_order.iter().copied().zip(1..).filter(|(id, _)| *id != 0).collect();
        (relation.kind, relation.partitioned, relation.partition) = (new.kind, new.partitioned, None);
        (relation.policies, relation.statistics, relation.column_order) = (new.policies, new.statistics, Vec::new());
        relation.set_on_delete = new.set_on_delete;
        (relation.key_options, relation.check_options) = (new.key_options, new.check_options);
        relation.triggers.list.retain(|trigger| trigger.parent.is_none());
        self.changes.put_relation(relation);
        targets.into_iter().for_each(|target| self.note_reference(target, id));
        let moved = Moved {
            indexes: of.indexes.iter().map(|(there, here)| (*there, here.oid)).collect(),
            constraints: of.constraints.clone(),
            columns,
        };
        self.move_sequences(id, &moved)?;
        self.follow(below.iter().copied(), id, &moved)?;
        let relations: Vec<Oid> = below.into_iter().chain([id]).collect();
        let children = self.current(of.table)?.table().map(|table| table.referenced_by.clone()).unwrap_or_default();
        self.relocate_references(&children, &Relocation { from: of.table, to: id, relations: &relations, columns: &moved.columns })?;
        self.prune_trigger_clones(id)
    }
}

/// How what a table calls its own is called by the table that partitions come to.
#[derive(Default)]
struct Moved {
    indexes: BTreeMap<Oid, Oid>,
    constraints: BTreeMap<Oid, Oid>,
    columns: BTreeMap<u32, u32>,
}

impl Moved {
    fn index(&self, oid: Oid) -> Oid {
        self.indexes.get(&oid).copied().unwrap_or(oid)
    }

    fn constraint(&self, oid: Oid) -> Oid {
        self.constraints.get(&oid).copied().unwrap_or(oid)
    }

    fn column(&self, id: u32) -> u32 {
        self.columns.get(&id).copied().unwrap_or(id)
    }
}

/// A partition as a table that has its rows under `storage`.
fn apart(partition: &RelationDescriptor, table: &RelationDescriptor, storage: Oid) -> Result<RelationDescriptor> {
    let Some(mut new) = as_table(partition, table) else { return Err(SqlError::internal("a partition of no table")) };
    let own = new.partitioned.as_ref().map(Partitioned::key).unwrap_or_default();
    let below = division(table, partition.id).map(parts).unwrap_or_default();
    let is_below = |only: &OnlyOf| below.iter().any(|part| part.relation == only.relation);
    let of_below = table.table().into_iter().flat_map(|t| &t.indexes).filter(|i| i.only.as_ref().is_some_and(is_below)).cloned();
    let key = table.table().map_or(&[][..], |t| t.primary.declared());
    let is_key_below = |key: &&ForeignKeyDescriptor| below.iter().any(|part| key.partition() == Some(part.relation));
    let keys_below: Vec<_> = table.table().iter().flat_map(|t| &t.foreign_keys).filter(is_key_below).cloned().collect();
    new.set_on_delete.extend(keys_below.iter().filter_map(|key| Some((key.oid, table.set_on_delete.get(&key.oid)?.clone()))));
    new.key_options.extend(keys_below.iter().filter_map(|key| Some((key.oid, *table.key_options.get(&key.oid)?))));
    let checks_below = below.iter().flat_map(|part| &part.checks);
    new.check_options.extend(checks_below.filter_map(|check| Some((check.oid, *table.check_options.get(&check.oid)?))));
    new.partition = None;
    if let RelationKind::Table(table) = &mut new.kind {
        table.storage_id = storage;
        if table.primary.declared().is_empty() {
            table.primary.keys = key.to_vec();
            table.primary.name = format!("{}_rows", partition.name);
        }
        table.indexes.extend(of_below);
        table.foreign_keys.extend(keys_below);
        table.columns.iter_mut().for_each(|c| c.partition_key &= own.contains(&c.id));
        forget_unused_expressions(table);
        forget_shared_identities(table);
    }
    Ok(renumbered(new))
}

/// The division of a table that becomes a partition of another, in that one's columns and numbers.
fn division_of(table: &mut RelationDescriptor, own: &TableDescriptor, division: &Division) -> Result<Division> {
    let mut moved = Division { key: vec![], parts: vec![], ..division.clone() };
    for id in &division.key {
        let there = column_there(table, own, *id)?;
        if division.by == PartitionBy::Range {
            set_bound_order(table, &moved.key, there, own.column(*id).and_then(|column| column.bound_order.clone()))?;
        }
        moved.key.push(there);
    }
    if let RelationKind::Table(there) = &mut table.kind {
        there.columns.iter_mut().filter(|c| c.index_expression && moved.key.contains(&c.id)).for_each(|c| c.partition_key = true);
    }
    for part in &division.parts {
        let rows = match &part.rows {
            PartRows::Numbered(_) => PartRows::Numbered(next_number(table)),
            PartRows::Divided(division) => PartRows::Divided(division_of(table, own, division)?),
        };
        let not_null = part.not_null.iter().map(|id| column_there(table, own, *id)).collect::<Result<_>>()?;
        moved.parts.push(Part { rows, not_null, ..part.clone() });
    }
    Ok(moved)
}

/// The column of `table` that is called as this one of `own`, or computes the same.
fn column_there(table: &mut RelationDescriptor, own: &TableDescriptor, id: u32) -> Result<u32> {
    let missing = || SqlError::internal("a column that the partitioned table does not have");
    let (name, RelationKind::Table(there)) = (table.name.clone(), &mut table.kind) else { return Err(missing()) };
    let column = own.column(id).ok_or_else(missing)?;
    match &column.generated {
        Some(text) if column.index_expression => expression_column(&name, there, column.shown_name(), text, column.ty, column.typmod),
        _ => there.column_named(&column.name).map(|c| c.id).ok_or_else(missing),
    }
}

/// Keeps an index that the partitioned table does not have, for the one partition that it is of.
pub(super) fn keep_index(table: &mut RelationDescriptor, own: &TableDescriptor, index: &IndexDescriptor, partition: Oid) -> Result<()> {
    let mut kept = index.clone();
    for key in &mut kept.keys {
        key.column = column_there(table, own, key.column)?;
    }
    for column in kept.include.iter_mut().chain(kept.exclusion.iter_mut().flat_map(|exclusion| &mut exclusion.beside)) {
        *column = column_there(table, own, *column)?;
    }
    if kept.only.is_none() {
        kept.name = format!("{MARKER}{}", index.name);
        kept.only = Some(OnlyOf { relation: partition, predicate: None });
    }
    let RelationKind::Table(there) = &mut table.kind else { return Ok(()) };
    kept.id = there.next_index;
    there.next_index += 1;
    let id = kept.id;
    there.indexes.push(kept);
    if index.unique { must_have_partition_key(table, id) } else { Ok(()) }
}

/// Keeps a foreign key that the partitioned table does not have, for the one partition that it is of.
fn keep_foreign_key(
    table: &mut RelationDescriptor,
    child: &RelationDescriptor,
    own: &TableDescriptor,
    key: &ForeignKeyDescriptor,
) -> Result<()> {
    let mut there = |ids: &[u32]| ids.iter().map(|id| column_there(table, own, *id)).collect::<Result<Vec<u32>>>();
    let mut kept = ForeignKeyDescriptor { columns: there(&key.columns)?, ..key.clone() };
    kept.set_partition(key.partition().or(Some(child.id)));
    let set_on_delete = child.set_on_delete.get(&key.oid).map(|ids| there(ids)).transpose()?;
    table.set_on_delete.extend(set_on_delete.map(|ids| (key.oid, ids)));
    table.key_options.extend(child.key_options.get(&key.oid).map(|options| (key.oid, *options)));
    if let RelationKind::Table(there) = &mut table.kind {
        there.foreign_keys.push(kept);
    }
    Ok(())
}

type InTable<'t, T> = (&'t TableDescriptor, &'t T);

fn names(table: &TableDescriptor, ids: impl IntoIterator<Item = u32>) -> Vec<&str> {
    ids.into_iter()
        .filter_map(|id| table.column(id))
        .map(|c| if c.index_expression { c.generated.as_deref().unwrap_or_default() } else { c.name.as_str() })
        .collect()
}

/// Whether two indexes are alike, each over the columns of its own table.
pub(super) fn same_index((own, a): InTable<'_, IndexDescriptor>, (other, b): InTable<'_, IndexDescriptor>) -> bool {
    // An index that a constraint of the table needs must belong to one in the partition.
    let constrained =
        b.constraint.is_none_or(|kind| a.constraint.is_some_and(|own| std::mem::discriminant(&own) == std::mem::discriminant(&kind)));
    constrained && has_same_entries((own, a), (other, b))
}

/// Whether two indexes are alike, apart from the constraints that they belong to.
fn has_same_entries((own, a): InTable<'_, IndexDescriptor>, (other, b): InTable<'_, IndexDescriptor>) -> bool {
    let order = |i: &IndexDescriptor| i.declared().iter().map(|k| (k.descending, k.nulls_first)).collect::<Vec<_>>();
    let keys = |i: &IndexDescriptor| i.declared().iter().map(|k| k.column).collect::<Vec<_>>();
    let said =
        |i: &IndexDescriptor| (i.unique, i.nulls_not_distinct, i.method.clone(), i.classes.clone(), i.deferrable, i.without_overlaps);
    let operators = |i: &IndexDescriptor| i.exclusion.as_ref().map(|exclusion| exclusion.operators.clone());
    said(a) == said(b)
        && operators(a) == operators(b)
        && a.collations == b.collations
        && a.predicate == b.predicate
        && order(a) == order(b)
        && names(own, keys(a)) == names(other, keys(b))
        && names(own, a.include.clone()) == names(other, b.include.clone())
}

/// Whether two foreign keys are alike, each over the columns of its own table.
fn same_key((own, a): InTable<'_, ForeignKeyDescriptor>, (other, b): InTable<'_, ForeignKeyDescriptor>) -> bool {
    let rest = |k: &ForeignKeyDescriptor| (k.referenced_table, k.referenced_columns.clone(), k.on_delete, k.on_update, k.match_full);
    let timing = |k: &ForeignKeyDescriptor| (k.deferrable, k.initially_deferred);
    rest(a) == rest(b) && timing(a) == timing(b) && names(own, a.columns.clone()) == names(other, b.columns.clone())
}

/// The columns to copy of a table that becomes a partition; it must have those of its parent and no others.
fn fitting_columns(parent: &RelationDescriptor, child: &RelationDescriptor) -> Result<Vec<String>> {
    let (Some(table), Some(own)) = (parent.table(), child.table()) else { return Err(SqlError::internal("columns of no table")) };
    let wrong = |message: String| SqlError::new(SqlState::DATATYPE_MISMATCH, message);
    for column in own.columns.iter().filter(|c| !c.hidden) {
        if table.column_named(&column.name).is_none_or(|c| c.hidden) {
            let message = format!("table \"{}\" contains column \"{}\" not found in parent \"{}\"", child.name, column.name, parent.name);
            return Err(wrong(message).detail("The new partition may contain only the columns present in parent."));
        }
    }
    let mut out = vec![];
    for column in table.columns.iter().filter(|c| !c.hidden) {
        let name = &column.name;
        let Some(same) = own.column_named(name).filter(|c| !c.hidden) else {
            return Err(wrong(format!("child table is missing column \"{name}\"")));
        };
        if format_type(same.ty, same.typmod) != format_type(column.ty, column.typmod) {
            return Err(wrong(format!("child table \"{}\" has different type for column \"{name}\"", child.name)));
        }
        if same.collation.as_deref().unwrap_or("default") != column.collation.as_deref().unwrap_or("default") {
            let message = format!("child table \"{}\" has different collation for column \"{name}\"", child.name);
            return Err(SqlError::new(SqlState::of("42P21"), message));
        }
        crate::ddl::not_null::must_have_not_null(column, same, &child.name)?;
        crate::ddl::generated::must_be_same_kind(column, same, SqlState::DATATYPE_MISMATCH)?;
        match (&column.generated, &same.generated) {
            (Some(_), None) => return Err(wrong(format!("column \"{name}\" in child table must be a generated column"))),
            (None, Some(_)) => return Err(wrong(format!("column \"{name}\" in child table must not be a generated column"))),
            (Some(theirs), Some(own)) if theirs != own => {
                return Err(wrong(format!("column \"{name}\" in child table has a conflicting generation expression")));
            }
            (Some(_), Some(_)) => {}
            (None, None) => out.push(name.clone()),
        }
    }
    Ok(out)
}
