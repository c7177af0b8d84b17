//! The pinned form of `ttl_expiration_expression` ([`crate::catalog::pinned`]). It is an internal option beside the text that the user wrote.

use crate::catalog::descriptor::{FIRST_USER_OID, Oid, RelationDescriptor, StorageOption};
use crate::catalog::row_ttl::parameter;

/// The name of the option.
pub const OPTION: &str = "@ttl_expression";
/// An internal setting of a TTL job's session: the OID of its table. `FORCE ROW LEVEL SECURITY` does not bind that table's owner there.
pub const JOB_SETTING: &str = "@ttl_table";

/// The pinned expression of a table.
pub fn pinned(relation: &RelationDescriptor) -> Option<&str> {
    parameter(relation, OPTION)
}

pub(crate) fn pinned_mut(options: &mut [StorageOption]) -> Option<&mut String> {
    options.iter_mut().find(|option| option.0 == OPTION).map(|option| &mut option.1)
}

/// Whether a pinned expression may use an object that can be renamed, or that a dump must qualify.
pub fn uses_user_objects(pinned: &str) -> bool {
    let mut numbers = pinned.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse::<Oid>().ok());
    pinned.contains("COLLATE") || pinned.contains("\"@") && numbers.any(|number| number >= FIRST_USER_OID)
}
