//! Who holds what by an access control list, and how GRANT and REVOKE change it.
//!
//! All privileges in a list come from the object's owner, who may always grant everything. Every other grantor has received the right to grant from
//! somebody, and that chain leads back to the owner. REVOKE leaves no privilege whose grantor has lost the right to grant it. GRANT refuses to give that
//! right back to a role from which the grantor has it.

use super::members::Members;
use crate::error::{Result, SqlError, SqlState};
use crate::privileges::Privileges;
pub use crate::privileges::acl::*;
use crate::types::Oid;

/// What of `asked` a role may do by a list: by itself, as one of everybody, or through roles whose privileges it has.
pub fn held(items: &[AclItem], role: Oid, asked: Privileges, members: &Members<'_>) -> Privileges {
    through(items, role, asked, members, |item| item.held)
}

/// What of `asked` a role may pass on by a list. The owner may pass on everything.
pub fn grantable(items: &[AclItem], owner: Oid, role: Oid, asked: Privileges, members: &Members<'_>) -> Privileges {
    if members.has_privileges_of(role, owner) {
        return asked;
    }
    through(items, role, asked, members, |item| item.grantable)
}

fn through(items: &[AclItem], role: Oid, asked: Privileges, members: &Members<'_>, what: fn(&AclItem) -> Privileges) -> Privileges {
    let (direct, others): (Vec<&AclItem>, Vec<&AclItem>) = items.iter().partition(|item| item.grantee == PUBLIC || item.grantee == role);
    let mut found = direct.into_iter().fold(Privileges::NONE, |found, item| found | (what(item) & asked));
    for item in others {
        // Memberships are looked at only where they could add something.
        if (what(item) & asked & !found) != Privileges::NONE && members.has_privileges_of(role, item.grantee) {
            found |= what(item) & asked;
        }
    }
    found
}

/// In whose name a role grants or revokes `asked`, and what of it he may pass on: the owner if it has his privileges, else the nearest role with the most of them.
pub fn best_grantor(items: &[AclItem], owner: Oid, role: Oid, asked: Privileges, members: &Members<'_>) -> (Oid, Privileges) {
    if role == owner || members.is_superuser(role) {
        return (owner, asked);
    }
    let mut best = (role, Privileges::NONE);
    for other in members.roles_of(role, true) {
        let own = if other == owner {
            asked
        } else {
            items.iter().filter(|item| item.grantee == other).fold(Privileges::NONE, |found, item| found | (item.grantable & asked))
        };
        if own.count() > best.1.count() {
            best = (other, own);
        }
        if own == asked {
            break;
        }
    }
    best
}

/// What GRANT or REVOKE does to one list.
#[derive(Clone, Debug)]
pub struct Change<'a> {
    /// GRANT.
    pub grant: bool,
    /// WITH GRANT OPTION, GRANT OPTION FOR.
    pub option: bool,
    /// CASCADE.
    pub cascade: bool,
    /// The roles that get or lose the privileges.
    pub grantees: &'a [Oid],
    /// What.
    pub privileges: Privileges,
    /// In whose name.
    pub grantor: Oid,
    /// The object's owner.
    pub owner: Oid,
}

impl Change<'_> {
    /// The list afterwards.
    ///
    /// # Errors
    /// `0LP01` for grant options that go round in a circle or to PUBLIC, `2BP01` for privileges that would be left without a grantor.
    pub fn apply(&self, items: &[AclItem], members: &Members<'_>) -> Result<Vec<AclItem>> {
        let mut items = items.to_vec();
        for grantee in self.grantees {
            if self.grant && self.option && *grantee == PUBLIC {
                return Err(invalid_grant("grant options can only be granted to roles"));
            }
            // REVOKE of a privilege takes the right to pass it on along; REVOKE GRANT OPTION leaves the privilege.
            let held = if self.grant || !self.option { self.privileges } else { Privileges::NONE };
            let grantable = if !self.grant || self.option { self.privileges } else { Privileges::NONE };
            let item = AclItem { grantee: *grantee, grantor: self.grantor, held, grantable };
            items = if self.grant { self.add(items, item, members)? } else { remove(items, item, self.owner, self.cascade, members)? };
        }
        Ok(items)
    }

    fn add(&self, mut items: Vec<AclItem>, item: AclItem, members: &Members<'_>) -> Result<Vec<AclItem>> {
        if !item.grantable.is_empty() {
            must_not_be_circular(&items, item, self.owner, members)?;
        }
        match items.iter_mut().find(|other| (other.grantee, other.grantor) == (item.grantee, item.grantor)) {
            Some(known) => {
                known.held |= item.held;
                known.grantable |= item.grantable;
            }
            None if item.held.is_empty() && item.grantable.is_empty() => {}
            None => items.push(item),
        }
        Ok(items)
    }
}

/// `0LP01`
pub fn invalid_grant(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::of("0LP01"), message)
}

fn remove(mut items: Vec<AclItem>, item: AclItem, owner: Oid, cascade: bool, members: &Members<'_>) -> Result<Vec<AclItem>> {
    let Some(at) = items.iter().position(|other| (other.grantee, other.grantor) == (item.grantee, item.grantor)) else { return Ok(items) };
    let known = &mut items[at];
    let lost = known.grantable & item.grantable;
    known.held = known.held & !item.held;
    known.grantable = known.grantable & !item.grantable;
    if known.held.is_empty() && known.grantable.is_empty() {
        items.remove(at);
    }
    if lost.is_empty() { Ok(items) } else { abandon(items, item.grantee, lost, owner, cascade, members) }
}

/// Somebody may no longer pass something on: what he has passed on goes too.
fn abandon(
    mut items: Vec<AclItem>,
    grantor: Oid,
    lost: Privileges,
    owner: Oid,
    cascade: bool,
    members: &Members<'_>,
) -> Result<Vec<AclItem>> {
    if grantor == owner {
        return Ok(items);
    }
    // He may have the right from somebody else as well.
    let lost = lost & !grantable(&items, owner, grantor, lost, members);
    while let Some(given) = items.iter().find(|item| item.grantor == grantor && item.held.meets(lost)).copied() {
        if !cascade {
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, "dependent privileges exist")
                .hint("Use CASCADE to revoke them too."));
        }
        items = remove(items, AclItem { held: lost, grantable: lost, ..given }, owner, cascade, members)?;
    }
    Ok(items)
}

/// A role cannot give the grant option to the role from which alone it has that option.
fn must_not_be_circular(items: &[AclItem], item: AclItem, owner: Oid, members: &Members<'_>) -> Result<()> {
    if item.grantor == owner {
        return Ok(());
    }
    let mut without = items.to_vec();
    while let Some(given) = without.iter().find(|other| other.grantee == item.grantee && !other.grantable.is_empty()).copied() {
        without = remove(without, given, owner, true, members)?;
    }
    if grantable(&without, owner, item.grantor, item.grantable, members).has(item.grantable) {
        return Ok(());
    }
    Err(invalid_grant("grant options cannot be granted back to your own grantor"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::snapshot::CatalogSnapshot;
    use crate::privileges::ObjectKind;

    const OWNER: Oid = 10;
    const TABLE: ObjectKind = ObjectKind::Table;

    fn shown(items: &[AclItem]) -> String {
        items.iter().map(|item| item.text(&|oid| Some(format!("r{oid}")))).collect::<Vec<_>>().join(" ")
    }

    fn change(
        grant: bool,
        option: bool,
        cascade: bool,
        grantor: Oid,
        grantee: Oid,
        privileges: Privileges,
    ) -> impl Fn(&[AclItem]) -> Result<Vec<AclItem>> {
        move |items| {
            let catalog = CatalogSnapshot::default();
            let members = Members { catalog: &catalog, database: 5 };
            Change { grant, option, cascade, grantees: &[grantee], privileges, grantor, owner: OWNER }.apply(items, &members)
        }
    }

    #[test]
    fn what_was_passed_on_goes_with_the_right_to() {
        let read = Privileges::SELECT;
        let items = change(true, true, false, OWNER, 1, read)(&standard(TABLE, OWNER)).unwrap();
        let items = change(true, true, false, 1, 2, read)(&items).unwrap();
        let items = change(true, false, false, 2, PUBLIC, read)(&items).unwrap();
        assert_eq!(shown(&items), "r10=arwdDxt/r10 r1=r*/r10 r2=r*/r1 =r/r2");
        assert_eq!(change(false, false, false, OWNER, 1, read)(&items).unwrap_err().code, SqlState::DEPENDENT_OBJECTS_STILL_EXIST);
        assert_eq!(shown(&change(false, true, true, OWNER, 1, read)(&items).unwrap()), "r10=arwdDxt/r10 r1=r/r10");
        assert_eq!(shown(&change(false, false, true, OWNER, 1, read)(&items).unwrap()), "r10=arwdDxt/r10");
        let circle = change(true, true, false, 2, 1, read)(&items).unwrap_err();
        assert_eq!(circle.message, "grant options cannot be granted back to your own grantor");
        assert!(change(true, true, false, OWNER, PUBLIC, read)(&items).is_err());
    }

    #[test]
    fn a_new_owner_takes_over_what_the_old_one_had() {
        let items = change(true, false, false, OWNER, 3, Privileges::SELECT)(&standard(TABLE, OWNER)).unwrap();
        assert_eq!(shown(&with_new_owner(&items, OWNER, 3)), "r3=arwdDxt/r3");
        assert_eq!(shown(&with_new_owner(&items, OWNER, 4)), "r4=arwdDxt/r4 r3=r/r4");
    }
}
