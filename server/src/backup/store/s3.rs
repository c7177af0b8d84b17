//! Files as the objects under a prefix in an S3 bucket.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use futures::stream::{self, StreamExt};
use meridian_sql::error::{Result, SqlError, SqlState};
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path as ObjectPath;
use object_store::{BackoffConfig, ClientOptions, ObjectStore, ObjectStoreExt, RetryConfig};

use super::s3_config::BucketConfig;
use super::{FILE_BYTES_MAX, Store};
use crate::backup::blocking;

/// A request that takes longer counts as failed.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the client repeats a request after a lost connection, a `5xx` or a `429`.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(3);
/// The characters of an error that a message repeats.
const ERROR_CHARS_MAX: usize = 500;

pub(super) struct S3 {
    client: AmazonS3,
    /// `s3://bucket/`
    root: String,
    /// Empty, or ends with a slash.
    prefix: String,
    secrets: Vec<String>,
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
        let (bucket, prefix) = (bucket.to_owned(), if prefix.as_ref().is_empty() { String::new() } else { format!("{prefix}/") });
        blocking(move || {
            let connect = || {
                let config = BucketConfig::find(&std::fs::read_to_string(&config_file).map_err(|error| error.to_string())?, &bucket)?;
                Ok(S3 { client: client(&config, &bucket)?, root: format!("s3://{bucket}/"), prefix, secrets: config.secrets() })
            };
            connect().map_err(|why: String| SqlError::new(SqlState::CONFIG_FILE_ERROR, format!("--backup-s3-config: {why}")))
        })
        .await
    }

    fn object(&self, name: &str) -> Result<ObjectPath> {
        ObjectPath::parse(format!("{}{name}", self.prefix))
            .map_err(|error| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, error.to_string()))
    }

    fn failed(&self, action: &str, name: &str, error: &object_store::Error) -> SqlError {
        let code = match error {
            object_store::Error::NotFound { .. } => SqlState::UNDEFINED_FILE,
            object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. } => SqlState::INSUFFICIENT_PRIVILEGE,
            _ => SqlState::IO_ERROR,
        };
        let innermost = std::iter::successors(Some(error as &dyn std::error::Error), |&error| error.source()).last();
        let reason = reason(&innermost.map(ToString::to_string).unwrap_or_default(), &self.secrets);
        SqlError::new(code, format!("could not {action} \"{}\": {reason}", self.path(name)))
    }
}

fn client(config: &BucketConfig, bucket: &str) -> Result<AmazonS3, String> {
    let backoff = BackoffConfig { max_backoff: RETRY_PAUSE_MAX, ..BackoffConfig::default() };
    let retry = RetryConfig { backoff, max_retries: usize::MAX, retry_timeout: RETRY_TIMEOUT };
    let options = ClientOptions::new().with_timeout(REQUEST_TIMEOUT).with_allow_http(config.is_plain_http());
    config.builder()?.with_bucket_name(bucket).with_retry(retry).with_client_options(options).build().map_err(|error| error.to_string())
}

/// What an error says, without credentials. The answer to a wrong signature repeats the whole request, so only its code and message are kept.
fn reason(error: &str, secrets: &[String]) -> String {
    let element = |name: &str| Some(error.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let said = match (element("Code"), element("Message")) {
        (Some(code), message) => format!("{code}: {}", message.unwrap_or_default()),
        (None, _) => error.split('<').next().unwrap_or_default().trim_end_matches([':', ' ']).to_owned(),
    };
    let said = secrets.iter().fold(said, |said, secret| said.replace(secret, "[redacted]"));
    said.chars().filter(|character| !character.is_control()).take(ERROR_CHARS_MAX).collect()
}

#[async_trait]
impl Store for S3 {
    fn path(&self, name: &str) -> String {
        format!("{}{}{name}", self.root, self.prefix)
    }

    fn is_local(&self) -> bool {
        false
    }

    /// A prefix needs no creation, and buckets are the operator's.
    async fn create(&self) -> Result<()> {
        Ok(())
    }

    async fn list(&self) -> Result<Vec<String>> {
        let (mut names, mut page_token) = (Vec::new(), None);
        loop {
            let options = PaginatedListOptions { delimiter: Some("/".into()), page_token, ..PaginatedListOptions::default() };
            let prefix = Some(self.prefix.as_str()).filter(|prefix| !prefix.is_empty());
            let page = self.client.list_paginated(prefix, options).await.map_err(|error| self.failed("list", "", &error))?;
            names.extend(page.result.objects.iter().filter_map(|object| object.location.filename()).map(str::to_owned));
            page_token = page.page_token;
            if page_token.is_none() {
                return Ok(names);
            }
        }
    }

    async fn read(&self, name: &str) -> Result<Vec<u8>> {
        let object = self.client.get(&self.object(name)?).await.map_err(|error| self.failed("read", name, &error))?;
        if object.meta.size > FILE_BYTES_MAX as u64 {
            return Err(SqlError::new(SqlState::IO_ERROR, format!("\"{}\" is larger than any file of a backup", self.path(name))));
        }
        object.bytes().await.map(Vec::from).map_err(|error| self.failed("read", name, &error))
    }

    async fn write(&self, name: &str, content: Vec<u8>) -> Result<()> {
        self.client.put(&self.object(name)?, content.into()).await.map(drop).map_err(|error| self.failed("write", name, &error))
    }

    /// The client sends a thousand names in a request, which is S3's limit.
    async fn delete(&self, names: Vec<String>) -> Result<()> {
        let objects: Vec<ObjectPath> = names.iter().map(|name| self.object(name)).collect::<Result<_>>()?;
        let mut outcomes = self.client.delete_stream(stream::iter(objects).map(Ok).boxed());
        while let Some(outcome) = outcomes.next().await {
            match outcome {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.failed("delete files in", "", &error)),
            }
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
