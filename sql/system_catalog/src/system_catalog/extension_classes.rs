//! Access methods and operator classes that extensions bring: their rows of `pg_am`, `pg_opclass` and `pg_opfamily`, which a database has with the extension.

use std::sync::LazyLock;

use super::cells::{Row, row};
use super::operator_classes::{BTREE, HASH};
use super::view::View;
use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID};
use crate::catalog::operator_class::{ExtensionClass, extension_classes};
use crate::types::{DataType, Datum};

/// Access method `bloom`. PostgreSQL gives the objects of extensions any OIDs; here they are the same everywhere.
const BLOOM: Oid = 62_000;
/// The access methods of extensions, with those.
const METHODS: [(Oid, &str, &str); 3] = [(BLOOM, "bloom", "bloom"), (62_500, "hnsw", "vector"), (62_501, "ivfflat", "vector")];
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
        _ => METHODS.iter().find(|method| method.1 == name).map_or(BTREE, |method| method.0),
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

/// The schema of one of them, and of its family.
pub(super) fn schema_of(view: &View, oid: Oid) -> Option<Oid> {
    classes().iter().find(|class| class.oid == oid).map(|class| view.schema_of_member(Some(class.extension)))
}

/// The name of an index's operator class as SQL writes it, with its schema if that is not in the search path.
pub(super) fn shown_name(view: &View, method: Option<&str>, name: &str) -> String {
    let method = method_oid(method.unwrap_or("btree"));
    let class = classes().iter().find(|class| class.method == method && class.name == name);
    view.name_in(view.schema_of_member(class.map(|class| class.extension)), name)
}

/// `pg_describe_object` of an access method, or of an operator class or family; `table` says which.
pub(super) fn describe(view: &View, table: &str, oid: Oid) -> Option<String> {
    let find = |table: &str, oid: Oid| row_of(view, table, oid);
    let method = |oid: Oid| Some(format!("access method {}", find("pg_am", oid)?.get(1)?.as_str()?));
    if table == "pg_am" {
        return method(oid);
    }
    let row = find(table, oid)?;
    let name = view.name_in(row.get(3)?.as_oid()?, row.get(2)?.as_str()?);
    Some(format!("operator {} {name} for {}", if table == "pg_opclass" { "class" } else { "family" }, method(row.get(1)?.as_oid()?)?))
}

fn all_rows(view: &View, table: &str) -> impl Iterator<Item = Row> {
    super::fixed::rows(table).unwrap_or(&[]).iter().cloned().chain(rows(table, view))
}

/// A row of `pg_am`, `pg_opclass` or `pg_opfamily`.
pub(super) fn row_of(view: &View, table: &str, oid: Oid) -> Option<Row> {
    all_rows(view, table).find(|row| row.first().and_then(Datum::as_oid) == Some(oid))
}

/// The objects of one of these tables that have a name.
pub(super) fn oids_named(view: &View, table: &str, name: &str) -> Vec<Oid> {
    let named = all_rows(view, table).filter(|row| row.iter().any(|cell| cell.as_str() == Some(name)));
    named.filter_map(|row| row.first()?.as_oid()).collect()
}

/// The access method, classes and families of an extension, each by its system table and OID.
pub(super) fn members(extension: &str) -> impl Iterator<Item = (&'static str, Oid)> {
    let own = classes().iter().filter(move |class| class.extension == extension);
    let methods = METHODS.iter().filter(move |method| method.2 == extension).map(|method| ("pg_am", method.0));
    own.flat_map(|class| [("pg_opclass", class.oid), ("pg_opfamily", class.oid)]).chain(methods)
}

/// What the extensions of a database add to a table.
pub(super) fn rows(table: &str, view: &View) -> Vec<Row> {
    let there = || classes().iter().filter_map(|class| Some((class, view.extension(class.extension)?.schema)));
    match table {
        "pg_am" => {
            METHODS.iter().filter(|method| view.extension(method.2).is_some()).map(|method| row![method.0, method.1, 0_u32, 'i']).collect()
        }
        // Each class is a family of its own.
        "pg_opclass" => {
            there().map(|(c, schema)| row![c.oid, c.method, &c.name, schema, ROOT_ROLE_OID, c.oid, c.ty, c.default, 0_u32]).collect()
        }
        "pg_opfamily" => there().map(|(c, schema)| row![c.oid, c.method, &c.name, schema, ROOT_ROLE_OID]).collect(),
        "pg_operator" => super::extensions::operators(view),
        _ => vec![],
    }
}
