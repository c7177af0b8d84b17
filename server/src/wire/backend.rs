//! Server messages. Those with text take the client's encoding, and fail with `22P05` if it has no character for something: then nothing of them is there.

use std::borrow::Cow;

use bytes::{BufMut, BytesMut};
use meridian_sql::encoding::Encoding;
use meridian_sql::error::{Result, SqlError};
use meridian_sql::session::RESULT_TYPE_CHANGED;
use meridian_sql::session::api::{Field, Format, NotificationResponse, TransactionStatus};
use meridian_sql::types::{DataType, Datum, Io, ctid_handles, limits, write_binary, write_text};
use pgwire::messages::Message;
use pgwire::messages::data::ParameterDescription;

/// Encodes a message by its codec. A message of ours that does not encode is a bug worth a log line, not a lost connection.
pub(crate) fn put<M: Message>(output: &mut BytesMut, message: &M) {
    if let Err(error) = message.encode(output) {
        tracing::error!(%error, "a server message did not encode");
    }
}

/// ErrorResponse. `severity`: `ERROR` or `FATAL`.
pub(crate) fn error(output: &mut BytesMut, severity: &str, error: &SqlError, encoding: Encoding) {
    if let Err(unsayable) = report(output, b'E', severity, error, encoding) {
        // As PostgreSQL: the client learns why it does not learn what was wrong. The new message shows bytes by their numbers.
        let _ = report(output, b'E', severity, &unsayable, encoding);
    }
}

/// NoticeResponse.
pub(crate) fn notice(output: &mut BytesMut, severity: &str, error: &SqlError, encoding: Encoding) -> Result<()> {
    report(output, b'N', severity, error, encoding)
}

fn report(output: &mut BytesMut, tag: u8, severity: &str, error: &SqlError, encoding: Encoding) -> Result<()> {
    framed(output, tag, |output| {
        for (code, value) in fields(severity, error) {
            output.put_u8(code);
            string(output, &value, encoding)?;
        }
        output.put_u8(0);
        Ok(())
    })
}

/// A string with its NUL.
fn string(output: &mut BytesMut, text: &str, encoding: Encoding) -> Result<()> {
    output.put_slice(&encoding.encode(text)?);
    output.put_u8(0);
    Ok(())
}

fn fields(severity: &str, error: &SqlError) -> Vec<(u8, String)> {
    let mut fields = vec![
        (b'S', severity.to_owned()),
        (b'V', severity.to_owned()),
        (b'C', error.code.to_string()),
        // The message must not be cut short by a NUL that came in through somebody's bytes.
        (b'M', error.message.replace('\0', "\\0")),
    ];
    if error.message == RESULT_TYPE_CHANGED {
        // Drivers (asyncpg, JDBC) tell this case, in which they prepare anew, by the routine of PostgreSQL that raises it.
        fields.push((b'R', "RevalidateCachedQuery".to_owned()));
    }
    if let Some(more) = &error.more {
        let mut add = |code: u8, value: &Option<String>| {
            if let Some(value) = value {
                fields.push((code, value.replace('\0', "\\0")));
            }
        };
        add(b'D', &more.detail);
        add(b'H', &more.hint);
        add(b'P', &more.position.map(|p| p.to_string()));
        add(b'p', &more.inner.as_ref().map(|inner| inner.0.to_string()));
        add(b'q', &more.inner.as_ref().map(|inner| inner.1.clone()));
        add(b'W', &more.context);
        add(b's', &more.schema);
        add(b't', &more.table);
        add(b'c', &more.column);
        add(b'd', &more.datatype);
        add(b'n', &more.constraint);
    }
    fields
}

/// ReadyForQuery.
pub(crate) fn ready(output: &mut BytesMut, status: TransactionStatus) {
    let status = match status {
        TransactionStatus::Idle => b'I',
        TransactionStatus::InTransaction => b'T',
        TransactionStatus::Failed => b'E',
    };
    output.put_slice(&[b'Z', 0, 0, 0, 5, status]);
}

/// ParameterStatus.
pub(crate) fn parameter(output: &mut BytesMut, name: &str, value: &str, encoding: Encoding) -> Result<()> {
    framed(output, b'S', |output| {
        string(output, name, encoding)?;
        string(output, value, encoding)
    })
}

/// NotificationResponse.
pub(crate) fn notification(output: &mut BytesMut, notification: &NotificationResponse, encoding: Encoding) -> Result<()> {
    framed(output, b'A', |output| {
        output.put_i32(notification.pid);
        string(output, &notification.channel, encoding)?;
        string(output, &notification.payload, encoding)
    })
}

/// A ParameterStatus that every client knows already. It may come at any time.
pub(crate) fn known_parameter(output: &mut BytesMut) {
    output.put_slice(b"S\0\0\0\x19integer_datetimes\0on\0");
}

/// CommandComplete.
pub(crate) fn complete(output: &mut BytesMut, tag: &str) {
    // Tags are ASCII.
    let written = framed(output, b'C', |output| string(output, tag, Encoding::UTF8));
    debug_assert!(written.is_ok());
}

/// ParameterDescription.
pub(crate) fn parameters(output: &mut BytesMut, types: &[DataType]) {
    put(output, &ParameterDescription::new(types.iter().map(|t| t.0).collect()));
}

/// RowDescription.
pub(crate) fn row_description(output: &mut BytesMut, fields: &[Field], encoding: Encoding) -> Result<()> {
    framed(output, b'T', |output| {
        output.put_u16(fields.len() as u16);
        for f in fields {
            string(output, &f.name, encoding)?;
            output.put_u32(f.table);
            output.put_i16(f.column);
            output.put_u32(f.ty.0);
            output.put_i16(f.ty.len());
            output.put_i32(f.typmod);
            output.put_i16(match f.format {
                Format::Text => 0,
                Format::Binary => 1,
            });
        }
        Ok(())
    })
}

/// A message written in place, its length filled in behind it. If the body fails, it is taken back.
fn framed(output: &mut BytesMut, tag: u8, body: impl FnOnce(&mut BytesMut) -> Result<()>) -> Result<()> {
    let start = output.len();
    output.put_u8(tag);
    output.put_u32(0);
    if let Err(error) = body(output) {
        output.truncate(start);
        return Err(error);
    }
    let length = (output.len() - start - 1) as u32;
    output[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Reused space for encoding values.
#[derive(Default)]
pub struct Scratch {
    text: String,
    binary: Vec<u8>,
}

/// DataRow, written in place: each value behind its length.
pub fn data_row(
    output: &mut BytesMut,
    fields: &[Field],
    row: &[Datum],
    io: &Io<'_>,
    encoding: Encoding,
    scratch: &mut Scratch,
) -> Result<()> {
    framed(output, b'D', |output| {
        output.put_u16(fields.len() as u16);
        for (field, datum) in fields.iter().zip(row) {
            if matches!(datum, Datum::Null) {
                output.put_i32(-1);
                continue;
            }
            let datum = &*match field.format {
                Format::Text => Cow::Borrowed(datum),
                Format::Binary => ctid_handles::for_binary_output(datum, io),
            };
            let _claim = match field.format {
                Format::Text => limits::reserve_text_form(datum)?,
                Format::Binary => limits::reserve_binary_form(datum)?,
            };
            let bytes = match field.format {
                Format::Text => {
                    scratch.text.clear();
                    write_text(datum, field.ty, *io, &mut scratch.text);
                    encoding.encode(&scratch.text)?
                }
                Format::Binary => {
                    scratch.binary.clear();
                    write_binary(datum, field.ty, &mut scratch.binary);
                    encoding.encode_binary(field.ty, &scratch.binary)?
                }
            };
            limits::check_length(output.len() + bytes.len())?;
            output.put_i32(bytes.len() as i32);
            output.put_slice(&bytes);
        }
        Ok(())
    })
}

/// A message that is nothing but its type byte.
pub(crate) fn bare(output: &mut BytesMut, tag: u8) {
    output.put_u8(tag);
    output.put_u32(4);
}

/// ParseComplete.
pub(crate) const PARSE_COMPLETE: u8 = b'1';
/// BindComplete.
pub(crate) const BIND_COMPLETE: u8 = b'2';
/// CloseComplete.
pub(crate) const CLOSE_COMPLETE: u8 = b'3';
/// NoData.
pub(crate) const NO_DATA: u8 = b'n';
/// PortalSuspended.
pub(crate) const PORTAL_SUSPENDED: u8 = b's';
/// EmptyQueryResponse.
pub(crate) const EMPTY_QUERY: u8 = b'I';
/// CopyDone.
pub(crate) const COPY_DONE: u8 = b'c';
