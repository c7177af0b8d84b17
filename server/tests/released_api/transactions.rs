//! `meridian_txn`: transactions over one node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::{Entropy, TaskGroup, Timestamp};
use meridian_storage::mvcc::{AttemptId, Direction};
use meridian_storage::{Key, MemoryEngine, Span};
use meridian_txn::api::{
    Columns, Expect, Get, Got, Isolation, Kv, KvError, KvTxn, LockStrength, LockWait, Locking, Page, Program, ProgramError,
    ProgramEvaluator, RetryCause, Scan, SessionId, TxnOptions,
};
use meridian_txn::{Config, solo};

use crate::{in_simulated_time, simulated_clock};

has_fields! {
    TxnOptions { isolation: Isolation, read_only: bool, as_of: Option<Timestamp>, session: SessionId }
    Get { key: Key, columns: Columns, lock: Option<Locking> }
    Locking { strength: LockStrength, wait: LockWait }
    Scan {
        span: Span, direction: Direction, columns: Columns, limit_rows: u64, limit_bytes: u64, program: Option<Bytes>, lock: Option<Locking>
    }
    Page { rows: Vec<(Key, Bytes)>, resume: Option<Span>, handed: Option<_> }
    Config {
        buffer_bytes_max: usize, memory: Arc<_>, proposal_bytes_max: usize, gc_ttl: Duration, snapshot_age_max: Duration,
        collected_below: Timestamp, gc_period: Duration, scan_tasks: usize, row_cache_bytes: usize, column_cache_bytes: usize,
        unused_caches: Vec<_>, column_block_rows: usize, many_writes: usize, closed_lead: Duration, settled_after: Duration
    }
}

has_variants! {
    Isolation { Serializable, RepeatableRead, ReadCommitted }
    LockStrength { KeyShare, Share, NoKeyUpdate, Update }
    LockWait { Block(Option<Duration>), NoWait, SkipLocked }
    Got { Value(Option<Bytes>), Skipped }
    Expect { AsRead, Absent }
    RetryCause { WriteConflict, ReadChanged, ChangedBeforeLock, TooManyReads, RangeSplit, PushedTooOften, TakenForDead, Ended, LockLost }
    KvError {
        Retry { cause: RetryCause, key: Key, columns: Vec<u32>, other: Option<AttemptId> }, Deadlock { key: Key, detail: String },
        LockTimeout { key: Key }, LockNotAvailable { key: Key }, KeyExists { key: Key }, Ambiguous(String), DiskFull(String),
        Overloaded(String), Unavailable(String), TimestampOutOfRange(String), LimitExceeded(String), Program(ProgramError), ReadOnly,
        Corruption(String), Internal(String), OutOfMemory
    }
}

pub fn start() -> Arc<dyn Kv> {
    solo::start(Arc::new(MemoryEngine::new()), simulated_clock(), &Entropy::seeded(7), TaskGroup::new())
}

fn key(name: &str) -> Key {
    Key::from(format!("\x10{name}"))
}

fn begin(kv: &dyn Kv) -> Box<dyn KvTxn> {
    let mut txn = kv.begin(TxnOptions::default());
    txn.begin_statement();
    txn
}

async fn insert(kv: &dyn Kv, name: &str, value: &'static str) -> Result<Timestamp, KvError> {
    let mut txn = begin(kv);
    txn.put(key(name), Bytes::from(value), Expect::Absent)?;
    txn.commit().await
}

async fn get(txn: &mut dyn KvTxn, name: &str, lock: Option<Locking>) -> Result<Vec<Got>, KvError> {
    txn.get(vec![Get { key: key(name), columns: Columns::All, lock }]).await
}

#[test]
fn transactions_commit_lock_and_roll_back() {
    in_simulated_time(|| async {
        let kv = start();
        insert(&*kv, "a", "one").await.unwrap();
        assert_eq!(insert(&*kv, "a", "two").await, Err(KvError::KeyExists { key: key("a") }));
        let (mut holder, mut other) = (begin(&*kv), begin(&*kv));
        let lock = |wait| Some(Locking { strength: LockStrength::Update, wait });
        let one = [Got::Value(Some(Bytes::from("one")))];
        assert_eq!(get(&mut *holder, "a", lock(LockWait::Block(None))).await.unwrap(), one);
        assert!(matches!(get(&mut *other, "a", lock(LockWait::NoWait)).await, Err(KvError::LockNotAvailable { .. })));
        other.rollback().await;
        let savepoint = holder.savepoint();
        holder.delete(key("a")).unwrap();
        holder.rollback_to(savepoint).unwrap();
        holder.commit().await.unwrap();
        assert_eq!(get(&mut *begin(&*kv), "a", None).await.unwrap(), one);
    });
}

#[derive(Debug)]
struct Uppercase;

impl ProgramEvaluator for Uppercase {
    fn start(&self, _program: &Bytes) -> Result<Box<dyn Program>, String> {
        Ok(Box::new(Uppercase))
    }
}

impl Program for Uppercase {
    fn row(&mut self, key: &[u8], value: &[u8], out: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError> {
        out.push((Key::copy_from_slice(key), Bytes::from(value.to_ascii_uppercase())));
        Ok(())
    }
    fn finish(&mut self, _out: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError> {
        Ok(())
    }
}

#[test]
fn a_scan_runs_an_outside_program_in_two_ranges() {
    in_simulated_time(|| async {
        let kv = start();
        kv.register_programs(Arc::new(Uppercase));
        kv.split_at(key("b")).await.unwrap();
        insert(&*kv, "a", "one").await.unwrap();
        insert(&*kv, "c", "two").await.unwrap();
        let (mut txn, mut rows, mut remaining) = (begin(&*kv), Vec::new(), Some(Span::prefix(key(""))));
        while let Some(span) = remaining {
            let (direction, program) = (Direction::Forward, Some(Bytes::from("uppercase")));
            let scan = Scan { span, direction, columns: Columns::All, limit_rows: 0, limit_bytes: 0, program, lock: None };
            let page = txn.scan(scan).await.unwrap();
            rows.extend(page.rows);
            remaining = page.resume;
        }
        assert_eq!(rows, [(key("a"), Bytes::from("ONE")), (key("c"), Bytes::from("TWO"))]);
    });
}
