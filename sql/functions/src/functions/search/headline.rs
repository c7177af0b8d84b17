//! `ts_headline`: the part of a text where a query's words stand, with marks around them.
//!
//! A cover is a shortest stretch of the text that the query holds for. Either the best cover is lengthened or cut to the number of words that is wanted, or, with
//! `MaxFragments`, several are shown with a delimiter between them. A stretch does not end in a short word if that can be helped.

use super::dictionary::Config;
use super::tokens::{Kind, tokens};
use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::args::invalid;
use crate::types::other::tsquery::{Hit, Query, TsQuery};

struct Options {
    min_words: i32,
    max_words: i32,
    short_word: i32,
    max_fragments: i32,
    all: bool,
    start: String,
    stop: String,
    delimiter: String,
}

impl Options {
    fn parse(text: &str) -> Result<Options> {
        let mut o = Options {
            min_words: 15,
            max_words: 35,
            short_word: 3,
            max_fragments: 0,
            all: false,
            start: "<b>".into(),
            stop: "</b>".into(),
            delimiter: " ... ".into(),
        };
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let bad = || SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid parameter list format: \"{text}\""));
            let (name, after) = rest.split_once('=').ok_or_else(bad)?;
            let after = after.trim_start();
            let value = match after.chars().next() {
                Some(quote @ ('"' | '\'')) => {
                    let end = after[1..].find(quote).ok_or_else(bad)?;
                    rest = &after[end + 2..];
                    &after[1..=end]
                }
                _ => {
                    let end = after.find(|c: char| c == ',' || c.is_whitespace()).unwrap_or(after.len());
                    rest = &after[end..];
                    &after[..end]
                }
            };
            rest = rest.trim_start().trim_start_matches(',').trim_start();
            let name = name.trim();
            let number = || crate::types::text_io::parse_integer::<i32>(value, "integer");
            match name.to_ascii_lowercase().as_str() {
                "maxwords" => o.max_words = number()?,
                "minwords" => o.min_words = number()?,
                "shortword" => o.short_word = number()?,
                "maxfragments" => o.max_fragments = number()?,
                "startsel" => value.clone_into(&mut o.start),
                "stopsel" => value.clone_into(&mut o.stop),
                "fragmentdelimiter" => value.clone_into(&mut o.delimiter),
                "highlightall" => o.all = matches!(value.to_ascii_lowercase().as_str(), "1" | "on" | "true" | "t" | "y" | "yes"),
                _ => return Err(invalid(format!("unrecognized headline parameter: \"{name}\""))),
            }
        }
        if !o.all {
            for (wrong, message) in [
                (o.min_words >= o.max_words, "MinWords should be less than MaxWords"),
                (o.min_words <= 0, "MinWords should be positive"),
                (o.short_word < 0, "ShortWord should be >= 0"),
                (o.max_fragments < 0, "MaxFragments should be >= 0"),
            ] {
                if wrong {
                    return Err(invalid(message));
                }
            }
        }
        Ok(o)
    }
}

struct Word<'a> {
    kind: Kind,
    text: &'a str,
    lexeme: Option<String>,
    /// Its place among the words of the document.
    place: u16,
    /// The query asks for it.
    wanted: bool,
    shown: bool,
}

struct Text<'a> {
    words: Vec<Word<'a>>,
    query: &'a Query,
    options: Options,
    cover_max: usize,
}

/// A stretch of words and what it has.
#[derive(Clone, Copy)]
struct Stretch {
    first: usize,
    last: usize,
    words: i32,
    wanted: i32,
}

impl Text<'_> {
    fn is_word(&self, i: usize) -> i32 {
        i32::from(self.words[i].kind.is_word())
    }
    fn is_wanted(&self, i: usize) -> i32 {
        i32::from(self.words[i].wanted)
    }
    /// A place where a headline should not end: no word, or a short one that nobody asked for.
    fn bad_end(&self, i: usize) -> bool {
        let w = &self.words[i];
        (!w.kind.may_end() || w.text.len() as i32 <= self.options.short_word) && !w.wanted
    }
    fn next_wanted(&self, from: usize) -> Option<usize> {
        (from..self.words.len()).find(|i| self.words[*i].wanted)
    }
    fn holds(&self, first: usize, last: usize) -> bool {
        let words = &self.words[first..=last];
        self.query.matches(&mut |term| {
            let fits =
                |w: &&Word<'_>| w.lexeme.as_ref().is_some_and(|l| if term.prefix { l.starts_with(&term.text) } else { *l == term.text });
            let mut at: Vec<u16> = words.iter().filter(fits).map(|w| w.place).collect();
            at.dedup();
            if at.is_empty() { Hit::No } else { Hit::At(at) }
        })
    }
    /// The earliest, shortest stretch from `from` on that the query holds for.
    fn cover(&self, from: usize) -> Result<Option<(usize, usize)>> {
        let mut first = self.next_wanted(from);
        while let Some(start) = first {
            let mut last = Some(start);
            while let Some(end) = last.filter(|end| *end == start || end - start < self.cover_max) {
                cancel::check()?;
                if self.holds(start, end) {
                    return Ok(Some((start, end)));
                }
                last = self.next_wanted(end + 1);
            }
            first = self.next_wanted(start + 1);
        }
        Ok(None)
    }
    fn show(&mut self, first: usize, last: usize) {
        for word in self.words.get_mut(first..=last).into_iter().flatten() {
            word.shown = true;
        }
    }
    /// The beginning of the text, for want of something better.
    fn beginning(&self) -> usize {
        let (mut words, mut last) = (0, 0);
        for i in 0..self.words.len() {
            if words >= self.options.min_words {
                break;
            }
            words += self.is_word(i);
            last = i;
        }
        last
    }

    /// One stretch around a cover.
    fn around(&self, first: usize, last: usize) -> Stretch {
        let (min, max) = (self.options.min_words, self.options.max_words);
        let mut s = Stretch { first, last: first, words: 0, wanted: 0 };
        let mut i = first;
        while i <= last && s.words < max {
            s.words += self.is_word(i);
            s.wanted += self.is_wanted(i);
            s.last = i;
            i += 1;
        }
        if s.words < max {
            i = i.saturating_sub(1);
            while i < self.words.len() && s.words < max {
                if i > last {
                    s.words += self.is_word(i);
                    s.wanted += self.is_wanted(i);
                }
                s.last = i;
                if !self.bad_end(i) && s.words >= min {
                    break;
                }
                i += 1;
            }
            if s.words < min {
                // The text ends here: go back before the cover.
                s.first = 0;
                for i in (0..first).rev() {
                    s.words += self.is_word(i);
                    s.wanted += self.is_wanted(i);
                    if s.words >= max || !self.bad_end(i) && s.words >= min {
                        s.first = i;
                        break;
                    }
                }
            }
        } else {
            let mut i = i.min(last);
            while s.words > min && self.bad_end(i) {
                s.words -= self.is_word(i);
                s.wanted -= self.is_wanted(i);
                i = i.saturating_sub(1);
                s.last = i;
            }
        }
        s
    }

    fn one(&mut self) -> Result<()> {
        if self.options.all {
            self.show(0, self.words.len().saturating_sub(1));
            return Ok(());
        }
        let mut best: Option<(Stretch, bool)> = None;
        let mut from = 0;
        while let Some((first, last)) = self.cover(from)? {
            let s = self.around(first, last);
            let whole = s.first <= first && s.last >= last;
            let better = best.is_none_or(|(b, b_whole)| {
                let ends_better = !self.bad_end(s.last) && self.bad_end(b.last);
                (whole, s.wanted) > (b_whole, b.wanted) || (whole, s.wanted) == (b_whole, b.wanted) && ends_better
            });
            if better {
                best = Some((s, whole));
            }
            from = first + 1;
        }
        let (first, last) = best.map_or_else(|| (0, self.beginning()), |(s, _)| (s.first, s.last));
        self.show(first, last);
        Ok(())
    }

    /// The first part of a cover, of no more than the words allowed, that begins and ends with a wanted one.
    fn fragment(&self, first: usize, last: usize) -> Stretch {
        let first = self.next_wanted(first).filter(|i| *i <= last).unwrap_or(last);
        let mut s = Stretch { first, last, words: 0, wanted: 0 };
        let mut i = first;
        while i <= last && s.words < self.options.max_words {
            s.words += self.is_word(i);
            s.wanted += self.is_wanted(i);
            i += 1;
        }
        if last > i {
            s.last = i;
            while s.last > first && !self.words[s.last].wanted {
                s.words -= self.is_word(s.last);
                s.last -= 1;
            }
        }
        s
    }

    fn lengthened(&self, mut s: Stretch) -> Stretch {
        let max = self.options.max_words;
        if s.words >= max {
            return s;
        }
        let half = (max - s.words) / 2;
        let (mut taken, mut first) = (0, s.first);
        while first > 0 && taken < half && !self.words[first - 1].shown {
            first -= 1;
            taken += self.is_word(first);
        }
        s.words += taken;
        while first < s.first && self.bad_end(first) {
            s.words -= self.is_word(first);
            first += 1;
        }
        let mut last = s.last;
        while last + 1 < self.words.len() && s.words < max && !self.words[last + 1].shown {
            last += 1;
            s.words += self.is_word(last);
        }
        while last > s.last && self.bad_end(last) {
            s.words -= self.is_word(last);
            last -= 1;
        }
        Stretch { first, last, ..s }
    }

    fn several(&mut self) -> Result<()> {
        let mut covers: Vec<Stretch> = Vec::new();
        let mut from = 0;
        while let Some((first, last)) = self.cover(from)? {
            let mut start = first;
            while start <= last {
                let s = self.fragment(start, last);
                start = s.last + 1;
                covers.push(s);
            }
            from = first + 1;
        }
        let mut any = false;
        for _ in 0..self.options.max_fragments {
            // Most wanted words, then fewest words, then the first.
            let Some(best) = covers
                .iter()
                .copied()
                .filter(|c| c.wanted > 0)
                .reduce(|b, c| if c.wanted > b.wanted || c.wanted == b.wanted && c.words < b.words { c } else { b })
            else {
                break;
            };
            let s = self.lengthened(best);
            self.show(s.first, s.last);
            covers.retain(|c| c.last < s.first || c.first > s.last);
            any = true;
        }
        if !any {
            self.show(0, self.beginning());
        }
        Ok(())
    }

    fn write(&self) -> String {
        let (mut out, mut fragments, mut inside) = (String::new(), 0, false);
        for word in &self.words {
            if !word.shown {
                inside = false;
                continue;
            }
            if !inside {
                inside = true;
                fragments += 1;
                if fragments > 1 {
                    out.push_str(&self.options.delimiter);
                }
            }
            match word.kind {
                Kind::Tag if !self.options.all => out.push(' '),
                // The parts follow.
                Kind::Url | Kind::NumberCompound | Kind::AsciiCompound | Kind::Compound => {}
                _ if word.wanted => {
                    out.push_str(&self.options.start);
                    out.push_str(word.text);
                    out.push_str(&self.options.stop);
                }
                _ => out.push_str(word.text),
            }
        }
        out
    }
}

/// `ts_headline`
pub(super) fn headline(config: &Config, document: &str, query: &TsQuery, options: &str) -> Result<String> {
    let options = Options::parse(options)?;
    let terms = query.terms();
    let mut words = Vec::new();
    let mut place = 0u16;
    tokens(document, &mut |(kind, text)| {
        cancel::check()?;
        let known = config.lexeme(kind, text)?;
        place = place.saturating_add(u16::from(known.is_some()));
        let lexeme = known.flatten();
        let wanted = lexeme.as_ref().is_some_and(|l| terms.iter().any(|t| if t.prefix { l.starts_with(&t.text) } else { *l == t.text }));
        words.push(Word { kind, text, lexeme, place, wanted, shown: false });
        Ok::<(), SqlError>(())
    })?;
    let nothing = Query::Term(crate::types::other::tsquery::Term::default());
    let query = query.0.as_ref().unwrap_or(&nothing);
    let cover_max = (options.max_words.saturating_mul(10)).max(100).saturating_mul(options.max_fragments.max(1)) as usize;
    let mut text = Text { words, query, options, cover_max };
    if text.words.is_empty() {
        return Ok(String::new());
    }
    if text.options.max_fragments == 0 {
        text.one()?
    } else {
        text.several()?
    }
    Ok(text.write())
}
