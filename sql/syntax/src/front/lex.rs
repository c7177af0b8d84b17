//! What a statement's tokens tell before it is parsed: how deep its tree may be, and which parameters it uses.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::grammar::literals;

/// Whether an operator after this token has an operand on its left.
fn operand(token: &TokenWithSpan) -> bool {
    match &token.token {
        Token::Word(w) => {
            use crate::grammar::keywords::{Class, class};
            w.quote_style.is_some() || class(&w.value) != Class::Reserved || matches!(w.value.as_str(), "null" | "true" | "false" | "end")
        }
        Token::RParen | Token::RBracket | Token::Number(..) | Token::Placeholder(_) => true,
        other => literals::text(other).is_some(),
    }
}

/// How deeply the statement nests: parentheses, brackets, CASE, and runs of prefix operators.
pub(crate) fn depth(tokens: &[TokenWithSpan]) -> usize {
    let (mut depth, mut max, mut run) = (0usize, 0usize, 0usize);
    // A chain of casts is parsed in a loop, but in time that grows with the square of its length.
    let mut casts = 0usize;
    for (i, token) in tokens.iter().enumerate() {
        match &token.token {
            // An infix operator does not nest: chains are parsed in a loop.
            Token::Minus | Token::Plus if i > 0 && operand(&tokens[i - 1]) => {}
            Token::LParen | Token::LBracket | Token::LBrace => {
                depth += 1;
                run += 1;
            }
            Token::RParen | Token::RBracket | Token::RBrace => {
                depth = depth.saturating_sub(1);
                run = 0;
            }
            Token::Word(w) if w.quote_style.is_none() => match w.value.as_str() {
                "case" => depth += 1,
                "end" => depth = depth.saturating_sub(1),
                "not" | "except" | "intersect" | "join" => run += 1,
                _ => {}
            },
            Token::Minus | Token::Plus | Token::Tilde | Token::AtSign | Token::CustomBinaryOperator(_) => run += 1,
            Token::Comma => (run, casts) = (0, 0),
            Token::DoubleColon => casts += 1,
            _ => {}
        }
        max = max.max(depth + run / 2).max(casts / 8);
    }
    max
}

/// How deep a tree the statement may become, chains of operators included: what dropping and walking it takes.
pub(crate) fn weight(tokens: &[TokenWithSpan]) -> usize {
    depth(tokens) + tokens.len() / 64
}

/// The highest `$n` used.
pub(crate) fn parameters(tokens: &[TokenWithSpan]) -> usize {
    tokens
        .iter()
        .filter_map(|t| match &t.token {
            Token::Placeholder(p) => p.strip_prefix('$').and_then(|n| n.parse::<usize>().ok()),
            _ => None,
        })
        .max()
        .unwrap_or(0)
}
