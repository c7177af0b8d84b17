//! The atoms that match one character: literals, escapes and bracket expressions.
//!
//! Each becomes a *token* in the syntax of `regex-syntax`, which has the Unicode tables and computes the set of characters.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

use super::cases;
use super::locale::PatternLocale;
use super::options::Options;
use super::syntax::bad_pattern;
use crate::error::{Result, SqlError};

/// The token of a literal.
pub(super) fn escaped(c: char) -> String {
    regex_syntax::escape(c.encode_utf8(&mut [0; 4]))
}

/// The characters that a token matches under the options.
pub(super) fn of_token(token: &str, o: Options, locale: PatternLocale<'_>) -> Result<ClassUnicode> {
    match o.insensitive.then(|| cases::of_letter(token, locale)).flatten() {
        Some(letters) => parse(&format!("[{letters}]")),
        None => parse(token),
    }
}

/// The characters of a token.
pub(super) fn parse(token: &str) -> Result<ClassUnicode> {
    let tree = regex_syntax::parse(token).map_err(|error| {
        bad_pattern(if error.to_string().contains("range") { "invalid character range" } else { "invalid escape \\ sequence" })
    })?;
    Ok(match tree.into_kind() {
        HirKind::Class(Class::Unicode(class)) => class,
        HirKind::Literal(literal) => ClassUnicode::new(String::from_utf8_lossy(&literal.0).chars().map(|c| ClassUnicodeRange::new(c, c))),
        // A class without members, such as `[^\w\W]`.
        _ => ClassUnicode::empty(),
    })
}

/// Appends the token of the escape at `i`, and returns the index after it.
pub(super) fn escape(chars: &[char], i: usize, out: &mut String, locale: PatternLocale<'_>) -> Result<usize> {
    let Some(c) = chars.get(i + 1) else { return Err(bad_pattern("invalid escape \\ sequence")) };
    if let Some(class) = locale.shorthand(*c) {
        out.push_str(&class);
        return Ok(i + 2);
    }
    match c {
        'a' | 'f' | 'n' | 'r' | 't' | 'v' => {
            out.push('\\');
            out.push(*c);
        }
        'b' => out.push_str("\\x08"),
        'B' => out.push_str("\\\\"),
        'e' => out.push_str("\\x1b"),
        'c' => {
            let letter = chars.get(i + 2).ok_or_else(|| bad_pattern("invalid escape \\ sequence"))?;
            out.push_str(&format!("\\x{{{:x}}}", u32::from(*letter) & 0x1f));
            return Ok(i + 3);
        }
        '0'..='7' if *c == '0' || chars.get(i + 2).is_some_and(char::is_ascii_digit) => {
            let digits: String = chars[i + 1..].iter().take(if *c > '3' { 2 } else { 3 }).take_while(|d| matches!(d, '0'..='7')).collect();
            let code = u32::from_str_radix(&digits, 8).unwrap_or(0);
            out.push_str(&format!("\\x{{{code:x}}}"));
            return Ok(i + 1 + digits.len());
        }
        'u' | 'U' | 'x' => {
            let most = match c {
                'u' => 4,
                'U' => 8,
                _ => 255,
            };
            let digits: String = chars[i + 2..].iter().take(most).take_while(|d| d.is_ascii_hexdigit()).collect();
            if digits.is_empty() || (most < 255 && digits.len() < most) {
                return Err(bad_pattern("invalid escape \\ sequence"));
            }
            out.push_str(&format!("\\x{{{digits}}}"));
            return Ok(i + 2 + digits.len());
        }
        c if c.is_ascii_alphanumeric() => return Err(bad_pattern("invalid escape \\ sequence")),
        c => out.push_str(&escaped(*c)),
    }
    Ok(i + 2)
}

/// Appends the token of the bracket expression at `start`, and returns the index after it.
pub(super) fn bracket(chars: &[char], start: usize, out: &mut String, o: Options, locale: PatternLocale<'_>) -> Result<usize> {
    let is_negated = chars.get(start + 1) == Some(&'^');
    let (mut i, mut tokens) = (start + 1 + usize::from(is_negated), Vec::new());
    loop {
        let mut token = String::new();
        match chars.get(i) {
            None => return Err(bad_pattern("brackets [] not balanced")),
            Some(']') if !tokens.is_empty() => break,
            Some('[') if matches!(chars.get(i + 1), Some(':' | '.' | '=')) => i = named_member(chars, i, &mut token, o, locale)?,
            Some('\\') => i = escape(chars, i, &mut token, locale)?,
            Some('-') => {
                // A dash between two characters is a range; elsewhere it stands for itself.
                let range = !tokens.is_empty() && chars.get(i + 1).is_some_and(|c| *c != ']');
                token.push_str(if range { "-" } else { "\\-" });
                i += 1;
            }
            Some(c) => {
                if matches!(c, '[' | ']' | '&' | '~' | '^') {
                    token.push('\\');
                }
                token.push(*c);
                i += 1;
            }
        }
        tokens.push(token);
    }
    let negation = match (is_negated, o.stop_at_newline) {
        (false, _) => "",
        (true, false) => "^",
        (true, true) => "^\\n",
    };
    let members = if o.insensitive { cases::of_members(&tokens, locale) } else { tokens.concat() };
    out.push_str(&format!("[{negation}{members}]"));
    Ok(i + 1)
}

/// `[:class:]`, `[.c.]` or `[=c=]` in a bracket expression. Returns the index after it.
fn named_member(chars: &[char], i: usize, out: &mut String, o: Options, locale: PatternLocale<'_>) -> Result<usize> {
    const CLASSES: &[&str] =
        &["alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "xdigit", "word"];
    let mark = chars[i + 1];
    let close = (i + 2..chars.len().saturating_sub(1)).find(|&k| chars[k] == mark && chars[k + 1] == ']');
    let close = close.ok_or_else(|| bad_pattern("brackets [] not balanced"))?;
    let name: String = chars[i + 2..close].iter().collect();
    if mark != ':' {
        let only = name.parse().map_err(|_| SqlError::unsupported(format!("the collating element \"{name}\" in a regular expression")))?;
        out.push_str(&escaped(only));
        return Ok(close + 2);
    }
    let name = match name.as_str() {
        "lower" | "upper" if o.insensitive => "alpha",
        name if CLASSES.contains(&name) => name,
        _ => return Err(bad_pattern("invalid character class")),
    };
    match locale.class(name) {
        Some(members) => out.push_str(members),
        None => out.push_str(&format!("[:{name}:]")),
    }
    Ok(close + 2)
}
