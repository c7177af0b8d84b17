//! The PostgreSQL client of the server's commands, its subscriptions and the workloads: connection strings and TLS as in libpq.

pub mod gateway;
pub mod libpq;
pub mod socket;
mod tls;
mod words;

use std::sync::Arc;

use gateway::Gateway;
use tokio::io::DuplexStream;

/// Opens a connection to a server in this process.
pub type Connect = Arc<dyn Fn() -> DuplexStream + Send + Sync>;

/// Makes `gateway` connect without a socket, so that a test can run in virtual time.
pub fn in_memory(mut gateway: Gateway, connect: Connect) -> Gateway {
    gateway.memory = Some(connect);
    gateway
}
