//! When a request to S3 has failed, and what helps then.

use std::time::Duration;

use object_store::RetryError;
use object_store::client::HttpError;

/// What a request without content may take at first. The archive waits behind such requests, so one that gets no answer is repeated soon.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The least rate of a first attempt's upload or download.
const BYTES_PER_SECOND_MIN: f64 = 128.0 * 1024.0;

/// The time limit of one attempt, as a multiple of that of the first.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeout(u32);

impl Timeout {
    pub const FIRST: Timeout = Timeout(1);

    pub fn doubled(self) -> Timeout {
        Timeout(self.0.saturating_mul(2))
    }

    /// Runs a request that transfers about so many bytes.
    pub async fn limit<T>(self, bytes: usize, request: impl Future<Output = object_store::Result<T>>) -> Result<T, Failure> {
        let limit = (ANSWER_WITHIN + Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND_MIN)).saturating_mul(self.0);
        tokio::time::timeout(limit, request).await.map_err(|_| Failure::NoAnswer(limit))?.map_err(|error| Failure::Error(Box::new(error)))
    }
}

#[derive(Debug)]
pub(super) enum Failure {
    NoAnswer(Duration),
    Error(Box<object_store::Error>),
}

/// What may make a failed request succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    Nothing,
    Repeat,
    /// Repeat it, with the token that the configuration has by then.
    NewToken,
    /// Repeat it only if the configuration has other credentials.
    OtherCredentials,
    /// A bucket with Object Lock takes no upload without a checksum. Some stores know no checksums, so the client begins without.
    Checksum,
}

impl Failure {
    fn causes(&self) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
        let first = match self {
            Failure::NoAnswer(_) => None,
            Failure::Error(error) => Some(&**error as &(dyn std::error::Error + 'static)),
        };
        std::iter::successors(first, |&error| error.source())
    }

    fn answer(&self) -> Option<(u16, &str)> {
        let error = self.causes().find_map(|cause| cause.downcast_ref::<RetryError>())?;
        Some((error.status()?.as_u16(), error.body().unwrap_or_default()))
    }

    /// The HTTP status, if the store has answered.
    pub fn status(&self) -> Option<u16> {
        self.answer().map(|(status, _)| status)
    }

    /// The innermost message. It may contain credentials.
    pub fn text(&self) -> String {
        match self {
            Failure::NoAnswer(limit) => format!("no answer within {} s", limit.as_secs()),
            Failure::Error(_) => self.causes().last().map(ToString::to_string).unwrap_or_default(),
        }
    }

    pub fn remedy(&self) -> Remedy {
        let Some((status, body)) = self.answer() else {
            let is_lost = matches!(self, Failure::NoAnswer(_)) || self.causes().any(|cause| cause.is::<HttpError>());
            return if is_lost { Remedy::Repeat } else { Remedy::Nothing };
        };
        match (status, xml_element(body, "Code").unwrap_or_default()) {
            (_, "ExpiredToken" | "TokenRefreshRequired") => Remedy::NewToken,
            (401 | 403, _) | (_, "InvalidToken") => Remedy::OtherCredentials,
            (400, "InvalidRequest") => Remedy::Checksum,
            // `409`: another request for the same object was in progress, and this one wrote nothing.
            (408 | 409 | 429 | 500 | 502.., _) | (_, "RequestTimeout" | "InternalError" | "SlowDown") => Remedy::Repeat,
            _ => Remedy::Nothing,
        }
    }
}

/// The text of the first element of this name.
pub(super) fn xml_element<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}
