//! Counts the allocations and the engine reads of short statements and of TPC-C's transactions, and fails when one grows by a tenth.
//!
//! A node runs on one thread of this process, and a client on another. Each operation is repeated, and its least counts are taken, which leaves out
//! cold caches and the node's background work. `--nocapture` prints them.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian::auth::{LoginPolicy, RuleFiles};
use meridian::node::{Foundation, Node};
use meridian::wire::listener::{SqlListener, WireConfig};
use meridian_clock::{Clock, Entropy, SharedHostClock, TaskGroup};
use meridian_replication::api::Locality;
use meridian_replication::registry::Addresses;
use meridian_replication::transport::simulated::{SimulatedNetwork, SimulatedOptions};
use meridian_storage::engine::{Cursor, Result};
use meridian_storage::{Batch, Engine, LogWriterMode, MemoryEngine, Reader, Space};
use meridian_workload::frame::connect::Session;
use meridian_workload::tpcc::{KINDS, sample};
use tokio::sync::{oneshot, watch};

/// Each operation with its allocations and engine reads in the `dev` profile. Lower them when a change saves some.
const RECORDED: [(&str, u64, u64); 13] = [
    ("point read", 32, 0),
    ("point update", 112, 0),
    ("insert", 103, 0),
    ("new-order", 1588, 1),
    ("payment", 431, 1),
    ("order-status", 336, 1),
    ("delivery", 5590, 21),
    ("stock-level", 299, 1),
    ("call new-order", 1494, 1),
    ("call payment", 550, 1),
    ("call order-status", 627, 2),
    ("call delivery", 5672, 21),
    ("call stock-level", 342, 2),
];
const READ: &str = "select balance from account where id = $1";
const UPDATE: &str = "update account set balance = balance + 1 where id = $1";
const INSERT: &str = "insert into account values ($1, 0)";
/// Unoptimized, a statement's futures need more than the stack of a test's thread.
const STACK_BYTES: usize = 32 << 20;

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
static ENGINE_READS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static IS_NODE: Cell<bool> = const { Cell::new(false) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

// SAFETY: every call is passed on unchanged.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(u64::from(IS_NODE.get()), Ordering::Relaxed);
        // SAFETY: the caller keeps the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the contract of `dealloc`.
        unsafe { System.dealloc(block, layout) }
    }
}

/// Counts the cursors over versions. A point read takes one too.
#[derive(Debug)]
struct CountingEngine(MemoryEngine);

impl Reader for CountingEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get(space, key)
    }

    fn cursor<'a>(&'a self, space: Space, lower: &[u8], upper: &[u8]) -> Result<Box<dyn Cursor + 'a>> {
        ENGINE_READS.fetch_add(u64::from(space == Space::Data), Ordering::Relaxed);
        self.0.cursor(space, lower, upper)
    }
}

impl Engine for CountingEngine {
    fn snapshot<'a>(&'a self) -> Box<dyn Reader + 'a> {
        self.0.snapshot()
    }
    fn admit_proposal(&self, bytes: u64) -> Result<()> {
        self.0.admit_proposal(bytes)
    }
    fn append(&self, batch: &Batch) -> Result<()> {
        self.0.append(batch)
    }
    fn sync(&self) -> Result<()> {
        self.0.sync()
    }
    fn apply(&self, batch: &Batch) -> Result<()> {
        self.0.apply(batch)
    }
    fn flush(&self) -> Result<()> {
        self.0.flush()
    }
    fn approximate_size(&self, space: Space, start: &[u8], end: &[u8]) -> Result<u64> {
        self.0.approximate_size(space, start, end)
    }
    fn counters(&self) -> Vec<(&'static str, u64)> {
        self.0.counters()
    }
}

async fn start_node(spill_dir: &Path) -> Node {
    let (clock, entropy, tasks) = (Clock::alone(Arc::new(SharedHostClock), None).unwrap(), Entropy::seeded(1), TaskGroup::new());
    let network = SimulatedNetwork::new(SimulatedOptions::default(), &entropy);
    let foundation = Foundation {
        engine: Arc::new(CountingEngine(MemoryEngine::new())),
        log_mode: LogWriterMode::Thread,
        transport: network.attach("node", "here", clock.clone(), tasks.clone()),
        clock,
        entropy,
        tasks,
        addresses: Addresses { rpc: "node".to_owned(), sql: String::new(), http: String::new() },
        locality: Locality(Vec::new()),
        join: Vec::new(),
        found: true,
        spill_dir: spill_dir.to_owned(),
        registry: Default::default(),
        store: Default::default(),
        placement: Default::default(),
        txn: Default::default(),
    };
    let node = Node::start(foundation).await.unwrap();
    node.start_sql().await;
    while node.database.bootstrap().await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    node
}

/// Serves clients on a loopback port, which it sends to `port`, until `stop` turns true.
async fn serve(port: oneshot::Sender<u16>, stop: watch::Receiver<bool>) {
    IS_NODE.set(true);
    let directory = tempfile::tempdir().unwrap();
    let node = start_node(directory.path()).await;
    let door = LoginPolicy::open(RuleFiles { rules: None, maps: None }, true).unwrap();
    let config = WireConfig {
        max_connections: 4,
        reserved_connections: 0,
        lobby_places: 4,
        max_message_bytes: 1 << 20,
        keys: None,
        door,
        audit: None,
    };
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    port.send(socket.local_addr().unwrap().port()).unwrap();
    SqlListener::new(node.database.clone(), config).run(socket, stop).await;
    node.tasks.abort_all();
}

async fn run(operation: &str, round: i32, session: &Session) {
    match (operation, KINDS.iter().position(|kind| *kind == operation.trim_start_matches("call "))) {
        (_, Some(kind)) if operation.starts_with("call ") => sample::call(kind, session).await.unwrap(),
        (_, Some(kind)) => sample::run(kind, session).await.unwrap(),
        ("point read", _) => assert_eq!(session.rows(READ, &[&1]).await.unwrap().len(), 1),
        ("point update", _) => assert_eq!(session.run(UPDATE, &[&1]).await.unwrap(), 1),
        _ => assert_eq!(session.run(INSERT, &[&(1000 + round)]).await.unwrap(), 1),
    }
}

/// The least allocations and engine reads of one run.
async fn count(operation: &str, session: &Session) -> (u64, u64) {
    let counters = || (ALLOCATIONS.load(Ordering::Relaxed), ENGINE_READS.load(Ordering::Relaxed));
    let mut least = (u64::MAX, u64::MAX);
    for round in 0..sample::RUNS_MAX as i32 {
        let before = counters();
        run(operation, round, session).await;
        // The node may still be busy after its answer.
        tokio::time::sleep(Duration::from_millis(3)).await;
        let after = counters();
        least = (least.0.min(after.0 - before.0), least.1.min(after.1 - before.1));
    }
    least
}

#[tokio::test]
async fn short_transactions_cost_no_more_than_recorded() {
    let ((stop, stopped), (port_sender, port)) = (watch::channel(false), oneshot::channel());
    let node = move || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(serve(port_sender, stopped));
    let node = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(node).unwrap();
    let port = tokio::time::timeout(Duration::from_secs(120), port).await.unwrap().unwrap();
    let gateway = format!("host=127.0.0.1 hostaddr=127.0.0.1 port={port} user=root dbname=defaultdb sslmode=disable").parse().unwrap();
    let mut session = Session::connect(&gateway).await.unwrap();
    let accounts = "create table account (id int primary key, balance int); insert into account select generate_series(1, 1000) - 1, 0";
    session.client.batch_execute(accounts).await.unwrap();
    sample::prepare(&mut session).await.unwrap();
    session.prepare(&[READ, UPDATE, INSERT]).await.unwrap();

    let mut grown = Vec::new();
    for (operation, recorded_allocations, recorded_reads) in RECORDED {
        let (allocations, reads) = count(operation, &session).await;
        println!("({operation:?}, {allocations}, {reads}),");
        if allocations * 10 > recorded_allocations * 11 || reads * 10 > recorded_reads * 11 {
            grown.push(format!(
                "{operation}: {allocations} allocations and {reads} engine reads, from {recorded_allocations} and {recorded_reads}"
            ));
        }
    }
    stop.send_replace(true);
    node.join().unwrap();
    assert!(grown.is_empty(), "{grown:#?}");
}
