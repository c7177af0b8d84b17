//! Login by JSON Web Token: a signed token of one issuer stands in for a password.
//!
//! A token counts if a public key of the issuer's key set ([`key_set`]) has signed it, it names the issuer and an audience of this cluster, and it has an
//! expiry that has not passed. One of its claims then says which roles its holder may log in as. Tokens that an issuer signs for other purposes, such as
//! logout tokens, are refused by their type and by their claims (RFC 8725, 3.11 and 3.12).

mod key_set;

use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use jsonwebtoken::{Algorithm, Validation};
use serde_json::Value;

use crate::http::Metric;
use key_set::{KeySet, Source};

/// The issuer's clock and this host's may differ by this many seconds.
const LEEWAY_SECONDS: u64 = 60;
/// The values of the header `typ` of ID tokens and access tokens.
const LOGIN_TYPES: [&str; 3] = ["jwt", "at+jwt", "jose"];

/// Flags of login by token.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct JwtFlags {
    /// Accepts JSON Web Tokens with this `iss` claim where a rule in --hba-file has the method `jwt`. Without that file, only the HTTP port
    /// accepts them.
    #[arg(long, value_name = "ISSUER", requires_all = ["jwt_audience", "jwt_keys"])]
    pub jwt_issuer: Option<String>,
    /// Accepted values of the `aud` claim, comma-separated.
    #[arg(long, value_name = "AUDIENCES", value_delimiter = ',', requires = "jwt_issuer")]
    pub jwt_audience: Vec<String>,
    /// The issuer's public keys as a JSON Web Key Set: a file, or an https:// URL.
    #[arg(long, value_name = "FILE_OR_URL", requires = "jwt_issuer")]
    pub jwt_keys: Option<String>,
    /// Claim that holds the role, or a list of roles. The default is `sub`.
    #[arg(long, value_name = "CLAIM", requires = "jwt_issuer")]
    pub jwt_claim: Option<String>,
    /// Map in --ident-file from values of that claim to roles. By default the value is the role name, which must not be a
    /// superuser.
    #[arg(long, value_name = "MAP", requires_all = ["jwt_issuer", "ident_file"])]
    pub jwt_map: Option<String>,
}

/// Verifies the tokens of one issuer.
#[derive(Debug)]
pub(crate) struct TokenVerifier {
    issuer: String,
    audiences: Vec<String>,
    claim: String,
    /// The map of `pg_ident.conf` from the claim's values to roles.
    pub(super) map: Option<String>,
    keys: Arc<KeySet>,
}

impl TokenVerifier {
    /// `None` if the flags name no issuer. A file of keys must be usable now; a URL is first asked at the first login.
    pub fn open(flags: &JwtFlags) -> Result<Option<Self>> {
        let (Some(issuer), Some(keys)) = (&flags.jwt_issuer, &flags.jwt_keys) else { return Ok(None) };
        Ok(Some(TokenVerifier {
            issuer: issuer.clone(),
            audiences: flags.jwt_audience.clone(),
            claim: flags.jwt_claim.clone().unwrap_or_else(|| "sub".into()),
            map: flags.jwt_map.clone(),
            keys: KeySet::open(Source::parse(keys)?)?,
        }))
    }

    /// The next login reads the keys again.
    pub fn forget_keys(&self) {
        self.keys.expire();
    }

    /// The values of the claim of a valid token. An error is for the log, not for the client.
    pub async fn identities(&self, token: &str) -> Result<Vec<String>> {
        // The library's message could quote what the client sent, which may be a password.
        let header = jsonwebtoken::decode_header(token).map_err(|_| anyhow!("it is not a JSON Web Token"))?;
        ensure!(header.typ.as_deref().is_none_or(is_login_type), "its `typ` is not that of an ID token or an access token");
        let mut refusal = anyhow!("the key set has no key for its `kid` and `alg`");
        for key in self.keys.candidates(header.kid.as_deref(), header.alg).await {
            match jsonwebtoken::decode::<Value>(token, &key, &self.validation(header.alg)) {
                Ok(decoded) => return self.claim_values(&decoded.claims),
                Err(error) => refusal = error.into(),
            }
        }
        Err(refusal)
    }

    fn validation(&self, algorithm: Algorithm) -> Validation {
        let mut validation = Validation::new(algorithm);
        validation.set_issuer(&[&self.issuer]);
        validation.set_audience(&self.audiences);
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        (validation.validate_nbf, validation.leeway) = (true, LEEWAY_SECONDS);
        validation
    }

    fn claim_values(&self, claims: &Value) -> Result<Vec<String>> {
        ensure!(claims.get("events").is_none(), "its claim `events` makes it a logout token or another security event token");
        match claims.get(&self.claim).with_context(|| format!("it has no claim `{}`", self.claim))? {
            Value::String(value) => Ok(vec![value.clone()]),
            Value::Array(values) => Ok(values.iter().filter_map(Value::as_str).map(str::to_owned).collect()),
            _ => bail!("its claim `{}` is neither a string nor a list", self.claim),
        }
    }
}

/// A `typ` is a media type: its case does not count, and `application/` may be left out (RFC 7515, 4.1.9).
fn is_login_type(typ: &str) -> bool {
    let typ = typ.to_ascii_lowercase();
    LOGIN_TYPES.contains(&typ.strip_prefix("application/").unwrap_or(typ.as_str()))
}

/// The state of the issuer's keys; zeros on a node that accepts no tokens.
pub(crate) fn metrics(verifier: Option<&TokenVerifier>) -> [Metric; 2] {
    let (age_seconds, failures) = verifier.map_or((0, 0), |verifier| (verifier.keys.age().as_secs(), verifier.keys.failed_reads()));
    [
        Metric::gauge(
            "jwt_keys_age_seconds",
            "Time since the keys for tokens were read. From an hour on no token is accepted.",
            age_seconds,
        ),
        Metric::counter("jwt_keys_read_failures_total", "Failed reads of the keys for tokens.", failures),
    ]
}

/// Whether a password has the form of a token.
pub(crate) fn is_token(password: &str) -> bool {
    jsonwebtoken::decode_header(password).is_ok()
}

#[cfg(test)]
mod tests;
