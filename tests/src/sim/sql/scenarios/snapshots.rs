//! Statements that read twice, or read and write, and must do both in one snapshot, also after a lock wait: rows go from a queue to an
//! archive, and money between two tables.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, listing};

const ACCOUNTS: usize = 3;
const BALANCE: usize = 100;

struct Snapshots;

pub fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Snapshots)
}

fn archive(draw: &mut Draw) -> Script {
    let copy = "INSERT INTO archive SELECT id FROM queue";
    match draw.below(4) {
        0 | 1 => draw.statement("archive by a second read", Step::new(format!("WITH d AS (DELETE FROM queue) {copy}"))),
        2 => {
            let sql = "WITH d AS (DELETE FROM queue RETURNING id) INSERT INTO archive SELECT id FROM d";
            draw.statement("archive what is returned", Step::new(sql))
        }
        _ => draw.block("archive under a table lock", ["LOCK TABLE queue", copy, "TRUNCATE queue"].map(Step::new)),
    }
}

fn enqueue(draw: &mut Draw) -> Script {
    let mut steps = Vec::new();
    steps.extend(draw.chance(0.7).then(|| Step::new("UPDATE queue SET n = n + 1")));
    for _ in 0..=draw.below(2) {
        let token = draw.token();
        steps.push(Step::new(format!("INSERT INTO queue VALUES ({token}, 0)")).claim(Claim::Adds("queue", token)));
    }
    draw.block("enqueue", steps)
}

fn transfer(draw: &mut Draw) -> Script {
    let amount = draw.pick(&[-7, -3, 2, 5]);
    let debit = format!("UPDATE checking SET balance = balance - ({amount}) WHERE id = {}", draw.below(ACCOUNTS));
    let credit = format!("UPDATE savings SET balance = balance + ({amount}) WHERE id = {}", draw.below(ACCOUNTS));
    match draw.below(3) {
        0 => draw.block("transfer", [debit, credit].map(|sql| Step::new(sql).claim(Claim::FindsRow))),
        1 => draw.statement("transfer in one statement", Step::new(format!("WITH d AS ({debit}) {credit}")).claim(Claim::FindsRow)),
        _ => {
            let touch = format!("UPDATE checking SET balance = balance WHERE id = {} RETURNING id", draw.below(ACCOUNTS));
            let sql = format!("WITH u AS ({touch}) SELECT total FROM u, ({}) t", wrong_total());
            draw.statement("sum after a lock wait", Step::new(sql).claim(Claim::Empty(Kind::TornSnapshot)))
        }
    }
}

fn wrong_total() -> String {
    let total = "(SELECT sum(balance) FROM checking) + (SELECT sum(balance) FROM savings)";
    format!("SELECT total FROM (SELECT {total} AS total) s WHERE total <> {}", 2 * ACCOUNTS * BALANCE)
}

impl Scenario for Snapshots {
    fn schema(&self) -> Vec<String> {
        let mut schema = vec!["CREATE TABLE queue (id int PRIMARY KEY, n int)".to_owned(), "CREATE TABLE archive (id int)".to_owned()];
        for table in ["checking", "savings"] {
            schema.push(format!("CREATE TABLE {table} (id int PRIMARY KEY, balance int)"));
            schema.push(format!("INSERT INTO {table} SELECT g, {BALANCE} FROM generate_series(0, {}) g", ACCOUNTS - 1));
        }
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let session = draw.session;
        let script = match session {
            0 => archive(draw).after(draw.millis(0, 200)),
            _ if draw.chance(0.5) => enqueue(draw),
            _ => transfer(draw),
        };
        script.expecting(&["40P01"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        // A row may be archived twice: in PostgreSQL too, if an earlier statement with an unknown outcome is still committing.
        let rows = listing("queue", "SELECT id FROM queue UNION SELECT id FROM archive");
        vec![rows, forbidden("audit of the total", Kind::TornSnapshot, wrong_total())]
    }
}
