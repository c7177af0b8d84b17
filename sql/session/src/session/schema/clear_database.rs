//! Before a database is dropped or renamed: nobody else may be connected to it, on any node.
//!
//! As in PostgreSQL, sessions that are about to end are waited for, and `WITH (FORCE)` ends the others.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError, SqlState};
use crate::session::Session;
use crate::session::database::Database;
use crate::session::monitoring::peers::{Signal, Signalled};

/// How long sessions get to end.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often they are looked for meanwhile.
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Session {
    /// Sees to it that nobody else is connected to a database.
    ///
    /// # Errors
    /// `55006`, when somebody is and stays.
    pub(in crate::session) async fn clear_database(&mut self, name: &str, force: bool) -> Result<()> {
        let asking = Asking { db: self.db.clone(), pid: self.pid, role: self.env.role };
        self.cancel.clone().run(asking.wait_until_clear(name, force)).await?
    }
}

/// The session that wants the database for itself.
struct Asking {
    db: Arc<Database>,
    pid: i32,
    role: Oid,
}

impl Asking {
    async fn wait_until_clear(&self, name: &str, force: bool) -> Result<()> {
        let patience = Instant::now() + PATIENCE;
        let mut told = vec![];
        loop {
            let others = self.others_in(name).await;
            if others.is_empty() {
                return Ok(());
            }
            for pid in others.iter().filter(|_| force) {
                if !told.contains(pid) {
                    self.end_for_drop(*pid).await?;
                    told.push(*pid);
                }
            }
            if Instant::now() >= patience {
                let detail = match others.len() {
                    1 => "There is 1 other session using the database.".to_owned(),
                    many => format!("There are {many} other sessions using the database."),
                };
                let message = format!("database \"{name}\" is being accessed by other users");
                return Err(SqlError::new(SqlState::OBJECT_IN_USE, message).detail(detail));
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// The other sessions in a database, by process id.
    async fn others_in(&self, name: &str) -> Vec<i32> {
        let mut all = self.db.roster.everywhere(self.pid).await;
        // A TTL job ends by itself when its table is gone.
        all.retain(|session| !(crate::session::api::is_background_pid(session.pid) && session.application.starts_with("row TTL")));
        all.iter().filter(|session| session.database == name && session.pid != self.pid).map(|session| session.pid).collect()
    }

    async fn end_for_drop(&self, pid: i32) -> Result<()> {
        let refused = |who: &str| {
            let message = format!("must be {who} to terminate the sessions in the database");
            Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
        };
        match self.db.roster.signal(&self.db.catalog.latest(), pid, Signal::End, self.role).await {
            Signalled::Done | Signalled::NoSession | Signalled::Silence => Ok(()),
            Signalled::OnlySuperusers => refused("a superuser"),
            Signalled::OnlyMembers => refused("a member of their roles"),
        }
    }
}
