//! PostgreSQL's regular expressions: [`translate`] reads their syntax, [`engine`] finds matches.

mod ascii;
mod cases;
mod engine;
mod locale;
mod translate;

pub use engine::{Found, compile, parse};
pub use locale::PatternLocale;
pub use translate::{Options, options};
