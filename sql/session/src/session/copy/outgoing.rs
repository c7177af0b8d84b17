//! Rows → lines of a file, as PostgreSQL writes them.

use bytes::Bytes;

use super::options::{Format, Options};
use crate::error::{Result, SqlError};

/// A writer of lines.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    options: Options,
    /// Columns that are in quotes whatever they hold.
    forced: Vec<bool>,
}

impl Outgoing {
    /// For a file that looks like this.
    pub fn new(options: Options, forced: Vec<bool>) -> Self {
        Outgoing { options, forced }
    }

    /// Appends the line of names, which no option forces into quotes.
    pub(crate) fn write_names(&self, names: &[&str], out: &mut Vec<u8>) {
        for (at, name) in names.iter().enumerate() {
            self.separate(at, out);
            self.write_field(name, names.len() == 1, false, out);
        }
        out.push(b'\n');
    }

    /// Appends the field number `at` of a row that has so many. `None` is NULL.
    pub fn put(&self, at: usize, fields: usize, field: Option<&str>, out: &mut Vec<u8>) {
        self.separate(at, out);
        match field {
            None => out.extend_from_slice(self.options.null.as_bytes()),
            Some(text) => self.write_field(text, fields == 1, self.forced.get(at) == Some(&true), out),
        }
    }

    /// Whether what is written leaves the server as it is.
    pub fn passes(&self) -> bool {
        self.options.encoding.passes()
    }

    /// What was written, as it leaves the server.
    pub fn encode(&self, written: &[u8]) -> Result<Bytes> {
        if self.options.encoding.passes() {
            return Ok(Bytes::copy_from_slice(written));
        }
        let text = std::str::from_utf8(written).map_err(|_| SqlError::internal("a COPY record that is no text"))?;
        self.options.encoding.encode(text).map(|bytes| Bytes::copy_from_slice(&bytes))
    }

    fn separate(&self, at: usize, out: &mut Vec<u8>) {
        if at > 0 {
            out.push(self.options.delimiter);
        }
    }

    fn write_field(&self, text: &str, alone: bool, forced: bool, out: &mut Vec<u8>) {
        if self.options.format == Format::Csv { self.write_csv(text, alone, forced, out) } else { self.write_text(text, out) }
    }

    fn write_text(&self, text: &str, out: &mut Vec<u8>) {
        let mut written = 0;
        for (at, byte) in text.bytes().enumerate() {
            let letter = match byte {
                b'\\' => b'\\',
                8 => b'b',
                12 => b'f',
                b'\n' => b'n',
                b'\r' => b'r',
                b'\t' => b't',
                11 => b'v',
                other if other == self.options.delimiter => other,
                _ => continue,
            };
            out.extend_from_slice(&text.as_bytes()[written..at]);
            out.extend_from_slice(&[b'\\', letter]);
            written = at + 1;
        }
        out.extend_from_slice(&text.as_bytes()[written..]);
    }

    fn write_csv(&self, text: &str, alone: bool, forced: bool, out: &mut Vec<u8>) {
        let Options { delimiter, quote, escape, .. } = self.options;
        let special = |byte: u8| byte == delimiter || byte == quote || byte == b'\n' || byte == b'\r';
        let plain = text != self.options.null && !text.bytes().any(special);
        // Alone on a line it would end the data.
        if !forced && plain && (!alone || text != "\\.") {
            out.extend_from_slice(text.as_bytes());
            return;
        }
        out.push(quote);
        for byte in text.bytes() {
            if byte == quote || byte == escape {
                out.push(escape);
            }
            out.push(byte);
        }
        out.push(quote);
    }
}
