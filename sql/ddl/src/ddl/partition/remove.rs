//! DROP and TRUNCATE of partitions: their rows are left to the garbage job, one stretch of each index, and their numbers are given to nobody again.

use super::next_number;
use crate::catalog::descriptor::*;
use crate::catalog::large_values;
use crate::catalog::partition::parts;
use crate::ddl::DdlRun;
use crate::error::Result;

impl DdlRun<'_> {
    /// A table forgets a partition that goes, and its rows.
    pub(in crate::ddl) fn discard_part(&mut self, partition: Oid, table: Oid) {
        // The table may have gone before it.
        let Ok(mut table) = self.current(table) else { return };
        let Some(part) = table.partitioned.as_mut().and_then(|p| p.division.take_part(partition)) else { return };
        self.discard_numbers(&table, &part.numbers());
        let below = part.division().map(parts).unwrap_or_default();
        let gone = |relation: Oid| relation == partition || below.iter().any(|part| part.relation == relation);
        if let RelationKind::Table(own) = &mut table.kind {
            // Indexes that it alone had have nothing left, nor have those of its partitions.
            own.indexes.retain(|i| !i.only.as_ref().is_some_and(|only| gone(only.relation)));
        }
        self.put_without_keys_of(table, gone);
    }

    /// Leaves what all indexes have under these numbers to the garbage job.
    pub(in crate::ddl) fn discard_numbers(&mut self, table: &RelationDescriptor, numbers: &[i32]) {
        for (table, index) in table.table().into_iter().flat_map(|t| t.all_indexes().map(move |i| (t, i))) {
            for number in numbers {
                self.changes.discard_partition(table.storage_id, index.id, *number);
            }
        }
        if let Some(table) = table.table() {
            for hidden in table.companions().chain([large_values::INDEX]) {
                numbers.iter().for_each(|number| self.changes.discard_partition(table.storage_id, hidden, *number));
            }
        }
    }

    /// TRUNCATE of a partition: it gets new numbers, under which there is nothing.
    pub(in crate::ddl) fn truncate_partition(&mut self, partition: Oid, of: &PartitionOf) -> Result<()> {
        let mut table = self.current(of.table)?;
        let Some(part) = table.partitioned.as_ref().and_then(|p| p.part(partition)) else { return Ok(()) };
        let (numbers, mut emptied) = (part.numbers(), part.clone());
        self.discard_numbers(&table, &numbers);
        renumber(&mut table, &mut emptied);
        if let Some(part) = table.partitioned.as_mut().and_then(|p| p.division.part_mut(partition)) {
            *part = emptied;
        }
        self.changes.put_relation(table);
        Ok(())
    }
}

fn renumber(table: &mut RelationDescriptor, part: &mut Part) {
    match &mut part.rows {
        PartRows::Numbered(number) => *number = next_number(table),
        PartRows::Divided(division) => division.parts.iter_mut().for_each(|part| renumber(table, part)),
    }
}
