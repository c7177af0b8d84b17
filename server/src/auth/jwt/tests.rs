use std::io::{BufRead, BufReader, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{EncodingKey, Header};
use parking_lot::Mutex;
use serde_json::json;

use super::*;

struct Signer {
    id: &'static str,
    key: EncodingKey,
    algorithm: Algorithm,
}

impl Signer {
    fn new(id: &'static str) -> Signer {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        Signer { id, key: EncodingKey::from_ec_der(&pair.serialize_der()), algorithm: Algorithm::ES256 }
    }

    fn jwk(&self) -> Jwk {
        let mut jwk = Jwk::from_encoding_key(&self.key, self.algorithm).unwrap();
        jwk.common.key_id = Some(self.id.into());
        jwk
    }

    /// A valid token for `app`, with these claims changed; null removes one.
    fn token(&self, changes: Value) -> String {
        self.typed_token(Some("JWT"), changes)
    }

    fn typed_token(&self, typ: Option<&str>, changes: Value) -> String {
        let mut claims = json!({"iss": "issuer", "aud": "meridian", "sub": "app", "exp": jsonwebtoken::get_current_timestamp() + 600});
        let claims_by_name = claims.as_object_mut().unwrap();
        claims_by_name.extend(changes.as_object().unwrap().clone());
        claims_by_name.retain(|_, value| !value.is_null());
        let mut header = Header::new(self.algorithm);
        header.kid = Some(self.id.into());
        header.typ = typ.map(str::to_owned);
        jsonwebtoken::encode(&header, &claims, &self.key).unwrap()
    }
}

/// Serves a key set on loopback, and counts the requests. It does not answer while `document` is locked.
struct Issuer {
    document: Arc<Mutex<String>>,
    requests: Arc<AtomicUsize>,
    verifier: TokenVerifier,
}

impl Issuer {
    fn start(signers: &[&Signer]) -> Issuer {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let verifier = TokenVerifier::open(&flags(&format!("http://{}/keys", listener.local_addr().unwrap()))).unwrap().unwrap();
        let issuer = Issuer { document: Arc::default(), requests: Arc::default(), verifier };
        issuer.publish(signers);
        let (document, requests) = (issuer.document.clone(), issuer.requests.clone());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
                requests.fetch_add(1, Ordering::SeqCst);
                let body = document.lock().clone();
                write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len()).unwrap();
            }
        });
        issuer
    }

    fn publish(&self, signers: &[&Signer]) {
        let keys: Vec<Jwk> = signers.iter().map(|signer| signer.jwk()).collect();
        *self.document.lock() = json!({"keys": keys}).to_string();
    }

    async fn accepts(&self, token: &str) -> bool {
        self.verifier.identities(token).await.is_ok()
    }
}

fn flags(keys: &str) -> JwtFlags {
    JwtFlags {
        jwt_issuer: Some("issuer".into()),
        jwt_audience: vec!["meridian".into()],
        jwt_keys: Some(keys.into()),
        ..JwtFlags::default()
    }
}

#[tokio::test]
async fn only_a_current_token_of_the_issuer_for_this_audience_counts() {
    let signer = Signer::new("one");
    let symmetric = Signer { id: "shared", key: EncodingKey::from_secret(&[7; 32]).unwrap(), algorithm: Algorithm::HS256 };
    let issuer = Issuer::start(&[&signer, &symmetric]);
    assert_eq!(issuer.verifier.identities(&signer.token(json!({}))).await.unwrap(), ["app"]);
    let several = signer.token(json!({"aud": ["other", "meridian"]}));
    assert_eq!(issuer.verifier.identities(&several).await.unwrap(), ["app"]);
    assert_eq!(issuer.verifier.claim_values(&json!({"sub": ["a", "b"]})).unwrap(), ["a", "b"]);

    let now = jsonwebtoken::get_current_timestamp();
    for changes in [
        json!({"exp": now - 600}),
        json!({"exp": null}),
        json!({"nbf": now + 300}),
        json!({"iss": "another"}),
        json!({"iss": null}),
        json!({"aud": "another"}),
        json!({"aud": null}),
        json!({"sub": null}),
        json!({"sub": 7}),
    ] {
        assert!(!issuer.accepts(&signer.token(changes.clone())).await, "{changes}");
    }
    assert!(!issuer.accepts(&Signer::new("one").token(json!({}))).await, "another key of the same name");
    assert!(!issuer.accepts(&symmetric.token(json!({}))).await, "a symmetric key");
    let valid = signer.token(json!({}));
    // The header is {"alg":"none"}.
    let unsigned = format!("eyJhbGciOiJub25lIn0.{}.", valid.split('.').nth(1).unwrap());
    assert!(!issuer.accepts(&unsigned).await && !issuer.accepts("").await && !issuer.accepts("a password").await);
}

#[tokio::test]
async fn keys_follow_a_rotation_and_outlast_a_broken_issuer() {
    let (old, new) = (Signer::new("old"), Signer::new("new"));
    let (old_token, new_token) = (old.token(json!({})), new.token(json!({})));
    let issuer = Issuer::start(&[&old]);
    assert!(issuer.accepts(&old_token).await);
    issuer.publish(&[&new]);
    assert!(!issuer.accepts(&new_token).await && !issuer.accepts(&new_token).await);
    assert_eq!(issuer.requests.load(Ordering::SeqCst), 1, "unknown keys do not cause a request each");

    issuer.verifier.forget_keys();
    assert!(issuer.accepts(&new_token).await && !issuer.accepts(&old_token).await);
    *issuer.document.lock() = "<html>".into();
    issuer.verifier.forget_keys();
    assert!(issuer.accepts(&new_token).await);
    until(|| issuer.verifier.keys.failed_reads() == 1).await;
    assert_eq!(issuer.requests.load(Ordering::SeqCst), 3);
}

async fn until(condition: impl Fn() -> bool) {
    let polling = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), polling).await.unwrap();
}

async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn tokens_for_other_purposes_do_not_log_in() {
    let signer = Signer::new("one");
    let issuer = Issuer::start(&[&signer]);
    for typ in [None, Some("JWT"), Some("at+jwt"), Some("application/AT+JWT")] {
        assert!(issuer.accepts(&signer.typed_token(typ, json!({}))).await, "{typ:?}");
    }
    for typ in ["logout+jwt", "application/Logout+JWT", "secevent+jwt", "dpop+jwt"] {
        assert!(!issuer.accepts(&signer.typed_token(Some(typ), json!({}))).await, "{typ}");
    }
    assert!(!issuer.accepts(&signer.token(json!({"events": {"logout": {}}}))).await, "a logout token without a type of its own");
}

#[tokio::test]
async fn a_key_with_key_ops_must_be_for_verifying() {
    let signer = Signer::new("one");
    for (operations, verifies) in [(json!(["verify"]), true), (json!(["encrypt", "wrapKey"]), false), (json!([]), false)] {
        let issuer = Issuer::start(&[]);
        let mut key = serde_json::to_value(signer.jwk()).unwrap();
        key["key_ops"] = operations;
        *issuer.document.lock() = json!({"keys": [key]}).to_string();
        assert_eq!(issuer.accepts(&signer.token(json!({}))).await, verifies);
    }
}

#[tokio::test]
async fn keys_that_cannot_be_read_again_expire() {
    let signer = Signer::new("one");
    let (issuer, token) = (Issuer::start(&[&signer]), signer.token(json!({})));
    assert!(issuer.accepts(&token).await);
    *issuer.document.lock() = "<html>".into();
    skip(key_set::VALIDITY_MAX / 2).await;
    assert!(issuer.accepts(&token).await);
    skip(key_set::VALIDITY_MAX / 2).await;
    assert!(!issuer.accepts(&token).await);
    let [age, failures] = metrics(Some(&issuer.verifier));
    assert!(age.value >= 3600.0 && failures.value > 0.0, "{age:?} {failures:?}");

    issuer.publish(&[&signer]);
    issuer.verifier.forget_keys();
    assert!(issuer.accepts(&token).await);
}

#[tokio::test]
async fn a_hanging_issuer_delays_no_login_with_a_cached_key() {
    let signer = Signer::new("one");
    let (issuer, token) = (Issuer::start(&[&signer]), signer.token(json!({})));
    assert!(issuer.accepts(&token).await);
    std::mem::forget(issuer.document.lock());
    skip(Duration::from_secs(600)).await;
    until(|| issuer.requests.load(Ordering::SeqCst) == 2).await;
    assert_eq!(issuer.accepts(&token).now_or_never(), Some(true));
}

#[test]
fn a_missing_file_and_a_url_in_clear_are_refused_at_the_start() {
    for (keys, why) in [("/nowhere/keys.json", "reading the key set"), ("http://issuer.invalid/keys", "needs an https:// URL")] {
        let error = TokenVerifier::open(&flags(keys)).unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
    }
}
