//! Derives changes from the versions of rows: for streams without a slot, and for a slot until it reaches the change log.
//!
//! ```text
//!   reader            polls for versions, and follows the catalog
//!   source            a published table at one time: where its rows are, and how to decode them
//!   window            the changes between two timestamps, with the rows that they replace, in the order of their commits
//!   sorted_changes    reads a window, and gives the changes that a consumer gets
//!   operations        which changes a publication gets that has only some of insert, update and delete
//!   schema_change     a transaction that changes published tables, and may move their rows to other storage
//!   moved_rows        the difference between a table's rows before and after such a move
//!   transient_rows    rows that come to a key and go from it in one transaction
//!   unique_keys       updates that take a unique key from each other
//!   encoder           changes as messages
//! ```
//! Positions are commit timestamps. Each poll exports what lies between the end of the last one and a timestamp that every clock has passed. By B1
//! nothing commits there afterwards.

mod encoder;
mod moved_rows;
mod operations;
mod reader;
mod schema_change;
mod sorted_changes;
mod source;
mod transient_rows;
mod unique_keys;
mod window;

pub(super) use self::encoder::Encoder;
pub(super) use self::reader::VersionReader;

/// After so many rows without a message for the consumer, a loop lets the keepalives run.
const ROWS_BETWEEN_YIELDS: u64 = 10_000;
