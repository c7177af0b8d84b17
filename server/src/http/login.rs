//! Who may see pages that show data, statements or keys: superusers and members of `pg_monitor`. They come under TLS, with a client certificate or with user and password
//! (basic authentication). A node's own certificate opens them as well: it opens everything.

use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use futures::future::BoxFuture;
use meridian_replication::transport::certificate::{CLIENT, NODE};

use super::port::Caller;

/// What somebody says to be let in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// A certificate says who he is.
    Certificate { user: String },
    /// He says it himself, with a password.
    Password { user: String, password: String },
}

/// Why somebody is not let in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The node is still starting, or cannot read its catalog.
    NotNow,
    /// Wrong password, or no such user.
    Wrong,
    /// He is who he says, and has not the right.
    NotAllowed,
}

/// Decides about claims.
pub trait Judge: Send + Sync + 'static {
    /// Whether the sender of this claim may see everything. `from`: the sender's address.
    fn judge(&self, claim: Claim, from: std::net::IpAddr) -> BoxFuture<'_, Result<(), Refusal>>;
}

/// Lets requests through to the pages behind it if their sender may see them.
pub async fn guard(
    State(judge): State<Arc<dyn Judge>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let text = |status: StatusCode, text: &'static str| (status, text).into_response();
    if !caller.encrypted {
        return text(StatusCode::FORBIDDEN, "this page is for administrators, and wants TLS: ask for it with https://\n");
    }
    let claim = match &caller.certificate {
        Some(certificate) if certificate.is_for(NODE) => return next.run(request).await,
        Some(certificate) if certificate.is_for(CLIENT) => {
            certificate.common_name.clone().map(|user| Claim::Certificate { user }).or_else(|| password_claim(request.headers()))
        }
        _ => password_claim(request.headers()),
    };
    let outcome = match claim {
        Some(claim) => judge.judge(claim, caller.from.ip()).await,
        None => Err(Refusal::Wrong),
    };
    match outcome {
        Ok(()) => next.run(request).await,
        Err(Refusal::NotNow) => text(StatusCode::SERVICE_UNAVAILABLE, "nobody can log in yet\n"),
        Err(Refusal::NotAllowed) => text(StatusCode::FORBIDDEN, "this page is for superusers and members of pg_monitor\n"),
        Err(Refusal::Wrong) => {
            let asks = [(header::WWW_AUTHENTICATE, "Basic realm=\"meridian\", charset=\"UTF-8\"")];
            (StatusCode::UNAUTHORIZED, asks, "log in as a superuser or a member of pg_monitor\n").into_response()
        }
    }
}

/// `Authorization: Basic …`
pub(crate) fn password_claim(headers: &HeaderMap) -> Option<Claim> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, encoded) = value.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = base64::engine::general_purpose::STANDARD.decode(encoded.trim()).ok()?;
    let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some(Claim::Password { user: user.to_owned(), password: password.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_says_who_its_user_is() {
        let claim = |value: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, value.parse().unwrap());
            password_claim(&headers)
        };
        let expected = Claim::Password { user: "root".into(), password: "a:b".into() };
        assert_eq!(claim("Basic cm9vdDphOmI="), Some(expected.clone()));
        assert_eq!(claim("basic cm9vdDphOmI="), Some(expected));
        assert_eq!([claim("Bearer x"), claim("Basic !"), claim("Basic"), claim("Basic cm9vdA==")], [None, None, None, None]);
    }
}
