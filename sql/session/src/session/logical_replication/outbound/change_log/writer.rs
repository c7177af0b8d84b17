//! What a transaction records beside its rows, and what its commit needs if it has records.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use meridian_txn::Txn;
use meridian_txn::api::{LockMode, LockWait, Queueing};

use super::format::{self, Change, Label};
use super::recorder::levels_within;
use super::sequencer::{commit_lock, current_position, has_begun};
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::log::{is_lsn, key_of_attempt};
use crate::catalog::replication::markers;
use crate::error::{Result, SqlError};
use crate::exec::transaction_id;
use crate::front::statement::Truncate;
use crate::session::{Database, Session};
use crate::types::Datum;

/// Appends a record that is about no row.
fn record(txn: &mut Txn, database: Oid, header: &Bytes, change: &Change) -> Result<()> {
    Ok(txn.record_change(&key_of_attempt(database, txn.attempt()), None, header, &format::encode(change)?)?)
}

/// Gives the commit its label, and a write to anchor its entry.
fn seal(txn: &mut Txn, label: Label) -> Result<()> {
    txn.label_changes(format::encode(&label)?);
    if txn.has_writes() { Ok(()) } else { Ok(txn.delete(key_of_attempt(label.0, txn.attempt()))?) }
}

/// The hashes of a transaction's messages that no rollback takes back. A retry inside the server must not send them again.
#[derive(Default)]
pub(in crate::session) struct SentMessages {
    hashes: Vec<u64>,
    /// So many of them belong to the present attempt. A retry sets this back.
    pub(crate) current: usize,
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
pub(in crate::session) async fn emit_message(
    database: &Database,
    of: Oid,
    args: &[Datum],
    txn: &mut Txn,
    sent: &mut SentMessages,
) -> Result<u64> {
    let (is_transactional, prefix, content) = match args {
        [Datum::Bool(flag), Datum::Text(prefix), Datum::Text(content), ..] => (*flag, prefix, content.as_bytes()),
        [Datum::Bool(flag), Datum::Text(prefix), Datum::Bytea(content), ..] => (*flag, prefix, &content[..]),
        _ => return Err(SqlError::internal("a logical message of another type")),
    };
    let message = Change::Message { is_transactional, prefix: prefix.to_string(), content: Bytes::copy_from_slice(content) };
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((prefix.as_bytes(), content));
    // Before the log has begun, no slot can get the message.
    if !is_transactional && !sent.reuse(hash) && has_begun(database).await? {
        let write = |own: &mut Txn| record(own, of, &Bytes::new(), &message).and_then(|()| seal(own, (of, Some(0))));
        database.catalog.internal(|own| Box::pin(std::future::ready(write(own)))).await?;
        sent.hashes.push(hash);
        sent.reuse(hash);
    }
    let position = current_position(database).await?;
    if is_transactional && is_lsn(position) {
        record(txn, of, &Bytes::new(), &message)?;
        txn.bulk_writes().spill().await?;
    }
    Ok(position)
}

impl Session {
    /// Call before the commit of a transaction that has records.
    pub(in crate::session) async fn prepare_recorded_commit(&mut self) -> Result<()> {
        let Some(txn) = &mut self.txn else { return Ok(()) };
        let id = transaction_id::assigned(&self.env.sequences, txn.kv.as_ref()).map(|id| id as u32);
        seal(txn.kv.as_mut(), (self.database, id))?;
        // O4.
        let lock = [commit_lock(self.database, LockMode::RowExclusive)];
        if txn.locks.try_acquire(&lock).is_none() {
            self.cancel.run(txn.locks.acquire(&lock, LockWait::Block(None), Queueing::Fair)).await??;
        }
        Ok(())
    }

    /// Records each published table and partition with rows that a TRUNCATE has emptied.
    pub(in crate::session) async fn record_truncate(&mut self, truncate: &Truncate) -> Result<()> {
        let (catalog, newer, database) = (self.catalog().await?, self.newer_catalog(), self.database);
        if !markers::are_needed(newer.as_ref().unwrap_or(&catalog), database) {
            return Ok(());
        }
        let relations = self.truncated_relations(truncate).await?;
        let descriptors = || relations.iter().filter_map(|id| catalog.relations.get(id));
        let parents: BTreeSet<Oid> = descriptors().filter_map(|relation| Some(relation.partition.as_ref()?.parent)).collect();
        let (all, mut leaves) = (BTreeSet::from_iter(relations.iter().copied()), Vec::new());
        for relation in descriptors().filter(|relation| relation.partitioned.is_none() && !parents.contains(&relation.id)) {
            let holder = relation.partition.as_ref().map_or(relation.id, |of| of.table);
            if let Some(recorder) = self.env.functions.recorders.of_table(&catalog, newer.as_ref(), holder)? {
                leaves.extend(
                    recorder.leaf(&catalog, relation.id)?.map(|leaf| (leaf.encoded_header, levels_within(&catalog, relation.id, &all))),
                );
            }
        }
        for (place, (header, level)) in leaves.iter().enumerate() {
            let change = Change::Truncate {
                level: *level,
                cascades: truncate.cascade,
                restarts: truncate.restart,
                is_last: place + 1 == leaves.len(),
            };
            record(self.transaction().kv.as_mut(), database, header, &change)?;
        }
        Ok(())
    }
}
