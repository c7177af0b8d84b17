//! Fills an index in the transaction that makes it. The entries are ingested if the index is new storage, and are ordinary writes otherwise.

use std::sync::Arc;

use meridian_clock::thresholds::{INGEST_FILE_BYTES, INGEST_LOAD_BYTES};
use meridian_storage::Key;
use meridian_txn::api::{Expect, LoadMethod, LoadSize, LoadTarget};

use super::Filling;
use super::entries::IndexEntries;
use super::sorted::EntrySorter;
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::keys::index_prefix;
use crate::catalog::new_storage::load_target;
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};
use crate::plan::node::RowChecks;

/// Bytes of one request of intents.
const INTENT_BATCH_BYTES: usize = 1 << 20;

/// Writes the entries of all rows into an index that only the caller's transaction knows. The caller has locked the table.
pub async fn fill_inside(table: &Arc<RelationDescriptor>, index: u32, checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
    let filling = Filling::new(table, index)?;
    let mut entries = IndexEntries::read(&filling, checks, Key::new(), &mut |_| {}, cx).await?;
    let target = target_of(&filling);
    let outcome = match cx.txn.status().load_method(&target, LoadSize::Large) {
        LoadMethod::Files => ingest(&mut entries, &target, cx).await,
        _ => write(&target, &mut entries, cx).await,
    };
    entries.release().await;
    outcome
}

/// [`fill_inside`] for a small index. `false`: it has written nothing, because the index is large enough to be ingested.
pub async fn fill_if_small(table: &Arc<RelationDescriptor>, index: u32, checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<bool> {
    let filling = Filling::new(table, index)?;
    let mut sorter = EntrySorter::new(filling.layout().common_prefix().len(), cx);
    let is_small = filling.entries(checks, (&mut sorter, &mut |_, bytes| bytes < INGEST_LOAD_BYTES.get()), cx).await?;
    if is_small {
        write(&target_of(&filling), &mut IndexEntries::of_sorter(&filling, checks, sorter)?, cx).await?;
    }
    Ok(is_small)
}

fn target_of(filling: &Filling<'_>) -> LoadTarget {
    load_target(index_prefix(filling.table.storage_id, filling.index.id), filling.index.buckets)
}

async fn ingest(entries: &mut IndexEntries<'_>, target: &LoadTarget, cx: &mut ExecContext<'_>) -> Result<()> {
    let prefix = &target.prefix;
    cx.cancel.run(cx.txn.bulk_writes().begin_ingest(target)).await?.map_err(kv_error)?;
    loop {
        cx.cancel.go_on().await?;
        let batch = entries.portion(INGEST_FILE_BYTES.get(), cx).await?;
        if batch.is_empty() {
            return cx.cancel.run(cx.txn.bulk_writes().finish_ingest(prefix)).await?.map_err(kv_error);
        }
        cx.cancel.run(cx.txn.bulk_writes().ingest(prefix, batch)).await?.map_err(kv_error)?;
    }
}

async fn write(target: &LoadTarget, entries: &mut IndexEntries<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut portion = entries.portion(INTENT_BATCH_BYTES, cx).await?;
    let mut next = entries.portion(INTENT_BATCH_BYTES, cx).await?;
    // Few entries are written with the rest of the transaction.
    let lays = !next.is_empty() && cx.txn.status().load_method(target, LoadSize::Small) == LoadMethod::Intents;
    while !portion.is_empty() {
        cx.cancel.go_on().await?;
        if lays {
            cx.cancel.run(cx.txn.bulk_writes().write_intents(portion)).await?.map_err(kv_error)?;
        } else {
            cx.spill_writes().await?;
            for (key, value) in portion {
                cx.put(key, value, Expect::AsRead)?;
            }
        }
        portion = std::mem::replace(&mut next, entries.portion(INTENT_BATCH_BYTES, cx).await?);
    }
    if lays {
        cx.cancel.run(cx.txn.bulk_writes().flush_intents()).await?.map_err(kv_error)?;
    }
    Ok(())
}
