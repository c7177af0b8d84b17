//! PostgreSQL's regular expressions: [`translate`] reads their syntax, [`engine`] finds matches.

mod engine;
mod translate;

pub use engine::{Found, compile, parse};
pub use translate::{Options, options};
