//! FROM.
//!
//! While it is bound, the scope on top of the stack holds the items that came before: LATERAL subqueries and functions see them, plain
//! subqueries do not.

use std::collections::hash_map::Entry;
use std::sync::Arc;

use sqlparser::ast::{self, JoinConstraint, JoinOperator, Spanned, TableFactor, TableSampleKind, TableWithJoins};
use sqlparser::tokenizer::Span;

use super::rights::{has_option, reader_of};
use super::scope::{CteEntry, Found, RelEntry, RelKind, Scope, ScopeCol, idents, name_span, shown};
use super::{Binder, MAX_VIEW_DEPTH, partition};
use crate::catalog::descriptor::*;
use crate::catalog::pinned::{PinnedRelation, function};
use crate::catalog::system_18;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::sample;
use crate::grammar::ast_extensions::Sample;
use crate::plan::SystemTable;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::JoinKind;
use crate::rights::{PolicyCommand, Privileges};
use crate::types::DataType;

/// Items of one FROM clause, at most: join trees are walked recursively, and ordering more joins takes too long.
const MAX_FROM_ITEMS: usize = 600;

/// A bound FROM item.
pub(super) struct FromItem {
    pub rel: Rel,
    pub entries: Vec<RelEntry>,
    pub star: Vec<ScopeCol>,
}

impl FromItem {
    pub fn of(rel: Rel, entry: RelEntry) -> FromItem {
        let star = entry.cols.clone();
        FromItem { rel, entries: vec![entry], star }
    }
}

impl Binder<'_> {
    pub(super) fn top(&mut self) -> &mut Scope {
        if self.scopes.is_empty() {
            self.scopes.push(Scope::default());
        }
        let last = self.scopes.len() - 1;
        &mut self.scopes[last]
    }

    /// Binds the list and leaves its names in the scope on top.
    pub(super) fn bind_from(&mut self, tables: &[TableWithJoins]) -> Result<Rel> {
        let items: usize = tables.iter().map(|t| 1 + t.joins.len()).sum();
        if items > MAX_FROM_ITEMS {
            let message = format!("FROM has {items} items, and at most {MAX_FROM_ITEMS} are possible");
            return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, message));
        }
        let mut whole: Option<Rel> = None;
        for table in tables {
            let item = self.joined(table)?;
            self.check_aliases(&item, table.relation.span())?;
            let scope = self.top();
            scope.entries.extend(item.entries);
            scope.star.extend(item.star);
            whole = Some(match whole {
                None => item.rel,
                Some(left) => Rel::Join { left: Box::new(left), right: Box::new(item.rel), kind: JoinKind::Inner, on: Vec::new() },
            });
        }
        Ok(whole.unwrap_or(Rel::OneRow))
    }

    fn check_aliases(&mut self, item: &FromItem, span: Span) -> Result<()> {
        let scope = self.top();
        let clash = item.entries.iter().find(|e| {
            scope
                .entries
                .iter()
                .any(|o| o.name == e.name && (o.schema == e.schema || o.schema.is_none() || e.schema.is_none()) && !o.name.is_empty())
        });
        match clash.map(|e| e.name.clone()) {
            Some(name) => self.fail(span, SqlState::DUPLICATE_ALIAS, format!("table name \"{name}\" specified more than once")),
            None => Ok(()),
        }
    }

    fn joined(&mut self, table: &TableWithJoins) -> Result<FromItem> {
        let mut left = self.factor(&table.relation)?;
        for join in &table.joins {
            let scope = self.top();
            let (entries, star) = (scope.entries.len(), scope.star.len());
            scope.entries.extend(left.entries.iter().cloned());
            scope.star.extend(left.star.iter().cloned());
            let right = self.factor(&join.relation);
            let right = right.and_then(|r| self.check_aliases(&r, join.relation.span()).map(|()| r));
            let scope = self.top();
            scope.entries.truncate(entries);
            scope.star.truncate(star);
            left = self.join(left, right?, &join.join_operator, join.relation.span())?;
        }
        Ok(left)
    }

    fn join(&mut self, mut left: FromItem, mut right: FromItem, operator: &JoinOperator, span: Span) -> Result<FromItem> {
        let (kind, swapped, constraint) = match operator {
            JoinOperator::Join(c) | JoinOperator::Inner(c) | JoinOperator::CrossJoin(c) => (JoinKind::Inner, false, c),
            JoinOperator::Left(c) | JoinOperator::LeftOuter(c) => (JoinKind::Left, false, c),
            JoinOperator::Right(c) | JoinOperator::RightOuter(c) => (JoinKind::Left, true, c),
            JoinOperator::FullOuter(c) => (JoinKind::Full, false, c),
            other => {
                let name = format!("{other:?}");
                return self.unsupported(span, format!("join {}", name.split('(').next().unwrap_or("")));
            }
        };
        if swapped || kind == JoinKind::Full {
            let free = right.rel.free(&self.subqueries);
            if let Some(entry) = left.entries.iter().find(|entry| entry.cols.iter().any(|col| free.contains(&col.id))) {
                let message = format!("invalid reference to FROM-clause entry for table \"{}\"", entry.name);
                let error = SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message)
                    .detail("The combining JOIN type must be INNER or LEFT for a LATERAL reference.");
                return Err(self.at(span, error));
            }
        }
        let mut on = Vec::new();
        let mut merged: Vec<(String, ColId, ColId)> = Vec::new();
        match constraint {
            JoinConstraint::None => {}
            JoinConstraint::On(e) => {
                let pred = self.join_condition(&left, &right, e)?;
                conjuncts(pred, &mut on);
            }
            JoinConstraint::Using(names) | JoinConstraint::UsingAlias(names, _) => {
                for name in names {
                    let name = shown(name);
                    merged.push(self.using_column(&left, &right, &name, span)?);
                }
            }
            JoinConstraint::Natural => {
                let names: Vec<String> =
                    left.star.iter().filter(|c| right.star.iter().any(|r| r.name == c.name)).map(|c| c.name.clone()).collect();
                for name in names {
                    if !merged.iter().any(|m| m.0 == name) {
                        merged.push(self.using_column(&left, &right, &name, span)?);
                    }
                }
            }
        }
        self.record_merged(&merged, matches!(constraint, JoinConstraint::Natural).then_some(span));
        for (_, l, r) in &merged {
            [*l, *r].into_iter().for_each(|column| self.asked.read(column));
            let (a, b) = (self.column_expr(*l), self.column_expr(*r));
            on.push(self.with_qualifier(super::citext::Qualifier::None, |binder| binder.operator("=", a, b, span, span))?);
        }
        let (mut star, mut computed) = (Vec::new(), Vec::new());
        for (name, l, r) in &merged {
            let (a, b) = (self.column_expr(*l), self.column_expr(*r));
            let (mut args, ty) = self.unify(vec![a, b], "JOIN/USING", &[])?;
            if self.modifiers().common(&args) == -1 {
                args = args.into_iter().map(|arg| self.written_cast(arg, ty, -1, span)).collect::<Result<_>>()?;
            }
            let plain = |side: usize| matches!(args[side], Expr::Column { ordinal, ty } if ty == self.cols[ordinal].ty);
            let right = swapped || kind == JoinKind::Inner && plain(1) && !plain(0);
            let value = if kind == JoinKind::Full { Expr::Coalesce { args, ty } } else { args.swap_remove(usize::from(right)) };
            let id = match value {
                Expr::Column { ordinal, ty } if ty == self.cols[ordinal].ty => ordinal,
                // The merged column is computed: it has another type than its source, or comes from both sides.
                value => {
                    let id = self.column_for(name.clone(), &value);
                    self.merged.insert(id, value.clone());
                    computed.push((id, value));
                    id
                }
            };
            star.push(ScopeCol { name: name.clone(), id });
        }
        let in_merge = |c: &&ScopeCol, right: bool| !merged.iter().any(|m| m.0 == c.name && c.id == if right { m.2 } else { m.1 });
        star.extend(left.star.iter().filter(|c| in_merge(c, false)).cloned());
        star.extend(right.star.iter().filter(|c| in_merge(c, true)).cloned());
        match (kind, swapped) {
            (JoinKind::Full, _) => {
                self.may_be_missing(&mut left);
                self.may_be_missing(&mut right);
            }
            (JoinKind::Left, true) => self.may_be_missing(&mut left),
            (JoinKind::Left, false) => self.may_be_missing(&mut right),
            _ => {}
        }
        let (l, r) = if swapped { (right.rel, left.rel) } else { (left.rel, right.rel) };
        let mut rel = Rel::Join { left: Box::new(l), right: Box::new(r), kind, on };
        if !computed.is_empty() {
            let mut exprs: Vec<(ColId, Expr)> = rel.outputs().into_iter().map(|c| (c, self.column_expr(c))).collect();
            exprs.extend(computed);
            rel = Rel::Project { input: Box::new(rel), exprs };
        }
        let mut entries = left.entries;
        entries.extend(right.entries);
        // `USING (a) AS j`: a name for the columns joined by, beside those of the tables.
        if let JoinConstraint::UsingAlias(_, alias) = constraint {
            if entries.iter().any(|e| e.name == alias.value) {
                let message = format!("table name \"{}\" specified more than once", alias.value);
                return self.fail(alias.span, SqlState::DUPLICATE_ALIAS, message);
            }
            let (cols, kind) = (star[..merged.len()].to_vec(), RelKind::Join(Vec::new()));
            entries.push(RelEntry {
                name: alias.value.clone(),
                schema: None,
                oid: None,
                cols,
                scalar: false,
                table: None,
                kind,
                presence: Default::default(),
            });
        }
        Ok(FromItem { rel, entries, star })
    }

    fn using_column(&self, left: &FromItem, right: &FromItem, name: &str, span: Span) -> Result<(String, ColId, ColId)> {
        let find = |item: &FromItem, side: &str| -> Result<ColId> {
            let mut found = item.star.iter().filter(|c| c.name == name);
            match (found.next(), found.next()) {
                (Some(c), None) => Ok(c.id),
                (None, _) => {
                    let message = format!("column \"{name}\" specified in USING clause does not exist in {side} table");
                    self.fail(span, SqlState::UNDEFINED_COLUMN, message)
                }
                _ => {
                    let message = format!("common column name \"{name}\" appears more than once in {side} table");
                    self.fail(span, SqlState::AMBIGUOUS_COLUMN, message)
                }
            }
        };
        Ok((name.to_owned(), find(left, "left")?, find(right, "right")?))
    }

    fn join_condition(&mut self, left: &FromItem, right: &FromItem, e: &ast::Expr) -> Result<Expr> {
        // Only the two sides are in sight, and the enclosing queries.
        let scope = self.top();
        let saved = (
            std::mem::replace(&mut scope.entries, left.entries.iter().chain(&right.entries).cloned().collect()),
            std::mem::replace(&mut scope.star, left.star.iter().chain(&right.star).cloned().collect()),
            scope.no_aggregates.replace("JOIN conditions"),
            scope.no_windows.replace("JOIN conditions"),
            scope.no_sets.replace("JOIN conditions"),
        );
        scope.hidden.extend(saved.0.iter().map(|e| e.name.clone()));
        let result = self.expr(e).and_then(|x| self.boolean(x, "JOIN/ON", e.span()));
        let scope = self.top();
        scope.hidden.clear();
        (scope.entries, scope.star, scope.no_aggregates, scope.no_windows, scope.no_sets) = saved;
        result
    }

    fn factor(&mut self, factor: &TableFactor) -> Result<FromItem> {
        if let Some(columns) = function::columns_of(factor) {
            return self.pinned_function(factor, &columns);
        }
        self.plain_factor(factor).inspect(|item| self.record_function(factor, item))
    }

    pub(super) fn plain_factor(&mut self, factor: &TableFactor) -> Result<FromItem> {
        match factor {
            TableFactor::Table { name, alias, args: None, sample, inheritance, .. } => {
                let only = matches!(inheritance, Some(ast::TableInheritance::Only { .. }));
                let mut item = match PinnedRelation::of(factor) {
                    Some(pinned) => self.pinned_relation(name, &pinned, only)?,
                    None => {
                        let item = self.named_relation(name, alias.as_ref(), only)?;
                        self.record_relation(name, alias.as_ref(), item.entries.first());
                        item
                    }
                };
                item.rel = partition::with_inheritance(item.rel, item.entries.first(), inheritance.as_ref());
                match sample {
                    Some(TableSampleKind::AfterTableAlias(sample) | TableSampleKind::BeforeTableAlias(sample)) => {
                        self.sampled(item, sample, name_span(name))
                    }
                    None => Ok(item),
                }
            }
            TableFactor::Table { name, alias, args: Some(args), with_ordinality, .. } => {
                self.function_item(name, &args.args, *with_ordinality, alias.as_ref())
            }
            TableFactor::Function { name, args, alias, with_ordinality, .. } => {
                self.function_item(name, args, *with_ordinality, alias.as_ref())
            }
            TableFactor::TableFunction { expr, alias } => self.value_item(expr, alias.as_ref()),
            TableFactor::UNNEST { alias, array_exprs, with_offset: false, with_ordinality, .. } => {
                self.unnest(array_exprs, *with_ordinality, alias.as_ref(), factor.span())
            }
            TableFactor::Derived { lateral, subquery, alias, sample: None } => self.derived(*lateral, subquery, alias.as_ref()),
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let mut item = self.joined(table_with_joins)?;
                if let Some(alias) = alias {
                    let (cols, kind) = (item.star.clone(), RelKind::Join(std::mem::take(&mut item.entries)));
                    let mut entry = RelEntry {
                        name: alias.name.value.clone(),
                        schema: None,
                        oid: None,
                        cols,
                        scalar: false,
                        table: None,
                        kind,
                        presence: Default::default(),
                    };
                    self.rename(&mut entry, alias)?;
                    item.star = entry.cols.clone();
                    entry.cols.retain(|col| !self.is_dropped(col.id));
                    item.entries = vec![entry];
                }
                Ok(item)
            }
            other => self.unsupported(other.span(), "this FROM item"),
        }
    }

    pub(super) fn rename(&mut self, entry: &mut RelEntry, alias: &ast::TableAlias) -> Result<()> {
        // `AS (a int)` names columns alone.
        if !alias.name.value.is_empty() {
            entry.name = alias.name.value.clone();
        }
        entry.schema = None;
        if alias.columns.len() > entry.cols.len() {
            let message = format!(
                "table \"{}\" has {} columns available but {} columns specified",
                entry.name,
                entry.cols.len(),
                alias.columns.len()
            );
            return self.fail(alias.name.span, SqlState::INVALID_COLUMN_REFERENCE, message);
        }
        for (col, def) in entry.cols.iter_mut().zip(&alias.columns) {
            if def.data_type.is_some() {
                let message = "a column definition list is only allowed for functions returning \"record\"";
                return self.fail(def.name.span, SqlState::SYNTAX_ERROR, message);
            }
            if !self.is_dropped(col.id) {
                col.name = def.name.value.clone();
            }
        }
        if self.view_depth > 0 || self.recording.as_ref().is_some_and(|recording| recording.migrates) {
            // A view goes on calling columns as they were called once. Others that are called so now are none that it knows.
            let (given, rest) = entry.cols.split_at_mut(alias.columns.len());
            for col in rest.iter_mut().filter(|col| given.iter().any(|g| g.name == col.name)) {
                col.name.insert(0, MARKER);
            }
        }
        Ok(())
    }

    /// Whose policies choose the rows of a relation in FROM: who locks rows must be allowed to change them.
    fn commands_in_from(&self, relation: &RelationDescriptor, alias: Option<&ast::TableAlias>) -> &'static [PolicyCommand] {
        let called = alias.map_or(&relation.name, |alias| &alias.name.value);
        if self.locks_into(called).is_empty() { &[PolicyCommand::Select] } else { &[PolicyCommand::Select, PolicyCommand::Update] }
    }

    pub(super) fn named_relation(&mut self, name: &ast::ObjectName, alias: Option<&ast::TableAlias>, only: bool) -> Result<FromItem> {
        if let [ident] = idents(name)[..]
            && let Some(cte) = self.ctes.iter().rev().find(|c| c.name == ident.value).cloned()
        {
            if cte.silent {
                let message = format!("WITH query \"{}\" does not have a RETURNING clause", cte.name);
                return self.fail(ident.span, SqlState::FEATURE_NOT_SUPPORTED, message);
            }
            return self.cte_item(&cte, alias);
        }
        if let Some((rel, mut entry)) = self.transition_table(name) {
            let rel = self.virtual_columns_of_transition(rel, &mut entry)?;
            let of_column = |col: &ScopeCol| self.cx.catalog.recorded_field_collation(DataType(entry.oid?), &col.name).map(str::to_owned);
            let collations: Vec<Option<String>> = entry.cols.iter().map(of_column).collect();
            let rel = self.declare_collations(rel, &mut entry.cols, &collations, name.span())?;
            return self.aliased(rel, entry, alias);
        }
        match self.relation(name)? {
            Found::Relation(relation, schema) => match &relation.kind {
                RelationKind::Table(_) => {
                    // A query that is only stored may name one that has no rows yet.
                    let read = self.recording.is_none() && !self.options.is_stored;
                    if read && relation.materialized.as_ref().is_some_and(|m| !m.populated) {
                        let message = format!("materialized view \"{}\" has not been populated", relation.name);
                        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                            .hint("Use the REFRESH MATERIALIZED VIEW command."));
                    }
                    let first = self.cols.len();
                    let called = alias.map_or(&relation.name, |alias| &alias.name.value);
                    let (rel, entry, members) = if only || relation.heirs.is_empty() {
                        let (rel, entry) = self.table_in_from(&relation, &schema)?;
                        (rel, entry, Vec::new())
                    } else {
                        self.rows_of_all(&relation, &schema, called)?
                    };
                    self.reads(relation.id, first);
                    let commands = self.commands_in_from(&relation, alias);
                    let rel = self.visible_rows(rel, &relation, &entry.cols, commands)?;
                    let rel = self.with_member_locks(rel, &members, called);
                    self.aliased(rel, entry, alias)
                }
                RelationKind::View(_) if relation.partition.is_some() => {
                    let first = self.cols.len();
                    let (rel, mut entry) = self.table_in_from(&self.with_rows(&relation), &schema)?;
                    entry.oid = Some(relation.id);
                    self.reads(relation.id, first);
                    let commands = self.commands_in_from(&relation, alias);
                    let rel = self.visible_rows(rel, &relation, &entry.cols, commands)?;
                    self.aliased(rel, entry, alias)
                }
                RelationKind::View(view) => {
                    self.view_references += 1;
                    if self.view_references > super::MAX_VIEW_REFERENCES {
                        let message = format!("the statement refers to views more than {} times", super::MAX_VIEW_REFERENCES);
                        return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, message));
                    }
                    let view = view.clone();
                    self.view(&relation, &schema, &view, alias)
                }
                RelationKind::Sequence(_) => self.sequence(&relation, &schema, alias, name_span(name)),
            },
            Found::System(table, schema) => self.system_item(&table, schema, name_of(table.name), alias),
        }
    }

    /// A table of the system, under a name.
    pub(super) fn system_item(
        &mut self,
        table: &SystemTable,
        schema: String,
        name: &str,
        alias: Option<&ast::TableAlias>,
    ) -> Result<FromItem> {
        let mut cols = Vec::new();
        let mut ids = Vec::new();
        let first = self.cols.len();
        let layout = system_18::layout_of(table.name).filter(|layout| layout.relation.columns == table.columns);
        for (at, (name, ty)) in table.columns.iter().enumerate() {
            let n = layout.map_or(at, |layout| layout.positions[at]);
            let id = self.column(*name, *ty, -1);
            self.cols[id].origin = (table.oid != 0).then_some((table.oid, n as i16 + 1));
            ids.push((id, n));
            cols.push(ScopeCol { name: (*name).to_owned(), id });
        }
        // The catalog's contents are not data under MVCC: plans over them are not kept.
        let rel = Rel::System { table: table.name, cols: ids, filter: Vec::new() };
        let oid = Some(table.oid).filter(|o| *o != 0);
        self.asked.system(table.name, first..self.cols.len());
        let entry = RelEntry {
            name: name.to_owned(),
            schema: Some(schema),
            oid,
            cols,
            scalar: false,
            table: None,
            kind: RelKind::Relation,
            presence: Default::default(),
        };
        self.aliased(rel, entry, alias)
    }

    fn aliased(&mut self, rel: Rel, mut entry: RelEntry, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        let mut rel = rel;
        if let Some(alias) = alias {
            self.rename(&mut entry, alias)?;
            if let Rel::Table(t) = &mut rel {
                t.alias = entry.name.clone();
            }
        }
        Ok(FromItem::of(rel, entry))
    }

    /// `TABLESAMPLE method (percentage) REPEATABLE (seed)`
    fn sampled(&mut self, item: FromItem, sample: &ast::TableSample, span: Span) -> Result<FromItem> {
        let Some(Sample { method, arguments, seed }) = Sample::of(sample) else {
            return Err(SqlError::internal("a sample without a method"));
        };
        let Some((relation, cols)) = item.entries.first().and_then(|e| e.table.clone()) else {
            let message = "TABLESAMPLE clause can only be applied to tables and materialized views";
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, message);
        };
        let (place, name) = (name_span(method), shown(method));
        if !matches!(name.as_str(), "bernoulli" | "system") {
            return self.fail(place, SqlState::UNDEFINED_OBJECT, format!("tablesample method {name} does not exist"));
        }
        let ast::FunctionArguments::List(list) = &*arguments else { return Err(SqlError::internal("a sample without arguments")) };
        let args = self.args(&list.args, place)?;
        let [percentage] = args.exprs[..] else {
            let message = format!("tablesample method {name} requires 1 argument, not {}", args.exprs.len());
            return self.fail(place, SqlState::of("2202H"), message);
        };
        let number = |b: &mut Self, e: &ast::Expr| {
            let bound = b.restricted("TABLESAMPLE", |b| b.expr(e))?;
            b.coerce(bound, DataType::FLOAT8, e.span())
        };
        let mut args = vec![number(self, percentage)?];
        let function = match seed {
            None => &sample::RANDOM,
            Some(seed) => {
                args.push(number(self, &seed)?);
                for key in relation.table().map_or(&[][..], |t| &t.primary.keys) {
                    if let Some((id, _)) = cols.iter().find(|c| c.1 == key.column) {
                        let value = self.column_expr(*id);
                        args.push(self.cast(value, DataType::TEXT, -1, place)?);
                    }
                }
                &sample::REPEATABLE
            }
        };
        let chosen = Expr::Call { function: FunctionRef(function), args, ty: DataType::BOOL };
        Ok(FromItem { rel: Rel::Filter { input: Box::new(item.rel), preds: vec![chosen] }, ..item })
    }

    /// A table with a number for each column.
    pub(super) fn table(&mut self, relation: &Arc<RelationDescriptor>, schema: &str) -> Result<(Rel, RelEntry)> {
        let (mut ids, mut cols) = (Vec::new(), Vec::new());
        let mut unlisted = None;
        self.collated |= crate::catalog::collation::is_ordered_by_icu(self.cx.catalog, relation);
        if let RelationKind::Table(table) = &relation.kind {
            for c in &table.columns {
                self.has_column_collations |= c.collation.is_some();
                self.cols.push(ColInfo {
                    name: c.name.clone(),
                    ty: c.ty,
                    typmod: c.typmod,
                    origin: Some((relation.id, c.id as i16)),
                    not_null: c.not_null && !c.is_virtual,
                });
                let id = self.cols.len() - 1;
                ids.push((id, c.id));
                let col = || ScopeCol { name: c.name.clone(), id };
                if !c.hidden {
                    cols.push(col());
                } else if c.unlisted {
                    unlisted = Some(col());
                }
            }
        }
        if !relation.column_order.is_empty() {
            cols.sort_by_cached_key(|col| ids.iter().find(|(id, _)| *id == col.id).map(|(_, column)| relation.attnum(*column)));
        }
        if let (Some(col), Some(first)) = (unlisted, cols.first()) {
            self.unlisted.insert(first.id, col);
        }
        let entry = RelEntry {
            name: relation.name.clone(),
            schema: Some(schema.to_owned()),
            oid: Some(relation.id),
            cols,
            scalar: false,
            table: Some((relation.clone(), ids.clone())),
            kind: RelKind::Relation,
            presence: Default::default(),
        };
        if let Some(table) = relation.table() {
            self.bind_virtual_columns(table, &ids, &entry)?;
        }
        let filter = self.in_partition(relation, ids.first().map(|c| c.0)).into_iter().collect();
        let rel = TableRel { table: relation.clone(), alias: relation.name.clone(), cols: ids, filter, lock: None };
        Ok((Rel::Table(Box::new(rel)), entry))
    }

    fn view(
        &mut self,
        relation: &Arc<RelationDescriptor>,
        schema: &str,
        view: &ViewDescriptor,
        alias: Option<&ast::TableAlias>,
    ) -> Result<FromItem> {
        let (rel, entry) = self.view_rows(relation, schema, view, alias, Privileges::SELECT)?;
        self.aliased(rel, entry, alias)
    }

    /// The rows of a view that UPDATE or DELETE hands to its INSTEAD OF triggers.
    pub(super) fn rows_of_target_view(&mut self, view: Oid, schema: &str) -> Result<(Rel, RelEntry)> {
        let relation = self.cx.catalog.relations.get(&view).cloned().ok_or_else(|| SqlError::internal("the target view is gone"))?;
        let RelationKind::View(view) = &relation.kind else { return Err(SqlError::internal("INSTEAD OF triggers of no view")) };
        self.view_rows(&relation, schema, view, None, Privileges::NONE)
    }

    /// `to_read`: the privileges that the statement needs on the view for that.
    fn view_rows(
        &mut self,
        relation: &Arc<RelationDescriptor>,
        schema: &str,
        view: &ViewDescriptor,
        alias: Option<&ast::TableAlias>,
        to_read: Privileges,
    ) -> Result<(Rel, RelEntry)> {
        self.may_expand(relation)?;
        if self.view_depth >= MAX_VIEW_DEPTH {
            return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, format!("views are nested more than {MAX_VIEW_DEPTH} deep")));
        }
        let parsed = match self.view_queries.entry(relation.id) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => {
                let parsed = crate::front::parse_one(&view.query)?.ok_or_else(|| SqlError::internal("a view without a query"))?;
                new.insert(Arc::new(parsed)).clone()
            }
        };
        let crate::front::Statement::Query { ast, .. } = &parsed.statement else {
            return Err(SqlError::internal("a view that is no query"));
        };
        let ast::Statement::Query(query) = &**ast else { return Err(SqlError::internal("a view that is no query")) };
        // Nothing of the statement around it is in sight.
        let scopes = std::mem::take(&mut self.scopes);
        let ctes = std::mem::take(&mut self.ctes);
        let source = std::mem::replace(&mut self.source, parsed.source.clone());
        self.view_depth += 1;
        self.pushed_locks = self.locks_into(alias.map_or(&relation.name, |a| &a.name.value));
        // Locking rows of a view needs the right to change them.
        let need = if self.pushed_locks.is_empty() { to_read } else { to_read | Privileges::UPDATE };
        let place = self.asked.relation(relation.id, need);
        let around = self.asked.in_name_of(reader_of(relation));
        let site = std::mem::take(&mut self.site);
        // The view's own query was within the limit of nesting, and `MAX_VIEW_DEPTH` bounds the chain.
        let depth = std::mem::take(&mut self.expr_depth);
        let result = match &self.recording {
            // The written text has expanded its views already. The check of its stored form needs only their columns.
            Some(recording) if recording.is_check => Ok(self.without_rows(view)),
            _ => self.among_casts(|binder| binder.query(query)),
        };
        (self.site, self.expr_depth) = (site, depth);
        self.asked.in_name_of(around);
        self.view_depth -= 1;
        self.source = source;
        self.scopes = scopes;
        self.ctes = ctes;
        let (mut rel, output) = result?;
        if has_option(relation, "security_barrier") {
            rel = rel.guarded();
        }
        let mut cols = Vec::new();
        let mut exprs = Vec::new();
        let first = self.cols.len();
        for (n, column) in view.columns.iter().enumerate() {
            let Some((id, _)) = output.get(n) else { return Err(SqlError::internal("a view with fewer columns than it declares")) };
            let input = self.column_expr(*id);
            let value = self.cast(input, column.ty, column.typmod, Span::empty())?;
            let id = self.column(column.name.clone(), column.ty, column.typmod);
            self.cols[id].origin = Some((relation.id, column.id as i16));
            exprs.push((id, value));
            cols.push(ScopeCol { name: column.name.clone(), id });
        }
        if !to_read.is_empty() {
            self.asked.columns(place, first..self.cols.len());
        }
        rel = Rel::Project { input: Box::new(rel), exprs };
        let entry = RelEntry {
            name: relation.name.clone(),
            schema: Some(schema.to_owned()),
            oid: Some(relation.id),
            cols,
            scalar: false,
            table: None,
            kind: RelKind::Relation,
            presence: Default::default(),
        };
        Ok((rel, entry))
    }

    /// An empty relation with the columns of a view.
    fn without_rows(&mut self, view: &ViewDescriptor) -> (Rel, Vec<(ColId, String)>) {
        let output: Vec<_> = view.columns.iter().map(|c| (self.column(c.name.clone(), c.ty, c.typmod), c.name.clone())).collect();
        (Rel::Empty { cols: output.iter().map(|(id, _)| *id).collect() }, output)
    }

    /// `SELECT last_value, log_cnt, is_called FROM s`
    fn sequence(
        &mut self,
        relation: &Arc<RelationDescriptor>,
        schema: &str,
        alias: Option<&ast::TableAlias>,
        span: Span,
    ) -> Result<FromItem> {
        let table = (self.cx.system)("pg_catalog", "pg_sequence_state");
        let Some(table) = table else {
            return self.unsupported(span, "reading a sequence as a table");
        };
        let mut ids = Vec::new();
        let mut cols = Vec::new();
        let mut filter = Vec::new();
        self.asked.relation(relation.id, Privileges::SELECT);
        for (n, (name, ty)) in table.columns.iter().enumerate() {
            let id = self.column(*name, *ty, -1);
            ids.push((id, n));
            if n == 0 {
                let (a, b) = (self.column_expr(id), Expr::Const { value: crate::types::Datum::Oid(relation.id), ty: DataType::OID });
                filter.push(self.operator("=", a, b, span, span)?);
            } else {
                cols.push(ScopeCol { name: (*name).to_owned(), id });
            }
        }
        let rel = Rel::System { table: table.name, cols: ids, filter };
        let entry = RelEntry {
            name: relation.name.clone(),
            schema: Some(schema.to_owned()),
            oid: Some(relation.id),
            cols,
            scalar: false,
            table: None,
            kind: RelKind::Relation,
            presence: Default::default(),
        };
        self.aliased(rel, entry, alias)
    }

    fn cte_item(&mut self, cte: &CteEntry, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        let mut cols = Vec::new();
        for (name, ty, typmod) in &cte.cols {
            let id = self.column(name.clone(), *ty, *typmod);
            cols.push(ScopeCol { name: name.clone(), id });
        }
        for (at, fields) in &cte.records {
            self.records.insert(cols[*at].id, fields.clone());
        }
        if cte.recursive {
            self.top().no_aggregates = Some(super::recursion::TERM);
        }
        let ids = cols.iter().map(|c| c.id).collect();
        let rel = if cte.recursive { Rel::WorkTable { id: cte.id, cols: ids } } else { Rel::CteScan { cte: cte.id, cols: ids } };
        let entry = RelEntry {
            name: cte.name.clone(),
            schema: None,
            oid: None,
            cols,
            scalar: false,
            table: None,
            kind: RelKind::With,
            presence: Default::default(),
        };
        self.aliased(rel, entry, alias)
    }

    /// Equal items of a select list share a column. The query around can group by one of them alone, so each gets its own.
    fn separate_columns(&mut self, rel: Rel, output: Vec<(ColId, String)>) -> (Rel, Vec<ScopeCol>) {
        let (mut seen, mut exprs, mut cols) = (ColSet::default(), Vec::new(), Vec::new());
        for (shared, name) in output {
            let value = self.column_expr(shared);
            let id = if seen.insert(shared) { shared } else { self.column_for(name.clone(), &value) };
            self.cols[id].origin = self.cols[shared].origin;
            exprs.push((id, value));
            cols.push(ScopeCol { name, id });
        }
        (if seen.len() == cols.len() { rel } else { Rel::Project { input: Box::new(rel), exprs } }, cols)
    }

    fn derived(&mut self, lateral: bool, query: &ast::Query, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        let saved = if lateral {
            None
        } else {
            let scope = self.top();
            let entries = std::mem::take(&mut scope.entries);
            scope.hidden = entries.iter().map(|e| e.name.clone()).collect();
            Some((entries, std::mem::take(&mut scope.star)))
        };
        let level = self.scopes.len();
        self.pushed_locks = alias.map_or_else(Vec::new, |a| self.locks_into(&a.name.value));
        let ctes_before = self.cte_count;
        let no_aggregates = self.top().no_aggregates;
        self.top().no_aggregates = no_aggregates.or(Some("FROM clause of their own query level"));
        let result = self.query(query);
        self.scopes.truncate(level);
        self.top().no_aggregates = no_aggregates;
        if let Some((entries, star)) = saved {
            let scope = self.top();
            scope.entries = entries;
            scope.star = star;
            scope.hidden.clear();
        }
        let (rel, output) = result?;
        if self.cte_count != ctes_before {
            super::modify::must_not_write(&rel)?;
        }
        let (rel, cols) = self.separate_columns(rel, output);
        let kind = RelKind::Subquery;
        let mut entry =
            RelEntry { name: String::new(), schema: None, oid: None, cols, scalar: false, table: None, kind, presence: Default::default() };
        if let Some(alias) = alias {
            self.rename(&mut entry, alias)?;
        }
        Ok(FromItem::of(rel, entry))
    }
}

/// The part after the last dot.
fn name_of(table: &'static str) -> &'static str {
    table.rsplit('.').next().unwrap_or(table)
}
