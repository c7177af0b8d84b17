//! Where `meridian changes` delivers batches of JSON lines.

use std::io::Write;
use std::time::Duration;

use anyhow::{Result, bail};
use bytes::Bytes;

/// How long a webhook may take for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after a failed request doubles from the first to the second.
const RETRY_AFTER: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));

pub(super) enum Output {
    Stdout,
    Webhook { agent: ureq::Agent, url: String, headers: Vec<(String, String)> },
}

impl Output {
    /// `headers` have the form `Name: value`.
    pub fn new(webhook: Option<&str>, headers: &[String]) -> Result<Self> {
        let Some(url) = webhook else { return Ok(Output::Stdout) };
        let is_valid =
            url.parse::<ureq::http::Uri>().is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some());
        if !is_valid {
            bail!("--webhook must be an http or https URL");
        }
        let header = |text: &String| match text.split_once(':') {
            Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
            None => bail!("--header must have the form \"Name: value\""),
        };
        let headers = headers.iter().map(header).collect::<Result<_>>()?;
        Ok(Output::Webhook { agent: crate::http_client::agent(REQUEST_TIMEOUT), url: url.to_owned(), headers })
    }

    /// Returns when the lines are written, or when the webhook has accepted them. A failure that may pass is retried without a limit.
    pub async fn deliver(&self, lines: Bytes) -> Result<()> {
        let Output::Webhook { agent, url, headers } = self else {
            let write = move || std::io::stdout().write_all(&lines).and_then(|()| std::io::stdout().flush());
            return Ok(tokio::task::spawn_blocking(write).await??);
        };
        let mut pause = RETRY_AFTER.0;
        loop {
            let request = headers.iter().fold(agent.post(url), |request, (name, value)| request.header(name, value));
            let (request, body) = (request.content_type("application/x-ndjson"), lines.clone());
            let reason = match tokio::task::spawn_blocking(move || request.send(&body[..]).map(|response| response.status())).await? {
                Ok(status) if status.is_success() => return Ok(()),
                Ok(status) => bail!("the webhook has answered with status {status}; redirects are not followed"),
                Err(ureq::Error::StatusCode(status @ 400..500)) if !matches!(status, 408 | 425 | 429) => {
                    bail!("the webhook has refused the changes with status {status}")
                }
                Err(ureq::Error::Http(_)) => bail!("a --header is not valid in HTTP"),
                Err(error) => error,
            };
            eprintln!("meridian: the webhook has failed ({reason}); trying again in {pause:?}");
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RETRY_AFTER.1);
        }
    }
}
