//! Rows that must stay in a region: a backup does not take them elsewhere, and a restore needs nodes there.

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::{Locality, NodeInfo};
use meridian_replication::span_config::{Constraint, Demanded, SpanConfig, Wishes, span_config_rows};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::Key;
use meridian_storage::mvcc::{Export, Selection, unpack_versions};

use super::{Cluster, with_retries};

/// The constraints that every replica must meet.
fn bans(config: &SpanConfig) -> impl Iterator<Item = &Constraint> {
    config.placed.iter().filter(|share| share.replicas == 0).flat_map(|share| &share.constraints)
}

/// Fails if, at `at`, a table's rows may not be in the region of this node, which writes the files.
pub(super) async fn check_writer(cluster: &Cluster, at: Timestamp) -> Result<()> {
    let mut next = Some(Export::new(span_config_rows(), at, Selection::Rows));
    while let Some(export) = next {
        let page = with_retries(|| cluster.kv().export(&export)).await?;
        let versions = unpack_versions(page.versions).map_err(|error| SqlError::internal(error.to_string()))?;
        let rows: Vec<(Key, Bytes)> = versions.into_iter().filter_map(|version| Some((version.key, version.value?))).collect();
        check_locality(&rows, &cluster.locality)?;
        next = page.rest;
    }
    Ok(())
}

fn check_locality(span_configs: &[(Key, Bytes)], writer: &Locality) -> Result<()> {
    let wishes = Wishes::of_rows(span_configs);
    let Some(ban) = wishes.all().flat_map(|(_, config)| bans(config)).find(|ban| ban.tier == "region" && !ban.admits(writer)) else {
        return Ok(());
    };
    let rule = if ban.demanded == Demanded::Required { "stay in" } else { "stay out of" };
    let message = format!("the rows of a table must {rule} region \"{}\", so this node may not write them to its directory", ban.value);
    let hint = "Connect to a node that may hold every table. If there is none, use pg_dump --table in each region.";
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
