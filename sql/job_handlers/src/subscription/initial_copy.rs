//! Copies the tables of a subscription that have no rows from the publisher yet.
//!
//! A temporary slot gives a snapshot and its LSN. Each table is one transaction, so an interrupted copy goes on with the tables that are left.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::FutureExt;

use super::worker::Worker;
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::replication::state::{self, Position, Tables};
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::check::columns;
use crate::session::Session;
use crate::session::api::{Field, ResultSink};
use crate::session::internal::TextRows;
use crate::types::{Datum, Io};
use meridian_sql_logical_replication::pgoutput::Lsn;
use meridian_sql_logical_replication::publisher::{Publisher, RemoteTable, local_table, remote_tables};

/// Rows that have arrived are joined up to this size.
const CHUNK_BYTES: usize = 64 << 10;

impl Worker {
    pub(super) async fn copy_tables(
        &mut self,
        session: &mut Session,
        publisher: &mut dyn Publisher,
        position: Position,
        tables: &mut Tables,
    ) -> Result<()> {
        let catalog = self.database.catalog.present().await?;
        if tables.iter().all(|(table, from)| from.is_some() || !catalog.relations.contains_key(table)) {
            return Ok(());
        }
        let slot = quote(&format!("meridian_copy_{}_{:x}", self.subscription.id, self.database.kv().now().as_raw()));
        publisher.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ").await?;
        let created = publisher.query(&format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT")).await?.concat();
        let snapshot: Lsn = created.get(1).cloned().flatten().unwrap_or_default().parse()?;
        let mut published = remote_tables(publisher, &self.subscription).await?;
        // A row that takes its region from a parent needs that parent first.
        published.sort_by_cached_key(|remote| {
            let local = local_table(&catalog, self.of, &remote.schema, &remote.name).ok().map(|table| table.id);
            std::iter::successors(local, |table| Some(catalog.relations.get(table)?.region_key()?.1.referenced_table)).count()
        });
        for remote in published {
            let found = local_table(&catalog, self.of, &remote.schema, &remote.name).ok();
            let Some(local) = found.filter(|local| tables.get(&local.id) == Some(&None)) else { continue };
            tables.insert(local.id, Some(snapshot.0));
            self.copy_table(session, publisher, (&remote, local), position, tables).await.map_err(|mut error| {
                error.fields().context = Some(format!("While copying table \"{}.{}\"", remote.schema, remote.name));
                error
            })?;
            self.note_progress().await?;
        }
        publisher.query("COMMIT").await?;
        publisher.query(&format!("DROP_REPLICATION_SLOT {slot}")).await?;
        match tables.iter().filter(|(_, from)| from.is_none()).find_map(|(table, _)| catalog.relations.get(table)) {
            Some(left) => {
                let error = SqlError::new(SqlState::UNDEFINED_TABLE, format!("table \"{}\" is not published any more", left.name));
                Err(error.hint("Run ALTER SUBSCRIPTION ... REFRESH PUBLICATION."))
            }
            None => Ok(()),
        }
    }

    /// `tables` is stored in the same transaction.
    async fn copy_table(
        &self,
        session: &mut Session,
        publisher: &mut dyn Publisher,
        (remote, local): (&RemoteTable, &RelationDescriptor),
        position: Position,
        tables: &Tables,
    ) -> Result<()> {
        let is_generated = |name: &&String| columns(local).iter().any(|column| column.name == **name && column.generated.is_some());
        let names: Vec<&str> = remote.columns.iter().filter(|name| !is_generated(name)).map(String::as_str).collect();
        publisher.start_copy(&remote.copy_out(&names)).await?;
        let list = names.into_iter().map(quote).collect::<Vec<_>>().join(", ");
        let list = if list.is_empty() { list } else { format!("({list})") };
        session.simple_query("BEGIN; SET CONSTRAINTS ALL DEFERRED", &mut TextRows::default()).await?;
        let copy_in = format!("COPY {}.{} {list} FROM STDIN", quote(&remote.schema), quote(&remote.name));
        session.simple_query(&copy_in, &mut CopySource { publisher, has_read: false, is_done: false }).await?;
        let txn = session.kv_transaction();
        self.lock_position(txn, position).await?;
        let name = self.subscription.id.to_be_bytes();
        if state::lock::<Tables>(txn, &name).await?.is_none_or(|stored| stored.get(&local.id) != Some(&None)) {
            return Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, "another node has copied the table"));
        }
        state::write(txn, &name, Some(tables))?;
        session.simple_query("COMMIT", &mut TextRows::default()).await
    }
}

/// Feeds the publisher's `COPY … TO STDOUT` to a `COPY … FROM STDIN`.
struct CopySource<'p> {
    publisher: &'p mut dyn Publisher,
    has_read: bool,
    is_done: bool,
}

#[async_trait]
impl ResultSink for CopySource<'_> {
    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        let mut chunk = BytesMut::new();
        self.has_read = true;
        while !self.is_done && chunk.len() < CHUNK_BYTES {
            let next = if chunk.is_empty() { Some(self.publisher.receive().await) } else { self.publisher.receive().now_or_never() };
            match next.transpose()? {
                Some(Some(row)) => chunk.extend_from_slice(&row),
                Some(None) => self.is_done = true,
                None => break,
            }
        }
        Ok((!chunk.is_empty()).then(|| chunk.freeze()))
    }
    fn mark(&mut self) {}
    fn rewind(&mut self) -> bool {
        !self.has_read
    }
    async fn begin(&mut self, _: &Arc<[Field]>) -> Result<()> {
        Ok(())
    }
    async fn rows(&mut self, _: &[Datum], _: Io<'_>) -> Result<()> {
        Ok(())
    }
    async fn complete(&mut self, _: &str) -> Result<()> {
        Ok(())
    }
}
