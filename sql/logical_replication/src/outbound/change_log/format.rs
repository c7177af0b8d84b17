//! The stored form of records. A record's header is a [`TableHeader`], or empty for a message. Its body is a [`Change`].
//!
//! A row has the format of stored rows, with three ids for each column of the header. A value whose output needs no catalog is stored as in its table,
//! and gets the consumer's settings. Any other one is stored in both of its output forms, with default settings.

use bytes::Bytes;
use meridian_storage::row::{ColumnValue, RowReader, RowWriter};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::super::consumer::Format;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::Operations;
use crate::error::{Result, SqlError, SqlState};
use crate::pgoutput::Value;
use crate::types::codec::{decode_column, encode_column};
use crate::types::{DataType, Datum, Io};

/// The ids of a column's stored value or text, of its binary form, and of the mark for an unchanged value.
const VALUE: u32 = 0;
const BINARY: u32 = 1;
const UNCHANGED: u32 = 2;
const IDS_PER_COLUMN: u32 = 3;

/// What the sequencer needs of a transaction: its database, and its ID if it has one.
pub(super) type Label = (Oid, Option<u32>);

/// A table or partition as it is published at the time of a write.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct TableHeader {
    pub columns: Vec<RecordedColumn>,
    pub shapes: Vec<Shape>,
    pub memberships: Vec<Membership>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct RecordedColumn {
    pub name: String,
    pub ty: u32,
    pub typmod: i32,
    /// The built-in type of its stored values. `None`: records have their output forms.
    pub stored_as: Option<u32>,
    /// The OID, schema and name of a user's type.
    pub type_name: Option<(Oid, String, String)>,
}

/// A relation as some consumers see it.
#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct Shape {
    pub id: Oid,
    pub schema: String,
    pub name: String,
    pub identity: u8,
    /// How far the relation lies above the partition with the rows.
    pub level: usize,
    /// Places in the header's columns, each with whether it is part of the replica identity.
    pub columns: Vec<(usize, bool)>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Audience {
    Publication(String),
    AllTables,
    AllRoots,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Membership {
    pub audience: Audience,
    pub shape: usize,
    pub operations: Operations,
    /// The place of its row filter's results in each change.
    pub filter: Option<usize>,
}

impl Membership {
    /// Whether it has the operation that leaves a change with these rows.
    pub(crate) fn publishes(&self, has_old: bool, has_new: bool) -> bool {
        match (has_old, has_new) {
            (true, true) => self.operations.update,
            (true, false) => self.operations.delete,
            (false, _) => self.operations.insert,
        }
    }
}

/// Whether the old and the new row pass a filter, or the filter's SQLSTATE and message.
pub(super) type FilterResult = Result<[bool; 2], (String, String)>;

#[derive(Serialize, Deserialize)]
pub enum Change {
    Row {
        old: Option<Bytes>,
        new: Option<Bytes>,
        filters: Vec<FilterResult>,
    },
    /// One table or partition of a statement. The relations up to `level` above it are truncated as a whole.
    Truncate {
        level: usize,
        cascades: bool,
        restarts: bool,
        is_last: bool,
    },
    Message {
        is_transactional: bool,
        prefix: String,
        content: Bytes,
    },
}

pub(super) fn damaged() -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, "a change record does not decode")
}

pub(super) fn encode(value: &impl Serialize) -> Result<Bytes> {
    encode_into(value, Vec::new()).map(Bytes::from)
}

pub(super) fn encode_into(value: &impl Serialize, buffer: Vec<u8>) -> Result<Vec<u8>> {
    postcard::to_io(value, buffer).map_err(|error| SqlError::internal(format!("encoding a change record: {error}")))
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    postcard::from_bytes(bytes).map_err(|_| damaged())
}

/// See [`RecordedColumn::stored_as`].
pub(super) fn stored_type(ty: DataType) -> Option<u32> {
    let base = ty.base();
    let element = base.element().unwrap_or(base);
    (!base.is_own() && !element.is_own() && !element.is_reg() && element != DataType::ACLITEM).then_some(base.0)
}

impl RecordedColumn {
    /// Appends a value of the column at `place`. `None`: it is large and unchanged.
    pub fn put(&self, row: &mut RowWriter, place: usize, value: Option<&Datum>, io: Io<'_>) -> Result<()> {
        let (id, ty) = ((place as u32 + 1) * IDS_PER_COLUMN, DataType(self.ty));
        match value {
            None => row.push(id + UNCHANGED, ColumnValue::Null),
            Some(Datum::Null) => {}
            Some(value) if self.stored_as.is_some() => encode_column(row, id + VALUE, ty, value),
            Some(value) => {
                if let Value::Text(text) = Format::Text.value(value, ty, io)? {
                    row.push(id + VALUE, ColumnValue::Bytes(&text));
                }
                if let Value::Binary(bytes) = Format::Binary.value(value, ty, io)? {
                    row.push(id + BINARY, ColumnValue::Bytes(&bytes));
                }
            }
        }
        Ok(())
    }
}

/// The values of a recorded row, one for each of `columns`.
pub(super) fn read_row(row: &Bytes, columns: &[RecordedColumn], format: Format, io: Io<'_>) -> Result<Vec<Value>> {
    let mut values = vec![Value::Null; columns.len()];
    for field in RowReader::new(row) {
        let (id, field) = field?;
        let place = ((id / IDS_PER_COLUMN) as usize).wrapping_sub(1);
        let stored_as = columns.get(place).ok_or_else(damaged)?.stored_as.map(DataType);
        values[place] = match (id % IDS_PER_COLUMN, stored_as, field) {
            (UNCHANGED, ..) => Value::Unchanged,
            (VALUE, Some(ty), field) => format.value(&decode_column(ty, field)?, ty, io)?,
            (VALUE, None, ColumnValue::Bytes(text)) => Value::Text(row.slice_ref(text)),
            (BINARY, ..) if matches!(format, Format::Text) => continue,
            (BINARY, None, ColumnValue::Bytes(bytes)) => Value::Binary(row.slice_ref(bytes)),
            _ => return Err(damaged()),
        };
    }
    Ok(values)
}
