//! Checks that every console request passes, and headers that every response carries.
//!
//! * A node with certificates serves the console only under TLS.
//! * An insecure node answers only to IP addresses, `localhost` and its configured host names. Otherwise any web page could reach it through
//!   a DNS name that is rebound to the node's address.
//! * An API request must carry [`SESSION_HEADER`]. A browser sends a custom header to another origin only after a preflight request, which the
//!   console never approves. Requests that the browser marks as cross-site are refused as well.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};

use super::{Console, PATH};
use crate::http::port::Caller;

/// Carries the session token. Its value is ignored at login.
pub(super) const SESSION_HEADER: &str = "x-meridian-session";

const RESPONSE_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

pub(super) async fn guard(
    State(console): State<Arc<Console>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let refused = refusal(&console, &caller, &request);
    let mut response = match refused {
        Some(response) => response,
        None => next.run(request).await,
    };
    for (name, value) in RESPONSE_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn refusal(console: &Console, caller: &Caller, request: &Request) -> Option<Response> {
    let forbidden = |text: &'static str| Some((StatusCode::FORBIDDEN, text).into_response());
    let headers = request.headers();
    let host = text_of(headers, header::HOST.as_str()).unwrap_or_default();
    let is_api = request.uri().path().starts_with("/console/api/");
    if console.config.insecure && !is_own_host(host, &console.config.own_addresses) {
        return forbidden("an insecure node serves its console only at an IP address, at localhost, or at a host name from its flags\n");
    }
    if !console.config.insecure && !caller.encrypted {
        if request.method() == Method::GET && !is_api && !host.is_empty() {
            return Some(Redirect::temporary(&format!("https://{host}{PATH}")).into_response());
        }
        return forbidden("the console requires TLS: use https://\n");
    }
    if is_api && (!headers.contains_key(SESSION_HEADER) || is_cross_site(headers, host)) {
        return forbidden("the console's API accepts requests only from the console's own pages\n");
    }
    None
}

pub(super) fn text_of<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

fn is_cross_site(headers: &HeaderMap, host: &str) -> bool {
    // `Sec-Fetch-Site` comes first because it stays correct behind a proxy that rewrites `Host`.
    match (text_of(headers, "sec-fetch-site"), text_of(headers, header::ORIGIN.as_str())) {
        (Some(site), _) => site != "same-origin",
        (None, Some(origin)) => origin.split_once("://").is_none_or(|(_, authority)| !authority.eq_ignore_ascii_case(host)),
        (None, None) => false,
    }
}

fn is_own_host(authority: &str, own_addresses: &[String]) -> bool {
    let host = without_port(authority);
    let is_named = |address: &String| !host.is_empty() && without_port(address).eq_ignore_ascii_case(host);
    host.parse::<IpAddr>().is_ok() || host.eq_ignore_ascii_case("localhost") || own_addresses.iter().any(is_named)
}

fn without_port(authority: &str) -> &str {
    match authority.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((ipv6, _)) => ipv6,
        None => authority.rsplit_once(':').map_or(authority, |(host, _)| host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_insecure_node_answers_only_to_its_own_names() {
        let own = ["db1.example.com:26357".to_owned(), ":8080".to_owned()];
        for host in ["127.0.0.1:8080", "10.0.0.7", "[::1]:8080", "localhost:9000", "DB1.example.com:8080"] {
            assert!(is_own_host(host, &own), "{host}");
        }
        for host in ["", "other.example:8080", "localhost.other.example", "127.0.0.1.other.example:8080"] {
            assert!(!is_own_host(host, &own), "{host}");
        }
    }

    #[test]
    fn requests_of_other_sites_are_recognized() {
        let is_cross = |name: &'static str, value: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(name, HeaderValue::from_static(value));
            is_cross_site(&headers, "localhost:8080")
        };
        assert!(!is_cross("sec-fetch-site", "same-origin") && !is_cross("origin", "http://localhost:8080"));
        assert!(is_cross("sec-fetch-site", "same-site") && is_cross("sec-fetch-site", "cross-site"));
        assert!(is_cross("origin", "http://localhost:8081") && is_cross("origin", "null"));
    }
}
