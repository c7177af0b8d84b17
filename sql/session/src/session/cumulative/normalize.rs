//! Query ids, and texts without constants.
//!
//! ```text
//!   select * from t where a = -5 /* c */ and b = 'x'     →     select * from t where a = $1   and b = $2
//! ```
//! Both come from one pass over the tokens, without parsing. The id ignores case, spacing and comments, and treats a constant like a parameter. So a text, its
//! template (`auto_parameterize`) and its prepared form have the same id, on every node.

use crate::session::access::redact::{self, Kind};

/// Bytes of a statement that its query id covers.
pub(super) const HASHED_BYTES_MAX: usize = 64 << 10;

/// A minus behind one of these words is a sign.
const BEFORE_OPERANDS: [&str; 21] = [
    "all",
    "and",
    "between",
    "by",
    "case",
    "default",
    "distinct",
    "else",
    "for",
    "from",
    "having",
    "limit",
    "not",
    "offset",
    "on",
    "or",
    "returning",
    "select",
    "then",
    "when",
    "where",
];
/// These words end the list of `ORDER BY` or `GROUP BY`.
const AFTER_LISTS: [&str; 9] = ["except", "fetch", "for", "having", "intersect", "limit", "offset", "union", "window"];
/// A longer number in such a list is no position of a column.
const POSITION_DIGITS_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token<'t> {
    /// Printed, but no part of the query id: spacing, a semicolon, the sign of a parameter.
    Ignored(&'t str),
    /// A keyword or a name without quotes.
    Word(&'t str),
    /// A number with its sign, or a string.
    Constant,
    /// `$1`
    Parameter(&'t str),
    /// A quoted name, punctuation, or the position of a column.
    Other(&'t str),
}

struct Tokens<'t> {
    rest: &'t str,
    /// The last token that was not ignored.
    last: Token<'t>,
    /// Inside the list of `ORDER BY` or `GROUP BY`, before any parenthesis.
    in_list: bool,
    /// The last constant was an `E'…'`.
    has_escapes: bool,
}

fn is_one_of(word: &str, words: &[&str]) -> bool {
    words.iter().any(|other| word.eq_ignore_ascii_case(other))
}

/// The length of the number that `bytes` begin with, or 0.
fn number_length(bytes: &[u8]) -> usize {
    if !matches!(bytes, [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..]) {
        return 0;
    }
    let is_exponent_sign = |at: usize| matches!(bytes[at - 1..=at], [b'e' | b'E', b'+' | b'-']) && !matches!(bytes[1], b'x' | b'X');
    let goes_on = |at: &usize| bytes[*at].is_ascii_alphanumeric() || matches!(bytes[*at], b'.' | b'_') || is_exponent_sign(*at);
    1 + (1..bytes.len()).take_while(goes_on).count()
}

impl<'t> Tokens<'t> {
    fn of(text: &'t str) -> Self {
        Tokens { rest: cut(text, HASHED_BYTES_MAX), last: Token::Other("("), in_list: false, has_escapes: false }
    }

    fn expects_operand(&self) -> bool {
        match self.last {
            Token::Word(word) => is_one_of(word, &BEFORE_OPERANDS),
            Token::Other(text) => !text.ends_with([')', ']', '"']) && number_length(text.as_bytes()) == 0,
            _ => false,
        }
    }

    fn is_column_position(&self, number: &str) -> bool {
        let begins_item = matches!(self.last, Token::Other(",")) || matches!(self.last, Token::Word(word) if is_one_of(word, &["by"]));
        self.in_list && begins_item && number.len() <= POSITION_DIGITS_MAX && number.bytes().all(|byte| byte.is_ascii_digit())
    }

    /// The next token and its length.
    fn read(&mut self) -> (Token<'t>, usize) {
        let (text, bytes) = (self.rest, self.rest.as_bytes());
        match (bytes, number_length(bytes)) {
            (_, length @ 1..) if self.is_column_position(&text[..length]) => return (Token::Other(&text[..length]), length),
            (_, length @ 1..) => return (Token::Constant, length),
            ([b'-', rest @ ..], _) if number_length(rest) > 0 && self.expects_operand() => {
                return (Token::Constant, 1 + number_length(rest));
            }
            ([b'-', b'$', b'0'..=b'9', ..], _) if self.expects_operand() => return (Token::Ignored("-"), 1),
            ([b'$', rest @ ..], _) if rest.first().is_some_and(u8::is_ascii_digit) => {
                let length = 1 + rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
                return (Token::Parameter(&text[..length]), length);
            }
            ([b';', ..], _) => return (Token::Ignored(";"), 1),
            _ => {}
        }
        let (kind, length) = redact::next(text);
        let piece = &text[..length];
        match kind {
            // A comment may hold anything: a trace id, a value, a password.
            Kind::Blank => (Token::Ignored(if piece.starts_with(['-', '/']) { " " } else { piece }), length),
            Kind::Word => (Token::Word(piece), length),
            Kind::Name | Kind::Other => (Token::Other(piece), length),
            Kind::Dollar { .. } => (Token::Constant, length),
            Kind::Literal { .. } => {
                // A string that continues an `E'…'` has escapes too, so its end is not where it seems to be.
                let continues = self.last == Token::Constant && self.has_escapes;
                self.has_escapes = continues || piece.starts_with(['e', 'E']);
                (Token::Constant, if continues && piece.contains('\\') { text.len() } else { length })
            }
        }
    }
}

impl<'t> Iterator for Tokens<'t> {
    type Item = Token<'t>;

    fn next(&mut self) -> Option<Token<'t>> {
        if self.rest.is_empty() {
            return None;
        }
        let (token, length) = self.read();
        self.rest = &self.rest[length..];
        self.in_list = match (self.last, token) {
            (_, Token::Ignored(_)) => return Some(token),
            (Token::Word(before), Token::Word(word)) if is_one_of(word, &["by"]) => is_one_of(before, &["order", "group"]),
            (_, Token::Word(word)) => self.in_list && !is_one_of(word, &AFTER_LISTS),
            (_, Token::Other("(" | ")" | "[")) => false,
            _ => self.in_list,
        };
        self.last = token;
        Some(token)
    }
}

/// At most `bytes` of a text.
pub(super) fn cut(text: &str, bytes: usize) -> &str {
    let end = (0..=bytes.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// The 64-bit FNV-1a hash of the tokens. All nodes of a cluster must agree on it.
pub(super) fn query_id(text: &str) -> i64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    let mut hash = OFFSET_BASIS;
    let mut add = |byte: u8| hash = (hash ^ u64::from(byte)).wrapping_mul(PRIME);
    for token in Tokens::of(text) {
        match token {
            Token::Ignored(_) => continue,
            Token::Word(word) => word.bytes().for_each(|byte| add(byte.to_ascii_lowercase())),
            Token::Constant | Token::Parameter(_) => add(b'$'),
            Token::Other(text) => text.bytes().for_each(&mut add),
        }
        add(0);
    }
    hash as i64
}

/// A text with what `placeholder` gives in place of each constant.
pub(super) fn replace_constants(text: &str, mut placeholder: impl FnMut() -> String) -> String {
    let mut out = String::new();
    for token in Tokens::of(text) {
        match token {
            Token::Constant => out.push_str(&placeholder()),
            Token::Ignored(text) | Token::Word(text) | Token::Parameter(text) | Token::Other(text) => out.push_str(text),
        }
    }
    out
}

/// A statement with parameters in place of its constants. They are numbered on from its own highest parameter.
pub(super) fn normalized(text: &str) -> String {
    let text = redact::redacted(cut(text, HASHED_BYTES_MAX));
    let number = |token: Token<'_>| if let Token::Parameter(name) = token { name[1..].parse::<u32>().ok() } else { None };
    let mut last = u64::from(Tokens::of(&text).filter_map(number).max().unwrap_or(0));
    let replaced = replace_constants(&text, || {
        last += 1;
        format!("${last}")
    });
    replaced.trim_matches(|c: char| c == ';' || c.is_whitespace()).to_owned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn constants_comments_and_passwords_are_removed() {
        for (text, expected) in [
            ("select a - 1, -2.5e-3, x'ff', t1.c2 from t1 where b = -7;", "select a - $1, $2, $3, t1.c2 from t1 where b = $4"),
            ("select $2, 'it''s', $q$ 'x $q$, E'a\\'b', -$1", "select $2, $3, $4, $5, -$1"),
            ("/* key=1 /* 2 */ */ select \"a'1\", 1 -- 'x", "select \"a'1\", $1"),
            (
                "select a, b from t group by 1, 2 order by 2 desc, f(1, 2) limit 3",
                "select a, b from t group by 1, 2 order by 2 desc, f($1, $2) limit $3",
            ),
            ("select --\r'a\nsecret'", "select  \r$1"),
            ("alter role r password 'secret'", "alter role r password $1"),
            ("select E'a'\n'b\\' secret '", "select $1\n$2"),
        ] {
            assert_eq!(normalized(text), expected);
        }
    }

    #[test]
    fn a_text_and_its_prepared_form_have_one_id() {
        let id = query_id("select v from t where k = $1");
        assert_eq!(query_id("SELECT v\nFROM t /* c */ WHERE k=-5;"), id);
        assert_eq!(query_id("select v from t where k = 'a'"), id);
        assert_ne!(query_id("select v from \"T\" where k = 1"), id);
        assert_ne!(query_id("select a, b from t order by 1"), query_id("select a, b from t order by 2"));
    }

    proptest! {
        #[test]
        fn any_text_is_read_to_its_end(text in "[-+0-9.eExU&$'\"\\\\/*;(), \näa]{0,40}") {
            query_id(&text);
            normalized(&text);
        }
    }
}
