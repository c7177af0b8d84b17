//! Who may do what, as the catalog shows it, and what the session's role may see of it.

use std::collections::BTreeSet;

use super::cells::array;
use super::view::{Class, View};
use super::{Cx, fixed};
use crate::catalog::descriptor::*;
use crate::rights::check::{columns, kind_of};
use crate::rights::{AclItem, Grants, ObjectKind, Privileges, Rights};
use crate::types::{DataType, Datum};

impl View {
    /// An access control list, as `aclitem[]`.
    pub(crate) fn acl(&self, items: &[AclItem]) -> Datum {
        let name = |role| self.role_name(role).map(str::to_owned);
        array(DataType::ACLITEM, items.iter().filter(|item| !item.held.of_release().is_empty()).map(|item| item.text(&name)))
    }

    /// The access control list of an object; NULL if it has the defaults.
    pub(crate) fn shown_acl(&self, grants: &Grants, kind: ObjectKind, owner: Oid) -> Datum {
        grants.shown(kind, owner).map_or(Datum::Null, |items| self.acl(&items))
    }

    /// The access control list of a relation.
    pub(crate) fn relation_acl(&self, relation: &RelationDescriptor) -> Datum {
        self.shown_acl(&relation.grants, kind_of(relation), relation.owner)
    }

    /// The access control list of a column.
    pub(crate) fn column_acl(&self, column: &ColumnDescriptor) -> Datum {
        if column.grants.is_empty() { Datum::Null } else { self.acl(&column.grants) }
    }
}

/// Views of the standard that show things of a relation to its owner alone.
const FOR_OWNERS: [&str; 8] = [
    "check_constraints",
    "column_column_usage",
    "column_domain_usage",
    "column_udt_usage",
    "constraint_column_usage",
    "constraint_table_usage",
    "view_column_usage",
    "view_table_usage",
];

/// Views of the standard for which reading a relation is not enough to see things of it.
const NOT_FOR_READERS: [&str; 4] = ["referential_constraints", "table_constraints", "triggered_update_columns", "triggers"];

impl Cx<'_> {
    /// What the session's role may do.
    pub(super) fn rights(&self) -> Rights<'_> {
        let role = self.view.catalog.role_named(&self.session.user).map_or(0, |role| role.id);
        Rights::new(&self.view.catalog, self.view.database, role)
    }

    /// Without the relations of which a view of the standard shows nothing to the session's role.
    pub(super) fn seen_by_role(mut self, table: &str) -> Self {
        let standard = fixed::relation_named(table).is_some_and(|r| r.schema == INFORMATION_SCHEMA_OID);
        // These say of themselves to whom something was granted.
        let of_grants = table.ends_with("_privileges") && table != "data_type_privileges" || table.ends_with("_grants");
        if !standard || of_grants || self.rights().is_superuser() {
            return self;
        }
        let enough = if FOR_OWNERS.contains(&table) {
            Privileges::NONE
        } else if NOT_FOR_READERS.contains(&table) {
            !Privileges::SELECT
        } else {
            !Privileges::NONE
        };
        let system = self.system_relations().filter(|_| enough.has(Privileges::SELECT)).map(|r| r.oid);
        let rights = self.rights();
        let own = self.relations().filter(|r| sees(&rights, r, enough)).map(|r| r.id);
        let seen: BTreeSet<Oid> = system.chain(own).collect();
        self.only = Some(seen);
        self
    }
}

/// Whether the role owns a relation, or may do something of `enough` with it or with one of its columns.
fn sees(rights: &Rights<'_>, relation: &RelationDescriptor, enough: Privileges) -> bool {
    let asked = enough & kind_of(relation).all();
    let of_column = enough & ObjectKind::Column.all();
    rights.has(relation.owner)
        || rights.on_relation(relation, asked).meets(asked)
        || columns(relation).iter().any(|column| !rights.on_column(relation, column.id, of_column).is_empty())
}

/// Whether the role may read a column of something in `pg_class`.
pub(super) fn reads_column(rights: &Rights<'_>, class: &Class<'_>, column: u32) -> bool {
    match class {
        Class::Relation(r) | Class::Index(r, ..) => {
            !(rights.on_relation(r, Privileges::SELECT) | rights.on_column(r, column, Privileges::SELECT)).is_empty()
        }
        Class::System(r) => rights.on_system(r.name),
    }
}
