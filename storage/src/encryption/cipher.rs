//! AES-256-CTR at any byte offset.

use std::io;

use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};

use super::KEY_BYTES;

const BLOCK_BYTES: usize = 16;

/// The cipher of one file.
#[derive(Debug)]
pub(crate) struct FileCipher(EncryptingKey);

pub(super) fn library_error(_: aws_lc_rs::error::Unspecified) -> io::Error {
    io::Error::other("the cryptographic library has failed")
}

/// From the operating system, never from a seeded generator.
pub(super) fn random_key() -> io::Result<[u8; KEY_BYTES]> {
    let mut key = [0; KEY_BYTES];
    aws_lc_rs::rand::fill(&mut key).map_err(library_error)?;
    Ok(key)
}

impl FileCipher {
    pub(super) fn new(key: &[u8; KEY_BYTES]) -> io::Result<Self> {
        UnboundCipherKey::new(&AES_256, key).and_then(EncryptingKey::ctr).map(FileCipher).map_err(library_error)
    }

    /// Encrypts or decrypts the bytes that are at `offset` of the file.
    pub(crate) fn apply(&self, offset: u64, data: &mut [u8]) -> io::Result<()> {
        let (block, skipped) = (offset / BLOCK_BYTES as u64, offset as usize % BLOCK_BYTES);
        if skipped == 0 {
            return self.apply_from_block(block, data);
        }
        let (head, rest) = data.split_at_mut(data.len().min(BLOCK_BYTES - skipped));
        let mut stream = [0; BLOCK_BYTES];
        self.apply_from_block(block, &mut stream)?;
        head.iter_mut().zip(&stream[skipped..]).for_each(|(byte, mask)| *byte ^= mask);
        self.apply_from_block(block + 1, rest)
    }

    fn apply_from_block(&self, block: u64, data: &mut [u8]) -> io::Result<()> {
        let counter = EncryptionContext::Iv128(u128::from(block).to_be_bytes().into());
        self.0.less_safe_encrypt(data, counter).map(drop).map_err(library_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_of_a_file_gets_its_part_of_one_key_stream() {
        let cipher = FileCipher::new(&[0; KEY_BYTES]).unwrap();
        let mut whole = [0; 70];
        cipher.apply(0, &mut whole).unwrap();
        // AES-256 of a zero block under the zero key.
        assert_eq!(u128::from_be_bytes(*whole.first_chunk().unwrap()), 0xdc95c078a2408989ad48a21492842087);
        for (start, end) in (0..70).flat_map(|start| (start..70).map(move |end| (start, end))) {
            let mut part = vec![0; end - start];
            cipher.apply(start as u64, &mut part).unwrap();
            assert_eq!(part, whole[start..end], "{start}..{end}");
        }
    }
}
