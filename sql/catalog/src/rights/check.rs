//! May this role do that with this object?

use std::collections::BTreeSet;

use super::acl::{self, AclItem};
use super::members::Members;
use crate::catalog::descriptor::*;
use crate::catalog::predefined;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::system::{self, SystemTable};
use crate::catalog::types::TypeDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::is_check_function;
use crate::privileges::{ObjectKind, Privileges};

/// What a role may do in a database.
#[derive(Clone, Copy, Debug)]
pub struct Rights<'c> {
    /// The roles.
    pub members: Members<'c>,
    /// The one that asks.
    pub role: Oid,
}

/// `permission denied for …`
pub fn denied(word: &str, name: &str) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied for {word} {name}"))
}

/// `must be owner of …`
pub fn not_owner(word: &str, name: &str) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("must be owner of {word} {name}"))
}

/// Another refusal.
pub fn refused(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}

/// What a relation is called where something about it is refused.
pub fn word(relation: &RelationDescriptor) -> &'static str {
    match &relation.kind {
        RelationKind::Sequence(_) => "sequence",
        RelationKind::Table(_) if relation.materialized.is_some() => "materialized view",
        RelationKind::View(_) if relation.partition.is_none() => "view",
        _ => "table",
    }
}

/// The kind of object that a relation is.
pub fn kind_of(relation: &RelationDescriptor) -> ObjectKind {
    if matches!(relation.kind, RelationKind::Sequence(_)) { ObjectKind::Sequence } else { ObjectKind::Table }
}

/// Which roles besides superusers read a relation of the system that is not for everybody. `None`: it is.
fn readers(system: &str) -> Option<&'static [Oid]> {
    Some(match system {
        "pg_authid"
        | "pg_shadow"
        | "pg_sequence_state"
        | "pg_statistic"
        | "pg_statistic_ext_data"
        | "pg_largeobject"
        | "pg_user_mapping" => &[],
        "pg_file_settings" | "pg_hba_file_rules" | "pg_ident_file_mappings" | "pg_config" => &[],
        "pg_aios" | "pg_backend_memory_contexts" | "pg_shmem_allocations" | "pg_shmem_allocations_numa" => &[predefined::READ_ALL_STATS],
        _ => return None,
    })
}

/// What is granted on a relation of the system before anything is said of it.
pub fn system_items_at_first(relation: &str) -> Vec<AclItem> {
    let mut items = acl::standard(ObjectKind::Table, ROOT_ROLE_OID);
    if readers(relation).is_none() {
        let (held, grantable) = (Privileges::SELECT, Privileges::NONE);
        items.push(AclItem { grantee: acl::PUBLIC, grantor: ROOT_ROLE_OID, held, grantable });
    }
    items
}

fn is_public_at_first(function: Oid) -> bool {
    !is_check_function(function) && !crate::catalog::statement_views::is_reset_function(function)
}

/// What is granted on a function before any GRANT or REVOKE.
pub fn function_items_at_first(function: Oid) -> Vec<AclItem> {
    let mut items = acl::standard(ObjectKind::Function, ROOT_ROLE_OID);
    items.retain(|item| item.grantee != acl::PUBLIC || is_public_at_first(function));
    items
}

/// A relation of the system by its name alone.
pub fn system_table(name: &str) -> Option<SystemTable> {
    ["pg_catalog", "information_schema"].into_iter().find_map(|schema| system::find(schema, name))
}

impl<'c> Rights<'c> {
    /// The rights of a role in a database.
    pub fn new(catalog: &'c CatalogSnapshot, database: Oid, role: Oid) -> Self {
        Rights { members: Members { catalog, database }, role }
    }

    /// The rights of another role there.
    pub fn of(&self, role: Oid) -> Self {
        Rights { role, ..*self }
    }

    /// Whether nothing is refused.
    pub fn is_superuser(&self) -> bool {
        self.members.is_superuser(self.role)
    }

    /// Whether the role has the privileges of another.
    pub fn has(&self, role: Oid) -> bool {
        self.members.has_privileges_of(self.role, role)
    }

    fn held(&self, items: &[AclItem], asked: Privileges) -> Privileges {
        acl::held(items, self.role, asked, &self.members)
    }

    /// What of `asked` the role may do with all of a relation.
    pub fn on_relation(&self, relation: &RelationDescriptor, asked: Privileges) -> Privileges {
        use Privileges as P;
        if self.is_superuser() {
            return asked;
        }
        let mut found = self.held(&relation.grants.items(kind_of(relation), relation.owner), asked);
        if asked.has(P::SELECT) && !found.has(P::SELECT) && self.has(predefined::READ_ALL_DATA) {
            found |= P::SELECT;
        }
        let writes = asked & P::of(&[P::INSERT, P::UPDATE, P::DELETE]);
        if !writes.is_empty() && !found.meets(writes) && self.has(predefined::WRITE_ALL_DATA) {
            found |= writes;
        }
        if asked.has(P::MAINTAIN) && !found.has(P::MAINTAIN) && self.has(predefined::MAINTAIN) {
            found |= P::MAINTAIN;
        }
        found
    }

    /// Whether the role may run VACUUM, ANALYZE, CLUSTER, REINDEX and REFRESH on a relation. The owner always may.
    pub fn maintains(&self, relation: &RelationDescriptor) -> bool {
        self.has(relation.owner) || self.on_relation(relation, Privileges::MAINTAIN).has(Privileges::MAINTAIN)
    }

    /// What of `asked` the role may do with a column beside what it may do with the relation.
    pub fn on_column(&self, relation: &RelationDescriptor, column: u32, asked: Privileges) -> Privileges {
        let grants = columns(relation).iter().find(|c| c.id == column).map(|c| &c.grants);
        grants.filter(|grants| !grants.is_empty()).map_or(Privileges::NONE, |grants| self.held(grants, asked))
    }

    /// Whether the role may do something with all columns of a relation, or with `any` of them.
    pub fn on_columns(&self, relation: &RelationDescriptor, asked: Privileges, any: bool) -> bool {
        let mut each =
            columns(relation).iter().filter(|c| !c.hidden).map(|c| self.on_column(relation, c.id, asked).meets(asked)).peekable();
        // There is nothing to be had of a relation without columns.
        each.peek().is_some() && if any { each.any(|held| held) } else { each.all(|held| held) }
    }

    /// What of `asked` the role may do with a schema.
    pub fn on_schema(&self, schema: Oid, asked: Privileges) -> Privileges {
        use Privileges as P;
        if self.is_superuser() {
            return asked;
        }
        if matches!(schema, PG_CATALOG_OID | INFORMATION_SCHEMA_OID) {
            return asked & P::USAGE;
        }
        let catalog = self.members.catalog;
        if catalog.temporary().schema().is_some_and(|own| own.id == schema) {
            return asked;
        }
        let Some(schema) = catalog.schemas.get(&schema) else { return P::NONE };
        let mut found = self.held(&schema.grants.items(ObjectKind::Schema, schema.owner), asked);
        if asked.has(P::USAGE) && !found.has(P::USAGE) && (self.has(predefined::READ_ALL_DATA) || self.has(predefined::WRITE_ALL_DATA)) {
            found |= P::USAGE;
        }
        found
    }

    /// What of `asked` the role may do with a database.
    pub fn on_database(&self, database: &DatabaseDescriptor, asked: Privileges) -> Privileges {
        if self.is_superuser() {
            return asked;
        }
        self.held(&database.grants.items(ObjectKind::Database, database.owner), asked)
    }

    /// Whether the role may use a type.
    pub fn on_type(&self, ty: &TypeDescriptor) -> bool {
        self.is_superuser() || !self.held(&ty.grants.items(ObjectKind::Type, ty.owner), Privileges::USAGE).is_empty()
    }

    /// Whether the role may call a function.
    pub fn on_function(&self, function: Oid) -> bool {
        if self.is_superuser() {
            return true;
        }
        if let Some(routine) = self.members.catalog.routine(function) {
            return !self.held(&routine.grants.items(ObjectKind::Function, routine.owner), Privileges::EXECUTE).is_empty();
        }
        let database = self.members.catalog.databases.get(&self.members.database);
        let said = database.and_then(|database| database.functions.get(&function));
        said.map_or(is_public_at_first(function), |items| !self.held(items, Privileges::EXECUTE).is_empty())
    }

    /// What is granted on a relation of the system.
    pub fn system_items(&self, relation: &str) -> Vec<AclItem> {
        let database = self.members.catalog.databases.get(&self.members.database);
        let said = database.zip(system_table(relation)).and_then(|(database, table)| database.system.get(&table.oid));
        said.cloned().unwrap_or_else(|| system_items_at_first(relation))
    }

    /// Whether the role may read a relation of the system.
    pub fn on_system(&self, relation: &str) -> bool {
        self.is_superuser()
            || !self.held(&self.system_items(relation), Privileges::SELECT).is_empty()
            || self.has(predefined::READ_ALL_DATA)
            || readers(relation).into_iter().flatten().any(|role| self.has(*role))
    }

    /// Whether the role may read these columns of a relation of the system, or, where none is named, any.
    pub fn on_system_columns(&self, relation: &str, columns: &BTreeSet<u32>) -> bool {
        let database = self.members.catalog.databases.get(&self.members.database);
        let Some((database, table)) = database.zip(system_table(relation)) else { return false };
        let granted = &database.system_columns;
        let may = |column: u32| granted.get(&(table.oid, column)).is_some_and(|items| !self.held(items, Privileges::SELECT).is_empty());
        if columns.is_empty() { (1..=table.columns.len() as u32).any(may) } else { columns.iter().all(|column| may(*column)) }
    }

    /// `42501` unless the role may use a schema.
    pub fn use_schema(&self, schema: Oid) -> Result<()> {
        self.need_schema(schema, Privileges::USAGE)
    }

    /// `42501` unless the role may create objects in a schema.
    pub fn create_in(&self, schema: Oid) -> Result<()> {
        self.need_schema(schema, Privileges::CREATE)
    }

    fn need_schema(&self, schema: Oid, asked: Privileges) -> Result<()> {
        if self.on_schema(schema, asked).has(asked) {
            return Ok(());
        }
        let name = match schema {
            PG_CATALOG_OID => "pg_catalog",
            INFORMATION_SCHEMA_OID => "information_schema",
            _ => self.members.catalog.schemas.get(&schema).map_or("", |s| s.name.as_str()),
        };
        Err(denied("schema", name))
    }

    /// `42501` unless the role may do all of `asked` with all of a relation.
    pub fn need(&self, relation: &RelationDescriptor, asked: Privileges) -> Result<()> {
        if self.on_relation(relation, asked).has(asked) { Ok(()) } else { Err(denied(word(relation), &relation.name)) }
    }

    /// `42501` unless the role is the owner of a relation, or has his privileges.
    pub fn own(&self, relation: &RelationDescriptor) -> Result<()> {
        if self.has(relation.owner) { Ok(()) } else { Err(not_owner(word(relation), &relation.name)) }
    }
}

/// The columns of a relation.
pub fn columns(relation: &RelationDescriptor) -> &[ColumnDescriptor] {
    match &relation.kind {
        RelationKind::Table(table) => &table.columns,
        RelationKind::View(view) => &view.columns,
        RelationKind::Sequence(_) => &[],
    }
}
