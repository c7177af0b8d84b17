//! The view `meridian_local_reads`: one row for each table and each region that leads a part of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meridian_txn::api::span_config::Closing;
use meridian_txn::{Kv, ReadCounts, SpanReads};

use crate::catalog::colocation::table_spans;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::types::Datum;

pub(in crate::session) async fn rows(kv: &Kv, catalog: &CatalogSnapshot, database: Oid) -> Vec<Vec<Datum>> {
    let (spans, mut rows) = (kv.local_reads().await, Vec::new());
    // A partition shares the storage of its table.
    for relation in catalog.relations.values().filter(|relation| relation.database == database && relation.partition.is_none()) {
        let mut own = BTreeSet::new();
        for span in relation.table().map(table_spans).unwrap_or_default() {
            own.extend(spans.partition_point(|of| of.span.end <= span.start)..spans.partition_point(|of| of.span.start < span.end));
        }
        let mut by_region = BTreeMap::<Option<&str>, Vec<&SpanReads>>::new();
        own.into_iter().map(|at| &spans[at]).for_each(|of| by_region.entry(of.home.as_deref()).or_default().push(of));
        rows.extend(by_region.into_iter().map(|(region, spans)| row(catalog, relation, region, &spans)));
    }
    rows
}

fn row(catalog: &CatalogSnapshot, relation: &RelationDescriptor, region: Option<&str>, spans: &[&SpanReads]) -> Vec<Datum> {
    let mut counts = ReadCounts::default();
    spans.iter().for_each(|of| counts.add(&of.counts));
    let (millis, count) = (|time: Duration| Datum::Float8(time.as_secs_f64() * 1e3), |count: u64| Datum::Int8(count.cast_signed()));
    vec![
        Datum::Oid(relation.id),
        catalog.schemas.get(&relation.schema).map_or(Datum::Null, |schema| Datum::text(&schema.name)),
        Datum::text(&relation.name),
        region.map_or(Datum::Null, Datum::text),
        Datum::text(state(spans)),
        spans.iter().filter_map(|of| of.lead).max().map_or(Datum::Null, millis),
        count(counts.remote_reads),
        count(counts.commits),
        count(counts.conflicts),
        millis(counts.saved),
        millis(counts.cost),
    ]
}

/// `auto` chooses for each index of a table by row. The parts that nobody has used do not count.
fn state(spans: &[&SpanReads]) -> &'static str {
    let has = |closing: Closing| spans.iter().any(|of| of.closing == closing);
    let has_left_out = spans.iter().any(|of| of.closing == Closing::Behind && of.counts != ReadCounts::default());
    match (has(Closing::Ahead), has_left_out) {
        (true, true) => "partly on",
        (true, false) => "on",
        _ if has(Closing::Present) => "regional",
        _ if has(Closing::OnDemand) => "on demand",
        _ => "off",
    }
}
