//! A workload derived from TPC-C, revision 5.11, over any server that speaks PostgreSQL. Not audited: its figures are not those of published results.
//!
//! ```text
//!   schema     nine tables, two indexes, ten foreign keys
//!   random     NURand, last names, the strings of the population rules
//!   load       the population, by COPY, one transaction a table and warehouse; what is there already is skipped
//!   spread     tables split into ranges
//!   regions    warehouses that live in regions
//!   places     New-Orders by gateway: those that stay in their region, and the others
//!   pace       which transaction next, keying and think times
//!   new_order, payment, order_status, delivery, stock_level      the five transactions
//!   procedures the same as PL/pgSQL
//!   terminal   one emulated user: mix and times
//!   deliveries what came of deliveries, whoever ran them
//!   deferred   the queues of Delivery, and who runs what is queued
//!   possible   what a server without latency would reach
//!   audit      whether the input has the shares that it must have
//!   run        a measured run
//!   sample     one fixed transaction of each kind, for tests that count
//!   figures    what is judged, of one load generator or of several
//!   check      the twelve consistency conditions
//! ```
//! Section numbers in comments are those of the specification.

mod audit;
pub mod check;
mod deferred;
pub mod deliveries;
mod delivery;
pub mod figures;
pub mod load;
mod new_order;
mod order_status;
pub mod pace;
mod payment;
pub mod places;
mod possible;
pub(crate) mod procedures;
mod random;
mod regions;
pub mod run;
pub mod sample;
mod schema;
pub mod spread;
mod stock_level;
mod terminal;
#[cfg(test)]
mod tests;

/// Kinds of transactions, in the order of the figures.
pub const KINDS: [&str; 6] = ["new-order", "payment", "order-status", "delivery", "stock-level", "deferred delivery"];
/// The number of the kind of a delivery that is run; that of the mix, `delivery`, only queues it (2.7.2).
const DEFERRED: usize = 5;
/// See [`DEFERRED`].
const QUEUED: usize = 3;

/// Districts of a warehouse (1.2.1).
pub(crate) const DISTRICTS: i32 = 10;
/// Customers of a district.
pub(crate) const CUSTOMERS: i32 = 3000;
/// Items.
pub(crate) const ITEMS: i32 = 100_000;
/// The first order of a district that is not delivered yet (4.3.3.1).
pub(crate) const FIRST_UNDELIVERED: i32 = 2101;
