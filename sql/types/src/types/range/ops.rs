//! Operators on ranges and multiranges.

use std::cmp::Ordering;

use super::{Bound, End, Multirange, Range, compare_ends, invalid};
use crate::error::Result;
use crate::types::Datum;

impl Range {
    /// `range @> element`
    pub fn contains_element(&self, element: &Datum) -> bool {
        let Some((lower, upper)) = &self.bounds else { return false };
        let point = Bound { value: Some(element.clone()), inclusive: true };
        compare_ends(lower, End::Lower, &point, End::Lower).is_le() && compare_ends(&point, End::Upper, upper, End::Upper).is_le()
    }
    /// `range @> range`
    pub fn contains(&self, other: &Range) -> bool {
        match (&self.bounds, &other.bounds) {
            (_, None) => true,
            (None, _) => false,
            (Some((a, b)), Some((c, d))) => {
                compare_ends(a, End::Lower, c, End::Lower).is_le() && compare_ends(d, End::Upper, b, End::Upper).is_le()
            }
        }
    }
    /// `&&`
    pub fn overlaps(&self, other: &Range) -> bool {
        let (Some((a, b)), Some((c, d))) = (&self.bounds, &other.bounds) else { return false };
        compare_ends(a, End::Lower, d, End::Upper).is_le() && compare_ends(c, End::Lower, b, End::Upper).is_le()
    }
    /// `<<`
    pub fn before(&self, other: &Range) -> bool {
        let (Some((_, b)), Some((c, _))) = (&self.bounds, &other.bounds) else { return false };
        compare_ends(b, End::Upper, c, End::Lower).is_lt()
    }
    /// `&<`
    pub fn over_left(&self, other: &Range) -> bool {
        let (Some((_, b)), Some((_, d))) = (&self.bounds, &other.bounds) else { return false };
        compare_ends(b, End::Upper, d, End::Upper).is_le()
    }
    /// `&>`
    pub fn over_right(&self, other: &Range) -> bool {
        let (Some((a, _)), Some((c, _))) = (&self.bounds, &other.bounds) else { return false };
        compare_ends(a, End::Lower, c, End::Lower).is_ge()
    }
    /// `-|-`: nothing is between the two, and nothing is in both.
    pub fn adjacent(&self, other: &Range) -> Result<bool> {
        let (Some((a, b)), Some((c, d))) = (&self.bounds, &other.bounds) else { return Ok(false) };
        Ok(self.meets(b, c)? || self.meets(d, a)?)
    }
    /// Whether an upper end and a lower one leave nothing between them.
    fn meets(&self, upper: &Bound, lower: &Bound) -> Result<bool> {
        let (Some(x), Some(y)) = (&upper.value, &lower.value) else { return Ok(false) };
        Ok(match x.compare(y) {
            Ordering::Equal => upper.inclusive != lower.inclusive,
            Ordering::Less => Range::new(self.ty, upper.flipped(), lower.flipped())?.is_empty(),
            Ordering::Greater => false,
        })
    }
    /// `*`
    pub fn intersect(&self, other: &Range) -> Result<Range> {
        let (Some((a, b)), Some((c, d)), true) = (&self.bounds, &other.bounds, self.overlaps(other)) else {
            return Ok(Range::empty(self.ty));
        };
        let lower = if compare_ends(a, End::Lower, c, End::Lower).is_ge() { a } else { c };
        let upper = if compare_ends(b, End::Upper, d, End::Upper).is_le() { b } else { d };
        Range::new(self.ty, lower.clone(), upper.clone())
    }
    /// The least range with both in it.
    pub fn merge(&self, other: &Range) -> Result<Range> {
        let ((a, b), (c, d)) = match (&self.bounds, &other.bounds) {
            (None, _) => return Ok(other.clone()),
            (_, None) => return Ok(self.clone()),
            (Some(x), Some(y)) => (x, y),
        };
        let lower = if compare_ends(a, End::Lower, c, End::Lower).is_le() { a } else { c };
        let upper = if compare_ends(b, End::Upper, d, End::Upper).is_ge() { b } else { d };
        Range::new(self.ty, lower.clone(), upper.clone())
    }
    /// `+`
    ///
    /// # Errors
    /// `22000` when something lies between the two.
    pub fn union(&self, other: &Range) -> Result<Range> {
        if !self.is_empty() && !other.is_empty() && !self.overlaps(other) && !self.adjacent(other)? {
            return Err(invalid("result of range union would not be contiguous"));
        }
        self.merge(other)
    }
    /// What is left of it without another one: two ranges at most.
    fn without(&self, other: &Range) -> Result<Vec<Range>> {
        let (Some((a, b)), Some((c, d)), true) = (&self.bounds, &other.bounds, self.overlaps(other)) else {
            return Ok(vec![self.clone()]);
        };
        let mut left = Vec::new();
        if compare_ends(a, End::Lower, c, End::Lower).is_lt() {
            left.push(Range::new(self.ty, a.clone(), c.flipped())?);
        }
        if compare_ends(b, End::Upper, d, End::Upper).is_gt() {
            left.push(Range::new(self.ty, d.flipped(), b.clone())?);
        }
        left.retain(|r| !r.is_empty());
        Ok(left)
    }
    /// `-`
    ///
    /// # Errors
    /// `22000` when two pieces are left.
    pub fn minus(&self, other: &Range) -> Result<Range> {
        let mut left = self.without(other)?;
        match left.len() {
            0 => Ok(Range::empty(self.ty)),
            1 => Ok(left.remove(0)),
            _ => Err(invalid("result of range difference would not be contiguous")),
        }
    }
}

impl Multirange {
    /// `*`
    pub fn intersect(&self, other: &Multirange) -> Result<Multirange> {
        let (mut found, mut from) = (Vec::new(), 0);
        for a in &self.ranges {
            // Both are in order: what ends before this one begins is done with.
            while other.ranges.get(from).is_some_and(|b| b.before(a)) {
                from += 1;
            }
            for b in other.ranges[from..].iter().take_while(|b| !a.before(b)) {
                found.push(a.intersect(b)?);
            }
        }
        Multirange::new(self.ty, found)
    }
    /// `+`
    pub fn union(&self, other: &Multirange) -> Result<Multirange> {
        Multirange::new(self.ty, self.ranges.iter().chain(&other.ranges).cloned().collect())
    }
    /// `-`
    pub fn minus(&self, other: &Multirange) -> Result<Multirange> {
        let (mut found, mut from) = (Vec::new(), 0);
        for a in &self.ranges {
            while other.ranges.get(from).is_some_and(|b| b.before(a)) {
                from += 1;
            }
            let mut rest = vec![a.clone()];
            for b in other.ranges[from..].iter().take_while(|b| !a.before(b)) {
                let Some(last) = rest.pop() else { break };
                rest.extend(last.without(b)?);
            }
            found.extend(rest);
        }
        Multirange::new(self.ty, found)
    }
    /// `multirange @> range`
    pub fn contains(&self, range: &Range) -> bool {
        range.is_empty() || self.ranges.iter().any(|r| r.contains(range))
    }
    /// The least range with all of it.
    pub fn hull(&self, range: crate::types::DataType) -> Result<Range> {
        match (self.ranges.first(), self.ranges.last()) {
            (Some(first), Some(last)) => first.merge(last),
            _ => Ok(Range::empty(range)),
        }
    }
}
