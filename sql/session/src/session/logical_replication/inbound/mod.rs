//! Subscriptions.
//!
//! ```text
//!   publisher      the seam to the network, and the queries that a publisher is asked
//!   statements     what CREATE, ALTER and DROP SUBSCRIPTION do at the publisher; SHOW SUBSCRIPTIONS
//!   worker         the job of a subscription
//!   initial_copy   new tables get their rows, each in one transaction
//!   apply          the stream's transactions, many in one of ours
//!   row_batch      changes of one table that one statement can apply
//!   target         changes as statements
//! ```
//! **(I1) Each change is applied once.** The transaction that applies changes also moves the subscription's position, under its lock, from the
//! value at which it began. A copied table stores the LSN of its snapshot, and gets only the transactions from there on.

mod apply;
mod initial_copy;
mod publisher;
mod row_batch;
mod statements;
mod target;
mod worker;

pub use self::publisher::{Connector, Publisher, TextRow};
pub(in crate::session) use self::statements::{subscription_fields, subscription_status};
pub(in crate::session) use self::worker::{run_subscription, subscription_jobs};

pub use meridian_sql_ddl::subscription_options::SUBSCRIPTIONS_MAX;

const _: () = assert!(SUBSCRIPTIONS_MAX <= meridian_sql_jobs::SUBSCRIPTIONS_MAX, "one node can run all subscriptions");
