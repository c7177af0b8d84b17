//! `citext`: texts that compare, and are searched, without regard to case. All other string functions take them as texts.

use crate::error::Result;
use crate::functions::args::{Entry, mismatch, one_dimension, s, text_array, txt};
use crate::functions::collation::folded;
use crate::functions::compare::{six, three_way};
use crate::functions::order::order;
use crate::functions::{icu_case, regexp, text_basic};
use crate::regexp::{PatternLocale, options};
use crate::types::{DataType, Datum, Other, case};

fn text(d: &Datum) -> Result<&str> {
    match d {
        Datum::Text(s) => Ok(s),
        Datum::Other(o) if let Other::CiText(s) | Other::FoldedCiText(s, _) = &**o => Ok(s),
        _ => Err(mismatch("citext", d)),
    }
}

fn like(x: &[Datum]) -> Result<bool> {
    crate::functions::like::matches_folded(text(&x[0])?, text(&x[1])?)
}

fn regex(x: &[Datum]) -> Result<bool> {
    crate::functions::regexp::matches_text(text(&x[0])?, text(&x[1])?, true)
}

/// The arguments for a regular expression function of `text`. The flags follow the first `required`, and ignore case unless they say `c`.
fn ignoring_case(x: &[Datum], required: usize) -> Result<Vec<Datum>> {
    let flags = x.get(required).map(text).transpose()?.unwrap_or_default();
    let flags = txt(if flags.contains('c') { flags.to_owned() } else { format!("{flags}i") });
    x.iter().take(required).map(|arg| text(arg).map(txt)).chain([Ok(flags)]).collect()
}

fn regexp_replace(x: &[Datum]) -> Result<Datum> {
    let x = ignoring_case(x, 3)?;
    let flags = options(text(&x[3])?)?;
    regexp::replace(&x, flags, 1, i32::from(!flags.global))
}

fn translate(x: &[Datum]) -> Result<Datum> {
    let ((locale, from), to) = (PatternLocale::of(text(&x[1])?), text(&x[2])?);
    let lower = text_basic::translate(text(&x[0])?, &folded(from, locale), to)?;
    let upper: String = match locale {
        PatternLocale::Default => from.chars().map(case::upper).collect(),
        PatternLocale::Ascii => from.to_ascii_uppercase(),
        PatternLocale::Icu(locale) => icu_case::upper(from, locale),
    };
    text_basic::translate(text(&lower)?, &upper, to)
}

/// Byte places where a text is found in another, in whatever case.
fn places(subject: &str, wanted: &str) -> Vec<std::ops::Range<usize>> {
    let (locale, wanted) = PatternLocale::of(wanted);
    let push_small = |small: &mut String, c: char| match locale {
        PatternLocale::Ascii => small.push(c.to_ascii_lowercase()),
        _ => small.push(case::lower(c)),
    };
    let wanted = folded(wanted, if locale == PatternLocale::Ascii { locale } else { PatternLocale::Default });
    let mut out = Vec::new();
    let mut at = 0;
    while !wanted.is_empty() && at < subject.len() {
        // Letters may change their length with their case: so many characters that their small forms are as long.
        let mut small = String::new();
        let end = subject[at..].char_indices().find_map(|(i, c)| {
            push_small(&mut small, c);
            (small.len() >= wanted.len()).then_some(at + i + c.len_utf8())
        });
        match end {
            Some(end) if small == wanted => {
                out.push(at..end);
                at = end;
            }
            Some(_) => at += subject[at..].chars().next().map_or(1, char::len_utf8),
            None => break,
        }
    }
    out
}

fn split(subject: &str, separator: &str) -> Vec<String> {
    let mut last = 0;
    let mut out: Vec<String> = Vec::new();
    for place in places(subject, separator) {
        out.push(subject[last..place.start].to_owned());
        last = place.end;
    }
    out.push(subject[last..].to_owned());
    out
}

pub(in crate::functions) const COMPARISON: &[Entry] = six! {
    "citext_eq" "citext_ne" "citext_lt" "citext_le" "citext_gt" "citext_ge": |x| order(&x[0], &x[1])?;
};

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("citext_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("citext_larger", |_, x| Ok(if order(&x[0], &x[1])?.is_gt() { x[0].clone() } else { x[1].clone() })),
    s("citext_smaller", |_, x| Ok(if order(&x[0], &x[1])?.is_lt() { x[0].clone() } else { x[1].clone() })),
    s("citext_like", |_, x| like(x).map(Datum::Bool)),
    s("citext_notlike", |_, x| like(x).map(|b| Datum::Bool(!b))),
    s("citext_regex", |_, x| regex(x).map(Datum::Bool)),
    s("citext_notregex", |_, x| regex(x).map(|b| Datum::Bool(!b))),
    s("citext_strpos", |_, x| {
        let subject = text(&x[0])?;
        Ok(Datum::Int4(places(subject, text(&x[1])?).first().map_or(0, |p| subject[..p.start].chars().count() as i32 + 1)))
    }),
    s("citext_replace", |_, x| {
        let (subject, from, to) = (text(&x[0])?, text(&x[1])?, text(&x[2])?);
        Ok(txt(if from.is_empty() { subject.replace("", to) } else { split(subject, from).join(to) }))
    }),
    // Unlike that of `text`, it is NULL for a position without a field.
    s("citext_split_part", |_, x| {
        let (subject, separator) = (text(&x[0])?, text(&x[1])?);
        let parts = if separator.is_empty() && !subject.is_empty() {
            subject.chars().map(String::from).collect()
        } else {
            split(subject, separator)
        };
        let at = usize::try_from(crate::functions::args::i4(&x[2])?).ok().and_then(|position| position.checked_sub(1));
        Ok(at.and_then(|at| parts.get(at)).map_or(Datum::Null, |part| txt(part.as_str())))
    }),
    s("citext_regexp_match", |_, x| regexp::first_match(&ignoring_case(x, 2)?)),
    regexp::set("citext_regexp_matches", |_, x, emit| regexp::all_matches(&ignoring_case(x, 2)?, emit)),
    s("citext_regexp_replace", |_, x| regexp_replace(x)),
    s("citext_regexp_split_to_array", |_, x| {
        Ok(one_dimension(DataType::TEXT, regexp::pieces(&ignoring_case(x, 2)?, "regexp_split_to_array")?))
    }),
    regexp::set("citext_regexp_split_to_table", |_, x, emit| {
        regexp::pieces(&ignoring_case(x, 2)?, "regexp_split_to_table")?.into_iter().try_for_each(|piece| emit(vec![piece]))
    }),
    s("citext_translate", |_, x| translate(x)),
    s("citext_string_to_array", |_, x| Ok(text_array(split(text(&x[0])?, text(&x[1])?)))),
];
