//! Statements made from seeds: answered as PostgreSQL 15 answers them, and the same whatever the optimizer makes of them.
//!
//! ```text
//!   seed ──▶ scene (tables, rows, indexes) ──▶ maker ──▶ statements ──▶ both servers ──▶ compare ──▶ shrink ──▶ a script for psql
//!                 catalogs of both servers ──▶ catalog ──┘
//! ```
//!
//! * `types`, `scene`: the types, and the tables of a seed.
//! * `catalog`: functions and operators that both servers have. `known`: the list of what is left out, with reasons.
//! * `piece`: statements as trees that know what can be left out of them. `shrink`: the search for something smaller.
//! * `maker`, `expression`, `query`, `change`: who makes statements. Each has one right answer: see there how.
//! * `against`: the comparison with PostgreSQL. `metamorphic`: claims about one server alone.
//! * `patterns`: regular expressions, with the texts to try them on.
//! * `scripts`: a second grammar, of schemas and whole sessions. It calls few functions, none of which can fail, and so compares more strictly.
//!
//! The same seed gives the same statements on one version of both servers.

mod against;
mod catalog;
mod change;
mod compare;
mod expression;
mod known;
mod maker;
pub mod metamorphic;
pub mod patterns;
mod piece;
mod query;
mod scene;
pub mod scripts;
mod shrink;
mod types;

pub use against::{Campaign, STATEMENTS};
pub use known::Known;
