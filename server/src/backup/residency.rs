//! Rows that must stay in a region: a backup writes them to a store there, and a restore needs nodes there.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::{Locality, NodeInfo};
use meridian_replication::span_config::{Constraint, Demanded, SpanConfig, Wishes, span_config_rows};
use meridian_sql::catalog::backup::{garbage_notes, garbage_span};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::mvcc::{Export, ExportedVersion, Selection, unpack_versions};
use meridian_storage::{Key, Span};

use super::target::Target;
use super::{Cluster, with_retries};

/// The constraints that every replica must meet.
fn bans(config: &SpanConfig) -> impl Iterator<Item = &Constraint> {
    config.placed.iter().filter(|share| share.replicas == 0).flat_map(|share| &share.constraints)
}

/// Where a backup writes a key.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Destination {
    Main,
    Region(String),
    /// It was dropped before a full backup.
    Nowhere,
}

/// The destination from each key on, up to the next. Keys before the first go to the main store.
#[derive(Debug, Default)]
pub(super) struct Destinations(BTreeMap<Key, Destination>);

impl Destinations {
    fn at(&self, key: &Key) -> &Destination {
        self.0.range::<Key, _>(..=key).next_back().map_or(&Destination::Main, |(_, destination)| destination)
    }

    fn set(&mut self, span: Span, destination: Destination) {
        if span.is_empty() {
            return;
        }
        let behind = self.at(&span.end).clone();
        let inside: Vec<Key> = self.0.range::<Key, _>(&span.start..&span.end).map(|(key, _)| key.clone()).collect();
        inside.iter().for_each(|key| _ = self.0.remove(key));
        self.0.extend([(span.start, destination), (span.end, behind)]);
    }

    /// Whether a key may be written to the main store.
    pub fn is_main(&self, key: &Key) -> bool {
        *self.at(key) == Destination::Main
    }

    /// The parts of `span` that are written, each with the region of its store.
    pub fn divide(&self, span: &Span) -> Vec<(Span, Option<&str>)> {
        let inside = self.0.range::<Key, _>((Bound::Excluded(&span.start), Bound::Unbounded)).map(|(key, _)| key);
        let mut starts: Vec<&Key> = [&span.start].into_iter().chain(inside.take_while(|key| **key < span.end)).collect();
        starts.dedup_by_key(|start| self.at(start));
        let part = |(start, end): (&&Key, &&Key)| {
            let part = Span { start: Key::clone(start), end: Key::clone(end) };
            match self.at(start) {
                Destination::Main => Some((part, None)),
                Destination::Region(region) => Some((part, Some(region.as_str()))),
                Destination::Nowhere => None,
            }
        };
        starts.iter().zip(starts.iter().skip(1).chain([&&span.end])).filter_map(part).collect()
    }
}

/// Where the changes after `after` go, or without it the rows at `at`. Fails if the target has no store for rows that must stay in a region.
pub(super) async fn destinations(cluster: &Cluster, target: &Target, after: Option<Timestamp>, at: Timestamp) -> Result<Destinations> {
    let destination = |config: &SpanConfig| -> Result<Destination> {
        Ok(region_for(config, target, &cluster.locality)?.map_or(Destination::Main, |region| Destination::Region(region.to_owned())))
    };
    let mut destinations = Destinations::default();
    for (span, config) in span_configs(&read_all(cluster, span_config_rows(), at, Selection::Rows).await?) {
        destinations.set(span, destination(&config)?);
    }
    // A dropped partition loses its placement rule at once, and its rows only later.
    let Some(after) = after else {
        dropped_spans(cluster, at).await?.into_iter().for_each(|span| destinations.set(span, Destination::Nowhere));
        return Ok(destinations);
    };
    let mut earlier = read_all(cluster, span_config_rows(), at, Selection::Changes(after)).await?;
    if earlier.is_empty() {
        return Ok(destinations);
    }
    earlier.extend(read_all(cluster, span_config_rows(), after, Selection::Rows).await?);
    earlier.sort_by_key(|version| version.ts);
    let dropped = dropped_spans(cluster, at).await?;
    for (span, config) in earlier.chunks(1).flat_map(span_configs).filter(|(_, config)| bans(config).next().is_some()) {
        for part in dropped.iter().filter_map(|dropped| dropped.intersect(&span)) {
            destinations.set(part, destination(&config)?);
        }
    }
    Ok(destinations)
}

async fn read_all(cluster: &Cluster, span: Span, at: Timestamp, selection: Selection) -> Result<Vec<ExportedVersion>> {
    let (mut versions, mut next) = (Vec::new(), Some(Export::new(span, at, selection)));
    while let Some(export) = next {
        let page = with_retries(|| cluster.kv().export(&export)).await?;
        versions.extend(unpack_versions(page.versions).map_err(|error| SqlError::internal(error.to_string()))?);
        next = page.rest;
    }
    Ok(versions)
}

fn span_configs(versions: &[ExportedVersion]) -> Vec<(Span, SpanConfig)> {
    let rows: Vec<(Key, Bytes)> = versions.iter().filter_map(|version| Some((version.key.clone(), version.value.clone()?))).collect();
    let span = |start: &Key, config: &SpanConfig| Span { start: start.clone(), end: Key::copy_from_slice(&config.end) };
    Wishes::of_rows(&rows).all().map(|(start, config)| (span(start, config), config.clone())).collect()
}

async fn dropped_spans(cluster: &Cluster, at: Timestamp) -> Result<Vec<Span>> {
    Ok(read_all(cluster, garbage_notes(), at, Selection::Rows).await?.iter().filter_map(|note| garbage_span(&note.key)).collect())
}

/// The region whose store takes the rows of a span. A main store on this node's file system counts as being in the node's region.
fn region_for<'t>(config: &SpanConfig, target: &'t Target, node: &Locality) -> Result<Option<&'t str>> {
    let of_regions = || bans(config).filter(|ban| ban.tier == "region");
    let Some(first) = of_regions().next() else { return Ok(None) };
    let admits = |place: &Locality| of_regions().all(|ban| ban.admits(place));
    if let Some((region, _)) = target.regions().find(|(region, _)| admits(&Locality(vec![("region".to_owned(), (*region).to_owned())]))) {
        return Ok(Some(region));
    }
    if target.main().is_local() && admits(node) {
        return Ok(None);
    }
    let (rule, region) = if first.demanded == Demanded::Required { ("stay in", first.value.as_str()) } else { ("stay out of", "REGION") };
    let message = format!("the rows of a table must {rule} region \"{}\", so this node may not write them to that target", first.value);
    let hint = format!("Name a place for them with --regional-target {region}=TARGET.");
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
}

/// The spans whose ranges must be in place before their first row, by start key. Fails if no node may hold one of them.
pub(super) fn confined_spans(mut rows: Vec<(Key, Bytes)>, nodes: &[NodeInfo]) -> Result<Vec<(Key, SpanConfig)>> {
    rows.retain(|(key, _)| span_config_rows().contains(key));
    let wishes = Wishes::of_rows(&rows);
    let confined = wishes.all().filter(|(_, config)| bans(config).next().is_some());
    let confined: Vec<(Key, SpanConfig)> = confined.map(|(start, config)| (start.clone(), config.clone())).collect();
    let Some((_, config)) = confined.iter().find(|(_, config)| !nodes.iter().any(|node| config.allows(&node.locality))) else {
        return Ok(confined);
    };
    let constraints: Vec<String> = bans(config).map(Constraint::to_string).collect();
    let message = format!("a table in the backup needs a node with {}, and this cluster has none", constraints.join(", "));
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint("Start nodes with that --locality."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_divided_where_its_store_changes() {
        let span = |start: u8, end: u8| Span::new(vec![start], vec![end]);
        let mut destinations = Destinations::default();
        destinations.set(span(2, 9), Destination::Region("eu".into()));
        destinations.set(span(4, 5), Destination::Region("us".into()));
        destinations.set(span(5, 7), Destination::Main);
        destinations.set(span(10, 11), Destination::Nowhere);
        let expected = [(span(3, 4), Some("eu")), (span(4, 5), Some("us")), (span(5, 7), None), (span(7, 8), Some("eu"))];
        assert_eq!(destinations.divide(&span(3, 8)), expected);
        assert_eq!(destinations.divide(&span(0, 2)), [(span(0, 2), None)]);
        assert_eq!(destinations.divide(&span(8, 11)), [(span(8, 9), Some("eu")), (span(9, 10), None)]);
    }
}
