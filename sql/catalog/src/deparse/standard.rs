//! Syntax trees as SQL that PostgreSQL reads.
//!
//! Some trees print in a stored form that only Meridian's grammar reads ([`crate::grammar::ast_extensions`]). Text for clients and dumps
//! goes through [`standard_sql`], which replaces those nodes, innermost first, by unquoted identifiers that hold their standard text:
//!
//! | stored | standard |
//! |---|---|
//! | `ROWS BETWEEN 1 PRECEDING AND EXCLUDE TIES CURRENT ROW FOLLOWING` | `… AND CURRENT ROW EXCLUDE TIES` |
//! | `w AS (… SETTINGS CYCLE = ((a), m, p))` | `w AS (…) CYCLE a SET m USING p` |
//! | `FOR UPDATE OF NO KEY UPDATE.t` | `FOR NO KEY UPDATE OF t` |
//! | `ROWS FROM(CAST(f() AS TABLE(a int)))` | `ROWS FROM(f() AS (a int))` |
//! | `TABLESAMPLE system(1) FILTER (WHERE seed)` | `TABLESAMPLE system(1) REPEATABLE (seed)` |
//! | `FROM TABLE(CAST(1 AS text))` | `FROM CAST(1 AS text)` |
//! | `GROUPING SETS ((ROLLUP (a)))` | `GROUPING SETS (ROLLUP (a))` |
//! | `"@json_array"(1, result => NULL::text)` | `JSON_ARRAY(1 RETURNING text)` |

use std::fmt::Display;
use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr, Ident, ObjectName, TableFactor, VisitMut};

use super::sql_json::{JsonWriter, sort_keys};
use crate::grammar::ast_extensions::json::JsonNode;
use crate::grammar::ast_extensions::{Cycle, FrameEnd, Locking, MarkValues, Sample, Search, SearchOrder, Strength};
use crate::grammar::walk;

/// Deletes the character before it from the printed text. It removes a keyword that sqlparser prints before an identifier. No name or
/// literal contains it.
const BACKSPACE: char = '\0';

/// The text of a tree in PostgreSQL's syntax. Afterwards the tree can only be printed.
pub fn standard_sql(tree: &mut (impl VisitMut + Display)) -> String {
    let _ = walk::visit_mut(tree, &mut Standardizer);
    let mut text = String::new();
    for c in tree.to_string().chars() {
        if c == BACKSPACE {
            text.pop();
        } else {
            text.push(c);
        }
    }
    text
}

/// The SEARCH and CYCLE clauses of the CTE with this query, each after a space.
pub fn cte_clauses(query: &ast::Query) -> String {
    let name = |name: &Ident| crate::functions::quote_ident(&name.value);
    let names = |names: &[Ident]| list(names.iter().map(name));
    let mut text = String::new();
    if let Some(search) = Search::of(query) {
        let order = match search.order {
            SearchOrder::BreadthFirst => "BREADTH",
            SearchOrder::DepthFirst => "DEPTH",
        };
        text += &format!(" SEARCH {order} FIRST BY {} SET {}", names(&search.by), name(&search.set));
    }
    if let Some(cycle) = Cycle::of(query) {
        text += &format!(" CYCLE {} SET {}", names(&cycle.columns), name(&cycle.mark));
        if let Some(MarkValues { cycle, default }) = &cycle.values {
            text += &format!(" TO {} DEFAULT {}", mark_value(cycle), mark_value(default));
        }
        text += &format!(" USING {}", name(&cycle.path));
    }
    text
}

/// CYCLE takes `text 'Y'` and no cast. PostgreSQL 15 prints `'Y'::text` there, and cannot restore its own dump.
fn mark_value(value: &Expr) -> String {
    let Expr::Cast { expr, data_type, .. } = value else { return value.to_string() };
    let mut literal = &**expr;
    while let Expr::Cast { expr, .. } = literal {
        literal = expr;
    }
    format!("{data_type} {literal}")
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// An expression that prints as this text.
fn verbatim(text: String) -> Expr {
    Expr::Identifier(Ident::new(text))
}

/// An identifier that prints as `text` in place of the `keywords` before it.
fn replacing(keywords: &str, text: &str) -> Ident {
    Ident::new(keywords.chars().map(|_| BACKSPACE).chain(text.chars()).collect::<String>())
}

struct Standardizer;

impl ast::VisitorMut for Standardizer {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Function(call) => function(call),
            Expr::Cast { expr: call, data_type: ast::DataType::Table(Some(columns)), .. } => {
                *expr = verbatim(format!("{call} AS ({})", list(&*columns)));
            }
            Expr::GroupingSets(sets) => *expr = verbatim(grouping_sets(sets)),
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        // GROUPING SETS within GROUPING SETS means the same as its sets in that place.
        if let Expr::GroupingSets(sets) = expr {
            *sets = flattened(std::mem::take(sets));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        for ast::NamedWindowDefinition(_, definition) in &mut select.named_window {
            if let ast::NamedWindowExpr::WindowSpec(spec) = definition {
                window(spec);
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        for cte in query.with.iter_mut().flat_map(|with| &mut with.cte_tables).filter(|cte| cte.query.settings.is_some()) {
            cte.from = Some(replacing(" FROM ", &cte_clauses(&cte.query)));
            cte.query.settings = None;
        }
        query.locks.iter_mut().for_each(locking);
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Table { sample: Some(ast::TableSampleKind::AfterTableAlias(clause)), .. } => sample(clause),
            TableFactor::Table { name, args: Some(ast::TableFunctionArgs { args, .. }), .. } | TableFactor::Function { name, args, .. } => {
                sql_json(name, args, String::new());
            }
            TableFactor::TableFunction { expr, alias } => *factor = expression_in_from(expr, alias.take()),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

fn function(call: &mut ast::Function) {
    if let Some(ast::WindowType::WindowSpec(spec)) = &mut call.over {
        window(spec);
    }
    let order = list(sort_keys(call));
    if let ast::FunctionArguments::List(list) = &mut call.args
        && sql_json(&mut call.name, &mut list.args, order)
    {
        list.clauses.clear();
    }
}

/// Rewrites the call of an SQL/JSON function, and answers whether it is one. The columns of a table are left to the table.
fn sql_json(name: &mut ObjectName, arguments: &mut Vec<ast::FunctionArg>, order: String) -> bool {
    let Some(node) = JsonNode::of(name, arguments).filter(|node| !node.form.is_column()) else { return false };
    let text = JsonWriter { operand: &|operand, _| operand.to_string(), order, result: None }.arguments(&node);
    *name = ObjectName::from(vec![Ident::new(node.form.words().to_uppercase())]);
    *arguments = vec![ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(verbatim(text)))];
    true
}

fn window(spec: &mut ast::WindowSpec) {
    let Some(frame) = &mut spec.window_frame else { return };
    let FrameEnd { bound, exclusion: Some(exclusion) } = FrameEnd::of(frame) else { return };
    frame.end_bound = bound;
    let text = format!("{spec} {}", exclusion.words());
    *spec = ast::WindowSpec { window_name: Some(Ident::new(text)), partition_by: vec![], order_by: vec![], window_frame: None };
}

fn flattened(sets: Vec<Vec<Expr>>) -> Vec<Vec<Expr>> {
    let inner = |mut set: Vec<Expr>| match &mut set[..] {
        [Expr::GroupingSets(inner)] => flattened(std::mem::take(inner)),
        _ => vec![set],
    };
    sets.into_iter().flat_map(inner).collect()
}

/// In parentheses, ROLLUP and CUBE would be calls of functions.
fn grouping_sets(sets: &[Vec<Expr>]) -> String {
    let set = |set: &Vec<Expr>| match &set[..] {
        [nested @ (Expr::Rollup(_) | Expr::Cube(_))] => nested.to_string(),
        keys => format!("({})", list(keys)),
    };
    format!("GROUPING SETS ({})", list(sets.iter().map(set)))
}

fn locking(clause: &mut ast::LockClause) {
    let Locking { strength, relation, .. } = Locking::of(clause);
    let strength = match strength {
        Strength::KeyShare => "KEY SHARE",
        Strength::NoKeyUpdate => "NO KEY UPDATE",
        Strength::Share | Strength::Update => return,
    };
    let text = relation.map_or_else(|| strength.to_owned(), |relation| format!("{strength} OF {relation}"));
    clause.of = Some(ObjectName::from(vec![replacing(&format!("{} OF ", clause.lock_type), &text)]));
}

fn sample(clause: &mut ast::TableSample) {
    let Some(Sample { method, arguments, seed: Some(seed) }) = Sample::of(clause) else { return };
    let value = verbatim(format!("{method}{arguments} REPEATABLE ({seed})"));
    (clause.quantity, clause.seed) = (Some(ast::TableSampleQuantity { parenthesized: false, value, unit: None }), None);
}

/// An expression with the syntax of a call stands in FROM by itself. `value::type` does not have that syntax.
fn expression_in_from(expr: &Expr, alias: Option<ast::TableAlias>) -> TableFactor {
    let text = match expr {
        Expr::Cast { expr, data_type, .. } => format!("CAST({expr} AS {data_type})"),
        other => other.to_string(),
    };
    TableFactor::Table {
        name: ObjectName::from(vec![Ident::new(text)]),
        alias,
        args: None,
        with_hints: Vec::new(),
        version: None,
        with_ordinality: false,
        partitions: Vec::new(),
        json_path: None,
        sample: None,
        index_directives: Vec::new(),
        inheritance: None,
    }
}
