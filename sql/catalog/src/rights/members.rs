//! Roles in roles.
//!
//! A role stores the roles of which it is a member. So finding out what a role may do reads only the role itself and the roles above it, and a new member
//! of a role invalidates no plan of other roles.
//!
//! To SET ROLE, every membership on the way to the role must have SET. To have the privileges of a role without SET ROLE, every membership on the way to it must have INHERIT.

use std::collections::BTreeSet;

use crate::catalog::descriptor::{Oid, RoleDescriptor};
use crate::catalog::predefined;
use crate::catalog::snapshot::CatalogSnapshot;

/// The memberships of roles, as one database sees them.
#[derive(Clone, Copy, Debug)]
pub struct Members<'c> {
    /// The catalog.
    pub catalog: &'c CatalogSnapshot,
    /// The current database: its owner is a member of `pg_database_owner`.
    pub database: Oid,
}

impl<'c> Members<'c> {
    /// A role.
    pub fn role(&self, role: Oid) -> Option<&'c RoleDescriptor> {
        self.catalog.role(role).map(|role| &**role)
    }

    /// SUPERUSER
    pub fn is_superuser(&self, role: Oid) -> bool {
        self.role(role).is_some_and(|role| role.superuser)
    }

    /// All roles that a role is a member of, itself first and the nearest next. `inherited`: only those whose privileges it has without SET ROLE.
    pub fn roles_of(&self, member: Oid, inherited: bool) -> Vec<Oid> {
        self.roles_through(member, |below, above| !inherited || below.inherits(above), None)
    }

    /// The roles that are reached by the memberships for which `counts(member, role)` holds. The search ends when it has found `wanted`.
    fn roles_through(&self, member: Oid, counts: impl Fn(&RoleDescriptor, Oid) -> bool, wanted: Option<Oid>) -> Vec<Oid> {
        let (mut found, mut seen) = (vec![member], BTreeSet::from([member]));
        let mut at = 0;
        while let Some(role) = found.get(at).copied() {
            at += 1;
            let Some(descriptor) = self.role(role) else { continue };
            let owns = self.catalog.databases.get(&self.database).is_some_and(|database| database.owner == role);
            let above = descriptor.memberships.iter().map(|m| m.role).chain(owns.then_some(predefined::DATABASE_OWNER));
            if let Some(wanted) = wanted.filter(|wanted| above.clone().any(|other| other == *wanted) && counts(descriptor, *wanted)) {
                found.push(wanted);
                break;
            }
            found.extend(above.filter(|other| counts(descriptor, *other) && seen.insert(*other)));
        }
        found
    }

    fn reaches(&self, member: Oid, role: Oid, counts: impl Fn(&RoleDescriptor, Oid) -> bool) -> bool {
        self.roles_through(member, counts, Some(role)).last() == Some(&role)
    }

    /// Whether `member` has the privileges of `role` without SET ROLE.
    pub fn has_privileges_of(&self, member: Oid, role: Oid) -> bool {
        member == role || self.is_superuser(member) || self.reaches(member, role, RoleDescriptor::inherits)
    }

    /// Whether `member` may SET ROLE to `role`, and give objects to it.
    pub fn can_set_role(&self, member: Oid, role: Oid) -> bool {
        member == role || self.is_superuser(member) || self.reaches(member, role, RoleDescriptor::may_set)
    }

    /// Whether `member` is a member of `role`, whatever the options of the memberships are.
    pub fn is_member_of(&self, member: Oid, role: Oid) -> bool {
        member == role || self.is_superuser(member) || self.is_named_member_of(member, role)
    }

    /// The same, but superusers are members of those roles alone that they were made members of.
    pub fn is_named_member_of(&self, member: Oid, role: Oid) -> bool {
        member == role || self.reaches(member, role, |_, _| true)
    }

    /// Whether `member` may make others members of `role`.
    pub fn is_admin_of(&self, member: Oid, role: Oid) -> bool {
        if self.is_superuser(member) {
            return true;
        }
        let makes_admin = |above: &Oid| self.role(*above).is_some_and(|r| r.memberships.iter().any(|m| m.role == role && m.admin));
        // A role is no admin of itself.
        member != role && self.roles_of(member, false).iter().any(makes_admin)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::catalog::store::Descriptor;
    use crate::privileges::Membership;

    /// A role that is a member of others.
    pub(crate) fn role(id: Oid, of: &[Oid]) -> RoleDescriptor {
        let membership = |role: &Oid| Membership { role: *role, grantor: 10, admin: false };
        RoleDescriptor {
            id,
            name: format!("r{id}"),
            superuser: false,
            create_db: false,
            create_role: false,
            login: true,
            verifier: None,
            connection_limit: -1,
            memberships: of.iter().map(membership).collect(),
            ..RoleDescriptor::default()
        }
    }

    /// A catalog of these roles.
    pub fn catalog(roles: Vec<RoleDescriptor>) -> CatalogSnapshot {
        let mut catalog = CatalogSnapshot::default();
        roles.into_iter().for_each(|role| catalog.insert(Descriptor::Role(role)));
        catalog
    }

    #[test]
    fn a_direct_membership_is_found_without_a_look_at_the_other_roles() {
        let many: Vec<Oid> = (20_000..21_000).collect();
        let catalog = catalog(many.iter().map(|id| role(*id, &[])).chain([role(1, &many)]).collect());
        let (can, used) = crate::catalog::uses::of(|| Members { catalog: &catalog, database: 5 }.can_set_role(1, 20_999));
        assert!(can && used.iter().count() == 2, "the member and the database");
    }

    #[test]
    fn privileges_come_by_inheritance_and_membership_does_not_ask_for_it() {
        let mut closed = role(2, &[3]);
        closed.no_inherit = true;
        let mut admin = role(5, &[]);
        admin.memberships.push(Membership { role: 3, grantor: 10, admin: true });
        let catalog = catalog(vec![role(1, &[2]), closed, role(3, &[]), RoleDescriptor { superuser: true, ..role(4, &[]) }, admin]);
        let members = Members { catalog: &catalog, database: 5 };
        assert_eq!((members.roles_of(1, false), members.roles_of(1, true)), (vec![1, 2, 3], vec![1, 2]));
        assert!(members.has_privileges_of(1, 2) && !members.has_privileges_of(1, 3) && members.is_member_of(1, 3));
        assert!(members.has_privileges_of(4, 3) && members.is_member_of(4, 3) && !members.is_named_member_of(4, 3));
        assert!(members.is_admin_of(5, 3) && !members.is_admin_of(1, 3) && !members.is_admin_of(3, 3) && members.is_admin_of(4, 3));
        assert!(!members.has_privileges_of(99, 3), "a role that is gone has no privileges");
    }
}
