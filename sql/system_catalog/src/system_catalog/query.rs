//! Stored queries as PostgreSQL prints them: a clause a line, columns with their table's name, joins in parentheses, every result column with its name.
//!
//! ```text
//!  SELECT o.name,
//!     count(p.id) AS pets
//!    FROM (app.owner o
//!      LEFT JOIN app.pet p ON ((p.owner = o.id)))
//!   GROUP BY o.name;
//! ```
//! A query within another is printed in the same way and moved to the right. A query with anything that is not known here is printed
//! [`as_written`], which means the same.

use sqlparser::ast::{self, Expr, GroupByExpr, SelectItem, SetExpr};

use super::Lookup;
use super::view::View;
use crate::catalog::pinned::named::name_relations;
use crate::catalog::pinned::{self, Definition, Tree};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references;
use crate::deparse::scope::{Scope, ScopeColumn, ScopeRelation};
use crate::deparse::standard::{cte_clauses, standard_sql};
use crate::deparse::{Objects, Printer, Queries, column_parts, direction};
use crate::functions::{SessionView, quote_ident, select_common_type};
use crate::grammar::ast_extensions::{Cycle, ExprNode, Search};
use crate::grammar::{CloneTree, set_chain};
use crate::plan::bind::extension_calls::ExtensionCalls;
use crate::plan::bind::name_of;
use crate::types::release::Release;
use crate::types::{DataType, Datum, Io, to_text};

/// The name of a column that has none.
const NAMELESS: &str = "?column?";
/// Key words that PostgreSQL 18 quotes in a column's label, and 15 does not.
const KEYWORDS_OF_18: [&str; 13] = [
    "json",
    "json_array",
    "json_arrayagg",
    "json_exists",
    "json_object",
    "json_objectagg",
    "json_query",
    "json_scalar",
    "json_serialize",
    "json_table",
    "json_value",
    "merge_action",
    "system_user",
];

/// The query, if it is one of those that this module knows. `names` are its columns'.
pub(crate) fn printed(view: &View, text: &str, names: &[String], pretty: bool) -> Option<String> {
    let Ok(Some(crate::front::Parsed { statement: crate::front::Statement::Query { ast: tree, .. }, .. })) = crate::front::parse_one(text)
    else {
        return None;
    };
    let ast::Statement::Query(query) = &*tree else { return None };
    let mut query = query.clone_tree();
    references::show_with(&mut query, &|value, ty| view.object_text(value, ty));
    if query.settings.is_some() {
        return None;
    }
    QueryPrinter { view, pretty }.query(&query, None, Some(names), true)
}

/// The stored text of a query in PostgreSQL's syntax, with the present names of objects. `names` are its columns'.
pub(crate) fn as_written(view: &View, text: &str, names: &[String], calls: &ExtensionCalls) -> Option<String> {
    let (mut has_names, mut standard) = (false, String::new());
    pinned::rewritten(Definition::Query, text, |tree| {
        calls.qualify(tree);
        references::show_with(tree, &|value, ty| view.object_text(value, ty));
        name_relations(tree, &view.catalog);
        if let Tree::Query(statement) = tree
            && let ast::Statement::Query(query) = &mut **statement
        {
            has_names = name_columns(query, names);
        }
        standard = standard_sql(tree);
    })
    .ok()?;
    let (text, list) = (standard, names.iter().map(|name| quote_ident(name)).collect::<Vec<_>>().join(", "));
    Some(if has_names { format!(" {text}") } else { format!(" SELECT {list} FROM ({text}) AS query ({list})") })
}

/// A stored query with the present names of objects.
pub(crate) fn with_present_names(view: &View, text: &str) -> Option<String> {
    let mut standard = None;
    let named = pinned::rewritten(Definition::Query, text, |tree| {
        references::show_with(tree, &|value, ty| view.object_text(value, ty));
        name_relations(tree, &view.catalog);
        pinned::changes::prepare_for_printing(tree);
        standard = Some(standard_sql(tree));
    });
    named.ok().and(standard)
}

/// The expression of a stored `SELECT expression AS name`, with the present names of objects.
pub(crate) fn returned_expression(view: &View, text: &str) -> Option<String> {
    let crate::front::Statement::Query { ast: tree, .. } = crate::front::parse_one(text).ok()??.statement else { return None };
    let ast::Statement::Query(query) = &*tree else { return None };
    let SetExpr::Select(select) = &*query.body else { return None };
    let (ast::SelectItem::UnnamedExpr(expr) | ast::SelectItem::ExprWithAlias { expr, .. }) = select.projection.first()? else {
        return None;
    };
    Some(with_present_names(view, &format!("SELECT {expr}"))?.strip_prefix("SELECT ")?.to_owned())
}

/// Gives the result columns of a query these names. Returns `false` if that could change what a clause of the query refers to.
fn name_columns(query: &mut ast::Query, names: &[String]) -> bool {
    let mut body = &mut *query.body;
    while let SetExpr::SetOperation { left, .. } = body {
        body = left;
    }
    let select = match body {
        SetExpr::Select(select) => select,
        SetExpr::Query(inner) if query.order_by.is_none() => return name_columns(inner, names),
        _ => return names.is_empty(),
    };
    let is_grouped = !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    let may_refer = is_grouped || query.order_by.is_some() || select.distinct.is_some();
    for (item, name) in select.projection.iter_mut().zip(names) {
        let (expr, own) = match &*item {
            SelectItem::UnnamedExpr(expr) => (expr, column_parts(expr).and_then(<[_]>::last)),
            SelectItem::ExprWithAlias { expr, alias } => (expr, Some(alias)),
            _ => return false,
        };
        if own.map(|own| own.value.clone()).or_else(|| Some(name_of(expr)?.0)).as_deref().unwrap_or(NAMELESS) == name {
            continue;
        }
        if may_refer {
            return false;
        }
        *item = SelectItem::ExprWithAlias { expr: expr.clone_tree(), alias: pinned::identifier(name) };
    }
    true
}

impl Objects for View {
    fn catalog(&self) -> &CatalogSnapshot {
        &self.catalog
    }

    fn has_routine_named(&self, name: &str) -> bool {
        let mut schemas = self.search_path.iter().filter_map(|schema| self.catalog.schema_named(self.database, schema));
        schemas.any(|schema| !self.catalog.routines_named(schema, name).is_empty())
    }

    fn object_text(&self, value: &Datum, ty: DataType) -> String {
        let session = SessionView { search_path: self.search_path.clone(), ..self.output().clone() };
        let lookup = Lookup::new(self.catalog.clone(), self.database).for_session(&session);
        to_text(value, ty, Io { session: &session, now: None, catalog: Some(&lookup) })
    }
}

pub(super) struct QueryPrinter<'a> {
    pub view: &'a View,
    pub pretty: bool,
}

/// Indents a query for the one around it. A line break inside quotes belongs to a value or a name, and stays as it is.
fn moved(query: &str) -> String {
    indented(query, "        ")
}

/// Puts `indent` before every line of a query but the first.
pub(super) fn indented(query: &str, indent: &str) -> String {
    let (mut out, mut quote) = (String::with_capacity(query.len()), None);
    for c in query.chars() {
        out.push(c);
        match (c, quote) {
            ('\n', None) => out.push_str(indent),
            ('\'' | '"', None) => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => {}
        }
    }
    out
}

/// The same within an expression that is no part of a query: nothing is moved.
pub(super) struct Innermost<'a>(pub QueryPrinter<'a>);

impl Queries for Innermost<'_> {
    fn inner(&self, query: &ast::Query, outer: &Scope<'_>) -> Option<String> {
        self.0.query(query, Some(outer), None, false)
    }

    fn objects(&self) -> Option<&dyn crate::deparse::Objects> {
        Some(self.0.view)
    }
}

impl Queries for QueryPrinter<'_> {
    fn inner(&self, query: &ast::Query, outer: &Scope<'_>) -> Option<String> {
        self.query(query, Some(outer), None, false).map(|text| moved(&text))
    }

    fn objects(&self) -> Option<&dyn crate::deparse::Objects> {
        Some(self.view)
    }
}

impl QueryPrinter<'_> {
    /// A query that stands in FROM or WITH: there, the names of its columns matter.
    pub fn relation(&self, query: &ast::Query, outer: &Scope<'_>) -> Option<String> {
        self.query(query, Some(outer), None, true).map(|text| moved(&text))
    }

    /// `names`: what the columns are called, if not as the query says. `visible`: whether anybody sees that.
    pub fn query(&self, query: &ast::Query, outer: Option<&Scope<'_>>, names: Option<&[String]>, visible: bool) -> Option<String> {
        if !query.locks.is_empty() {
            return None;
        }
        let around = self.with_queries(query.with.as_ref(), outer)?;
        let (from, text) = match &*query.body {
            SetExpr::Select(select) => {
                let scope = self.scope(&select.from, Some(&around))?;
                let text = self.select(select, Some(query), &scope, names, visible)?;
                (scope, text)
            }
            SetExpr::Values(values) if query.order_by.is_none() && query.limit_clause.is_none() && query.fetch.is_none() => {
                let text = self.values(values, &around, names)?;
                (Scope { outer: Some(&around), ..Scope::default() }, text)
            }
            SetExpr::SetOperation { .. } => {
                // The operands are no outermost queries.
                let operands = Scope { outer: Some(&around), ..Scope::default() };
                let mut text = self.set_operation(&query.body, &operands, names, visible)?;
                let columns = self.columns(query, outer)?;
                text += &self.order_of_set(query.order_by.as_ref(), &columns)?;
                text += &self.limit(query, &around)?;
                (Scope { outer: Some(&around), ..Scope::default() }, text)
            }
            SetExpr::Query(inner)
                if query.with.is_none() && query.order_by.is_none() && query.limit_clause.is_none() && query.fetch.is_none() =>
            {
                return self.query(inner, outer, names, visible);
            }
            _ => return None,
        };
        // The names in WITH keep clear of those in FROM.
        let with = match &query.with {
            Some(with) => self.with(with, &from.seeing(0..0))?,
            None => String::new(),
        };
        Some(with + &text)
    }

    /// What WITH defines, in sight of what is around.
    fn with_queries<'s>(&self, with: Option<&ast::With>, outer: Option<&'s Scope<'s>>) -> Option<Scope<'s>> {
        let mut scope = Scope { outer, ..Scope::default() };
        for cte in with.iter().flat_map(|with| &with.cte_tables) {
            let mut columns = self.columns(&cte.query, Some(&scope))?;
            for (column, alias) in columns.iter_mut().zip(&cte.alias.columns) {
                *column = ScopeColumn::new(alias.name.value.clone(), column.ty);
            }
            let search = Search::of(&cte.query).map(|search| search.set);
            let cycle = Cycle::of(&cte.query).map(|cycle| [cycle.mark, cycle.path]);
            columns.extend(search.into_iter().chain(cycle.into_iter().flatten()).map(|name| ScopeColumn::new(name.value, None)));
            let name = cte.alias.name.value.clone();
            scope.queries.push(ScopeRelation { shown: name.clone(), name, columns, schema: None, listed: false });
        }
        Some(scope)
    }

    fn with(&self, with: &ast::With, scope: &Scope<'_>) -> Option<String> {
        let list = |names: &[ast::Ident]| names.iter().map(|name| quote_ident(&name.value)).collect::<Vec<_>>().join(", ");
        let mut defined = vec![];
        for cte in &with.cte_tables {
            let mut text = quote_ident(&cte.alias.name.value);
            if !cte.alias.columns.is_empty() {
                text += &format!("({})", list(&cte.alias.columns.iter().map(|column| column.name.clone()).collect::<Vec<_>>()));
            }
            text += match cte.materialized {
                None => " AS (",
                Some(ast::CteAsMaterialized::Materialized) => " AS MATERIALIZED (",
                Some(ast::CteAsMaterialized::NotMaterialized) => " AS NOT MATERIALIZED (",
            };
            let query = ast::Query { settings: None, ..(*cte.query).clone_tree() };
            text += &format!("\n        {}\n        )", self.relation(&query, scope)?);
            text += &cte_clauses(&cte.query);
            defined.push(text);
        }
        let recursive = if with.recursive { "RECURSIVE " } else { "" };
        Some(format!(" WITH {recursive}{}\n", defined.join(", ")))
    }

    fn set_operation(&self, body: &SetExpr, around: &Scope<'_>, names: Option<&[String]>, visible: bool) -> Option<String> {
        let (op, quantifier) = match body {
            SetExpr::SetOperation { op, set_quantifier, .. } => (op, set_quantifier),
            SetExpr::Select(select) => {
                return self.select(select, None, &self.scope(&select.from, Some(around))?, names, visible);
            }
            SetExpr::Values(values) => return self.values(values, around, names),
            _ => return None,
        };
        let operands = set_chain::operands(body);
        let (first, others) = operands.split_first()?;
        // On the left the same operation again needs no parentheses.
        if let SetExpr::SetOperation { op: inner, set_quantifier, .. } = first
            && (inner, set_quantifier) != (op, quantifier)
        {
            return None;
        }
        let all = match quantifier {
            ast::SetQuantifier::All => " ALL",
            ast::SetQuantifier::None => "",
            _ => return None,
        };
        if others.iter().any(|operand| matches!(operand, SetExpr::SetOperation { .. } | SetExpr::Query(_))) {
            return None;
        }
        let printed = operands.iter().enumerate().map(|(at, operand)| self.set_operation(operand, around, names, visible && at == 0));
        Some(printed.collect::<Option<Vec<String>>>()?.join(&format!("\n{op}{all}\n")))
    }

    fn values(&self, values: &ast::Values, scope: &Scope<'_>, names: Option<&[String]>) -> Option<String> {
        let rows = self.print(scope, |printer| {
            let types = types_of(values, printer);
            let row = |row: &[Expr]| row.iter().zip(&types).map(|(e, ty)| printer.whole(e, *ty)).collect::<Vec<_>>().join(",");
            values.rows.iter().map(|r| format!("({})", row(&r.content))).collect::<Vec<_>>().join(", ")
        })?;
        let names = names.unwrap_or_default();
        let own = |(at, name): (usize, &String)| *name == format!("column{}", at + 1);
        if names.iter().enumerate().all(own) {
            return Some(format!(" VALUES {rows}"));
        }
        let item = |(at, name): (usize, &String)| {
            let column = format!("\"*VALUES*\".column{}", at + 1);
            if own((at, name)) { column } else { format!("{column} AS {}", quote_ident(name)) }
        };
        let items: Vec<String> = names.iter().enumerate().map(item).collect();
        Some(format!(" SELECT {}\n   FROM (VALUES {rows}) \"*VALUES*\"", items.join(",\n    ")))
    }

    /// `tail`: the query whose ORDER BY and LIMIT belong to the selection.
    fn select(
        &self,
        select: &ast::Select,
        tail: Option<&ast::Query>,
        scope: &Scope<'_>,
        names: Option<&[String]>,
        visible: bool,
    ) -> Option<String> {
        if select.into.is_some() {
            return None;
        }
        let items = self.items(select)?;
        let own: Vec<String> = items.iter().map(|item| item.1.clone()).collect();
        let names = names.unwrap_or(&own);
        if names.len() != items.len() {
            return None;
        }
        let items: Vec<Expr> = items.into_iter().map(|item| item.0).collect();
        let distinct = match &select.distinct {
            None => String::new(),
            Some(ast::Distinct::Distinct) => " DISTINCT".into(),
            Some(ast::Distinct::On(keys)) => {
                let key = |key: &Expr| {
                    let meant = meant(key, &own, &items, scope, false)?;
                    self.sort_key(meant, names, &items, scope)
                };
                format!(" DISTINCT ON ({})", keys.iter().map(key).collect::<Option<Vec<_>>>()?.join(", "))
            }
            Some(_) => return None,
        };
        let mut out = format!(" SELECT{distinct}");
        for (at, (item, name)) in items.iter().zip(names).enumerate() {
            // In a set operation, a NULL takes its type from the other operand.
            let is_untyped = tail.is_none() && matches!(item, Expr::Value(value) if value.value == ast::Value::Null);
            let item = if is_untyped { format!("NULL AS {}", quote_ident(name)) } else { self.item(item, name, scope, visible)? };
            out += if at == 0 { "" } else { "," };
            // A CASE begins a line of its own anyway.
            out += match (item.starts_with('\n'), at) {
                (true, _) => "",
                (false, 0) => " ",
                (false, _) => "\n    ",
            };
            out += &item;
        }
        if !select.from.is_empty() {
            out += &format!("\n   FROM {}", self.from(&select.from, scope)?);
        }
        if let Some(condition) = &select.selection {
            out += &format!("\n  WHERE {}", self.expression(condition, scope)?);
        }
        out += &self.group_by(&select.group_by, &own, &items, scope)?;
        if let Some(condition) = &select.having {
            out += &format!("\n HAVING {}", self.expression(condition, scope)?);
        }
        for (at, ast::NamedWindowDefinition(name, window)) in select.named_window.iter().enumerate() {
            let ast::NamedWindowExpr::WindowSpec(window) = window else { return None };
            out += if at == 0 { "\n  WINDOW " } else { ", " };
            out += &format!("{} AS ({})", quote_ident(&name.value), self.print(scope, |printer| printer.window(window))?);
        }
        let Some(query) = tail else { return Some(out) };
        if let Some(order) = &query.order_by {
            let ast::OrderByKind::Expressions(keys) = &order.kind else { return None };
            let key = |key: &ast::OrderByExpr| {
                let meant = meant(&key.expr, &own, &items, scope, false)?;
                Some(self.sort_key(meant, names, &items, scope)? + &direction(&key.options)?)
            };
            out += &format!("\n  ORDER BY {}", keys.iter().map(key).collect::<Option<Vec<_>>>()?.join(", "));
        }
        Some(out + &self.limit(query, scope)?)
    }

    /// A key of ORDER BY or DISTINCT ON. A column keeps its relation's name if its own would mean another result column.
    fn sort_key(&self, key: &Expr, names: &[String], items: &[Expr], scope: &Scope<'_>) -> Option<String> {
        let found = |expr: &Expr| scope.find(column_parts(expr)?);
        if let Some((Some(relation), column)) = found(key).filter(|_| scope.has_one_relation()) {
            let is_other = |item: &Expr| found(item).is_none_or(|(_, other)| !std::ptr::eq(other, column));
            if names.iter().zip(items).any(|(name, item)| *name == column.shown && is_other(item)) {
                return Some(format!("{}.{}", quote_ident(relation), quote_ident(&column.shown)));
            }
        }
        self.print(scope, |printer| printer.sorted(key))
    }

    fn group_by(&self, group_by: &GroupByExpr, names: &[String], items: &[Expr], scope: &Scope<'_>) -> Option<String> {
        let GroupByExpr::Expressions(groups, modifiers) = group_by else { return None };
        let Some(first) = groups.first() else { return Some(String::new()) };
        // Grouping sets tell equal result columns apart by their numbers and names, which are not printed.
        let has_sets = groups.iter().any(|group| matches!(group, Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_)));
        if !modifiers.is_empty() || (has_sets && items.iter().enumerate().any(|(at, item)| items[..at].contains(item))) {
            return None;
        }
        let key = |e: &Expr| {
            let meant = meant(e, names, items, scope, true)?;
            self.print(scope, |printer| printer.sorted(meant))
        };
        let keys = |list: &[Expr]| list.iter().map(key).collect::<Option<Vec<_>>>().map(|keys| keys.join(", "));
        let sets = |sets: &[Vec<Expr>], bare: bool| {
            let set = |set: &Vec<Expr>| {
                let text = keys(set)?;
                Some(if bare && set.len() == 1 { text } else { format!("({text})") })
            };
            sets.iter().map(set).collect::<Option<Vec<_>>>().map(|sets| sets.join(", "))
        };
        let distinct = if let Some(ExprNode::DistinctGrouping { first }) = ExprNode::of(first) { Some(first) } else { None };
        let group = |e: &Expr| {
            Some(match e {
                Expr::Rollup(list) => format!("ROLLUP({})", sets(list, true)?),
                Expr::Cube(list) => format!("CUBE({})", sets(list, true)?),
                Expr::GroupingSets(list) => format!("GROUPING SETS ({})", sets(list, false)?),
                Expr::Tuple(list) if list.is_empty() => "()".into(),
                other => key(other)?,
            })
        };
        let groups = distinct.into_iter().chain(groups.iter().skip(usize::from(distinct.is_some())));
        let text = groups.map(group).collect::<Option<Vec<_>>>()?.join(", ");
        Some(format!("\n  GROUP BY {}{text}", if distinct.is_some() { "DISTINCT " } else { "" }))
    }

    /// ORDER BY of a set operation names its columns by their numbers.
    fn order_of_set(&self, order: Option<&ast::OrderBy>, columns: &[ScopeColumn]) -> Option<String> {
        let Some(order) = order else { return Some(String::new()) };
        let ast::OrderByKind::Expressions(keys) = &order.kind else { return None };
        let key = |key: &ast::OrderByExpr| {
            let number = match &key.expr {
                Expr::Identifier(name) => columns.iter().position(|column| column.name == name.value)? + 1,
                Expr::Value(value) => value.to_string().parse().ok()?,
                _ => return None,
            };
            Some(format!("{number}{}", direction(&key.options)?))
        };
        Some(format!("\n  ORDER BY {}", keys.iter().map(key).collect::<Option<Vec<_>>>()?.join(", ")))
    }

    fn limit(&self, query: &ast::Query, scope: &Scope<'_>) -> Option<String> {
        let mut out = String::new();
        let null = |e: &Expr| matches!(e, Expr::Value(value) if value.value == ast::Value::Null);
        let (limit, offset) = match &query.limit_clause {
            None => (None, None),
            Some(ast::LimitClause::LimitOffset { limit, offset, .. }) => (limit.as_ref(), offset.as_ref()),
            Some(_) => return None,
        };
        if let Some(offset) = offset {
            out += &format!("\n OFFSET {}", self.expression(&offset.value, scope)?);
        }
        let rows = match &query.fetch {
            Some(fetch) => match &fetch.quantity {
                Some(rows) if null(rows) && !fetch.with_ties => Some("ALL".into()),
                Some(rows) => Some(self.expression(rows, scope)?),
                None => Some("1".into()),
            },
            None => match limit {
                Some(rows) if null(rows) => Some("ALL".into()),
                Some(rows) => Some(self.expression(rows, scope)?),
                None => None,
            },
        };
        if let Some(rows) = rows {
            let ties = query.fetch.as_ref().is_some_and(|fetch| fetch.with_ties);
            out += &if ties { format!("\n FETCH FIRST ({rows}) ROWS WITH TIES") } else { format!("\n LIMIT {rows}") };
        }
        Some(out)
    }

    /// The columns of a query.
    pub fn columns(&self, query: &ast::Query, outer: Option<&Scope<'_>>) -> Option<Vec<ScopeColumn>> {
        let around = self.with_queries(query.with.as_ref(), outer)?;
        self.columns_of(&query.body, &around)
    }

    fn columns_of(&self, body: &SetExpr, around: &Scope<'_>) -> Option<Vec<ScopeColumn>> {
        match body {
            SetExpr::SetOperation { left, right, .. } => {
                let mut columns = self.columns_of(left, around)?;
                // A recursive term has no columns yet. It takes the types of the first term.
                for (column, other) in columns.iter_mut().zip(self.columns_of(right, around).unwrap_or_default()) {
                    column.ty = column.ty.zip(other.ty).and_then(|(left, right)| select_common_type(&[left, right], "").ok());
                }
                Some(columns)
            }
            SetExpr::Select(select) => {
                let scope = self.scope(&select.from, Some(around))?;
                let items = self.items(select)?;
                // Here it does not matter how the expressions print.
                let types = self.types(&scope, |printer| items.iter().map(|item| printer.type_of(&item.0)).collect());
                Some(items.into_iter().zip(types).map(|(item, ty)| ScopeColumn::new(item.1, ty)).collect())
            }
            SetExpr::Values(values) => {
                let types = self.types(around, |printer| types_of(values, printer));
                Some(types.into_iter().enumerate().map(|(at, ty)| ScopeColumn::new(format!("column{}", at + 1), ty)).collect())
            }
            SetExpr::Query(inner) => self.columns(inner, Some(around)),
            _ => None,
        }
    }

    /// The expressions of the result columns with their names.
    fn items(&self, select: &ast::Select) -> Option<Vec<(Expr, String)>> {
        let mut out = vec![];
        for item in &select.projection {
            match item {
                SelectItem::UnnamedExpr(e) => out.push((e.clone_tree(), name_of(e).map_or_else(|| NAMELESS.to_owned(), |name| name.0))),
                SelectItem::ExprWithAlias { expr, alias } => out.push((expr.clone_tree(), alias.value.clone())),
                // Stored text keeps a star only where the names of its columns are ambiguous.
                _ => return None,
            }
        }
        Some(out)
    }

    /// Prints in sight of a query's tables, if all of it is known.
    pub fn print(&self, scope: &Scope<'_>, with: impl FnOnce(&Printer<'_>) -> String) -> Option<String> {
        let (text, sure) = self.view.print_in(scope, self.pretty, self, with);
        sure.then_some(text)
    }

    /// The types of expressions, which need not be known in every detail.
    fn types(&self, scope: &Scope<'_>, with: impl FnOnce(&Printer<'_>) -> Vec<Option<DataType>>) -> Vec<Option<DataType>> {
        self.view.print_in(scope, self.pretty, self, with).0
    }

    pub fn expression(&self, expr: &Expr, scope: &Scope<'_>) -> Option<String> {
        self.print(scope, |printer| printer.whole(expr, None))
    }

    fn item(&self, expr: &Expr, name: &str, scope: &Scope<'_>, visible: bool) -> Option<String> {
        let text = match expr {
            // A NULL without a type is a text.
            Expr::Value(value) if value.value == ast::Value::Null => "NULL::text".into(),
            _ => self.expression(expr, scope)?,
        };
        let own_name = match column_parts(expr) {
            Some(parts) => scope.find(parts).is_some_and(|(_, column)| column.shown == name),
            None => !visible && name == NAMELESS,
        };
        let label = if Release::is_18() && KEYWORDS_OF_18.contains(&name) { format!("\"{name}\"") } else { quote_ident(name) };
        Some(if own_name { text } else { format!("{text} AS {label}") })
    }
}

/// What a key of GROUP BY or ORDER BY means: it may name a result column, or give its number.
fn meant<'e>(expr: &'e Expr, names: &[String], items: &'e [Expr], scope: &Scope<'_>, grouping: bool) -> Option<&'e Expr> {
    Some(match expr {
        Expr::Value(value) => match &value.value {
            ast::Value::Number(n, _) => items.get(n.parse::<usize>().ok()?.checked_sub(1)?)?,
            _ => return None,
        },
        Expr::Identifier(name) => {
            let result = names.iter().position(|n| *n == name.value).and_then(|at| items.get(at));
            let column = scope.owns(std::slice::from_ref(name));
            if column && grouping { expr } else { result.unwrap_or(expr) }
        }
        _ => expr,
    })
}

/// The types of the columns of VALUES, as far as they are certain.
fn types_of(values: &ast::Values, printer: &Printer<'_>) -> Vec<Option<DataType>> {
    let width = values.rows.first().map_or(0, |row| row.content.len());
    let of = |at: usize| printer.common_type(values.rows.iter().filter_map(|row| row.content.get(at)));
    (0..width).map(of).collect()
}
