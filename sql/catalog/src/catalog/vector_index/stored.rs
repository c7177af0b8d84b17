//! Keeps a [`Codebook`] in a hidden option of its index, as a digest followed by Base64, and caches the decoded ones by that digest.

use std::collections::VecDeque;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::Codebook;
use crate::catalog::descriptor::{IndexDescriptor, StorageOption};
use crate::error::{Result, SqlError, SqlState};

/// No statement can name it.
const OPTION: &str = "@codebook";
/// The characters of the digest.
const DIGEST_LENGTH: usize = 24;
/// The cache holds codebooks with so many elements in all.
const CACHED_ELEMENTS_MAX: usize = 32 << 20;

/// Decoded codebooks by digest, the most recently used first.
static CACHE: Mutex<VecDeque<(String, Arc<Codebook>)>> = Mutex::new(VecDeque::new());

/// Whether an option of an index is its codebook, which the system catalog leaves out.
pub fn is_codebook(option: &StorageOption) -> bool {
    option.0 == OPTION
}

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
        self.options.iter().find(|option| is_codebook(option)).map(|(_, text)| decode(text).ok_or_else(damaged)).transpose()
    }

    /// Replaces them.
    ///
    /// # Errors
    /// They cannot be encoded.
    pub fn set_codebook(&mut self, codebook: Option<&Codebook>) -> Result<()> {
        self.options.retain(|option| !is_codebook(option));
        if let Some(codebook) = codebook {
            let bytes = postcard::to_stdvec(codebook).map_err(|error| SqlError::internal(format!("encoding centroids: {error}")))?;
            let mut text = BASE64.encode(&Sha256::digest(&bytes)[..DIGEST_LENGTH / 4 * 3]);
            BASE64.encode_string(&bytes, &mut text);
            self.options.push((OPTION.to_owned(), text));
        }
        Ok(())
    }
}
