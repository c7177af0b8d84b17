//! Procedural code: PL/pgSQL, for DO blocks and routines.
//!
//! ```text
//!   code         what a block becomes: steps that jump
//!   parse        text → code; the SQL in it is read by the grammar of SQL
//!   signature    what the body of a routine knows of its declaration; sql_body: a body in SQL as code
//!   conditions   errors by name
//!   frame        variables while it runs; values: how they get what they are given
//!   machine      runs the steps: loops, blocks with handlers, errors
//!   diagnostics  RAISE, GET DIAGNOSTICS, where errors come from
//!   extra_checks plpgsql.extra_errors and plpgsql.extra_warnings
//!   host         what the machine needs of whoever runs it
//! ```
//! A block is compiled once and holds no plans: those are its host's, by the numbers of the pieces of SQL. Variables are parameters of the plans
//! ([`crate::front::variables`]).
//!
//! Promises: a block without an end can be stopped at every step, and its variables hold no more than the host allows; however deep blocks and loops are nested, running them
//! needs no more stack.

pub mod call_stack;
pub mod code;
pub mod conditions;
mod diagnostics;
pub mod extra_checks;
pub mod frame;
pub mod host;
mod machine;
mod parse;
pub mod signature;
pub mod sql_body;
mod values;

pub use diagnostics::with_context;
pub use host::Host;
pub use machine::{Results, run, run_routine};
pub use parse::{Declared, Failure, Types, compile, compile_routine};
