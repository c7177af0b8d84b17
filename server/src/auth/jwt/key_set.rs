//! An issuer's public keys (JWKS), read from a file or a URL and cached.
//!
//! From the first login on, a background task reads the keys again when they are older than [`AGE_MAX`]. A login waits for a read if its token names an
//! unknown key, so an issuer can rotate them. Such reads are at least [`READ_INTERVAL_MIN`] apart, whatever clients send. After a failed read the last keys
//! stay in use until they are [`VALIDITY_MAX`] old, because the issuer may have withdrawn one.

use std::path::PathBuf;
use std::sync::{Arc, Once, Weak};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jsonwebtoken::jwk::{AlgorithmParameters, Jwk, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::http_client;

const AGE_MAX: Duration = Duration::from_secs(300);
pub(super) const VALIDITY_MAX: Duration = Duration::from_secs(3600);
/// How often the background task checks the age of the keys, and so how often it repeats a failed read.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The first login after a SIGHUP waits this long for the new keys, so that a withdrawn key is refused at once if the issuer answers.
const RELOAD_WAIT_MAX: Duration = Duration::from_millis(500);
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
        let verifies = jwk.common.key_operations.as_ref().is_none_or(|all| all.iter().any(|op| matches!(op, KeyOperations::Verify)));
        if !signs || !verifies || matches!(jwk.algorithm, AlgorithmParameters::OctetKey(_)) {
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
    /// Starts the background task.
    refresher: Once,
}

#[derive(Debug, Default)]
struct Cache {
    keys: Vec<Key>,
    /// The end of the last read, successful or not.
    read_at: Option<Instant>,
    /// The end of the last successful read.
    loaded_at: Option<Instant>,
    failed_reads: u64,
}

impl Cache {
    fn is_older_than(&self, age: Duration) -> bool {
        self.read_at.is_none_or(|at| at.elapsed() >= age)
    }

    fn has_keys_younger_than(&self, age: Duration) -> bool {
        self.loaded_at.is_some_and(|at| at.elapsed() < age)
    }
}

impl KeySet {
    pub(super) fn open(source: Source) -> Result<Arc<KeySet>> {
        let mut cache = Cache::default();
        if let Source::File(path) = &source {
            cache.keys = source.read()?;
            cache.loaded_at = Some(Instant::now());
            ensure!(!cache.keys.is_empty(), "the key set {} has no public key for signatures", path.display());
        }
        Ok(Arc::new(KeySet { source, cache: Mutex::new(cache), reading: Arc::default(), refresher: Once::new() }))
    }

    pub(super) fn expire(&self) {
        self.cache.lock().read_at = None;
    }

    /// The time since the last successful read; zero before the first login.
    pub(super) fn age(&self) -> Duration {
        self.cache.lock().loaded_at.filter(|_| self.refresher.is_completed()).map_or(Duration::ZERO, |at| at.elapsed())
    }

    pub(super) fn failed_reads(&self) -> u64 {
        self.cache.lock().failed_reads
    }

    /// The keys that could have signed a token with this header.
    pub(super) async fn candidates(self: &Arc<Self>, id: Option<&str>, algorithm: Algorithm) -> Vec<DecodingKey> {
        self.refresher.call_once(|| {
            tokio::spawn(refresh_periodically(Arc::downgrade(self)));
        });
        let is_reload_due = self.cache.lock().read_at.is_none();
        if self.cached(id, algorithm).is_empty() {
            self.refresh().await;
        } else if is_reload_due && let Ok(reading) = self.reading.clone().try_lock_owned() {
            // After a timeout the read goes on, and this login uses the cached keys.
            let _ = tokio::time::timeout(RELOAD_WAIT_MAX, self.read_in_background(reading)).await;
        }
        self.cached(id, algorithm)
    }

    fn cached(&self, id: Option<&str>, algorithm: Algorithm) -> Vec<DecodingKey> {
        let cache = self.cache.lock();
        if !cache.has_keys_younger_than(VALIDITY_MAX) {
            return Vec::new();
        }
        cache.keys.iter().filter(|key| key.fits(id, algorithm)).map(|key| key.decoding.clone()).collect()
    }

    /// Reads the keys, unless a read has just ended.
    async fn refresh(self: &Arc<Self>) {
        let reading = self.reading.clone().lock_owned().await;
        let is_due = self.cache.lock().is_older_than(READ_INTERVAL_MIN);
        if is_due {
            self.read_in_background(reading).await;
        }
    }

    /// The read keeps the lock and stores its result even if the caller stops waiting.
    async fn read_in_background(self: &Arc<Self>, reading: OwnedMutexGuard<()>) {
        let this = self.clone();
        let read = tokio::task::spawn_blocking(move || {
            this.read();
            drop(reading);
        });
        if let Err(error) = read.await {
            tracing::error!(%error, "reading the keys for tokens failed");
        }
    }

    fn read(&self) {
        let outcome = self.source.read();
        let mut cache = self.cache.lock();
        cache.read_at = Some(Instant::now());
        match outcome {
            Ok(keys) => {
                cache.keys = keys;
                cache.loaded_at = cache.read_at;
            }
            Err(error) => {
                cache.failed_reads += 1;
                let has_valid_keys = cache.has_keys_younger_than(VALIDITY_MAX);
                let effect = if has_valid_keys { "the last ones stay in use" } else { "no token is accepted" };
                tracing::warn!("the keys for tokens could not be read, and {effect}: {error:#}");
            }
        }
    }
}

/// Keeps the keys current until the key set is dropped.
async fn refresh_periodically(keys: Weak<KeySet>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(keys) = keys.upgrade() else { return };
        let is_current = keys.cache.lock().has_keys_younger_than(AGE_MAX);
        let is_reload_due = keys.cache.lock().read_at.is_none();
        if !is_current || is_reload_due {
            keys.refresh().await;
        }
    }
}
