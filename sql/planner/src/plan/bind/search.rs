//! SEARCH and CYCLE: a recursive query is given the columns that they ask for.
//!
//! ```text
//!   WITH RECURSIVE t (a) AS (base UNION ALL step) SEARCH DEPTH FIRST BY a SET s CYCLE a SET c USING p
//!     base:  SELECT l.a, ARRAY[ROW(l.a)], false, ARRAY[ROW(l.a)] FROM (base) l (a)
//!     step:  SELECT r.a, r.s || ROW(r.a), ROW(r.a) = ANY (r.p), r.p || ROW(r.a)
//!            FROM (step, with t's s, c and p) r (a, s, c, p) WHERE r.c = false
//! ```
//! BREADTH FIRST counts rounds instead: `ROW(0, l.a)`, then `ROW((r.s).f1 + 1, r.a)`. This is what PostgreSQL makes of them.

use sqlparser::ast::{self, Ident, SelectItem, SelectItemQualifiedWildcardKind, SetExpr, SetOperator, Spanned, TableFactor};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::query::Tail;
use super::scope::idents;
use crate::error::{Result, SqlError, SqlState};
use crate::front::Statement;
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::{Cycle, MarkValues, Search, SearchOrder};

/// A name in quotes, whatever it is.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// `r."a", r."b"`
fn of(relation: &str, columns: &[Ident]) -> String {
    columns.iter().map(|c| format!("{relation}.{}", quoted(&c.value))).collect::<Vec<_>>().join(", ")
}

/// The select that a text says, over a query in the place of its own.
fn select_over(text: &str, query: ast::Query) -> Result<Box<SetExpr>> {
    let parsed = crate::front::parse_one(text)?;
    let Some(Statement::Query { ast: tree, .. }) = parsed.as_ref().map(|p| &p.statement) else {
        return Err(SqlError::internal("a query that is none"));
    };
    let ast::Statement::Query(outer) = &**tree else { return Err(SqlError::internal("a query that is none")) };
    let mut body = outer.body.clone_tree();
    if let SetExpr::Select(select) = &mut *body
        && let Some(TableFactor::Derived { subquery, .. }) = select.from.first_mut().map(|t| &mut t.relation)
    {
        **subquery = query;
    }
    Ok(body)
}

/// What the clauses add to a query.
struct Clauses {
    search: Option<Search>,
    cycle: Option<Cycle>,
    /// Where they stand: errors point there.
    places: (Span, Span),
}

impl Clauses {
    /// The columns they add, in order.
    fn added(&self) -> Vec<&Ident> {
        self.search.iter().map(|s| &s.set).chain(self.cycle.iter().flat_map(|c| [&c.mark, &c.path])).collect()
    }

    /// The values of the mark for a row that closes a cycle, and for others.
    fn marks(&self) -> (String, String) {
        match self.cycle.as_ref().and_then(|c| c.values.as_ref()) {
            Some(MarkValues { cycle, default }) => (cycle.to_string(), default.to_string()),
            None => ("true".into(), "false".into()),
        }
    }

    fn base(&self, columns: &[Ident]) -> String {
        let mut items = vec![of("l", columns)];
        let (value, from) = self.search_value("l", "0::bigint", |row| format!("ARRAY[{row}]"));
        items.extend(value);
        if let Some(c) = &self.cycle {
            let (yes, no) = self.marks();
            items.extend([format!("CASE WHEN false THEN {yes} ELSE {no} END"), format!("ARRAY[ROW({})]", of("l", &c.columns))]);
        }
        let names: Vec<String> = columns.iter().map(|c| quoted(&c.value)).collect();
        format!("SELECT {} FROM (SELECT 1) AS l ({}){from}", self.named(items).join(", "), names.join(", "))
    }

    fn step(&self, columns: &[Ident]) -> String {
        let mut items = vec![of("r", columns)];
        let set = self.search.as_ref().map(|s| format!("r.{}", quoted(&s.set.value))).unwrap_or_default();
        let (value, from) = self.search_value("r", &format!("({set}).\"*DEPTH*\" + 1"), |row| format!("{set} || {row}"));
        items.extend(value);
        let mut condition = String::new();
        if let Some(c) = &self.cycle {
            let ((yes, no), path, row) = (self.marks(), format!("r.{}", quoted(&c.path.value)), of("r", &c.columns));
            items.extend([format!("CASE WHEN ROW({row}) = ANY ({path}) THEN {yes} ELSE {no} END"), format!("{path} || ROW({row})")]);
            condition = format!(" WHERE r.{} <> {yes}", quoted(&c.mark.value));
        }
        let names: Vec<String> = columns.iter().chain(self.added()).map(|c| quoted(&c.value)).collect();
        format!("SELECT {} FROM (SELECT 1) AS r ({}){from}{condition}", self.named(items).join(", "), names.join(", "))
    }

    /// The value of the SEARCH column for a row of `table`, and what it needs in FROM. `path` extends the path of a depth-first search.
    fn search_value(&self, table: &str, depth: &str, path: impl Fn(&str) -> String) -> (Option<String>, String) {
        let Some(search) = &self.search else { return (None, String::new()) };
        let row = of(table, &search.by);
        match search.order {
            SearchOrder::DepthFirst => (Some(path(&format!("ROW({row})"))), String::new()),
            SearchOrder::BreadthFirst => {
                (Some("\"*SEARCH*\"".to_owned()), format!(", LATERAL (SELECT {depth} AS \"*DEPTH*\", {row}) AS \"*SEARCH*\""))
            }
        }
    }

    /// The items behind the first, under the names of the columns they are.
    fn named(&self, mut items: Vec<String>) -> Vec<String> {
        for (item, name) in items.iter_mut().skip(1).zip(self.added()) {
            *item = format!("{item} AS {}", quoted(&name.value));
        }
        items
    }
}

impl Binder<'_> {
    /// A CTE with the columns of its SEARCH and CYCLE clauses. `None`: it has neither.
    pub(super) fn searched(&mut self, cte: &ast::Cte, recursive: bool) -> Result<Option<ast::Cte>> {
        let (search, cycle) = (Search::of(&cte.query), Cycle::of(&cte.query));
        let places = (search.as_ref().map_or(Span::empty(), |s| s.span), cycle.as_ref().map_or(Span::empty(), |c| c.span));
        let clauses = Clauses { search, cycle, places };
        let name = &cte.alias.name;
        if clauses.added().is_empty() {
            return Ok(None);
        }
        if !recursive {
            return self.fail(name.span, SqlState::SYNTAX_ERROR, "WITH query is not recursive");
        }
        let side = |what: &str| format!("with a SEARCH or CYCLE clause, the {what} side of the UNION must be a SELECT");
        let SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } = &*cte.query.body else {
            return self.fail(name.span, SqlState::FEATURE_NOT_SUPPORTED, side("left"));
        };
        let SetExpr::Select(step) = &**right else { return self.fail(name.span, SqlState::FEATURE_NOT_SUPPORTED, side("right")) };
        let columns = self.names_of(left, &cte.alias)?;
        self.check_clauses(&clauses, &columns)?;
        if let Some(MarkValues { cycle, default }) = clauses.cycle.as_ref().and_then(|c| c.values.as_ref()) {
            let values = vec![self.expr(cycle)?, self.expr(default)?];
            self.unify(values, "CYCLE", &[cycle.span(), default.span()])?;
        }
        let Some(reference) = step
            .from
            .iter()
            .flat_map(|t| std::iter::once(&t.relation).chain(t.joins.iter().map(|j| &j.relation)))
            .find_map(|t| called(t, &name.value))
        else {
            let message = format!(
                "with a SEARCH or CYCLE clause, the recursive reference to WITH query \"{}\" must be at the top level of its right-hand SELECT",
                name.value
            );
            return self.fail(name.span, SqlState::FEATURE_NOT_SUPPORTED, message);
        };
        let mut step = step.clone_tree();
        // A star means the columns that the query says, not those that are added.
        let alone = matches!(&step.from[..], [item] if item.joins.is_empty());
        let column = |column: &Ident| SelectItem::UnnamedExpr(ast::Expr::CompoundIdentifier(vec![reference.clone(), column.clone()]));
        let plain = std::mem::take(&mut step.projection).into_iter().flat_map(|item| match &item {
            SelectItem::Wildcard(_) if alone => columns.iter().map(column).collect(),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _)
                if matches!(idents(name)[..], [name] if name.value == reference.value) =>
            {
                columns.iter().map(column).collect()
            }
            _ => vec![item],
        });
        step.projection = plain.collect();
        for column in clauses.added() {
            step.projection.push(SelectItem::UnnamedExpr(ast::Expr::CompoundIdentifier(vec![reference.clone(), column.clone()])));
        }
        let inner = |body: SetExpr| ast::Query { with: None, body: Box::new(body), settings: None, ..(*cte.query).clone_tree() };
        let base = select_over(&clauses.base(&columns), inner((**left).clone_tree()))?;
        let step = select_over(&clauses.step(&columns), inner(SetExpr::Select(step)))?;
        let mut out = cte.clone_tree();
        *out.query.body = SetExpr::SetOperation { left: base, op: SetOperator::Union, set_quantifier: *set_quantifier, right: step };
        out.alias.columns.clear();
        Ok(Some(out))
    }

    /// The names of the columns of a recursive query, without those that its clauses add.
    fn names_of(&mut self, base: &SetExpr, alias: &ast::TableAlias) -> Result<Vec<Ident>> {
        let (_, output) = self.body(base, Tail::default(), true)?;
        let given = alias.columns.iter().map(|c| c.name.value.clone());
        let own = output.into_iter().map(|o| o.1).skip(alias.columns.len());
        Ok(given.chain(own).map(|name| Ident::with_quote('"', name)).collect())
    }

    fn check_clauses(&self, clauses: &Clauses, columns: &[Ident]) -> Result<()> {
        let has = |name: &Ident| columns.iter().any(|c| c.value == name.value);
        let refuse = |span: Span, message: String| self.fail(span, SqlState::SYNTAX_ERROR, message);
        let lists = [
            ("search", clauses.places.0, clauses.search.as_ref().map(|s| &s.by)),
            ("cycle", clauses.places.1, clauses.cycle.as_ref().map(|c| &c.columns)),
        ];
        for (what, place, list) in lists {
            let list = list.map_or(&[][..], Vec::as_slice);
            for (at, column) in list.iter().enumerate() {
                if !has(column) {
                    return refuse(place, format!("{what} column \"{}\" not in WITH query column list", column.value));
                }
                if list[..at].iter().any(|before| before.value == column.value) {
                    let message = format!("{what} column \"{}\" specified more than once", column.value);
                    return self.fail(place, SqlState::DUPLICATE_COLUMN, message);
                }
            }
        }
        let (search, cycle) = clauses.places;
        let new = clauses.search.iter().map(|s| ("search sequence", &s.set, search));
        let new = new.chain(clauses.cycle.iter().flat_map(|c| [("cycle mark", &c.mark, cycle), ("cycle path", &c.path, cycle)]));
        for (what, column, place) in new {
            if has(column) {
                return refuse(place, format!("{what} column name \"{}\" already used in WITH query column list", column.value));
            }
        }
        let Some(cycled) = &clauses.cycle else { return Ok(()) };
        if cycled.mark.value == cycled.path.value {
            return refuse(cycle, "cycle mark column name and cycle path column name are the same".into());
        }
        for (what, column) in [("mark", &cycled.mark), ("path", &cycled.path)] {
            if clauses.search.as_ref().is_some_and(|s| s.set.value == column.value) {
                return refuse(search, format!("search sequence column name and cycle {what} column name are the same"));
            }
        }
        Ok(())
    }
}

/// How a query refers to a relation of this name, if this item is one.
fn called(item: &TableFactor, name: &str) -> Option<Ident> {
    match item {
        TableFactor::Table { name: relation, alias, args: None, .. } => match idents(relation)[..] {
            [ident] if ident.value == name => Some(alias.as_ref().map_or_else(|| ident.clone(), |a| a.name.clone())),
            _ => None,
        },
        TableFactor::NestedJoin { table_with_joins: join, alias: None } => {
            std::iter::once(&join.relation).chain(join.joins.iter().map(|j| &j.relation)).find_map(|item| called(item, name))
        }
        _ => None,
    }
}
