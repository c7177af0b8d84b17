//! Statements that must parse, print as text that means the same, and be refused where PostgreSQL refuses them.

use super::Source;
use super::*;

pub(super) fn parsed(sql: &str) -> Result<Statement> {
    let source = Source::new(sql);
    let tokens = lexer::statements(&source, &mut Vec::new())?.into_iter().next().unwrap_or_default();
    let mut parser = Parser::new(&source, &tokens, 0);
    let statement = parser.statement()?;
    if parser.peek().is_some() { parser.error() } else { Ok(statement) }
}

fn error(sql: &str) -> String {
    let e = parsed(sql).expect_err(sql);
    let position = e.more.as_ref().and_then(|m| m.position).map_or("-".into(), |p| p.to_string());
    format!("{} {} @{position}", e.code.as_str(), e.message)
}

/// The tree as text with all groupings in sight.
fn grouped(sql: &str) -> String {
    use sqlparser::ast::{Expr, SelectItem, SetExpr};
    fn show(e: &Expr) -> String {
        match e {
            Expr::BinaryOp { left, op, right } => format!("({} {op} {})", show(left), show(right)),
            Expr::UnaryOp { op, expr } => format!("({op} {})", show(expr)),
            Expr::Cast { expr, data_type, .. } => format!("({}::{data_type})", show(expr)),
            Expr::IsNull(e) => format!("({} IS NULL)", show(e)),
            Expr::Like { expr, pattern, .. } => format!("({} LIKE {})", show(expr), show(pattern)),
            Expr::Between { expr, low, high, .. } => format!("({} BETWEEN {} AND {})", show(expr), show(low), show(high)),
            Expr::AtTimeZone { timestamp, time_zone } => format!("({} AT TIME ZONE {})", show(timestamp), show(time_zone)),
            Expr::Prefixed { prefix, value } => format!("({prefix} {})", show(value)),
            Expr::Nested(e) => show(e),
            other => other.to_string(),
        }
    }
    match parsed(&format!("select {sql}")) {
        Ok(Statement::Query(q)) => match &*q.body {
            SetExpr::Select(s) => match &s.projection[..] {
                [SelectItem::UnnamedExpr(e)] => show(e),
                _ => "?".into(),
            },
            _ => "?".into(),
        },
        other => format!("{other:?}"),
    }
}

#[test]
fn operators_bind_as_in_postgresql() {
    for (sql, expected) in [
        ("1 + 2 * 3 - 4", "((1 + (2 * 3)) - 4)"),
        ("-2 ^ 2", "((- 2) ^ 2)"),
        ("- a::int", "(- (a::INT))"),
        ("a || b + c", "(a || (b + c))"),
        ("a = b or c and not d = e", "((a = b) OR (c AND (NOT (d = e))))"),
        ("a < b is null", "((a < b) IS NULL)"),
        ("a = b like c", "(a = (b LIKE c))"),
        ("a between 1 and 2 and b", "((a BETWEEN 1 AND 2) AND b)"),
        ("a @> b -> c = d", "(((a @> b) -> c) = d)"),
        ("@ a + b", "(@ (a + b))"),
        ("#%# a # b", "((#%# a) # b)"),
        ("a - b at time zone 'x'", "(a - (b AT TIME ZONE 'x'))"),
        ("a operator(pg_catalog.+) b * c", "(a OPERATOR(pg_catalog.+) (b * c))"),
        ("2 ^ 3 ^ 4", "((2 ^ 3) ^ 4)"),
        ("not a is null", "(NOT (a IS NULL))"),
    ] {
        assert_eq!(grouped(sql), expected, "{sql}");
    }
}

#[test]
fn statements_print_as_what_they_mean() {
    for sql in [
        "select",
        "select 1 as \"Select\", a value, b from t",
        "select distinct on (a, b) *, t.*, (f(x)).* from only t, s.u * as v (c, d)",
        "select a[1], b[2:3], c[:], (d).e[1].f, (array[[1, 2], [3, 4]])[1][2], $1[1]",
        "select f(), f(*), f(distinct a order by b desc nulls last), f(all a), f(a => 1, b := 2), f(a, variadic b), f(t.*)",
        "select percentile_cont(0.5) within group (order by a) filter (where b) over w from t window w as (partition by a order by b)",
        "select sum(a) over (w rows between 1 preceding and unbounded following exclude ties), sum(b) over (range current row exclude group) from t",
        "select a between symmetric b and c, a not between b and c, a not in (1, 2), a in (select 1), (a, b) in (values (1, 2))",
        "select a = any (b), a <> all (select 1), a like any (b), a not ilike all (c), a like b escape 'c', a similar to b",
        "select interval '1' day to second(3), interval(2) '1 day', date '2020-01-01', timestamp with time zone 'now', point '(1,2)', numeric(5,2) '1.5'",
        "select case a when 1 then 2 else 3 end, case when a then b end, cast(a as varchar(3)[]), a::numeric(10, -2), b::s.t, c::int array[3]",
        "select extract(year from a), trim(both from a), trim(leading 'x' from a), trim(a, b), position(a in b), overlay(a placing b from 1 for 2)",
        "select substring(a from 1 for 2), substring(a, 1, 2), substring(a similar b escape c), normalize(a, nfc), a is not nfd normalized",
        "select current_date, current_timestamp(3), current_schema, user, coalesce(a, b), nullif(a, b), greatest(a, b), row(1), row(), row(t.*, 1)",
        "select (a, b) overlaps (c, d), exists (select 1), not exists (select 1), array(select 1), ((select 1)), (select 1) + 1, ((select 1) + 1)",
        "select a collate \"C\", a is distinct from b, a is not unknown, a isnull, collation for (a), @@ a, a @#@ b, - - a, ~ -1",
        "select U&'d\\0061t\\+000061', E'a\\nb', N'x', B'101', X'1F', $$a'b$$, 'a''b'",
        "table t",
        "select 1 union all select 2 intersect select 3 except (select 4 order by 1 limit 1) order by 1 limit 5 offset 2 rows",
        "select * from t order by a fetch first 3 rows with ties for no key update of t, u nowait for key share skip locked",
        "select * from a join b on a.x = b.x left outer join c using (y) as z natural full join d cross join e, lateral (select 1) f",
        "select * from a join b join c on b.x = c.x on a.x = b.x, (a join b on true) as j, ((select 1) union (select 2)) as u (x)",
        "select * from generate_series(1, 3) with ordinality as g (a, b), rows from (f(1), g(2) as (a int, b text)) as r, f() as (a int), unnest(a, b) u",
        "select * from t tablesample bernoulli (10) repeatable (5), u as v tablesample system (a + 1) repeatable (b)",
        "select a from t group by distinct rollup (a, (b, c)), cube (d), grouping sets ((), a, (b, c), rollup (e)), () having true",
        "with recursive a (x) as materialized (select 1 union select x + 1 from a) search depth first by x set s cycle x set c to 'y' default 'n' using p select * from a",
        "with a as not materialized (insert into t values (1) returning *) select * from a order by 1 using >",
        "insert into t as u (a, b[1], c.d) overriding system value values (1, default) on conflict (a, lower(b) text_ops) where c do update set a = excluded.a where true returning *",
        "insert into t default values on conflict do nothing",
        "insert into t (select 1)",
        "update only t as u set a = 1, (b, c) = (2, 3), d[1:2] = e, f = default from v where u.x = v.x returning u.a as b",
        "update t set a = 1 where current of c",
        "delete from t using u, v where t.a = u.a returning t.*",
        "merge into t using (select 1 as a) s on t.a = s.a when matched and t.b then update set b = 1 when matched then delete \
         when not matched then insert (a) values (s.a) when not matched then do nothing",
    ] {
        let tree = parsed(sql).unwrap_or_else(|e| panic!("{sql}: {e} {:?}", e.more));
        let stored = matches!(tree, Statement::Query(_));
        let text = tree.to_string();
        if stored {
            let again = parsed(&text).unwrap_or_else(|e| panic!("{text}: {e} {:?}", e.more));
            assert_eq!(again.to_string(), text, "{sql}");
        }
    }
}

#[test]
fn errors_are_postgresqls() {
    for (sql, expected) in [
        ("select a from", "42601 syntax error at end of input @14"),
        ("select 1 < 2 < 3", "42601 syntax error at or near \"<\" @14"),
        ("select a b c", "42601 syntax error at or near \"c\" @12"),
        ("select from t where", "42601 syntax error at end of input @20"),
        ("select (1, )", "42601 syntax error at or near \")\" @12"),
        ("select 1 limit 1, 2", "42601 LIMIT #,# syntax is not supported @10"),
        ("(select 1 order by 1) order by 1", "42601 multiple ORDER BY clauses not allowed @23"),
        ("select user.a", "42601 syntax error at or near \".\" @12"),
        ("select left", "42601 syntax error at end of input @12"),
        ("select xmlelement(name a)", "0A000 XMLELEMENT is not supported @8"),
        ("select sum(a) over (rows between unbounded following and current row)", "42P20 frame start cannot be UNBOUNDED FOLLOWING @34"),
        ("insert into t values (1", "42601 syntax error at end of input @24"),
        ("update t set", "42601 syntax error at end of input @13"),
        ("merge into t using s on true", "42601 syntax error at end of input @29"),
        ("select f(distinct)", "42601 syntax error at or near \")\" @18"),
    ] {
        assert_eq!(error(sql), expected, "{sql}");
    }
}

#[test]
fn long_and_deep_texts_end() {
    let long = format!("select {} 1", "1 + ".repeat(5000));
    parsed(&long).unwrap();
    // What looks like a query or an expression only behind the last parenthesis is read once all the same.
    let deep = format!("select {}select 1{} + 1", "(".repeat(500), ")".repeat(500));
    parsed(&deep).unwrap();
    let calls = format!("select {}'a'{}", "substring(".repeat(300), ", 1)".repeat(300));
    parsed(&calls).unwrap();
    assert!(error(&format!("select {}1", "(".repeat(10_000))).starts_with("54001"));
}
