//! Terms of `ltree`. A path is its own term, so its descendants are one span of the index, and its ancestors are looked up one by one.

use super::{KEPT_BYTES, Question, Terms, short};
use crate::types::other::ltree::Ltree;
use crate::types::{Datum, Other};

/// Most levels of a path whose ancestors are looked up. For a longer one the table is read.
const ANCESTORS_MAX: usize = 256;

pub(super) fn term(path: &Ltree) -> Vec<u8> {
    short(path.sort_key())
}

pub(super) fn asked(question: Question, value: &Datum) -> Option<Terms> {
    let Datum::Other(value) = value else { return None };
    match (question, &**value) {
        (Question::Equals, Other::Ltree(path)) => Some(Terms::One(term(path))),
        (Question::IsContained, Other::Ltree(path)) => beginning_with(path.sort_key()),
        (Question::Matches, Other::Lquery(pattern)) => beginning_with(pattern.key_prefix()),
        (Question::Contains, Other::Ltree(path)) if path.levels() <= ANCESTORS_MAX => {
            Some(Terms::Any((0..=path.levels()).map(|levels| Terms::One(term(&path.slice(0, levels)))).collect()))
        }
        _ => None,
    }
}

fn beginning_with(mut prefix: Vec<u8>) -> Option<Terms> {
    prefix.truncate(KEPT_BYTES);
    (!prefix.is_empty()).then_some(Terms::Prefix(prefix))
}
