//! Sessions that no client has opened.

use std::sync::Arc;

use meridian_sql_jobs::{Job, Run};
use meridian_txn::api::TxnOptions;

use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::functions::quote_ident;
use crate::session::api::{SessionStart, background_pid};
use crate::session::{Database, Session};

/// The process id of [`open_session`]. Clients and jobs have positive ones.
const INTERNAL_PID: i32 = -1;

/// These override the stored settings of a role or a database, which are meant for clients.
const SETTINGS: [(&str, &str); 7] = [
    ("default_transaction_quality_of_service", "background"),
    ("default_transaction_read_only", "off"),
    ("default_transaction_max_staleness", "0"),
    ("default_transaction_use_follower_reads", "off"),
    ("statement_timeout", "0"),
    ("transaction_timeout", "0"),
    ("lock_timeout", "0"),
];

/// The process id of a job's sessions.
pub(in crate::session) fn job_pid(job: &Job) -> i32 {
    job.node.zip(job.slot).map_or(INTERNAL_PID, |(node, slot)| background_pid(node.0, slot.into()))
}

/// A table's name in the description of a job.
pub(in crate::session) fn table_name(catalog: &CatalogSnapshot, table: &RelationDescriptor) -> String {
    format!("{}.{}", quote_ident(catalog.schemas.get(&table.schema).map_or("", |schema| &schema.name)), quote_ident(&table.name))
}

impl Session {
    /// A session that works for a role in a database, whether the role may log in there or not.
    pub(super) fn open_background(
        db: &Arc<Database>,
        catalog: &CatalogSnapshot,
        (role, database): (Oid, Oid),
        settings: &[(&str, &str)],
        pid: i32,
    ) -> Result<Self> {
        let found = catalog.role(role).zip(catalog.databases.get(&database));
        let (role, database) = found.ok_or_else(|| SqlError::internal("a job's role or database vanished"))?;
        let parameters = SETTINGS.iter().chain(settings).map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let start = SessionStart { user: role.name.clone(), database: database.name.clone(), parameters, ..SessionStart::default() };
        Session::open_admitted(db.clone(), catalog, (role, database), &start, pid)
    }

    /// [`Session::open_background`] for a job. The session's statements fail once the run is asked to stop.
    pub(in crate::session) fn open_for_job(
        (db, run): (&Arc<Database>, &Run),
        catalog: &CatalogSnapshot,
        role_and_database: (Oid, Oid),
        settings: &[(&str, &str)],
    ) -> Result<Self> {
        run.cancel_token().check()?;
        let session = Session::open_background(db, catalog, role_and_database, settings, job_pid(&run.job))?;
        run.stop_with(Some(&session.cancel));
        Ok(session)
    }
}

pub(in crate::session) async fn present_catalog(database: &Database) -> Result<Arc<CatalogSnapshot>> {
    let mut txn = database.kv().begin(TxnOptions { read_only: true, ..TxnOptions::default() });
    let catalog = database.catalog.snapshot(txn.as_mut()).await;
    txn.rollback().await;
    catalog
}

/// A session of the superuser in the database `oid`, without the stored settings that would stop a schema change.
pub(in crate::session) async fn open_session(database: &Arc<Database>, catalog: &CatalogSnapshot, oid: Oid) -> Result<Session> {
    let user = catalog.role(ROOT_ROLE_OID).map(|root| root.name.clone()).unwrap_or_default();
    let name = catalog.databases.get(&oid).map(|database| database.name.clone()).unwrap_or_default();
    let settings = [("default_transaction_read_only", "off"), ("statement_timeout", "0"), ("lock_timeout", "0")];
    let parameters = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let start = SessionStart { user, database: name, parameters, ..SessionStart::default() };
    Session::open(database.clone(), start, INTERNAL_PID).await.map(Session::without_lag)
}
