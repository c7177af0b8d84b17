//! The URL of a collector, and the request that sends spans to it.

use std::time::Duration;

use anyhow::{Result, ensure};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use prost::Message as _;
use ureq::Agent;
use ureq::http::Uri;

use crate::http_client;

/// The limit for one request, from the name look-up to the end of the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 64 << 10;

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
}

impl Collector {
    pub(super) fn new(url: &str) -> Self {
        Collector { agent: http_client::agent(REQUEST_TIMEOUT), url: url.to_owned() }
    }

    /// Sends spans, and returns how many of them the collector rejected.
    pub(super) fn post(&self, request: &ExportTraceServiceRequest) -> Result<u64> {
        let mut response = self.agent.post(self.url.as_str()).content_type("application/x-protobuf").send(&request.encode_to_vec()[..])?;
        ensure!(response.status().is_success(), "the collector answered {}", response.status());
        let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec()?;
        let partial = ExportTraceServiceResponse::decode(&body[..]).ok().and_then(|response| response.partial_success);
        Ok(partial.map_or(0, |partial| u64::try_from(partial.rejected_spans).unwrap_or(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
