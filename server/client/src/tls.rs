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
//!   sslcertmode=disable    no client certificate is sent
//!   sslcrl                 revoked certificates, by default ~/.postgresql/root.crl
//!   sslsni=0               the handshake does not name the host
//!   ssl_min_protocol_version, ssl_max_protocol_version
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
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme, SupportedProtocolVersion};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};

use super::words::Words;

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
pub(crate) struct Tls {
    mode: Mode,
    config: Arc<ClientConfig>,
}

impl Tls {
    /// As these words ask for it. Certificates are read here.
    pub fn new(words: &Words) -> Result<Self, String> {
        let mode = match words.get("sslmode") {
            Some("disable") => Mode::Disable,
            Some("allow") => Mode::Allow,
            None | Some("prefer") => Mode::Prefer,
            Some("require") => Mode::Require,
            Some("verify-ca") => Mode::VerifyCa,
            Some("verify-full") => Mode::VerifyFull,
            Some(other) => return Err(format!("invalid sslmode value: {other:?}")),
        };
        let file = |key: &str, default: &str| {
            let in_home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(".postgresql").join(default)).filter(|path| path.exists());
            words.get(key).map(PathBuf::from).or_else(in_home)
        };
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier: Arc<dyn ServerCertVerifier> = match (mode, file("sslrootcert", "root.crt")) {
            (Mode::Require | Mode::VerifyCa | Mode::VerifyFull, Some(path)) => {
                let revoked = file("sslcrl", "root.crl").as_deref().map(read_revocations).transpose()?.unwrap_or_default();
                let inner = WebPkiServerVerifier::builder_with_provider(read_roots(&path)?, provider.clone());
                let inner =
                    inner.with_crls(revoked).enforce_revocation_expiration().build().map_err(|e| format!("{}: {e}", path.display()))?;
                if mode == Mode::VerifyFull { inner } else { Arc::new(AnyName(inner)) }
            }
            (Mode::VerifyCa | Mode::VerifyFull, None) => {
                return Err("sslmode verify-ca and verify-full need a root certificate: sslrootcert=FILE, or ~/.postgresql/root.crt".into());
            }
            _ => Arc::new(Anybody(provider.clone())),
        };
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&protocol_versions(words)?)
            .map_err(|e| e.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match file("sslcert", "postgresql.crt") {
            Some(certificate) if mode != Mode::Disable && words.get("sslcertmode") != Some("disable") => {
                let key =
                    file("sslkey", "postgresql.key").ok_or("a client certificate needs sslkey=FILE, or ~/.postgresql/postgresql.key")?;
                let chain: Vec<_> = read_certificates(&certificate)?;
                let secret = PrivateKeyDer::from_pem_file(&key).map_err(|e| format!("private key file {}: {e}", key.display()))?;
                config.with_client_auth_cert(chain, secret).map_err(|e| format!("{}: {e}", certificate.display()))?
            }
            _ => config.with_no_client_auth(),
        };
        config.enable_sni = words.get("sslsni") != Some("0");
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

fn protocol_versions(words: &Words) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    const NAMES: [&str; 4] = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
    let minor = |key: &str, default: usize| match words.get(key) {
        Some(name) => {
            NAMES.iter().position(|known| known.eq_ignore_ascii_case(name)).ok_or_else(|| format!("invalid {key} value: {name:?}"))
        }
        None => Ok(default),
    };
    let allowed = minor("ssl_min_protocol_version", 0)?..=minor("ssl_max_protocol_version", 3)?;
    let supported = [(3, &rustls::version::TLS13), (2, &rustls::version::TLS12)];
    let versions: Vec<_> = supported.into_iter().filter(|(minor, _)| allowed.contains(minor)).map(|(_, version)| version).collect();
    if versions.is_empty() { Err("the range of SSL protocol versions has neither TLSv1.2 nor TLSv1.3".into()) } else { Ok(versions) }
}

fn read_revocations(path: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    let wrong = |e: &dyn std::fmt::Display| format!("certificate revocation list {}: {e}", path.display());
    let all = CertificateRevocationListDer::pem_file_iter(path).map_err(|e| wrong(&e))?;
    let all = all.collect::<Result<Vec<_>, _>>().map_err(|e| wrong(&e))?;
    if all.is_empty() { Err(wrong(&"it has no list in PEM format")) } else { Ok(all) }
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
    fn a_mode_that_does_not_exist_or_has_no_root_is_refused() {
        let tls = |text: &str| Tls::new(&Words::taken_from(text).unwrap().1).map(|tls| tls.modes()).unwrap_err();
        assert_eq!(tls("sslmode=on"), "invalid sslmode value: \"on\"");
        assert!(tls("sslmode=verify-full sslrootcert=/no/such/file").contains("/no/such/file"));
    }
}
