//! What a dump of the past needs: a time as the name of a snapshot, sequences that cover its rows, and a way into a database that was dropped since.
//!
//! A client cannot connect to a dropped database. It connects to a new one of the same name, and a transaction from before that one existed reads the
//! database that had the name then.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::Timestamp;
use meridian_txn::api::{Columns, CountState, Get, Got, TxnOptions};
use sqlparser::ast::{Expr, Value};

use crate::catalog::descriptor::RelationKind;
use crate::catalog::locality::regional_sequence::Counters;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::{system, uses};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::{Asked, SystemTables};
use crate::functions::SessionView;
use crate::rights::{Members, Privileges, Rights};
use crate::session::access::history_access::may_read_history;
use crate::session::{Database, Session};
use crate::types::Datum;

/// Whether the name of a snapshot is a date with a time of day. A relative time would give each worker of `pg_dump --jobs` another snapshot.
pub(in crate::session) fn is_absolute_time(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_digit()) && name.contains(':') && name.contains('-') && !name.contains(['\'', '\\'])
}

impl Session {
    /// The timestamp that `AS OF SYSTEM TIME` gives for this text.
    pub(in crate::session) async fn snapshot_at_time(&mut self, time: &str) -> Result<Timestamp> {
        let at = Box::pin(self.system_time(&Expr::Value(Value::SingleQuotedString(time.to_owned()).into()))).await?;
        self.env.snapshot_time = Some(at);
        Ok(at)
    }

    /// The system tables of a transaction whose snapshot was given as a time; `None` in any other.
    pub(in crate::session) fn system_tables_at_time(&self) -> Option<Arc<dyn SystemTables>> {
        let at =
            self.env.snapshot_time.filter(|at| self.txn.as_ref().is_some_and(|txn| txn.in_the_past && txn.kv.read_timestamp() == *at))?;
        Some(Arc::new(PastSequences { db: self.db.clone(), at }))
    }

    /// If the session's database is not in `past`, the transaction reads the one with its name there. The role needs CONNECT on that one and the right
    /// to read its past, then and now.
    /// A dropped database has no present privileges, so only the members of its owner may read it.
    pub(in crate::session) fn enter_former_database(&mut self, past: &CatalogSnapshot) -> Result<()> {
        let (present, connected, role) = (self.db.catalog.latest(), self.env.connected, self.env.role);
        let found = uses::unnoted(|| {
            let former = past.database_named(&self.env.database).filter(|_| !past.databases.contains_key(&connected))?;
            let may_connect = |catalog: &CatalogSnapshot| match catalog.databases.get(&former.id) {
                Some(database) => {
                    !Rights::new(catalog, former.id, role).on_database(database, Privileges::CONNECT).is_empty()
                        && may_read_history(catalog, former.id, role)
                }
                None => Members { catalog, database: former.id }.has_privileges_of(role, former.owner),
            };
            Some((former.id, may_connect(past) && may_connect(&present)))
        });
        let Some((former, is_allowed)) = found else { return Ok(()) };
        if !is_allowed {
            let message = format!("permission denied for database \"{}\"", self.env.database);
            let detail = "Another database had this name at that time. Reading it needs CONNECT and the right to read its past, or the role of its owner if it was dropped.";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).detail(detail));
        }
        (self.database, self.env.former) = (former, Some(former));
        self.env.refresh();
        Ok(())
    }

    /// The transaction that has entered a former database is over.
    pub(in crate::session) fn leave_former_database(&mut self) {
        if self.env.former.take().is_some() {
            self.database = self.env.connected;
            self.env.refresh();
        }
    }
}

/// Sequences show their present state, which a `RESTART` may have set behind the rows of the past. Here each shows the further of both states.
struct PastSequences {
    db: Arc<Database>,
    at: Timestamp,
}

#[async_trait]
impl SystemTables for PastSequences {
    async fn rows(
        &self,
        table: &'static str,
        asked: &[Asked],
        catalog: &Arc<CatalogSnapshot>,
        session: &SessionView,
    ) -> Result<Vec<Vec<Datum>>> {
        let mut rows = SystemTables::rows(&*self.db.system, table, asked, catalog, session).await?;
        if table != system::SEQUENCE_STATES.name {
            return Ok(rows);
        }
        let mut txn = self.db.kv.begin(TxnOptions { read_only: true, as_of: Some(self.at), ..TxnOptions::default() });
        for row in &mut rows {
            let [Datum::Oid(oid), Datum::Int8(last), Datum::Int8(ahead), Datum::Bool(called)] = &mut row[..] else { continue };
            let Some(relation) = catalog.relations.get(&*oid) else { continue };
            let RelationKind::Sequence(sequence) = &relation.kind else { continue };
            let gets = Counters::of(relation).keys().into_iter().map(|key| Get { key, columns: Columns::All, lock: None }).collect();
            for got in txn.get(gets).await? {
                let Got::Value(Some(stored)) = got else { continue };
                let (then, progress) =
                    (CountState::decode(&stored)?, |last: i64| i128::from(last) * i128::from(sequence.increment.signum()));
                if (progress(then.last), then.called) > (progress(*last), *called) {
                    (*last, *ahead, *called) = (then.last, 0, then.called);
                }
            }
        }
        Ok(rows)
    }

    fn add_columns_of_18(&self, table: &str, rows: &mut [Vec<Datum>], catalog: &Arc<CatalogSnapshot>, session: &SessionView) -> Result<()> {
        SystemTables::add_columns_of_18(&*self.db.system, table, rows, catalog, session)
    }
}
