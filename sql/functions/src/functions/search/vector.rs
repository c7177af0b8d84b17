//! Functions that change a `tsvector` or take it apart.

use std::collections::BTreeSet;

use super::{made, vector};
use crate::error::{Result, SqlState};
use crate::functions::args::{Entry, array, chr, err, invalid, one_dimension, s, text, text_array, txt};
use crate::functions::sets::set;
use crate::types::other::tsvector::{Lexeme, PLACE_MAX, TsVector, check_lexeme_length, weight_letter, weight_of};
use crate::types::{DataType, Datum};

fn weight(d: &Datum) -> Result<u8> {
    let letter = chr(d)?;
    weight_of(letter as char).ok_or_else(|| invalid(format!("unrecognized weight: \"{}\"", letter as char)))
}

/// The lexemes that an array names, without its NULLs.
fn present_names(d: &Datum) -> Result<BTreeSet<&str>> {
    Ok(array(d)?.elements.iter().filter_map(Datum::as_str).collect())
}

/// The lexemes that an array names; none of them may be NULL or empty.
fn names(d: &Datum) -> Result<Vec<&str>> {
    let mut out = Vec::new();
    for item in &array(d)?.elements {
        match item {
            Datum::Null => return err(SqlState::NULL_VALUE_NOT_ALLOWED, "lexeme array may not contain nulls"),
            item => out.push(text(item)?),
        }
    }
    Ok(out)
}

fn weighted(x: &[Datum], only: Option<&BTreeSet<&str>>) -> Result<Datum> {
    let (mut v, weight) = (vector(&x[0])?.clone(), weight(&x[1])?);
    for lexeme in v.lexemes.iter_mut().filter(|l| only.is_none_or(|only| only.contains(l.text.as_str()))) {
        lexeme.places.iter_mut().for_each(|p| p.weight = weight);
    }
    Ok(made(v))
}

/// `||`: the second document after the first.
fn concatenated(a: &TsVector, b: &TsVector) -> TsVector {
    let after = a.last_place();
    let moved = b.lexemes.iter().map(|l| {
        let mut l = l.clone();
        l.places.iter_mut().for_each(|p| p.at = p.at.saturating_add(after).min(PLACE_MAX));
        l
    });
    TsVector::of(a.lexemes.iter().cloned().chain(moved).collect())
}

fn without(v: &TsVector, gone: &BTreeSet<&str>) -> Datum {
    made(TsVector { lexemes: v.lexemes.iter().filter(|l| !gone.contains(l.text.as_str())).cloned().collect() })
}

fn filtered(x: &[Datum]) -> Result<Datum> {
    let mut wanted = 0u8;
    for item in &array(&x[1])?.elements {
        let letter = match item {
            Datum::Null => return err(SqlState::NULL_VALUE_NOT_ALLOWED, "weight array may not contain nulls"),
            item => chr(item)?,
        };
        wanted |= 1 << weight_of(letter as char).ok_or_else(|| invalid(format!("unrecognized weight: \"{}\"", letter as char)))?;
    }
    let kept = vector(&x[0])?.lexemes.iter().filter_map(|l| {
        let places: Vec<_> = l.places.iter().filter(|p| wanted >> p.weight & 1 == 1).copied().collect();
        (!places.is_empty()).then(|| Lexeme { text: l.text.clone(), places })
    });
    Ok(made(TsVector { lexemes: kept.collect() }))
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("tsvector_length", |_, x| Ok(Datum::Int4(vector(&x[0])?.lexemes.len() as i32))),
    s("tsvector_strip", |_, x| {
        let bare = vector(&x[0])?.lexemes.iter().map(|l| Lexeme { text: l.text.clone(), places: vec![] });
        Ok(made(TsVector { lexemes: bare.collect() }))
    }),
    s("tsvector_setweight", |_, x| weighted(x, None)),
    s("tsvector_setweight_by_filter", |_, x| weighted(x, Some(&present_names(&x[2])?))),
    s("tsvector_concat", |_, x| Ok(made(concatenated(vector(&x[0])?, vector(&x[1])?)))),
    s("tsvector_delete_str", |_, x| Ok(without(vector(&x[0])?, &[text(&x[1])?].into()))),
    s("tsvector_delete_arr", |_, x| Ok(without(vector(&x[0])?, &present_names(&x[1])?))),
    s("tsvector_filter", |_, x| filtered(x)),
    s("tsvector_to_array", |_, x| Ok(text_array(vector(&x[0])?.lexemes.iter().map(|l| &l.text)))),
    s("array_to_tsvector", |_, x| {
        let names = names(&x[0])?;
        if names.contains(&"") {
            return err(SqlState::of("2200F"), "lexeme array may not contain empty strings");
        }
        names.iter().try_for_each(|name| check_lexeme_length(name))?;
        Ok(made(TsVector::of(names.iter().map(|n| Lexeme { text: (*n).to_owned(), places: vec![] }).collect())))
    }),
    set("tsvector_unnest", |_, x, emit| {
        vector(&x[0])?.lexemes.iter().try_for_each(|l| {
            if l.places.is_empty() {
                return emit(vec![txt(&l.text), Datum::Null, Datum::Null]);
            }
            let places = one_dimension(DataType::INT2, l.places.iter().map(|p| Datum::Int2(p.at as i16)).collect());
            emit(vec![txt(&l.text), places, text_array(l.places.iter().map(|p| weight_letter(p.weight).to_string()))])
        })
    }),
];
