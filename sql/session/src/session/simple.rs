//! Query strings, and the way of every kind of statement.

use std::pin::pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use sqlparser::ast::{Expr, Value};

use super::api::ResultSink;
use super::boxed::in_place;
use super::extended::{Statement, plannable};
use super::forward::{Forwardable, Kind};
use super::plan_cache::{Found, Planned};
use super::routine::CallQuery;
use super::run::{Commit, Ran, tag};
use super::{Session, access::redact, enter_for_bytes};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{GrantTarget, RightsStatement, RoleOption};
use crate::front::{self, Parsed, QueryString, Transaction};
use crate::types::{DataType, Datum, Io, NO_TYPMOD, own, parse_text};

/// How many parsed transaction commands a session keeps, and how long each may be.
const TRANSACTION_COMMANDS_MAX: usize = 8;
const TRANSACTION_COMMAND_BYTES_MAX: usize = 100;

impl Session {
    pub(super) async fn on_query(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<()> {
        let types = self.env.types.clone();
        let span = self.statement_span(sql);
        let outcome = own::within(&types, pin!(span.scope(pin!(self.query_message(sql, sink))))).await;
        self.record_outcome(span, sql, outcome.as_ref().err());
        outcome
    }

    pub(super) async fn on_monitoring_query(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<()> {
        let types = self.env.types.clone();
        self.is_monitoring = true;
        let outcome = own::within(&types, pin!(self.query_message(sql, sink))).await;
        self.is_monitoring = false;
        outcome
    }

    async fn query_message(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<()> {
        // PostgreSQL: a simple query drops the unnamed statement and portal.
        Arc::make_mut(&mut self.statements).remove("");
        self.portals.remove("");
        self.in_pipeline = false;
        self.begin_activity(sql);
        let outcome = pin!(self.query_string(sql, sink)).await;
        self.env.several_statements = false;
        let outcome =
            if self.env.routines.notices.is_empty() { outcome } else { Box::pin(self.send_queued_notices(sink)).await.and(outcome) };
        let outcome = outcome.map_err(|e| redact::error(self.explain_commit_error(e), sql));
        if let Err(error) = &outcome {
            Box::pin(self.statement_failed()).await;
            Box::pin(self.wait_before_error(error)).await;
        }
        self.end_message(sql, outcome.as_ref().err());
        outcome
    }

    async fn query_string(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<()> {
        let _permit = self.enter_role_limits(sql).await?;
        self.await_admission().await?;
        match self.transaction_commands.iter().find(|parsed| **parsed.source.text() == *sql).cloned() {
            Some(parsed) => in_place(|| self.run_transaction_command(&parsed, sink)).await?,
            None => pin!(self.run_text(sql, sink)).await?,
        }
        if self.txn.as_ref().is_some_and(|t| !t.explicit) {
            self.commit().await?;
        }
        Ok(())
    }

    /// Runs one of `transaction_commands`.
    async fn run_transaction_command(&mut self, parsed: &Parsed, sink: &mut dyn ResultSink) -> Result<()> {
        let front::Statement::Transaction(control) = &parsed.statement else { return Err(SqlError::internal("no transaction command")) };
        self.measure_statement(parsed);
        self.transaction_statement(control, sink).await
    }

    /// Keeps a text that only begins or ends a transaction, so that it is not parsed again.
    fn remember_transaction_command(&mut self, statements: &[Parsed]) {
        if let [parsed @ Parsed { statement: front::Statement::Transaction(control), .. }] = statements
            && matches!(control, Transaction::Begin(_) | Transaction::Commit { .. } | Transaction::Rollback { .. })
            && parsed.source.text().len() <= TRANSACTION_COMMAND_BYTES_MAX
            && parsed.notices.is_empty()
            && self.transaction_commands.len() < TRANSACTION_COMMANDS_MAX
        {
            self.transaction_commands.push(Arc::new(parsed.clone()));
        }
    }

    async fn run_text(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<()> {
        enter_for_bytes(sql.len(), &self.cancel).await;
        let marks = [crate::catalog::pinned::user_objects::PINNED_BODY, crate::plan::bind::GENERATED_SQL];
        if self.env.ttl_table.is_some() && marks.iter().any(|mark| sql.starts_with(mark)) {
            return Box::pin(self.run_statements(QueryString::from(front::parse(sql)?), sink)).await;
        }
        let (template, known) = self.db.plans.templates.find(sql, &self.env.plan_environment);
        let by_template = match (&template, &known) {
            (Some(template), Found::Plan(plan)) => {
                self.log_statement(&plan.statement.statement, sql);
                pin!(self.run_template(template, plan, sink)).await?
            }
            _ => false,
        };
        if !by_template {
            let query = QueryString::parse(self.env.view.release(), sql)?;
            self.remember_transaction_command(&query.statements);
            if query.count == 0 {
                sink.empty().await?;
            }
            let by_template = match (&query.statements[..], &template, &known) {
                ([one], Some(template), Found::Again | Found::Plan(_)) if query.count == 1 => {
                    self.log_statement(&one.statement, sql);
                    Box::pin(self.run_again(template, one, sink)).await?
                }
                _ => false,
            };
            if !by_template {
                // Apart, so that the future of a text whose plan is known is not as large as that of everything that a statement may be.
                Box::pin(self.run_statements(query, sink)).await?;
            }
        }
        Ok(())
    }

    async fn run_statements(&mut self, mut query: QueryString, sink: &mut dyn ResultSink) -> Result<()> {
        self.env.several_statements = query.count > 1;
        let mut is_first = true;
        loop {
            for parsed in &query.statements {
                if !std::mem::take(&mut is_first) {
                    // PostgreSQL: `statement_timeout` is for each statement of a query string.
                    self.start_timeout();
                    self.await_role_rate(parsed.text()).await?;
                }
                self.measure_statement(parsed);
                self.run_statement(parsed, query.count == 1, sink).await?;
            }
            if !query.has_more() {
                return Ok(());
            }
            self.cancel.enter().await;
            self.start_timeout();
            query.advance()?;
        }
    }

    /// Runs one statement to its end and answers for it. `alone`: nothing else belongs to its implicit transaction.
    pub(super) async fn run_statement(&mut self, parsed: &Parsed, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        if let Some(call) = &self.env.functions.proxy {
            call.check_statement(&parsed.statement)?;
        }
        let notices = parsed.notices.iter().map(|n| ("NOTICE", n.clone())).collect();
        self.send_notices(notices, sink).await?;
        if let front::Statement::Transaction(control) = &parsed.statement {
            return self.transaction_statement(control, sink).await;
        }
        self.check_usable()?;
        self.enter_past(parsed, false).await?;
        self.look_anew();
        let implicit = self.begins_implicit();
        let commit = if alone && implicit { Commit::WithStatement } else { Commit::Later };
        if !begins_light(&parsed.statement) {
            self.cancel.enter().await;
        }
        match &parsed.statement {
            // A transaction of its own, unless a block has become one: what follows is of the present.
            front::Statement::Query { as_of: Some(_), .. } => {
                self.plan_and_run(parsed, if implicit { Commit::WithStatement } else { Commit::Later }, sink).await
            }
            front::Statement::Query { .. } | front::Statement::Dml(_) => self.plan_and_run(parsed, commit, sink).await,
            _ => self.run_utility(parsed, alone, commit, sink).await,
        }?;
        // SET, SHOW, LISTEN and NOTIFY look at no data: the transaction may still change its modes, or begin again.
        let looked = !matches!(
            parsed.statement,
            front::Statement::Session(_) | front::Statement::Unlisten | front::Statement::Notification(_) | front::Statement::Checkpoint
        );
        if let Some(txn) = &mut self.txn
            && looked
        {
            txn.note_statement();
        }
        Ok(())
    }

    /// [`Self::run_statement`] for a prepared CALL, whose query keeps its plan.
    pub(super) async fn run_call(&mut self, call: &Parsed, query: CallQuery<'_>, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        self.send_notices(call.notices.iter().map(|n| ("NOTICE", n.clone())).collect(), sink).await?;
        self.check_usable()?;
        self.enter_past(call, false).await?;
        self.look_anew();
        self.call_anywhere(call, query, alone, sink).await?;
        self.txn.iter_mut().for_each(|txn| txn.note_statement());
        Ok(())
    }

    /// Runs a CALL here, or at the node that leads its rows.
    async fn call_anywhere(&mut self, parsed: &Parsed, query: CallQuery<'_>, alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        if alone && self.may_forward() {
            return self.run_or_forward(Forwardable { parsed, kind: Kind::Procedure(query) }, sink).await.map(|_| ());
        }
        self.call_statement(query, alone, sink).await
    }

    /// Runs a statement that has no plan. Each kind is boxed, or every statement's future would be as large as the largest. The box also hides the
    /// future's type: otherwise the compiler proves `Send` for all of them again in every caller, which takes minutes.
    fn run_utility<'a>(
        &'a mut self,
        parsed: &'a Parsed,
        alone: bool,
        commit: Commit,
        sink: &'a mut dyn ResultSink,
    ) -> BoxFuture<'a, Result<()>> {
        match &parsed.statement {
            front::Statement::Ddl(ddl) => Box::pin(async move {
                let outcome = self.ddl(ddl, parsed.text(), alone, sink).await;
                self.tell_of(parsed, &outcome).await;
                outcome
            }),
            front::Statement::Session(setting) => {
                if !alone {
                    // It belongs to the transaction of its message.
                    self.transaction();
                }
                Box::pin(self.setting_statement(setting, sink))
            }
            front::Statement::Prepare { name, types, statement } => {
                Box::pin(self.prepare_sql(name, types, statement, parsed.source.text().trim(), sink))
            }
            front::Statement::Execute { name, args } => Box::pin(self.execute_sql(name, args, commit, sink)),
            front::Statement::Deallocate(name) => Box::pin(self.deallocate(name.as_deref(), sink)),
            front::Statement::Declare(declare) => Box::pin(self.declare(declare, parsed.source.text().trim(), sink)),
            front::Statement::Fetch(fetch) => Box::pin(self.fetch(fetch, sink)),
            front::Statement::Close(name) => Box::pin(self.close_cursor(name.as_deref(), sink)),
            front::Statement::Copy(copy) => Box::pin(self.copy(copy, commit, sink)),
            front::Statement::Explain(options, inner) => Box::pin(self.explain(options, inner, sink)),
            front::Statement::LockTable { tables, mode, nowait } => Box::pin(self.lock_tables(tables, mode, *nowait, sink)),
            front::Statement::Vacuum { analyze, tables } => Box::pin(self.vacuum(*analyze, tables, alone, sink)),
            front::Statement::Analyze { tables } => Box::pin(self.analyze(tables, sink)),
            front::Statement::ShowRanges { table, index } => Box::pin(self.show_ranges(table.as_ref(), index.as_deref(), sink)),
            front::Statement::ShowCreateTable(name) => Box::pin(self.show_create_table(name, sink)),
            front::Statement::ShowRegions(shown) => Box::pin(self.show_regions(shown, sink)),
            front::Statement::ShowHotRanges => Box::pin(self.show_hot_ranges(sink)),
            front::Statement::Cluster { table, index } => Box::pin(self.cluster(table.as_ref(), index.as_deref(), sink)),
            front::Statement::Checkpoint => Box::pin(self.checkpoint(sink)),
            front::Statement::Unlisten => Box::pin(async move {
                self.unlisten(None)?;
                sink.complete("UNLISTEN").await
            }),
            front::Statement::Notification(statement) => Box::pin(self.notification_statement(statement, sink)),
            front::Statement::Do(block) => Box::pin(self.do_block(block, alone, sink)),
            front::Statement::Call(query) => Box::pin(self.call_anywhere(parsed, CallQuery::Text(query), alone, sink)),
            front::Statement::Transaction(_) | front::Statement::Query { .. } | front::Statement::Dml(_) => {
                Box::pin(std::future::ready(Err(SqlError::internal("not a utility statement"))))
            }
        }
    }

    async fn plan_and_run(&mut self, parsed: &Parsed, commit: Commit, sink: &mut dyn ResultSink) -> Result<()> {
        let mut planned = self.plan(parsed, &[], false).await?;
        if !planned.parameters.is_empty() {
            return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, "there is no parameter $1"));
        }
        let notices = planned.prepared.notices.iter().map(|n| ("NOTICE", n.clone())).collect();
        self.send_notices(notices, sink).await?;
        loop {
            let fields = planned.fields.clone();
            let (values, fields) = (Arc::from([]), fields.as_ref());
            let ran = if self.is_forwardable(&planned, commit) {
                let kind = Kind::Query { planned: &planned, declared: None, values: &values, fields };
                self.run_or_forward(Forwardable { parsed, kind }, sink).await?
            } else {
                self.run_planned(&planned, values, fields, 0, commit, sink).await?
            };
            match ran {
                Ran::Complete(rows) => return sink.complete(&tag(planned.prepared.command, rows)).await,
                Ran::Outdated => planned = self.plan(parsed, &[], false).await?,
                Ran::Suspended(_) => return Err(SqlError::internal("a statement without a row limit was suspended")),
            }
        }
    }

    /// `SELECT … AS OF SYSTEM TIME`: a read-only transaction of its own at that time, or the block becomes one. `only_to_plan`: nothing is executed
    /// yet, so a block is left as it is.
    pub(super) async fn enter_past(&mut self, parsed: &Parsed, only_to_plan: bool) -> Result<()> {
        let front::Statement::Query { as_of: Some(expr), .. } = &parsed.statement else {
            if !only_to_plan && self.txn.as_ref().is_some_and(|t| t.only_planned) {
                Box::pin(self.replace_transaction(&super::transaction::BeginOptions::default())).await;
            }
            return Ok(());
        };
        Box::pin(self.enter_time(expr, only_to_plan)).await
    }

    async fn enter_time(&mut self, expr: &Expr, only_to_plan: bool) -> Result<()> {
        if only_to_plan && self.txn.as_ref().is_some_and(|t| !t.is_new_implicit() || t.in_the_past) {
            return Ok(());
        }
        if self.txn.as_ref().is_some_and(|t| t.has_statements()) {
            let message = "AS OF SYSTEM TIME must be set before any query of a transaction";
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
        }
        let options = self.options_at(expr).await?;
        self.replace_transaction(&options).await;
        if let Some(txn) = &mut self.txn {
            txn.only_planned = only_to_plan;
        }
        Ok(())
    }

    async fn transaction_statement(&mut self, control: &Transaction, sink: &mut dyn ResultSink) -> Result<()> {
        if !matches!(control, Transaction::Commit { .. } | Transaction::Rollback { .. } | Transaction::RollbackTo(_)) {
            self.check_usable()?;
        }
        let tag = match control {
            Transaction::Begin(modes) => {
                self.begin(modes, sink).await?;
                if modes.start { "START TRANSACTION" } else { "BEGIN" }
            }
            Transaction::Commit { chain } => self.commit_block(*chain, sink).await?,
            Transaction::Rollback { chain } => {
                self.rollback_block(*chain, sink).await?;
                "ROLLBACK"
            }
            Transaction::Savepoint(name) => {
                self.savepoint(name)?;
                "SAVEPOINT"
            }
            Transaction::Release(name) => {
                self.release(name)?;
                "RELEASE"
            }
            Transaction::RollbackTo(name) => {
                self.rollback_to(name).await?;
                "ROLLBACK"
            }
            Transaction::Set(modes) => {
                if !self.is_in_block() {
                    let warning =
                        SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "SET TRANSACTION can only be used in transaction blocks");
                    self.send_notices(vec![("WARNING", warning)], sink).await?;
                }
                if self.is_in_block() || self.in_pipeline {
                    // The first statement of a query string or a pipeline finds none open.
                    self.transaction();
                }
                self.set_transaction(modes).await?;
                "SET"
            }
            Transaction::SetDefaults(modes) => {
                self.set_transaction_defaults(modes)?;
                "SET"
            }
            Transaction::SetConstraints { names, deferred } => {
                if !self.is_in_block() {
                    let warning =
                        SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "SET CONSTRAINTS can only be used in transaction blocks");
                    self.send_notices(vec![("WARNING", warning)], sink).await?;
                }
                self.set_constraints(names, *deferred).await?;
                "SET CONSTRAINTS"
            }
        };
        sink.complete(tag).await
    }

    async fn prepare_sql(
        &mut self,
        name: &str,
        types: &[sqlparser::ast::DataType],
        inner: &Parsed,
        text: &str,
        sink: &mut dyn ResultSink,
    ) -> Result<()> {
        if self.statements.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_PREPARED_STATEMENT, message));
        }
        if !plannable(inner) {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "only queries and data modification can be prepared"));
        }
        if !types.is_empty() {
            // A type may be newer than the catalog that the last statement saw.
            self.look_anew();
            let catalog = self.catalog().await?;
            self.names(&catalog);
        }
        let declared = types.iter().map(|ty| self.type_of(ty).map(|(ty, _)| Some(ty))).collect::<Result<Vec<_>>>()?;
        if self.txn.as_ref().is_some_and(|txn| txn.explicit) {
            // As in PostgreSQL, a block keeps the locks of what it has prepared.
            self.plan_and_lock(inner, &declared).await?;
        }
        let statement = self.statement_from(Some(inner.clone()), declared).await?;
        self.keep_statement(name, statement, text, true)?;
        sink.complete("PREPARE").await
    }

    async fn execute_sql(&mut self, name: &str, args: &[sqlparser::ast::Expr], commit: Commit, sink: &mut dyn ResultSink) -> Result<()> {
        let statement: Arc<Statement> = self.statement_named(name)?;
        self.note_prepared(&statement);
        let Some(parsed) = &statement.parsed else { return sink.complete("EXECUTE").await };
        if !plannable(parsed) {
            return Err(SqlError::unsupported("EXECUTE of this kind of statement"));
        }
        self.enter_past(parsed, false).await?;
        let mut planned = self.planned(&statement).await?;
        let values = self.arguments(name, &planned, args).await?;
        let fields = planned.written_fields();
        let values: Arc<[Datum]> = Arc::from(values);
        loop {
            let other = self.fitting(&planned, parsed, &statement.declared, &values).await?;
            match self.run_planned(other.as_ref().unwrap_or(&planned), values.clone(), fields.as_ref(), 0, commit, sink).await? {
                Ran::Complete(rows) => return sink.complete(&tag(planned.prepared.command, rows)).await,
                Ran::Outdated => planned = self.planned(&statement).await?,
                Ran::Suspended(_) => return Err(SqlError::internal("a statement without a row limit was suspended")),
            }
        }
    }

    /// The values of EXECUTE's arguments, as the prepared statement takes them.
    pub(super) async fn arguments(&mut self, name: &str, planned: &Planned, args: &[sqlparser::ast::Expr]) -> Result<Vec<Datum>> {
        if planned.parameters.len() != args.len() {
            let message = format!("wrong number of parameters for prepared statement \"{name}\"");
            let detail = format!("Expected {} parameters but got {}.", planned.parameters.len(), args.len());
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).detail(detail));
        }
        let mut values = vec![];
        for (expr, ty) in args.iter().zip(&planned.parameters) {
            if let Some(value) = literal(expr, *ty, self.io()) {
                values.push(value);
                continue;
            }
            values.push(self.argument_value(expr, *ty).await?);
        }
        Ok(values)
    }

    async fn deallocate(&mut self, name: Option<&str>, sink: &mut dyn ResultSink) -> Result<()> {
        match name {
            None => {
                self.statements = Arc::default();
                if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
                    entry.prepared.clear();
                }
                sink.complete("DEALLOCATE ALL").await
            }
            Some(name) => {
                self.statement_named(name)?;
                self.forget_statement(name);
                sink.complete("DEALLOCATE").await
            }
        }
    }
}

/// An argument that is a plain literal, as a value of a built-in type; `None` if it takes more to find out its value, or what is wrong with it.
fn literal(expr: &Expr, ty: DataType, io: Io<'_>) -> Option<Datum> {
    let Expr::Value(literal) = expr else { return None };
    let text = match &literal.value {
        Value::Null if !ty.is_domain() => return Some(Datum::Null),
        Value::SingleQuotedString(text) if !ty.is_own() && !ty.element().unwrap_or(ty).is_reg() => text,
        Value::Number(text, _)
            if matches!(ty, DataType::INT2 | DataType::INT4 | DataType::INT8) && text.bytes().all(|b| b.is_ascii_digit()) =>
        {
            text
        }
        _ => return None,
    };
    parse_text(ty, NO_TYPMOD, text, io).ok()
}

/// Whether a statement may begin on a thread that others need. Those with a plan decide that by their plan.
fn begins_light(statement: &front::Statement) -> bool {
    use front::Statement::*;
    match statement {
        Query { .. } | Dml(_) | Execute { .. } | Declare(_) | Fetch(_) | Prepare { .. } | Call(_) => true,
        Transaction(_) | Session(_) | Deallocate(_) | Close(_) | Cluster { .. } | Checkpoint | Unlisten | Notification(_) => true,
        Ddl(ddl) => is_small(ddl),
        Copy(_) | Explain(..) | LockTable { .. } | Vacuum { .. } | Analyze { .. } | Do(_) => false,
        ShowCreateTable(_) | ShowRanges { .. } | ShowHotRanges | ShowRegions(_) => false,
    }
}

/// Schema changes that have to do with what they name and with nothing else, however many objects there are.
fn is_small(ddl: &front::Ddl) -> bool {
    match ddl {
        // A password is hashed for some milliseconds.
        front::Ddl::CreateRole { options, .. } => !options.iter().any(|option| matches!(option, RoleOption::Password(Some(_)))),
        front::Ddl::Rights(statement) => match &**statement {
            RightsStatement::Privileges(_, target) => !matches!(target, GrantTarget::AllIn { .. }),
            _ => false,
        },
        _ => false,
    }
}
