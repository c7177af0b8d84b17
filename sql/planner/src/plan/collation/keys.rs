//! Sort keys as expressions, and the comparisons that take them.

use super::derive::Collated;
use super::refuse;
use crate::catalog::collation::Order;
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError};
use crate::functions::collation::SORT_KEY;
use crate::functions::registry::function_by_oid;
use crate::plan::bind::first_free_slot;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::volatile;
use crate::types::{DataType, Datum};

/// The comparisons of keys, each with the same of `text`, `character`, `name`, `name` with `text`, and `text` with `name`: OIDs in `pg_proc`.
const COMPARISONS: [(Oid, [Oid; 5]); 6] = [
    (1948, [67, 1048, 62, 240, 247]),
    (1953, [157, 1053, 659, 245, 252]),
    (1949, [740, 1049, 655, 241, 248]),
    (1950, [741, 1050, 656, 242, 249]),
    (1951, [742, 1051, 657, 244, 251]),
    (1952, [743, 1052, 658, 243, 250]),
];
/// `<`, `<=`, `>` and `>=` of `citext`. Its equality ignores collations.
const CITEXT_ORDERINGS: [Oid; 4] = [61004, 61006, 61008, 61010];
/// So many of them come first that ask for equality or its contrary.
const EQUALITIES: usize = 2;
/// Functions that look for one text within another.
const SEARCHES: [&str; 7] = ["position", "strpos", "replace", "split_part", "starts_with", "string_to_array", "string_to_table"];

/// The collation whose keys a comparison has to compare, if bytes do not do.
pub(super) fn keys_for(function: &FunctionRef, collated: Collated) -> Result<Option<Collated>> {
    Ok(match is_equality(function) {
        // Two deterministic collations agree on equality.
        Some(true) if collated.explicit || collated.is_nondeterministic() => {
            Some(collated.for_comparison()?).filter(Collated::is_nondeterministic)
        }
        Some(true) => None,
        Some(false) => Some(collated.for_comparison()?).filter(Collated::has_order),
        None => None,
    })
}

/// `ARRAY[ROW(key, value)]`, or NULL for NULL: it is ordered by the key, and `min` and `max` take it.
pub(super) fn keyed(value: Expr, collated: &Collated) -> Result<Expr> {
    let slot = first_free_slot(&value);
    let shared = Expr::Bound { slot, ty: value.ty() };
    let mut key = shared.clone();
    by_key(&mut key, collated)?;
    let pair = Expr::Array { elements: vec![Expr::Row { fields: vec![key, shared.clone()] }], element: DataType::RECORD, nested: false };
    let is_there = Expr::IsNull { input: Box::new(shared), negated: true };
    let body = Expr::Case { branches: vec![(is_there, pair)], otherwise: None, ty: DataType::RECORD_ARRAY };
    Ok(Expr::Let { slot, value: Box::new(value), body: Box::new(body) })
}

pub(super) fn value_of_keyed(keyed: Expr, ty: DataType) -> Expr {
    let first = (None, Some(Expr::Const { value: Datum::Int4(1), ty: DataType::INT4 }), false);
    Expr::Field { input: Box::new(Expr::Subscript { input: Box::new(keyed), indices: vec![first], ty: DataType::RECORD }), index: 1, ty }
}

/// What a function does that needs more of texts than whether they are equal, in the words of PostgreSQL's error.
pub(super) fn search_of(function: &FunctionRef) -> Option<&'static str> {
    match function.0.name {
        name if name.contains("like") => Some("LIKE"),
        name if name.contains("regex") => Some("regular expressions"),
        name => SEARCHES.contains(&name).then_some("substring searches"),
    }
}

/// Where a function is among the comparisons of texts.
pub(super) fn place(function: &FunctionRef) -> Option<usize> {
    let of_citext = || CITEXT_ORDERINGS.iter().position(|oid| *oid == function.0.oid).map(|at| EQUALITIES + at);
    COMPARISONS.iter().position(|(_, of_texts)| of_texts.contains(&function.0.oid)).or_else(of_citext)
}

/// Of a comparison of texts, arrays or rows: whether it asks for equality or its contrary, and not for order.
pub(super) fn is_equality(function: &FunctionRef) -> Option<bool> {
    match function.0.name.strip_prefix("array_").or(function.0.name.strip_prefix("record_")) {
        Some("eq" | "ne") => Some(true),
        Some("lt" | "le" | "gt" | "ge") => Some(false),
        _ => place(function).map(|at| at < EQUALITIES),
    }
}

/// The same comparison for keys. Those of arrays and rows are arrays and rows.
pub(super) fn of_keys(of_texts: &FunctionRef) -> Result<FunctionRef> {
    place(of_texts).map_or(Ok(*of_texts), |at| function(COMPARISONS[at].0))
}

pub(super) fn function(oid: Oid) -> Result<FunctionRef> {
    function_by_oid(oid).map(FunctionRef).ok_or_else(|| SqlError::internal(format!("no function {oid}")))
}

/// Replaces a text, an array of texts or a row by its key.
pub(super) fn by_key(value: &mut Expr, collated: &Collated) -> Result<()> {
    if !collated.has_order() {
        return Ok(());
    }
    let old = std::mem::replace(value, Expr::And(vec![]));
    *value = match (&collated.order, &collated.fields) {
        (Some(order), _) => sort_key(old, order),
        (None, Some(fields)) if !old.ty().is_array() && (matches!(old, Expr::Row { .. }) || !volatile(&old)) => row_key(old, fields)?,
        _ => return refuse("this comparison of rows with texts that a language orders"),
    };
    Ok(())
}

/// The key of a text, an array of texts or a row.
pub(super) fn key_of(mut value: Expr, collated: &Collated) -> Result<Expr> {
    by_key(&mut value, collated)?;
    Ok(value)
}

/// The row of the keys of a row's fields.
pub(super) fn row_key(mut row: Expr, fields: &[(DataType, Collated)]) -> Result<Expr> {
    if let Expr::Row { fields: values } = &mut row {
        values.iter_mut().zip(fields).try_for_each(|(value, field)| by_key(value, &field.1))?;
        return Ok(row);
    }
    let field = |(index, field): (usize, &(DataType, Collated))| Expr::Field { input: Box::new(row.clone()), index, ty: field.0 };
    let keys = row_key(Expr::Row { fields: fields.iter().enumerate().map(field).collect() }, fields)?;
    Ok(Expr::Case { branches: vec![(Expr::IsNull { input: Box::new(row), negated: true }, keys)], otherwise: None, ty: DataType::RECORD })
}

pub(in crate::plan) fn sort_key(text: Expr, order: &Order) -> Expr {
    // Trailing blanks of `character` do not count.
    let ty = if text.ty().base().is_array() { DataType::BYTEA_ARRAY } else { DataType::BYTEA };
    let text = match text.ty().base() {
        from @ DataType::BPCHAR => Expr::Cast { input: Box::new(text), from, to: DataType::TEXT, typmod: -1, explicit: false },
        _ => text,
    };
    let locale = Expr::Const { value: Datum::text(&order.locale), ty: DataType::TEXT };
    let equal = Expr::Const { value: Datum::Bool(!order.deterministic), ty: DataType::BOOL };
    Expr::Call { function: FunctionRef(&SORT_KEY), args: vec![text, locale, equal], ty }
}
