//! Columns of equal length, some of whose rows are shown.

use std::sync::{Arc, LazyLock};

use meridian_clock::thresholds::BATCH_ROWS;

use super::column::Column;
use super::operand::{View, ordinals};
use super::{Builder, NONE, Rows};
use crate::exec::batch::RowBatch;
use crate::exec::value;
use crate::plan::expr::Expr;
use crate::types::Datum;

/// If a batch shows fewer than one in this many of a column's rows, keeping the batch copies these rows instead of keeping the column.
const SPARSE: usize = 4;

/// A column and the rows of it that are shown.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    /// The column.
    pub column: Arc<Column>,
    /// Which rows.
    pub rows: Rows,
}

impl Slot {
    /// The row of the column that is shown as row `row`.
    #[inline]
    fn at(&self, row: usize) -> u32 {
        self.rows.as_ref().map_or(row as u32, |rows| rows[row])
    }

    /// The value of a row.
    #[inline]
    pub fn datum(&self, row: usize) -> Datum {
        match self.at(row) {
            NONE => Datum::Null,
            at => self.column.datum(at as usize),
        }
    }

    /// A column with just the rows that are shown.
    pub(crate) fn lined(&self) -> Arc<Column> {
        match &self.rows {
            None => self.column.clone(),
            Some(rows) => Arc::new(self.column.gather(rows)),
        }
    }
}

/// Rows in columns.
#[derive(Clone, Debug, Default)]
pub struct ColumnBatch {
    /// How many rows.
    pub(crate) len: usize,
    /// Their columns.
    pub(crate) slots: Vec<Slot>,
}

/// Stands in for columns that nobody reads.
static NOTHING: LazyLock<Arc<Column>> = LazyLock::new(|| Arc::new(Column::repeated(Datum::Null, 0)));

/// The columns that some expressions read, each with just the rows of a batch.
pub(crate) struct Lined {
    rows: usize,
    columns: Vec<Arc<Column>>,
}

impl Lined {
    /// To evaluate over.
    pub fn view(&self) -> View<'_> {
        View { rows: self.rows, columns: self.columns.iter().map(|column| &**column).collect(), work: 0 }
    }
}

/// Row numbers chosen out of others; each list of those is gone through once.
struct Chosen<'c> {
    rows: &'c Arc<Vec<u32>>,
    known: Vec<(Arc<Vec<u32>>, Arc<Vec<u32>>)>,
}

impl Chosen<'_> {
    fn of(&mut self, slot: &Slot) -> Slot {
        let Some(before) = &slot.rows else { return Slot { column: slot.column.clone(), rows: Some(self.rows.clone()) } };
        let known = self.known.iter().find(|(of, _)| Arc::ptr_eq(of, before)).map(|(_, rows)| rows.clone());
        let rows = known.unwrap_or_else(|| {
            let rows = self.rows.iter().map(|row| if *row == NONE { NONE } else { before[*row as usize] });
            let rows = Arc::new(rows.collect::<Vec<u32>>());
            self.known.push((before.clone(), rows.clone()));
            rows
        });
        Slot { column: slot.column.clone(), rows: Some(rows) }
    }
}

impl ColumnBatch {
    /// All rows of some columns.
    pub(crate) fn new(len: usize, columns: impl IntoIterator<Item = Arc<Column>>) -> Self {
        ColumnBatch { len, slots: columns.into_iter().map(|column| Slot { column, rows: None }).collect() }
    }

    /// The same rows, for an operator that keeps them: columns of which the batch shows only a few rows are replaced by copies of these rows.
    pub(crate) fn compact(mut self) -> ColumnBatch {
        let len = self.len;
        for slot in self.slots.iter_mut().filter(|slot| slot.column.len() > SPARSE * len) {
            *slot = Slot { column: slot.lined(), rows: None };
        }
        self
    }

    /// The same rows by column.
    pub(crate) fn from_rows(rows: RowBatch) -> Self {
        let (len, width) = (rows.len, rows.width);
        let mut builders: Vec<Builder> = (0..width).map(|_| Builder::default()).collect();
        for (at, datum) in rows.datums.into_iter().enumerate() {
            builders[at % width].push(datum);
        }
        ColumnBatch::new(len, builders.into_iter().map(|builder| Arc::new(builder.finish())))
    }

    /// Whether there is no row.
    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// These of its rows, in this order; [`NONE`] is a row of NULLs.
    pub(crate) fn select(&self, rows: &Arc<Vec<u32>>) -> ColumnBatch {
        let mut chosen = Chosen { rows, known: Vec::new() };
        ColumnBatch { len: rows.len(), slots: self.slots.iter().map(|slot| chosen.of(slot)).collect() }
    }

    /// Its columns and those of another batch of as many rows.
    pub(crate) fn beside(mut self, right: ColumnBatch) -> ColumnBatch {
        debug_assert_eq!(self.len, right.len);
        self.slots.extend(right.slots);
        self
    }

    /// What expressions over its rows read.
    pub(crate) fn lined<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Lined {
        let mut columns = vec![NOTHING.clone(); self.slots.len()];
        let mut known = vec![false; self.slots.len()];
        for ordinal in exprs.into_iter().flat_map(ordinals) {
            if !std::mem::replace(&mut known[ordinal], true) {
                columns[ordinal] = self.slots[ordinal].lined();
            }
        }
        Lined { rows: self.len, columns }
    }

    /// Appends the values of a row.
    #[inline]
    pub(crate) fn put_row(&self, row: usize, out: &mut Vec<Datum>) {
        out.extend(self.slots.iter().map(|slot| slot.datum(row)));
    }

    /// Appends the values of a row as [`encode_spill`](crate::exec::value::encode_spill) does.
    pub(crate) fn encode_row(&self, row: usize, out: &mut Vec<u8>) {
        for slot in &self.slots {
            match slot.at(row) {
                NONE => value::encode_spill(&[Datum::Null], out),
                at => slot.column.encode(at as usize, out),
            }
        }
    }

    /// Some of its rows.
    pub(crate) fn rows(&self, from: usize, to: usize) -> RowBatch {
        let mut rows = RowBatch::with_capacity(self.slots.len(), to - from);
        (from..to).for_each(|row| self.put_row(row, &mut rows.datums));
        rows.len = to - from;
        rows
    }

    /// Memory that its rows would take by themselves, about: most of what it shows belongs to others.
    pub(crate) fn size(&self) -> usize {
        let of = |slot: &Slot| (slot.column.bytes() * self.len).checked_div(slot.column.len()).unwrap_or(0);
        self.slots.iter().map(of).sum()
    }
}

/// Rows in whatever form they are there.
#[derive(Clone, Debug)]
pub enum Batch {
    /// Row by row.
    Rows(RowBatch),
    /// By column.
    Columns(ColumnBatch),
}

impl Batch {
    /// How many rows.
    pub(crate) fn len(&self) -> usize {
        match self {
            Batch::Rows(rows) => rows.len,
            Batch::Columns(columns) => columns.len,
        }
    }

    /// Whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// By column.
    pub(crate) fn into_columns(self) -> ColumnBatch {
        match self {
            Batch::Rows(rows) => ColumnBatch::from_rows(rows),
            Batch::Columns(columns) => columns,
        }
    }

    /// Row by row, all at once.
    pub(crate) fn into_rows(self) -> RowBatch {
        match self {
            Batch::Rows(rows) => rows,
            Batch::Columns(columns) => columns.rows(0, columns.len),
        }
    }
}

/// What is left of a batch in columns whose rows somebody takes a thousand at a time.
#[derive(Debug, Default)]
pub struct Rest(Option<(ColumnBatch, usize)>);

impl Rest {
    /// Whether nothing is left.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The next rows of it.
    pub(crate) fn take(&mut self) -> Option<RowBatch> {
        let (columns, from) = self.0.take()?;
        let to = columns.len.min(from + BATCH_ROWS.get());
        let rows = columns.rows(from, to);
        if to < columns.len {
            self.0 = Some((columns, to));
        }
        Some(rows)
    }

    /// Keeps the rows of `columns` from row `from` on.
    pub(crate) fn keep(&mut self, columns: ColumnBatch, from: usize) {
        self.0 = (from < columns.len).then_some((columns, from));
    }

    /// The first rows of a batch; the others are left.
    pub(crate) fn unpack(&mut self, batch: Batch) -> RowBatch {
        match batch {
            Batch::Rows(rows) => rows,
            Batch::Columns(columns) => {
                self.0 = Some((columns, 0));
                self.take().unwrap_or_default()
            }
        }
    }
}
