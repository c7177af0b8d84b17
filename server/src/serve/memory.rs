//! The node's memory budget: its default, how it is divided, and its metrics.
//!
//! ```text
//!   --memory-mib = process + code on huge pages + memtables + cache + statements and transactions
//! ```
//! The block cache and the memtables belong to RocksDB, which bounds them. Everything else is on the heap that `meridian_clock::memory::heap` counts.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use meridian_clock::memory::{Budget, heap};
use meridian_storage::rocks::RocksOptions;

use super::StoreFlags;
use crate::http::Metric;

/// The smallest budget that a node starts with.
const BUDGET_MIB_MIN: usize = 256;
/// From this budget on, the node keeps all of its code in memory, on huge pages.
#[cfg(target_os = "linux")]
const HUGE_PAGES_BUDGET_MIB_MIN: usize = 2048;
/// The memory of a machine that does not tell its own.
const UNKNOWN_MACHINE_BYTES: usize = 4 << 30;
/// Code, stacks and the allocator's free pages.
const OUTSIDE_HEAP_BYTES: usize = 64 << 20;
/// The heap of an idle node: catalog, plans, Raft, connections.
const IDLE_HEAP_BYTES: usize = 32 << 20;
/// Memtables get the budget divided by this, if that is more than their default, up to the second number.
const MEMTABLE_DIVISOR: usize = 64;
const MEMTABLE_BYTES_MAX: usize = 1 << 30;
/// The cache gets at most this share of what it divides with statements.
const CACHE_PERCENT_MAX: usize = 70;
/// By default the cache is the budget divided by this.
const CACHE_DIVISOR: usize = 3;
/// Stands for `--cache-mib auto`.
const CACHE_MIB_AUTO: usize = usize::MAX;

/// The value of `--cache-mib`: a number, or `auto`.
pub(super) fn parse_cache_mib(text: &str) -> Result<usize, String> {
    if text == "auto" { Ok(CACHE_MIB_AUTO) } else { text.parse().map_err(|_| format!("{text:?} is neither a number nor auto")) }
}

/// The parts of a node's budget, in bytes.
#[derive(Debug)]
pub(super) struct MemoryPlan {
    total: usize,
    pub memtables: usize,
    pub cache: usize,
    pub statements: Arc<Budget>,
}

impl MemoryPlan {
    /// Divides the budget that the flags ask for, and limits the heap accordingly.
    pub fn apply(flags: &StoreFlags) -> Result<Self> {
        let default_mib = || ((available_bytes() / 5 * 4) >> 20).max(BUDGET_MIB_MIN);
        let memory_mib = flags.memory_mib.unwrap_or_else(default_mib);
        ensure!(memory_mib >= BUDGET_MIB_MIN, "--memory-mib must be at least {BUDGET_MIB_MIN}");
        let is_auto = flags.cache_mib == CACHE_MIB_AUTO;
        let wanted_cache_mib = if is_auto { memory_mib / CACHE_DIVISOR } else { flags.cache_mib };
        let (total, code) = (memory_mib.saturating_mul(1 << 20), move_code_to_huge_pages(memory_mib));
        let plan = MemoryPlan { total, ..MemoryPlan::divide(total - code, wanted_cache_mib.saturating_mul(1 << 20)) };
        let (cache_mib, statements_mib) = (plan.cache >> 20, plan.statements.limit() >> 20);
        if !is_auto && cache_mib < wanted_cache_mib {
            tracing::warn!(memory_mib, cache_mib, "the cache is smaller than --cache-mib, to fit into --memory-mib");
        }
        tracing::info!(memory_mib, cache_mib, statements_mib, code_on_huge_pages_mib = code >> 20, "memory budget");
        heap::set_limit(total - code - OUTSIDE_HEAP_BYTES - plan.memtables - plan.block_cache());
        Ok(plan)
    }

    fn divide(total: usize, wanted_cache: usize) -> Self {
        let memtables = (total / MEMTABLE_DIVISOR).clamp(RocksOptions::default().memtable_bytes, MEMTABLE_BYTES_MAX).min(total / 8);
        let shared = total - OUTSIDE_HEAP_BYTES - IDLE_HEAP_BYTES - memtables;
        let cache = wanted_cache.min(shared / 100 * CACHE_PERCENT_MAX);
        MemoryPlan { total, memtables, cache, statements: Budget::new(shared - cache) }
    }

    /// The part of the cache that holds blocks of the store, at first and at least (`cache_balance`).
    pub fn block_cache(&self) -> usize {
        self.cache / 4
    }

    /// The budget, its use, and the resident memory of the process. The arguments are the bytes of three owners of the heap.
    pub fn metrics(&self, row_cache: usize, routines: usize, prepared: usize) -> Vec<Metric> {
        let gauge = |name, help, value: usize| Metric::gauge(name, help, value as u64);
        let statements = &self.statements;
        let mut metrics = vec![
            gauge("memory_budget_bytes", "The node's memory budget (--memory-mib).", self.total),
            gauge("memory_cache_limit_bytes", "The part of the budget that is for caches (--cache-mib).", self.cache),
            gauge("memory_heap_bytes", "Memory that the node has allocated, without the storage engine.", heap::allocated()),
            gauge("memory_heap_limit_bytes", "The part of the budget that is for the heap.", heap::limit()),
            gauge("sql_memory_limit_bytes", "The part of the budget that is for operators and write buffers.", statements.limit()),
            gauge("sql_memory_bytes", "Memory that operators and write buffers hold.", statements.charged()),
            gauge("sql_memory_reserved_bytes", "Memory that starting statements have reserved.", statements.reserved()),
            gauge("sql_memory_waiting", "Statements that wait for memory.", statements.waiting()),
            Metric::counter("sql_memory_waits_total", "Statements that have waited for memory.", statements.waits()),
        ];
        let other = heap::allocated().saturating_sub(row_cache + statements.charged() + routines + prepared);
        for (owner, bytes) in
            [("cache", row_cache), ("statements", statements.charged()), ("routines", routines), ("prepared", prepared), ("other", other)]
        {
            metrics.push(Metric { label: Some(("owner", owner)), ..gauge("memory_heap_owner_bytes", "The heap by its owner.", bytes) });
        }
        let resident = resident_bytes();
        metrics.extend(resident.map(|bytes| gauge("process_resident_memory_bytes", "Resident memory of the process.", bytes)));
        metrics
    }
}

/// Returns the bytes that this takes from the budget. The code of a debug build is too large for it.
fn move_code_to_huge_pages(memory_mib: usize) -> usize {
    #[cfg(target_os = "linux")]
    if memory_mib >= HUGE_PAGES_BUDGET_MIB_MIN && !cfg!(debug_assertions) {
        return super::huge_pages::move_code_if_possible();
    }
    0
}

/// The resident memory of this process, if the system tells it.
pub fn resident_bytes() -> Option<usize> {
    proc_bytes("/proc/self/status", "VmRSS:")
}

/// The memory of the machine, or the limit of the process's cgroup if that is lower.
fn available_bytes() -> usize {
    let machine = proc_bytes("/proc/meminfo", "MemTotal:").unwrap_or(UNKNOWN_MACHINE_BYTES);
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    cgroup_limit(&groups, |file| std::fs::read_to_string(Path::new("/sys/fs/cgroup").join(file)).ok())
        .map_or(machine, |limit| limit.min(machine))
}

/// A line such as `MemTotal:  16384 kB`.
fn proc_bytes(file: &str, label: &str) -> Option<usize> {
    let text = std::fs::read_to_string(file).ok()?;
    let kib: usize = text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()?;
    kib.checked_mul(1024)
}

/// The lowest memory limit of the cgroups in `groups` (the text of `/proc/self/cgroup`) and their ancestors, in version 1 or 2. Above
/// `memory.high` the kernel throttles the process, so that is a limit too. `read` reads a file below the mount point.
fn cgroup_limit(groups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<usize> {
    let limit_of = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (mount, files) = match controllers {
            "" => ("", &["memory.max", "memory.high"][..]),
            _ if controllers.split(',').any(|name| name == "memory") => ("memory", &["memory.limit_in_bytes"][..]),
            _ => return None,
        };
        let limit = |group: &Path| {
            files.iter().filter_map(|file| read(&Path::new(mount).join(group).join(file))?.trim().parse::<usize>().ok()).min()
        };
        Path::new(group.trim_start_matches('/')).ancestors().filter_map(limit).min()
    };
    groups.lines().filter_map(limit_of).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_shrinks_to_leave_room_for_statements() {
        let roomy = MemoryPlan::divide(768 << 20, 256 << 20);
        assert_eq!((roomy.memtables >> 20, roomy.cache >> 20, roomy.statements.limit() >> 20), (96, 256, 320));
        let tight = MemoryPlan::divide(BUDGET_MIB_MIN << 20, 4096 << 20);
        assert_eq!((tight.memtables >> 20, tight.cache >> 20, tight.statements.limit() >> 20), (32, 89, 38));
    }

    #[test]
    fn memtables_follow_the_budget() {
        assert_eq!([1, 16, 256].map(|gib| MemoryPlan::divide(gib << 30, 0).memtables >> 20), [96, 256, 1024]);
    }

    #[test]
    fn compaction_threads_follow_the_processors() {
        assert_eq!([1, 2, 4, 16, 256].map(crate::serve::store::background_jobs), [2, 2, 3, 9, 16]);
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_ancestors_counts() {
        let files = [("a/b/memory.max", "max\n"), ("a/memory.max", "2000\n"), ("memory/memory.limit_in_bytes", "1000\n")];
        let read = |path: &Path| files.iter().find(|(file, _)| path == Path::new(file)).map(|(_, text)| text.to_string());
        assert_eq!(cgroup_limit("0::/a/b\n", read), Some(2000));
        assert_eq!(cgroup_limit("5:cpu:/a\n4:memory:/not/mounted\n", read), Some(1000));
        assert_eq!(cgroup_limit("0::/\n", read), None);
    }

    #[test]
    fn memory_high_is_a_limit() {
        let files = [("a/memory.max", "2000\n"), ("a/memory.high", "max\n"), ("a/b/memory.max", "max\n"), ("a/b/memory.high", "1500\n")];
        let read = |path: &Path| files.iter().find(|(file, _)| path == Path::new(file)).map(|(_, text)| text.to_string());
        assert_eq!((cgroup_limit("0::/a\n", read), cgroup_limit("0::/a/b/c\n", read)), (Some(2000), Some(1500)));
    }
}
