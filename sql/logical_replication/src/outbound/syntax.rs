//! The commands of the replication protocol. They are no SQL: an LSN stands in them without quotes.

use super::super::pgoutput::Lsn;
use crate::error::{Result, SqlError, SqlState};

/// Name and value. An option without a value has `true`.
pub type Options = Vec<(String, String)>;

#[derive(Debug, PartialEq, Eq)]
pub enum Command {
    IdentifySystem,
    /// Our own: returns the timestamp for an LSN, or the LSN for a timestamp.
    TranslatePosition(Lsn),
    /// Our own: whether writers record a table of this name for a slot.
    IsRecorded {
        slot: String,
        table: String,
    },
    CreateSlot {
        name: String,
        is_temporary: bool,
        plugin: String,
        options: Options,
    },
    DropSlot {
        name: String,
        waits: bool,
    },
    Start {
        slot: Option<String>,
        from: Lsn,
        options: Options,
    },
}

const PHYSICAL: [&str; 5] = ["base_backup", "timeline_history", "read_replication_slot", "upload_manifest", "alter_replication_slot"];

fn syntax_error<T>() -> Result<T> {
    Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error in a replication command"))
}

struct Tokens<'t>(&'t str);

impl Tokens<'_> {
    /// Takes a keyword or a punctuation mark if it comes next.
    fn accept(&mut self, word: &str) -> bool {
        let mut ahead = Tokens(self.0.trim_start());
        let is_next = !ahead.0.starts_with(['"', '\'']) && ahead.next().is_ok_and(|token| token == word);
        if is_next {
            self.0 = ahead.0;
        }
        is_next
    }

    /// A word in lower case, a punctuation mark, or what stands in quotes.
    fn next(&mut self) -> Result<String> {
        let text = self.0.trim_start();
        let Some(first) = text.chars().next() else { return syntax_error() };
        if !matches!(first, '"' | '\'') {
            let end = text.find(|c: char| c.is_whitespace() || "(),;'\"".contains(c)).unwrap_or(text.len()).max(first.len_utf8());
            self.0 = &text[end..];
            return Ok(text[..end].to_ascii_lowercase());
        }
        let (mut parts, mut rest) = (Vec::new(), text);
        while let Some(inside) = rest.strip_prefix(first) {
            let Some((part, after)) = inside.split_once(first) else { return syntax_error() };
            parts.push(part);
            rest = after;
        }
        self.0 = rest;
        Ok(parts.join(&first.to_string()))
    }

    fn is_done(&self) -> bool {
        self.0.trim_matches(|c: char| c.is_whitespace() || c == ';').is_empty()
    }

    /// `(name [value], …)`, or the keywords of older clients.
    fn options(&mut self) -> Result<Options> {
        let (mut options, is_list) = (Options::new(), self.accept("("));
        while is_list || !self.is_done() {
            let name = self.next()?;
            let has_value = is_list && !self.0.trim_start().starts_with([',', ')']);
            options.push((name, if has_value { self.next()? } else { "true".into() }));
            if is_list && self.accept(")") {
                break;
            }
            if is_list && !self.accept(",") {
                return syntax_error();
            }
        }
        Ok(options)
    }

    fn expect_logical(&mut self) -> Result<()> {
        if self.accept("logical") { Ok(()) } else { Err(SqlError::unsupported("physical replication")) }
    }
}

/// `None`: the text is SQL.
pub fn parse(text: &str) -> Result<Option<Command>> {
    let mut tokens = Tokens(text);
    let command = if tokens.accept("identify_system") {
        Command::IdentifySystem
    } else if tokens.accept("translate_position") {
        Command::TranslatePosition(tokens.next()?.parse()?)
    } else if tokens.accept("is_recorded") {
        Command::IsRecorded { slot: tokens.next()?, table: tokens.next()? }
    } else if tokens.accept("create_replication_slot") {
        let (name, is_temporary) = (tokens.next()?, tokens.accept("temporary"));
        tokens.expect_logical()?;
        Command::CreateSlot { name, is_temporary, plugin: tokens.next()?, options: tokens.options()? }
    } else if tokens.accept("drop_replication_slot") {
        Command::DropSlot { name: tokens.next()?, waits: tokens.accept("wait") }
    } else if tokens.accept("start_replication") {
        let slot = tokens.accept("slot").then(|| tokens.next()).transpose()?;
        tokens.expect_logical()?;
        Command::Start { slot, from: tokens.next()?.parse()?, options: tokens.options()? }
    } else if let Some(command) = PHYSICAL.into_iter().find(|command| tokens.accept(command)) {
        return Err(SqlError::unsupported(command.to_ascii_uppercase()));
    } else {
        return Ok(None);
    };
    if tokens.is_done() { Ok(Some(command)) } else { syntax_error() }
}

/// The names in a list such as `a, "B"`.
pub(super) fn names(list: &str) -> Result<Vec<String>> {
    let mut tokens = Tokens(list);
    let mut names = vec![tokens.next()?];
    while tokens.accept(",") {
        names.push(tokens.next()?);
    }
    if tokens.is_done() { Ok(names) } else { syntax_error() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options<const N: usize>(pairs: [(&str, &str); N]) -> Options {
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    #[test]
    fn commands_are_read_as_clients_write_them() {
        let start = parse(r#"START_REPLICATION SLOT "s" LOGICAL 1/A ("proto_version" '1', publication_names '"a""b",C', messages);"#);
        let expected = options([("proto_version", "1"), ("publication_names", r#""a""b",C"#), ("messages", "true")]);
        assert_eq!(names(&expected[1].1).unwrap(), ["a\"b", "c"]);
        assert_eq!(start.unwrap(), Some(Command::Start { slot: Some("s".into()), from: Lsn(1 << 32 | 10), options: expected }));
        let create = parse("CREATE_REPLICATION_SLOT s TEMPORARY LOGICAL pgoutput USE_SNAPSHOT").unwrap();
        let options = options([("use_snapshot", "true")]);
        assert_eq!(create, Some(Command::CreateSlot { name: "s".into(), is_temporary: true, plugin: "pgoutput".into(), options }));
        assert_eq!(parse("SELECT 'identify_system").unwrap(), None);
        for wrong in
            ["IDENTIFY_SYSTEM x", "DROP_REPLICATION_SLOT \"s", "START_REPLICATION SLOT s LOGICAL 0/0 (a 'b'", "START_REPLICATION 0/0"]
        {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
