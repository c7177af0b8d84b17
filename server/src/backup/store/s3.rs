//! Files as the objects under a prefix in an S3 bucket.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use backon::{ExponentialBuilder, Retryable};
use futures::stream::{self, StreamExt};
use meridian_sql::error::{Result, SqlError, SqlState};
use object_store::aws::{AmazonS3, Checksum};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path as ObjectPath;
use object_store::{ClientOptions, ObjectStore, ObjectStoreExt, PutMode, PutPayload, RetryConfig};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::s3_config::BucketConfig;
use super::s3_retry::{Failure, Remedy, Timeout, xml_element};
use super::{FILE_BYTES_MAX, Store};
use crate::backup::blocking;

/// A request is repeated for so long, and gets at least so many attempts.
const RETRY_FOR: Duration = Duration::from_secs(30);
const ATTEMPTS_MIN: u32 = 3;
/// The pauses between attempts. Jitter makes each up to twice as long.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_max_delay(Duration::from_millis(1500))
    .with_jitter()
    .without_max_times();
/// S3's limit of names in one request.
const DELETED_AT_ONCE: usize = 1000;
/// A page of a listing, or a request that deletes files, gets as much time as a transfer of this size.
const PAGE_BYTES: usize = 1 << 20;
/// The characters of an error that a message repeats.
const ERROR_CHARS_MAX: usize = 500;

pub(super) struct S3 {
    bucket: Arc<Bucket>,
    /// Empty, or ends with a slash.
    prefix: String,
}

struct Bucket {
    name: String,
    config_file: PathBuf,
    client: Mutex<Arc<Client>>,
}

struct Client {
    s3: AmazonS3,
    secrets: Vec<String>,
    sends_checksums: bool,
}

impl fmt::Debug for S3 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path(""))
    }
}

/// The bucket and the prefix in what follows `s3://`. `None` for anything else, such as a URL with credentials.
pub(super) fn split_location(location: &str) -> Option<(&str, ObjectPath)> {
    let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
    let is_bucket = !bucket.is_empty() && bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_'));
    ObjectPath::parse(prefix).ok().filter(|_| is_bucket && !prefix.contains(['@', '?'])).map(|prefix| (bucket, prefix))
}

impl S3 {
    pub async fn open(config_file: Option<&Path>, location: &str) -> Result<S3> {
        let Some((bucket, prefix)) = split_location(location) else {
            let error = SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "the backup target is not of the form s3://BUCKET/PREFIX");
            return Err(error.hint("Credentials and other settings belong in the node's --backup-s3-config."));
        };
        let Some(config_file) = config_file.map(Path::to_owned) else {
            let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this node has no buckets for backups");
            return Err(error.hint("Start it with --backup-s3-config."));
        };
        let client = Mutex::new(Client::connect(&config_file, bucket, false).await?);
        let prefix = if prefix.as_ref().is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(S3 { bucket: Arc::new(Bucket { name: bucket.to_owned(), config_file, client }), prefix })
    }

    fn object(&self, name: &str) -> Result<ObjectPath> {
        ObjectPath::parse(format!("{}{name}", self.prefix))
            .map_err(|error| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, error.to_string()))
    }

    /// Sends a request, and repeats it while that may help. `action` and `name` are for the message.
    async fn request<T, F>(&self, action: &str, name: &str, send: impl Fn(AmazonS3, Timeout) -> F) -> Result<T>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let (began, attempts, timeout) = (Instant::now(), AtomicU32::new(0), Mutex::new(Timeout::FIRST));
        let attempt = || async {
            let (client, limit) = (self.bucket.client.lock().clone(), *timeout.lock());
            let failure = match send(client.s3.clone(), limit).await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            if matches!(failure, Failure::NoAnswer(_)) {
                *timeout.lock() = limit.doubled();
            }
            let is_exhausted = attempts.fetch_add(1, Ordering::Relaxed) + 1 >= ATTEMPTS_MIN && began.elapsed() >= RETRY_FOR;
            let is_retryable = !is_exhausted && self.bucket.apply(failure.remedy(), &client).await;
            Err((self.error(action, name, &failure, &client), is_retryable))
        };
        attempt.retry(BACKOFF).when(|(_, is_retryable)| *is_retryable).await.map_err(|(error, _)| error)
    }

    fn error(&self, action: &str, name: &str, failure: &Failure, client: &Client) -> SqlError {
        let code = match failure.status() {
            Some(404) => SqlState::UNDEFINED_FILE,
            Some(401 | 403) => SqlState::INSUFFICIENT_PRIVILEGE,
            _ => SqlState::IO_ERROR,
        };
        SqlError::new(code, format!("could not {action} \"{}\": {}", self.path(name), reason(&failure.text(), &client.secrets)))
    }
}

impl Bucket {
    /// Prepares the next attempt after one of `used` has failed. Returns whether there should be one.
    async fn apply(&self, remedy: Remedy, used: &Client) -> bool {
        let sends_checksums = match remedy {
            Remedy::Nothing => return false,
            Remedy::Repeat => return true,
            Remedy::NewToken | Remedy::OtherCredentials => used.sends_checksums,
            Remedy::Checksum => true,
        };
        // The file may be in the middle of its renewal.
        let Ok(new) = Client::connect(&self.config_file, &self.name, sends_checksums).await else { return remedy == Remedy::NewToken };
        let differs = (&new.secrets, new.sends_checksums) != (&used.secrets, used.sends_checksums);
        *self.client.lock() = new;
        differs || remedy == Remedy::NewToken
    }
}

impl Client {
    async fn connect(config_file: &Path, bucket: &str, sends_checksums: bool) -> Result<Arc<Client>> {
        let (config_file, bucket) = (config_file.to_owned(), bucket.to_owned());
        let connect = move || -> Result<Client, String> {
            let config = BucketConfig::find(&std::fs::read_to_string(&config_file).map_err(|error| error.to_string())?, &bucket)?;
            // `S3::request` has the time limits and the retries.
            let options = ClientOptions::new().with_timeout_disabled().with_allow_http(config.is_plain_http());
            let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
            let mut builder = config.builder()?.with_bucket_name(&bucket).with_retry(retry).with_client_options(options);
            if sends_checksums {
                builder = builder.with_checksum_algorithm(Checksum::SHA256);
            }
            Ok(Client { s3: builder.build().map_err(|error| error.to_string())?, secrets: config.secrets(), sends_checksums })
        };
        let invalid = |why: String| SqlError::new(SqlState::CONFIG_FILE_ERROR, format!("--backup-s3-config: {why}"));
        blocking(move || connect().map(Arc::new).map_err(invalid)).await
    }
}

/// Returns whether the object was absent.
async fn put_if_absent(s3: AmazonS3, timeout: Timeout, object: &ObjectPath, content: PutPayload) -> Result<bool, Failure> {
    let bytes = content.content_length();
    match timeout.limit(bytes, s3.put_opts(object, content.clone(), PutMode::Create.into())).await {
        Err(failure) if matches!(failure.status(), Some(304 | 412)) => Ok(false),
        // The store has no conditional writes.
        Err(failure) if failure.status() == Some(501) => match timeout.limit(0, s3.head(object)).await {
            Err(failure) if failure.status() == Some(404) => timeout.limit(bytes, s3.put(object, content)).await.map(|_| true),
            found => found.map(|_| false),
        },
        written => written.map(|_| true),
    }
}

async fn delete_all(s3: AmazonS3, objects: Vec<ObjectPath>) -> object_store::Result<()> {
    let mut outcomes = s3.delete_stream(stream::iter(objects).map(Ok).boxed());
    while let Some(outcome) = outcomes.next().await {
        match outcome {
            Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// What an error says, without credentials. The answer to a wrong signature repeats the whole request, so only its code and message are kept.
fn reason(error: &str, secrets: &[String]) -> String {
    let said = match (xml_element(error, "Code"), xml_element(error, "Message")) {
        (Some(code), message) => format!("{code}: {}", message.unwrap_or_default()),
        (None, _) => error.split('<').next().unwrap_or_default().trim_end_matches([':', ' ']).to_owned(),
    };
    let said = secrets.iter().fold(said, |said, secret| said.replace(secret, "[redacted]"));
    said.chars().filter(|character| !character.is_control()).take(ERROR_CHARS_MAX).collect()
}

#[async_trait]
impl Store for S3 {
    fn path(&self, name: &str) -> String {
        format!("s3://{}/{}{name}", self.bucket.name, self.prefix)
    }

    fn is_local(&self) -> bool {
        false
    }

    /// A prefix needs no creation, and buckets are the operator's.
    async fn create(&self) -> Result<()> {
        Ok(())
    }

    async fn folder(&self, name: &str) -> Result<Arc<dyn Store>> {
        Ok(Arc::new(S3 { bucket: self.bucket.clone(), prefix: format!("{}{name}/", self.prefix) }))
    }

    async fn list(&self) -> Result<Vec<String>> {
        let (mut names, mut page_token) = (Vec::new(), None::<String>);
        let prefix = Some(self.prefix.as_str()).filter(|prefix| !prefix.is_empty());
        loop {
            let list = |s3: AmazonS3, timeout: Timeout| {
                let options = PaginatedListOptions { delimiter: Some("/".into()), page_token: page_token.clone(), ..Default::default() };
                async move { timeout.limit(PAGE_BYTES, s3.list_paginated(prefix, options)).await }
            };
            let page = self.request("list", "", list).await?;
            names.extend(page.result.objects.iter().filter_map(|object| object.location.filename()).map(str::to_owned));
            page_token = page.page_token;
            if page_token.is_none() {
                return Ok(names);
            }
        }
    }

    async fn read(&self, name: &str) -> Result<Vec<u8>> {
        let object = &self.object(name)?;
        let read = |s3: AmazonS3, timeout: Timeout| async move {
            // A slow read puts no commit at risk, so it waits longer than a write before it is repeated.
            let found = timeout.doubled().limit(0, s3.get(object)).await?;
            match usize::try_from(found.meta.size).ok().filter(|bytes| *bytes <= FILE_BYTES_MAX) {
                Some(bytes) => timeout.limit(bytes, found.bytes()).await.map(Some),
                None => Ok(None),
            }
        };
        let too_large = || SqlError::new(SqlState::IO_ERROR, format!("\"{}\" is larger than any file of a backup", self.path(name)));
        self.request("read", name, read).await?.map(Vec::from).ok_or_else(too_large)
    }

    async fn write(&self, name: &str, content: Vec<u8>) -> Result<()> {
        let (object, bytes, content) = (&self.object(name)?, content.len(), &PutPayload::from(content));
        let write = |s3: AmazonS3, timeout: Timeout| async move { timeout.limit(bytes, s3.put(object, content.clone())).await };
        self.request("write", name, write).await.map(drop)
    }

    async fn write_if_absent(&self, name: &str, content: Vec<u8>) -> Result<bool> {
        let (object, content) = (&self.object(name)?, PutPayload::from(content));
        self.request("write", name, |s3, timeout| put_if_absent(s3, timeout, object, content.clone())).await
    }

    async fn delete(&self, names: Vec<String>) -> Result<()> {
        for some in names.chunks(DELETED_AT_ONCE) {
            let objects: Vec<ObjectPath> = some.iter().map(|name| self.object(name)).collect::<Result<_>>()?;
            self.request("delete files in", "", |s3, timeout| timeout.limit(PAGE_BYTES, delete_all(s3, objects.clone()))).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_repeats_no_credentials() {
        let answer =
            "403 Forbidden: <?xml version=\"1.0\"?><Error><Code>ExpiredToken</Code><Message>KEY is old</Message><Token-0>T</Token-0>";
        assert_eq!(reason(answer, &["KEY".into()]), "ExpiredToken: [redacted] is old");
        assert_eq!(reason("502 Bad Gateway: <html>x-amz-security-token: T", &[]), "502 Bad Gateway");
    }

    #[test]
    fn a_location_is_a_bucket_and_a_prefix() {
        assert_eq!(split_location("b/a b/ü/").map(|(bucket, prefix)| format!("{bucket} {prefix}")).as_deref(), Some("b a b/ü"));
        for location in ["", "id:secret@b/p", "id:sec/ret@b", "b/p?AWS_SECRET_ACCESS_KEY=s", "b/../other", "b/a//c"] {
            assert!(split_location(location).is_none(), "{location}");
        }
    }
}
