//! What a replication connection can do beside SQL.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_sql_ddl::boolean_option;
use meridian_txn::api::{KvTxn, LockWait};

use super::super::pgoutput::Lsn;
use super::super::{REPLICATION_PARAMETER, reader};
use super::encoder::Format;
use super::slots::{self, HANDOVER, consumed_at, position_after};
use super::source::Selection;
use super::stream::ChangeStream;
use super::syntax::{self, Command, Options};
use crate::catalog::descriptor::RoleDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::snapshot;
use crate::rights::check::refused;
use crate::session::Session;
use crate::session::api::{Field, ResultSink, SessionStart, TransactionStatus};
use crate::session::show::{field, text};
use crate::session::upkeep::{TextRows, present_catalog};
use crate::types::{DataType, Datum};

/// The temporary slots of one connection.
const TEMPORARY_SLOTS_MAX: usize = 16;

/// The state of a session that was opened with `replication=database`.
#[derive(Default)]
pub(in crate::session) struct ReplicationConnection {
    /// An open transaction at each slot's position.
    temporary_slots: BTreeMap<String, parking_lot::Mutex<Box<dyn KvTxn>>>,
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

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
}

/// `export`, `use` or `nothing`. Every slot survives a failover, and there are no prepared transactions to decode.
fn snapshot_action(options: &Options) -> Result<&str> {
    options.iter().try_fold("export", |action, (name, value)| match (name.as_str(), value.as_str()) {
        ("snapshot", action @ ("export" | "use" | "nothing")) => Ok(action),
        ("export_snapshot", _) => Ok("export"),
        ("use_snapshot", _) => Ok("use"),
        ("noexport_snapshot", _) => Ok("nothing"),
        ("failover" | "two_phase", _) => boolean_option(name, value).map(|_| action),
        _ => invalid(format!("unrecognized option of CREATE_REPLICATION_SLOT: {name} '{value}'")),
    })
}

/// What the options of `pgoutput` select. Those that only permit more kinds of messages need none to be sent.
pub(super) fn selection(options: &Options) -> Result<(Selection, Format)> {
    let (mut selection, mut format) = (None, Format::Text);
    for (name, value) in options {
        match (name.as_str(), value.as_str()) {
            ("proto_version", "1" | "2" | "3" | "4") | ("streaming", "parallel") | ("origin", "any") => {}
            ("streaming" | "two_phase" | "messages", _) => _ = boolean_option(name, value)?,
            ("binary", _) => format = if boolean_option(name, value)? { Format::Binary } else { Format::Text },
            ("origin" | "proto_version", _) => return Err(SqlError::unsupported(format!("pgoutput with {name} '{value}'"))),
            ("publication_names", _) => selection = Some(Selection::Publications(syntax::names(value)?)),
            ("all_tables", "true") => selection = Some(Selection::AllTables),
            ("all_tables", "roots") => selection = Some(Selection::AllRoots),
            _ => return invalid(format!("unrecognized pgoutput option: {name}")),
        }
    }
    selection.map_or_else(|| invalid("option \"publication_names\" missing"), |selection| Ok((selection, format)))
}

async fn send_row(names: [&str; 4], row: [Datum; 4], sink: &mut dyn ResultSink) -> Result<()> {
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
        let snapshot = match &command {
            Command::CreateSlot { options, .. } => Some(self.slot_snapshot(snapshot_action(options)? == "use").await?),
            _ => None,
        };
        self.begin_activity(sql);
        let cancel = self.cancel.with_deadline(None);
        let outcome = cancel.run(Box::pin(self.run_command(command, snapshot, sink))).await.and_then(|outcome| outcome);
        if !matches!(outcome, Ok(Some(_))) {
            self.end_stream();
        }
        outcome
    }

    /// The session is idle again.
    pub fn end_stream(&mut self) {
        self.end_activity(None, tokio::time::Instant::now());
    }

    async fn run_command(
        &mut self,
        command: Command,
        snapshot: Option<Timestamp>,
        sink: &mut dyn ResultSink,
    ) -> Result<Option<ChangeStream>> {
        present_catalog(&self.db).await?;
        slots::check_allowed(&self.db, self.env.role)?;
        let tag = match command {
            Command::IdentifySystem => {
                let (id, position) = (slots::system_identifier(&self.db).await?, Lsn(self.db.kv.now().as_raw()));
                let row = [text(id.to_string()), Datum::Int4(1), text(position.to_string()), text(&self.env.database)];
                send_row(["systemid", "timeline", "xlogpos", "dbname"], row, sink).await?;
                "IDENTIFY_SYSTEM"
            }
            Command::CreateSlot { name, is_temporary, plugin, options } => {
                let at = snapshot.ok_or_else(|| SqlError::internal("a slot without a snapshot"))?;
                slots::check_plugin(&plugin)?;
                self.create_slot(&name, is_temporary, at).await?;
                let exported = if snapshot_action(&options)? == "export" { text(snapshot::name(at)) } else { Datum::Null };
                let row = [text(name), text(Lsn(position_after(at)).to_string()), exported, text(plugin)];
                send_row(["slot_name", "consistent_point", "snapshot_name", "output_plugin"], row, sink).await?;
                "CREATE_REPLICATION_SLOT"
            }
            Command::DropSlot { name, waits } => {
                if self.temporary_slots().remove(&name).is_none() {
                    slots::remove(&self.db, &name, self.pid, if waits { LockWait::Block(None) } else { HANDOVER }).await?;
                }
                "DROP_REPLICATION_SLOT"
            }
            Command::Start { slot, from, options } => return self.start_stream(slot, from, selection(&options)?).await.map(Some),
        };
        sink.complete(tag).await.map(|()| None)
    }

    fn temporary_slots(&mut self) -> &mut BTreeMap<String, parking_lot::Mutex<Box<dyn KvTxn>>> {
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

    async fn create_slot(&mut self, name: &str, is_temporary: bool, at: Timestamp) -> Result<()> {
        slots::check_slot_name(name)?;
        if self.temporary_slots().contains_key(name) {
            return Err(slots::duplicate(name));
        }
        if !is_temporary {
            slots::create(&self.db, name, self.database, at).await?;
        } else if self.temporary_slots().len() < TEMPORARY_SLOTS_MAX {
            let txn = reader(&*self.db.kv, Some(at));
            self.temporary_slots().insert(name.to_owned(), txn.into());
        } else {
            return Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, "all replication slots are in use"));
        }
        // Every node can import the snapshot afterwards.
        self.db.kv.wait_past(at).await;
        Ok(())
    }

    /// Without a slot, the stream begins at `from`, or now if that is 0.
    async fn start_stream(&mut self, slot: Option<String>, from: Lsn, output: (Selection, Format)) -> Result<ChangeStream> {
        if self.status() != TransactionStatus::Idle {
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, "START_REPLICATION cannot run inside a transaction block"));
        }
        let (db, now) = (self.db.clone(), self.db.kv.now());
        let temporary = slot.as_ref().and_then(|name| self.temporary_slots().get_mut(name).map(|txn| txn.get_mut().read_timestamp()));
        let (earliest, slot) = match (temporary, slot) {
            (Some(at), _) => (at, None),
            (None, Some(name)) => {
                let (slot, lock) = slots::acquire(&db, &name, self.pid, HANDOVER).await?;
                slots::check_database(&name, &slot, self.database)?;
                (consumed_at(slot.confirmed), Some((name, lock)))
            }
            (None, None) => (if from.0 == 0 { now } else { Timestamp::ZERO }, None),
        };
        let after = earliest.max(consumed_at(from.0));
        // A position of another node's clock may be a little ahead. One of another cluster would skip changes without a word.
        if after > now.plus(std::time::Duration::from_secs(5)) {
            return invalid(format!("position {from} is in the future"));
        }
        ChangeStream::open(self, output, after, slot).await
    }
}
