//! Strings of a column against a constant, in the bytes where they lie.

use super::column::{Strings, Values};
use super::vector::{Input, Lanes, Vector};
use crate::exec::eval::constant;
use crate::functions::like;
use crate::plan::expr::Expr;
use crate::types::{DataType, Datum};

/// Longer strings are left to [`like::matches`], which can be cancelled and never takes longer than it must.
const LONG: usize = 1 << 10;

/// What is asked of a string.
enum Test<'p> {
    /// Which of less, equal and greater it may be.
    Compare((bool, bool, bool), &'p [u8]),
    /// LIKE, or the opposite.
    Like(Pattern<'p>, bool),
}

/// A pattern of LIKE.
struct Pattern<'p> {
    whole: &'p [u8],
    /// What stands between its `%`, if nothing else in it is special.
    pieces: Option<Vec<&'p [u8]>>,
}

impl<'p> Pattern<'p> {
    fn new(whole: &'p [u8]) -> Self {
        let is_plain = !whole.iter().any(|b| matches!(b, b'_' | b'\\'));
        Pattern { whole, pieces: is_plain.then(|| whole.split(|b| *b == b'%').collect()) }
    }

    /// `None`: an error, which the function has to tell.
    fn matches(&self, string: &[u8]) -> Option<bool> {
        match &self.pieces {
            Some(pieces) if string.len() <= LONG => Some(follow(string, pieces)),
            _ => like::matches(string, self.whole, true).ok(),
        }
    }
}

/// Whether a string starts with the first piece, ends with the last one, and has the others between them in this order. UTF-8 has a piece nowhere but at whole characters.
fn follow(string: &[u8], pieces: &[&[u8]]) -> bool {
    let [first, between @ .., last] = pieces else { return pieces == [string] };
    let Some(mut rest) = string.strip_prefix(*first) else { return false };
    for piece in between {
        match find(rest, piece) {
            Some(at) => rest = &rest[at + piece.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}

fn find(string: &[u8], piece: &[u8]) -> Option<usize> {
    let Some(first) = piece.first() else { return Some(0) };
    let last = string.len().checked_sub(piece.len())?;
    (0..=last).find(|at| string[*at] == *first && string[*at..].starts_with(piece))
}

impl<'p> Test<'p> {
    /// What the function with this OID asks of its left side.
    fn new(oid: u32, right: &'p Datum) -> Option<Test<'p>> {
        let Datum::Text(right) = right else { return None };
        let right = right.as_bytes();
        Some(match oid {
            67 => Test::Compare((false, true, false), right),
            157 => Test::Compare((true, false, true), right),
            740 => Test::Compare((true, false, false), right),
            741 => Test::Compare((true, true, false), right),
            742 => Test::Compare((false, false, true), right),
            743 => Test::Compare((false, true, true), right),
            850 | 1569 | 1631 => Test::Like(Pattern::new(right), false),
            851 | 1570 | 1632 => Test::Like(Pattern::new(right), true),
            _ => return None,
        })
    }

    fn holds(&self, string: &[u8]) -> Option<bool> {
        match self {
            Test::Compare((less, equal, greater), other) => Some(match string.cmp(other) {
                std::cmp::Ordering::Less => *less,
                std::cmp::Ordering::Equal => *equal,
                std::cmp::Ordering::Greater => *greater,
            }),
            Test::Like(pattern, negated) => Some(pattern.matches(string)? != *negated),
        }
    }
}

/// The strings that an expression stands for, and which of them are NULL.
pub(crate) fn plain<'i>(expr: &Expr, input: &Input<'i, '_>) -> Option<(&'i Strings, &'i [bool])> {
    let ordinal = match expr {
        Expr::Column { ordinal, .. } => *ordinal,
        Expr::Cast { input: arg, from: DataType::VARCHAR, to: DataType::TEXT, typmod: -1, .. } => match **arg {
            Expr::Column { ordinal, .. } => ordinal,
            _ => return None,
        },
        _ => return None,
    };
    let column = *input.columns.get(ordinal)?;
    match &column.values {
        Values::Texts(strings) => Some((strings, &column.nulls[..])),
        _ => None,
    }
}

/// A function of a string and a constant, for the selected rows alone.
pub(crate) fn test(oid: u32, left: &Expr, right: &Expr, input: &Input<'_, '_>) -> Option<Vector> {
    let (strings, nulls) = plain(left, input)?;
    let test = Test::new(oid, constant(right, input.cx)?)?;
    let mut truths = vec![false; input.rows];
    for row in input.selected.iter().map(|row| *row as usize) {
        if !nulls.get(row).copied().unwrap_or(false) {
            truths[row] = test.holds(strings.get(row))?;
        }
    }
    Some(Vector { nulls: nulls.to_vec(), lanes: Lanes::Truths(truths) })
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn patterns_in_pieces_match_as_like_does(string in "[abä]{0,8}", pattern in "[abä%]{0,6}") {
            let found = follow(string.as_bytes(), &Pattern::new(pattern.as_bytes()).pieces.expect("nothing special"));
            proptest::prop_assert_eq!(found, like::matches(string.as_bytes(), pattern.as_bytes(), true).expect("matches"));
        }
    }
}
