//! Rows of a table to learn from.
//!
//! ```text
//!   up to PASS_ROWS rows    all of them pass: they are counted, sketches count values, and a sample stays behind
//!   more                    the table is cut into strata that take as much space each; a few looks tell how many rows each has; then ROWS_TOGETHER rows are read from as many
//!                           places as make up the sample
//! ```
//! So the work has a bound whatever the table's size. Where nobody can cut ([`super::strata`]), all rows pass.
//!
//! The transaction does not depend on these reads.

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Rng;
use meridian_storage::mvcc::Direction;
use meridian_storage::row::{ColumnValue, has_references, references};
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, KvError, Page, ReadOptions, Scan};
use meridian_txn::{Kv, KvRead as _, Txn};
use rand::Rng as _;

use super::WIDE_BYTES;
use super::sketch::Sketch;
use crate::cancel::CancelToken;
use crate::error::Result;
use crate::exec::context::kv_error;
use crate::exec::large_values::chunks::{self, Stored};
use crate::exec::large_values::with_values;
use crate::exec::scan::layout::EntryReader;
use crate::types::Datum;

/// Rows up to which a table is gone through.
pub(super) const PASS_ROWS: u64 = if cfg!(test) { 2_000 } else { 150_000 };
/// Rows of a page while they all pass; 0: as many as a page takes.
const PAGE_ROWS: u64 = if cfg!(test) { 500 } else { 0 };
/// Memory that a sample may take; one of wide rows has fewer of them.
const SAMPLE_BYTES: usize = 64 << 20;
/// Fewer strata are no better than going through the table.
const STRATA_MIN: usize = 4;
/// Rows that are read at one place.
const ROWS_TOGETHER: usize = 10;
/// Places that are read in one request.
const PLACES_AT_ONCE: usize = 256;

/// Rows of a table.
#[derive(Debug, Default)]
pub(crate) struct Sample {
    /// Rows that the table has, about.
    pub total: f64,
    /// Columns of a row.
    width: usize,
    /// The rows, one behind the other, in the table's order.
    datums: Vec<Datum>,
    /// Rows with which others begin that follow each other in the table.
    pub clusters: Vec<usize>,
    /// What was counted while all rows passed.
    passed: Option<Vec<Sketch>>,
}

impl Sample {
    /// A sample with these rows.
    pub fn of(width: usize, datums: Vec<Datum>, clusters: Vec<usize>, total: f64) -> Sample {
        Sample { total, width, datums, clusters, passed: None }
    }

    /// How many rows.
    pub fn len(&self) -> usize {
        self.datums.len() / self.width.max(1)
    }

    /// One by one.
    pub fn rows(&self) -> impl Iterator<Item = &[Datum]> {
        self.datums.chunks(self.width.max(1))
    }

    /// Whether it has every row.
    fn is_whole(&self) -> bool {
        self.len() as f64 >= self.total
    }

    /// Different values of a column, if they were counted.
    pub fn distinct(&self, column: usize) -> Option<f64> {
        self.passed.as_ref().filter(|_| !self.is_whole()).map(|sketches| sketches[column].distinct())
    }

    /// The share of NULLs of a column, if they were counted.
    pub fn null_share(&self, column: usize) -> Option<f32> {
        self.passed.as_ref().map(|sketches| (sketches[column].nulls as f64 / self.total.max(1.0)) as f32)
    }
}

/// What reading rows needs.
pub(crate) struct Reader<'a> {
    /// In which transaction.
    pub txn: &'a mut Txn,
    /// The store below.
    pub kv: Arc<Kv>,
    /// Whether to stop.
    pub cancel: CancelToken,
    /// Randomness.
    pub rng: &'a mut Rng,
    /// From entries to rows with all columns.
    pub entries: EntryReader,
}

/// What becomes of a row once it is read: computed columns are filled in.
pub(crate) type Complete<'c> = &'c (dyn Fn(&mut [Datum]) -> Result<()> + Send + Sync);

/// A [`Complete`], and whether it reads the row.
#[derive(Clone, Copy)]
pub(crate) struct Completion<'c> {
    pub complete: Complete<'c>,
    pub reads_values: bool,
}

impl Reader<'_> {
    /// At most `wanted` rows of those in `spans`.
    pub async fn sample(&mut self, spans: &[Span], wanted: usize, complete: Completion<'_>) -> Result<Sample> {
        self.cancel.enter().await;
        let mut pass = Pass::new(self.entries.width, wanted);
        let mut may_cut = true;
        for span in spans {
            let mut left = Some(span.clone());
            while let Some(span) = left {
                let page = self.page(span, PAGE_ROWS).await?;
                for (key, value) in &page.rows {
                    let row = self.row(key, value, complete).await?;
                    pass.add(&row, self.rng);
                }
                left = page.resume;
                self.cancel.go_on().await?;
                if may_cut && left.is_some() && pass.rows > PASS_ROWS {
                    may_cut = false;
                    if let Some(sample) = self.read_everywhere(spans, wanted, complete).await? {
                        return Ok(sample);
                    }
                }
            }
        }
        Ok(pass.finish())
    }

    async fn row(&mut self, key: &Key, value: &Bytes, completion: Completion<'_>) -> Result<Vec<Datum>> {
        let mut row = Vec::with_capacity(self.entries.width);
        if has_references(value) {
            Box::pin(self.read_with_references(key, value, completion.reads_values, &mut row)).await?;
        } else {
            self.entries.read(key, value, &mut row)?;
        }
        (completion.complete)(&mut row)?;
        Ok(row)
    }

    /// A sample keeps no wide value, and only counts the different ones. So unless `loads`, a wide value that is stored apart is replaced by its hash.
    async fn read_with_references(&mut self, key: &Key, value: &Bytes, loads: bool, row: &mut Vec<Datum>) -> Result<()> {
        let wanted = references(value)?.into_iter().filter(|(column, _)| self.entries.slot_of(*column).is_some());
        let wanted = wanted.map(|(column, reference)| Stored { row: key.clone(), column, reference });
        let (loaded, hashed): (Vec<_>, Vec<_>) = wanted.partition(|stored| loads || stored.reference.length as usize <= WIDE_BYTES);
        let values = chunks::read(&loaded, None, self.txn, &self.cancel).await?;
        let values = loaded
            .iter()
            .zip(&values)
            .map(|(stored, value)| (stored.column, value.as_deref().map_or(ColumnValue::Null, ColumnValue::Bytes)));
        self.entries.read(key, &with_values(value, values.chain(hashed.iter().map(|stored| (stored.column, ColumnValue::Null))))?, row)?;
        for Stored { column, reference, .. } in hashed {
            let wide = reference.hash.repeat(2 * WIDE_BYTES / reference.hash.len());
            self.entries.slot_of(column).into_iter().for_each(|slot| row[slot] = Datum::Bytea(wide[..].into()));
        }
        Ok(())
    }

    async fn run<T>(cancel: &CancelToken, read: impl Future<Output = Result<T, KvError>>) -> Result<T> {
        cancel.run(read).await?.map_err(kv_error)
    }

    async fn page(&mut self, span: Span, limit_rows: u64) -> Result<Page> {
        let cancel = self.cancel.clone();
        Self::run(&cancel, self.txn.reader(ReadOptions::UNVALIDATED).scan(scan(span, limit_rows))).await
    }

    /// The first page of each scan.
    pub(super) async fn pages(&mut self, scans: Vec<Scan>) -> Result<Vec<Page>> {
        let cancel = self.cancel.clone();
        Self::run(&cancel, self.txn.reader(ReadOptions::UNVALIDATED).scan_many(scans)).await
    }

    /// A sample of a large table; `None` if nobody can cut it.
    async fn read_everywhere(&mut self, spans: &[Span], wanted: usize, complete: Completion<'_>) -> Result<Option<Sample>> {
        let (strata, weight) = self.strata(spans).await?;
        if strata.len() < STRATA_MIN {
            return Ok(None);
        }
        let counts = self.count(&strata).await?;
        let total = weight * counts.iter().sum::<f64>();
        let shares: Vec<usize> = counts.iter().map(|rows| (wanted as f64 * weight * rows / total.max(1.0)).ceil() as usize).collect();
        let asked = strata.into_iter().zip(&shares).map(|(stratum, share)| (stratum, share.div_ceil(ROWS_TOGETHER))).collect();
        let (cut, mut places) = (self.cut(asked).await?, Vec::new());
        for (pieces, share) in cut.into_iter().zip(shares) {
            let together = share.div_ceil(pieces.len()).max(1) as u64;
            places.extend(pieces.into_iter().map(|piece| scan(piece.span, together)));
        }
        self.read_places(places, total, complete).await.map(Some)
    }

    async fn read_places(&mut self, places: Vec<Scan>, total: f64, complete: Completion<'_>) -> Result<Sample> {
        let mut sample = Sample { total, width: self.entries.width, datums: vec![], clusters: vec![], passed: None };
        let (mut next, mut stride, mut bytes) = (0, 1, 0);
        while next < places.len() {
            let some: Vec<Scan> = places[next..].iter().step_by(stride).take(PLACES_AT_ONCE).cloned().collect();
            next += some.len() * stride;
            for page in self.pages(some).await? {
                if !page.rows.is_empty() {
                    sample.clusters.push(sample.len());
                }
                for (key, value) in &page.rows {
                    let row = self.row(key, value, complete).await?;
                    bytes += keep(&row, &mut sample.datums);
                }
            }
            self.cancel.go_on().await?;
            if bytes > SAMPLE_BYTES {
                // The rest is thinned out like the beginning, so that the end of the table does not weigh more.
                (bytes, stride) = (sample.halve(), stride * 2);
            }
        }
        Ok(sample)
    }
}

pub(super) fn scan(span: Span, limit_rows: u64) -> Scan {
    Scan { span, direction: Direction::Forward, columns: Columns::All, limit_rows, limit_bytes: 0, program: None, lock: None }
}

/// Appends a row, without what is too wide; answers the bytes that it takes.
fn keep(row: &[Datum], to: &mut Vec<Datum>) -> usize {
    let mut bytes = 0;
    to.extend(row.iter().map(|datum| {
        let size = datum.size();
        let kept = size <= WIDE_BYTES + 64;
        bytes += if kept { size } else { size_of::<Datum>() };
        if kept { datum.clone() } else { Datum::Void }
    }));
    bytes
}

impl Sample {
    /// Every other cluster goes; answers the bytes that are left.
    fn halve(&mut self) -> usize {
        let (width, len) = (self.width, self.len());
        let mut datums = Vec::with_capacity(self.datums.len() / 2);
        let mut clusters = vec![];
        for (number, start) in self.clusters.iter().enumerate().step_by(2) {
            let end = self.clusters.get(number + 1).copied().unwrap_or(len);
            clusters.push(datums.len() / width.max(1));
            datums.extend_from_slice(&self.datums[start * width..end * width]);
        }
        (self.datums, self.clusters) = (datums, clusters);
        self.datums.iter().map(Datum::size).sum()
    }
}

/// All rows pass, and some of them are kept: each with the same chance (Vitter's algorithm R).
struct Pass {
    sketches: Vec<Sketch>,
    rows: u64,
    wanted: usize,
    /// Number and content of those that are kept.
    kept: Vec<(u64, Vec<Datum>)>,
    bytes: usize,
}

impl Pass {
    fn new(width: usize, wanted: usize) -> Pass {
        Pass { sketches: vec![Sketch::default(); width], rows: 0, wanted: wanted.max(1), kept: vec![], bytes: 0 }
    }

    fn add(&mut self, row: &[Datum], rng: &mut Rng) {
        self.sketches.iter_mut().zip(row).for_each(|(sketch, datum)| sketch.add(datum));
        self.rows += 1;
        let place = if self.kept.len() < self.wanted && self.kept.len() as u64 == self.rows - 1 {
            self.kept.push((0, vec![]));
            self.kept.len() - 1
        } else {
            let place = rng.random_range(0..self.rows);
            if place >= self.kept.len() as u64 {
                return;
            }
            place as usize
        };
        let mut kept = Vec::with_capacity(row.len());
        let bytes = keep(row, &mut kept);
        self.bytes += bytes;
        self.bytes -= self.kept[place].1.iter().map(Datum::size).sum::<usize>().min(self.bytes);
        self.kept[place] = (self.rows - 1, kept);
        while self.bytes > SAMPLE_BYTES && self.kept.len() > 1 {
            let gone = self.kept.swap_remove(rng.random_range(0..self.kept.len()));
            self.bytes -= gone.1.iter().map(Datum::size).sum::<usize>().min(self.bytes);
        }
    }

    fn finish(mut self) -> Sample {
        self.kept.sort_by_key(|(number, _)| *number);
        let whole = self.kept.len() as u64 == self.rows;
        // Rows that were picked one by one follow each other nowhere.
        let clusters = if whole { vec![0] } else { (0..self.kept.len()).collect() };
        let width = self.sketches.len();
        let datums = self.kept.into_iter().flat_map(|(_, row)| row).collect();
        Sample { total: self.rows as f64, width, datums, clusters, passed: Some(self.sketches) }
    }
}

#[cfg(test)]
mod tests {
    use meridian_clock::{Clock, Entropy, SimulatedClock, TaskGroup};
    use meridian_storage::memory::MemoryEngine;
    use meridian_txn::api::{Expect, TxnOptions};
    use meridian_txn::solo;

    use super::*;
    use crate::catalog::descriptor::*;
    use crate::catalog::keys::index_prefix;
    use crate::exec::scan::layout::IndexLayout;
    use crate::types::DataType;

    const TABLE: Oid = 20_000;

    fn table() -> TableDescriptor {
        let column = |id: u32, name: &str| ColumnDescriptor {
            id,
            name: name.into(),
            ty: DataType::INT4,
            typmod: -1,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            owned_sequence: None,
            missing_value: None,
            hidden: false,
            comment: None,
            ..ColumnDescriptor::default()
        };
        let primary = IndexDescriptor {
            id: 1,
            oid: 20_001,
            name: "t_pkey".into(),
            unique: true,
            keys: vec![IndexKey { column: 1, descending: false, nulls_first: false }],
            include: vec![],
            predicate: None,
            state: IndexState::Public,
            constraint: None,
            ..IndexDescriptor::default()
        };
        TableDescriptor {
            next_column: 3,
            columns: vec![column(1, "id"), column(2, "a")],
            primary,
            next_index: 2,
            indexes: vec![],
            checks: vec![],
            foreign_keys: vec![],
            referenced_by: vec![],
            storage_id: TABLE,
        }
    }

    async fn sampled(rows: i32) -> Sample {
        let physical = Arc::new(SimulatedClock::new(tokio::time::Instant::now(), 1_750_000_000_000_000_000));
        let kv = solo::start(Arc::new(MemoryEngine::new()), Clock::new(physical).unwrap(), &Entropy::seeded(7), TaskGroup::new());
        let table = table();
        let layout = IndexLayout::new(&table, &table.primary).unwrap();
        for some in (0..rows).collect::<Vec<_>>().chunks(1000) {
            let mut txn = kv.begin(TxnOptions::default());
            for n in some {
                let row = [Datum::Int4(*n), Datum::Int4(n % 7)];
                txn.put(layout.key(&row).unwrap(), layout.value(&row), Expect::AsRead).unwrap();
            }
            txn.commit().await.unwrap();
        }
        let (mut txn, mut rng) = (kv.begin(TxnOptions::default()), Entropy::seeded(1).rng());
        let entries = layout.reader(&table, &[1, 2]).unwrap();
        let mut reader = Reader { txn: txn.as_mut(), kv: kv.clone(), cancel: CancelToken::default(), rng: &mut rng, entries };
        reader
            .sample(&[Span::prefix(index_prefix(TABLE, 1))], 300, Completion { complete: &|_| Ok(()), reads_values: false })
            .await
            .unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_table_passes_and_a_large_one_is_read_everywhere() {
        let small = sampled(200).await;
        assert_eq!((small.len(), small.total, small.is_whole()), (200, 200.0, true));
        let passed = sampled(1500).await;
        assert_eq!((passed.len(), passed.total, passed.distinct(1).map(f64::round)), (300, 1500.0, Some(7.0)));
        let large = sampled(6000).await;
        assert!((4500.0..7500.0).contains(&large.total), "{}", large.total);
        assert!(large.len() >= 250 && large.clusters.len() > 20, "{} rows at {} places", large.len(), large.clusters.len());
        let ids: Vec<i64> = large.rows().filter_map(|row| row[0].as_i64()).collect();
        assert!(ids.is_sorted() && ids[0] < 300 && ids[ids.len() - 1] > 5500, "{ids:?}");
    }
}
