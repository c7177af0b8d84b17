//! The migration that rebuilds indexes whose expressions an earlier release computed wrongly.
//!
//! Corrections of `NULLIF`, `IN` and some literals changed the values of a few expressions. So each index with an expression or a predicate is
//! compared with its table once, after all nodes have the corrections, and is rebuilt if they disagree.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::catalog::descriptor::{IndexDescriptor, IndexState, ROOT_ROLE_OID, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::session::api::{Field, ResultSink, SessionStart};
use crate::session::{Database, Session};
use crate::types::{Datum, Io};

const MIGRATION: &str = "expression indexes of version 7";
/// What `bt_index_check` raises for an index that disagrees with its table.
const INDEX_CORRUPTED: SqlState = SqlState::of("XX002");

/// Runs the migration, unless a node has finished it. Several nodes can run it at the same time.
pub(super) async fn run(database: &Arc<Database>, catalog: &CatalogSnapshot, pid: i32) -> Result<()> {
    let tables: Vec<_> = catalog.relations.values().filter(|table| computed_indexes(table).next().is_some()).cloned().collect();
    if tables.is_empty() || database.catalog.has_migrated(MIGRATION).await? {
        return Ok(());
    }
    for table in tables {
        let user = catalog.role(ROOT_ROLE_OID).map(|root| root.name.clone()).unwrap_or_default();
        let (Some(own), Some(schema)) = (catalog.databases.get(&table.database), catalog.schemas.get(&table.schema)) else { continue };
        let parameters = vec![("default_transaction_read_only".into(), "off".into()), ("statement_timeout".into(), "0".into())];
        let start = SessionStart { user, database: own.name.clone(), parameters, client: String::new(), facts: vec![] };
        let mut session = Session::open(database.clone(), start, pid).await?;
        let outcome = verify(&mut session, &schema.name, &table).await;
        session.close().await;
        outcome?;
    }
    database.catalog.mark_migrated(MIGRATION).await
}

fn computed_indexes(relation: &RelationDescriptor) -> impl Iterator<Item = &IndexDescriptor> {
    relation.table().into_iter().flat_map(|table| {
        let has_expression =
            |index: &IndexDescriptor| index.declared().iter().any(|key| table.column(key.column).is_some_and(|c| c.index_expression));
        table.indexes.iter().filter(move |index| index.state == IndexState::Public && (index.predicate.is_some() || has_expression(index)))
    })
}

async fn verify(session: &mut Session, schema: &str, table: &RelationDescriptor) -> Result<()> {
    for index in computed_indexes(table) {
        let mut outcome = session.simple_query(&format!("SELECT pg_catalog.bt_index_check({}::oid)", index.oid), &mut Discard).await;
        if outcome.as_ref().is_err_and(|error| error.code == INDEX_CORRUPTED) {
            tracing::warn!(table = table.name, index = index.name, "rebuilding an index that disagrees with its table");
            outcome = session.simple_query(&format!("REINDEX INDEX {}.{}", quote(schema), quote(&index.name)), &mut Discard).await;
        }
        match outcome {
            Err(error) if is_temporary(&error) => return Err(error),
            Err(error) => tracing::warn!(table = table.name, index = index.name, %error, "an index is not verified: run meridian check"),
            Ok(()) => {}
        }
    }
    Ok(())
}

/// Whether another attempt can succeed: the classes of connections, conflicts, resources and interruptions.
fn is_temporary(error: &SqlError) -> bool {
    ["08", "40", "53", "57", "58"].iter().any(|class| error.code.as_str().starts_with(class))
}

/// Takes results that no client waits for.
struct Discard;

#[async_trait]
impl ResultSink for Discard {
    async fn begin(&mut self, _: &Arc<[Field]>) -> Result<()> {
        Ok(())
    }
    async fn rows(&mut self, _: &[Datum], _: Io<'_>) -> Result<()> {
        Ok(())
    }
    async fn empty_rows(&mut self, _: usize) -> Result<()> {
        Ok(())
    }
    async fn complete(&mut self, _: &str) -> Result<()> {
        Ok(())
    }
    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }
    async fn notice(&mut self, _: &'static str, _: &SqlError) -> Result<()> {
        Ok(())
    }
    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        Ok(())
    }
    async fn copy_data(&mut self, _: Bytes) -> Result<()> {
        Ok(())
    }
    async fn copy_done(&mut self) -> Result<()> {
        Ok(())
    }
    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        Ok(())
    }
    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Ok(None)
    }
    fn mark(&mut self) {}
    fn rewind(&mut self) -> bool {
        true
    }
}
