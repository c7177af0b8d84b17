//! Rows by terms: how an inverted index is read.
//!
//! ```text
//!   question → terms ──┬ all of them: their lists are read side by side until the shortest has ended
//!                      └ any of them: all lists are read to their ends
//!   primary keys that are left ── one batched get after the other ── conditions
//! ```
//! A condition that terms decide (`TermClass::decides`) need not be looked at again: keys that were not met in a list because nobody read so far are asked for by themselves.
//!
//! A list has the primary keys of the rows under one term, in order. How long it is nobody knows before, so it is read in pages that grow. Where more rows are left than it pays to fetch one by
//! one, the table is read instead: that costs a fraction more than to have done so at once.
//!
//! Lists are read by the transaction like anything else. So a serializable one is told at its end if a row has come under a term that it looked at, as far as it looked.

use bytes::Bytes;
use meridian_clock::thresholds::{INVERTED_CANDIDATES, INVERTED_FETCH_ROWS, INVERTED_UNANALYZED_ROWS, POSTING_PAGE_ROWS};
use meridian_storage::encoding::{Order, read_bytes};
use meridian_storage::key::{Span, prefix_end};
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Get, Got};
use rustc_hash::FxHashSet;

use super::layout::{IndexLayout, index_of};
use super::ranges::{self, Stretch};
use crate::catalog::terms::TermKey;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::eval::eval;
use crate::exec::memory::Reservation;
use crate::functions::terms::Terms;
use crate::plan::expr::Expr;
use crate::plan::logical::conjunction;
use crate::plan::node::{Asked, Scan, Search};
use crate::plan::same::same;
use crate::types::Datum;

/// Entries of the largest.
const PAGE_ROWS_MAX: u64 = 16_384;
/// One row in so many is fetched by its key in the time that the table takes.
const FETCH_SHARE: usize = 4;

/// What a row's entries must begin with, behind the prefix of the index or partition.
enum Wanted {
    /// This term.
    One(Vec<u8>),
    /// A term with this beginning.
    Prefix(Vec<u8>),
    /// A term from the first to the last of these.
    Between(Vec<u8>, Vec<u8>),
    All(Vec<Wanted>),
    Any(Vec<Wanted>),
}

/// The primary keys, without their prefix, under one term.
struct List {
    keys: Vec<Bytes>,
    /// What has not been read yet.
    rest: Option<Span>,
}

/// What a search has found.
pub(crate) struct Found {
    /// The rows, as points of the primary index in ascending order.
    pub points: Vec<Stretch>,
    /// All of them satisfy the conditions that the search comes from.
    pub is_sure: bool,
}

/// What is known while lists are read.
struct Reader<'a> {
    /// What is found has the terms that are asked for, and that is all that the conditions are about.
    is_sure: bool,
    /// What all entries begin with.
    under: &'a [u8],
    /// Rows that it pays to fetch.
    most: usize,
    memory: Reservation,
}

/// What is left of a filter once a search has answered its conditions; `None`: that cannot be told.
pub(crate) fn unanswered(filter: Option<&Expr>, search: &Search) -> Option<Option<Expr>> {
    let parts = |expr: &Option<&Expr>| match expr {
        Some(Expr::And(all)) => all.clone(),
        Some(one) => vec![Expr::clone(one)],
        None => vec![],
    };
    let (mut left, answered) = (parts(&filter), parts(&search.condition.as_ref()));
    // If the condition is part of an OR, it is not known whether the terms answer all of it.
    let is_plain = answered.iter().all(|condition| matches!(condition, Expr::Call { .. }));
    let before = left.len();
    left.retain(|condition| !answered.iter().any(|known| same(known, condition)));
    (is_plain && before == left.len() + answered.len()).then(|| conjunction(left))
}

/// The rows that a search finds. `None`: the table is to be read.
pub(crate) async fn find(scan: &Scan, search: &Search, cx: &mut ExecContext<'_>) -> Result<Option<Found>> {
    let table = table_of(&scan.table)?;
    let layout = IndexLayout::new(table, index_of(table, scan.index)?)?;
    let mut is_sure = true;
    let Some(wanted) = wanted(&search.asked, &layout.terms, &mut is_sure, cx)? else { return Ok(None) };
    let parts = partition_prefixes(scan, &layout, cx).await?;
    let counted = cx.catalog.expected_rows(scan.table.id).map(|rows| usize::try_from(rows).unwrap_or(usize::MAX) / FETCH_SHARE);
    let most = counted.unwrap_or(INVERTED_UNANALYZED_ROWS.get()).max(INVERTED_FETCH_ROWS.get());
    let primary = IndexLayout::new(table, &table.primary)?;
    let mut found = Vec::new();
    for part in parts {
        let most = most.saturating_sub(found.len());
        let mut reader = Reader { is_sure, under: &part, most, memory: cx.memory.reservation() };
        let Some(keys) = reader.keys(&wanted, cx).await? else { return Ok(None) };
        is_sure = reader.is_sure;
        for key in &keys {
            found.push(Stretch::Point(primary.key_of_encoded(key)?));
        }
    }
    Ok(Some(Found { points: found, is_sure }))
}

/// What the entries of each partition that a scan reads begin with.
pub(super) async fn partition_prefixes(scan: &Scan, layout: &IndexLayout, cx: &mut ExecContext<'_>) -> Result<Vec<Vec<u8>>> {
    let mut parts = Vec::new();
    if scan.ranges.is_empty() {
        parts.push(ranges::whole(layout));
    }
    for range in &scan.ranges {
        // The number of a partition may come from a subquery.
        let settled = super::settle_range(range, cx).await?;
        ranges::stretches(layout, &settled, &[], &mut cx.eval(), &mut parts)?;
    }
    Ok(parts.into_iter().filter_map(|part| if let Stretch::Span(span) = part { Some(span.start.to_vec()) } else { None }).collect())
}

/// The terms that a question is about. `None`: it is about none, every row may be the answer. `is_sure` stays if those terms decide it.
fn wanted(asked: &Asked, keys: &[TermKey], is_sure: &mut bool, cx: &mut ExecContext<'_>) -> Result<Option<Wanted>> {
    Ok(match asked {
        Asked::Key { place, question, value } => {
            let key = &keys[*place];
            let value = eval(value, &[], &mut cx.eval())?;
            match value {
                // Nothing is found by asking for NULL.
                Datum::Null => Some(Wanted::Any(vec![])),
                value => {
                    *is_sure = *is_sure && key.class.decides(*question, &value);
                    key.class.asked(*question, &value, &cx.session)?.map(|terms| encoded(terms, key))
                }
            }
        }
        Asked::All(parts) => {
            let mut all = Vec::new();
            for part in parts {
                all.extend(wanted(part, keys, is_sure, cx)?);
            }
            *is_sure = *is_sure && all.len() == parts.len();
            (!all.is_empty()).then_some(Wanted::All(all))
        }
        Asked::Any(parts) => {
            let mut any = Vec::new();
            for part in parts {
                let Some(part) = wanted(part, keys, is_sure, cx)? else { return Ok(None) };
                any.push(part);
            }
            Some(Wanted::Any(any))
        }
    })
}

fn encoded(terms: Terms, key: &TermKey) -> Wanted {
    let each = |terms: Vec<Terms>| terms.into_iter().map(|terms| encoded(terms, key)).collect();
    let mut bytes = Vec::new();
    match terms {
        Terms::One(term) => {
            key.put(&term, &mut bytes);
            Wanted::One(bytes)
        }
        Terms::Prefix(term) => {
            key.put_prefix(&term, &mut bytes);
            Wanted::Prefix(bytes)
        }
        Terms::Between(first, last) => {
            key.put(&first, &mut bytes);
            let mut end = Vec::new();
            key.put(&last, &mut end);
            Wanted::Between(bytes, end)
        }
        Terms::All(all) => Wanted::All(each(all)),
        Terms::Any(any) => Wanted::Any(each(any)),
    }
}

impl Reader<'_> {
    /// The keys of the rows that have what is wanted, ascending; some more where looking on costs more than fetching them. `None`: there are too many.
    async fn keys(&mut self, wanted: &Wanted, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Bytes>>> {
        match wanted {
            Wanted::One(_) | Wanted::Prefix(_) | Wanted::Between(..) => self.any(std::slice::from_ref(wanted), cx).await,
            Wanted::All(parts) => self.all(parts, cx).await,
            Wanted::Any(parts) => self.any(parts, cx).await,
        }
    }

    async fn all(&mut self, parts: &[Wanted], cx: &mut ExecContext<'_>) -> Result<Option<Vec<Bytes>>> {
        let (ones, others): (Vec<&Wanted>, Vec<&Wanted>) = parts.iter().partition(|part| matches!(part, Wanted::One(_)));
        let mut found = match ones.is_empty() {
            true => None,
            false => match self.read(&ones, true, cx).await? {
                Some(lists) => Some(self.in_all(&ones, lists, cx).await?),
                None => None,
            },
        };
        self.is_sure &= found.is_some() || ones.is_empty();
        for part in others {
            if found.as_ref().is_some_and(|keys| keys.len() <= INVERTED_CANDIDATES.get()) {
                self.is_sure = false;
                break;
            }
            let Some(keys) = Box::pin(self.keys(part, cx)).await? else {
                self.is_sure = false;
                continue;
            };
            found = Some(match found {
                Some(before) => before.into_iter().filter(|key| keys.binary_search(key).is_ok()).collect(),
                None => keys,
            });
        }
        Ok(found)
    }

    /// The keys that the lists under these terms have in common.
    async fn in_all(&mut self, terms: &[&Wanted], lists: Vec<List>, cx: &mut ExecContext<'_>) -> Result<Vec<Bytes>> {
        let open: Vec<(&Wanted, Option<Bytes>)> = terms
            .iter()
            .zip(&lists)
            .filter(|(_, list)| list.rest.is_some())
            .map(|(term, list)| (*term, list.keys.last().cloned()))
            .collect();
        let mut keys = common(lists);
        if !self.is_sure || open.is_empty() {
            return Ok(keys);
        }
        let mut unread = Vec::new();
        for (term, last) in &open {
            let Wanted::One(term) = term else { continue };
            let behind = keys.iter().filter(|key| last.as_ref().is_none_or(|last| *key > last));
            unread.extend(behind.map(|key| (key.clone(), Bytes::from([self.under, &term[..], &key[..]].concat()))));
        }
        if unread.len() > INVERTED_FETCH_ROWS.get() {
            self.is_sure = false;
            return Ok(keys);
        }
        let gets = unread.iter().map(|(_, entry)| Get { key: entry.clone(), columns: Columns::Existence, lock: None }).collect();
        let missing = |got: &Got| !matches!(got, Got::Value(Some(_)));
        let found = cx.get(gets).await?;
        let gone: FxHashSet<Bytes> = unread.into_iter().zip(found).filter(|(_, got)| missing(got)).map(|((key, _), _)| key).collect();
        keys.retain(|key| !gone.contains(key));
        Ok(keys)
    }

    async fn any(&mut self, parts: &[Wanted], cx: &mut ExecContext<'_>) -> Result<Option<Vec<Bytes>>> {
        let (leaves, others): (Vec<&Wanted>, Vec<&Wanted>) =
            parts.iter().partition(|part| !matches!(part, Wanted::All(_) | Wanted::Any(_)));
        let Some(lists) = self.read(&leaves, false, cx).await? else { return Ok(None) };
        let mut found: Vec<Bytes> = lists.into_iter().flat_map(|list| list.keys).collect();
        for part in others {
            let Some(keys) = Box::pin(self.keys(part, cx)).await? else { return Ok(None) };
            found.extend(keys);
        }
        found.sort_unstable();
        found.dedup();
        Ok((found.len() <= self.most).then_some(found))
    }

    /// Reads the lists under terms, a page of each at a time, until the `first` has ended, or all. `None`: they are too long.
    async fn read(&mut self, terms: &[&Wanted], first: bool, cx: &mut ExecContext<'_>) -> Result<Option<Vec<List>>> {
        let span = |wanted: &&Wanted| match wanted {
            Wanted::One(term) | Wanted::Prefix(term) => Some(Span::prefix([self.under, &term[..]].concat())),
            Wanted::Between(first, last) => {
                Some(Span::new([self.under, &first[..]].concat(), prefix_end(&[self.under, &last[..]].concat())))
            }
            Wanted::All(_) | Wanted::Any(_) => None,
        };
        let mut lists: Vec<List> = terms.iter().map(|wanted| List { keys: Vec::new(), rest: span(wanted) }).collect();
        let mut page_rows = POSTING_PAGE_ROWS.get();
        loop {
            let open: Vec<usize> = (0..lists.len()).filter(|at| lists[*at].rest.is_some()).collect();
            if open.is_empty() || first && open.len() < lists.len() {
                return Ok(Some(lists));
            }
            cx.cancel.go_on().await?;
            let scans = open.iter().filter_map(|at| lists[*at].rest.take()).map(|span| page(span, page_rows)).collect();
            for (at, page) in open.into_iter().zip(cx.scan_many(scans).await?) {
                let bytes: usize = page.rows.iter().map(|(key, _)| key.len() + size_of::<Bytes>()).sum();
                if !self.memory.grow(bytes) {
                    return Ok(None);
                }
                for (key, _) in page.rows {
                    lists[at].keys.push(self.row_key(&key)?);
                }
                lists[at].rest = page.resume;
            }
            let lengths = lists.iter().map(|list| list.keys.len());
            let read = if first { lengths.min().unwrap_or(0) } else { lengths.sum() };
            if read > self.most {
                return Ok(None);
            }
            page_rows = (page_rows * 4).min(PAGE_ROWS_MAX);
        }
    }

    /// The end of an entry's key, which is the row's.
    fn row_key(&self, key: &Bytes) -> Result<Bytes> {
        // The place of the index's key stands before the term.
        let (_, row) = read_bytes(key.get(self.under.len() + 1..).unwrap_or_default(), Order::Ascending)?;
        Ok(key.slice(key.len() - row.len()..))
    }
}

fn page(span: Span, limit_rows: u64) -> meridian_txn::api::Scan {
    let (direction, columns) = (Direction::Forward, Columns::Existence);
    meridian_txn::api::Scan { span, direction, columns, limit_rows, limit_bytes: 0, program: None, lock: None }
}

/// What all lists have of which at least one has been read to its end. Where another has not, its rest may have a key.
fn common(mut lists: Vec<List>) -> Vec<Bytes> {
    let ended = (0..lists.len()).filter(|at| lists[*at].rest.is_none());
    let Some(shortest) = ended.min_by_key(|at| lists[*at].keys.len()) else { return Vec::new() };
    let mut keys = lists.swap_remove(shortest).keys;
    keys.retain(|key| {
        lists.iter().all(|list| match list.keys.binary_search(key) {
            Ok(_) => true,
            Err(at) => at == list.keys.len() && list.rest.is_some(),
        })
    });
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(keys: &str, ended: bool) -> List {
        let rest = (!ended).then(|| Span::prefix(b"x".to_vec()));
        List { keys: keys.bytes().map(|key| Bytes::copy_from_slice(&[key])).collect(), rest }
    }

    #[test]
    fn keys_in_all_lists_are_those_that_no_list_lacks() {
        let shown = |lists| common(lists).iter().map(|key| char::from(key[0])).collect::<String>();
        assert_eq!(shown(vec![list("abcdz", true), list("bd", false)]), "bdz", "what stands behind `d` in the second list is not known");
        assert_eq!(shown(vec![list("abcdz", true), list("bd", true)]), "bd");
        assert_eq!(shown(vec![list("abc", false), list("", true)]), "");
    }
}
