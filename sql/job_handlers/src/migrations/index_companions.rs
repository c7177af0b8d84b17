//! The migration that gives the indexes of earlier releases their companions ([`crate::catalog::companion`]).

use std::pin::pin;
use std::sync::Arc;

use meridian_sql_jobs::Run;

use super::open_session;
use super::verify_indexes::{INDEX_CORRUPTED, rebuild};
use crate::catalog::companion::CompanionState;
use crate::catalog::descriptor::{IndexDescriptor, IndexState, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::session::Database;
use crate::types::own;

/// The indexes that lack a complete companion. One that is being built follows when it is public.
pub(super) fn outdated(catalog: &CatalogSnapshot) -> Vec<(&RelationDescriptor, &IndexDescriptor)> {
    let mut found = Vec::new();
    for relation in catalog.relations.values() {
        let Some(table) = relation.table() else { continue };
        let is_outdated = |index: &&IndexDescriptor| {
            index.state == IndexState::Public && index.companion != Some(CompanionState::Complete) && index.needs_companion(table)
        };
        found.extend(table.indexes.iter().filter(is_outdated).map(|index| (&**relation, index)));
    }
    found
}

/// Builds all of them. One that fails does not hold up the others.
pub(super) async fn build_all(database: &Arc<Database>, run: &Run) -> Result<()> {
    let (catalog, mut outcome) = (database.catalog.present().await?, Ok(()));
    for (table, index) in outdated(&catalog) {
        let mut session = open_session(database, run, &catalog, table.database)?;
        let mut built = own::within(&session.own_types(), pin!(session.add_companion(table.id, index.id))).await;
        if built.as_ref().is_err_and(|error| error.code == INDEX_CORRUPTED) {
            built = Box::pin(rebuild(&mut session, &catalog, table, index)).await;
        }
        session.close().await;
        if let Err(error) = built {
            run.cancel_token().check()?;
            tracing::warn!(table = table.name, index = index.name, %error, "an index has no companion yet, and will be tried again");
            outcome = Err(error);
        }
    }
    outcome
}
