//! `hstore`

use std::collections::BTreeSet;

use std::sync::Arc;

use crate::error::{Result, SqlError, SqlState};
use crate::functions::args::{Entry, array, err, mismatch, one_dimension, s, text, text_array, txt};
use crate::functions::compare::{six, three_way};
use crate::functions::order::order;
use crate::functions::sets::set;
use crate::types::other::hstore::Hstore;
use crate::types::other::hstore_of_array;
use crate::types::{Array, DataType, Datum, Other};

pub(super) fn hstore(d: &Datum) -> Result<&Hstore> {
    match d {
        Datum::Other(o) if let Other::Hstore(h) = &**o => Ok(h),
        _ => Err(mismatch("hstore", d)),
    }
}

pub(super) fn made(h: Hstore) -> Datum {
    Other::Hstore(h).into()
}

fn value(v: Option<&str>) -> Datum {
    v.map_or(Datum::Null, txt)
}

/// The keys that an array names; NULLs name none.
fn keys(d: &Datum) -> Result<Vec<&str>> {
    array(d)?.elements.iter().filter(|k| !k.is_null()).map(text).collect()
}

fn optional(d: &Datum) -> Result<Option<String>> {
    if d.is_null() { Ok(None) } else { text(d).map(|s| Some(s.to_owned())) }
}

fn key(d: &Datum) -> Result<String> {
    optional(d)?.ok_or_else(|| SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key"))
}

fn from_arrays(keys: &Datum, values: &Datum) -> Result<Datum> {
    let keys = array(keys)?;
    let values: Vec<Option<String>> = match values {
        Datum::Null => vec![None; keys.elements.len()],
        d => array(d)?.elements.iter().map(optional).collect::<Result<_>>()?,
    };
    if keys.dims.len() > 1 || keys.elements.len() != values.len() {
        return err(SqlState::ARRAY_SUBSCRIPT_ERROR, "arrays must have same bounds");
    }
    Ok(made(Hstore::of(keys.elements.iter().zip(values).map(|(k, v)| Ok((key(k)?, v))).collect::<Result<_>>()?)))
}

fn filtered(h: &Hstore, keep: impl Fn(&(String, Option<String>)) -> bool) -> Datum {
    made(Hstore::of(h.pairs().iter().filter(|p| keep(p)).cloned().collect()))
}

fn contains(whole: &Hstore, part: &Hstore) -> bool {
    part.pairs().iter().all(|(k, v)| whole.get(k) == Some(v.as_deref()))
}

fn flat(h: &Hstore) -> Vec<Datum> {
    h.pairs().iter().flat_map(|(k, v)| [txt(k), value(v.as_deref())]).collect()
}

pub(in crate::functions) const COMPARISON: &[Entry] = six! {
    "hstore_eq" "hstore_ne" "hstore_lt" "hstore_le" "hstore_gt" "hstore_ge": |x| order(&x[0], &x[1])?;
};

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("hstore_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("hstore_from_text", |_, x| {
        if x[0].is_null() {
            return Ok(Datum::Null);
        }
        Ok(made(Hstore::of(vec![(key(&x[0])?, optional(&x[1])?)])))
    }),
    s("hstore_from_array", |_, x| hstore_of_array(array(&x[0])?).map(made)),
    s("hstore_from_arrays", |_, x| if x[0].is_null() { Ok(Datum::Null) } else { from_arrays(&x[0], &x[1]) }),
    s("hstore_fetchval", |_, x| Ok(value(hstore(&x[0])?.get(text(&x[1])?).flatten()))),
    s("hstore_slice_to_array", |_, x| {
        let h = hstore(&x[0])?;
        let values = array(&x[1])?.elements.iter().map(|k| Ok(if k.is_null() { Datum::Null } else { value(h.get(text(k)?).flatten()) }));
        Ok(one_dimension(DataType::TEXT, values.collect::<Result<_>>()?))
    }),
    s("hstore_slice_to_hstore", |_, x| {
        let wanted = BTreeSet::from_iter(keys(&x[1])?);
        Ok(filtered(hstore(&x[0])?, |(k, _)| wanted.contains(k.as_str())))
    }),
    s("hstore_concat", |_, x| {
        // The first of several equal keys stays. So the right side, which has priority, comes first.
        Ok(made(Hstore::of(hstore(&x[1])?.pairs().iter().chain(hstore(&x[0])?.pairs()).cloned().collect())))
    }),
    s("hstore_exists", |_, x| Ok(Datum::Bool(hstore(&x[0])?.get(text(&x[1])?).is_some()))),
    s("hstore_exists_any", |_, x| Ok(Datum::Bool(keys(&x[1])?.iter().any(|k| hstore(&x[0]).is_ok_and(|h| h.get(k).is_some()))))),
    s("hstore_exists_all", |_, x| Ok(Datum::Bool(keys(&x[1])?.iter().all(|k| hstore(&x[0]).is_ok_and(|h| h.get(k).is_some()))))),
    s("hstore_defined", |_, x| Ok(Datum::Bool(hstore(&x[0])?.get(text(&x[1])?).flatten().is_some()))),
    s("hstore_contains", |_, x| Ok(Datum::Bool(contains(hstore(&x[0])?, hstore(&x[1])?)))),
    s("hstore_contained", |_, x| Ok(Datum::Bool(contains(hstore(&x[1])?, hstore(&x[0])?)))),
    s("hstore_delete", |_, x| {
        let gone = text(&x[1])?;
        Ok(filtered(hstore(&x[0])?, |(k, _)| k != gone))
    }),
    s("hstore_delete_array", |_, x| {
        let gone = BTreeSet::from_iter(keys(&x[1])?);
        Ok(filtered(hstore(&x[0])?, |(k, _)| !gone.contains(k.as_str())))
    }),
    s("hstore_delete_hstore", |_, x| {
        let gone = hstore(&x[1])?;
        Ok(filtered(hstore(&x[0])?, |(k, v)| gone.get(k) != Some(v.as_deref())))
    }),
    s("hstore_akeys", |_, x| Ok(text_array(hstore(&x[0])?.pairs().iter().map(|(k, _)| k)))),
    s("hstore_avals", |_, x| Ok(one_dimension(DataType::TEXT, hstore(&x[0])?.pairs().iter().map(|(_, v)| value(v.as_deref())).collect()))),
    s("hstore_to_array", |_, x| Ok(one_dimension(DataType::TEXT, flat(hstore(&x[0])?)))),
    s("hstore_to_matrix", |_, x| {
        let elements = flat(hstore(&x[0])?);
        let dims = if elements.is_empty() { vec![] } else { vec![(elements.len() as i32 / 2, 1), (2, 1)] };
        Ok(Datum::Array(Arc::new(Array { element: DataType::TEXT, dims, elements })))
    }),
    s("hstore_to_json", |_, x| Ok(Datum::Json(Arc::from(hstore(&x[0])?.to_json(false).to_string())))),
    s("hstore_to_json_loose", |_, x| Ok(Datum::Json(Arc::from(hstore(&x[0])?.to_json(true).to_string())))),
    s("hstore_to_jsonb", |_, x| Ok(Datum::Jsonb(Arc::new(hstore(&x[0])?.to_json(false))))),
    s("hstore_to_jsonb_loose", |_, x| Ok(Datum::Jsonb(Arc::new(hstore(&x[0])?.to_json(true))))),
    set("hstore_skeys", |_, x, emit| hstore(&x[0])?.pairs().iter().try_for_each(|(k, _)| emit(vec![txt(k)]))),
    set("hstore_svals", |_, x, emit| hstore(&x[0])?.pairs().iter().try_for_each(|(_, v)| emit(vec![value(v.as_deref())]))),
    set("hstore_each", |_, x, emit| hstore(&x[0])?.pairs().iter().try_for_each(|(k, v)| emit(vec![txt(k), value(v.as_deref())]))),
];
