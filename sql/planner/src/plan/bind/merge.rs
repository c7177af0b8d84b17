//! MERGE.
//!
//! The data source is on the left of an outer join with the target: rows of the source without a match have NULL for the target's columns. Which
//! clause applies to a row is decided when it is there (`exec::dml::merge`).
//!
//! With NOT MATCHED BY SOURCE the join also keeps the target's rows. A marker column of the source is NULL in those, and the predicates of the
//! clauses test it. A view with INSTEAD OF triggers has no key that shows a match, so it gets such a marker too.
//!
//! An inheritance parent and each of its heirs get a MERGE of their own ([`super::heirs`]). Only the parent's has the NOT MATCHED clauses, and
//! those also test that no heir has a match.

use std::sync::Arc;

use sqlparser::ast::{
    self, InsertOverriding, MergeAction as Action, MergeClauseKind, MergeInsertKind, MergeUpdateKind, Spanned, TableFactor, TableWithJoins,
};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::query::Output;
use super::returning::{Changed, Version, only_if, truth};
use super::scope::{Found, RelEntry, Scope, ScopeCol, name_span};
use super::system_columns::RowVersion;
use super::target::Source;
use super::view_target::{Access, Target, not_updatable};
use super::whole_row::Presence;
use crate::catalog::descriptor::*;
use crate::catalog::object_locks;
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::MergeOverriding;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::{JoinKind, MergeAction, MergeClause};
use crate::rights::{PolicyCommand, Privileges};
use crate::types::{DataType, NO_TYPMOD};

/// Columns that are NULL where the join has found no row of one side.
#[derive(Clone, Copy)]
struct Markers {
    source: Option<ColId>,
    target: Option<ColId>,
}

impl Markers {
    /// The predicate of a clause, which is evaluated only for the rows of its kind.
    fn guard(self, kind: MergeClauseKind, predicate: Option<Expr>) -> Option<Expr> {
        let has = |marker: Option<ColId>, negated: bool| {
            marker.map(|ordinal| Expr::IsNull { input: Box::new(Expr::Column { ordinal, ty: DataType::BOOL }), negated })
        };
        let tests = [has(self.source, kind != MergeClauseKind::NotMatchedBySource), has(self.target, kind != MergeClauseKind::NotMatched)];
        tests.into_iter().flatten().fold(predicate, |predicate, test| Some(only_if(test, predicate.unwrap_or(truth(true)))))
    }
}

impl Binder<'_> {
    /// `MERGE INTO t USING s ON … WHEN …`
    pub(super) fn merge(&mut self, merge: &ast::Merge) -> Result<(Rel, Output)> {
        self.writes = true;
        self.with_heirs(|b| {
            b.scopes.push(Scope::default());
            let depth = b.scopes.len();
            let result = if b.heir.is_some() { b.merge_inner(&without_insertion(merge)) } else { b.merge_inner(merge) };
            b.scopes.truncate(depth - 1);
            result
        })
    }

    fn merge_inner(&mut self, merge: &ast::Merge) -> Result<(Rel, Output)> {
        check_reachable(&merge.clauses).or_else(|(span, message)| self.fail(span, SqlState::SYNTAX_ERROR, message))?;
        let has_kind = |kind: MergeClauseKind| merge.clauses.iter().any(|clause| clause.clause_kind == kind);
        let (keeps_source, keeps_target) = (has_kind(MergeClauseKind::NotMatched), has_kind(MergeClauseKind::NotMatchedBySource));
        let source = self.bind_from(&[TableWithJoins { relation: merge.source.clone_tree(), joins: Vec::new() }])?;
        let (source, source_marker) = self.marked_if(keeps_target, source);
        if let Some(marker) = source_marker {
            let entries = self.scope()?.entries.iter_mut();
            entries
                .filter(|entry| matches!(entry.presence, Presence::Always))
                .for_each(|entry| entry.presence = Presence::MarkedBy(marker));
        }
        let (written, target_rel, target, entry) = self.merge_target(merge)?;
        let parent = self.changed.clone().filter(|table| !table.heirs.is_empty());
        let source = self.shared_with_heirs(source, parent.as_deref());
        let of_parent = parent.map(|_| unmatched_in_heirs(merge, self.target_in_from(&merge.table, &written))).transpose()?;
        let merge = of_parent.as_ref().unwrap_or(merge);
        let relation = written.relation.clone();
        let Some(table) = relation.table().cloned() else { return Err(SqlError::internal("not a table")) };
        let condition = self.restricted("JOIN conditions", |b| {
            let bound = b.expr(&merge.on)?;
            b.boolean(bound, "JOIN/ON", merge.on.span())
        })?;
        let mut on = Vec::new();
        conjuncts(condition, &mut on);
        let mut clauses = merge.clauses.iter().map(|c| self.merge_clause(c, &written, &table, &target)).collect::<Result<Vec<_>>>()?;
        let (mut new_row, new_entry) = self.row_entry(&relation, &entry.name)?;
        self.are_columns_of(written.place, &new_row);
        let mut checks = self.row_checks(&relation.as_enforced(&table), &new_row, &new_entry)?;
        checks.checks.extend(self.view_checks(&written, &new_entry)?);
        let (returning, output) = self.merge_returning(merge, &written, &entry, &new_entry, &mut new_row)?;
        let (shown, returns) = (self.asked.is_read(written.place), returning.is_some());
        // Rows that the role may not see match nothing.
        let target_rel = if shown { self.target_rows(target_rel, &written, &target, PolicyCommand::Select, false)? } else { target_rel };
        let (target_rel, target_marker) = self.marked_if(table.primary.keys.is_empty(), target_rel);
        let others = source.outputs().into_iter().chain(target_marker).collect();
        let (left, right, kind) = match (keeps_source, keeps_target) {
            (false, false) => (source, target_rel, JoinKind::Inner),
            (true, false) => (source, target_rel, JoinKind::Left),
            (false, true) => (target_rel, source, JoinKind::Left),
            (true, true) => (source, target_rel, JoinKind::Full),
        };
        let source = Rel::Join { left: Box::new(left), right: Box::new(right), kind, on };
        let around = self.asked.in_name_of(written.by);
        let secured = clauses.iter_mut().try_for_each(|clause| self.merge_condition(&relation, &target, clause, shown, returns));
        self.asked.in_name_of(around);
        secured?;
        let markers = Markers { source: source_marker, target: target_marker };
        for (clause, written) in clauses.iter_mut().zip(&merge.clauses) {
            clause.predicate = markers.guard(written.clause_kind, clause.predicate.take());
        }
        let has = |wanted: fn(&MergeAction) -> bool| clauses.iter().any(|clause| wanted(&clause.action));
        if has(|action| matches!(action, MergeAction::Insert(_))) && relation.triggers.may_change_rows(TriggerEvent::Insert) {
            checks.checks.extend(self.policy_checks(&written, &new_row, PolicyCommand::Insert, shown && returns)?);
        }
        if has(|action| matches!(action, MergeAction::Update(_))) && relation.triggers.may_change_rows(TriggerEvent::Update) {
            checks.checks.extend(self.policy_checks(&written, &new_row, PolicyCommand::Update, shown)?);
        }
        clauses.extend(returning);
        Ok((Rel::Merge(Box::new(MergeRel { table: relation, source, target, others, clauses, new_row, checks })), output))
    }

    /// `rel` with one more column that is never NULL, if `is_needed`.
    fn marked_if(&mut self, is_needed: bool, rel: Rel) -> (Rel, Option<ColId>) {
        if !is_needed {
            return (rel, None);
        }
        let marker = self.column("?present?", DataType::BOOL, NO_TYPMOD);
        (self.with_columns(rel, vec![(marker, truth(true))]), Some(marker))
    }

    /// Puts the target into the scope. Returns it with its rows, their columns and their names.
    fn merge_target(&mut self, merge: &ast::Merge) -> Result<(Target, Rel, Vec<ColId>, RelEntry)> {
        let access = self.merge_access(merge)?;
        let into = TableWithJoins { relation: merge.table.clone_tree(), joins: Vec::new() };
        let (written, rel, target) = self.modified(&into, access)?;
        self.lock_targets.push(object_locks::Target::written(written.relation.id, true, true));
        let entry = self.target_entry()?;
        self.add_system_columns(&entry, &written.relation, &target, RowVersion::Matched);
        if self.scope()?.entries.iter().filter(|other| other.name == entry.name).count() > 1 {
            let error = SqlError::new(SqlState::DUPLICATE_ALIAS, format!("name \"{}\" specified more than once", entry.name))
                .detail("The name is used both as MERGE target table and data source.");
            return Err(self.at(merge.table.span(), error));
        }
        Ok((written, rel, target, entry))
    }

    /// The access by which the target is resolved. Through views, all actions must reach the same table, or the same INSTEAD OF triggers' view.
    fn merge_access(&mut self, merge: &ast::Merge) -> Result<Access> {
        let of_clause = |clause: &ast::MergeClause| match clause.action {
            Action::Insert(_) => Some(Access::Insert),
            Action::Update(_) => Some(Access::Update),
            Action::Delete { .. } => Some(Access::Delete),
            Action::DoNothing { .. } => None,
        };
        let accesses: Vec<Access> = merge.clauses.iter().filter_map(of_clause).collect();
        let TableFactor::Table { name, .. } = &merge.table else { return Ok(Access::Update) };
        let Found::Relation(named, _) = self.relation(name)? else { return Ok(Access::Update) };
        if named.materialized.is_some() {
            let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot execute MERGE on relation \"{}\"", named.name));
            return Err(error.detail("This operation is not supported for materialized views."));
        }
        if !matches!(named.kind, RelationKind::View(_)) || named.partition.is_some() {
            return Ok(Access::Update);
        }
        let asked = std::mem::take(&mut self.asked);
        self.asked.in_name_of(asked.name());
        let reached: Result<Vec<_>> = accesses.iter().map(|access| self.merge_reaches(name, *access)).collect();
        self.asked = asked;
        let reached = reached?;
        let is_mixed = reached.iter().any(|relation| relation.id != reached[0].id);
        if let Some(view) = reached.iter().find(|relation| is_mixed && relation.table().is_some_and(|table| table.primary.keys.is_empty()))
        {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot merge into view \"{}\"", view.name))
                .detail("MERGE is not supported for views with INSTEAD OF triggers for some actions but not all.")
                .hint("To enable merging into the view, either provide a full set of INSTEAD OF triggers or drop the existing INSTEAD OF triggers."));
        }
        let with_trigger = [Access::Insert, Access::Update].into_iter().find(|access| named.triggers.replaces(access.event()));
        Ok(accesses.first().copied().or(with_trigger).unwrap_or(Access::Delete))
    }

    /// The relation that one action writes.
    fn merge_reaches(&mut self, name: &ast::ObjectName, access: Access) -> Result<Arc<RelationDescriptor>> {
        self.writable(name, access).map(|target| target.relation).map_err(|error| match error.code {
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE => {
                let (_, gerund, event) = access.words();
                error.hint(format!("To enable {gerund} the view using MERGE, provide an INSTEAD OF {event} trigger."))
            }
            _ => error,
        })
    }

    /// RETURNING, in which the target stands for the row that was written or deleted. Appends the columns that describe the action to `new_row`.
    fn merge_returning(
        &mut self,
        merge: &ast::Merge,
        written: &Target,
        old: &RelEntry,
        new: &RelEntry,
        new_row: &mut Vec<ColId>,
    ) -> Result<(Option<MergeClause>, Output)> {
        let Some(ast::OutputClause::Returning { select_items, .. }) = &merge.output else { return Ok((None, Vec::new())) };
        let new = RelEntry { schema: old.schema.clone(), ..self.entry_as_named(written, new)? };
        self.add_system_columns(&new, &written.relation, new_row, RowVersion::Matched);
        let action = self.column("merge_action", DataType::TEXT, NO_TYPMOD);
        let [has_old, has_new] = ["?old?", "?new?"].map(|name| self.column(name, DataType::BOOL, NO_TYPMOD));
        new_row.extend([action, has_old, has_new]);
        let scope = self.scope()?;
        scope.star.truncate(scope.star.len() - old.cols.len());
        scope.star.extend(new.cols.iter().cloned());
        scope.entries.pop();
        scope.entries.push(new.clone());
        let changed = Changed { old: Version::If(old, has_old), new: Version::If(&new, has_new), action: Some(action) };
        let (list, output) = self.returning_changed(select_items, changed)?;
        Ok((Some(MergeClause { matched: false, predicate: None, action: MergeAction::Returning(list) }), output))
    }

    fn merge_clause(
        &mut self,
        clause: &ast::MergeClause,
        written: &Target,
        table: &TableDescriptor,
        target: &[ColId],
    ) -> Result<MergeClause> {
        let (entries, star) = self.hide_missing_side(clause.clause_kind)?;
        let result = self.merge_action(clause, written, table, target);
        let scope = self.scope()?;
        (scope.entries, scope.star) = (entries, star);
        scope.hidden.clear();
        let (predicate, action) = result?;
        Ok(MergeClause { matched: clause.clause_kind != MergeClauseKind::NotMatched, predicate, action })
    }

    /// Hides the side of the join that a kind of clause has no row of. Returns the names that were in the scope.
    fn hide_missing_side(&mut self, kind: MergeClauseKind) -> Result<(Vec<RelEntry>, Vec<ScopeCol>)> {
        let target = self.target_entry()?;
        let scope = self.scope()?;
        let all = (scope.entries.clone(), scope.star.clone());
        let (last, first_column) = (scope.entries.len() - 1, scope.star.len() - target.cols.len());
        let (entries, star) = match kind {
            MergeClauseKind::Matched => return Ok(all),
            MergeClauseKind::NotMatchedBySource => (0..last, 0..first_column),
            _ => (last..last + 1, first_column..scope.star.len()),
        };
        scope.hidden = scope.entries.drain(entries).map(|entry| entry.name).collect();
        scope.star.drain(star);
        Ok(all)
    }

    fn merge_action(
        &mut self,
        clause: &ast::MergeClause,
        written: &Target,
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
            Action::DoNothing { .. } => {
                self.asked.needs(written.place, Privileges::SELECT);
                MergeAction::Nothing
            }
            Action::Delete { .. } => {
                self.asked.needs(written.place, Privileges::DELETE);
                MergeAction::Delete
            }
            Action::Update(update) => {
                let MergeUpdateKind::Set(list) = &update.kind else { return Err(SqlError::internal("UPDATE without SET")) };
                let mut values = self.restricted("UPDATE", |b| b.assignments(written.named(), &written.as_updated(table), list, target))?;
                self.asked.written(written.place, Privileges::UPDATE, values.iter().map(|value| value.0));
                self.renew_expiration(&written.relation, &mut values)?;
                MergeAction::Update(values)
            }
            Action::Insert(insert) => MergeAction::Insert(self.restricted("VALUES", |b| b.merge_insert(insert, written, table))?),
        };
        Ok((predicate, action))
    }

    /// The values of all stored columns that are not generated.
    fn merge_insert(&mut self, insert: &ast::MergeInsertExpr, written: &Target, stored: &TableDescriptor) -> Result<Vec<(u32, Expr)>> {
        written.refuse_computed_defaults()?;
        let (relation, table) = (written.named(), &written.as_named(stored));
        let mut targets: Vec<u32> = Vec::new();
        for name in &insert.columns {
            self.refuse_computed(relation, table, name, "merge into")?;
            let column = self.target_column(relation, table, name)?;
            if targets.contains(&column.id) {
                let message = format!("column \"{}\" specified more than once", column.name);
                return self.fail(name_span(name), SqlState::DUPLICATE_COLUMN, message);
            }
            targets.push(column.id);
        }
        let explicit = !targets.is_empty();
        if !explicit {
            targets = written.all_columns(stored).into_iter().map(|at| table.columns[at].id).collect();
        }
        let values = match &insert.kind {
            MergeInsertKind::Values(values) => values.rows.first().map_or(&[][..], |r| &r.content),
            _ => return Err(SqlError::internal("INSERT without VALUES")),
        };
        let values = self.sources(values)?;
        let place = values.get(targets.len()).or(values.first()).map_or_else(Span::empty, Source::span);
        if let Some((_, name)) = written.first_computed().filter(|(at, _)| !explicit && values.len() > *at) {
            return Err(not_updatable("merge into", &name, &relation.name));
        }
        if values.len() > targets.len() {
            return self.fail(place, SqlState::SYNTAX_ERROR, "INSERT has more expressions than target columns");
        }
        if explicit && values.len() < targets.len() {
            return self.fail(place, SqlState::SYNTAX_ERROR, "INSERT has more target columns than expressions");
        }
        self.asked.written(written.place, Privileges::INSERT, targets.iter().copied().take(values.len()));
        let overriding = MergeOverriding::of(insert).map(|clause| clause.kind);
        let mut out = Vec::with_capacity(table.columns.len());
        for column in &table.columns[..stored.columns.len()] {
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

/// The statement for an heir, into which MERGE inserts nothing.
fn without_insertion(merge: &ast::Merge) -> ast::Merge {
    let mut merge = merge.clone_tree();
    merge.clauses.retain(|clause| clause.clause_kind != MergeClauseKind::NotMatched);
    merge
}

impl Binder<'_> {
    /// The target as an item of FROM, where a CTE of its name would hide it.
    fn target_in_from(&self, table: &ast::TableFactor, written: &Target) -> ast::TableFactor {
        let mut table = table.clone_tree();
        if let ast::TableFactor::Table { name, .. } = &mut table
            && let [ast::ObjectNamePart::Identifier(ident)] = &name.0[..]
            && self.ctes.iter().any(|cte| cte.name == ident.value)
            && let Some(schema) = self.cx.catalog.schemas.get(&written.named().schema)
        {
            *name = ast::ObjectName::from(vec![crate::catalog::pinned::identifier(&schema.name), ident.clone()]);
        }
        table
    }
}

/// The statement for an inheritance parent: a NOT MATCHED clause applies only if none of the tables has a match.
fn unmatched_in_heirs(merge: &ast::Merge, target: ast::TableFactor) -> Result<ast::Merge> {
    let mut unmatched = crate::front::parse_expression("NOT EXISTS (SELECT)")?.1;
    let mut inner = &mut unmatched;
    while let ast::Expr::UnaryOp { expr, .. } | ast::Expr::Nested(expr) = inner {
        inner = &mut **expr;
    }
    let ast::Expr::Exists { subquery, .. } = inner else { return Err(SqlError::internal("EXISTS without a subquery")) };
    let ast::SetExpr::Select(select) = &mut *subquery.body else { return Err(SqlError::internal("EXISTS without SELECT")) };
    select.from = vec![TableWithJoins { relation: target, joins: Vec::new() }];
    select.selection = Some(ast::Expr::clone(&merge.on));
    let mut merge = merge.clone_tree();
    for clause in merge.clauses.iter_mut().filter(|clause| clause.clause_kind == MergeClauseKind::NotMatched) {
        let left = Box::new(unmatched.clone_tree());
        let both = |own| ast::Expr::BinaryOp { left, op: ast::BinaryOperator::And, right: Box::new(own) };
        clause.predicate = Some(clause.predicate.take().map_or_else(|| unmatched.clone_tree(), both));
    }
    Ok(merge)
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
