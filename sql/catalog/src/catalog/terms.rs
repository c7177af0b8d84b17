//! The keys of inverted indexes.

use meridian_storage::encoding::{Order, put_bytes, put_bytes_prefix};

use super::descriptor::{IndexDescriptor, IndexKey, TableDescriptor};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::terms::{TermClass, TermSet};
use crate::types::{DataType, Datum};

/// A key of an inverted index.
#[derive(Clone, Debug)]
pub struct TermKey {
    /// Column id.
    pub column: u32,
    /// Place in the table's row.
    pub ordinal: usize,
    /// Place in the key, the number of a partition aside.
    pub(crate) place: u8,
    /// How its values become terms.
    pub class: TermClass,
    /// Whether an array must not have NULL elements, as in the `gist` classes of `intarray`.
    pub(crate) refuses_nulls: bool,
}

impl TermKey {
    /// The keys of an inverted index.
    pub fn of(table: &TableDescriptor, index: &IndexDescriptor) -> Result<Vec<TermKey>> {
        let key = |(place, key): (u8, &IndexKey)| {
            let ordinal = ordinal_of(table, key.column)?;
            let class = index.classes.get(&u32::from(place)).map(String::as_str);
            let ty = table.columns[ordinal].ty;
            let refuses_nulls = index.method.as_deref() == Some("gist") && ty.stored() == DataType::INT4_ARRAY;
            Ok(TermKey { column: key.column, ordinal, place, class: TermClass::of(class, ty), refuses_nulls })
        };
        (0..).zip(index.declared()).map(key).collect()
    }

    /// The terms of the key's value.
    ///
    /// # Errors
    /// `22004` for a NULL element that the class refuses.
    pub fn terms(&self, value: &Datum) -> Result<TermSet> {
        if self.refuses_nulls && matches!(value, Datum::Array(array) if array.elements.iter().any(Datum::is_null)) {
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array must not contain nulls"));
        }
        self.class.terms(value)
    }

    /// Appends what the keys of all entries under a term have in common behind the index's own prefix. Places count from one there: a zero byte would take two.
    pub fn put(&self, term: &[u8], out: &mut Vec<u8>) {
        out.push(self.place + 1);
        put_bytes(out, term, Order::Ascending);
    }

    /// The same of all terms that begin like this.
    pub fn put_prefix(&self, term: &[u8], out: &mut Vec<u8>) {
        out.push(self.place + 1);
        put_bytes_prefix(out, term, Order::Ascending);
    }
}

/// The place of a column in the table's row.
pub fn ordinal_of(table: &TableDescriptor, column: u32) -> Result<usize> {
    table
        .columns
        .iter()
        .position(|c| c.id == column)
        .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column {column} of the table does not exist")))
}
