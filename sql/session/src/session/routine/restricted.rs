//! Security-restricted operations. `REFRESH MATERIALIZED VIEW` runs the owner's functions in the session of another role, and they must not
//! change what that session's later statements mean.

use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::front::{self, Parsed, Statement};
use crate::rights::check::refused;
use crate::session::Session;

/// How many relations the session's temporary schema has, with composite types, and how many other types.
fn temporary_objects(catalog: &CatalogSnapshot) -> (usize, usize) {
    let Some(schema) = catalog.temporary().schema() else { return (0, 0) };
    let relations: std::collections::BTreeSet<_> = catalog.by_name.within(schema.id).collect();
    let types = || catalog.types.values().filter(|ty| ty.schema == schema.id);
    let composites = types().filter(|ty| ty.ty.is_composite()).count();
    (relations.len() + composites, types().count() - composites)
}

impl Session {
    /// `42501` for a statement that changes the session, in a restricted operation.
    pub(in crate::session) fn refuse_if_restricted(&self, parsed: &Parsed) -> Result<()> {
        let command = match &parsed.statement {
            _ if !self.env.routines.is_restricted => return Ok(()),
            Statement::Prepare { .. } => "PREPARE",
            Statement::Deallocate(_) => "DEALLOCATE",
            Statement::Declare(declare) if declare.hold => "DECLARE WITH HOLD",
            Statement::Close(_) => "CLOSE",
            Statement::Notification(front::statement::NotificationStatement::Listen(_)) => "LISTEN",
            Statement::Session(front::Session::Discard(_)) => "DISCARD",
            _ => return Ok(()),
        };
        Err(refused(format!("cannot execute {command} within security-restricted operation")))
    }

    /// `42501` if a restricted operation has deferred a trigger, which would run at the commit with the rights of the session's role.
    pub(in crate::session) fn refuse_deferred_since(&self, before: &crate::exec::trigger::TransactionTriggers) -> Result<()> {
        if self.txn.as_ref().is_some_and(|txn| txn.deferred.triggers.has_deferred_since(before)) {
            return Err(refused("cannot fire deferred trigger within security-restricted operation"));
        }
        Ok(())
    }

    /// `42501` if a schema change of a restricted operation has added a temporary object.
    pub(in crate::session) fn refuse_temporary_if_restricted(&self, before: &CatalogSnapshot) -> Result<()> {
        let after = self.txn.as_ref().and_then(|txn| txn.changes.as_ref()).map(|changes| changes.snapshot());
        let Some(after) = after.filter(|_| self.env.routines.is_restricted) else { return Ok(()) };
        match (temporary_objects(before), temporary_objects(after)) {
            (old, new) if new.0 > old.0 => Err(refused("cannot create temporary table within security-restricted operation")),
            (old, new) if new.1 > old.1 => Err(refused("cannot create a type in a temporary schema within security-restricted operation")),
            _ => Ok(()),
        }
    }
}
