//! Passwords, taken out of statements before anybody but their sender sees them: other sessions, logs, the audit log, errors.
//!
//! A statement need not be a correct one, so this reads tokens and no grammar. Hidden is
//!
//! ```text
//!   PASSWORD 'a' 'b'                      every literal behind the word, of whatever kind, also one without an end
//!   CREATE/ALTER ROLE … PASSWORD oops!    there, anything up to the next blank but NULL
//!   '… PASSWORD ''a'' …'  $$ … $$         the same inside of literals: statements for EXECUTE, bodies of functions
//!   'host=h password=a'                   and connection strings
//!   postgres://user:a@host                the password of a URL, wherever it stands
//!   'ALTER ROLE r PASSWORD ' || 'a'       where the password is somewhere else, all literals of the statement
//! ```

use std::borrow::Cow;
use std::ops::Range;

use crate::error::{SqlError, SqlState};

/// What stands in the place of a password.
const HIDDEN: &str = "'********'";
/// What ends a statement that was cut.
const CUT_MARK: &str = " [truncated]";
/// Bytes of a text in which an error looks for passwords.
const ERROR_TEXT_MAX: usize = 1 << 20;
/// Literals within literals that are looked into.
const DEPTH_MAX: usize = 8;
/// Passwords of one text that are looked for in an error about it.
const SECRETS_MAX: usize = 64;
/// A shorter password may be a part of any word of a message, and is looked for in its quotes only.
const BARE_MIN: usize = 6;

/// At most `bytes` of a statement, without its passwords.
pub fn shown(text: &str, bytes: usize) -> String {
    // What is cut in the middle of a literal has no end, and is hidden to there.
    let part = cut(text, bytes.saturating_mul(2));
    cut(&redacted(part), bytes).to_owned()
}

/// As [`shown`], but comments and blanks give way first in a statement that is too long. What is cut even then ends in [`CUT_MARK`].
pub(in crate::session) fn condensed(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return redacted(text).into_owned();
    }
    let (mut tokens, mut rest) = (String::new(), text);
    while !rest.is_empty() && tokens.len() <= 2 * bytes {
        let (kind, length) = next(rest);
        match kind {
            Kind::Blank if tokens.is_empty() || tokens.ends_with(' ') => {}
            Kind::Blank => tokens.push(' '),
            _ => tokens.push_str(cut(&rest[..length], 2 * bytes + 4)),
        }
        rest = &rest[length..];
    }
    if tokens.len() <= bytes { redacted(&tokens).into_owned() } else { shown(&tokens, bytes) + CUT_MARK }
}

/// A statement without its passwords.
pub(crate) fn redacted(text: &str) -> Cow<'_, str> {
    let text = without_named_passwords(text);
    let passwords = url_passwords(&text);
    if passwords.is_empty() {
        return text;
    }
    let (mut hidden, mut from) = (String::with_capacity(text.len()), 0);
    for password in passwords {
        hidden.extend([&text[from..password.start], "********"]);
        from = password.end;
    }
    Cow::Owned(hidden + &text[from..])
}

/// Where the passwords of URLs stand.
fn url_passwords(text: &str) -> Vec<Range<usize>> {
    let password_after = |(at, mark): (usize, &str)| {
        let start = at + mark.len();
        let authority = text[start..].split(|c: char| c.is_whitespace() || matches!(c, '/' | '"')).next()?;
        let user_info = &authority[..authority.rfind('@')?];
        // In `'http://host:80','a@b'` the at sign belongs to another literal.
        let is_one_literal = !user_info.replace("''", "").contains('\'');
        let password = start + user_info.find(':')? + 1..start + user_info.len();
        (is_one_literal && !password.is_empty()).then_some(password)
    };
    text.match_indices("://").filter_map(password_after).collect()
}

/// A statement without what follows the word PASSWORD.
fn without_named_passwords(text: &str) -> Cow<'_, str> {
    if !has_word_password(text) {
        return Cow::Borrowed(text);
    }
    let found = read(text, 0, false);
    // Where one is built of parts, every literal may be a part of it.
    let found = if found.is_elsewhere { read(text, 0, true) } else { found };
    if found.secrets.is_empty() { Cow::Borrowed(text) } else { Cow::Owned(found.text) }
}

/// An error about `text` without the passwords that it quotes.
pub(crate) fn error(mut error: SqlError, text: &str) -> SqlError {
    let text = cut(text, ERROR_TEXT_MAX);
    let mut secrets = if has_word_password(text) { read(text, 0, false).secrets } else { Vec::new() };
    // With its delimiters, so that a short one is found too.
    let in_urls = url_passwords(text).into_iter().take(SECRETS_MAX).map(|password| &text[password.start - 1..=password.end]);
    let in_urls: Vec<&str> = in_urls.collect();
    secrets.extend(in_urls.iter().map(|delimited| delimited[1..delimited.len() - 1].to_owned()));
    if secrets.is_empty() {
        return error;
    }
    let is_about_syntax = error.code == SqlState::SYNTAX_ERROR;
    let hide = |message: &mut String| {
        for delimited in &in_urls {
            *message = message.replace(delimited, ":********@");
        }
        for secret in &secrets {
            let inner = secret.trim_matches(|c: char| c == '\'' || c == '"' || c == '$');
            for part in [secret.as_str(), inner] {
                if (part.len() >= BARE_MIN || part != inner) && message.contains(part) {
                    *message = message.replace(part, "********");
                }
            }
        }
        // A literal without an end is quoted in part; a word may be a part of a password without quotes.
        if let Some(at) = message.find("at or near \"").filter(|_| is_about_syntax) {
            let near = &message[at + 12..];
            if !near.trim_end_matches('"').bytes().all(|b| b.is_ascii_alphabetic() || b == b'_') {
                message.replace_range(at + 12.., "********\"");
            }
        }
    };
    hide(&mut error.message);
    if let Some(more) = &mut error.more {
        let statement = more.inner.as_mut().map(|inner| &mut inner.1);
        [&mut more.detail, &mut more.hint, &mut more.context].into_iter().flatten().chain(statement).for_each(hide);
    }
    error
}

fn cut(text: &str, bytes: usize) -> &str {
    let mut end = text.len().min(bytes);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// Whether the word occurs at all: what nearly every statement answers with no.
fn has_word_password(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.windows(8).any(|eight| matches!(eight[0], b'p' | b'P') && eight.eq_ignore_ascii_case(b"password"))
}

#[derive(Default)]
struct Found {
    text: String,
    /// What was hidden, as it stood there.
    secrets: Vec<String>,
    /// A statement in a literal ends where its password begins.
    is_elsewhere: bool,
}

impl Found {
    fn hide(&mut self, secret: &str) {
        self.text.push_str(HIDDEN);
        self.keep(secret);
    }

    fn keep(&mut self, secret: &str) {
        if self.secrets.len() < SECRETS_MAX {
            self.secrets.push(secret.to_owned());
        }
    }

    /// Takes over what was found inside of a literal.
    fn take(&mut self, inner: Found) {
        inner.secrets.iter().for_each(|secret| self.keep(secret));
        self.is_elsewhere |= inner.is_elsewhere;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::session) enum Kind {
    Blank,
    Word,
    /// `'…'` with its prefix; where the inside begins, and whether it has an end.
    Literal {
        open: usize,
        closed: bool,
    },
    /// `$tag$…$tag$`; the length of the tag.
    Dollar {
        tag: usize,
        closed: bool,
    },
    /// `"…"`
    Name,
    Other,
}

/// What stands before a token.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Before {
    /// The word PASSWORD.
    Password,
    /// A password, which may go on in another literal.
    Secret,
    /// Something else.
    Else,
}

fn read(text: &str, depth: usize, all_literals: bool) -> Found {
    let mut found = Found { text: String::with_capacity(text.len()), ..Found::default() };
    let mut rest = text;
    let mut before = Before::Else;
    // Whether the last word was CREATE or ALTER, and whether the statement is one about a role.
    let (mut after_verb, mut about_role) = (false, false);
    while !rest.is_empty() {
        let (kind, length) = next(rest);
        let (piece, after) = rest.split_at(length);
        rest = after;
        match kind {
            Kind::Blank => {
                found.text.push_str(piece);
                continue;
            }
            Kind::Literal { .. } | Kind::Dollar { .. } if before != Before::Else || all_literals => {
                found.hide(piece);
                before = Before::Secret;
                continue;
            }
            _ if before == Before::Password && about_role && !piece.eq_ignore_ascii_case("null") && piece != ";" => {
                // No password, but meant as one: up to the next blank.
                let end = rest.find(|c: char| c.is_whitespace() || c == ';').unwrap_or(rest.len());
                let whole = &text[text.len() - rest.len() - length..text.len() - rest.len() + end];
                found.hide(whole);
                rest = &rest[end..];
            }
            Kind::Literal { open, closed } => literal(piece, open, closed, depth, &mut found),
            Kind::Dollar { tag, closed } => {
                let end = if closed { piece.len() - tag } else { piece.len() };
                let inner = inside(&piece[tag..end], depth);
                found.text.push_str(&piece[..tag]);
                found.text.push_str(&inner.text);
                found.text.push_str(&piece[end..]);
                found.take(inner);
            }
            Kind::Word | Kind::Name | Kind::Other => found.text.push_str(piece),
        }
        let is = |word: &str| kind == Kind::Word && piece.eq_ignore_ascii_case(word);
        about_role = (about_role || (after_verb && (is("role") || is("user") || is("group")))) && piece != ";";
        after_verb = is("create") || is("alter");
        before = if is("password") { Before::Password } else { Before::Else };
    }
    found
}

/// A literal that is no password itself.
fn literal(piece: &str, open: usize, closed: bool, depth: usize, found: &mut Found) {
    let end = if closed { piece.len() - 1 } else { piece.len() };
    let content = &piece[open..end];
    if !has_word_password(content) {
        return found.text.push_str(piece);
    }
    let plain = content.replace("''", "'");
    let mut inner = inside(&plain, depth);
    if inner.secrets.is_empty() && !inner.is_elsewhere {
        inner = connection_string(&plain);
    }
    if inner.secrets.is_empty() {
        found.text.push_str(piece);
    } else {
        found.text.push_str(&piece[..open]);
        found.text.push_str(&inner.text.replace('\'', "''"));
        found.text.push_str(&piece[end..]);
    }
    found.take(inner);
}

/// A text that may be a statement or several.
fn inside(text: &str, depth: usize) -> Found {
    if depth >= DEPTH_MAX {
        return Found { text: HIDDEN.into(), secrets: vec![text.to_owned()], is_elsewhere: false };
    }
    let mut found = read(text, depth + 1, false);
    let lower = text.to_ascii_lowercase();
    let (before, after) = lower.rsplit_once("password").unwrap_or((lower.as_str(), "-"));
    let after = after.trim_start_matches(|c: char| c.is_whitespace() || c == '\'');
    let has = |words: &[&str]| before.split(|c: char| !c.is_alphanumeric()).any(|word| words.contains(&word));
    found.is_elsewhere |= (after.is_empty() || after.starts_with('%')) && has(&["create", "alter"]) && has(&["role", "user", "group"]);
    found
}

/// `host=h password=a`, or a URL with a password in its words.
fn connection_string(text: &str) -> Found {
    let mut found = Found::default();
    let lower = text.to_ascii_lowercase();
    let (mut from, mut at) = (0, 0);
    while let Some(word) = lower[at..].find("password") {
        at += word + "password".len();
        let after = text[at..].trim_start();
        let Some(value) = after.strip_prefix('=').map(str::trim_start) else { continue };
        let end = match value.strip_prefix('\'') {
            Some(quoted) => quoted.find('\'').map_or(value.len(), |end| end + 2),
            None => value.find(|c: char| c.is_whitespace() || c == '&').unwrap_or(value.len()),
        };
        if end > 0 {
            found.text.push_str(&text[from..at]);
            found.text.push_str("=********");
            found.keep(&value[..end]);
            at = text.len() - value.len() + end;
            from = at;
        }
    }
    found.text.push_str(&text[from..]);
    found
}

/// The first token of a text that is not empty, and its length.
pub(in crate::session) fn next(text: &str) -> (Kind, usize) {
    let bytes = text.as_bytes();
    let byte = |at: usize| bytes.get(at).copied().unwrap_or(0);
    let run = |from: usize, goes_on: fn(u8) -> bool| bytes[from..].iter().position(|b| !goes_on(*b)).map_or(bytes.len(), |n| from + n);
    match (byte(0), byte(1)) {
        (b'-', b'-') => (Kind::Blank, run(0, |b| b != b'\n' && b != b'\r')),
        (b'/', b'*') => (Kind::Blank, comment(bytes)),
        (b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c, _) => (Kind::Blank, run(0, |b| b.is_ascii_whitespace() || b == 0x0b)),
        (b'\'', _) => quoted(bytes, 0, false),
        (b'e' | b'E', b'\'') => quoted(bytes, 1, true),
        (b'n' | b'N' | b'b' | b'B' | b'x' | b'X', b'\'') => quoted(bytes, 1, false),
        (b'u' | b'U', b'&') if byte(2) == b'\'' => quoted(bytes, 2, false),
        (b'"', _) => {
            let end = bytes[1..].iter().position(|b| *b == b'"').map_or(bytes.len(), |n| n + 2);
            (Kind::Name, end)
        }
        (b'$', _) => dollar(text),
        (first, _) if first.is_ascii_alphabetic() || first == b'_' || first >= 0x80 => {
            (Kind::Word, run(0, |b| b.is_ascii_alphanumeric() || b == b'_' || b == b'$' || b >= 0x80))
        }
        _ => (Kind::Other, 1),
    }
}

fn comment(bytes: &[u8]) -> usize {
    let (mut at, mut depth) = (0, 0);
    while at < bytes.len() {
        match bytes[at..] {
            [b'/', b'*', ..] => (depth, at) = (depth + 1, at + 2),
            [b'*', b'/', ..] => {
                (depth, at) = (depth - 1, at + 2);
                if depth == 0 {
                    return at;
                }
            }
            _ => at += 1,
        }
    }
    bytes.len()
}

/// A literal whose opening quote stands at `quote`.
fn quoted(bytes: &[u8], quote: usize, escapes: bool) -> (Kind, usize) {
    let open = quote + 1;
    let mut at = open;
    while at < bytes.len() {
        match bytes[at..] {
            [b'\\', _, ..] if escapes => at += 2,
            [b'\'', b'\'', ..] => at += 2,
            [b'\'', ..] => return (Kind::Literal { open, closed: true }, at + 1),
            _ => at += 1,
        }
    }
    (Kind::Literal { open, closed: false }, bytes.len())
}

fn dollar(text: &str) -> (Kind, usize) {
    let name = text[1..].find(|c: char| !(c.is_alphanumeric() || c == '_')).unwrap_or(text.len() - 1);
    let tag = name + 2;
    if !text[1 + name..].starts_with('$') || text[1..].starts_with(|c: char| c.is_ascii_digit()) {
        return (Kind::Other, 1);
    }
    match text[tag..].find(&text[..tag]) {
        Some(end) => (Kind::Dollar { tag, closed: true }, tag + end + tag),
        None => (Kind::Dollar { tag, closed: false }, text.len()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Every way to say a password; `geheim` is what must not be seen.
    const WITH_PASSWORD: &[&str] = &[
        "CREATE ROLE a LOGIN PASSWORD 'geheim'",
        "create user a with encrypted password 'geheim' createdb",
        "ALTER ROLE a PASSWORD E'ge\\heim' VALID UNTIL 'infinity'",
        "ALTER ROLE a PASSWORD\n  /* PASSWORD 'x' */ -- why\n 'ge'\n 'geheim'",
        "ALTER ROLE a PASSWORD $$geheim$$",
        "ALTER ROLE a PASSWORD $x$geheim$x$; SELECT 1",
        "ALTER ROLE a PASSWORD U&'geheim' UESCAPE '!'",
        "ALTER ROLE a PASSWORD 'geheim",
        "ALTER ROLE a PASSWORD \"geheim\"",
        "ALTER ROLE a PASSWORD geheim!geheim",
        "ALTER ROLE a PASSWORD 'it''s geheim'",
        "DO $$ BEGIN ALTER ROLE a PASSWORD 'geheim'; END $$",
        "DO $$ BEGIN EXECUTE 'ALTER ROLE a PASSWORD ''geheim'''; END $$",
        "DO 'BEGIN EXECUTE ''ALTER ROLE a PASSWORD ''''geheim''''''; END'",
        "DO $$ BEGIN EXECUTE format('ALTER ROLE %I PASSWORD %L', 'a', 'geheim'); END $$",
        "DO $$ BEGIN EXECUTE 'ALTER ROLE a PASSWORD ' || quote_literal('geheim'); END $$",
        "CREATE USER MAPPING FOR a SERVER s OPTIONS (user 'a', password 'geheim')",
        "CREATE SUBSCRIPTION s CONNECTION 'host=h password=geheim user=a' PUBLICATION p",
        "SELECT dblink_connect('host=h password = ''geheim'' user=a')",
        "SELECT 1; ALTER USER a PASSWORD 'geheim'",
        "COMMENT ON TABLE t IS 'from postgres://app:geheim@db:5432/shop'",
        "SELECT 'amqp://:ge@heim@host', 'b@c' -- https://u:geheim@host",
    ];

    #[test]
    fn a_password_is_hidden_in_every_form() {
        for text in WITH_PASSWORD {
            let seen = redacted(text);
            assert!(!seen.contains("heim") && seen.contains("********"), "{text}\n{seen}");
            for bytes in 0..text.len() + 3 {
                assert!(!shown(text, bytes).contains("geheim"), "{text} cut at {bytes}");
            }
        }
        assert_eq!(redacted("CREATE ROLE a PASSWORD 'x' LOGIN;").as_ref(), "CREATE ROLE a PASSWORD '********' LOGIN;");
    }

    #[test]
    fn everything_else_stays_as_it_is() {
        for text in [
            "SELECT password FROM users WHERE password = 'x' AND name = 'password'",
            "SELECT u.password \"password\" FROM users u",
            "ALTER ROLE a PASSWORD NULL",
            "INSERT INTO t VALUES ('the password is lost', $1, $$a$$)",
            "CREATE TABLE t (password text DEFAULT 'x')",
            "SELECT 'a' /* password 'x' */",
            "INSERT INTO t VALUES ('http://host:80','a@b', 'ssh://git@host:22/a:b@c')",
        ] {
            assert_eq!(redacted(text).as_ref(), text);
        }
    }

    #[test]
    fn errors_do_not_quote_passwords() {
        let text = "ALTER ROLE a PASSWORD 'geheim' 'more'";
        let raised = SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"'geheim'\"").detail("It was geheim.");
        let told = error(raised, text);
        assert!(!format!("{told:?}").contains("geheim"), "{told:?}");
        let open = SqlError::new(SqlState::SYNTAX_ERROR, "unterminated quoted string at or near \"'gehei\"");
        assert!(!error(open, "ALTER ROLE a PASSWORD 'geheim").message.contains("gehei"));
        let other = SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"LOGINN\"");
        assert_eq!(error(other, "CREATE ROLE a PASSWORD 'x' LOGINN").message, "syntax error at or near \"LOGINN\"");
    }

    #[test]
    fn errors_do_not_quote_the_password_of_a_url() {
        let raised = SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type integer: \"db://u:pw@host\"");
        assert!(error(raised, "SELECT 'db://u:pw@host'::int").message.ends_with("db://u:********@host\""));
    }

    #[test]
    fn comments_give_way_in_a_long_statement() {
        let long = format!("CREATE /* {} */ ROLE -- x\n{}eve PASSWORD 'geheim'", "x".repeat(500), " ".repeat(500));
        assert_eq!(condensed(&long, 100), "CREATE ROLE eve PASSWORD '********'");
        assert_eq!(condensed("DROP /* why */ ROLE eve", 100), "DROP /* why */ ROLE eve");
        assert_eq!(condensed(&format!("GRANT a TO {}", "b, ".repeat(100)), 12), "GRANT a TO b [truncated]");
    }

    proptest! {
        #[test]
        fn no_text_panics(text in "(password|PASSWORD|alter role|'|\\$|\"|=|\\\\|[ä /*-]|x|://|:|@){0,40}") {
            let _ = condensed(&text, 7);
            let _ = redacted(&text);
            let _ = shown(&text, 7);
        }
    }
}
