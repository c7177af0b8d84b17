//! Records what the binder resolves in a definition that is to be stored, and writes the results into its syntax.
//!
//! Notes are kept by the position of the syntax in its source. Views that the definition reads are not recorded.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use sqlparser::ast::{self, AccessExpr, Ident, ObjectName, SelectItem, SelectItemQualifiedWildcardKind, Spanned, TableFactor, VisitMut};
use sqlparser::tokenizer::{Location, Span};

use super::Binder;
use super::names::{StarNames, column_name};
use super::recorded_rows::{Conversion, RecordedRows};
use super::recorded_targets::{name_results, pin_target, rename_shadowed_target};
use super::scope::{Found, RelEntry, RelKind, ScopeCol, idents, name_span};
use crate::catalog::descriptor::Oid;
use crate::catalog::pinned::named::constraint_of;
use crate::catalog::pinned::{self, PinnedColumn, PinnedRelation, changes, identifier, keeps_old_names};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references::{self, TypedLiteral};
use crate::deparse::column_parts;
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::ReturningAliases;
use crate::grammar::walk;
use crate::plan::PlanContext;
use crate::plan::logical::ColId;
use crate::types::own::attributes;
use crate::types::{DataType, Datum};

/// A column reference: the relation, if the name needs one, and the column.
pub(super) type Reference = (Option<String>, String);

pub(super) fn column_reference((relation, column): &Reference) -> ast::Expr {
    match relation {
        Some(relation) => ast::Expr::CompoundIdentifier(vec![identifier(relation), identifier(column)]),
        None => ast::Expr::Identifier(identifier(column)),
    }
}

/// What the binder has resolved.
#[derive(Default)]
pub(crate) struct Recording {
    /// The definition was stored by an earlier release, whose renames have written aliases into it.
    pub migrates: bool,
    /// The text is the stored form, bound to check it. Its locations are not those of the written text.
    pub(super) is_check: bool,
    /// String literals by the address of their text, which every copy of the bound constant shares. Holding the text keeps the address unique.
    strings: FxHashMap<usize, (Location, Arc<str>)>,
    pub(super) literals: Vec<TypedLiteral>,
    pub(super) rows: RecordedRows,
    pub(super) user_objects: super::user_objects::RecordedObjects,
    /// Where relations are named, as opposed to queries of WITH. `None`: a relation of the system.
    pub named_at: BTreeMap<Location, Option<Oid>>,
    /// A relation with all its columns, and the numbers that each of them got. Syntax can be bound more than once.
    relations: BTreeMap<Location, (PinnedRelation, Vec<Vec<ColId>>)>,
    used: BTreeSet<ColId>,
    /// Only recorded for display.
    pub extension_calls: Option<super::extension_calls::ExtensionCalls>,
    /// The columns of each `*` and `t.*`.
    stars: BTreeMap<Location, Vec<Reference>>,
    pub(super) star_names: StarNames,
    /// The columns of each NATURAL join.
    natural: BTreeMap<Location, Vec<String>>,
    /// The relation that qualifies a column reference, with the column's name.
    owners: BTreeMap<Location, (String, String)>,
    /// The same for a column of a statement's target, with the column's stored name.
    target_columns: BTreeMap<Location, (String, String, Ident)>,
    /// The names of targets that another relation has too, where a column of the target is used.
    shadowed_targets: BTreeSet<String>,
    /// The type of each composite value of which a field is selected, with the field's name.
    fields: BTreeMap<Location, (DataType, String)>,
    /// The type of the value in each `(value).*`.
    expansions: BTreeMap<Location, DataType>,
    /// The type that each call of a range constructor builds.
    constructors: BTreeMap<Location, DataType>,
    /// The `f` of each `t.f` that is a call.
    pub(super) calls_as_columns: BTreeSet<Location>,
    /// The `a` of each `a(t)` that is a field.
    pub(super) fields_as_calls: BTreeSet<Location>,
    /// The user's routine that each call means.
    routines: BTreeMap<Location, Oid>,
}

impl Binder<'_> {
    pub(super) fn recorder(&mut self) -> Option<&mut Recording> {
        self.recording.as_deref_mut().filter(|_| self.view_depth == 0)
    }

    /// Whether the syntax that is being bound is recorded.
    fn is_recorded(&self) -> bool {
        self.recording.is_some() && self.view_depth == 0
    }

    /// The value of a string literal.
    pub(super) fn string_literal(&mut self, text: &str, span: Span) -> Datum {
        let text: Arc<str> = text.into();
        if let Some(recording) = self.recorder() {
            recording.strings.insert(text.as_ptr().addr(), (span.start, text.clone()));
        }
        Datum::Text(text)
    }

    /// A literal has been read as a value of a type. `span` may be that of the call around it.
    pub(super) fn record_literal(&mut self, text: &str, ty: DataType, value: &Datum, span: Span) {
        let Some(recording) = self.recorder() else { return };
        let at = recording.strings.get(&text.as_ptr().addr()).map_or(span.start, |(at, _)| *at);
        recording.literals.push(TypedLiteral { at, written: text.into(), ty, value: value.clone() });
    }

    pub(super) fn record_name(&mut self, span: Span, found: &Found) {
        if let Some(recording) = self.recorder() {
            recording.named_at.insert(span.start, if let Found::Relation(relation, _) = found { Some(relation.id) } else { None });
        }
    }

    /// `entry` is what a name in FROM has resolved to.
    pub(super) fn record_relation(&mut self, name: &ObjectName, alias: Option<&ast::TableAlias>, entry: Option<&RelEntry>) -> Option<()> {
        let (migrates, entry, catalog) = (self.recorder()?.migrates, entry?, self.cx.catalog);
        // The entry of a partition has the OID of its table.
        let oid = self.recorder()?.named_at.get(&name_span(name).start).copied().flatten()?;
        let relation = catalog.relations.get(&oid)?;
        let alias = alias.filter(|alias| !(migrates && keeps_old_names(alias)));
        let present = pinned::columns(catalog, relation);
        let unlisted = entry.cols.first().and_then(|first| self.unlisted.get(&first.id));
        let cols: Vec<&ScopeCol> = entry.cols.iter().chain(unlisted).collect();
        let column = |(at, col): (usize, &&ScopeCol)| {
            let id = present.iter().find(|column| column.name == self.cols[col.id].name)?.id;
            Some(PinnedColumn { id, name: col.name.clone(), aliased: alias.is_some_and(|alias| at < alias.columns.len()), used: false })
        };
        let columns: Vec<PinnedColumn> = cols.iter().enumerate().map(column).collect::<Option<_>>()?;
        let ids: Vec<ColId> = cols.iter().map(|col| col.id).collect();
        let schema = catalog.schemas.get(&relation.schema)?.name.clone();
        let pinned = PinnedRelation { oid: relation.id, schema, name: entry.name.clone(), aliased: alias.is_some(), columns };
        let (_, numbers) = self.recorder()?.relations.entry(name_span(name).start).or_insert((pinned, Vec::new()));
        numbers.push(ids);
        Some(())
    }

    /// A name has resolved to a column. The whole row of a relation uses none of its columns.
    pub(super) fn record_use(&mut self, id: ColId) {
        if let Some(recording) = self.recorder() {
            recording.used.insert(id);
        }
    }

    /// A name that is not qualified by a relation alone has resolved to a column of the scope at `level`.
    pub(super) fn record_owner(&mut self, parts: &[Ident], id: ColId, level: usize) {
        let (true, Some(first), Some(name)) = (self.is_recorded(), parts.first(), parts.last()) else { return };
        self.record_use(id);
        let mut entries = self.scopes[level].entries.iter();
        if let Some((target, stored)) = entries.find_map(|entry| Some((entry.name.clone(), self.stored_column(entry, id, &name.value)?))) {
            let written = parts.iter().rev().nth(1).map_or(target, |relation| relation.value.clone());
            let is_namesake = |entry: &RelEntry| entry.name == written && !entry.cols.iter().any(|col| col.id == id);
            let is_shadowed = self.scopes[level..].iter().flat_map(|scope| &scope.entries).any(is_namesake);
            if let Some(recording) = self.recorder() {
                recording.shadowed_targets.extend(is_shadowed.then(|| written.clone()));
                recording.target_columns.entry(first.span.start).or_insert((written, name.value.clone(), stored));
            }
            return;
        }
        let scope = &self.scopes[level];
        if parts.len() == 2 || (parts.len() == 1 && scope.entries.len() < 2 && level + 1 == self.scopes.len()) {
            return;
        }
        let Some(owner) = scope.entries.iter().find(|e| e.cols.iter().any(|c| c.id == id && c.name == name.value)) else { return };
        let alike = self.scopes[level..].iter().flat_map(|s| &s.entries).filter(|e| e.name == owner.name).count();
        let owner = owner.name.clone();
        if let Some(recording) = self.recorder().filter(|_| alike == 1 && !owner.is_empty()) {
            recording.owners.insert(first.span.start, (owner, name.value.clone()));
        }
    }

    /// The stored name of a column, if `entry` has it and is a row of the target of INSERT, UPDATE, DELETE or MERGE.
    fn stored_column(&self, entry: &RelEntry, id: ColId, name: &str) -> Option<Ident> {
        let recording = self.recording.as_ref().filter(|_| self.writes)?;
        let oid = entry.oid.filter(|oid| recording.named_at.values().any(|named| *named == Some(*oid)))?;
        let is_in_from = recording.relations.values().flat_map(|(_, numbers)| numbers).any(|ids| ids.contains(&id));
        let is_its_own = matches!(entry.kind, RelKind::Relation) && entry.cols.iter().any(|col| col.id == id && col.name == name);
        changes::column_reference(oid, name).filter(|_| is_its_own && !is_in_from)
    }

    /// The `*` at `span` stands for these columns. It stays if they have no unambiguous names.
    pub(super) fn record_star(&mut self, span: Span, cols: &[ScopeCol]) {
        if !self.is_recorded() {
            return;
        }
        let references: Option<Vec<Reference>> = cols.iter().map(|col| self.reference_to(col)).collect();
        if let Some(recording) = self.recorder() {
            recording.used.extend(cols.iter().map(|col| col.id));
            recording.stars.extend(references.map(|references| (span.start, references)));
        }
    }

    /// Whether an item of a select list or a row is `(t.*)`, which stands for the columns. In a definition of an earlier release it is the row.
    pub(super) fn is_star_in_parentheses(&self, item: &ast::Expr) -> bool {
        matches!(super::row_subquery::bare(item), ast::Expr::QualifiedWildcard(..))
            && self.is_client_text()
            && !self.recording.as_ref().is_some_and(|recording| recording.migrates)
    }

    /// Refuses such an item in a definition that could not store its columns in its place.
    pub(super) fn check_recorded_star(&mut self, star: &ast::Expr) -> crate::error::Result<()> {
        let ast::Expr::QualifiedWildcard(name, _) = star else { return Ok(()) };
        if self.recorder().is_some_and(|recording| !recording.stars.contains_key(&name_span(name).start)) {
            return self.unsupported(name_span(name), "this star in parentheses in a stored definition");
        }
        Ok(())
    }

    /// A reference that resolves to this column from the innermost scope.
    pub(super) fn reference_to(&self, col: &ScopeCol) -> Option<Reference> {
        let is_only = |cols: &[ScopeCol]| cols.iter().filter(|c| c.name == col.name).map(|c| c.id).eq([col.id]);
        let mut entries = self.scopes.iter().rev().flat_map(|scope| &scope.entries);
        let owner = entries.find(|entry| entry.cols.iter().any(|c| c.id == col.id && c.name == col.name));
        let Some(owner) = owner.filter(|owner| !(owner.name.is_empty() && matches!(owner.kind, RelKind::Subquery))) else {
            return is_only(&self.scopes.last()?.star).then(|| (None, col.name.clone()));
        };
        let scope = self.scopes.iter().rev().find(|scope| scope.entries.iter().any(|entry| entry.name == owner.name))?;
        let alike: Vec<&RelEntry> = scope.entries.iter().filter(|entry| entry.name == owner.name).collect();
        let is_unique = matches!(alike[..], [entry] if is_only(&entry.cols)) && !owner.name.is_empty();
        let name = self.stored_column(owner, col.id, &col.name).map_or_else(|| col.name.clone(), |stored| stored.value);
        is_unique.then(|| (Some(owner.name.clone()), name))
    }

    /// A join merges these columns: name, left, right. `natural` is its position if it is NATURAL.
    pub(super) fn record_merged(&mut self, merged: &[(String, ColId, ColId)], natural: Option<Span>) {
        if let Some(recording) = self.recorder() {
            recording.used.extend(merged.iter().flat_map(|(_, left, right)| [*left, *right]));
            let names: Vec<String> = merged.iter().map(|(name, ..)| name.clone()).collect();
            recording.natural.extend(natural.map(|span| (span.start, names)));
        }
    }

    /// `(t).a` uses the column that `t.a` uses, and `(t).*` stands for the columns of `t.*`. `field` is `None` for the star.
    pub(super) fn record_row_access(&mut self, root: &ast::Expr, field: Option<&Ident>) -> Option<()> {
        self.recorder()?;
        let is_column = |name: &Ident| self.scopes.iter().flat_map(|scope| &scope.star).any(|col| col.name == name.value);
        let name = match root {
            ast::Expr::Nested(inner) => return self.record_row_access(inner, field),
            ast::Expr::Identifier(name) if !is_column(name) => name,
            ast::Expr::QualifiedWildcard(name, _) => idents(name).pop()?,
            _ => return None,
        };
        let entry = self.scopes.iter().rev().flat_map(|scope| &scope.entries).find(|entry| entry.name == name.value && !entry.scalar)?;
        let cols: Vec<ScopeCol> = entry.cols.iter().filter(|col| col.is_known()).cloned().collect();
        match field {
            Some(field) => self.record_use(cols.iter().find(|col| col.name == field.value)?.id),
            None => self.record_star(root.span(), &cols),
        }
        Some(())
    }

    /// `field` is selected from a value of this type.
    pub(super) fn record_selection(&mut self, field: &ast::Expr, ty: DataType) {
        if let (Some(recording), ast::Expr::Identifier(name)) = (self.recorder(), field) {
            recording.fields.insert(name.span.start, (ty.base(), name.value.clone()));
        }
    }

    /// All fields are selected from the value at `span`.
    pub(super) fn record_expansion(&mut self, span: Span, ty: DataType) {
        if let Some(recording) = self.recorder() {
            recording.expansions.insert(span.start, ty.base());
        }
    }

    pub(super) fn record_routine(&mut self, span: Span, routine: Oid) {
        if let Some(recording) = self.recorder() {
            recording.routines.insert(span.start, routine);
        }
    }

    pub(super) fn record_constructor(&mut self, span: Span, ty: DataType) {
        if let Some(recording) = self.recorder() {
            recording.constructors.insert(span.start, ty);
        }
    }
}

impl Recording {
    /// For a definition that an earlier release has stored.
    pub(super) fn of_migration() -> Recording {
        Recording { migrates: true, ..Recording::default() }
    }

    /// Writes the recorded results into the syntax that was bound: by id if `pins`, or else in the unpinned form.
    pub(super) fn write(&self, tree: &mut impl VisitMut, cx: &PlanContext<'_>, pins: bool) {
        self.user_objects.write(tree, &self.star_names);
        let _ = walk::visit_mut(tree, &mut Writer { recording: self, catalog: cx.catalog, pins, conversions: Vec::new() });
        references::store_as(tree, &self.literals, cx.session, pins);
        changes::prepare_for_printing(tree);
    }
}

struct Writer<'a> {
    recording: &'a Recording,
    catalog: &'a CatalogSnapshot,
    pins: bool,
    /// For each expression that is being visited. It is looked up before its parts are replaced, and written after them.
    conversions: Vec<Option<Conversion>>,
}

impl ast::VisitorMut for Writer<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        let mut bodies = vec![&mut *query.body];
        while let Some(body) = bodies.pop() {
            match body {
                ast::SetExpr::Values(values) => self.expand_rows(values),
                ast::SetExpr::SetOperation { left, right, .. } => bodies.extend([&mut **left, &mut **right]),
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        select.from.iter_mut().for_each(|from| self.join(from, false));
        select.projection = std::mem::take(&mut select.projection).into_iter().flat_map(|item| self.select_items(item)).collect();
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        name_results(&mut select.projection);
        ControlFlow::Continue(())
    }

    fn pre_visit_statement(&mut self, statement: &mut ast::Statement) -> ControlFlow<()> {
        changes::each_source(statement, |from| self.join(from, false));
        if let Some(items) = changes::returning(statement) {
            *items = std::mem::take(items).into_iter().flat_map(|item| self.returned_items(item)).collect();
        }
        for insert in changes::merge_inserts(statement) {
            if let ast::MergeInsertKind::Values(values) = &mut insert.kind {
                self.expand_rows(values);
            }
        }
        if let ast::Statement::Insert(ast::Insert { source: Some(source), .. }) = statement
            && let ast::SetExpr::Values(values) = &mut *source.body
        {
            self.expand_rows(values);
        }
        // The elements of ON CONFLICT take no relation's name, so they are pinned before they would get one.
        if let Some(target) = self.target_of(statement) {
            changes::each_bare_column(statement, |name| {
                changes::column_reference(target, &name.value).into_iter().for_each(|id| *name = id)
            });
        }
        ControlFlow::Continue(())
    }

    fn post_visit_statement(&mut self, statement: &mut ast::Statement) -> ControlFlow<()> {
        changes::returning(statement).into_iter().for_each(|items| name_results(items));
        if let Some(relation) = self.target_of(statement).and_then(|target| self.catalog.relations.get(&target)) {
            pin_target(statement, relation, self.catalog);
            rename_shadowed_target(statement, relation, self.catalog, &self.recording.shadowed_targets);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        self.conversions.push(self.recording.rows.conversion(expr).filter(|_| self.pins));
        if let ast::Expr::CompoundIdentifier(parts) = expr
            && self.is_call(parts)
            && let Some(call) = super::function_notation::call_of(parts)
        {
            *expr = ast::Expr::Function(call);
        }
        if let ast::Expr::Function(call) = expr
            && self.recording.fields_as_calls.contains(&name_span(&call.name).start)
            && let Some(selection) = super::function_notation::selection_of(call)
        {
            *expr = selection;
        }
        match expr {
            ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_) => self.qualify(expr),
            ast::Expr::Tuple(items) => *items = std::mem::take(items).into_iter().flat_map(|item| self.row_items(item)).collect(),
            ast::Expr::Function(call) => match self.literal_of(call) {
                Some(literal) => *expr = literal,
                None => self.call(call),
            },
            ast::Expr::CompoundFieldAccess { access_chain, .. } if self.pins => {
                for field in references::fields(access_chain) {
                    self.pin_field(field);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        if let Some(conversion) = self.conversions.pop().flatten() {
            conversion.write(expr);
        }
        ControlFlow::Continue(())
    }
}

impl Writer<'_> {
    /// Whether a qualified name `t.f` stands for the call `f(t)`.
    fn is_call(&self, parts: &[Ident]) -> bool {
        parts.last().is_some_and(|name| self.recording.calls_as_columns.contains(&name.span.start))
    }

    fn target_of(&self, statement: &mut ast::Statement) -> Option<Oid> {
        let (name, _) = changes::target(statement).filter(|_| self.pins)?;
        *self.recording.named_at.get(&name_span(name).start)?
    }

    fn returned_items(&self, item: SelectItem) -> Vec<SelectItem> {
        if ReturningAliases::of(&item).is_some() { vec![item] } else { self.select_items(item) }
    }

    fn expand_rows(&self, values: &mut ast::Values) {
        for row in &mut values.rows {
            row.content = std::mem::take(&mut row.content).into_iter().flat_map(|item| self.row_items(item)).collect();
        }
    }

    /// `is_aliased`: the join is part of one that has an alias.
    fn join(&self, from: &mut ast::TableWithJoins, is_aliased: bool) {
        for join in &mut from.joins {
            let Some(constraint @ ast::JoinConstraint::Natural) = constraint_of(&mut join.join_operator) else { continue };
            *constraint = match self.recording.natural.get(&join.relation.span().start) {
                None => continue,
                Some(names) if names.is_empty() => ast::JoinConstraint::On(ast::Expr::Value(ast::Value::Boolean(true).with_empty_span())),
                Some(names) => ast::JoinConstraint::Using(names.iter().map(|name| ObjectName::from(vec![identifier(name)])).collect()),
            };
        }
        for factor in std::iter::once(&mut from.relation).chain(from.joins.iter_mut().map(|join| &mut join.relation)) {
            if self.pins {
                self.recording.rows.pin_function(factor, &self.recording.used);
            }
            match factor {
                TableFactor::NestedJoin { table_with_joins, alias } => self.join(table_with_joins, is_aliased || alias.is_some()),
                TableFactor::Table { name, args: Some(_), .. } | TableFactor::Function { name, .. } => self.pin_routine(name),
                TableFactor::Table { name, args: None, .. } if self.pins => {
                    if let Some(pinned) = self.pinned_relation(name, is_aliased) {
                        pinned.write(factor);
                    }
                }
                _ => {}
            }
        }
    }

    /// `lists_all`: the alias of a join stands for all columns, used or not.
    fn pinned_relation(&self, name: &ObjectName, lists_all: bool) -> Option<PinnedRelation> {
        let (relation, numbers) = self.recording.relations.get(&name_span(name).start)?;
        let mut pinned = relation.clone();
        for (at, column) in pinned.columns.iter_mut().enumerate() {
            column.used = numbers.iter().filter_map(|ids| ids.get(at)).any(|id| self.recording.used.contains(id));
        }
        pinned.columns.retain(|column| column.used || column.aliased || lists_all);
        Some(pinned)
    }

    /// Expands a star. Names a computed column, since the name that is derived from its syntax may be that of a type or a field.
    fn select_items(&self, item: SelectItem) -> Vec<SelectItem> {
        let expanded = match &item {
            SelectItem::UnnamedExpr(ast::Expr::Identifier(_)) => None,
            SelectItem::UnnamedExpr(expr)
                if let ast::Expr::QualifiedWildcard(name, _) = super::row_subquery::bare(expr)
                    && let Some(columns) = self.columns_of(name_span(name)) =>
            {
                Some(columns.into_iter().map(SelectItem::UnnamedExpr).collect())
            }
            SelectItem::UnnamedExpr(ast::Expr::CompoundIdentifier(parts)) if !self.is_call(parts) => None,
            SelectItem::UnnamedExpr(expr) => {
                let alias = identifier(&column_name(expr, &self.recording.star_names));
                let SelectItem::UnnamedExpr(expr) = item else { return vec![item] };
                return vec![SelectItem::ExprWithAlias { expr, alias }];
            }
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(value), _) => {
                let named = |(expr, alias)| SelectItem::ExprWithAlias { expr, alias };
                match self.columns_of(value.span()) {
                    Some(columns) => Some(columns.into_iter().map(SelectItem::UnnamedExpr).collect()),
                    None => self.fields_of(value.span(), value, &[]).map(|fields| fields.into_iter().map(named).collect()),
                }
            }
            SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
                self.columns_of(options.wildcard_token.0.span).map(|columns| columns.into_iter().map(SelectItem::UnnamedExpr).collect())
            }
            _ => None,
        };
        expanded.unwrap_or_else(|| vec![item])
    }

    /// Expands a star in a row constructor.
    fn row_items(&self, item: ast::Expr) -> Vec<ast::Expr> {
        let expanded = match &item {
            ast::Expr::QualifiedWildcard(name, _) => self.columns_of(name_span(name)),
            ast::Expr::Nested(inner) => match super::row_subquery::bare(inner) {
                ast::Expr::QualifiedWildcard(name, _) => self.columns_of(name_span(name)),
                _ => None,
            },
            ast::Expr::CompoundFieldAccess { root, access_chain } => match access_chain.split_last() {
                Some((AccessExpr::Dot(ast::Expr::Wildcard(_)), [])) if self.recording.stars.contains_key(&root.span().start) => {
                    self.columns_of(root.span())
                }
                Some((AccessExpr::Dot(ast::Expr::Wildcard(_)), before)) => {
                    self.fields_of(root.span(), root, before).map(|fields| fields.into_iter().map(|(expr, _)| expr).collect())
                }
                _ => None,
            },
            _ => None,
        };
        expanded.unwrap_or_else(|| vec![item])
    }

    fn columns_of(&self, star: Span) -> Option<Vec<ast::Expr>> {
        Some(self.recording.stars.get(&star.start)?.iter().map(column_reference).collect())
    }

    /// A selection of each attribute of the composite value that `chain` selects from `root`, with the attribute's name.
    fn fields_of(&self, span: Span, root: &ast::Expr, chain: &[AccessExpr]) -> Option<Vec<(ast::Expr, Ident)>> {
        let ty = *self.recording.expansions.get(&span.start).filter(|_| self.pins)?;
        let (root, chain) = match root {
            ast::Expr::CompoundFieldAccess { root, access_chain } => (&**root, [&access_chain[..], chain].concat()),
            root => (root, chain.to_vec()),
        };
        let selection = |number: u32| {
            let field = AccessExpr::Dot(ast::Expr::Identifier(references::field_reference(ty, number)));
            ast::Expr::CompoundFieldAccess {
                root: Box::new(root.clone_tree()),
                access_chain: chain.iter().map(CloneTree::clone_tree).chain([field]).collect(),
            }
        };
        let attributes = attributes(ty)?;
        let present = attributes.iter().zip(1..).filter_map(|(attribute, number)| Some((attribute.as_ref()?, number)));
        Some(present.map(|(attribute, number)| (selection(number), identifier(&attribute.name))).collect())
    }

    fn pin_field(&self, field: &mut Ident) -> Option<()> {
        let (ty, _) = self.recording.fields.get(&field.span.start).filter(|(_, name)| *name == field.value)?;
        let at = attributes(*ty)?.iter().position(|attribute| attribute.as_ref().is_some_and(|a| *a.name == *field.value))?;
        *field = references::field_reference(*ty, at as u32 + 1);
        Some(())
    }

    fn qualify(&self, expr: &mut ast::Expr) {
        let parts = column_parts(expr).unwrap_or_default();
        let of_target = parts.first().and_then(|first| self.recording.target_columns.get(&first.span.start));
        if let Some((target, _, stored)) = of_target.filter(|(_, column, _)| parts.last().is_some_and(|last| last.value == *column)) {
            if self.pins || !self.recording.shadowed_targets.contains(target) {
                *expr = ast::Expr::CompoundIdentifier(vec![identifier(target), stored.clone()]);
            }
            return;
        }
        let owner = parts.first().and_then(|first| self.recording.owners.get(&first.span.start));
        if let Some((relation, column)) = owner.filter(|(_, column)| parts.last().is_some_and(|last| last.value == *column)) {
            *expr = ast::Expr::CompoundIdentifier(vec![identifier(relation), identifier(column)]);
        }
    }

    /// The literal in `date('…')`, which is no call: the name gives the literal its type.
    fn literal_of(&self, call: &ast::Function) -> Option<ast::Expr> {
        let ty = DataType::from_call_name(&idents(&call.name).last()?.value).filter(|_| self.pins)?;
        let ast::FunctionArguments::List(list) = &call.args else { return None };
        let [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(argument))] = &list.args[..] else { return None };
        let ast::Expr::Value(literal) = argument else { return None };
        let is_read = self.recording.literals.iter().any(|read| read.at == literal.span.start && read.ty == ty);
        (is_read && !matches!(literal.value, ast::Value::Number(..))).then(|| argument.clone_tree())
    }

    fn pin_routine(&self, name: &mut ObjectName) {
        if let Some(routine) = self.recording.routines.get(&name_span(name).start) {
            *name = ObjectName::from(vec![crate::catalog::routine::reference(*routine)]);
        }
    }

    fn call(&self, call: &mut ast::Function) {
        self.pin_routine(&mut call.name);
        if let Some(ty) = self.recording.constructors.get(&name_span(&call.name).start).filter(|_| self.pins) {
            call.name = ObjectName::from(vec![references::type_reference(*ty)]);
        }
        // The database may get another name.
        if call.name.0.len() == 3 {
            call.name.0.remove(0);
        }
        let is_row = matches!(idents(&call.name)[..], [name] if name.value == "row");
        let (true, ast::FunctionArguments::List(list)) = (is_row, &mut call.args) else { return };
        let argument = |expr| ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(expr));
        let expanded = |arg| match arg {
            ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(item)) => self.row_items(item).into_iter().map(argument).collect(),
            other => vec![other],
        };
        list.args = std::mem::take(&mut list.args).into_iter().flat_map(expanded).collect();
    }
}
