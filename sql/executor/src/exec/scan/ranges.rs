//! From bounds in SQL terms to stretches of keys.
//!
//! Bounds are in SQL order; a descending key column turns them around. A bound excludes NULLs, which stand at one end of the column's
//! stretch: an open side ends where the NULLs begin.

use bytes::Bytes;
use meridian_storage::key::{Span, prefix_end};

use super::layout::{IndexLayout, KeyPart};
use crate::error::{Result, SqlError};
use crate::exec::eval::{EvalCx, eval};
use crate::plan::node::IndexRange;
use crate::types::Datum;

/// A stretch of an index.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stretch {
    /// The one entry with this key, if it is there.
    Point(Bytes),
    /// All entries in a span.
    Span(Span),
}

impl Stretch {
    /// Its keys.
    pub(crate) fn into_span(self) -> Span {
        match self {
            Stretch::Span(span) => span,
            Stretch::Point(key) => Span::point(key),
        }
    }

    /// Its least key.
    pub(in crate::exec) fn start(&self) -> &Bytes {
        match self {
            Stretch::Span(span) => &span.start,
            Stretch::Point(key) => key,
        }
    }

    /// Whether the key lies inside.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Stretch::Point(point) => point.as_ref() == key,
            Stretch::Span(span) => span.contains(key),
        }
    }
}

/// Appends the stretches of `range`, whose expressions see `row`; in the order of the index, or bucket by bucket.
pub(crate) fn stretches(
    layout: &IndexLayout,
    range: &IndexRange,
    row: &[Datum],
    cx: &mut EvalCx<'_>,
    out: &mut Vec<Stretch>,
) -> Result<()> {
    let mut prefix = layout.prefix.clone();
    let last = range.equal.len().checked_sub(1).filter(|_| range.any);
    for (at, expr) in range.equal.iter().enumerate() {
        let part = part(layout, at)?;
        let datum = eval(expr, row, cx)?;
        if Some(at) == last {
            let mut encoded = elements(&prefix, &datum, part)?;
            encoded.sort_unstable();
            encoded.dedup();
            for prefix in encoded {
                finish(layout, range, at + 1, prefix, !range.null_equal.is_empty(), row, cx, out)?;
            }
            return Ok(());
        }
        if matches!(datum, Datum::Null) && !range.null_equal.contains(&at) {
            return Ok(());
        }
        part.encode(&datum, &mut prefix)?;
    }
    let has_null = !range.null_equal.is_empty();
    finish(layout, range, range.equal.len(), prefix, has_null, row, cx, out)
}

fn part(layout: &IndexLayout, at: usize) -> Result<&KeyPart> {
    layout
        .keys
        .get(at)
        .or_else(|| layout.suffix.get(at - layout.keys.len()))
        .ok_or_else(|| SqlError::internal("more bounds than index columns"))
}

/// One key prefix per non-NULL element of the array.
fn elements(prefix: &[u8], array: &Datum, part: &KeyPart) -> Result<Vec<Vec<u8>>> {
    let Datum::Array(array) = array else { return Ok(Vec::new()) };
    let mut out = Vec::with_capacity(array.elements.len());
    for element in array.elements.iter().filter(|e| !matches!(e, Datum::Null)) {
        let mut key = prefix.to_vec();
        part.encode(element, &mut key)?;
        out.push(key);
    }
    Ok(out)
}

#[allow(clippy::too_many_arguments)]
fn finish(
    layout: &IndexLayout,
    range: &IndexRange,
    equal: usize,
    mut prefix: Vec<u8>,
    has_null: bool,
    row: &[Datum],
    cx: &mut EvalCx<'_>,
    out: &mut Vec<Stretch>,
) -> Result<()> {
    let crosses_buckets = layout.crosses_buckets(equal);
    if !crosses_buckets {
        layout.set_bucket(&mut prefix)?;
    }
    if range.lower.is_none() && range.upper.is_none() {
        if crosses_buckets {
            out.extend(layout.in_each_bucket(Span::prefix(prefix.clone()), &prefix)?.into_iter().map(Stretch::Span));
        } else if layout.unique && equal == layout.keys.len() && !has_null {
            out.push(Stretch::Point(prefix.into()));
        } else {
            out.push(Stretch::Span(Span::prefix(prefix)));
        }
        return Ok(());
    }
    let part = part(layout, equal)?;
    let mut bound = |side: &Option<(crate::plan::expr::Expr, bool)>| -> Result<Option<Option<(Datum, bool)>>> {
        match side {
            None => Ok(Some(None)),
            Some((expr, inclusive)) => {
                let datum = eval(expr, row, cx)?;
                // Nothing compares with NULL.
                Ok(if matches!(datum, Datum::Null) { None } else { Some(Some((datum, *inclusive))) })
            }
        }
    };
    let (Some(lower), Some(upper)) = (bound(&range.lower)?, bound(&range.upper)?) else { return Ok(()) };
    let (first, last) = if part.descending { (upper, lower) } else { (lower, upper) };
    let with = |datum: &Datum| -> Result<Vec<u8>> {
        let mut key = prefix.clone();
        part.encode(datum, &mut key)?;
        Ok(key)
    };
    let start: Bytes = match first {
        Some((datum, true)) => with(&datum)?.into(),
        Some((datum, false)) => prefix_end(&with(&datum)?),
        None if part.nulls_first => prefix_end(&with(&Datum::Null)?),
        None => prefix.clone().into(),
    };
    let end: Bytes = match last {
        Some((datum, true)) => prefix_end(&with(&datum)?),
        Some((datum, false)) => with(&datum)?.into(),
        None if part.nulls_first => prefix_end(&prefix),
        None => with(&Datum::Null)?.into(),
    };
    if start < end && crosses_buckets {
        out.extend(layout.in_each_bucket(Span { start, end }, &prefix)?.into_iter().map(Stretch::Span));
    } else if start < end {
        out.push(Stretch::Span(Span { start, end }));
    }
    Ok(())
}

/// The whole of an index that is not co-located.
pub(crate) fn whole(layout: &IndexLayout) -> Stretch {
    Stretch::Span(Span::prefix(layout.prefix_without_shard().to_vec()))
}
