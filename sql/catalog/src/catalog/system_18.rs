//! The system relations in the shape of PostgreSQL 18.
//!
//! Rows are always produced with the columns of 15. A column that only 18 has, or that has another type there, is appended to such a row
//! ([`Layout::added`]). So a plan names its columns by position, and does not depend on the release of the session that runs it.
//!
//! A stored definition keeps the shape that it was written for: it names a relation that has two as `"@pg15".pg_catalog.name` or
//! `"@pg18".pg_catalog.name`. A definition from before cluster version 8 has no such mark, and means 15.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sqlparser::ast::ObjectName;

use super::descriptor::{Oid, PG_CATALOG_OID};
use super::statement_views;
use super::system::{self, SystemRelation, SystemTable, known};
use crate::types::DataType;
use crate::types::release::Release;

/// These take the place of the database's name in a stored reference to a system relation.
const MARKS: [(Release, &str); 2] = [(Release::Pg15, "@pg15"), (Release::Pg18, "@pg18")];

/// The OID of the first view that 15 lacks. 18's own OIDs for them belong to other views in 15.
const FIRST_NEW_OID: Oid = 12_400;

/// A system relation of 18, and where its columns are in a produced row.
#[derive(Debug)]
pub struct Layout {
    /// The relation as a session of 18 sees it.
    pub relation: SystemRelation,
    /// The position of each of its columns in a produced row.
    pub positions: Vec<usize>,
    /// The columns that follow those of 15 in a produced row.
    pub added: Vec<(&'static str, DataType)>,
}

fn layout(old: Option<&SystemRelation>, relation: SystemRelation) -> Layout {
    let old = old.map_or(&[][..], |old| old.columns);
    let (mut positions, mut added) = (Vec::new(), Vec::new());
    for column in relation.columns {
        positions.push(old.iter().position(|old| old == column).unwrap_or_else(|| {
            added.push(*column);
            old.len() + added.len() - 1
        }));
    }
    Layout { relation, positions, added }
}

/// Reads `name|column:type column:type!`, where `!` is NOT NULL. `new_oid` is used if 15 lacks the relation.
fn parse(line: &'static str, new_oid: Oid) -> Option<Layout> {
    let (name, listed) = line.split_once('|')?;
    let (mut columns, mut not_null) = (Vec::new(), Vec::new());
    for column in listed.split(' ') {
        let (name, ty) = column.split_once(':')?;
        not_null.push(ty.ends_with('!'));
        columns.push((name, known(DataType(ty.trim_end_matches('!').parse().ok()?))));
    }
    let old = statement_views::all().iter().find(|view| view.name == name).or_else(|| system::relation_named(name));
    let (oid, schema, kind, row_type) =
        old.map_or((new_oid, PG_CATALOG_OID, 'v', new_oid + 1), |old| (old.oid, old.schema, old.kind, old.row_type));
    Some(layout(old, SystemRelation { oid, schema, name, kind, row_type, columns: columns.leak(), not_null }))
}

/// The relations that differ from 15's, by name.
static LAYOUTS: LazyLock<BTreeMap<&'static str, Layout>> = LazyLock::new(|| {
    let lines = include_str!("system_relations_18.txt").lines().zip((FIRST_NEW_OID..).step_by(2));
    lines.filter_map(|(line, oid)| parse(line, oid)).map(|layout| (layout.relation.name, layout)).collect()
});

/// The layout of a relation that 15 lacks or has with other columns.
pub fn layout_of(name: &str) -> Option<&'static Layout> {
    LAYOUTS.get(name).filter(|layout| statement_views::is_present(&layout.relation))
}

/// The release that a name in a stored definition is marked with.
pub fn marked_release(name: &ObjectName) -> Option<Release> {
    let [first, _, _] = &name.0[..] else { return None };
    let first = &first.as_ident()?.value;
    MARKS.iter().find(|(_, mark)| mark == first).map(|(release, _)| *release)
}

/// The release whose columns a table has, with its mark. `None` if the releases agree.
pub fn mark_of(table: &SystemTable) -> Option<(Release, &'static str)> {
    layout_of(table.name).map(|layout| MARKS[usize::from(layout.relation.columns == table.columns)])
}

/// As [`system::find`], with the columns of 18.
pub fn find(schema: &str, name: &str) -> Option<SystemTable> {
    let Some(Layout { relation, .. }) = layout_of(name) else { return system::find(schema, name) };
    let own_schema = if relation.schema == PG_CATALOG_OID { "pg_catalog" } else { "information_schema" };
    (schema == own_schema).then_some(SystemTable { name: relation.name, oid: relation.oid, columns: relation.columns })
}

/// Every system relation, as the running statement's session sees it.
pub fn visible_relations() -> Vec<&'static SystemRelation> {
    if !Release::is_18() {
        return system::relations().iter().chain(statement_views::installed()).collect();
    }
    let unchanged = system::relations().iter().chain(statement_views::installed()).filter(|relation| layout_of(relation.name).is_none());
    unchanged.chain(changed()).collect()
}

fn changed() -> impl Iterator<Item = &'static SystemRelation> {
    LAYOUTS.values().map(|layout| &layout.relation).filter(|relation| statement_views::is_present(relation))
}

/// One of [`visible_relations`] by name.
pub fn visible_named(name: &str) -> Option<&'static SystemRelation> {
    layout_of(name).filter(|_| Release::is_18()).map(|layout| &layout.relation).or_else(|| system::relation_named(name))
}

/// One of [`visible_relations`] by OID.
pub fn visible_by_oid(oid: Oid) -> Option<&'static SystemRelation> {
    match system::relation_by_oid(oid) {
        Some(relation) => visible_named(relation.name),
        None => changed().find(|relation| relation.oid == oid && Release::is_18()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_read_and_new_relations_have_free_oids() {
        assert_eq!(LAYOUTS.len(), include_str!("system_relations_18.txt").lines().count());
        for Layout { relation, .. } in LAYOUTS.values().filter(|layout| system::relation_named(layout.relation.name).is_none()) {
            let taken = |old: &SystemRelation| [old.oid, old.row_type].iter().any(|oid| [relation.oid, relation.row_type].contains(oid));
            assert!(!system::relations().iter().any(taken), "{}", relation.name);
        }
    }

    #[test]
    fn a_retyped_column_is_appended() {
        let layout = layout_of("pg_constraint").unwrap();
        assert_eq!(layout.added, [("conenforced", DataType::BOOL), ("coninhcount", DataType::INT2), ("conperiod", DataType::BOOL)]);
        assert_eq!(layout.positions[..8], [0, 1, 2, 3, 4, 5, 26, 6]);
    }
}
