//! The extended protocol: Parse, Bind, Describe, Execute, Close, Sync.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::{heavy, trace};
use tokio::time::Instant;

use super::api::{Executed, Field, Format, ResultSink, StatementDescription};
use super::boxed::in_place;
use super::forward::{Forwardable, Kind};
use super::plan_cache::Planned;
use super::planning::filled_in::{contained, with_values};
use super::planning::named_statements::{KeptStatement, is_prepared_alone};
use super::planning::prepared_literals::PreparedLiterals;
use super::routine::CallQuery;
use super::run::{Commit, Ran, Running, indeterminate, tag};
use super::{Session, access::redact, enter_for_bytes, show};
use crate::error::{Result, SqlError, SqlState};

use crate::front::{self, Ddl, Parsed};
use crate::functions::CatalogLookup;
use crate::system_catalog::Lookup;
use crate::system_catalog::extras::PreparedStatement;
use crate::types::{DataType, Datum, Io, NO_TYPMOD, own};

/// Prepared statements and portals a session may hold.
const MAX_NAMED: usize = 100_000;

/// What an execution is refused with whose result has other columns than the client was told.
pub const RESULT_TYPE_CHANGED: &str = "cached plan must not change result type";

/// A prepared statement.
pub(crate) struct Statement {
    /// `None`: the empty query.
    pub parsed: Option<Parsed>,
    /// Types that the client declared.
    pub declared: Vec<Option<DataType>>,
    /// The plan of the last use, kept beside the shared cache so that a hit costs one comparison.
    planned: parking_lot::Mutex<Option<Arc<Planned>>>,
    /// What the client was told of a plan that has been evicted.
    evicted_plan: Option<Signature>,
    /// The result columns with the formats of the last Bind.
    formatted: parking_lot::Mutex<Option<FormattedFields>>,
    /// What a statement without a plan contains whose parameters are its own: the query of DECLARE, for instance.
    contained: Option<Box<Statement>>,
    /// Its literals, as they were read when it was prepared.
    pub(super) literals: PreparedLiterals,
    /// Its row of `pg_prepared_statements`, if it has a name.
    listed: Option<PreparedStatement>,
}

/// The parameter types and the result columns of a plan.
#[derive(Clone)]
struct Signature {
    parameters: Vec<DataType>,
    fields: Option<Arc<[Field]>>,
}

/// The arguments and the result of a call of [`with_formats`].
struct FormattedFields {
    fields: Arc<[Field]>,
    formats: Vec<i16>,
    result: Arc<[Field]>,
}

impl Statement {
    fn new(parsed: Option<Parsed>, declared: Vec<Option<DataType>>) -> Self {
        Statement {
            parsed,
            declared,
            planned: parking_lot::Mutex::new(None),
            evicted_plan: None,
            formatted: parking_lot::Mutex::new(None),
            contained: None,
            literals: PreparedLiterals::default(),
            listed: None,
        }
    }

    /// The same query or DML statement with this syntax tree, and without a plan.
    pub(super) fn unplanned(&self, parsed: Option<Parsed>) -> Self {
        Statement {
            evicted_plan: self.signature(),
            literals: self.literals.clone(),
            listed: self.listed.clone(),
            ..Statement::new(parsed, self.declared.clone())
        }
    }

    /// That of its last plan.
    fn signature(&self) -> Option<Signature> {
        match &*self.planned.lock() {
            Some(planned) => Some(Signature { parameters: planned.parameters.clone(), fields: planned.fields.clone() }),
            None => self.evicted_plan.clone(),
        }
    }

    /// The statement that has the plan: the one that this contains, or this one.
    pub(super) fn inner(&self) -> &Statement {
        self.contained.as_deref().unwrap_or(self)
    }

    /// The types of the parameters in its last plan.
    pub(super) fn parameter_types(&self) -> Vec<DataType> {
        self.signature().map(|signature| signature.parameters).unwrap_or_default()
    }

    /// [`with_formats`], which a client mostly asks for with the same formats each time.
    fn with_formats(&self, fields: &Arc<[Field]>, formats: &[i16]) -> Result<Arc<[Field]>> {
        let mut last = self.formatted.lock();
        if let Some(last) = last.as_ref().filter(|last| Arc::ptr_eq(&last.fields, fields) && last.formats == formats) {
            return Ok(last.result.clone());
        }
        let result = with_formats(fields, formats)?;
        *last = Some(FormattedFields { fields: fields.clone(), formats: formats.to_vec(), result: result.clone() });
        Ok(result)
    }
}

/// A portal: a statement bound to its parameters, perhaps part-way through its rows. Cursors are portals too.
pub(crate) struct Portal {
    /// The statement; `None`: the empty query.
    pub(super) parsed: Option<Arc<Statement>>,
    pub(super) planned: Option<Arc<Planned>>,
    pub(super) params: Arc<[Datum]>,
    pub(super) fields: Option<Arc<[Field]>>,
    pub(super) state: PortalState,
    /// What a cursor remembers beyond a portal.
    pub(super) cursor: Option<super::cursor::CursorState>,
    /// What it saw at Bind, unless Execute followed directly.
    pub(super) snapshot: Option<super::portal::portal_snapshot::PortalSnapshot>,
    /// Keeps that snapshot readable.
    pub(super) snapshot_hold: meridian_txn::api::SnapshotHold,
    /// Tells it from another portal of the same name. Checkpoints hold a reference.
    pub(super) identity: Arc<()>,
}

/// Where a portal stands.
pub(super) enum PortalState {
    /// Not begun.
    Ready,
    /// Part-way.
    Running(Box<Running>),
    /// At its end.
    Done,
}

fn same_columns(a: Option<&[Field]>, b: Option<&[Field]>) -> bool {
    let shape = |fields: Option<&[Field]>| fields.map(|f| f.iter().map(|x| (x.name.clone(), x.ty)).collect::<Vec<_>>());
    shape(a) == shape(b)
}

impl Session {
    /// `53400` if the session may open no further portal or cursor.
    pub(super) fn check_portal_limit(&self) -> Result<()> {
        if self.portals.len() >= MAX_NAMED {
            return Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, format!("more than {MAX_NAMED} portals")));
        }
        Ok(())
    }

    pub(super) async fn on_parse(&mut self, name: &str, sql: &str, types: &[u32]) -> Result<()> {
        let seen = self.env.types.clone();
        let outcome = own::within(&seen, pin!(self.parse_message(name, sql, types))).await;
        self.count_server_error(outcome.as_ref().err());
        self.log_error(outcome.as_ref().err(), sql);
        outcome.map_err(|error| redact::error(error, sql))
    }

    async fn parse_message(&mut self, name: &str, sql: &str, types: &[u32]) -> Result<()> {
        self.pipeline_begins();
        enter_for_bytes(sql.len(), &self.cancel).await;
        if !name.is_empty() && self.statements.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_PREPARED_STATEMENT, message));
        }
        let statement = self.prepare_statement(sql, types).await?;
        self.keep_statement(name, statement, sql, false)
    }

    pub(super) fn keep_statement(&mut self, name: &str, mut statement: Statement, text: &str, from_sql: bool) -> Result<()> {
        if self.statements.len() >= MAX_NAMED {
            return Err(SqlError::new(SqlState::CONFIGURATION_LIMIT_EXCEEDED, format!("more than {MAX_NAMED} prepared statements")));
        }
        if !name.is_empty()
            && let Some(entry) = self.db.sessions.lock().get_mut(&self.pid)
        {
            let parameters = statement.planned.lock().as_ref().map(|p| p.parameters.clone()).unwrap_or_default();
            let prepared = Some(self.env.statement_micros);
            let row = PreparedStatement { name: name.to_owned(), statement: text.to_owned(), prepared, parameters, from_sql };
            entry.prepared.insert(name.to_owned(), statement.listed.insert(row).clone());
        }
        if !name.is_empty()
            && let Some(details) = self.db.roster.details.lock().get_mut(&self.pid)
        {
            if details.result_types.len() > 2 * self.statements.len() {
                details.result_types.retain(|name, _| self.statements.contains_key(name));
            }
            let fields = statement.planned.lock().as_ref().and_then(|planned| planned.fields.clone());
            details.result_types.insert(name.to_owned(), fields.map(|fields| fields.iter().map(|field| field.ty).collect()));
        }
        let can_parse_again = |parsed: &Parsed| plannable(parsed) && (!from_sql || is_prepared_alone(parsed));
        let kept = if !name.is_empty() && statement.parsed.as_ref().is_some_and(can_parse_again) {
            self.db.evict_under_pressure();
            self.db.named_statements.keep(statement, self.env.view.release())
        } else {
            KeptStatement::Pinned(Arc::new(statement))
        };
        Arc::make_mut(&mut self.statements).insert(name.to_owned(), kept);
        Ok(())
    }

    async fn prepare_statement(&mut self, sql: &str, types: &[u32]) -> Result<Statement> {
        let parsed = front::parse_one_for(self.env.view.release(), sql)?;
        let declared = types.iter().map(|t| Some(DataType(*t)).filter(|t| t.0 != 0 && *t != DataType::UNKNOWN)).collect();
        self.statement_from(parsed, declared).await
    }

    /// A statement, planned once to find errors and parameter types early.
    pub(super) async fn statement_from(&mut self, parsed: Option<Parsed>, declared: Vec<Option<DataType>>) -> Result<Statement> {
        let mut statement = Statement::new(parsed, declared);
        if let Some(parsed) = &statement.parsed {
            let ends_block = matches!(parsed.statement, front::Statement::Transaction(_));
            if !ends_block {
                self.check_usable()?;
            }
            if plannable(parsed) || contained(parsed).is_some() {
                self.look_anew();
            }
            if plannable(parsed) {
                let planned = self.planned_and_locked(&statement).await?;
                statement.literals = self.prepared_literals(parsed, &planned).await?;
                // The client was told of these types: they stay, whatever becomes of the columns.
                let declared = |at: usize| statement.declared.get(at).copied().flatten();
                let types = planned.parameters.iter().enumerate();
                statement.declared = types.map(|(at, ty)| if ty.is_domain() { declared(at) } else { Some(*ty) }).collect();
            }
            if let Some(inner) = contained(parsed) {
                let inner = Statement::new(Some(inner.clone()), statement.declared.clone());
                self.planned(&inner).await?;
                statement.contained = Some(Box::new(inner));
            }
        }
        Ok(statement)
    }

    /// The first plan of a statement. It takes the table locks, as in PostgreSQL: a wait at Execute could change the columns that the client is told now.
    async fn planned_and_locked(&mut self, statement: &Statement) -> Result<Arc<Planned>> {
        loop {
            let planned = self.planned(statement).await?;
            let locks = planned.prepared.object_locks();
            if locks.is_empty() || self.may_run(&planned.prepared).is_err() || !self.lock_for_statement(locks).await? {
                return Ok(planned);
            }
            *statement.planned.lock() = None;
        }
    }

    /// The statement's plan for the present catalog and settings.
    pub(super) async fn planned(&mut self, statement: &Statement) -> Result<Arc<Planned>> {
        let Some(parsed) = &statement.parsed else { return Err(SqlError::internal("the empty query has no plan")) };
        self.enter_past(parsed, true).await?;
        let catalog = self.catalog().await?;
        let last = statement.planned.lock().clone();
        if let Some(planned) = last
            && planned.fits(&catalog)
            && planned.prepared.cacheable
            && planned.environment == self.env.plan_environment
        {
            return Ok(planned);
        }
        let last = statement.signature();
        let parameters = last.as_ref().map_or(&[][..], |last| &last.parameters);
        let planned = match self.with_present_literals(parsed, &statement.literals, parameters, &catalog) {
            None => Box::pin(self.plan(parsed, &statement.declared, true)).await?,
            Some(rewritten) => {
                let mut planned = Box::pin(self.plan_anew(&catalog, &rewritten, &statement.declared, Some(self.env.role), &[])).await?;
                // The caches know a plan by the statement's text.
                planned.prepared.cacheable = false;
                Arc::new(planned)
            }
        };
        // The client was told the columns when it prepared the statement.
        if let Some(last) = last
            && !same_columns(last.fields.as_deref(), planned.fields.as_deref())
        {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, RESULT_TYPE_CHANGED));
        }
        *statement.planned.lock() = Some(planned.clone());
        Ok(planned)
    }

    /// The same for Bind, which works with the catalog of the block's previous statement and leaves the newer one to Execute. An error must not
    /// rest on that: the table that is missing may have been created since.
    async fn planned_for_bind(&mut self, statement: &Statement) -> Result<Arc<Planned>> {
        match self.planned(statement).await {
            Err(error) if error.kv().is_none() && self.txn.as_ref().is_some_and(|txn| txn.explicit) => {
                self.look_anew();
                Box::pin(self.planned(statement)).await
            }
            outcome => outcome,
        }
    }

    /// Tells `pg_prepared_statements` what statements there are.
    pub(super) fn list_statements(&self) {
        if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
            entry.prepared = self.statements.iter().filter_map(|(name, kept)| Some((name.clone(), kept.peek().listed.clone()?))).collect();
        }
    }

    pub(super) fn forget_statement(&mut self, name: &str) {
        Arc::make_mut(&mut self.statements).remove(name);
        if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
            entry.prepared.remove(name);
        }
    }

    pub(super) fn statement_named(&self, name: &str) -> Result<Arc<Statement>> {
        let kept = self.statements.get(name).ok_or_else(|| {
            let shown = if name.is_empty() {
                "unnamed prepared statement does not exist".into()
            } else {
                format!("prepared statement \"{name}\" does not exist")
            };
            SqlError::new(SqlState::INVALID_SQL_STATEMENT_NAME, shown)
        })?;
        let (statement, was_evicted) = self.db.named_statements.get(kept)?;
        if was_evicted {
            self.db.evict_under_pressure();
        }
        Ok(statement)
    }

    pub(super) async fn on_describe_statement(&mut self, name: &str) -> Result<StatementDescription> {
        let types = self.env.types.clone();
        own::within(&types, pin!(self.description(name))).await
    }

    async fn description(&mut self, name: &str) -> Result<StatementDescription> {
        self.pipeline_begins();
        let statement = self.statement_named(name)?;
        let Some(parsed) = &statement.parsed else { return Ok(StatementDescription { parameters: vec![], fields: None }) };
        if let front::Statement::Execute { name, .. } = &parsed.statement {
            self.check_usable()?;
            // One that does not exist (yet) has no columns to tell of: the error is EXECUTE's own.
            let fields = match self.statement_named(name) {
                Ok(target) => match &target.parsed {
                    Some(_) if target.literals.has_catalog_values() => self.planned(&target).await?.written_fields(),
                    Some(inner) if plannable(inner) => self.plan(inner, &target.declared, true).await?.written_fields(),
                    _ => None,
                },
                Err(_) => None,
            };
            return Ok(StatementDescription { parameters: vec![], fields });
        }
        if !plannable(parsed) {
            use front::Transaction::{Commit, Rollback, RollbackTo};
            if !matches!(parsed.statement, front::Statement::Transaction(Commit { .. } | Rollback { .. } | RollbackTo(_))) {
                self.check_usable()?;
            }
            let parameters = match &statement.contained {
                Some(inner) => self.planned(inner).await?.parameters.clone(),
                None => statement.declared.iter().enumerate().map(|(n, t)| t.ok_or_else(|| indeterminate(n))).collect::<Result<_>>()?,
            };
            return Ok(StatementDescription { parameters, fields: self.fields_without_plan(parsed, &statement.declared).await? });
        }
        self.check_usable()?;
        let planned = self.planned(&statement).await?;
        let fields = planned.fields.as_ref().map(|_| super::run::written_fields(&planned.prepared).into());
        Ok(StatementDescription { parameters: planned.parameters.clone(), fields })
    }

    /// The result columns of a statement that does not run from its own plan.
    async fn fields_without_plan(&mut self, parsed: &Parsed, declared: &[Option<DataType>]) -> Result<Option<Arc<[Field]>>> {
        match &parsed.statement {
            front::Statement::Query { .. } => {
                self.check_usable()?;
                Ok(self.plan(parsed, &[], false).await?.fields.clone())
            }
            front::Statement::Execute { name, .. } => {
                self.check_usable()?;
                let statement = self.statement_named(name)?;
                match &statement.parsed {
                    Some(inner) if plannable(inner) => Ok(self.planned(&statement).await?.written_fields()),
                    _ => Ok(None),
                }
            }
            front::Statement::Call(query) => {
                self.check_usable()?;
                Ok(super::routine::result_fields(self.plan(query, declared, true).await?.fields.as_ref()))
            }
            _ => Ok(show::fields(self, parsed)),
        }
    }

    pub(super) async fn on_bind(
        &mut self,
        portal: &str,
        statement: &str,
        formats: &[i16],
        values: &[Option<Bytes>],
        result_formats: &[i16],
    ) -> Result<()> {
        let types = self.env.types.clone();
        let outcome = own::within(&types, pin!(self.bind_message(portal, statement, formats, values, result_formats))).await;
        if let Err(error) = &outcome {
            let prepared = self.statement_named(statement).ok();
            let parsed = prepared.as_ref().and_then(|prepared| prepared.parsed.as_ref());
            self.log_error(Some(error), parsed.map_or("", Parsed::text));
        }
        self.count_server_error(outcome.as_ref().err());
        outcome
    }

    async fn bind_message(
        &mut self,
        portal: &str,
        statement: &str,
        formats: &[i16],
        values: &[Option<Bytes>],
        result_formats: &[i16],
    ) -> Result<()> {
        self.pipeline_begins();
        let name = statement;
        let statement = self.statement_named(name)?;
        if !portal.is_empty() && self.portals.contains_key(portal) {
            return Err(SqlError::new(SqlState::DUPLICATE_CURSOR, format!("cursor \"{portal}\" already exists")));
        }
        self.check_portal_limit()?;
        let mut bound = Portal {
            parsed: Some(statement.clone()),
            planned: None,
            params: Arc::from([]),
            fields: None,
            state: PortalState::Ready,
            cursor: None,
            snapshot: None,
            snapshot_hold: Default::default(),
            identity: Arc::default(),
        };
        let expected = match &statement.parsed {
            Some(parsed) if plannable(parsed) => {
                self.check_usable()?;
                let planned = self.planned_for_bind(&statement).await?;
                bound.fields = planned.fields.clone();
                bound.planned = Some(planned.clone());
                planned.parameters.clone()
            }
            Some(parsed) => {
                bound.fields = Box::pin(self.fields_without_plan(parsed, &statement.declared)).await?;
                match &statement.contained {
                    Some(inner) => self.planned(inner).await?.parameters.clone(),
                    None => vec![],
                }
            }
            None => vec![],
        };
        if expected.len() != values.len() {
            let message =
                format!("bind message supplies {} parameters, but prepared statement \"{name}\" requires {}", values.len(), expected.len());
            return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, message));
        }
        enter_for_bytes(values.iter().flatten().map(Bytes::len).sum(), &self.cancel).await;
        // A plan from the cache has not asked for the catalog's names, by which these types are read.
        let mut names = None;
        if expected.iter().any(|ty| ty.is_own() || ty.element().unwrap_or(*ty).is_reg()) {
            let catalog = self.catalog().await?;
            names = Some(self.lookup(&catalog));
        }
        bound.params = self.parameters(&expected, formats, values, names.as_deref())?;
        if let Some(fields) = &bound.fields {
            bound.fields = Some(statement.with_formats(fields, result_formats)?);
        }
        self.portals.insert(portal.to_owned(), bound);
        Ok(())
    }

    fn parameters(&self, types: &[DataType], formats: &[i16], values: &[Option<Bytes>], names: Option<&Lookup>) -> Result<Arc<[Datum]>> {
        let io = Io { catalog: names.map(|names| names as &dyn CatalogLookup), ..self.io() };
        let format = |n: usize| match formats {
            [] => 0,
            [one] => *one,
            many => many.get(n).copied().unwrap_or(0),
        };
        let encoding = self.env.settings.ready().encoding;
        let decode = |(n, (ty, value)): (usize, (&DataType, &Option<Bytes>))| {
            let Some(bytes) = value else { return Ok(Datum::Null) };
            match format(n) {
                0 => crate::types::parse_text(*ty, NO_TYPMOD, &encoding.decode(bytes)?, io),
                1 => crate::types::parse_binary(*ty, NO_TYPMOD, &encoding.decode_binary(*ty, bytes)?)
                    .and_then(|value| crate::types::ctid_handles::of_binary_input(value, &self.env.view)),
                other => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("unsupported format code: {other}"))),
            }
        };
        let mut decoded = Vec::with_capacity(values.len());
        for parameter in types.iter().zip(values).enumerate() {
            decoded.push(decode(parameter)?);
        }
        Ok(decoded.into())
    }

    /// Describe of a portal.
    pub fn describe_portal(&self, name: &str) -> Result<Option<Arc<[Field]>>> {
        Ok(self.portal_named(name)?.fields.clone())
    }

    fn portal_named(&self, name: &str) -> Result<&Portal> {
        self.portals.get(name).ok_or_else(|| SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("portal \"{name}\" does not exist")))
    }

    pub(super) async fn on_execute(&mut self, name: &str, max_rows: u32, last: bool, sink: &mut dyn ResultSink) -> Result<Executed> {
        let types = self.env.types.clone();
        // Only a span needs the text.
        let statement = if trace::is_enabled() { self.portals.get(name).and_then(|portal| portal.parsed.clone()) } else { None };
        let sql = statement.as_ref().and_then(|statement| statement.parsed.as_ref()).map_or("", |parsed| &**parsed.source.text());
        let span = self.statement_span(sql);
        let outcome = own::within(&types, pin!(span.scope(pin!(self.execute_message(name, max_rows, last, sink))))).await;
        self.record_outcome(span, sql, outcome.as_ref().err());
        outcome
    }

    async fn execute_message(&mut self, name: &str, max_rows: u32, last: bool, sink: &mut dyn ResultSink) -> Result<Executed> {
        let portal = self.portal_named(name)?;
        let Some(statement) = portal.parsed.clone() else {
            self.begin_activity("");
            let outcome = Box::pin(self.execute_cursor(name, max_rows, sink)).await;
            self.end_message("", outcome.as_ref().err());
            return outcome;
        };
        let Some(parsed) = &statement.parsed else {
            sink.empty().await?;
            return Ok(Executed::Complete);
        };
        self.begin_activity(parsed.text());
        self.measure_statement(parsed);
        let outcome = pin!(self.execute_portal(name, &statement, parsed, max_rows, last, sink)).await;
        let outcome =
            if self.env.routines.notices.is_empty() { outcome } else { Box::pin(self.send_queued_notices(sink)).await.and(outcome) };
        let outcome = outcome.map_err(|e| self.explain_commit_error(e));
        if let Err(error) = &outcome {
            Box::pin(self.wait_before_error(error)).await;
        }
        self.end_message(parsed.source.text(), outcome.as_ref().err());
        outcome
    }

    async fn execute_portal(
        &mut self,
        name: &str,
        statement: &Arc<Statement>,
        parsed: &Parsed,
        max_rows: u32,
        last: bool,
        sink: &mut dyn ResultSink,
    ) -> Result<Executed> {
        let _permit = self.enter_role_limits(parsed.text()).await?;
        self.await_admission().await?;
        if !plannable(parsed) {
            Box::pin(self.execute_utility(name, statement, parsed, last, sink)).await?;
            return Ok(Executed::Complete);
        }
        self.check_usable()?;
        if matches!(self.portals.get(name).map(|p| &p.state), Some(PortalState::Ready)) {
            self.enter_past(parsed, false).await?;
            self.look_anew();
        }
        // The portal is taken out while it runs: a statement cannot reach its own portal.
        let Some(mut portal) = self.portals.remove(name) else { return Err(SqlError::internal("the portal vanished")) };
        // DDL since Bind: the plan speaks of objects that may be gone.
        let current = self.planned(statement).await?;
        let mut planned = match (&portal.planned, &portal.state) {
            (Some(planned), PortalState::Ready) if !Arc::ptr_eq(planned, &current) => current,
            (Some(planned), _) => planned.clone(),
            (None, _) => current,
        };
        let command = planned.prepared.command;
        let implicit = self.begins_implicit();
        let commit = if last && implicit && max_rows == 0 { Commit::WithStatement } else { Commit::Later };
        if !matches!(portal.state, PortalState::Ready) {
            self.env.functions.statistics.note_resumed();
        }
        let fields = portal.fields.clone();
        let ran = match std::mem::replace(&mut portal.state, PortalState::Done) {
            PortalState::Ready => loop {
                let other = self.fitting(&planned, parsed, &statement.declared, &portal.params).await?;
                let fitting = other.as_ref().unwrap_or(&planned);
                let params = portal.params.clone();
                if portal.snapshot.is_some() {
                    self.transaction().portal_snapshot = Box::pin(self.snapshot_of(&mut portal)).await?;
                }
                if max_rows > 0 && !name.is_empty() {
                    self.transaction().portal_follows_settings = true;
                }
                let ran = if self.is_forwardable(fitting, commit) {
                    let kind =
                        Kind::Query { planned: fitting, declared: Some(&statement.declared), values: &params, fields: fields.as_ref() };
                    self.run_or_forward(Forwardable { parsed, kind }, sink).await?
                } else {
                    pin!(self.run_planned(fitting, params, fields.as_ref(), u64::from(max_rows), commit, sink)).await?
                };
                match ran {
                    Ran::Outdated => planned = self.planned(statement).await?,
                    ran => break ran,
                }
            },
            PortalState::Running(execution) => {
                if let Some(fields) = &fields {
                    sink.begin(fields).await?;
                }
                Box::pin(self.go_on(execution, portal.params.clone(), u64::from(max_rows), sink)).await?
            }
            PortalState::Done => {
                if command != crate::plan::Command::Select {
                    return Err(already_run(name));
                }
                Ran::Complete(0)
            }
        };
        match ran {
            Ran::Complete(rows) => {
                sink.complete(&tag(command, rows)).await?;
                if self.txn.is_some() {
                    self.portals.insert(name.to_owned(), portal);
                }
                Ok(Executed::Complete)
            }
            Ran::Suspended(execution) => {
                portal.state = PortalState::Running(execution);
                self.portals.insert(name.to_owned(), portal);
                Ok(Executed::Suspended)
            }
            Ran::Outdated => Err(SqlError::internal("an outdated plan was given up")),
        }
    }

    /// Runs the portal of a statement that has no plan of its own, once and to its end.
    async fn execute_utility(
        &mut self,
        name: &str,
        statement: &Statement,
        parsed: &Parsed,
        last: bool,
        sink: &mut dyn ResultSink,
    ) -> Result<()> {
        if let Some(portal) = self.portals.get_mut(name)
            && matches!(std::mem::replace(&mut portal.state, PortalState::Done), PortalState::Done)
        {
            return Err(already_run(name));
        }
        let values = self.portals.get(name).map(|portal| portal.params.clone()).unwrap_or_default();
        let filled = match &statement.contained {
            Some(inner) if matches!(parsed.statement, front::Statement::Call(_)) => {
                return in_place(|| self.run_call(parsed, CallQuery::Prepared(inner, &values), last, sink)).await;
            }
            Some(inner) => with_values(parsed, &self.planned(inner).await?.parameters, &values)?,
            None => None,
        };
        let is_first = self.begins_implicit();
        let commits = !last && is_first && is_own_transaction(parsed);
        Box::pin(self.run_statement(filled.as_ref().unwrap_or(parsed), last || commits, sink)).await?;
        if commits && self.txn.is_some() {
            self.commit().await?;
        }
        Ok(())
    }

    /// More rows of a suspended execution.
    async fn go_on(&mut self, mut running: Box<Running>, params: Arc<[Datum]>, max_rows: u64, sink: &mut dyn ResultSink) -> Result<Ran> {
        let (rows, end) = self.pull(&mut running, params, max_rows, Commit::Later, sink).await?;
        self.note_rows(rows);
        Ok(if end { Ran::Complete(rows) } else { Ran::Suspended(running) })
    }

    /// Close of a statement; no error if there is none.
    pub fn close_statement(&mut self, name: &str) {
        self.forget_statement(name);
    }

    /// Close of a portal; no error if there is none.
    pub fn close_portal(&mut self, name: &str) {
        self.portals.remove(name);
    }

    /// The first message after a Sync: a cancel request that came while the session was idle has nothing to cancel.
    fn pipeline_begins(&mut self) {
        if !std::mem::replace(&mut self.in_pipeline, true) {
            self.cancel.reset();
            self.start_timeout();
            // The transaction that this message may begin has its now() from here.
            self.env.statement_micros = self.env.now_micros(&self.db);
        }
    }

    pub(super) async fn on_sync(&mut self, sink: &mut dyn ResultSink) -> Result<()> {
        let types = self.env.types.clone();
        let outcome = own::within(&types, pin!(self.sync_message())).await;
        // Deferred triggers have run at the commit.
        if self.env.routines.notices.is_empty() { outcome } else { Box::pin(self.send_queued_notices(sink)).await.and(outcome) }
    }

    async fn sync_message(&mut self) -> Result<()> {
        self.in_pipeline = false;
        let mut outcome = Ok(());
        if self.txn.as_ref().is_some_and(|t| !t.explicit) {
            self.cancel.reset();
            self.cancel.set_deadline(None);
            let span = self.statement_span("");
            outcome = span.scope(pin!(self.commit())).await;
            if let Err(error) = &outcome {
                Box::pin(self.wait_before_error(error)).await;
            }
            self.record_outcome(span, "COMMIT", outcome.as_ref().err());
            self.log_error(outcome.as_ref().err(), "");
            // The waits of this commit belong to no statement, and must not count for the next one.
            self.discard_measurements();
            self.end_activity(outcome.as_ref().err(), Instant::now());
        }
        heavy::leave();
        outcome
    }

    pub(super) async fn on_extended_failure(&mut self) {
        self.statement_failed().await;
        self.forget_trace_outside_transaction();
        self.show_idle(Instant::now());
        heavy::leave();
    }
}

/// `55000`
fn already_run(portal: &str) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("portal \"{portal}\" cannot be run"))
}

/// Whether a statement cannot be part of a larger transaction. At the beginning of a pipeline it commits at once, as in PostgreSQL.
fn is_own_transaction(parsed: &Parsed) -> bool {
    match &parsed.statement {
        front::Statement::Vacuum { .. } => true,
        front::Statement::Ddl(ddl) => {
            let ddl: &Ddl = ddl;
            matches!(ddl, Ddl::CreateDatabase { .. } | Ddl::DropDatabase { .. })
                || matches!(ddl, Ddl::CreateIndex(create) if create.concurrently)
        }
        _ => false,
    }
}

/// Whether the statement runs from a plan.
pub(super) fn plannable(parsed: &Parsed) -> bool {
    matches!(parsed.statement, front::Statement::Query { .. } | front::Statement::Dml(_))
}

fn with_formats(fields: &Arc<[Field]>, formats: &[i16]) -> Result<Arc<[Field]>> {
    if formats.len() > 1 && formats.len() != fields.len() {
        let message = format!("bind message has {} result formats but query has {} columns", formats.len(), fields.len());
        return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, message));
    }
    if formats.iter().all(|f| *f == 0) {
        return Ok(fields.clone());
    }
    fields
        .iter()
        .enumerate()
        .map(|(n, field)| {
            let code = if formats.len() == 1 { formats[0] } else { formats[n] };
            let format = match code {
                0 => Format::Text,
                1 => Format::Binary,
                other => return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("unsupported format code: {other}"))),
            };
            Ok(Field { format, ..field.clone() })
        })
        .collect::<Result<Vec<_>>>()
        .map(Arc::from)
}
