//! What placement is asked for on behalf of a table.
//!
//! Zones lie within each other, and each is laid over what is around it. From far to near:
//!
//! ```text
//!   the database's regions     a table that says nothing is at home in the primary one
//!   the database's zone
//!   the table's locality       rows by region: for the stretch of each region in each index
//!   the table's zone
//!   zones of its indexes
//!   zones of its partitions    for their stretch of each index
//! ```
//! What comes out are stretches that do not overlap, without those that nothing is wished for. A table of which nobody says anything has none.

use std::collections::BTreeMap;

use meridian_storage::key::prefix_end;
use meridian_txn::api::span_config::SpanConfig;

use super::local_reads::LocalReads;
use super::regional_sequence::{CLAIM_INDEX, KeyOwners};
use super::{Regions, TableLocality, Zone};
use crate::catalog::colocation::area;
use crate::catalog::companion::companion_index;
use crate::catalog::descriptor::*;
use crate::catalog::keys::guard_index;
use crate::catalog::keys::{SEQUENCE_STORAGE, index_prefix, partition_prefix, table_prefix};
use crate::catalog::large_values;
use crate::catalog::partition::parts;

/// Stretches by where they begin.
pub type Wishes = BTreeMap<Vec<u8>, SpanConfig>;

/// What is wished for a table. `partitions`: the zones of those of its partitions that have one.
pub fn of_table(relation: &RelationDescriptor, database: &DatabaseDescriptor, partitions: &BTreeMap<Oid, Zone>) -> Wishes {
    of_table_with(relation, database, partitions, false)
}

/// The same. `has_chunks`: it may have large values, which stay with their rows.
pub(super) fn of_table_with(
    relation: &RelationDescriptor,
    database: &DatabaseDescriptor,
    partitions: &BTreeMap<Oid, Zone>,
    has_chunks: bool,
) -> Wishes {
    let Some(table) = relation.table() else { return Wishes::new() };
    let of_index = |index: &IndexDescriptor| index.zone.is_some();
    let silent = database.regions.is_none() && database.zone.is_none() && relation.zone.is_none() && partitions.is_empty();
    if silent && !table.all_indexes().any(of_index) {
        return Wishes::new();
    }
    let prefix = table_prefix(table.storage_id);
    let mut stretches = Stretches::over(&prefix, database.local_reads);
    let lay = |stretches: &mut Stretches, zone: &Option<Box<Zone>>| {
        if let Some(zone) = zone {
            stretches.lay(&prefix, zone);
        }
    };
    if let Some(regions) = &database.regions {
        stretches.lay(&prefix, &Zone::at_home(regions, &regions.primary, false));
    }
    lay(&mut stretches, &database.zone);
    if let Some(regions) = &database.regions {
        match &relation.locality {
            None => {}
            Some(TableLocality::Global) => {
                // Every region depends on it, and its writers wait longer than a round trip anyway.
                let survives = regions.most_survivable();
                stretches.lay(&prefix, &Zone::at_home(&Regions { survives, ..regions.clone() }, &regions.primary, true));
            }
            Some(TableLocality::ByTable(home)) => {
                stretches.lay(&prefix, &Zone::at_home(regions, home.as_ref().unwrap_or(&regions.primary), false));
            }
            Some(TableLocality::ByRow(_)) => {
                stretches.mark_by_row(&prefix);
                for region in &regions.all {
                    let zone = Zone::at_home(regions, &region.name, false);
                    numbered(table, region.number, has_chunks).iter().for_each(|prefix| stretches.lay(prefix, &zone));
                    if KeyOwners::of(relation).is_some() {
                        stretches.lay(&partition_prefix(table.storage_id, CLAIM_INDEX, region.number), &zone);
                    }
                }
            }
        }
    }
    lay(&mut stretches, &relation.zone);
    for index in table.all_indexes() {
        if let Some(zone) = &index.zone {
            let chunks = (has_chunks && index.id == table.primary.id).then_some(large_values::INDEX);
            let companion = index.companion.map(|_| companion_index(index.id));
            for id in [index.id, guard_index(index.id)].into_iter().chain(chunks).chain(companion) {
                stretches.lay(&index_prefix(table.storage_id, id), zone);
            }
        }
    }
    for part in relation.partitioned.iter().flat_map(|partitioned| parts(&partitioned.division)) {
        if let Some(zone) = partitions.get(&part.relation) {
            let prefixes = part.numbers().into_iter().flat_map(|number| numbered(table, number, has_chunks));
            prefixes.for_each(|prefix| stretches.lay(&prefix, zone));
        }
    }
    stretches.finish()
}

/// What is wished for the buckets of a database's co-located tables. They have no zones of their own.
pub(crate) fn of_area(database: &DatabaseDescriptor) -> Wishes {
    let prefix = area(database.id);
    let mut stretches = Stretches::over(&prefix, database.local_reads);
    if let Some(regions) = &database.regions {
        stretches.lay(&prefix, &Zone::at_home(regions, &regions.primary, false));
    }
    database.zone.iter().for_each(|zone| stretches.lay(&prefix, zone));
    if let Some(regions) = &database.regions {
        for region in &regions.all {
            let of_region = [&prefix[..], &(region.number as u16).to_be_bytes()].concat();
            stretches.lay(&of_region, &Zone::at_home(regions, &region.name, false));
            stretches.mark_by_row(&of_region);
        }
    }
    stretches.finish()
}

/// What is wished for the rows of sequences, given the zone of each. They lie side by side, so a stretch reaches to the next one that wants something else.
pub(crate) fn of_sequences(zones: BTreeMap<Vec<u8>, Zone>) -> Wishes {
    let wished = |(start, zone): (Vec<u8>, Zone)| {
        let mut wishes = SpanConfig::default();
        zone.apply(&mut wishes);
        (start, wishes)
    };
    Stretches { begin: zones.into_iter().map(wished).collect(), end: prefix_end(&table_prefix(SEQUENCE_STORAGE)).to_vec() }.finish()
}

/// Where the rows of a partition, or of a region, lie in each index that is not co-located.
fn numbered(table: &TableDescriptor, number: i32, has_chunks: bool) -> Vec<Vec<u8>> {
    let indexes = table.kept_indexes().filter(|index| index.buckets.is_none()).map(|index| index.id);
    let chunks = (has_chunks && table.primary.buckets.is_none()).then_some(large_values::INDEX);
    let companions = table.companions().filter(|_| table.primary.buckets.is_none());
    indexes.chain(chunks).chain(companions).map(|index| partition_prefix(table.storage_id, index, number)).collect()
}

/// Neighbours, from where each begins; the last one ends with the table.
struct Stretches {
    begin: BTreeMap<Vec<u8>, SpanConfig>,
    end: Vec<u8>,
}

impl Stretches {
    /// No zone changes `local_reads`.
    fn over(prefix: &[u8], local_reads: LocalReads) -> Self {
        let whole = SpanConfig { local_reads, ..SpanConfig::default() };
        Stretches { begin: BTreeMap::from([(prefix.to_vec(), whole)]), end: prefix_end(prefix).to_vec() }
    }

    /// Makes a stretch begin here.
    fn cut(&mut self, at: &[u8]) {
        let before = self.begin.range(..=at.to_vec()).next_back().map(|(_, wishes)| wishes.clone());
        if let Some(wishes) = before.filter(|_| at < &self.end[..]) {
            self.begin.entry(at.to_vec()).or_insert(wishes);
        }
    }

    /// Changes everything below a prefix.
    fn change(&mut self, prefix: &[u8], change: impl Fn(&mut SpanConfig)) {
        let end = prefix_end(prefix);
        self.cut(prefix);
        self.cut(&end);
        self.begin.range_mut(prefix.to_vec()..end.to_vec()).for_each(|(_, wishes)| change(wishes));
    }

    fn lay(&mut self, prefix: &[u8], zone: &Zone) {
        self.change(prefix, |wishes| zone.apply(wishes));
    }

    fn mark_by_row(&mut self, prefix: &[u8]) {
        self.change(prefix, |wishes| wishes.is_by_row = wishes.local_reads == LocalReads::Auto);
    }

    fn finish(self) -> Wishes {
        let mut out: Vec<(Vec<u8>, SpanConfig)> = vec![];
        for (start, wishes) in self.begin {
            if let Some((_, before)) = out.last_mut() {
                if *before == wishes {
                    continue;
                }
                before.end = start.clone();
            }
            out.push((start, wishes));
        }
        if let Some((_, last)) = out.last_mut() {
            last.end = self.end;
        }
        out.retain(|(_, wishes)| *wishes != SpanConfig { end: wishes.end.clone(), ..SpanConfig::default() });
        out.into_iter().collect()
    }
}
