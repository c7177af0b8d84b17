//! Queries that combine operands with `!`, `&`, `|` and parentheses: `ltxtquery` and `query_int`.
//!
//! A query is kept in postfix order. Reading, printing and evaluating it use explicit stacks, so its depth needs no limit.

use std::fmt::{self, Display};

use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::types::limits::check_length;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Not,
    And,
    Or,
}

#[derive(Clone, Debug)]
enum Node<T> {
    Operand(T),
    Operator(Operator),
}

/// A query over operands of type `T`.
#[derive(Clone, Debug)]
pub struct BooleanQuery<T>(Vec<Node<T>>);

fn syntax_error() -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, "syntax error")
}

impl<T> BooleanQuery<T> {
    /// `is_space` tells what may precede an operand. `operand` reads one off the front of a text.
    pub(super) fn parse<'a>(
        text: &'a str,
        is_space: impl Fn(char) -> bool,
        mut operand: impl FnMut(&'a str) -> Result<(T, &'a str)>,
    ) -> Result<Self> {
        let mut query = BooleanQuery(vec![]);
        // Operators that wait for their right operand. `None` is an open parenthesis.
        let mut waiting: Vec<Option<Operator>> = vec![];
        let mut rest = text;
        loop {
            let (prefix, after) = rest.split_at(rest.find(|c: char| !is_space(c) && c != '!' && c != '(').unwrap_or(rest.len()));
            check_length((query.0.len() + waiting.len() + prefix.len()) * size_of::<Node<T>>())?;
            waiting.extend(prefix.chars().filter(|c| !is_space(*c)).map(|c| (c == '!').then_some(Operator::Not)));
            let (value, after) = operand(after)?;
            query.0.push(Node::Operand(value));
            rest = after.trim_start_matches(' ');
            while let Some(after) = rest.strip_prefix(')') {
                query.complete(&mut waiting, Operator::Or);
                waiting.pop().ok_or_else(syntax_error)?;
                rest = after.trim_start_matches(' ');
            }
            let operator = if rest.starts_with('&') { Operator::And } else { Operator::Or };
            query.complete(&mut waiting, operator);
            if rest.is_empty() && waiting.is_empty() {
                return Ok(query);
            }
            rest = rest.strip_prefix(['&', '|']).ok_or_else(syntax_error)?;
            waiting.push(Some(operator));
        }
    }

    /// Emits the waiting operators, back to an open parenthesis, that bind at least as tightly as `next`.
    fn complete(&mut self, waiting: &mut Vec<Option<Operator>>, next: Operator) {
        while let Some(&Some(operator)) = waiting.last()
            && (operator != Operator::Or || next == Operator::Or)
        {
            waiting.pop();
            self.0.push(Node::Operator(operator));
        }
    }

    /// The value of the query, given that of each operand.
    ///
    /// # Errors
    /// `57014` if the statement is to stop.
    pub fn evaluate(&self, holds: impl Fn(&T) -> bool) -> Result<bool> {
        let mut values: Vec<bool> = vec![];
        for node in &self.0 {
            cancel::check()?;
            let mut pop = || values.pop() == Some(true);
            let value = match node {
                Node::Operand(operand) => holds(operand),
                Node::Operator(Operator::Not) => !pop(),
                Node::Operator(operator) => {
                    let (right, left) = (pop(), pop());
                    if *operator == Operator::And { left && right } else { left || right }
                }
            };
            values.push(value);
        }
        Ok(values.pop() == Some(true))
    }

    /// Bytes on the heap, without those that the operands own.
    pub(crate) fn size(&self) -> usize {
        self.0.len() * size_of::<Node<T>>()
    }

    /// For each node, the position at which its subexpression begins.
    fn starts(&self) -> Vec<usize> {
        let mut starts: Vec<usize> = Vec::with_capacity(self.0.len());
        for (at, node) in self.0.iter().enumerate() {
            let start = match node {
                Node::Operand(_) => at,
                Node::Operator(Operator::Not) => starts[at - 1],
                Node::Operator(_) => starts[starts[at - 1] - 1],
            };
            starts.push(start);
        }
        starts
    }
}

/// What is left to print.
enum Piece {
    Text(&'static str),
    Node(usize),
}

impl<T: Display> Display for BooleanQuery<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let starts = self.starts();
        let mut pieces: Vec<Piece> = self.0.len().checked_sub(1).map(Piece::Node).into_iter().collect();
        while let Some(piece) = pieces.pop() {
            let at = match piece {
                Piece::Text(text) => {
                    f.write_str(text)?;
                    continue;
                }
                Piece::Node(at) => at,
            };
            // Pieces are pushed from right to left.
            let push_operand = |pieces: &mut Vec<Piece>, operand: usize, parent: Operator| match self.0[operand] {
                Node::Operator(operator) if operator == Operator::Or || parent == Operator::Not => {
                    pieces.extend([Piece::Text(" )"), Piece::Node(operand), Piece::Text("( ")]);
                }
                _ => pieces.push(Piece::Node(operand)),
            };
            match &self.0[at] {
                Node::Operand(operand) => write!(f, "{operand}")?,
                Node::Operator(Operator::Not) => {
                    f.write_str("!")?;
                    push_operand(&mut pieces, at - 1, Operator::Not);
                }
                Node::Operator(operator) => {
                    push_operand(&mut pieces, at - 1, *operator);
                    pieces.push(Piece::Text(if *operator == Operator::And { " & " } else { " | " }));
                    push_operand(&mut pieces, starts[at - 1] - 1, *operator);
                }
            }
        }
        Ok(())
    }
}

/// `query_int`
pub type IntQuery = BooleanQuery<i32>;

/// Most characters of a number in a `query_int`.
const NUMBER_CHARS_MAX: usize = 15;

impl IntQuery {
    /// Reads the text form of a `query_int`.
    ///
    /// # Errors
    /// `42601`
    pub(crate) fn parse_numbers(text: &str) -> Result<IntQuery> {
        BooleanQuery::parse(text, |c| c == ' ', |text| leading_number(text).ok_or_else(syntax_error))
    }
}

/// As in PostgreSQL, a leading zero makes a number octal up to its first 8 or 9, and a sign alone is zero.
fn leading_number(text: &str) -> Option<(i32, &str)> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (digits, rest) = unsigned.split_at(unsigned.bytes().take_while(u8::is_ascii_digit).count());
    if !(1..=NUMBER_CHARS_MAX).contains(&(text.len() - rest.len())) {
        return None;
    }
    let radix: u32 = if digits.starts_with('0') { 8 } else { 10 };
    let magnitude = digits.chars().map_while(|c| c.to_digit(radix)).fold(0_i64, |sum, digit| sum * i64::from(radix) + i64::from(digit));
    Some((i32::try_from(if text.starts_with('-') { -magnitude } else { magnitude }).ok()?, rest))
}
