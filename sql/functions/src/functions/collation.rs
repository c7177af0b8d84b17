//! The orders of languages: ICU's collations. A text becomes a sort key, and keys compare by their bytes as the texts do in the language.
//!
//! Indexes store such keys, together with their version ([`super::sort_key`]).

use std::cell::RefCell;

use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_collator::{Collator, CollatorBorrowed};
use icu_locale_core::Locale;
use rustc_hash::FxHashMap;

use super::args::text;
use super::{EvalContext, FunctionBody, FunctionDef, Volatility, icu_case};
use crate::error::{Result, SqlError, SqlState};
use crate::regexp::PatternLocale;
use crate::types::{DataType, Datum, Other, case};

thread_local! {
    /// What the locales mean that this thread has met.
    static KNOWN: RefCell<FxHashMap<String, CollatorBorrowed<'static>>> = RefCell::default();
}

/// `(text, name of a collation)`: the text. It says, until the plan is made, that COLLATE stands there. Nobody can call it by name.
/// With a third argument the collation is implicit, like that of a column.
pub static COLLATED: FunctionDef = function("collate", DataType::TEXT, |_, x| Ok(x[0].clone()));

/// `(text, locale, whether different texts may be equal)`: the sort key; of an array of texts, an array of keys. It has no name in SQL.
pub static SORT_KEY: FunctionDef = function("sort_key", DataType::BYTEA, |_, x| {
    let locale = x[1].as_str().ok_or_else(|| SqlError::internal("a sort key without a locale"))?;
    let by_bytes_last = x[2] != Datum::Bool(true);
    let Datum::Array(texts) = &x[0] else { return key_of(&x[0], DataType::TEXT, locale, by_bytes_last) };
    keys_of(texts, locale, by_bytes_last)
});

/// `(locale, whether different texts may be equal, arguments of array_sort…)`: `array_sort` under a collation of ICU. It has no name in SQL.
pub static COLLATED_ARRAY_SORT: FunctionDef = function("collated_array_sort", DataType::ANYARRAY, |_, x| {
    let keys = keys_of(super::args::array(&x[2])?, text(&x[0])?, x[1] != Datum::Bool(true))?;
    super::pg18::arrays::sort(&x[2], &keys, &x[3..])
});

fn keys_of(texts: &crate::types::Array, locale: &str, by_bytes_last: bool) -> Result<Datum> {
    let elements = texts.elements.iter().map(|text| key_of(text, texts.element, locale, by_bytes_last)).collect::<Result<_>>()?;
    Ok(Datum::Array(crate::types::Array { element: DataType::BYTEA, dims: texts.dims.clone(), elements }.into()))
}

fn key_of(value: &Datum, ty: DataType, locale: &str, by_bytes_last: bool) -> Result<Datum> {
    let of_citext = citext(value).map(|text| folded(text, PatternLocale::Default));
    let Some(text) = of_citext.as_deref().or(value.as_str()) else { return Ok(Datum::Null) };
    let text = if ty == DataType::BPCHAR { text.trim_end_matches(' ') } else { text };
    let mut key = sort_key(locale, text)?;
    if by_bytes_last {
        // What the language does not tell apart is ordered by its bytes. No key has a zero in it.
        key.push(0);
        key.extend_from_slice(text.as_bytes());
    }
    Ok(Datum::Bytea(key.into()))
}

/// `(text, name of a function)`: the text with those i and I already changed whose case that function would change wrongly in Turkish and Azerbaijani.
/// There the capital of i is İ, and the small letter of I is ı. Nobody can call it by name.
pub static TURKIC: FunctionDef = function("turkic", DataType::TEXT, |_, x| {
    let (Some(text), Some(function)) = (x[0].as_str(), x[1].as_str()) else { return Err(SqlError::internal("the case of no text")) };
    let mut in_word = false;
    let changed = text.chars().map(|c| {
        let capital = function == "upper" || function == "initcap" && !in_word;
        in_word = c.is_alphanumeric();
        match (c, capital) {
            ('i', true) => 'İ',
            ('I', false) => 'ı',
            ('İ', false) => 'i',
            _ => c,
        }
    });
    Ok(Datum::text(changed.collect::<String>()))
});

/// `(text, name of a function)`: what `lower`, `upper` or `initcap` yields under the collation `C`, where only ASCII has letters. It has no name in SQL.
pub static ASCII_CASE: FunctionDef = function("ascii_case", DataType::TEXT, |_, x| {
    let function = text(&x[1])?;
    let mut in_word = false;
    let changed = text(&x[0])?.chars().map(|c| {
        let capital = function == "upper" || function == "initcap" && !in_word;
        in_word = c.is_ascii_alphanumeric();
        if capital { c.to_ascii_uppercase() } else { c.to_ascii_lowercase() }
    });
    Ok(Datum::text(changed.collect::<String>()))
});

/// `(text, name of a function, locale)`: what `lower`, `upper` or `initcap` yields under a collation of ICU. It has no name in SQL.
pub static ICU_CASE: FunctionDef = function("icu_case", DataType::TEXT, |_, x| {
    let change = match text(&x[1])? {
        "upper" => icu_case::upper,
        "lower" => icu_case::lower,
        "casefold" => icu_case::fold,
        _ => icu_case::initcap,
    };
    Ok(Datum::text(change(text(&x[0])?, text(&x[2])?)))
});

/// `(pattern, locale)`: the pattern, or an array of patterns, with the mark of a [`PatternLocale`]. It has no name in SQL.
pub static PATTERN_LOCALE: FunctionDef = function("pattern_locale", DataType::TEXT, |_, x| Ok(marked(&x[0], text(&x[1])?)));

fn marked(value: &Datum, locale: &str) -> Datum {
    if let Datum::Array(patterns) = value {
        let elements = patterns.elements.iter().map(|pattern| marked(pattern, locale)).collect();
        return Datum::Array(crate::types::Array { element: patterns.element, dims: patterns.dims.clone(), elements }.into());
    }
    match citext(value) {
        Some(pattern) => Other::CiText(PatternLocale::mark(locale, pattern).into()).into(),
        None => value.as_str().map_or(Datum::Null, |pattern| Datum::text(PatternLocale::mark(locale, pattern))),
    }
}

fn citext(value: &Datum) -> Option<&str> {
    let Datum::Other(other) = value else { return None };
    if let Other::CiText(text) | Other::FoldedCiText(text, _) = &**other { Some(text) } else { None }
}

/// A text in lower case, for a comparison with a pattern of this locale.
pub(super) fn folded(text: &str, locale: PatternLocale<'_>) -> String {
    match locale {
        PatternLocale::Icu(locale) => icu_case::lower(text, locale),
        PatternLocale::Default => case::unicode_lower_text(text),
        PatternLocale::Ascii => text.to_ascii_lowercase(),
    }
}

/// Whether the language of a locale has a dotted and a dotless i.
pub fn is_turkic(locale: &str) -> bool {
    locale.split(['-', '_', '@']).next().is_some_and(|language| ["tr", "az"].iter().any(|name| language.eq_ignore_ascii_case(name)))
}

const fn function(name: &'static str, returns: DataType, body: fn(&mut EvalContext<'_>, &[Datum]) -> Result<Datum>) -> FunctionDef {
    let (volatility, body) = (Volatility::Immutable, FunctionBody::Scalar(body));
    FunctionDef { oid: 0, name, args: &[], variadic: true, optional: 0, returns, strict: true, volatility, body }
}

/// The sort key of a text. It has no zero byte.
///
/// # Errors
/// ICU has no such locale.
pub fn sort_key(locale: &str, text: &str) -> Result<Vec<u8>> {
    KNOWN.with_borrow_mut(|known| {
        if !known.contains_key(locale) {
            known.insert(locale.to_owned(), collator(locale)?);
        }
        let mut key = Vec::with_capacity(text.len() * 2 + 8);
        if let Some(collator) = known.get(locale) {
            let Ok(()) = collator.write_sort_key_to(text, &mut key);
        }
        Ok(key)
    })
}

/// The collator for a new collation or database, whose locale is such as `de-u-co-phonebk`, `und-u-ks-level2` or `de@collation=phonebook`.
///
/// # Errors
/// The locale is invalid, or has an attribute that would be ignored.
pub fn open(locale: &str) -> Result<CollatorBorrowed<'static>> {
    let collator = collator(locale)?;
    for (key, value) in keywords(&language_tag(locale).unwrap_or_default()) {
        match (key.as_str(), value.as_str()) {
            ("kn", "" | "true" | "false") | ("kf", "upper" | "lower" | "false") => {}
            ("kn" | "kf", _) => return Err(unsupported_attribute(&key, &value)),
            _ => {}
        }
    }
    Ok(collator)
}

fn unsupported_attribute(key: &str, value: &str) -> SqlError {
    SqlError::unsupported(format!("the collation attribute {key}-{value}"))
}

/// ICU ignores unknown values of `kn` and `kf`. Earlier releases stored such locales, and their indexes need the same order.
fn collator(locale: &str) -> Result<CollatorBorrowed<'static>> {
    let invalid = || SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("could not open collator for locale \"{locale}\""));
    let tag = language_tag(locale).ok_or_else(invalid)?;
    let parsed = Locale::try_from_str(&tag).map_err(|_| invalid())?;
    let mut options = CollatorOptions::default();
    for (key, value) in keywords(&tag) {
        match (key.as_str(), value.as_str()) {
            ("ks", "level1") => options.strength = Some(Strength::Primary),
            ("ks", "level2") => options.strength = Some(Strength::Secondary),
            ("ks", "level3") => options.strength = Some(Strength::Tertiary),
            ("ks", "level4") => options.strength = Some(Strength::Quaternary),
            ("ks", "identic") => options.strength = Some(Strength::Identical),
            ("ka", "noignore") => options.alternate_handling = Some(AlternateHandling::NonIgnorable),
            ("ka", "shifted") => options.alternate_handling = Some(AlternateHandling::Shifted),
            ("kc", "" | "true") => options.case_level = Some(CaseLevel::On),
            ("kc", "false") => options.case_level = Some(CaseLevel::Off),
            ("kv", "space") => options.max_variable = Some(MaxVariable::Space),
            ("kv", "punct") => options.max_variable = Some(MaxVariable::Punctuation),
            ("kv", "symbol") => options.max_variable = Some(MaxVariable::Symbol),
            ("kv", "currency") => options.max_variable = Some(MaxVariable::Currency),
            ("ks" | "ka" | "kc" | "kv" | "kb" | "kk" | "kr" | "vt", _) => return Err(unsupported_attribute(&key, &value)),
            // `co`, `kf` and `kn` are read with the locale.
            _ => {}
        }
    }
    Collator::try_new(parsed.into(), options).map_err(|_| invalid())
}

/// Keys and values of ICU's own notation, and the same in a language tag.
const LONG_WORDS: [(&str, &str); 21] = [
    ("collation", "co"),
    ("colalternate", "ka"),
    ("colbackwards", "kb"),
    ("colcaselevel", "kc"),
    ("colcasefirst", "kf"),
    ("colnormalization", "kk"),
    ("colnumeric", "kn"),
    ("colreorder", "kr"),
    ("colstrength", "ks"),
    ("maxvariable", "kv"),
    ("primary", "level1"),
    ("secondary", "level2"),
    ("tertiary", "level3"),
    ("quaternary", "level4"),
    ("identical", "identic"),
    ("non-ignorable", "noignore"),
    ("yes", "true"),
    ("no", "false"),
    ("phonebook", "phonebk"),
    ("traditional", "trad"),
    ("dictionary", "dict"),
];

/// A locale as a language tag in small letters: `de_AT@colStrength=primary` is `de-at-u-ks-level1`. `None`: an attribute has no value, or is unknown.
pub(super) fn language_tag(locale: &str) -> Option<String> {
    let lower = locale.to_lowercase().replace('_', "-");
    let (language, attributes) = lower.split_once('@').unwrap_or((&lower, ""));
    let mut tag = if language.is_empty() { "und" } else { language }.to_owned();
    if !attributes.is_empty() {
        tag.push_str("-u");
    }
    let short = |word: &str| LONG_WORDS.iter().find(|(long, _)| *long == word).map(|(_, short)| *short);
    for attribute in attributes.split_terminator(';') {
        let (key, value) = attribute.split_once('=')?;
        tag.push_str(&format!("-{}-{}", short(key)?, short(value).unwrap_or(value)));
    }
    Some(tag)
}

/// What stands behind `-u-` in a language tag: keys of two characters, each with its value.
fn keywords(tag: &str) -> Vec<(String, String)> {
    let Some((_, extension)) = tag.split_once("-u-") else { return vec![] };
    let mut out: Vec<(String, String)> = vec![];
    for part in extension.split('-').take_while(|part| part.len() != 1) {
        match out.last_mut() {
            _ if part.len() == 2 => out.push((part.to_owned(), String::new())),
            Some((_, value)) if value.is_empty() => part.clone_into(value),
            Some((_, value)) => value.push_str(&format!("-{part}")),
            None => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sorted(locale: &str, texts: &str) -> String {
        let mut texts: Vec<&str> = texts.split(' ').collect();
        texts.sort_by_key(|text| sort_key(locale, text).unwrap());
        texts.join(" ")
    }

    /// The right orders are those of PostgreSQL 15 with ICU.
    #[test]
    fn languages_have_their_orders() {
        assert_eq!(sorted("und", "b A a B ä z"), "a A ä b B z");
        assert_eq!(sorted("sv", "z ö ä å a"), "a z å ä ö");
        assert_eq!(sorted("de", "z ö ä a"), "a ä ö z");
        assert_eq!((sorted("de", "Äz Af"), sorted("de-u-co-phonebk", "Af Äz")), ("Af Äz".into(), "Äz Af".into()));
        assert_eq!(sorted("en-u-kn-true", "a10 a9 a1"), "a1 a9 a10");
        assert_eq!(sorted("und-u-kf-upper", "a A b B"), "A a B b");
    }

    #[test]
    fn attributes_say_what_is_equal() {
        let equal = |locale: &str, a: &str, b: &str| sort_key(locale, a).unwrap() == sort_key(locale, b).unwrap();
        assert!(equal("und-u-ks-level2", "ANDREW", "Andrew") && !equal("und-u-ks-level2", "a", "ä"));
        assert!(equal("und-u-ks-level1", "a", "Ä") && !equal("und-u-ks-level1-kc-true", "a", "Ä"));
        assert!(!equal("und", "ANDREW", "Andrew"));
        assert!(equal("@colStrength=primary;colCaseLevel=yes", "a", "ä") && !equal("@colStrength=primary;colCaseLevel=yes", "a", "A"));
        assert!(open("@colStrength").is_err() && open("de@colour=red").is_err());
        assert!(open("no locale at all").is_err() && open("und-u-kb-true").is_err());
    }

    #[test]
    fn only_a_stored_locale_may_have_an_ignored_attribute() {
        for locale in ["und-u-kn-yes", "@colNumeric=off", "und-u-kf-first", "und-u-kf"] {
            assert_eq!(open(locale).err().map(|error| error.code), Some(SqlState::FEATURE_NOT_SUPPORTED), "{locale}");
            assert_eq!(sorted(locale, "A9 a9 a10"), "a10 a9 A9", "{locale}");
        }
        for locale in ["und-u-kn", "und-u-kn-false", "@colNumeric=yes;colCaseFirst=no", "da-u-kf-lower"] {
            assert!(open(locale).is_ok(), "{locale}");
        }
    }
}
