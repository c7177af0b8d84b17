//! Regular expressions: the functions and operators.

use std::ops::Range;

use regex_syntax::hir::Hir;

use super::FunctionBody;
use super::args::{Entry, err, i4, invalid, one_dimension, opt, s, text, txt};
use crate::error::{Result, SqlError, SqlState};
use crate::regexp::{Found, Options, PatternLocale, Wanted, compile, options, parse};
use crate::types::other::jsonpath::RegexFlags;
use crate::types::{DataType, Datum};

fn matches(x: &[Datum], insensitive: bool) -> Result<bool> {
    matches_text(text(&x[0])?, text(&x[1])?, insensitive)
}

/// Whether a text matches a pattern.
pub(super) fn matches_text(subject: &str, pattern: &str, insensitive: bool) -> Result<bool> {
    compile(pattern, Options { insensitive, ..Options::default() })?.is_match(subject)
}

/// A pattern as a tree, from which can be read what every text has that matches. `None`: it looks around or refers back.
pub(super) fn tree(pattern: &str, insensitive: bool) -> Result<Option<Hir>> {
    parse(pattern, Options { insensitive, ..Options::default() })
}

/// Whether a text matches a `like_regex` pattern of `jsonpath`.
///
/// # Errors
/// `2201B`
pub fn like_regex(subject: &str, pattern: &str, flags: RegexFlags) -> Result<bool> {
    if !(subject.is_ascii() && pattern.is_ascii()) && crate::types::case::has_ascii_letters() {
        return compile(&PatternLocale::mark(PatternLocale::ASCII_NAME, pattern), flags.options())?.is_match(subject);
    }
    compile(pattern, flags.options())?.is_match(subject)
}

fn part(subject: &str, found: &Found, group: usize) -> Datum {
    found.group(group).map_or(Datum::Null, |range| txt(&subject[range]))
}

/// The groups of a match as `text[]`, or the whole match if there are none.
fn groups(subject: &str, found: &Found) -> Datum {
    let which = if found.groups() == 0 { 0..=0 } else { 1..=found.groups() };
    one_dimension(DataType::TEXT, which.map(|i| part(subject, found, i)).collect())
}

/// Options of a function that must not be given `g`.
fn not_global(flags: &str, function: &str) -> Result<Options> {
    let o = options(flags)?;
    if o.global {
        let e = invalid(format!("{function}() does not support the \"global\" option"));
        return Err(if function == "regexp_match" { e.hint("Use the regexp_matches function instead.") } else { e });
    }
    Ok(o)
}

/// `\1`, `\&`, `\\` of a replacement.
fn expand(template: &str, subject: &str, found: &Found, out: &mut String) -> Result<()> {
    let mut chars = template.chars();
    while let Some(ch) = chars.next() {
        if ch != '\\' {
            out.push(ch);
            continue;
        }
        match chars.next() {
            Some(d @ '1'..='9') => out.push_str(found.group(d as usize - '0' as usize).map_or("", |range| &subject[range])),
            Some('&') => out.push_str(&subject[found.whole()]),
            Some('\\') | None => out.push('\\'),
            Some(other) => {
                out.push('\\');
                out.push(other);
            }
        }
        super::text_basic::check_length(out.len())?;
    }
    Ok(())
}

/// Byte offset of the character position `start` (from one), past the end if beyond.
fn start_offset(s: &str, start: i32) -> Option<usize> {
    let n = start as usize - 1;
    s.char_indices().map(|(i, _)| i).chain([s.len()]).nth(n)
}

/// The span of a group in the `n`-th match from the character position `start`. In a pattern without groups, group 1 is the match.
fn nth(x: &[Datum], o: Options, start: i32, n: i32, group: i32) -> Result<Option<Range<usize>>> {
    let (subject, re) = (text(&x[0])?, compile(text(&x[1])?, o)?);
    let Some(from) = start_offset(subject, start) else { return Ok(None) };
    let (mut left, mut result) = (n, None);
    re.each(subject, from, if group == 0 { Wanted::Span } else { Wanted::Groups }, |found| {
        left -= 1;
        if left == 0 {
            result = found.group(if group == 1 && found.groups() == 0 { 0 } else { group as usize });
        }
        Ok(left > 0)
    })?;
    Ok(result)
}

/// Replaces the `n`-th match from `start`, or all for `n` = 0.
pub(super) fn replace(x: &[Datum], o: Options, start: i32, n: i32) -> Result<Datum> {
    let (subject, re, template) = (text(&x[0])?, compile(text(&x[1])?, o)?, text(&x[2])?);
    let Some(from) = start_offset(subject, start) else { return Ok(x[0].clone()) };
    let (mut out, mut last, mut seen) = (String::new(), 0, 0);
    let names_group = template.as_bytes().windows(2).any(|pair| matches!(pair, [b'\\', b'1'..=b'9']));
    re.each(subject, from, if names_group { Wanted::Groups } else { Wanted::Span }, |found| {
        seen += 1;
        if n > 0 && seen != n {
            return Ok(true);
        }
        let whole = found.whole();
        out.push_str(&subject[last..whole.start]);
        expand(template, subject, &found, &mut out)?;
        last = whole.end;
        super::text_basic::check_length(out.len())?;
        Ok(n == 0)
    })?;
    out.push_str(&subject[last..]);
    super::text_basic::check_length(out.len())?;
    Ok(txt(out))
}

fn positive(v: i32, name: &str, least: i32) -> Result<i32> {
    if v < least { Err(invalid(format!("invalid value for parameter \"{name}\": {v}"))) } else { Ok(v) }
}

/// The pieces between matches; an empty match at the very start or end, or right after a match, does not split.
pub(super) fn pieces(x: &[Datum], function: &str) -> Result<Vec<Datum>> {
    let flags = opt(x, 2).map(text).transpose()?.unwrap_or("");
    let re = compile(text(&x[1])?, not_global(flags, function)?)?;
    let subject = text(&x[0])?;
    let (mut out, mut last) = (Vec::new(), 0);
    re.each(subject, 0, Wanted::Span, |found| {
        crate::cancel::check()?;
        let whole = found.whole();
        if whole.start < subject.len() && whole.end > last {
            out.push(txt(&subject[last..whole.start]));
            last = whole.end;
        }
        Ok(true)
    })?;
    out.push(txt(&subject[last..]));
    Ok(out)
}

fn number(x: &[Datum], i: usize, name: &str, default: i32, least: i32) -> Result<i32> {
    x.get(i).map_or(Ok(default), |d| positive(i4(d)?, name, least))
}

/// `regexp_instr(string, pattern, start, N, endoption, flags, subexpr)`.
fn instr(x: &[Datum]) -> Result<Datum> {
    let (start, n) = (number(x, 2, "start", 1, 1)?, number(x, 3, "n", 1, 1)?);
    let end = number(x, 4, "endoption", 0, 0)?;
    if end > 1 {
        return Err(invalid(format!("invalid value for parameter \"endoption\": {end}")));
    }
    let o = not_global(x.get(5).map(text).transpose()?.unwrap_or(""), "regexp_instr")?;
    let group = number(x, 6, "subexpr", 0, 0)?;
    let found = nth(x, o, start, n, group)?;
    let subject = text(&x[0])?;
    Ok(Datum::Int4(found.map_or(0, |m| subject[..if end == 1 { m.end } else { m.start }].chars().count() as i32 + 1)))
}

/// `regexp_substr(string, pattern, start, N, flags, subexpr)`.
fn substr(x: &[Datum]) -> Result<Datum> {
    let (start, n) = (number(x, 2, "start", 1, 1)?, number(x, 3, "n", 1, 1)?);
    let o = not_global(x.get(4).map(text).transpose()?.unwrap_or(""), "regexp_substr")?;
    let group = number(x, 5, "subexpr", 0, 0)?;
    let subject = text(&x[0])?;
    Ok(nth(x, o, start, n, group)?.map_or(Datum::Null, |span| txt(&subject[span])))
}

/// `substring(string from pattern)`: the first group if there is one, else the match.
fn regex_substring(subject: &str, pattern: &str) -> Result<Datum> {
    let found = compile(pattern, Options::default())?.find(subject, Wanted::Groups)?;
    Ok(found.map_or(Datum::Null, |found| part(subject, &found, usize::from(found.groups() > 0))))
}

/// A `SIMILAR TO` pattern as a regular expression. `escape` None: backslash.
///
/// # Errors
/// `22019`/`2200C` for bad escapes.
pub fn similar_to_regexp(pattern: &str, escape: Option<&str>) -> Result<String> {
    let escape = match escape {
        None => Some('\\'),
        Some("") => None,
        Some(e) if e.chars().count() == 1 => e.chars().next(),
        Some(_) => {
            return Err(SqlError::new(SqlState::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
                .hint("Escape string must be empty or one character."));
        }
    };
    let mut out = String::from("^(?:");
    let (mut after_escape, mut quotes) = (false, 0);
    // The open brackets, as in `[[:alpha:]`, and where in `out` the outermost one has its members.
    let (mut brackets, mut members) = (0, 0);
    for c in pattern.chars() {
        if after_escape {
            if c == '"' && brackets == 0 {
                match quotes {
                    0 => out.push_str("){1,1}?("),
                    1 => out.push_str("){1,1}(?:"),
                    _ => {
                        return err(
                            SqlState::of("2200C"),
                            "SQL regular expression may not contain more than two escape-double-quote separators",
                        );
                    }
                }
                quotes += 1;
            } else {
                out.push('\\');
                out.push(c);
            }
            after_escape = false;
        } else if Some(c) == escape {
            after_escape = true;
        } else if brackets > 0 {
            match c {
                '[' => brackets += 1,
                ']' if !matches!(&out[members..], "" | "^") => brackets -= 1,
                _ => {}
            }
            if c == '\\' {
                out.push('\\');
            }
            out.push(c);
        } else {
            match c {
                '[' => {
                    out.push(c);
                    brackets = 1;
                    members = out.len();
                }
                '%' => out.push_str(".*"),
                '_' => out.push('.'),
                '(' => out.push_str("(?:"),
                '\\' | '.' | '^' | '$' => {
                    out.push('\\');
                    out.push(c);
                }
                c => out.push(c),
            }
        }
    }
    out.push_str(")$");
    Ok(out)
}

pub(super) fn all_matches(x: &[Datum], emit: &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()> {
    let o = options(opt(x, 2).map(text).transpose()?.unwrap_or(""))?;
    let subject = text(&x[0])?;
    compile(text(&x[1])?, o)?.each(subject, 0, Wanted::Groups, |found| {
        emit(vec![groups(subject, &found)])?;
        Ok(o.global)
    })
}

pub(super) fn first_match(x: &[Datum]) -> Result<Datum> {
    let re = compile(text(&x[1])?, not_global(x.get(2).map(text).transpose()?.unwrap_or(""), "regexp_match")?)?;
    let subject = text(&x[0])?;
    Ok(re.find(subject, Wanted::Groups)?.map_or(Datum::Null, |found| groups(subject, &found)))
}

fn count(x: &[Datum]) -> Result<Datum> {
    let start = number(x, 2, "start", 1, 1)?;
    let o = not_global(x.get(3).map(text).transpose()?.unwrap_or(""), "regexp_count")?;
    let (subject, re) = (text(&x[0])?, compile(text(&x[1])?, o)?);
    let mut n = 0;
    if let Some(from) = start_offset(subject, start) {
        re.each(subject, from, Wanted::Span, |_| {
            n += 1;
            Ok(true)
        })?;
    }
    Ok(Datum::Int4(n))
}

fn replace_extended(x: &[Datum]) -> Result<Datum> {
    let start = positive(i4(&x[3])?, "start", 1)?;
    let n = x.get(4).map(|d| positive(i4(d)?, "n", 0)).transpose()?.unwrap_or(1);
    let mut o = options(x.get(5).map(text).transpose()?.unwrap_or(""))?;
    // An explicit N overrides `g`.
    o.global = false;
    replace(x, o, start, n)
}

pub(super) const fn set(
    key: &'static str,
    rows: fn(&mut super::EvalContext<'_>, &[Datum], &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()>,
) -> Entry {
    (key, FunctionBody::Set { rows, columns: &[] })
}

pub(super) const ENTRIES: &[Entry] = &[
    s("textregexeq", |_, x| matches(x, false).map(Datum::Bool)),
    s("nameregexeq", |_, x| matches(x, false).map(Datum::Bool)),
    s("textregexne", |_, x| matches(x, false).map(|b| Datum::Bool(!b))),
    s("nameregexne", |_, x| matches(x, false).map(|b| Datum::Bool(!b))),
    s("texticregexeq", |_, x| matches(x, true).map(Datum::Bool)),
    s("nameicregexeq", |_, x| matches(x, true).map(Datum::Bool)),
    s("texticregexne", |_, x| matches(x, true).map(|b| Datum::Bool(!b))),
    s("nameicregexne", |_, x| matches(x, true).map(|b| Datum::Bool(!b))),
    s("regexp_match", |_, x| first_match(x)),
    s("regexp_match_no_flags", |_, x| first_match(x)),
    set("regexp_matches", |_, x, emit| all_matches(x, emit)),
    set("regexp_matches_no_flags", |_, x, emit| all_matches(x, emit)),
    s("textregexreplace_noopt", |_, x| replace(x, Options::default(), 1, 1)),
    s("textregexreplace", |_, x| {
        let flags = text(&x[3])?;
        if flags.starts_with(|c: char| c.is_ascii_digit()) {
            return Err(invalid(format!("invalid regular expression option: \"{}\"", &flags[..1]))
                .hint("If you meant to use regexp_replace() with a start parameter, cast the fourth argument to integer explicitly."));
        }
        let o = options(flags)?;
        replace(x, o, 1, i32::from(!o.global))
    }),
    s("textregexreplace_extended", |_, x| replace_extended(x)),
    s("textregexreplace_extended_no_flags", |_, x| replace_extended(x)),
    s("textregexreplace_extended_no_n", |_, x| replace_extended(x)),
    s("regexp_split_to_array", |_, x| pieces(x, "regexp_split_to_array").map(|v| one_dimension(DataType::TEXT, v))),
    s("regexp_split_to_array_no_flags", |_, x| pieces(x, "regexp_split_to_array").map(|v| one_dimension(DataType::TEXT, v))),
    set("regexp_split_to_table", |_, x, emit| pieces(x, "regexp_split_to_table")?.into_iter().try_for_each(|v| emit(vec![v]))),
    set("regexp_split_to_table_no_flags", |_, x, emit| pieces(x, "regexp_split_to_table")?.into_iter().try_for_each(|v| emit(vec![v]))),
    s("regexp_count", |_, x| count(x)),
    s("regexp_count_no_start", |_, x| count(x)),
    s("regexp_count_no_flags", |_, x| count(x)),
    s("regexp_like", |_, x| compile(text(&x[1])?, not_global(text(&x[2])?, "regexp_like")?)?.is_match(text(&x[0])?).map(Datum::Bool)),
    s("regexp_like_no_flags", |_, x| matches(x, false).map(Datum::Bool)),
    s("regexp_instr", |_, x| instr(x)),
    s("regexp_instr_no_start", |_, x| instr(x)),
    s("regexp_instr_no_n", |_, x| instr(x)),
    s("regexp_instr_no_endoption", |_, x| instr(x)),
    s("regexp_instr_no_flags", |_, x| instr(x)),
    s("regexp_instr_no_subexpr", |_, x| instr(x)),
    s("regexp_substr", |_, x| substr(x)),
    s("regexp_substr_no_start", |_, x| substr(x)),
    s("regexp_substr_no_n", |_, x| substr(x)),
    s("regexp_substr_no_flags", |_, x| substr(x)),
    s("regexp_substr_no_subexpr", |_, x| substr(x)),
    s("textregexsubstr", |_, x| regex_substring(text(&x[0])?, text(&x[1])?)),
    s("substring(text,text,text)", |_, x| regex_substring(text(&x[0])?, &similar_to_regexp(text(&x[1])?, Some(text(&x[2])?))?)),
    s("similar_to_escape_2", |_, x| similar_to_regexp(text(&x[0])?, Some(text(&x[1])?)).map(txt)),
    s("similar_to_escape_1", |_, x| similar_to_regexp(text(&x[0])?, None).map(txt)),
    s("similar_escape", |_, x| {
        if let Datum::Null = x[0] {
            return Ok(Datum::Null);
        }
        similar_to_regexp(text(&x[0])?, opt(x, 1).map(text).transpose()?).map(txt)
    }),
];
