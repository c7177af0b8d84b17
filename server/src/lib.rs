//! The node and the binary.
//!
//! ```text
//!   cli        commands and flags
//!   dispatch   runs the command that the command line names
//!   advice     what to do next after an error
//!   node       the assembly of one node, disk to SQL; the simulator uses it too
//!   sessions   sessions of other nodes, seen and ended from here
//!   serve      one node process: flags, ports, drain
//!   limits     open files: the store's, clients', peers'
//!   permissions   modes of the node's files
//!   wire       PostgreSQL's protocol
//!   http       health, metrics, pages for administrators
//!   otlp       export of traces to an OpenTelemetry collector
//!   console    the web console
//!   auth       client authentication: rules, passwords, throttling
//!   audit      the audit log
//!   logging    the log, which never blocks the node
//!   http_client   requests to services that the operator has named
//!   tls        certificates of the ports for clients
//!   cert       making certificates
//!   init       founding a cluster
//!   upgrade    finishing the upgrade of one
//!   node_command   `meridian node`: nodes listed, drained, taken out
//!   cluster    a multi-region cluster of processes on this machine
//!   shell      `meridian sql`
//!   check      `meridian check`: indexes and constraints against their tables
//!   regions    `meridian regions plan`: localities from foreign keys
//!   backup     `meridian backup` and `meridian restore`, and what the node does for them
//!   import     `meridian import`: files of all kinds into tables
//!   reference  pages made from the flags and settings
//!   url        how root connects, as people are told
//!   thread_cache    freed blocks that a thread reuses, for the binary's allocator
//!   store_command   `meridian store`: damage
//! ```

pub mod advice;
pub mod audit;
pub mod auth;
mod backup;
#[doc(hidden)]
pub use backup::simulation as backup_simulation;
pub mod cert;
mod changes;
pub mod check;
pub mod cli;
pub mod cluster;
mod console;
pub mod dispatch;
mod encryption;
#[cfg(debug_assertions)]
pub mod faults;
pub mod http;
mod http_client;
pub mod import;
pub mod init;
pub mod limits;
pub mod logging;
mod migrate;
pub mod node;
pub mod node_command;
pub mod otlp;
mod permissions;
pub mod reference;
mod regions;
pub mod serve;
pub mod sessions;
pub mod shell;
pub mod store_command;
mod survival;
#[doc(hidden)]
pub mod thread_cache;
pub mod tls;
pub mod upgrade;
pub mod url;
pub mod wire;

/// The version of this release. `scripts/package` sets it; other builds have the workspace's.
pub(crate) const VERSION: &str = match option_env!("MERIDIAN_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// The former name of [`auth`].
#[deprecated(note = "renamed to `auth`")]
pub mod door {
    pub use super::auth::*;
}
