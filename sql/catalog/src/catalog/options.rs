//! What descriptors store of the SQL that PostgreSQL 16 to 18 have added. All of it waits for [`SQL_OF_18`].

use meridian_storage::Version;
use serde::{Deserialize, Serialize};

use super::descriptor::{CheckDescriptor, IndexDescriptor, Oid, RelationDescriptor, RoleDescriptor};

/// The cluster version from which virtual columns, temporal and unenforced constraints, and options of memberships can be stored.
pub const SQL_OF_18: Version = Version::GATEWAY_LEASES;

/// `GRANT … WITH INHERIT | SET …`
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipOptions {
    /// `None`: the member's INHERIT attribute decides.
    pub inherit: Option<bool>,
    /// `SET FALSE`
    pub no_set: bool,
}

impl RoleDescriptor {
    /// Whether its membership in `role` gives it that role's privileges: `pg_auth_members.inherit_option`.
    pub fn inherits(&self, role: Oid) -> bool {
        self.membership_options.get(&role).and_then(|options| options.inherit).unwrap_or(!self.no_inherit)
    }

    /// Whether its membership in `role` allows SET ROLE: `pg_auth_members.set_option`.
    pub fn may_set(&self, role: Oid) -> bool {
        self.membership_options.get(&role).is_none_or(|options| !options.no_set)
    }

    /// Makes the present memberships independent of later changes of the INHERIT attribute.
    pub fn fix_inheritance(&mut self) {
        for membership in &self.memberships {
            self.membership_options.entry(membership.role).or_default().inherit.get_or_insert(!self.no_inherit);
        }
    }
}

/// What a foreign key has beyond its descriptor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignKeyOptions {
    /// Its last column is a `PERIOD`, which the referenced rows must cover together.
    pub period: bool,
    /// `NOT ENFORCED`
    pub not_enforced: bool,
}

impl RelationDescriptor {
    /// The options of its foreign key with this OID.
    pub fn options_of_key(&self, key: Oid) -> ForeignKeyOptions {
        self.key_options.get(&key).copied().unwrap_or_default()
    }

    /// Whether its constraint with this OID is enforced: `pg_constraint.conenforced`.
    pub fn is_enforced(&self, constraint: Oid) -> bool {
        let checks = self.table().into_iter().flat_map(|table| &table.checks);
        !self.options_of_key(constraint).not_enforced && checks.filter(|check| check.oid == constraint).all(CheckDescriptor::is_enforced)
    }

    /// Whether its constraint with this OID has `WITHOUT OVERLAPS` or `PERIOD`: `pg_constraint.conperiod`.
    pub fn has_period(&self, constraint: Oid) -> bool {
        use super::constraint::{Constraint, constraints};
        let is_temporal =
            |key: Constraint<'_>| matches!(key, Constraint::Key(oid, index, _) if oid == constraint && index.without_overlaps);
        self.options_of_key(constraint).period || self.table().into_iter().flat_map(constraints).any(is_temporal)
    }
}

impl IndexDescriptor {
    /// Whether it is a key `WITHOUT OVERLAPS` over exactly these columns, of which the last is the period.
    pub fn is_temporal_key_over(&self, columns: &[u32]) -> bool {
        let keys = self.declared();
        let has_all = keys.len() == columns.len() && keys.iter().all(|key| columns.contains(&key.column));
        self.without_overlaps && self.only.is_none() && has_all && keys.last().map(|key| key.column) == columns.last().copied()
    }
}

/// A `NOT ENFORCED` check is stored inside this expression, whose value is NULL for every row. So whatever copies, renames or evaluates
/// checks needs no case for it.
const UNENFORCED: (&str, &str) = ("CASE WHEN 'NOT ENFORCED' IS NULL THEN ", " END");

impl CheckDescriptor {
    /// The condition as it was declared.
    pub fn condition(&self) -> &str {
        self.expression.strip_prefix(UNENFORCED.0).and_then(|rest| rest.strip_suffix(UNENFORCED.1)).unwrap_or(&self.expression)
    }

    /// Whether rows must satisfy it.
    pub fn is_enforced(&self) -> bool {
        self.condition().len() == self.expression.len()
    }

    /// Makes it `NOT ENFORCED`.
    pub fn stop_enforcing(&mut self) {
        self.expression = format!("{}{}{}", UNENFORCED.0, self.condition(), UNENFORCED.1);
        self.validated = false;
    }
}
