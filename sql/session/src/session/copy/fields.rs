//! A line → its fields.

use std::ops::Range;

use super::options::{Format, Options};
use crate::encoding::invalid_utf8;
use crate::error::{Result, SqlError, SqlState};

/// One line's fields, all in one string: a load reads millions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fields {
    text: String,
    /// Where each stands; `None` is NULL.
    places: Vec<Option<Range<usize>>>,
    /// The numbers of the fields that are the DEFAULT marker.
    pub defaults: Vec<usize>,
}

impl Fields {
    /// The fields; `None` is NULL.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Option<&str>> {
        self.places.iter().map(|place| place.clone().map(|place| &self.text[place]))
    }

    /// How many fields there are.
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Reads a line of a file that looks like this.
    pub fn read(&mut self, line: &str, options: &Options) -> Result<()> {
        self.text.clear();
        self.places.clear();
        self.defaults.clear();
        match options.format {
            Format::Csv => self.read_csv(line, options),
            _ => self.read_text(line, options),
        }
    }

    /// What was added to the text since `begin` is the next field.
    fn end_field(&mut self, begin: usize) {
        self.places.push(Some(begin..self.text.len()));
    }

    /// The next field is the DEFAULT marker.
    fn end_default(&mut self) {
        self.defaults.push(self.places.len());
        self.places.push(None);
    }

    fn read_text(&mut self, line: &str, options: &Options) -> Result<()> {
        let bytes = line.as_bytes();
        let (mut start, mut at, mut escapes) = (0, 0, false);
        loop {
            at = find(bytes, at.min(bytes.len()), options.delimiter, b'\\');
            // A backslash at the end of the file stands for nothing.
            if bytes.get(at) == Some(&b'\\') && at + 1 < bytes.len() {
                escapes = true;
                at += 2;
                continue;
            }
            let raw = &line[start..at];
            let begin = self.text.len();
            if raw == options.null {
                self.places.push(None);
            } else if options.default.as_deref() == Some(raw) {
                self.end_default();
            } else {
                if escapes {
                    self.text.push_str(&unescaped(raw)?)
                } else {
                    self.text.push_str(raw)
                }
                self.end_field(begin);
            }
            if bytes.get(at) != Some(&options.delimiter) {
                return Ok(());
            }
            at += 1;
            (start, escapes) = (at, false);
        }
    }

    fn read_csv(&mut self, line: &str, options: &Options) -> Result<()> {
        let bytes = line.as_bytes();
        let mut at = 0;
        loop {
            let (start, begin, mut quoted) = (at, self.text.len(), false);
            // A field may have several stretches in quotes, with others between them.
            let more = loop {
                let plain = at;
                at = find(bytes, at, options.delimiter, options.quote);
                self.text.push_str(&line[plain..at]);
                match bytes.get(at) {
                    Some(byte) if *byte != options.delimiter => {
                        quoted = true;
                        at = self.read_quoted(line, at + 1, options)?;
                    }
                    end => break end.is_some(),
                }
            };
            if !quoted && line[start..at] == options.null {
                self.text.truncate(begin);
                self.places.push(None);
            } else if !quoted && options.default.as_deref() == Some(&line[start..at]) {
                self.end_default();
            } else {
                self.end_field(begin);
            }
            if !more {
                return Ok(());
            }
            at += 1;
        }
    }

    /// Reads on behind an opening quote; answers where the closing one ends.
    fn read_quoted(&mut self, line: &str, mut at: usize, options: &Options) -> Result<usize> {
        let bytes = line.as_bytes();
        loop {
            let plain = at;
            at = find(bytes, at, options.escape, options.quote);
            self.text.push_str(&line[plain..at]);
            let next = bytes.get(at + 1).filter(|next| **next == options.escape || **next == options.quote);
            match (bytes.get(at), next) {
                (None, _) => return Err(SqlError::new(SqlState::BAD_COPY_FILE_FORMAT, "unterminated CSV quoted field")),
                (Some(byte), Some(next)) if *byte == options.escape => {
                    self.text.push(char::from(*next));
                    at += 2;
                }
                (Some(byte), _) if *byte == options.quote => return Ok(at + 1),
                // An escape character that escapes nothing.
                (Some(byte), _) => {
                    self.text.push(char::from(*byte));
                    at += 1;
                }
            }
        }
    }
}

/// The next place of one of two bytes; the end if there is none.
fn find(bytes: &[u8], at: usize, one: u8, other: u8) -> usize {
    memchr::memchr2(one, other, &bytes[at..]).map_or(bytes.len(), |plain| at + plain)
}

/// Resolves the backslash sequences of the text format.
fn unescaped(raw: &str) -> Result<String> {
    let bytes = raw.as_bytes();
    let mut out = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while at < bytes.len() {
        if bytes[at] != b'\\' || at + 1 == bytes.len() {
            out.push(bytes[at]);
            at += 1;
            continue;
        }
        at += 2;
        match bytes[at - 1] {
            b'b' => out.push(8),
            b'f' => out.push(12),
            b'n' => out.push(b'\n'),
            b'r' => out.push(b'\r'),
            b't' => out.push(b'\t'),
            b'v' => out.push(11),
            digit @ b'0'..=b'7' => {
                let more = bytes[at..].iter().take(2).take_while(|byte| matches!(byte, b'0'..=b'7'));
                let value = more.clone().fold(u32::from(digit - b'0'), |value, digit| value * 8 + u32::from(digit - b'0'));
                at += more.count();
                out.push((value & 0xff) as u8);
            }
            b'x' if bytes.get(at).is_some_and(u8::is_ascii_hexdigit) => {
                let length = bytes[at..].iter().take(2).take_while(|byte| byte.is_ascii_hexdigit()).count();
                // At most two hexadecimal digits: always a byte.
                out.push(u8::from_str_radix(&raw[at..at + length], 16).unwrap_or(0));
                at += length;
            }
            other => out.push(other),
        }
    }
    string(out)
}

/// Bytes that escape sequences may have put together.
fn string(bytes: Vec<u8>) -> Result<String> {
    let text = String::from_utf8(bytes).map_err(|error| invalid_utf8(&error.as_bytes()[error.utf8_error().valid_up_to()..]))?;
    if text.contains('\0') { Err(invalid_utf8(&[0])) } else { Ok(text) }
}
