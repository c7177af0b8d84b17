//! `pg_trgm`: how alike two texts are, by the groups of three characters that their words have in common.
//!
//! A word has two blanks in front and one behind. Limits are those of `pg_trgm`'s settings.

use crate::cancel::Steps;
use crate::error::Result;
use crate::functions::args::{Entry, s, text, text_array};
use crate::functions::{EvalContext, SessionView};
use crate::types::{Datum, case};

type Trigram = [char; 3];

/// The trigrams of each word, in order.
fn by_word(text: &str) -> Result<Vec<Vec<Trigram>>> {
    let mut steps = Steps::default();
    let (small, is_ascii) = (case::lower_text(text), text.is_ascii() || case::has_ascii_letters());
    let mut out = Vec::new();
    for word in small.split(|c: char| !c.is_alphanumeric() || is_ascii && !c.is_ascii()).filter(|w| !w.is_empty()) {
        let padded: Vec<char> = [' ', ' '].into_iter().chain(word.chars()).chain([' ']).collect();
        let mut trigrams = Vec::with_capacity(padded.len());
        for three in padded.windows(3) {
            steps.one()?;
            trigrams.push([three[0], three[1], three[2]]);
        }
        out.push(trigrams);
    }
    Ok(out)
}

/// Each trigram once, in order.
fn set(text: &str) -> Result<Vec<Trigram>> {
    let mut all = by_word(text)?.concat();
    all.sort_unstable();
    all.dedup();
    Ok(all)
}

fn ratio(common: usize, a: usize, b: usize) -> f32 {
    if common == 0 { 0.0 } else { common as f32 / (a + b - common) as f32 }
}

fn similarity(a: &str, b: &str) -> Result<f32> {
    let (a, b) = (set(a)?, set(b)?);
    let common = a.iter().filter(|t| b.binary_search(t).is_ok()).count();
    Ok(ratio(common, a.len(), b.len()))
}

/// The greatest similarity between a text and a stretch of another one; `whole`: the stretch begins and ends with words.
fn word_similarity(word: &str, text: &str, whole: bool) -> Result<f32> {
    let wanted = set(word)?;
    let words = by_word(text)?;
    // Where a stretch may begin and end.
    let mut edges = Vec::new();
    for trigrams in &words {
        edges.extend((0..trigrams.len()).map(|i| (!whole || i == 0, !whole || i + 1 == trigrams.len())));
    }
    let text: Vec<Trigram> = words.concat();
    let mut steps = Steps::default();
    let mut best = 0f32;
    for start in 0..text.len() {
        if !edges[start].0 || wanted.binary_search(&text[start]).is_err() && !whole {
            continue;
        }
        let mut seen = std::collections::HashSet::new();
        let mut common = 0;
        for (at, trigram) in text.iter().enumerate().skip(start) {
            steps.one()?;
            if seen.insert(*trigram) && wanted.binary_search(trigram).is_ok() {
                common += 1;
            }
            if edges[at].1 {
                best = best.max(ratio(common, wanted.len(), seen.len()));
            }
            // However the rest fits, a longer stretch is no better.
            if ratio(wanted.len(), wanted.len(), seen.len()) <= best {
                break;
            }
        }
    }
    Ok(best)
}

/// A limit from the session's settings.
pub(in crate::functions) fn threshold(session: &SessionView, setting: &str, usual: f32) -> f32 {
    session.settings.get(setting).and_then(|v| v.parse().ok()).unwrap_or(usual)
}

fn alike(ctx: &EvalContext<'_>, x: &[Datum]) -> Result<bool> {
    Ok(similarity(text(&x[0])?, text(&x[1])?)? >= threshold(ctx.session, "pg_trgm.similarity_threshold", 0.3))
}

fn word_alike(ctx: &EvalContext<'_>, word: &Datum, in_text: &Datum, whole: bool) -> Result<Datum> {
    let least = if whole {
        threshold(ctx.session, "pg_trgm.strict_word_similarity_threshold", 0.5)
    } else {
        threshold(ctx.session, "pg_trgm.word_similarity_threshold", 0.6)
    };
    Ok(Datum::Bool(word_similarity(text(word)?, text(in_text)?, whole)? >= least))
}

fn word_value(word: &Datum, in_text: &Datum, whole: bool) -> Result<f32> {
    word_similarity(text(word)?, text(in_text)?, whole)
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("similarity", |_, x| similarity(text(&x[0])?, text(&x[1])?).map(Datum::Float4)),
    s("similarity_dist", |_, x| Ok(Datum::Float4(1.0 - similarity(text(&x[0])?, text(&x[1])?)?))),
    s("similarity_op", |c, x| alike(c, x).map(Datum::Bool)),
    s("show_trgm", |_, x| Ok(text_array(set(text(&x[0])?)?.iter().map(String::from_iter)))),
    s("show_limit", |c, _| Ok(Datum::Float4(threshold(c.session, "pg_trgm.similarity_threshold", 0.3)))),
    s("word_similarity", |_, x| word_value(&x[0], &x[1], false).map(Datum::Float4)),
    s("strict_word_similarity", |_, x| word_value(&x[0], &x[1], true).map(Datum::Float4)),
    s("word_similarity_op", |c, x| word_alike(c, &x[0], &x[1], false)),
    s("word_similarity_commutator_op", |c, x| word_alike(c, &x[1], &x[0], false)),
    s("strict_word_similarity_op", |c, x| word_alike(c, &x[0], &x[1], true)),
    s("strict_word_similarity_commutator_op", |c, x| word_alike(c, &x[1], &x[0], true)),
    s("word_similarity_dist_op", |_, x| Ok(Datum::Float4(1.0 - word_value(&x[0], &x[1], false)?))),
    s("word_similarity_dist_commutator_op", |_, x| Ok(Datum::Float4(1.0 - word_value(&x[1], &x[0], false)?))),
    s("strict_word_similarity_dist_op", |_, x| Ok(Datum::Float4(1.0 - word_value(&x[0], &x[1], true)?))),
    s("strict_word_similarity_dist_commutator_op", |_, x| Ok(Datum::Float4(1.0 - word_value(&x[1], &x[0], true)?))),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn likeness_is_that_of_the_extension() {
        assert_eq!(similarity("word", "two words").unwrap(), 0.363_636_37);
        assert_eq!(word_similarity("word", "two words", false).unwrap(), 0.8);
        assert_eq!(word_similarity("word", "two words", true).unwrap(), 0.571_428_6);
        assert_eq!(similarity("", "x").unwrap(), 0.0);
    }
}
