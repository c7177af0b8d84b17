//! Views as targets of INSERT, UPDATE and DELETE.
//!
//! A view can stand for its table if it shows rows of one table, and some of the table's columns as they are. Names are then traced through the view to
//! the table's columns, the view's condition is added to the statement's, and WITH CHECK OPTION is one more check of a new row. Views over such views are
//! resolved one by one:
//!
//! ```text
//!   UPDATE cheap SET price = 5 WHERE label = 'x'        cheap:  SELECT id, name AS label, price FROM item WHERE price < 10
//!     → UPDATE item SET price = 5 WHERE name = 'x' AND price < 10     and, with the option, the new row must have price < 10
//! ```

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, Expr as Syntax, SelectItem, SetExpr, TableFactor};

use super::rights::reader_of;
use super::scope::{Found, RelEntry, Scope, ScopeCol};
use super::{Binder, MAX_VIEW_DEPTH};
use crate::catalog::descriptor::*;
use crate::catalog::object_locks;
use crate::catalog::pinned::PinnedRelation;
use crate::catalog::pinned::named::listed_columns;
use crate::catalog::routine::{self, RoutineKind};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::trigger::{TriggerEvent, view_as_target};
use crate::error::{Result, SqlError, SqlState};
use crate::front::{Source, Statement};
use crate::functions::{FunctionBody, functions_named};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::json::JsonForm;
use crate::grammar::walk;
use crate::plan::asked::PlaceId;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::ColId;
use crate::rights::check::columns;
use crate::rights::{Privileges, policy};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// What a statement does with a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Insert,
    Update,
    Delete,
}

impl Access {
    pub fn event(self) -> TriggerEvent {
        match self {
            Access::Insert => TriggerEvent::Insert,
            Access::Update => TriggerEvent::Update,
            Access::Delete => TriggerEvent::Delete,
        }
    }

    pub fn words(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Access::Insert => ("insert into", "inserting into", "INSERT"),
            Access::Update => ("update", "updating", "UPDATE"),
            Access::Delete => ("delete from", "deleting from", "DELETE"),
        }
    }
}

/// A view on the way to the table.
#[derive(Clone, Debug)]
struct Level {
    view: Arc<RelationDescriptor>,
    source: Source,
    /// What the view's query calls the relation that it reads.
    below: String,
    /// The schema by which the query may qualify that name.
    schema: Option<String>,
    /// Its columns, and what those are called below; `None`: computed.
    columns: Vec<(String, Option<String>)>,
    /// The expression of each column.
    computed: Vec<(String, Syntax)>,
    condition: Option<Syntax>,
    /// Columns below that the query calls otherwise: its name, and their own.
    renamed: Vec<(String, String)>,
    /// Whether it shows the rows of the table alone, without those of its heirs.
    only: bool,
}

impl Level {
    /// Names the columns of the relation below as the query does.
    fn as_called(&self, below: &RelEntry) -> RelEntry {
        let called = |own: &str| self.renamed.iter().find(|(_, name)| name == own).map_or(own, |(called, _)| called).to_owned();
        let cols = below.cols.iter().map(|c| ScopeCol { name: called(&c.name), id: c.id }).collect();
        RelEntry { name: self.below.clone(), schema: self.schema.clone(), cols, ..below.clone() }
    }
}

/// What a statement writes to: a table, maybe by way of views.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// The table.
    pub relation: Arc<RelationDescriptor>,
    /// Its schema.
    pub schema: String,
    /// Views, the named one first.
    levels: Vec<Level>,
    /// The partition that is meant, if it is one: the table has its rows.
    partition: Option<Arc<RelationDescriptor>>,
    /// Where it stands what is asked of it.
    pub place: PlaceId,
    /// The role with whose rights the table is written: the owner of the last view. `None`: the role that runs the statement.
    pub by: Option<Oid>,
}

impl Target {
    /// Whether a view is named.
    pub fn is_view(&self) -> bool {
        !self.levels.is_empty()
    }

    /// The locks on the views that the table is written through.
    pub(crate) fn view_locks(&self) -> impl Iterator<Item = object_locks::Target> {
        self.levels.iter().map(|level| object_locks::Target::written(level.view.id, false, false))
    }

    /// The relation that the statement names.
    pub fn named(&self) -> &Arc<RelationDescriptor> {
        self.levels.first().map_or_else(|| self.last(), |level| &level.view)
    }

    /// Whether the rows of the table's heirs are left alone. ONLY before a view says nothing.
    pub(crate) fn is_only(&self, inheritance: Option<&ast::TableInheritance>) -> bool {
        self.levels.last().map_or_else(|| is_only(inheritance), |level| level.only)
    }

    /// The relation below all views.
    pub fn last(&self) -> &Arc<RelationDescriptor> {
        self.partition.as_ref().unwrap_or(&self.relation)
    }

    /// Each view on the way to the table, with its numbers for the table's columns.
    pub fn views(&self) -> Vec<(Arc<RelationDescriptor>, BTreeMap<u32, u32>)> {
        let Some(table) = self.relation.table() else { return Vec::new() };
        let view = |at: usize| {
            let view = self.levels[at].view.clone();
            let from_here = Target { levels: self.levels[at..].to_vec(), ..self.clone() };
            let number = |(shown, own): (String, String)| {
                let own = table.column_named(&own)?.id;
                Some((own, columns(&view).iter().find(|c| c.name == shown)?.id))
            };
            let numbers = from_here.columns().into_iter().filter_map(number).collect();
            (view, numbers)
        };
        (0..self.levels.len()).map(view).collect()
    }

    /// The columns that can be written: name, and what the table calls it; in the order of the named relation.
    fn columns(&self) -> Vec<(String, String)> {
        let Some((first, rest)) = self.levels.split_first() else { return Vec::new() };
        let below = |name: &Option<String>| {
            let mut name = name.clone()?;
            for level in rest {
                name = level.columns.iter().find(|(shown, _)| *shown == name)?.1.clone()?;
            }
            Some(name)
        };
        first.columns.iter().filter_map(|(shown, name)| Some((shown.clone(), below(name)?))).collect()
    }

    /// The default that the views have for a column of the table: the outermost one that has any.
    fn default_of(&self, own: &str) -> Option<String> {
        let (mut name, mut found) = (own.to_owned(), None);
        for level in self.levels.iter().rev() {
            let Some((shown, _)) = level.columns.iter().find(|(_, below)| below.as_ref() == Some(&name)) else { break };
            let column = columns(&level.view).iter().find(|column| column.name == *shown);
            found = column.and_then(|column| column.default.clone()).or(found);
            name.clone_from(shown);
        }
        found
    }

    /// Refuses a new row when a view has a default for a column that it computes, or that the table generates.
    pub(crate) fn refuse_computed_defaults(&self) -> Result<()> {
        for level in &self.levels {
            let computed =
                columns(&level.view).iter().zip(&level.columns).find(|(column, (_, own))| own.is_none() && column.default.is_some());
            if let Some((column, _)) = computed {
                return Err(not_updatable("insert into", &column.name, &level.view.name));
            }
        }
        match columns(&self.relation).iter().find(|column| column.generated.is_some() && self.default_of(&column.name).is_some()) {
            Some(column) => {
                let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
                Err(SqlError::new(SqlState::of("428C9"), message).detail(format!("Column \"{}\" is a generated column.", column.name)))
            }
            None => Ok(()),
        }
    }

    /// The table with its columns named as the statement names them, and the defaults that the views have; what it cannot name has no name.
    pub(crate) fn as_named(&self, table: &TableDescriptor) -> TableDescriptor {
        let mut out = table.clone();
        if self.is_view() {
            let columns = self.columns();
            for column in &mut out.columns {
                let shown = columns.iter().find(|(_, own)| *own == column.name);
                column.default = self.default_of(&column.name).or(column.default.take());
                column.name = shown.map_or_else(|| format!("{MARKER}{}", column.name), |(shown, _)| shown.clone());
            }
            // A column that the view shows twice has a second entry, after all others.
            for (shown, own) in &columns {
                let at = table.columns.iter().position(|column| column.name == *own);
                if let Some(column) = at.map(|at| out.columns[at].clone()).filter(|column| column.name != *shown) {
                    out.columns.push(ColumnDescriptor { name: shown.clone(), ..column });
                }
            }
        }
        out
    }

    /// The same for SET, where DEFAULT is the default that the named relation itself has.
    pub(crate) fn as_updated(&self, table: &TableDescriptor) -> TableDescriptor {
        let mut out = self.as_named(table);
        if self.is_view() {
            let named = columns(self.named());
            for column in out.columns.iter_mut().filter(|column| column.identity.is_none()) {
                column.default = named.iter().find(|own| own.name == column.name).and_then(|own| own.default.clone());
            }
        }
        out
    }

    /// The first column of the named view that cannot be written: its position, and its name.
    pub(crate) fn first_computed(&self) -> Option<(usize, String)> {
        let writable = self.columns();
        let names = self.levels.first()?.columns.iter().map(|(name, _)| name.clone());
        names.enumerate().find(|(_, name)| writable.iter().all(|(shown, _)| shown != name))
    }

    /// Places in the table of the columns that INSERT means when it names none.
    pub fn all_columns(&self, table: &TableDescriptor) -> Vec<usize> {
        if !self.is_view() {
            return self.relation.visible_positions();
        }
        self.columns().iter().filter_map(|(_, own)| table.columns.iter().position(|c| c.name == *own)).collect()
    }

    /// Which levels a new row must satisfy: those with a check option, and with `cascaded` all below.
    fn checked(&self) -> Vec<bool> {
        let mut all_below = false;
        let option = |level: &Level| level.view.options.iter().find(|(name, _)| name == "check_option").map(|(_, value)| value.clone());
        self.levels
            .iter()
            .map(|level| {
                let own = option(level);
                all_below |= own.as_deref() == Some("cascaded");
                all_below || own.is_some()
            })
            .collect()
    }
}

impl Target {
    /// An heir of the table in its place: it is written as if the table were a view of it.
    pub(super) fn in_heir(mut self, heir: Arc<RelationDescriptor>, source: Source) -> Target {
        let table = std::mem::replace(&mut self.relation, heir);
        let names = visible(&table);
        self.levels.push(Level {
            below: table.name.clone(),
            schema: None,
            view: table,
            source,
            columns: names.into_iter().map(|name| (name.clone(), Some(name))).collect(),
            computed: Vec::new(),
            condition: None,
            renamed: Vec::new(),
            only: false,
        });
        self
    }
}

impl Binder<'_> {
    /// The target of a statement by name, through views.
    pub(super) fn writable(&mut self, name: &ast::ObjectName, access: Access) -> Result<Target> {
        let mut levels: Vec<Level> = Vec::new();
        self.refuse_transition_target(name)?;
        let mut found = self.relation(name)?;
        loop {
            let (relation, schema) = match found {
                Found::Relation(relation, schema) => (relation, schema),
                Found::System(table, _) => {
                    let message = format!("permission denied: \"{}\" is a system catalog", table.name);
                    return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
                }
            };
            match &relation.kind {
                RelationKind::Table(_) if relation.materialized.is_some() => {
                    let needed = match access {
                        Access::Insert => Privileges::INSERT,
                        Access::Update => Privileges::UPDATE,
                        Access::Delete => Privileges::DELETE,
                    };
                    self.rights().map_or(Ok(()), |rights| rights.need(&relation, needed))?;
                    let message = format!("cannot change materialized view \"{}\"", relation.name);
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                RelationKind::Table(_) => {
                    let target = Target { relation, schema, levels, partition: None, place: PlaceId::default(), by: None };
                    return Ok(self.writes_to(target));
                }
                RelationKind::View(_) if relation.partition.is_some() => {
                    let (table, partition) = (self.with_rows(&relation), Some(relation));
                    let target = Target { relation: table, schema, levels, partition, place: PlaceId::default(), by: None };
                    return Ok(self.writes_to(target));
                }
                RelationKind::View(_) if relation.triggers.replaces(access.event()) => {
                    let relation = view_as_target(&relation);
                    let target = Target { relation, schema, levels, partition: None, place: PlaceId::default(), by: None };
                    return Ok(self.writes_to(target));
                }
                RelationKind::Sequence(_) => {
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot change sequence \"{}\"", relation.name)));
                }
                RelationKind::View(view) if levels.len() < MAX_VIEW_DEPTH => {
                    self.may_expand(&relation)?;
                    let (mut level, below, called) = level(self.cx.catalog, &relation, view, access)?;
                    // It is the view that names it.
                    self.view_depth += 1;
                    let next = self.relation(&below);
                    self.view_depth -= 1;
                    found = next?;
                    if let Found::Relation(below, _) = &found {
                        let present = listed_columns(self.cx.catalog, below).into_iter().map(|column| column.name.to_owned());
                        level.renamed = called.into_iter().zip(present).collect();
                        for own in level.columns.iter_mut().filter_map(|(_, own)| own.as_mut()) {
                            if let Some((_, name)) = level.renamed.iter().find(|(called, _)| called == own) {
                                own.clone_from(name);
                            }
                        }
                        // A name that is no column below is a whole row or a system column.
                        for (_, own) in &mut level.columns {
                            own.take_if(|own| !columns(below).iter().any(|column| column.name == *own && column.has_name()));
                        }
                    }
                    levels.push(level);
                }
                RelationKind::View(_) => {
                    let message = format!("views are nested more than {MAX_VIEW_DEPTH} deep");
                    return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, message));
                }
            }
        }
    }

    /// The conditions of the views over a row of the table: bound, and by the name of the view where new rows must satisfy it.
    pub(super) fn view_conditions(&mut self, target: &Target, entry: &RelEntry) -> Result<Vec<(Option<String>, Expr)>> {
        let (mut below, mut out) = (entry.clone(), Vec::new());
        let checked = target.checked();
        for (at, (level, checked)) in target.levels.iter().zip(checked).enumerate().rev() {
            if let Some(condition) = &level.condition {
                let bound = self.in_view(level, level.as_called(&below), condition)?;
                let bound = self.boolean(bound, "WHERE", sqlparser::tokenizer::Span::empty())?;
                out.push((checked.then(|| level.view.name.clone()), bound));
            }
            if target.levels[..at].iter().any(|above| above.condition.is_some()) {
                below = self.through_level(level, below)?;
            }
        }
        Ok(out)
    }

    /// The columns of a row of the table, under the names of the relation that the statement names.
    pub(super) fn entry_as_named(&mut self, target: &Target, entry: &RelEntry) -> Result<RelEntry> {
        let mut below = entry.clone();
        for level in target.levels.iter().rev() {
            below = self.through_level(level, below)?;
        }
        // A whole row has the type of the named relation, and `tableoid` is that of the table.
        if let Some(first) = below.cols.first().filter(|_| target.is_view() && target.relation.partitioned.is_none()) {
            let id = self.column("tableoid", DataType::OID, NO_TYPMOD);
            self.computed.insert(id, Expr::Const { value: Datum::Oid(target.relation.id), ty: DataType::OID });
            self.oids_of_heirs.insert(first.id, id);
        }
        below.oid = Some(target.named().id);
        if target.is_view() && below.schema.is_some() {
            below.schema = self.cx.catalog.schemas.get(&target.named().schema).map(|schema| schema.name.clone());
        }
        // Reading a computed column of a view needs the right to read that column of the view.
        let computed = below.cols.iter().filter(|column| self.computed.contains_key(&column.id));
        for column in computed {
            let named = target.named();
            self.asked.computes(target.place, column.id);
            let Some(own) = columns(named).iter().find(|own| own.name == column.name) else { continue };
            self.cols[column.id].origin = Some((named.id, own.id as i16));
            let place = self.asked.relation(named.id, Privileges::NONE);
            self.asked.columns(place, column.id..column.id + 1);
        }
        Ok(below)
    }

    /// The columns of a view over a row of the relation below it.
    fn through_level(&mut self, level: &Level, below: RelEntry) -> Result<RelEntry> {
        let mut cols = Vec::with_capacity(level.columns.len());
        for (name, own) in &level.columns {
            let own = own.as_ref().and_then(|own| below.cols.iter().find(|c| c.name == *own));
            let id = match (own, level.computed.iter().find(|(computed, _)| computed == name)) {
                (Some(own), _) => own.id,
                (None, Some((_, value))) => {
                    let value = self.in_view(level, level.as_called(&below), value)?;
                    let value = self.settle(value)?;
                    let typmod = columns(&level.view).iter().find(|c| c.name == *name).map_or(NO_TYPMOD, |c| c.typmod);
                    let id = self.column(name.clone(), value.ty(), typmod);
                    self.computed.insert(id, value);
                    id
                }
                (None, None) => continue,
            };
            cols.push(ScopeCol { name: name.clone(), id });
        }
        Ok(RelEntry { cols, oid: Some(level.view.id), ..below })
    }

    fn in_view(&mut self, level: &Level, below: RelEntry, condition: &Syntax) -> Result<Expr> {
        let scopes = std::mem::take(&mut self.scopes);
        let ctes = std::mem::take(&mut self.ctes);
        let source = std::mem::replace(&mut self.source, level.source.clone());
        self.view_depth += 1;
        let star = below.cols.clone();
        let own: Vec<ColId> = star.iter().map(|column| column.id).collect();
        self.scopes.push(Scope { entries: vec![below], star, no_aggregates: Some("WHERE"), no_windows: Some("WHERE"), ..Scope::default() });
        let mark = self.asked.mark();
        let around = self.asked.in_name_of(reader_of(&level.view));
        let bound = self.expr(condition);
        self.asked.in_name_of(around);
        own.into_iter().for_each(|column| self.asked.forget(mark, Some(column..column + 1)));
        self.view_depth -= 1;
        (self.source, self.scopes, self.ctes) = (source, scopes, ctes);
        bound
    }

    /// Conditions that hold for a row of the table that all views show, and fail for any other. The innermost view comes first.
    pub(super) fn view_guards(&mut self, target: &Target, entry: &RelEntry) -> Result<Vec<Expr>> {
        let views = target.levels.iter().rev().filter(|level| level.condition.is_some());
        let guard = |(level, (_, shown)): (&Level, (Option<String>, Expr))| {
            let args = vec![Expr::Const { value: Datum::text(&level.view.name), ty: DataType::TEXT }];
            Expr::Or(vec![shown, Expr::Call { function: FunctionRef(&policy::REFUSE_HIDDEN), args, ty: DataType::BOOL }])
        };
        Ok(views.zip(self.view_conditions(target, entry)?).map(guard).collect())
    }

    /// `55000` if `restrict_nonsystem_relation_kind` forbids the expansion of a user's view. `pg_dump` sets it.
    pub(super) fn may_expand(&self, view: &RelationDescriptor) -> Result<()> {
        let is_restricted = |kinds: &String| kinds.to_ascii_lowercase().contains("view");
        let is_executed = self.recording.is_none() && !self.options.is_stored;
        if is_executed
            && view.id >= FIRST_USER_OID
            && self.cx.session.settings.get("restrict_nonsystem_relation_kind").is_some_and(is_restricted)
        {
            let message = format!("access to non-system view \"{}\" is restricted", view.name);
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        Ok(())
    }

    /// The checks that WITH CHECK OPTION adds to those of the table, over a new row.
    pub(super) fn view_checks(&mut self, target: &Target, entry: &RelEntry) -> Result<Vec<(String, Expr)>> {
        let mut out = Vec::new();
        for (view, condition) in self.view_conditions(target, entry)? {
            let Some(view) = view else { continue };
            // The mark tells it from a constraint of that name.
            out.push((format!("{MARKER}{view}"), condition));
        }
        Ok(out)
    }
}

/// `0A000` for a value that is given to a column which a view computes.
pub(super) fn not_updatable(verb: &str, column: &str, view: &str) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot {verb} column \"{column}\" of view \"{view}\""))
        .detail("View columns that are not columns of their base relation are not updatable.")
}

/// The expression of an item of a select list.
fn expression(item: &SelectItem) -> Option<&Syntax> {
    let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item else { return None };
    Some(expr)
}

/// The columns of the relation below a view, as the view's query calls them.
struct Below<'a> {
    name: &'a str,
    /// Name, type and modifier.
    columns: Vec<(&'a str, DataType, i32)>,
}

impl Below<'_> {
    /// The name of the column that an expression is: `a`, `t.a`, `(t).a`, or a cast of one of them to the type that it has.
    fn plain_column(&self, expr: &Syntax) -> Option<String> {
        match expr {
            Syntax::Identifier(ident) => Some(ident.value.clone()),
            Syntax::CompoundIdentifier(parts) => parts.last().map(|part| part.value.clone()),
            Syntax::Nested(inner) => self.plain_column(inner),
            Syntax::Cast { expr, data_type, .. } => {
                let (name, (ty, typmod)) = (self.plain_column(expr)?, super::types::resolve(data_type).ok()?);
                self.columns.contains(&(name.as_str(), ty, typmod)).then_some(name)
            }
            Syntax::CompoundFieldAccess { root, access_chain } => {
                let [ast::AccessExpr::Dot(Syntax::Identifier(field))] = &access_chain[..] else { return None };
                let is_row = matches!(super::row_subquery::bare(root), Syntax::Identifier(row) if row.value == self.name);
                (is_row && self.columns.iter().all(|column| column.0 != self.name)).then(|| field.value.clone())
            }
            _ => None,
        }
    }
}

/// Whether ONLY is said.
fn is_only(inheritance: Option<&ast::TableInheritance>) -> bool {
    matches!(inheritance, Some(ast::TableInheritance::Only { .. }))
}

/// Names of the columns that a relation shows.
fn visible(relation: &RelationDescriptor) -> Vec<String> {
    let columns = match &relation.kind {
        RelationKind::Table(table) => &table.columns[..],
        RelationKind::View(view) => &view.columns[..],
        RelationKind::Sequence(_) => &[],
    };
    columns.iter().filter(|c| !c.hidden).map(|c| c.name.clone()).collect()
}

/// What keeps a select list or an ORDER BY clause from showing rows of a table one by one. Calls in its subqueries do not.
fn combines_rows(catalog: &CatalogSnapshot, item: &impl ast::Visit) -> Option<&'static str> {
    struct Calls<'a> {
        catalog: &'a CatalogSnapshot,
        subqueries: usize,
    }
    impl ast::Visitor for Calls<'_> {
        type Break = &'static str;
        fn pre_visit_query(&mut self, _: &ast::Query) -> ControlFlow<Self::Break> {
            self.subqueries += 1;
            ControlFlow::Continue(())
        }
        fn post_visit_query(&mut self, _: &ast::Query) -> ControlFlow<Self::Break> {
            self.subqueries -= 1;
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, e: &Syntax) -> ControlFlow<Self::Break> {
            let (Syntax::Function(call), 0) = (e, self.subqueries) else { return ControlFlow::Continue(()) };
            let name = call.name.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone()).unwrap_or_default();
            let is = |body: fn(&FunctionBody) -> bool| functions_named(&name).iter().any(|f| body(&f.body));
            let routine = routine::pinned(&call.name).and_then(|oid| self.catalog.routine(oid));
            let is_aggregate = !call.within_group.is_empty() || routine.is_some_and(|routine| routine.kind == RoutineKind::Aggregate);
            if call.over.is_some() {
                ControlFlow::Break("that return window functions")
            } else if is_aggregate
                || JsonForm::of(&call.name).is_some_and(JsonForm::is_aggregate)
                || is(|body| matches!(body, FunctionBody::Aggregate { .. }))
            {
                ControlFlow::Break("that return aggregate functions")
            } else if routine.is_some_and(|routine| routine.returns_set) || is(|body| matches!(body, FunctionBody::Set { .. })) {
                ControlFlow::Break("that return set-returning functions")
            } else {
                ControlFlow::Continue(())
            }
        }
    }
    walk::visit(item, &mut Calls { catalog, subqueries: 0 }).break_value()
}

/// What a view shows of the one relation whose rows it stands for.
pub struct Through {
    /// The relation whose rows the view shows.
    pub relation: ast::ObjectName,
    /// What the query calls its first columns.
    pub called: Vec<String>,
    /// The view's columns, and what the query calls them; `None`: computed.
    pub columns: Vec<(String, Option<String>)>,
}

/// As [`shown_through_in`], but without [`Through::called`] if the view is pinned.
pub fn shown_through(relation: &RelationDescriptor, view: &ViewDescriptor) -> Option<Through> {
    shown_through_in(&CatalogSnapshot::default(), relation, view)
}

/// Takes a view apart, if its rows are those of one relation.
pub fn shown_through_in(catalog: &CatalogSnapshot, relation: &RelationDescriptor, view: &ViewDescriptor) -> Option<Through> {
    let (level, below, called) = level(catalog, &Arc::new(relation.clone()), view, Access::Delete).ok()?;
    Some(Through { relation: below, called, columns: level.columns })
}

/// The SELECT that a query is inside any parentheses, and its ORDER BY clauses. The error says why its rows are not those of FROM.
fn single_select(mut query: &ast::Query) -> Result<(&ast::Select, Vec<&ast::OrderBy>), &'static str> {
    let mut orders = Vec::new();
    let select = loop {
        if query.with.is_some() {
            return Err("containing WITH");
        }
        if query.limit_clause.is_some() || query.fetch.is_some() {
            return Err("containing LIMIT or OFFSET");
        }
        orders.extend(&query.order_by);
        match &*query.body {
            SetExpr::Select(select) => break select,
            SetExpr::Query(inner) => query = inner,
            SetExpr::SetOperation { .. } => return Err("containing UNION, INTERSECT, or EXCEPT"),
            _ => return Err("that do not select from a single table or view"),
        }
    };
    if select.distinct.is_some() {
        return Err("containing DISTINCT");
    }
    if !matches!(&select.group_by, ast::GroupByExpr::Expressions(exprs, _) if exprs.is_empty()) {
        return Err("containing GROUP BY");
    }
    if select.having.is_some() { Err("containing HAVING") } else { Ok((select, orders)) }
}

/// Takes a view's query apart; also answers what it reads, and what it calls the columns there.
fn level(
    catalog: &CatalogSnapshot,
    relation: &Arc<RelationDescriptor>,
    view: &ViewDescriptor,
    access: Access,
) -> Result<(Level, ast::ObjectName, Vec<String>)> {
    let refuse = |why: &str| {
        let (verb, gerund, event) = access.words();
        let message = format!("cannot {verb} view \"{}\"", relation.name);
        SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .detail(format!("Views {why} are not automatically updatable."))
            .hint(format!(
                "To enable {gerund} the view, provide an INSTEAD OF {event} trigger or an unconditional ON {event} DO INSTEAD rule."
            ))
    };
    let parsed = crate::front::parse_one(&view.query)?.ok_or_else(|| SqlError::internal("a view without a query"))?;
    let Statement::Query { ast: tree, .. } = &parsed.statement else { return Err(SqlError::internal("a view that is no query")) };
    let ast::Statement::Query(query) = &**tree else { return Err(SqlError::internal("a view that is no query")) };
    let (select, orders) = single_select(query).map_err(refuse)?;
    let [ast::TableWithJoins { relation: TableFactor::Table { name, alias, args: None, inheritance, sample, .. }, joins }] =
        &select.from[..]
    else {
        return Err(refuse("that do not select from a single table or view"));
    };
    if !joins.is_empty() {
        return Err(refuse("that do not select from a single table or view"));
    }
    if sample.is_some() {
        return Err(refuse("containing TABLESAMPLE"));
    }
    let in_order = || orders.iter().find_map(|order| combines_rows(catalog, *order));
    if let Some(why) = combines_rows(catalog, &select.projection).or_else(in_order) {
        return Err(refuse(why));
    }
    let last = name.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone()).unwrap_or_default();
    let below = alias.as_ref().map_or(last, |a| a.name.value.clone());
    let (mut called, mut types, mut schema) = (Vec::new(), Vec::new(), None);
    if let Some(pinned) = select.from.first().and_then(|from| PinnedRelation::of(&from.relation)) {
        schema = (!pinned.aliased).then(|| pinned.schema.clone());
        if let Some(relation) = catalog.relations.get(&pinned.oid) {
            for column in listed_columns(catalog, relation) {
                called.push(pinned.name_of(&column));
                types.push(columns(relation).iter().find(|own| own.name == column.name).map(|own| (own.ty, own.typmod)));
            }
        }
    } else {
        called.extend(alias.iter().flat_map(|a| &a.columns).map(|c| c.name.value.clone()));
    }
    let typed = called.iter().zip(types).filter_map(|(name, ty)| ty.map(|(ty, typmod)| (name.as_str(), ty, typmod)));
    let from = Below { name: &below, columns: typed.collect() };
    let plain = |item: &SelectItem| from.plain_column(expression(item)?);
    let columns: Vec<(String, Option<String>)> =
        view.columns.iter().zip(&select.projection).map(|(column, item)| (column.name.clone(), plain(item))).collect();
    if access != Access::Delete && columns.iter().all(|(_, own)| own.is_none()) {
        return Err(refuse("that have no updatable columns"));
    }
    let level = Level {
        view: relation.clone(),
        source: parsed.source.clone(),
        below,
        schema,
        computed: view
            .columns
            .iter()
            .zip(&select.projection)
            .filter_map(|(column, item)| Some((column.name.clone(), expression(item)?.clone_tree())))
            .collect(),
        columns,
        condition: select.selection.clone_tree(),
        renamed: Vec::new(),
        only: is_only(inheritance.as_ref()),
    };
    Ok((level, name.clone(), called))
}
