//! Who may see pages that show data, statements or keys: superusers and members of `pg_monitor`. They come under TLS, with a client certificate or with user and password
//! (basic authentication), and the login rules apply. A node's own certificate opens them as well: it opens everything.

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
pub(crate) enum Claim {
    /// A certificate says who he is.
    Certificate { user: String },
    /// He says it himself, with a password.
    Password { user: String, password: String },
}

impl Claim {
    /// The user of the `Authorization` header, or else that of the client certificate.
    pub(crate) fn of_request(caller: &Caller, headers: &HeaderMap) -> Option<Claim> {
        let certificate = caller.certificate.as_ref().filter(|certificate| certificate.is_for(CLIENT));
        password_claim(headers).or_else(|| Some(Claim::Certificate { user: certificate?.common_name.clone()? }))
    }

    pub(crate) fn user(&self) -> &str {
        let (Claim::Certificate { user } | Claim::Password { user, .. }) = self;
        user
    }
}

/// The message of [`Refusal::Rejected`].
pub(crate) const REJECTED: &str = "the login rules do not admit this role from this address with this kind of credential";

/// Why somebody is not let in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The node is still starting, or cannot read its catalog.
    NotNow,
    /// Wrong password, or no such user.
    Wrong,
    /// The login rules do not admit the request.
    Rejected,
    /// He is who he says, and has not the right.
    NotAllowed,
}

/// Decides about claims.
pub(crate) trait Judge: Send + Sync + 'static {
    /// Whether the sender of this claim may see everything.
    fn judge<'a>(&'a self, claim: &'a Claim, caller: &'a Caller) -> BoxFuture<'a, Result<(), Refusal>>;
    /// False on an insecure node, which has no certificates.
    fn needs_tls(&self) -> bool;
}

/// Lets requests through to the pages behind it if their sender may see them.
pub(crate) async fn guard(
    State(judge): State<Arc<dyn Judge>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let text = |status: StatusCode, text: &'static str| (status, text).into_response();
    if judge.needs_tls() && !caller.encrypted {
        return text(StatusCode::FORBIDDEN, "this page is for administrators, and wants TLS: ask for it with https://\n");
    }
    if caller.certificate.as_ref().is_some_and(|certificate| certificate.is_for(NODE)) {
        return next.run(request).await;
    }
    let claim = Claim::of_request(&caller, request.headers());
    let outcome = match &claim {
        Some(claim) => judge.judge(claim, &caller).await,
        None => Err(Refusal::Wrong),
    };
    match outcome {
        Ok(()) => next.run(request).await,
        Err(Refusal::NotNow) => text(StatusCode::SERVICE_UNAVAILABLE, "nobody can log in yet\n"),
        Err(Refusal::NotAllowed) => text(StatusCode::FORBIDDEN, "this page is for superusers and members of pg_monitor\n"),
        Err(Refusal::Wrong) => ask_for_login("log in as a superuser or a member of pg_monitor"),
        Err(Refusal::Rejected) => ask_for_login(REJECTED),
    }
}

fn ask_for_login(reason: &str) -> Response {
    let asks = [(header::WWW_AUTHENTICATE, "Basic realm=\"meridian\", charset=\"UTF-8\"")];
    (StatusCode::UNAUTHORIZED, asks, format!("{reason}\n")).into_response()
}

/// `Authorization: Basic …`
fn password_claim(headers: &HeaderMap) -> Option<Claim> {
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
