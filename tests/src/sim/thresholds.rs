//! The thresholds that a run lowers, so that the few rows of its scenarios take the paths of large work. Release builds lower none.

use super::plan::Overrides;

const LOADS: &str = "BULK_LOAD_ROWS,INGEST_LOAD_BYTES,INGEST_FILE_BYTES,INGEST_FILE_BYTES_MIN,INGEST_RANGE_BYTES,BACKFILL_ROWS";
const PAGE_WRITES: &str = "BATCH_ROWS,PAGE_WRITE_ROWS,WRITTEN_PAGE_ROWS";
const FRAGMENTS: &str = "FRAGMENT_ROWS,AUTO_FRAGMENT_ROWS,EXCHANGE_FRAGMENTS_MIN,EXCHANGE_CHUNK_BYTES";
const LARGE_CLUSTER: &str = "FULL_MESH_NODES,OVERLAY_NEIGHBOURS,LEASE_RELAY_GROUP,COPYSET_NODES,COUNT_REQUESTS_IN_FLIGHT";

/// The argument of `thresholds::with_lowered`.
pub(super) fn lowered(overrides: &Overrides) -> String {
    if overrides.low_thresholds {
        return "1".into();
    }
    let of_scenario = |name: &String| match name.as_str() {
        "bulk_writes" => vec![LOADS, PAGE_WRITES, FRAGMENTS],
        "exchanges" => vec![FRAGMENTS],
        "backups_of_loads" => vec![LOADS],
        _ => Vec::new(),
    };
    overrides
        .scenarios
        .iter()
        .flatten()
        .flat_map(of_scenario)
        .chain(overrides.large_cluster.then_some(LARGE_CLUSTER))
        .collect::<Vec<_>>()
        .join(",")
}
