//! The session's part of particular schema changes. `ddl` runs them.
//!
//! ```text
//!   ddl_locks       their lock modes
//!   triggers        triggers around them
//!   clear_database  no connections to a database that is dropped or renamed
//!   default_zone    ALTER RANGE default
//!   dropped_values  the large values of dropped columns
//!   empty_table     new storage for the load of an empty table
//!   pin             pins the definitions of an earlier release
//!   temporary       the end of temporary tables
//!   xmin            a table begins to record xmin
//! ```

pub(super) mod clear_database;
pub(super) mod ddl_locks;
pub(super) mod default_zone;
pub(super) mod dropped_values;
pub(super) mod empty_table;
pub mod pin;
pub(super) mod temporary;
pub(super) mod triggers;
pub(super) mod xmin;
