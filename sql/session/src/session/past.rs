//! What a dump of the past needs: a time as the name of a snapshot, and a way into a database that was dropped since.
//!
//! A client cannot connect to a dropped database. It connects to a new one of the same name, and a transaction from before that one existed reads the
//! database that had the name then.

use meridian_clock::Timestamp;
use sqlparser::ast::{Expr, Value};

use super::Session;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::{Members, Privileges, Rights};

/// Whether the name of a snapshot is a date with a time of day. A relative time would give each worker of `pg_dump --jobs` another snapshot.
pub(super) fn is_absolute_time(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_digit()) && name.contains(':') && name.contains('-') && !name.contains(['\'', '\\'])
}

impl Session {
    /// The timestamp that `AS OF SYSTEM TIME` gives for this text.
    pub(super) async fn snapshot_at_time(&mut self, time: &str) -> Result<Timestamp> {
        Box::pin(self.system_time(&Expr::Value(Value::SingleQuotedString(time.to_owned()).into()))).await
    }

    /// If the session's database is not in `past`, the transaction reads the one with its name there. The role needs CONNECT on that one, then and now.
    /// A dropped database has no present privileges, so only the members of its owner may read it.
    pub(super) fn enter_former_database(&mut self, past: &CatalogSnapshot) -> Result<()> {
        let (present, connected, role) = (self.db.catalog.latest(), self.env.connected, self.env.role);
        let found = uses::unnoted(|| {
            let former = past.database_named(&self.env.database).filter(|_| !past.databases.contains_key(&connected))?;
            let may_connect = |catalog: &CatalogSnapshot| match catalog.databases.get(&former.id) {
                Some(database) => !Rights::new(catalog, former.id, role).on_database(database, Privileges::CONNECT).is_empty(),
                None => Members { catalog, database: former.id }.has_privileges_of(role, former.owner),
            };
            Some((former.id, may_connect(past) && may_connect(&present)))
        });
        let Some((former, is_allowed)) = found else { return Ok(()) };
        if !is_allowed {
            let message = format!("permission denied for database \"{}\"", self.env.database);
            let detail =
                "Another database had this name at that time. Reading it needs CONNECT, or the role of its owner if it was dropped.";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).detail(detail));
        }
        (self.database, self.env.former) = (former, Some(former));
        self.env.refresh();
        Ok(())
    }

    /// The transaction that has entered a former database is over.
    pub(super) fn leave_former_database(&mut self) {
        if self.env.former.take().is_some() {
            self.database = self.env.connected;
            self.env.refresh();
        }
    }
}
