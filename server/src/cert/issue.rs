//! Making authorities and certificates.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use meridian_replication::transport::certificate::{AUTHORITY, CLIENT, Certificate, NODE};
use meridian_replication::transport::grpc::provider;
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType};
use rustls::RootCertStore;
use rustls::server::WebPkiClientVerifier;
use rustls_pki_types::{CertificateDer, UnixTime};

use super::{day, read_all, whose};

/// Certificates begin a little before they are made: the clocks of those who look at them differ.
const BEGINS_BEFORE: Duration = Duration::from_secs(3600);

/// The last year that a certificate can name, in seconds since 1970.
const YEAR_9999: u64 = 253_370_764_800;

/// How a certificate is made.
#[derive(Clone, Copy, Debug)]
pub struct Issued {
    /// How long it is valid, and no longer than its authority.
    pub(crate) valid_for: Duration,
    /// Whether it may take the place of another.
    pub(crate) replace: bool,
}

/// An authority in a directory that has none.
pub fn create_ca(dir: &Path, valid_for: Duration) -> Result<()> {
    std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    for name in ["ca.crt", "ca.key"] {
        let path = dir.join(name);
        ensure!(
            !path.exists(),
            "{} exists already. Nodes and clients with certificates of that authority would not trust another one. To go over to a new authority while the cluster runs: \
             meridian cert rotate-ca --certs-dir {}",
            path.display(),
            dir.display()
        );
    }
    let (certificate, key) = authority(valid_for)?;
    write(&dir.join("ca.key"), &key, true)?;
    write(&dir.join("ca.crt"), &certificate, false)
}

/// A new authority, which signs from now on; the old ones stay trusted.
pub fn rotate_ca(dir: &Path, valid_for: Duration) -> Result<()> {
    let (trusted, key_file) = (dir.join("ca.crt"), dir.join("ca.key"));
    let old =
        std::fs::read_to_string(&trusted).with_context(|| format!("reading {} (meridian cert create-ca makes one)", trusted.display()))?;
    let (certificate, key) = authority(valid_for)?;
    if key_file.exists() {
        // Nothing wants it any more, unless somebody changes his mind.
        std::fs::rename(&key_file, dir.join("ca.key.old")).context("putting the old key aside")?;
    }
    write(&key_file, &key, true)?;
    write(&trusted, &(certificate + &old), false)
}

/// Only the authority that signs stays trusted.
pub fn retire_ca(dir: &Path) -> Result<()> {
    let (signs, _) = signing(dir)?;
    let mut roots = RootCertStore::empty();
    roots.add(signs.clone())?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build()?;
    for name in certificates_in(dir)? {
        let (der, certificate) = read_all(&name)?.swap_remove(0);
        if verifier.verify_client_cert(&der, &[], UnixTime::now()).is_err() {
            bail!(
                "{} ({}) is signed by an authority that would not be trusted any more. Replace it first, here and wherever else there are such: \
                 meridian cert create-node --replace, create-client --replace",
                name.display(),
                whose(&certificate)
            );
        }
    }
    write(&dir.join("ca.crt"), &pem(&signs), false)
}

/// A certificate for a node reached by these names and addresses.
pub fn create_node(dir: &Path, hosts: &[String], how: Issued) -> Result<()> {
    let path = dir.join("node.crt");
    let old = existing(&path, how.replace)?;
    let hosts = if hosts.is_empty() { old.map(|old| old.hosts).unwrap_or_default() } else { hosts.to_vec() };
    ensure!(!hosts.is_empty(), "name the hosts and addresses by which the node is reached");
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::CommonName, "node");
    params.subject_alt_names.push(SanType::URI(NODE.try_into()?));
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    issue(dir, &path, params, how)
}

/// A certificate with which `user` logs in.
pub fn create_client(dir: &Path, user: &str, how: Issued) -> Result<()> {
    ensure!(!user.is_empty() && !user.contains(['/', '\0']), "a file cannot be named after the user {user:?}");
    let path = dir.join(format!("client.{user}.crt"));
    existing(&path, how.replace)?;
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name.push(DnType::CommonName, user);
    params.subject_alt_names.push(SanType::URI(CLIENT.try_into()?));
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    issue(dir, &path, params, how)
}

/// What is there already, if it may be replaced.
fn existing(path: &Path, replace: bool) -> Result<Option<Certificate>> {
    if !path.exists() {
        return Ok(None);
    }
    let (_, old) = read_all(path)?.swap_remove(0);
    if !replace {
        bail!(
            "{} exists already ({}, until {}). With --replace a new one takes its place; a running node takes it up by itself",
            path.display(),
            whose(&old),
            day(old.ends)
        );
    }
    Ok(Some(old))
}

/// Signs, and writes certificate and key.
fn issue(dir: &Path, path: &Path, mut params: CertificateParams, how: Issued) -> Result<()> {
    let (signs, authority_key) = signing(dir)?;
    let authority_ends = Certificate::read(&signs).map_err(anyhow::Error::msg)?.ends;
    limit(&mut params, how.valid_for, Duration::from_secs(authority_ends.try_into().unwrap_or(0)))?;
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    let certificate = params.signed_by(&key, &Issuer::from_ca_cert_der(&signs, authority_key)?)?;
    write(&path.with_extension("key"), &key.serialize_pem(), true)?;
    write(path, &certificate.pem(), false)
}

/// The authority whose key is in the directory, and the key.
fn signing(dir: &Path) -> Result<(CertificateDer<'static>, KeyPair)> {
    let (trusted, key_file) = (dir.join("ca.crt"), dir.join("ca.key"));
    let text = std::fs::read_to_string(&key_file)
        .with_context(|| format!("reading {} (meridian cert create-ca makes one)", key_file.display()))?;
    let key = KeyPair::from_pem(&text).with_context(|| format!("reading {}", key_file.display()))?;
    let found = read_all(&trusted)?.into_iter().find(|(_, certificate)| certificate.public_key == key.public_key_raw());
    match found {
        Some((der, _)) => Ok((der, key)),
        None => bail!("{} is the key of none of the authorities in {}", key_file.display(), trusted.display()),
    }
}

/// Certificate and key of a new authority, in PEM.
fn authority(valid_for: Duration) -> Result<(String, String)> {
    let mut params = CertificateParams::new(Vec::new())?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.subject_alt_names.push(SanType::URI(AUTHORITY.try_into()?));
    limit(&mut params, valid_for, Duration::from_secs(YEAR_9999))?;
    // Two authorities that are trusted at a time want different names: some programs look for them by name.
    let since = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
    params.distinguished_name.push(DnType::CommonName, format!("Meridian CA {since}"));
    let key = KeyPair::generate()?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}

/// Has a certificate begin now and end after so long, and not after `latest`, since 1970.
fn limit(params: &mut CertificateParams, valid_for: Duration, latest: Duration) -> Result<()> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).context("the clock of this machine is set to before 1970")?;
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    params.not_before = epoch + now.saturating_sub(BEGINS_BEFORE);
    params.not_after = epoch + now.saturating_add(valid_for).min(latest);
    Ok(())
}

fn pem(der: &CertificateDer<'_>) -> String {
    use base64::Engine;
    let text = base64::engine::general_purpose::STANDARD.encode(der);
    let lines: Vec<&str> = text.as_bytes().chunks(64).filter_map(|line| std::str::from_utf8(line).ok()).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}

fn certificates_in(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(dir).with_context(|| format!("reading {}", dir.display()))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "crt") && path.file_stem().is_some_and(|stem| stem != "ca") {
            all.push(path);
        }
    }
    Ok(all)
}

/// Whole or not at all, also in the eyes of a node that reads it just now.
fn write(path: &Path, text: &str, secret: bool) -> Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let new = path.with_file_name(name);
    let _ = std::fs::remove_file(&new);
    let mode = if secret { 0o600 } else { 0o644 };
    let made = std::fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(&new);
    let mut file = made.with_context(|| format!("creating {}", new.display()))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&new, path).with_context(|| format!("writing {}", path.display()))
}
