//! Partitions whose columns are in another order than their table's.
//!
//! A partition's rows lie in its table's storage, under the table's column ids. A table that was attached keeps the order and the `attnum`s that its
//! columns had ([`RelationDescriptor::column_order`]):
//!
//! ```text
//!   stock (shelf, item, qty)            ids 1, 2, 3
//!   low (qty, dropped, shelf, item)     column_order = [3, 0, 1, 2]
//! ```
//! Rows in plans are always in the table's order. Only what names columns by position uses the partition's: `*`, INSERT and COPY without a column
//! list, and the row type. The system catalog and DETACH work with a [`renumbered`] descriptor.

use std::collections::BTreeMap;

use super::each_part;
use crate::catalog::descriptor::*;

impl RelationDescriptor {
    /// The `attnum` of the visible column with this id.
    pub fn attnum(&self, column: u32) -> u32 {
        self.column_order.iter().zip(1..).find(|(id, _)| **id == column).map_or(column, |(_, attnum)| attnum)
    }

    /// The columns of a table, or those that a partition has of its own.
    pub fn own_columns_mut(&mut self) -> &mut [ColumnDescriptor] {
        match &mut self.kind {
            RelationKind::Table(table) => &mut table.columns,
            RelationKind::View(window) if self.partition.is_some() => &mut window.columns,
            RelationKind::View(_) | RelationKind::Sequence(_) => &mut [],
        }
    }

    /// The positions in a table's rows of the columns that `*` stands for, in its order.
    pub fn visible_positions(&self) -> Vec<usize> {
        let columns = self.table().map_or(&[][..], |table| &table.columns);
        let mut positions: Vec<usize> = (0..columns.len()).filter(|at| !columns[*at].hidden).collect();
        if !self.column_order.is_empty() {
            positions.sort_by_cached_key(|at| self.attnum(columns[*at].id));
        }
        positions
    }
}

/// The [`RelationDescriptor::column_order`] of columns that are given as `attnum` and id.
pub fn column_order(columns: &[(u32, u32)]) -> Vec<u32> {
    if columns.iter().all(|(attnum, id)| attnum == id) {
        return Vec::new();
    }
    let last = columns.iter().map(|(attnum, _)| *attnum).max().unwrap_or(0);
    let ids: BTreeMap<u32, u32> = columns.iter().copied().collect();
    (1..=last).map(|attnum| ids.get(&attnum).copied().unwrap_or(0)).collect()
}

/// A partition as a table ([`super::as_table`]) whose column ids are its `attnum`s. Hidden columns get the ids after those.
pub fn renumbered(mut relation: RelationDescriptor) -> RelationDescriptor {
    let order = std::mem::take(&mut relation.column_order);
    let RelationKind::Table(table) = &mut relation.kind else { return relation };
    if order.is_empty() {
        return relation;
    }
    let hidden = table.columns.iter().map(|column| column.id).filter(|id| *id != PARTITION_NUMBER && !order.contains(id));
    let all: Vec<u32> = order.iter().copied().chain(hidden).collect();
    let ids: BTreeMap<u32, u32> = all.iter().copied().zip(1..).filter(|(id, _)| *id != PARTITION_NUMBER).collect();
    let new = |id: u32| ids.get(&id).copied().unwrap_or(id);
    let renumber = |id: &mut u32| *id = new(*id);
    table.next_column = all.len() as u32 + 1;
    table.columns.iter_mut().for_each(|column| renumber(&mut column.id));
    for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
        index.keys.iter_mut().map(|key| &mut key.column).chain(&mut index.include).chain(&mut index.beside).for_each(renumber);
    }
    table.foreign_keys.iter_mut().flat_map(|key| &mut key.columns).for_each(renumber);
    relation.set_on_delete.values_mut().flatten().for_each(renumber);
    if let Some(partitioned) = &mut relation.partitioned {
        partitioned.division.key.iter_mut().for_each(renumber);
        each_part(&mut partitioned.division, &mut |part| {
            part.not_null.iter_mut().for_each(renumber);
            if let PartRows::Divided(division) = &mut part.rows {
                division.key.iter_mut().for_each(renumber);
            }
        });
    }
    renumber_references(&mut relation, &new);
    relation
}

/// Changes the column ids in what a relation keeps beside its columns: policies and extended statistics.
pub fn renumber_references(relation: &mut RelationDescriptor, new: &dyn Fn(u32) -> u32) {
    for policy in &mut relation.policies {
        policy.called = std::mem::take(&mut policy.called).into_iter().map(|(id, name)| (new(id), name)).collect();
    }
    relation.statistics.iter_mut().flat_map(|object| &mut object.columns).for_each(|id| *id = new(*id));
}
