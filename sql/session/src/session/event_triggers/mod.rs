//! Fires event triggers around a schema change, in its transaction.
//!
//! ```text
//!   ddl_command_start → catalog steps, table_rewrite before each rewrite → sql_drop → ddl_command_end
//! ```
//! The notices of the statement join those of the triggers in the session's queue, so the client gets them in order, and a retry drops them all.

mod commands;

use std::sync::Arc;

use futures::future::BoxFuture;

use super::Session;
use super::block::on_enough_stack;
use crate::catalog::descriptor::{IndexDescriptor, Oid};
use crate::catalog::event_trigger::DdlEvent;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::{Job, NamedObjects, command_tag};
use crate::error::{Result, SqlError};
use crate::front::statement::{AlterAction, ColumnChange, Ddl, GrantTarget, RightsStatement};
use crate::rights::ObjectKind;
use crate::system_catalog::{EventFacts, NamedObject};
use crate::types::release::Release;
use commands::Commands;

/// The reasons of `pg_event_trigger_table_rewrite_reason()`.
const REWRITES_PERSISTENCE: i32 = 1;
const REWRITES_DEFAULT: i32 = 2;
const REWRITES_TYPE: i32 = 4;

/// A schema change in a database that has event triggers.
pub(super) struct WatchedCommand {
    tag: String,
    /// The statement is a transaction of its own, which runs again after a conflict.
    retries: bool,
    /// A `ddl_command_start` trigger has run.
    pub has_started: bool,
    /// The catalog that its first step has changed.
    before: Option<Arc<CatalogSnapshot>>,
    named: NamedObjects,
    facts: EventFacts,
}

impl WatchedCommand {
    /// Notes a step of the statement: the catalog that it has changed, and what it names there.
    pub(crate) fn note_step(&mut self, before: Arc<CatalogSnapshot>, named: NamedObjects) {
        self.before.get_or_insert(before);
        self.named.altered.extend(named.altered);
        self.named.dropped.extend(named.dropped);
    }
}

/// The tag by which event triggers know a statement. `None`: it fires none.
fn event_tag(ddl: &Ddl, text: &str, release: Release) -> Option<String> {
    let is_create = text.get(..6).is_some_and(|word| word.eq_ignore_ascii_case("create"));
    let is_shared = |statement: &RightsStatement| match statement {
        RightsStatement::Privileges(_, GrantTarget::Named(kind, _)) => !matches!(kind, ObjectKind::Schema | ObjectKind::Language),
        _ => false,
    };
    let tag = match ddl {
        Ddl::EventTrigger(_) => return None,
        Ddl::Comment { object, .. } if matches!(object.as_str(), "database" | "role" | "tablespace") => return None,
        Ddl::Rights(statement) if is_shared(statement) => return None,
        Ddl::Reindex { .. } if release != Release::Pg18 => return None,
        Ddl::CreateTableAs(_) if !is_create => "SELECT INTO".to_owned(),
        Ddl::DropAbsent(drop) => format!("DROP {}", drop.kind.words.to_ascii_uppercase()),
        _ => command_tag(ddl).to_owned(),
    };
    DdlEvent::CommandStart.occurs_in(&tag).then_some(tag)
}

/// Why a step rewrites its tables. 0: PostgreSQL would not, as for a new primary key.
fn rewrite_reason(step: &Ddl) -> i32 {
    let of_action = |action: &AlterAction| match action {
        AlterAction::AlterColumn { change: ColumnChange::Type { .. }, .. } => REWRITES_TYPE,
        AlterAction::AlterColumn { change: ColumnChange::SetExpression(_), .. } => REWRITES_DEFAULT,
        _ => 0,
    };
    match step {
        Ddl::AlterTable { actions, .. } => actions.iter().map(of_action).fold(0, |all, reason| all | reason),
        _ => 0,
    }
}

impl Session {
    /// Fires `ddl_command_start`. `None`: the database has no event triggers, or the statement fires none.
    pub(super) async fn start_command(&mut self, ddl: &Ddl, text: &str, retries: bool) -> Result<Option<WatchedCommand>> {
        if self.catalog().await?.event_triggers(self.database).is_empty() {
            return Ok(None);
        }
        let Some(tag) = event_tag(ddl, text, self.env.view.release()) else { return Ok(None) };
        let (named, facts) = (NamedObjects::default(), EventFacts::default());
        let mut command = WatchedCommand { tag, retries, has_started: false, before: None, named, facts };
        command.has_started = self.fire_event(DdlEvent::CommandStart, &command, EventFacts::default()).await?;
        Ok(Some(command))
    }

    /// Puts the notices of a step behind those that triggers have raised so far.
    pub(super) async fn queue_notices(&mut self, notices: Vec<(&'static str, SqlError)>) -> Result<()> {
        let mut queue = std::mem::take(&mut self.env.routines.notices);
        let outcome = self.send_notices(notices, &mut queue).await;
        self.env.routines.notices = queue;
        outcome
    }

    /// Fires `table_rewrite` for a table that a step is about to copy.
    pub(super) async fn announce_rewrite(&mut self, command: &WatchedCommand, step: &Ddl, table: Oid) -> Result<()> {
        self.fire_rewrite(command, table, rewrite_reason(step)).await
    }

    /// Fires `table_rewrite` where PostgreSQL copies a table and Meridian changes it in place.
    pub(super) async fn announce_in_place(
        &mut self,
        command: &WatchedCommand,
        step: &Ddl,
        before: &CatalogSnapshot,
        jobs: &[Job],
    ) -> Result<()> {
        let Ddl::AlterTable { actions, .. } = step else { return Ok(()) };
        let reason = match actions[..] {
            [AlterAction::SetLogged(_)] => REWRITES_PERSISTENCE,
            [AlterAction::AddColumn { .. }] if jobs.iter().any(|job| matches!(job, Job::Run(_))) => REWRITES_DEFAULT,
            _ => return Ok(()),
        };
        let after = self.catalog().await?;
        let shape = |catalog: &CatalogSnapshot, oid: Oid| {
            let relation = catalog.relations.get(&oid)?;
            Some((relation.unlogged, relation.table()?.columns.len()))
        };
        for oid in after.changed_since(before) {
            if shape(before, oid).zip(shape(&after, oid)).is_some_and(|(old, new)| old != new) {
                self.fire_rewrite(command, oid, reason).await?;
            }
        }
        Ok(())
    }

    /// Fires `table_rewrite` for a table, or for each of its partitions that has rows. The triggers cannot alter the table.
    async fn fire_rewrite(&mut self, command: &WatchedCommand, table: Oid, reason: i32) -> Result<()> {
        let catalog = self.catalog().await?;
        let Some(relation) = catalog.relations.get(&table).filter(|_| reason != 0) else { return Ok(()) };
        let leaves: Vec<Oid> = match &relation.partitioned {
            None => vec![table],
            Some(table) => table.leaves().iter().map(|(_, part)| part.relation).collect(),
        };
        for leaf in leaves {
            self.env.routines.in_use.push(Arc::from([table]));
            let facts = EventFacts { rewrite: Some((leaf, reason)), ..EventFacts::default() };
            let outcome = self.fire_event(DdlEvent::TableRewrite, command, facts).await;
            self.env.routines.in_use.pop();
            outcome?;
        }
        Ok(())
    }

    /// Lists what the statement has created, altered and dropped, if a trigger could ask for it.
    pub(super) async fn describe_command(&mut self, command: &mut WatchedCommand, ddl: &Ddl, text: &str) -> Result<()> {
        let after = self.catalog().await?;
        let lists_drops = !self.triggered_functions(&after, DdlEvent::SqlDrop, &command.tag).is_empty();
        let is_asked = lists_drops || !self.triggered_functions(&after, DdlEvent::CommandEnd, &command.tag).is_empty();
        let Some(before) = command.before.take().filter(|_| is_asked) else { return Ok(()) };
        let mut holders = after.changed_since(&before);
        holders.extend(
            command.named.altered.iter().filter_map(|named| if let NamedObject::Of { holder, .. } = named { *holder } else { None }),
        );
        let (system, session) = (self.db.system.clone(), self.env.view.clone());
        let present = system.objects(&holders, &after, &session);
        // Types of users are found by what the session sees.
        self.lookup(&before);
        let mut gone = system.objects(&holders, &before, &session);
        command.facts.commands = Commands::new(&command.tag, &command.named.altered, &gone, &present).rows(ddl, text).into();
        if lists_drops {
            gone.retain(|address, _| !present.contains_key(address));
            let rows = system.dropped_rows(gone, &command.named.dropped, command.tag.starts_with("DROP"), &before, &session);
            command.facts.dropped = (!rows.is_empty()).then(|| rows.into());
        }
        self.lookup(&after);
        Ok(())
    }

    /// The command of an index build that another session began. `None`: the database has no event triggers.
    pub(super) fn resumed_create_index(
        &mut self,
        catalog: &Arc<CatalogSnapshot>,
        table: Oid,
        index: &IndexDescriptor,
    ) -> Option<WatchedCommand> {
        const TAG: &str = "CREATE INDEX";
        catalog.event_triggers(self.database).first()?;
        let holder = catalog.relations.get(&index.only.as_ref().map_or(table, |only| only.relation))?;
        let oid = holder.partition.as_ref().and_then(|of| of.indexes.get(&index.oid)).map_or(index.oid, |own| own.oid);
        self.lookup(catalog);
        let objects = self.db.system.objects(&[holder.id].into(), catalog, &self.env.view);
        let created = objects.values().filter(|object| object.kind == "index" && object.address.1 == oid);
        let facts = EventFacts { commands: created.map(|object| object.command_row(TAG)).collect(), ..EventFacts::default() };
        Some(WatchedCommand { tag: TAG.into(), retries: true, has_started: true, before: None, named: NamedObjects::default(), facts })
    }

    /// Fires `sql_drop` and `ddl_command_end`.
    pub(super) async fn end_command(&mut self, command: &WatchedCommand) -> Result<()> {
        if command.facts.dropped.is_some() {
            self.fire_event(DdlEvent::SqlDrop, command, command.facts.clone()).await?;
        }
        self.fire_event(DdlEvent::CommandEnd, command, EventFacts { dropped: None, ..command.facts.clone() }).await?;
        // The commit follows, and the triggers may have deferred checks.
        if command.retries { self.run_deferred_checks(false).await } else { Ok(()) }
    }

    /// The functions of the triggers that fire, in the order of the triggers' names.
    fn triggered_functions(&self, catalog: &CatalogSnapshot, event: DdlEvent, tag: &str) -> Vec<Oid> {
        let is = |setting: &str, value: &str| self.env.settings.get(setting).is_ok_and(|own| own == value);
        if is("event_triggers", "off") {
            return vec![];
        }
        let is_replica = is("session_replication_role", "replica");
        let mut triggers: Vec<_> = catalog.event_triggers(self.database).iter().filter(|each| each.fires(event, tag, is_replica)).collect();
        triggers.sort_by_key(|trigger| &trigger.name);
        triggers.iter().map(|trigger| trigger.function).collect()
    }

    /// Runs the triggers of an event, and returns whether it has any.
    fn fire_event<'a>(&'a mut self, event: DdlEvent, command: &'a WatchedCommand, facts: EventFacts) -> BoxFuture<'a, Result<bool>> {
        // Boxed, because a trigger runs statements, and those can be schema changes.
        Box::pin(async move {
            let catalog = self.catalog().await?;
            let functions = self.triggered_functions(&catalog, event, &command.tag);
            for function in &functions {
                let outer = self.env.routines.event.replace(Some(facts.clone()));
                let outcome = on_enough_stack(|| self.call_event_trigger(*function, event, &command.tag, command.retries)).await;
                self.env.routines.event.replace(outer);
                outcome?;
            }
            Ok(!functions.is_empty())
        })
    }
}
