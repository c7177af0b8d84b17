//! COPY's binary format, as pure functions over bytes (PostgreSQL manual, COPY, "Binary Format").
//!
//! A header with a signature, then per row a count of fields and each field behind its length (−1: NULL), then −1 as the trailer.
//! Values are in the types' binary wire format.

use std::ops::Range;

use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, Datum, Io, ctid_handles, limits, write_binary};

/// Signature, no flags, no header extension.
pub(crate) const HEADER: &[u8; 19] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// What ends the data.
pub(crate) const TRAILER: [u8; 2] = (-1_i16).to_be_bytes();
const SIGNATURE_BYTES: usize = 11;
/// Longest single row, in bytes.
const ROW_BYTES_MAX: usize = 256 << 20;
/// Field lengths from here on are refused at once, as PostgreSQL refuses to allocate them.
const ALLOCATION_BYTES: usize = 0x3fff_ffff;

/// Appends one row, its text in the client's `encoding`.
pub(crate) fn write_row(
    row: &[Datum],
    types: impl Iterator<Item = DataType>,
    io: &Io<'_>,
    encoding: Encoding,
    out: &mut Vec<u8>,
) -> Result<()> {
    out.extend_from_slice(&(row.len() as i16).to_be_bytes());
    for (value, ty) in row.iter().zip(types) {
        if matches!(value, Datum::Null) {
            out.extend_from_slice(&(-1_i32).to_be_bytes());
            continue;
        }
        let (at, value) = (out.len(), &*ctid_handles::for_binary_output(value, io));
        limits::check_length(at)?;
        let _claim = limits::reserve_binary_form(value)?;
        out.extend_from_slice(&[0; 4]);
        write_binary(value, ty, out);
        if !encoding.passes() {
            let converted = encoding.encode_binary(ty, &out[at + 4..])?.into_owned();
            out.truncate(at + 4);
            out.extend_from_slice(&converted);
        }
        let length = (out.len() - at - 4) as i32;
        out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    }
    Ok(())
}

fn bad(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::BAD_COPY_FILE_FORMAT, message)
}

/// What was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// No whole row: feed more.
    Nothing,
    /// A row, or as much of one as could be read.
    Row,
    /// The end of the data.
    End,
}

/// Cuts rows out of pieces.
#[derive(Debug)]
pub(crate) struct Rows {
    columns: usize,
    buffer: Vec<u8>,
    at: usize,
    in_rows: bool,
    over: bool,
    /// A row was found and is being dealt with.
    found: bool,
    fields: Vec<Option<Range<usize>>>,
    /// Why the row ends before its time: what is wrong with the next field.
    trouble: Option<SqlError>,
    /// The number of the row that was read last or is being read, from 1: "line" in messages. Zero in the header.
    pub number: u64,
}

impl Rows {
    /// Rows of so many columns.
    pub fn new(columns: usize) -> Self {
        Rows { columns, buffer: vec![], at: 0, in_rows: false, over: false, found: false, fields: vec![], trouble: None, number: 0 }
    }

    /// More input.
    pub fn feed(&mut self, piece: &[u8]) -> Result<()> {
        if self.over && !piece.is_empty() {
            return Err(after_end());
        }
        self.fields.clear();
        self.buffer.drain(..self.at);
        self.at = 0;
        if self.buffer.len() + piece.len() > ROW_BYTES_MAX {
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a COPY row is longer than {ROW_BYTES_MAX} bytes")));
        }
        self.buffer.extend_from_slice(piece);
        Ok(())
    }

    /// The fields of the row that was found, `None` is NULL, and what is wrong with the one after them.
    pub fn row(&self) -> (impl Iterator<Item = Option<&[u8]>>, Option<&SqlError>) {
        (self.fields.iter().map(|place| place.clone().map(|place| &self.buffer[place])), self.trouble.as_ref())
    }

    /// Looks for the next row. `last`: nothing more comes.
    pub fn next(&mut self, last: bool) -> Result<Found> {
        if self.over {
            return Ok(Found::End);
        }
        if !self.in_rows {
            let Some(length) = header(&self.buffer[self.at..], last)? else { return Ok(Found::Nothing) };
            self.at += length;
            self.in_rows = true;
            self.number = 1;
        }
        self.number += u64::from(std::mem::take(&mut self.found));
        let Some(count) = self.buffer[self.at..].first_chunk() else {
            // Less than a count is taken for the end of the data.
            self.over = last;
            return Ok(if last { Found::End } else { Found::Nothing });
        };
        let count = i16::from_be_bytes(*count);
        if count == -1 {
            self.at += TRAILER.len();
            self.over = true;
            return if self.at < self.buffer.len() { Err(after_end()) } else { Ok(Found::End) };
        }
        if usize::try_from(count).ok() != Some(self.columns) {
            return Err(bad(format!("row field count is {count}, expected {}", self.columns)));
        }
        let found = self.read_fields(last);
        self.found = found == Found::Row;
        Ok(found)
    }

    fn read_fields(&mut self, last: bool) -> Found {
        self.fields.clear();
        self.trouble = None;
        let mut at = self.at + 2;
        while self.fields.len() < self.columns {
            match field(&self.buffer, at) {
                Ok(Some(place)) => {
                    at = place.as_ref().map_or(at + 4, |place| place.end);
                    self.fields.push(place);
                }
                Ok(None) if !last => return Found::Nothing,
                Ok(None) => {
                    self.trouble = Some(bad("unexpected EOF in COPY data"));
                    return Found::Row;
                }
                Err(error) => {
                    self.trouble = Some(error);
                    return Found::Row;
                }
            }
        }
        self.at = at;
        Found::Row
    }
}

fn after_end() -> SqlError {
    bad("received copy data after EOF marker")
}

fn i32_at(bytes: &[u8], at: usize) -> Option<i32> {
    bytes.get(at..)?.first_chunk().map(|bytes| i32::from_be_bytes(*bytes))
}

/// Where the field's value stands whose length is `at`; `None` is NULL. Nothing if it is not all there.
fn field(bytes: &[u8], at: usize) -> Result<Option<Option<Range<usize>>>> {
    let Some(length) = i32_at(bytes, at) else { return Ok(None) };
    if length == -1 {
        return Ok(Some(None));
    }
    let length = usize::try_from(length).map_err(|_| bad("invalid field size"))?;
    if length >= ALLOCATION_BYTES {
        let detail = format!("Cannot enlarge string buffer containing 0 bytes by {length} more bytes.");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "out of memory").detail(detail));
    }
    let value = at + 4..at + 4 + length;
    Ok((value.end <= bytes.len()).then_some(Some(value)))
}

/// Bytes of the header, once it is all there.
fn header(bytes: &[u8], last: bool) -> Result<Option<usize>> {
    let missing = |message: &str| if last { Err(bad(message)) } else { Ok(None) };
    let have = bytes.len().min(SIGNATURE_BYTES);
    if bytes[..have] != HEADER[..have] {
        return Err(bad("COPY file signature not recognized"));
    }
    if have < SIGNATURE_BYTES {
        return missing("COPY file signature not recognized");
    }
    let Some(flags) = i32_at(bytes, SIGNATURE_BYTES) else { return missing("invalid COPY file header (missing flags)") };
    if flags & (1 << 16) != 0 {
        return Err(bad("invalid COPY file header (WITH OIDS)"));
    }
    // The upper half are flags that a reader must understand.
    if flags >> 16 != 0 {
        return Err(bad("unrecognized critical flags in COPY file header"));
    }
    let Some(extension) = i32_at(bytes, SIGNATURE_BYTES + 4) else { return missing("invalid COPY file header (missing length)") };
    let extension = usize::try_from(extension).map_err(|_| bad("invalid COPY file header (missing length)"))?;
    let length = SIGNATURE_BYTES + 8 + extension;
    if bytes.len() < length {
        return missing("invalid COPY file header (wrong length)");
    }
    Ok(Some(length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    type Record = Vec<Option<Vec<u8>>>;

    fn read_all(input: &[u8], columns: usize, piece: usize) -> Result<Vec<Record>> {
        let mut rows = Rows::new(columns);
        let mut records = vec![];
        let mut pieces = input.chunks(piece);
        loop {
            let next = pieces.next();
            next.map_or(Ok(()), |bytes| rows.feed(bytes))?;
            while rows.next(next.is_none())? == Found::Row {
                let (fields, trouble) = rows.row();
                records.push(fields.map(|field| field.map(<[u8]>::to_vec)).collect());
                if let Some(error) = trouble {
                    return Err(error.clone());
                }
            }
            if next.is_none() {
                return Ok(records);
            }
        }
    }

    #[test]
    fn what_is_wrong_is_said_as_postgresql_says_it() {
        let rows = |rows: &[u8]| [&HEADER[..], rows].concat();
        for (input, message) in [
            (b"PGCOPX\n\xff\r\n\0".to_vec(), "COPY file signature not recognized"),
            (HEADER[..5].to_vec(), "COPY file signature not recognized"),
            (HEADER[..12].to_vec(), "invalid COPY file header (missing flags)"),
            (HEADER[..16].to_vec(), "invalid COPY file header (missing length)"),
            (rows(b"\0\x03\0\0"), "row field count is 3, expected 2"),
            (rows(b"\xff\xfe"), "row field count is -2, expected 2"),
            (rows(b"\0\x02\0\0\0\x01a\0\0\0\x02b"), "unexpected EOF in COPY data"),
            (rows(b"\0\x02\xff\xff\xff\xfe"), "invalid field size"),
            (rows(b"\xff\xff!"), "received copy data after EOF marker"),
        ] {
            for piece in [1, 4, 100] {
                assert_eq!(read_all(&input, 2, piece).unwrap_err().message, message, "{input:?}");
            }
        }
        assert!(read_all(&rows(b"\0"), 2, 9).unwrap().is_empty());
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_back(rows in prop::collection::vec(prop::collection::vec(prop::option::of(any::<i32>()), 3), 0..6), piece in 1_usize..40) {
            let mut out = HEADER.to_vec();
            for row in &rows {
                let row: Vec<Datum> = row.iter().map(|v| v.map_or(Datum::Null, Datum::Int4)).collect();
                write_row(&row, std::iter::repeat(DataType::INT4), &crate::value::neutral_session().into(), Encoding::UTF8, &mut out).unwrap();
            }
            out.extend_from_slice(&TRAILER);
            let expected: Vec<Record> =
                rows.iter().map(|row| row.iter().map(|v| v.map(|n| n.to_be_bytes().to_vec())).collect()).collect();
            prop_assert_eq!(read_all(&out, 3, piece).unwrap(), expected);
            // Cut anywhere inside a row it is an error, never a shorter row.
            out.truncate(out.len() - 3);
            prop_assert!(rows.is_empty() || read_all(&out, 3, piece).is_err());
        }

        #[test]
        fn no_input_panics(input: Vec<u8>, with_header: bool, columns in 0_usize..3, piece in 1_usize..9) {
            let mut all = if with_header { HEADER.to_vec() } else { vec![] };
            all.extend(input);
            let _ = read_all(&all, columns, piece);
        }
    }
}
