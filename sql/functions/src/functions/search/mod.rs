//! Full text search: documents and queries from texts, and what can be asked of them.
//!
//! [`tokens`] cuts a text, [`dictionary`] makes lexemes of the tokens, [`rank`] and [`headline`] judge and show what was found. The types are in `types::other`.

mod dictionary;
mod headline;
mod rank;
mod rewrite;
mod tokens;
mod vector;

use std::sync::Arc;

use dictionary::{Answer, Config};
use rank::{WEIGHTS, Weights};

use super::EvalContext;
use super::args::{Entry, err, i4, invalid, jsonb, mismatch, oid, one_dimension, s, text, text_array, txt};
use super::compare::{six, three_way};
use super::sets::set;
use crate::cancel::Steps;
use crate::error::{Result, SqlError, SqlState};
use crate::types::limits::deeper;
use crate::types::other::language;
use crate::types::other::tsquery::{self, Join, Part, Query, Term, TsQuery};
use crate::types::other::tsvector::{Lexeme, PLACE_MAX, Place, TsVector};
use crate::types::{DataType, Datum, Jsonb, Other, own};

fn vector(d: &Datum) -> Result<&TsVector> {
    match d {
        Datum::Other(o) if let Other::TsVector(v) = &**o => Ok(v),
        _ => Err(mismatch("tsvector", d)),
    }
}

fn query(d: &Datum) -> Result<&TsQuery> {
    match d {
        Datum::Other(o) if let Other::TsQuery(q) = &**o => Ok(q),
        _ => Err(mismatch("tsquery", d)),
    }
}

fn made(v: TsVector) -> Datum {
    Datum::Other(Arc::new(Other::TsVector(v)))
}

fn asked(q: TsQuery) -> Datum {
    Datum::Other(Arc::new(Other::TsQuery(q)))
}

/// The session's configuration.
fn current(ctx: &EvalContext<'_>) -> Result<u32> {
    match ctx.session.settings.get("default_text_search_config") {
        Some(name) => language::object_oid(DataType::REGCONFIG, name),
        None => Ok(language::ENGLISH),
    }
}

/// The configuration that a call names first, or the session's, and the arguments after it.
fn configured<'x>(ctx: &EvalContext<'_>, x: &'x [Datum], named: bool) -> Result<(Config, &'x [Datum])> {
    if named { Ok((Config::of(oid(&x[0])?)?, &x[1..])) } else { Ok((Config::of(current(ctx)?)?, x)) }
}

/// Adds the lexemes of a text, whose places begin after `place`; answers the last one.
fn add_lexemes(config: &Config, document: &str, mut place: u32, out: &mut Vec<Lexeme>) -> Result<u32> {
    let mut steps = Steps::default();
    tokens::tokens(document, &mut |(kind, text)| {
        steps.one()?;
        let Some(known) = config.lexeme(kind, text)? else { return Ok(()) };
        place += 1;
        if let Some(text) = known.filter(|l| l.len() < 2047) {
            out.push(Lexeme { text, places: vec![Place { at: place.min(u32::from(PLACE_MAX)) as u16, weight: 0 }] });
        }
        Ok::<(), SqlError>(())
    })?;
    Ok(place)
}

/// One `tsvector` of several texts. Each is parsed by itself, and the positions run on.
pub fn vector_of_texts(config: &Datum, texts: &[&str]) -> Result<Datum> {
    let (config, mut lexemes) = (Config::of(oid(config)?)?, Vec::new());
    texts.iter().try_fold(0, |place, text| add_lexemes(&config, text, place, &mut lexemes))?;
    Ok(made(TsVector::of(lexemes)))
}

fn to_vector(config: &Config, document: &str) -> Result<Datum> {
    let mut lexemes = Vec::new();
    add_lexemes(config, document, 0, &mut lexemes)?;
    Ok(made(TsVector::of(lexemes)))
}

/// Which parts of a JSON value are text to be searched.
#[derive(Clone, Copy, Default)]
struct Parts {
    keys: bool,
    strings: bool,
    numbers: bool,
    booleans: bool,
}

const STRINGS: Parts = Parts { keys: false, strings: true, numbers: false, booleans: false };

/// `["string", "numeric"]`
fn parts(filter: &Jsonb) -> Result<Parts> {
    let bad = |e: SqlError| e.hint("Possible values are: \"string\", \"numeric\", \"boolean\", \"key\", and \"all\".");
    let mut parts = Parts::default();
    let words = match filter {
        Jsonb::Array(all) => &all[..],
        word @ Jsonb::String(_) => std::slice::from_ref(word),
        _ => return Err(invalid("wrong flag type, only arrays and scalars are allowed")),
    };
    for word in words {
        let Jsonb::String(word) = word else { return Err(bad(invalid("flag array element is not a string"))) };
        match word.to_ascii_lowercase().as_str() {
            "all" => parts = Parts { keys: true, strings: true, numbers: true, booleans: true },
            "key" => parts.keys = true,
            "string" => parts.strings = true,
            "numeric" => parts.numbers = true,
            "boolean" => parts.booleans = true,
            _ => return Err(bad(invalid(format!("wrong flag in flag array: \"{word}\"")))),
        }
    }
    Ok(parts)
}

/// The texts of a JSON value, each a place apart from the one before, so that no phrase reaches from one to the next.
fn json_to_vector(config: &Config, json: &Jsonb, parts: Parts) -> Result<Datum> {
    fn add(config: &Config, json: &Jsonb, parts: Parts, place: &mut u32, out: &mut Vec<Lexeme>) -> Result<()> {
        let mut one = |text: &str| -> Result<()> {
            let before = out.len();
            *place = add_lexemes(config, text, *place, out)?;
            *place += u32::from(out.len() > before);
            Ok(())
        };
        match json {
            Jsonb::String(text) if parts.strings => one(text),
            Jsonb::Number(n) if parts.numbers => one(&n.to_string()),
            Jsonb::Bool(b) if parts.booleans => one(if *b { "true" } else { "false" }),
            Jsonb::Array(all) => all.iter().try_for_each(|j| deeper(|| add(config, j, parts, place, out))),
            Jsonb::Object(all) => all.iter().try_for_each(|(key, value)| {
                if parts.keys {
                    add(config, &Jsonb::String(key.clone()), STRINGS, place, out)?;
                }
                deeper(|| add(config, value, parts, place, out))
            }),
            _ => Ok(()),
        }
    }
    let (mut place, mut out) = (0, Vec::new());
    add(config, json, parts, &mut place, &mut out)?;
    Ok(made(TsVector::of(out)))
}

/// A `json` or `jsonb` argument as a value.
fn json(d: &Datum) -> Result<Jsonb> {
    match d {
        Datum::Json(text) => crate::types::json::parse(text),
        other => jsonb(other).map(|j| (**j).clone()),
    }
}

/// The lexemes of a word or text as part of a query, stop words between them as gaps.
fn part(config: &Config, term: &Term, how: Join) -> Result<Part> {
    let (mut whole, mut gap): (Option<Part>, u32) = (None, 0);
    tokens::tokens(&term.text, &mut |(kind, text)| {
        let Some(known) = config.lexeme(kind, text)? else { return Ok(()) };
        let Some(text) = known else {
            gap += u32::from(whole.is_some());
            return Ok(());
        };
        let one = Part::from(Some(Query::Term(Term { text, prefix: term.prefix, weights: term.weights })));
        whole = Some(match whole.take() {
            Some(before) => (0..std::mem::take(&mut gap)).fold(before, |all, _| all.join(how, None.into())).join(how, one),
            None => one,
        });
        Ok::<(), SqlError>(())
    })?;
    Ok(whole.unwrap_or_else(|| None.into()))
}

fn to_query(config: &Config, text: &str) -> Result<Datum> {
    tsquery::parse(text, &mut |term| part(config, &term, Join::Phrase(1))).map(|p| asked(p.finish()))
}

fn plain_query(config: &Config, text: &str, how: Join) -> Result<Datum> {
    part(config, &Term { text: text.to_owned(), ..Term::default() }, how).map(|p| asked(p.finish()))
}

/// Dashes before one word of [`web_query`].
const DASHES_MAX: usize = 32;

/// What people type into a search field: words, `"phrases"`, `or`, `-without`.
fn web_query(config: &Config, text: &str) -> Result<Datum> {
    let mut alternatives: Vec<Part> = Vec::new();
    let mut all: Option<Part> = None;
    let mut rest = text;
    // Each dash negates what comes next, another dash's negation included.
    let mut dashes = 0;
    // Other signs are words, though nothing is left of them: in `a <-> b` the dash negates `>`.
    let between = |c: char| c.is_whitespace() || matches!(c, '!' | '&' | '|' | '(' | ')' | '<');
    loop {
        rest = rest.trim_start_matches(between);
        let Some(first) = rest.chars().next() else { break };
        if first == '-' {
            (rest, dashes) = (&rest[1..], dashes + 1);
            if dashes > DASHES_MAX {
                return err(SqlState::STATEMENT_TOO_COMPLEX, "tsquery stack too small");
            }
            continue;
        }
        let negated = dashes > 0;
        let piece = match rest.strip_prefix('"') {
            Some(quoted) => {
                let end = quoted.find('"').unwrap_or(quoted.len());
                rest = quoted[end..].strip_prefix('"').unwrap_or("");
                &quoted[..end]
            }
            None => {
                // `or` between words; at the end it is a word.
                let after = rest.get(..2).filter(|w| !negated && w.eq_ignore_ascii_case("or")).map(|_| &rest[2..]);
                let alone = after.filter(|a| !a.starts_with(|c: char| c.is_alphanumeric() || matches!(c, '-' | '_')));
                if let Some(after) = alone.filter(|a| all.is_some() && !a.chars().skip(1).all(char::is_whitespace)) {
                    alternatives.extend(all.take());
                    rest = after;
                    continue;
                }
                let behind = rest.char_indices().skip(1).find(|(_, c)| between(*c) || matches!(c, '"' | ':'));
                let end = behind.map_or(rest.len(), |(at, _)| at);
                let word = &rest[..end];
                rest = &rest[end..];
                word
            }
        };
        let mut one = part(config, &Term { text: piece.to_owned(), ..Term::default() }, Join::Phrase(1))?;
        for _ in 0..std::mem::take(&mut dashes) {
            one = one.negated();
        }
        all = Some(match all.take() {
            Some(before) => before.join(Join::And, one),
            None => one,
        });
    }
    alternatives.extend(all);
    let joined = alternatives.into_iter().reduce(|a, b| a.join(Join::Or, b));
    Ok(asked(joined.map_or_else(TsQuery::default, Part::finish)))
}

/// Arguments of the rank functions: weights first if there are any, the method last.
fn ranked(x: &[Datum], how: fn(&Weights, &TsVector, &TsQuery, i32) -> Result<f32>) -> Result<Datum> {
    let (weights, x) = match &x[0] {
        Datum::Array(given) => (rank::weights(given)?, &x[1..]),
        _ => (WEIGHTS, x),
    };
    let method = x.get(2).map_or(Ok(0), i4)?;
    how(&weights, vector(&x[0])?, query(&x[1])?, method).map(Datum::Float4)
}

/// A valid `json` text without blanks, and with each string that is no key replaced. Keys keep their order, and may repeat.
fn with_strings_replaced(document: &str, replace: &dyn Fn(&str) -> Result<String>) -> Result<String> {
    let (mut out, mut rest) = (String::with_capacity(document.len()), document);
    loop {
        let (before, from_quote) = rest.split_at(rest.find('"').unwrap_or(rest.len()));
        out.extend(before.chars().filter(|c| !c.is_ascii_whitespace()));
        let mut is_escaped = false;
        let is_end = |byte: u8| {
            let ends = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            ends
        };
        let Some(length) = from_quote.bytes().skip(1).position(is_end) else { return Ok(out) };
        let (literal, after) = from_quote.split_at(length + 2);
        let string = crate::types::json::parse(literal)?.as_text().unwrap_or_default();
        let is_key = after.trim_start().starts_with(':');
        crate::types::json::write_string(&mut out, &if is_key { string } else { replace(&string)? });
        rest = after;
    }
}

fn headline(ctx: &EvalContext<'_>, x: &[Datum], named: bool) -> Result<Datum> {
    fn json_headline(json: &mut Jsonb, one: &dyn Fn(&str) -> Result<String>) -> Result<()> {
        match json {
            Jsonb::String(text) => *text = Arc::from(one(text)?),
            Jsonb::Array(all) => all.iter_mut().try_for_each(|j| deeper(|| json_headline(j, one)))?,
            Jsonb::Object(all) => all.iter_mut().try_for_each(|(_, j)| deeper(|| json_headline(j, one)))?,
            _ => {}
        }
        Ok(())
    }
    let (config, x) = configured(ctx, x, named)?;
    let (query, options) = (query(&x[1])?, x.get(2).map_or(Ok(""), text)?);
    let one = |document: &str| headline::headline(&config, document, query, options);
    match &x[0] {
        Datum::Text(document) => one(document).map(txt),
        Datum::Json(document) => Ok(Datum::Json(Arc::from(with_strings_replaced(document, &one)?))),
        d => {
            let mut value = json(d)?;
            json_headline(&mut value, &one)?;
            Ok(Datum::Jsonb(Arc::new(value)))
        }
    }
}

fn joined(x: &[Datum], how: Join) -> Result<Datum> {
    let part = |d: &Datum| query(d).map(|q| Part::from(q.0.clone()));
    Ok(asked(part(&x[0])?.join(how, part(&x[1])?).finish()))
}

/// Whether every term of one query is in the other.
fn contains(whole: &TsQuery, part: &TsQuery) -> bool {
    let terms = whole.terms();
    part.terms().iter().all(|t| terms.iter().any(|w| w.text == t.text))
}

/// `querytree`: the part of a query that an index can look for.
fn indexable(q: &Query) -> Option<Query> {
    deeper(|| match q {
        Query::Term(_) => Some(q.clone()),
        Query::Not(_) => None,
        Query::And(p) | Query::Phrase(p, _) => match (indexable(&p.0), indexable(&p.1)) {
            (Some(a), Some(b)) => Some(match q {
                Query::Phrase(_, n) => Query::Phrase(Box::new((a, b)), *n),
                _ => Query::And(Box::new((a, b))),
            }),
            (a, b) => a.or(b),
        },
        Query::Or(p) => Some(Query::Or(Box::new((indexable(&p.0)?, indexable(&p.1)?)))),
    })
}

/// The lexemes that one dictionary makes of a word; `None` if it does not know the word.
fn lexemes_in(dictionary: language::Dictionary, word: &str) -> Result<Option<Datum>> {
    Ok(match dictionary::ask(dictionary, word)? {
        Answer::Unknown => None,
        Answer::Filtered(word) => Some(text_array(Some(word))),
        Answer::Known(lexeme) => Some(text_array(lexeme)),
    })
}

fn lexize(x: &[Datum]) -> Result<Datum> {
    let id = oid(&x[0])?;
    match language::Dictionary::built_in(id).or_else(|| own::seen()?.search_dictionary(id)) {
        Some(dictionary) => Ok(lexemes_in(dictionary, text(&x[1])?)?.unwrap_or(Datum::Null)),
        None => err(SqlState::UNDEFINED_OBJECT, "text search dictionary does not exist"),
    }
}

type Emit<'a> = dyn FnMut(Vec<Datum>) -> Result<()> + 'a;

/// `ts_debug`
fn debug(ctx: &EvalContext<'_>, x: &[Datum], named: bool, emit: &mut Emit<'_>) -> Result<()> {
    let (config, x) = configured(ctx, x, named)?;
    tokens::tokens(text(&x[0])?, &mut |(kind, token)| {
        let (_, alias, description) = tokens::KINDS[kind as usize - 1];
        let dictionaries = config.dictionaries(kind);
        let mut first = None;
        for (id, dictionary) in &dictionaries {
            if first.is_none() {
                first = lexemes_in(*dictionary, token)?.map(|lexemes| (Datum::Oid(*id), lexemes));
            }
        }
        let (dictionary, lexemes) = first.unwrap_or((Datum::Null, Datum::Null));
        let list = one_dimension(DataType::REGDICTIONARY, dictionaries.iter().map(|(id, _)| Datum::Oid(*id)).collect());
        emit(vec![txt(alias), txt(description), txt(token), list, dictionary, lexemes])
    })
}

/// Only the default parser exists.
fn check_parser(d: &Datum) -> Result<()> {
    match d {
        Datum::Text(name) if &**name == "default" => Ok(()),
        Datum::Oid(3722) => Ok(()),
        Datum::Text(name) => err(SqlState::UNDEFINED_OBJECT, format!("text search parser \"{name}\" does not exist")),
        other => err(SqlState::INTERNAL_ERROR, format!("cache lookup failed for text search parser {}", oid(other)?)),
    }
}

fn token_types(x: &[Datum], emit: &mut Emit<'_>) -> Result<()> {
    check_parser(&x[0])?;
    tokens::KINDS.iter().try_for_each(|(kind, alias, description)| emit(vec![Datum::Int4(*kind as i32), txt(alias), txt(description)]))
}

fn parse(x: &[Datum], emit: &mut Emit<'_>) -> Result<()> {
    check_parser(&x[0])?;
    tokens::tokens(text(&x[1])?, &mut |(kind, token)| emit(vec![Datum::Int4(kind as i32), txt(token)]))
}

/// Comparison operators.
pub(super) const COMPARISON: &[Entry] = six! {
    "tsvector_eq" "tsvector_ne" "tsvector_lt" "tsvector_le" "tsvector_gt" "tsvector_ge": |x| vector(&x[0])?.operator_order(vector(&x[1])?);
    "tsquery_eq" "tsquery_ne" "tsquery_lt" "tsquery_le" "tsquery_gt" "tsquery_ge": |x| query(&x[0])?.operator_order(query(&x[1])?);
};

/// Making documents and queries, and looking for them.
pub(super) const ENTRIES: &[Entry] = &[
    // In FROM, the session runs the query (`routine::table_functions`).
    set("ts_stat1", |_, _, _| Err(SqlError::unsupported("a call of ts_stat outside FROM"))),
    set("ts_stat2", |_, _, _| Err(SqlError::unsupported("a call of ts_stat outside FROM"))),
    s("get_current_ts_config", |c, _| current(c).map(Datum::Oid)),
    s("to_tsvector", |c, x| to_vector(&configured(c, x, false)?.0, text(&x[0])?)),
    s("to_tsvector_byid", |c, x| to_vector(&configured(c, x, true)?.0, text(&x[1])?)),
    s("jsonb_string_to_tsvector", |c, x| json_to_vector(&configured(c, x, false)?.0, &json(&x[0])?, STRINGS)),
    s("json_string_to_tsvector", |c, x| json_to_vector(&configured(c, x, false)?.0, &json(&x[0])?, STRINGS)),
    s("jsonb_string_to_tsvector_byid", |c, x| json_to_vector(&configured(c, x, true)?.0, &json(&x[1])?, STRINGS)),
    s("json_string_to_tsvector_byid", |c, x| json_to_vector(&configured(c, x, true)?.0, &json(&x[1])?, STRINGS)),
    s("jsonb_to_tsvector", |c, x| json_to_vector(&configured(c, x, false)?.0, &json(&x[0])?, parts(jsonb(&x[1])?)?)),
    s("json_to_tsvector", |c, x| json_to_vector(&configured(c, x, false)?.0, &json(&x[0])?, parts(jsonb(&x[1])?)?)),
    s("jsonb_to_tsvector_byid", |c, x| json_to_vector(&configured(c, x, true)?.0, &json(&x[1])?, parts(jsonb(&x[2])?)?)),
    s("json_to_tsvector_byid", |c, x| json_to_vector(&configured(c, x, true)?.0, &json(&x[1])?, parts(jsonb(&x[2])?)?)),
    s("to_tsquery", |c, x| to_query(&configured(c, x, false)?.0, text(&x[0])?)),
    s("to_tsquery_byid", |c, x| to_query(&configured(c, x, true)?.0, text(&x[1])?)),
    s("plainto_tsquery", |c, x| plain_query(&configured(c, x, false)?.0, text(&x[0])?, Join::And)),
    s("plainto_tsquery_byid", |c, x| plain_query(&configured(c, x, true)?.0, text(&x[1])?, Join::And)),
    s("phraseto_tsquery", |c, x| plain_query(&configured(c, x, false)?.0, text(&x[0])?, Join::Phrase(1))),
    s("phraseto_tsquery_byid", |c, x| plain_query(&configured(c, x, true)?.0, text(&x[1])?, Join::Phrase(1))),
    s("websearch_to_tsquery", |c, x| web_query(&configured(c, x, false)?.0, text(&x[0])?)),
    s("websearch_to_tsquery_byid", |c, x| web_query(&configured(c, x, true)?.0, text(&x[1])?)),
    s("ts_match_vq", |_, x| Ok(Datum::Bool(query(&x[1])?.matches(vector(&x[0])?)))),
    s("ts_match_qv", |_, x| Ok(Datum::Bool(query(&x[0])?.matches(vector(&x[1])?)))),
    s("ts_match_tq", |c, x| {
        let document = to_vector(&configured(c, x, false)?.0, text(&x[0])?)?;
        Ok(Datum::Bool(query(&x[1])?.matches(vector(&document)?)))
    }),
    s("ts_match_tt", |c, x| {
        let config = &configured(c, x, false)?.0;
        let (document, asked) = (to_vector(config, text(&x[0])?)?, plain_query(config, text(&x[1])?, Join::And)?);
        Ok(Datum::Bool(query(&asked)?.matches(vector(&document)?)))
    }),
    s("tsvector_cmp", |_, x| Ok(three_way(vector(&x[0])?.operator_order(vector(&x[1])?)))),
    s("tsquery_cmp", |_, x| Ok(three_way(query(&x[0])?.operator_order(query(&x[1])?)))),
    s("tsquery_and", |_, x| joined(x, Join::And)),
    s("tsquery_or", |_, x| joined(x, Join::Or)),
    s("tsquery_phrase", |_, x| joined(x, Join::Phrase(1))),
    s("tsquery_phrase_distance", |_, x| match u16::try_from(i4(&x[2])?) {
        Ok(n) if n <= PLACE_MAX + 1 => joined(x, Join::Phrase(n)),
        _ => Err(invalid(format!("distance in phrase operator must be an integer value between zero and {} inclusive", PLACE_MAX + 1))),
    }),
    s("tsquery_not", |_, x| Ok(asked(Part::from(query(&x[0])?.0.clone()).negated().finish()))),
    s("tsquery_numnode", |_, x| Ok(Datum::Int4(query(&x[0])?.nodes() as i32))),
    s("tsquerytree", |_, x| {
        let Some(whole) = &query(&x[0])?.0 else { return Ok(txt("")) };
        let mut out = String::new();
        match indexable(whole) {
            Some(part) => TsQuery(Some(part)).write(&mut out),
            None => out.push('T'),
        }
        Ok(txt(out))
    }),
    s("tsq_mcontains", |_, x| Ok(Datum::Bool(contains(query(&x[0])?, query(&x[1])?)))),
    s("tsq_mcontained", |_, x| Ok(Datum::Bool(contains(query(&x[1])?, query(&x[0])?)))),
    s("tsquery_rewrite_all", |_, x| {
        let Datum::Array(pairs) = &x[1] else { return Ok(x[0].clone()) };
        let mut whole = query(&x[0])?.0.clone();
        for pair in pairs.elements.chunks(2) {
            let [target, substitute] = pair else { break };
            if target.is_null() || substitute.is_null() {
                continue;
            }
            if let (Some(now), Some(target)) = (&whole, &query(target)?.0) {
                whole = rewrite::rewrite(now, target, query(substitute)?.0.as_ref())?;
            }
        }
        Ok(asked(TsQuery(whole.as_ref().map(rewrite::sorted).transpose()?)))
    }),
    s("tsquery_rewrite", |_, x| {
        let (Some(whole), Some(target)) = (&query(&x[0])?.0, &query(&x[1])?.0) else { return Ok(x[0].clone()) };
        Ok(asked(TsQuery(rewrite::rewrite(whole, target, query(&x[2])?.0.as_ref())?)))
    }),
    s("ts_rank_wttf", |_, x| ranked(x, rank::rank)),
    s("ts_rank_wtt", |_, x| ranked(x, rank::rank)),
    s("ts_rank_ttf", |_, x| ranked(x, rank::rank)),
    s("ts_rank_tt", |_, x| ranked(x, rank::rank)),
    s("ts_rankcd_wttf", |_, x| ranked(x, rank::rank_by_cover)),
    s("ts_rankcd_wtt", |_, x| ranked(x, rank::rank_by_cover)),
    s("ts_rankcd_ttf", |_, x| ranked(x, rank::rank_by_cover)),
    s("ts_rankcd_tt", |_, x| ranked(x, rank::rank_by_cover)),
    s("ts_headline", |c, x| headline(c, x, false)),
    s("ts_headline_opt", |c, x| headline(c, x, false)),
    s("ts_headline_byid", |c, x| headline(c, x, true)),
    s("ts_headline_byid_opt", |c, x| headline(c, x, true)),
    s("ts_headline_jsonb", |c, x| headline(c, x, false)),
    s("ts_headline_jsonb_opt", |c, x| headline(c, x, false)),
    s("ts_headline_jsonb_byid", |c, x| headline(c, x, true)),
    s("ts_headline_jsonb_byid_opt", |c, x| headline(c, x, true)),
    s("ts_headline_json", |c, x| headline(c, x, false)),
    s("ts_headline_json_opt", |c, x| headline(c, x, false)),
    s("ts_headline_json_byid", |c, x| headline(c, x, true)),
    s("ts_headline_json_byid_opt", |c, x| headline(c, x, true)),
    s("ts_lexize", |_, x| lexize(x)),
    set("ts_debug(text)", |c, x, e| debug(c, x, false, e)),
    set("ts_debug(regconfig,text)", |c, x, e| debug(c, x, true, e)),
    set("ts_token_type_byid", |_, x, e| token_types(x, e)),
    set("ts_token_type_byname", |_, x, e| token_types(x, e)),
    set("ts_parse_byid", |_, x, e| parse(x, e)),
    set("ts_parse_byname", |_, x, e| parse(x, e)),
];

pub(super) use vector::ENTRIES as VECTOR;

/// The kinds of token that a text search configuration indexes, each by its number, with the name of its dictionary.
pub fn token_dictionaries(config: u32) -> Vec<(i32, &'static str)> {
    let Ok(config) = dictionary::Config::of(config) else { return vec![] };
    (1..).zip(&tokens::KINDS).filter_map(|(number, (kind, ..))| Some((number, config.dictionary(*kind)?))).collect()
}
