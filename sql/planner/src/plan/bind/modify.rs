//! UPDATE and DELETE.

use sqlparser::ast::{self, FromTable, Spanned, TableFactor, TableWithJoins, UpdateTableFromKind};

use sqlparser::tokenizer::Span;

use super::query::Output;
use super::returning::{Changed, Version};
use super::rights::row_of;
use super::scope::{RelEntry, Scope, name_span};
use super::select::filter;
use super::system_columns::RowVersion;
use super::view_target::{Access, Target};
use super::{Binder, partition};
use crate::catalog::descriptor::*;
use crate::catalog::object_locks;
use crate::catalog::trigger::TriggerEvent;
use crate::catalog::xmin::XMIN_COLUMN;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::ast_extensions::ExprNode;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::{JoinKind, RowLock};
use crate::plan::update_lock::{self, UpdatedBy};
use crate::rights::{PolicyCommand, Privileges};
use crate::types::{DataType, Datum};
use meridian_txn::api::{LockStrength, LockWait};

/// A computed column.
type Computed = (ColId, Expr);

impl Binder<'_> {
    /// UPDATE … SET … [FROM …] [WHERE …] [RETURNING …]
    pub(super) fn update(&mut self, update: &ast::Update) -> Result<(Rel, Output)> {
        self.writes = true;
        let from = match &update.from {
            None => &[][..],
            Some(UpdateTableFromKind::AfterSet(from) | UpdateTableFromKind::BeforeSet(from)) => from,
        };
        self.with_heirs(|b| {
            b.scopes.push(Scope::default());
            let result = b.update_inner(update, from);
            b.scopes.pop();
            result
        })
    }

    fn update_inner(&mut self, update: &ast::Update, from: &[TableWithJoins]) -> Result<(Rel, Output)> {
        let (written, mut target_rel, target) = self.modified(&update.table, Access::Update)?;
        let entry = self.target_entry()?;
        let xmin = self.add_scanned_system_columns(&mut target_rel, &entry);
        let relation = written.relation.clone();
        let Some(table) = relation.table().cloned() else { return Err(SqlError::internal("not a table")) };
        let from = self.others(from)?;
        let named = written.as_updated(&table);
        let assign = |b: &mut Self| b.limited("UPDATE", |b| b.assignments(written.named(), &named, &update.assignments, &target));
        // PostgreSQL binds SET last, when RETURNING has given the target's names to the new row.
        let old_names = if self.options.parameter_order { self.scopes.last().map(|s| (s.entries.clone(), s.star.clone())) } else { None };
        let mut assignments = if old_names.is_none() { assign(self)? } else { Vec::new() };
        let condition = self.modify_where(update.selection.as_ref(), &written, &target)?;
        // The new row, under the target's names, for checks and RETURNING.
        let (new_row, mut new_entry) = self.row_entry(&relation, &entry.name)?;
        self.are_columns_of(written.place, &new_row);
        new_entry.schema = entry.schema.clone();
        let mut checks = self.row_checks(&relation.as_enforced(&table), &new_row, &new_entry)?;
        checks.checks.extend(self.view_checks(&written, &new_entry)?);
        let new_entry = self.entry_as_named(&written, &new_entry)?;
        self.add_system_columns(&new_entry, &relation, &new_row, RowVersion::Updated);
        let (returning, output) = self.modify_returning(update.returning.as_deref(), &entry, Some(&new_entry))?;
        if let Some(names) = old_names {
            let scope = self.scope()?;
            (scope.entries, scope.star) = names;
            assignments = assign(self)?;
        }
        self.asked.written(written.place, Privileges::UPDATE, assignments.iter().map(|(column, _)| *column));
        self.renew_expiration(&relation, &mut assignments)?;
        let shown = self.asked.is_read(written.place);
        let target_rel = self.target_rows(target_rel, &written, &target, PolicyCommand::Update, shown)?;
        let (rel, mut others) = joined(target_rel, from, condition);
        let strength = update_lock::lock_strength(&relation, &assignments, UpdatedBy::Update);
        others.extend(xmin);
        let source = lock(rel, &relation, &target, xmin, &table, strength, TriggerEvent::Update);
        let mut source = self.unchanged_if_found_by_ctid(source, &entry);
        if relation.triggers.may_change_rows(TriggerEvent::Update) {
            checks.checks.extend(self.policy_checks(&written, &new_row, PolicyCommand::Update, shown)?);
        } else {
            source = self.new_rows(source, &written, &target, &mut others, &mut assignments, shown)?;
        }
        // The columns of the old row that RETURNING names pass by the update, like those of FROM.
        let mut returned = ColSet::default();
        returning.iter().flatten().for_each(|(_, expr)| columns_of(expr, &self.subqueries, &mut returned));
        others.extend(target.iter().filter(|id| returned.contains(*id)));
        let assigned: Vec<u32> = assignments.iter().map(|(id, _)| *id).collect();
        self.lock_targets.push(object_locks::Target::updated_with_triggers(&relation, &table, &assigned));
        let rel = UpdateRel { table: relation, source, target, others, assignments, new_row, checks, returning };
        Ok((Rel::Update(Box::new(rel)), output))
    }

    /// DELETE FROM … [USING …] [WHERE …] [RETURNING …]
    pub(super) fn delete(&mut self, delete: &ast::Delete) -> Result<(Rel, Output)> {
        self.writes = true;
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
        let [target] = &from[..] else { return Err(SqlError::internal("DELETE from several tables")) };
        self.with_heirs(|b| {
            b.scopes.push(Scope::default());
            let result = b.delete_inner(delete, target);
            b.scopes.pop();
            result
        })
    }

    fn delete_inner(&mut self, delete: &ast::Delete, from: &TableWithJoins) -> Result<(Rel, Output)> {
        let (written, mut target_rel, target) = self.modified(from, Access::Delete)?;
        let entry = self.target_entry()?;
        let xmin = self.add_scanned_system_columns(&mut target_rel, &entry);
        self.asked.needs(written.place, Privileges::DELETE);
        self.lock_targets.push(object_locks::Target::written(written.relation.id, false, true));
        let relation = written.relation.clone();
        let Some(table) = relation.table().cloned() else { return Err(SqlError::internal("not a table")) };
        let using = self.others(delete.using.as_deref().unwrap_or(&[]))?;
        let condition = self.modify_where(delete.selection.as_ref(), &written, &target)?;
        self.set_row_version(&entry, RowVersion::Deleted(xmin));
        let (returning, output) = self.modify_returning(delete.returning.as_deref(), &entry, None)?;
        let shown = self.asked.is_read(written.place);
        let target_rel = self.target_rows(target_rel, &written, &target, PolicyCommand::Delete, shown)?;
        let (rel, mut others) = joined(target_rel, using, condition);
        others.extend(xmin);
        let source = lock(rel, &relation, &target, xmin, &table, LockStrength::Update, TriggerEvent::Delete);
        let source = self.unchanged_if_found_by_ctid(source, &entry);
        Ok((Rel::Delete(Box::new(DeleteRel { table: relation, source, target, others, returning })), output))
    }

    /// The target of UPDATE or DELETE, put into the scope on top.
    pub(super) fn modified(&mut self, table: &TableWithJoins, access: Access) -> Result<(Target, Rel, Vec<ColId>)> {
        let TableFactor::Table { name, alias, args: None, inheritance, .. } = &table.relation else {
            return self.unsupported(table.relation.span(), "modifying this");
        };
        let mut written = self.writable(name, access).map_err(|e| self.at(name_span(name), e))?;
        match self.heir.take() {
            Some(heir) => written = written.in_heir(heir, self.source.clone()),
            None => self.changed = (!written.is_only(inheritance.as_ref())).then(|| written.relation.clone()),
        }
        self.lock_targets.extend(written.view_locks());
        let (mut rel, own) = match written.relation.triggers.replaces(access.event()) {
            true => self.rows_of_target_view(written.relation.id, &written.schema)?,
            false => self.table(&written.relation, &written.schema)?,
        };
        let mut entry = self.entry_as_named(&written, &own)?;
        entry.name.clone_from(&written.named().name);
        if let Some(alias) = alias {
            entry.name = alias.name.value.clone();
            entry.schema = None;
            if let Rel::Table(t) = &mut rel {
                t.alias = entry.name.clone();
            }
        }
        let target = rel.outputs();
        self.are_columns_of(written.place, &target);
        rel = partition::with_inheritance(rel, Some(&own), inheritance.as_ref());
        for (_, condition) in self.view_conditions(&written, &own)? {
            rel = filter(rel, condition);
        }
        if let Some(scope) = self.scopes.last_mut() {
            scope.star.extend(entry.cols.iter().cloned());
            scope.entries.push(entry);
        }
        Ok((written, rel, target))
    }

    /// The target that [`Self::modified`] has just put into the scope.
    pub(super) fn target_entry(&self) -> Result<RelEntry> {
        self.scopes.last().and_then(|scope| scope.entries.last().cloned()).ok_or_else(|| SqlError::internal("no target"))
    }

    /// The target's rows that policies let the statement change. `shown`: it also reads them.
    pub(super) fn target_rows(&mut self, rel: Rel, written: &Target, target: &[ColId], command: PolicyCommand, shown: bool) -> Result<Rel> {
        let around = self.asked.in_name_of(written.by);
        let commands = [command, PolicyCommand::Select];
        let row = row_of(&written.relation, target);
        let rel = self.visible_rows(rel, &written.relation, &row, &commands[..if shown { 2 } else { 1 }]);
        self.asked.in_name_of(around);
        rel
    }

    /// Refuses new versions of rows that policies do not allow: what is assigned is computed in the source then, and looked at there.
    fn new_rows(
        &mut self,
        source: Rel,
        written: &Target,
        target: &[ColId],
        others: &mut Vec<ColId>,
        assignments: &mut [(u32, Expr)],
        shown: bool,
    ) -> Result<Rel> {
        let around = self.asked.in_name_of(written.by);
        let secured = self.is_secured(&written.relation);
        let rel = match secured {
            Ok(false) => Ok(source),
            Err(error) => Err(error),
            Ok(true) => {
                let mut row = target.to_vec();
                let mut exprs: Vec<Computed> =
                    source.outputs().into_iter().map(|c| (c, Expr::Column { ordinal: c, ty: self.cols[c].ty })).collect();
                for (column, value) in assignments.iter_mut() {
                    let id = self.column("new", value.ty(), -1);
                    let computed = std::mem::replace(value, self.column_expr(id));
                    exprs.push((id, computed));
                    others.push(id);
                    let at = written.relation.table().and_then(|table| table.columns.iter().position(|c| c.id == *column));
                    if let Some(place) = at.and_then(|at| row.get_mut(at)) {
                        *place = id;
                    }
                }
                let source = Rel::Project { input: Box::new(source), exprs };
                let row = row_of(&written.relation, &row);
                self.allowed_rows(source, &written.relation, &row, PolicyCommand::Update, shown)
            }
        };
        self.asked.in_name_of(around);
        rel
    }

    /// The tables of FROM or USING.
    fn others(&mut self, from: &[TableWithJoins]) -> Result<Option<Rel>> {
        if from.is_empty() {
            return Ok(None);
        }
        let changed = self.changed.clone();
        let others = self.bind_from(from)?;
        Ok(Some(self.shared_with_heirs(others, changed.as_deref())))
    }

    pub(super) fn limited<T>(&mut self, place: &'static str, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if let Some(scope) = self.scopes.last_mut() {
            scope.no_aggregates = Some(place);
            scope.no_windows = Some(place);
            scope.no_sets = Some(place);
        }
        bind(self)
    }

    fn modify_where(&mut self, selection: Option<&ast::Expr>, written: &Target, target: &[ColId]) -> Result<Option<Expr>> {
        let Some(e) = selection else { return Ok(None) };
        match ExprNode::of(e) {
            Some(ExprNode::CurrentOf { cursor }) => return self.unsupported(cursor.span, "WHERE CURRENT OF here"),
            Some(ExprNode::CurrentRow { table, key, .. }) => return self.at_key(written, target, table, &key).map(Some),
            _ => {}
        }
        let pred = self.limited("WHERE", |b| {
            let bound = b.expr(e)?;
            b.boolean(bound, "WHERE", e.span())
        })?;
        Ok(Some(pred))
    }

    /// The condition that the target's row is the row of `table` with this primary key. An empty key is that of a deleted row.
    fn at_key(&mut self, written: &Target, target: &[ColId], table: Oid, key: &[&str]) -> Result<Expr> {
        if written.is_view() && written.named().table().is_none() {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "WHERE CURRENT OF on a view is not implemented"));
        }
        let Some(table) = written.relation.table().filter(|_| written.relation.id == table && !key.is_empty()) else {
            return Ok(Expr::Const { value: Datum::Bool(false), ty: DataType::BOOL });
        };
        let mut preds = Vec::with_capacity(key.len());
        for (part, text) in table.primary.keys.iter().zip(key) {
            let Some(id) = table.columns.iter().position(|column| column.id == part.column).and_then(|at| target.get(at)) else {
                return Err(SqlError::internal("a key without its column"));
            };
            let value = self.literal(text, self.cols[*id].ty, -1, Span::empty())?;
            let column = self.column_expr(*id);
            preds.push(self.built_in_only(|binder| binder.operator("=", column, value, Span::empty(), Span::empty()))?);
        }
        Ok(Expr::And(preds))
    }

    /// RETURNING sees the new row in the place of the target (UPDATE) and the other tables.
    fn modify_returning(
        &mut self,
        items: Option<&[ast::SelectItem]>,
        old_entry: &RelEntry,
        new_entry: Option<&RelEntry>,
    ) -> Result<(Option<Vec<Computed>>, Output)> {
        let Some(items) = items else { return Ok((None, Vec::new())) };
        if let Some(entry) = new_entry
            && let Some(scope) = self.scopes.last_mut()
        {
            let width = entry.cols.len();
            for (at, col) in entry.cols.iter().enumerate().take(width) {
                scope.star[at] = col.clone();
            }
            scope.entries[0] = entry.clone();
        }
        let new = new_entry.map_or(Version::Never(old_entry), Version::Always);
        let (exprs, output) = self.returning_changed(items, Changed { old: Version::Always(old_entry), new, action: None })?;
        Ok((Some(exprs), output))
    }
}

/// Refuses a writing CTE in a part of the statement that may run several times, or not to its end.
pub(super) fn must_write_at_top(rel: &Rel, subqueries: &[Subquery]) -> Result<()> {
    check_writes(rel, true)?;
    subqueries.iter().try_for_each(|subquery| must_not_write(&subquery.rel))
}

/// Refuses a writing CTE anywhere in a subquery.
pub(super) fn must_not_write(rel: &Rel) -> Result<()> {
    check_writes(rel, false)
}

fn check_writes(rel: &Rel, at_top: bool) -> Result<()> {
    fn is_misplaced(rel: &Rel, at_top: bool) -> bool {
        if let Rel::With { ctes, body } = rel {
            return ctes.iter().any(|cte| cte.modifies && !at_top || is_misplaced(&cte.rel, false)) || is_misplaced(body, at_top);
        }
        let at_top = at_top && matches!(rel, Rel::Project { .. } | Rel::Sort { .. } | Rel::Insert(_));
        let mut found = false;
        rel.inputs(&mut |input| found = found || stacker::maybe_grow(64 << 10, 1 << 20, || is_misplaced(input, at_top)));
        found
    }
    if is_misplaced(rel, at_top) {
        let message = "WITH clause containing a data-modifying statement must be at the top level";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

/// The target joined with FROM or USING and filtered by WHERE, and the columns of those other tables.
fn joined(target: Rel, others: Option<Rel>, condition: Option<Expr>) -> (Rel, Vec<ColId>) {
    let cols = others.as_ref().map(Rel::outputs).unwrap_or_default();
    let rel = match others {
        Some(others) => Rel::Join { left: Box::new(target), right: Box::new(others), kind: JoinKind::Inner, on: Vec::new() },
        None => target,
    };
    match condition {
        Some(condition) => (filter(rel, condition), cols),
        None => (rel, cols),
    }
}

/// The target's rows are locked as they are found, except those of a view with an INSTEAD OF trigger for `event`.
fn lock(
    rel: Rel,
    relation: &std::sync::Arc<RelationDescriptor>,
    target: &[ColId],
    xmin: Option<ColId>,
    table: &TableDescriptor,
    strength: LockStrength,
    event: TriggerEvent,
) -> Rel {
    if relation.triggers.replaces(event) {
        return rel;
    }
    let cols = target.iter().copied().zip(table.columns.iter().map(|c| c.id)).chain(xmin.map(|id| (id, XMIN_COLUMN))).collect();
    let lock = RowLock { strength, wait: LockWait::Block(None) };
    Rel::Lock { input: Box::new(rel), targets: vec![LockRel { table: relation.clone(), cols, lock, pushed: false }] }
}
