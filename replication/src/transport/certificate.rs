//! What a certificate is for. TLS proves that its holder has the key and that an authority has signed it. It does not say whether the holder is a node or
//! a client.
//!
//! | name in the certificate | who has it | what it opens |
//! |---|---|---|
//! | `meridian:node` | nodes | the port between nodes |
//! | `meridian:client` | clients; the common name is the user | SQL and pages, as this user |
//! | `meridian:authority` | authorities that give all of theirs one of these names | |
//!
//! The names are URIs among the subject's alternative names, which every tool that makes certificates can write.
//!
//! Older releases wrote no such name. A certificate without one counts as a node's if a node could answer with it: it names hosts and may be shown by a
//! server, and its authority is not one that always writes names. So clusters with such certificates go on, and the certificates of their clients do not
//! open the port between nodes either.

use std::net::IpAddr;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::objects::{oid_registry, oid2abbrev};
use x509_parser::x509::X509Name;

/// The name of nodes.
pub const NODE: &str = "meridian:node";
/// The name of clients.
pub const CLIENT: &str = "meridian:client";
/// The name of authorities whose certificates all have a name.
pub const AUTHORITY: &str = "meridian:authority";

/// What a certificate says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Certificate {
    /// The subject's common name.
    pub common_name: Option<String>,
    /// Names and addresses of hosts.
    pub hosts: Vec<String>,
    /// The URIs among its names.
    pub uris: Vec<String>,
    /// Whether servers may show it.
    pub serves: bool,
    /// The public key as it stands there.
    pub public_key: Vec<u8>,
    /// From when on it is valid, in seconds since 1970.
    pub begins: i64,
    /// Until when.
    pub ends: i64,
}

impl Certificate {
    /// Reads one in DER.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(der: &[u8]) -> Result<Self, String> {
        let (_, read) = x509_parser::parse_x509_certificate(der).map_err(|error| format!("no certificate: {error}"))?;
        Self::of(&read).map_err(|error| format!("a certificate with wrong extensions: {error}"))
    }

    fn of(read: &X509Certificate<'_>) -> Result<Self, x509_parser::error::X509Error> {
        let mut certificate = Certificate {
            common_name: read.subject().iter_common_name().next().and_then(|name| name.as_str().ok()).map(str::to_owned),
            serves: read.extended_key_usage()?.is_none_or(|usage| usage.value.any || usage.value.server_auth),
            public_key: read.public_key().subject_public_key.data.to_vec(),
            begins: read.validity().not_before.timestamp(),
            ends: read.validity().not_after.timestamp(),
            ..Certificate::default()
        };
        for name in read.subject_alternative_name()?.iter().flat_map(|names| &names.value.general_names) {
            match name {
                GeneralName::DNSName(name) => certificate.hosts.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => certificate.hosts.extend(address(bytes).map(|address| address.to_string())),
                GeneralName::URI(uri) => certificate.uris.push((*uri).to_owned()),
                _ => {}
            }
        }
        Ok(certificate)
    }

    /// Whether it has one of the names above.
    pub fn is_for(&self, name: &str) -> bool {
        self.uris.iter().any(|uri| uri == name)
    }

    /// Whether a node of an older release may have it: it has none of the names, and a node could answer with it.
    pub fn may_be_an_older_nodes(&self) -> bool {
        !self.uris.iter().any(|uri| uri.starts_with("meridian:")) && self.serves && !self.hosts.is_empty()
    }
}

/// The subject, serial number and issuer of a certificate, as `pg_stat_ssl` shows them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identification {
    /// The distinguished name of its subject, such as `/O=Example/CN=root`.
    pub subject: String,
    /// Its serial number, in decimal.
    pub serial: String,
    /// The distinguished name of its issuer.
    pub issuer: String,
}

impl Identification {
    /// Reads a certificate in DER; `None` if it is malformed.
    pub fn read(der: &[u8]) -> Option<Self> {
        let (_, read) = x509_parser::parse_x509_certificate(der).ok()?;
        let (subject, issuer) = (distinguished_name(read.subject()), distinguished_name(read.issuer()));
        Some(Identification { subject, serial: read.serial.to_string(), issuer })
    }
}

fn distinguished_name(name: &X509Name<'_>) -> String {
    let mut text = String::new();
    for attribute in name.iter_attributes() {
        let kind = oid2abbrev(attribute.attr_type(), oid_registry()).map_or_else(|_| attribute.attr_type().to_id_string(), str::to_owned);
        text.extend(["/", &kind, "=", &String::from_utf8_lossy(attribute.as_slice())]);
    }
    text
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
