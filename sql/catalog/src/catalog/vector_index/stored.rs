//! Keeps a [`Codebook`] in the descriptor of its index, as a digest followed by Base64, and caches the decoded ones by that digest.

use std::collections::VecDeque;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::Codebook;
use crate::catalog::descriptor::IndexDescriptor;
use crate::error::{Result, SqlError, SqlState};

/// The characters of the digest.
const DIGEST_LENGTH: usize = 24;
/// The cache holds codebooks with so many elements in all.
const CACHED_ELEMENTS_MAX: usize = 32 << 20;

/// Decoded codebooks by digest, the most recently used first.
static CACHE: Mutex<VecDeque<(String, Arc<Codebook>)>> = Mutex::new(VecDeque::new());

/// A codebook as a descriptor has it. It is decoded when it is first used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedCodebook(pub(in crate::catalog) Arc<str>);

fn cached(digest: &str) -> Option<Arc<Codebook>> {
    let mut cache = CACHE.lock();
    let place = cache.iter().position(|(own, _)| own == digest)?;
    let entry = cache.remove(place)?;
    cache.push_front(entry);
    cache.front().map(|(_, codebook)| codebook.clone())
}

fn decode(text: &str) -> Option<Arc<Codebook>> {
    let (digest, body) = text.split_at_checked(DIGEST_LENGTH)?;
    if let Some(codebook) = cached(digest) {
        return Some(codebook);
    }
    let codebook: Arc<Codebook> = Arc::new(postcard::from_bytes(&BASE64.decode(body).ok()?).ok()?);
    let (mut cache, mut elements) = (CACHE.lock(), 0);
    cache.retain(|(_, kept)| {
        elements += kept.lists().max(1) * kept.dimensions();
        elements <= CACHED_ELEMENTS_MAX
    });
    cache.push_front((digest.to_owned(), codebook.clone()));
    Some(codebook)
}

impl IndexDescriptor {
    /// The centroids of a vector index.
    ///
    /// # Errors
    /// `XX001`
    pub fn codebook(&self) -> Result<Option<Arc<Codebook>>> {
        let damaged = || SqlError::new(SqlState::DATA_CORRUPTED, format!("the centroids of index \"{}\" cannot be read", self.name));
        self.encoded_codebook.as_ref().map(|encoded| decode(&encoded.0).ok_or_else(damaged)).transpose()
    }

    /// Replaces them.
    ///
    /// # Errors
    /// They cannot be encoded.
    pub fn set_codebook(&mut self, codebook: Option<&Codebook>) -> Result<()> {
        self.encoded_codebook = None;
        if let Some(codebook) = codebook {
            let bytes = postcard::to_stdvec(codebook).map_err(|error| SqlError::internal(format!("encoding centroids: {error}")))?;
            let mut text = BASE64.encode(&Sha256::digest(&bytes)[..DIGEST_LENGTH / 4 * 3]);
            BASE64.encode_string(&bytes, &mut text);
            self.encoded_codebook = Some(EncodedCodebook(text.into()));
        }
        Ok(())
    }
}
