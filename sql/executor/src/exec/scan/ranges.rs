//! From bounds in SQL terms to stretches of keys.
//!
//! Bounds are in SQL order; a descending key column turns them around. A bound excludes NULLs, which stand at one end of the column's
//! stretch: an open side ends where the NULLs begin.

use bytes::Bytes;
use meridian_storage::key::{Span, prefix_end};

use super::layout::{IndexLayout, KeyPart};
use crate::error::{Result, SqlError};
use crate::exec::eval::{EvalCx, eval};
use crate::plan::expr::Expr;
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
    let (single, listed) = range.equal.split_at(range.lists_from.unwrap_or(range.equal.len()));
    for (at, expr) in single.iter().enumerate() {
        let datum = eval(expr, row, cx)?;
        if matches!(datum, Datum::Null) && !range.null_equal.contains(&at) {
            return Ok(());
        }
        part(layout, at)?.encode(&datum, &mut prefix)?;
    }
    let lists = listed.iter().map(|expr| eval(expr, row, cx)).collect::<Result<Vec<_>>>()?;
    let mut bound = |side: &Option<(Expr, bool)>| -> Result<Bound> {
        side.as_ref().map(|(expr, inclusive)| Ok((eval(expr, row, cx)?, *inclusive))).transpose()
    };
    let (lower, upper) = (bound(&range.lower)?, bound(&range.upper)?);
    if !range.has_lists() {
        return finish(layout, range, prefix, (lower, upper), out);
    }
    let count = lists.iter().chain(lower.iter().chain(&upper).map(|bound| &bound.0)).map(|list| elements(list).len()).min().unwrap_or(0);
    let first = out.len();
    for position in (0..count).filter(|position| lists.iter().all(|list| !elements(list)[*position].is_null())) {
        let mut key = prefix.clone();
        for (at, list) in (single.len()..).zip(&lists) {
            part(layout, at)?.encode(&elements(list)[position], &mut key)?;
        }
        let bound = |side: &Bound| side.as_ref().map(|(list, inclusive)| (elements(list)[position].clone(), *inclusive));
        finish(layout, range, key, (bound(&lower), bound(&upper)), out)?;
    }
    let found = out.split_off(first);
    out.extend(sorted_and_merged(found));
    Ok(())
}

/// The value that bounds a column, and whether it is included.
type Bound = Option<(Datum, bool)>;

/// The same keys in order, each once.
pub(super) fn sorted_and_merged(mut stretches: Vec<Stretch>) -> Vec<Stretch> {
    stretches.sort_unstable_by(|a, b| a.start().cmp(b.start()));
    stretches.dedup_by(|next, kept| match (&*next, kept) {
        (Stretch::Span(next), Stretch::Span(kept)) if next.start < kept.end => {
            kept.end = next.end.clone().max(kept.end.clone());
            true
        }
        (Stretch::Point(next), kept) => kept.contains(next),
        (Stretch::Span(_), _) => false,
    });
    stretches
}

fn part(layout: &IndexLayout, at: usize) -> Result<&KeyPart> {
    layout
        .keys
        .get(at)
        .or_else(|| layout.suffix.get(at - layout.keys.len()))
        .ok_or_else(|| SqlError::internal("more bounds than index columns"))
}

/// The elements of an array. NULL has none.
fn elements(array: &Datum) -> &[Datum] {
    if let Datum::Array(array) = array { &array.elements } else { &[] }
}

/// Appends the stretches under `prefix`, which has the values of all equalities.
fn finish(
    layout: &IndexLayout,
    range: &IndexRange,
    mut prefix: Vec<u8>,
    (lower, upper): (Bound, Bound),
    out: &mut Vec<Stretch>,
) -> Result<()> {
    let (equal, has_null) = (range.equal.len(), !range.null_equal.is_empty());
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
    // Nothing compares with NULL.
    if lower.iter().chain(&upper).any(|bound| bound.0.is_null()) {
        return Ok(());
    }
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
