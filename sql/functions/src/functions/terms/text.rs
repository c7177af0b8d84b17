//! Trigrams: each three letters in a row of a text's words, with two blanks before a word and one behind it, as `pg_trgm` counts them.
//!
//! Letters are folded one by one, whatever stands around them, so that a piece of a text has the trigrams that it has within the text.

use std::collections::BTreeSet;

use super::{Likeness, Question, TermSet, Terms, all, ones, pattern};
use crate::cancel::Steps;
use crate::error::Result;
use crate::functions::SessionView;
use crate::functions::extension::trigrams::threshold;
use crate::functions::icu_case::has_own_lower_case;
use crate::regexp::PatternLocale;
use crate::types::Datum;

/// Letters of one trigram.
const LETTERS: usize = 3;

/// A letter without its case, and without the forms that it has at the end of a word or in old print.
pub(super) fn folded(letter: char) -> impl Iterator<Item = char> {
    letter.to_lowercase().map(|small| match small {
        'ς' => 'σ',
        'ſ' => 's',
        other => other,
    })
}

/// Adds the trigrams of a text. `begins`, `ends`: whether it is whole on that side, or a piece of something longer.
pub(super) fn trigrams(text: &str, begins: bool, ends: bool, terms: &mut TermSet) -> Result<()> {
    let letters: Vec<char> = text.chars().flat_map(folded).collect();
    let mut steps = Steps::default();
    let mut at = 0;
    for word in letters.split(|letter| !letter.is_alphanumeric()) {
        let (start, end) = (at, at + word.len());
        at = end + 1;
        if word.is_empty() {
            continue;
        }
        let mut padded: Vec<char> = Vec::with_capacity(word.len() + LETTERS);
        if begins || start > 0 {
            padded.extend([' ', ' ']);
        }
        padded.extend(word);
        if ends || end < letters.len() {
            padded.push(' ');
        }
        for three in padded.windows(LETTERS) {
            steps.one()?;
            terms.insert(three.iter().collect::<String>().into_bytes());
        }
    }
    Ok(())
}

/// What a question about a text asks.
pub(super) fn asked(question: Question, value: &Datum, session: &SessionView) -> Result<Option<Terms>> {
    let Datum::Text(text) = value else { return Ok(None) };
    Ok(match question {
        Question::Like => match PatternLocale::of(text) {
            (PatternLocale::Icu(locale), _) if has_own_lower_case(locale) => None,
            (_, pattern) => all(of_like(&pattern.replace('İ', "i"))?.into_iter().map(with_dotted_i).collect()),
        },
        Question::Regex { insensitive } => pattern::asked(text, insensitive)?,
        // Under `LC_CTYPE 'C'` other letters end a word for `similarity`, but not for the terms.
        Question::Similar(_) if crate::types::case::has_ascii_letters() => None,
        Question::Similar(likeness) => similar(text, least(likeness, session))?,
        Question::Equals => {
            let mut terms = TermSet::new();
            trigrams(text, true, true, &mut terms)?;
            all(ones(terms))
        }
        _ => None,
    })
}

/// A trigram of a pattern, or what a text has instead if an `i` is `İ` there. `ILIKE` and `similarity` take them for one letter,
/// but an index stores `İ` as `i` and a dot, which ends the word.
fn with_dotted_i(trigram: Vec<u8>) -> Terms {
    let letters: Vec<char> = String::from_utf8_lossy(&trigram).chars().collect();
    let others: &[[char; LETTERS]] = match letters[..] {
        ['i', 'i', last] => &[[' ', 'i', last], ['i', 'i', ' '], [' ', 'i', ' ']],
        ['i', middle, last] => &[[' ', middle, last]],
        [first, 'i', last] if last != ' ' => &[[first, 'i', ' ']],
        _ => return Terms::One(trigram),
    };
    let others = others.iter().map(|letters| letters.iter().collect::<String>().into_bytes());
    Terms::Any(ones(others.chain([trigram]).collect::<TermSet>()))
}

/// The trigrams that every text has which matches a LIKE pattern.
fn of_like(pattern: &str) -> Result<TermSet> {
    let mut terms = BTreeSet::new();
    let mut piece = String::new();
    let mut begins = true;
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '%' | '_' => {
                trigrams(&piece, begins, false, &mut terms)?;
                piece.clear();
                begins = false;
            }
            '\\' => piece.extend(letters.next()),
            other => piece.push(other),
        }
    }
    trigrams(&piece, begins, true, &mut terms)?;
    Ok(terms)
}

/// The least likeness that counts.
fn least(likeness: Likeness, session: &SessionView) -> f32 {
    match likeness {
        Likeness::Whole => threshold(session, "pg_trgm.similarity_threshold", 0.3),
        Likeness::Word => threshold(session, "pg_trgm.word_similarity_threshold", 0.6),
        Likeness::StrictWord => threshold(session, "pg_trgm.strict_word_similarity_threshold", 0.5),
    }
}

/// What a text has that is alike. The likeness is at most the share of the wanted trigrams that it has, so of `n` wanted ones it has `k` at least, and one of any `n - k + 1`.
fn similar(text: &str, least: f32) -> Result<Option<Terms>> {
    if least <= 0.0 {
        return Ok(None);
    }
    let mut wanted = TermSet::new();
    trigrams(&text.replace('İ', "i"), true, true, &mut wanted)?;
    let count = wanted.len();
    let Some(most_missing) = (0..count).rev().find(|missing| (count - missing) as f32 / count as f32 >= least) else {
        return Ok(Some(Terms::Any(vec![])));
    };
    // The beginnings of words are the most common ones.
    let mut terms: Vec<Vec<u8>> = wanted.into_iter().collect();
    terms.sort_by_key(|term| term.iter().take_while(|byte| **byte == b' ').count());
    terms.truncate(most_missing + 1);
    Ok(Some(Terms::Any(terms.into_iter().map(with_dotted_i).collect())))
}
