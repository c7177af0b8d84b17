//! What stands between the quotes of a literal.

use sqlparser::tokenizer::Token;

use crate::error::{SqlError, SqlState};

/// An error, and the byte within the literal that it is about.
type Misplaced = (SqlError, usize);

/// The text of a string literal of any spelling.
pub fn text(token: &Token) -> Option<&str> {
    match token {
        Token::SingleQuotedString(s)
        | Token::EscapedStringLiteral(s)
        | Token::UnicodeStringLiteral(s)
        | Token::NationalStringLiteral(s) => Some(s),
        Token::DollarQuotedString(s) => Some(&s.value),
        _ => None,
    }
}

pub(super) fn text_mut(token: &mut Token) -> Option<&mut String> {
    match token {
        Token::SingleQuotedString(s)
        | Token::EscapedStringLiteral(s)
        | Token::UnicodeStringLiteral(s)
        | Token::NationalStringLiteral(s) => Some(s),
        _ => None,
    }
}

pub(super) fn into_text(token: Token) -> Option<String> {
    match token {
        Token::SingleQuotedString(s) => Some(s),
        _ => None,
    }
}

pub(super) fn escaped(text: String) -> Token {
    Token::EscapedStringLiteral(text)
}

pub(super) fn national(text: String) -> Token {
    Token::NationalStringLiteral(text)
}

pub(super) fn bits(text: String) -> Token {
    Token::SingleQuotedByteStringLiteral(text)
}

pub(super) fn hex(text: String) -> Token {
    Token::HexStringLiteral(text)
}

pub(super) fn unicode_token(text: String) -> Token {
    Token::UnicodeStringLiteral(text)
}

pub(super) fn dollar(text: &str, tag: &str) -> Token {
    let tag = (!tag.is_empty()).then(|| tag.to_owned());
    Token::DollarQuotedString(sqlparser::ast::DollarQuotedString { value: text.to_owned(), tag })
}

/// Where the literal that opened before `from` closes. A quote is written twice, or after a backslash if they escape.
pub(super) fn end(text: &str, from: usize, backslashes: bool) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = from;
    loop {
        at += bytes[at..].iter().position(|b| *b == b'\'' || backslashes && *b == b'\\')?;
        match (bytes[at], bytes.get(at + 1)) {
            (b'\\', Some(_)) | (b'\'', Some(b'\'')) => at += 2,
            (b'\\', None) => return None,
            _ => return Some(at),
        }
        if at > bytes.len() {
            return None;
        }
    }
}

fn invalid(message: &str, at: usize) -> Misplaced {
    (SqlError::new(SqlState::INVALID_ESCAPE_SEQUENCE, message), at)
}

fn not_text(bytes: &[u8], at: usize) -> Misplaced {
    let shown: Vec<String> = bytes.iter().take(4).map(|b| format!("0x{b:02x}")).collect();
    let message = format!("invalid byte sequence for encoding \"UTF8\": {}", shown.join(" "));
    (SqlError::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message), at)
}

/// Puts code points together: two surrogates are one character.
#[derive(Default)]
struct Codes {
    high: Option<u32>,
}

impl Codes {
    fn push(&mut self, code: u32, at: usize, out: &mut Vec<u8>) -> Result<(), Misplaced> {
        let code = match (self.high.take(), code) {
            (None, 0xD800..=0xDBFF) => {
                self.high = Some(code);
                return Ok(());
            }
            (Some(high), 0xDC00..=0xDFFF) => 0x1_0000 + ((high - 0xD800) << 10) + (code - 0xDC00),
            (Some(_), _) | (None, 0xDC00..=0xDFFF) => return Err(syntax("invalid Unicode surrogate pair", at)),
            (None, code) => code,
        };
        match char::from_u32(code) {
            Some(c) if c != '\0' => {
                out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                Ok(())
            }
            _ => Err(syntax("invalid Unicode escape value", at)),
        }
    }

    fn plain(&self, at: usize) -> Result<(), Misplaced> {
        if self.high.is_some() { Err(syntax("invalid Unicode surrogate pair", at)) } else { Ok(()) }
    }
}

fn syntax(message: &str, at: usize) -> Misplaced {
    (SqlError::new(SqlState::SYNTAX_ERROR, message), at)
}

fn finish(bytes: Vec<u8>) -> Result<String, Misplaced> {
    if bytes.contains(&0) {
        return Err(not_text(&[0], 0));
    }
    String::from_utf8(bytes).map_err(|e| {
        let from = e.utf8_error().valid_up_to();
        let length = e.utf8_error().error_len().unwrap_or(1);
        not_text(&e.as_bytes()[from..(from + length).min(e.as_bytes().len())], 0)
    })
}

/// The text of `E'…'`.
pub(super) fn unescape(raw: &str) -> Result<String, Misplaced> {
    let bytes = raw.as_bytes();
    let (mut out, mut at, mut codes) = (Vec::with_capacity(bytes.len()), 0, Codes::default());
    while at < bytes.len() {
        let (byte, start) = (bytes[at], at);
        at += 1;
        if byte == b'\'' {
            // Written twice.
            at += 1;
        }
        if byte != b'\\' {
            codes.plain(start)?;
            out.push(byte);
            continue;
        }
        let Some(letter) = bytes.get(at).copied() else { break };
        at += 1;
        let hex = |from: usize, digits: usize| {
            let digits = bytes.get(from..from + digits)?;
            digits.iter().all(u8::is_ascii_hexdigit).then(|| std::str::from_utf8(digits).ok()).flatten()
        };
        match letter {
            b'u' | b'U' => {
                let digits = if letter == b'u' { 4 } else { 8 };
                let Some(code) = hex(at, digits).and_then(|d| u32::from_str_radix(d, 16).ok()) else {
                    let (error, at) = invalid("invalid Unicode escape", start);
                    return Err((error.hint("Unicode escapes must be \\uXXXX or \\UXXXXXXXX."), at));
                };
                at += digits;
                codes.push(code, start, &mut out)?;
                continue;
            }
            _ => codes.plain(start)?,
        }
        let value = match letter {
            b'b' => 8,
            b'f' => 12,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 11,
            b'x' if hex(at, 1).is_some() => {
                let digits = hex(at, 2).or_else(|| hex(at, 1)).unwrap_or("0");
                at += digits.len();
                u8::from_str_radix(digits, 16).unwrap_or(0)
            }
            b'0'..=b'7' => {
                let more = bytes[at..].iter().take(2).take_while(|b| matches!(b, b'0'..=b'7')).count();
                let value = bytes[at - 1..at + more].iter().fold(0u32, |v, b| v * 8 + u32::from(b - b'0'));
                at += more;
                value as u8
            }
            other => other,
        };
        out.push(value);
    }
    codes.plain(at)?;
    finish(out)
}

/// The text of `U&'…'` and `U&"…"`: `\0041`, `\+000041`, and the escape character twice for itself.
pub(super) fn unicode(raw: &str, escape: char) -> Result<String, Misplaced> {
    let (mut out, mut at, mut codes) = (Vec::with_capacity(raw.len()), 0, Codes::default());
    while let Some(c) = raw[at..].chars().next() {
        let start = at;
        at += c.len_utf8();
        if c != escape || raw[at..].starts_with(escape) {
            at += if c == escape { c.len_utf8() } else { 0 };
            codes.plain(start)?;
            out.extend_from_slice(&raw.as_bytes()[start..start + c.len_utf8()]);
            continue;
        }
        let (skip, digits) = if raw[at..].starts_with('+') { (1, 6) } else { (0, 4) };
        let code = raw.get(at + skip..at + skip + digits).filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
        let Some(code) = code.and_then(|d| u32::from_str_radix(d, 16).ok()) else {
            let (error, at) = syntax("invalid Unicode escape", start);
            return Err((error.hint("Unicode escapes must be \\XXXX or \\+XXXXXX."), at));
        };
        at += skip + digits;
        codes.push(code, start, &mut out)?;
    }
    codes.plain(at)?;
    finish(out)
}
