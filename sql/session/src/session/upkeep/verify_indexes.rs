//! The migration that rebuilds indexes whose expressions an earlier release computed wrongly.
//!
//! Corrections of `NULLIF`, `IN` and some literals changed the values of a few expressions. So each index with an expression or a predicate is
//! compared with its table once, after all nodes have the corrections.
//!
//! ```text
//!   public ── agrees ──────────────────────────────────────────▶ marked as verified
//!      └──── disagrees ──▶ invalid ── REINDEX ──▶ public ──────▶ marked as verified
//! ```
//! Each arrow is a transaction. No query reads an invalid index, so a rebuild that fails or is interrupted leaves no wrong answers behind.

use std::pin::pin;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::controls::{self, Control};
use meridian_sql_jobs::Run;

use super::present_catalog;
use super::upgrade::open_session;
use crate::catalog::descriptor::{IndexDescriptor, IndexState, RelationDescriptor, TableDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::session::api::{Field, ResultSink};
use crate::session::{Database, Session};
use crate::types::{Datum, Io, own};

const MIGRATION: &str = "expression indexes of version 7";
/// What `bt_index_check` raises for an index that disagrees with its table.
const INDEX_CORRUPTED: SqlState = SqlState::of("XX002");
/// The class of the errors of an expression that fails on a stored row. An index cannot have the right entry for such a row.
const DATA_EXCEPTION: &str = "22";

/// Verifies or rebuilds the indexes that are left, and returns the number of failures. Several nodes can run it at the same time.
pub(super) async fn verify_all(database: &Arc<Database>, run: &Run, catalog: &CatalogSnapshot) -> Result<usize> {
    let indexes: Vec<_> = catalog.relations.values().flat_map(|table| suspects(table).map(move |index| (table, index))).collect();
    if indexes.is_empty() {
        return Ok(0);
    }
    let is_finished = database.catalog.has_migrated(MIGRATION).await?;
    let mut failures = 0;
    for (table, index) in indexes {
        if !index.needs_rebuild() && (is_finished || database.catalog.has_migrated(&mark_of(index)).await?) {
            continue;
        }
        if let Err(error) = Box::pin(migrate(database, run, catalog, table, index)).await {
            let name = qualified_name(catalog, table, index);
            run.cancel_token().check()?;
            tracing::warn!(table = table.name, index = name, %error, "an index is not verified, and will be tried again");
            failures += 1;
        }
    }
    if failures == 0 && !is_finished {
        database.catalog.mark_migrated(MIGRATION).await?;
    }
    Ok(failures)
}

/// The name of the mark that an index is verified.
fn mark_of(index: &IndexDescriptor) -> String {
    format!("{MIGRATION}/{}", index.oid)
}

fn suspects(relation: &RelationDescriptor) -> impl Iterator<Item = &IndexDescriptor> {
    relation.table().into_iter().flat_map(|table| table.indexes.iter().filter(move |index| is_suspect(table, index)))
}

fn is_suspect(table: &TableDescriptor, index: &IndexDescriptor) -> bool {
    let has_expression = index.declared().iter().any(|key| table.column(key.column).is_some_and(|column| column.index_expression));
    let is_read = index.state == IndexState::Public && !index.is_noted();
    index.needs_rebuild() || (is_read && (index.predicate.is_some() || has_expression))
}

async fn migrate(
    database: &Arc<Database>,
    run: &Run,
    catalog: &CatalogSnapshot,
    table: &RelationDescriptor,
    index: &IndexDescriptor,
) -> Result<()> {
    let mut session = open_session(database, run, catalog, table.database)?;
    let outcome = verify_or_rebuild(&mut session, table, index).await;
    session.close().await;
    outcome?;
    database.catalog.mark_migrated(&mark_of(index)).await
}

async fn verify_or_rebuild(session: &mut Session, table: &RelationDescriptor, index: &IndexDescriptor) -> Result<()> {
    let mut found = Ok(());
    if !index.needs_rebuild() {
        found = session.simple_query(&format!("SELECT pg_catalog.bt_index_check({}::oid)", index.oid), &mut Discard).await;
        match &found {
            Ok(()) => return Ok(()),
            Err(error) if disagrees(error) && !controls::off(Control::InvalidIndexes) => {
                own::within(&session.env.types.clone(), pin!(session.invalidate_index(table.id, index.id))).await?
            }
            Err(_) => {}
        }
    }
    // An index that was dropped or rebuilt in the meantime no longer has its id.
    let catalog = present_catalog(&session.db).await?;
    let Some(table) = catalog.relations.get(&table.id) else { return Ok(()) };
    let Some(index) = suspects(table).find(|present| present.id == index.id) else { return Ok(()) };
    if !index.needs_rebuild() && !found.as_ref().is_err_and(disagrees) {
        return found;
    }
    let name = qualified_name(&catalog, table, index);
    tracing::warn!(table = table.name, index = name, "rebuilding an index that disagrees with its table");
    session.simple_query(&format!("REINDEX INDEX {name}"), &mut Discard).await
}

/// An index of one partition has its name and its schema from that partition.
fn qualified_name(catalog: &CatalogSnapshot, table: &RelationDescriptor, index: &IndexDescriptor) -> String {
    let holder = index.only.as_ref().and_then(|only| catalog.relations.get(&only.relation)).map_or(table, |partition| &**partition);
    let name = holder.partition.as_ref().and_then(|of| of.indexes.get(&index.oid)).map_or(&index.name, |own| &own.name);
    format!("{}.{}", quote(catalog.schemas.get(&holder.schema).map_or("", |schema| &schema.name)), quote(name))
}

fn disagrees(error: &SqlError) -> bool {
    error.code == INDEX_CORRUPTED || error.code.as_str().starts_with(DATA_EXCEPTION)
}

/// Takes results that no client waits for.
pub(in crate::session) struct Discard;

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
