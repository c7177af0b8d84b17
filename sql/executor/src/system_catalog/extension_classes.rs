//! Access methods and operator classes that extensions bring: their rows of `pg_am`, `pg_opclass` and `pg_opfamily`, which a database has with the extension.

use std::sync::LazyLock;

use super::cells::{Row, row};
use super::operator_classes::{BTREE, HASH};
use crate::catalog::descriptor::{DatabaseDescriptor, Oid, PG_CATALOG_OID, ROOT_ROLE_OID};
use crate::catalog::operator_class::{ExtensionClass, extension_classes};
use crate::types::DataType;

/// Access method `bloom`. PostgreSQL gives the objects of extensions any OIDs; here they are the same everywhere.
const BLOOM: Oid = 62_000;
/// The first operator class.
const FIRST_CLASS: Oid = 62_001;

/// The OID of an access method.
pub(super) fn method_oid(name: &str) -> Oid {
    match name {
        "hash" => HASH,
        "gist" => 783,
        "gin" => 2742,
        "spgist" => 4000,
        "brin" => 3580,
        "bloom" => BLOOM,
        _ => BTREE,
    }
}

/// An operator class of an extension.
pub(super) struct Class {
    extension: &'static str,
    pub(super) method: Oid,
    pub(super) name: String,
    pub(super) oid: Oid,
    pub(super) ty: DataType,
    pub(super) default: bool,
}

/// All of them.
pub(super) fn classes() -> &'static [Class] {
    static CLASSES: LazyLock<Vec<Class>> = LazyLock::new(|| {
        let class = |(class, oid): (ExtensionClass, Oid)| Class {
            extension: class.extension,
            method: method_oid(class.method),
            name: class.name,
            oid,
            ty: class.ty,
            default: class.default,
        };
        extension_classes().into_iter().zip(FIRST_CLASS..).map(class).collect()
    });
    &CLASSES
}

/// Whether an OID is that of one of them, and of its family.
pub(super) fn is_class(oid: Oid) -> bool {
    classes().iter().any(|class| class.oid == oid)
}

/// What the extensions of a database add to a table.
pub(super) fn rows(table: &str, database: &DatabaseDescriptor) -> Vec<Row> {
    let created = |name: &str| database.extensions.iter().any(|extension| extension.name == name);
    let there = || classes().iter().filter(|class| created(class.extension));
    match table {
        "pg_am" if created("bloom") => vec![row![BLOOM, "bloom", 0_u32, 'i']],
        // Each class is a family of its own.
        "pg_opclass" => {
            there().map(|c| row![c.oid, c.method, &c.name, PG_CATALOG_OID, ROOT_ROLE_OID, c.oid, c.ty, c.default, 0_u32]).collect()
        }
        "pg_opfamily" => there().map(|c| row![c.oid, c.method, &c.name, PG_CATALOG_OID, ROOT_ROLE_OID]).collect(),
        _ => vec![],
    }
}
