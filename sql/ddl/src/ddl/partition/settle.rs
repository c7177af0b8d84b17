//! What partitions take over from their table: columns, and something that stands for each index and constraint there.

use std::collections::BTreeMap;

use crate::catalog::descriptor::*;
use crate::catalog::not_null::NotNullOptions;
use crate::catalog::partition::{division, has_index, parts};
use crate::ddl::DdlRun;
use crate::ddl::index::unused;
use crate::error::Result;

impl DdlRun<'_> {
    /// Has the partitions of a table, or of the table that a partition is of, follow what has changed there.
    pub(crate) async fn settle_partitions(&mut self, id: Oid) -> Result<()> {
        let Some(found) = self.catalog().relations.get(&id) else { return Ok(()) };
        let id = found.partition.as_ref().map_or(id, |of| of.table);
        let table = self.current(id)?;
        let Some(partitioned) = &table.partitioned else { return Ok(()) };
        for part in parts(&partitioned.division) {
            // One that is being attached is still a table of its own.
            let Some(partition) = self.catalog().relations.get(&part.relation).filter(|r| r.partition.is_some()).cloned() else {
                continue;
            };
            let mut changed = partition.as_ref().clone();
            self.settle(&table, partitioned, &mut changed).await?;
            if changed != *partition {
                self.changes.put_relation(changed);
            }
        }
        self.clone_triggers(id, None).await
    }

    /// The same for one new partition of `parent`, which changes nothing in the others.
    pub(super) async fn settle_new_partition(&mut self, table: Oid, parent: &RelationDescriptor, id: Oid) -> Result<()> {
        let Some(table) = self.catalog().relations.get(&table).cloned() else { return Ok(()) };
        let (Some(partitioned), mut partition) = (&table.partitioned, self.current(id)?) else { return Ok(()) };
        self.settle(&table, partitioned, &mut partition).await?;
        self.changes.put_relation(partition);
        if parent.triggers.list.is_empty() { Ok(()) } else { self.clone_triggers(table.id, None).await }
    }

    async fn settle(&mut self, table: &RelationDescriptor, partitioned: &Partitioned, partition: &mut RelationDescriptor) -> Result<()> {
        let (Some(own), RelationKind::View(window), Some(mut of)) = (table.table(), &mut partition.kind, partition.partition.take()) else {
            return Ok(());
        };
        let path = partitioned.path(partition.id);
        let new = window.columns.is_empty();
        window.columns = own.columns.iter().filter(|c| !c.hidden).map(|c| column_of(c, &window.columns, &path)).collect();
        self.follow_identities(own, &mut window.columns);
        follow_columns(&mut partition.column_order, &mut window.columns);
        // A new partition of a partition has the defaults of that one.
        if let Some(RelationKind::View(parent)) = self.catalog().relations.get(&of.parent).map(|parent| &parent.kind).filter(|_| new) {
            for (column, above) in window.columns.iter_mut().filter_map(|c| parent.columns.iter().find(|p| p.id == c.id).map(|p| (c, p))) {
                column.default.clone_from(&above.default);
            }
        }
        let (old, mut taken) = (std::mem::take(&mut of.indexes), vec![]);
        let declared: Vec<&IndexDescriptor> =
            own.all_indexes().filter(|i| is_declared(own, i) && has_index(partitioned, partition.id, i)).collect();
        for index in declared {
            let here = match old.get(&index.oid) {
                Some(known) => known.clone(),
                // ONLY the table has it: the indexes of its partitions come one by one. A new partition gets all.
                None if index.alone && !new && !is_own(index, partition.id) => continue,
                None => {
                    let name = match is_own(index, partition.id) {
                        true => index.name.trim_start_matches(MARKER).to_owned(),
                        false => self.name_in(partition.schema, &partition.name, own, index, &taken),
                    };
                    let constraint = if index.constraint.is_some() { Some(self.store.allocate_oid().await?) } else { None };
                    // Nothing else is called by the OID of an index that only this partition has.
                    let oid = if is_own(index, partition.id) { index.oid } else { self.store.allocate_oid().await? };
                    OwnIndex { oid, name, constraint, loose: false }
                }
            };
            taken.push(here.name.clone());
            of.indexes.insert(index.oid, here);
        }
        let above = path.iter().rev().skip(1).flat_map(|(_, part)| part.checks.iter().map(|check| check.oid));
        let is_above = |relation: Oid| path.iter().rev().skip(1).any(|(_, part)| part.relation == relation);
        let keys = own.foreign_keys.iter().filter(|key| key.partition().is_none_or(is_above)).map(|key| key.oid);
        let constraints: Vec<Oid> = own.checks.iter().map(|check| check.oid).chain(keys).chain(above).collect();
        let mut mapped = BTreeMap::new();
        for oid in constraints {
            let here = match of.constraints.get(&oid) {
                Some(known) => *known,
                None => self.store.allocate_oid().await?,
            };
            mapped.insert(oid, here);
        }
        of.constraints = mapped;
        partition.partition = Some(of);
        Ok(())
    }

    /// Partitions forget the indexes that their table no longer has.
    pub(in crate::ddl) fn forget_indexes_of_partitions(&mut self, table: Oid) {
        let Some(relation) = self.catalog().relations.get(&table).cloned() else { return };
        let (Some(partitioned), Some(own)) = (&relation.partitioned, relation.table()) else { return };
        let there: Vec<Oid> = own.all_indexes().map(|i| i.oid).collect();
        for part in parts(&partitioned.division) {
            let Some(partition) = self.catalog().relations.get(&part.relation) else { continue };
            let mut changed = partition.as_ref().clone();
            let Some(of) = &mut changed.partition else { continue };
            let before = of.indexes.len();
            of.indexes.retain(|oid, _| there.contains(oid));
            if of.indexes.len() < before {
                self.changes.put_relation(changed);
            }
        }
    }

    /// A new default of a partitioned table's column is one of its partitions too.
    pub(in crate::ddl) fn spread_default(&mut self, id: Oid, name: &str) -> Result<()> {
        let changed = self.current(id)?;
        let table = self.current(changed.partition.as_ref().map_or(id, |of| of.table))?;
        let columns = match &changed.kind {
            RelationKind::Table(table) => &table.columns,
            RelationKind::View(view) => &view.columns,
            RelationKind::Sequence(_) => return Ok(()),
        };
        let Some(default) = columns.iter().find(|c| c.name == name).map(|c| c.default.clone()) else { return Ok(()) };
        for part in division(&table, id).map(parts).unwrap_or_default() {
            let mut partition = self.current(part.relation)?;
            if let RelationKind::View(own) = &mut partition.kind {
                own.columns.iter_mut().filter(|c| c.name == name).for_each(|c| c.default.clone_from(&default));
            }
            self.changes.put_relation(partition);
        }
        Ok(())
    }

    /// The name that PostgreSQL gives an index in a partition.
    fn name_in(&self, schema: Oid, partition: &str, table: &TableDescriptor, index: &IndexDescriptor, taken: &[String]) -> String {
        let columns = index.declared().iter().map(|k| k.column).chain(index.include.iter().copied());
        let mut names: Vec<String> = vec![];
        for column in columns.filter_map(|id| table.column(id)) {
            names.push(unused(column.shown_name(), &names));
        }
        let (columns, label) = match index.constraint {
            Some(ConstraintKind::Primary(_)) => (String::new(), "pkey"),
            Some(ConstraintKind::Unique(_)) if index.exclusion.is_some() => (names.join("_"), "excl"),
            Some(ConstraintKind::Unique(_)) => (names.join("_"), "key"),
            None => (names.join("_"), "idx"),
        };
        self.choose_name(schema, partition, &columns, label, taken)
    }
}

/// Brings a partition's own column order up to date with the columns that its table has now, and sorts those by it. New ones come last.
fn follow_columns(order: &mut Vec<u32>, columns: &mut [ColumnDescriptor]) {
    if order.is_empty() {
        return;
    }
    order.iter_mut().filter(|id| columns.iter().all(|column| column.id != **id)).for_each(|id| *id = 0);
    for column in columns.iter() {
        if !order.contains(&column.id) {
            order.push(column.id);
        }
    }
    columns.sort_by_cached_key(|column| order.iter().position(|id| *id == column.id));
}

/// A table's column as a partition has it: with its own default, comment, statistics options and storage advice. An identity that the partition had
/// before it was attached stays.
fn column_of(column: &ColumnDescriptor, own: &[ColumnDescriptor], path: &[(&Division, &Part)]) -> ColumnDescriptor {
    let known = own.iter().find(|c| c.id == column.id);
    let inherited = || if column.identity.is_some() { None } else { column.default.clone() };
    let grants = known.map(|c| c.grants.clone()).unwrap_or_default();
    let not_null = column.not_null || path.iter().any(|(_, part)| part.not_null.contains(&column.id));
    let not_valid = !not_null && column.refuses_null();
    let own_options = known.filter(|_| not_null || not_valid).map(|c| c.not_null_options.clone());
    ColumnDescriptor {
        default: known.map_or_else(inherited, |c| c.default.clone()),
        comment: known.and_then(|c| c.comment.clone()),
        identity: known.and_then(|c| c.identity),
        owned_sequence: known.and_then(|c| c.owned_sequence),
        missing_value: None,
        bound_order: None,
        statistics_target: known.and_then(|c| c.statistics_target),
        options: known.map(|c| c.options.clone()).unwrap_or_default(),
        advice: known.filter(|c| c.ty == column.ty).unwrap_or(column).advice.clone(),
        not_null,
        not_null_options: NotNullOptions { not_valid, ..own_options.unwrap_or_default() },
        grants,
        ..column.clone()
    }
}

/// Whether an index is of this partition and not of its table.
pub(super) fn is_own(index: &IndexDescriptor, partition: Oid) -> bool {
    index.only.as_ref().is_some_and(|only| only.relation == partition)
}

/// Whether somebody has declared the index: the one over hidden keys is not shown.
pub(super) fn is_declared(table: &TableDescriptor, index: &IndexDescriptor) -> bool {
    index.declared().iter().all(|k| table.column(k.column).is_some_and(|c| !c.hidden || c.index_expression))
}
