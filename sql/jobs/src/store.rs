//! The records of jobs. Backups leave these keys out.
//!
//! ```text
//!   CATALOG ‖ "kJd"           changes when a user edits definitions that are not in the catalog
//!   CATALOG ‖ "kJj" ‖ be64    the record
//!   CATALOG ‖ "kJo" ‖ be64    its owner and epoch, while it runs. Commits validate this key (J1), because the record changes with the progress
//!   CATALOG ‖ "kJr"           changes with every record, except for its progress and checkpoint
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::heavy;
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Fingerprint, Get, Got, Known, KvError, LockStrength, LockWait, Locking, Scan, TxnOptions};
use meridian_txn::{Kv, Txn};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::catalog::keys::{CATALOG_STORAGE, table_prefix};
use crate::error::{Result, SqlError, SqlState};
use crate::kind::JobId;
use crate::record::Job;

/// Attempts at an update that meets conflicts.
const ATTEMPTS_MAX: usize = 20;

pub(crate) type Records = BTreeMap<JobId, Job>;

/// Values that differ after a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Revisions {
    pub records: Option<Bytes>,
    pub definitions: Option<Bytes>,
}

/// Encodes a job's input or checkpoint.
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    postcard::to_stdvec(value).map_err(|error| SqlError::internal(format!("encoding a job: {error}")))
}

/// Decodes a job's input or checkpoint.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    postcard::from_bytes(bytes).map_err(|error| SqlError::new(SqlState::DATA_CORRUPTED, format!("a stored job does not decode: {error}")))
}

fn key(letter: u8, tail: &[u8]) -> Key {
    [&table_prefix(CATALOG_STORAGE)[..], b"kJ", &[letter], tail].concat().into()
}

fn record_key(id: JobId) -> Key {
    key(b'j', &id.0.to_be_bytes())
}

fn owner_key(id: JobId) -> Key {
    key(b'o', &id.0.to_be_bytes())
}

/// The leaseholder of this key is the scheduler.
pub(crate) fn revision_key() -> Key {
    key(b'r', &[])
}

fn definitions_key() -> Key {
    key(b'd', &[])
}

fn owner_value(job: &Job) -> Option<Bytes> {
    job.owner().map(|(node, epoch)| [&node.0.to_be_bytes()[..], &epoch.to_be_bytes()].concat().into())
}

/// What the commits of a job's present run validate.
pub(crate) fn fence(job: &Job) -> Known {
    Known { key: owner_key(job.spec.id()), value: Some(Fingerprint::of(owner_value(job).as_ref())) }
}

/// Writes a value that no other transaction writes. It reads nothing, so writers do not conflict.
fn change_revision(txn: &mut Txn, key: Key) -> Result<()> {
    let value = Bytes::copy_from_slice(&txn.attempt().0.to_be_bytes());
    Ok(txn.put(key, value, Expect::AsRead)?)
}

/// Makes the scheduler ask the handlers for their jobs again when `txn` has committed.
pub fn definitions_changed(txn: &mut Txn) -> Result<()> {
    change_revision(txn, definitions_key())
}

/// Whether the scheduler has to see a change.
fn is_significant(old: Option<&Job>, new: Option<&Job>) -> bool {
    let essence = |job: &Job| {
        let mut job = job.clone();
        (job.progress, job.checkpoint) = Default::default();
        job
    };
    old.map(essence) != new.map(essence)
}

/// Buffers the writes that change a record from `old` to `new`.
pub(crate) fn write(txn: &mut Txn, id: JobId, old: Option<&Job>, new: Option<&Job>) -> Result<()> {
    if old != new {
        txn.write(record_key(id), new.map(encode).transpose()?.map(Bytes::from), Expect::AsRead)?;
    }
    if old.and_then(Job::owner) != new.and_then(Job::owner) {
        txn.write(owner_key(id), new.and_then(owner_value), Expect::AsRead)?;
    }
    if is_significant(old, new) { change_revision(txn, revision_key()) } else { Ok(()) }
}

async fn read(txn: &mut Txn, keys: Vec<Key>, lock: Option<Locking>) -> Result<Vec<Option<Bytes>>> {
    let answers = txn.get(keys.into_iter().map(|key| Get { key, columns: Columns::All, lock }).collect()).await?;
    Ok(answers.into_iter().map(|got| if let Got::Value(value) = got { value } else { None }).collect())
}

fn reader(kv: &Kv) -> Box<Txn> {
    kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() })
}

/// Edits a record, which is `None` if it does not exist. It may be called several times.
pub(crate) type Edit<'a> = &'a (dyn Fn(JobId, &mut Option<Job>) -> Result<()> + Sync);

fn edited(id: JobId, old: Option<&Job>, edit: Edit<'_>) -> Result<Option<Job>> {
    let mut new = old.cloned();
    edit(id, &mut new)?;
    Ok(new.filter(|job| !job.is_deletable()))
}

/// Reads and edits the records.
#[derive(Clone, Debug)]
pub(crate) struct Store(pub Arc<Kv>);

impl Store {
    pub(crate) async fn revisions(&self) -> Result<Revisions> {
        let mut values = read(&mut reader(&self.0), vec![revision_key(), definitions_key()], None).await?.into_iter();
        Ok(Revisions { records: values.next().flatten(), definitions: values.next().flatten() })
    }

    pub async fn definitions_changed(&self) -> Result<()> {
        let mut txn = self.0.begin(TxnOptions::default());
        definitions_changed(&mut txn)?;
        txn.commit().await?;
        Ok(())
    }

    pub async fn get(&self, id: JobId) -> Result<Option<Job>> {
        read(&mut reader(&self.0), vec![record_key(id)], None).await?.pop().flatten().map(|row| decode(&row)).transpose()
    }

    pub async fn list(&self) -> Result<Records> {
        let mut txn = reader(&self.0);
        let (mut records, mut rest) = (Records::new(), Some(Span::prefix(key(b'j', &[]))));
        while let Some(span) = rest {
            let (direction, columns) = (Direction::Forward, Columns::All);
            let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }).await?;
            for (_, row) in &page.rows {
                let job: Job = decode(row)?;
                records.insert(job.spec.id(), job);
                heavy::breathe().await;
            }
            rest = page.resume;
        }
        Ok(records)
    }

    /// Edits one record, and returns its new value.
    pub async fn update(&self, id: JobId, edit: Edit<'_>) -> Result<Option<Job>> {
        Ok(self.update_all(&[id], edit).await?.remove(&id))
    }

    /// Edits records in one transaction, and returns those that exist afterwards.
    pub(crate) async fn update_all(&self, ids: &[JobId], edit: Edit<'_>) -> Result<Records> {
        let mut txn = self.0.begin(TxnOptions::default());
        for _ in 1..ATTEMPTS_MAX {
            match try_update(&mut txn, ids, edit).await {
                Err(error) if matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. })) => txn.restart(),
                outcome => return outcome,
            }
        }
        try_update(&mut txn, ids, edit).await
    }
}

async fn try_update(txn: &mut Txn, ids: &[JobId], edit: Edit<'_>) -> Result<Records> {
    let lock = Locking { strength: LockStrength::Update, wait: LockWait::Block(None) };
    let rows = read(txn, ids.iter().copied().map(record_key).collect(), Some(lock)).await?;
    let mut records = Records::new();
    for (id, row) in ids.iter().zip(rows) {
        let old: Option<Job> = row.map(|row| decode(&row)).transpose()?;
        let new = edited(*id, old.as_ref(), edit)?;
        write(txn, *id, old.as_ref(), new.as_ref())?;
        records.extend(new.map(|job| (*id, job)));
    }
    txn.commit().await?;
    Ok(records)
}
