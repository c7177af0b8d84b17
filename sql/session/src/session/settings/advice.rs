//! PostgreSQL's settings that are hints for its planner and its storage. Programs set them, and here nothing asks for them:
//! a value is checked, kept and shown, and whoever sets one is told that it has no effect.

use super::{Kind, Setting, s};
use crate::types::release::Release;

const PLANNER: &str = "Advice to PostgreSQL's planner; without effect here.";
const MEMORY: &str = "Advice on PostgreSQL's memory and disks; without effect here.";
const PARALLEL: &str = "Advice on PostgreSQL's parallel workers; without effect here.";
const UPKEEP: &str = "Advice on PostgreSQL's upkeep of tables; without effect here.";

const COST: Kind = Kind::Real(0.0, f64::MAX);
const COST_OR_NEVER: Kind = Kind::Real(-1.0, f64::MAX);
const AGE: Kind = Kind::Int(0, 2_000_000_000);
const POINTS: Kind = Kind::Int(0, 10_000);
const WORKERS: Kind = Kind::Int(0, 1024);
const COUNT: i64 = i32::MAX as i64;

/// The settings, by name.
pub const ADVICE: &[Setting] = &[
    s("backend_flush_after", "0", Kind::Blocks(0, 256), MEMORY),
    s("constraint_exclusion", "partition", Kind::Enum(&["partition", "on", "off"]), PLANNER),
    s("cpu_index_tuple_cost", "0.005", COST, PLANNER),
    s("cpu_operator_cost", "0.0025", COST, PLANNER),
    s("cpu_tuple_cost", "0.01", COST, PLANNER),
    s("debug_parallel_query", "off", Kind::Enum(&["off", "on", "regress"]), PARALLEL),
    s("default_toast_compression", "pglz", Kind::Enum(&["pglz", "lz4"]), MEMORY),
    s("effective_cache_size", "524288", Kind::Blocks(1, COUNT), PLANNER),
    s("effective_io_concurrency", "1", Kind::Int(0, 1000), MEMORY),
    s("enable_async_append", "on", Kind::Bool, PLANNER),
    s("enable_bitmapscan", "on", Kind::Bool, PLANNER),
    s("enable_distinct_reordering", "on", Kind::Bool, PLANNER),
    s("enable_gathermerge", "on", Kind::Bool, PLANNER),
    s("enable_group_by_reordering", "on", Kind::Bool, PLANNER),
    s("enable_hashagg", "on", Kind::Bool, PLANNER),
    s("enable_hashjoin", "on", Kind::Bool, PLANNER),
    s("enable_incremental_sort", "on", Kind::Bool, PLANNER),
    s("enable_indexonlyscan", "on", Kind::Bool, PLANNER),
    s("enable_material", "on", Kind::Bool, PLANNER),
    s("enable_memoize", "on", Kind::Bool, PLANNER),
    s("enable_mergejoin", "on", Kind::Bool, PLANNER),
    s("enable_nestloop", "on", Kind::Bool, PLANNER),
    s("enable_parallel_append", "on", Kind::Bool, PLANNER),
    s("enable_parallel_hash", "on", Kind::Bool, PLANNER),
    s("enable_partition_pruning", "on", Kind::Bool, PLANNER),
    s("enable_partitionwise_aggregate", "off", Kind::Bool, PLANNER),
    s("enable_partitionwise_join", "off", Kind::Bool, PLANNER),
    s("enable_presorted_aggregate", "on", Kind::Bool, PLANNER),
    s("enable_self_join_elimination", "on", Kind::Bool, PLANNER),
    s("enable_seqscan", "on", Kind::Bool, PLANNER),
    s("enable_sort", "on", Kind::Bool, PLANNER),
    s("enable_tidscan", "on", Kind::Bool, PLANNER),
    s("force_parallel_mode", "off", Kind::Enum(&["off", "on", "regress"]), PARALLEL),
    s("from_collapse_limit", "8", Kind::Int(1, COUNT), PLANNER),
    s("geqo_effort", "5", Kind::Int(1, 10), PLANNER),
    s("geqo_threshold", "12", Kind::Int(2, COUNT), PLANNER),
    s("gin_fuzzy_search_limit", "0", Kind::Int(0, COUNT), PLANNER),
    s("gin_pending_list_limit", "4096", Kind::Kibibytes(64, COUNT), MEMORY),
    s("hash_mem_multiplier", "2", Kind::Real(1.0, 1000.0), MEMORY),
    s("io_combine_limit", "16", Kind::Blocks(1, 128), MEMORY),
    s("jit_above_cost", "100000", COST_OR_NEVER, PLANNER),
    s("jit_inline_above_cost", "500000", COST_OR_NEVER, PLANNER),
    s("jit_optimize_above_cost", "500000", COST_OR_NEVER, PLANNER),
    s("join_collapse_limit", "8", Kind::Int(1, COUNT), PLANNER),
    s("maintenance_io_concurrency", "10", Kind::Int(0, 1000), MEMORY),
    s("maintenance_work_mem", "65536", Kind::Kibibytes(1024, COUNT), MEMORY),
    s("max_parallel_maintenance_workers", "2", WORKERS, PARALLEL),
    s("max_parallel_workers", "8", WORKERS, PARALLEL),
    s("max_parallel_workers_per_gather", "2", WORKERS, PARALLEL),
    s("max_stack_depth", "2048", Kind::Kibibytes(100, COUNT), MEMORY),
    s("min_parallel_index_scan_size", "64", Kind::Blocks(0, 715_827_882), PARALLEL),
    s("min_parallel_table_scan_size", "1024", Kind::Blocks(0, 715_827_882), PARALLEL),
    s("parallel_leader_participation", "on", Kind::Bool, PARALLEL),
    s("parallel_setup_cost", "1000", COST, PARALLEL),
    s("parallel_tuple_cost", "0.1", COST, PARALLEL),
    s("plan_cache_mode", "auto", Kind::Enum(&["auto", "force_generic_plan", "force_custom_plan"]), PLANNER),
    s("random_page_cost", "4", COST, PLANNER),
    s("recursive_worktable_factor", "10", Kind::Real(0.001, 1_000_000.0), PLANNER),
    s("seq_page_cost", "1", COST, PLANNER),
    s("temp_buffers", "1024", Kind::Blocks(100, 1_073_741_823), MEMORY),
    s("vacuum_buffer_usage_limit", "2048", Kind::Kibibytes(0, 16_777_216), UPKEEP),
    s("vacuum_cost_delay", "0", Kind::Millis, UPKEEP),
    s("vacuum_cost_limit", "200", Kind::Int(1, 10_000), UPKEEP),
    s("vacuum_cost_page_dirty", "20", POINTS, UPKEEP),
    s("vacuum_cost_page_hit", "1", POINTS, UPKEEP),
    s("vacuum_cost_page_miss", "2", POINTS, UPKEEP),
    s("vacuum_freeze_min_age", "50000000", AGE, UPKEEP),
    s("vacuum_freeze_table_age", "150000000", AGE, UPKEEP),
    s("vacuum_truncate", "on", Kind::Bool, UPKEEP),
];

/// The settings that PostgreSQL 15 lacks. They can be set at every release.
const SINCE_16: [&str; 9] = [
    "debug_parallel_query",
    "enable_distinct_reordering",
    "enable_group_by_reordering",
    "enable_presorted_aggregate",
    "enable_self_join_elimination",
    "io_combine_limit",
    "log_lock_failures",
    "vacuum_buffer_usage_limit",
    "vacuum_truncate",
];

/// Whether `pg_settings` and SHOW ALL list a setting at the session's release.
pub fn is_listed(name: &str) -> bool {
    Release::is_18() || !SINCE_16.contains(&name)
}

/// Whether it is advice that nobody here takes.
pub fn is_advice(name: &str) -> bool {
    ADVICE.iter().any(|setting| setting.name.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::super::Settings;
    use super::*;

    #[test]
    fn advice_is_checked_kept_and_shown() {
        let mut settings = Settings::default();
        for (name, given, shown) in [
            ("enable_seqscan", "false", "off"),
            ("min_parallel_table_scan_size", "0", "0"),
            ("min_parallel_table_scan_size", "16MB", "16MB"),
            ("temp_buffers", "200", "1600kB"),
            ("parallel_setup_cost", "0.5", "0.5"),
            ("log_min_duration_statement", "-1", "-1"),
        ] {
            settings.set(name, given).unwrap();
            assert_eq!(settings.get(name).unwrap(), shown, "{name}");
        }
        assert_eq!(settings.get("effective_cache_size").unwrap(), "4GB");
        assert_eq!(settings.get("jit_above_cost").unwrap(), "100000");
        let error = settings.set("hash_mem_multiplier", "0.5").unwrap_err();
        assert_eq!(error.message, "0.5 is outside the valid range for parameter \"hash_mem_multiplier\" (1 .. 1000)");
        assert!(settings.set("enable_sort", "perhaps").is_err());
        assert!(ADVICE.is_sorted_by_key(|setting| setting.name));
    }
}
