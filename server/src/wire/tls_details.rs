//! A client's TLS connection as `pg_stat_ssl` shows it, under OpenSSL's names.

use meridian_replication::transport::certificate::Identification;
use meridian_sql::system_catalog::extras::Tls;
use rustls::{ProtocolVersion, ServerConnection};

use crate::tls::Material;

/// `None` before the handshake has ended.
pub(super) fn of(connection: &ServerConnection, keys: &Material) -> Option<Tls> {
    let version = if connection.protocol_version()? == ProtocolVersion::TLSv1_3 { "TLSv1.3" } else { "TLSv1.2" };
    let suite = connection.negotiated_cipher_suite()?.suite().as_str()?;
    // The handshake accepts any certificate, so the names in one that does not verify prove nothing.
    let chain = connection.peer_certificates().filter(|chain| matches!(keys.client(chain), Some(Ok(_))));
    let client = chain.and_then(|chain| Identification::read(chain.first()?));
    Some(Tls {
        version: version.to_owned(),
        cipher: openssl_name(suite),
        bits: if suite.contains("AES_128") { 128 } else { 256 },
        client: client.map(|client| (client.subject, client.serial, client.issuer)),
    })
}

fn openssl_name(suite: &str) -> String {
    if let Some(rest) = suite.strip_prefix("TLS13_") {
        return format!("TLS_{rest}");
    }
    let name = suite.trim_start_matches("TLS_").replace("_WITH", "").replace("AES_", "AES").replace("POLY1305_SHA256", "POLY1305");
    name.replace('_', "-")
}

/// A distinguished name as `SYSTEM_USER` shows it: `/O=A, B/CN=root` becomes `CN=root,O=A\, B`.
pub(super) fn in_rfc_2253(name: &str) -> String {
    let mut attributes: Vec<String> = Vec::new();
    for piece in name.split('/').skip(1) {
        let escaped = piece.chars().flat_map(|c| ",+\"\\<>;".contains(c).then_some('\\').into_iter().chain([c]));
        match attributes.last_mut() {
            // The slash belongs to a value.
            Some(last) if !piece.contains('=') => last.extend(std::iter::once('/').chain(escaped)),
            _ => attributes.push(escaped.collect()),
        }
    }
    attributes.reverse();
    attributes.join(",")
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_are_reversed_and_escaped() {
        assert_eq!(super::in_rfc_2253("/O=A, B/OU=x/y/CN=root"), "CN=root,OU=x/y,O=A\\, B");
    }
}
