//! What only the session layer knows: other sessions, settings, this session's prepared statements and cursors, sequences' states.

use std::sync::Arc;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::login_rules::LoginRuleSource;
use super::report::{Report, Topic};
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::state::{SlotStatus, SubscriptionStatus};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::rights::Rights;
use crate::types::{DataType, Datum};

/// The TLS of a session's connection: a row of `pg_stat_ssl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tls {
    /// Such as `TLSv1.3`.
    pub version: String,
    /// The cipher suite, under OpenSSL's name.
    pub cipher: String,
    /// The length of the cipher's key.
    pub bits: i32,
    /// Subject, decimal serial number and issuer of the client's certificate, if it has shown a valid one.
    pub client: Option<(String, String, String)>,
}

/// A row of `pg_stat_activity`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Activity {
    /// Session number.
    pub pid: i32,
    /// User.
    pub user: String,
    /// Database.
    pub database: String,
    /// `application_name`
    pub application: String,
    /// Client address without port; empty if there is none.
    pub client_address: String,
    /// Client port.
    pub client_port: Option<i32>,
    /// `active`, `idle`, `idle in transaction` or `idle in transaction (aborted)`.
    pub state: String,
    /// Kind and name of what it waits for.
    pub wait: Option<(String, String)>,
    /// The present or last statement.
    pub query: String,
    /// When the session began, microseconds since 2000-01-01 UTC, as are the others.
    pub backend_start: Option<i64>,
    /// When its transaction began.
    pub xact_start: Option<i64>,
    /// When its statement began.
    pub query_start: Option<i64>,
    /// When `state` last changed.
    pub state_change: Option<i64>,
}

impl Activity {
    /// Whether a statement runs.
    pub fn is_active(&self) -> bool {
        self.state == "active"
    }
}

/// A row of `pg_settings`; the value is taken from the session.
#[derive(Clone, Debug, Default)]
pub struct SettingInfo {
    /// Name.
    pub name: &'static str,
    /// Value where the session has none of its own.
    pub default: &'static str,
    /// `ms`, `kB`, ….
    pub unit: Option<&'static str>,
    /// One line.
    pub about: &'static str,
    /// `bool`, `integer`, `real`, `string` or `enum`.
    pub vartype: &'static str,
    /// Bounds of a number.
    pub bounds: Option<(i64, i64)>,
    /// The words of an enum.
    pub words: &'static [&'static str],
    /// Cannot be set.
    pub read_only: bool,
}

/// The rest of a row of `pg_settings`. Values are numbers of the setting's unit, if it has one.
#[derive(Clone, Debug, Default)]
pub struct SettingState {
    /// `setting`
    pub value: String,
    /// `reset_val`
    pub reset: String,
    /// `default`, `session`, `client`, `database`, ….
    pub source: &'static str,
    /// `category`
    pub category: &'static str,
    /// `user`, `sighup`, `postmaster` or `internal`.
    pub context: &'static str,
    /// `min_val` and `max_val`
    pub bounds: Option<(String, String)>,
}

/// A row of `pg_locks`.
#[derive(Clone, Debug, Default)]
pub struct Lock {
    /// `tuple` or `advisory`.
    pub locktype: &'static str,
    /// Database of an advisory lock; a row's is that of its table.
    pub database: Option<Oid>,
    /// The row's key below, if it is one.
    pub key: Option<bytes::Bytes>,
    /// `classid`, `objid` and `objsubid` of an advisory lock.
    pub object: Option<(Oid, Oid, i16)>,
    /// The transaction that holds or waits, or the session's owner of advisory locks.
    pub transaction: String,
    /// Session; 0: not known, or a transaction of a node itself.
    pub pid: i32,
    /// `RowExclusiveLock`, ….
    pub mode: &'static str,
    /// Whether it is held rather than waited for.
    pub granted: bool,
}

/// A row of `pg_prepared_statements`.
#[derive(Clone, Debug, Default)]
pub struct PreparedStatement {
    /// Name.
    pub name: String,
    /// Its text.
    pub statement: String,
    /// When it was prepared, microseconds since 2000-01-01 UTC.
    pub prepared: Option<i64>,
    /// Types of its parameters.
    pub parameters: Vec<DataType>,
    /// By `PREPARE` rather than the protocol.
    pub from_sql: bool,
}

/// A row of `pg_cursors`.
#[derive(Clone, Debug, Default)]
pub struct Cursor {
    /// Name.
    pub name: String,
    /// Its query.
    pub statement: String,
    /// `WITH HOLD`
    pub hold: bool,
    /// `BINARY`
    pub binary: bool,
    /// `SCROLL`
    pub scroll: bool,
    /// When it was declared, microseconds since 2000-01-01 UTC.
    pub created: Option<i64>,
}

/// Where a sequence stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequenceInfo {
    /// `last_value`
    pub last: i64,
    /// `is_called`: that value has been given out.
    pub called: bool,
    /// `log_cnt`: values that can be given out before anything is written.
    pub ahead: i64,
}

/// Implemented by the session layer.
#[async_trait]
pub trait SystemExtras: Send + Sync {
    /// The clock, microseconds since 2000-01-01 UTC.
    fn now_micros(&self) -> i64;
    /// Sessions of all nodes that answer, as the session `asking` asks for them.
    async fn activity(&self, asking: i32) -> Vec<Activity>;
    /// The sessions of all nodes that answer, by process id, with the TLS of their connections.
    async fn encryption(&self) -> Vec<(i32, Option<Tls>)> {
        vec![]
    }
    /// Cumulative statistics of all nodes that answer, for the statement that the session `asking` runs.
    async fn statistics(&self, _asking: i32, _topic: Topic) -> Arc<Report> {
        Arc::default()
    }
    /// All settings.
    fn settings(&self) -> Vec<SettingInfo>;
    /// The state of a setting in the session `pid`, where SHOW prints `shown` for it.
    fn setting_state(&self, _pid: i32, _name: &str, _shown: &str) -> Option<SettingState> {
        None
    }
    /// Locks held and waited for, on all nodes that answer.
    async fn locks(&self) -> Vec<Lock> {
        vec![]
    }
    /// Prepared statements of the session that asks (`pg_backend_pid()`).
    fn prepared_statements(&self, pid: i32) -> Vec<PreparedStatement>;
    /// The types of the result columns of one of them; `None` if it returns no rows.
    fn result_types(&self, _pid: i32, _statement: &str) -> Option<Vec<DataType>> {
        None
    }
    /// Open cursors of the session that asks.
    fn cursors(&self, pid: i32) -> Vec<Cursor>;
    /// The rules for logins, if this node has any.
    fn door(&self) -> Option<&dyn LoginRuleSource> {
        None
    }
    /// Transactions committed and rolled back on this gateway.
    fn transactions(&self) -> (u64, u64) {
        (0, 0)
    }
    /// The same for one database.
    fn transactions_in(&self, _database: Oid) -> (u64, u64) {
        self.transactions()
    }
    /// When this gateway began to count, in microseconds since 2000-01-01 UTC.
    fn counting_since(&self) -> Option<i64> {
        None
    }
    /// The rows of `meridian_jobs` that a role may see.
    async fn jobs(&self, _catalog: &CatalogSnapshot, _rights: &Rights<'_>) -> Result<Vec<Vec<Datum>>> {
        Ok(vec![])
    }
    /// The rows of `meridian_local_reads` in a database.
    async fn local_reads(&self, _catalog: &CatalogSnapshot, _database: Oid) -> Vec<Vec<Datum>> {
        vec![]
    }
    /// The replication slots of the cluster.
    async fn replication_slots(&self, _catalog: &CatalogSnapshot) -> Result<Vec<SlotStatus>> {
        Ok(vec![])
    }
    /// How far a subscription has come.
    async fn subscription_status(&self, _subscription: Oid) -> Result<SubscriptionStatus> {
        Ok(SubscriptionStatus::default())
    }
    /// Where a sequence stands, `None` if it was never used.
    async fn sequence(&self, sequence: Oid) -> Result<Option<SequenceInfo>>;
    /// The same for a sequence that may have a counter in each region.
    async fn sequence_of(&self, sequence: &crate::catalog::descriptor::RelationDescriptor) -> Result<Option<SequenceInfo>> {
        self.sequence(sequence.id).await
    }
}
