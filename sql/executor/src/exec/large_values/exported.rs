//! Large values of rows that were read outside of statements.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, references};
use meridian_txn::Txn;

use super::chunks::{self, Stored};
use super::with_values;
use crate::cancel::CancelToken;
use crate::error::Result;

/// A row without references: the `wanted` columns have their values as `txn` reads them, and the others are NULL.
pub async fn load_exported(key: &Key, row: &[u8], wanted: &[u32], txn: &mut Txn, cancel: &CancelToken) -> Result<Bytes> {
    let all = references(row)?.into_iter().map(|(column, reference)| Stored { row: key.clone(), column, reference });
    let (stored, unwanted): (Vec<Stored>, Vec<Stored>) = all.partition(|value| wanted.contains(&value.column));
    let found = chunks::read(&stored, None, txn, cancel).await?;
    let values = stored.iter().zip(found).map(|(value, found)| found.ok_or_else(|| chunks::missing(value))).collect::<Result<Vec<_>>>()?;
    let loaded = stored.iter().zip(&values).map(|(value, bytes)| (value.column, ColumnValue::Bytes(bytes)));
    with_values(row, loaded.chain(unwanted.iter().map(|value| (value.column, ColumnValue::Null))))
}
