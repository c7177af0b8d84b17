//! Conversions between `hstore` and rows, with which generic audit triggers are written.

use super::hstores::{hstore, made};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::functions::args::Entry;
use crate::functions::strings::t;
use crate::types::other::hstore::Hstore;
use crate::types::own::{Attribute, attributes, check};
use crate::types::{DataType, Datum, Io, Record, parse_text, record_fields, to_text};

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    t("hstore_from_record", |ctx, types, x| Ok(from_record(ctx, types[0], &x[0]))),
    t("hstore_populate_record", |ctx, types, x| populate(ctx, types[0], &x[0], &x[1])),
];

/// A NULL of a composite type has all its fields, with NULL values.
fn from_record(ctx: &EvalContext<'_>, ty: DataType, row: &Datum) -> Datum {
    let pair = |(name, ty, value): (std::sync::Arc<str>, DataType, &Datum)| {
        (name.to_string(), (!value.is_null()).then(|| to_text(value, ty, Io::from(ctx))))
    };
    let pairs = match (row, attributes(ty.base())) {
        (Datum::Record(row), _) => record_fields(ty.base(), row).into_iter().map(pair).collect(),
        (_, Some(attributes)) => attributes.iter().flatten().map(|attribute| (attribute.name.to_string(), None)).collect(),
        _ => return Datum::Null,
    };
    made(Hstore::of(pairs))
}

/// The row with the fields that `changes` names replaced.
fn populate(ctx: &EvalContext<'_>, ty: DataType, row: &Datum, changes: &Datum) -> Result<Datum> {
    if ty.base() != DataType::RECORD && attributes(ty.base()).is_none() {
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "first argument must be a rowtype"));
    }
    if changes.is_null() {
        return Ok(row.clone());
    }
    let (changes, old) = (hstore(changes)?, if let Datum::Record(old) = row { Some(old) } else { None });
    let field = |at: usize, attribute: &Attribute| {
        let value = match changes.get(&attribute.name) {
            Some(Some(text)) => parse_text(attribute.ty, attribute.typmod, text, Io::from(ctx))?,
            Some(None) => Datum::Null,
            None => old.map_or(Datum::Null, |old| old.value_at(at).clone()),
        };
        if attribute.ty.is_domain() { check(attribute.ty, &value).map(|()| value) } else { Ok(value) }
    };
    match (attributes(ty.base()), old) {
        (Some(attributes), _) => {
            let fields = attributes.iter().enumerate().map(|(at, a)| a.as_ref().map_or(Ok(Datum::Null), |a| field(at, a)));
            let new = Datum::Record(Record::composite(fields.collect::<Result<_>>()?, &attributes));
            if ty.is_domain() { check(ty, &new).map(|()| new) } else { Ok(new) }
        }
        (None, Some(old)) => {
            let attribute = |at: usize| Attribute { name: old.name_at(at), ty: old.type_at(at), typmod: old.modifier_at(at) };
            let values = (0..old.len()).map(|at| field(at, &attribute(at))).collect::<Result<Vec<_>>>()?;
            Ok(Datum::Record(Record::anonymous(values, (0..old.len()).map(|at| old.type_at(at)), old.names().cloned())))
        }
        (None, None) => Err(SqlError::new(SqlState::DATATYPE_MISMATCH, "record type has not been registered")),
    }
}
