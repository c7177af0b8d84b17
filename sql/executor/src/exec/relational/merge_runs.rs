//! Sorted runs on disk as one.
//!
//! Of each run a batch of rows is in memory. A heap has the runs by their next rows, and compares first a word that is made of the first key: for numbers and moments it
//! decides, for texts it mostly does. Rows with equal keys come in the order of their runs.

use std::cmp::Ordering;
use std::sync::Arc;

use super::sort::{Order, compare_orders};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::spill::SpillReader;
use crate::types::Datum;

/// The first key of a row as a number that ascends in the order asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Word {
    value: u128,
    /// Keys with equal words are equal.
    decides: bool,
}

impl Word {
    fn of(key: Option<&Datum>, order: Option<&Order>) -> Word {
        let (Some(key), Some(order)) = (key, order) else { return Word { value: 0, decides: true } };
        let (word, decides) = match key {
            // Other words lie in between.
            Datum::Null => return Word { value: if order.nulls_first { 0 } else { u128::MAX }, decides: true },
            Datum::Int2(value) => (signed(i64::from(*value)), true),
            Datum::Int4(value) | Datum::Date(value) => (signed(i64::from(*value)), true),
            Datum::Int8(value) | Datum::Time(value) | Datum::Timestamp(value) | Datum::TimestampTz(value) => (signed(*value), true),
            Datum::Text(text) if !order.blank_padded => (beginning(text.as_bytes()), false),
            _ => (0, false),
        };
        let word = if order.descending { !word } else { word };
        Word { value: (1_u128 << 64) | u128::from(word), decides }
    }
}

fn signed(value: i64) -> u64 {
    value as u64 ^ (1 << 63)
}

fn beginning(text: &[u8]) -> u64 {
    let (mut first, length) = ([0; 8], text.len().min(8));
    first[..length].copy_from_slice(&text[..length]);
    u64::from_be_bytes(first)
}

/// A run and the row that is next in it.
struct Head {
    run: SpillReader,
    rows: RowBatch,
    at: usize,
    word: Word,
}

impl Head {
    /// Goes on to the next row; answers whether there is one.
    fn advance(&mut self, orders: &[Order]) -> Result<bool> {
        self.at += 1;
        while self.at >= self.rows.len {
            let Some(rows) = self.run.next()? else { return Ok(false) };
            (self.rows, self.at) = (rows, 0);
        }
        self.word = Word::of(self.row().first(), orders.first());
        Ok(true)
    }

    fn row(&self) -> &[Datum] {
        self.rows.row(self.at)
    }

    /// Moves the row out, without its first `skipped` datums.
    fn take(&mut self, skipped: usize, out: &mut Vec<Datum>) {
        let width = self.rows.width;
        let row = &mut self.rows.datums[self.at * width + skipped..(self.at + 1) * width];
        out.extend(row.iter_mut().map(|datum| std::mem::replace(datum, Datum::Null)));
    }
}

/// See above.
pub struct Merge {
    orders: Arc<[Order]>,
    heads: Vec<Head>,
    /// Runs that have rows: the one at `n` comes before those at `2n + 1` and `2n + 2`.
    heap: Vec<usize>,
}

impl Merge {
    /// Of runs whose rows begin with the keys of `orders`.
    pub(crate) fn new(orders: Arc<[Order]>, runs: Vec<SpillReader>) -> Result<Self> {
        let (mut heads, mut heap) = (Vec::with_capacity(runs.len()), Vec::with_capacity(runs.len()));
        for run in runs {
            let mut head = Head { run, rows: RowBatch::default(), at: 0, word: Word { value: 0, decides: true } };
            if head.advance(&orders)? {
                heap.push(heads.len());
            }
            heads.push(head);
        }
        let mut merge = Merge { orders, heads, heap };
        (0..merge.heap.len() / 2).rev().for_each(|at| merge.sink(at));
        Ok(merge)
    }

    fn is_before(&self, a: usize, b: usize) -> bool {
        let (one, other) = (&self.heads[a], &self.heads[b]);
        let rest = |decided: usize| compare_orders(&self.orders[decided..], &one.row()[decided..], &other.row()[decided..]);
        let ordering = match one.word.value.cmp(&other.word.value) {
            Ordering::Equal => rest(usize::from(one.word.decides && other.word.decides && !self.orders.is_empty())),
            decided => decided,
        };
        ordering.then(a.cmp(&b)).is_lt()
    }

    /// Puts the run at a place of the heap to where it belongs below.
    fn sink(&mut self, mut at: usize) {
        loop {
            let below = (2 * at + 1..self.heap.len().min(2 * at + 3)).filter(|child| self.is_before(self.heap[*child], self.heap[at]));
            let Some(first) = below.reduce(|a, b| if self.is_before(self.heap[b], self.heap[a]) { b } else { a }) else { return };
            self.heap.swap(at, first);
            at = first;
        }
    }

    /// Appends the next row without its first `skipped` datums. `false`: there is none.
    pub(crate) fn next_into(&mut self, skipped: usize, out: &mut Vec<Datum>) -> Result<bool> {
        let Some(first) = self.heap.first().copied() else { return Ok(false) };
        let head = &mut self.heads[first];
        head.take(skipped, out);
        if !head.advance(&self.orders)? {
            self.heap.swap_remove(0);
        }
        self.sink(0);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::exec::SpillArea;

    fn value() -> impl Strategy<Value = (Datum, Datum)> {
        let number = prop_oneof![1 => Just(Datum::Null), 5 => (-3..4_i32).prop_map(Datum::Int4)];
        let text = prop_oneof![1 => Just(Datum::Null), 5 => "[ab]{0,2}(abcdefgh)?[ab]?".prop_map(Datum::text)];
        (number, text)
    }

    proptest! {
        #[test]
        fn runs_come_as_one_stable_sort(
            runs in proptest::collection::vec(proptest::collection::vec(value(), 0..20), 1..6),
            text_first: bool, descending: bool, nulls_first: bool,
        ) {
            let order = |descending| Order { descending, nulls_first, blank_padded: false };
            let orders: Arc<[Order]> = Arc::from([order(descending), order(false)]);
            let area = SpillArea::new(std::env::temp_dir(), 1 << 20);
            let (mut all, mut readers) = (Vec::new(), Vec::new());
            for (number, run) in runs.into_iter().enumerate() {
                let row = |(number, text): (Datum, Datum)| if text_first { [text, number] } else { [number, text] };
                let mut rows: Vec<Vec<Datum>> =
                    run.into_iter().enumerate().map(|(at, keys)| row(keys).into_iter().chain([Datum::Int8((number * 100 + at) as i64)]).collect()).collect();
                rows.sort_by(|a, b| compare_orders(&orders, a, b));
                let mut writer = area.create(3).expect("a file");
                rows.iter().for_each(|row| writer.push(row).expect("is written"));
                readers.push(writer.finish().expect("is read"));
                all.extend(rows);
            }
            all.sort_by(|a, b| compare_orders(&orders, a, b));
            let (mut merge, mut merged) = (Merge::new(orders, readers).expect("merges"), Vec::new());
            while merge.next_into(0, &mut merged).expect("goes on") {}
            prop_assert_eq!(merged, all.concat());
        }
    }
}
