//! What an aggregate call with DISTINCT or ORDER BY keeps of its group, beside the accumulator.

use std::sync::Arc;

use super::abbreviated_keys::sorted_numbers;
use super::sort::Order;
use crate::error::Result;
use crate::exec::value;
use crate::types::{DataType, Datum, ordering};
use crate::value::KeyMap;

/// See above.
pub(crate) enum Held {
    /// ORDER BY: all rows.
    Rows(Rows),
    /// DISTINCT: different arguments.
    Different(KeyMap),
    /// Both.
    DifferentRows(KeyMap, Rows),
    /// DISTINCT where the arguments are not their own key: only the first ones count, of these types, and those without trailing blanks.
    ByKey(Arc<[DataType]>, KeyMap, Rows),
    /// DISTINCT over rows that come in order: the last arguments.
    Last(Option<Vec<Datum>>),
}

/// Rows one behind the other, each `order keys ++ arguments`.
pub struct Rows {
    width: usize,
    datums: Vec<Datum>,
}

impl Rows {
    /// None, of `width` datums each.
    pub(crate) fn new(width: usize) -> Self {
        Rows { width, datums: Vec::new() }
    }

    /// Adds a row; answers its bytes.
    fn push(&mut self, order: &[Datum], args: &[Datum]) -> usize {
        self.datums.extend_from_slice(order);
        self.datums.extend_from_slice(args);
        // With its number and abbreviated key, when they are sorted.
        value::row_size(order) + value::row_size(args) + size_of::<(u64, u32)>()
    }

    fn row(&self, number: u32) -> &[Datum] {
        &self.datums[number as usize * self.width..][..self.width]
    }

    /// Gives the arguments in order; equal rows stay as they came.
    fn give(&self, orders: &[Order], give: &mut dyn FnMut(&[Datum]) -> Result<()>) -> Result<()> {
        let numbers = sorted_numbers(orders, self.datums.len() / self.width, |number| self.row(number))?;
        numbers.into_iter().try_for_each(|number| give(&self.row(number)[orders.len()..]))
    }
}

/// The bytes that arguments take among others, none if they are there.
fn insert(known: &mut KeyMap, args: &[Datum]) -> usize {
    let (_, is_new) = known.insert(value::hash_row(args, 0), args);
    // With its place in the map.
    if is_new { value::row_size(args) + 40 } else { 0 }
}

/// Whether a row is for the accumulator now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    /// It is.
    Now,
    /// It was kept, and takes so many bytes, or it counts for nothing.
    Kept(usize),
}

impl Held {
    /// Takes a row.
    pub fn take(&mut self, order: &[Datum], args: &[Datum]) -> Taken {
        match self {
            Held::Rows(rows) => Taken::Kept(rows.push(order, args)),
            Held::Different(known) => Taken::Kept(insert(known, args)),
            Held::DifferentRows(known, rows) => Taken::Kept(match insert(known, args) {
                0 => 0,
                bytes => bytes + rows.push(order, args),
            }),
            Held::ByKey(types, known, rows) => {
                let key: Vec<Datum> = args.iter().zip(types.iter()).map(|(arg, ty)| value::as_member(arg, *ty)).collect();
                Taken::Kept(match insert(known, &key) {
                    0 => 0,
                    bytes => bytes + rows.push(if order.is_empty() { &key } else { order }, args),
                })
            }
            Held::Last(last) => {
                if last.as_deref().is_some_and(|last| value::equal_rows(last, args)) {
                    return Taken::Kept(0);
                }
                *last = Some(args.to_vec());
                Taken::Now
            }
        }
    }

    /// Gives the arguments of what was kept, by `orders`, or without any in ascending order.
    pub fn give(self, orders: &[Order], give: &mut dyn FnMut(&[Datum]) -> Result<()>) -> Result<()> {
        match self {
            Held::Rows(rows) | Held::DifferentRows(_, rows) => rows.give(orders, give),
            Held::ByKey(types, _, rows) if orders.is_empty() => {
                rows.give(&vec![Order { descending: false, nulls_first: false, blank_padded: false }; types.len()], give)
            }
            Held::ByKey(_, _, rows) => rows.give(orders, give),
            Held::Different(known) => {
                // PostgreSQL sorts to find duplicates, and the order shows in array_agg(DISTINCT …).
                let mut numbers: Vec<u32> = (0..known.len() as u32).collect();
                let key = |number: &u32| known.key(*number as usize);
                let may_cycle = ordering::may_cycle(numbers.iter().flat_map(key));
                ordering::sort_by(&mut numbers, may_cycle, |a, b| key(a).cmp(key(b)))?;
                numbers.iter().try_for_each(|number| give(key(number)))
            }
            Held::Last(_) => Ok(()),
        }
    }
}
