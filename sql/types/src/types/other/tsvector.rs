//! `tsvector`: the lexemes of a document, sorted, each with its places.

use std::cmp::Ordering;

use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;

/// `54000` for a lexeme that is too long.
pub fn check_lexeme_length(lexeme: &str) -> Result<()> {
    if lexeme.len() <= LEXEME_BYTES_MAX {
        return Ok(());
    }
    let message = format!("word is too long ({} bytes, max {LEXEME_BYTES_MAX} bytes)", lexeme.len());
    Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
}

/// Longest lexeme in bytes.
const LEXEME_BYTES_MAX: usize = 2047;
/// The last place that is told from those after it.
pub const PLACE_MAX: u16 = 16_383;
/// Most places that a lexeme keeps.
const PLACES_MAX: usize = 256;

/// A place in the document, from one, and its weight: 3 is A, 0 is D.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Place {
    pub at: u16,
    pub weight: u8,
}

/// A lexeme; without places if they were stripped.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lexeme {
    pub text: String,
    pub places: Vec<Place>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Default)]
pub struct TsVector {
    /// Ascending by text.
    pub lexemes: Vec<Lexeme>,
}

/// The letter of a weight.
pub fn weight_letter(weight: u8) -> char {
    ['D', 'C', 'B', 'A'][usize::from(weight.min(3))]
}

/// The weight of a letter.
pub fn weight_of(letter: char) -> Option<u8> {
    match letter.to_ascii_uppercase() {
        'A' => Some(3),
        'B' => Some(2),
        'C' => Some(1),
        'D' => Some(0),
        _ => None,
    }
}

/// Appends a lexeme in single quotes.
pub(crate) fn write_quoted(text: &str, out: &mut String) {
    out.push('\'');
    for c in text.chars() {
        if matches!(c, '\'' | '\\') {
            out.push(c);
        }
        out.push(c);
    }
    out.push('\'');
}

/// A word off the front of `rest`: quoted, or up to a blank, a colon or what `ends`; backslashes take the next character as it is. None if it is not one.
pub(crate) fn take_word(rest: &mut &str, ends: impl Fn(char) -> bool) -> Option<String> {
    let mut out = String::new();
    if let Some(quoted) = rest.strip_prefix('\'') {
        let mut chars = quoted.char_indices().peekable();
        while let Some((i, c)) = chars.next() {
            match c {
                '\'' if chars.peek().is_some_and(|(_, c)| *c == '\'') => {
                    chars.next();
                    out.push('\'');
                }
                '\'' => {
                    *rest = &quoted[i + 1..];
                    return Some(out).filter(|w| !w.is_empty());
                }
                '\\' => out.push(chars.next()?.1),
                c => out.push(c),
            }
        }
        return None;
    }
    let mut chars = rest.char_indices();
    while let Some((i, c)) = chars.next() {
        match c {
            '\\' => out.push(chars.next()?.1),
            c if c.is_whitespace() || c == ':' || ends(c) => {
                *rest = &rest[i..];
                return Some(out).filter(|w| !w.is_empty());
            }
            c => out.push(c),
        }
    }
    *rest = "";
    Some(out).filter(|w| !w.is_empty())
}

/// `3A,12,14B` after a colon.
fn take_places(rest: &mut &str, text: &str) -> Result<Vec<Place>> {
    let bad = |what: &str| SqlError::new(SqlState::SYNTAX_ERROR, format!("{what} in tsvector: \"{text}\""));
    let mut places = Vec::new();
    loop {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        if digits == 0 {
            return Err(bad("syntax error"));
        }
        let at = rest[..digits].parse::<u64>().unwrap_or(u64::MAX).min(u64::from(PLACE_MAX)) as u16;
        if at == 0 {
            return Err(bad("wrong position info"));
        }
        *rest = &rest[digits..];
        let mut weight = 0;
        if let Some(c) = rest.chars().next()
            && let Some(w) = weight_of(c).or((c == '*').then_some(3))
        {
            weight = w;
            *rest = &rest[1..];
        }
        places.push(Place { at, weight });
        match rest.strip_prefix(',') {
            Some(after) => *rest = after,
            None => return Ok(places),
        }
    }
}

impl TsVector {
    /// From lexemes in any order, some perhaps more than once.
    pub fn of(mut lexemes: Vec<Lexeme>) -> TsVector {
        lexemes.sort_by(|a, b| a.text.as_bytes().cmp(b.text.as_bytes()));
        let mut out: Vec<Lexeme> = Vec::with_capacity(lexemes.len());
        for lexeme in lexemes {
            match out.last_mut() {
                Some(last) if last.text == lexeme.text => last.places.extend(lexeme.places),
                _ => out.push(lexeme),
            }
        }
        for lexeme in &mut out {
            // If one place is named twice, the higher weight stays.
            lexeme.places.sort_by(|a, b| a.at.cmp(&b.at).then(b.weight.cmp(&a.weight)));
            lexeme.places.dedup_by_key(|p| p.at);
            lexeme.places.truncate(PLACES_MAX - 1);
        }
        TsVector { lexemes: out }
    }
    /// Reads the text form.
    ///
    /// # Errors
    /// `42601`, `54000` for a word that is too long.
    pub(crate) fn parse(text: &str) -> Result<TsVector> {
        let bad = || SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error in tsvector: \"{text}\""));
        let mut lexemes = Vec::new();
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let word = take_word(&mut rest, |_| false).ok_or_else(bad)?;
            check_lexeme_length(&word)?;
            let places = match rest.strip_prefix(':') {
                Some(after) => {
                    rest = after;
                    take_places(&mut rest, text)?
                }
                None => vec![],
            };
            if !rest.is_empty() && !rest.starts_with(char::is_whitespace) && !rest.starts_with('\'') {
                return Err(bad());
            }
            rest = rest.trim_start();
            lexemes.push(Lexeme { text: word, places });
        }
        Ok(TsVector::of(lexemes))
    }
    /// Appends the text form.
    pub(crate) fn write(&self, out: &mut String) {
        for (i, lexeme) in self.lexemes.iter().enumerate() {
            if i > 0 {
                out.push(' ');
            }
            write_quoted(&lexeme.text, out);
            for (i, place) in lexeme.places.iter().enumerate() {
                out.push(if i == 0 { ':' } else { ',' });
                out.push_str(&place.at.to_string());
                if place.weight > 0 {
                    out.push(weight_letter(place.weight));
                }
            }
        }
    }
    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&(self.lexemes.len() as i32).to_be_bytes());
        for lexeme in &self.lexemes {
            out.extend_from_slice(lexeme.text.as_bytes());
            out.push(0);
            out.extend_from_slice(&(lexeme.places.len() as u16).to_be_bytes());
            for place in &lexeme.places {
                out.extend_from_slice(&(u16::from(place.weight) << 14 | place.at).to_be_bytes());
            }
        }
    }
    pub(super) fn read_binary(c: &mut Cursor<'_>) -> Result<TsVector> {
        let bad = |message: &str| SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message);
        let count = c.i32()?;
        let mut lexemes = Vec::new();
        for _ in 0..count {
            let text = take_text(c)?;
            if text.len() > LEXEME_BYTES_MAX {
                return Err(bad("invalid tsvector: lexeme too long"));
            }
            let mut places = Vec::new();
            for _ in 0..c.i16()? as u16 {
                let packed = c.i16()? as u16;
                places.push(Place { at: packed & PLACE_MAX, weight: (packed >> 14) as u8 });
            }
            if !places.is_sorted_by(|a, b| a.at < b.at) {
                return Err(bad("position information is misordered"));
            }
            lexemes.push(Lexeme { text, places });
        }
        Ok(TsVector::of(lexemes))
    }
    /// The lexemes that are a term or begin with it.
    pub fn find(&self, text: &str, prefix: bool) -> &[Lexeme] {
        let from = self.lexemes.partition_point(|l| l.text.as_str() < text);
        let fits = |l: &&Lexeme| if prefix { l.text.starts_with(text) } else { l.text == text };
        let count = self.lexemes[from..].iter().take_while(fits).count();
        &self.lexemes[from..from + count]
    }
    /// The last place that is named.
    pub fn last_place(&self) -> u16 {
        self.lexemes.iter().filter_map(|l| l.places.last()).map(|p| p.at).max().unwrap_or(0)
    }
    pub(crate) fn size(&self) -> usize {
        self.lexemes.iter().map(|l| size_of::<Lexeme>() + l.text.len() + l.places.len() * size_of::<Place>()).sum()
    }
    /// Bytes in an order of the values: by number of lexemes, then by what they are.
    pub(super) fn sort_key(&self) -> Vec<u8> {
        let mut out = (self.lexemes.len() as u32).to_be_bytes().to_vec();
        for lexeme in &self.lexemes {
            out.extend_from_slice(lexeme.text.as_bytes());
            out.push(0);
            out.extend_from_slice(&(lexeme.places.len() as u16).to_be_bytes());
            for place in &lexeme.places {
                out.extend_from_slice(&place.at.to_be_bytes());
                out.push(place.weight);
            }
        }
        out
    }
    pub(super) fn from_sort_key(key: &[u8]) -> Option<TsVector> {
        let mut c = Cursor(key);
        let mut lexemes = Vec::new();
        for _ in 0..c.i32().ok()? {
            let text = take_text(&mut c).ok()?;
            let mut places = Vec::new();
            for _ in 0..c.i16().ok()? {
                places.push(Place { at: c.i16().ok()? as u16, weight: c.array::<1>().ok()?[0] });
            }
            lexemes.push(Lexeme { text, places });
        }
        Some(TsVector { lexemes })
    }
}

impl TsVector {
    /// The order of the operators: by PostgreSQL's size of the value, then by the number of lexemes, then lexeme by lexeme.
    pub fn operator_order(&self, other: &TsVector) -> Ordering {
        let by_lexeme = |(a, b): (&Lexeme, &Lexeme)| {
            let place = |place: &Place| (place.at, place.weight);
            let by_text = a.places.is_empty().cmp(&b.places.is_empty()).then_with(|| a.text.cmp(&b.text));
            by_text.then(b.places.len().cmp(&a.places.len())).then_with(|| b.places.iter().map(place).cmp(a.places.iter().map(place)))
        };
        let by_size = self.postgresql_size().cmp(&other.postgresql_size()).then(self.lexemes.len().cmp(&other.lexemes.len()));
        by_size.then_with(|| self.lexemes.iter().zip(&other.lexemes).map(by_lexeme).find(|order| order.is_ne()).unwrap_or(Ordering::Equal))
    }

    /// Four bytes for each lexeme, and its text. Places start at an even offset, and take two bytes each and two for their number.
    fn postgresql_size(&self) -> usize {
        let end_of = |start: usize, lexeme: &Lexeme| match lexeme.places.len() {
            0 => start + lexeme.text.len(),
            places => (start + lexeme.text.len()).next_multiple_of(2) + 2 * (places + 1),
        };
        4 * self.lexemes.len() + self.lexemes.iter().fold(0, end_of)
    }
}

impl Ord for TsVector {
    fn cmp(&self, other: &Self) -> Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl PartialOrd for TsVector {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A text that a zero byte ends.
pub(super) fn take_text(c: &mut Cursor<'_>) -> Result<String> {
    let end = c.0.iter().position(|b| *b == 0).ok_or_else(crate::types::binary_io::short)?;
    let text = std::str::from_utf8(c.take(end)?)
        .map_err(|_| SqlError::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\""))?;
    c.take(1)?;
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_key() {
        let case = |text: &str| {
            let vector = TsVector::parse(text).unwrap();
            assert_eq!(TsVector::from_sort_key(&vector.sort_key()).as_ref(), Some(&vector));
            let mut out = String::new();
            vector.write(&mut out);
            out
        };
        assert_eq!(case("  fat:2,4 cat:3A 'a b':1 cat:3"), "'a b':1 'cat':3A 'fat':2,4");
        assert_eq!(case(r"'it''s' \\x"), r"'\\x' 'it''s'");
        assert!(TsVector::parse("a:0").is_err() && TsVector::parse("a:x").is_err() && TsVector::parse("'a").is_err());
    }
}
