//! Text → tokens, by PostgreSQL's rules.
//!
//! The tokens are sqlparser's, so that what still goes through its parser can be handed on. Words are folded to lower case and cut to
//! 63 bytes, string literals are unescaped and joined over line ends, operators are cut where PostgreSQL cuts them. Blanks and comments
//! leave no token. Numbers such as `0x1F` and `1_000` become plain decimal digits, so a stored definition never has that syntax.
//!
//! A token's [`Location`] is not a line and a column: `line` is the byte offset + 1 and `column` the character offset + 1. So an error's
//! position and a piece of the text are found without counting through what stands before them, and locations are still in order.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Word};

use super::literals;
use super::operators;
use super::{MAX_IDENTIFIER, MAX_TOKENS, Source};
use crate::cancel::Steps;
use crate::error::{Result, SqlError, SqlState};
use crate::types::number_syntax::{digits_length, radix_of, to_decimal};
use crate::types::release::Release;

/// Notices about truncated names that one text makes, at most.
const MAX_NOTICES: usize = 16;
const JUNK_AFTER_NUMBER: &str = "trailing junk after numeric literal";

/// The statements of a text. Empty ones are left out.
///
/// # Errors
/// `42601` for what is no token; `54000` for more than [`MAX_TOKENS`] of them.
pub(crate) fn statements(source: &Source, notices: &mut Vec<SqlError>) -> Result<Vec<Vec<TokenWithSpan>>> {
    read(&mut Lexer::new(source, Release::Pg18), notices, Some(usize::MAX))
}

/// A place between two statements of a text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Boundary {
    at: usize,
    counted: usize,
    wide: usize,
    ascii: bool,
}

impl Boundary {
    /// The start of a text.
    pub fn first(source: &Source) -> Boundary {
        Boundary { at: 0, counted: 0, wide: 0, ascii: source.text().is_ascii() }
    }
}

/// The statements from `from` on, until they have at least `bytes`, with the syntax of numbers that a release has. Also returns where the rest begins.
pub(crate) fn statements_from(
    release: Release,
    source: &Source,
    (from, bytes): (Boundary, usize),
    notices: &mut Vec<SqlError>,
) -> Result<(Vec<Vec<TokenWithSpan>>, Option<Boundary>)> {
    let mut lexer = Lexer::resume(source, release, from);
    let statements = read(&mut lexer, notices, Some(from.at.saturating_add(bytes)))?;
    let Lexer { at, counted, wide, ascii, .. } = lexer;
    Ok((statements, (at < source.text().len()).then_some(Boundary { at, counted, wide, ascii })))
}

/// All tokens of a text, semicolons included.
///
/// # Errors
/// As [`statements`].
pub fn tokens(source: &Source, notices: &mut Vec<SqlError>) -> Result<Vec<TokenWithSpan>> {
    Ok(read(&mut Lexer::new(source, Release::Pg18), notices, None)?.pop().unwrap_or_default())
}

/// Semicolons between `BEGIN ATOMIC` and its `END` do not end the statement. Counts that `BEGIN` and the open `CASE`s after it.
fn depth_in_atomic_body(depth: usize, before: &[TokenWithSpan], next: &Token) -> usize {
    let is = |token: &Token, wanted: &str| matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value == wanted);
    let (Some(first), Some(last)) = (before.first(), before.last()) else { return 0 };
    match depth {
        0 => usize::from(is(next, "atomic") && is(&last.token, "begin") && is(&first.token, "create")),
        _ if last.token == Token::Period || is(&last.token, "as") => depth,
        _ => depth + usize::from(is(next, "case")) - usize::from(is(next, "end")),
    }
}

/// With `until`, semicolons end statements, and the first one after that offset ends the reading.
fn read(lexer: &mut Lexer<'_>, notices: &mut Vec<SqlError>, until: Option<usize>) -> Result<Vec<Vec<TokenWithSpan>>> {
    let mut out = Vec::new();
    let mut current: Vec<TokenWithSpan> = Vec::with_capacity((lexer.text.len() / 4).clamp(4, 4096));
    let (mut steps, mut count, mut atomic_depth) = (Steps::default(), 0usize, 0usize);
    while let Some(token) = lexer.next(notices)? {
        steps.one()?;
        atomic_depth = depth_in_atomic_body(atomic_depth, &current, &token.token);
        if let Some(until) = until.filter(|_| token.token == Token::SemiColon && atomic_depth == 0) {
            if !current.is_empty() {
                out.push(std::mem::take(&mut current));
            }
            if lexer.at >= until {
                break;
            }
            lexer.joinable = false;
            continue;
        }
        // 'a' 'b' on two lines is one literal, and the first one's kind says what escapes mean.
        if lexer.joins
            && let (Some(last), Token::SingleQuotedString(more)) = (current.last_mut(), &token.token)
            && let Some(text) = literals::text_mut(&mut last.token)
        {
            text.push_str(more);
            last.span.end = token.span.end;
            continue;
        }
        count += 1;
        if count > MAX_TOKENS {
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("statement has more than {MAX_TOKENS} tokens")));
        }
        current.push(token);
    }
    if !current.is_empty() {
        out.push(current);
    }
    Ok(out)
}

/// How the literal that was read last may go on in the next line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// `'…'`
    Plain,
    /// `E'…'`
    Escaped,
    /// `U&'…'`, `B'…'`, `X'…'`
    Raw,
}

struct Lexer<'a> {
    source: &'a Source,
    text: &'a str,
    at: usize,
    /// The byte up to which `wide` counts, and the bytes before it that begin no character.
    counted: usize,
    wide: usize,
    ascii: bool,
    /// The last token is a literal that the next line may continue.
    joinable: bool,
    /// The token just read continues it.
    joins: bool,
    style: Style,
    release: Release,
}

fn starts_word(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || byte >= 0x80
}

fn goes_on_word(byte: u8) -> bool {
    starts_word(byte) || byte.is_ascii_digit() || byte == b'$'
}

impl<'a> Lexer<'a> {
    fn new(source: &'a Source, release: Release) -> Self {
        Lexer::resume(source, release, Boundary::first(source))
    }

    fn resume(source: &'a Source, release: Release, Boundary { at, counted, wide, ascii }: Boundary) -> Self {
        Lexer { source, text: source.text(), at, counted, wide, ascii, joinable: false, joins: false, style: Style::Plain, release }
    }

    fn byte(&self, ahead: usize) -> u8 {
        self.text.as_bytes().get(self.at + ahead).copied().unwrap_or(0)
    }

    /// The location of a byte that is not before the one asked for last.
    fn location(&mut self, byte: usize) -> Location {
        if !self.ascii && byte > self.counted {
            self.wide += self.text.as_bytes()[self.counted..byte].iter().filter(|b| (**b & 0xC0) == 0x80).count();
            self.counted = byte;
        }
        Location { line: byte as u64 + 1, column: (byte - self.wide) as u64 + 1 }
    }

    fn error<T>(&mut self, what: &str, start: usize, end: usize) -> Result<T> {
        let at = self.location(start);
        let shown: String = self.text.get(start..end).unwrap_or_default().chars().take(1000).collect();
        Err(self.source.near(what, &shown, at))
    }

    /// Skips blanks and comments; says whether a line ended, and whether a literal may go on after them.
    fn blanks(&mut self) -> Result<bool> {
        let (mut newline, mut block) = (false, false);
        loop {
            match self.byte(0) {
                b' ' | b'\t' | 0x0C => self.at += 1,
                b'\n' | b'\r' => {
                    newline = true;
                    self.at += 1;
                }
                b'-' if self.byte(1) == b'-' => {
                    let rest = &self.text.as_bytes()[self.at..];
                    self.at += rest.iter().position(|b| matches!(b, b'\n' | b'\r')).unwrap_or(rest.len());
                }
                b'/' if self.byte(1) == b'*' => {
                    block = true;
                    self.comment()?;
                }
                _ => return Ok(newline && !block),
            }
        }
    }

    fn comment(&mut self) -> Result<()> {
        let (start, mut depth) = (self.at, 1usize);
        self.at += 2;
        while self.at < self.text.len() {
            match (self.byte(0), self.byte(1)) {
                (b'/', b'*') => {
                    depth += 1;
                    self.at += 2;
                }
                (b'*', b'/') => {
                    depth -= 1;
                    self.at += 2;
                    if depth == 0 {
                        return Ok(());
                    }
                }
                _ => self.at += 1,
            }
        }
        self.error("unterminated /* comment", start, self.text.len())
    }

    fn next(&mut self, notices: &mut Vec<SqlError>) -> Result<Option<TokenWithSpan>> {
        let newline = self.blanks()?;
        if self.at >= self.text.len() {
            return Ok(None);
        }
        let start = self.at;
        let begin = self.location(start);
        self.joins = newline && self.joinable && self.byte(0) == b'\'';
        let token = if self.joins { self.string(self.style, start)? } else { self.token(start, notices)? };
        self.joinable = literals::text(&token).is_some();
        let end = self.location(self.at);
        Ok(Some(TokenWithSpan { token, span: Span { start: begin, end } }))
    }

    fn token(&mut self, start: usize, notices: &mut Vec<SqlError>) -> Result<Token> {
        let (first, second) = (self.byte(0), self.byte(1));
        match first {
            b'\'' => self.string(Style::Plain, start),
            b'e' | b'E' if second == b'\'' => self.prefixed(Style::Escaped, start).map(literals::escaped),
            b'n' | b'N' if second == b'\'' => self.prefixed(Style::Plain, start).map(literals::national),
            b'b' | b'B' if second == b'\'' => self.prefixed(Style::Raw, start).map(literals::bits),
            b'x' | b'X' if second == b'\'' => self.prefixed(Style::Raw, start).map(literals::hex),
            b'u' | b'U' if second == b'&' && matches!(self.byte(2), b'\'' | b'"') => self.unicode(start, notices),
            b'"' => {
                let name = self.quoted_name(start)?;
                self.name(name, true, start, notices)
            }
            _ if starts_word(first) => {
                let rest = &self.text.as_bytes()[start..];
                self.at += rest.iter().position(|b| !goes_on_word(*b)).unwrap_or(rest.len());
                let mut word = self.text[start..self.at].to_owned();
                word.make_ascii_lowercase();
                self.name(word, false, start, notices)
            }
            b'0'..=b'9' => self.number(start),
            // In `1..10` both dots belong together.
            b'.' if second.is_ascii_digit() && !self.text[..start].ends_with('.') => self.number(start),
            b'$' if second.is_ascii_digit() => self.parameter(start),
            b'$' => self.dollar(start),
            _ => Ok(self.symbol(start)),
        }
    }

    fn prefixed(&mut self, style: Style, start: usize) -> Result<String> {
        self.at += 1;
        self.string(style, start).map(|token| literals::into_text(token).unwrap_or_default())
    }

    /// A literal from its opening quote on.
    fn string(&mut self, style: Style, start: usize) -> Result<Token> {
        self.style = style;
        let open = self.at + 1;
        let end = match literals::end(self.text, open, style == Style::Escaped) {
            Some(end) => end,
            None => {
                let what = match self.text.as_bytes()[start] {
                    b'b' | b'B' => "unterminated bit string literal",
                    b'x' | b'X' => "unterminated hexadecimal string literal",
                    _ => "unterminated quoted string",
                };
                return self.error(what, start, self.text.len());
            }
        };
        self.at = end + 1;
        let inner = &self.text[open..end];
        let text = if style == Style::Escaped {
            literals::unescape(inner).map_err(|e| self.misplaced(e, open))?
        } else if inner.contains('\'') {
            inner.replace("''", "'")
        } else {
            inner.to_owned()
        };
        Ok(Token::SingleQuotedString(text))
    }

    fn misplaced(&mut self, (error, offset): (SqlError, usize), open: usize) -> SqlError {
        let at = self.location(open + offset);
        error.position(at.column as u32)
    }

    fn quoted_name(&mut self, start: usize) -> Result<String> {
        let open = self.at + 1;
        let mut end = open;
        loop {
            match self.text.as_bytes()[end..].iter().position(|b| *b == b'"') {
                None => return self.error("unterminated quoted identifier", start, self.text.len()),
                Some(n) if self.text.as_bytes().get(end + n + 1) == Some(&b'"') => end += n + 2,
                Some(n) => {
                    end += n;
                    break;
                }
            }
        }
        self.at = end + 1;
        if end == open {
            return self.error("zero-length delimited identifier", start, self.at);
        }
        Ok(self.text[open..end].replace("\"\"", "\""))
    }

    /// A word, cut to the longest name there is.
    fn name(&mut self, mut value: String, quoted: bool, start: usize, notices: &mut Vec<SqlError>) -> Result<Token> {
        if value.contains('\0') {
            return self.error("syntax error", start, self.at);
        }
        if value.len() > MAX_IDENTIFIER {
            let shown: String = value.chars().take(400).collect();
            let end = (0..=MAX_IDENTIFIER).rev().find(|at| value.is_char_boundary(*at)).unwrap_or(0);
            value.truncate(end);
            if notices.len() < MAX_NOTICES {
                let message = format!("identifier \"{shown}\" will be truncated to \"{value}\"");
                notices.push(SqlError::new(SqlState::NAME_TOO_LONG, message));
            }
        }
        Ok(Token::Word(Word { value, quote_style: quoted.then_some('"'), keyword: Keyword::NoKeyword }))
    }

    /// `U&'…'` and `U&"…"`, with the UESCAPE that may follow.
    fn unicode(&mut self, start: usize, notices: &mut Vec<SqlError>) -> Result<Token> {
        self.at += 2;
        let open = self.at + 1;
        let quoted_name = self.byte(0) == b'"';
        let raw = if quoted_name {
            self.quoted_name(start)?
        } else {
            self.string(Style::Raw, start).map(|token| literals::into_text(token).unwrap_or_default())?
        };
        let escape = self.uescape()?;
        let text = literals::unicode(&raw, escape).map_err(|e| self.misplaced(e, open))?;
        if quoted_name { self.name(text, true, start, notices) } else { Ok(literals::unicode_token(text)) }
    }

    fn uescape(&mut self) -> Result<char> {
        let before = self.at;
        self.blanks()?;
        let word = self.text.as_bytes().get(self.at..self.at + 7);
        if !word.is_some_and(|w| w.eq_ignore_ascii_case(b"uescape")) || goes_on_word(self.byte(7)) {
            self.at = before;
            return Ok('\\');
        }
        self.at += 7;
        self.blanks()?;
        let start = self.at;
        if self.byte(0) != b'\'' {
            return self.error("UESCAPE must be followed by a simple string literal", start, self.text.len().min(start + 1));
        }
        let text = self.string(Style::Plain, start).map(|token| literals::into_text(token).unwrap_or_default())?;
        let mut chars = text.chars();
        match (chars.next(), chars.next()) {
            (Some(c), None) if !c.is_ascii_hexdigit() && !matches!(c, '+' | '\'' | '"') && !c.is_ascii_whitespace() => Ok(c),
            _ => self.error("invalid Unicode escape character", start, self.at),
        }
    }

    fn digits(&mut self) {
        while self.byte(0).is_ascii_digit() {
            self.at += 1;
        }
    }

    /// Decimal digits, with underscores between them if the release allows that.
    fn grouped_digits(&mut self) {
        let start = self.at;
        self.digits();
        if self.at > start && self.release >= Release::Pg18 {
            self.at += digits_length(&self.text.as_bytes()[self.at..], 10);
        }
    }

    fn decimal_number(&mut self) {
        self.grouped_digits();
        // `1..2` is two numbers' business: the dots belong together.
        if self.byte(0) == b'.' && self.byte(1) != b'.' {
            self.at += 1;
            self.grouped_digits();
        }
        if matches!(self.byte(0), b'e' | b'E') {
            let sign = usize::from(matches!(self.byte(1), b'+' | b'-'));
            if self.byte(1 + sign).is_ascii_digit() {
                self.at += 1 + sign;
                self.grouped_digits();
            }
        }
    }

    /// An integer with a prefix such as `0x`.
    fn prefixed_integer(&mut self, radix: u32, start: usize) -> Result<()> {
        let rest = &self.text.as_bytes()[start + 2..];
        let word = &rest[..rest.iter().position(|byte| !goes_on_word(*byte)).unwrap_or(rest.len())];
        self.at += 2 + word.len();
        let what = match radix {
            _ if !matches!(word, [] | [b'_']) && digits_length(word, radix) == word.len() => return Ok(()),
            _ if !matches!(word, [] | [b'_']) => JUNK_AFTER_NUMBER,
            16 => "invalid hexadecimal integer",
            8 => "invalid octal integer",
            _ => "invalid binary integer",
        };
        self.error(what, start, self.at)
    }

    fn number(&mut self, start: usize) -> Result<Token> {
        match radix_of(&self.text.as_bytes()[start..]).filter(|_| self.release >= Release::Pg18) {
            Some(radix) => self.prefixed_integer(radix, start)?,
            None => self.decimal_number(),
        }
        self.no_junk(JUNK_AFTER_NUMBER, start)?;
        let written = &self.text[start..self.at];
        Ok(Token::Number(to_decimal(written)?.unwrap_or_else(|| written.to_owned()), false))
    }

    /// Refuses a word that begins where a number ends; `1e+` is an exponent without digits.
    fn no_junk(&mut self, what: &str, start: usize) -> Result<()> {
        if !starts_word(self.byte(0)) {
            return Ok(());
        }
        let rest = &self.text.as_bytes()[self.at..];
        let word = rest.iter().position(|b| !goes_on_word(*b)).unwrap_or(rest.len());
        let exponent = matches!(rest, [b'e' | b'E', b'+' | b'-', ..]);
        self.error(what, start, self.at + if exponent { 2 } else { word })
    }

    fn parameter(&mut self, start: usize) -> Result<Token> {
        self.at += 1;
        self.digits();
        self.no_junk("trailing junk after parameter", start)?;
        Ok(Token::Placeholder(self.text[start..self.at].to_owned()))
    }

    /// `$tag$…$tag$`
    fn dollar(&mut self, start: usize) -> Result<Token> {
        let rest = &self.text[start + 1..];
        let length = rest.bytes().position(|b| !(starts_word(b) || b.is_ascii_digit())).unwrap_or(rest.len());
        if rest.as_bytes().get(length) != Some(&b'$') {
            self.at += 1;
            return Ok(Token::Char('$'));
        }
        let tag = &self.text[start..start + length + 2];
        let open = start + tag.len();
        match self.text[open..].find(tag) {
            Some(n) => {
                self.at = open + n + tag.len();
                Ok(literals::dollar(&self.text[open..open + n], &rest[..length]))
            }
            None => self.error("unterminated dollar-quoted string", start, self.text.len()),
        }
    }

    fn symbol(&mut self, start: usize) -> Token {
        let (token, length) = match (self.byte(0), self.byte(1)) {
            (b',', _) => (Token::Comma, 1),
            (b'(', _) => (Token::LParen, 1),
            (b')', _) => (Token::RParen, 1),
            (b'[', _) => (Token::LBracket, 1),
            (b']', _) => (Token::RBracket, 1),
            (b'.', _) => (Token::Period, 1),
            (b';', _) => (Token::SemiColon, 1),
            (b':', b':') => (Token::DoubleColon, 2),
            (b':', b'=') => (Token::Assignment, 2),
            (b':', _) => (Token::Colon, 1),
            _ => match operators::length(&self.text.as_bytes()[start..]) {
                0 => {
                    let c = self.text[start..].chars().next().unwrap_or(' ');
                    (Token::Char(c), c.len_utf8())
                }
                length => (operators::token(&self.text[start..start + length]), length),
            },
        };
        self.at += length;
        token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(sql: &str) -> Vec<String> {
        let source = Source::new(sql);
        statements(&source, &mut Vec::new()).unwrap().concat().iter().map(|t| source.slice(t.span).to_owned()).collect()
    }

    fn error(sql: &str) -> String {
        let e = statements(&Source::new(sql), &mut Vec::new()).unwrap_err();
        format!("{} {} @{}", e.code.as_str(), e.message, e.more.and_then(|m| m.position).unwrap_or(0))
    }

    #[test]
    fn operators_are_cut_as_postgresql_does() {
        assert_eq!(
            texts("a<-1 b@-1 c*-d e--f\n =- g/*x*/<>h"),
            ["a", "<", "-", "1", "b", "@-", "1", "c", "*", "-", "d", "e", "=", "-", "g", "<>", "h"]
        );
        assert_eq!(texts("1..10 .5"), ["1", ".", ".", "10", ".5"]);
        assert_eq!(
            texts("x||-y::int[1:2] $1 a.b ?| ->>"),
            ["x", "||-", "y", "::", "int", "[", "1", ":", "2", "]", "$1", "a", ".", "b", "?|", "->>"]
        );
    }

    #[test]
    fn literals_are_read_and_joined() {
        let tokens =
            |sql: &str| statements(&Source::new(sql), &mut Vec::new()).unwrap().concat().into_iter().map(|t| t.token).collect::<Vec<_>>();
        let text = |sql: &str| tokens(sql).iter().map(|t| literals::text(t).unwrap_or("?").to_owned()).collect::<Vec<_>>().join("|");
        assert_eq!(text("'a''b' \n -- c\n 'd'"), "a'bd");
        assert_eq!(text("E'\\x41\\101\\u0041\\n\\'x' \n '\\t'"), "AAA\n'x\t");
        assert_eq!(text("U&'d\\0061t\\+000061' U&'d!0061' uescape '!' $$x'y$$ $a$b$$c$a$"), "data|da|x'y|b$$c");
        assert_eq!(text("'a' 'b'"), "a|b");
    }

    #[test]
    fn errors_have_places() {
        assert_eq!(error("é 'abc"), "42601 unterminated quoted string at or near \"'abc\" @3");
        assert_eq!(error("select 123abc"), "42601 trailing junk after numeric literal at or near \"123abc\" @8");
        assert_eq!(error("select \"\""), "42601 zero-length delimited identifier at or near \"\"\"\" @8");
        assert_eq!(error("select $x$ a"), "42601 unterminated dollar-quoted string at or near \"$x$ a\" @8");
    }
}
