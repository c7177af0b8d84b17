//! Schemas and session scripts generated from a grammar, run on PostgreSQL 15 and on Meridian, and compared strictly.
//!
//! ```text
//!   seed ──▶ schema ──▶ generator ──▶ cases ──▶ both servers ──▶ verdict ──▶ shrink ──▶ group ──▶ one script per group
//! ```
//!
//! * `types`: types, their edge values, and the expression rules of each class of types. `schema`: tables, partitions, indexes, settings.
//! * `generator`, `expression`, `aggregate`, `relation`, `query`, `write`, `routine`, `notification`, `collated_index`, `case`: the grammar, from expressions up to scripts.
//! * `server`: runs a script. `verdict`: compares the replies. `campaign`: runs seeds, shrinks and groups the findings.
//!
//! The comparison excuses almost nothing, so the grammar must generate only scripts with one right answer:
//!
//! * **D1** Expressions over rows never fail, so the order of evaluation cannot matter. An operation that can fail stands alone, on constants.
//! * **D2** Where a server may choose among equal values that print differently (`1.0` and `1.00` under `DISTINCT`), the result passes through
//!   the canonical form of its class.
//! * **D3** `LIMIT`, `DISTINCT ON` and order-sensitive aggregates and windows sort by a key whose only ties are identical rows.
//! * **D4** Rows are compared as multisets. The columns named `sorted…` are the keys of the outermost `ORDER BY` and are also compared in sequence.
//! * **D5** Floats are summed only if every partial sum is exact.
//! * **D6** A write gives each row one value whichever join partner it meets first, and reaches a row twice only through a data dependency.
//!
//! Shrinking keeps these rules: what they depend on is plain text in the statement's tree, which the shrinker cannot remove.

mod aggregate;
mod campaign;
mod case;
mod collated_index;
mod expression;
mod generator;
mod notification;
mod query;
mod relation;
mod routine;
mod schema;
mod server;
mod types;
mod verdict;
mod write;

pub use campaign::{Campaign, Options};
