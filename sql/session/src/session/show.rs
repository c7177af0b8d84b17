//! Statements that make their rows themselves, and settings: SET, SHOW, RESET, DISCARD, LOCK, SHOW RANGES, SHOW CREATE TABLE.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_storage::Span;
use meridian_txn::api::RangeInfo;
use sqlparser::ast;

use super::api::{Field, Format, ResultSink};
use super::monitoring::range_names::RangeNames;
use super::settings::Settings;
use super::transaction::{BeginOptions, level, level_named};
use super::{Session, settings};
use crate::catalog::colocation::{index_spans, table_spans};
use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind};
use crate::catalog::locality::local_reads;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{LockedTable, RightsStatement, SettingValue};
use crate::front::{self, Ddl, Parsed, Statement, TransactionModes};
use crate::plan::bind::reader_of;
use crate::rights::check::{denied, refused, word};
use crate::rights::{Privileges, Rights, predefined};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// `SHOW SUBSCRIPTIONS` is parsed like that of a setting.
const SUBSCRIPTIONS: &str = "subscriptions";

/// A field of a result that no table stands behind.
pub(super) fn field(name: &str, ty: DataType) -> Field {
    Field { name: name.to_owned(), table: 0, column: 0, ty, typmod: NO_TYPMOD, format: Format::Text }
}

/// A text value.
pub(super) fn text(value: impl AsRef<str>) -> Datum {
    Datum::Text(Arc::from(value.as_ref()))
}

/// The result columns of a statement without a plan; `None` if it returns no rows.
pub(super) fn fields(session: &Session, parsed: &Parsed) -> Option<Arc<[Field]>> {
    match &parsed.statement {
        Statement::Session(front::Session::Show(name)) if name == SUBSCRIPTIONS => Some(super::replication::subscription_fields()),
        Statement::Session(front::Session::Show(name)) => Some(Arc::from([field(show_name(name), DataType::TEXT)])),
        Statement::Session(front::Session::ShowAll) => Some(show_all_fields()),
        Statement::Explain(options, _) => Some(super::explain::fields(options)),
        Statement::ShowCreateTable(_) => Some(create_table_fields()),
        Statement::ShowRanges { .. } => Some(range_fields()),
        Statement::ShowRegions(shown) => Some(super::monitoring::regions::fields(shown)),
        Statement::ShowHotRanges => Some(super::monitoring::hot_ranges::fields()),
        Statement::Fetch(fetch) if !fetch.move_only => session.portals.get(&fetch.cursor).and_then(|p| p.fields.clone()),
        _ => None,
    }
}

/// The settings that say in whose name a session acts.
pub(super) fn identity_setting(name: &str) -> Option<&'static str> {
    ["role", "session_authorization"].into_iter().find(|own| own.eq_ignore_ascii_case(name))
}

/// Whether a setting is a mode of the open transaction.
pub(super) fn is_transaction_mode(name: &str) -> bool {
    ["transaction_isolation", "transaction_read_only", "transaction_deferrable"].iter().any(|mode| mode.eq_ignore_ascii_case(name))
}

fn show_name(name: &str) -> &str {
    settings::definition(name).map_or(name, |d| d.name)
}

fn show_all_fields() -> Arc<[Field]> {
    Arc::from(["name", "setting", "description"].map(|n| field(n, DataType::TEXT)))
}

fn create_table_fields() -> Arc<[Field]> {
    Arc::from(["table_name", "create_statement"].map(|name| field(name, DataType::TEXT)))
}

fn range_fields() -> Arc<[Field]> {
    Arc::from([
        field("range_id", DataType::INT8),
        field("start_key", DataType::TEXT),
        field("end_key", DataType::TEXT),
        field("leaseholder", DataType::INT4),
        field("replicas", DataType::TEXT),
        field("non_voting", DataType::TEXT),
        field("table_name", DataType::TEXT),
        field("index_name", DataType::TEXT),
        field("start_key_text", DataType::TEXT),
        field("end_key_text", DataType::TEXT),
    ])
}

impl Session {
    /// SET, SHOW, RESET, DISCARD.
    pub(super) async fn setting_statement(&mut self, statement: &front::Session, sink: &mut dyn ResultSink) -> Result<()> {
        match statement {
            front::Session::Set { name, value, local, .. } => {
                if *local && !self.is_in_block() {
                    let warning = SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "SET LOCAL can only be used in transaction blocks");
                    self.send_notices(vec![("WARNING", warning)], sink).await?;
                    if let (None, Some(value)) = (&self.txn, value) {
                        // There is nothing that it could end with.
                        settings::check_set(name, self.is_superuser())?;
                        Settings::checked(name, value)?;
                        return sink.complete("SET").await;
                    }
                }
                if name == "client_encoding" {
                    // Its table may have to be read.
                    self.cancel.enter().await;
                }
                self.know_roles(name).await?;
                self.apply_setting(name, value.as_deref(), *local)?;
                if value.is_some() && settings::is_advice(name) {
                    let notice = SqlError::new(SqlState::WARNING, format!("setting \"{name}\" has no effect here"));
                    self.send_notices(vec![("NOTICE", notice)], sink).await?;
                }
                sink.complete("SET").await
            }
            front::Session::Show(name) if name == SUBSCRIPTIONS => Box::pin(self.show_subscriptions(sink)).await,
            front::Session::Show(name) => {
                if name.eq_ignore_ascii_case(local_reads::SETTING) {
                    self.catalog().await?;
                }
                let value = self.shown(name)?;
                sink.begin(&Arc::from([field(show_name(name), DataType::TEXT)])).await?;
                sink.rows(&[text(value)], self.io()).await?;
                sink.complete("SHOW").await
            }
            front::Session::ShowAll => {
                sink.begin(&show_all_fields()).await?;
                for (name, value) in self.env.settings.all().into_iter().filter(|(name, _)| super::settings::is_listed(name)) {
                    let about = settings::definition(&name).map_or("", |d| d.about);
                    sink.rows(&[text(&name), text(&value), text(about)], self.io()).await?;
                }
                sink.complete("SHOW").await
            }
            front::Session::Reset(name) => {
                self.know_roles(name).await?;
                self.apply_setting(name, None, false)?;
                sink.complete("RESET").await
            }
            front::Session::ResetAll => {
                self.env.settings.reset_all();
                self.env.refresh();
                sink.complete("RESET").await
            }
            front::Session::Discard(what) => self.discard(what, sink).await,
        }
    }

    async fn discard(&mut self, what: &str, sink: &mut dyn ResultSink) -> Result<()> {
        match what {
            "all" => {
                if self.txn.as_ref().is_some_and(|t| t.explicit) || self.env.routines.depth > 0 || self.env.blocks > 0 {
                    return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, "DISCARD ALL cannot run inside a transaction block"));
                }
                self.portals.clear();
                self.statements = Default::default();
                if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
                    entry.prepared.clear();
                    entry.cursors.clear();
                }
                self.env.sequences.discard();
                self.discard_temporary().await?;
                self.env.functions.advisory.unlock_all().await?;
                self.unlisten(None)?;
                self.know_roles("role").await?;
                self.apply_setting("session_authorization", None, false)?;
                self.apply_setting("role", None, false)?;
                self.env.settings.reset_all();
                self.env.refresh();
            }
            "sequences" => self.env.sequences.discard(),
            "temp" => self.discard_temporary().await?,
            // Plans are checked against the catalog at each use: nothing is held that could be stale.
            _ => {}
        }
        sink.complete(&format!("DISCARD {}", what.to_ascii_uppercase())).await
    }

    /// `ALTER ROLE … SET` and its like with the value that is stored: checked, and filled in where it is the session's own. `None`: it is another statement.
    pub(super) fn with_value(&self, ddl: &Ddl) -> Result<Option<Ddl>> {
        if let Ddl::Routines(statement) = ddl {
            return self.with_routine_settings(statement).map(|statement| Some(Ddl::Routines(Box::new(statement))));
        }
        let Ddl::Rights(statement) = ddl else { return Ok(None) };
        let RightsStatement::Setting { of, name: Some(name), value } = &**statement else { return Ok(None) };
        let Some(value) = value else { return settings::check_removal(name, self.is_superuser()).map(|()| None) };
        settings::check_store(of, name, self.is_superuser())?;
        let value = match value {
            SettingValue::Text(value) => Settings::checked(name, value)?,
            SettingValue::Current => self.shown(name)?,
        };
        let (name, value) = (Some(show_name(name).to_owned()), Some(SettingValue::Text(value)));
        Ok(Some(Ddl::Rights(Box::new(RightsStatement::Setting { of: of.clone(), name, value }))))
    }

    /// The same for the SET clauses of a routine.
    fn with_routine_settings(&self, statement: &front::RoutineStatement) -> Result<front::RoutineStatement> {
        use front::{RoutineAction, RoutineOption, RoutineStatement};
        let mut statement = statement.clone();
        let options = match &mut statement {
            RoutineStatement::Create(create) => &mut create.options[..],
            RoutineStatement::Alter { action: RoutineAction::Options(options), .. } => &mut options[..],
            _ => &mut [],
        };
        for option in options {
            match &*option {
                RoutineOption::Set(name, _) | RoutineOption::SetFromCurrent(name) => settings::check_clause(name, self.is_superuser())?,
                RoutineOption::Reset(Some(name)) => settings::check_removal(name, self.is_superuser())?,
                _ => {}
            }
            *option = match &*option {
                RoutineOption::Set(name, value) if identity_setting(name).is_none() => {
                    Settings::checked(name, value)?;
                    RoutineOption::Set(show_name(name).to_owned(), value.clone())
                }
                RoutineOption::SetFromCurrent(name) => RoutineOption::Set(show_name(name).to_owned(), self.shown(name)?),
                _ => continue,
            };
        }
        Ok(statement)
    }

    /// Sees to it that roles are looked up as they are now, if a setting is about one.
    async fn know_roles(&mut self, setting: &str) -> Result<()> {
        if identity_setting(setting).is_some() {
            self.catalog().await?;
        }
        Ok(())
    }

    /// Sets (`None`: resets) a setting.
    pub(super) fn apply_setting(&mut self, name: &str, value: Option<&str>, local: bool) -> Result<()> {
        settings::check_set(name, self.is_superuser())?;
        let name = self.env.settings.canonical_name(name);
        let name = name.as_str();
        if self.transaction_setting(name, value)? {
            return Ok(());
        }
        if let Some(name) = identity_setting(name) {
            if self.env.routines.is_definer {
                return Err(crate::rights::check::refused(format!("cannot set parameter \"{name}\" within security-definer function")));
            }
            let catalog = self.known_catalog_of_rights().unwrap_or_else(|| self.db.catalog.latest());
            self.env.settings.set_identity(name, value, local, &catalog, self.database)?;
            self.env.refresh();
            return Ok(());
        }
        if local {
            let before = self.env.settings.get(name).unwrap_or_default();
            self.local_settings.entry(name.to_owned()).or_insert(before);
        } else {
            self.local_settings.remove(name);
        }
        match value {
            Some(value) => self.env.settings.set(name, value)?,
            None => self.env.settings.reset(name)?,
        };
        self.env.refresh();
        if name == "application_name" {
            self.show_application_name();
        }
        Ok(())
    }

    /// Updates the session's row of `pg_stat_activity`.
    pub(super) fn show_application_name(&self) {
        if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
            entry.application = self.env.settings.get("application_name").unwrap_or_default();
        }
    }

    /// `SET transaction_isolation` and friends act on the open transaction, and `RESET` sets their defaults. `false`: it is another setting.
    fn transaction_setting(&mut self, name: &str, value: Option<&str>) -> Result<bool> {
        if !is_transaction_mode(name) {
            return Ok(false);
        }
        let default = self.env.settings.get(&format!("default_{name}"))?;
        let value = value.unwrap_or(&default);
        let switch = |name: &str| match settings::boolean(value) {
            Some(on) => Ok(on),
            None => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("parameter \"{name}\" requires a Boolean value"))),
        };
        let options = match name {
            "transaction_read_only" => BeginOptions { read_only: Some(switch("transaction_read_only")?), ..Default::default() },
            "transaction_deferrable" => BeginOptions { deferrable: Some(switch("transaction_deferrable")?), ..Default::default() },
            "transaction_isolation" => match level_named(value) {
                Some(level) => BeginOptions { level: Some(level), ..Default::default() },
                // The setting's own definition words the error.
                None => return Ok(false),
            },
            _ => return Ok(false),
        };
        self.change_modes(&options)?;
        Ok(true)
    }

    /// What SHOW prints.
    pub(super) fn shown(&self, name: &str) -> Result<String> {
        match (name.to_ascii_lowercase().as_str(), &self.txn) {
            ("transaction_isolation", Some(txn)) => Ok(txn.level.into()),
            ("transaction_isolation", None) => self.env.settings.get("default_transaction_isolation"),
            ("transaction_read_only", Some(txn)) => Ok(if txn.read_only { "on" } else { "off" }.into()),
            ("transaction_read_only", None) => self.env.settings.get("default_transaction_read_only"),
            ("transaction_deferrable", Some(txn)) => Ok(if txn.deferrable { "on" } else { "off" }.into()),
            ("transaction_deferrable", None) => self.env.settings.get("default_transaction_deferrable"),
            _ => self.env.settings.get(name),
        }
    }

    /// SET SESSION CHARACTERISTICS.
    pub(super) fn set_transaction_defaults(&mut self, modes: &TransactionModes) -> Result<()> {
        if let Some(isolation) = modes.isolation {
            self.apply_setting("default_transaction_isolation", Some(level(isolation)), false)?;
        }
        if let Some(read_only) = modes.read_only {
            self.apply_setting("default_transaction_read_only", Some(if read_only { "on" } else { "off" }), false)?;
        }
        if let Some(deferrable) = modes.deferrable {
            self.apply_setting("default_transaction_deferrable", Some(if deferrable { "on" } else { "off" }), false)?;
        }
        Ok(())
    }

    /// Replaces an untouched implicit transaction, or begins one.
    pub(super) async fn replace_transaction(&mut self, options: &BeginOptions) {
        let explicit = self.txn.as_ref().is_some_and(|t| t.explicit);
        if let Some(txn) = &mut self.txn {
            txn.kv.rollback().await;
        }
        let txn = self.new_transaction(explicit, options);
        self.txn = Some(txn);
    }

    /// The time that one of the functions for reads nearby means; `None` if it is another function.
    ///
    /// `follower_read_timestamp()` is old enough for every replica. `with_max_staleness` and `with_min_timestamp` give a bound (`stale_reads`).
    fn nearby_time(&self, call: &ast::Function) -> Result<Option<BeginOptions>> {
        let name = call.name.to_string().to_ascii_lowercase();
        let arguments: Vec<String> = match &call.args {
            ast::FunctionArguments::List(list) => list.args.iter().map(ToString::to_string).collect(),
            _ => vec![],
        };
        let wrong = |usage: &str| Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("AS OF SYSTEM TIME: write {usage}")));
        let sql = match (name.as_str(), &arguments[..]) {
            ("follower_read_timestamp", []) => {
                return Ok(Some(BeginOptions { as_of: Some(self.db.kv.follower_read_timestamp()), ..BeginOptions::default() }));
            }
            ("follower_read_timestamp", _) => return wrong("follower_read_timestamp()"),
            ("with_max_staleness", [interval]) => format!("SELECT extract(epoch FROM (now() - ({interval})::interval))::float8"),
            ("with_max_staleness", _) => return wrong("with_max_staleness(interval)"),
            ("with_min_timestamp", [time]) => format!("SELECT extract(epoch FROM ({time})::timestamptz)::float8"),
            ("with_min_timestamp", _) => return wrong("with_min_timestamp(timestamp)"),
            _ => return Ok(None),
        };
        let seconds = self.constant_float(&self.db.catalog.latest(), &sql)?;
        let bound = self.db.kv.at_wall(Timestamp::from_unix_nanos((seconds * 1e9).max(0.0) as u64));
        let now = self.db.kv.now();
        if bound > now {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "AS OF SYSTEM TIME: cannot read the future"));
        }
        Ok(Some(BeginOptions { as_of: Some(bound), is_bound: true, ..BeginOptions::default() }))
    }

    /// The options of a transaction with this `AS OF SYSTEM TIME`.
    pub(super) async fn options_at(&mut self, expr: &ast::Expr) -> Result<BeginOptions> {
        if let ast::Expr::Function(call) = expr
            && let Some(options) = self.nearby_time(call)?
        {
            return Ok(options);
        }
        Ok(BeginOptions { as_of: Some(self.system_time(expr).await?), ..BeginOptions::default() })
    }

    /// The time that an `AS OF SYSTEM TIME` expression means: a timestamp, a negative interval, or decimal HLC nanoseconds.
    pub(super) async fn system_time(&mut self, expr: &ast::Expr) -> Result<Timestamp> {
        let at = self.evaluate_system_time(expr).await?;
        self.check_history_access(at).await.map(|()| at)
    }

    async fn evaluate_system_time(&mut self, expr: &ast::Expr) -> Result<Timestamp> {
        let invalid = |text: &str| {
            let message = format!("AS OF SYSTEM TIME: invalid time \"{text}\"");
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
                .hint("Give a timestamp, a negative interval, nanoseconds since 1970, follower_read_timestamp(), with_max_staleness() or with_min_timestamp().")
        };
        let source = expr.to_string();
        let literal = source.trim_matches('\'').to_owned();
        let at = if literal.chars().all(|c| c.is_ascii_digit() || c == '.') && !literal.is_empty() {
            let nanos = literal.split('.').next().and_then(|n| n.parse().ok()).ok_or_else(|| invalid(&literal))?;
            Timestamp::from_unix_nanos(nanos)
        } else {
            let as_interval = literal.trim_start().starts_with('-') && source.starts_with('\'');
            let sql = if as_interval {
                format!("SELECT extract(epoch FROM (now() + {source}::interval))::float8")
            } else {
                format!("SELECT extract(epoch FROM ({source})::timestamptz)::float8")
            };
            // A constant: the catalog as known here will do, and asking for the present one might be a trip around the world.
            let seconds = self.constant_float(&self.db.catalog.latest(), &sql).map_err(|_| invalid(&literal))?;
            self.db.kv.at_wall(Timestamp::from_unix_nanos((seconds * 1e9).max(0.0) as u64))
        };
        // Asked now: a time is worked out with the clock, which has gone on.
        if at > self.db.kv.now() {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "AS OF SYSTEM TIME: cannot read the future"));
        }
        Ok(at)
    }

    /// LOCK TABLE.
    pub(super) async fn lock_tables(&mut self, tables: &[LockedTable], mode: &str, nowait: bool, sink: &mut dyn ResultSink) -> Result<()> {
        if !self.is_in_block() {
            return Err(SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "LOCK TABLE can only be used in transaction blocks"));
        }
        for table in tables {
            let relation = self.relation(&table.name).await?;
            let catalog = self.catalog_of_rights().await?;
            let relation = catalog.relations.get(&relation.id).cloned().unwrap_or(relation);
            let enough = match mode {
                "access share" => Privileges::SELECT,
                "row exclusive" => Privileges::of(&[Privileges::INSERT, Privileges::UPDATE, Privileges::DELETE, Privileges::TRUNCATE]),
                _ => Privileges::of(&[Privileges::UPDATE, Privileges::DELETE, Privileges::TRUNCATE]),
            };
            may_lock(&catalog, &relation, self.env.role, enough | Privileges::MAINTAIN)?;
        }
        self.lock_whole(tables, mode, nowait).await?;
        sink.complete("LOCK TABLE").await
    }

    /// CHECKPOINT: every commit is on disk anyway.
    pub(super) async fn checkpoint(&mut self, sink: &mut dyn ResultSink) -> Result<()> {
        let catalog = self.catalog_of_rights().await?;
        if !Rights::new(&catalog, self.database, self.env.role).has(predefined::CHECKPOINT) {
            return Err(refused("must be superuser or have privileges of pg_checkpoint to do CHECKPOINT"));
        }
        sink.complete("CHECKPOINT").await
    }

    /// SHOW CREATE TABLE. Like the system catalog, it needs no privilege on the table.
    pub(super) async fn show_create_table(&mut self, name: &ast::ObjectName, sink: &mut dyn ResultSink) -> Result<()> {
        let relation = self.relation(name).await?;
        let catalog = self.catalog().await?;
        let Some((name, statements)) = self.lookup(&catalog).create_table_statements(&relation) else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", relation.name)));
        };
        sink.begin(&create_table_fields()).await?;
        sink.rows(&[text(name), text(statements)], self.io()).await?;
        sink.complete("SHOW 1").await
    }

    /// SHOW RANGES.
    pub(super) async fn show_ranges(
        &mut self,
        table: Option<&ast::ObjectName>,
        index: Option<&str>,
        sink: &mut dyn ResultSink,
    ) -> Result<()> {
        if !self.is_superuser() {
            return Err(refused("must be superuser to show ranges"));
        }
        let spans = match table {
            None => vec![Span::all()],
            Some(name) => {
                let relation = self.relation(name).await?;
                let Some(t) = relation.table() else {
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", relation.name)));
                };
                match index {
                    None => table_spans(t),
                    Some(index) => {
                        let found = t
                            .all_indexes()
                            .find(|i| i.name == index)
                            .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{index}\" does not exist")))?;
                        index_spans(t, found)
                    }
                }
            }
        };
        let ranges = self.ranges_in(&spans).await?;
        // The list of all ranges must not wait for the range of the catalog, which may be the one that is lost.
        let catalog = if table.is_some() { self.catalog().await? } else { self.db.catalog.latest() };
        let names = RangeNames::new(&catalog, self.database);
        sink.begin(&range_fields()).await?;
        let count = ranges.len();
        for (range, span) in ranges {
            let replicas: Vec<String> = range.descriptor.replicas.iter().map(|r| r.node.0.to_string()).collect();
            let silent = range.descriptor.replicas.iter().filter(|r| !r.role.votes());
            let silent: Vec<String> = silent.map(|r| r.node.0.to_string()).collect();
            let mut row = vec![
                Datum::Int8(range.descriptor.id.0 as i64),
                text(hex::encode(&range.descriptor.span.start)),
                text(hex::encode(&range.descriptor.span.end)),
                range.leaseholder.map_or(Datum::Null, |n| Datum::Int4(n.0 as i32)),
                text(format!("{{{}}}", replicas.join(","))),
                text(format!("{{{}}}", silent.join(","))),
            ];
            row.extend(names.columns(&range.descriptor.span, &span));
            sink.rows(&row, self.io()).await?;
        }
        sink.complete(&format!("SHOW {count}")).await
    }

    /// The ranges that overlap some of `spans`, which ascend, each with the first of those.
    async fn ranges_in(&mut self, spans: &[Span]) -> Result<Vec<(RangeInfo, Span)>> {
        let mut found: Vec<(RangeInfo, Span)> = Vec::new();
        // One lookup serves all buckets of a table.
        for near in spans.chunk_by(|a, b| a.start.first() == b.start.first()) {
            let around = Span::new(near[0].start.clone(), near[near.len() - 1].end.clone());
            for range in self.db.kv.ranges_with_leaseholders(around).await? {
                let is_new = found.last().is_none_or(|(last, _)| last.descriptor.id != range.descriptor.id);
                let first = near.iter().find(|span| is_new && span.overlaps(&range.descriptor.span));
                found.extend(first.map(|span| (range, span.clone())));
            }
        }
        Ok(found)
    }

    /// A relation by name, along the search path.
    pub(super) async fn relation(&mut self, name: &ast::ObjectName) -> Result<Arc<RelationDescriptor>> {
        let catalog = self.catalog().await?;
        let found = self.relation_in(&catalog, name);
        if found.is_err() && self.newer_catalog().is_some_and(|present| self.relation_in(&present, name).is_ok()) {
            Box::pin(self.advance_or_fail()).await?;
            let catalog = self.catalog().await?;
            return self.relation_in(&catalog, name);
        }
        found
    }

    fn relation_in(&self, catalog: &CatalogSnapshot, name: &ast::ObjectName) -> Result<Arc<RelationDescriptor>> {
        let parts: Vec<String> = name.0.iter().filter_map(|part| part.as_ident()).map(|ident| ident.value.clone()).collect();
        let (schema, last) = match parts.as_slice() {
            [last] => (None, last),
            [schema, last] | [_, schema, last] => (Some(schema.as_str()), last),
            _ => return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("improper relation name: {}", parts.join(".")))),
        };
        let rights = Rights::new(catalog, self.database, self.env.role);
        let found = match schema {
            Some(schema) => match catalog.schema_named(self.database, schema) {
                Some(schema) => {
                    rights.use_schema(schema)?;
                    catalog.relation_named(schema, last)
                }
                None => None,
            },
            None => {
                let path = self.env.view.search_path.iter().filter_map(|schema| catalog.schema_named(self.database, schema));
                path.filter(|schema| rights.use_schema(*schema).is_ok()).find_map(|schema| catalog.relation_named(schema, last))
            }
        };
        let found = found.cloned();
        found.ok_or_else(|| SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", parts.join("."))))
    }

    /// A relation's qualified name as SQL text.
    pub(super) fn qualified_name(&self, catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> String {
        let quote = |s: &str| format!("\"{}\"", s.replace('"', "\"\""));
        let schema = catalog.schemas.get(&relation.schema).map(|s| s.name.clone()).unwrap_or_default();
        format!("{}.{}", quote(&schema), quote(&relation.name))
    }
}

/// Whether a role may lock a relation; of a view also what it reads, with the rights that it is read with.
fn may_lock(catalog: &CatalogSnapshot, relation: &RelationDescriptor, role: Oid, enough: Privileges) -> Result<()> {
    let (mut unchecked, mut seen) = (vec![(relation, role)], rustc_hash::FxHashSet::default());
    while let Some((relation, role)) = unchecked.pop() {
        if !Rights::new(catalog, relation.database, role).on_relation(relation, enough).meets(enough) {
            return Err(denied(word(relation), &relation.name));
        }
        let (RelationKind::View(view), None) = (&relation.kind, &relation.partition) else { continue };
        let role = reader_of(relation).unwrap_or(role);
        let read = view.depends_on.iter().rev().filter(|id| seen.insert((**id, role))).filter_map(|id| catalog.relations.get(id));
        unchecked.extend(read.filter(|r| !matches!(r.kind, RelationKind::Sequence(_)) && r.materialized.is_none()).map(|r| (&**r, role)));
    }
    Ok(())
}
