//! What work that no session asks for is lent of a session.

use std::sync::Arc;

use meridian_clock::Rng;

use super::Database;
use super::analyze::expressions;
use super::environment::clock_micros;
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::exec::TableExpressions;
use crate::functions::{CatalogLookup, SessionView};
use crate::value::neutral_session;

/// Microseconds since 2000-01-01 UTC, as people have the time.
pub fn now_micros(database: &Database) -> i64 {
    clock_micros(database)
}

/// Randomness of its own.
pub fn randomness(database: &Database, purpose: &str) -> Rng {
    database.entropy.fork(purpose).rng()
}

/// PostgreSQL's default settings, the catalog for functions, and the binder for expressions that tables have.
pub fn lent(
    database: &Database,
    catalog: &Arc<CatalogSnapshot>,
    of: Oid,
) -> (Arc<SessionView>, Arc<dyn CatalogLookup>, Arc<dyn TableExpressions>) {
    let named = database.catalog.latest().databases.get(&of).map(|d| d.name.clone()).unwrap_or_default();
    let view = Arc::new(SessionView { database: named, search_path: vec!["public".into()], ..neutral_session().clone() });
    let (lookup, expressions) = expressions(catalog, of, &view);
    (view, lookup, expressions)
}
