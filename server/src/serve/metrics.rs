//! Latency histograms, and the metrics of peers, Raft and the storage engine.

use std::sync::atomic::Ordering;

use meridian_clock::histogram::{Histogram, HistogramSnapshot};
use meridian_storage::disk_reads::{self, READ_DURATION};
use meridian_storage::rocks::SYNC_DURATION;

use crate::http::{HistogramMetric, Metric};
use crate::node::Node;

/// The histograms. Those of SQL exist once the node has started.
pub(super) fn histograms(node: Option<&Node>) -> Vec<HistogramMetric> {
    let read = |name: &str, help, histogram: &Histogram| {
        let HistogramSnapshot { buckets, sum, count } = histogram.snapshot();
        HistogramMetric { name: format!("meridian_{name}"), help, buckets, sum, count }
    };
    let mut histograms = vec![
        read("storage_sync_duration_seconds", "Duration of syncs of the log.", &SYNC_DURATION),
        read("storage_read_duration_seconds", "Duration of reads of data files, without compactions.", &READ_DURATION),
    ];
    if let Some(node) = node {
        let levels = &node.database.service_levels;
        histograms.push(read("sql_statement_duration_seconds", "Duration of statements, failed ones included.", &levels.statements));
        histograms.push(read("sql_commit_duration_seconds", "Duration of commits of transactions that write.", &levels.commits));
    }
    histograms
}

/// Server errors, peers, leaderless ranges, Raft activity and bytes read.
pub(super) fn of_node(node: &Node) -> Vec<Metric> {
    let (peers, live) = node.registry.peer_count();
    let (raft, server_errors) = (node.store.raft_counters(), node.database.service_levels.server_errors.load(Ordering::Relaxed));
    vec![
        Metric::counter("sql_server_errors_total", "Statements that failed through a fault or a limit of the database.", server_errors),
        Metric::counter("storage_read_bytes_total", "Bytes read from data files, without compactions.", disk_reads::bytes_read()),
        Metric::gauge("peers", "Other members of the cluster.", peers as u64),
        Metric::gauge("peers_live", "Other members that this node has heard from recently.", live as u64),
        Metric::gauge("ranges_leaderless", "Ranges with a replica here that knows of no live leader.", node.store.leaderless_ranges()),
        Metric::counter("raft_entries_appended_total", "Entries appended to the Raft logs of this node.", raft.entries_appended.get()),
        Metric::counter("raft_entries_committed_total", "Committed Raft entries passed on to be applied.", raft.entries_committed.get()),
        Metric::counter("raft_messages_sent_total", "Raft messages sent to other nodes.", raft.messages_sent.get()),
        Metric::counter("raft_messages_received_total", "Raft messages received from other nodes.", raft.messages_received.get()),
    ]
}

/// The help text for one of `Engine::counters`.
pub(super) fn storage_help(name: &str) -> &'static str {
    match name {
        "background_errors_total" => "Flushes and compactions that failed.",
        "block_cache_bytes" => "Memory in use by the block cache.",
        "block_cache_hits_total" => "Block reads served from the block cache.",
        "block_cache_limit_bytes" => "The share of the cache that blocks have at present.",
        "block_cache_misses_total" => "Block reads that went to a file.",
        "appended_bytes_total" => "Bytes appended to the Raft logs.",
        "applied_bytes_total" => "Bytes applied to the data.",
        "compaction_written_bytes_total" => "Bytes that compactions wrote.",
        "damaged" => "1 if damage was found in the store.",
        "filter_skips_total" => "Files that a look-up skipped because of a Bloom filter.",
        "flush_written_bytes_total" => "Bytes that memtable flushes wrote.",
        "flushes_total" => "Requested flushes of the memtables.",
        "free_bytes" => "Free space on the disk of the store.",
        "ingested_bytes_total" => "Bytes that were stored as sorted files, without a memtable.",
        "live_data_bytes" => "Estimated size of the live data in the data files.",
        "memtable_bytes" => "Memory in use by memtables.",
        "pending_compaction_bytes" => "Estimated bytes that compactions have yet to rewrite.",
        "scrub_rounds_total" => "Completed passes of the background check of all data files.",
        "scrubbed_bytes_total" => "Bytes that the background check of the data files has read.",
        "sst_bytes" => "Size of the data files.",
        "syncs_total" => "Syncs of the log.",
        "wal_written_bytes_total" => "Bytes written to the write-ahead log.",
        "write_stall_micros_total" => "Time that writers waited for compactions.",
        "writes_refused_total" => "Writes refused for lack of disk space.",
        _ => "A statistic of the storage engine.",
    }
}
