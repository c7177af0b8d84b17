//! What a view needs beyond the relations that its descriptor lists. It is found by binding its query.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Lookup;
use super::view::View;
use crate::catalog::changes::CatalogChanges;
use crate::catalog::descriptor::{Oid, RelationKind};
use crate::catalog::pinned::{self, Definition};
use crate::catalog::routine::Routine;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlState};
use crate::plan::PlanContext;
use crate::plan::bind::extension_calls::ExtensionCalls;
use crate::plan::bind::view_reads::{column_origins, columns_read, columns_read_by};
use crate::value::neutral_session;

fn bind(catalog: &Arc<CatalogSnapshot>, database: Oid, query: &str) -> Result<Vec<(Oid, u32)>> {
    with_context(catalog, database, |cx| columns_read(cx, query))
}

fn with_context<T>(catalog: &Arc<CatalogSnapshot>, database: Oid, work: impl FnOnce(&PlanContext<'_>) -> T) -> T {
    let lookup = Lookup::new(catalog.clone(), database);
    let system = crate::catalog::system::find;
    let cx =
        PlanContext { catalog, database, session: neutral_session(), lookup: Some(&lookup), now: None, system, role: None, values: &[] };
    work(&cx)
}

/// The calls of extensions in a query that must be printed with a schema.
pub(crate) fn extension_calls(view: &View, query: &str) -> ExtensionCalls {
    let mut extensions = view.catalog.databases.get(&view.database).into_iter().flat_map(|database| &database.extensions);
    if extensions.all(|extension| view.is_in_path(extension.schema)) {
        return ExtensionCalls::default();
    }
    with_context(&view.catalog, view.database, |cx| ExtensionCalls::of(cx, query)).unwrap_or_default()
}

/// The columns that a body in standard SQL names, each by relation and number.
pub(crate) fn routine_columns(view: &View, routine: &Routine) -> Vec<(Oid, u32)> {
    with_context(&view.catalog, view.database, |cx| columns_read_by(cx, routine)).unwrap_or_default()
}

/// The columns that a query names, each by relation and number.
pub(crate) fn columns(view: &View, query: &str) -> Vec<(Oid, u32)> {
    bind(&view.catalog, view.database, query).unwrap_or_default()
}

/// For each result column of a query, the relation and the number of the column that it shows unchanged.
pub(crate) fn origins(view: &View, query: &str) -> Vec<Option<(Oid, u32)>> {
    let numbered = |(relation, id): (Oid, i16)| {
        let id = u32::try_from(id).ok()?;
        Some((relation, view.catalog.relations.get(&relation).map_or(id, |relation| relation.attnum(id))))
    };
    let origins = with_context(&view.catalog, view.database, |cx| column_origins(cx, query)).unwrap_or_default();
    origins.into_iter().map(|origin| origin.and_then(numbered)).collect()
}

/// The relations that a view's query names. `reads` also has what the views below it read, but an unpinned query offers nothing better.
pub(crate) fn direct_reads(query: &str, reads: &[Oid]) -> BTreeSet<Oid> {
    let named: BTreeSet<Oid> = pinned::relations(Definition::Query, query).into_iter().map(|read| read.oid).collect();
    if named.is_empty() { reads.iter().copied().collect() } else { named }
}

/// The primary keys, among those of `tables`, without which a query would have columns that are neither grouped nor aggregated.
pub(crate) fn grouping_keys(view: &View, query: &str, tables: &[Oid]) -> Vec<Oid> {
    keys_needed(view, query, tables, |cx| columns_read(cx, query))
}

/// The same for a statement of a body in standard SQL.
pub(crate) fn routine_grouping_keys(view: &View, routine: &Routine, statement: &str, tables: &[Oid]) -> Vec<Oid> {
    keys_needed(view, statement, tables, |cx| columns_read_by(cx, routine))
}

fn keys_needed<T>(view: &View, query: &str, tables: &[Oid], bind: impl Fn(&PlanContext<'_>) -> Result<T>) -> Vec<Oid> {
    if !query.contains("GROUP BY") {
        return vec![];
    }
    let needed = |table: &Oid| {
        let mut relation = view.catalog.relations.get(table)?.as_ref().clone();
        let RelationKind::Table(descriptor) = &mut relation.kind else { return None };
        let key = descriptor.take_primary_constraint()?;
        let mut without_key = CatalogChanges::new(&view.catalog);
        without_key.put_relation(relation);
        let bound = with_context(&Arc::new(without_key.snapshot().clone()), view.database, &bind);
        bound.is_err_and(|error| error.code == SqlState::GROUPING_ERROR).then_some(key)
    };
    tables.iter().filter_map(needed).collect()
}
