//! What to do next after an error of the operating system, whose own words name only the cause.

use std::io::{self, ErrorKind};

use anyhow::{Chain, Error};
use meridian_client::gateway::explain;
use meridian_replication::registry::RegistryError;
use meridian_replication::transport::TransportError;
use meridian_replication::transport::grpc::GrpcError;

/// `None`: the error says it itself, or it depends.
pub fn after(error: &Error) -> Option<&'static str> {
    if let Some(RegistryError::Peer { error: TransportError::Unreachable(_) | TransportError::NoAnswer(_), .. }) = error.downcast_ref() {
        return Some(
            "No node answers there to others: does it run, and is this its --rpc-listen address? Both sides need --certs-dir, or neither",
        );
    }
    if error.downcast_ref().is_some_and(RegistryError::wants_tls) {
        return Some("That cluster is secure: give this command --certs-dir, with a node's certificate (ca.crt, node.crt, node.key)");
    }
    if error.chain().any(|cause| matches!(cause.downcast_ref(), Some(GrpcError::TlsFile(_, why)) if why.kind() == ErrorKind::NotFound)) {
        return Some(
            "--certs-dir must hold a node's certificate, also for commands: ca.crt, node.crt and node.key (`meridian cert create-node`)",
        );
    }
    let kind = error.chain().find_map(|cause| match cause.downcast_ref::<GrpcError>() {
        Some(GrpcError::Listen(_, cause)) => Some(cause.kind()),
        _ => cause.downcast_ref::<io::Error>().map(io::Error::kind),
    })?;
    Some(match kind {
        ErrorKind::AddrInUse => "Another process listens there: end it, or choose other addresses with --listen, --rpc-listen and --http",
        ErrorKind::AddrNotAvailable => "This host does not have that address: name one that it has",
        ErrorKind::PermissionDenied => "This user may not do that: run the command as the owner of the directory, or name another one",
        _ => return None,
    })
}

/// Why a server could not be reached, and what to look at.
pub(crate) fn unreached(error: &tokio_postgres::Error) -> String {
    let refused = |cause: &io::Error| cause.kind() == ErrorKind::ConnectionRefused;
    let refused = Chain::new(error).any(|cause| cause.downcast_ref::<io::Error>().is_some_and(refused));
    let look = if refused { ". Nobody listens there: does the node run, and is this its --listen address?" } else { "" };
    explain(error) + look
}

#[cfg(test)]
mod tests {
    use anyhow::Context;
    use meridian_replication::api::NodeId;

    use super::*;

    #[test]
    fn a_taken_port_is_told_with_what_to_do() {
        let taken = || io::Error::from(ErrorKind::AddrInUse);
        let sql = Err::<(), _>(taken()).context("listening for SQL").unwrap_err();
        let peers = Error::new(GrpcError::Listen(([127, 0, 0, 1], 1).into(), taken()));
        for error in [sql, peers.context("starting")] {
            assert!(after(&error).unwrap().contains("--listen"), "{error:#}");
        }
        assert_eq!(after(&Error::msg("something else")), None);
        let peer = RegistryError::Peer { address: "db1:26357".into(), error: TransportError::Unreachable(NodeId(0)) };
        assert!(after(&Error::new(peer).context("asking db1:26357")).unwrap().contains("--rpc-listen"));
    }

    #[test]
    fn a_command_without_a_certificate_is_told_which_one_it_needs() {
        let missing = GrpcError::TlsFile("ca/node.crt".into(), ErrorKind::NotFound.into());
        let refused = TransportError::Refused(NodeId(0), "it wants TLS, and this node runs with --insecure".into());
        for error in [Error::new(missing), Error::new(RegistryError::Peer { address: "db1:26357".into(), error: refused })] {
            assert!(after(&error.context("asking")).unwrap().contains("a node's certificate"));
        }
    }
}
