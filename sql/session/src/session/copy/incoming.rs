//! The bytes of a file as text, whatever pieces they come in.
//!
//! What cannot be converted is an error of the line that needs it: the lines before it are read first, and what follows the end marker is never looked at.

use crate::encoding::{Encoding, invalid_utf8};
use crate::error::SqlError;

/// Bytes of the longest character. As many are needed to name one that is none.
const CHARACTER_BYTES_MAX: usize = 4;

/// A converter.
#[derive(Debug)]
pub(crate) struct Incoming {
    encoding: Encoding,
    /// Too few bytes to tell: the beginning of a character, or of what is none.
    cut: Vec<u8>,
    broken: Option<SqlError>,
}

impl Incoming {
    /// For text in `encoding`.
    pub fn new(encoding: Encoding) -> Self {
        Incoming { encoding, cut: vec![], broken: None }
    }

    /// Appends the next piece to `text`, as far as it can be converted.
    pub fn push(&mut self, piece: &[u8], text: &mut String) {
        if self.broken.is_some() {
            return;
        }
        let joined;
        let bytes: &[u8] = if self.cut.is_empty() {
            piece
        } else {
            self.cut.extend_from_slice(piece);
            joined = std::mem::take(&mut self.cut);
            &joined
        };
        let (used, error) = self.convert(bytes, text);
        let rest = &bytes[used..];
        if rest.len() < CHARACTER_BYTES_MAX {
            self.cut = rest.to_vec();
        } else {
            self.broken = error;
        }
    }

    /// Why there is no more text after what was given. `last`: nothing more comes.
    pub fn trouble(&self, last: bool) -> Option<SqlError> {
        if self.broken.is_some() || !last || self.cut.is_empty() {
            return self.broken.clone();
        }
        // The first thing that is wrong: a zero byte may stand before it.
        self.convert(&self.cut, &mut String::new()).1.or_else(|| self.encoding.decode(&self.cut).err())
    }

    /// Appends what there is in whole characters: how many bytes those were, and what is wrong with the next one, if it is there.
    fn convert(&self, bytes: &[u8], text: &mut String) -> (usize, Option<SqlError>) {
        if !self.encoding.passes() {
            let decoded = self.encoding.decode_piece(bytes);
            text.push_str(&decoded.text);
            return (decoded.used, decoded.error);
        }
        let valid = match std::str::from_utf8(bytes) {
            Ok(valid) => valid,
            Err(error) => std::str::from_utf8(&bytes[..error.valid_up_to()]).unwrap_or_default(),
        };
        let valid = &valid[..valid.find('\0').unwrap_or(valid.len())];
        text.push_str(valid);
        (valid.len(), (valid.len() < bytes.len()).then(|| invalid_utf8(&bytes[valid.len()..])))
    }
}
