//! Text inside values in binary format: a client of another encoding sends and expects it in its own, in arrays and records too.

use std::borrow::Cow;

use super::{Encoding, invalid_utf8};
use crate::error::Result;
use crate::types::DataType;

impl Encoding {
    /// A value in binary format as a client sent it, with its text in UTF-8.
    pub fn decode_binary<'v>(self, ty: DataType, value: &'v [u8]) -> Result<Cow<'v, [u8]>> {
        if self.passes() {
            return Ok(Cow::Borrowed(value));
        }
        recode(ty, value, &|text| Ok(self.decode(text)?.into_owned().into_bytes())).map(Cow::Owned)
    }

    /// A value in binary format as the client is to get it.
    pub fn encode_binary<'v>(self, ty: DataType, value: &'v [u8]) -> Result<Cow<'v, [u8]>> {
        if self.passes() {
            return Ok(Cow::Borrowed(value));
        }
        let encode = |text: &[u8]| match std::str::from_utf8(text) {
            Ok(text) => Ok(self.encode(text)?.into_owned()),
            Err(error) => Err(invalid_utf8(&text[error.valid_up_to()..])),
        };
        recode(ty, value, &encode).map(Cow::Owned)
    }
}

/// A value of type `ty` in binary format with its text converted by `convert`. What is malformed stays as it is, for the reader of the value to refuse.
fn recode(ty: DataType, value: &[u8], convert: &dyn Fn(&[u8]) -> Result<Vec<u8>>) -> Result<Vec<u8>> {
    match ty {
        DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR | DataType::NAME | DataType::JSON | DataType::UNKNOWN | DataType::CSTRING => {
            convert(value)
        }
        // A version, then text.
        DataType::JSONB if !value.is_empty() => Ok([&value[..1], &convert(&value[1..])?].concat()),
        DataType::RECORD => parts(value, 4, None, convert),
        _ => match (ty.element(), value.first_chunk()) {
            (Some(element), Some(dimensions)) => {
                let dimensions = u32::from_be_bytes(*dimensions) as usize;
                parts(value, dimensions.saturating_mul(8).saturating_add(12), Some(element), convert)
            }
            _ => Ok(value.to_vec()),
        },
    }
}

/// Converts values that stand one after the other behind a header, each with its length. Without an `element` type each has its own in front.
fn parts(value: &[u8], header: usize, element: Option<DataType>, convert: &dyn Fn(&[u8]) -> Result<Vec<u8>>) -> Result<Vec<u8>> {
    let Some((header, mut rest)) = value.split_at_checked(header) else { return Ok(value.to_vec()) };
    let mut out = header.to_vec();
    while !rest.is_empty() {
        let ty = match element {
            Some(element) => element,
            None => {
                let Some((ty, after)) = rest.split_first_chunk::<4>() else { break };
                out.extend_from_slice(ty);
                rest = after;
                DataType(u32::from_be_bytes(*ty))
            }
        };
        let Some((length, after)) = rest.split_first_chunk::<4>() else { break };
        let length = i32::from_be_bytes(*length);
        let Some((part, after)) = after.split_at_checked(usize::try_from(length).unwrap_or(0)) else { break };
        let part = if length < 0 { vec![] } else { recode(ty, part, convert)? };
        let length = if length < 0 { length } else { part.len() as i32 };
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(&part);
        rest = after;
    }
    out.extend_from_slice(rest);
    Ok(out)
}
