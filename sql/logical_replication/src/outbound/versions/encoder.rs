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

use super::super::consumer::{Consumer, Format};
use super::super::frames::{FrameSender, FrameWriter};
use super::super::positions::position_after;
use super::super::relation::{describe_type, row_message};
use super::super::row_filter::explain_failure;
use super::sorted_changes::Change;
use super::source::Source;
use crate::Streams;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::postgres_micros;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::exec::large_values::load_exported;
use crate::functions::SessionView;
use crate::pgoutput::{Frame, Lsn, Message, Value};
use crate::reader;
use crate::system_catalog::Lookup;
use crate::types::own::{self, Seen};
use crate::types::{DataType, Io};

/// How far the first LSN of a transaction lies below its commit.
const LSNS_OF_TRANSACTION: u64 = 1 << 32;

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

    fn message(&self, ty: DataType) -> Option<Message> {
        own::within_now(&self.seen, || describe_type(&self.catalog, ty)).map(|(oid, schema, name)| Message::Type(oid, schema, name))
    }
}

pub(in super::super) struct Encoder {
    streams: Arc<Streams>,
    view: Arc<SessionView>,
    format: Format,
    cancel: CancelToken,
    pub(crate) out: FrameWriter,
    /// The transaction that has begun, and the LSN of its next change.
    open: Option<(Timestamp, u64)>,
    /// The last description that the consumer has of each relation.
    described: BTreeMap<Oid, Arc<Source>>,
}

impl Encoder {
    pub fn new(consumer: &Consumer, format: Format, frames: FrameSender) -> Self {
        let Consumer { streams, view, cancel, .. } = consumer.clone();
        Encoder { streams, view, format, cancel, out: FrameWriter::new(consumer, frames), open: None, described: BTreeMap::new() }
    }

    /// An update that takes a row into or out of the row filter becomes an insert or a delete.
    pub(super) async fn change(&mut self, mut change: Change, types: &Types) -> Result<()> {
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

    /// Sends the change of a row.
    pub(super) async fn put_row(
        &mut self,
        commit: Timestamp,
        source: &Arc<Source>,
        old: Option<Vec<Value>>,
        new: Option<Vec<Value>>,
        types: &Types,
    ) -> Result<()> {
        let Some(message) = row_message(&source.relation, old, new) else { return Ok(()) };
        self.put_change(commit, std::slice::from_ref(source), message, types);
        self.out.flush_if_full().await
    }

    pub(super) fn truncate(&mut self, commit: Timestamp, sources: &[Arc<Source>], types: &Types) {
        if !sources.is_empty() {
            let message = Message::Truncate(sources.iter().map(|source| source.relation.id).collect(), false, false);
            self.put_change(commit, sources, message, types);
        }
    }

    /// Whether a row that is valid `at` a time satisfies the row filter of its table. An error names the `commit` that changes it.
    pub(super) async fn passes_filter(
        &self,
        source: &Source,
        (key, row): (&Key, &Bytes),
        (at, commit): (Timestamp, Timestamp),
        types: &Types,
    ) -> Result<bool> {
        let Some(filter) = &source.filter else { return Ok(true) };
        let row = self.with_large_values((key, row), at, &filter.columns).await?;
        own::within_now(&types.seen, || filter.matches(key, &row, &*types.lookup))
            .map_err(|error| explain_failure(error, &source.relation.name, (Lsn(commit.as_raw()), Lsn(position_after(commit)))))
    }

    async fn with_large_values(&self, (key, row): (&Key, &Bytes), at: Timestamp, wanted: &[u32]) -> Result<Bytes> {
        if !has_references(row) {
            return Ok(row.clone());
        }
        load_exported(key, row, wanted, &mut reader(&self.streams.kv, Some(at)), &self.cancel).await
    }

    /// The `wanted` columns of a row that is valid `at` a time. The others are NULL.
    pub(super) async fn values(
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
        self.out.put(&Frame::Data(Lsn(lsn), message));
        self.open = Some((commit, (lsn + 1).min(commit.as_raw() - 1)));
    }

    /// Returns the LSN of the first change.
    fn begin(&mut self, commit: Timestamp) -> u64 {
        self.commit();
        let raw = commit.as_raw();
        // IDs below 3 have special meanings.
        let (first, xid) = (raw.saturating_sub(LSNS_OF_TRANSACTION), ((raw ^ raw >> 32) as u32).max(3));
        self.out.put(&Frame::Data(Lsn(first), Message::Begin(Lsn(raw), postgres_micros(commit), xid)));
        first
    }

    /// Ends the open transaction.
    pub(super) fn commit(&mut self) {
        if let Some((commit, _)) = self.open.take() {
            let end = Lsn(position_after(commit));
            self.out.put(&Frame::Data(end, Message::Commit(Lsn(commit.as_raw()), end, postgres_micros(commit))));
        }
    }

    fn describe(&mut self, source: &Arc<Source>, types: &Types) {
        let known = self.described.insert(source.relation.id, source.clone());
        if known.is_some_and(|known| Arc::ptr_eq(&known, source) || known.relation == source.relation) {
            return;
        }
        for message in source.relation.columns.iter().filter_map(|column| types.message(DataType(column.ty))) {
            self.out.put(&Frame::Data(Lsn(0), message));
        }
        self.out.put(&Frame::Data(Lsn(0), Message::Relation(source.relation.clone())));
    }
}
