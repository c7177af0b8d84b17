//! A program gets blocks of columns also where the column cache cannot serve its scan.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
use meridian_storage::memory::MemoryEngine;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::*;
use meridian_txn::{CacheKind, Config, Kv, Txn, solo};

const ROWS: usize = 2000;

/// Returns each value under a key that tells whether it came in a block.
#[derive(Debug, Default)]
struct Echo(Vec<Bytes>);

impl ProgramEvaluator for Echo {
    fn start(&self, _: &Bytes) -> Result<Box<dyn Program>, String> {
        Ok(Box::new(Echo::default()))
    }
}

impl Program for Echo {
    fn row(&mut self, _: &[u8], value: &[u8], out: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError> {
        out.push(("row".into(), Bytes::copy_from_slice(value)));
        Ok(())
    }

    fn finish(&mut self, _: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError> {
        Ok(())
    }

    fn over_blocks(&mut self) -> Option<&mut dyn BlockProgram> {
        Some(self)
    }
}

impl BlockProgram for Echo {
    fn needs(&self, block: Option<&Block>) -> Needs {
        if block.is_some() { Needs::Nothing } else { Needs::Packing(Box::new(Echo::default())) }
    }

    fn block(&mut self, block: &Block, out: &mut Vec<(Key, Bytes)>) -> Result<usize, ProgramError> {
        let values = block.content.downcast_ref::<Vec<Bytes>>().unwrap();
        if values.first().is_some_and(|value| value == "slow") {
            std::thread::sleep(Duration::from_millis(300));
        }
        out.extend(values.iter().map(|value| ("block".into(), value.clone())));
        Ok(values.len())
    }
}

impl Packer for Echo {
    fn row(&mut self, _: &[u8], value: &[u8]) -> bool {
        self.0.push(Bytes::copy_from_slice(value));
        true
    }

    fn finish(self: Box<Self>) -> Block {
        Block { bytes: self.0.len() * 40, content: Arc::new(self.0), lean: None }
    }
}

async fn write_all(node: &Kv, value: &'static str) {
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    (0..ROWS).for_each(|n| txn.put(format!("\x10{n:05}").into(), value.into(), Expect::AsRead).unwrap());
    txn.commit().await.unwrap();
}

async fn start(unused_caches: Vec<CacheKind>) -> (Arc<Kv>, impl Sized) {
    let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
    let (clock, config) = (Clock::new(physical).unwrap(), Config { unused_caches, column_block_rows: 256, ..Config::default() });
    let (node, host) = solo::start_with_host(Arc::new(MemoryEngine::new()), clock, &Entropy::seeded(7), TaskGroup::new(), config);
    node.register_programs(Arc::new(Echo::default()));
    write_all(&node, "old").await;
    (node, host)
}

async fn assert_old_rows_come_in_blocks(txn: &mut Txn) {
    let (mut left, mut rows) = (Some(Span::prefix(Key::from("\x100"))), Vec::new());
    while let Some(span) = left {
        let (direction, columns, program) = (Direction::Forward, Columns::All, Some(Bytes::from("echo")));
        let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program, lock: None }).await.unwrap();
        rows.extend(page.rows);
        left = page.resume;
    }
    assert!(rows.len() == ROWS && rows.iter().all(|(_, value)| value == "old"));
    let in_blocks = rows.iter().filter(|(form, _)| form == "block").count();
    assert!(in_blocks >= ROWS * 9 / 10, "{in_blocks} rows came in blocks");
}

#[tokio::test(start_paused = true)]
async fn a_scan_without_the_cache_gets_blocks() {
    let (node, _host) = start(vec![CacheKind::Columns]).await;
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    assert_old_rows_come_in_blocks(&mut txn).await;
}

#[tokio::test(start_paused = true)]
async fn a_scan_below_newer_versions_gets_blocks_of_its_snapshot() {
    let (node, _host) = start(Vec::new()).await;
    let mut txn = node.begin(TxnOptions::default());
    txn.begin_statement();
    assert_old_rows_come_in_blocks(&mut txn).await;
    write_all(&node, "new").await;
    assert_old_rows_come_in_blocks(&mut txn).await;
    assert_old_rows_come_in_blocks(&mut txn).await;
}

#[tokio::test]
async fn a_slow_page_ends_early_and_the_next_ones_have_the_rest() {
    let (node, _host) = start(Vec::new()).await;
    write_all(&node, "slow").await;
    let mut txn = node.begin(TxnOptions::default());
    let (mut left, mut sizes) = (Some(Span::prefix(Key::from("\x100"))), Vec::new());
    while let Some(span) = left {
        let (direction, columns, program) = (Direction::Forward, Columns::All, Some(Bytes::from("echo")));
        let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program, lock: None }).await.unwrap();
        sizes.push(page.rows.len());
        left = page.resume;
    }
    assert!(sizes[0] < ROWS && sizes.iter().sum::<usize>() == ROWS, "{sizes:?}");
}
