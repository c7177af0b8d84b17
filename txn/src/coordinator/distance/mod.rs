//! Transactions whose rows are on other nodes or in other regions.
//!
//! ```text
//!   trips            counts the trips, and chooses the replica that answers a read
//!   waits            the totals of a gateway
//!   optimistic_read  rows as a nearby replica has them
//!   own_writes       rows as this gateway has just written them
//!   prefetched_rows  rows that come with their index entries
//!   unique_lookups   lookups in several regions that return once they have their rows
//!   absent_keys      unique checks in other regions
//!   confined_keys    keeps confined keys out of other regions (C13)
//!   forwarding       whether another node leads the first rows
//!   range_groups     the ranges that transactions use together
//! ```

pub(super) mod absent_keys;
pub(super) mod confined_keys;
pub(super) mod forwarding;
pub(super) mod optimistic_read;
pub(super) mod own_writes;
pub(super) mod prefetched_rows;
pub(super) mod range_groups;
pub(super) mod trips;
pub(super) mod unique_lookups;
pub(super) mod waits;
