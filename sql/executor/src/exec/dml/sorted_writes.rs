//! Writes of index entries that wait for the end of their statement, and then leave in key order. Each key comes once.

use meridian_storage::Key;

use crate::error::Result;
use crate::exec::backfill::sorted::EntrySorter;
use crate::exec::context::{ExecContext, kv_error};
use crate::exec::ingest::stored_bytes;
use crate::exec::scan::layout::IndexLayout;

/// Bytes of entries that are in flight at a time.
const BATCH_BYTES: usize = 1 << 20;
/// Stands in front of a sorted value. A delete has an empty one.
const PUT: u8 = 1;

/// One sorter for each layout.
pub(crate) struct SortedWrites(Vec<EntrySorter>);

impl SortedWrites {
    pub fn new(layouts: &[IndexLayout], cx: &ExecContext<'_>) -> Self {
        let secondary = layouts.len().saturating_sub(1);
        SortedWrites(layouts.iter().map(|layout| EntrySorter::for_writer(layout.common_prefix().len(), secondary, cx)).collect())
    }

    /// Without a value the entry is deleted.
    pub fn push(&mut self, layout: usize, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.0[layout].push(|out| {
            out.extend_from_slice(key);
            let key_end = out.len();
            if let Some(value) = value {
                out.push(PUT);
                out.extend_from_slice(value);
            }
            Ok(key_end)
        })
    }

    pub async fn write(self, cx: &mut ExecContext<'_>) -> Result<()> {
        for sorter in self.0 {
            let (mut entries, mut last) = (sorter.finish()?, Key::new());
            loop {
                cx.cancel.go_on().await?;
                let (mut batch, mut bytes) = (Vec::new(), 0);
                while bytes < BATCH_BYTES
                    && let Some((key, value)) = entries.next()?
                {
                    // A row can give an inverted index one term twice.
                    if std::mem::replace(&mut last, key.clone()) != key {
                        bytes += stored_bytes(&key, &value);
                        batch.push((key, (!value.is_empty()).then(|| value.slice(1..))));
                    }
                }
                if batch.is_empty() {
                    break;
                }
                cx.cancel.run(cx.txn.bulk_writes().write_sorted(batch)).await?.map_err(kv_error)?;
            }
        }
        Ok(())
    }
}
