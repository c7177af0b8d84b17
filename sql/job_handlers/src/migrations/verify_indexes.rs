//! The migration that rebuilds indexes whose expressions an earlier release computed wrongly.
//!
//! Corrections of `NULLIF`, `IN` and some literals changed the values of a few expressions. So each index with an expression or a predicate is
//! compared with its table once, after all nodes have the corrections. Version 11 repeats that for indexes that use regular expressions
//! or `to_tsvector`.
//!
//! ```text
//!   public ── agrees ──────────────────────────────────────────▶ marked as verified
//!      └──── disagrees ──▶ invalid ── REINDEX ──▶ public ──────▶ marked as verified
//! ```
//! Each arrow is a transaction. No query reads an invalid index, so a rebuild that fails or is interrupted leaves no wrong answers behind.

use std::pin::pin;
use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_sql_jobs::Run;

use super::open_session;
use crate::catalog::descriptor::{IndexDescriptor, IndexState, RelationDescriptor, TableDescriptor};
use crate::catalog::routine::{Body, pinned_in};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::session::internal::Discard;
use crate::session::{Database, Session};
use crate::types::own;

/// One verification of indexes.
pub(super) struct Migration {
    /// The name of its mark in the catalog.
    name: &'static str,
    /// Which of the indexes with an expression or a predicate it verifies.
    covers: fn(&CatalogSnapshot, &RelationDescriptor, &IndexDescriptor) -> bool,
}

pub(super) const OF_VERSION_7: Migration = Migration { name: "expression indexes of version 7", covers: |_, _, _| true };
pub(super) const OF_REGULAR_EXPRESSIONS: Migration = Migration { name: "regular expressions of version 10", covers: may_use_pattern };

/// What `bt_index_check` raises for an index that disagrees with its table.
pub(super) const INDEX_CORRUPTED: SqlState = SqlState::of("XX002");
/// The class of the errors of an expression that fails on a stored row. An index cannot have the right entry for such a row.
const DATA_EXCEPTION: &str = "22";

/// Verifies or rebuilds the indexes that are left, and returns the number of failures. Several nodes can run it at the same time.
pub(super) async fn verify_all(database: &Arc<Database>, run: &Run, catalog: &CatalogSnapshot, migration: &Migration) -> Result<usize> {
    let mut indexes: Vec<_> = catalog.relations.values().flat_map(|table| suspects(table).map(move |index| (table, index))).collect();
    indexes.retain(|(table, index)| (migration.covers)(catalog, table, index));
    if indexes.is_empty() {
        return Ok(0);
    }
    let is_finished = database.catalog.has_migrated(migration.name).await?;
    let mut failures = 0;
    for (table, index) in indexes {
        let mark = format!("{}/{}", migration.name, index.oid);
        if !index.needs_rebuild() && (is_finished || database.catalog.has_migrated(&mark).await?) {
            continue;
        }
        if let Err(error) = Box::pin(migrate(database, run, catalog, table, index, &mark)).await {
            let name = qualified_name(catalog, table, index);
            run.cancel_token().check()?;
            tracing::warn!(table = table.name, index = name, %error, "an index is not verified, and will be tried again");
            failures += 1;
        }
    }
    if failures == 0 && !is_finished {
        database.catalog.mark_migrated(migration.name).await?;
    }
    Ok(failures)
}

/// Whether the index, or the body of a routine that it names, has a function or an operator that may take a regular expression,
/// or parses a document, whose tags version 10 read differently, or may be `split_part` of `citext`.
fn may_use_pattern(catalog: &CatalogSnapshot, relation: &RelationDescriptor, index: &IndexDescriptor) -> bool {
    const SIGNS: &[&str] = &["regex", "substring", "similar", "~", "tsvector", "split_part"];
    let has_sign = |text: &String| {
        let text = text.to_ascii_lowercase();
        SIGNS.iter().any(|sign| text.contains(sign))
    };
    let calls_one = |text: &String| {
        pinned_in(text).filter_map(|oid| catalog.routine(oid)).any(|routine| match &routine.body {
            Body::Source(body) | Body::Return(body) => has_sign(body),
            Body::Atomic(statements) => statements.iter().any(has_sign),
            Body::Aggregate(_) | Body::MovingAggregate { .. } => false,
        })
    };
    let columns = index.keys.iter().filter_map(|key| relation.table()?.column(key.column)).filter(|column| column.index_expression);
    columns.filter_map(|column| column.generated.as_ref()).chain(&index.predicate).any(|text| has_sign(text) || calls_one(text))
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
    mark: &str,
) -> Result<()> {
    let mut session = open_session(database, run, catalog, table.database)?;
    let outcome = verify_or_rebuild(&mut session, table, index).await;
    session.close().await;
    outcome?;
    database.catalog.mark_migrated(mark).await
}

async fn verify_or_rebuild(session: &mut Session, table: &RelationDescriptor, index: &IndexDescriptor) -> Result<()> {
    let mut found = Ok(());
    if !index.needs_rebuild() {
        found = session.simple_query(&format!("SELECT pg_catalog.bt_index_check({}::oid)", index.oid), &mut Discard).await;
        match &found {
            Ok(()) => return Ok(()),
            Err(error) if disagrees(error) && !Control::InvalidIndexes.is_off() => {
                own::within(&session.own_types(), pin!(session.invalidate_index(table.id, index.id))).await?
            }
            Err(_) => {}
        }
    }
    // An index that was dropped or rebuilt in the meantime no longer has its id.
    let catalog = session.gateway().catalog.present().await?;
    let Some(table) = catalog.relations.get(&table.id) else { return Ok(()) };
    let Some(index) = suspects(table).find(|present| present.id == index.id) else { return Ok(()) };
    if !index.needs_rebuild() && !found.as_ref().is_err_and(disagrees) {
        return found;
    }
    rebuild(session, &catalog, table, index).await
}

pub(super) async fn rebuild(
    session: &mut Session,
    catalog: &CatalogSnapshot,
    table: &RelationDescriptor,
    index: &IndexDescriptor,
) -> Result<()> {
    let name = qualified_name(catalog, table, index);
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
