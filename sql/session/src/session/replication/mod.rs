//! The commands and statements of logical replication (`meridian_sql_logical_replication`).
//!
//! ```text
//!   commands          IDENTIFY_SYSTEM, CREATE_REPLICATION_SLOT, START_REPLICATION, …
//!   subscriptions     what CREATE, ALTER and DROP SUBSCRIPTION do at the publisher; SHOW SUBSCRIPTIONS
//!   recorded_tables   makes writers record tables
//!   commit            the commit of a transaction with change records; the records of TRUNCATE
//!   writer_checks     until an old slot reaches the change log, transactions that cannot be published are refused
//! ```

mod commands;
mod commit;
pub mod recorded_tables;
mod subscriptions;
mod writer_checks;

pub(super) use self::commands::ReplicationConnection;
pub(super) use self::subscriptions::{subscription_fields, subscription_status};
use super::settings::Settings;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::rights::settings::at_login;

/// The cluster's value of `max_slot_wal_keep_size`, in bytes.
pub fn slot_bytes_max(catalog: &CatalogSnapshot) -> Option<u64> {
    Settings::at_start(&at_login(catalog, 0, 0), &[]).ok()?.slot_bytes_max()
}
