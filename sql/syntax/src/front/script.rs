//! Cuts a script into statements, for a client that sends them one at a time.

use sqlparser::tokenizer::Token;

use crate::grammar::{Source, lexer};

/// The statements of `text`, if it ends with the semicolon of a whole statement. Text with an invalid token is one statement.
pub fn whole_statements(text: &str) -> Option<Vec<&str>> {
    let source = Source::new(text);
    let (tokens, statements) = match (lexer::tokens(&source, &mut vec![]), lexer::statements(&source, &mut vec![])) {
        (Ok(tokens), Ok(statements)) => (tokens, statements),
        (Err(error), _) | (_, Err(error)) => return (!error.message.starts_with("unterminated")).then(|| vec![text]),
    };
    // A statement keeps only the semicolons of a `BEGIN ATOMIC` body.
    let is_in_body = statements.last().and_then(|last| last.last()).is_some_and(|last| last.token == Token::SemiColon);
    let is_whole = tokens.last().is_some_and(|last| last.token == Token::SemiColon) && !is_in_body;
    is_whole.then(|| statements.iter().map(|tokens| &text[source.byte_range(tokens)]).collect())
}

/// The direction of a `COPY` whose data passes through the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCopy {
    /// `FROM STDIN`
    FromClient,
    /// `TO STDOUT`
    ToClient,
}

/// Whether `text` is such a `COPY`.
pub fn client_copy(text: &str) -> Option<ClientCopy> {
    let is = |token: &Token, wanted: &str| matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value == wanted);
    let tokens =
        lexer::tokens(&Source::new(text), &mut vec![]).ok().filter(|all| all.first().is_some_and(|first| is(&first.token, "copy")))?;
    tokens.windows(2).rev().find_map(|pair| {
        let has = |first, second| is(&pair[0].token, first) && is(&pair[1].token, second);
        has("from", "stdin").then_some(ClientCopy::FromClient).or(has("to", "stdout").then_some(ClientCopy::ToClient))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn semicolons_in_literals_comments_and_bodies_end_nothing() {
        assert_eq!(whole_statements("SELECT 'é;'; SELECT 2; -- done;\n"), Some(vec!["SELECT 'é;'", "SELECT 2"]));
        for open in ["SELECT 1", "SELECT 1 -- ;", "SELECT ';", "DO $$ BEGIN x := 1;", "/* ;", "CREATE PROCEDURE p() BEGIN ATOMIC SELECT 1;"]
        {
            assert_eq!(whole_statements(open), None, "{open}");
        }
        assert_eq!(whole_statements("CREATE PROCEDURE p() BEGIN ATOMIC SELECT 1; END;").map(|all| all.len()), Some(1));
    }
}
