//! The tokens of a `jsonpath`.

use num_bigint::BigInt;

use crate::error::{Result, SqlError, SqlState};

/// A `numeric` has at most 131,072 decimal digits before its point.
const INTEGER_BITS_MAX: u64 = 435_412;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    End,
    /// An operator or a mark.
    Mark(&'static str),
    /// A name without quotes; also the key words.
    Name(String),
    Text(String),
    /// A number, and whether it is a plain integer.
    Number(String, bool),
    Variable(String),
}

/// Longer ones first.
const MARKS: [&str; 32] = [
    "&&", "||", "**", "<=", "==", "<>", "!=", ">=", "<", ">", "!", "?", "%", "$", ".", "[", "]", "{", "}", "(", ")", "|", "&", "=", "@",
    "#", ",", "*", ":", "-", "+", "/",
];

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r' | '\x0c')
}

fn is_special(c: char) -> bool {
    "?%$.[]{}()|&!=<>@#,*:-+/".contains(c)
}

/// What may stand in a name without quotes.
fn is_other(c: char) -> bool {
    !is_blank(c) && !is_special(c) && c != '"' && c != '\\'
}

/// Where the digits end that begin at `from`. One underscore may stand between two of them.
fn end_of_digits(text: &[u8], from: usize, radix: u32) -> usize {
    let is_digit = |at: usize| text.get(at).is_some_and(|byte| char::from(*byte).is_digit(radix));
    let mut end = from;
    while is_digit(end) || (end > from && text.get(end) == Some(&b'_') && is_digit(end + 1)) {
        end += 1;
    }
    end
}

pub(super) struct Scanner<'a> {
    rest: &'a str,
    /// The text of the last token, for messages.
    pub text: &'a str,
}

/// `message at or near "…" of jsonpath input`
#[cold]
pub(super) fn error_near(message: &str, text: &str) -> SqlError {
    let place = if text.is_empty() { "at end of jsonpath input".to_owned() } else { format!("at or near \"{text}\" of jsonpath input") };
    SqlError::new(SqlState::SYNTAX_ERROR, format!("{message} {place}"))
}

impl<'a> Scanner<'a> {
    pub fn new(text: &'a str) -> Self {
        Scanner { rest: text, text: "" }
    }

    fn skip_blanks(&mut self) -> Result<()> {
        loop {
            self.rest = self.rest.trim_start_matches(is_blank);
            let Some(comment) = self.rest.strip_prefix("/*") else { return Ok(()) };
            let end = comment.find("*/").ok_or_else(|| error_near("unexpected end of comment", ""))?;
            self.rest = &comment[end + 2..];
        }
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (head, tail) = self.rest.split_at(length);
        (self.text, self.rest) = (head, tail);
        head
    }

    pub fn next(&mut self) -> Result<Token> {
        self.skip_blanks()?;
        let Some(first) = self.rest.chars().next() else {
            self.text = "";
            return Ok(Token::End);
        };
        let second = self.rest[first.len_utf8()..].chars().next();
        if first.is_ascii_digit() || first == '.' && second.is_some_and(|c| c.is_ascii_digit()) {
            return self.number();
        }
        if first == '"' {
            self.take(1);
            return self.quoted().map(Token::Text);
        }
        if first == '$' && second == Some('"') {
            self.take(2);
            return self.quoted().map(Token::Variable);
        }
        if first == '$' && second.is_some_and(|c| is_other(c) || c == '\\') {
            self.take(1);
            return self.name().map(Token::Variable);
        }
        if is_special(first) {
            let mark = MARKS.iter().find(|m| self.rest.starts_with(**m)).copied().unwrap_or("?");
            self.take(mark.len());
            return Ok(Token::Mark(mark));
        }
        self.name().map(Token::Name)
    }

    /// A number may not run into a name.
    fn number(&mut self) -> Result<Token> {
        if let Some(number) = self.prefixed_integer()? {
            return Ok(number);
        }
        let b = self.rest.as_bytes();
        let digits = |from: usize| end_of_digits(b, from, 10);
        // A leading zero is a number of its own.
        let mut end = if b[0] == b'0' { 1 } else { digits(0) };
        let mut whole = true;
        if b.get(end) == Some(&b'.') {
            (end, whole) = (digits(end + 1), false);
        }
        if matches!(b.get(end), Some(b'e' | b'E')) {
            let sign = usize::from(matches!(b.get(end + 1), Some(b'+' | b'-')));
            let after = digits(end + 1 + sign);
            if after == end + 1 + sign {
                self.take(after);
                return Err(error_near("invalid numeric literal", self.text));
            }
            (end, whole) = (after, false);
        }
        if let Some(c) = self.rest[end..].chars().next()
            && is_other(c)
        {
            self.take(end + c.len_utf8());
            return Err(error_near("trailing junk after numeric literal", self.text));
        }
        Ok(Token::Number(self.take(end).replace('_', ""), whole))
    }

    /// `0x1F`, `0o17` or `0b11`, in decimal digits.
    fn prefixed_integer(&mut self) -> Result<Option<Token>> {
        let radix = match self.rest.as_bytes() {
            [b'0', b'x' | b'X', ..] => 16,
            [b'0', b'o' | b'O', ..] => 8,
            [b'0', b'b' | b'B', ..] => 2,
            _ => return Ok(None),
        };
        let end = end_of_digits(self.rest.as_bytes(), 2, radix);
        if end == 2 || self.rest[end..].starts_with(is_other) {
            return Ok(None);
        }
        let digits = self.take(end)[2..].replace('_', "");
        let value = BigInt::parse_bytes(digits.as_bytes(), radix).filter(|value| value.bits() <= INTEGER_BITS_MAX);
        let value = value.ok_or_else(|| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format"))?;
        Ok(Some(Token::Number(value.to_string(), true)))
    }

    fn name(&mut self) -> Result<String> {
        let start = self.rest;
        let mut out = String::new();
        while let Some(c) = self.rest.chars().next() {
            if c == '\\' {
                self.escape(&mut out)?;
            } else if is_other(c) {
                out.push(c);
                self.rest = &self.rest[c.len_utf8()..];
            } else {
                break;
            }
        }
        self.text = &start[..start.len() - self.rest.len()];
        Ok(out)
    }

    /// The rest of a quoted text.
    fn quoted(&mut self) -> Result<String> {
        let mut out = String::new();
        loop {
            match self.rest.chars().next() {
                None => return Err(error_near("unexpected end of quoted string", "")),
                Some('"') => {
                    self.take(1);
                    return Ok(out);
                }
                Some('\\') => self.escape(&mut out)?,
                Some(c) => {
                    out.push(c);
                    self.rest = &self.rest[c.len_utf8()..];
                }
            }
        }
    }

    fn escape(&mut self, out: &mut String) -> Result<()> {
        let mut after = self.rest[1..].chars();
        let Some(c) = after.next() else { return Err(error_near("unexpected end after backslash", "")) };
        let tail = after.as_str();
        let plain = match c {
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            'x' => {
                let code = tail.get(..2).and_then(|h| u8::from_str_radix(h, 16).ok());
                let code = code.ok_or_else(|| error_near("invalid hex character sequence", &self.rest[..2]))?;
                self.rest = &tail[2..];
                return push_code(u32::from(code), out);
            }
            'u' => return self.unicode(out),
            other => other,
        };
        out.push(plain);
        self.rest = tail;
        Ok(())
    }

    /// `\uXXXX` or `\u{X…}`, two of them for a pair of surrogates.
    fn unicode(&mut self, out: &mut String) -> Result<()> {
        let mut high = None;
        loop {
            let start = self.rest;
            let bad = || error_near("invalid unicode sequence", &start[..start.len().min(2)]);
            let pair = |what: &str| {
                SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type jsonpath").detail(what.to_owned())
            };
            let Some(tail) = start.strip_prefix("\\u") else {
                return match high {
                    Some(_) => Err(pair("Unicode low surrogate must follow a high surrogate.")),
                    None => Ok(()),
                };
            };
            let (hex, rest) = match tail.strip_prefix('{') {
                Some(inner) => inner.split_once('}').filter(|(h, _)| (1..=6).contains(&h.len())).ok_or_else(bad)?,
                None => tail.split_at_checked(4).ok_or_else(bad)?,
            };
            if !hex.bytes().all(|b| b.is_ascii_hexdigit()) {
                return Err(bad());
            }
            let code = u32::from_str_radix(hex, 16).map_err(|_| bad())?;
            self.rest = rest;
            match (high.take(), code) {
                (None, 0xd800..=0xdbff) => high = Some(code & 0x3ff),
                (Some(_), 0xd800..=0xdbff) => return Err(pair("Unicode high surrogate must not follow a high surrogate.")),
                (Some(h), 0xdc00..=0xdfff) => push_code(0x10000 + (h << 10 | (code & 0x3ff)), out)?,
                (None, 0xdc00..=0xdfff) | (Some(_), _) => return Err(pair("Unicode low surrogate must follow a high surrogate.")),
                (None, code) => push_code(code, out)?,
            }
        }
    }
}

fn push_code(code: u32, out: &mut String) -> Result<()> {
    match char::from_u32(code) {
        Some('\0') | None => {
            let e = SqlError::new(SqlState::UNTRANSLATABLE_CHARACTER, "unsupported Unicode escape sequence");
            Err(e.detail("\\u0000 cannot be converted to text."))
        }
        Some(c) => {
            out.push(c);
            Ok(())
        }
    }
}
