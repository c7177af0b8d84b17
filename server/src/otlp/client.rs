//! The URL of a collector, and the request that sends spans to it.
//!
//! As OTLP/HTTP specifies, a request is repeated after 429, 502, 503, 504 or no response, with exponential backoff and not before `Retry-After`.

use std::time::{Duration, Instant};

use anyhow::{Error, Result, anyhow, ensure};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use prost::Message as _;
use ureq::Agent;
use ureq::http::Uri;

use crate::http_client;

/// The limit for one request, from the name look-up to the end of the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 64 << 10;
/// How often one batch is sent before it is dropped.
const ATTEMPTS_MAX: u32 = 5;
/// The pause after the first failure. It doubles with each further one.
const FIRST_BACKOFF: Duration = Duration::from_millis(250);
/// A longer `Retry-After` counts as this.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// Checks the URL of a collector, and adds OTLP's default path to one that has none.
pub(super) fn parse_endpoint(text: &str) -> Result<String, String> {
    let uri: Uri = text.parse().map_err(|error| format!("not a URL: {error}"))?;
    let (Some(scheme @ ("http" | "https")), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
        return Err("the URL must begin with http:// or https://".into());
    };
    if authority.as_str().contains('@') {
        return Err("the URL must not contain a user or a password".into());
    }
    if authority.host().is_empty() || (authority.as_str() != authority.host() && authority.port_u16().is_none()) {
        return Err("the URL has no valid host and port".into());
    }
    let path = if uri.path() == "/" { "/v1/traces" } else { uri.path() };
    Ok(format!("{scheme}://{authority}{path}{}", uri.query().map(|query| format!("?{query}")).unwrap_or_default()))
}

pub(super) struct Collector {
    agent: Agent,
    url: String,
    /// No request goes out before this, whichever batch it carries.
    not_before: Instant,
}

enum Failure {
    /// The same request may succeed later. `retry_after` is zero if the collector has named no time.
    Transient {
        error: Error,
        retry_after: Duration,
    },
    Permanent(Error),
}

impl Collector {
    pub(super) fn new(url: &str) -> Self {
        Collector { agent: http_client::agent(REQUEST_TIMEOUT), url: url.to_owned(), not_before: Instant::now() }
    }

    /// Sends spans, and returns how many of them the collector rejected. `wait` sleeps, and returns false if the node stops instead.
    pub(super) fn send(&mut self, request: &ExportTraceServiceRequest, mut wait: impl FnMut(Duration) -> bool) -> Result<u64> {
        let body = request.encode_to_vec();
        let mut failures = 0;
        loop {
            let pause = self.not_before.saturating_duration_since(Instant::now());
            ensure!(pause.is_zero() || wait(pause), "the node stops while the collector is unavailable");
            let (error, retry_after) = match self.post(&body) {
                Ok(rejected) => return Ok(rejected),
                Err(Failure::Permanent(error)) => return Err(error),
                Err(Failure::Transient { error, retry_after }) => (error, retry_after),
            };
            let backoff = (FIRST_BACKOFF * 2_u32.pow(failures)).mul_f64(0.75 + rand::random::<f64>() / 2.0);
            self.not_before = Instant::now() + backoff.max(retry_after.min(RETRY_AFTER_MAX));
            failures += 1;
            if failures == ATTEMPTS_MAX {
                return Err(error);
            }
        }
    }

    fn post(&self, body: &[u8]) -> Result<u64, Failure> {
        let request = self.agent.post(self.url.as_str()).config().http_status_as_error(false).build();
        let sent = request.content_type("application/x-protobuf").send(body);
        let mut response = sent.map_err(|error| Failure::Transient { error: error.into(), retry_after: Duration::ZERO })?;
        let status = response.status();
        if !status.is_success() {
            let error = anyhow!("the collector answered {status}");
            let header = response.headers().get("retry-after").and_then(|value| value.to_str().ok());
            let retry_after = header.and_then(|text| parse_retry_after(text, Timestamp::now())).unwrap_or_default();
            let is_transient = matches!(status.as_u16(), 429 | 502..=504);
            return Err(if is_transient { Failure::Transient { error, retry_after } } else { Failure::Permanent(error) });
        }
        let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec();
        let body = body.map_err(|error| Failure::Permanent(error.into()))?;
        let partial = ExportTraceServiceResponse::decode(&body[..]).ok().and_then(|response| response.partial_success);
        Ok(partial.map_or(0, |partial| u64::try_from(partial.rejected_spans).unwrap_or(0)))
    }
}

/// Seconds, or an HTTP date. `None` if it is neither, or in the past.
fn parse_retry_after(text: &str, now: Timestamp) -> Option<Duration> {
    if let Ok(seconds) = text.parse::<u64>() {
        return Some(Duration::from_secs(seconds));
    }
    Duration::try_from(DateTimeParser::new().parse_timestamp(text).ok()?.duration_since(now)).ok()
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};

    use super::*;

    /// Sends an empty batch to a collector with these responses, without sleeping. Returns whether that succeeded, and the pauses.
    fn send_to(responses: &'static [&'static str]) -> (bool, Vec<Duration>) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut collector = Collector::new(&format!("http://{}/v1/traces", listener.local_addr().unwrap()));
        std::thread::spawn(move || {
            for (response, mut stream) in responses.iter().zip(listener.incoming().flatten()) {
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
                write!(stream, "HTTP/1.1 {response}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").unwrap();
            }
        });
        let mut pauses = Vec::new();
        let outcome = collector.send(&ExportTraceServiceRequest::default(), |pause| {
            pauses.push(pause);
            true
        });
        (outcome.is_ok(), pauses)
    }

    #[test]
    fn only_transient_failures_are_retried_and_not_before_retry_after() {
        let (sent, pauses) = send_to(&["429 Too Many Requests\r\nRetry-After: 120", "503 Service Unavailable", "200 OK"]);
        assert!(sent && (100..=120).contains(&pauses[0].as_secs()), "{pauses:?}");
        assert_eq!(send_to(&["400 Bad Request", "200 OK"]), (false, vec![]));
        assert_eq!(send_to(&["500 Internal Server Error", "200 OK"]), (false, vec![]));
        let (sent, pauses) = send_to(&["502 Bad Gateway"; 6]);
        assert!(!sent && pauses.len() < ATTEMPTS_MAX as usize, "{pauses:?}");
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now: Timestamp = "1994-11-06T08:49:00Z".parse().unwrap();
        let parsed =
            ["7", "Sun, 06 Nov 1994 08:49:37 GMT", "Sun, 06 Nov 1994 08:00:00 GMT", "soon"].map(|text| parse_retry_after(text, now));
        assert_eq!(parsed, [Some(Duration::from_secs(7)), Some(Duration::from_secs(37)), None, None]);
    }

    #[test]
    fn an_endpoint_is_an_http_url() {
        assert_eq!(parse_endpoint("http://127.0.0.1:4318").as_deref(), Ok("http://127.0.0.1:4318/v1/traces"));
        assert_eq!(parse_endpoint("HTTPS://[::1]/").as_deref(), Ok("https://[::1]/v1/traces"));
        assert_eq!(parse_endpoint("http://localhost/otlp?tenant=a").as_deref(), Ok("http://localhost/otlp?tenant=a"));
        for invalid in ["", "localhost:4318", "grpc://localhost", "http://", "http://:1", "http://localhost:99999", "http://a:b@localhost"]
        {
            assert!(parse_endpoint(invalid).is_err(), "{invalid}");
        }
    }
}
