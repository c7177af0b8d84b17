//! What can be granted, and how it is written down: the vocabulary of GRANT, of `aclitem` and of descriptors. Who may do what by it, roles in roles included, is
//! answered by [`crate::rights`] from the whole catalog.
//!
//! ```text
//!   privilege     what one may do, and with which kind of object
//!   acl           who was given what by whom: one object's list
//!   stored        memberships, policies and settings of roles
//! ```

pub mod acl;
mod privilege;
mod stored;

pub use acl::{AclItem, DefaultGrants, Grants, PUBLIC};
pub use privilege::{ObjectKind, Privileges};
pub use stored::{Membership, Policy, PolicyCommand, RowSecurity, StoredSetting};

use crate::types::Oid;

/// `root`, the superuser.
pub const ROOT_ROLE_OID: Oid = 10;
