//! What text forms, casts and functions depend on beside values: the session, the moment, the names of catalog objects.

use std::sync::Arc;

use parking_lot::Mutex;

use super::Datum;
use crate::error::Result;

/// What a function may depend on beside its arguments. One per statement and executor task.
pub struct EvalContext<'a> {
    /// Start of the transaction, microseconds since 2000-01-01 UTC (`now()`).
    pub transaction_micros: i64,
    /// Start of the statement (`statement_timestamp()`).
    pub statement_micros: i64,
    /// Session state that functions show or obey.
    pub session: &'a SessionView,
    /// `random()`, `gen_random_uuid()`.
    pub rng: &'a mut meridian_clock::Rng,
    /// Names and ids of catalog objects, for `regclass`, `pg_get_*def`, `format_type`, `has_table_privilege`, ….
    pub catalog: &'a dyn CatalogLookup,
}

/// The session as functions see it. Serializable, because pushed-down programs carry it to the leaseholder.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SessionView {
    /// `current_user`
    pub user: String,
    /// `session_user`
    pub session_user: String,
    /// `current_database()`
    pub database: String,
    /// The effective search path.
    pub search_path: Vec<String>,
    /// `TimeZone`
    pub timezone: String,
    /// `DateStyle` output style and field order, as PostgreSQL prints it, e.g. `ISO, MDY`.
    pub datestyle: String,
    /// `IntervalStyle`
    pub intervalstyle: String,
    /// `extra_float_digits`
    pub extra_float_digits: i32,
    /// `bytea_output` is `escape` instead of `hex`.
    pub bytea_escape: bool,
    /// `pg_backend_pid()`
    pub backend_pid: i32,
    /// All settings by name, for `current_setting`.
    pub settings: std::collections::BTreeMap<String, String>,
    /// What `random()` goes on from. It stays where the session is.
    #[serde(skip)]
    pub seeded: Seeded,
    /// The `ctid` handles of the session's transaction.
    #[serde(skip)]
    pub ctid_handles: super::ctid_handles::CtidHandles,
    /// The client's address and port.
    #[serde(skip)]
    pub client: String,
}

/// The setting that says where the node is that serves a session: `region=eu-west,zone=b`.
pub const LOCALITY_SETTING: &str = "locality";

impl SessionView {
    /// The region of the node that serves the session, if the node has one.
    pub fn region(&self) -> Option<&str> {
        self.settings.get(LOCALITY_SETTING)?.split(',').find_map(|tier| tier.strip_prefix("region="))
    }
}

/// Host and port of a client's address.
pub fn host_and_port(client: &str) -> (&str, Option<i32>) {
    match client.rsplit_once(':') {
        Some((host, port)) => (host.trim_matches(['[', ']']), port.parse().ok()),
        None => (client, None),
    }
}

/// Catalog look-ups that functions and casts make.
pub trait CatalogLookup: Send + Sync {
    /// OID of a relation by possibly qualified name, as `regclass` input resolves it.
    fn relation_oid(&self, name: &str, search_path: &[String]) -> Option<u32>;
    /// The name `regclass` output prints (qualified when not in the search path).
    fn relation_name(&self, oid: u32, search_path: &[String]) -> Option<String>;
    /// OID of a schema.
    fn schema_oid(&self, name: &str) -> Option<u32>;
    /// Name of a schema.
    fn schema_name(&self, oid: u32) -> Option<String>;
    /// OID of a role.
    fn role_oid(&self, name: &str) -> Option<u32>;
    /// Name of a role.
    fn role_name(&self, oid: u32) -> Option<String>;
    /// A definition text: `pg_get_indexdef`, `pg_get_constraintdef`, `pg_get_viewdef`, `pg_get_expr`, …; `what` is the function's name,
    /// with `_ext` for the pretty form. `column`: `pg_get_indexdef`'s second argument.
    fn definition(&self, what: &str, oid: u32, column: i32) -> Option<String>;
    /// Anything else asked by name, e.g. `obj_description`, `pg_table_is_visible`, `pg_relation_size`: arguments as datums.
    fn system_function(&self, name: &str, args: &[Datum]) -> Option<Result<Datum>>;
}

/// What a session's `setseed` has left; `None`: nobody called it.
#[derive(Clone, Debug, Default)]
pub struct Seeded(pub Arc<Mutex<Option<[u64; 2]>>>);

/// No catalog: at a leaseholder, in a call that is done apart, while constants are folded.
#[derive(Clone, Copy, Debug)]
pub struct NoCatalog;

impl CatalogLookup for NoCatalog {
    fn relation_oid(&self, _: &str, _: &[String]) -> Option<u32> {
        None
    }
    fn relation_name(&self, _: u32, _: &[String]) -> Option<String> {
        None
    }
    fn schema_oid(&self, _: &str) -> Option<u32> {
        None
    }
    fn schema_name(&self, _: u32) -> Option<String> {
        None
    }
    fn role_oid(&self, _: &str) -> Option<u32> {
        None
    }
    fn role_name(&self, _: u32) -> Option<String> {
        None
    }
    fn definition(&self, _: &str, _: u32, _: i32) -> Option<String> {
        None
    }
    fn system_function(&self, _: &str, _: &[Datum]) -> Option<Result<Datum>> {
        None
    }
}
