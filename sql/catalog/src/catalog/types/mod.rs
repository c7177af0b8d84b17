//! Types that users make, as the catalog has them.
//!
//! ```text
//!   descriptor    what a type is: enum, domain, composite, range
//!   earth         the one domain that is built in
//!   options       collations and operator classes of types
//!   syntax        how SQL names types
//!   references    types and labels in expressions and queries that are stored as text
//! ```
//! A type's OID says what kind of type it is (`types::own`), so `pg_type.oid` of a type is not a number of the counter that all objects share, but has one inside.

pub mod constants;
mod descriptor;
pub mod earth;
mod options;
pub mod references;
pub mod syntax;

pub use descriptor::*;
pub use options::TypeOptions;
