//! MERGE.
//!
//! The data source is on the left of an outer join with the target: rows of the source without a match have NULL for the target's columns. Which
//! clause applies to a row is decided when it is there (`exec::dml::merge`).

use std::sync::Arc;

use sqlparser::ast::{
    self, InsertOverriding, MergeAction as Action, MergeClauseKind, MergeInsertKind, MergeUpdateKind, Spanned, TableFactor, TableWithJoins,
};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::query::Output;
use super::scope::{Scope, name_span};
use super::system_columns::RowVersion;
use super::target::Source;
use super::view_target::Access;
use crate::catalog::descriptor::*;
use crate::catalog::object_locks;
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::ast_extensions::MergeOverriding;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::{JoinKind, MergeAction, MergeClause};
use crate::rights::{PolicyCommand, Privileges};

impl Binder<'_> {
    /// `MERGE INTO t USING s ON … WHEN …`
    pub(super) fn merge(&mut self, merge: &ast::Merge) -> Result<(Rel, Output)> {
        self.writes = true;
        self.scopes.push(Scope::default());
        let depth = self.scopes.len();
        let result = self.merge_inner(merge);
        self.scopes.truncate(depth - 1);
        Ok((result?, Vec::new()))
    }

    fn merge_inner(&mut self, merge: &ast::Merge) -> Result<Rel> {
        check_reachable(&merge.clauses).or_else(|(span, message)| self.fail(span, SqlState::SYNTAX_ERROR, message))?;
        let source = self.bind_from(&[TableWithJoins { relation: merge.source.clone(), joins: Vec::new() }])?;
        let others = source.outputs();
        let into = TableWithJoins { relation: merge.table.clone(), joins: Vec::new() };
        let (written, target_rel, target) = self.modified(&into, Access::Update)?;
        self.lock_targets.push(object_locks::Target::written(written.relation.id, true, true));
        if written.is_view() || written.relation.triggers.replaces(TriggerEvent::Update) {
            let message = format!("cannot execute MERGE on relation \"{}\"", written.named().name);
            let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).detail("This operation is not supported for views.");
            return Err(self.at(merge.table.span(), error));
        }
        let relation = written.relation.clone();
        let only = matches!(&merge.table, TableFactor::Table { inheritance: Some(ast::TableInheritance::Only { .. }), .. });
        if !only && !relation.heirs.is_empty() {
            return self.unsupported(merge.table.span(), "MERGE into a table that others inherit from");
        }
        let Some(table) = relation.table().cloned() else { return Err(SqlError::internal("not a table")) };
        let entry = self.target_entry()?;
        self.add_system_columns(&entry, &relation, &target, RowVersion::Matched);
        let scope = self.scope()?;
        let name = scope.entries.last().map(|e| e.name.clone()).unwrap_or_default();
        if scope.entries.iter().filter(|e| e.name == name).count() > 1 {
            let error = SqlError::new(SqlState::DUPLICATE_ALIAS, format!("name \"{name}\" specified more than once"))
                .detail("The name is used both as MERGE target table and data source.");
            return Err(self.at(merge.table.span(), error));
        }
        let condition = self.restricted("JOIN conditions", |b| {
            let bound = b.expr(&merge.on)?;
            b.boolean(bound, "JOIN/ON", merge.on.span())
        })?;
        let mut on = Vec::new();
        conjuncts(condition, &mut on);
        let inserts = merge.clauses.iter().any(|c| c.clause_kind != MergeClauseKind::Matched);
        let kind = if inserts { JoinKind::Left } else { JoinKind::Inner };
        let mut clauses = Vec::with_capacity(merge.clauses.len());
        for clause in &merge.clauses {
            let bound = self.merge_clause(clause, &relation, &table, &target)?;
            match &bound.action {
                MergeAction::Nothing => self.asked.needs(written.place, Privileges::SELECT),
                MergeAction::Delete => self.asked.needs(written.place, Privileges::DELETE),
                MergeAction::Update(values) => self.asked.written(written.place, Privileges::UPDATE, values.iter().map(|v| v.0)),
                MergeAction::Insert(_) => self.asked.written(written.place, Privileges::INSERT, inserted(clause, &relation, &table)),
            }
            clauses.push(bound);
        }
        let shown = self.asked.is_read(written.place);
        // Rows that the role may not see match nothing.
        let target_rel = if shown { self.target_rows(target_rel, &written, &target, PolicyCommand::Select, false)? } else { target_rel };
        let source = Rel::Join { left: Box::new(source), right: Box::new(target_rel), kind, on };
        let around = self.asked.in_name_of(written.by);
        let secured = clauses.iter_mut().try_for_each(|clause| self.merge_condition(&relation, &target, clause, shown));
        self.asked.in_name_of(around);
        secured?;
        let (new_row, entry) = self.row_entry(&relation, &name);
        let mut checks = self.row_checks(&table, &new_row, &entry)?;
        let has = |wanted: fn(&MergeAction) -> bool| clauses.iter().any(|clause| wanted(&clause.action));
        if has(|action| matches!(action, MergeAction::Insert(_))) && relation.triggers.may_change_rows(TriggerEvent::Insert) {
            checks.checks.extend(self.policy_checks(&written, &new_row, PolicyCommand::Insert, false)?);
        }
        if has(|action| matches!(action, MergeAction::Update(_))) && relation.triggers.may_change_rows(TriggerEvent::Update) {
            checks.checks.extend(self.policy_checks(&written, &new_row, PolicyCommand::Update, shown)?);
        }
        Ok(Rel::Merge(Box::new(MergeRel { table: relation, source, target, others, clauses, new_row, checks })))
    }

    fn merge_clause(
        &mut self,
        clause: &ast::MergeClause,
        relation: &Arc<RelationDescriptor>,
        table: &TableDescriptor,
        target: &[ColId],
    ) -> Result<MergeClause> {
        let matched = clause.clause_kind == MergeClauseKind::Matched;
        // Without a match there is no row of the target to speak of.
        let hidden = if matched { None } else { Some(self.hide_target()?) };
        let result = self.merge_action(clause, relation, table, target);
        if let Some((entry, star)) = hidden {
            let scope = self.scope()?;
            scope.entries.push(entry);
            scope.star = star;
            scope.hidden.clear();
        }
        let (predicate, action) = result?;
        Ok(MergeClause { matched, predicate, action })
    }

    fn hide_target(&mut self) -> Result<(super::scope::RelEntry, Vec<super::scope::ScopeCol>)> {
        let scope = self.scope()?;
        let entry = scope.entries.pop().ok_or_else(|| SqlError::internal("MERGE without a target"))?;
        let star = scope.star.clone();
        scope.star.retain(|c| !entry.cols.iter().any(|own| own.id == c.id));
        scope.hidden = vec![entry.name.clone()];
        Ok((entry, star))
    }

    fn merge_action(
        &mut self,
        clause: &ast::MergeClause,
        relation: &Arc<RelationDescriptor>,
        table: &TableDescriptor,
        target: &[ColId],
    ) -> Result<(Option<Expr>, MergeAction)> {
        let predicate = match &clause.predicate {
            None => None,
            Some(e) => Some(self.restricted("MERGE WHEN conditions", |b| {
                let bound = b.expr(e)?;
                b.boolean(bound, "WHEN", e.span())
            })?),
        };
        let action = match &clause.action {
            Action::DoNothing { .. } => MergeAction::Nothing,
            Action::Delete { .. } => MergeAction::Delete,
            Action::Update(update) => {
                let MergeUpdateKind::Set(list) = &update.kind else { return Err(SqlError::internal("UPDATE without SET")) };
                MergeAction::Update(self.restricted("UPDATE", |b| b.assignments(relation, table, list, target))?)
            }
            Action::Insert(insert) => MergeAction::Insert(self.restricted("VALUES", |b| b.merge_insert(insert, relation, table))?),
        };
        Ok((predicate, action))
    }

    /// The values of all stored columns that are not generated.
    fn merge_insert(
        &mut self,
        insert: &ast::MergeInsertExpr,
        relation: &Arc<RelationDescriptor>,
        table: &TableDescriptor,
    ) -> Result<Vec<(u32, Expr)>> {
        let mut targets: Vec<u32> = Vec::new();
        for name in &insert.columns {
            let column = self.target_column(relation, table, name)?;
            if targets.contains(&column.id) {
                let message = format!("column \"{}\" specified more than once", column.name);
                return self.fail(name_span(name), SqlState::DUPLICATE_COLUMN, message);
            }
            targets.push(column.id);
        }
        let explicit = !targets.is_empty();
        if !explicit {
            targets = relation.visible_positions().into_iter().map(|at| table.columns[at].id).collect();
        }
        let values = match &insert.kind {
            MergeInsertKind::Values(values) => values.rows.first().map_or(&[][..], |r| &r.content),
            _ => return Err(SqlError::internal("INSERT without VALUES")),
        };
        let values = self.sources(values)?;
        let place = values.get(targets.len()).or(values.first()).map_or_else(Span::empty, Source::span);
        if values.len() > targets.len() {
            return self.fail(place, SqlState::SYNTAX_ERROR, "INSERT has more expressions than target columns");
        }
        if explicit && values.len() < targets.len() {
            return self.fail(place, SqlState::SYNTAX_ERROR, "INSERT has more target columns than expressions");
        }
        let overriding = MergeOverriding::of(insert).map(|clause| clause.kind);
        let mut out = Vec::with_capacity(table.columns.len());
        for column in &table.columns {
            let given = targets.iter().position(|t| *t == column.id).and_then(|at| values.get(at)).filter(|e| !e.is_default());
            let given = given.filter(|_| !(overriding == Some(InsertOverriding::User) && column.identity.is_some()));
            if let Some(e) = given {
                self.refuse_fixed(column, overriding == Some(InsertOverriding::System), e.span())?;
            }
            if column.generated.is_some() {
                continue;
            }
            let value = match given {
                Some(e) => self.stored_value(column, e)?,
                None => self.default_value(column)?,
            };
            out.push((column.id, value));
        }
        Ok(out)
    }
}

/// The columns that a clause gives values for.
fn inserted(clause: &ast::MergeClause, relation: &RelationDescriptor, table: &TableDescriptor) -> Vec<u32> {
    let Action::Insert(insert) = &clause.action else { return Vec::new() };
    if !insert.columns.is_empty() {
        let name = |name: &ast::ObjectName| table.column_named(&name.0.last()?.as_ident()?.value).map(|c| c.id);
        return insert.columns.iter().filter_map(name).collect();
    }
    let given = match &insert.kind {
        MergeInsertKind::Values(values) => values.rows.first().map_or(0, |row| {
            // A star may stand for all the remaining columns.
            if row.content.iter().any(is_star) { usize::MAX } else { row.content.len() }
        }),
        _ => 0,
    };
    relation.visible_positions().into_iter().take(given).map(|at| table.columns[at].id).collect()
}

/// Whether an expression is `t.*` or `(r).*`.
fn is_star(e: &ast::Expr) -> bool {
    match e {
        ast::Expr::CompoundFieldAccess { access_chain, .. } => {
            matches!(access_chain.last(), Some(ast::AccessExpr::Dot(ast::Expr::Wildcard(_))))
        }
        _ => matches!(e, ast::Expr::QualifiedWildcard(..)),
    }
}

/// Refuses clauses behind one of their kind that always applies.
fn check_reachable(clauses: &[ast::MergeClause]) -> std::result::Result<(), (Span, &'static str)> {
    for (n, clause) in clauses.iter().enumerate() {
        let hides = |c: &ast::MergeClause| c.clause_kind == clause.clause_kind && c.predicate.is_none();
        if clauses[..n].iter().any(hides) {
            return Err((clause.when_token.0.span, "unreachable WHEN clause specified after unconditional WHEN clause"));
        }
    }
    Ok(())
}
