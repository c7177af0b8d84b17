//! The job of a subscription.
//!
//! ```text
//!   worker         connects, copies and applies; records errors
//!   initial_copy   new tables get their rows, each in one transaction
//!   apply          the stream's transactions, many in one of ours
//!   row_batch      changes of one table that one statement can apply
//!   target         changes as statements
//! ```
//! **(I1) Each change is applied once.** The transaction that applies changes also moves the subscription's position, under its lock, from the
//! value at which it began. A copied table stores the LSN of its snapshot, and gets only the transactions from there on.

mod apply;
mod initial_copy;
mod row_batch;
mod target;
mod worker;

use meridian_sql_ddl::subscription_options::SUBSCRIPTIONS_MAX;

pub(crate) use self::worker::{definitions, run};

const _: () = assert!(SUBSCRIPTIONS_MAX <= meridian_sql_jobs::SUBSCRIPTIONS_MAX, "one node can run all subscriptions");
