//! A prototype: what one replica would save if rows were written once, as versions with a provisional mark (`docs/decisions/0013`).
//!
//! ```text
//!                  first entry of the log             second entry
//!   intents        an intent a row                    a version a row; the intents go
//!   mark           a version a row, one mark a range  the mark goes
//!   mark, pushed   the same                           the versions move to the commit's timestamp; the mark goes
//! ```
//! Each entry is appended and applied on a real store, which is flushed as a node's is. The figure is the processor time of the process, flushes and
//! compactions included. Syncs are left out, since each form has as many.

use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::encoding::{self, Order};
use meridian_storage::engine::{BatchOp, Result};
use meridian_storage::mvcc::{self, AttemptId, Direction, Intent};
use meridian_storage::{Batch, Engine, Key, RocksEngine, RocksOptions, Space, Span};

const ORDERS: u64 = 20_000;
const LOADED_ROWS: u64 = 1_000_000;
const PORTION_ROWS: u64 = 8_000;
const ROUNDS: usize = 3;
/// A node flushes its state and cuts its log after so much of it.
const FLUSH_BYTES: usize = 32 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Intents,
    Mark,
    MarkPushed,
}

/// What a transaction writes in one range with one request.
struct Writes {
    attempt: AttemptId,
    at: Timestamp,
    /// Ascending.
    rows: Vec<(Key, Bytes)>,
    /// Nothing else lies between the rows, so their span names them.
    is_load: bool,
}

impl Writes {
    fn span(&self) -> Span {
        Span { start: self.rows[0].0.clone(), end: Span::point(self.rows[self.rows.len() - 1].0.clone()).end }
    }

    fn rows(&self) -> impl ExactSizeIterator<Item = (&[u8], Option<&Bytes>)> {
        self.rows.iter().map(|(key, value)| (&key[..], Some(value)))
    }

    /// An intent on the first key stands in for the mark. It names the other keys.
    fn mark(&self) -> Intent {
        let keys = if self.is_load { self.span().end } else { self.rows.iter().flat_map(|(key, _)| key.to_vec()).collect() };
        Intent { attempt: self.attempt, anchor: self.rows[0].0.clone(), ts: self.at, value: Some(keys), portion: self.is_load.into() }
    }
}

struct Replica {
    engine: RocksEngine,
    form: Form,
    entries: u64,
    unflushed: usize,
}

impl Replica {
    fn lay(&mut self, writes: &Writes) -> Result<()> {
        let mut batch = Batch::new();
        if self.form == Form::Intents {
            mvcc::put_intents(&mut batch, &Intent { value: None, ..writes.mark() }, writes.rows());
        } else {
            mvcc::put_versions(&mut batch, writes.at, writes.attempt, writes.rows());
            mvcc::put_intent(&mut batch, &writes.rows[0].0, &writes.mark());
        }
        self.log_and_apply(&batch)
    }

    fn resolve(&mut self, writes: &Writes) -> Result<()> {
        let mut batch = Batch::new();
        match self.form {
            Form::Intents if writes.is_load => {
                mvcc::resolve_span(&self.engine, &mut batch, &writes.span(), writes.attempt, Some(writes.at))?;
            }
            Form::Intents => {
                for (key, _) in &writes.rows {
                    let value = mvcc::intent(&self.engine, key)?.and_then(|intent| intent.value);
                    mvcc::put_version(&mut batch, key, writes.at, writes.attempt, value.as_deref());
                    mvcc::delete_intent(&mut batch, key);
                }
            }
            Form::Mark | Form::MarkPushed => {
                if mvcc::intent(&self.engine, &writes.rows[0].0)?.is_some() && self.form == Form::MarkPushed {
                    self.move_versions(writes, &mut batch)?;
                }
                mvcc::delete_intent(&mut batch, &writes.rows[0].0);
            }
        }
        self.log_and_apply(&batch)
    }

    /// The timestamp is part of a version's key, so a commit at a later one writes every row again.
    fn move_versions(&self, writes: &Writes, batch: &mut Batch) -> Result<()> {
        let mut laid = Batch::new();
        let mut moves = |key: &[u8], value: Option<&[u8]>| {
            mvcc::put_version(&mut laid, key, writes.at, writes.attempt, None);
            mvcc::put_version(batch, key, writes.at.next(), writes.attempt, value);
            true
        };
        if writes.is_load {
            mvcc::scan(&self.engine, &writes.span(), writes.at, Direction::Forward, &mut |key, version| moves(key, version.value))?;
        } else {
            let found = mvcc::get_many(&self.engine, writes.rows().map(|(key, _)| key), writes.at)?;
            for ((key, _), version) in writes.rows.iter().zip(found) {
                moves(key, version.and_then(|version| version.value).as_deref());
            }
        }
        for op in laid.ops {
            if let BatchOp::Put { space, key, .. } = op {
                batch.delete(space, key);
            }
        }
        Ok(())
    }

    fn log_and_apply(&mut self, batch: &Batch) -> Result<()> {
        let mut entry = Vec::with_capacity(batch.bytes() as usize);
        for op in &batch.ops {
            let parts: [&[u8]; 2] = match op {
                BatchOp::Put { key, value, .. } => [key, value],
                BatchOp::Delete { key, .. } => [key, &[]],
                BatchOp::DeleteRange { start, end, .. } => [start, end],
            };
            parts.iter().for_each(|part| entry.extend_from_slice(part));
        }
        self.entries += 1;
        self.unflushed += entry.len();
        let mut log = Batch::new();
        log.put(Space::Log, self.entries.to_be_bytes().to_vec(), entry);
        self.engine.append(&log)?;
        self.engine.apply(batch)?;
        if self.unflushed < FLUSH_BYTES {
            return Ok(());
        }
        self.unflushed = 0;
        self.engine.flush()?;
        let mut cut = Batch::new();
        cut.delete_range(Space::Log, Vec::new(), self.entries.to_be_bytes().to_vec());
        self.engine.append(&cut)
    }
}

/// A row of `bytes` bytes, half of which can be compressed away.
fn row(table: i64, id: u64, bytes: usize) -> (Key, Bytes) {
    let mut key = vec![0x10];
    [table, 1, id as i64].into_iter().for_each(|part| encoding::put_int(&mut key, part, Order::Ascending));
    let mut value: Vec<u8> = (0..bytes as u64 / 16).flat_map(|word| scattered(id * 31 + word).to_le_bytes()).collect();
    value.resize(bytes, b' ');
    (key.into(), value.into())
}

fn scattered(n: u64) -> u64 {
    n.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

fn writes(transaction: u64, mut rows: Vec<(Key, Bytes)>, is_load: bool) -> Writes {
    rows.sort();
    Writes { attempt: AttemptId(transaction.into()), at: Timestamp::from_raw(1000 + 2 * transaction), rows, is_load }
}

/// The 24 rows of a New-Order, in four ranges: district; order, its index and new order; lines; stock.
fn new_order(n: u64) -> Vec<Writes> {
    let id = n % 20 * ORDERS + n / 20;
    let ranges = [
        vec![row(101, n % 20, 100)],
        vec![row(102, id, 32), row(103, scattered(n) >> 32, 8), row(104, id, 8)],
        (0..10).map(|line| row(105, id * 16 + line, 64)).collect(),
        (0..10).map(|line| row(106, scattered(n * 16 + line) % 20_000 * 10 + line, 310)).collect(),
    ];
    ranges.into_iter().map(|rows| writes(n, rows, false)).collect()
}

fn load() -> Vec<Writes> {
    let portion = |n: u64| writes(1, (n * PORTION_ROWS..(n + 1) * PORTION_ROWS).map(|id| row(101, id, 96)).collect(), true);
    (0..LOADED_ROWS / PORTION_ROWS).map(portion).collect()
}

/// User and system time of this process.
fn processor_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    Duration::from_millis(10 * fields.skip(11).take(2).map(|ticks| ticks.parse::<u64>().expect("a number")).sum::<u64>())
}

fn measure(transactions: &[Vec<Writes>], form: Form) -> Result<Duration> {
    let dir = tempfile::tempdir().expect("a directory");
    let mut replica = Replica { engine: RocksEngine::open(dir.path(), &RocksOptions::default())?, form, entries: 0, unflushed: 0 };
    let before = processor_time();
    for transaction in transactions {
        transaction.iter().try_for_each(|writes| replica.lay(writes))?;
        transaction.iter().try_for_each(|writes| replica.resolve(writes))?;
    }
    replica.engine.flush()?;
    let took = processor_time() - before;
    // Every form ends with the same rows.
    for (key, value) in transactions.iter().rev().take(1).flatten().flat_map(|writes| writes.rows.first()) {
        assert_eq!(mvcc::get(&replica.engine, key, Timestamp::MAX)?.and_then(|version| version.value).as_ref(), Some(value));
        assert!(mvcc::intent(&replica.engine, key)?.is_none());
    }
    Ok(took)
}

fn main() -> Result<()> {
    const FORMS: [Form; 3] = [Form::Intents, Form::Mark, Form::MarkPushed];
    println!("| µs of processor time | intents | mark | mark, pushed |\n|---|---:|---:|---:|");
    for (name, count, transactions) in
        [("a New-Order", ORDERS, (0..ORDERS).map(new_order).collect()), ("a row of a load", LOADED_ROWS, vec![load()])]
    {
        let mut least = [Duration::MAX; FORMS.len()];
        for _ in 0..ROUNDS {
            for (least, form) in least.iter_mut().zip(FORMS) {
                *least = measure(&transactions, form)?.min(*least);
            }
        }
        let [intents, mark, pushed] = least.map(|took| took.as_secs_f64() * 1e6 / count as f64);
        println!("| {name} | {intents:.2} | {mark:.2} | {pushed:.2} |");
    }
    Ok(())
}
