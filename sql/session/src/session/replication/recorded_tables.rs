//! Starts the recording of a database after an upgrade, and that of the tables which a slot streams without a publication.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_sql_logical_replication::outbound::consumer::RecordedTables;

use crate::catalog::descriptor::Oid;
use crate::catalog::replication::recording::SlotTables;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::Descriptor;
use crate::error::{Result, SqlError};
use crate::session::Database;
use crate::session::ddl::Change;
use crate::session::internal::{TextRows, open_session};

/// Turns the recording of a database on, and edits the tables of its slots. It waits for the writers of the added tables: without a limit
/// if `is_patient`, and else it fails with `55P03` after a second.
pub fn edit<'d>(
    database: &'d Arc<Database>,
    (of, is_patient): (Oid, bool),
    edit: impl Fn(&mut SlotTables) + Send + Sync + 'static,
) -> BoxFuture<'d, Result<()>> {
    let edited = move |catalog: &Arc<CatalogSnapshot>| {
        let mut descriptor = catalog.databases.get(&of)?.as_ref().clone();
        edit(descriptor.replication.recording.get_or_insert_default());
        Some(Descriptor::Database(descriptor))
    };
    Box::pin(async move {
        let catalog = database.catalog.present().await?;
        edited(&catalog).ok_or_else(|| SqlError::internal("the publications of a database cannot be read"))?;
        let mut session = open_session(database, &catalog, of).await?;
        if !is_patient {
            session.simple_query("SET lock_timeout = '1s'", &mut TextRows::default()).await?;
        }
        let outcome = session.change_catalog_online(Change::Pin(Arc::new(move |catalog| Ok(edited(catalog))))).await;
        session.close().await;
        outcome
    })
}

impl RecordedTables for Database {
    fn try_edit(self: Arc<Self>, database: Oid, change: Box<dyn Fn(&mut SlotTables) + Send + Sync>) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move { edit(&self, (database, false), change).await })
    }
}
