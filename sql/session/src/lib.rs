//! SQL sessions, and the statements that a session runs itself: schema changes and procedural code.
//!
//! ```text
//!   ddl            schema changes: CREATE, ALTER, DROP, GRANT, …
//!   procedural     blocks of procedural code: PL/pgSQL as DO has it
//!   session        one client's state: transactions, prepared statements, portals, settings; what `server` talks to
//!   manual         the page about SQL, made from the code
//! ```

pub mod ddl;
#[cfg(test)]
#[path = "../../../storage/src/forms.rs"]
mod forms;
pub mod manual;
pub mod procedural;
pub mod session;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{catalog, rights};
use meridian_sql_executor::{exec, statistics, system_catalog};
use meridian_sql_functions::functions;
use meridian_sql_planner::plan;
use meridian_sql_syntax::{front, grammar};
use meridian_sql_types::{cancel, encoding, error, types, value};
