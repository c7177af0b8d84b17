//! Terms of `jsonb`.
//!
//! A scalar's term is made of the keys on the way to it, its type and its value. Arrays on the way leave no trace: `@>` does not look at places in an array, and `jsonpath` goes
//! through arrays by itself. So `{"a": [{"b": 1}]}` and `{"a": {"b": 1}}` share a term.

use std::sync::Arc;

use super::{Question, TermSet, Terms, all, key_term, names_asked, short};
use crate::cancel::Steps;
use crate::error::Result;
use crate::types::codec::encode_key;
use crate::types::limits::deeper;
use crate::types::other::Other;
use crate::types::other::jsonpath::{Comparison, Item, JsonPath, Path};
use crate::types::{DataType, Datum, Jsonb};

/// The terms of a value; `names`: those of keys and strings at the top too.
pub(super) fn terms(json: &Jsonb, names: bool, terms: &mut TermSet) -> Result<()> {
    let mut steps = Steps::default();
    leaves(json, &mut vec![], &mut |term| {
        terms.insert(term);
        steps.one()
    })?;
    if names {
        terms.extend(top_names(json).into_iter().map(key_term));
    }
    Ok(())
}

/// What a question asks.
pub(super) fn asked(question: Question, value: &Datum, names: bool) -> Result<Option<Terms>> {
    Ok(match (question, value) {
        (Question::Contains, Datum::Jsonb(wanted)) => all(contained(wanted, names)?),
        (Question::Exists, Datum::Text(name)) => Some(Terms::One(key_term(name))),
        (Question::PathExists | Question::PathMatches, Datum::Other(other)) if let Other::JsonPath(path) = &**other => {
            path_asked(path, question == Question::PathMatches)?
        }
        _ => names_asked(question, value, key_term),
    })
}

/// What everything has that contains a value.
fn contained(wanted: &Jsonb, names: bool) -> Result<Vec<Terms>> {
    let mut terms = vec![];
    leaves(wanted, &mut vec![], &mut |term| {
        terms.push(Terms::One(term));
        Ok(())
    })?;
    if let (Jsonb::Object(pairs), true) = (wanted, names) {
        // If a key has nothing but empty objects and arrays below it, only the key's name is a term.
        terms.extend(pairs.iter().filter(|(_, value)| !has_leaf(value)).map(|(key, _)| Terms::One(key_term(key))));
    }
    Ok(terms)
}

fn has_leaf(json: &Jsonb) -> bool {
    deeper(|| match json {
        Jsonb::Array(elements) => elements.iter().any(has_leaf),
        Jsonb::Object(pairs) => pairs.iter().any(|(_, value)| has_leaf(value)),
        _ => true,
    })
}

/// Adds a key to the way to a value. Keys have no zero bytes.
fn push_key(way: &mut Vec<u8>, key: &str) {
    way.extend_from_slice(key.as_bytes());
    way.push(0);
}

fn leaves(json: &Jsonb, way: &mut Vec<u8>, found: &mut dyn FnMut(Vec<u8>) -> Result<()>) -> Result<()> {
    deeper(|| match json {
        Jsonb::Object(pairs) => pairs.iter().try_for_each(|(key, value)| {
            let length = way.len();
            push_key(way, key);
            leaves(value, way, found)?;
            way.truncate(length);
            Ok(())
        }),
        Jsonb::Array(elements) => elements.iter().try_for_each(|element| leaves(element, way, found)),
        scalar => found(leaf_term(way, scalar)?),
    })
}

fn leaf_term(way: &[u8], scalar: &Jsonb) -> Result<Vec<u8>> {
    let mut term = vec![b'.'];
    term.extend_from_slice(way);
    match scalar {
        Jsonb::Bool(value) => term.push(if *value { b't' } else { b'f' }),
        Jsonb::Number(number) => {
            term.push(b'#');
            encode_key(DataType::NUMERIC, &Datum::Numeric(Arc::new(number.clone())), false, false, &mut term)?;
        }
        Jsonb::String(text) => {
            term.push(b'"');
            term.extend_from_slice(text.as_bytes());
        }
        Jsonb::Null | Jsonb::Array(_) | Jsonb::Object(_) => term.push(b'0'),
    }
    Ok(short(term))
}

/// What `?` finds: keys of an object, strings of an array, a string.
fn top_names(json: &Jsonb) -> Vec<&str> {
    match json {
        Jsonb::Object(pairs) => pairs.iter().map(|(key, _)| &**key).collect(),
        Jsonb::Array(elements) => elements.iter().filter_map(string).collect(),
        other => string(other).into_iter().collect(),
    }
}

fn string(json: &Jsonb) -> Option<&str> {
    match json {
        Jsonb::String(text) => Some(text),
        _ => None,
    }
}

/// What `@@` (`matches`) and `@?` ask: the equalities of a way with a constant that decide.
fn path_asked(path: &JsonPath, matches: bool) -> Result<Option<Terms>> {
    let root = Some(vec![]);
    if matches {
        return condition(&path.path, &root);
    }
    // A condition has an answer whatever it is, so it exists in every document.
    if path.path.first().is_some_and(Item::is_predicate) {
        return Ok(None);
    }
    let (_, filters) = follow(&path.path, &root)?;
    Ok(all(filters))
}

/// The keys on the way to an item, each with a zero byte behind it; `None` where they are not known.
type Way = Option<Vec<u8>>;

/// Goes along a path from `current`: where it ends, and what its filters ask.
fn follow(path: &Path, current: &Way) -> Result<(Way, Vec<Terms>)> {
    let (mut way, mut filters) = (None, vec![]);
    for item in path {
        match item {
            Item::Root => way = Some(vec![]),
            Item::Current => way.clone_from(current),
            Item::Key(key) => {
                if let Some(way) = &mut way {
                    push_key(way, key);
                }
            }
            Item::AnyElement | Item::Elements(_) => {}
            Item::Filter(predicate) => filters.extend(condition(predicate, &way)?),
            _ => way = None,
        }
    }
    Ok((way, filters))
}

/// What is asked of a document in which a condition is true.
fn condition(path: &Path, current: &Way) -> Result<Option<Terms>> {
    Ok(match &path[..] {
        [Item::And(both)] => {
            let both = [condition(&both.0, current)?, condition(&both.1, current)?];
            all(both.into_iter().flatten().collect())
        }
        [Item::Or(both)] => match (condition(&both.0, current)?, condition(&both.1, current)?) {
            (Some(a), Some(b)) => Some(Terms::Any(vec![a, b])),
            _ => None,
        },
        [Item::Exists(path)] => all(follow(path, current)?.1),
        [Item::Compare(Comparison::Eq, both)] => match (constant(&both.0), constant(&both.1)) {
            (None, Some(value)) => equal(&both.0, &value, current)?,
            (Some(value), None) => equal(&both.1, &value, current)?,
            _ => None,
        },
        [first, ..] if first.is_predicate() => None,
        // `$.a` alone matches where it is true.
        _ => equal(path, &Jsonb::Bool(true), current)?,
    })
}

/// The terms that say that a path ends in this value.
fn equal(path: &Path, value: &Jsonb, current: &Way) -> Result<Option<Terms>> {
    let (way, mut terms) = follow(path, current)?;
    if let Some(way) = way {
        terms.push(Terms::One(leaf_term(&way, value)?));
    }
    Ok(all(terms))
}

fn constant(path: &Path) -> Option<Jsonb> {
    match &path[..] {
        [Item::Null] => Some(Jsonb::Null),
        [Item::Bool(value)] => Some(Jsonb::Bool(*value)),
        [Item::Number(number)] => Some(Jsonb::Number(number.clone())),
        [Item::Text(text)] => Some(Jsonb::string(text)),
        _ => None,
    }
}
