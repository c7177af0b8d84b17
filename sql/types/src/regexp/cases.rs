//! Patterns that ignore case.
//!
//! `regex-syntax` would use Unicode's case folding, under which the Kelvin sign is a `k`. PostgreSQL replaces each letter of the pattern
//! with its lower and its upper case instead, and adds those of a range's members to the range. So the parser does that, and the
//! automata compare exactly.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex_syntax::hir::{Class, HirKind};

use super::locale::PatternLocale;
use crate::types::case::{lower, upper};

/// No character above this one has a case.
const LAST_CASED: char = '\u{1ffff}';

/// The characters that have another case, in order.
static CASED: LazyLock<Vec<char>> = LazyLock::new(|| ('A'..=LAST_CASED).filter(|c| lower(*c) != *c || upper(*c) != *c).collect());

fn both_cases(c: char, locale: PatternLocale<'_>) -> [char; 2] {
    if locale == PatternLocale::Ascii { [c.to_ascii_lowercase(), c.to_ascii_uppercase()] } else { [lower(c), upper(c)] }
}

/// Both cases of the letter that a token stands for; `None` if it is no letter.
pub(super) fn of_letter(token: &str, locale: PatternLocale<'_>) -> Option<String> {
    let letter = match token.strip_prefix("\\x{").and_then(|rest| rest.strip_suffix('}')) {
        Some(digits) => char::from_u32(u32::from_str_radix(digits, 16).ok()?)?,
        None => token.parse().ok()?,
    };
    let [small, capital] = both_cases(letter, locale);
    (small != capital).then(|| String::from_iter([small, capital]))
}

/// The members of a bracket expression in both cases. Each token is a character, a class or the dash of a range.
pub(super) fn of_members(mut tokens: &[String], locale: PatternLocale<'_>) -> String {
    let (mut members, mut added) = (String::new(), BTreeSet::new());
    loop {
        tokens = match tokens {
            [from, dash, to, rest @ ..] if dash == "-" => {
                let range = format!("{from}-{to}");
                added.extend(outside_of(&range, locale));
                members.push_str(&range);
                rest
            }
            [one, rest @ ..] => {
                members.push_str(of_letter(one, locale).as_deref().unwrap_or(one));
                rest
            }
            [] => break,
        };
    }
    members.extend(added);
    members
}

/// The cases of a range's members that are not in the range. An invalid range is reported when the whole class is parsed.
fn outside_of(range: &str, locale: PatternLocale<'_>) -> Vec<char> {
    let Ok(tree) = regex_syntax::parse(&format!("[{range}]")) else { return vec![] };
    let bounds = match tree.kind() {
        HirKind::Class(Class::Unicode(class)) => class.ranges().first().map(|range| range.start()..=range.end()),
        HirKind::Literal(literal) => String::from_utf8_lossy(&literal.0).chars().next().map(|only| only..=only),
        _ => None,
    };
    let Some(bounds) = bounds else { return vec![] };
    let cases = |c: char| both_cases(c, locale);
    let all: Vec<char> = if bounds.end().is_ascii() {
        bounds.clone().flat_map(cases).collect()
    } else {
        CASED.iter().copied().filter(|c| bounds.contains(c)).flat_map(cases).collect()
    };
    all.into_iter().filter(|c| !bounds.contains(c)).collect()
}
