//! `meridian cert`: authorities, and certificates of nodes and clients, in one directory.
//!
//! ```text
//!   ca.crt          authorities that are trusted; the first one signs
//!   ca.key          its key: wanted only here, not by nodes
//!   node.crt .key   shown by a node, to other nodes and to clients
//!   client.USER.crt .key   shown by a client, in the place of a password
//! ```
//! An authority is replaced while everything runs: for some time both are trusted.
//!
//! ```text
//!   rotate-ca   a new one signs, the old one is still trusted    → give ca.crt to all nodes and clients
//!   create-node --replace, create-client --replace               → on each node, for each client
//!   retire-ca   only the new one is trusted                      → give ca.crt to all again
//! ```

mod issue;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use meridian_replication::transport::certificate::{CLIENT, Certificate, NODE};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

pub use issue::{Issued, create_ca, create_client, create_node, retire_ca, rotate_ca};

use crate::serve::flags;

/// What `cert` can do.
#[derive(clap::Subcommand, Clone, Debug)]
pub(crate) enum CertCommand {
    /// Creates a certificate authority (CA): ca.crt and ca.key.
    CreateCa {
        #[command(flatten)]
        at: CertsDir,
        /// Validity period.
        #[arg(long, value_parser = flags::duration, default_value = "3650d")]
        valid_for: Duration,
    },
    /// Creates a node certificate: node.crt and node.key.
    CreateNode {
        #[command(flatten)]
        at: CertsDir,
        /// Validity period.
        #[arg(long, value_parser = flags::duration, default_value = "730d")]
        valid_for: Duration,
        /// Replaces the existing certificate. A running node reloads it automatically. Without HOSTS, it keeps the same hosts.
        #[arg(long)]
        replace: bool,
        /// Host names and IP addresses of the node.
        hosts: Vec<String>,
    },
    /// Creates a client certificate for login without a password: client.USER.crt and client.USER.key.
    CreateClient {
        #[command(flatten)]
        at: CertsDir,
        /// Validity period.
        #[arg(long, value_parser = flags::duration, default_value = "365d")]
        valid_for: Duration,
        /// Replaces the existing certificate.
        #[arg(long)]
        replace: bool,
        /// User name.
        user: String,
    },
    /// Creates a new CA. The old one stays trusted until `retire-ca`.
    RotateCa {
        #[command(flatten)]
        at: CertsDir,
        /// Validity period of the new CA.
        #[arg(long, value_parser = flags::duration, default_value = "3650d")]
        valid_for: Duration,
    },
    /// Stops trusting all CAs except the newest.
    RetireCa(CertsDir),
    /// Lists the certificates with their owners and expiry dates.
    Show(CertsDir),
}

/// Where certificates are.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct CertsDir {
    /// Directory with ca.crt and ca.key.
    #[arg(long)]
    pub certs_dir: PathBuf,
}

/// Carries out a command.
pub(crate) fn run(command: CertCommand) -> Result<()> {
    match command {
        CertCommand::CreateCa { at, valid_for } => create_ca(&at.certs_dir, valid_for).context("making an authority"),
        CertCommand::CreateNode { at, valid_for, replace, hosts } => {
            create_node(&at.certs_dir, &hosts, Issued { valid_for, replace }).context("making a node certificate")
        }
        CertCommand::CreateClient { at, valid_for, replace, user } => {
            create_client(&at.certs_dir, &user, Issued { valid_for, replace }).context("making a client certificate")
        }
        CertCommand::RotateCa { at, valid_for } => {
            rotate_ca(&at.certs_dir, valid_for).context("making a new authority")?;
            let dir = at.certs_dir.display();
            println!("The new authority signs from now on, and the old one is still trusted. Go on like this:");
            println!("1. copy {dir}/ca.crt to all nodes and clients; nodes read it by themselves within seconds");
            println!("2. give each node a new certificate: meridian cert create-node --replace --certs-dir {dir}");
            println!("3. give each client a new certificate, if it has one: meridian cert create-client --replace --certs-dir {dir} USER");
            println!("4. meridian cert retire-ca --certs-dir {dir}, and copy ca.crt to all again");
            Ok(())
        }
        CertCommand::RetireCa(at) => retire_ca(&at.certs_dir).context("retiring old authorities"),
        CertCommand::Show(at) => show(&at.certs_dir),
    }
}

/// The certificates of a PEM file.
fn read_all(path: &Path) -> Result<Vec<(CertificateDer<'static>, Certificate)>> {
    let certificates = CertificateDer::pem_file_iter(path).with_context(|| format!("reading {}", path.display()))?;
    let read = |der: CertificateDer<'static>| -> Result<_> {
        let certificate = Certificate::read(&der).map_err(anyhow::Error::msg)?;
        Ok((der, certificate))
    };
    let all: Vec<_> = certificates.map(|der| read(der?)).collect::<Result<_>>().with_context(|| format!("reading {}", path.display()))?;
    if all.is_empty() {
        bail!("{} holds no certificate", path.display());
    }
    Ok(all)
}

/// The names and addresses in the node's certificate in `dir`; none if that cannot be read.
pub(crate) fn hosts_of_node(dir: &Path) -> Vec<String> {
    let first = read_all(&dir.join("node.crt")).ok().and_then(|all| all.into_iter().next());
    first.map(|(_, certificate)| certificate.hosts).unwrap_or_default()
}

/// The day on which a certificate ends.
pub(crate) fn day(ends: i64) -> String {
    jiff::Timestamp::from_second(ends).map_or_else(|_| "for ever".into(), |at| at.strftime("%Y-%m-%d").to_string())
}

/// What a certificate is, in words.
fn whose(certificate: &Certificate) -> String {
    let name = certificate.common_name.as_deref().unwrap_or("nobody");
    if certificate.is_for(CLIENT) {
        format!("client {name}")
    } else if certificate.is_for(NODE) {
        format!("node at {}", certificate.hosts.join(", "))
    } else if certificate.may_be_an_older_nodes() {
        format!("node at {}, made by an older release", certificate.hosts.join(", "))
    } else {
        name.to_owned()
    }
}

fn show(dir: &Path) -> Result<()> {
    let entries = std::fs::read_dir(dir).with_context(|| format!("reading {}", dir.display()))?;
    let mut files: Vec<PathBuf> = entries.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    files.retain(|path| path.extension().is_some_and(|extension| extension == "crt"));
    files.sort();
    if files.is_empty() {
        bail!("there are no certificates in {}: begin with `meridian cert create-ca`", dir.display());
    }
    for file in files {
        let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        for (_, certificate) in read_all(&file)? {
            println!("{name:<24} until {}  {}", day(certificate.ends), whose(&certificate));
        }
    }
    Ok(())
}
