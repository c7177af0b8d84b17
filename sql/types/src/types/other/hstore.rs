//! `hstore`: texts by key. Of the extension of that name.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;
use crate::types::json::key_order;
use crate::types::{Jsonb, Numeric};

/// Pairs with unique keys, in the order that `jsonb` has too.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Default, PartialOrd, Ord)]
pub struct Hstore(Vec<(String, Option<String>)>);

impl Hstore {
    /// Makes an hstore of pairs. The first of several pairs with one key stays.
    pub fn of(mut pairs: Vec<(String, Option<String>)>) -> Hstore {
        pairs.sort_by(|a, b| key_order(&a.0, &b.0));
        pairs.dedup_by(|later, first| later.0 == first.0);
        Hstore(pairs)
    }
    pub fn pairs(&self) -> &[(String, Option<String>)] {
        &self.0
    }
    /// The value of a key; the outer None: there is no such key.
    pub fn get(&self, key: &str) -> Option<Option<&str>> {
        self.0.binary_search_by(|(k, _)| key_order(k, key)).ok().map(|i| self.0[i].1.as_deref())
    }
    /// The order of the operators: by all keys and values joined, then by the number of pairs, then by their lengths, with NULL last.
    pub(crate) fn operator_order(&self, other: &Hstore) -> Ordering {
        fn joined(pairs: &Hstore) -> impl Iterator<Item = u8> + '_ {
            pairs.0.iter().flat_map(|(key, value)| key.bytes().chain(value.as_deref().unwrap_or_default().bytes()))
        }
        let lengths = |(key, value): &(String, Option<String>)| (key.len(), value.as_ref().map_or(0, String::len), value.is_none());
        let by_texts = joined(self).cmp(joined(other)).then(self.0.len().cmp(&other.0.len()));
        by_texts.then_with(|| self.0.iter().map(lengths).cmp(other.0.iter().map(lengths)))
    }
    /// As JSON; loosely: what looks like a number or truth value is one.
    pub fn to_json(&self, loose: bool) -> Jsonb {
        let one = |v: &str| {
            let number = || Numeric::parse(v).ok().filter(|n| loose && n.is_finite() && crate::types::json::validate(v).is_ok());
            match v {
                "t" if loose => Jsonb::Bool(true),
                "f" if loose => Jsonb::Bool(false),
                _ => number().map_or_else(|| Jsonb::string(v), Jsonb::Number),
            }
        };
        let pairs = self.pairs().iter().map(|(k, v)| (Arc::from(k.as_str()), v.as_deref().map_or(Jsonb::Null, one)));
        Jsonb::object(pairs.collect())
    }
    /// Reads `a=>1, "b c"=>NULL`.
    ///
    /// # Errors
    /// `42601` at the place that cannot be read.
    pub(crate) fn parse(text: &str) -> Result<Hstore> {
        let mut r = Reader { text, at: 0 };
        let mut pairs = Vec::new();
        r.blanks();
        while r.at < text.len() {
            let (key, _) = r.word(&['='])?;
            r.blanks();
            if !text[r.at..].starts_with("=>") {
                return Err(r.bad());
            }
            r.at += 2;
            r.blanks();
            let (value, quoted) = r.word(&[','])?;
            pairs.push((key, Some(value).filter(|v| quoted || !v.eq_ignore_ascii_case("null"))));
            r.blanks();
            if r.at < text.len() {
                if !text[r.at..].starts_with(',') {
                    return Err(r.bad());
                }
                r.at += 1;
                r.blanks();
            }
        }
        Ok(Hstore::of(pairs))
    }
    /// Appends `"a"=>"1", "b c"=>NULL`.
    pub(crate) fn write(&self, out: &mut String) {
        let quoted = |s: &str, out: &mut String| {
            out.push('"');
            for c in s.chars() {
                if matches!(c, '"' | '\\') {
                    out.push('\\');
                }
                out.push(c);
            }
            out.push('"');
        };
        for (i, (key, value)) in self.0.iter().enumerate() {
            if i > 0 {
                out.push_str(", ");
            }
            quoted(key, out);
            out.push_str("=>");
            match value {
                Some(value) => quoted(value, out),
                None => out.push_str("NULL"),
            }
        }
    }
    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&(self.0.len() as i32).to_be_bytes());
        for (key, value) in &self.0 {
            for part in [Some(key), value.as_ref()] {
                match part {
                    Some(s) => {
                        out.extend_from_slice(&(s.len() as i32).to_be_bytes());
                        out.extend_from_slice(s.as_bytes());
                    }
                    None => out.extend_from_slice(&(-1i32).to_be_bytes()),
                }
            }
        }
    }
    pub(super) fn read_binary(c: &mut Cursor<'_>) -> Result<Hstore> {
        let text = |c: &mut Cursor<'_>| -> Result<Option<String>> {
            let Ok(length) = usize::try_from(c.i32()?) else { return Ok(None) };
            let bad = |_| SqlError::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\"");
            std::str::from_utf8(c.take(length)?).map(|s| Some(s.to_owned())).map_err(bad)
        };
        let mut pairs = Vec::new();
        for _ in 0..c.i32()? {
            let key = text(c)?.ok_or_else(|| SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key"))?;
            pairs.push((key, text(c)?));
        }
        Ok(Hstore::of(pairs))
    }
    pub(crate) fn size(&self) -> usize {
        self.0.iter().map(|(k, v)| 64 + k.len() + v.as_ref().map_or(0, String::len)).sum()
    }
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl Reader<'_> {
    #[cold]
    fn bad(&self) -> SqlError {
        let message = match self.text[self.at..].chars().next() {
            Some(c) => format!("syntax error in hstore, near \"{c}\" at position {}", self.at),
            None => "syntax error in hstore: unexpected end of string".to_owned(),
        };
        SqlError::new(SqlState::SYNTAX_ERROR, message)
    }
    fn blanks(&mut self) {
        self.at += self.text[self.at..].bytes().take_while(u8::is_ascii_whitespace).count();
    }
    /// A key or value, and whether it was quoted; without quotes it ends at a blank or one of `ends`.
    fn word(&mut self, ends: &[char]) -> Result<(String, bool)> {
        let quoted = self.text[self.at..].starts_with('"');
        let start = self.at;
        self.at += usize::from(quoted);
        let mut out = String::new();
        loop {
            let Some(c) = self.text[self.at..].chars().next() else {
                return if quoted || self.at == start { Err(self.bad()) } else { Ok((out, false)) };
            };
            match c {
                '\\' => {
                    self.at += 1;
                    let next = self.text[self.at..].chars().next().ok_or_else(|| self.bad())?;
                    out.push(next);
                    self.at += next.len_utf8();
                    continue;
                }
                '"' if quoted => {
                    self.at += 1;
                    return Ok((out, true));
                }
                c if !quoted && (c.is_ascii_whitespace() || ends.contains(&c)) => {
                    return if self.at == start { Err(self.bad()) } else { Ok((out, false)) };
                }
                c => out.push(c),
            }
            self.at += c.len_utf8();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text() {
        let case = |text: &str| match Hstore::parse(text) {
            Ok(h) => {
                let mut out = String::new();
                h.write(&mut out);
                out
            }
            Err(e) => e.message,
        };
        assert_eq!(case(r#"bb=>2, a=>NULL , "c \"d"=>"null""#), r#""a"=>NULL, "bb"=>"2", "c \"d"=>"null""#);
        assert_eq!(case("a=>1,a=>2"), r#""a"=>"1""#);
        assert_eq!(case("a"), "syntax error in hstore: unexpected end of string");
    }
}
