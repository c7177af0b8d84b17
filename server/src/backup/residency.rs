//! Rows that must stay in a region: a backup writes them to a store there, and a restore needs nodes there.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::{Locality, NodeInfo};
use meridian_replication::span_config::{Constraint, Demanded, SpanConfig, Wishes, span_config_rows};
use meridian_sql::catalog::backup::{garbage_notes, garbage_span, table_span};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::mvcc::{Export, ExportedVersion, Selection, unpack_versions};
use meridian_storage::{Key, Span};
use serde::{Deserialize, Serialize};

use super::chunks::Region;
use super::layer::Chunk;
use super::spans::{SpanMap, SpanSet};
use super::target::Target;
use super::{Cluster, with_retries};

/// The constraints that every replica must meet.
fn bans(config: &SpanConfig) -> impl Iterator<Item = &Constraint> {
    config.placed.iter().filter(|share| share.replicas == 0).flat_map(|share| &share.constraints)
}

/// Where a backup writes a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Destination {
    #[default]
    Main,
    Region(String),
    /// It was dropped before a full backup.
    Nowhere,
    /// The target has no store for it.
    Refused,
}

/// Where a layer writes the keys of tables. Metadata goes to the main store.
#[derive(Debug, Default)]
pub(super) struct Destinations {
    of_keys: SpanMap<Destination>,
    /// The spans of placement rules whose rows may not go to the main store.
    confined: Vec<Span>,
    /// Why some keys are refused.
    refusal: Option<SqlError>,
}

impl Destinations {
    fn set(&mut self, span: &Span, destination: Destination) {
        let Some(span) = span.intersect(&table_span()) else { return };
        self.of_keys.update(&span, |old| old.clone_from(&destination));
        if matches!(destination, Destination::Region(_) | Destination::Refused) {
            self.confined.push(span);
        }
    }

    fn place(&mut self, span: &Span, config: &SpanConfig, stores: &Stores, node: &Locality) {
        let destination = match stores.region_for(config, node) {
            Ok(region) => region.map_or(Destination::Main, |region| Destination::Region(region.to_owned())),
            Err(error) => {
                self.refusal.get_or_insert(error);
                Destination::Refused
            }
        };
        self.set(span, destination);
    }

    fn spans_to(&self, destination: &Destination) -> SpanSet {
        self.of_keys.parts(&Span::all()).into_iter().filter(|(_, own)| *own == destination).map(|(span, _)| span).collect()
    }

    /// Follows the placement rules in `rules`, and leaves out the `dropped` spans. `node` writes the backup.
    pub fn new(rules: &[ExportedVersion], dropped: impl IntoIterator<Item = Span>, stores: &Stores, node: &Locality) -> Self {
        let mut destinations = Destinations::default();
        span_configs(rules).iter().for_each(|(span, config)| destinations.place(span, config, stores, node));
        dropped.into_iter().for_each(|span| destinations.set(&span, Destination::Nowhere));
        destinations
    }

    /// The keys that a full backup does not hold.
    pub fn left_out(&self) -> SpanSet {
        self.spans_to(&Destination::Nowhere)
    }

    /// The keys that have no store, and why.
    pub fn refused(&self) -> Option<(SpanSet, &SqlError)> {
        self.refusal.as_ref().map(|error| (self.spans_to(&Destination::Refused), error)).filter(|(spans, _)| !spans.is_empty())
    }

    /// Whether a key may be written to the main store.
    pub(crate) fn is_main(&self, key: &Key) -> bool {
        *self.of_keys.get(key) == Destination::Main
    }

    /// The parts of `spans` that are written, by store.
    pub fn divide(&self, spans: &SpanSet) -> Vec<(Region, SpanSet)> {
        let mut parts: BTreeMap<Region, Vec<Span>> = BTreeMap::new();
        for (span, destination) in spans.iter().flat_map(|span| self.of_keys.parts(span)) {
            match destination {
                Destination::Main => parts.entry(None).or_default().push(span),
                Destination::Region(region) => parts.entry(Some(region.clone())).or_default().push(span),
                Destination::Nowhere | Destination::Refused => {}
            }
        }
        parts.into_iter().map(|(region, spans)| (region, spans.into_iter().collect())).collect()
    }

    /// Adds the whole of each confined span that `spans` has a part of. The border of a range is the key of a row, and must stay in its region too.
    pub fn widen(&self, spans: &SpanSet) -> SpanSet {
        spans.iter().chain(self.confined.iter().filter(|confined| spans.overlaps(confined))).cloned().collect()
    }

    /// Takes the keys of confined rows out of what a manifest says about its chunks.
    pub(crate) fn hide_keys(&self, chunks: &mut [Chunk]) {
        let mut of_regions: BTreeMap<String, SpanSet> = BTreeMap::new();
        for chunk in chunks {
            let Some(region) = &chunk.region else { continue };
            let own = of_regions.entry(region.clone()).or_insert_with(|| self.spans_to(&Destination::Region(region.clone())));
            (chunk.keys, chunk.is_sorted) = (chunk.keys.as_ref().map(|keys| self.widen(&keys.intersection(own))), false);
        }
    }
}

/// Where the changes after `after` go, or without it the rows at `at`.
pub(super) async fn destinations(cluster: &Cluster, target: &Target, after: Option<Timestamp>, at: Timestamp) -> Result<Destinations> {
    let changes = async {
        match after {
            Some(after) => read_all(cluster, span_config_rows(), at, Selection::Changes(after)).await,
            None => Ok(Vec::new()),
        }
    };
    let (rules, mut earlier) = tokio::try_join!(biased; read_all(cluster, span_config_rows(), at, Selection::Rows), changes)?;
    let stores = Stores::of(target);
    // A dropped partition loses its placement rule at once, and its rows only later.
    let left_out = if after.is_none() { dropped_spans(cluster, at).await? } else { Vec::new() };
    let mut destinations = Destinations::new(&rules, left_out.into_iter().map(|(span, _)| span), &stores, &cluster.locality);
    let Some(after) = after else { return Ok(destinations) };
    if earlier.is_empty() {
        return Ok(destinations);
    }
    earlier.extend(read_all(cluster, span_config_rows(), after, Selection::Rows).await?);
    earlier.sort_by_key(|version| version.ts);
    let dropped = dropped_spans(cluster, at).await?;
    for (span, config) in earlier.chunks(1).flat_map(span_configs).filter(|(_, config)| bans(config).next().is_some()) {
        for part in dropped.iter().filter_map(|(dropped, _)| dropped.intersect(&span)) {
            destinations.place(&part, &config, &stores, &cluster.locality);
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

/// The storage that was dropped and not removed at `at`, each with the time of its drop.
pub(super) async fn dropped_spans(cluster: &Cluster, at: Timestamp) -> Result<Vec<(Span, Timestamp)>> {
    let notes = read_all(cluster, garbage_notes(), at, Selection::Rows).await?;
    Ok(notes.iter().filter_map(|note| Some((garbage_span(&note.key)?, note.ts))).collect())
}

/// Where the stores of a target are.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Stores {
    /// The regions that have one.
    regions: Vec<String>,
    /// The main store is on a file system of the node, and so counts as being in the node's region.
    is_local: bool,
}

impl Stores {
    pub fn of(target: &Target) -> Self {
        Stores { regions: target.regions().map(|(region, _)| region.to_owned()).collect(), is_local: target.main().is_local() }
    }

    /// For a command outside the cluster, whose main store is in no known region.
    pub(crate) fn of_regions(regions: Vec<String>) -> Self {
        Stores { regions, is_local: false }
    }

    /// The region whose store takes the rows of a span, if `node` writes the backup.
    fn region_for(&self, config: &SpanConfig, node: &Locality) -> Result<Option<&str>> {
        let of_regions = || bans(config).filter(|ban| ban.tier == "region");
        let admits = |place: &Locality| of_regions().all(|ban| ban.admits(place));
        let Some((rule, region)) = region_rule(config) else { return Ok(None) };
        if let Some(region) = self.regions.iter().find(|region| admits(&Locality(vec![("region".to_owned(), (*region).clone())]))) {
            return Ok(Some(region));
        }
        if self.is_local && admits(node) {
            return Ok(None);
        }
        let message = format!("the rows of a table must {rule}, so this node may not write them to that target");
        let hint = format!("Name a place for them with --regional-target {region}=TARGET.");
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
    }

    /// Fails if an archiver on `node` could not store rows with this placement.
    pub fn check_placement(&self, config: &SpanConfig, node: &Locality) -> Result<()> {
        let Some((rule, region)) = region_rule(config).filter(|_| self.region_for(config, node).is_err()) else { return Ok(()) };
        let message = format!("the backup archive has no target for rows that must {rule}");
        let hint = format!("A superuser adds one with meridian backup archive start --regional-target {region}=TARGET.");
        Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
    }
}

/// The first ban on regions in words, and the region that a hint proposes.
fn region_rule(config: &SpanConfig) -> Option<(String, &str)> {
    let ban = bans(config).find(|ban| ban.tier == "region")?;
    let (rule, region) = if ban.demanded == Demanded::Required { ("stay in", ban.value.as_str()) } else { ("stay out of", "REGION") };
    Some((format!("{rule} region \"{}\"", ban.value), region))
}

/// The placement rules among `rows` that confine their spans, by start key.
pub(super) fn confined_spans(mut rows: Vec<(Key, Bytes)>) -> Vec<(Key, SpanConfig)> {
    rows.retain(|(key, _)| span_config_rows().contains(key));
    let wishes = Wishes::of_rows(&rows);
    wishes.all().filter(|(_, config)| bans(config).next().is_some()).map(|(start, config)| (start.clone(), config.clone())).collect()
}

/// Fails if no node may hold one of the [`confined_spans`].
pub(super) fn check_nodes(confined: &[(Key, SpanConfig)], nodes: &[NodeInfo]) -> Result<()> {
    let Some((_, config)) = confined.iter().find(|(_, config)| !nodes.iter().any(|node| config.allows(&node.locality))) else {
        return Ok(());
    };
    let constraints: Vec<String> = bans(config).map(Constraint::to_string).collect();
    let message = format!("a table in the backup needs a node with {}, and this cluster has none", constraints.join(", "));
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .hint("Start nodes with that --locality. A drill needs --ignore-placement."))
}

#[cfg(test)]
mod tests {
    use meridian_sql::catalog::keys::table_prefix;

    use super::*;

    fn span(start: u32, end: u32) -> Span {
        Span::new(table_prefix(100 + start), table_prefix(100 + end))
    }

    fn set(spans: &[(u32, u32)]) -> SpanSet {
        spans.iter().map(|(start, end)| span(*start, *end)).collect()
    }

    #[test]
    fn a_range_is_divided_where_its_store_changes() {
        let mut destinations = Destinations::default();
        destinations.set(&span(2, 9), Destination::Region("eu".into()));
        destinations.set(&span(4, 5), Destination::Region("us".into()));
        destinations.set(&span(5, 7), Destination::Main);
        destinations.set(&span(10, 11), Destination::Nowhere);
        let (eu, us) = (Some("eu".to_owned()), Some("us".to_owned()));
        let expected = [(None, set(&[(5, 7)])), (eu.clone(), set(&[(3, 4), (7, 8)])), (us, set(&[(4, 5)]))];
        assert_eq!(destinations.divide(&set(&[(3, 8)])), expected);
        assert_eq!(destinations.divide(&set(&[(0, 2)])), [(None, set(&[(0, 2)]))]);
        assert_eq!(destinations.divide(&set(&[(8, 11)])), [(None, set(&[(9, 10)])), (eu, set(&[(8, 9)]))]);
        assert_eq!(destinations.widen(&set(&[(0, 1), (8, 10)])), set(&[(0, 1), (2, 10)]));
    }
}
