//! Text files as UTF-8 with one kind of line end, read as a stream.
//!
//! ```text
//!   file ──▶ Decoded (encoding) ──▶ Tidied (line ends, blanks behind separators) ──▶ csv
//! ```

use std::collections::VecDeque;
use std::io::{self, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding};

use super::options::{Answer, Question};

/// Bytes that are read at a time.
const PIECE_BYTES: usize = 64 << 10;

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Bytes that a message may have to name.
const RECENT_BYTES: usize = 8;

/// A file's text in UTF-8. What is no character of the encoding is an error that names it: nothing is replaced.
pub(crate) struct Decoded<R> {
    inner: R,
    encoding: &'static Encoding,
    decoder: Decoder,
    input: Vec<u8>,
    from: usize,
    to: usize,
    /// What was read last, also of the piece before.
    recent: Vec<u8>,
    output: Vec<u8>,
    sent: usize,
    ended: bool,
    finished: bool,
    line: u64,
    after_return: bool,
    error: Option<io::Error>,
}

impl<R: Read> Decoded<R> {
    /// Skips a byte-order mark of `encoding`.
    pub fn new(inner: R, encoding: &'static Encoding) -> Self {
        Decoded {
            inner,
            encoding,
            decoder: encoding.new_decoder_with_bom_removal(),
            input: vec![0; PIECE_BYTES],
            from: 0,
            to: 0,
            recent: vec![],
            output: vec![],
            sent: 0,
            ended: false,
            finished: false,
            line: 1,
            after_return: false,
            error: None,
        }
    }

    /// Fills the output anew.
    fn decode(&mut self) -> io::Result<()> {
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        if self.from == self.to && !self.ended {
            (self.from, self.to) = (0, self.inner.read(&mut self.input)?);
            self.ended = self.to == 0;
        }
        self.sent = 0;
        self.output.resize(PIECE_BYTES, 0);
        let input = &self.input[self.from..self.to];
        let (result, read, written) = self.decoder.decode_to_utf8_without_replacement(input, &mut self.output, self.ended);
        // SQL text cannot hold U+0000. UTF-16 without a byte-order mark is full of it, and may otherwise be valid UTF-8.
        let zero = self.output[..written].iter().position(|byte| *byte == 0);
        self.output.truncate(zero.unwrap_or(written));
        self.advance(read);
        for byte in &self.output {
            let is_after_return = std::mem::replace(&mut self.after_return, *byte == b'\r');
            self.line += u64::from(*byte == b'\r' || (*byte == b'\n' && !is_after_return));
        }
        match result {
            // What stands before it is given first.
            _ if zero.is_some() => self.error = Some(self.invalid_bytes(&[0])),
            DecoderResult::Malformed(length, behind) => self.error = Some(self.refused(length.into(), behind.into())),
            DecoderResult::InputEmpty => self.finished = self.ended,
            DecoderResult::OutputFull => {}
        }
        Ok(())
    }

    /// Notes that so many bytes of the input have been read.
    fn advance(&mut self, read: usize) {
        let consumed = &self.input[self.from..self.from + read];
        self.recent.extend_from_slice(&consumed[read.saturating_sub(RECENT_BYTES)..]);
        self.recent.drain(..self.recent.len().saturating_sub(RECENT_BYTES));
        self.from += read;
    }

    /// The last `length` bytes before the last `behind` are no character.
    fn refused(&self, length: usize, behind: usize) -> io::Error {
        let end = self.recent.len().saturating_sub(behind);
        self.invalid_bytes(&self.recent[end.saturating_sub(length)..end])
    }

    fn invalid_bytes(&self, bytes: &[u8]) -> io::Error {
        let bytes = bytes.iter().map(|byte| format!("0x{byte:02X}")).collect::<Vec<_>>().join(" ");
        let (line, encoding) = (self.line, self.encoding.name());
        let hint = "Name the file's encoding with --encoding, such as windows-1252, iso-8859-2 or utf-16le";
        invalid(format!("line {line}: invalid byte sequence for {encoding}: {bytes}. {hint}"))
    }
}

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.sent == self.output.len() && !self.finished {
            self.decode()?;
        }
        Ok(hand_out(&self.output, &mut self.sent, out))
    }
}

/// Copies as much of a buffer as there is room for.
fn hand_out(buffer: &[u8], sent: &mut usize, out: &mut [u8]) -> usize {
    let length = out.len().min(buffer.len() - *sent);
    out[..length].copy_from_slice(&buffer[*sent..*sent + length]);
    *sent += length;
    length
}

/// Where a byte of a table stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum At {
    Line,
    Field,
    Plain,
    Quoted,
    /// Behind a quote within quotes: the end, or the first half of a doubled one.
    Quote,
    /// In a field that continues after its closing quote, such as `"Big" monitor`: its quotes are ordinary characters.
    Stray,
}

/// A table's text as the csv reader counts it right: every line ends with `\n`, a blank line has an empty field, and no spaces stand between a separator and a quote.
///
/// The csv reader drops the quotes of `"Big" monitor`, so such a field is quoted again as a whole.
pub(crate) struct Tidied<R> {
    inner: R,
    separator: u8,
    at: At,
    after_return: bool,
    /// Spaces at the beginning of a field: what follows says whether they count.
    spaces: usize,
    line: u64,
    /// Where the last quote was opened.
    opened: u64,
    /// Quotes may enclose fields.
    quotes: bool,
    /// The current field as the file has it, if it begins with a quote.
    field: Vec<u8>,
    /// The record and the field that are being read, from zero.
    position: (u64, usize),
    /// The positions of quoted fields that the csv reader has not given out yet.
    quoted: VecDeque<(u64, usize)>,
    input: Vec<u8>,
    output: Vec<u8>,
    sent: usize,
    ended: bool,
    /// Reported after the output that precedes it.
    error: Option<io::Error>,
}

impl<R: Read> Tidied<R> {
    /// Over text in UTF-8.
    pub fn new(inner: R, separator: u8, quotes: bool) -> Self {
        Tidied {
            inner,
            separator,
            at: At::Line,
            after_return: false,
            spaces: 0,
            line: 1,
            opened: 0,
            quotes,
            field: vec![],
            position: (0, 0),
            quoted: VecDeque::new(),
            input: vec![0; PIECE_BYTES],
            output: Vec::with_capacity(PIECE_BYTES + 16),
            sent: 0,
            ended: false,
            error: None,
        }
    }

    /// Whether the file has this field in quotes. The caller asks about every field, in order.
    pub(crate) fn was_quoted(&mut self, record: u64, field: usize) -> bool {
        let quoted = self.quoted.front() == Some(&(record, field));
        if quoted {
            self.quoted.pop_front();
        }
        quoted
    }

    fn take(&mut self, byte: u8) -> io::Result<()> {
        if std::mem::take(&mut self.after_return) && byte == b'\n' {
            return Ok(());
        }
        self.line += u64::from(byte == b'\n');
        let ends_field = byte == self.separator || matches!(byte, b'\n' | b'\r');
        match (self.at, byte) {
            (At::Quoted, _) => {
                self.field.push(byte);
                self.at = if byte == b'"' { At::Quote } else { At::Quoted };
            }
            (At::Line | At::Field, b' ') => self.spaces += 1,
            _ if ends_field => self.end_field(byte),
            (At::Quote, b' ' | b'\t') | (At::Stray, _) => self.field.push(byte),
            (At::Quote, _) if byte == b'"' && self.field.ends_with(b"\"") => {
                self.field.push(byte);
                self.at = At::Quoted;
            }
            // The field's first quote may have been an ordinary character, and then other fields or rows are in it.
            (At::Quote, _) if self.field.iter().any(|byte| *byte == self.separator || matches!(byte, b'\n' | b'\r')) => {
                return Err(self.bad_quote("closed in the middle of a field"));
            }
            (At::Quote, _) => {
                self.field.push(byte);
                self.at = At::Stray;
            }
            (At::Line | At::Field, b'"') => {
                self.field.push(byte);
                (self.at, self.opened, self.spaces) = (if self.quotes { At::Quoted } else { At::Stray }, self.line, 0);
            }
            (At::Line | At::Field | At::Plain, _) => {
                self.output.extend(std::iter::repeat_n(b' ', std::mem::take(&mut self.spaces)));
                self.output.push(byte);
                self.at = At::Plain;
            }
        }
        Ok(())
    }

    /// Takes a separator or a line end.
    fn end_field(&mut self, byte: u8) {
        self.flush_field();
        if byte == self.separator {
            (self.at, self.position.1) = (At::Field, self.position.1 + 1);
            self.output.push(byte);
            return;
        }
        if self.at == At::Line {
            self.output.extend_from_slice(b"\"\"");
        }
        self.after_return = byte == b'\r';
        self.line += u64::from(byte == b'\r');
        (self.at, self.position) = (At::Line, (self.position.0 + 1, 0));
        self.output.push(b'\n');
    }

    /// Writes the current field, if it began with a quote or has only spaces.
    fn flush_field(&mut self) {
        if self.spaces > 0 {
            self.output.extend(std::iter::repeat_n(b' ', std::mem::take(&mut self.spaces)));
            self.at = At::Plain;
        } else if self.at == At::Quote {
            self.output.extend_from_slice(self.field.trim_ascii_end());
            self.quoted.push_back(self.position);
        } else if self.at == At::Stray {
            self.output.push(b'"');
            self.output.extend(self.field.iter().flat_map(|byte| std::iter::repeat_n(*byte, if *byte == b'"' { 2 } else { 1 })));
            self.output.push(b'"');
        }
        self.field.clear();
    }

    fn end_file(&mut self) -> io::Result<()> {
        self.ended = true;
        self.flush_field();
        if self.at == At::Quoted { Err(self.bad_quote("never closed")) } else { Ok(()) }
    }

    fn bad_quote(&self, problem: &str) -> io::Error {
        let question = Question::new(format!("line {}: a quote is opened here and {problem}", self.opened));
        io::Error::new(io::ErrorKind::InvalidData, question.or(Answer::NoQuotes, "quotes are ordinary characters, in all rows"))
    }
}

impl<R: Read> Read for Tidied<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.sent == self.output.len() {
            if let Some(error) = self.error.take() {
                return Err(error);
            }
            if self.ended {
                return Ok(0);
            }
            self.output.clear();
            self.sent = 0;
            let mut input = std::mem::take(&mut self.input);
            let taken = match self.inner.read(&mut input) {
                Ok(0) => self.end_file(),
                Ok(read) => input[..read].iter().try_for_each(|byte| self.take(*byte)),
                Err(error) => Err(error),
            };
            (self.input, self.error) = (input, taken.err());
        }
        Ok(hand_out(&self.output, &mut self.sent, out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives a few bytes at a time.
    struct Slow<'b>(&'b [u8], usize);

    impl Read for Slow<'_> {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            let length = self.0.len().min(self.1).min(out.len());
            out[..length].copy_from_slice(&self.0[..length]);
            self.0 = &self.0[length..];
            Ok(length)
        }
    }

    fn decoded(bytes: &[u8], label: &str) -> String {
        let encoding = Encoding::for_label(label.as_bytes()).unwrap();
        let read = |piece| {
            let mut out = String::new();
            match Decoded::new(Slow(bytes, piece), encoding).read_to_string(&mut out) {
                Ok(_) => out,
                Err(error) => format!("{out}! {error}"),
            }
        };
        let whole = read(usize::MAX);
        assert_eq!(read(1).split('!').next_back(), whole.split('!').next_back());
        whole
    }

    #[test]
    fn characters() {
        assert_eq!(decoded("Zürich €\n".as_bytes(), "utf-8"), "Zürich €\n");
        assert_eq!(decoded(b"Z\xfcrich \x80", "windows-1252"), "Zürich €");
        assert_eq!(decoded(b"Z\0\xfc\0", "utf-16le"), "Zü");
        assert!(decoded(b"a\nb\xfcc", "utf-8").contains("line 2: invalid byte sequence for UTF-8: 0xFC"));
        assert!(decoded(b"a\rb\r\nc\0", "utf-8").contains("line 3: invalid byte sequence for UTF-8: 0x00"));
        assert_eq!(decoded(b"\xef\xbb\xbfa", "utf-8"), "a");
        assert!(decoded(b"Z\0\xfc", "utf-16le").contains("invalid byte sequence for UTF-16LE"));
    }

    #[test]
    fn lines() {
        let tidy = |text: &str| {
            let read = |piece| {
                let mut out = String::new();
                Tidied::new(Slow(text.as_bytes(), piece), b',', true)
                    .read_to_string(&mut out)
                    .map(|_| out)
                    .map_err(|error| error.to_string())
            };
            assert_eq!(read(1), read(usize::MAX));
            read(3)
        };
        let same = |text: &str, tidied: &str| assert_eq!(tidy(text).as_deref(), Ok(tidied));
        same("a,b\r\nc,d\re,f\n", "a,b\nc,d\ne,f\n");
        same("a\n\n  \r\n\rb", "a\n\"\"\n  \n\"\"\nb");
        same(" , a , ", " , a , ");
        same("a, \"b, \"\"c\"\" \r\n\",  d e\n", "a,\"b, \"\"c\"\" \r\n\",  d e\n");
        same("a b,\"x\" y\",c\"d\n", "a b,\"\"\"x\"\" y\"\"\",c\"d\n");
        same("\"a\" ,\"b\" \"c\"", "\"a\",\"\"\"b\"\" \"\"c\"\"\"");
        assert!(tidy("\"a,1\n\"b\",2").unwrap_err().starts_with("line 1: a quote is opened here and closed in the middle"));
        assert!(tidy("a\nb,\"c\nd").unwrap_err().starts_with("line 2: a quote is opened here and never closed"));
    }
}
