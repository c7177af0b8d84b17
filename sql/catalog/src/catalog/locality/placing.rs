//! The one place that tells placement what a schema change has changed.
//!
//! A transaction notes what was wished for the tables that it changes, in whatever way: by a new index, another storage, a region more in the database. After each statement
//! the difference to what is wished now goes into its buffer, so that tables and wishes change at one moment.
//!
//! The rows of a dropped or rewritten table are there until nobody reads them any more. Their wishes stay for as long ([`Placing::forget`]): what may not leave a region does not leave
//! it as garbage either.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_storage::key::BUCKET_PREFIX;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::span_config::{Constraint, Demanded, Share, SpanConfig, span_config_key};
use meridian_txn::api::{Columns, Expect, ReadOptions, Scan};
use meridian_txn::{Kv, KvRead as _, Txn};

use super::regional_sequence::{Counters, counters_prefix};
use super::wishes::{of_sequences, of_table_with};
use super::{Regions, Survival, TableLocality, Wishes, Zone, areas};
use crate::catalog::descriptor::*;
use crate::catalog::garbage::Garbage;
use crate::catalog::keys::{CATALOG_STORAGE, SEQUENCE_STORAGE, catalog_end, index_prefix, sequence_key, table_prefix};
use crate::catalog::large_values;
use crate::catalog::objects::Kind;
use crate::catalog::partition::parts;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses;
use crate::dependency::Used;
use crate::error::Result;
use crate::types::DataType;

/// How long a schema change waits until the ranges of a new table are where its rows may be.
const HOME_WITHIN: Duration = Duration::from_secs(60);
/// The fewest voters that survive the loss of a region.
const FEW_VOTERS: u32 = 3;

/// What was wished for the tables that a transaction has changed since it last told, by their OIDs. The catalog and the rows of sequences have their storage ids there.
#[derive(Clone, Debug, Default)]
pub struct Placing {
    before: BTreeMap<Oid, Wishes>,
    /// What has been written already, since ranges had to be there first.
    prepared: Wishes,
    /// The databases whose buckets may need another placement, and whether each has a co-located table.
    areas: BTreeMap<Oid, bool>,
}

impl Placing {
    /// An object has changed.
    pub(crate) fn note(&mut self, kind: Kind, oid: Oid, then: &CatalogSnapshot, now: &CatalogSnapshot) {
        match kind {
            Kind::Relation => {
                let relation = now.relations.get(&oid).or_else(|| then.relations.get(&oid));
                // Its regions may change meanwhile: the transaction relies on those that it has seen.
                if let Some(relation) = relation {
                    let database = now.databases.get(&relation.database);
                    if is_colocated(relation) && database.is_some_and(|database| database.regions.is_some() || database.zone.is_some()) {
                        self.areas.insert(relation.database, true);
                    }
                }
                if counts_elsewhere(oid, then, now) {
                    self.before.entry(SEQUENCE_STORAGE).or_insert_with(|| of_all_sequences(then));
                }
                let of = relation.map_or(oid, |relation| relation.partition.as_ref().map_or(oid, |of| of.table));
                self.before.entry(of).or_insert_with(|| of_relation(then, of));
            }
            Kind::Database => {
                let placed = |snapshot: &CatalogSnapshot| {
                    let database = snapshot.databases.get(&oid)?;
                    let is_placed = database.regions.is_some() || database.zone.is_some();
                    is_placed.then(|| (database.regions.clone(), database.zone.clone(), database.local_reads))
                };
                if placed(then) == placed(now) {
                    return;
                }
                self.before.entry(CATALOG_STORAGE).or_insert_with(|| of_catalog(then));
                self.before.entry(SEQUENCE_STORAGE).or_insert_with(|| of_all_sequences(then));
                let is_used = self.areas.entry(oid).or_default();
                for relation in then.relations.values().filter(|relation| relation.database == oid) {
                    *is_used |= is_colocated(relation);
                    self.before.entry(relation.id).or_insert_with(|| of_relation(then, relation.id));
                }
            }
            _ => {}
        }
    }

    /// Before a table has its first row, its ranges must be where that may be ([`meridian_txn::prepare`]). One that has rows already moves with them.
    pub(crate) async fn prepare(&mut self, now: &CatalogSnapshot, kv: &Kv, txn: &mut Txn) -> Result<()> {
        let (before, mut after) = self.wished(now);
        for (database, _) in self.areas.iter().filter(|(_, is_used)| **is_used) {
            after.extend(areas::new_wishes(*database, now, txn).await?);
        }
        let mut new = vec![];
        for (start, wishes) in after {
            let may_not_leave = wishes.placed.iter().any(|share| share.replicas == 0);
            if may_not_leave && !before.contains_key(&start) && is_empty(Span::new(start.clone(), wishes.end.clone()), txn).await? {
                new.push((Key::from(start), wishes));
            }
        }
        if !new.is_empty() {
            meridian_txn::prepare(kv, &new, HOME_WITHIN).await?;
            self.prepared.extend(new.into_iter().map(|(start, wishes)| (start.to_vec(), wishes)));
        }
        Ok(())
    }

    /// One placement for each set of bans that the changed tables have now, and did not have before.
    pub(crate) fn new_confinements(&self, now: &CatalogSnapshot) -> Vec<SpanConfig> {
        let (before, after) = self.wished(now);
        let used_areas = self.areas.iter().filter(|(_, is_used)| **is_used).filter_map(|(database, _)| now.databases.get(database));
        let of_areas = used_areas.flat_map(|database| super::of_area(database).into_values());
        let bans = |config: &SpanConfig| -> Vec<Share> { config.placed.iter().filter(|share| share.replicas == 0).cloned().collect() };
        let mut known: BTreeSet<Vec<Share>> = before.values().map(bans).chain([Vec::new()]).collect();
        after.into_values().chain(of_areas).filter(|config| known.insert(bans(config))).collect()
    }

    /// What was wished for the changed tables, as far as it is written, and what is now.
    fn wished(&self, now: &CatalogSnapshot) -> (Wishes, Wishes) {
        let (mut before, mut after) = (Wishes::new(), Wishes::new());
        for (table, wishes) in &self.before {
            before.extend(wishes.clone());
            after.extend(match *table {
                CATALOG_STORAGE => of_catalog(now),
                SEQUENCE_STORAGE => of_all_sequences(now),
                table => of_relation(now, table),
            });
        }
        before.extend(self.prepared.clone());
        (before, after)
    }

    /// Writes what has changed. `garbage`: what the transaction has left behind.
    pub(crate) async fn flush(&mut self, now: &CatalogSnapshot, garbage: &[Garbage], txn: &mut Txn) -> Result<()> {
        let (before, after) = self.wished(now);
        for (database, is_used) in std::mem::take(self).areas {
            areas::update(database, is_used, now, txn).await?;
        }
        let left: Vec<Vec<u8>> = garbage.iter().filter_map(|left| stays(left, &before, &after)).collect();
        for start in before.keys().filter(|start| start.first() != Some(&BUCKET_PREFIX)) {
            if !after.contains_key(start) && !left.iter().any(|prefix| start.starts_with(prefix)) {
                txn.delete(span_config_key(start))?;
            }
        }
        for (start, wishes) in &after {
            if before.get(start) != Some(wishes) {
                txn.put(span_config_key(start), wishes.to_stored(), Expect::AsRead)?;
            }
        }
        Ok(())
    }

    /// What was left under a storage id, or of one index there, is gone: nothing is wished for it any more.
    pub(crate) async fn forget(storage: Oid, index: Option<u32>, txn: &mut Txn) -> Result<()> {
        let mut rest = Some(match index {
            None => Span::prefix(span_config_key(&table_prefix(storage))),
            Some(index) => {
                let Span { start, end } = Span::prefix(span_config_key(&index_prefix(storage, index)));
                // What begins where the index does may be about what follows the one before it.
                Span::new(Span::point(start).end, end)
            }
        });
        while let Some(span) = rest {
            let (direction, columns) = (Direction::Forward, Columns::Existence);
            let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }).await?;
            for (key, _) in page.rows {
                txn.delete(key)?;
            }
            rest = page.resume;
        }
        Ok(())
    }
}

fn is_colocated(relation: &RelationDescriptor) -> bool {
    relation.table().is_some_and(|table| table.primary.buckets.is_some())
}

/// The transaction does not depend on the answer, since it may load files into the span before it commits.
async fn is_empty(span: Span, txn: &mut Txn) -> Result<bool> {
    let (direction, columns) = (Direction::Forward, Columns::Existence);
    let scan = Scan { span, direction, columns, limit_rows: 1, limit_bytes: 0, program: None, lock: None };
    Ok(txn.reader(ReadOptions::UNVALIDATED).scan(scan).await?.rows.is_empty())
}

/// The prefix of rows that are left behind with what was wished for them: those of a table, and those of an index unless its wishes say where those of the next begin.
fn stays(left: &Garbage, before: &Wishes, after: &Wishes) -> Option<Vec<u8>> {
    match (left.index, left.partition) {
        (None, _) => Some(table_prefix(left.storage)),
        (Some(index), None) => {
            let next = index_prefix(left.storage, index + 1);
            (after.contains_key(&next) || !before.contains_key(&next)).then(|| index_prefix(left.storage, index))
        }
        (Some(_), Some(_)) => None,
    }
}

/// What is wished for a table, as a catalog has it.
pub fn of_relation(catalog: &CatalogSnapshot, table: Oid) -> Wishes {
    let Some(relation) = catalog.relations.get(&table) else { return Wishes::new() };
    let Some(database) = catalog.databases.get(&relation.database) else { return Wishes::new() };
    let zone = |part: &Part| Some((part.relation, (**catalog.relations.get(&part.relation)?.zone.as_ref()?).clone()));
    let partitions = relation.partitioned.iter().flat_map(|partitioned| parts(&partitioned.division)).filter_map(zone).collect();
    let has_chunks = relation.table().is_some_and(large_values::has_large_columns);
    of_table_with(relation, database, &partitions, has_chunks)
}

/// Whether a change of a relation may be one of where a sequence counts.
fn counts_elsewhere(oid: Oid, then: &CatalogSnapshot, now: &CatalogSnapshot) -> bool {
    uses::unnoted(|| {
        let home = |catalog: &CatalogSnapshot| match catalog.relations.get(&oid)?.locality.as_ref()? {
            TableLocality::ByTable(region) => region.clone(),
            _ => None,
        };
        home(then) != home(now) || has_own_placement(then, oid) || has_own_placement(now, oid)
    })
}

/// Whether a relation is a sequence that is placed unlike the one before it. Any other one adds nothing to [`of_all_sequences`].
fn has_own_placement(catalog: &CatalogSnapshot, oid: Oid) -> bool {
    let placement = |relation: &Arc<RelationDescriptor>| match &relation.kind {
        RelationKind::Sequence(sequence) => Some((relation.database, home_of(catalog, relation, sequence), Counters::of(relation).regions)),
        _ => None,
    };
    let Some((database, home, regions)) = catalog.relations.get(&oid).and_then(placement) else { return false };
    let previous = catalog.relations.user_before(Used::Counters.key(), oid).and_then(placement);
    previous.is_none_or(|previous| previous.1 != home || !regions.is_empty() && (previous.0, previous.2) != (database, regions))
}

/// A number comes from the leaseholder of its sequence's row, so that is to be where numbers are taken: with the table that owns the sequence, or in the primary region. Two schema changes
/// at one moment may leave a row elsewhere; that costs trips and nothing else, so they need not wait for each other.
fn of_all_sequences(catalog: &CatalogSnapshot) -> Wishes {
    uses::unnoted(|| {
        if catalog.databases.users_of(Used::Regions.key()).next().is_none() {
            return Wishes::new();
        }
        let mut zones = BTreeMap::new();
        for relation in catalog.relations.users_of(Used::Counters.key()) {
            let RelationKind::Sequence(sequence) = &relation.kind else { continue };
            zones.insert(sequence_key(relation.id).to_vec(), home_of(catalog, relation, sequence));
            let Some(database) = catalog.databases.get(&relation.database) else { continue };
            let Some(regions) = &database.regions else { continue };
            let counting = Counters::of(relation).regions;
            for region in regions.all.iter().filter(|region| counting.contains(&region.number)) {
                let prefix = counters_prefix(relation.database, region.number);
                zones.entry(prefix).or_insert_with(|| zone_of_counter(database, regions, &region.name));
            }
        }
        of_sequences(zones)
    })
}

fn home_of(catalog: &CatalogSnapshot, relation: &RelationDescriptor, sequence: &SequenceDescriptor) -> Zone {
    let Some(database) = catalog.databases.get(&relation.database) else { return Zone::default() };
    let Some(regions) = &database.regions else { return Zone::default() };
    let owner = sequence.owned_by.and_then(|(table, _)| catalog.relations.get(&table));
    let home = match owner.and_then(|owner| owner.locality.as_ref()) {
        Some(TableLocality::ByTable(Some(region))) => region,
        _ => &regions.primary,
    };
    zone_of_counter(database, regions, home)
}

fn zone_of_counter(database: &DatabaseDescriptor, regions: &Regions, home: &str) -> Zone {
    // Numbers are nobody's data and may be known everywhere. Nobody waits until one is replicated, so they outlive a region at no cost.
    let survives = regions.most_survivable();
    let zone = Zone::at_home(&Regions { restricted: false, survives, ..regions.clone() }, home, false);
    if is_on_few_nodes(database) { with_three_voters(zone, regions, home) } else { zone }
}

/// Whether a database's zone asks for three voters in any regions, which suits a cluster with one node in each.
fn is_on_few_nodes(database: &DatabaseDescriptor) -> bool {
    database.zone.as_ref().is_some_and(|zone| zone.voters == Some(FEW_VOTERS) && zone.voter_constraints.as_ref().is_some_and(Vec::is_empty))
}

/// A zone of system data that needs one node in each region. The allocator still raises it to five voters if there are nodes for them.
fn with_three_voters(zone: Zone, regions: &Regions, home: &str) -> Zone {
    Zone {
        replicas: Some(FEW_VOTERS.max(regions.all.len() as u32)),
        voters: Some(FEW_VOTERS),
        voter_constraints: Some(vec![Share { replicas: 1, constraints: vec![Constraint::region(home)] }]),
        ..zone
    }
}

/// Whether values of a table must not leave some region.
pub fn is_confined(catalog: &CatalogSnapshot, table: Oid) -> bool {
    let to_region = |constraint: &Constraint| constraint.tier == "region" && constraint.demanded == Demanded::Required;
    let confines = |share: &Share| share.replicas == 0 && share.constraints.iter().any(to_region);
    of_relation(catalog, table).values().any(|wishes| wishes.placed.iter().any(confines))
}

/// Where databases have regions, each of them has a replica of the catalog, and it outlives whatever can be outlived.
fn of_catalog(catalog: &CatalogSnapshot) -> Wishes {
    let mut all: Option<Regions> = None;
    for regions in catalog.databases.values().filter_map(|database| database.regions.as_ref()) {
        let whole = all.get_or_insert_with(|| Regions {
            all: vec![],
            primary: regions.primary.clone(),
            survives: Survival::Zone,
            restricted: false,
            next: 1,
            ty: DataType::UNKNOWN,
        });
        let new = regions.all.iter().filter(|region| whole.named(&region.name).is_none()).cloned().collect::<Vec<_>>();
        whole.all.extend(new);
    }
    let Some(mut regions) = all else { return Wishes::new() };
    regions.survives = regions.most_survivable();
    let mut wishes = SpanConfig { end: catalog_end().to_vec(), ..SpanConfig::default() };
    let mut zone = Zone::at_home(&regions, &regions.primary, true);
    if catalog.databases.values().all(|database| database.regions.is_none() || is_on_few_nodes(database)) {
        zone = with_three_voters(zone, &regions, &regions.primary);
    }
    zone.apply(&mut wishes);
    // With leases a gateway needs no replica for the present, and schema changes need not wait.
    wishes.closed_ahead = false;
    Wishes::from([(table_prefix(CATALOG_STORAGE), wishes)])
}
