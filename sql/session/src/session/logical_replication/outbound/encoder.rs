//! Turns changes into the messages of `pgoutput`.
//!
//! A consumer confirms the LSNs of single messages, and some skip messages by LSN after a restart. So the messages of a transaction have LSNs
//! that ascend, are the same in every stream, and lie below that of its commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::row::{has_references, references};
use tokio::sync::mpsc;

use super::super::pgoutput::{FULL_IDENTITY, Frame, Lsn, Message, OldRow, Value};
use super::super::reader;
use super::slots::position_after;
use super::sorted_changes::Change;
use super::source::Source;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::large_values::load_exported;
use crate::functions::SessionView;
use crate::session::Database;
use crate::session::background::now_micros;
use crate::system_catalog::Lookup;
use crate::types::own::{self, Seen};
use crate::types::{DataType, Datum, Io, limits, to_text, write_binary};

/// Frames are handed over in batches of about this size.
const BATCH_BYTES: usize = 64 << 10;
/// How far the first LSN of a transaction lies below its commit.
const LSNS_OF_TRANSACTION: u64 = 1 << 32;
/// 2000-01-01 in microseconds since 1970.
const POSTGRES_EPOCH_MICROS: i64 = 946_684_800_000_000;

/// A catalog as the output of values needs it.
pub(super) struct Types {
    catalog: Arc<CatalogSnapshot>,
    lookup: Arc<Lookup>,
    pub seen: Seen,
}

impl Types {
    pub fn of(catalog: &Arc<CatalogSnapshot>, database: Oid, view: &SessionView) -> Self {
        let lookup = Arc::new(Lookup::new(catalog.clone(), database).for_session(view));
        Types { catalog: catalog.clone(), seen: Seen::of(lookup.clone()), lookup }
    }

    /// Describes a user's type. As in PostgreSQL, a domain has the name of its base type, and `pg_catalog` is an empty name.
    fn message(&self, ty: DataType) -> Option<Message> {
        let (oid, base) = (self.catalog.own_type(ty)?.ty.0, own::within_now(&self.seen, || ty.base()));
        let element = own::within_now(&self.seen, || base.element());
        let own = |ty: DataType| self.catalog.own_type(ty).map(|own| (own.schema, own.name.clone()));
        let (schema, name) = match own(base).or_else(|| own(element?).map(|(schema, name)| (schema, format!("_{name}")))) {
            Some((schema, name)) => (self.catalog.schemas.get(&schema).map(|schema| schema.name.clone()).unwrap_or_default(), name),
            None => (String::new(), base.typname().to_owned()),
        };
        Some(Message::Type(oid, schema, name))
    }
}

/// The form in which a consumer gets values.
#[derive(Clone, Copy)]
pub(super) enum Format {
    Text,
    Binary,
}

impl Format {
    fn value(self, datum: &Datum, ty: DataType, io: Io<'_>) -> Result<Value> {
        // PostgreSQL has no binary form for privileges, and sends them as text.
        let has_binary_form = || ty.stored().element().unwrap_or(ty.stored()) != DataType::ACLITEM;
        if matches!(self, Format::Binary) && has_binary_form() {
            let (_claim, mut bytes) = (limits::reserve_binary_form(datum)?, Vec::new());
            write_binary(datum, ty, &mut bytes);
            return Ok(Value::Binary(bytes.into()));
        }
        limits::reserve_text_form(datum).map(|_claim| Value::Text(to_text(datum, ty, io).into()))
    }
}

pub(super) struct Encoder {
    database: Arc<Database>,
    view: Arc<SessionView>,
    format: Format,
    cancel: CancelToken,
    frames: mpsc::Sender<Vec<Bytes>>,
    batch: Vec<Bytes>,
    batch_bytes: usize,
    /// The transaction that has begun, and the LSN of its next change.
    open: Option<(Timestamp, u64)>,
    /// The last description that the consumer has of each relation.
    described: BTreeMap<Oid, Arc<Source>>,
}

fn micros(at: Timestamp) -> i64 {
    (at.unix_nanos() / 1000) as i64 - POSTGRES_EPOCH_MICROS
}

impl Encoder {
    pub fn new(
        database: Arc<Database>,
        (view, format): (Arc<SessionView>, Format),
        cancel: CancelToken,
        frames: mpsc::Sender<Vec<Bytes>>,
    ) -> Self {
        Encoder { database, view, format, cancel, frames, batch: Vec::new(), batch_bytes: 0, open: None, described: BTreeMap::new() }
    }

    /// An update that takes a row into or out of the row filter becomes an insert or a delete.
    pub async fn change(&mut self, mut change: Change, types: &Types) -> Result<()> {
        // The transaction before is complete, even if this change fails.
        if self.open.is_some_and(|(open, _)| open != change.commit) {
            self.commit();
        }
        for (side, at) in [(&mut change.old, change.commit.prev()), (&mut change.new, change.commit)] {
            if let Some(row) = &*side
                && !self.passes_filter(&change.source, (&change.key, row), (at, change.commit), types).await?
            {
                *side = None;
            }
        }
        let Change { commit, source, key, old, new } = &change;
        let unchanged: Vec<u32> = match (old, new) {
            (Some(old), Some(new)) => {
                let before = references(old)?;
                references(new)?.into_iter().filter(|kept| before.contains(kept)).map(|(column, _)| column).collect()
            }
            _ => Vec::new(),
        };
        let (mut old_values, mut new_values) = (None, None);
        if let Some(old) = old {
            let identity = source.columns.iter().zip(&source.relation.columns).filter(|(_, column)| column.is_key);
            let wanted: Vec<u32> = identity.map(|(id, _)| *id).collect();
            old_values = Some(self.values(source, (key, old), commit.prev(), &wanted, types).await?);
        }
        if let Some(new) = new {
            let wanted: Vec<u32> = source.columns.iter().copied().filter(|column| !unchanged.contains(column)).collect();
            let values = new_values.insert(self.values(source, (key, new), *commit, &wanted, types).await?);
            values
                .iter_mut()
                .zip(&source.columns)
                .filter(|(_, id)| unchanged.contains(id))
                .for_each(|(value, _)| *value = Value::Unchanged);
        }
        self.put_row(*commit, source, old_values, new_values, types).await
    }

    /// Sends the change of a row. Of `old` only the replica identity is sent, and for an update only if the consumer needs it.
    pub async fn put_row(
        &mut self,
        commit: Timestamp,
        source: &Arc<Source>,
        old: Option<Vec<Value>>,
        new: Option<Vec<Value>>,
        types: &Types,
    ) -> Result<()> {
        let (id, columns) = (source.relation.id, &source.relation.columns);
        let old = old.map(|mut values| {
            values.iter_mut().zip(columns).filter(|(_, column)| !column.is_key).for_each(|(value, _)| *value = Value::Null);
            OldRow { is_whole: source.relation.identity == FULL_IDENTITY, values }
        });
        let message = match (old, new) {
            (Some(old), Some(new)) => {
                let has_new_key = columns.iter().zip(old.values.iter().zip(&new)).any(|(column, (old, new))| column.is_key && old != new);
                Message::Update(id, (old.is_whole || has_new_key).then_some(old), new)
            }
            (None, Some(new)) => Message::Insert(id, new),
            (Some(old), None) => Message::Delete(id, old),
            (None, None) => return Ok(()),
        };
        self.put_change(commit, std::slice::from_ref(source), message, types);
        if self.batch_bytes >= BATCH_BYTES { self.flush().await } else { Ok(()) }
    }

    pub fn truncate(&mut self, commit: Timestamp, sources: &[Arc<Source>], types: &Types) {
        if !sources.is_empty() {
            let message = Message::Truncate(sources.iter().map(|source| source.relation.id).collect(), false, false);
            self.put_change(commit, sources, message, types);
        }
    }

    /// Whether a row that is valid `at` a time satisfies the row filter of its table. An error names the `commit` that changes it.
    pub async fn passes_filter(
        &self,
        source: &Source,
        (key, row): (&Key, &Bytes),
        (at, commit): (Timestamp, Timestamp),
        types: &Types,
    ) -> Result<bool> {
        let Some(filter) = &source.filter else { return Ok(true) };
        let row = self.with_large_values((key, row), at, &filter.columns).await?;
        own::within_now(&types.seen, || filter.matches(key, &row, &*types.lookup)).map_err(|mut error| {
            let (name, end) = (&source.relation.name, Lsn(position_after(commit)));
            error.fields().context = Some(format!("row filter of table \"{name}\", in the transaction that ends at {end}"));
            let hint = format!(
                "To skip that transaction, first consume the changes up to {}. Then advance the slot to its end.",
                Lsn(commit.as_raw())
            );
            error.hint(hint)
        })
    }

    async fn with_large_values(&self, (key, row): (&Key, &Bytes), at: Timestamp, wanted: &[u32]) -> Result<Bytes> {
        if !has_references(row) {
            return Ok(row.clone());
        }
        load_exported(key, row, wanted, &mut *reader(&*self.database.kv, Some(at)), &self.cancel).await
    }

    /// The `wanted` columns of a row that is valid `at` a time. The others are NULL.
    pub async fn values(
        &self,
        source: &Source,
        (key, row): (&Key, &Bytes),
        at: Timestamp,
        wanted: &[u32],
        types: &Types,
    ) -> Result<Vec<Value>> {
        let row = self.with_large_values((key, row), at, wanted).await?;
        own::within_now(&types.seen, || {
            let mut datums = Vec::with_capacity(source.columns.len());
            source.reader.read(key, &row, &mut datums)?;
            let io = Io { catalog: Some(&*types.lookup), ..Io::from(&*self.view) };
            let columns = datums.iter().zip(&source.columns).zip(&source.relation.columns);
            let value = columns.map(|((datum, id), column)| match datum.is_null() || !wanted.contains(id) {
                true => Ok(Value::Null),
                false => self.format.value(datum, DataType(column.ty), io),
            });
            value.collect()
        })
    }

    fn put_change(&mut self, commit: Timestamp, sources: &[Arc<Source>], message: Message, types: &Types) {
        let lsn = match self.open {
            Some((open, next)) if open == commit => next,
            _ => self.begin(commit),
        };
        sources.iter().for_each(|source| self.describe(source, types));
        self.put(&Frame::Data(Lsn(lsn), message));
        self.open = Some((commit, (lsn + 1).min(commit.as_raw() - 1)));
    }

    /// Returns the LSN of the first change.
    fn begin(&mut self, commit: Timestamp) -> u64 {
        self.commit();
        let raw = commit.as_raw();
        // IDs below 3 have special meanings.
        let (first, xid) = (raw.saturating_sub(LSNS_OF_TRANSACTION), ((raw ^ raw >> 32) as u32).max(3));
        self.put(&Frame::Data(Lsn(first), Message::Begin(Lsn(raw), micros(commit), xid)));
        first
    }

    /// Ends the open transaction.
    pub fn commit(&mut self) {
        if let Some((commit, _)) = self.open.take() {
            let end = Lsn(position_after(commit));
            self.put(&Frame::Data(end, Message::Commit(Lsn(commit.as_raw()), end, micros(commit))));
        }
    }

    fn describe(&mut self, source: &Arc<Source>, types: &Types) {
        let known = self.described.insert(source.relation.id, source.clone());
        if known.is_some_and(|known| Arc::ptr_eq(&known, source) || known.relation == source.relation) {
            return;
        }
        for message in source.relation.columns.iter().filter_map(|column| types.message(DataType(column.ty))) {
            self.put(&Frame::Data(Lsn(0), message));
        }
        self.put(&Frame::Data(Lsn(0), Message::Relation(source.relation.clone())));
    }

    pub fn put(&mut self, frame: &Frame) {
        let bytes = frame.encode(now_micros(&self.database));
        self.batch_bytes += bytes.len();
        self.batch.push(bytes);
    }

    /// Whether frames wait to be sent.
    pub fn has_frames(&self) -> bool {
        !self.batch.is_empty()
    }

    /// Waits while the consumer is behind.
    pub async fn flush(&mut self) -> Result<()> {
        self.batch_bytes = 0;
        self.frames
            .send(std::mem::take(&mut self.batch))
            .await
            .map_err(|_| SqlError::new(SqlState::CONNECTION_FAILURE, "the consumer has left"))?;
        self.cancel.go_on().await
    }
}
