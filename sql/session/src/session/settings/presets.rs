//! Settings that drivers and tools read to learn what a server can do. None can be changed, and each value is true of Meridian.

use super::{Kind, Setting, s};

const fn preset(name: &'static str, value: &'static str, about: &'static str) -> Setting {
    s(name, value, Kind::ReadOnly, about)
}

/// The settings, by name.
pub const PRESETS: &[Setting] = &[
    preset("archive_mode", "off", "Always off: there is no write-ahead log to archive."),
    preset("autovacuum_max_workers", "1", "Always 1: a node starts ANALYZE on one table at a time."),
    preset("data_checksums", "on", "Always on: stored data is verified when it is read."),
    preset("data_directory", "", "Always empty: a node has none of PostgreSQL's files."),
    preset("data_directory_mode", "0700", "The mode that pg_recvlogical gives its files."),
    preset("fsync", "on", "Always on: a commit is on disk before it returns."),
    preset("hot_standby", "off", "Always off: no node is a standby."),
    preset("listen_addresses", "", "The address of this node that the client has connected to."),
    preset("log_timezone", "UTC", "Always UTC: the zone of times in the log."),
    preset("max_function_args", "100", "Limit on the arguments of one function call."),
    preset("max_logical_replication_workers", "32", "Limit on the subscriptions of a cluster."),
    preset("max_prepared_transactions", "0", "Always 0: PREPARE TRANSACTION is not supported."),
    preset("max_replication_slots", "100", "Limit on the replication slots of a cluster."),
    preset("max_wal_senders", "100", "Limit on the consumers of replication slots: one for each."),
    preset("max_worker_processes", "0", "Always 0: background work runs in the node's own process."),
    preset("port", "5432", "The port of this node that the client has connected to."),
    preset("shared_preload_libraries", "", "Always empty: no libraries are loaded."),
    preset("ssl", "off", "On if this node offers TLS to clients."),
    preset("synchronous_standby_names", "", "Always empty: no node is a standby."),
    preset("track_commit_timestamp", "off", "Always off: pg_xact_commit_timestamp is not supported."),
    preset("wal_level", "logical", "Always logical: changes can be streamed."),
];
