//! What descriptors store of the SQL that PostgreSQL 16 to 18 have added.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::descriptor::{CheckDescriptor, IndexDescriptor, Oid, RelationDescriptor, RoleDescriptor, TableDescriptor};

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
    /// The partition that it refers to. Its descriptor names the table that stores the partition's rows, and that table's columns.
    pub referenced_partition: Option<Oid>,
}

/// What a CHECK constraint has beyond its descriptor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckOptions {
    /// `NOT ENFORCED`
    pub not_enforced: bool,
    /// The table has declared it, even if it also inherits it.
    pub declared: bool,
}

impl RelationDescriptor {
    /// The options of its foreign key with this OID.
    pub fn options_of_key(&self, key: Oid) -> ForeignKeyOptions {
        self.key_options.get(&key).copied().unwrap_or_default()
    }

    /// Whether its constraint with this OID is enforced: `pg_constraint.conenforced`.
    pub fn is_enforced(&self, constraint: Oid) -> bool {
        !self.options_of_key(constraint).not_enforced && !self.options_of_check(constraint).not_enforced
    }

    /// The options of its CHECK constraint with this OID.
    pub fn options_of_check(&self, check: Oid) -> CheckOptions {
        self.check_options.get(&check).copied().unwrap_or_default()
    }

    /// The checks that writers evaluate, in the order of their names, each with its position in the table's list.
    pub fn enforced_checks(&self) -> Vec<(usize, &CheckDescriptor)> {
        let checks = self.table().into_iter().flat_map(|table| &table.checks).enumerate();
        let mut checks: Vec<_> = checks.filter(|(_, check)| self.is_enforced(check.oid)).collect();
        checks.sort_by_key(|&(_, check)| &check.name);
        checks
    }

    /// `table`, which describes the rows of this relation, without the checks that are `NOT ENFORCED`.
    pub fn as_enforced<'t>(&self, table: &'t TableDescriptor) -> Cow<'t, TableDescriptor> {
        if table.checks.iter().all(|check| self.is_enforced(check.oid)) {
            return Cow::Borrowed(table);
        }
        let mut table = table.clone();
        table.checks.retain(|check| self.is_enforced(check.oid));
        Cow::Owned(table)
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
