//! What names mean.

use std::sync::Arc;

use sqlparser::ast::{self, Ident};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::once::Once;
use super::whole_row::{Presence, RecordFields};
use crate::catalog::descriptor::ROWID_NAME;
use crate::catalog::descriptor::*;
use crate::catalog::pinned::relation_oid;
use crate::catalog::{statement_views, system_18};
use crate::error::{Result, SqlError, SqlState};
use crate::plan::SystemTable;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::{AggregateCall, SortKey, WindowCall};
use crate::types::release::Release;
use crate::types::{DataType, Datum};

/// A column as a name finds it.
#[derive(Clone, Debug)]
pub(crate) struct ScopeCol {
    pub name: String,
    pub id: ColId,
}

impl ScopeCol {
    /// Whether the query knows it. A stored query does not know the columns that its tables have gained.
    pub fn is_known(&self) -> bool {
        !self.name.starts_with(MARKER)
    }
}

/// A column's number and its id in the table.
pub(crate) type TableCol = (ColId, u32);

/// A table, and the columns that have the values of its rows.
pub(crate) type RowSource = (Arc<RelationDescriptor>, Vec<TableCol>);

/// A relation in FROM.
#[derive(Clone, Debug)]
pub(crate) struct RelEntry {
    /// Alias, or the table's name.
    pub name: String,
    /// Schema, when it is a table without alias: `s.t.c` finds it.
    pub schema: Option<String>,
    /// Its OID, for tableoid.
    pub oid: Option<Oid>,
    pub cols: Vec<ScopeCol>,
    /// A function with one scalar column: the alias alone is that column.
    pub scalar: bool,
    /// The table it is, with all its columns: what FOR UPDATE and functional dependencies need.
    pub table: Option<RowSource>,
    pub kind: RelKind,
    pub presence: Presence,
}

impl RelEntry {
    /// One that is no object of the catalog.
    pub fn new(name: impl Into<String>, cols: Vec<ScopeCol>, kind: RelKind) -> RelEntry {
        RelEntry { name: name.into(), schema: None, oid: None, cols, scalar: false, table: None, kind, presence: Presence::Always }
    }
}

/// What a name in FROM stands for, as locking clauses tell it apart.
#[derive(Clone, Debug)]
pub(crate) enum RelKind {
    /// A table, a view, a relation of the system.
    Relation,
    Subquery,
    /// A join with an alias, and what it hides.
    Join(Vec<RelEntry>),
    Function,
    With,
}

/// An aggregate, window or set-returning call found while binding expressions of a SELECT.
#[derive(Clone, Debug)]
pub(crate) struct PendingWindow {
    pub col: ColId,
    pub partition: Vec<Expr>,
    pub order: Vec<SortKey>,
    pub call: WindowCall,
}

/// A set-returning call: its column, the function, arguments and type.
pub(crate) type SetCall = (ColId, FunctionRef, Vec<Expr>, DataType);

/// The names of one query level, and what is collected while its expressions are bound.
#[derive(Default)]
pub(crate) struct Scope {
    pub entries: Vec<RelEntry>,
    /// What unqualified names and `*` see, in order.
    pub star: Vec<ScopeCol>,
    /// Relations that may not be referred to from here: the name of one gives a better error.
    pub hidden: Vec<String>,
    pub aggregates: Vec<(ColId, AggregateCall)>,
    pub grouping: Vec<(ColId, Vec<Expr>)>,
    pub windows: Vec<PendingWindow>,
    pub sets: Vec<SetCall>,
    pub named_windows: Vec<(String, ast::WindowSpec)>,
    /// The names of those that a call uses.
    pub used_windows: std::collections::BTreeSet<String>,
    /// `None`: allowed. `Some(clause)`: the error names the clause.
    pub no_aggregates: Option<&'static str>,
    pub no_windows: Option<&'static str>,
    pub no_sets: Option<&'static str>,
    /// The subqueries of the select list and later clauses by their text, where GROUP BY or DISTINCT must recognize one that is repeated.
    pub written_subqueries: Option<std::collections::BTreeMap<String, Expr>>,
    /// Binding the arguments of an aggregate.
    pub in_aggregate: bool,
    /// An expression that equals a group may be NULL in some rows, so the binder must not make up such expressions or drop their differences.
    pub has_grouping_sets: bool,
    /// Direct arguments of ordered-set aggregates: they may use only what the query groups by.
    pub direct_arguments: Vec<Expr>,
    /// The query of a cursor, which also returns the keys of its rows: the tables of the inheritance parent in its FROM.
    pub cursor_members: Option<Vec<RowSource>>,
}

impl Scope {
    /// Whether a column is of this query's FROM. One that a join has merged is in `star` alone.
    pub fn owns(&self, id: ColId) -> bool {
        let is_hidden = || self.entries.iter().flat_map(|entry| &entry.table).flat_map(|(_, cols)| cols).any(|col| col.0 == id);
        self.entries.iter().flat_map(|entry| &entry.cols).chain(&self.star).any(|col| col.id == id) || is_hidden()
    }

    /// The operands of the call that a column stands for.
    fn operands(&self, id: ColId) -> Vec<&Expr> {
        let aggregates = self.aggregates.iter().filter(|(col, _)| *col == id);
        let aggregates =
            aggregates.flat_map(|(_, call)| call.args.iter().chain(call.order.iter().map(|key| &key.expr)).chain(&call.filter));
        let windows = self.windows.iter().filter(|window| window.col == id).flat_map(|w| w.call.args.iter().chain(&w.call.filter));
        let groupings = self.grouping.iter().filter(|(col, _)| *col == id).flat_map(|(_, args)| args);
        aggregates.chain(windows).chain(groupings).chain(self.sets.iter().filter(|set| set.0 == id).flat_map(|set| &set.2)).collect()
    }
}

/// A CTE in sight.
#[derive(Clone)]
pub(crate) struct CteEntry {
    pub name: String,
    pub id: usize,
    /// Output columns: name, type, modifier.
    pub cols: Vec<(String, DataType, i32)>,
    /// Columns that are rows, by place, with their fields.
    pub records: Vec<(usize, RecordFields)>,
    /// Inside its own recursive part: references are to the work table.
    pub recursive: bool,
    /// It changes data and returns nothing.
    pub silent: bool,
}

/// What a relation name means.
pub(crate) enum Found {
    Relation(Arc<RelationDescriptor>, String),
    System(SystemTable, String),
}

pub(crate) fn idents(name: &ast::ObjectName) -> Vec<&Ident> {
    name.0.iter().filter_map(|p| p.as_ident()).collect()
}

pub(crate) fn name_span(name: &ast::ObjectName) -> Span {
    idents(name).first().map_or_else(Span::empty, |i| i.span)
}

pub(crate) fn shown(name: &ast::ObjectName) -> String {
    idents(name).iter().map(|i| i.value.as_str()).collect::<Vec<_>>().join(".")
}

/// The column that holds the hidden key of a table without a primary key.
fn hidden_key(entry: &RelEntry) -> Option<ColId> {
    let (relation, columns) = entry.table.as_ref()?;
    let table = relation.table()?;
    let key = table.primary.declared().last()?;
    table.column(key.column).filter(|column| !column.has_name())?;
    columns.iter().find(|(_, id)| *id == key.column).map(|(column, _)| *column)
}

impl Binder<'_> {
    /// The schemas that an unqualified name is looked up in, in order; `pg_catalog` comes first unless named.
    pub(super) fn search_path(&self) -> Vec<(Oid, String)> {
        let mut out = Vec::new();
        if !self.cx.session.search_path.iter().any(|s| s == "pg_catalog") {
            out.push((PG_CATALOG_OID, "pg_catalog".to_owned()));
        }
        for schema in &self.cx.session.search_path {
            let name = if schema == "$user" { &self.cx.session.user } else { schema };
            if let Some(oid) = self.cx.catalog.schema_named(self.cx.database, name).filter(|oid| self.looks_in(*oid)) {
                out.push((oid, name.clone()));
            }
        }
        out
    }

    fn in_schema(&self, schema: Oid, schema_name: &str, name: &str) -> Option<Found> {
        // In a stored definition a plain name has the columns of 15.
        let is_written = self.finds_routines && self.view_depth == 0;
        let find = if is_written && Release::is_18() { system_18::find } else { self.cx.system };
        if matches!(schema, PG_CATALOG_OID | INFORMATION_SCHEMA_OID)
            && let Some(table) = find(schema_name, name)
        {
            return Some(Found::System(table, schema_name.to_owned()));
        }
        let own = self.cx.catalog.relation_named(schema, name).map(|r| Found::Relation(r.clone(), schema_name.to_owned()));
        let of_extension = || statement_views::in_extension_schema(schema_name, name).and_then(|_| find("pg_catalog", name));
        own.or_else(|| of_extension().map(|view| Found::System(view, "pg_catalog".to_owned())))
    }

    /// Looks a relation name up.
    ///
    /// # Errors
    /// `42P01`, `3F000` never: a missing schema makes the relation missing, as in PostgreSQL.
    pub(super) fn relation(&mut self, name: &ast::ObjectName) -> Result<Found> {
        let parts = idents(name);
        let span = name_span(name);
        let pinned = relation_oid(name);
        let found = match parts[..] {
            _ if pinned.is_some() => pinned.map(|oid| self.relation_by_oid(oid)).transpose()?.flatten(),
            [relation] => self.search_path().iter().find_map(|(oid, schema)| self.in_schema(*oid, schema, &relation.value)),
            [schema, relation] => {
                self.must_use(&schema.value)?;
                self.schema_relation(&schema.value, &relation.value)
            }
            [_, schema, relation] if system_18::marked_release(name).is_some() => {
                let find = if system_18::marked_release(name) == Some(Release::Pg18) { system_18::find } else { self.cx.system };
                find(&schema.value, &relation.value).map(|table| Found::System(table, schema.value.clone()))
            }
            [database, schema, relation] => {
                if database.value != self.cx.session.database {
                    let message = format!("cross-database references are not implemented: \"{}\"", shown(name));
                    return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, message);
                }
                self.must_use(&schema.value)?;
                self.schema_relation(&schema.value, &relation.value)
            }
            _ => {
                return self.fail(
                    span,
                    SqlState::SYNTAX_ERROR,
                    format!("improper qualified name (too many dotted names): {}", shown(name)),
                );
            }
        };
        match found {
            Some(found) => {
                self.record_name(span, &found);
                if let Found::Relation(relation, _) = &found {
                    self.relations.push(relation.id);
                }
                Ok(found)
            }
            None => self.fail(span, SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", shown(name))),
        }
    }

    fn schema_relation(&self, schema: &str, relation: &str) -> Option<Found> {
        let oid = self.cx.catalog.schema_named(self.cx.database, schema)?;
        self.in_schema(oid, schema, relation)
    }

    /// An unqualified name: a column, or a variable of the block around the statement.
    pub(super) fn unqualified(&mut self, ident: &Ident) -> Result<Expr> {
        let found = self.column_or_variable(std::slice::from_ref(ident), |b| b.unqualified_column(ident).map(Some));
        // The word is not reserved, because columns and variables of that name may exist.
        if ident.value == "system_user" && ident.quote_style.is_none() && matches!(&found, Err(e) if e.code == SqlState::UNDEFINED_COLUMN) {
            return self.call_bound("system_user", Vec::new(), ident.span);
        }
        found?.ok_or_else(|| SqlError::internal("a name that is neither found nor missing"))
    }

    /// An unqualified name as a column, through all query levels.
    fn unqualified_column(&mut self, ident: &Ident) -> Result<Expr> {
        let name = super::pinned::present_column(&ident.value);
        for n in (0..self.scopes.len()).rev() {
            let scope = &self.scopes[n];
            let mut matches = scope.star.iter().filter(|c| c.name == name);
            if let Some(first) = matches.next() {
                if matches.next().is_some() {
                    return self.fail(ident.span, SqlState::AMBIGUOUS_COLUMN, format!("column reference \"{}\" is ambiguous", ident.value));
                }
                let id = first.id;
                self.record_owner(std::slice::from_ref(ident), id, n);
                return Ok(self.reference(id, ident.span, n));
            }
            if let Some(id) = self.unlisted_column(&ident.value, &scope.entries, ident.span)? {
                self.record_use(id);
                return Ok(self.reference(id, ident.span, n));
            }
            if let Some(expr) = self.system_column(&ident.value, n, None, ident.span)? {
                return Ok(expr);
            }
        }
        // Only a name that is no column at any level means a relation.
        let named = |scope: &Scope| scope.entries.iter().find(|e| e.name == ident.value).cloned();
        if let Some((level, entry)) = self.scopes.iter().enumerate().rev().find_map(|(level, scope)| Some((level, named(scope)?))) {
            return Ok(self.relation_value(&entry, ident.span, level));
        }
        let mut error = SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{}\" does not exist", ident.value));
        if let Some(hint) = self.similar(&ident.value) {
            error = error.hint(hint);
        }
        Err(self.at(ident.span, error))
    }

    /// A function's alias is its scalar value; any other relation's is its whole row.
    pub(super) fn relation_value(&mut self, entry: &RelEntry, span: Span, level: usize) -> Expr {
        let mut columns: Vec<Expr> = entry.cols.iter().map(|c| self.reference(c.id, span, level)).collect();
        if entry.scalar && columns.len() == 1 { columns.swap_remove(0) } else { self.whole_row(entry, columns) }
    }

    /// A column's name with that of its table, as error messages show it.
    pub(super) fn qualified_name(&self, id: ColId) -> String {
        let name = &self.cols[id].name;
        let mut entries = self.scopes.iter().rev().flat_map(|s| &s.entries);
        entries.find(|e| e.cols.iter().any(|c| c.id == id)).map_or_else(|| name.clone(), |e| format!("{}.{name}", e.name))
    }

    fn reference(&mut self, id: ColId, span: Span, level: usize) -> Expr {
        self.asked.read(id);
        self.named_columns.push(id);
        self.spans.entry(id).or_insert_with(|| {
            let scope = &self.scopes[level];
            let owner = scope.entries.iter().find_map(|e| Some((e, e.cols.iter().find(|c| c.id == id)?)));
            (span, owner.map_or_else(|| self.cols[id].name.clone(), |(entry, column)| format!("{}.{}", entry.name, column.name)))
        });
        self.column_expr(id)
    }

    /// A column of this name that `*` leaves out of one of these relations.
    fn unlisted_column(&self, name: &str, entries: &[RelEntry], span: Span) -> Result<Option<ColId>> {
        if self.unlisted.is_empty() {
            return Ok(None);
        }
        let of = |entry: &RelEntry| self.unlisted.get(&entry.cols.first()?.id).filter(|col| col.name == name).map(|col| col.id);
        let mut found = entries.iter().filter_map(of);
        let first = found.next();
        if first.is_some() && found.next().is_some() {
            return self.fail(span, SqlState::AMBIGUOUS_COLUMN, format!("column reference \"{name}\" is ambiguous"));
        }
        Ok(first)
    }

    /// The `tableoid` of a relation's rows.
    pub(super) fn table_oid(&self, entry: &RelEntry) -> Option<Expr> {
        let column = entry.cols.first().and_then(|first| self.oids_of_heirs.get(&first.id));
        let constant = || entry.oid.map(|oid| Expr::Const { value: Datum::Oid(oid), ty: DataType::OID });
        column.map(|oid| self.column_expr(*oid)).or_else(|| self.oids_of_partitions(entry)).or_else(constant)
    }

    fn system_column(&mut self, name: &str, level: usize, relation: Option<usize>, span: Span) -> Result<Option<Expr>> {
        match name {
            "tableoid" => {
                let entries = &self.scopes[level].entries;
                let entry = relation.map_or_else(|| entries.iter().find(|e| e.oid.is_some()), |n| entries.get(n));
                if let Some(first) = entry.and_then(|e| e.cols.first()).filter(|_| self.view_depth == 0) {
                    self.asked.also(first.id, crate::rights::Privileges::SELECT);
                }
                let Some((entry, mut oid)) = entry.and_then(|entry| Some((entry, self.table_oid(entry)?))) else { return Ok(None) };
                let (presence, first) = (entry.presence, entry.cols.first().map(|col| col.id));
                self.named_columns.extend(first);
                if matches!(oid, Expr::Const { .. }) && level + 1 == self.scopes.len() {
                    oid = self.matched_by_key(format!("tableoid {first:?}"), oid);
                }
                Ok(Some(self.unless_padded(presence, oid)))
            }
            ROWID_NAME => {
                let entries = &self.scopes[level].entries;
                let found: Vec<ColId> = relation.map_or(&entries[..], |n| &entries[n..=n]).iter().filter_map(hidden_key).collect();
                match found[..] {
                    [] => Ok(None),
                    [id] => Ok(Some(self.reference(id, span, level))),
                    _ => self.fail(span, SqlState::AMBIGUOUS_COLUMN, format!("column reference \"{name}\" is ambiguous")),
                }
            }
            "ctid" | "xmin" | "xmax" | "cmin" | "cmax" => {
                let entries = &self.scopes[level].entries;
                let entries = relation.map_or(&entries[..], |n| &entries[n..=n]).to_vec();
                self.tuple_column(name, &entries, span)
            }
            _ => Ok(None),
        }
    }

    /// `t.c`, `s.t.c`, or a variable with such a name.
    pub(super) fn qualified(&mut self, parts: &[Ident]) -> Result<Option<Expr>> {
        self.column_or_variable(parts, |b| b.qualified_column(parts))
    }

    /// `t.c`, `s.t.c`: the entry by name, in the innermost scope that has it.
    fn qualified_column(&mut self, parts: &[Ident]) -> Result<Option<Expr>> {
        let (schema, table, column) = match parts {
            [table, column] => (None, table, column),
            [schema, table, column] => (Some(schema), table, column),
            [_, schema, table, column] => (Some(schema), table, column),
            _ => return Ok(None),
        };
        let name = super::pinned::present_column(&column.value);
        // MERGE also reads an inheritance parent as a pinned relation, which hides its columns from plain names.
        let is_meant = |own: &str| own == name || (name != column.value && own.strip_prefix(MARKER) == Some(&*name));
        for n in (0..self.scopes.len()).rev() {
            let scope = &self.scopes[n];
            let hits = |e: &&RelEntry| e.name == table.value && schema.is_none_or(|s| e.schema.as_ref() == Some(&s.value));
            let Some(at) = scope.entries.iter().position(|e| hits(&e)) else { continue };
            if scope.entries[at + 1..].iter().any(|e| hits(&e)) {
                return self.fail(table.span, SqlState::AMBIGUOUS_ALIAS, format!("table reference \"{}\" is ambiguous", table.value));
            }
            let mut found = scope.entries[at].cols.iter().filter(|c| is_meant(&c.name));
            if let Some(first) = found.next() {
                if found.next().is_some() {
                    return self.fail(
                        table.span,
                        SqlState::AMBIGUOUS_COLUMN,
                        format!("column reference \"{}\" is ambiguous", column.value),
                    );
                }
                let id = first.id;
                self.record_owner(parts, id, n);
                return Ok(Some(self.reference(id, table.span, n)));
            }
            if let Some(id) = self.unlisted_column(&column.value, &scope.entries[at..=at], column.span)? {
                self.record_use(id);
                return Ok(Some(self.reference(id, table.span, n)));
            }
            if let Some(expr) = self.system_column(&column.value, n, Some(at), column.span)? {
                return Ok(Some(expr));
            }
            let message = format!("column {}.{} does not exist", table.value, column.value);
            return self.fail(table.span, SqlState::UNDEFINED_COLUMN, message);
        }
        Ok(None)
    }

    /// Whether an expression uses a column of the query in which it stands, also in the arguments of an aggregate, window or set-returning call.
    pub(super) fn has_own_columns(&self, e: &Expr) -> bool {
        let Some(scope) = self.scopes.last().filter(|_| !matches!(e, Expr::Const { .. } | Expr::Param { .. })) else { return false };
        let is_own = |id: &ColId| scope.owns(*id) || scope.operands(*id).into_iter().any(|operand| self.has_own_columns(operand));
        columns(e, &self.subqueries).iter().any(is_own)
    }

    /// Shared operands for a construct of the query on top.
    pub(super) fn once<'e>(&self, operands: impl IntoIterator<Item = &'e Expr>) -> Once {
        Once::among(operands).hiding_operands(self.scopes.last().is_some_and(|scope| scope.has_grouping_sets))
    }

    /// The relation that `t.*` and `s.t.*` mean.
    pub(super) fn relation_in_sight(&self, name: &ast::ObjectName) -> Result<RelEntry> {
        let parts = idents(name);
        let Some(table) = parts.last() else { return self.unsupported(name_span(name), "this wildcard") };
        let schema = parts.len().checked_sub(2).map(|n| &parts[n].value);
        let named = |e: &&RelEntry| e.name == table.value && schema.is_none_or(|s| e.schema.as_ref() == Some(s));
        match self.scopes.iter().rev().find_map(|s| s.entries.iter().find(named)) {
            Some(entry) => Ok(entry.clone()),
            None => Err(self.missing_from(table)),
        }
    }

    /// `missing FROM-clause entry for table "x"`, or why a table that is there cannot be used.
    pub(super) fn missing_from(&self, table: &Ident) -> SqlError {
        let hidden = self.scopes.iter().any(|s| s.hidden.contains(&table.value) || s.entries.iter().any(|e| e.name == table.value));
        let relation_of = |entry: &RelEntry| entry.oid.and_then(|oid| self.cx.catalog.relations.get(&oid));
        let renamed =
            self.scopes.iter().rev().flat_map(|s| &s.entries).find(|e| {
                relation_of(e).is_some_and(|relation| relation.name == table.value) && e.name != table.value && e.name != "excluded"
            });
        let error = if let Some(entry) = renamed {
            SqlError::new(SqlState::UNDEFINED_TABLE, format!("invalid reference to FROM-clause entry for table \"{}\"", table.value))
                .hint(format!("Perhaps you meant to reference the table alias \"{}\".", entry.name))
        } else if hidden {
            SqlError::new(SqlState::UNDEFINED_TABLE, format!("invalid reference to FROM-clause entry for table \"{}\"", table.value))
                .hint(format!("There is an entry for table \"{}\", but it cannot be referenced from this part of the query.", table.value))
        } else {
            SqlError::new(SqlState::UNDEFINED_TABLE, format!("missing FROM-clause entry for table \"{}\"", table.value))
        };
        self.at(table.span, error)
    }

    /// PostgreSQL's `Perhaps you meant to reference the column "t.c".`
    fn similar(&self, name: &str) -> Option<String> {
        let mut best: Option<(usize, String)> = None;
        for entry in self.scopes.iter().flat_map(|s| &s.entries) {
            for col in &entry.cols {
                let distance = distance(name, &col.name);
                let close = distance <= 3 && distance <= name.chars().count() / 2;
                if close && best.as_ref().is_none_or(|b| distance < b.0) {
                    best = Some((distance, format!("{}.{}", entry.name, col.name)));
                }
            }
        }
        best.map(|(_, column)| format!("Perhaps you meant to reference the column \"{column}\"."))
    }
}

/// Levenshtein distance, of names up to 63 bytes.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut previous = row[0];
        row[0] = i + 1;
        for (j, y) in b.iter().enumerate() {
            let cost = previous + usize::from(x != *y);
            previous = row[j + 1];
            row[j + 1] = cost.min(row[j] + 1).min(previous + 1);
        }
    }
    row[b.len()]
}
