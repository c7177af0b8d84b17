//! What statements about publications and subscriptions do to the catalog.

mod publication;
mod row_filters;
mod subscription;

pub use self::subscription::RemoteWork;
use super::DdlRun;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::Definitions;
use crate::catalog::store::Descriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Parameter, ReplicationStatement};
use crate::rights::check::refused;

fn error<T>(code: SqlState, message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(code, message))
}

/// The value of a Boolean option.
pub fn boolean_option(name: &str, value: &str) -> Result<bool> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "on" | "1" => Ok(true),
        "false" | "off" | "0" => Ok(false),
        _ => error(SqlState::SYNTAX_ERROR, format!("{name} requires a Boolean value")),
    }
}

fn refuse_repeated(options: &[Parameter]) -> Result<()> {
    match options.iter().enumerate().any(|(at, (name, _))| options[..at].iter().any(|(earlier, _)| earlier == name)) {
        true => error(SqlState::SYNTAX_ERROR, "conflicting or redundant options"),
        false => Ok(()),
    }
}

impl DdlRun<'_> {
    pub(super) async fn change_replication(&mut self, statement: &ReplicationStatement) -> Result<()> {
        let mut all = self.replication();
        match statement {
            ReplicationStatement::Publication { name, is_new, changes } => {
                self.change_publication(&mut all, name, *is_new, changes).await?;
                all.recording.get_or_insert_default();
            }
            ReplicationStatement::DropPublications(names, if_exists) => self.drop_publications(&mut all, names, *if_exists)?,
            ReplicationStatement::Subscription(name, change) => self.change_subscription(&mut all, name, change).await?,
        }
        self.store_replication(&all)
    }

    pub(super) fn replication(&self) -> Definitions {
        Definitions::in_database(self.catalog(), self.database)
    }

    /// The database's descriptor is written only if it differs.
    fn store_replication(&mut self, all: &Definitions) -> Result<()> {
        if *all == self.replication() {
            return Ok(());
        }
        let mut database = self.current_database()?;
        database.replication = all.clone();
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// `42501` unless a role may own what only superusers may create.
    fn must_be_superuser_to_own(&self, owner: Oid, noun: &str, name: &str) -> Result<()> {
        if self.rights().of(owner).is_superuser() {
            return Ok(());
        }
        Err(refused(format!("permission denied to change owner of {noun} \"{name}\"")).hint("The new owner must be a superuser."))
    }

    /// REASSIGN OWNED.
    pub(super) fn reassign_replication(&mut self, from: Oid, to: Oid) -> Result<()> {
        let mut all = self.replication();
        for publication in all.publications.iter_mut().filter(|publication| publication.owner == from) {
            self.give_publication(publication, to)?;
        }
        for subscription in all.subscriptions.iter_mut().filter(|subscription| subscription.owner == from) {
            self.must_be_superuser_to_own(to, "subscription", &subscription.name)?;
            subscription.owner = to;
        }
        self.store_replication(&all)
    }

    /// DROP OWNED. As in PostgreSQL, subscriptions stay.
    pub(super) fn drop_owned_publications(&mut self, role: Oid) -> Result<()> {
        let mut all = self.replication();
        all.publications.retain(|publication| publication.owner != role);
        self.store_replication(&all)
    }
}
