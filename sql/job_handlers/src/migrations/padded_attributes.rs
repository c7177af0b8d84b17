//! The migration that marks trailing blanks in stored composite values ([`crate::types::Record::composite`]).
//!
//! A value that an earlier release has stored has no mark, and its keys contain the blanks. So each table that may hold such a value is
//! rewritten with its indexes, in one transaction. If a unique key then has duplicates, the table stays as it is and the node logs the key.

use std::pin::pin;
use std::sync::Arc;

use meridian_sql_ddl::padded_columns;
use meridian_sql_jobs::Run;

use super::open_session;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::session::Database;
use crate::system_catalog::Lookup;
use crate::types::own::{self, Seen};

const MIGRATION: &str = "blank-padded attributes of version 7";

/// Rewrites the tables that are left, and returns the number of failures. Several nodes can run it at the same time.
pub(super) async fn migrate_all(database: &Arc<Database>, run: &Run, catalog: &Arc<CatalogSnapshot>) -> Result<usize> {
    if database.catalog.has_migrated(MIGRATION).await? {
        return Ok(0);
    }
    let mut failures = 0;
    let tables: Vec<_> = catalog.relations.values().filter(|table| is_affected(catalog, table)).collect();
    for table in tables {
        let mark = format!("{MIGRATION}/{}", table.id);
        if database.catalog.has_migrated(&mark).await? {
            continue;
        }
        match Box::pin(rewrite(database, run, catalog, table.database, table.id)).await {
            Ok(()) => database.catalog.mark_migrated(&mark).await?,
            Err(error) => {
                let detail = error.more.as_ref().and_then(|more| more.detail.clone());
                run.cancel_token().check()?;
                tracing::warn!(table = table.name, %error, detail, "a table with bpchar attributes is not rewritten, and will be tried again");
                failures += 1;
            }
        }
    }
    if failures == 0 {
        database.catalog.mark_migrated(MIGRATION).await?;
    }
    Ok(failures)
}

fn is_affected(catalog: &Arc<CatalogSnapshot>, relation: &RelationDescriptor) -> bool {
    let has_own_types = relation.table().is_some_and(|table| table.columns.iter().any(|column| column.ty.is_own()));
    let seen = || Seen::of(Arc::new(Lookup::new(catalog.clone(), relation.database)));
    has_own_types && own::within_now(&seen(), || !padded_columns(relation).is_empty())
}

async fn rewrite(database: &Arc<Database>, run: &Run, catalog: &CatalogSnapshot, within: Oid, table: Oid) -> Result<()> {
    let mut session = open_session(database, run, catalog, within)?;
    let types = session.own_types();
    let outcome = own::within(&types, pin!(session.mark_padded_attributes(table))).await;
    session.close().await;
    outcome
}
