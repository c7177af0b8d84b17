//! PostgreSQL's regular expressions.
//!
//! ```text
//!   pattern ─ parser ─▶ syntax ─┬─ hir ───────▶ `regex-automata`   whether a text matches, and where the match starts
//!                               ├─ nfa, dfa ──▶ scans              the same for every pattern, and where a match can end
//!                               └─ captures ──▶ groups             which part of the match each group takes
//! ```
//!
//! [`engine`] chooses among them. No Rust library captures groups by PostgreSQL's rule, or has room for `\w{255}`: they match bytes, so
//! each copy of a Unicode class takes hundreds of states. The automata here match characters.

mod alphabet;
mod captures;
mod cases;
mod classes;
mod dfa;
mod engine;
mod hir;
mod locale;
mod nfa;
mod options;
mod parser;
mod positions;
mod syntax;
#[cfg(test)]
mod tests;

pub use engine::{Found, Wanted, compile, parse};
pub use locale::PatternLocale;
pub use options::{Options, options};
