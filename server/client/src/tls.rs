//! TLS as libpq's words ask for it:
//!
//! ```text
//!   sslmode=disable        never
//!           allow          only if the server does not let us in without
//!           prefer         if the server offers it; nobody's identity is checked (the default)
//!           require        always; the server's chain is checked if there is a root certificate
//!           verify-ca      always, and its chain must end at a root certificate
//!           verify-full    and it must be for the host that was asked for
//!   sslrootcert            roots, by default ~/.postgresql/root.crt
//!   sslcert, sslkey        who we are, by default ~/.postgresql/postgresql.crt and .key
//! ```
//! Each word has its environment variable (PGSSLMODE, …), which counts if the URL does not have the word.

use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};

/// The words that the driver does not know, as they were given: those about TLS, and where the rest is written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Words {
    mode: Option<String>,
    roots: Option<String>,
    certificate: Option<String>,
    key: Option<String>,
    /// A section of a service file.
    pub service: Option<String>,
    /// A password file.
    pub passfile: Option<String>,
}

impl Words {
    /// A connection string without these words, and those.
    pub fn taken_from(text: &str) -> Result<(String, Self), String> {
        let mut words = Words::default();
        if text.starts_with("postgres://") || text.starts_with("postgresql://") {
            let Some((before, query)) = text.split_once('?') else { return Ok((text.to_owned(), words)) };
            let mut rest = Vec::new();
            for pair in query.split('&') {
                let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
                if !words.take(key, || unescaped(value))? {
                    rest.push(pair);
                }
            }
            let rest = if rest.is_empty() { String::new() } else { format!("?{}", rest.join("&")) };
            return Ok((format!("{before}{rest}"), words));
        }
        let mut rest = String::new();
        for (key, value, whole) in pairs(text)? {
            if !words.take(key, || Ok(value))? {
                rest.push_str(whole);
                rest.push(' ');
            }
        }
        Ok((rest, words))
    }

    /// Keeps a value from elsewhere, unless the connection string has one. Answers whether the key is one of these words.
    pub fn fill(&mut self, key: &str, value: &str) -> bool {
        let place = self.place(key);
        let is_ours = place.is_some();
        if let Some(place) = place {
            place.get_or_insert_with(|| value.to_owned());
        }
        is_ours
    }

    /// Keeps the value if the key is one of these words.
    fn take(&mut self, key: &str, value: impl FnOnce() -> Result<String, String>) -> Result<bool, String> {
        let Some(place) = self.place(key) else { return Ok(false) };
        *place = Some(value()?);
        Ok(true)
    }

    fn place(&mut self, key: &str) -> Option<&mut Option<String>> {
        Some(match key {
            "sslmode" => &mut self.mode,
            "sslrootcert" => &mut self.roots,
            "sslcert" => &mut self.certificate,
            "sslkey" => &mut self.key,
            "service" => &mut self.service,
            "passfile" => &mut self.passfile,
            _ => return None,
        })
    }

    /// What was not said is as the environment says.
    fn or_environment(self) -> Self {
        let or = |word: Option<String>, name: &str| word.or_else(|| std::env::var(name).ok()).filter(|value| !value.is_empty());
        Words {
            mode: or(self.mode, "PGSSLMODE"),
            roots: or(self.roots, "PGSSLROOTCERT"),
            certificate: or(self.certificate, "PGSSLCERT"),
            key: or(self.key, "PGSSLKEY"),
            ..self
        }
    }
}

/// `%2F` and the like.
fn unescaped(text: &str) -> Result<String, String> {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let escaped = after.get(..2).and_then(|two| u8::from_str_radix(std::str::from_utf8(two).ok()?, 16).ok());
        match (first, escaped) {
            (b'%', Some(byte)) => {
                bytes.push(byte);
                rest = &after[2..];
            }
            _ => {
                bytes.push(*first);
                rest = after;
            }
        }
    }
    String::from_utf8(bytes).map_err(|_| format!("{text:?} is not UTF-8"))
}

/// The pairs of `key=value key='another value'`: key, value, and both as they stand there.
fn pairs(text: &str) -> Result<Vec<(&str, String, &str)>, String> {
    let mut all = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (key, after) = rest.split_once('=').ok_or_else(|| format!("missing \"=\" after {rest:?} in connection info string"))?;
        let value_at = rest.len() - after.trim_start().len();
        let mut value = String::new();
        let (mut quoted, mut escaped, mut end) = (false, false, rest.len());
        for (at, c) in rest[value_at..].char_indices() {
            match c {
                _ if escaped => {
                    value.push(c);
                    escaped = false;
                }
                '\\' => escaped = true,
                '\'' => quoted = !quoted,
                c if c.is_whitespace() && !quoted => {
                    end = value_at + at;
                    break;
                }
                c => value.push(c),
            }
        }
        if quoted {
            return Err("unterminated quoted string in connection info string".into());
        }
        all.push((key.trim(), value, &rest[..end]));
        rest = rest[end..].trim_start();
    }
    Ok(all)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

/// How sessions are encrypted, and whom they trust.
#[derive(Clone)]
pub struct Tls {
    mode: Mode,
    config: Arc<ClientConfig>,
}

impl Tls {
    /// As these words and the environment ask for it. Certificates are read here.
    pub fn new(words: Words) -> Result<Self, String> {
        let words = words.or_environment();
        let mode = match words.mode.as_deref() {
            Some("disable") => Mode::Disable,
            Some("allow") => Mode::Allow,
            None | Some("prefer") => Mode::Prefer,
            Some("require") => Mode::Require,
            Some("verify-ca") => Mode::VerifyCa,
            Some("verify-full") => Mode::VerifyFull,
            Some(other) => return Err(format!("invalid sslmode value: {other:?}")),
        };
        let home = |name: &str| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".postgresql").join(name));
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let roots = words.roots.map(PathBuf::from).or_else(|| home("root.crt").filter(|path| path.exists()));
        let verifier: Arc<dyn ServerCertVerifier> = match (mode, roots) {
            (Mode::Require | Mode::VerifyCa | Mode::VerifyFull, Some(path)) => {
                let inner = WebPkiServerVerifier::builder_with_provider(read_roots(&path)?, provider.clone()).build();
                let inner = inner.map_err(|e| format!("{}: {e}", path.display()))?;
                if mode == Mode::VerifyFull { inner } else { Arc::new(AnyName(inner)) }
            }
            (Mode::VerifyCa | Mode::VerifyFull, None) => {
                return Err("sslmode verify-ca and verify-full need a root certificate: sslrootcert=FILE, or ~/.postgresql/root.crt".into());
            }
            _ => Arc::new(Anybody(provider.clone())),
        };
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| e.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let certificate = words.certificate.map(PathBuf::from).or_else(|| home("postgresql.crt").filter(|path| path.exists()));
        let config = match certificate {
            Some(certificate) if mode != Mode::Disable => {
                let key = words.key.map(PathBuf::from).or_else(|| home("postgresql.key")).unwrap_or_default();
                let chain: Vec<_> = read_certificates(&certificate)?;
                let secret = PrivateKeyDer::from_pem_file(&key).map_err(|e| format!("private key file {}: {e}", key.display()))?;
                config.with_client_auth_cert(chain, secret).map_err(|e| format!("{}: {e}", certificate.display()))?
            }
            _ => config.with_no_client_auth(),
        };
        Ok(Tls { mode, config: Arc::new(config) })
    }

    /// What to try, and what to try if that fails.
    pub fn modes(&self) -> (SslMode, Option<SslMode>) {
        match self.mode {
            Mode::Disable => (SslMode::Disable, None),
            Mode::Allow => (SslMode::Disable, Some(SslMode::Require)),
            Mode::Prefer => (SslMode::Prefer, Some(SslMode::Disable)),
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => (SslMode::Require, None),
        }
    }

    /// For the driver.
    pub fn connector(&self) -> Connector {
        Connector { tls: self.config.clone().into(), host: None }
    }
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let wrong = |e: &dyn std::fmt::Display| format!("certificate file {}: {e}", path.display());
    let all = CertificateDer::pem_file_iter(path).map_err(|e| wrong(&e))?.collect::<Result<Vec<_>, _>>().map_err(|e| wrong(&e))?;
    if all.is_empty() { Err(wrong(&"it has no certificate")) } else { Ok(all) }
}

fn read_roots(path: &Path) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in read_certificates(path)? {
        roots.add(certificate).map_err(|e| format!("root certificate file {}: {e}", path.display()))?;
    }
    Ok(Arc::new(roots))
}

/// Any server is the right one; the signature of its handshake must still be that of its certificate.
#[derive(Debug)]
struct Anybody(Arc<CryptoProvider>);

impl ServerCertVerifier for Anybody {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// A server whose chain ends at one of our roots, whatever host its certificate names. The name is the last thing that the inner one looks at, so
/// when only that is wrong, all else is right.
#[derive(Debug)]
struct AnyName(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.0.verify_server_cert(certificate, chain, name, ocsp, now) {
            Err(rustls::Error::InvalidCertificate(CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. })) => {
                Ok(ServerCertVerified::assertion())
            }
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// What the driver shakes hands with.
#[derive(Clone)]
pub struct Connector {
    tls: tokio_rustls::TlsConnector,
    host: Option<ServerName<'static>>,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> MakeTlsConnect<S> for Connector {
    type Stream = Encrypted<S>;
    type TlsConnect = Connector;
    type Error = rustls::pki_types::InvalidDnsNameError;

    fn make_tls_connect(&mut self, host: &str) -> Result<Connector, Self::Error> {
        // A socket's path has no name; it is never encrypted.
        let host = if host.is_empty() { None } else { Some(ServerName::try_from(host.to_owned())?) };
        Ok(Connector { tls: self.tls.clone(), host })
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> TlsConnect<S> for Connector {
    type Stream = Encrypted<S>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Encrypted<S>>> + Send>>;

    fn connect(self, stream: S) -> Self::Future {
        Box::pin(async move {
            let host = self.host.ok_or_else(|| io::Error::other("TLS needs the name of the host"))?;
            self.tls.connect(host, stream).await.map(Encrypted)
        })
    }
}

/// An encrypted stream.
pub struct Encrypted<S>(tokio_rustls::client::TlsStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> TlsStream for Encrypted<S> {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Encrypted<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Encrypted<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_about_tls_are_taken_out_of_both_forms() {
        let words = |mode: &str, roots: &str| Words { mode: Some(mode.into()), roots: Some(roots.into()), ..Words::default() };
        assert_eq!(
            Words::taken_from("postgresql://me@h:1/d?sslmode=verify-full&application_name=x&sslrootcert=%2Fa%20b%2Fca.crt"),
            Ok(("postgresql://me@h:1/d?application_name=x".into(), words("verify-full", "/a b/ca.crt")))
        );
        assert_eq!(
            Words::taken_from(r"host=h sslrootcert = '/a b/it\'s.crt' password='a = b'  sslmode=require"),
            Ok(("host=h password='a = b' ".into(), words("require", "/a b/it's.crt")))
        );
        assert!(Words::taken_from("host").is_err() && Words::taken_from("host='x").is_err());
    }

    #[test]
    fn a_mode_that_does_not_exist_or_has_no_root_is_refused() {
        let tls = |mode: &str, roots: Option<&str>| {
            let words = Words { mode: Some(mode.into()), roots: roots.map(str::to_owned), ..Words::default() };
            Tls::new(words).map(|tls| tls.modes()).unwrap_err()
        };
        assert_eq!(tls("on", None), "invalid sslmode value: \"on\"");
        assert!(tls("verify-full", Some("/no/such/file")).contains("/no/such/file"));
    }
}
