//! The values of bounds. They are stored as text, and read as values of the key's columns.

use std::cmp::Ordering;

use super::compare_values;
use crate::catalog::descriptor::*;
use crate::error::Result;
use crate::types::{Datum, compare_typed};
use crate::value;

/// The value of a bound.
pub fn read(text: &str, column: &ColumnDescriptor) -> Result<Datum> {
    value::from_text(text, column.ty, column.typmod)
}

fn rank(bound: &RangeBound) -> i32 {
    match bound {
        RangeBound::Min => 0,
        RangeBound::Value(_) => 1,
        RangeBound::Max => 2,
    }
}

/// Where two bounds of ranges lie to one another.
pub fn compare(key: &[&ColumnDescriptor], a: &[RangeBound], b: &[RangeBound]) -> Result<Ordering> {
    ParsedBound::new(key, a)?.compare(&ParsedBound::new(key, b)?, key)
}

/// A bound of a range whose values are parsed, for comparing it with many others.
pub(super) struct ParsedBound(Vec<(i32, Option<Datum>)>);

impl ParsedBound {
    pub(super) fn new(key: &[&ColumnDescriptor], bound: &[RangeBound]) -> Result<Self> {
        let parse = |(column, bound): (&&ColumnDescriptor, &RangeBound)| match bound {
            RangeBound::Value(text) => Ok((rank(bound), Some(read(text, column)?))),
            _ => Ok((rank(bound), None)),
        };
        key.iter().zip(bound).map(parse).collect::<Result<_>>().map(ParsedBound)
    }

    pub(super) fn compare(&self, other: &Self, key: &[&ColumnDescriptor]) -> Result<Ordering> {
        for ((column, a), b) in key.iter().zip(&self.0).zip(&other.0) {
            let order = match (&a.1, &b.1) {
                (Some(a), Some(b)) if column.bound_order.is_some() => compare_values(column, a, b)?,
                (Some(a), Some(b)) => value::compare(a, b),
                // Behind MINVALUE and MAXVALUE nothing counts any more.
                _ => return Ok(a.0.cmp(&b.0)),
            };
            if order != Ordering::Equal {
                return Ok(order);
            }
        }
        Ok(Ordering::Equal)
    }
}

/// Where a row lies to a bound.
pub fn position(key: &[&ColumnDescriptor], row: &[Datum], bound: &[RangeBound]) -> Result<Ordering> {
    for ((column, value), bound) in key.iter().zip(row).zip(bound) {
        let order = match bound {
            RangeBound::Min => Ordering::Greater,
            RangeBound::Max => Ordering::Less,
            RangeBound::Value(text) => compare_values(column, value, &read(text, column)?)?,
        };
        if order != Ordering::Equal {
            return Ok(order);
        }
    }
    Ok(Ordering::Equal)
}

/// The partitions in the order of their bounds, the default one last, as PostgreSQL lists them.
pub fn in_order<'d>(table: &TableDescriptor, division: &'d Division) -> Vec<&'d Part> {
    let key = division.columns(table);
    let least = |values: &[Option<String>]| {
        let column = key.first()?;
        values.iter().flatten().filter_map(|text| read(text, column).ok()).min_by(value::compare)
    };
    let mut parts: Vec<&Part> = division.parts.iter().collect();
    parts.sort_by(|a, b| match (&a.bound, &b.bound) {
        (PartitionBound::Default, PartitionBound::Default) => Ordering::Equal,
        (PartitionBound::Default, _) => Ordering::Greater,
        (_, PartitionBound::Default) => Ordering::Less,
        (PartitionBound::Range { from: a, .. }, PartitionBound::Range { from: b, .. }) => compare(&key, a, b).unwrap_or(Ordering::Equal),
        (PartitionBound::Hash { modulus: m, remainder: r }, PartitionBound::Hash { modulus, remainder }) => {
            (m, r).cmp(&(modulus, remainder))
        }
        // One that has NULL alone comes behind those with values.
        (PartitionBound::List(a), PartitionBound::List(b)) => match (least(a), least(b)) {
            (Some(a), Some(b)) => value::compare(&a, &b),
            (a, b) => a.is_none().cmp(&b.is_none()),
        },
        _ => Ordering::Equal,
    });
    parts
}

/// The list partition that has the first of `values` that any has.
fn with_any_of<'d>(key: &[&ColumnDescriptor], parts: &'d [Part], values: &[Option<String>]) -> Result<Option<&'d Part>> {
    // Equal values of some types have several spellings, such as 1.0 and 1.00.
    let inexact = key.first().filter(|column| !value::key_is_exact(column.ty.stored()));
    let parsed = |text: &Option<String>| inexact.zip(text.as_ref()).map(|(column, text)| read(text, column)).transpose();
    let mut taken = Vec::new();
    for part in parts {
        let PartitionBound::List(others) = &part.bound else { continue };
        for other in others {
            taken.push((part, other, parsed(other)?));
        }
    }
    for text in values {
        let own = parsed(text)?;
        let is_equal = |other: &Option<Datum>| matches!((inexact, &own, other), (Some(column), Some(a), Some(b)) if compare_typed(column.ty.stored(), a, b).is_eq());
        if let Some((part, ..)) = taken.iter().find(|(_, other, parsed)| *other == text || is_equal(parsed)) {
            return Ok(Some(part));
        }
    }
    Ok(None)
}

/// The lowest range partition that has rows between two bounds. Ranges are disjoint, so only the two that start next to `from` can be it.
fn first_overlapping<'d>(key: &[&ColumnDescriptor], parts: &'d [Part], from: &ParsedBound, to: &ParsedBound) -> Result<Option<&'d Part>> {
    let (mut below, mut above) = (None, None);
    for part in parts {
        let PartitionBound::Range { from: start, to: end } = &part.bound else { continue };
        let start = ParsedBound::new(key, start)?;
        let (nearest, nearer): (&mut Option<(&Part, ParsedBound, &[RangeBound])>, _) =
            if start.compare(from, key)?.is_le() { (&mut below, Ordering::Greater) } else { (&mut above, Ordering::Less) };
        if nearest.as_ref().map_or(Ok(nearer), |(_, other, _)| start.compare(other, key))? == nearer {
            *nearest = Some((part, start, end));
        }
    }
    for (part, start, end) in below.into_iter().chain(above) {
        if start.compare(to, key)?.is_lt() && from.compare(&ParsedBound::new(key, end)?, key)?.is_lt() {
            return Ok(Some(part));
        }
    }
    Ok(None)
}

/// The partition that would have rows of a new one.
pub fn conflict<'d>(key: &[&ColumnDescriptor], division: &'d Division, new: &PartitionBound) -> Result<Option<&'d Part>> {
    let parts = &division.parts;
    Ok(match new {
        PartitionBound::Default => division.default_part(),
        PartitionBound::List(values) => with_any_of(key, parts, values)?,
        PartitionBound::Hash { modulus, remainder } => {
            // The moduli of one table divide each other.
            let meets = |part: &&Part| match part.bound {
                PartitionBound::Hash { modulus: m, remainder: r } => remainder % m.min(*modulus) == r % m.min(*modulus),
                _ => false,
            };
            parts.iter().find(meets)
        }
        PartitionBound::Range { from, to } => first_overlapping(key, parts, &ParsedBound::new(key, from)?, &ParsedBound::new(key, to)?)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::partition::route::tests::{column, value};
    use crate::types::DataType;

    #[test]
    fn bounds_of_several_columns_are_compared_column_by_column() {
        let (a, b) = (column(1, "a", DataType::INT4), column(2, "b", DataType::INT4));
        let key = [&a, &b];
        let order = |a: &[RangeBound], b: &[RangeBound]| compare(&key, a, b).unwrap();
        assert_eq!(order(&[value("10"), RangeBound::Min], &[value("9"), RangeBound::Max]), Ordering::Greater);
        assert_eq!(order(&[RangeBound::Min, value("2")], &[RangeBound::Min, value("1")]), Ordering::Equal);
        let at = |a: i32, b: i32, bound: &[RangeBound]| position(&key, &[Datum::Int4(a), Datum::Int4(b)], bound).unwrap();
        assert_eq!(at(1, 9, &[value("1"), value("9")]), Ordering::Equal);
        assert_eq!(at(1, 9, &[value("1"), RangeBound::Max]), Ordering::Less);
    }

    #[test]
    fn a_range_conflicts_with_the_lowest_one_that_it_overlaps() {
        let (column, ranges) = (column(1, "a", DataType::INT4), [(6, 8), (1, 3), (9, 12), (3, 4)]);
        let bound =
            |(from, to): (u32, u32)| PartitionBound::Range { from: vec![value(&from.to_string())], to: vec![value(&to.to_string())] };
        let part = |range: (u32, u32)| Part {
            relation: range.0,
            bound: bound(range),
            rows: PartRows::Numbered(1),
            checks: vec![],
            not_null: vec![],
        };
        let (collations, classes) = Default::default();
        let division = Division { by: PartitionBy::Range, key: vec![1], collations, classes, parts: ranges.map(part).into() };
        for (from, to) in (0..14).flat_map(|from| (from + 1..15).map(move |to| (from, to))) {
            let expected = ranges.iter().filter(|(start, end)| *start < to && from < *end).map(|(start, _)| *start).min();
            assert_eq!(conflict(&[&column], &division, &bound((from, to))).unwrap().map(|part| part.relation), expected, "{from} to {to}");
        }
    }

    #[test]
    fn hashes_meet_where_their_remainders_do() {
        let part = |relation, modulus, remainder| Part {
            relation,
            bound: PartitionBound::Hash { modulus, remainder },
            rows: PartRows::Numbered(1),
            checks: vec![],
            not_null: vec![],
        };
        let (collations, classes) = Default::default();
        let division = Division { by: PartitionBy::Hash, key: vec![1], collations, classes, parts: vec![part(7, 4, 1), part(8, 2, 0)] };
        let with =
            |modulus, remainder| conflict(&[], &division, &PartitionBound::Hash { modulus, remainder }).unwrap().map(|part| part.relation);
        assert_eq!((with(8, 3), with(8, 5), with(8, 6), with(2, 1)), (None, Some(7), Some(8), Some(7)));
    }
}
