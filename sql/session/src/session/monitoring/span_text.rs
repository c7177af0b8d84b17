//! What a trace span shows of a statement: never a constant or a comment.
//!
//! Only queries and DML show their text. In other statements a bare word can be a value, as in `SET app.user = alice`.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::grammar::{Source, lexer};

/// A longer statement is not tokenized, and its span has no text.
const TEXT_BYTES_MAX: usize = 8192;

const WITH_TEXT: [&str; 8] = ["SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "WITH", "VALUES", "CALL"];
const WITHOUT_TEXT: [&str; 20] = [
    "ALTER",
    "ANALYZE",
    "BEGIN",
    "COMMIT",
    "COPY",
    "CREATE",
    "DECLARE",
    "DO",
    "DROP",
    "EXECUTE",
    "EXPLAIN",
    "FETCH",
    "GRANT",
    "REVOKE",
    "ROLLBACK",
    "SAVEPOINT",
    "SET",
    "SHOW",
    "TRUNCATE",
    "VACUUM",
];

/// A statement as its span shows it.
pub(in crate::session) struct Summary {
    /// The first keyword, or `SQL`.
    pub operation: &'static str,
    /// The text with `?` for each constant.
    pub text: Option<String>,
}

pub(in crate::session) fn summarize(sql: &str) -> Summary {
    if sql.len() > TEXT_BYTES_MAX {
        let first = sql.trim_start().split(|c: char| !c.is_ascii_alphabetic()).next();
        return Summary { operation: operation(first.unwrap_or_default()), text: None };
    }
    let source = Source::new(sql);
    let tokens = lexer::tokens(&source, &mut Vec::new()).unwrap_or_default();
    let operation = operation(tokens.first().map_or("", |first| source.slice(first.span)));
    let mut statements = tokens.split(|token| token.token == Token::SemiColon).filter(|statement| !statement.is_empty());
    let text = match (statements.next(), statements.next()) {
        (Some(only), None) if WITH_TEXT.contains(&operation) => Some(without_constants(&source, only)),
        _ => None,
    };
    Summary { operation, text }
}

fn operation(word: &str) -> &'static str {
    WITH_TEXT.into_iter().chain(WITHOUT_TEXT).find(|known| known.eq_ignore_ascii_case(word)).unwrap_or("SQL")
}

fn without_constants(source: &Source, tokens: &[TokenWithSpan]) -> String {
    let (mut text, mut previous_end) = (String::new(), None);
    for token in tokens {
        if previous_end.is_some_and(|end| end != token.span.start) {
            text.push(' ');
        }
        previous_end = Some(token.span.end);
        let written = source.slice(token.span);
        let is_shown = match &token.token {
            Token::Word(_) => !written.eq_ignore_ascii_case("true") && !written.eq_ignore_ascii_case("false"),
            Token::Placeholder(_) => true,
            // Operators and punctuation. Every kind of constant has a digit, a quote or a dollar sign.
            _ => written.bytes().all(|byte| byte.is_ascii_punctuation() && !matches!(byte, b'\'' | b'"' | b'$')),
        };
        text.push_str(if is_shown { written } else { "?" });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constants_and_comments_are_removed() {
        let sql = "/* a */ update T set \"A\" = 'b' -- c\n, d = E'e\\'' || $f$g$f$ || $$!$$ || U&'h' || x'1f' where i[1.5e3] >= $1::int and true;";
        let Summary { operation, text } = summarize(sql);
        assert_eq!(operation, "UPDATE");
        assert_eq!(text.as_deref(), Some("update T set \"A\" = ? , d = ? || ? || ? || ? || ? where i[?] >= $1::int and ?"));
    }

    #[test]
    fn other_statements_show_only_their_operation() {
        let long = format!("INSERT INTO t VALUES ('{}')", "x".repeat(TEXT_BYTES_MAX));
        for (sql, operation) in [
            ("SET app.user = alice", "SET"),
            ("SELECT 1; SET app.user = alice", "SELECT"),
            ("SELECT 'unterminated", "SQL"),
            ("alice", "SQL"),
            ("", "SQL"),
            (long.as_str(), "INSERT"),
        ] {
            let summary = summarize(sql);
            assert_eq!((summary.operation, summary.text), (operation, None), "{sql}");
        }
    }
}
