//! `ts_rank` and `ts_rank_cd`: how well a document fits a query.
//!
//! All arithmetic is in the widths that PostgreSQL uses, so that the figures are the same to the last digit.

use crate::cancel::{self, Steps};
use crate::error::Result;
use crate::functions::args::invalid;
use crate::types::other::tsquery::{Hit, Query, Term, TsQuery};
use crate::types::other::tsvector::{Lexeme, PLACE_MAX, Place, TsVector};

/// What D, C, B and A count.
pub(super) type Weights = [f32; 4];

/// PostgreSQL's weights.
pub(super) const WEIGHTS: Weights = [0.1, 0.2, 0.4, 1.0];

/// A document's length by one of its measures.
fn occurrences(document: &TsVector) -> i32 {
    document.lexemes.iter().map(|l| l.places.len().max(1) as i32).sum()
}

/// How much two words count that are so far apart.
fn nearness(distance: i32) -> f32 {
    if distance > 100 {
        return 1e-30;
    }
    (1.0 / (1.005 + 0.05 * (f64::from(distance as f32) / 1.5 - 2.0).exp())) as f32
}

/// The query's terms, each once, in the order of their texts.
fn distinct(query: &TsQuery) -> Vec<&Term> {
    let mut terms = query.terms();
    terms.sort_by(|a, b| a.text.len().cmp(&b.text.len()).then_with(|| a.text.cmp(&b.text)));
    terms.dedup_by(|a, b| a.text == b.text);
    terms
}

/// Stands for the place of a word whose places were stripped.
const UNPLACED: &[Place] = &[Place { at: PLACE_MAX - 1, weight: 0 }];

fn places(lexeme: &Lexeme) -> (&[Place], bool) {
    if lexeme.places.is_empty() { (UNPLACED, true) } else { (&lexeme.places, false) }
}

fn any_of(weights: &Weights, document: &TsVector, terms: &[&Term]) -> f32 {
    let weight = |p: &Place| weights[usize::from(p.weight)];
    let mut rank = 0f32;
    for term in terms {
        for lexeme in document.find(&term.text, term.prefix) {
            let (mut sum, mut best, mut best_at) = (0f32, -1f32, 0usize);
            for (i, place) in places(lexeme).0.iter().enumerate() {
                sum += weight(place) / ((i + 1) * (i + 1)) as f32;
                if weight(place) > best {
                    (best, best_at) = (weight(place), i);
                }
            }
            // The squares' reciprocals add up to the constant.
            rank = (f64::from(rank) + f64::from(best + sum - best / ((best_at + 1) * (best_at + 1)) as f32) / 1.644_934_066_85) as f32;
        }
    }
    if terms.is_empty() { rank } else { rank / terms.len() as f32 }
}

fn all_of(weights: &Weights, document: &TsVector, terms: &[&Term]) -> Result<f32> {
    if terms.len() < 2 {
        return Ok(any_of(weights, document, terms));
    }
    let mut steps = Steps::default();
    let mut rank = -1f32;
    let mut before: Vec<Option<(&[Place], bool)>> = vec![None; terms.len()];
    for (i, term) in terms.iter().enumerate() {
        for lexeme in document.find(&term.text, term.prefix) {
            let (own, own_unplaced) = places(lexeme);
            before[i] = Some((own, own_unplaced));
            for (other, other_unplaced) in before[..i].iter().flatten() {
                for a in own {
                    for b in *other {
                        steps.one()?;
                        let mut distance = i32::from(a.at.abs_diff(b.at));
                        if distance == 0 && !own_unplaced && !other_unplaced {
                            continue;
                        }
                        if distance == 0 {
                            distance = i32::from(PLACE_MAX) + 1;
                        }
                        let pair = weights[usize::from(a.weight)] * weights[usize::from(b.weight)] * nearness(distance);
                        let one = f64::from(pair).sqrt() as f32;
                        rank = if rank < 0.0 { one } else { (1.0 - (1.0 - f64::from(rank)) * (1.0 - f64::from(one))) as f32 };
                    }
                }
            }
        }
    }
    Ok(rank)
}

/// `ts_rank`
pub(super) fn rank(weights: &Weights, document: &TsVector, query: &TsQuery, method: i32) -> Result<f32> {
    let (Some(top), false) = (&query.0, document.lexemes.is_empty()) else { return Ok(0.0) };
    let terms = distinct(query);
    let mut rank = match top {
        Query::And(_) | Query::Phrase(..) => all_of(weights, document, &terms)?,
        _ => any_of(weights, document, &terms),
    };
    if rank < 0.0 {
        rank = 1e-20;
    }
    let lexemes = document.lexemes.len();
    if method & 1 != 0 {
        rank = (f64::from(rank) / (f64::from(occurrences(document) + 1).ln() / 2f64.ln())) as f32;
    }
    if method & 2 != 0 {
        rank /= occurrences(document) as f32;
    }
    if method & 8 != 0 {
        rank /= lexemes as f32;
    }
    if method & 16 != 0 {
        rank = (f64::from(rank) / (((lexemes + 1) as f64).ln() / 2f64.ln())) as f32;
    }
    if method & 32 != 0 {
        rank /= rank + 1.0;
    }
    Ok(rank)
}

/// A place in the document where terms of the query stand.
struct Spot<'a> {
    place: Place,
    terms: Vec<&'a Term>,
}

fn spots<'a>(document: &TsVector, query: &'a TsQuery) -> Vec<Spot<'a>> {
    let mut all: Vec<(u16, u8, usize, &Term)> = Vec::new();
    for term in query.terms() {
        for lexeme in document.find(&term.text, term.prefix) {
            let which = std::ptr::from_ref(lexeme) as usize;
            let wanted = lexeme.places.iter().filter(|p| term.weights == 0 || term.weights >> p.weight & 1 == 1);
            all.extend(wanted.map(|p| (p.at, p.weight, which, term)));
        }
    }
    all.sort_by_key(|(at, weight, which, _)| (*at, *weight, *which));
    let mut out: Vec<Spot<'_>> = Vec::new();
    let mut last = None;
    for (at, weight, which, term) in all {
        if last == Some((at, weight, which)) {
            if let Some(spot) = out.last_mut() {
                spot.terms.push(term);
            }
        } else {
            out.push(Spot { place: Place { at, weight }, terms: vec![term] });
        }
        last = Some((at, weight, which));
    }
    out
}

/// Whether the query holds for a stretch of spots alone.
fn holds(query: &Query, stretch: &[Spot<'_>]) -> bool {
    query.matches(&mut |term| {
        cancel::check_or_unwind();
        let at: Vec<u16> = stretch.iter().filter(|s| s.terms.contains(&term)).map(|s| s.place.at).collect();
        if at.is_empty() { Hit::No } else { Hit::At(at) }
    })
}

/// The next shortest stretch from `from` on that the query holds for: its first and last spot, and where to look for the one after.
fn cover(query: &Query, spots: &[Spot<'_>], mut from: usize) -> Result<Option<(usize, usize, usize)>> {
    while from < spots.len() {
        let end = cancel::catch(|| (from..spots.len()).find(|end| holds(query, &spots[from..=*end])))?;
        let Some(end) = end else { return Ok(None) };
        let start = cancel::catch(|| (from..=end).rev().find(|start| holds(query, &spots[*start..=end])))?;
        if let Some(start) = start {
            return Ok(Some((start, end, start + 1)));
        }
        from += 1;
    }
    Ok(None)
}

/// `ts_rank_cd`: by how densely the terms stand.
pub(super) fn rank_by_cover(weights: &Weights, document: &TsVector, query: &TsQuery, method: i32) -> Result<f32> {
    let Some(top) = &query.0 else { return Ok(0.0) };
    let spots = spots(document, query);
    let inverse = weights.map(|w| 1.0 / f64::from(w));
    let (mut rank, mut from, mut covers, mut distances, mut before) = (0f64, 0, 0, 0f64, 0f64);
    while let Some((start, end, next)) = cover(top, &spots, from)? {
        let sum: f64 = spots[start..=end].iter().map(|s| inverse[usize::from(s.place.weight)]).sum();
        let length = (end - start) as i32;
        let (first, last) = (i32::from(spots[start].place.at), i32::from(spots[end].place.at));
        let mut noise = last - first - length;
        if noise < 0 {
            noise = length / 2;
        }
        rank += f64::from(length + 1) / sum / f64::from(1 + noise);
        let middle = f64::from(first + last) / 2.0;
        if covers > 0 && middle > before {
            distances += 1.0 / (middle - before);
        }
        (before, covers, from) = (middle, covers + 1, next);
    }
    let lexemes = document.lexemes.len();
    if method & 1 != 0 && lexemes > 0 {
        rank /= f64::from(occurrences(document) + 1).ln();
    }
    if method & 2 != 0 && lexemes > 0 {
        rank /= f64::from(occurrences(document));
    }
    if method & 4 != 0 && covers > 0 && distances > 0.0 {
        rank /= f64::from(covers) / distances;
    }
    if method & 8 != 0 && lexemes > 0 {
        rank /= lexemes as f64;
    }
    if method & 16 != 0 && lexemes > 0 {
        rank /= ((lexemes + 1) as f64).ln() / 2f64.ln();
    }
    if method & 32 != 0 {
        rank /= rank + 1.0;
    }
    Ok(rank as f32)
}

/// Weights from a `float4[]`; a negative one means the usual.
pub(super) fn weights(given: &crate::types::Array) -> Result<Weights> {
    use crate::error::{SqlError, SqlState};
    let bad = |m: &str| SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, m);
    if given.dims.len() > 1 {
        return Err(bad("array of weight must be one-dimensional"));
    }
    if given.elements.len() < 4 {
        return Err(bad("array of weight is too short"));
    }
    let mut out = WEIGHTS;
    for (weight, datum) in out.iter_mut().zip(&given.elements) {
        let Some(value) = datum.as_f64() else {
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array of weight must not contain nulls"));
        };
        if value >= 0.0 {
            *weight = value as f32;
        }
        if *weight > 1.0 {
            return Err(invalid("weight out of range"));
        }
    }
    Ok(out)
}
