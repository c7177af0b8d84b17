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
//!   regions    `meridian regions plan`: local reads, and localities from foreign keys
//!   backup     `meridian backup` and `meridian restore`, and what the node does for them
//!   import     `meridian import`: files of all kinds into tables
//!   reference  pages made from the flags and settings
//!   url        how root connects, as people are told
//!   thread_cache    freed blocks that a thread reuses, for the binary's allocator
//!   store_command   `meridian store`: damage
//! ```

pub mod advice;
mod audit;
pub mod auth;
mod backup;
pub use backup::simulation as backup_simulation;
mod cert;
mod changes;
mod check;
mod cli;
mod cluster;
mod console;
pub mod dispatch;
mod encryption;
#[cfg(debug_assertions)]
mod faults;
mod http;
mod http_client;
mod import;
mod init;
mod limits;
pub mod logging;
mod migrate;
pub mod node;
mod node_command;
mod otlp;
mod permissions;
mod reference;
mod regions;
pub mod serve;
mod sessions;
mod shell;
mod store_command;
mod survival;
pub mod thread_cache;
mod tls;
mod upgrade;
mod url;
pub mod wire;

/// The version of this release. `scripts/package` sets it; other builds have the workspace's.
pub(crate) const VERSION: &str = match option_env!("MERIDIAN_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};
