//! INSERT.

use sqlparser::ast::{self, OnConflictAction, OnInsert, SetExpr, Spanned, TableObject};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::query::Output;
use super::returning::{Changed, Version};
use super::scope::{RelEntry, Scope, ScopeCol, name_span};
use super::system_columns::{RowVersion, simplify_xmax_tests};
use super::target::Source;
use super::view_target::{Access, Target, not_updatable};
use crate::catalog::descriptor::*;
use crate::catalog::object_locks;
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::ast_extensions::Step;
use crate::plan::asked::PlaceId;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::{ConflictUpdate, OnConflict};
use crate::rights::{PolicyCommand, Privileges};
use crate::types::DataType;

/// Where the given values go.
struct Targets<'a> {
    /// Places of the columns in the table.
    columns: Vec<usize>,
    /// The way into each column, for `INSERT INTO t (a[1], a[2])`.
    steps: Vec<Vec<Step<'a>>>,
    /// The statement names them.
    explicit: bool,
    /// Where it does not: the position of the first column that a view computes, and the error for a value there.
    computed: Option<(usize, SqlError)>,
}

impl<'a> Targets<'a> {
    fn has_parts(&self, column: usize) -> bool {
        self.parts(column).any(|(_, steps)| !steps.is_empty())
    }

    /// Refuses two values for a column that a view shows twice. `given`: the positions that have a value other than DEFAULT.
    fn check_assigned_once(&self, table: &TableDescriptor, given: impl Iterator<Item = usize>) -> Result<()> {
        let mut is_whole: Vec<Option<bool>> = vec![None; table.columns.len()];
        for at in given {
            let (column, whole) = (self.columns[at], self.steps[at].is_empty());
            if is_whole[column].replace(whole).is_some_and(|before| before || whole) {
                let message = format!("multiple assignments to same column \"{}\"", table.columns[column].name);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
        }
        Ok(())
    }

    /// Which values go to a column, and where in it.
    fn parts(&self, column: usize) -> impl Iterator<Item = (usize, &[Step<'a>])> {
        self.columns.iter().zip(&self.steps).enumerate().filter(move |(_, (c, _))| **c == column).map(|(at, (_, steps))| (at, &steps[..]))
    }
}

impl Binder<'_> {
    /// INSERT … [ON CONFLICT …] [RETURNING …]
    pub(super) fn insert(&mut self, insert: &ast::Insert) -> Result<(Rel, Output)> {
        self.writes = true;
        let TableObject::TableName(name) = &insert.table else { return self.unsupported(insert.span(), "INSERT into this") };
        let target = self.writable(name, Access::Insert).map_err(|e| self.at(name_span(name), e))?;
        target.refuse_computed_defaults()?;
        self.lock_targets.extend(target.view_locks().chain([object_locks::Target::written(target.relation.id, true, false)]));
        let Some(table) = target.relation.table().cloned() else { return Err(SqlError::internal("not a table")) };
        // Columns are named as the statement's target shows them, which may be a view.
        let shown = target.as_named(&table);
        let targets = self.insert_targets(insert, &target, &shown, &table)?;
        self.asked.needs(target.place, Privileges::INSERT);
        let visible = self.ctes.len();
        let source = self.insert_source(insert, target.place, &shown, &targets);
        let (source, source_cols, columns, ctes) = match source {
            Ok(source) => source,
            Err(e) => {
                self.ctes.truncate(visible);
                return Err(e);
            }
        };
        let result = self.insert_rest(insert, &target, table, source, source_cols, columns);
        self.ctes.truncate(visible);
        let (rel, output) = result?;
        Ok(if ctes.is_empty() { (rel, output) } else { (Rel::With { ctes, body: Box::new(rel) }, output) })
    }

    /// The columns that are named, or all of them.
    fn insert_targets<'a>(
        &self,
        insert: &'a ast::Insert,
        target: &Target,
        table: &TableDescriptor,
        stored: &TableDescriptor,
    ) -> Result<Targets<'a>> {
        let relation = target.named();
        let mut targets = Targets { columns: Vec::new(), steps: Vec::new(), explicit: !insert.columns.is_empty(), computed: None };
        let mut names: Vec<&str> = Vec::new();
        for name in &insert.columns {
            self.refuse_computed(relation, table, name, "insert into")?;
            let (column, steps) = self.target_within(relation, table, name)?;
            let at = table.columns.iter().position(|c| c.id == column.id).unwrap_or(0);
            // A view may show a column under two names, which `check_assigned_once` looks at.
            let twice = |(other, before): (&&str, &Vec<Step<'_>>)| *other == column.name && (before.is_empty() || steps.is_empty());
            if names.iter().zip(&targets.steps).any(twice) {
                let message = format!("column \"{}\" specified more than once", column.name);
                return self.fail(name_span(name), SqlState::DUPLICATE_COLUMN, message);
            }
            names.push(&column.name);
            targets.columns.push(at);
            targets.steps.push(steps);
        }
        if !targets.explicit {
            targets.columns = target.all_columns(stored);
            targets.computed = target.first_computed().map(|(at, name)| (at, not_updatable("insert into", &name, &relation.name)));
            targets.steps.resize_with(targets.columns.len(), Vec::new);
        }
        Ok(targets)
    }

    /// The rows to insert: one column for each stored column that is not generated, defaults filled in.
    #[allow(clippy::type_complexity)]
    fn insert_source(
        &mut self,
        insert: &ast::Insert,
        place: PlaceId,
        table: &TableDescriptor,
        targets: &Targets<'_>,
    ) -> Result<(Rel, Vec<ColId>, Vec<u32>, Vec<CteRel>)> {
        let system = insert.overriding == Some(ast::InsertOverriding::System);
        let user = insert.overriding == Some(ast::InsertOverriding::User);
        let stored = stored_columns(insert, table, targets);
        let columns: Vec<u32> = stored.iter().map(|n| table.columns[*n].id).collect();
        let too_many = |b: &Self, given: usize, span: Span| -> Result<()> {
            if let Some((_, error)) = targets.computed.as_ref().filter(|(at, _)| given > *at) {
                return Err(error.clone());
            }
            if given > targets.columns.len() {
                return b.fail(span, SqlState::SYNTAX_ERROR, "INSERT has more expressions than target columns");
            }
            if targets.explicit && given < targets.columns.len() {
                return b.fail(span, SqlState::SYNTAX_ERROR, "INSERT has more target columns than expressions");
            }
            Ok(())
        };
        // The privilege is needed on the columns that are given a value.
        let gives = |b: &mut Self, given: usize| {
            b.asked.written(place, Privileges::INSERT, targets.columns.iter().take(given).map(|n| table.columns[*n].id));
        };
        let always = |b: &Self, n: usize, span: Span| b.refuse_fixed(&table.columns[n], system || user, span);
        let fresh = |b: &mut Self| -> Vec<ColId> {
            stored.iter().map(|n| b.column(table.columns[*n].name.clone(), table.columns[*n].ty, table.columns[*n].typmod)).collect()
        };
        let Some(query) = source_query(insert) else {
            // DEFAULT VALUES
            let row = stored.iter().map(|n| self.default_value(&table.columns[*n])).collect::<Result<Vec<_>>>()?;
            let cols = fresh(self);
            return Ok((Rel::Values { cols: cols.clone(), rows: vec![row] }, cols, columns, Vec::new()));
        };
        // VALUES directly under INSERT: each expression is assigned to its column, DEFAULT is allowed.
        if let SetExpr::Values(values) = &*query.body
            && query.with.is_none()
            && query.order_by.is_none()
            && query.limit_clause.is_none()
            && query.fetch.is_none()
        {
            let mut width = None;
            let mut defaults: Vec<Option<Expr>> = vec![None; table.columns.len()];
            let mut rows = Vec::with_capacity(values.rows.len());
            self.scopes.push(Scope {
                no_aggregates: Some("VALUES"),
                no_windows: Some("VALUES"),
                // One row is like a SELECT without FROM.
                no_sets: (values.rows.len() > 1).then_some("VALUES"),
                ..Scope::default()
            });
            for row in &values.rows {
                let mut row = self.sources(&row.content)?;
                if self.options.parameter_order && targets.steps.iter().all(Vec::is_empty) {
                    self.bind_as_written(&mut row)?;
                }
                if width.is_none() {
                    gives(self, row.len());
                }
                if row.len() != *width.get_or_insert(row.len()) {
                    let span = row.first().map_or_else(Span::empty, Source::span);
                    return self.fail(span, SqlState::SYNTAX_ERROR, "VALUES lists must all be the same length");
                }
                too_many(self, row.len(), row.get(targets.columns.len()).or(row.first()).map_or_else(Span::empty, Source::span))?;
                targets.check_assigned_once(table, (0..row.len()).filter(|at| !row[*at].is_default()))?;
                let mut out: Vec<Expr> = Vec::with_capacity(stored.len());
                for n in &stored {
                    let column = &table.columns[*n];
                    if targets.has_parts(*n) {
                        let mut whole = Self::null(column.ty);
                        for (steps, e) in targets.parts(*n).filter_map(|(at, steps)| Some((steps, row.get(at)?))) {
                            always(self, *n, e.span())?;
                            whole = self.with_part_from(column, steps, whole, e)?;
                        }
                        out.push(self.put_together(whole, column.ty)?);
                        continue;
                    }
                    let given = targets.parts(*n).filter_map(|(at, _)| row.get(at)).find(|e| !e.is_default());
                    let value = match given {
                        Some(e) if !(user && column.identity.is_some()) => {
                            always(self, *n, e.span())?;
                            Some(self.stored_value(column, e)?)
                        }
                        Some(e) => Some(self.overridden_value(column, e, values.rows.len() > 1)?),
                        None => None,
                    };
                    out.push(match value {
                        Some(value) => value,
                        None => match &defaults[*n] {
                            Some(default) => default.clone(),
                            None => {
                                let default = self.default_value(column)?;
                                defaults[*n].insert(default).clone()
                            }
                        },
                    });
                }
                for (at, e) in row.iter().enumerate() {
                    let n = targets.columns[at];
                    if table.columns[n].generated.is_some() && !e.is_default() {
                        always(self, n, e.span())?;
                    }
                }
                rows.push(out);
            }
            let sets = self.scopes.pop().map(|scope| scope.sets).unwrap_or_default();
            let cols = fresh(self);
            if !sets.is_empty()
                && let Some(row) = rows.pop()
            {
                let exprs = cols.iter().copied().zip(row).collect();
                let input = Box::new(self.with_sets(Rel::OneRow, sets));
                return Ok((Rel::Project { input, exprs }, cols, columns, Vec::new()));
            }
            return Ok((Rel::Values { cols: cols.clone(), rows }, cols, columns, Vec::new()));
        }
        let (rel, output) = self.query_as(query, false)?;
        too_many(self, output.len(), query.span())?;
        targets.check_assigned_once(table, 0..output.len())?;
        gives(self, output.len());
        // Untyped literals of the select list take the column's type.
        let mut types = Vec::new();
        for (at, (col, _)) in output.iter().enumerate() {
            let column = &table.columns[targets.columns[at]];
            always(self, targets.columns[at], query.span())?;
            let ty = match &targets.steps[at][..] {
                [] => column.ty,
                steps => self.part_type(column, steps, query.span())?,
            };
            if self.cols[*col].ty == DataType::UNKNOWN && ty == DataType::INTERVAL {
                self.cols[*col].typmod = self.literal_modifier(column, &targets.steps[at], query.span())?;
            }
            types.push((*col, if self.cols[*col].ty == DataType::UNKNOWN { ty } else { self.cols[*col].ty }));
        }
        let (rel, given) = self.retype(rel, &types, Vec::new())?;
        let mut exprs = Vec::new();
        let mut cols = Vec::new();
        for n in &stored {
            let column = &table.columns[*n];
            let value = match targets.columns.iter().position(|t| t == n).and_then(|at| given.get(at)) {
                Some(_) if targets.has_parts(*n) => {
                    let mut whole = Self::null(column.ty);
                    for (steps, col) in targets.parts(*n).filter_map(|(at, steps)| Some((steps, given.get(at)?))) {
                        let ty = self.part_type(column, steps, query.span())?;
                        let part = self.assign_to_part(self.column_expr(*col), column, ty, query.span())?;
                        whole = self.within(column, steps, whole, part, query.span())?;
                    }
                    self.put_together(whole, column.ty)?
                }
                Some(col) if !(user && column.identity.is_some()) => {
                    let input = self.column_expr(*col);
                    self.assign(input, &column.name, column.ty, column.typmod, query.span())?
                }
                _ => self.default_value(column)?,
            };
            let id = self.column(column.name.clone(), column.ty, column.typmod);
            exprs.push((id, value));
            cols.push(id);
        }
        Ok((Rel::Project { input: Box::new(rel), exprs }, cols, columns, Vec::new()))
    }

    /// Binds the values of a row in the order in which they are written. They are otherwise bound in the order of the table's columns.
    fn bind_as_written(&mut self, row: &mut [Source<'_>]) -> Result<()> {
        for source in row.iter_mut().filter(|source| !source.is_default()) {
            if let Source::Written(e) = *source {
                *source = Source::Bound(self.expr(e)?, e.span());
            }
        }
        Ok(())
    }

    /// The default that OVERRIDING USER VALUE puts in the place of a value. As in PostgreSQL, several rows of VALUES compute the value too.
    fn overridden_value(&mut self, column: &ColumnDescriptor, given: &Source<'_>, is_computed: bool) -> Result<Expr> {
        let (given, default) = (self.stored_value(column, given)?, self.default_value(column)?);
        if !is_computed || !volatile(&given) {
            return Ok(default);
        }
        Ok(Expr::Let { slot: super::first_free_slot(&default), value: Box::new(given), body: Box::new(default) })
    }

    /// What follows the source: checks, ON CONFLICT, RETURNING and policies.
    fn insert_rest(
        &mut self,
        insert: &ast::Insert,
        target: &Target,
        table: TableDescriptor,
        source: Rel,
        source_cols: Vec<ColId>,
        columns: Vec<u32>,
    ) -> Result<(Rel, Output)> {
        let relation = target.relation.clone();
        let alias = insert.table_alias.as_ref().map_or_else(|| target.named().name.clone(), |a| a.alias.value.clone());
        let (mut new_row, mut entry) = self.row_entry(&relation, &alias)?;
        self.are_columns_of(target.place, &new_row);
        entry.schema = insert.table_alias.is_none().then(|| target.schema.clone());
        let mut checks = self.row_checks(&relation.as_enforced(&table), &new_row, &entry)?;
        checks.checks.extend(self.view_checks(target, &entry)?);
        let entry = self.entry_as_named(target, &entry)?;
        let (existing, old_entry, conflict) = match &insert.on {
            None => (Vec::new(), None, None),
            Some(OnInsert::OnConflict(on)) => self.on_conflict(on, target, &target.as_updated(&table), &new_row, &entry)?,
            Some(_) => return self.fail(insert.span(), SqlState::SYNTAX_ERROR, "syntax error at or near \"duplicate\""),
        };
        let (returning, output) = match &insert.returning {
            None => (None, Vec::new()),
            Some(items) => {
                let updated = conflict.as_ref().and_then(|on| on.update.as_ref()).map(|_| self.column("?updated?", DataType::BOOL, -1));
                self.add_system_columns(&entry, &relation, &new_row, RowVersion::Inserted(updated));
                new_row.extend(updated);
                let star = entry.cols.clone();
                self.scopes.push(Scope { entries: vec![entry.clone()], star, ..Scope::default() });
                let old = old_entry.as_ref().zip(updated).map_or(Version::Never(&entry), |(old, updated)| Version::If(old, updated));
                let result = self.returning_changed(items, Changed { old, new: Version::Always(&entry), action: None });
                self.scopes.pop();
                let (mut exprs, output) = result?;
                exprs.iter_mut().for_each(|(_, expr)| simplify_xmax_tests(expr));
                (Some(exprs), output)
            }
        };
        // If the statement reads the table, the new row must be visible to the role that writes it.
        let reads = self.asked.is_read(target.place);
        let source = if relation.triggers.may_change_rows(TriggerEvent::Insert) {
            checks.checks.extend(self.policy_checks(target, &new_row, PolicyCommand::Insert, reads)?);
            source
        } else {
            self.insertable(source, target, columns.iter().copied().zip(&source_cols), reads)?
        };
        if conflict.as_ref().is_some_and(|conflict| conflict.update.is_some()) && relation.triggers.may_change_rows(TriggerEvent::Update) {
            checks.checks.extend(self.policy_checks(target, &new_row, PolicyCommand::Update, true)?);
        }
        let rel = InsertRel { table: relation, source, source_cols, columns, new_row, existing, checks, conflict, returning };
        Ok((Rel::Insert(Box::new(rel)), output))
    }

    /// Refuses rows that policies do not allow. `row`: column ids, and where their values are.
    fn insertable<'r>(&mut self, source: Rel, target: &Target, row: impl Iterator<Item = (u32, &'r ColId)>, shown: bool) -> Result<Rel> {
        let Some(table) = target.relation.table() else { return Ok(source) };
        let mut row: Vec<(u32, &ColId)> = row.collect();
        row.sort_by_key(|(column, _)| target.relation.attnum(*column));
        let row: Vec<ScopeCol> = row
            .into_iter()
            .filter_map(|(column, id)| Some((table.column(column).filter(|c| !c.hidden)?, id)))
            .map(|(c, id)| ScopeCol { name: c.name.clone(), id: *id })
            .collect();
        let around = self.asked.in_name_of(target.by);
        let source = self.allowed_rows(source, &target.relation, &row, PolicyCommand::Insert, shown);
        self.asked.in_name_of(around);
        source
    }

    /// The columns of the row in the way, their names, and the clause.
    fn on_conflict(
        &mut self,
        on: &ast::OnConflict,
        named: &Target,
        table: &TableDescriptor,
        new_row: &[ColId],
        proposed: &RelEntry,
    ) -> Result<(Vec<ColId>, Option<RelEntry>, Option<OnConflict>)> {
        let (relation, alias) = (&named.relation, &proposed.name);
        let arbiters = self.arbiters(on, named, table, new_row, proposed)?;
        let update = match &on.action {
            OnConflictAction::DoNothing => return Ok((Vec::new(), None, Some(OnConflict { arbiters, update: None }))),
            OnConflictAction::DoUpdate(update) => update,
        };
        if on.conflict_target.is_none() {
            let error = SqlError::new(SqlState::SYNTAX_ERROR, "ON CONFLICT DO UPDATE requires inference specification or constraint name")
                .hint("For example, ON CONFLICT (column_name).");
            return Err(error);
        }
        let (existing, target) = self.row_entry(relation, alias)?;
        self.are_columns_of(named.place, &existing);
        let view_guards = self.view_guards(named, &target)?;
        let target = RelEntry { schema: proposed.schema.clone(), ..self.entry_as_named(named, &target)? };
        self.add_system_columns(&target, relation, &existing, RowVersion::Matched);
        let excluded = RelEntry { name: "excluded".into(), schema: None, cols: proposed.cols.clone(), ..target.clone() };
        // PostgreSQL refuses an unqualified column as ambiguous. Here it means the target, as `compatibility.md` says.
        let star = target.cols.clone();
        self.scopes.push(Scope {
            entries: vec![target.clone(), excluded],
            star,
            no_aggregates: Some("UPDATE"),
            no_windows: Some("UPDATE"),
            no_sets: Some("UPDATE"),
            ..Scope::default()
        });
        let result = self.assignments(named.named(), table, &update.assignments, &existing).and_then(|assignments| {
            let predicate = match &update.selection {
                Some(e) => {
                    let bound = self.expr(e)?;
                    Some(self.boolean(bound, "WHERE", e.span())?)
                }
                None => None,
            };
            Ok(ConflictUpdate { assignments, predicate })
        });
        self.scopes.pop();
        let ConflictUpdate { mut assignments, predicate } = result?;
        self.asked.written(named.place, Privileges::UPDATE, assignments.iter().map(|(column, _)| *column));
        self.renew_expiration(relation, &mut assignments)?;
        let around = self.asked.in_name_of(named.by);
        let assigned: Vec<u32> = assignments.iter().map(|(id, _)| *id).collect();
        self.lock_targets
            .extend(named.relation.table().map(|table| object_locks::Target::updated_with_triggers(&named.relation, table, &assigned)));
        let predicate = self.conflict_condition(relation, &existing, &assignments, view_guards, predicate);
        self.asked.in_name_of(around);
        let update = ConflictUpdate { assignments, predicate: predicate? };
        Ok((existing, Some(target), Some(OnConflict { arbiters, update: Some(update) })))
    }
}

/// The source of an INSERT without the parentheses around it.
fn source_query(insert: &ast::Insert) -> Option<&ast::Query> {
    let mut query = insert.source.as_deref()?;
    while let SetExpr::Query(inner) = &*query.body
        && query.with.is_none()
        && query.order_by.is_none()
        && query.limit_clause.is_none()
        && query.fetch.is_none()
        && query.locks.is_empty()
    {
        query = inner;
    }
    Some(query)
}

/// The places of the columns that the source has values for, in the order in which those are computed: that of the table, but several rows of VALUES
/// are computed as they are written, before any default.
fn stored_columns(insert: &ast::Insert, table: &TableDescriptor, targets: &Targets<'_>) -> Vec<usize> {
    // The second entry of a column that a view shows twice is left out.
    let is_first = |n: &usize| table.columns[..*n].iter().all(|before| before.id != table.columns[*n].id);
    let mut stored: Vec<usize> = (0..table.columns.len()).filter(|n| table.columns[*n].generated.is_none()).filter(is_first).collect();
    if source_query(insert).is_some_and(|query| matches!(&*query.body, SetExpr::Values(values) if values.rows.len() > 1)) {
        stored.sort_by_cached_key(|n| targets.columns.iter().position(|target| target == n).unwrap_or(usize::MAX));
    }
    stored
}
