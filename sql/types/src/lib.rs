//! SQL values and errors: the lowest SQL crate. It does not depend on the transaction layer.
//!
//! ```text
//!   error          one error type with SQLSTATE, detail, hint, position
//!   cancel         ends statements: a token that is asked wherever something may take long
//!   keywords       PostgreSQL's keywords, and the quoting of identifiers
//!   regexp         PostgreSQL's regular expressions
//!   types          DataType, Datum: values, text and binary forms, casts, comparison, key and row codecs; what those ask of the session
//!   encoding       character encodings of clients
//!   value          datums in bulk: compared, hashed, sized, as bytes
//!   privileges     what can be granted, and how it is written down
//! ```

pub mod cancel;
pub mod encoding;
pub mod error;
pub mod keywords;
pub mod privileges;
pub mod regexp;
pub mod types;
pub mod value;
