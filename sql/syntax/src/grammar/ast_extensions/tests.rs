//! The invariants AX1 to AX4 of the module.

use std::ops::ControlFlow;

use sqlparser::ast::{self, ColumnDef, DataType, SetExpr, Statement, TableFactor, Visit, WindowFrame, WindowFrameUnits};

use super::*;
use crate::grammar::names::object;
use crate::grammar::tests::parsed;
use crate::grammar::walk;

const SPAN: Span = Span::empty();

fn column(name: &str) -> Expr {
    Expr::Identifier(Ident::new(name))
}

fn query(sql: &str) -> ast::Query {
    match parsed(sql) {
        Ok(Statement::Query(query)) => *query,
        other => panic!("{sql}: {other:?}"),
    }
}

fn expressions(tree: &impl Visit) -> Vec<Expr> {
    let mut found = Vec::new();
    let _: ControlFlow<()> = walk::visit_expressions(tree, |expr| {
        found.push(expr.clone());
        ControlFlow::Continue(())
    });
    found
}

/// One node of each variant, with `operand` as its subexpression.
fn expr_nodes<E: Clone>(operand: E, name: &Ident) -> Vec<ExprNode<'_, E>> {
    vec![
        ExprNode::PrefixOperator { name: "@#@", operand: operand.clone() },
        ExprNode::PrefixOperator { name: "pg_catalog.-", operand: operand.clone() },
        ExprNode::SymmetricBound { low: operand.clone() },
        ExprNode::Variadic { argument: operand.clone() },
        ExprNode::DistinctGrouping { first: operand.clone() },
        ExprNode::CurrentOf { cursor: name },
        ExprNode::CurrentRow { cursor: "it's", table: u32::MAX, key: vec!["1", ""] },
        ExprNode::CurrentRow { cursor: "c", table: 1, key: Vec::new() },
        ExprNode::RowKey,
        ExprNode::Assignment { target: Cow::Owned(object(name.clone())), value: operand },
    ]
}

#[test]
fn expression_nodes_round_trip() {
    let name = Ident::new("c");
    let nested = ExprNode::PrefixOperator { name: "!!", operand: column("a") }.into_expr(SPAN);
    for operand in [column("a"), Expr::Tuple(vec![column("a"), column("b")]), nested] {
        for (built, expected) in expr_nodes(operand.clone(), &name).into_iter().zip(expr_nodes(&operand, &name)) {
            assert_eq!(ExprNode::of(&built.into_expr(SPAN)), Some(expected));
        }
    }
}

#[test]
fn rows_from_round_trips() {
    let call = column("f");
    let columns = [ColumnDef { name: Ident::new("a"), data_type: DataType::Text, options: Vec::new() }];
    let lists = [&columns[..], &columns[..0]];
    let built = RowsFrom { functions: lists.map(|list| RowsFromFunction { call: call.clone(), columns: Cow::Borrowed(list) }).into() };
    let expected = RowsFrom { functions: lists.map(|list| RowsFromFunction { call: &call, columns: Cow::Borrowed(list) }).into() };
    let (name, arguments) = built.into_call(SPAN);
    assert_eq!(RowsFrom::of(&name, &arguments), Some(expected));
}

#[test]
fn frame_ends_round_trip() {
    use WindowFrameBound::{CurrentRow, Following, Preceding};
    let read = |end: FrameEnd| {
        FrameEnd::of(&WindowFrame { units: WindowFrameUnits::Rows, start_bound: Preceding(None), end_bound: end.into_bound() })
    };
    let offset = Some(Box::new(ExprNode::PrefixOperator { name: "!!", operand: column("n") }.into_expr(SPAN)));
    for exclusion in [None, Some(Exclusion::CurrentRow), Some(Exclusion::Group), Some(Exclusion::Ties)] {
        for bound in [CurrentRow, Preceding(None), Following(None), Preceding(offset.clone()), Following(offset.clone())] {
            let end = FrameEnd { bound: Some(bound), exclusion };
            assert_eq!(read(end.clone()), end);
        }
        assert_eq!(read(FrameEnd { bound: None, exclusion }), FrameEnd { bound: exclusion.map(|_| CurrentRow), exclusion });
    }
}

#[test]
fn search_and_cycle_round_trip_through_the_tree_and_its_text() {
    let values = MarkValues { cycle: column("yes"), default: column("no") };
    let names = [Ident::new("a"), Ident::with_quote('"', "B")];
    for (order, count, values) in [(SearchOrder::BreadthFirst, 1, None), (SearchOrder::DepthFirst, 2, Some(values))] {
        let search = Search { order, by: names[..count].to_vec(), set: Ident::new("s"), span: SPAN };
        let cycle = Cycle { columns: names[..count].to_vec(), mark: Ident::new("m"), values, path: Ident::new("p"), span: SPAN };
        let mut tree = query("select 1 from t");
        assert_eq!((Search::of(&tree), Cycle::of(&tree)), (None, None));
        search.clone().attach(&mut tree);
        cycle.clone().attach(&mut tree);
        for tree in [query(&tree.to_string()), tree] {
            assert_eq!(Search::of(&tree).map(|read| Search { span: SPAN, ..read }).as_ref(), Some(&search));
            assert_eq!(Cycle::of(&tree).map(|read| Cycle { span: SPAN, ..read }).as_ref(), Some(&cycle));
        }
    }
}

#[test]
fn locking_clauses_round_trip() {
    let name = Ident::new("t");
    for strength in [Strength::KeyShare, Strength::Share, Strength::NoKeyUpdate, Strength::Update] {
        for (relation, nonblock) in [(None, None), (Some(&name), Some(NonBlock::SkipLocked))] {
            let locking = Locking { strength, relation, nonblock };
            assert_eq!(Locking::of(&locking.into_clause(SPAN)), locking);
        }
    }
}

fn steps<E: Clone>(a: E, b: E, name: &Ident) -> Vec<Step<'_, E>> {
    vec![
        Step::Field { name },
        Step::Element { index: a.clone() },
        Step::Slice { lower: Some(a), upper: Some(b.clone()) },
        Step::Slice { lower: None, upper: Some(b) },
        Step::Slice { lower: None, upper: None },
    ]
}

#[test]
fn assignment_paths_round_trip() {
    let (name, field, a, b) = (Ident::new("c"), Ident::new("f"), column("a"), column("b"));
    let mut target = object(name.clone());
    target.0.extend(steps(a.clone(), b.clone(), &field).into_iter().map(|step| step.into_part(SPAN)));
    assert_eq!(AssignmentPath::of(&target), Some(AssignmentPath { name: &name, steps: steps(&a, &b, &field) }));
}

#[test]
fn arbiters_round_trip() {
    let name = object(Ident::new("k"));
    assert_eq!(Arbiter::of(&Arbiter::Constraint { name: &name }.into_target()), Arbiter::Constraint { name: &name });
    // A predicate with the shape of the carrier.
    let row = Expr::Tuple(vec![Expr::Tuple(vec![column("x")]), column("y")]);
    for elements in [vec![column("a"), column("b")], vec![column("a"), Expr::Nested(Box::new(column("b")))]] {
        for predicate in [None, Some(&row)] {
            let target = Arbiter::Index { elements: Cow::Borrowed(&elements), predicate: predicate.cloned() }.into_target();
            assert_eq!(Arbiter::of(&target), Arbiter::Index { elements: Cow::Borrowed(&elements), predicate });
        }
    }
}

#[test]
fn samples_round_trip() {
    let method = object(Ident::new("system"));
    for seed in [None, Some(Expr::Value(ast::Value::Null.with_empty_span())), Some(column("a"))] {
        let sample = Sample { method: &method, arguments: Cow::Owned(FunctionArguments::None), seed: seed.map(Cow::Owned) };
        assert_eq!(Sample::of(&sample.clone().into_sample()), Some(sample));
    }
}

#[test]
fn merge_overriding_round_trips() {
    for (clause, expected) in
        [("", None), ("overriding system value", Some(InsertOverriding::System)), ("overriding user value", Some(InsertOverriding::User))]
    {
        let sql = format!("merge into t using s on true when not matched then insert {clause} values (1)");
        let Ok(Statement::Merge(merge)) = parsed(&sql) else { panic!("{sql}") };
        let ast::MergeAction::Insert(insert) = &merge.clauses[0].action else { panic!("{sql}") };
        assert_eq!(MergeOverriding::of(insert).map(|read| read.kind), expected);
    }
}

#[test]
fn names_are_not_read_as_tags() {
    for sql in [r#"select "ROW KEY", U&"ROW KEY", "VARIADIC", ASSIGNED"#, r#"select f("VARIADIC"), a between "SYMMETRIC" and b"#] {
        assert!(expressions(&query(sql)).iter().all(|expr| ExprNode::of(expr).is_none()), "{sql}");
    }

    let tree = query(r#"select 1 from "ROWS FROM"(f()) for update of "KEY SHARE""#);
    let relation = Ident::with_quote('"', "KEY SHARE");
    assert_eq!(Locking::of(&tree.locks[0]), Locking { strength: Strength::Update, relation: Some(&relation), nonblock: None });
    let SetExpr::Select(select) = &*tree.body else { panic!("{tree}") };
    let TableFactor::Table { name, args: Some(arguments), .. } = &select.from[0].relation else { panic!("{tree}") };
    assert_eq!(RowsFrom::of(name, &arguments.args), None);
}

#[test]
fn text_cannot_fill_a_carrier_with_other_contents() {
    for settings in ["cycle = 1", "cycle = ((a), m, p, 1)", "search depth = ((a + 1), s)", "search depth = ((a), s, t)"] {
        let error = parsed(&format!("select 1 from t settings {settings}")).expect_err(settings);
        assert_eq!(error.code.as_str(), "42601", "{settings}");
    }
}

#[test]
fn visitors_reach_subexpressions() {
    for sql in [
        "select @#@ $1, operator(pg_catalog.-) $2",
        "select a between symmetric $1 and b, f(variadic $2)",
        "select 1 from t group by distinct $1, $2",
        "select 1 from rows from (f($1), g($2) as (a int))",
        "select sum(a) over (rows between $1 preceding and $2 following exclude ties)",
        "select 1 from t settings cycle = ((a), m, p, $1, $2)",
        "select 1 from t tablesample system ($1) repeatable ($2 + 1)",
        "update t set a[$1] = 1, b[:$2] = c",
        "insert into t values (1) on conflict (f($1)) where $2 do nothing",
    ] {
        let visited: Vec<String> = expressions(&parsed(sql).expect(sql)).iter().map(Expr::to_string).collect();
        assert!(["$1", "$2"].iter().all(|parameter| visited.iter().any(|text| text == parameter)), "{sql}: {visited:?}");
    }

    let mut target = object(Ident::new("a"));
    target.0.push(Step::Element { index: column("i") }.into_part(SPAN));
    let visited = expressions(&ExprNode::Assignment { target: Cow::Owned(target), value: column("v") }.into_expr(SPAN));
    assert!(visited.contains(&column("i")) && visited.contains(&column("v")), "{visited:?}");
}

/// Queries, and their text in the catalog of a cluster at version 7.
const STORED: [(&str, &str); 10] = [
    (
        "select a between symmetric 1 and 2, concat(variadic array[a]), operator(pg_catalog.-) a, !! b from t group by distinct a, b",
        "SELECT a BETWEEN SYMMETRIC 1 AND 2, concat(VARIADIC ARRAY[a]), OPERATOR(pg_catalog.-) a, !! b FROM t GROUP BY DISTINCT a, b",
    ),
    (
        "select a from t for no key update of t nowait for key share",
        "SELECT a FROM t FOR UPDATE OF NO KEY UPDATE.t NOWAIT FOR SHARE OF KEY SHARE",
    ),
    (
        "select sum(a) over (rows between 1 preceding and 2 following exclude ties)",
        "SELECT sum(a) OVER (ROWS BETWEEN 1 PRECEDING AND EXCLUDE TIES FOLLOWING 2 FOLLOWING)",
    ),
    (
        "select sum(a) over (rows 1 preceding exclude group)",
        "SELECT sum(a) OVER (ROWS BETWEEN 1 PRECEDING AND EXCLUDE GROUP CURRENT ROW FOLLOWING)",
    ),
    (
        "select sum(a) over (rows between 2 preceding and 1 preceding exclude current row)",
        "SELECT sum(a) OVER (ROWS BETWEEN 2 PRECEDING AND EXCLUDE CURRENT ROW PRECEDING 1 FOLLOWING)",
    ),
    (
        "select sum(a) over (rows between current row and unbounded following exclude ties)",
        "SELECT sum(a) OVER (ROWS BETWEEN CURRENT ROW AND EXCLUDE TIES UNBOUNDED FOLLOWING FOLLOWING)",
    ),
    (
        "select 1 from t tablesample system (10) repeatable (1 + 1), t u tablesample bernoulli (5) repeatable (3)",
        "SELECT 1 FROM t TABLESAMPLE system(10) FILTER (WHERE 1 + 1), t u TABLESAMPLE bernoulli(5) REPEATABLE (3)",
    ),
    ("select 1 from rows from (f(1, 2), g(1, 3)) r", "SELECT 1 FROM ROWS FROM(f(1, 2), g(1, 3)) r"),
    (
        "with recursive w (x, y) as (select x from w) search depth first by x set s cycle x, y set c to 'y' default 'n' using p select 1",
        "WITH RECURSIVE w (x, y) AS (SELECT x FROM w SETTINGS SEARCH DEPTH = ((x), s), CYCLE = ((x, y), c, p, 'y', 'n')) SELECT 1",
    ),
    (
        "with recursive w (x, y) as (select x from w) search breadth first by x, y set s cycle x set c using p select 1",
        "WITH RECURSIVE w (x, y) AS (SELECT x FROM w SETTINGS SEARCH BREADTH = ((x, y), s), CYCLE = ((x), c, p)) SELECT 1",
    ),
];

#[test]
fn stored_text_is_unchanged_and_parses_to_the_same_tree() {
    for (sql, stored) in STORED {
        assert_eq!(query(sql).to_string(), stored);
        assert_eq!(query(stored), query(sql), "{stored}");
    }
}
