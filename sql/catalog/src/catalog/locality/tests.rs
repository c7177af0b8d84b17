//! What placement is asked for, stretch by stretch, and zones as text.

use std::collections::BTreeMap;

use meridian_storage::key::prefix_end;
use meridian_txn::api::span_config::SpanConfig;

use super::*;
use crate::catalog::keys::{partition_prefix, table_prefix};
use crate::privileges::Grants;
use crate::types::NO_TYPMOD;

const STORAGE: Oid = 20_000;

fn column(id: u32, name: &str) -> ColumnDescriptor {
    ColumnDescriptor {
        id,
        name: name.into(),
        ty: DataType::INT8,
        typmod: NO_TYPMOD,
        not_null: true,
        default: None,
        identity: None,
        generated: None,
        owned_sequence: None,
        missing_value: None,
        hidden: false,
        comment: None,
        ..ColumnDescriptor::default()
    }
}

fn index(id: u32, column: u32) -> IndexDescriptor {
    IndexDescriptor {
        id,
        oid: 30_000 + id,
        name: format!("i{id}"),
        unique: true,
        keys: vec![IndexKey { column, descending: false, nulls_first: false }],
        include: vec![],
        predicate: None,
        state: IndexState::Public,
        constraint: None,
        ..IndexDescriptor::default()
    }
}

/// A table with two indexes.
fn table(locality: Option<TableLocality>) -> RelationDescriptor {
    let table = TableDescriptor {
        columns: vec![column(1, "id"), column(2, "number"), column(3, REGION_COLUMN)],
        next_column: 4,
        primary: index(1, 1),
        indexes: vec![index(2, 2)],
        next_index: 3,
        checks: vec![],
        foreign_keys: vec![],
        referenced_by: vec![],
        storage_id: STORAGE,
    };
    RelationDescriptor {
        id: 16_400,
        database: 5,
        schema: PUBLIC_SCHEMA_OID,
        name: "t".into(),
        owner: ROOT_ROLE_OID,
        version: 1,
        comment: None,
        kind: RelationKind::Table(table),
        locality,
        ..RelationDescriptor::default()
    }
}

fn regions(survives: Survival, restricted: bool) -> Regions {
    let region = |(number, name): (i32, &str)| Region { name: name.into(), number };
    let all = (1..).zip(["us", "eu", "ap"]).map(region).collect();
    Regions { all, primary: "us".into(), survives, restricted, next: 4, ty: DataType::TEXT }
}

fn database(regions: Option<Regions>) -> DatabaseDescriptor {
    DatabaseDescriptor {
        id: 5,
        name: "shop".into(),
        owner: ROOT_ROLE_OID,
        comment: None,
        grants: Grants::Standard,
        regions,
        ..DatabaseDescriptor::default()
    }
}

fn by_row() -> TableLocality {
    let (collations, classes) = (BTreeMap::new(), BTreeMap::new());
    let division = Division { by: PartitionBy::List, key: vec![3], collations, classes, parts: vec![] };
    TableLocality::ByRow(ByRow { column: 3, decided_by: vec![3], rows: Partitioned { division, next: 4 } })
}

/// Where something begins: `2/3` is the third region in the second index.
fn place(key: &[u8]) -> String {
    let mut numbered = (1..=2).flat_map(|index| (1..=4).map(move |number| (index, number)));
    let found = numbered.find(|(index, number)| partition_prefix(STORAGE, *index, *number) == key);
    match found {
        Some((index, number)) => format!("{index}/{number}"),
        None if key == table_prefix(STORAGE) => "begin".into(),
        None if key == &prefix_end(&table_prefix(STORAGE))[..] => "end".into(),
        None => format!("{key:02x?}"),
    }
}

fn line((start, wishes): (&Vec<u8>, &SpanConfig)) -> String {
    let leases: Vec<String> = wishes.leases.iter().flatten().map(ToString::to_string).collect();
    let (ahead, from, to) = (if wishes.closed_ahead { ", ahead" } else { "" }, place(start), place(&wishes.end));
    format!("{from} to {to}: {} of {} vote, {}{ahead}", wishes.voters, wishes.replicas, leases.join(" "))
}

fn wished(relation: &RelationDescriptor, database: &DatabaseDescriptor) -> Vec<String> {
    of_table(relation, database, &BTreeMap::new()).iter().map(line).collect()
}

#[test]
fn every_span_of_a_table_has_the_local_reads_of_its_database() {
    let zone = Some(Box::new(Zone { range_mib: Some(64), global_reads: Some(false), ..Zone::default() }));
    let local_reads = local_reads::LocalReads::Regional;
    let database = DatabaseDescriptor { local_reads, zone: zone.clone(), ..database(Some(regions(Survival::Zone, false))) };
    for locality in [None, Some(TableLocality::Global), Some(TableLocality::ByTable(Some("eu".into()))), Some(by_row())] {
        let relation = RelationDescriptor { zone: zone.clone(), ..table(locality) };
        let spans = wishes::of_table_with(&relation, &database, &BTreeMap::new(), true);
        assert!(!spans.is_empty());
        for config in spans.values().chain(of_area(&database).values()) {
            assert_eq!(config.local_reads, local_reads);
            assert_eq!(config.placed.iter().map(|share| share.replicas).collect::<Vec<_>>(), [1, 1, 1], "a replica in each region");
        }
    }
}

#[test]
fn who_says_nothing_pays_nothing() {
    assert_eq!(wished(&table(None), &database(None)), Vec::<String>::new());
}

#[test]
fn tables_are_at_home_in_one_region() {
    let around = database(Some(regions(Survival::Zone, false)));
    let home = |locality| wished(&table(locality), &around);
    assert_eq!(home(None), ["begin to end: 3 of 5 vote, +region=us"]);
    assert_eq!(home(Some(TableLocality::ByTable(None))), home(None));
    assert_eq!(home(Some(TableLocality::ByTable(Some("eu".into())))), ["begin to end: 3 of 5 vote, +region=eu"]);
    assert_eq!(home(Some(TableLocality::Global)), ["begin to end: 5 of 5 vote, +region=us, ahead"]);
}

#[test]
fn what_outlives_a_region_has_five_voters_in_three() {
    let around = database(Some(regions(Survival::Region, false)));
    assert_eq!(wished(&table(None), &around), ["begin to end: 5 of 5 vote, +region=us"]);
    let wishes = of_table(&table(None), &around, &BTreeMap::new());
    let text = zone_words(&Zone::of(&wishes[&table_prefix(STORAGE)]));
    assert!(text.contains(&"voter_constraints = '{\"+region=us\": 2}'".to_owned()), "{text:?}");
}

#[test]
fn rows_are_at_home_by_region_in_every_index() {
    let around = database(Some(regions(Survival::Zone, true)));
    let expected = [
        "begin to 1/2: 3 of 3 vote, +region=us",
        "1/2 to 1/3: 3 of 3 vote, +region=eu",
        "1/3 to 1/4: 3 of 3 vote, +region=ap",
        "1/4 to 2/2: 3 of 3 vote, +region=us",
        "2/2 to 2/3: 3 of 3 vote, +region=eu",
        "2/3 to 2/4: 3 of 3 vote, +region=ap",
        "2/4 to end: 3 of 3 vote, +region=us",
    ];
    assert_eq!(wished(&table(Some(by_row())), &around), expected);
    let of_europe = &of_table(&table(Some(by_row())), &around, &BTreeMap::new())[&partition_prefix(STORAGE, 1, 2)];
    assert_eq!(Zone::of(of_europe).constraints, Some(parse_constraints("[+region=eu]").unwrap()), "restricted: no replica elsewhere");
}

#[test]
fn sequences_count_where_their_tables_are() {
    let regions = regions(Survival::Zone, false);
    let home = |region: &str| Zone::at_home(&regions, region, false);
    let zones = [(10, home("us")), (12, home("us")), (20, home("eu")), (21, Zone::default()), (30, home("us"))];
    let place = |key: &[u8]| u32::from_be_bytes(key[5..].try_into().unwrap_or_default());
    let line = |(start, wishes): (&Vec<u8>, &SpanConfig)| format!("{}..{} {}", place(start), place(&wishes.end), wishes.leases[0][0]);
    let wishes: Vec<String> =
        wishes::of_sequences(zones.into_iter().map(|(id, zone)| (crate::catalog::keys::sequence_key(id).to_vec(), zone)).collect())
            .iter()
            .map(line)
            .collect();
    assert_eq!(
        wishes,
        ["10..20 +region=us", "20..21 +region=eu", "30..0 +region=us"],
        "neighbours share a stretch, and the last one takes those that come"
    );
}

#[test]
fn nearer_zones_win() {
    let zone = |variables: &[(&str, &str)]| {
        let mut zone = Zone::default();
        variables.iter().for_each(|(name, value)| zone.set(name, Some(value)).unwrap());
        Some(Box::new(zone))
    };
    let mut around = database(None);
    around.zone = zone(&[("num_replicas", "5"), ("range_max_bytes", "134217728")]);
    let mut relation = table(None);
    relation.zone = zone(&[("num_replicas", "7"), ("num_voters", "3")]);
    if let RelationKind::Table(table) = &mut relation.kind {
        table.indexes[0].zone = zone(&[("lease_preferences", "[[+region=ap]]")]);
    }
    let wishes = of_table(&relation, &around, &BTreeMap::new());
    let all: Vec<&SpanConfig> = wishes.values().collect();
    assert!(all.iter().all(|wishes| (wishes.replicas, wishes.voters, wishes.range_mib) == (7, 3, 128)), "{all:?}");
    assert_eq!(all.iter().filter(|wishes| !wishes.leases.is_empty()).count(), 2, "the index, and what guards its keys");
}

#[test]
fn zones_are_printed_as_they_are_read() {
    for text in ["[+region=eu-west, -zone=b]", "{\"+region=a,+zone=b\": 2, \"+region=c\": 1}"] {
        let zone = Zone { constraints: Some(parse_constraints(text).unwrap()), ..Zone::default() };
        assert_eq!(zone_words(&zone), [format!("constraints = '{text}'")]);
    }
    let text = "[[+region=a, +zone=b], [+region=c]]";
    let zone = Zone { lease_preferences: Some(parse_preferences(text).unwrap()), ..Zone::default() };
    assert_eq!(zone_words(&zone), [format!("lease_preferences = '{text}'")]);
}

#[test]
fn what_no_zone_can_say_is_refused() {
    let refused = |name: &str, value: &str| Zone::default().set(name, Some(value)).unwrap_err().message;
    assert_eq!(refused("num_replicas", "many"), "invalid value for num_replicas: \"many\"");
    assert_eq!(refused("constraints", "region=a"), "invalid value for constraints: \"region=a\"");
    assert_eq!(refused("constraints", "[region=a]"), "invalid value for a constraint: \"region=a\"");
    assert_eq!(refused("constraints", "{+region=a}"), "invalid value for constraints: \"{+region=a}\"");
    assert_eq!(refused("lease_preferences", "[+region=a]"), "invalid value for lease_preferences: \"[+region=a]\"");
    assert_eq!(refused("gc.ttlseconds", "600"), "gc.ttlseconds of a zone is not supported");
    assert_eq!(refused("size", "1"), "zones have no variable \"size\"");
    assert!(Zone { replicas: Some(3), voters: Some(5), ..Zone::default() }.check().is_err());
    assert!(Zone { replicas: Some(0), ..Zone::default() }.check().is_err());
}
