//! Columns against the datums that they are made of.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;

use super::batch::Slot;
use super::order::Sorting;
use super::*;
use crate::exec::memory::MemoryBudget;
use crate::exec::program::tests::{TYPES, datum};
use crate::exec::relational::sort::{Order, compare_orders};
use crate::exec::value::encode_spill;
use crate::types::Datum;

fn bytes(datums: &[Datum]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_spill(datums, &mut out);
    out
}

fn datums() -> impl Strategy<Value = Vec<Datum>> {
    select(TYPES.to_vec()).prop_flat_map(|ty| proptest::collection::vec(datum(ty), 0..80))
}

proptest! {
    #[test]
    fn what_goes_in_comes_out(datums in datums(), picks in proptest::collection::vec(proptest::option::of(any::<u32>()), 0..40)) {
        let column = Column::new(datums.clone());
        let shown = |column: &Column| (0..column.len()).map(|row| column.datum(row)).collect::<Vec<_>>();
        prop_assert_eq!(bytes(&shown(&column)), bytes(&datums));
        let picks: Vec<u32> = picks.into_iter().map(|pick| pick.filter(|_| !datums.is_empty()).map_or(NONE, |n| n % datums.len() as u32)).collect();
        let picked: Vec<Datum> = picks.iter().map(|row| datums.get(*row as usize).cloned().unwrap_or(Datum::Null)).collect();
        prop_assert_eq!(bytes(&shown(&column.gather(&picks))), bytes(&picked));
        // And from there into another column, whatever that has already.
        let mut builder = Builder::default();
        builder.append(&column, &None);
        builder.append(&column, &Some(Arc::new(picks)));
        prop_assert_eq!(bytes(&shown(&builder.finish())), bytes(&[datums, picked].concat()));
    }

    #[test]
    fn order_is_that_of_rows(
        rows in (select(TYPES.to_vec()), select(TYPES.to_vec())).prop_flat_map(|(a, b)| proptest::collection::vec((datum(a), datum(b)), 0..90)),
        flags in any::<[bool; 5]>(),
        cut in 0..90_usize,
    ) {
        let order = |n: usize| Order { descending: flags[n], nulls_first: flags[n + 1], blank_padded: flags[4] };
        let orders: Arc<[Order]> = Arc::from([order(0), order(2)]);
        let mut sorting = Sorting::new(orders.clone(), MemoryBudget::default().reservation());
        for part in [&rows[..cut.min(rows.len())], &rows[cut.min(rows.len())..]] {
            let numbers = (0..part.len() as i32).map(|n| Datum::Int4(n + if part.as_ptr() == rows.as_ptr() { 0 } else { cut as i32 }));
            let columns = [
                Column::new(part.iter().map(|row| row.0.clone())),
                Column::new(part.iter().map(|row| row.1.clone())),
                Column::new(numbers),
            ];
            prop_assert!(sorting.push(ColumnBatch::new(part.len(), columns.map(Arc::new))));
        }
        let mut expected: Vec<(Vec<Datum>, i32)> = rows.into_iter().zip(0..).map(|((a, b), n)| (vec![a, b], n)).collect();
        expected.sort_by(|a, b| compare_orders(&orders, &a.0, &b.0));
        let (mut sorted, mut found) = (sorting.finish().expect("sorts"), Vec::new());
        while let Some(batch) = sorted.next(7) {
            found.extend((0..batch.len).map(|row| batch.slots[0].datum(row)));
        }
        let expected: Vec<Datum> = expected.into_iter().map(|(_, n)| Datum::Int4(n)).collect();
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn rows_chosen_out_of_chosen_rows_are_theirs() {
    let column = Arc::new(Column::new((0..10).map(Datum::Int4)));
    let batch = ColumnBatch::new(10, [column.clone(), column]);
    let batch = batch.select(&Arc::new(vec![9, 7, NONE, 5])).select(&Arc::new(vec![3, NONE, 2, 0]));
    let shown = |slot: &Slot| (0..4).map(|row| slot.datum(row)).collect::<Vec<_>>();
    let expected = [Datum::Int4(5), Datum::Null, Datum::Null, Datum::Int4(9)];
    assert!(batch.slots.iter().all(|slot| shown(slot) == expected));
    // Both columns show the same rows, by the same list.
    assert!(matches!(&batch.slots[..], [Slot { rows: Some(a), .. }, Slot { rows: Some(b), .. }] if Arc::ptr_eq(a, b)));
    assert_eq!(batch.slots[0].lined().len(), 4);
}
