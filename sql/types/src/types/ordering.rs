//! Types whose order is not that of their keys.
//!
//! PostgreSQL orders `hstore`, `tsvector` and `tsquery` by its own layout of their values, and `cube` by a rule that is not transitive.
//! [`Datum::compare`] does the same. Keys keep the bytes that earlier releases wrote, so an index over such a type serves no order and no range.

use std::cmp::Ordering;

use super::own::{Attribute, attributes};
use super::{DataType, Datum, Other};
use crate::cancel::{self, Steps};
use crate::error::Result;

/// Whether `test` holds for a type, or for the type of an element, an attribute or a bound at any depth. `test` sees no domains.
pub fn any_part(ty: DataType, test: &impl Fn(DataType) -> bool) -> bool {
    let (mut types, mut next) = (vec![ty.base()], 0);
    while let Some(&ty) = types.get(next) {
        if test(ty) {
            return true;
        }
        let attributes = attributes(ty).unwrap_or_default();
        let parts = ty.element().into_iter().chain(ty.range_of().unwrap_or(ty).range_subtype());
        for part in parts.chain(attributes.iter().flatten().map(|attribute| attribute.ty)).map(DataType::base) {
            if !types.contains(&part) {
                types.push(part);
            }
        }
        next += 1;
    }
    false
}

/// Whether keys order the values of a type as its operators do. Keys order an `oidvector` by its elements, and operators by its length first.
pub fn has_key_order(ty: DataType) -> bool {
    use DataType as T;
    !any_part(ty, &|part| matches!(part, T::OIDVECTOR | T::HSTORE | T::TSVECTOR | T::TSQUERY | T::CUBE))
}

/// Whether equal values of a type have the same key. The key of a `tsquery` has its weights and prefix flags, which `=` ignores.
///
/// A composite value that cluster version 7 stored has the trailing blanks of a `bpchar` attribute in its key. It keeps them until its table
/// is rewritten, which duplicates can delay without limit, and no descriptor tells whether that has happened.
pub fn has_key_equality(ty: DataType) -> bool {
    let is_padded = |part: DataType| attributes(part).is_some_and(|all| all.iter().flatten().any(Attribute::is_unsized_bpchar));
    !any_part(ty, &|part| part == DataType::TSQUERY || is_padded(part))
}

/// Whether the order can have cycles among these values: one of them contains a `cube` that is no point.
pub fn may_cycle<'d>(values: impl IntoIterator<Item = &'d Datum>) -> bool {
    values.into_iter().any(has_box)
}

fn has_box(value: &Datum) -> bool {
    match value {
        Datum::Other(other) => matches!(&**other, Other::Cube(cube) if !cube.is_point()),
        Datum::Array(array) => array.elements.iter().any(has_box),
        Datum::Record(fields) => fields.iter().any(has_box),
        _ => false,
    }
}

/// A stable sort that ends when the statement is to stop. The standard library's sort can panic at an order that [`may_cycle`].
///
/// # Errors
/// As [`cancel::check`].
pub fn sort_by<T>(items: &mut [T], may_cycle: bool, mut compare: impl FnMut(&T, &T) -> Ordering) -> Result<()> {
    if !may_cycle {
        return cancel::sort_by(items, compare);
    }
    let mut sources: Vec<usize> = (0..items.len()).collect();
    merge_sort(&mut sources, &mut |a, b| compare(&items[a], &items[b]), &mut Steps::default())?;
    // Follows each cycle of the permutation once.
    for start in 0..items.len() {
        let mut at = start;
        while sources[at] != start {
            let source = std::mem::replace(&mut sources[at], at);
            items.swap(at, source);
            at = source;
        }
        sources[at] = at;
    }
    Ok(())
}

fn merge_sort(numbers: &mut [usize], compare: &mut dyn FnMut(usize, usize) -> Ordering, steps: &mut Steps) -> Result<()> {
    let middle = numbers.len() / 2;
    if middle == 0 {
        return Ok(());
    }
    merge_sort(&mut numbers[..middle], compare, steps)?;
    merge_sort(&mut numbers[middle..], compare, steps)?;
    let (mut out, mut right) = (0, middle);
    let first_half = numbers[..middle].to_vec();
    for left in first_half {
        steps.one()?;
        while right < numbers.len() && compare(numbers[right], left).is_lt() {
            numbers[out] = numbers[right];
            (out, right) = (out + 1, right + 1);
        }
        numbers[out] = left;
        out += 1;
    }
    Ok(())
}
