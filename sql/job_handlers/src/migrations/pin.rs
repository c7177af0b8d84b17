//! The migration that pins the definitions of earlier releases ([`crate::catalog::pinned`]).
//!
//! It binds every definition as a statement would, and stores the result if
//! that differs. Pinning a pinned definition changes nothing, so nodes can run it at the same time, and again after a restart. Each object
//! is one schema change in a transaction of its own. Until it has run, renames keep the older form right as they did before.

use std::pin::pin;
use std::sync::Arc;

use meridian_sql_jobs::Run;

use super::open_session;
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::session::Database;
use crate::session::pin::{Object, pinned_descriptor};
use crate::types::own;
use crate::value::neutral_session;

/// Pins what is left in all databases. Returns the number of objects that failed.
pub(super) async fn pin_all(database: &Arc<Database>, run: &Run, catalog: &Arc<CatalogSnapshot>) -> Result<usize> {
    let databases: Vec<(Oid, String)> = catalog.databases.values().map(|database| (database.id, database.name.clone())).collect();
    let mut failures = 0;
    for (oid, name) in databases {
        let (objects, failures_before) = (unpinned(catalog, oid).await?, failures);
        for object in &objects {
            if let Err(error) = pin_one(database, run, catalog, oid, *object).await {
                run.cancel_token().check()?;
                tracing::warn!(database = name, ?object, %error, "pinning a definition failed, and will be tried again");
                failures += 1;
            }
        }
        if !objects.is_empty() && failures == failures_before {
            tracing::info!(database = name, objects = objects.len(), "pinned the definitions of an earlier release");
        }
    }
    Ok(failures)
}

async fn pin_one(database: &Arc<Database>, run: &Run, catalog: &CatalogSnapshot, within: Oid, object: Object) -> Result<()> {
    let mut session = open_session(database, run, catalog, within)?;
    let types = session.own_types();
    let outcome = own::within(&types, pin!(session.pin_definitions(object))).await;
    session.close().await;
    outcome
}

fn objects_of(catalog: &CatalogSnapshot, database: Oid) -> Vec<Object> {
    let relations = catalog.relations.values().filter(|r| r.database == database).map(|r| Object::Relation(r.id));
    let types = catalog.types.values().filter(|ty| ty.database == database).map(|ty| Object::Type(ty.ty.0));
    relations.chain(types).collect()
}

/// The objects of a database that the migration would change.
async fn unpinned(catalog: &Arc<CatalogSnapshot>, database: Oid) -> Result<Vec<Object>> {
    let mut found = Vec::new();
    for object in objects_of(catalog, database) {
        found.extend(pinned_descriptor(catalog, object, neutral_session())?.map(|_| object));
        tokio::task::yield_now().await;
    }
    Ok(found)
}
