//! Deeply nested forms of every kind of expression and query. Each gets its answer or `54001`, in time that grows with its text.

use anyhow::{Context, Result, bail, ensure};
use meridian_tests::process::Scratch;
use meridian_tests::wire::{Raw, process_usage, query};

/// A form that doubles at each level would take 2⁴⁰ steps.
const DEPTH: usize = 40;
const TOO_COMPLEX: &str = "54001";

const SETUP: &str = "SET statement_timeout = '20s'; CREATE TABLE t (id int PRIMARY KEY, x int); INSERT INTO t VALUES (1, 1);
    CREATE TYPE pair AS (a int, b int); CREATE TYPE flagged AS (a bool, b int); CREATE DOMAIN positive AS int CHECK (VALUE > 0)";

/// Runs a query with one column `x`, which must yield one row with this value or be refused with this SQLSTATE.
fn expect(client: &mut Raw, sql: &str, expected: &str) -> Result<()> {
    let outcome = client.outcome(&query(format!("SELECT x FROM ({sql}) s WHERE x::text = '{expected}'").as_bytes()))?;
    let (code, rows) = if expected == TOO_COMPLEX { (TOO_COMPLEX, 0) } else { ("", 1) };
    ensure!(outcome.code == code && outcome.rows == rows, "expected {expected}: {outcome:?}");
    Ok(())
}

/// `length` CTEs, each of which reads the one before it as `@`.
fn cte_chain(length: usize, form: &str) -> String {
    let ctes: String = (1..=length).map(|n| format!(", c{n} AS {}", form.replace('@', &format!("c{}", n - 1)))).collect();
    format!("WITH c0 AS (SELECT x - 1 AS x FROM t){ctes} SELECT x FROM c{length}")
}

fn forms(client: &mut Raw) -> Result<()> {
    for line in include_str!("nested_forms.txt").lines().filter(|line| !line.starts_with('#')) {
        let [kind, innermost, form, expected] = line.split(" | ").collect::<Vec<_>>()[..] else { bail!("not four fields: {line}") };
        let nested = (0..DEPTH).fold(innermost.to_owned(), |inner, _| form.replace('@', &inner));
        let sql = if kind == "expr" { format!("SELECT {nested} AS x FROM t") } else { nested };
        expect(client, &sql, expected).context(line)?;
    }
    Ok(())
}

fn ctes(client: &mut Raw) -> Result<()> {
    for (length, form, expected) in [
        (DEPTH, "(SELECT x + x AS x FROM @)", "0"),
        (DEPTH, "(SELECT a.x + b.x AS x FROM @ a, @ b)", "0"),
        (1_000, "(SELECT x + 1 AS x FROM @)", "1000"),
        (400, "MATERIALIZED (SELECT x + 1 AS x FROM @)", "400"),
        (200, "(SELECT (SELECT x + 1 FROM @) AS x)", "200"),
        (1_000, "MATERIALIZED (SELECT x + 1 AS x FROM @)", TOO_COMPLEX),
        (1_000, "(SELECT (SELECT x + 1 FROM @) AS x)", TOO_COMPLEX),
        (10_000, "(SELECT x FROM @)", TOO_COMPLEX),
    ] {
        expect(client, &cte_chain(length, form), expected).with_context(|| format!("{length} times {form}"))?;
    }
    let backwards = |length: usize| {
        let ctes: String = (1..=length).rev().map(|n| format!("c{n} AS (SELECT x + 1 AS x FROM c{}), ", n - 1)).collect();
        format!("WITH RECURSIVE {ctes}c0 AS (SELECT x - 1 AS x FROM t) SELECT x FROM c{length}")
    };
    expect(client, &backwards(DEPTH), "40")?;
    expect(client, &backwards(10_000), TOO_COMPLEX)
}

/// Each view reads the one before it twice, until the next one is refused.
fn doubling_views(client: &mut Raw) -> Result<()> {
    client.outcome(&query(b"CREATE VIEW v0 AS SELECT 1 AS x"))?;
    for n in 0..DEPTH {
        let sql = format!("CREATE VIEW v{} AS SELECT x FROM v{n} UNION SELECT x FROM v{n}", n + 1);
        let outcome = client.outcome(&query(sql.as_bytes()))?;
        if !outcome.code.is_empty() {
            ensure!(outcome.code == TOO_COMPLEX && n > 10, "{sql}: {outcome:?}");
            return expect(client, "SELECT x FROM v8", "1");
        }
    }
    bail!("{DEPTH} doubling views were not refused")
}

#[test]
fn nested_forms_are_answered_or_refused() -> Result<()> {
    let scratch = Scratch::new("bad-nesting")?;
    let (_server, port) = super::node(&scratch, 318, &[])?;
    let mut client = Raw::connect(port)?;
    let outcome = client.outcome(&query(SETUP.as_bytes()))?;
    ensure!(outcome.code.is_empty(), "{outcome:?}");
    forms(&mut client)?;
    ctes(&mut client)?;
    doubling_views(&mut client)?;
    let (resident, _) = process_usage(&scratch.path().join("data"))?;
    ensure!(resident < 1 << 30, "{resident} bytes after all forms");
    Ok(())
}
