//! Values that a unique index cannot keep unique.
//!
//! The key of a `tsquery` has its weights and prefix flags, which `=` ignores. Two equal values could so have different keys.

use crate::catalog::descriptor::{IndexDescriptor, TableDescriptor};
use crate::error::{Result, SqlError};
use crate::types::ordering::any_part;
use crate::types::{DataType, Datum, Other};

/// Whether a type has such values.
pub(in crate::exec) fn needs_check(ty: DataType) -> bool {
    any_part(ty, &|part| part == DataType::TSQUERY)
}

/// Refuses such a value in a column that is a key of a unique index of the table.
#[inline]
pub(super) fn check_column(table: &TableDescriptor, column: u32, value: &Datum) -> Result<()> {
    if !matches!(value, Datum::Other(_) | Datum::Array(_) | Datum::Record(_)) {
        return Ok(());
    }
    let is_unique = |index: &IndexDescriptor| index.unique || index.deferrable.is_some() || index.id == table.primary.id;
    let is_key = table.all_indexes().any(|index| is_unique(index) && index.keys.iter().any(|key| key.column == column));
    if is_key { check_key(value) } else { Ok(()) }
}

/// Refuses such a value as a key of a unique index.
pub(in crate::exec) fn check_key(value: &Datum) -> Result<()> {
    if has_flags(value) {
        return Err(SqlError::unsupported("a tsquery with weights or prefix matching in a unique index")
            .hint("Index its text instead: CREATE UNIQUE INDEX ON t ((q::text))."));
    }
    Ok(())
}

fn has_flags(value: &Datum) -> bool {
    match value {
        Datum::Other(other) => {
            matches!(&**other, Other::TsQuery(query) if query.terms().iter().any(|term| term.prefix || term.weights != 0))
        }
        Datum::Array(array) => array.elements.iter().any(has_flags),
        Datum::Record(fields) => fields.iter().any(has_flags),
        _ => false,
    }
}
