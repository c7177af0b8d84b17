//! The primary keys that one operator has written, so that it changes each row at most once.
//!
//! They stay in memory until the transaction spills. From then on the set holds only those of the present batch, and asks the transaction for them.

use bytes::Bytes;
use rustc_hash::FxHashSet;

use super::writer::TableWriter;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::types::Datum;

/// Not for a re-entrant statement, since the writes of nested statements would count as its own.
#[derive(Default)]
pub(super) struct ChangedKeys {
    keys: FxHashSet<Bytes>,
    has_spilled: bool,
}

impl ChangedKeys {
    /// Starts a batch: afterwards the set is exact for `rows`. The rows of earlier batches must have been written.
    pub async fn load<'r>(
        &mut self,
        writer: &TableWriter,
        rows: impl Iterator<Item = &'r [Datum]>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        self.has_spilled = self.has_spilled || self.keys.iter().next().is_some_and(|key| cx.txn.status().may_have_spilled(key));
        if self.has_spilled {
            let keys = rows.map(|row| writer.primary_key(&row[..writer.reader.width])).collect::<Result<_>>()?;
            self.keys = cx.written_by_statement(keys).await?.into_iter().collect();
        }
        Ok(())
    }

    /// Starts a batch, and removes its rows that were changed before. `records`: the others count as changed from now on.
    pub(crate) async fn remove_changed(
        &mut self,
        writer: &TableWriter,
        batch: &mut RowBatch,
        records: bool,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        if !records && !self.has_spilled && self.keys.is_empty() {
            return Ok(());
        }
        self.load(writer, batch.rows(), cx).await?;
        let mut keep = Vec::with_capacity(batch.len);
        for row in batch.rows() {
            let key = writer.primary_key(&row[..writer.reader.width])?;
            keep.push(if records { self.insert(key) } else { !self.contains(&key) });
        }
        batch.retain(&keep);
        Ok(())
    }

    /// Returns whether the key is new.
    pub fn insert(&mut self, key: Bytes) -> bool {
        self.keys.insert(key)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.keys.contains(key)
    }
}
