//! Who may do what: PostgreSQL's privileges, roles and row security.
//!
//! ```text
//!   acl           who holds what by an access control list, and how GRANT and REVOKE change it
//!   members       roles in roles
//!   check         may this role do that with this object?
//!   policy        row security: which policies concern a statement
//!   settings      ALTER ROLE, DATABASE, SYSTEM … SET
//! ```
//! Everything here is a pure function of a catalog snapshot. The snapshot notes which objects are read ([`crate::catalog::uses`]). So a plan keeps the
//! answer that was found when it was made, until the objects, the role or the roles above it change. No privilege is checked while a statement runs.
//!
//! **Objects from before privileges existed.** An object that was created by a release without privileges has no access control list
//! ([`Grants::Everybody`]). Everybody may go on doing everything with it, until REVOKE takes that back. New objects begin with PostgreSQL's defaults
//! ([`Grants::Standard`]).

pub mod acl;
pub mod check;
pub mod members;
pub mod policy;
pub mod settings;

pub use acl::Change;
pub use check::Rights;
pub use members::Members;

pub use crate::catalog::predefined;
pub use crate::privileges::*;
