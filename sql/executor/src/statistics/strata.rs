//! Cuts a large table into strata, and estimates the rows of each.
//!
//! A range is cut on this node's disk if it has a replica here, and else by its leaseholder. Every step asks for all strata at once, so the number of
//! round trips does not grow with their number.

use std::sync::Arc;

use futures::future::join_all;
use meridian_clock::Rng;
use meridian_storage::{Key, Span};
use meridian_txn::Kv;
use rand::Rng as _;

use super::sample::{PASS_ROWS, Reader, scan};
use crate::error::Result;
use crate::exec::context::kv_error;

/// Parts of a large table that are looked at one by one.
const STRATA: usize = 64;
/// Rows that are counted in one go to tell how many a stratum has.
const COUNTED: u64 = if cfg!(test) { 100 } else { 2_000 };
/// Parts of a stratum of which one is looked at, if it has more rows than that.
const SUBPARTS: usize = 16;

/// Keys within one range.
#[derive(Clone)]
pub(super) struct Stratum {
    pub span: Span,
    /// The range has a replica on this node.
    is_here: bool,
}

/// A stratum whose rows are being counted.
struct Counting {
    /// Its position among all strata.
    at: usize,
    /// What is read next.
    part: Stratum,
    /// For how many such parts the rows stand.
    parts: f64,
    rows: u64,
    /// The part cannot be cut, so it is read page by page.
    is_uncut: bool,
}

impl Counting {
    /// Goes on with one of the `pieces` of the part. If there is only one, it goes on with the `rest` behind the last page.
    fn advance(&mut self, mut pieces: Vec<Stratum>, rest: Span, rng: &mut Rng) {
        if pieces.len() < 2 {
            // Nothing of it has reached a file yet, or all of its keys begin alike.
            (self.part.span, self.is_uncut) = (rest, true);
        } else {
            self.parts *= pieces.len() as f64;
            let chosen = rng.random_range(0..pieces.len());
            (self.part, self.rows) = (pieces.swap_remove(chosen), 0);
        }
    }
}

/// At most `parts` pieces of a stratum, of about the same size.
async fn pieces_of(kv: Arc<Kv>, Stratum { span, is_here }: Stratum, parts: usize) -> Vec<Stratum> {
    let cuts: Vec<Key> = if parts < 2 {
        Vec::new()
    } else if is_here {
        kv.cuts(&span, parts)
    } else {
        // Without cuts the sample is only coarser. If the range is unavailable, reading its rows says so.
        kv.leaseholder_cuts(&span, parts).await.unwrap_or_default()
    };
    let (mut start, mut pieces) = (span.start, Vec::with_capacity(cuts.len() + 1));
    for end in cuts.into_iter().chain([span.end]) {
        pieces.push(Stratum { span: Span { start: std::mem::replace(&mut start, end.clone()), end }, is_here });
    }
    pieces
}

impl Reader<'_> {
    /// Cuts each stratum into at most so many pieces.
    pub(super) async fn cut(&mut self, asked: Vec<(Stratum, usize)>) -> Result<Vec<Vec<Stratum>>> {
        let (cancel, mut requests) = (self.cancel.clone(), Vec::new());
        for (stratum, parts) in asked {
            requests.push(pieces_of(self.kv.clone(), stratum, parts));
        }
        cancel.run(join_all(requests)).await
    }

    /// Parts of the table that take about as much space each, and how many such parts each of them stands for.
    pub(super) async fn strata(&mut self, spans: &[Span]) -> Result<(Vec<Stratum>, f64)> {
        let (mut chosen, mut ranges) = (vec![], 0u32);
        for span in spans {
            for range in self.kv.ranges(span.clone()).await.map_err(kv_error)? {
                ranges += 1;
                let of = range.descriptor;
                let part = Span { start: span.start.clone().max(of.span.start.clone()), end: span.end.clone().min(of.span.end.clone()) };
                let is_here = of.replica_on(self.kv.node()).is_some();
                if !part.is_empty() {
                    chosen.push(Stratum { span: part, is_here });
                }
            }
        }
        while chosen.len() > STRATA {
            chosen.swap_remove(self.rng.random_range(0..chosen.len()));
        }
        chosen.sort_by(|a, b| a.span.start.cmp(&b.span.start));
        // A range that is left out has as many rows as the others.
        let (weight, parts) = (f64::from(ranges) / chosen.len().max(1) as f64, STRATA / chosen.len().max(1));
        let asked = chosen.into_iter().map(|range| (range, parts)).collect();
        Ok((self.cut(asked).await?.concat(), weight))
    }

    /// About how many rows each stratum has: some are counted; if there are more, one of its parts stands for all.
    pub(super) async fn count(&mut self, strata: &[Stratum]) -> Result<Vec<f64>> {
        let mut totals = vec![0.0; strata.len()];
        let mut open: Vec<Counting> =
            strata.iter().cloned().enumerate().map(|(at, part)| Counting { at, part, parts: 1.0, rows: 0, is_uncut: false }).collect();
        while !open.is_empty() {
            // One page for each stratum bounds the memory, however wide the rows are.
            let scans = open.iter().map(|one| scan(one.part.span.clone(), if one.is_uncut { 0 } else { COUNTED })).collect();
            let pages = self.pages(scans).await?;
            let (mut unfinished, mut asked) = (Vec::new(), Vec::new());
            for (mut one, page) in std::mem::take(&mut open).into_iter().zip(pages) {
                one.rows += page.rows.len() as u64;
                totals[one.at] = one.parts * one.rows as f64;
                if let Some(rest) = page.resume.filter(|_| one.rows < PASS_ROWS) {
                    asked.push((one.part.clone(), if one.is_uncut { 1 } else { SUBPARTS }));
                    unfinished.push((one, rest));
                }
            }
            let cut = self.cut(asked).await?;
            for ((mut one, rest), pieces) in unfinished.into_iter().zip(cut) {
                one.advance(pieces, rest, self.rng);
                open.push(one);
            }
            self.cancel.go_on().await?;
        }
        Ok(totals)
    }
}
