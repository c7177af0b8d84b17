//! Operator classes: by name, and those that types have by default.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::cells::Row;
use super::{extension_classes, fixed};
use crate::catalog::descriptor::Oid;
use crate::types::own::OwnKind;
use crate::types::{DataType, Datum};

/// Access method `btree`.
pub(super) const BTREE: Oid = 403;
/// Access method `hash`.
pub(super) const HASH: Oid = 405;

fn named(method: Oid, name: &str) -> Option<&'static Row> {
    let is = |row: &&Row| row.get(1).and_then(Datum::as_oid) == Some(method) && row.get(2).and_then(Datum::as_str) == Some(name);
    fixed::rows("pg_opclass").unwrap_or(&[]).iter().find(is)
}

/// The type whose values the class of `btree` orders, `None` if there is no such class.
pub fn btree_class_input(name: &str) -> Option<DataType> {
    named(BTREE, name)?.get(6)?.as_oid().map(DataType)
}

/// The operator family of the class that an access method has for a type by default.
pub fn default_family(method: &str, ty: DataType) -> Option<&'static str> {
    let rows = |table| fixed::rows(table).unwrap_or(&[]).iter();
    let oid = |row: &Row, at: usize| row.get(at).and_then(Datum::as_oid);
    let method = rows("pg_am").find(|row| row.get(1).and_then(Datum::as_str) == Some(method)).and_then(|row| oid(row, 0))?;
    let class = default_class(method, ty);
    let family = rows("pg_opclass").find(|row| oid(row, 0) == Some(class)).and_then(|row| oid(row, 5))?;
    rows("pg_opfamily").find(|row| oid(row, 0) == Some(family))?.get(2)?.as_str()
}

/// The OID of a class of an access method.
pub(super) fn class_oid(method: Oid, name: &str) -> Option<Oid> {
    let of_extension = || extension_classes::classes().iter().find(|class| class.method == method && class.name == name);
    named(method, name).and_then(|row| row.first()?.as_oid()).or_else(|| of_extension().map(|class| class.oid))
}

/// Whether `btree` orders values of a type by the class of this name if none is given.
pub fn is_default_btree_class(name: &str, ty: DataType) -> bool {
    class_oid(BTREE, name) == Some(default_class(BTREE, ty))
}

/// Whether `hash` or `btree` takes values of a type without being told how.
pub fn has_default_class(method: &str, ty: DataType) -> bool {
    default_class(if method == "hash" { HASH } else { BTREE }, ty) != 0
}

/// The class that an access method has for a type by default; 0: none.
pub(super) fn default_class(method: Oid, ty: DataType) -> Oid {
    static DEFAULTS: LazyLock<BTreeMap<(Oid, Oid), Oid>> = LazyLock::new(|| {
        let default = |row: &Row| {
            let oid = |at: usize| row.get(at).and_then(Datum::as_oid);
            row.get(7)?.as_bool()?.then_some(((oid(1)?, oid(6)?), oid(0)?))
        };
        let of_extensions = extension_classes::classes().iter().filter(|class| class.default);
        let of_extensions = of_extensions.map(|class| ((class.method, class.ty.0), class.oid));
        of_extensions.chain(fixed::rows("pg_opclass").unwrap_or(&[]).iter().filter_map(default)).collect()
    });
    let class = |input: DataType| DEFAULTS.get(&(method, input.0)).copied();
    let stand_in = match ty {
        DataType::VARCHAR => DataType::TEXT,
        _ if ty.element().is_some() && ty.is_array() => DataType::ANYARRAY,
        _ if ty.is_reg() => DataType::OID,
        _ => match ty.own_kind() {
            Some(OwnKind::Enum) => DataType(3500),
            Some(OwnKind::Composite | OwnKind::Row(_)) => DataType::RECORD,
            Some(OwnKind::Range) => DataType(3831),
            Some(OwnKind::Multirange) => DataType(4537),
            Some(OwnKind::Domain) => return default_class(method, ty.base()),
            None => match ty.info().map(|info| info.kind) {
                Some('r') => DataType(3831),
                Some('m') => DataType(4537),
                _ => ty,
            },
        },
    };
    class(ty).or_else(|| class(stand_in)).unwrap_or(0)
}
