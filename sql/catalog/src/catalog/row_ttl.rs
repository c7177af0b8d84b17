//! Row TTL: the storage parameters that say when a table's rows expire, and how they are deleted. Their names are CockroachDB's.

use super::descriptor::RelationDescriptor;
use crate::functions::quote_literal;

/// `on`. Resetting it removes all others.
pub const ENABLED: &str = "ttl";
/// An interval after a row's last insert or update.
pub const EXPIRE_AFTER: &str = "ttl_expire_after";
/// An expression of type `timestamptz` over the row.
pub const EXPRESSION: &str = "ttl_expiration_expression";
/// A cron expression in UTC.
pub const SCHEDULE: &str = "ttl_job_cron";
/// The keys that are fetched at a time.
pub const SELECT_BATCH: &str = "ttl_select_batch_size";
/// The rows of one transaction.
pub const DELETE_BATCH: &str = "ttl_delete_batch_size";
/// Rows a second, or 0 for no limit.
pub const RATE_LIMIT: &str = "ttl_delete_rate_limit";
/// While it is on, nothing is deleted.
pub const PAUSE: &str = "ttl_pause";

/// The column that [`EXPIRE_AFTER`] adds. An update that does not set it gives it its default again.
pub const COLUMN: &str = "crdb_internal_expiration";

/// Whether a storage parameter is one of row TTL.
pub fn is_parameter(name: &str) -> bool {
    name == ENABLED || name.starts_with("ttl_")
}

/// The value of one of a relation's storage parameters.
pub fn parameter<'r>(relation: &'r RelationDescriptor, name: &str) -> Option<&'r str> {
    relation.options.iter().find(|option| option.0 == name).map(|option| option.1.as_str())
}

/// The expression that gives [`COLUMN`] its value in a table with [`EXPIRE_AFTER`].
pub fn renewal(relation: &RelationDescriptor) -> Option<String> {
    parameter(relation, EXPIRE_AFTER).map(|interval| format!("now() + {}::interval", quote_literal(interval)))
}

/// A table's parameters, with the defaults of those that it lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowTtl {
    /// When a row expires, as SQL.
    pub expiration: String,
    /// [`SCHEDULE`]
    pub schedule: String,
    /// [`SELECT_BATCH`]
    pub select_batch: u32,
    /// [`DELETE_BATCH`]
    pub delete_batch: u32,
    /// [`RATE_LIMIT`]
    pub rate_limit: u32,
    /// [`PAUSE`]
    pub is_paused: bool,
}

impl RowTtl {
    /// `None`: the rows of this relation do not expire.
    pub fn of(relation: &RelationDescriptor) -> Option<RowTtl> {
        let expiration = parameter(relation, EXPRESSION).or_else(|| parameter(relation, EXPIRE_AFTER).map(|_| COLUMN))?;
        let number = |name, default| parameter(relation, name).and_then(|n| n.parse::<f64>().ok()).map_or(default, |n| n.round() as u32);
        Some(RowTtl {
            expiration: expiration.to_owned(),
            schedule: parameter(relation, SCHEDULE).unwrap_or("@daily").to_owned(),
            select_batch: number(SELECT_BATCH, 500),
            delete_batch: number(DELETE_BATCH, 100),
            rate_limit: number(RATE_LIMIT, 0),
            is_paused: parameter(relation, PAUSE).is_some_and(is_on),
        })
    }
}

/// Whether a valid Boolean parameter is on.
pub fn is_on(value: &str) -> bool {
    value.eq_ignore_ascii_case("on") || value.starts_with(['1', 't', 'T', 'y', 'Y'])
}
