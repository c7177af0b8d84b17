//! Columns of a table as targets: assignments, defaults, checks, generated columns.

use std::sync::Arc;

use sqlparser::ast::{self, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::part::Assigned;
use super::scope::{RelEntry, Scope, ScopeCol, name_span};
use crate::catalog::descriptor::*;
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

impl Binder<'_> {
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
        match table.column_named(name) {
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
        let result = self.expr(&parsed);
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
    pub(super) fn row_entry(&mut self, relation: &Arc<RelationDescriptor>, name: &str) -> (Vec<ColId>, RelEntry) {
        let (rel, mut entry) = self.table(relation, "");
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
        (ids, entry)
    }

    /// Everything a new version of a row must pass; expressions over `row`.
    pub(super) fn row_checks(&mut self, table: &TableDescriptor, row: &[ColId], entry: &RelEntry) -> Result<RowChecks> {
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
            match &assignment.target {
                ast::AssignmentTarget::ColumnName(name) => {
                    self.refuse_computed(relation, table, name, "update")?;
                    let (column, steps) = self.target_within(relation, table, name)?;
                    if !steps.is_empty() {
                        self.assign_part(column, table, &steps, &assignment.value, old, &mut out)?;
                        continue;
                    }
                    if column.generated.is_some() && is_default(&assignment.value) {
                        // It is computed anyway.
                        continue;
                    }
                    let value = self.assigned(column, &assignment.value, name_span(name))?;
                    out.values.push((column.id, value));
                }
                ast::AssignmentTarget::Tuple(names) => {
                    names.iter().try_for_each(|name| self.refuse_computed(relation, table, name, "update"))?;
                    let columns = names.iter().map(|n| self.target_column(relation, table, n)).collect::<Result<Vec<_>>>()?;
                    self.tuple_assignment(&columns, &assignment.value, &mut out.values)?;
                }
            }
        }
        for (n, (id, _)) in out.values.iter().enumerate() {
            if out.values[..n].iter().any(|o| o.0 == *id) {
                let name = table.column(*id).map_or("", |c| c.name.as_str());
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("multiple assignments to same column \"{name}\"")));
            }
        }
        // Volatile values are computed in the order of the table's columns.
        if out.values.iter().any(|(_, value)| volatile(value)) {
            out.values.sort_by_key(|(id, _)| *id);
        }
        Ok(out.values)
    }

    fn assigned(&mut self, column: &ColumnDescriptor, value: &ast::Expr, span: Span) -> Result<Expr> {
        if is_default(value) {
            return self.default_value(column);
        }
        self.refuse_generated(column, "updated", span)?;
        let bound = self.expr(value)?;
        self.assign(bound, &column.name, column.ty, column.typmod, value.span())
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

    /// `(a, b) = (x, y)`, `= ROW(x, y)`, `= (SELECT …)`.
    fn tuple_assignment(&mut self, columns: &[&ColumnDescriptor], value: &ast::Expr, out: &mut Vec<(u32, Expr)>) -> Result<()> {
        let mut inner = value;
        while let ast::Expr::Nested(e) = inner {
            inner = e;
        }
        let count = |b: &Self, n: usize| -> Result<()> {
            if n != columns.len() {
                return b.fail(value.span(), SqlState::SYNTAX_ERROR, "number of columns does not match number of values");
            }
            Ok(())
        };
        match inner {
            ast::Expr::Tuple(values) => {
                count(self, values.len())?;
                for (column, v) in columns.iter().zip(values) {
                    out.push((column.id, self.assigned(column, v, v.span())?));
                }
                Ok(())
            }
            ast::Expr::Subquery(query) => {
                let (index, cols) = self.subquery(query)?;
                count(self, cols.len())?;
                for (column, expr) in columns.iter().zip(self.column_values(index)) {
                    self.refuse_generated(column, "updated", value.span())?;
                    let expr = self.assign(expr, &column.name, column.ty, column.typmod, value.span())?;
                    out.push((column.id, expr));
                }
                Ok(())
            }
            ast::Expr::Function(f) if f.name.to_string() == "row" => {
                let Expr::Row { fields } = self.expr(inner)? else { return Err(SqlError::internal("ROW")) };
                count(self, fields.len())?;
                for (column, field) in columns.iter().zip(fields) {
                    self.refuse_generated(column, "updated", value.span())?;
                    let field = self.assign(field, &column.name, column.ty, column.typmod, value.span())?;
                    out.push((column.id, field));
                }
                Ok(())
            }
            one if columns.len() == 1 => {
                out.push((columns[0].id, self.assigned(columns[0], one, one.span())?));
                Ok(())
            }
            other => {
                let message = "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
                self.fail(other.span(), SqlState::FEATURE_NOT_SUPPORTED, message)
            }
        }
    }
}
