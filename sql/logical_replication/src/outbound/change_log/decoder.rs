//! Turns records into the messages of `pgoutput` that a consumer has asked for. A change's LSN is that of its transaction plus its offset there.

use std::sync::Arc;

use bytes::Bytes;
use rustc_hash::FxHashMap;

use super::super::consumer::{Consumer, Output, Selection};
use super::super::frames::{FrameSender, FrameWriter};
use super::super::relation::row_message;
use super::super::row_filter::explain_failure;
use super::format::{self, Audience, Change, FilterResult, Membership, RecordedColumn, TableHeader, damaged};
use crate::catalog::descriptor::Oid;
use crate::catalog::postgres_micros;
use crate::catalog::replication::log::Transaction;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::SessionView;
use crate::pgoutput::{Column, Frame, Lsn, Message, Relation, Value};
use crate::types::Io;

/// A decoder keeps so many headers.
const HEADERS_MAX: usize = 8192;

/// A header as this consumer sees it.
struct Table {
    relation: Relation,
    level: usize,
    recorded: Vec<RecordedColumn>,
    /// For each column of `relation`, its place in `recorded`.
    places: Vec<usize>,
    /// Those that the consumer has selected.
    memberships: Vec<Membership>,
    /// Of those that show the table as the highest relation. As in PostgreSQL, they decide its columns and filters.
    shape: usize,
}

impl Table {
    fn of(header: &[u8], output: &Output) -> Result<Option<Self>> {
        let TableHeader { columns: recorded, shapes, mut memberships } = format::decode(header)?;
        memberships.retain(|membership| match (&membership.audience, &output.selection) {
            (Audience::Publication(name), Selection::Publications(names)) => names.contains(name),
            // The consumer cannot know that a table which has been dropped was partitioned.
            (Audience::AllRoots, Selection::AllTables) => shapes.get(membership.shape).is_some_and(|root| {
                output.tables.contains(&root.name) || output.tables.contains(&format!("{}.{}", root.schema, root.name))
            }),
            both => matches!(both, (Audience::AllTables, Selection::AllTables) | (Audience::AllRoots, Selection::AllRoots)),
        });
        let selected = || memberships.iter().filter_map(|membership| Some((membership.shape, shapes.get(membership.shape)?)));
        let Some((shape, shown)) = selected().max_by_key(|(_, shape)| shape.level) else { return Ok(None) };
        if selected().any(|(place, other)| other.level == shown.level && place != shape) {
            let message = format!("cannot use different column lists for table \"{}\" in different publications", shown.name);
            let hint = "Repair the publications. Then advance the slot past the repair, and copy the tables that have changed meanwhile.";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint(hint));
        }
        let column = |&(place, is_key): &(usize, bool)| {
            recorded.get(place).map(|of| Column { is_key, name: of.name.clone(), ty: of.ty, typmod: of.typmod })
        };
        let columns = shown.columns.iter().map(column).collect::<Option<_>>().ok_or_else(damaged)?;
        let relation = Relation { id: shown.id, schema: shown.schema.clone(), name: shown.name.clone(), identity: shown.identity, columns };
        let places = shown.columns.iter().map(|(place, _)| *place).collect();
        Ok(Some(Table { relation, level: shown.level, recorded, places, memberships, shape }))
    }

    /// Whether the consumer gets the old and the new row of a change that has `sides`.
    fn published_sides(&self, sides: [bool; 2], results: &[FilterResult]) -> Result<[bool; 2]> {
        let publishing = || self.memberships.iter().filter(|membership| membership.publishes(sides[0], sides[1]));
        let filters = || publishing().filter(|membership| membership.shape == self.shape).map(|membership| membership.filter);
        if filters().next().is_none() || filters().any(|filter| filter.is_none()) {
            return Ok(if publishing().next().is_some() { sides } else { [false; 2] });
        }
        filters().flatten().try_fold([false; 2], |all, filter| match results.get(filter).ok_or_else(damaged)? {
            Ok([old, new]) => Ok([all[0] || *old, all[1] || *new]),
            Err((code, message)) => Err(SqlError::new(SqlState::parse(code).ok_or_else(damaged)?, message)),
        })
    }
}

pub(super) struct Decoder {
    pub out: FrameWriter,
    pub output: Output,
    view: Arc<SessionView>,
    tables: FxHashMap<Bytes, Option<Arc<Table>>>,
    /// The last description that the consumer has of each relation.
    described: FxHashMap<Oid, Arc<Table>>,
    /// The relations of a TRUNCATE whose last record has not come yet.
    truncated: Vec<Arc<Table>>,
    has_begun: bool,
}

impl Decoder {
    pub fn new(consumer: &Consumer, output: Output, frames: FrameSender) -> Self {
        let (tables, described, truncated) = Default::default();
        Decoder {
            out: FrameWriter::new(consumer, frames),
            output,
            view: consumer.view.clone(),
            tables,
            described,
            truncated,
            has_begun: false,
        }
    }

    fn table(&mut self, header: Bytes) -> Result<Option<Arc<Table>>> {
        if let Some(known) = self.tables.get(&header) {
            return Ok(known.clone());
        }
        if self.tables.len() >= HEADERS_MAX {
            self.tables.clear();
        }
        let table = Table::of(&header, &self.output)?.map(Arc::new);
        self.tables.insert(header, table.clone());
        Ok(table)
    }

    pub fn decode(&mut self, transaction: &Transaction, (offset, header, body): (u64, Bytes, Bytes)) -> Result<()> {
        let lsn = Lsn(transaction.begin + offset);
        match format::decode(&body)? {
            Change::Row { old, new, filters } => {
                let Some(table) = self.table(header)? else { return Ok(()) };
                let explain = |error| explain_failure(error, &table.relation.name, (Lsn(transaction.commit()), Lsn(transaction.end())));
                let sides = table.published_sides([old.is_some(), new.is_some()], &filters).map_err(explain)?;
                if let Some(message) = self.row(&table, [old, new], sides)? {
                    self.put(transaction, &[table], lsn, message);
                }
            }
            Change::Truncate { level, cascades, restarts, is_last } => {
                let table =
                    self.table(header)?.filter(|table| table.level <= level && table.memberships.iter().any(|of| of.operations.truncate));
                let table = table.filter(|table| self.truncated.iter().all(|known| known.relation.id != table.relation.id));
                self.truncated.extend(table);
                if is_last && !self.truncated.is_empty() {
                    let tables = std::mem::take(&mut self.truncated);
                    self.put(
                        transaction,
                        &tables,
                        lsn,
                        Message::Truncate(tables.iter().map(|table| table.relation.id).collect(), cascades, restarts),
                    );
                }
            }
            Change::Message { .. } if !self.output.has_messages => {}
            Change::Message { is_transactional: true, prefix, content } => {
                self.put(transaction, &[], lsn, Message::Logical(true, lsn, prefix, content))
            }
            Change::Message { prefix, content, .. } => {
                let end = Lsn(transaction.end());
                self.out.put(&Frame::Data(end, Message::Logical(false, end, prefix, content)));
            }
        }
        Ok(())
    }

    /// An update that takes a row into or out of the row filter becomes an insert or a delete.
    fn row(&self, table: &Table, rows: [Option<Bytes>; 2], [has_old, has_new]: [bool; 2]) -> Result<Option<Message>> {
        let values = |row: Bytes| -> Result<Vec<Value>> {
            let mut all = format::read_row(&row, &table.recorded, self.output.format, Io::from(&*self.view))?;
            Ok(table.places.iter().map(|place| std::mem::replace(&mut all[*place], Value::Null)).collect())
        };
        let [old, new] = rows;
        let (mut old, mut new) =
            (old.filter(|_| has_old || has_new).map(values).transpose()?, new.filter(|_| has_new).map(values).transpose()?);
        for (value, before) in new.iter_mut().flatten().zip(old.take_if(|_| !has_old).unwrap_or_default()) {
            if *value == Value::Unchanged {
                *value = before;
            }
        }
        Ok(row_message(&table.relation, old, new))
    }

    fn put(&mut self, transaction: &Transaction, tables: &[Arc<Table>], lsn: Lsn, message: Message) {
        if !std::mem::replace(&mut self.has_begun, true) {
            let begin = Message::Begin(Lsn(transaction.commit()), postgres_micros(transaction.recorded.position), transaction.xid);
            self.out.put(&Frame::Data(lsn, begin));
        }
        tables.iter().for_each(|table| self.describe(table));
        self.out.put(&Frame::Data(lsn, message));
    }

    fn describe(&mut self, table: &Arc<Table>) {
        let known = self.described.insert(table.relation.id, table.clone());
        if known.is_some_and(|known| Arc::ptr_eq(&known, table) || known.relation == table.relation) {
            return;
        }
        for (oid, schema, name) in table.places.iter().filter_map(|place| table.recorded[*place].type_name.clone()) {
            self.out.put(&Frame::Data(Lsn(0), Message::Type(oid, schema, name)));
        }
        self.out.put(&Frame::Data(Lsn(0), Message::Relation(table.relation.clone())));
    }

    /// A transaction without a message for this consumer is left out.
    pub fn commit(&mut self, transaction: &Transaction) {
        if std::mem::take(&mut self.has_begun) {
            let end = Lsn(transaction.end());
            self.out
                .put(&Frame::Data(end, Message::Commit(Lsn(transaction.commit()), end, postgres_micros(transaction.recorded.position))));
        }
    }
}
