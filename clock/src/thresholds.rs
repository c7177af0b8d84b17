//! Every threshold at which execution changes its method or begins another batch, with its usual value and a low one.
//!
//! A fault behind a threshold of thousands of rows escapes tests that have a few. So a debug build takes the low values if the environment
//! variable `MERIDIAN_LOW_THRESHOLDS` is `1`, or only those that it names, separated by commas. No answer may depend on a threshold.
//!
//! In a release build [`Threshold::get`] is the usual value, as a constant. The list is not part of the public API.

/// The environment variable that lowers thresholds.
#[cfg(debug_assertions)]
const VARIABLE: &str = "MERIDIAN_LOW_THRESHOLDS";

/// A number of rows, keys or bytes that tests can lower.
#[derive(Clone, Copy, Debug)]
pub struct Threshold<T> {
    /// Its position in [`NAMES`].
    position: usize,
    usual: T,
    low: T,
}

impl<T: Copy> Threshold<T> {
    /// The value in force.
    #[inline]
    pub fn get(self) -> T {
        if is_lowered(self.position) { self.low } else { self.usual }
    }

    /// The value of release builds.
    pub const fn usual(self) -> T {
        self.usual
    }

    /// With `is_low`, a threshold that always has the low value. Unit tests pass `cfg!(test)`.
    pub const fn lowered_if(self, is_low: bool) -> Self {
        if is_low { Threshold { usual: self.low, ..self } } else { self }
    }
}

#[cfg(debug_assertions)]
fn is_lowered(position: usize) -> bool {
    static LOWERED: std::sync::LazyLock<Vec<bool>> = std::sync::LazyLock::new(|| lowered_by(&std::env::var(VARIABLE).unwrap_or_default()));
    LOWERED[position] || LOWERED_HERE.with_borrow(|lowered| lowered.get(position) == Some(&true))
}

#[cfg(debug_assertions)]
thread_local! {
    static LOWERED_HERE: std::cell::RefCell<Vec<bool>> = const { std::cell::RefCell::new(Vec::new()) };
}

/// Runs `work` as if the variable had the value `names` on this thread. For simulations, which use no other.
#[cfg_attr(not(debug_assertions), allow(unused_variables, clippy::let_and_return))]
pub fn with_lowered<T>(names: &str, work: impl FnOnce() -> T) -> T {
    #[cfg(debug_assertions)]
    let before = LOWERED_HERE.replace(lowered_by(names));
    let outcome = work();
    #[cfg(debug_assertions)]
    LOWERED_HERE.set(before);
    outcome
}

#[cfg(not(debug_assertions))]
#[inline(always)]
const fn is_lowered(_: usize) -> bool {
    false
}

/// Which thresholds a value of the variable lowers. A misspelt name panics, because the test would otherwise pass without testing anything.
#[cfg(debug_assertions)]
fn lowered_by(value: &str) -> Vec<bool> {
    let named: Vec<&str> = value.split(',').filter(|name| !matches!(*name, "" | "0" | "1")).collect();
    for name in &named {
        assert!(NAMES.contains(name), "{VARIABLE} names {name}, which is no threshold");
    }
    NAMES.iter().map(|name| value == "1" || named.contains(name)).collect()
}

/// Defines a constant for each `NAME: type = usual, low;`.
macro_rules! thresholds {
    ($($(#[$doc:meta])* $name:ident: $ty:ty = $usual:expr, $low:expr;)*) => {
        #[allow(non_camel_case_types, clippy::upper_case_acronyms)]
        enum Position {
            $($name),*
        }
        /// The names of all thresholds.
        pub const NAMES: &[&str] = &[$(stringify!($name)),*];
        $(
            $(#[$doc])*
            pub const $name: Threshold<$ty> = Threshold { position: Position::$name as usize, usual: $usual, low: $low };
        )*
    };
}

thresholds! {
    // Scans

    /// Rows that operators pass each other at a time, and rows of one page of a scan.
    BATCH_ROWS: usize = 1024, 7;
    /// Estimated rows from which a scan without a filter reads columns.
    COLUMN_SCAN_ROWS: f64 = 2000.0, 10.0;
    /// Rows of a table from which a scan reads pieces of it in parallel.
    PARALLEL_SCAN_ROWS: u64 = 50_000, 8;
    /// Approximate rows of such a piece.
    SCAN_PIECE_ROWS: u64 = 1 << 18, 16;
    /// The same for a scan that returns only groups.
    GROUPED_PIECE_ROWS: u64 = 1 << 20, 16;
    /// Keys from which a scan fetches them together and filters at the gateway.
    BATCHED_POINTS_MIN: usize = 16, 2;
    /// Keys of one batched read.
    BATCHED_POINTS_MAX: usize = 1024, 5;
    /// Spans whose first pages are requested together.
    BATCHED_SPANS: usize = 128, 3;
    /// Pages that a scan under a limit reads as rows before it reads columns ahead.
    PAGES_BEFORE_COLUMNS: u32 = 4, 1;
    /// Estimated rows of a scan from which a hash join sends it its keys as a filter.
    JOIN_FILTER_ROWS: f64 = 10_000.0, 4.0;
    /// Nodes of the cluster from which it does so.
    JOIN_FILTER_NODES: usize = 2, 0;
    /// Estimated rows of a scan from which the operators above it may run as fragments.
    FRAGMENT_ROWS: f64 = 500.0, 0.0;
    /// The same unless the session asks for fragments. Estimates are compared only if this is not 0.
    AUTO_FRAGMENT_ROWS: f64 = 50_000.0, 0.0;
    /// Fragments for other nodes that a plan must have to be distributed.
    REMOTE_FRAGMENTS: usize = 1, 0;
    /// Spans of the partitioned scan in one fragment.
    FRAGMENT_SPANS: usize = 4096, 2;
    /// Estimated rows of that scan for each further core of a node that gets a fragment.
    CORE_FRAGMENT_ROWS: f64 = 250_000.0, 1.0;
    /// The cores that fragments assume on a node, if it has fewer.
    FRAGMENT_CORES_MIN: usize = 1, 2;
    /// Cores of a single node that must share the work for an exchange to be worth its cost.
    EXCHANGE_FRAGMENTS_MIN: usize = 8, 1;
    /// Approximate bytes of one message of an exchange.
    EXCHANGE_CHUNK_BYTES: usize = 1 << 20, 256;
    /// Values of a leading key column that a skip scan visits, beyond twice its estimate, before it reads the rest in full.
    SKIP_SCAN_VALUES: usize = 256, 3;
    /// Entries of the first page of a list in an inverted index.
    POSTING_PAGE_ROWS: u64 = 256, 2;
    /// Rows that an inverted index may always fetch by key, instead of scanning the table.
    INVERTED_FETCH_ROWS: usize = 1000, 4;
    /// The same for a table without statistics.
    INVERTED_UNANALYZED_ROWS: usize = 100_000, 8;
    /// Candidates that are fetched instead of being intersected with further lists.
    INVERTED_CANDIDATES: usize = 100, 1;
    /// Groups that a leaseholder holds before it sends their partial states.
    LEASEHOLDER_GROUPS: usize = 16 * 1024, 20;
    /// Bytes of rows that a program sends in one piece.
    PACKED_ROWS_BYTES: usize = 16 * 1024, 100;
    /// Rows after which a column with mostly distinct values gives up its dictionary.
    DICTIONARY_TRIAL_ROWS: usize = 512, 4;

    // Joins

    /// Lookups below which a lookup join never reads the whole table.
    LOOKUPS_MIN: u64 = 300, 4;
    /// Estimated rows that one batch of lookups may find.
    LOOKUP_BATCH_ROWS: f64 = 100_000.0, 6.0;
    /// Entries that a semi join reads for each key.
    EXISTENCE_ENTRIES: u64 = 64, 2;
    /// Rows of a side from which a hash join works in columns.
    COLUMN_JOIN_ROWS: usize = 1000, 8;
    /// The same for a nested loop.
    COLUMN_LOOP_ROWS: usize = 64, 8;
    /// Pairs of rows that a join in columns tests together.
    JOIN_PAIRS: usize = 8192, 16;
    /// Pairs of one row that a semi join tests first.
    SEMI_JOIN_FIRST_PAIRS: usize = 4, 2;
    /// Rows up to which a hash table is kept for the next round of a recursion.
    RECURSION_TABLE_ROWS: usize = 10_000, 4;
    /// Keys up to which a join with a system table generates only the matching rows.
    SYSTEM_JOIN_KEYS: usize = 1024, 4;
    /// Estimated outer rows from which a semi join may begin with its inner side.
    REVERSED_SEMI_JOIN_ROWS: f64 = 1_000.0, 4.0;
    /// Rows of a table from which the planner considers a skip scan.
    SKIP_SCAN_ROWS: f64 = 2_000.0, 4.0;

    // Sorts, groups, windows and expressions

    /// A cap on `work_mem`, the bytes at which operators spill.
    WORK_MEM_CAP: usize = usize::MAX, 16 << 10;
    /// The largest limit for which a sort keeps only the first rows.
    TOP_SORT_ROWS: u64 = 100_000, 3;
    /// Sorted runs that are merged at once.
    MERGED_RUNS: usize = 64, 4;
    /// Rows of a batch in columns that a sort returns.
    SORTED_COLUMN_ROWS: usize = 8192, 16;
    /// Rows that are sorted together, however little memory there is.
    SORTED_TOGETHER_ROWS: usize = 1024, 16;
    /// Rows from which a sort compares abbreviated keys first.
    ABBREVIATED_SORT_ROWS: usize = 128, 2;
    /// Estimated rows from which the input of an ordered aggregate is sorted first.
    PRESORTED_ROWS: f64 = 2000.0, 10.0;
    /// The largest offset of a window function that is computed while rows stream past.
    STREAMED_WINDOW_OFFSET: usize = 1000, 2;
    /// Rows that such a window collects before it returns those that later rows cannot change.
    WINDOW_LATE_ROWS: usize = 64, 4;
    /// Rows that wait for the end of their partition before they move to a buffer that spills.
    WINDOW_WAITING_ROWS: usize = 1024, 8;
    /// Rows that are read first for a consumer that wants only a few.
    FIRST_STEP_ROWS: u64 = 16, 2;
    /// The cost from which a plan is copied with its stable expressions replaced by their values.
    SETTLED_PLAN_COST: f64 = 10.0, 0.0;
    /// Elements up to which `= ANY` compares them one by one, instead of hashing them.
    LINEAR_ARRAY_ELEMENTS: usize = 16, 2;
    /// Bytes of text that a regular expression searches before it is built in the library, which takes about as long.
    REGEXP_LIBRARY_WORK: usize = 32 << 10, 0;
    /// Estimated rows of a sort from which a cursor looks for a plan without it.
    CURSOR_SORT_ROWS: f64 = 2000.0, 4.0;
    /// Rows of a table from which a statement may get a plan for its parameters.
    CUSTOM_PLAN_ROWS: f64 = 10_000.0, 8.0;

    // Writes and constraints

    /// Bytes above which a value is stored apart from its row.
    INLINE_BYTES: usize = 8 << 10, 32;
    /// Rows of the first batch of a load. More rows make it a bulk load.
    BULK_LOAD_ROWS: usize = 4096, 4;
    /// Bytes of rows or index entries from which new storage is ingested.
    INGEST_LOAD_BYTES: usize = 4 << 20, 256;
    /// Approximate bytes of one ingested file, before compression.
    INGEST_FILE_BYTES: usize = 4 << 20, 8 << 10;
    /// Bytes below which a store writes such a batch to its memtable.
    INGEST_FILE_BYTES_MIN: u64 = 256 << 10, 4 << 10;
    /// Ingested bytes after which a load on several nodes begins another range.
    INGEST_RANGE_BYTES: usize = 128 << 20, 1 << 20;
    /// Rows that an UPDATE or DELETE locks one by one before it writes whole pages.
    PAGE_WRITE_ROWS: u64 = 16_384, 2;
    /// Rows of such a page.
    WRITTEN_PAGE_ROWS: u64 = 8192, 5;
    /// Checks of keys and exclusion constraints that a statement or a transaction keeps in memory. Further ones spill.
    CHECKS_IN_MEMORY: usize = 1 << 16, 4;
    /// Keys of changed rows that a statement keeps in memory.
    WRITTEN_KEYS_IN_MEMORY: usize = 1 << 16, 4;
    /// Keys up to which a writer searches its known entries one by one, instead of hashing them.
    LINEAR_KNOWN_KEYS: usize = 16, 1;
    /// Rows of trigger events that are collected before they count against `work_mem`.
    TRIGGER_PENDING_ROWS: usize = 128, 2;
    /// Keys that a constraint checks or acts on in one batch.
    FOREIGN_KEY_BATCH: usize = 1024, 3;
    /// Object locks of one transaction up to which it keeps one for each parent row of a `GLOBAL` table.
    GLOBAL_PARENT_LOCKS: usize = 512, 8;
    /// Keys that are looked up in other regions at once.
    REGIONAL_KEY_BATCH: usize = 8192, 3;
    /// Parent keys up to which an action locks children without first asking which keys have any.
    DIRECT_ACTION_KEYS: usize = 64, 2;
    /// Entries of one page of a child's index.
    CHILD_PAGE_ROWS: u64 = 1024, 2;
    /// Entries for each parent key after which the remaining keys are looked up one by one.
    CHILD_ENTRIES_PER_KEY: usize = 8, 1;
    /// Parent keys up to which the leaseholder filters the children.
    CHILD_FILTER_KEYS: usize = 64, 2;
    /// Changed parents that a statement keeps in memory. Further ones spill.
    PARENT_CHANGES_IN_MEMORY: usize = 1 << 16, 4;
    /// Keys of one foreign key from which a statement looks for parents before it ends.
    PARENT_KEYS_IN_MEMORY: usize = 1 << 16, 4;
    /// Entries of one page of an exclusion constraint's index.
    EXCLUSION_PAGE_ROWS: u64 = 1024, 2;
    /// Rows above which an exclusion check locks their whole groups.
    EXCLUSION_CLAIMS: usize = 32, 2;
    /// Entries of one page of the index that a temporal foreign key refers to.
    PERIOD_PAGE_ROWS: u64 = 1024, 2;
    /// Rows of one step of an index build or a rewrite.
    BACKFILL_ROWS: u64 = 2000, 16;
    /// Rows, index entries or sort records of one step of the consistency check.
    CHECK_STEP_ROWS: usize = 1024, 16;

    // Transactions

    /// A cap on the bytes of one proposal. A transaction's writes spill after a few proposals' worth.
    PROPOSAL_BYTES_CAP: usize = usize::MAX, 1024;
    /// A cap on the rows of one block of the column cache.
    COLUMN_BLOCK_ROWS_CAP: usize = usize::MAX, 64;
    /// Bytes of one page of a scan.
    PAGE_BYTES: u64 = 1 << 20, 512;
    /// Rows that one scan request visits, however few it returns. This bounds the time for which it holds a worker.
    REQUEST_VISITS: usize = 100_000, 32;
    /// Bytes of the scans or the reads to validate that one request carries. With the writes of a commit, they must fit into a message.
    REQUEST_READ_BYTES: usize = 4 << 20, 1024;
    /// Scans of one request.
    SCANS_PER_REQUEST: usize = 256, 3;
    /// Reads of a transaction above which neighbouring ones are merged into spans.
    EXACT_READS: usize = 200_000, 256;
    /// Approximate number of spans that are left then.
    MERGED_READ_SPANS: usize = 4096, 8;
    /// Point reads of constraints above which one span for each index replaces them.
    EXACT_CONSTRAINT_READS: usize = 200_000, 8;
    /// Reads of a snapshot that are recorded one by one. Later ones widen one span for each index.
    EXACT_SNAPSHOT_READS: usize = 256, 4;
    /// Deletes in the write buffer from which scans follow an index of its other keys.
    BUFFERED_DELETES: usize = 1024, 1;
    /// Spans of spilled writes above which one span around all of them is resolved.
    SPILLED_SPANS: usize = 256, 4;
    /// Spilled writes that one page of a scan covers.
    SPILLED_PAGE_INTENTS: u64 = 16_384, 8;
    /// Rows from which a part of a bulk load is checked as a whole.
    BULK_CHECK_ROWS: usize = 16, 2;
    /// Keys of one request up to which the cache also keeps their neighbours.
    NEIGHBOUR_POINTS: usize = 16, 2;
    /// Deleted rows in a run from which later scans step over it.
    DEAD_RUN_ROWS: usize = 32, 2;

    // Large clusters

    /// Nodes up to which each one sends its status to all others.
    FULL_MESH_NODES: usize = 16, 2;
    /// Live neighbours that each node of a larger cluster chooses, beside the next node by id.
    OVERLAY_NEIGHBOURS: usize = 3, 1;
    /// Gateways that renew their leases through one relay. Fewer gateways use none.
    LEASE_RELAY_GROUP: usize = 16, 2;
    /// The least nodes of a copyset.
    COPYSET_NODES: usize = 9, 3;
    /// Requests of a gateway that are in flight for one counter. With one, a caller could wait a whole round trip before its own.
    COUNT_REQUESTS_IN_FLIGHT: usize = 4, 1;
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::*;

    #[test]
    fn the_variable_lowers_all_thresholds_or_those_that_it_names() {
        assert!(lowered_by("1").iter().all(|is_low| *is_low));
        assert!(lowered_by("").iter().all(|is_low| !is_low));
        let lowered = lowered_by("PAGE_BYTES,BATCH_ROWS");
        assert!(lowered[PAGE_BYTES.position] && lowered[BATCH_ROWS.position]);
        assert_eq!(lowered.iter().filter(|is_low| **is_low).count(), 2);
    }

    #[test]
    #[should_panic(expected = "which is no threshold")]
    fn a_misspelt_name_is_refused() {
        lowered_by("BATCH_ROW");
    }
}
