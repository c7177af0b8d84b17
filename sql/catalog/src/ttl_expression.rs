//! The pinned form of `ttl_expiration_expression` ([`crate::catalog::pinned`]). A table has it beside the text that the user wrote.

use crate::catalog::descriptor::{FIRST_USER_OID, Oid};

/// An internal setting of a TTL job's session: the OID of its table. `FORCE ROW LEVEL SECURITY` does not bind that table's owner there.
pub const JOB_SETTING: &str = "@ttl_table";

/// Whether a pinned expression may use an object that can be renamed, or that a dump must qualify.
pub fn uses_user_objects(pinned: &str) -> bool {
    let mut numbers = pinned.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse::<Oid>().ok());
    pinned.contains("COLLATE") || pinned.contains("\"@") && numbers.any(|number| number >= FIRST_USER_OID)
}
