//! The object store of simulated backups. Its requests take time, and fail before or after their effect.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use meridian::backup_simulation::Files;
use meridian_clock::{Entropy, Rng};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::time::sleep;

/// How the store answers at present.
#[derive(Clone, Copy, Debug)]
pub struct Condition {
    /// The share of requests that fail.
    pub failures: f64,
    /// The longest time of a request.
    pub latency_millis: u64,
}

impl Condition {
    pub const HEALTHY: Condition = Condition { failures: 0.0, latency_millis: 20 };
}

/// One for all machines.
#[derive(Debug)]
pub struct Bucket {
    files: Mutex<BTreeMap<String, Vec<u8>>>,
    state: Mutex<(Condition, Rng)>,
}

impl Bucket {
    /// An empty and healthy one.
    pub fn new(seed: u64) -> Arc<Self> {
        Arc::new(Bucket { files: Mutex::default(), state: Mutex::new((Condition::HEALTHY, Entropy::seeded(seed).fork("bucket").rng())) })
    }

    pub(super) fn set_condition(&self, condition: Condition) {
        self.state.lock().0 = condition;
    }
}

/// The bucket as one node sees it.
#[derive(Debug)]
pub(super) struct Access {
    pub bucket: Arc<Bucket>,
    pub is_allowed: bool,
}

impl Access {
    async fn request<T>(&self, effect: impl FnOnce(&mut BTreeMap<String, Vec<u8>>) -> io::Result<T>) -> io::Result<T> {
        let (half, fails, has_effect) = {
            let (condition, rng) = &mut *self.bucket.state.lock();
            (Duration::from_millis(rng.random_range(0..=condition.latency_millis / 2)), rng.random_bool(condition.failures), rng.random())
        };
        sleep(half).await;
        let outcome = (self.is_allowed && (has_effect || !fails)).then(|| effect(&mut self.bucket.files.lock()));
        sleep(half).await;
        outcome.filter(|_| !fails).unwrap_or_else(|| Err(io::Error::other("the bucket does not answer")))
    }
}

#[async_trait]
impl Files for Access {
    async fn list(&self, prefix: &str) -> io::Result<Vec<String>> {
        self.request(|files| Ok(files.keys().filter(|path| path.starts_with(prefix)).cloned().collect())).await
    }

    async fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        self.request(|files| files.get(path).cloned().ok_or(ErrorKind::NotFound.into())).await
    }

    async fn write(&self, path: &str, content: Vec<u8>, only_if_absent: bool) -> io::Result<bool> {
        self.request(|files| {
            let writes = !(only_if_absent && files.contains_key(path));
            files.extend(writes.then(|| (path.to_owned(), content)));
            Ok(writes)
        })
        .await
    }

    async fn delete(&self, paths: Vec<String>) -> io::Result<()> {
        self.request(|files| {
            files.retain(|path, _| !paths.contains(path));
            Ok(())
        })
        .await
    }
}
