//! Terms: the keys under which an inverted index files a row, and the keys that a condition looks for.
//!
//! | [`TermClass`] | values | terms | conditions |
//! |---|---|---|---|
//! | `Json`, `JsonPaths` | `jsonb` | each scalar with the keys on the way to it; `Json` also keys and strings at the top | `@>` `@?` `@@`; `Json` also `?` `?\|` `?&` |
//! | `Elements` | arrays | each element; a term of its own for an array without elements | `@>` `&&` `<@` `=` |
//! | `Lexemes` | `tsvector` | each lexeme | `@@` |
//! | `Trigrams` | texts | each three letters in a row, as `pg_trgm` counts them | `LIKE` `ILIKE` `~` `~*` `%` `<%` `<<%` `=` |
//! | `Pairs` | `hstore` | each key, each pair | `@>` `?` `?\|` `?&` |
//! | `Paths` | `ltree` | the path | `<@` `@>` `~` `=` |
//! | `Ranges` | built-in ranges | the cells in which they lie | `&&` `@>` `<@` `=` |
//! | `Value` | every type that has an order | the value | `=` |
//!
//! **(TM1)** A row that satisfies a condition has the terms that [`TermClass::asked`] names. A row that has these terms need not satisfy the condition, so
//! every reader of the index evaluates the condition again, unless [`TermClass::decides`] says that the terms alone decide it.
//!
//! The terms of a class never change: the entries of an index are compared with conditions for as long as the index lives. Other terms for the same value
//! need another class.

mod json;
mod path;
mod pattern;
mod range;
mod text;

use std::collections::BTreeSet;

use crate::cancel::Steps;
use crate::error::Result;
use crate::functions::SessionView;
use crate::types::codec::encode_key;
use crate::types::limits::deeper;
use crate::types::other::hstore::Hstore;
use crate::types::other::tsquery::Query;
use crate::types::{DataType, Datum, Other};

/// A longer term keeps its beginning, and a hash stands for the whole: keys stay short, and different values rarely meet.
const TERM_BYTES_MAX: usize = 96;
/// Bytes of the hash.
const HASH_BYTES: usize = 16;
/// How much of a long term is kept.
const KEPT_BYTES: usize = TERM_BYTES_MAX - HASH_BYTES;
/// The term of an array without elements, and of an empty range.
const NOTHING_IN_IT: &[u8] = b"";

/// Different terms of one value.
pub type TermSet = BTreeSet<Vec<u8>>;

/// Terms that rows must have to satisfy a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Terms {
    /// This one.
    One(Vec<u8>),
    /// One that begins like this.
    Prefix(Vec<u8>),
    /// One from the first to the last of these.
    Between(Vec<u8>, Vec<u8>),
    /// All of these.
    All(Vec<Terms>),
    /// One of these at least; with none of them to choose from no row does.
    Any(Vec<Terms>),
}

/// How values become terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TermClass {
    /// `jsonb_ops`
    Json,
    /// `jsonb_path_ops`
    JsonPaths,
    /// `array_ops`
    Elements,
    /// `tsvector_ops`
    Lexemes,
    /// `gin_trgm_ops`, `gist_trgm_ops`
    Trigrams,
    /// `gin_hstore_ops`
    Pairs,
    /// `range_ops`
    Ranges,
    /// The classes of `btree_gin` and `btree_gist`.
    Value,
    /// `gist_ltree_ops`
    Paths,
}

/// What a condition wants to know of a column, whose value stands on the left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// `=`
    Equals,
    /// `@>`
    Contains,
    /// `<@`
    IsContained,
    /// `&&`
    Overlaps,
    /// `?`
    Exists,
    /// `?|`
    ExistsAny,
    /// `?&`
    ExistsAll,
    /// `@?`
    PathExists,
    /// `@@` with a `jsonpath`.
    PathMatches,
    /// `@@` with a `tsquery`, and `~` with an `lquery`.
    Matches,
    /// `LIKE`, `ILIKE`
    Like,
    /// `~`, and `~*`.
    Regex {
        /// `~*`
        insensitive: bool,
    },
    /// `%`, `%>`, `%>>`
    Similar(Likeness),
}

/// Which likeness of two texts counts, and so which setting says how much of it is enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Likeness {
    /// `%`
    Whole,
    /// `%>`
    Word,
    /// `%>>`
    StrictWord,
}

impl Question {
    /// What a call of a function asks of the column that is its first argument, or its second. `None`: nothing that terms can answer. (Equalities have a function for each type: their
    /// question is [`Question::Equals`].)
    pub fn of(function: &str, column_first: bool) -> Option<Question> {
        use Likeness::{StrictWord, Whole, Word};
        Some(match (function, column_first) {
            ("jsonb_contains" | "arraycontains" | "hs_contains" | "range_contains" | "range_contains_elem", true) => Question::Contains,
            ("jsonb_contained" | "arraycontained" | "hs_contained" | "range_contained_by" | "elem_contained_by_range", false) => {
                Question::Contains
            }
            ("arraycontained" | "range_contained_by", true) | ("arraycontains" | "range_contains", false) => Question::IsContained,
            ("_int_contains" | "ltree_isparent", true) | ("_int_contained" | "ltree_risparent", false) => Question::Contains,
            ("_int_contains" | "ltree_isparent", false) | ("_int_contained" | "ltree_risparent", true) => Question::IsContained,
            ("arrayoverlap" | "range_overlaps" | "_int_overlap", _) => Question::Overlaps,
            ("jsonb_exists" | "exist" | "isexists", true) => Question::Exists,
            ("jsonb_exists_any" | "exists_any", true) => Question::ExistsAny,
            ("jsonb_exists_all" | "exists_all", true) => Question::ExistsAll,
            ("jsonb_path_exists_opr", true) => Question::PathExists,
            ("jsonb_path_match_opr", true) => Question::PathMatches,
            ("ts_match_vq" | "ltq_regex", true) | ("ts_match_qv" | "ltq_rregex", false) => Question::Matches,
            ("like" | "textlike" | "texticlike", true) => Question::Like,
            ("textregexeq", true) => Question::Regex { insensitive: false },
            ("texticregexeq", true) => Question::Regex { insensitive: true },
            ("similarity_op", _) => Question::Similar(Whole),
            ("word_similarity_op", false) | ("word_similarity_commutator_op", true) => Question::Similar(Word),
            ("strict_word_similarity_op", false) | ("strict_word_similarity_commutator_op", true) => Question::Similar(StrictWord),
            _ => return None,
        })
    }
}

impl TermClass {
    /// What an operator class (`None`: the type's own) does with values of a type.
    pub fn of(class: Option<&str>, ty: DataType) -> TermClass {
        match (class, ty.stored()) {
            (Some("jsonb_path_ops"), _) => TermClass::JsonPaths,
            (Some("gin_trgm_ops" | "gist_trgm_ops"), _) => TermClass::Trigrams,
            (_, DataType::JSONB) => TermClass::Json,
            (_, DataType::TSVECTOR) => TermClass::Lexemes,
            (_, DataType::HSTORE) => TermClass::Pairs,
            (_, DataType::LTREE) => TermClass::Paths,
            (_, ty) if ty.is_array() => TermClass::Elements,
            (_, ty) if range::is_searched(ty) => TermClass::Ranges,
            _ => TermClass::Value,
        }
    }

    /// Whether terms of this class may answer a question.
    pub fn answers(self, question: Question) -> bool {
        use Question as Q;
        match self {
            TermClass::Json => {
                matches!(question, Q::Contains | Q::Exists | Q::ExistsAny | Q::ExistsAll | Q::PathExists | Q::PathMatches)
            }
            TermClass::JsonPaths => matches!(question, Q::Contains | Q::PathExists | Q::PathMatches),
            TermClass::Elements | TermClass::Ranges => matches!(question, Q::Contains | Q::IsContained | Q::Overlaps | Q::Equals),
            TermClass::Lexemes => question == Q::Matches,
            TermClass::Trigrams => matches!(question, Q::Like | Q::Regex { .. } | Q::Similar(_) | Q::Equals),
            TermClass::Pairs => matches!(question, Q::Contains | Q::Exists | Q::ExistsAny | Q::ExistsAll),
            TermClass::Value => question == Q::Equals,
            TermClass::Paths => matches!(question, Q::Contains | Q::IsContained | Q::Matches | Q::Equals),
        }
    }

    /// The terms of a value. NULL has none.
    ///
    /// # Errors
    /// `57014` if the statement is to stop.
    pub fn terms(self, value: &Datum) -> Result<TermSet> {
        let mut terms = TermSet::new();
        match (self, value) {
            (_, Datum::Null) => {}
            (TermClass::Json | TermClass::JsonPaths, Datum::Jsonb(json)) => json::terms(json, self == TermClass::Json, &mut terms)?,
            (TermClass::Elements, Datum::Array(array)) => {
                let mut steps = Steps::default();
                for element in array.elements.iter().filter(|element| !element.is_null()) {
                    steps.one()?;
                    terms.insert(value_term(array.element, element)?);
                }
                if array.elements.is_empty() {
                    terms.insert(NOTHING_IN_IT.to_vec());
                }
            }
            (TermClass::Lexemes, Datum::Other(other)) if let Other::TsVector(document) = &**other => {
                terms.extend(document.lexemes.iter().map(|lexeme| short(lexeme.text.as_bytes().to_vec())));
            }
            (TermClass::Pairs, Datum::Other(other)) if let Other::Hstore(pairs) = &**other => {
                for (key, value) in pairs.pairs() {
                    terms.insert(key_term(key));
                    terms.insert(pair_term(key, value.as_deref()));
                }
            }
            (TermClass::Paths, Datum::Other(other)) if let Other::Ltree(value) = &**other => _ = terms.insert(path::term(value)),
            (TermClass::Ranges, Datum::Range(value)) => range::terms(value, &mut terms)?,
            (TermClass::Trigrams, Datum::Text(text)) => text::trigrams(text, true, true, &mut terms)?,
            (_, other) => _ = terms.insert(value_term(other.natural_type(), other)?),
        }
        Ok(terms)
    }

    /// What a question with this value, which is not NULL, asks of the column's terms. `None`: nothing, every row may satisfy the condition.
    ///
    /// # Errors
    /// A pattern that cannot be read.
    pub fn asked(self, question: Question, value: &Datum, session: &SessionView) -> Result<Option<Terms>> {
        match self {
            TermClass::Json | TermClass::JsonPaths => json::asked(question, value, self == TermClass::Json),
            TermClass::Elements => self.elements_asked(question, value),
            TermClass::Lexemes => Ok(match value {
                Datum::Other(other) if let Other::TsQuery(query) = &**other => match &query.0 {
                    Some(query) => lexemes_asked(query),
                    // A query of stop words alone matches nothing.
                    None => Some(Terms::Any(vec![])),
                },
                _ => None,
            }),
            TermClass::Trigrams => text::asked(question, value, session),
            TermClass::Pairs => Ok(pairs_asked(question, value)),
            TermClass::Ranges => range::asked(question, value),
            TermClass::Paths => Ok(path::asked(question, value)),
            TermClass::Value => Ok(Some(Terms::One(value_term(value.natural_type(), value)?))),
        }
    }

    /// Whether a row with the terms that are [`asked`](TermClass::asked) for certainly satisfies the condition.
    pub fn decides(self, question: Question, value: &Datum) -> bool {
        match (self, question, value) {
            (TermClass::Lexemes, Question::Matches, Datum::Other(other)) if let Other::TsQuery(query) = &**other => {
                query.0.as_ref().is_none_or(is_about_lexemes)
            }
            (TermClass::Elements, Question::Contains | Question::Overlaps, Datum::Array(array)) => {
                // Nothing contains NULL.
                let are_terms = array.elements.iter().all(|element| !element.is_null());
                are_terms && self.terms(value).is_ok_and(|terms| terms.iter().all(|term| is_whole(term)))
            }
            _ => false,
        }
    }

    fn elements_asked(self, question: Question, value: &Datum) -> Result<Option<Terms>> {
        let Datum::Array(array) = value else { return Ok(None) };
        let mut terms = ones(self.terms(value)?);
        Ok(match question {
            Question::Overlaps if array.elements.is_empty() => Some(Terms::Any(vec![])),
            Question::Overlaps => Some(Terms::Any(terms)),
            // Nothing is in every array, too.
            Question::IsContained => {
                if !array.elements.is_empty() {
                    terms.push(Terms::One(NOTHING_IN_IT.to_vec()));
                }
                Some(Terms::Any(terms))
            }
            Question::Contains if array.elements.is_empty() => None,
            _ => all(terms),
        })
    }
}

/// All of these, if there are any.
fn all(terms: Vec<Terms>) -> Option<Terms> {
    (!terms.is_empty()).then_some(Terms::All(terms))
}

fn ones(terms: impl IntoIterator<Item = Vec<u8>>) -> Vec<Terms> {
    terms.into_iter().map(Terms::One).collect()
}

fn lexemes_asked(query: &Query) -> Option<Terms> {
    deeper(|| {
        match query {
            Query::Term(term) if term.prefix => {
                let mut prefix = term.text.as_bytes().to_vec();
                prefix.truncate(KEPT_BYTES);
                Some(Terms::Prefix(prefix))
            }
            Query::Term(term) => Some(Terms::One(short(term.text.as_bytes().to_vec()))),
            // What is not there has no entries.
            Query::Not(_) => None,
            Query::And(both) | Query::Phrase(both, _) => all([&both.0, &both.1].into_iter().filter_map(lexemes_asked).collect()),
            Query::Or(both) => Some(Terms::Any(vec![lexemes_asked(&both.0)?, lexemes_asked(&both.1)?])),
        }
    })
}

/// Whether a query asks for nothing but which lexemes there are.
fn is_about_lexemes(query: &Query) -> bool {
    deeper(|| {
        match query {
            Query::Term(term) => term.weights == 0 && (term.text.len() <= KEPT_BYTES),
            Query::And(both) | Query::Or(both) => is_about_lexemes(&both.0) && is_about_lexemes(&both.1),
            // Where lexemes stand is not in the index, and what is not there has no entries.
            Query::Phrase(..) | Query::Not(_) => false,
        }
    })
}

fn pairs_asked(question: Question, value: &Datum) -> Option<Terms> {
    let pairs = |pairs: &Hstore| pairs.pairs().iter().map(|(key, value)| pair_term(key, value.as_deref())).collect::<Vec<_>>();
    match (question, value) {
        (Question::Contains, Datum::Other(other)) if let Other::Hstore(wanted) = &**other => all(ones(pairs(wanted))),
        (Question::Exists, Datum::Text(key)) => Some(Terms::One(key_term(key))),
        _ => names_asked(question, value, key_term),
    }
}

/// `?|` and `?&`. NULLs name nothing.
fn names_asked(question: Question, value: &Datum, term: fn(&str) -> Vec<u8>) -> Option<Terms> {
    let Datum::Array(names) = value else { return None };
    let terms = ones(names.elements.iter().filter_map(Datum::as_str).map(term));
    match question {
        Question::ExistsAny => Some(Terms::Any(terms)),
        Question::ExistsAll => all(terms),
        _ => None,
    }
}

/// A key at the top.
fn key_term(key: &str) -> Vec<u8> {
    short([&b"?"[..], key.as_bytes()].concat())
}

/// A key with its value. Values are texts or NULL.
fn pair_term(key: &str, value: Option<&str>) -> Vec<u8> {
    let value = value.map_or_else(Vec::new, |value| [&b"="[..], value.as_bytes()].concat());
    short([&b"."[..], key.as_bytes(), b"\0", &value].concat())
}

fn value_term(ty: DataType, value: &Datum) -> Result<Vec<u8>> {
    let mut term = vec![];
    encode_key(ty, value, false, false, &mut term)?;
    Ok(short(term))
}

/// Whether a term has all of its value in it.
fn is_whole(term: &[u8]) -> bool {
    term.len() < TERM_BYTES_MAX
}

fn short(mut term: Vec<u8>) -> Vec<u8> {
    if term.len() > TERM_BYTES_MAX {
        let hash = md5::compute(&term).0;
        term.truncate(KEPT_BYTES);
        term.extend_from_slice(&hash);
    }
    term
}

#[cfg(test)]
mod tests;
