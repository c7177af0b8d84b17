//! Columns of a table as targets: assignments, defaults, checks, generated columns.

use std::sync::Arc;

use sqlparser::ast::{self, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::part::Assigned;
use super::scope::{RelEntry, Scope, ScopeCol, name_span};
use crate::catalog::descriptor::*;
use crate::catalog::row_ttl;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::ast_extensions::{AssignmentPath, Step};
use crate::plan::expr::Expr;
use crate::plan::logical::{ColId, volatile};
use crate::plan::node::RowChecks;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// `DEFAULT` in the place of a value.
pub(super) fn is_default(e: &ast::Expr) -> bool {
    match e {
        ast::Expr::Nested(inner) => is_default(inner),
        _ => matches!(e, ast::Expr::Identifier(ident) if ident.quote_style.is_none() && ident.value == "default"),
    }
}

/// What a column is given by INSERT, UPDATE or MERGE.
pub(super) enum Source<'e> {
    /// An expression, or DEFAULT.
    Written(&'e ast::Expr),
    /// A column of `t.*` or of a subquery, and the place of that.
    Bound(Expr, Span),
}

impl Source<'_> {
    pub fn is_default(&self) -> bool {
        matches!(self, Source::Written(e) if is_default(e))
    }

    pub fn span(&self) -> Span {
        match self {
            Source::Written(e) => e.span(),
            Source::Bound(_, span) => *span,
        }
    }
}

impl Binder<'_> {
    /// The values of a row of VALUES or of `ROW(…)`, where `t.*` stands for its columns.
    pub(super) fn sources<'e>(&mut self, row: impl IntoIterator<Item = &'e ast::Expr>) -> Result<Vec<Source<'e>>> {
        let mut sources = Vec::new();
        for e in row {
            match self.expanded(e)? {
                Some(columns) => sources.extend(columns.into_iter().map(|(_, value)| Source::Bound(value, e.span()))),
                None => sources.push(Source::Written(e)),
            }
        }
        Ok(sources)
    }

    /// A value other than DEFAULT, as the column stores it.
    pub(super) fn stored_value(&mut self, column: &ColumnDescriptor, source: &Source<'_>) -> Result<Expr> {
        let value = match source {
            Source::Written(e) => self.expr(e)?,
            Source::Bound(value, _) => value.clone(),
        };
        self.assign(value, &column.name, column.ty, column.typmod, source.span())
    }

    /// The target column that a name means, and the steps into it.
    pub(super) fn target_within<'t, 'a>(
        &self,
        relation: &RelationDescriptor,
        table: &'t TableDescriptor,
        name: &'a ast::ObjectName,
    ) -> Result<(&'t ColumnDescriptor, Vec<Step<'a>>)> {
        match AssignmentPath::of(name) {
            Some(AssignmentPath { name: column, steps }) => Ok((self.column_of(relation, table, &column.value, column.span)?, steps)),
            None => Err(SqlError::internal("a target without a name")),
        }
    }

    /// Refuses a target that the view `relation` computes. `table` has the other columns under the view's names.
    pub(super) fn refuse_computed(
        &self,
        relation: &RelationDescriptor,
        table: &TableDescriptor,
        name: &ast::ObjectName,
        verb: &str,
    ) -> Result<()> {
        let (RelationKind::View(view), Some(path)) = (&relation.kind, AssignmentPath::of(name)) else { return Ok(()) };
        let name = &path.name.value;
        if table.column_named(name).is_none() && view.columns.iter().any(|column| column.name == *name) {
            return Err(super::view_target::not_updatable(verb, name, &relation.name));
        }
        Ok(())
    }

    /// The target column that a name means, all of it.
    pub(super) fn target_column<'t>(
        &self,
        relation: &RelationDescriptor,
        table: &'t TableDescriptor,
        name: &ast::ObjectName,
    ) -> Result<&'t ColumnDescriptor> {
        let (column, steps) = self.target_within(relation, table, name)?;
        if steps.is_empty() { Ok(column) } else { self.unsupported(name_span(name), "assignment to a part of a column here") }
    }

    pub(super) fn column_of<'t>(
        &self,
        relation: &RelationDescriptor,
        table: &'t TableDescriptor,
        name: &str,
        span: Span,
    ) -> Result<&'t ColumnDescriptor> {
        match table.column_named(&super::pinned::present_column(name)) {
            Some(column) => Ok(column),
            None => {
                self.fail(span, SqlState::UNDEFINED_COLUMN, format!("column \"{name}\" of relation \"{}\" does not exist", relation.name))
            }
        }
    }

    /// Binds stored text in a scope of its own: `cols` are a table's columns, or none.
    pub(super) fn stored(&mut self, text: &str, entry: Option<RelEntry>) -> Result<(Expr, Span)> {
        let (source, parsed) = crate::front::parse_expression(text)?;
        let scopes = std::mem::take(&mut self.scopes);
        let ctes = std::mem::take(&mut self.ctes);
        let outer = std::mem::replace(&mut self.source, source);
        self.view_depth += 1;
        let star = entry.as_ref().map(|e| e.cols.clone()).unwrap_or_default();
        self.scopes.push(Scope {
            entries: entry.into_iter().collect(),
            star,
            no_aggregates: Some("stored expressions"),
            no_windows: Some("stored expressions"),
            no_sets: Some("stored expressions"),
            ..Scope::default()
        });
        let mark = self.asked.mark();
        let result = self.at_any_release(|binder| binder.expr(&parsed));
        self.asked.forget(mark, None);
        self.view_depth -= 1;
        self.scopes = scopes;
        self.ctes = ctes;
        self.source = outer;
        result.map(|e| (e, Span::empty()))
    }

    /// What a column gets when it is given nothing.
    pub(super) fn default_value(&mut self, column: &ColumnDescriptor) -> Result<Expr> {
        if let Some(text) = &column.default {
            let (expr, span) = self.stored(&text.clone(), None)?;
            let expr = if column.identity.is_some() { crate::plan::sequence::of_identity(expr) } else { expr };
            return self.assign(expr, &column.name, column.ty, column.typmod, span);
        }
        if column.identity.is_some()
            && let Some(sequence) = column.owned_sequence
        {
            let regclass = Expr::Const { value: Datum::Oid(sequence), ty: DataType::REGCLASS };
            let next = self.call_bound("nextval", vec![regclass], Span::empty())?;
            let next = crate::plan::sequence::of_identity(next);
            return self.assign(next, &column.name, column.ty, column.typmod, Span::empty());
        }
        if column.ty.is_domain() {
            return self.domain_default(column);
        }
        Ok(Self::null(column.ty))
    }

    /// A column of a domain without a default of its own has the domain's, or NULL if the domain takes that.
    fn domain_default(&mut self, column: &ColumnDescriptor) -> Result<Expr> {
        let domain = self.cx.catalog.own_type(column.ty).and_then(|ty| ty.domain()?.default.clone());
        let (value, span) = match domain {
            Some(text) => self.stored(&text, None)?,
            None => (Self::null(DataType::UNKNOWN), Span::empty()),
        };
        self.assign(value, &column.name, column.ty, column.typmod, span)
    }

    /// A table's columns under numbers that stand for a row of it.
    pub(super) fn row_entry(&mut self, relation: &Arc<RelationDescriptor>, name: &str) -> Result<(Vec<ColId>, RelEntry)> {
        let (rel, mut entry) = self.table(relation, "")?;
        if let (Some(oids), Some(first)) = (self.oids_of_partitions(&entry), entry.cols.first()) {
            let id = self.column("tableoid", DataType::OID, NO_TYPMOD);
            self.computed.insert(id, oids);
            self.oids_of_heirs.insert(first.id, id);
        }
        entry.name = name.to_owned();
        entry.schema = None;
        // The number of a row's partition tells its `tableoid`.
        entry.table = entry.table.filter(|(table, _)| table.partitioned.is_some());
        let ids = rel.outputs();
        // Hidden columns can be named by stored expressions only.
        Ok((ids, entry))
    }

    /// Everything a new version of a row must pass; expressions over `row`.
    pub(super) fn row_checks(&mut self, table: &TableDescriptor, row: &[ColId], entry: &RelEntry) -> Result<RowChecks> {
        crate::catalog::partition::check_bound_version(table)?;
        let mut checks = RowChecks::default();
        let mut entry = entry.clone();
        entry.cols = table.columns.iter().zip(row).map(|(c, id)| ScopeCol { name: c.name.clone(), id: *id }).collect();
        for (ordinal, column) in table.columns.iter().enumerate() {
            if let Some(text) = column.generated.as_ref().filter(|_| table.computes(column)) {
                let (expr, span) = self.stored(text, Some(entry.clone()))?;
                let expr = self.assign(expr, &column.name, column.ty, column.typmod, span)?;
                checks.generated.push((ordinal, expr));
            }
        }
        for check in &table.checks {
            let (expr, span) = self.stored(&check.expression, Some(entry.clone()))?;
            checks.checks.push((check.name.clone(), self.boolean(expr, "CHECK", span)?));
        }
        // PostgreSQL reports the first violated constraint in the order of names.
        checks.checks.sort_by(|a, b| a.0.cmp(&b.0));
        for index in &table.indexes {
            if let Some(text) = &index.predicate {
                let (expr, span) = self.stored(text, Some(entry.clone()))?;
                checks.predicates.push((index.id, self.boolean(expr, "index predicate", span)?));
            }
        }
        Ok(checks)
    }

    /// SET clauses: column ids and values, bound in the scope on top. DEFAULT is filled in. `old`: the columns of the row that is changed.
    pub(super) fn assignments(
        &mut self,
        relation: &Arc<RelationDescriptor>,
        table: &TableDescriptor,
        list: &[ast::Assignment],
        old: &[ColId],
    ) -> Result<Vec<(u32, Expr)>> {
        let mut out = Assigned { values: Vec::new(), parts: Vec::new() };
        for assignment in list {
            let names = match &assignment.target {
                ast::AssignmentTarget::ColumnName(name) => std::slice::from_ref(name),
                ast::AssignmentTarget::Tuple(names) => &names[..],
            };
            names.iter().try_for_each(|name| self.refuse_computed(relation, table, name, "update"))?;
            let targets = names.iter().map(|name| self.target_within(relation, table, name)).collect::<Result<Vec<_>>>()?;
            for ((name, (column, steps)), source) in names.iter().zip(targets).zip(self.assignment_sources(assignment)?) {
                if !steps.is_empty() {
                    self.assign_part(column, table, &steps, &source, old, &mut out)?;
                } else if column.generated.is_some() && source.is_default() {
                    // It is computed anyway, but counts as assigned for triggers and privileges.
                    let kept = table.columns.iter().zip(old).find(|(own, _)| own.id == column.id && !own.is_virtual);
                    out.values.extend(kept.map(|(_, id)| (column.id, self.column_expr(*id))));
                } else if source.is_default() {
                    out.values.push((column.id, self.default_value(column)?));
                } else {
                    self.refuse_generated(column, "updated", name_span(name))?;
                    out.values.push((column.id, self.stored_value(column, &source)?));
                }
            }
        }
        let assigned: Vec<u32> = out.values.iter().map(|(id, _)| *id).collect();
        if let Some((_, id)) = assigned.iter().enumerate().find(|(n, id)| assigned[..*n].contains(id)) {
            let name = table.column(*id).map_or("", |c| c.name.as_str());
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("multiple assignments to same column \"{name}\"")));
        }
        // Volatile values are computed in the order of the table's columns.
        if out.values.iter().any(|(_, value)| volatile(value)) {
            out.values.sort_by_key(|(id, _)| *id);
        }
        Ok(out.values)
    }

    /// Adds the assignment that renews a row's expiration, unless the statement sets that itself. It needs no privilege.
    pub(super) fn renew_expiration(&mut self, relation: &RelationDescriptor, assignments: &mut Vec<(u32, Expr)>) -> Result<()> {
        let is_unassigned = |column: &&ColumnDescriptor| assignments.iter().all(|(id, _)| *id != column.id);
        let Some(column) = relation.table().and_then(|table| table.column_named(row_ttl::COLUMN)).filter(is_unassigned) else {
            return Ok(());
        };
        // Rows expire also after `DROP DEFAULT`, so updates must renew them then too.
        if let default @ Some(_) = column.default.clone().or_else(|| row_ttl::renewal(relation)) {
            assignments.push((column.id, self.default_value(&ColumnDescriptor { default, ..column.clone() })?));
        }
        Ok(())
    }

    /// Refuses a value that INSERT gives a column whose values are always generated. `overriding`: the statement says so.
    pub(super) fn refuse_fixed(&self, column: &ColumnDescriptor, overriding: bool, span: Span) -> Result<()> {
        self.refuse_generated(column, "inserted", span)?;
        if column.identity != Some(Identity::Always) || overriding {
            return Ok(());
        }
        let error = SqlError::new(SqlState::of("428C9"), format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name))
            .detail(format!("Column \"{}\" is an identity column defined as GENERATED ALWAYS.", column.name))
            .hint("Use OVERRIDING SYSTEM VALUE to override.");
        Err(self.at(span, error))
    }

    pub(super) fn refuse_generated(&self, column: &ColumnDescriptor, what: &str, span: Span) -> Result<()> {
        if what == "updated" && column.identity == Some(Identity::Always) {
            let error = SqlError::new(SqlState::of("428C9"), format!("column \"{}\" can only be updated to DEFAULT", column.name))
                .detail(format!("Column \"{}\" is an identity column defined as GENERATED ALWAYS.", column.name));
            return Err(self.at(span, error));
        }
        if column.generated.is_none() {
            return Ok(());
        }
        let message = if what == "updated" {
            format!("column \"{}\" can only be updated to DEFAULT", column.name)
        } else {
            format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name)
        };
        let error = SqlError::new(SqlState::of("428C9"), message).detail(format!("Column \"{}\" is a generated column.", column.name));
        Err(self.at(span, error))
    }

    /// The value for each target of `a = x`, `(a, b) = (x, y)`, `= ROW(x, y)` or `= (SELECT …)`.
    fn assignment_sources<'e>(&mut self, assignment: &'e ast::Assignment) -> Result<Vec<Source<'e>>> {
        let ast::AssignmentTarget::Tuple(names) = &assignment.target else { return Ok(vec![Source::Written(&assignment.value)]) };
        let span = assignment.value.span();
        let sources = match super::row_subquery::bare(&assignment.value) {
            ast::Expr::Tuple(values) => self.sources(values)?,
            ast::Expr::Function(f) if f.name.to_string() == "row" => {
                let values = self.arguments(f, span)?.exprs;
                self.sources(values)?
            }
            ast::Expr::Subquery(query) => {
                let (index, _) = self.subquery(query)?;
                self.column_values(index).into_iter().map(|value| Source::Bound(value, span)).collect()
            }
            one if names.len() == 1 => vec![Source::Written(one)],
            other => {
                let message = "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
                return self.fail(other.span(), SqlState::FEATURE_NOT_SUPPORTED, message);
            }
        };
        if sources.len() != names.len() {
            return self.fail(span, SqlState::SYNTAX_ERROR, "number of columns does not match number of values");
        }
        Ok(sources)
    }
}
