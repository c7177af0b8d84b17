//! The web console: five pages for operators, served from the binary on the HTTP port under `/console/`.
//!
//! ```text
//!   routes           the HTTP API
//!   guard            TLS, host names, cross-site requests and response headers
//!   assets           the pages' files, embedded in the binary
//!   authentication   checks a login
//!   logins           who is logged in, by session token
//!   queries          the fixed SQL statements behind the pages
//!   sql              runs one of them as the logged-in role
//!   sampler          turns this node's metrics into one sample every five seconds
//!   history          the last hour of samples
//!   monitor          exchanges reports and samples with the other nodes
//!   shortfalls       what under-replicated and misplaced ranges lack, by table
//!   overview         the cluster as the health page shows it
//!   problems         a sentence for each problem in an overview
//! ```
//!
//! **Rights.** Statements, sessions, tables and ranges come from SQL that runs as the logged-in role, so the role's privileges apply unchanged.
//! Node health and history are for superusers and members of `pg_monitor`. The browser never sends SQL.
//!
//! **Without a majority** the overview and the history still work: they read memory and ask peers with a deadline, and use only the cached catalog.

mod assets;
mod authentication;
mod guard;
mod history;
mod logins;
mod monitor;
mod overview;
mod problems;
mod queries;
mod routes;
mod sampler;
mod shortfalls;
mod sql;

use std::sync::{Arc, OnceLock};

use meridian_replication::transport::{Handler, Transport};

pub(crate) use self::authentication::Authenticator;
use self::logins::Logins;
pub(crate) use self::monitor::MESSAGE_TAG;
use self::monitor::Monitor;
pub(crate) use self::sql::APPLICATION;
use self::sql::SqlRunner;
use crate::audit::AuditLog;
use crate::auth::LoginPolicy;
use crate::http::NodeStatus;
use crate::node::Node;
use crate::wire::listener::SqlListener;

/// The console's path on the HTTP port.
pub(crate) const PATH: &str = "/console/";

/// What the console needs from the node's process.
pub(crate) struct Config {
    pub status: Arc<dyn NodeStatus>,
    pub authenticator: Arc<dyn Authenticator>,
    pub policy: Arc<LoginPolicy>,
    pub audit: Option<Arc<AuditLog>>,
    /// The node runs with `--insecure`.
    pub insecure: bool,
    /// The node's configured addresses, as `host:port`. An insecure node answers to these host names.
    pub own_addresses: Vec<String>,
}

/// The console of one node. It serves its files from the start, and data after [`Console::start`].
pub(crate) struct Console {
    config: Config,
    logins: Arc<Logins>,
    running: OnceLock<Running>,
}

/// The parts that need a started node.
struct Running {
    node: Arc<Node>,
    monitor: Arc<Monitor>,
    sql: SqlRunner,
}

impl Console {
    pub fn new(config: Config) -> Arc<Self> {
        Arc::new(Console { config, logins: Arc::default(), running: OnceLock::new() })
    }

    /// The routes to merge into the HTTP port.
    pub fn router(self: &Arc<Self>) -> axum::Router {
        routes::router(self.clone())
    }

    /// Starts the background tasks. Returns the handler for messages of other nodes that begin with [`MESSAGE_TAG`].
    pub fn start(&self, node: &Arc<Node>, listener: &Arc<SqlListener>, transport: Arc<dyn Transport>) -> Arc<dyn Handler> {
        let running = self.running.get_or_init(|| {
            let monitor = Monitor::start(node.clone(), self.config.status.clone(), transport);
            node.tasks.spawn(self.logins.clone().follow_roles(node.database.clone()));
            let sql = SqlRunner::new(node.database.clone(), listener.clone(), self.config.policy.clone());
            Running { node: node.clone(), monitor, sql }
        });
        running.monitor.clone()
    }
}
