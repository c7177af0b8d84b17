//! What a transaction records beside its rows, and the label of its commit.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use meridian_txn::Txn;

use super::format::{self, Change, Label};
use super::sequencer::{current_position, has_begun};
use crate::Streams;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::log::{is_lsn, key_of_attempt};
use crate::error::{Result, SqlError};
use crate::types::Datum;

/// Appends a record that is about no row.
pub fn record(txn: &mut Txn, database: Oid, header: &Bytes, change: &Change) -> Result<()> {
    Ok(txn.record_change(&key_of_attempt(database, txn.attempt()), None, header, &format::encode(change)?)?)
}

/// Gives the commit its label, and a write to anchor its entry.
pub fn seal(txn: &mut Txn, label: Label) -> Result<()> {
    txn.label_changes(format::encode(&label)?);
    if txn.has_writes() { Ok(()) } else { Ok(txn.delete(key_of_attempt(label.0, txn.attempt()))?) }
}

/// The hashes of a transaction's messages that no rollback takes back. A retry inside the server must not send them again.
#[derive(Default)]
pub struct SentMessages {
    hashes: Vec<u64>,
    /// So many of them belong to the present attempt. A retry sets this back.
    pub current: usize,
}

impl SentMessages {
    /// Whether an earlier attempt has sent the message. It then counts for this one.
    fn reuse(&mut self, hash: u64) -> bool {
        let Some(place) = (self.current..self.hashes.len()).find(|place| self.hashes[*place] == hash) else { return false };
        self.hashes.swap(self.current, place);
        self.current += 1;
        true
    }
}

/// `pg_logical_emit_message`. The result lies above all earlier commits, and a transactional message comes after it.
pub async fn emit_message(streams: &Streams, of: Oid, args: &[Datum], txn: &mut Txn, sent: &mut SentMessages) -> Result<u64> {
    let (is_transactional, prefix, content) = match args {
        [Datum::Bool(flag), Datum::Text(prefix), Datum::Text(content), ..] => (*flag, prefix, content.as_bytes()),
        [Datum::Bool(flag), Datum::Text(prefix), Datum::Bytea(content), ..] => (*flag, prefix, &content[..]),
        _ => return Err(SqlError::internal("a logical message of another type")),
    };
    let message = Change::Message { is_transactional, prefix: prefix.to_string(), content: Bytes::copy_from_slice(content) };
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((prefix.as_bytes(), content));
    // Before the log has begun, no slot can get the message.
    if !is_transactional && !sent.reuse(hash) && has_begun(streams).await? {
        let write = |own: &mut Txn| record(own, of, &Bytes::new(), &message).and_then(|()| seal(own, (of, Some(0))));
        streams.catalog.internal(|own| Box::pin(std::future::ready(write(own)))).await?;
        sent.hashes.push(hash);
        sent.reuse(hash);
    }
    let position = current_position(streams).await?;
    if is_transactional && is_lsn(position) {
        record(txn, of, &Bytes::new(), &message)?;
        txn.bulk_writes().spill().await?;
    }
    Ok(position)
}
