//! Sorts rows by an abbreviated key: a word that decides most comparisons without a look at the row.

use std::mem::discriminant;

use super::sort::{Order, compare_orders};
use crate::error::Result;
use crate::types::{Datum, ordering};

/// The numbers of `count` rows in the order of their leading keys. Equal rows stay as they came.
///
/// # Errors
/// The statement is to stop.
pub(crate) fn sorted_numbers<'r>(orders: &[Order], count: usize, row: impl Fn(u32) -> &'r [Datum]) -> Result<Vec<u32>> {
    let mut words: Vec<(u64, u32)> = (0..count as u32).map(|number| (0, number)).collect();
    if let Some(first) = orders.first().filter(|first| count > 1 && !first.blank_padded)
        && abbreviate(first, &mut words, |number| &row(number)[0]).is_none()
    {
        words.iter_mut().for_each(|(word, _)| *word = 0);
    }
    let may_cycle = ordering::may_cycle((0..count as u32).flat_map(|number| row(number).iter().take(orders.len())));
    ordering::sort_by(&mut words, may_cycle, |a, b| a.0.cmp(&b.0).then_with(|| compare_orders(orders, row(a.1), row(b.1))))?;
    Ok(words.into_iter().map(|(_, number)| number).collect())
}

/// Gives each row a word, such that a smaller word means an earlier key. `None`: the keys are not all of one type that has such words.
fn abbreviate<'r>(order: &Order, words: &mut [(u64, u32)], key: impl Fn(u32) -> &'r Datum) -> Option<()> {
    let mut keys = words.iter().map(|(_, number)| key(*number)).filter(|key| !key.is_null());
    let first = keys.next()?;
    // Bytes that all strings begin with decide nothing.
    let mut shared = first.as_str().unwrap_or_default().as_bytes();
    for other in keys {
        match other {
            _ if discriminant(other) != discriminant(first) => return None,
            Datum::Text(text) => shared = &shared[..shared.iter().zip(text.as_bytes()).take_while(|(a, b)| a == b).count()],
            _ => {}
        }
    }
    let signed = |number: i64| number as u64 ^ (1 << 63);
    for (word, number) in words {
        let ascending = match key(*number) {
            Datum::Null => {
                *word = if order.nulls_first { 0 } else { u64::MAX };
                continue;
            }
            Datum::Text(text) => first_bytes(&text.as_bytes()[shared.len()..]),
            Datum::Int2(number) => signed(i64::from(*number)),
            Datum::Int4(number) | Datum::Date(number) => signed(i64::from(*number)),
            Datum::Int8(number) | Datum::Time(number) | Datum::Timestamp(number) | Datum::TimestampTz(number) => signed(*number),
            Datum::Uuid(bytes) => first_bytes(&bytes[..]),
            _ => return None,
        };
        *word = if order.descending { !ascending } else { ascending };
    }
    Some(())
}

/// The first eight bytes as a number, filled with zeros.
#[inline]
pub(crate) fn first_bytes(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(first) => u64::from_be_bytes(*first),
        None => bytes.iter().zip((0..8).rev()).fold(0, |word, (byte, place)| word | u64::from(*byte) << (8 * place)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn keys() -> impl Strategy<Value = Vec<Datum>> {
        let list = |key: BoxedStrategy<Datum>| prop::collection::vec(prop_oneof![1 => Just(Datum::Null), 6 => key], 0..40);
        prop_oneof![
            list("(shared prefix )[ab é]{0,11}".prop_map(Datum::text).boxed()),
            list("[ab ]{0,10}".prop_map(Datum::text).boxed()),
            list(prop_oneof![-3..3i64, Just(i64::MIN), Just(i64::MAX)].prop_map(Datum::Int8).boxed()),
            list((-3..3i32).prop_map(Datum::Date).boxed()),
            list(prop_oneof![(-3..3i32).prop_map(Datum::Int4), (-3..3i64).prop_map(Datum::Int8)].boxed()),
            list((-3..3i8).prop_map(|number| Datum::Float8(number.into())).boxed()),
        ]
    }

    proptest! {
        #[test]
        fn the_order_is_that_of_whole_keys(keys in keys(), descending: bool, nulls_first: bool) {
            let orders = [Order { descending, nulls_first, blank_padded: false }];
            let row = |number: u32| std::slice::from_ref(&keys[number as usize]);
            let mut expected: Vec<u32> = (0..keys.len() as u32).collect();
            expected.sort_by(|a, b| compare_orders(&orders, row(*a), row(*b)));
            prop_assert_eq!(sorted_numbers(&orders, keys.len(), row).unwrap(), expected);
        }
    }
}
