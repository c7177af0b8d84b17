//! An issuer's public keys (JWKS), read from a file or a URL and cached.
//!
//! A login reads the keys again if they are older than [`AGE_MAX`], or if its token names an unknown key, so an issuer can rotate them. Reads are at least
//! [`READ_INTERVAL_MIN`] apart, whatever clients send. After a failed read the last keys stay in use.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jsonwebtoken::jwk::{AlgorithmParameters, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::http_client;

const AGE_MAX: Duration = Duration::from_secs(300);
const READ_INTERVAL_MIN: Duration = Duration::from_secs(10);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const DOCUMENT_BYTES_MAX: u64 = 1 << 20;

/// Where the keys are.
#[derive(Debug)]
pub(super) enum Source {
    File(PathBuf),
    Url(String),
}

impl Source {
    pub(super) fn parse(text: &str) -> Result<Source> {
        if !text.contains("://") {
            return Ok(Source::File(text.into()));
        }
        let uri: ureq::http::Uri = text.parse().context("--jwt-keys is not a valid URL")?;
        let is_loopback = matches!(uri.host(), Some("localhost" | "127.0.0.1" | "[::1]"));
        let is_protected = uri.scheme_str() == Some("https") || (uri.scheme_str() == Some("http") && is_loopback);
        ensure!(is_protected, "--jwt-keys needs an https:// URL: keys that travel in clear could be replaced on their way");
        Ok(Source::Url(text.into()))
    }

    /// Blocks.
    fn read(&self) -> Result<Vec<Key>> {
        let document = match self {
            Source::File(path) => std::fs::read_to_string(path).with_context(|| format!("reading the key set {}", path.display()))?,
            Source::Url(url) => {
                let mut response = http_client::agent(FETCH_TIMEOUT).get(url).call().context("fetching the key set")?;
                ensure!(response.status().is_success(), "fetching the key set: status {}", response.status());
                response.body_mut().with_config().limit(DOCUMENT_BYTES_MAX).read_to_string().context("fetching the key set")?
            }
        };
        let document: Value = serde_json::from_str(&document).context("the key set is not JSON")?;
        let keys = document.get("keys").and_then(Value::as_array).context("the key set has no list \"keys\"")?;
        Ok(keys.iter().filter_map(Key::parse).collect())
    }
}

#[derive(Debug)]
struct Key {
    id: Option<String>,
    /// The only algorithm that it may be used with, if the key set names one.
    algorithm: Option<Algorithm>,
    decoding: DecodingKey,
}

impl Key {
    /// `None` for keys that are not public keys for signatures. A symmetric key would let every reader of the key set sign tokens.
    fn parse(value: &Value) -> Option<Key> {
        let jwk: Jwk = serde_json::from_value(value.clone()).ok()?;
        let signs = matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature));
        if !signs || matches!(jwk.algorithm, AlgorithmParameters::OctetKey(_)) {
            return None;
        }
        let algorithm = jwk.common.key_algorithm.map(Algorithm::try_from).transpose().ok()?;
        Some(Key { decoding: DecodingKey::from_jwk(&jwk).ok()?, id: jwk.common.key_id, algorithm })
    }

    fn fits(&self, id: Option<&str>, algorithm: Algorithm) -> bool {
        (id.is_none() || self.id.as_deref() == id)
            && self.decoding.family() == algorithm.family()
            && self.algorithm.is_none_or(|own| own == algorithm)
    }
}

#[derive(Debug)]
pub(super) struct KeySet {
    source: Source,
    cache: Mutex<Cache>,
    /// Held during a read.
    reading: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct Cache {
    keys: Vec<Key>,
    /// The end of the last read, successful or not.
    read_at: Option<Instant>,
}

impl Cache {
    fn is_older_than(&self, age: Duration) -> bool {
        self.read_at.is_none_or(|at| at.elapsed() >= age)
    }
}

impl KeySet {
    pub(super) fn open(source: Source) -> Result<Arc<KeySet>> {
        let mut cache = Cache::default();
        if let Source::File(path) = &source {
            cache.keys = source.read()?;
            ensure!(!cache.keys.is_empty(), "the key set {} has no public key for signatures", path.display());
        }
        Ok(Arc::new(KeySet { source, cache: Mutex::new(cache), reading: Arc::default() }))
    }

    pub(super) fn expire(&self) {
        self.cache.lock().read_at = None;
    }

    /// The keys that could have signed a token with this header.
    pub(super) async fn candidates(self: &Arc<Self>, id: Option<&str>, algorithm: Algorithm) -> Vec<DecodingKey> {
        let cached = || -> Vec<DecodingKey> {
            self.cache.lock().keys.iter().filter(|key| key.fits(id, algorithm)).map(|key| key.decoding.clone()).collect()
        };
        let keys = cached();
        let age_max = if keys.is_empty() { READ_INTERVAL_MIN } else { AGE_MAX };
        if !self.cache.lock().is_older_than(age_max) {
            return keys;
        }
        let reading = self.reading.clone().lock_owned().await;
        // Another login may have read them meanwhile.
        if self.cache.lock().is_older_than(age_max) {
            let this = self.clone();
            // The read keeps the lock and stores its result even if this client leaves.
            let read = tokio::task::spawn_blocking(move || {
                this.read();
                drop(reading);
            });
            if let Err(error) = read.await {
                tracing::error!(%error, "reading the keys for tokens failed");
            }
        }
        cached()
    }

    fn read(&self) {
        let outcome = self.source.read();
        let mut cache = self.cache.lock();
        cache.read_at = Some(Instant::now());
        match outcome {
            Ok(keys) => cache.keys = keys,
            Err(error) => tracing::warn!("the keys for tokens could not be read, and the last ones stay in use: {error:#}"),
        }
    }
}
