//! Searches the children of deleted parents by all foreign keys in one round, and locks those that actions will change in a second one.

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got, LockStrength, LockWait, Locking, Page, Validation};

use super::children::{ChildSpans, index_spans, scan_of, validation};
use super::{ForeignKey, is_check};
use crate::catalog::descriptor::Oid;
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::scan::{far_locks, primary_keys};
use crate::types::Datum;

/// Rows that are locked together. The actions of further tables lock their own.
const LOCKED_ROWS_MAX: usize = 1024;

/// For each foreign key with its keys, whether it certainly has no such children. `locks`: the actions of these keys run next.
pub(super) async fn are_absent(asked: &[(ForeignKey, Vec<Vec<Datum>>)], locks: bool, cx: &mut ExecContext<'_>) -> Result<Vec<bool>> {
    let (mut searches, mut scans, mut strictest) = (Vec::new(), Vec::new(), Validation::ByIsolation);
    for (at, (key, keys)) in asked.iter().enumerate() {
        let Some(index) = index_spans(key, keys, cx)? else { continue };
        // Another action on the same table could move the rows first.
        let is_only_action =
            !is_check(key.descriptor()?.on_delete) && asked.iter().filter(|(other, _)| other.child.id == key.child.id).count() == 1;
        let lists =
            locks && is_only_action && index.is_exact && index.spans.iter().any(|span| cx.txn.topology().is_in_other_region(&span.start));
        let scan = |span| if lists { far_locks::listing(span, Columns::All) } else { scan_of(span, 1) };
        scans.extend(index.spans.iter().cloned().map(scan));
        searches.push((at, index, lists));
        strictest = strictest.max(validation(key, cx)?);
    }
    let pages = match searches.iter().any(|(.., lists)| *lists) {
        true => cx.validating(strictest).scan_many(scans).await?,
        false => cx.validating(strictest).scan_firsts(scans).await?,
    };
    let (mut pages, mut absent, mut listed, mut count) = (pages.into_iter(), vec![false; asked.len()], Vec::new(), 0);
    for (at, index, lists) in searches {
        let pages: Vec<Page> = pages.by_ref().take(index.spans.len()).collect();
        let (rows, is_complete) = (pages.iter().map(|page| page.rows.len()).sum::<usize>(), pages.iter().all(|page| page.resume.is_none()));
        absent[at] = is_complete && rows == 0;
        if lists && is_complete && rows > 0 && count + rows <= LOCKED_ROWS_MAX {
            count += rows;
            listed.push((asked[at].0.descriptor()?.oid, rows_of(&index, &pages)?));
        }
    }
    lock_listed(listed, cx).await.map(|()| absent)
}

fn rows_of(index: &ChildSpans, pages: &[Page]) -> Result<Vec<Key>> {
    let entries: Vec<_> = pages.iter().flat_map(|page| &page.rows).map(|(key, value)| (key, value)).collect();
    match &index.access.primary {
        Some((primary, _)) => primary_keys(&index.access.reader, primary, entries.into_iter()),
        None => Ok(entries.into_iter().map(|(key, _)| key.clone()).collect()),
    }
}

/// If a row is busy or has changed since the search, the actions search and wait for themselves, in their usual order.
async fn lock_listed(listed: Vec<(Oid, Vec<Key>)>, cx: &mut ExecContext<'_>) -> Result<()> {
    let rows: Vec<Key> = listed.iter().flat_map(|(_, rows)| rows.clone()).collect();
    if rows.is_empty() {
        return Ok(());
    }
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::SkipLocked });
    let new: Vec<Key> = rows
        .iter()
        .filter(|row| cx.txn.status().lock_strength(row).is_none() && cx.txn.status().own_write(row).is_none())
        .cloned()
        .collect();
    let got = cx.get(rows.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock }).collect()).await?;
    if rows.iter().zip(&got).all(|(row, got)| matches!(got, Got::Value(Some(_))) && !cx.txn.status().is_newer_than_snapshot(row)) {
        let mut got = got.into_iter();
        cx.state.checks.locked_children.extend(listed.into_iter().map(|(key, rows)| (key, rows.into_iter().zip(got.by_ref()).collect())));
    } else {
        cx.txn.row_locks().unlock(&new).await;
    }
    Ok(())
}
