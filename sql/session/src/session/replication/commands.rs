//! What a replication connection can do beside SQL.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_sql_ddl::boolean_option;
use meridian_txn::ObjectLocks;
use meridian_txn::api::LockWait;

use super::recorded_tables;
use crate::catalog::descriptor::RoleDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::{ExecutorFunctions, snapshot};
use crate::rights::check::refused;
use crate::session::Session;
use crate::session::api::{Field, ResultSink, SessionStart, TransactionStatus};
use crate::session::internal::TextRows;
use crate::session::settings::millis;
use crate::session::show::{field, text};
use crate::types::{DataType, Datum};
use meridian_sql_logical_replication::ChangeStream;
use meridian_sql_logical_replication::REPLICATION_PARAMETER;
use meridian_sql_logical_replication::outbound::change_log;
use meridian_sql_logical_replication::outbound::consumer::{Consumer, Output, invalid, table_names};
use meridian_sql_logical_replication::outbound::positions::{head, position_after};
use meridian_sql_logical_replication::outbound::slot_reader::SlotReader;
use meridian_sql_logical_replication::outbound::slots::{self, HANDOVER};
use meridian_sql_logical_replication::outbound::syntax::{self, Command, Options};
use meridian_sql_logical_replication::pgoutput::Lsn;

/// The temporary slots of one connection.
const TEMPORARY_SLOTS_MAX: usize = 16;

/// The state of a session that was opened with `replication=database`.
#[derive(Default)]
pub(in crate::session) struct ReplicationConnection {
    /// The lock of each temporary slot's row. The job of the change log removes a row that is not locked.
    temporary_slots: BTreeMap<String, Arc<ObjectLocks>>,
}

impl ReplicationConnection {
    /// `None` for an ordinary connection.
    pub(in crate::session) fn open(start: &SessionStart, role: &RoleDescriptor) -> Result<Option<Box<Self>>> {
        match start.parameters.iter().any(|(name, _)| name == REPLICATION_PARAMETER) {
            false => Ok(None),
            true if role.superuser || role.replication => Ok(Some(Box::default())),
            true => Err(refused("must be superuser or replication role to start walsender")),
        }
    }
}

/// `export`, `use` or `nothing`. Every slot survives a failover, and there are no prepared transactions to decode.
fn snapshot_action(options: &Options) -> Result<&str> {
    options.iter().try_fold("export", |action, (name, value)| match (name.as_str(), value.as_str()) {
        ("snapshot", action @ ("export" | "use" | "nothing")) => Ok(action),
        ("export_snapshot", _) => Ok("export"),
        ("use_snapshot", _) => Ok("use"),
        ("noexport_snapshot", _) => Ok("nothing"),
        ("tables", _) => Ok(action),
        ("failover" | "two_phase", _) => boolean_option(name, value).map(|_| action),
        _ => invalid(format!("unrecognized option of CREATE_REPLICATION_SLOT: {name} '{value}'")),
    })
}

async fn send_row<const N: usize>(names: [&str; N], row: [Datum; N], sink: &mut dyn ResultSink) -> Result<()> {
    let ty = |value: &Datum| if matches!(value, Datum::Int4(_)) { DataType::INT4 } else { DataType::TEXT };
    let fields: Arc<[Field]> = names.iter().zip(&row).map(|(name, value)| field(name, ty(value))).collect();
    sink.begin(&fields).await?;
    sink.rows(&row, crate::value::neutral_session().into()).await
}

impl Session {
    /// Whether the client has asked for a replication connection.
    pub fn is_replication(&self) -> bool {
        self.replication.is_some()
    }

    /// Runs a simple query of a replication connection. After `START_REPLICATION` the caller runs the stream, and then calls
    /// [`Session::end_stream`].
    pub fn replication_query<'a>(&'a mut self, sql: &'a str, sink: &'a mut dyn ResultSink) -> BoxFuture<'a, Result<Option<ChangeStream>>> {
        Box::pin(self.on_replication_query(sql, sink))
    }

    async fn on_replication_query(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<Option<ChangeStream>> {
        let Some(command) = syntax::parse(sql)?.filter(|_| self.is_replication()) else {
            return self.simple_query(sql, sink).await.map(|()| None);
        };
        self.check_usable()?;
        self.begin_activity(sql);
        let cancel = self.cancel.with_deadline(None);
        let outcome = cancel.run(Box::pin(self.run_command(command, sink))).await.and_then(|outcome| outcome);
        if !matches!(outcome, Ok(Some(_))) {
            self.end_stream();
        }
        outcome
    }

    /// The session is idle again.
    pub fn end_stream(&mut self) {
        self.end_activity(None, tokio::time::Instant::now());
    }

    async fn run_command(&mut self, command: Command, sink: &mut dyn ResultSink) -> Result<Option<ChangeStream>> {
        self.db.catalog.present().await?;
        slots::check_allowed(&self.db.streams, self.env.role)?;
        if self.txn.is_none() {
            self.env.functions.exported.clear();
        }
        let tag = match command {
            Command::IdentifySystem => {
                let (id, position) = (
                    slots::system_identifier(&self.db.streams).await?,
                    Lsn(head(&self.db.kv, None).await?.lsn.max(self.db.kv.now().as_raw())),
                );
                let row = [text(id.to_string()), Datum::Int4(1), text(position.to_string()), text(&self.env.database)];
                send_row(["systemid", "timeline", "xlogpos", "dbname"], row, sink).await?;
                "IDENTIFY_SYSTEM"
            }
            Command::TranslatePosition(position) => {
                let other = change_log::translate(&self.db.streams, position.0).await?;
                send_row(["position"], [other.map_or(Datum::Null, |other| text(Lsn(other).to_string()))], sink).await?;
                "TRANSLATE_POSITION"
            }
            Command::IsRecorded { slot, table } => {
                let slots = self.db.streams.present_definitions(self.database).await?.recording.unwrap_or_default();
                send_row(["recorded"], [text(slots.get(&slot).is_some_and(|names| names.contains(&table)).to_string())], sink).await?;
                "IS_RECORDED"
            }
            Command::CreateSlot { name, is_temporary, plugin, options } => {
                slots::check_plugin(&plugin)?;
                let (at, position) = self.create_slot(&name, is_temporary, &options).await?;
                // Every node can import the snapshot afterwards.
                self.db.kv.wait_past(at).await;
                let exported =
                    if snapshot_action(&options)? == "export" { text(self.env.functions.export_snapshot(at)?) } else { Datum::Null };
                let row = [text(name), text(Lsn(position).to_string()), exported, text(plugin)];
                send_row(["slot_name", "consistent_point", "snapshot_name", "output_plugin"], row, sink).await?;
                "CREATE_REPLICATION_SLOT"
            }
            Command::DropSlot { name, waits } => {
                match self.temporary_slots().remove(&name) {
                    Some(lock) => slots::remove_locked(&self.db.streams, &slots::temporary_name(&name, self.pid), &lock).await?,
                    None => slots::remove(&self.db.streams, &name, self.pid, if waits { LockWait::Block(None) } else { HANDOVER }).await?,
                }
                "DROP_REPLICATION_SLOT"
            }
            Command::Start { slot, from, options } => return self.start_stream(slot, from.0, Output::parse(&options)?).await.map(Some),
        };
        sink.complete(tag).await.map(|()| None)
    }

    fn temporary_slots(&mut self) -> &mut BTreeMap<String, Arc<ObjectLocks>> {
        &mut self.replication.get_or_insert_default().temporary_slots
    }

    /// The timestamp at which a new slot begins. `is_used`: it is the snapshot of the open transaction.
    async fn slot_snapshot(&mut self, is_used: bool) -> Result<Timestamp> {
        let is_first_in_block =
            self.txn.as_ref().is_some_and(|txn| txn.explicit && !txn.has_statements() && !txn.level.starts_with("read"));
        if is_used && !is_first_in_block {
            let message = "CREATE_REPLICATION_SLOT ... (SNAPSHOT 'use') must be the first statement of a REPEATABLE READ transaction";
            return Err(SqlError::new(SqlState::INVALID_TRANSACTION_STATE, message));
        }
        if !is_used {
            return Ok(self.db.kv.now());
        }
        let mut name = TextRows::default();
        self.simple_query("SELECT pg_catalog.pg_export_snapshot()", &mut name).await?;
        snapshot::named(&name.rows.concat().concat()).ok_or_else(|| SqlError::internal("an exported snapshot has no name"))
    }

    /// Returns the slot's snapshot and its position.
    async fn create_slot(&mut self, name: &str, is_temporary: bool, options: &Options) -> Result<(Timestamp, u64)> {
        slots::check_slot_name(name)?;
        let (db, of, pid, is_used) = (self.db.clone(), self.database, self.pid, snapshot_action(options)? == "use");
        if self.temporary_slots().contains_key(name) || !is_temporary && slots::find(&db.streams, name).await?.is_some() {
            return Err(slots::duplicate(name));
        }
        if is_temporary && self.temporary_slots().len() >= TEMPORARY_SLOTS_MAX {
            return Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "all replication slots are in use"));
        }
        let row = if is_temporary { slots::temporary_name(name, pid) } else { name.to_owned() };
        let lock = slots::lock(&db.streams, &row, pid, HANDOVER).await?;
        if let Some((_, list)) = options.iter().find(|(option, _)| option == "tables") {
            let (row, tables) = (row.clone(), table_names(list)?);
            recorded_tables::edit(&db, (of, true), move |slots| _ = slots.insert(row.clone(), tables.clone())).await?;
        }
        let created = slots::create(&db.streams, &row, (of, pid), Box::pin(self.slot_snapshot(is_used))).await?;
        slots::confirm_lock(&lock).await?;
        if is_temporary {
            self.temporary_slots().insert(name.to_owned(), Arc::new(lock));
        }
        Ok(created)
    }

    /// Without a slot, the stream begins at `from`, or now if that is 0.
    async fn start_stream(&mut self, name: Option<String>, mut from: u64, output: Output) -> Result<ChangeStream> {
        if self.status() != TransactionStatus::Idle {
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, "START_REPLICATION cannot run inside a transaction block"));
        }
        let (db, of, pid, mut lock, mut slot) = (self.db.clone(), self.database, self.pid, Arc::default(), None);
        match name.map(|name| (self.temporary_slots().get(&name), name)) {
            Some((Some(held), name)) => {
                lock = held.clone();
                let row = slots::temporary_name(&name, pid);
                slot = Some((row.clone(), slots::find(&db.streams, &row).await?.ok_or_else(|| slots::missing(&name))?));
            }
            Some((None, name)) => {
                let (found, taken) = slots::acquire(&db.streams, &name, pid, HANDOVER).await?;
                slots::check_database(&name, &found, of)?;
                (slot, lock) = (Some((name, found)), Arc::new(taken));
            }
            None if from == 0 => from = position_after(db.kv.now()),
            None => {}
        }
        let (view, encoding) = (self.env.view.clone(), self.env.settings.get("client_encoding")?);
        let consumer = Consumer::new(db.streams.clone(), db, of, (view, &encoding), self.cancel.with_deadline(None))?;
        let timeout = millis(&self.env.settings.get("wal_sender_timeout")?).filter(|millis| *millis > 0).map(Duration::from_millis);
        Ok(ChangeStream::new(SlotReader::open(consumer, output, slot, from).await?, lock, timeout))
    }
}
