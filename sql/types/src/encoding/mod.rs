//! Character encodings of clients. The server's is always UTF-8.
//!
//! ```text
//!   names     PostgreSQL's encodings: names, numbers, aliases
//!   bytes     how long a character is, and which bytes can be one
//!   table     which character which bytes are: tables/*.txt
//!   binary    text inside values in binary format
//! ```
//! Strings are converted where they enter and leave: the wire converts its messages, COPY its data. Clients of UTF-8 and SQL_ASCII get and send bytes as
//! they are; what comes in must be UTF-8 in both cases, as in a PostgreSQL database of that encoding.
//!
//! Errors have PostgreSQL's words: bytes that can be no character of an encoding are `22021`, characters that the other encoding does not have are `22P05`.

mod binary;
mod bytes;
mod names;
mod table;

use std::borrow::Cow;
use std::sync::atomic::{AtomicU8, Ordering};

pub use names::Encoding;

use crate::error::{Result, SqlError, SqlState};

/// Bytes of a character that a message shows at most.
const SHOWN_BYTES_MAX: usize = 8;

fn shown(character: &[u8]) -> String {
    character.iter().take(SHOWN_BYTES_MAX).map(|byte| format!("0x{byte:02x}")).collect::<Vec<_>>().join(" ")
}

/// `22021`: no character of `encoding` begins `text`.
fn invalid(encoding: Encoding, text: &[u8]) -> SqlError {
    let length = bytes::length(encoding, text).min(text.len());
    let message = format!("invalid byte sequence for encoding \"{}\": {}", encoding.name(), shown(&text[..length]));
    SqlError::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message)
}

/// `22021`: `text` does not begin with a character of UTF-8.
pub fn invalid_utf8(text: &[u8]) -> SqlError {
    invalid(Encoding::UTF8, text)
}

/// `22P05`: `character` of encoding `from` does not exist in encoding `to`.
fn untranslatable(character: &[u8], from: Encoding, to: Encoding) -> SqlError {
    let message = format!(
        "character with byte sequence {} in encoding \"{}\" has no equivalent in encoding \"{}\"",
        shown(character),
        from.name(),
        to.name()
    );
    SqlError::new(SqlState::UNTRANSLATABLE_CHARACTER, message)
}

/// The encoding that a session's client uses now. The session sets it, also in the middle of a statement (`set_config`) and by a rollback; the connection reads it.
#[derive(Debug)]
pub struct ClientEncoding(AtomicU8);

impl Default for ClientEncoding {
    fn default() -> Self {
        ClientEncoding(AtomicU8::new(Encoding::UTF8.number()))
    }
}

impl ClientEncoding {
    /// The encoding.
    pub fn get(&self) -> Encoding {
        Encoding::numbered(self.0.load(Ordering::Relaxed).into()).unwrap_or(Encoding::UTF8)
    }

    /// Another one.
    pub fn set(&self, encoding: Encoding) {
        self.0.store(encoding.number(), Ordering::Relaxed);
    }
}

/// What could be converted of a piece of text that may be cut anywhere.
#[derive(Debug, Default)]
pub struct Decoded {
    /// The characters.
    pub text: String,
    /// How many bytes they were. What follows is the beginning of a character, unless there is an error.
    pub used: usize,
    /// Why the rest cannot be converted.
    pub error: Option<SqlError>,
}

impl Encoding {
    /// Text of a client. It may not hold a NUL.
    pub fn decode(self, text: &[u8]) -> Result<Cow<'_, str>> {
        if self.passes() {
            return match std::str::from_utf8(text) {
                Ok(_) if text.contains(&0) => Err(invalid_utf8(&[0])),
                Ok(text) => Ok(Cow::Borrowed(text)),
                Err(error) => Err(invalid_utf8(&text[error.valid_up_to()..])),
            };
        }
        let decoded = self.decode_piece(text);
        match decoded.error {
            Some(error) => Err(error),
            None if decoded.used < text.len() => Err(invalid(self, &text[decoded.used..])),
            None => Ok(Cow::Owned(decoded.text)),
        }
    }

    /// As much of `text` as is there in whole characters. Not for encodings that pass as they are.
    pub fn decode_piece(self, text: &[u8]) -> Decoded {
        let table = table::of(self);
        let mut out = Decoded { text: String::with_capacity(text.len() + text.len() / 2), ..Decoded::default() };
        while let Some(byte) = text.get(out.used) {
            let rest = &text[out.used..];
            if (1..0x80).contains(byte) {
                let plain = rest.iter().position(|byte| !(1..0x80).contains(byte)).unwrap_or(rest.len());
                out.text.extend(rest[..plain].iter().map(|byte| char::from(*byte)));
                out.used += plain;
                continue;
            }
            let length = match bytes::check(self, rest) {
                bytes::Check::Character(length) => length,
                bytes::Check::Cut => return out,
                bytes::Check::Invalid => {
                    out.error = Some(invalid(self, rest));
                    return out;
                }
            };
            match table.character(&rest[..length]) {
                Some(character) => out.text.push(character),
                None => {
                    out.error = Some(untranslatable(&rest[..length], self, Encoding::UTF8));
                    return out;
                }
            }
            out.used += length;
        }
        out
    }

    /// Text for a client.
    pub fn encode(self, text: &str) -> Result<Cow<'_, [u8]>> {
        if self.passes() || text.is_ascii() {
            return Ok(Cow::Borrowed(text.as_bytes()));
        }
        let table = table::of(self);
        let mut out = Vec::with_capacity(text.len());
        for character in text.chars() {
            if character.is_ascii() {
                out.push(character as u8);
            } else if !table.append(character, &mut out) {
                return Err(untranslatable(character.encode_utf8(&mut [0; 4]).as_bytes(), Encoding::UTF8, self));
            }
        }
        Ok(Cow::Owned(out))
    }
}

#[cfg(test)]
mod tests;
