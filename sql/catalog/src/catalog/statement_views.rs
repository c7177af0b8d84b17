//! The views of statement statistics, jobs and local reads, which PostgreSQL's `pg_catalog` does not have.
//!
//! The `meridian_` views exist in every database. The two views of the extension `pg_stat_statements` exist only in a database that has
//! created it, so they never hide a user's relation of the same name elsewhere. They belong to `pg_catalog`, and are also found in the extension's schema.

use std::sync::LazyLock;

use super::descriptor::Oid;
use super::system::{self, SystemRelation, SystemTable};
use crate::types::own;

/// The name of the extension, and of its main view.
pub const EXTENSION: &str = "pg_stat_statements";

static VIEWS: LazyLock<Vec<SystemRelation>> =
    LazyLock::new(|| include_str!("statement_views.txt").lines().filter_map(system::parse_relation).collect());

/// All of them, whether the database has the extension or not.
pub fn all() -> &'static [SystemRelation] {
    &VIEWS
}

fn belongs_to_extension(view: &SystemRelation) -> bool {
    view.name.starts_with(EXTENSION)
}

/// The first view that passes `is_wanted`, if the database of the running statement has it.
pub(super) fn find(is_wanted: impl Fn(&SystemRelation) -> bool) -> Option<&'static SystemRelation> {
    all().iter().find(|view| is_wanted(view) && is_present(view))
}

/// Whether the database of the running statement has a system relation.
pub(super) fn is_present(relation: &SystemRelation) -> bool {
    !belongs_to_extension(relation) || own::has_extension(EXTENSION)
}

/// The views of the extension, if the database of the running statement has created it.
pub(super) fn installed() -> impl Iterator<Item = &'static SystemRelation> {
    all().iter().filter(|view| belongs_to_extension(view) && own::has_extension(EXTENSION))
}

/// A view of the extension by its name in the schema that the extension was created in.
pub fn in_extension_schema(schema: &str, name: &str) -> Option<SystemTable> {
    let view = all().iter().find(|view| view.name == name && belongs_to_extension(view))?;
    let (home, _) = own::seen()?.extension_schema(EXTENSION)?;
    (home == schema).then_some(SystemTable { name: view.name, oid: view.oid, columns: view.columns })
}

/// Whether a function resets statistics. As in PostgreSQL, `PUBLIC` may not execute it until that is granted.
pub(crate) fn is_reset_function(function: Oid) -> bool {
    const PG_STAT_RESET: Oid = 2274;
    const PG_STAT_RESET_SINGLE_TABLE_COUNTERS: Oid = 3776;
    const PG_STAT_STATEMENTS_RESET: Oid = 63_900;
    matches!(function, PG_STAT_RESET | PG_STAT_RESET_SINGLE_TABLE_COUNTERS | PG_STAT_STATEMENTS_RESET)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_view_is_read_and_has_free_oids() {
        assert_eq!(all().len(), include_str!("statement_views.txt").lines().count());
        for view in all() {
            let is_taken = |old: &SystemRelation| [old.oid, old.row_type].iter().any(|oid| [view.oid, view.row_type].contains(oid));
            assert!(!system::relations().iter().any(is_taken), "{}", view.name);
        }
    }
}
