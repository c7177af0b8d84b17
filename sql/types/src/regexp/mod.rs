//! PostgreSQL's regular expressions: [`translate`] reads their syntax, [`engine`] finds matches.

mod ascii;
mod engine;
mod translate;

pub use ascii::ASCII_DIRECTOR;
pub use engine::{Found, compile, parse};
pub use translate::{Options, options};
