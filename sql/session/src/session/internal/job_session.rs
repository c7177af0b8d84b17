//! Sessions that no client has opened.

use std::sync::Arc;

use meridian_sql_jobs::{Job, Outcome, Run};
use meridian_txn::Txn;

use crate::catalog::descriptor::{Oid, ROOT_ROLE_OID, RelationDescriptor};
use crate::catalog::locality::is_confined;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::functions::quote_ident;
use crate::session::api::{SessionStart, background_pid};
use crate::session::{Database, Session};
use crate::types::own::Seen;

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
pub fn job_pid(job: &Job) -> i32 {
    job.node.zip(job.slot).map_or(INTERNAL_PID, |(node, slot)| background_pid(node.0, slot.into()))
}

/// A table's name in the description of a job.
pub fn table_name(catalog: &CatalogSnapshot, table: &RelationDescriptor) -> String {
    format!("{}.{}", quote_ident(catalog.schemas.get(&table.schema).map_or("", |schema| &schema.name)), quote_ident(&table.name))
}

/// Records have replicas in every region, so an error must not quote the rows of a table that is confined to one.
pub fn storable_error(database: &Database, table: Oid, error: SqlError) -> SqlError {
    match !Outcome::is_transient(&error) && is_confined(&database.catalog.latest(), table) {
        true => SqlError::new(error.code, "the message is not stored, because the table is confined to its regions"),
        false => error,
    }
}

impl Session {
    /// The gateway of this session.
    pub fn gateway(&self) -> &Arc<Database> {
        &self.db
    }

    /// The user-defined types for `own::within`, which calls of schema changes outside a statement need.
    pub fn own_types(&self) -> Seen {
        self.env.types.clone()
    }

    /// Makes this the session that deletes the expired rows of `table`.
    pub fn expire_rows_of(&mut self, table: Oid) {
        self.env.ttl_table = Some(table);
        self.env.refresh();
    }

    /// The open transaction, for writes beside those of its statements.
    pub fn kv_transaction(&mut self) -> &mut Txn {
        self.transaction().kv.as_mut()
    }

    /// A session that works for a role in a database, whether the role may log in there or not.
    pub fn open_background(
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
    pub fn open_for_job(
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

/// A session of the superuser in the database `oid`, without the stored settings that would stop a schema change.
pub async fn open_session(database: &Arc<Database>, catalog: &CatalogSnapshot, oid: Oid) -> Result<Session> {
    let user = catalog.role(ROOT_ROLE_OID).map(|root| root.name.clone()).unwrap_or_default();
    let name = catalog.databases.get(&oid).map(|database| database.name.clone()).unwrap_or_default();
    let settings = [("default_transaction_read_only", "off"), ("statement_timeout", "0"), ("lock_timeout", "0")];
    let parameters = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let start = SessionStart { user, database: name, parameters, ..SessionStart::default() };
    Session::open(database.clone(), start, INTERNAL_PID).await.map(Session::without_lag)
}
