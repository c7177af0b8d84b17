//! What functions tell about types, sizes, indexes and names, beside what the catalog answers under their own names.

use crate::encoding::Encoding;
use crate::error::{Result, SqlState};
use crate::functions::args::{Entry, err, i4, oid, s, text, txt};
use crate::functions::sets::{Emit, set};
use crate::functions::strings::t;
use crate::functions::{EvalContext, FunctionBody};
use crate::types::{DataType, Datum};

/// `pg_column_size`: the bytes that PostgreSQL would store. Values that Meridian has compressed are counted as they are.
fn column_size(types: &[DataType], value: &Datum) -> i32 {
    let ty = types.first().copied().unwrap_or(DataType::TEXT);
    if ty.len().is_positive() {
        return i32::from(ty.len());
    }
    let bytes = match value {
        Datum::Text(text) | Datum::Json(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        // A sign, a weight and a scale in one word, then groups of four digits.
        Datum::Numeric(number) => 2 + 2 * number.to_string().chars().filter(char::is_ascii_digit).count().div_ceil(4),
        Datum::Array(array) => 20 + array.elements.iter().map(|e| element_size(array.element, e)).sum::<usize>(),
        other => other.size(),
    };
    // Short values have a header of one byte.
    let header = if bytes < 127 && !matches!(value, Datum::Array(_)) { 1 } else { 4 };
    i32::try_from(bytes + header).unwrap_or(i32::MAX)
}

fn element_size(element: DataType, value: &Datum) -> usize {
    match value {
        Datum::Null => 0,
        Datum::Text(text) => (text.len() + 4).next_multiple_of(4),
        _ => usize::try_from(element.len()).unwrap_or(8),
    }
}

/// Bytes that a character may take in an encoding, by its number.
fn encoding_width(number: i32) -> Datum {
    match Encoding::numbered(number) {
        None => Datum::Null,
        Some(encoding) => Datum::Int4(match encoding.name() {
            "UTF8" | "GB18030" | "MULE_INTERNAL" | "EUC_TW" => 4,
            "EUC_JP" | "EUC_KR" | "EUC_CN" | "EUC_JIS_2004" | "JOHAB" => 3,
            "SJIS" | "BIG5" | "GBK" | "UHC" | "SHIFT_JIS_2004" => 2,
            _ => 1,
        }),
    }
}

/// `pg_indexam_has_property`: what an index of an access method can do.
fn method_property(x: &[Datum]) -> Result<Datum> {
    let able: &[&str] = match oid(&x[0])? {
        // btree, hash, gist, spgist; gin, brin and bloom.
        403 => &["can_order", "can_unique", "can_multi_col", "can_exclude", "can_include"],
        405 => &["can_exclude"],
        783 => &["can_multi_col", "can_exclude", "can_include"],
        4000 => &["can_exclude", "can_include"],
        2742 | 3580 | 62_000 => &["can_multi_col"],
        _ => return Ok(Datum::Null),
    };
    let property = text(&x[1])?.to_ascii_lowercase();
    let known = matches!(property.as_str(), "can_order" | "can_unique" | "can_multi_col" | "can_exclude" | "can_include");
    Ok(if known { Datum::Bool(able.contains(&property.as_str())) } else { Datum::Null })
}

/// `oidvectortypes`
fn type_names(vector: &Datum) -> Datum {
    let Datum::Array(vector) = vector else { return Datum::Null };
    txt(vector.elements.iter().filter_map(Datum::as_oid).map(|ty| DataType(ty).name()).collect::<Vec<_>>().join(", "))
}

/// A function or operator by its text; NULL where there is none or more than one.
fn named(cx: &EvalContext<'_>, input: &str, x: &[Datum]) -> Datum {
    match cx.catalog.system_function(input, x) {
        Some(Ok(found)) => found,
        _ => Datum::Null,
    }
}

/// The collation of the argument's type. The planner answers for an argument that has another.
fn collation_for(types: &[DataType]) -> Result<Datum> {
    let ty = types.first().copied().unwrap_or(DataType::UNKNOWN);
    match ty.info().map_or(0, |i| i.collation) {
        _ if ty == DataType::UNKNOWN => Ok(Datum::Null),
        0 => err(SqlState::DATATYPE_MISMATCH, format!("collations are not supported by type {}", ty.name())),
        950 => Ok(txt("\"C\"")),
        _ => Ok(txt("\"default\"")),
    }
}

/// `pg_listening_channels`: the session's lookup has them as an array.
fn listening_channels(cx: &EvalContext<'_>, emit: &mut Emit<'_>) -> Result<()> {
    let Datum::Array(channels) = super::ask(cx, "pg_listening_channels", &[])? else { return Ok(()) };
    channels.elements.iter().try_for_each(|channel| emit(vec![channel.clone()]))
}

/// A set that the session's lookup has as a record of records.
fn record_rows(cx: &EvalContext<'_>, function: &str, emit: &mut Emit<'_>) -> Result<()> {
    let Datum::Record(rows) = super::ask(cx, function, &[])? else { return Ok(()) };
    rows.iter().try_for_each(|row| if let Datum::Record(row) = row { emit(row.to_vec()) } else { Ok(()) })
}

/// `pg_get_keywords`: PostgreSQL's words, by which clients know what to quote.
fn keywords(emit: &mut Emit<'_>) -> Result<()> {
    for line in include_str!("../data/keywords.txt").lines() {
        let mut fields = line.split(' ');
        let (Some(word), Some(category), Some(bare)) = (fields.next(), fields.next(), fields.next()) else { continue };
        let category_text = match category {
            "U" => "unreserved",
            "C" => "unreserved (cannot be function or type name)",
            "T" => "reserved (can be function or type name)",
            _ => "reserved",
        };
        let bare = bare == "t";
        let bare_text = if bare { "can be bare label" } else { "requires AS" };
        let category = category.bytes().next().unwrap_or(b'U');
        emit(vec![txt(word), Datum::Char(category), Datum::Bool(bare), txt(category_text), txt(bare_text)])?;
    }
    Ok(())
}

const fn nothing(key: &'static str) -> Entry {
    (key, FunctionBody::Scalar(|_, _| Ok(Datum::Null)))
}

/// The functions.
pub(in crate::functions) const ENTRIES: &[Entry] = &[
    t("pg_column_size", |_, types, x| Ok(Datum::Int4(column_size(types, &x[0])))),
    t("pg_collation_for", |_, types, _| collation_for(types)),
    s("pg_encoding_max_length_sql", |_, x| Ok(encoding_width(i4(&x[0])?))),
    s("pg_indexam_has_property", |_, x| method_property(x)),
    s("nameconcatoid", |_, x| {
        const NAME_BYTES_MAX: usize = 63;
        let (name, suffix) = (text(&x[0])?, format!("_{}", oid(&x[1])?));
        Ok(txt(format!("{}{suffix}", &name[..name.floor_char_boundary(NAME_BYTES_MAX - suffix.len())])))
    }),
    s("oidvectortypes", |_, x| Ok(type_names(&x[0]))),
    s("to_regprocedure", |cx, x| Ok(named(cx, "regprocedurein", x))),
    s("to_regoper", |cx, x| Ok(named(cx, "regoperin", x))),
    s("to_regoperator", |cx, x| Ok(named(cx, "regoperatorin", x))),
    set("pg_get_keywords", |_, _, emit| keywords(emit)),
    set("pg_get_catalog_foreign_keys", |cx, _, emit| record_rows(cx, "pg_get_catalog_foreign_keys", emit)),
    set("pg_listening_channels", |cx, _, emit| listening_channels(cx, emit)),
    set("pg_event_trigger_ddl_commands", |cx, _, emit| record_rows(cx, "pg_event_trigger_ddl_commands", emit)),
    set("pg_event_trigger_dropped_objects", |cx, _, emit| record_rows(cx, "pg_event_trigger_dropped_objects", emit)),
    s("pg_event_trigger_table_rewrite_oid", |cx, x| super::ask(cx, "pg_event_trigger_table_rewrite_oid", x)),
    s("pg_event_trigger_table_rewrite_reason", |cx, x| super::ask(cx, "pg_event_trigger_table_rewrite_reason", x)),
    // Row locks are not kept as multixacts.
    s("mxid_age", |_, _| Ok(Datum::Int4(0))),
    s("pg_jit_available", |_, _| Ok(Datum::Bool(false))),
    // No node is a standby.
    nothing("pg_last_wal_receive_lsn"),
    nothing("pg_last_wal_replay_lsn"),
    nothing("pg_last_xact_replay_timestamp"),
    // Collations have no versions, tables no files.
    nothing("pg_collation_actual_version"),
    nothing("pg_database_collation_actual_version"),
    nothing("pg_relation_filepath"),
];
