//! Mutual TLS between nodes, from files that may be replaced while the node runs.
//!
//! What is read holds for connections that begin afterwards; those that stand are left alone. If the new files do not fit together, as when only one of them has been
//! written yet, the old ones stay in use.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tonic::transport::{Certificate as Pem, ClientTlsConfig, Identity};

use super::super::certificate::{AUTHORITY, Certificate, NODE};
use super::{GrpcError, TlsPaths};

/// The algorithms that connections of this process are encrypted with, nodes' and clients'.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(tokio_rustls::rustls::crypto::aws_lc_rs::default_provider())
}

/// The files, and what was read from them last.
pub(super) struct Keys {
    paths: TlsPaths,
    now: RwLock<Arc<Material>>,
}

impl Keys {
    pub async fn read(paths: TlsPaths) -> Result<Self, GrpcError> {
        let now = RwLock::new(Arc::new(load(&paths).await?));
        Ok(Keys { paths, now })
    }

    pub async fn renew(&self) -> Result<(), GrpcError> {
        let material = load(&self.paths).await?;
        *self.now.write() = Arc::new(material);
        Ok(())
    }

    /// How to call `host`, which is the name that its certificate must carry unless one is configured.
    pub fn client(&self, host: &str) -> ClientTlsConfig {
        self.now().client.clone().domain_name(self.paths.server_name.as_deref().unwrap_or(host))
    }

    pub fn now(&self) -> Arc<Material> {
        self.now.read().clone()
    }
}

/// How this node answers and calls, and whom it lets in.
pub(super) struct Material {
    pub acceptor: TlsAcceptor,
    pub client: ClientTlsConfig,
    /// Authorities whose certificates may lack a name, if there are any.
    older: Option<Arc<dyn ClientCertVerifier>>,
}

/// The owner of a certificate that opens the port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shown {
    /// A node.
    Node,
    /// Probably one: its certificate is from before nodes had a name in theirs.
    OlderNode,
}

impl Material {
    /// Whether a chain that TLS has accepted is a node's.
    pub fn whose(&self, chain: &[CertificateDer<'_>]) -> Result<Shown, String> {
        let Some((own, others)) = chain.split_first() else { return Err("no certificate was shown".into()) };
        let certificate = Certificate::read(own)?;
        if certificate.is_for(NODE) {
            return Ok(Shown::Node);
        }
        let signed_by_older = || self.older.as_ref().is_some_and(|older| older.verify_client_cert(own, others, UnixTime::now()).is_ok());
        if certificate.may_be_an_older_nodes() && signed_by_older() {
            return Ok(Shown::OlderNode);
        }
        Err(format!("the certificate of {} is no node's", certificate.common_name.as_deref().unwrap_or("a nameless subject")))
    }
}

async fn load(paths: &TlsPaths) -> Result<Material, GrpcError> {
    let read = |path: PathBuf| async move { tokio::fs::read(&path).await.map_err(|error| GrpcError::TlsFile(path, error)) };
    let (authority, certificate) = (read(paths.authority.clone()).await?, read(paths.certificate.clone()).await?);
    let key = read(paths.key.clone()).await?;
    let (mut all, mut older) = (RootCertStore::empty(), RootCertStore::empty());
    for root in certificates(&paths.authority, &authority)? {
        if !Certificate::read(&root).map_err(material(&paths.authority))?.is_for(AUTHORITY) {
            older.add(root.clone()).map_err(material(&paths.authority))?;
        }
        all.add(root).map_err(material(&paths.authority))?;
    }
    let acceptor = acceptor(paths, all, &certificate, &key)?;
    let older = if older.is_empty() { None } else { Some(verifier(paths, older)?) };
    let mut client = ClientTlsConfig::new().ca_certificate(Pem::from_pem(authority)).identity(Identity::from_pem(certificate, key));
    if let Some(name) = &paths.server_name {
        client = client.domain_name(name);
    }
    Ok(Material { acceptor, client, older })
}

fn verifier(paths: &TlsPaths, roots: RootCertStore) -> Result<Arc<dyn ClientCertVerifier>, GrpcError> {
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build().map_err(material(&paths.authority))
}

/// Lets in who shows a certificate of the authorities; whose it is, [`Material::whose`] says.
fn acceptor(paths: &TlsPaths, roots: RootCertStore, certificate: &[u8], key: &[u8]) -> Result<TlsAcceptor, GrpcError> {
    let chain = certificates(&paths.certificate, certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(material(&paths.key))?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(material(&paths.certificate))?
        .with_client_cert_verifier(verifier(paths, roots)?)
        .with_single_cert(chain, key)
        .map_err(material(&paths.certificate))?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, GrpcError> {
    CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(material(path))
}

fn material<E: std::fmt::Display>(path: &Path) -> impl FnOnce(E) -> GrpcError {
    move |error| GrpcError::TlsMaterial(path.to_owned(), error.to_string())
}
