//! What is in force during a call: the owner's role, the routine's own settings, and the caller's snapshot.

use meridian_clock::Timestamp;
use meridian_txn::api::View;

use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Routine, RoutineKind};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::routine::{Returned, RoutineCall};
use crate::functions::Volatility;
use crate::rights::Rights;
use crate::rights::check::refused;
use crate::session::Session;
use crate::session::planning::plan_snapshot::StatementSnapshot;
use crate::session::settings::Identity;

/// What was in force before.
pub(super) struct Outside {
    frozen: Option<View>,
    caller: Option<StatementSnapshot>,
    frozen_snapshot: Option<StatementSnapshot>,
    /// The timestamp of the transaction's catalog, before a function that is not volatile.
    catalog_at: Option<Timestamp>,
    is_definer: bool,
    fixed_release: Option<crate::types::release::Release>,
    keeps_citext: bool,
    identity: Option<Identity>,
    /// The transaction's mode, if the routine has a `SET` clause for it.
    read_only: Option<bool>,
    /// Name, value, and the value that the end of the transaction would have restored.
    settings: Vec<(String, String, Option<String>)>,
}

impl Session {
    /// Runs a call of the executor, as `role` if there is one.
    pub(super) async fn run_routine_as(&mut self, role: Option<Oid>, call: RoutineCall<'_>) -> Result<Returned> {
        let Some(role) = role.filter(|role| *role != self.env.role) else { return self.run_routine(call).await };
        let (catalog, identity) = (self.planned_with().await?, self.env.settings.identity().clone());
        let owner = catalog.role(role).ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("invalid role OID: {role}")))?;
        self.env.settings.act_as(identity.with_role(owner.id, &owner.name), &catalog);
        self.env.refresh();
        let is_definer = std::mem::replace(&mut self.env.routines.is_definer, true);
        let outcome = Box::pin(self.run_routine(call)).await;
        self.env.routines.is_definer = is_definer;
        self.env.settings.act_as(identity, &catalog);
        self.env.refresh();
        outcome
    }

    /// Plans check the right to execute too, but defaults, checks and schema changes are planned without a role.
    pub(super) async fn must_execute(&mut self, oid: Oid) -> Result<()> {
        let catalog = self.catalog_of_rights().await?;
        match catalog.routine(oid) {
            Some(routine) if !Rights::new(&catalog, self.database, self.env.role).on_function(oid) => {
                Err(refused(format!("permission denied for {} {}", routine.kind.word(), routine.name)))
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn enter_routine(&mut self, routine: &Routine) -> Result<Outside> {
        let is_frozen = routine.volatility() != Volatility::Volatile && routine.kind != RoutineKind::Procedure;
        let view = is_frozen.then(|| self.transaction().kv.view());
        let (snapshot, catalog_at) = (view.and_then(|view| self.callers_snapshot(view)), is_frozen.then(|| self.transaction().catalog_at));
        let routines = &mut self.env.routines;
        let caller_keeps_citext = if routines.depth == 0 { crate::plan::bind::is_restoring(&self.env.view) } else { routines.keeps_citext };
        routines.depth += 1;
        let caller = routines.caller.take();
        let frozen = std::mem::replace(&mut routines.frozen, view);
        let frozen_snapshot = std::mem::replace(&mut routines.frozen_snapshot, snapshot);
        let fixed_release = std::mem::replace(&mut routines.fixed_release, routine.fixed_release());
        let mut outside = Outside {
            frozen,
            frozen_snapshot,
            caller,
            catalog_at,
            fixed_release,
            keeps_citext: std::mem::replace(&mut routines.keeps_citext, routine.keeps_citext(caller_keeps_citext)),
            is_definer: routines.is_definer,
            identity: None,
            read_only: None,
            settings: vec![],
        };
        if routine.options.security_definer || !routine.options.settings.is_empty() {
            outside.identity = Some(self.env.settings.identity().clone());
            if let Err(error) = Box::pin(self.apply_options(routine, &mut outside)).await {
                self.leave_routine(outside);
                return Err(error);
            }
        }
        Ok(outside)
    }

    async fn apply_options(&mut self, routine: &Routine, outside: &mut Outside) -> Result<()> {
        if routine.options.security_definer {
            let catalog = self.planned_with().await?;
            let owner = catalog.role(routine.owner).ok_or_else(|| SqlError::internal("a routine without its owner"))?;
            self.env.settings.act_as(self.env.settings.identity().with_role(owner.id, &owner.name), &catalog);
            self.env.routines.is_definer = true;
            self.env.refresh();
        }
        for (name, value) in &routine.options.settings {
            let name = &self.env.settings.canonical_name(name);
            if name == "transaction_read_only" {
                outside.read_only = Some(self.transaction().read_only);
            } else if !matches!(name.as_str(), "role" | "session_authorization") {
                let before = self.env.settings.get(name).unwrap_or_default();
                outside.settings.push((name.clone(), before, self.local_settings.get(name).cloned()));
            }
            self.apply_setting(name, Some(value), true)?;
        }
        Ok(())
    }

    pub(super) fn leave_routine(&mut self, outside: Outside) {
        let routines = &mut self.env.routines;
        (routines.depth, routines.frozen, routines.is_definer) = (routines.depth - 1, outside.frozen, outside.is_definer);
        (routines.fixed_release, routines.caller) = (outside.fixed_release, outside.caller);
        routines.frozen_snapshot = outside.frozen_snapshot;
        routines.keeps_citext = outside.keeps_citext;
        outside.catalog_at.into_iter().for_each(|before| self.forget_older_catalog(before));
        let Some(identity) = outside.identity else { return };
        if let Some((txn, read_only)) = self.txn.as_mut().zip(outside.read_only) {
            txn.read_only = read_only;
            self.show_modes();
        }
        for (name, before, local) in outside.settings.into_iter().rev() {
            // A SET without LOCAL in the body has removed the entry, and outlasts the call.
            if self.local_settings.remove(&name).is_some() {
                // It was the value before, so it is valid.
                let _ = self.env.settings.set(&name, &before);
                self.local_settings.extend(local.map(|value| (name, value)));
            }
        }
        let catalog = self.txn.as_ref().and_then(|txn| txn.catalog.clone()).unwrap_or_else(|| self.db.catalog.latest());
        self.env.settings.act_as(identity, &catalog);
        self.env.refresh();
    }
}
