//! Text → lines, by PostgreSQL's rules.
//!
//! * The first line end decides what ends lines: `\n`, `\r` or `\r\n`. Another one later, outside of quotes, is an error.
//! * In a CSV, line ends inside quotes are data. They count as lines in messages, if they look like the file's: before the first line end is known, only `\r` counts.
//! * `\.` ends the data: in a CSV alone on a line, in the text format wherever it stands. Nobody looks at what follows.
//!   At release 18 it is data in a CSV, and must be alone on its line in the text format.
//! * A last line needs no end.
//!
//! Pieces may be cut anywhere. Whatever needs a look at bytes that have not come yet is left until they have.

use std::ops::Range;

use super::incoming::Incoming;
use super::options::{Format, Options};
use crate::error::{Result, SqlError, SqlState};
use crate::types::release::Release;

/// Longest line, in bytes.
const LINE_BYTES_MAX: usize = 256 << 20;
const NOT_ALONE: &str = "end-of-copy marker is not alone on its line";

/// What ends lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LineEnd {
    Unknown,
    Newline,
    Return,
    Both,
}

/// What was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// No whole line: feed more.
    Nothing,
    /// A line.
    Line,
    /// The last line, which has no end of its own.
    Last,
    /// No line: the data is over.
    End,
}

/// A byte some way ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ahead {
    Byte(u8),
    /// There is none.
    End,
    /// It has not come yet.
    Unknown,
}

/// What `\.` turned out to be.
enum Marker {
    Data,
    End,
    Unknown,
}

/// Cuts lines out of pieces.
#[derive(Debug)]
pub(crate) struct Lines {
    incoming: Incoming,
    csv: bool,
    release: Release,
    quote: u8,
    /// If it is another one than the quote.
    escape: Option<u8>,
    line_end: LineEnd,
    buffer: String,
    /// Where the line that is being looked at begins, and the next byte of it to look at.
    start: usize,
    at: usize,
    reading: bool,
    in_quotes: bool,
    escaped: bool,
    over: bool,
    line: Option<Range<usize>>,
    /// The number of the line that was read last or is being read, from 1.
    pub number: u64,
}

fn bad(message: &str) -> SqlError {
    SqlError::new(SqlState::BAD_COPY_FILE_FORMAT, message)
}

impl Lines {
    /// Reads a file with these options.
    pub fn new(options: &Options) -> Self {
        Lines {
            incoming: Incoming::new(options.encoding),
            csv: options.format == Format::Csv,
            release: Release::current(),
            quote: options.quote,
            escape: (options.escape != options.quote).then_some(options.escape),
            line_end: LineEnd::Unknown,
            buffer: String::new(),
            start: 0,
            at: 0,
            reading: false,
            in_quotes: false,
            escaped: false,
            over: false,
            line: None,
            number: 0,
        }
    }

    /// The line that was found last, without its end. `None` if there is none, or if it could not be read.
    pub fn text(&self) -> Option<&str> {
        self.line.clone().and_then(|line| self.buffer.get(line))
    }

    /// More input.
    pub fn feed(&mut self, piece: &[u8]) -> Result<()> {
        if self.over {
            return Ok(());
        }
        self.line = None;
        let done = if self.reading { self.start } else { self.at };
        self.buffer.drain(..done);
        self.at -= done;
        self.start = 0;
        if self.buffer.len() + piece.len() > LINE_BYTES_MAX {
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a COPY line is longer than {LINE_BYTES_MAX} bytes")));
        }
        self.incoming.push(piece, &mut self.buffer);
        Ok(())
    }

    /// Looks for the next line. `last`: nothing more comes.
    pub fn next(&mut self, last: bool) -> Result<Found> {
        if self.over {
            return Ok(Found::End);
        }
        if !self.reading {
            (self.reading, self.start, self.in_quotes, self.escaped, self.line) = (true, self.at, false, false, None);
            self.number += 1;
        }
        let found = if self.csv { self.scan_csv(last)? } else { self.scan_text(last)? };
        match found {
            Found::Nothing => return Ok(found),
            Found::Line => {}
            Found::Last | Found::End => self.over = true,
        }
        self.reading = false;
        let empty = self.text().is_none_or(str::is_empty);
        Ok(if found == Found::Last && empty { Found::End } else { found })
    }

    fn ahead(&self, by: usize, last: bool) -> Ahead {
        match self.buffer.as_bytes().get(self.at + by) {
            Some(byte) => Ahead::Byte(*byte),
            None if last && self.incoming.trouble(true).is_none() => Ahead::End,
            None => Ahead::Unknown,
        }
    }

    /// More is needed than there is.
    fn wanting(&self, last: bool) -> Result<Found> {
        self.incoming.trouble(last).map_or(Ok(Found::Nothing), Err)
    }

    /// The line goes up to here, and its end takes so many bytes.
    fn end_line(&mut self, end_bytes: usize, found: Found) -> Result<Found> {
        self.line = Some(self.start..self.at);
        self.at += end_bytes;
        Ok(found)
    }

    /// All that there is has been looked at.
    fn all_seen(&mut self, last: bool) -> Result<Found> {
        self.at = self.buffer.len();
        if self.ahead(0, last) == Ahead::End { self.end_line(0, Found::Last) } else { self.wanting(last) }
    }

    fn scan_text(&mut self, last: bool) -> Result<Found> {
        loop {
            let special = memchr::memchr3(b'\n', b'\r', b'\\', &self.buffer.as_bytes()[self.at..]);
            let Some(plain) = special else { return self.all_seen(last) };
            self.at += plain;
            match self.buffer.as_bytes()[self.at] {
                b'\\' => match self.ahead(1, last) {
                    Ahead::Unknown => return self.wanting(last),
                    Ahead::End => return self.all_seen(last),
                    Ahead::Byte(b'.') => match self.marker(last)? {
                        Marker::Unknown => return self.wanting(last),
                        _ if self.release >= Release::Pg18 && self.at > self.start => return Err(bad(NOT_ALONE)),
                        _ => return self.end_line(0, Found::Last),
                    },
                    // Whatever follows a backslash is data.
                    Ahead::Byte(_) => self.at += 2,
                },
                byte => return self.line_end(byte, last),
            }
        }
    }

    fn scan_csv(&mut self, last: bool) -> Result<Found> {
        let (quote, escape) = (self.quote, self.escape);
        loop {
            let at_start = self.at == self.start;
            let special =
                |byte: &u8| matches!(byte, b'\n' | b'\r') || *byte == quote || Some(*byte) == escape || (at_start && *byte == b'\\');
            let Some(plain) = self.buffer.as_bytes()[self.at..].iter().position(special) else {
                self.escaped &= self.at == self.buffer.len();
                return self.all_seen(last);
            };
            self.escaped &= plain == 0;
            self.at += plain;
            let byte = self.buffer.as_bytes()[self.at];
            // Before anything is noted of this byte: it is looked at again if more is needed.
            if byte == b'\r' && self.ahead(1, last) == Ahead::Unknown {
                return self.wanting(last);
            }
            if byte == b'\\' && self.at == self.start && self.release < Release::Pg18 {
                match self.marker(last)? {
                    Marker::Unknown => return self.wanting(last),
                    Marker::End => return self.end_line(0, Found::Last),
                    Marker::Data => {}
                }
            }
            if self.in_quotes && Some(byte) == escape {
                self.escaped = !self.escaped;
            }
            self.in_quotes ^= byte == quote && !self.escaped;
            self.escaped &= Some(byte) == escape;
            if !self.in_quotes && matches!(byte, b'\n' | b'\r') {
                return self.line_end(byte, last);
            }
            self.number += u64::from(byte == if self.line_end == LineEnd::Newline { b'\n' } else { b'\r' });
            self.at += 1;
        }
    }

    /// A line end, if it is one of the file's.
    fn line_end(&mut self, byte: u8, last: bool) -> Result<Found> {
        let after = self.ahead(1, last);
        if byte == b'\r' && matches!(self.line_end, LineEnd::Unknown | LineEnd::Both) && after == Ahead::Unknown {
            return self.wanting(last);
        }
        let both = byte == b'\r' && after == Ahead::Byte(b'\n');
        let end = match (byte, self.line_end) {
            (b'\r', LineEnd::Unknown) => {
                if both {
                    LineEnd::Both
                } else {
                    LineEnd::Return
                }
            }
            (b'\r', LineEnd::Both) if both => LineEnd::Both,
            (b'\r', LineEnd::Return) => LineEnd::Return,
            (b'\n', LineEnd::Unknown | LineEnd::Newline) => LineEnd::Newline,
            _ => return Err(self.stray(byte)),
        };
        self.line_end = end;
        self.end_line(if end == LineEnd::Both { 2 } else { 1 }, Found::Line)
    }

    fn stray(&self, byte: u8) -> SqlError {
        let (name, letter) = if byte == b'\r' { ("carriage return", "\\r") } else { ("newline", "\\n") };
        if self.csv {
            bad(&format!("unquoted {name} found in data")).hint(format!("Use quoted CSV field to represent {name}."))
        } else {
            bad(&format!("literal {name} found in data")).hint(format!("Use \"{letter}\" to represent {name}."))
        }
    }

    /// Whether a backslash begins the end marker.
    fn marker(&self, last: bool) -> Result<Marker> {
        let corrupt = |message| if self.csv { Ok(Marker::Data) } else { Err(bad(message)) };
        let mismatch = "end-of-copy marker does not match previous newline style";
        match self.ahead(1, last) {
            Ahead::Byte(b'.') => {}
            Ahead::Unknown => return Ok(Marker::Unknown),
            _ => return Ok(Marker::Data),
        }
        let mut behind = 2;
        if self.line_end == LineEnd::Both {
            match self.ahead(behind, last) {
                Ahead::Byte(b'\r') => behind += 1,
                Ahead::Byte(b'\n') => return corrupt(mismatch),
                Ahead::Unknown => return Ok(Marker::Unknown),
                _ => return corrupt("end-of-copy marker corrupt"),
            }
        }
        let end = match self.ahead(behind, last) {
            Ahead::Byte(byte @ (b'\r' | b'\n')) => byte,
            Ahead::Unknown => return Ok(Marker::Unknown),
            _ => return corrupt("end-of-copy marker corrupt"),
        };
        let fits = match self.line_end {
            LineEnd::Unknown => true,
            LineEnd::Newline | LineEnd::Both => end == b'\n',
            LineEnd::Return => end == b'\r',
        };
        if fits { Ok(Marker::End) } else { Err(bad(mismatch)) }
    }
}
