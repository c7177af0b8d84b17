//! `x = ANY (array)` and `x <> ALL (array)` over long arrays: a thread remembers the order of the last few, and looks values up in it.
//!
//! That pays only for arrays that are the same for many rows, which constants and parameters are.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::mem::discriminant;
use std::sync::{Arc, Weak};

use meridian_clock::thresholds::LINEAR_ARRAY_ELEMENTS;

use super::fast::{self, Operation};
use crate::functions::FunctionDef;
use crate::types::{Array, Datum};
use crate::value;

/// Arrays that a thread remembers.
const REMEMBERED: usize = 4;

thread_local! {
    static KNOWN: RefCell<VecDeque<InOrder>> = const { RefCell::new(VecDeque::new()) };
}

/// The elements of an array in order, by their places.
struct InOrder {
    of: Weak<Array>,
    places: Vec<u32>,
    has_null: bool,
}

impl InOrder {
    fn new(array: &Arc<Array>) -> Self {
        let elements = &array.elements;
        let mut places: Vec<u32> = (0..).zip(elements).filter(|(_, element)| !element.is_null()).map(|(place, _)| place).collect();
        places.sort_unstable_by(|a, b| value::compare(&elements[*a as usize], &elements[*b as usize]));
        InOrder { of: Arc::downgrade(array), has_null: places.len() < elements.len(), places }
    }
}

/// What `value op ANY (array)` is, or `ALL` if `all`; `None`: the elements must be compared one by one.
pub(super) fn among(value: &Datum, array: &Arc<Array>, function: &'static FunctionDef, all: bool) -> Option<Datum> {
    if array.elements.len() <= LINEAR_ARRAY_ELEMENTS.get() {
        return None;
    }
    let by_order = match (fast::operation(function.oid), all) {
        (Some(Operation::Compare(less, equal, greater)), _) => (less, equal, greater) == (all, !all, all),
        (Some(_), _) => false,
        (None, false) => matches!(function.name, "texteq" | "uuid_eq" | "numeric_eq"),
        (None, true) => matches!(function.name, "textne" | "uuid_ne" | "numeric_ne"),
    };
    let first = array.elements.iter().find(|element| !element.is_null())?;
    if !by_order || discriminant(first) != discriminant(value) {
        return None;
    }
    KNOWN.with_borrow_mut(|known| {
        let at = known.iter().position(|order| std::ptr::eq(order.of.as_ptr(), Arc::as_ptr(array)));
        if at.is_none() {
            known.truncate(REMEMBERED - 1);
            known.push_front(InOrder::new(array));
        }
        let order = &known[at.unwrap_or(0)];
        let found = order.places.binary_search_by(|place| value::compare(&array.elements[*place as usize], value)).is_ok();
        Some(match (found, order.has_null) {
            (true, _) => Datum::Bool(!all),
            (false, true) => Datum::Null,
            (false, false) => Datum::Bool(all),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::functions_named;
    use crate::types::DataType;

    fn array(values: impl Iterator<Item = Datum>) -> Arc<Array> {
        let elements: Vec<Datum> = values.collect();
        Arc::new(Array { element: DataType::INT4, dims: vec![(elements.len() as i32, 1)], elements })
    }

    #[test]
    fn values_are_found_among_many() {
        let (equal, unequal) = (&functions_named("int4eq")[0], &functions_named("int4ne")[0]);
        let even = array((0..100).rev().map(|n| Datum::Int4(2 * n)));
        let with_null = array((0..100).map(|n| if n == 50 { Datum::Null } else { Datum::Int4(n) }));
        for (array, value, any, all) in [
            (&even, 42, Some(Datum::Bool(true)), Some(Datum::Bool(false))),
            (&even, 43, Some(Datum::Bool(false)), Some(Datum::Bool(true))),
            (&with_null, 49, Some(Datum::Bool(true)), Some(Datum::Bool(false))),
            (&with_null, 50, Some(Datum::Null), Some(Datum::Null)),
        ] {
            assert_eq!(among(&Datum::Int4(value), array, equal, false), any, "{value}");
            assert_eq!(among(&Datum::Int4(value), array, unequal, true), all, "{value}");
        }
        // Another function, another type, a short array.
        assert_eq!(among(&Datum::Int4(42), &even, equal, true), None);
        assert_eq!(among(&Datum::Int8(42), &even, equal, false), None);
        assert_eq!(among(&Datum::Int4(1), &array((0..3).map(Datum::Int4)), equal, false), None);
    }
}
