//! TLS at the ports for clients, SQL and HTTP, from files that may be replaced while the node runs.
//!
//! Clients are asked for a certificate, and may have none, or one that is good for nothing: that is no reason to break off, since they may have a password. What a
//! certificate is worth is looked at when something rests on it ([`Material::client`]).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use meridian_replication::transport::certificate::{Certificate, NODE};
use meridian_replication::transport::grpc::provider;
use parking_lot::RwLock;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig, SignatureScheme};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use sha2::{Digest, Sha256};
use tokio_rustls::TlsAcceptor;

use crate::http::Metric;

/// The name of PostgreSQL's protocol in TLS.
const POSTGRESQL_ALPN: &[u8] = b"postgresql";
/// Warnings begin this long before a certificate expires.
const WARN_BEFORE: Duration = Duration::from_secs(30 * 86_400);

/// A certificates directory, and what was read from it last.
pub struct Keys {
    dir: PathBuf,
    now: RwLock<Arc<Material>>,
}

/// What connections begin with.
pub(crate) struct Material {
    acceptor: TlsAcceptor,
    /// The same with the application protocol of PostgreSQL.
    sql_acceptor: TlsAcceptor,
    clients: Arc<dyn ClientCertVerifier>,
    /// Digest of all files.
    digest: [u8; 32],
    node: Certificate,
    authorities: Vec<Certificate>,
}

impl Keys {
    /// Reads a directory.
    pub(crate) fn read(dir: &Path) -> Result<Arc<Self>> {
        let now = RwLock::new(Arc::new(Files::read(dir)?.material()?));
        Ok(Arc::new(Keys { dir: dir.to_owned(), now }))
    }

    /// Reads the files again; whether they have changed. After an error the old ones stay in use.
    pub(crate) fn renew(&self) -> Result<bool> {
        let files = Files::read(&self.dir)?;
        if files.digest() == self.now().digest {
            return Ok(false);
        }
        *self.now.write() = Arc::new(files.material()?);
        Ok(true)
    }

    /// What holds for a connection that begins now.
    pub(crate) fn now(&self) -> Arc<Material> {
        self.now.read().clone()
    }

    /// When the certificates end.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let material = self.now();
        let help = "Seconds until a certificate ends; 0: it has.";
        let gauge = |whose, ends| Metric {
            label: Some(("certificate", whose)),
            ..Metric::gauge("certificate_expiry_seconds", help, rest_of(ends).map_or(0, |rest| rest.as_secs()))
        };
        vec![gauge("node", material.node.ends), gauge("authority", material.authority_ends())]
    }
}

impl Material {
    /// For the SQL and HTTP ports.
    pub fn acceptor(&self) -> &TlsAcceptor {
        &self.acceptor
    }

    /// The server's side of a handshake on the SQL port.
    pub(crate) fn sql_acceptor(&self) -> &TlsAcceptor {
        &self.sql_acceptor
    }

    /// The certificate that a client has shown; `Err`: why it is worth nothing.
    pub fn client(&self, chain: &[CertificateDer<'_>]) -> Option<Result<Certificate, String>> {
        let (own, others) = chain.split_first()?;
        let verified = self.clients.verify_client_cert(own, others, UnixTime::now());
        Some(verified.map_err(|error| error.to_string()).and_then(|_| Certificate::read(own)))
    }

    /// What an operator should do about the certificates, in a sentence each.
    pub fn advice(&self) -> Vec<String> {
        let mut advice = Vec::new();
        let mut ends = |whose: &str, ends: i64, what: &str| match rest_of(ends) {
            None => advice.push(format!("{whose} has ended, and connections fail: {what}")),
            Some(rest) if rest < WARN_BEFORE => advice.push(format!("{whose} ends in {} days: {what}", rest.as_secs() / 86_400)),
            Some(_) => {}
        };
        ends(
            "the certificate of this node",
            self.node.ends,
            "`meridian cert create-node --replace` makes a new one, which is taken up without a restart",
        );
        ends("an authority in ca.crt", self.authority_ends(), "`meridian cert rotate-ca` makes a new one and says how to go on");
        if !self.node.is_for(NODE) {
            advice.push(
                "the certificate of this node does not say that it is a node's, as those of older releases: `meridian cert create-node --replace` makes one that does".into(),
            );
        }
        advice
    }

    fn authority_ends(&self) -> i64 {
        self.authorities.iter().map(|authority| authority.ends).min().unwrap_or_default()
    }
}

/// The time until then, if it has not come.
fn rest_of(ends: i64) -> Option<Duration> {
    let ends = UNIX_EPOCH + Duration::from_secs(u64::try_from(ends).ok()?);
    ends.duration_since(SystemTime::now()).ok()
}

/// The PEM files of a node.
struct Files {
    authority: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl Files {
    fn read(dir: &Path) -> Result<Self> {
        let read = |name: &str| {
            let path = dir.join(name);
            std::fs::read(&path).with_context(|| format!("reading {} (make it with `meridian cert`)", path.display()))
        };
        Ok(Files { authority: read("ca.crt")?, certificate: read("node.crt")?, key: read("node.key")? })
    }

    fn digest(&self) -> [u8; 32] {
        let mut digest = Sha256::new();
        for file in [&self.authority, &self.certificate, &self.key] {
            digest.update((file.len() as u64).to_be_bytes());
            digest.update(file);
        }
        digest.finalize().into()
    }

    fn material(&self) -> Result<Material> {
        let chain = certificates(&self.certificate).context("node.crt")?;
        let key = PrivateKeyDer::from_pem_slice(&self.key).context("node.key")?;
        let read = |der: &CertificateDer<'_>| Certificate::read(der).map_err(anyhow::Error::msg);
        let node = read(chain.first().context("node.crt holds no certificate")?).context("node.crt")?;
        let (mut roots, mut authorities) = (RootCertStore::empty(), Vec::new());
        for root in certificates(&self.authority).context("ca.crt")? {
            authorities.push(read(&root).context("ca.crt")?);
            roots.add(root).context("ca.crt")?;
        }
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build().context("ca.crt")?;
        let config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::new(Asks(clients.clone())))
            .with_single_cert(chain, key)
            .context("node.crt and node.key")?;
        let mut for_sql = config.clone();
        for_sql.alpn_protocols = vec![POSTGRESQL_ALPN.to_vec()];
        let (acceptor, sql_acceptor) = (TlsAcceptor::from(Arc::new(config)), TlsAcceptor::from(Arc::new(for_sql)));
        Ok(Material { acceptor, sql_acceptor, clients, digest: self.digest(), node, authorities })
    }
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    Ok(CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>()?)
}

/// Asks for a certificate, and is content with any and with none. Who shows one must have its key.
#[derive(Debug)]
struct Asks(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for Asks {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        // What cannot be read is worth nothing to `Material::client` either.
        if rustls::server::ParsedCertificate::try_from(certificate).is_err() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        // What cannot be read is worth nothing to `Material::client` either.
        if rustls::server::ParsedCertificate::try_from(certificate).is_err() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
