//! What an auditor asks about: changes of schemas, roles and rights.
//!
//! The session tells of a statement when its outcome is known and before its client is. What belongs to a transaction that goes on is said to be open: it counts once the
//! commit is told of, too. Each open change that is rolled back, alone or with its transaction, is told of again as a `rollback`.

use std::fmt;

use async_trait::async_trait;

use crate::ddl::command_tag;
use crate::error::{Result, SqlError};
use crate::front::{self, Parsed};
use crate::session::{Session, access::redact};

/// Bytes of a statement that are told.
const STATEMENT_BYTES_MAX: usize = 64 << 10;

/// Bytes of an open change that are kept to tell of its rollback.
const OPEN_STATEMENT_BYTES_MAX: usize = 1 << 10;

/// A change that the witness has heard of, and whose transaction is still open.
pub(in crate::session) struct OpenChange {
    command: &'static str,
    statement: String,
}

/// The actor of an event, and its outcome.
#[derive(Clone, Debug)]
pub struct Deed {
    /// `role`: roles and rights; `schema`: everything else that is defined; `commit`: of a transaction with such changes; `rollback`: of one of them.
    pub kind: &'static str,
    /// The user that logged in.
    pub user: String,
    /// The role that the session has taken on, if it is another.
    pub role: Option<String>,
    /// The client's address.
    pub client: String,
    /// Database.
    pub database: String,
    /// `pg_backend_pid()`.
    pub pid: i32,
    /// The command, as its answer names it.
    pub command: &'static str,
    /// The statement, without passwords.
    pub statement: String,
    /// Whether the transaction goes on, whose commit decides.
    pub open: bool,
    /// Why it failed.
    pub error: Option<SqlError>,
}

/// Where deeds are written down.
#[async_trait]
pub trait Witness: Send + Sync + fmt::Debug {
    /// Returns when the deed is written down.
    async fn note(&self, deed: Deed);
}

impl Session {
    /// Tells the witness, if there is one, of a schema change that has ended.
    pub(in crate::session) async fn tell_of(&mut self, parsed: &Parsed, outcome: &Result<()>) {
        let front::Statement::Ddl(ddl) = &parsed.statement else { return };
        let command = command_tag(ddl);
        let kind = if is_about_roles(command) { "role" } else { "schema" };
        if self.db.witness.get().is_some() && outcome.is_ok() && self.txn.is_some() {
            self.open_changes.push(OpenChange { command, statement: redact::condensed(parsed.text(), OPEN_STATEMENT_BYTES_MAX) });
        }
        self.tell(kind, command, parsed.text(), outcome).await;
    }

    /// Tells the witness that changes which it has heard of are there to stay.
    pub(in crate::session) async fn tell_of_commit(&mut self) {
        self.tell("commit", "COMMIT", "", &Ok(())).await;
    }

    /// Tells the witness of a commit that may or may not have happened.
    pub(in crate::session) async fn tell_of_unknown_commit(&mut self, error: &SqlError) {
        self.open_changes.clear();
        self.tell("commit", "COMMIT", "", &Err(error.clone())).await;
    }

    /// Tells the witness that all open changes but the first `kept` are undone.
    pub(in crate::session) async fn tell_of_rollback(&mut self, kept: usize) {
        while self.open_changes.len() > kept {
            let Some(change) = self.open_changes.pop() else { break };
            Box::pin(self.tell("rollback", change.command, &change.statement, &Ok(()))).await;
        }
    }

    async fn tell(&mut self, kind: &'static str, command: &'static str, text: &str, outcome: &Result<()>) {
        let Some(witness) = self.db.witness.get().cloned() else { return };
        let entry = self.db.sessions.lock().get(&self.pid).map(|entry| (entry.user.clone(), entry.client.clone(), entry.database.clone()));
        let Some((user, client, database)) = entry else { return };
        let acting = self.env.view.user.clone();
        let deed = Deed {
            kind,
            role: (acting != user).then_some(acting),
            user,
            client,
            database,
            pid: self.pid,
            command,
            statement: redact::condensed(text, STATEMENT_BYTES_MAX),
            open: kind != "rollback" && outcome.is_ok() && self.txn.is_some(),
            error: outcome.as_ref().err().map(|error| redact::error(error.clone(), text)),
        };
        witness.note(deed).await;
    }
}

fn is_about_roles(command: &str) -> bool {
    let words = ["ROLE", "GRANT", "REVOKE", "PRIVILEGES", "OWNED", "POLICY", "USER", "GROUP"];
    command.split(' ').any(|word| words.contains(&word))
}
