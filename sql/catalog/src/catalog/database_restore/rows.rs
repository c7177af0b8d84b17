//! Moves the rows and index entries of a table to its new storage, and renumbers the OIDs in their values.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::row::{RowReader, RowWriter, references, replace_columns};

use super::numbering::{Class, Numbering};
use super::shapes::Shapes;
use crate::catalog::colocation::Buckets;
use crate::catalog::descriptor::{ColumnDescriptor, Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::names::columns_used;
use crate::catalog::xmin::XMIN_COLUMN;
use crate::error::{Result, SqlError};
use crate::types::codec::{decode_column, encode_column};
use crate::types::{DataType, Datum, Range};

/// What happens to the entries of one table.
#[derive(Debug)]
pub(super) struct TableMove {
    /// The new storage id.
    pub storage: Oid,
    /// The new buckets, if it is co-located.
    pub buckets: Option<Buckets>,
    /// The base types of the columns that can hold OIDs, by id.
    renumbered: BTreeMap<u32, DataType>,
    /// Rows hold transaction IDs. They are dropped, as in a rewrite, since another cluster gives out the same ones again.
    has_xmin: bool,
}

impl TableMove {
    /// `0A000` if new OIDs would change a key or the partition of a row.
    pub fn new(relation: &RelationDescriptor, table: &TableDescriptor, shapes: Shapes<'_>, numbering: &Numbering) -> Result<Self> {
        if let Some(column) = table.columns.iter().find(|column| depends_on_oids(relation, table, column, shapes)) {
            let (column, table) = (column.shown_name(), &relation.name);
            return Err(SqlError::unsupported(format!(
                "renumbering the OIDs in the key or generated column \"{column}\" of table \"{table}\""
            )));
        }
        let renumbered = table.columns.iter().filter(|column| shapes.has_oids_in_rows(column.ty));
        Ok(TableMove {
            storage: numbering.get(Class::Object, table.storage_id),
            buckets: table.primary.buckets.map(|old| Buckets { database: numbering.get(Class::Database, old.database), ..old }),
            renumbered: renumbered.map(|column| (column.id, shapes.base(column.ty))).collect(),
            has_xmin: relation.initial_xmin().is_some(),
        })
    }

    /// The value of a row or of an index entry in the new storage.
    pub fn value(&self, stored: Bytes, shapes: Shapes<'_>, numbering: &Numbering) -> Result<Bytes> {
        if stored.is_empty() || (self.renumbered.is_empty() && !self.has_xmin) {
            return Ok(stored);
        }
        let (mut row, references) = (RowWriter::with_capacity(stored.len()), references(&stored)?);
        for column in RowReader::new(&stored) {
            let (id, value) = column?;
            // A value that is stored apart has no OIDs.
            match self.renumbered.get(&id).filter(|_| references.iter().all(|(apart, _)| *apart != id)) {
                Some(&ty) => {
                    let mut datum = decode_column(ty, value)?;
                    Values { shapes, numbering }.renumber(&mut datum, ty);
                    encode_column(&mut row, id, ty, &datum);
                }
                None if id == XMIN_COLUMN => {}
                None => row.push(id, value),
            }
        }
        let row = row.finish();
        Ok(if references.is_empty() { row } else { replace_columns(&row, &[], &references)? }.into())
    }
}

/// Whether a column is in a key that holds OIDs, or is a number that is computed from one.
fn depends_on_oids(relation: &RelationDescriptor, table: &TableDescriptor, column: &ColumnDescriptor, shapes: Shapes<'_>) -> bool {
    let is_reference = |id: &u32| table.column(*id).is_some_and(|column| shapes.has_references(column.ty));
    let is_number = matches!(shapes.base(column.ty), DataType::OID | DataType::INT4 | DataType::INT8);
    let has_references = || table.columns.iter().any(|column| shapes.has_references(column.ty));
    if is_number
        && column.generated.as_ref().is_some_and(|text| has_references() && columns_used(text, &table.columns).iter().any(is_reference))
    {
        return true;
    }
    let is_indexed = || table.kept_indexes().flat_map(|index| &index.keys).any(|key| key.column == column.id);
    let divides =
        || relation.partitioned.iter().flat_map(|partitioned| partitioned.levels()).any(|(_, level)| level.key.contains(&column.id));
    shapes.has_oids_in_keys(column.ty) && (is_indexed() || divides())
}

struct Values<'a> {
    shapes: Shapes<'a>,
    numbering: &'a Numbering,
}

impl Values<'_> {
    /// `ty` is the value's old type, without domains.
    fn renumber(&self, value: &mut Datum, ty: DataType) {
        match value {
            Datum::Oid(oid) => *oid = Class::of_values(ty).map_or(*oid, |class| self.numbering.get(class, *oid)),
            Datum::Enum(named, _) => *named = self.numbering.get_type(*named),
            Datum::Array(array) => {
                let (array, element) = (Arc::make_mut(array), self.shapes.part(ty, 0));
                array.element = self.numbering.get_type(array.element);
                array.elements.iter_mut().for_each(|value| self.renumber(value, element));
            }
            Datum::Record(record) => {
                let mut fields = record.to_vec();
                fields.iter_mut().enumerate().for_each(|(at, field)| self.renumber(field, self.shapes.part(ty, at)));
                *record = record.with_values(fields);
            }
            Datum::Range(range) => self.renumber_range(Arc::make_mut(range)),
            Datum::Multirange(multirange) => {
                let multirange = Arc::make_mut(multirange);
                multirange.ty = self.numbering.get_type(multirange.ty);
                multirange.ranges.iter_mut().for_each(|range| self.renumber_range(range));
            }
            _ => {}
        }
    }

    fn renumber_range(&self, range: &mut Range) {
        let subtype = self.shapes.part(range.ty, 0);
        range.ty = self.numbering.get_type(range.ty);
        let bounds = range.bounds.iter_mut().flat_map(|(lower, upper)| [lower, upper]);
        bounds.flat_map(|bound| &mut bound.value).for_each(|value| self.renumber(value, subtype));
    }
}
