//! What every text has that matches a regular expression: the trigrams of the texts that the pattern spells out.

use regex_syntax::hir::{Class, Hir, HirKind};

use super::text::trigrams;
use super::{TermSet, Terms, all, ones};
use crate::error::Result;
use crate::functions::regexp;

/// A part that is repeated a fixed number of times is spelled out up to so many times.
const REPEATED_MAX: u32 = 8;
/// Letters of a class that are looked through for being one letter in several cases.
const CASES_MAX: usize = 4;

/// What stands in a text that matches, from left to right.
enum Piece {
    /// This.
    Text(String),
    /// Something.
    Unknown,
    /// One of these.
    Choice(Vec<Vec<Piece>>),
}

/// What a pattern asks.
pub(super) fn asked(pattern: &str, insensitive: bool) -> Result<Option<Terms>> {
    let Some(tree) = regexp::tree(pattern, insensitive)? else { return Ok(None) };
    let mut pieces = vec![];
    spell(&tree, &mut pieces);
    required(&pieces)
}

fn required(pieces: &[Piece]) -> Result<Option<Terms>> {
    let (mut terms, mut choices, mut run) = (TermSet::new(), vec![], String::new());
    for piece in pieces {
        if let Piece::Text(text) = piece {
            run.push_str(text);
            continue;
        }
        trigrams(&std::mem::take(&mut run), false, false, &mut terms)?;
        if let Piece::Choice(all) = piece {
            let each = all.iter().map(|one| required(one)).collect::<Result<Option<Vec<Terms>>>>()?;
            choices.extend(each.map(Terms::Any));
        }
    }
    trigrams(&run, false, false, &mut terms)?;
    let mut needed = ones(terms);
    needed.extend(choices);
    Ok(all(needed))
}

fn spell(tree: &Hir, pieces: &mut Vec<Piece>) {
    match tree.kind() {
        // Neither takes room.
        HirKind::Empty | HirKind::Look(_) => {}
        HirKind::Literal(literal) => {
            pieces.push(std::str::from_utf8(&literal.0).map_or(Piece::Unknown, |text| Piece::Text(text.to_owned())))
        }
        HirKind::Class(class) => pieces.push(one_letter(class).map_or(Piece::Unknown, |letter| Piece::Text(letter.to_string()))),
        HirKind::Capture(capture) => spell(&capture.sub, pieces),
        HirKind::Concat(parts) => parts.iter().for_each(|part| spell(part, pieces)),
        HirKind::Alternation(parts) => {
            let one = |part: &Hir| {
                let mut pieces = vec![];
                spell(part, &mut pieces);
                pieces
            };
            pieces.push(Piece::Choice(parts.iter().map(one).collect()));
        }
        HirKind::Repetition(repetition) => {
            (0..repetition.min.min(REPEATED_MAX)).for_each(|_| spell(&repetition.sub, pieces));
            if repetition.max != Some(repetition.min) || repetition.min > REPEATED_MAX {
                pieces.push(Piece::Unknown);
            }
        }
    }
}

/// The letter that a class stands for, if its members differ in nothing but their case.
fn one_letter(class: &Class) -> Option<char> {
    let Class::Unicode(class) = class else { return None };
    let mut letters = class.iter().flat_map(|range| range.start()..=range.end());
    let first = letters.next()?;
    let folded = |letter: char| super::text::folded(letter).collect::<Vec<char>>();
    let alike = letters.by_ref().take(CASES_MAX).all(|letter| folded(letter) == folded(first));
    (alike && letters.next().is_none()).then_some(first)
}
