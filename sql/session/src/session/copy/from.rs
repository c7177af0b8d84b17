//! COPY FROM: checks in PostgreSQL's order, then rows into a bulk load.

use std::ops::ControlFlow;
use std::sync::Arc;

use futures::future::BoxFuture;
use sqlparser::ast::{self, Spanned};

use super::columns::Source;
use super::input::{Input, Target, is_bad_value};
use super::options::{Direction, Format, Options};
use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor, RelationKind};
use crate::catalog::partition;
use crate::catalog::trigger::{TriggerEvent, view_as_target};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::dml::loader::Loader;
use crate::exec::monitor::WaitEvent;
use crate::exec::subquery::eval_suspending;
use crate::exec::{ExecContext, sequence};
use crate::front::{self, Copy};
use crate::grammar::walk;
use crate::plan::eval::eval;
use crate::plan::expr::Expr;
use crate::plan::logical::any;
use crate::rights::check::{denied, word};
use crate::rights::{Privileges, Rights, policy};
use crate::session::Session;
use crate::session::analyze::SessionAnalyzer;
use crate::session::api::ResultSink;
use crate::session::run::Commit;
use crate::types::{Datum, Io};

impl Session {
    pub(super) async fn copy_from(
        &mut self,
        copy: &Copy,
        name: &ast::ObjectName,
        names: &[String],
        sink: &mut dyn ResultSink,
    ) -> Result<u64> {
        let named = loop {
            let named = self.relation(name).await?;
            // A role that may insert into no column takes no lock, and is refused below.
            let refused = self.transaction().read_only || !self.may_insert_somewhere(&named).await?;
            if refused || !self.lock_to_write(named.id).await? {
                break named;
            }
        };
        let relation = match named.triggers.replaces(TriggerEvent::Insert) {
            true => view_as_target(&named),
            false => partition::with_rows(&*self.catalog().await?, &named),
        };
        let filter = match &copy.filter {
            Some((source, expr)) => {
                let catalog = self.catalog().await?;
                let analyzer = SessionAnalyzer::new(self.database, self.env.view.clone());
                let bound = analyzer.copy_filter(&catalog, &relation, source, expr);
                let filter = bound.map_err(|error| at_subquery(error, source, expr))?;
                check_filter(&filter, &relation)?;
                Some(filter)
            }
            None => None,
        };
        let columns = columns_of(&relation);
        let source = Source::Table(&relation.name, columns);
        let given = if names.is_empty() { source.all_of(&relation) } else { source.named(names)? };
        self.may_copy_into(&named, given.iter().map(|at| columns[*at].id)).await?;
        if self.transaction().read_only {
            return Err(SqlError::new(SqlState::READ_ONLY_SQL_TRANSACTION, "cannot execute COPY FROM in a read-only transaction"));
        }
        let options = Options::new(&copy.options, Direction::In, self.env.settings.ready().encoding)?;
        let never_null = source.forced("FORCE_NOT_NULL", options.force_not_null.as_ref(), &given)?;
        let null_in_quotes = source.forced("FORCE_NULL", options.force_null.as_ref(), &given)?;
        options.check_encoding(Direction::In)?;
        sink.copy_in(options.format == Format::Binary, given.len()).await?;
        check_target(&relation)?;
        // Without a change of the catalog there is no new table.
        if options.freeze && self.txn.as_ref().is_none_or(|txn| txn.changes.is_none()) {
            let message = "cannot perform COPY FREEZE because the table was not created or truncated in the current subtransaction";
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        self.env.functions.statistics.monitor().advance(|progress| progress.table = named.id);
        let parsed = self.parsed_columns(&relation, columns).await?;
        let target = Target { relation: &relation, columns: &parsed, given, never_null, null_in_quotes };
        let written = self.load(&relation, &target, Input::new(options, &target), filter.as_ref(), sink).await?;
        self.count_loaded(relation.id, written);
        Ok(written)
    }

    async fn may_insert_somewhere(&mut self, relation: &RelationDescriptor) -> Result<bool> {
        let catalog = self.catalog_of_rights().await?;
        let relation = catalog.relations.get(&relation.id).map_or(relation, |present| present);
        let rights = Rights::new(&catalog, self.database, self.env.role);
        Ok(rights.on_relation(relation, Privileges::INSERT).has(Privileges::INSERT)
            || rights.on_columns(relation, Privileges::INSERT, true))
    }

    /// `42501` unless the role may insert into the columns; `0A000` where policies would have to look at the rows.
    async fn may_copy_into(&mut self, relation: &RelationDescriptor, columns: impl Iterator<Item = u32>) -> Result<()> {
        let catalog = self.catalog_of_rights().await?;
        let relation = catalog.relations.get(&relation.id).map_or(relation, |present| present);
        let rights = Rights::new(&catalog, self.database, self.env.role);
        let all = rights.on_relation(relation, Privileges::INSERT).has(Privileges::INSERT);
        let mut columns = columns.peekable();
        let each = columns.peek().is_some() && columns.all(|column| !rights.on_column(relation, column, Privileges::INSERT).is_empty());
        if !all && !each {
            return Err(denied(word(relation), &relation.name));
        }
        let on = self.env.settings.get("row_security").is_ok_and(|value| value == "on");
        if policy::is_secured(relation, &rights, on)? {
            let message = "COPY FROM not supported with row-level security";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Use INSERT statements instead."));
        }
        Ok(())
    }

    /// Reads the client's data to its end.
    async fn load(
        &mut self,
        relation: &Arc<RelationDescriptor>,
        target: &Target<'_>,
        mut input: Input,
        filter: Option<&Expr>,
        sink: &mut dyn ResultSink,
    ) -> Result<u64> {
        self.transaction().kv.begin_statement();
        let catalog = self.catalog().await?;
        let expressions = self.names(&catalog).expressions;
        let mut defaults = vec![];
        for (at, column) in target.columns.iter().enumerate() {
            if !target.given.contains(&at) && column.generated.is_none() {
                defaults.push((at, expressions.column_default(relation, column.id)?));
            }
        }
        let checks = expressions.row_checks(relation)?;
        let mut marked = vec![];
        for at in target.given.iter().filter(|_| input.has_default_marker()) {
            marked.push((*at, expressions.column_default(relation, target.columns[*at].id)?));
        }
        // For each field of a domain, the expression that checks it.
        let check_of = |(field, at): (usize, &usize)| Some((field, checks.generated.iter().find(|check| check.0 == *at)?.1.clone()));
        let domains: Vec<(usize, Expr)> = target.given.iter().enumerate().filter(|_| input.ignores_errors()).filter_map(check_of).collect();
        let per_row: Vec<&Expr> = defaults.iter().chain(&marked).map(|(_, default)| default).chain(filter).collect();
        // The same one for all rows.
        let mut row = vec![];
        let (mut rows_read, mut bytes_read) = (0_u64, 0_u64);
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        // The state has what must be checked and fired at the end.
        let (mut writer, mut state) = {
            let mut lender = self.lender().await?;
            let mut cx = lender.context(Arc::from([]), Commit::Later, memory.clone(), spill.clone())?;
            let writer = Box::pin(Loader::begin(relation, checks, &per_row, &mut cx)).await?;
            (writer, cx.state)
        };
        if self.may_replace_storage() {
            state.allow_storage_request();
        }
        let mut last = false;
        loop {
            self.send_queued_notices(sink).await?;
            let (monitor, skipped) = (self.env.functions.statistics.monitor(), input.skipped());
            monitor.advance(|progress| (progress.rows_read, progress.rows_skipped, progress.bytes) = (rows_read, skipped, bytes_read));
            if let Some(table) = state.take_storage_request() {
                Box::pin(self.replace_empty_storage(table)).await?;
            } else {
                let waiting = monitor.waits_for(WaitEvent::ClientRead);
                let piece = sink.copy_next().await.map_err(|error| input.place(target, error))?;
                drop(waiting);
                last = piece.is_none();
                if let Some(piece) = piece {
                    bytes_read += piece.len() as u64;
                    input.feed(&piece).map_err(|error| input.place(target, error))?;
                }
            }
            let view = self.env.view.clone();
            let mut lender = self.lender().await?;
            let mut cx = lender.context(Arc::from([]), Commit::Later, memory.clone(), spill.clone())?;
            cx.cancel.go_on().await?;
            cx.state = state;
            cx.state.rows_to_come = 0;
            let lookup = cx.lookup.clone();
            let io = Io { session: &view, now: Some(cx.transaction_micros), catalog: Some(&*lookup) };
            writer.enter(&mut cx);
            let written = async {
                while !cx.state.has_storage_request() && input.next(target, &mut row, io, last)? {
                    if let Some(field) = outside_domain(&domains, &input, &row, &mut cx)? {
                        input.skip(target, field)?;
                        continue;
                    }
                    for field in input.default_fields() {
                        let filled = fill_defaults(&mut row, &marked[*field..=*field], &mut cx).await;
                        filled.map_err(|error| input.place(target, error))?;
                    }
                    let written = write_row(&mut writer, &input, &mut row, &defaults, filter, &mut cx).await;
                    written.map_err(|error| input.place(target, error))?;
                    rows_read += 1;
                    // The number of rows in the piece is not known. So each request for sequence numbers asks for twice as many as the one before.
                    cx.state.rows_to_come += u64::from(writer.reads_ahead());
                }
                Ok::<(), SqlError>(())
            };
            let written = written.await;
            sequence::give_back(&mut cx).await;
            writer.leave(&mut cx);
            let is_complete = last && !cx.state.has_storage_request();
            let summary = input.summary().filter(|_| is_complete && written.is_ok());
            for notice in std::mem::take(&mut input.notices).into_iter().chain(summary) {
                sink.notice("NOTICE", &notice).await?;
            }
            written?;
            if is_complete {
                let finished: BoxFuture<'_, Result<u64>> = Box::pin(writer.finish(&mut cx));
                return finished.await;
            }
            state = cx.state;
        }
    }
}

/// The first field of the row that violates its domain.
fn outside_domain(domains: &[(usize, Expr)], input: &Input, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<usize>> {
    for (field, check) in domains.iter().filter(|(field, _)| !input.default_fields().contains(field)) {
        match eval(check, row, &mut cx.eval()) {
            Err(error) if is_bad_value(&error) => return Ok(Some(*field)),
            other => other?,
        };
    }
    Ok(None)
}

async fn fill_defaults(row: &mut [Datum], defaults: &[(usize, Expr)], cx: &mut ExecContext<'_>) -> Result<()> {
    for (at, default) in defaults {
        row[*at] = match default {
            Expr::Const { value, .. } => value.clone(),
            other => {
                let value: BoxFuture<'_, Result<Datum>> = Box::pin(eval_suspending(other, &[], cx));
                value.await?
            }
        };
    }
    Ok(())
}

/// Writes the row that was read last, unless the condition leaves it out.
async fn write_row(
    writer: &mut Loader,
    input: &Input,
    row: &mut Vec<Datum>,
    defaults: &[(usize, Expr)],
    filter: Option<&Expr>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    fill_defaults(row, defaults, cx).await?;
    if let Some(filter) = filter
        && !matches!(eval(filter, row, &mut cx.eval())?, Datum::Bool(true))
    {
        cx.functions.monitor().into_iter().for_each(|monitor| monitor.advance(|progress| progress.rows_excluded += 1));
        return Ok(());
    }
    writer.push(input.number(), row, cx).await
}

fn columns_of(relation: &RelationDescriptor) -> &[ColumnDescriptor] {
    match &relation.kind {
        RelationKind::Table(table) => &table.columns,
        RelationKind::View(view) => &view.columns,
        _ => &[],
    }
}

/// A condition with a subquery is refused when it is bound, which no longer knows where the subquery stood.
fn at_subquery(error: SqlError, source: &front::Source, expr: &ast::Expr) -> SqlError {
    if error.code != SqlState::FEATURE_NOT_SUPPORTED || error.more.as_ref().is_some_and(|more| more.position.is_some()) {
        return error;
    }
    let place = walk::visit_expressions(expr, |part| match part {
        ast::Expr::In { expr, target: ast::InTarget::Subquery(_), .. } => ControlFlow::Break(source.position_after(expr.span())),
        ast::Expr::Subquery(_) | ast::Expr::Exists { .. } => ControlFlow::Break(source.position(part.span().start)),
        _ => ControlFlow::Continue(()),
    });
    match place {
        ControlFlow::Break(Some(position)) => error.position(position),
        _ => error,
    }
}

/// Generated columns are not there yet when rows are left out.
fn check_filter(filter: &Expr, relation: &RelationDescriptor) -> Result<()> {
    for (at, column) in columns_of(relation).iter().enumerate().filter(|(_, column)| column.generated.is_some()) {
        if any(filter, &|part| matches!(part, Expr::Column { ordinal, .. } if *ordinal == at)) {
            let message = "generated columns are not supported in COPY FROM WHERE conditions";
            let detail = format!("Column \"{}\" is a generated column.", column.name);
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message).detail(detail));
        }
    }
    Ok(())
}

/// Refuses what is no table. PostgreSQL does it when the client has been told to send.
fn check_target(relation: &RelationDescriptor) -> Result<()> {
    let name = &relation.name;
    match relation.kind {
        RelationKind::Table(_) => Ok(()),
        RelationKind::View(_) => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot copy to view \"{name}\""))
            .hint("To enable copying to a view, provide an INSTEAD OF INSERT trigger.")),
        _ => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot copy to sequence \"{name}\""))),
    }
}
