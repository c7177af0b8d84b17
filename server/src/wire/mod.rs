//! PostgreSQL's wire protocol, version 3.
//!
//! ```text
//!   listener         accepts clients, gives them places, drains on shutdown
//!   login_slots      limits the clients that have not logged in
//!   startup          TLS, cancel requests, start-up packet
//!   authentication   SCRAM-SHA-256
//!   socket_watchdog  keeps sockets polled while a thread is blocked on the disk
//!   sessions         who is connected: cancelling, and noticing that a client has gone
//!   connection       one client's message loop: simple and extended protocol, pipelining
//!   frontend         bodies of client messages, decoded strictly: what is malformed is `08P01`, never a panic
//!   backend          server messages, written straight into the output buffer
//!   io               framing: cuts messages out of the socket by their own lengths, within limits; buffered output
//!   socket           plain or TLS, keepalive; answers held back while a client that pipelines has its next message here
//!   sink             where a statement's results go
//! ```
//! Output is flushed once per Sync, Flush or simple query, and whenever the buffer exceeds [`io::FLUSH_BYTES`].

pub mod authentication;
pub mod backend;
pub mod connection;
pub(crate) mod frontend;
pub mod io;
pub mod listener;
pub(crate) mod login_slots;
pub mod replication;
pub mod sessions;
pub mod sink;
pub mod socket;
pub(crate) mod socket_watchdog;
pub mod startup;
mod tls_details;
