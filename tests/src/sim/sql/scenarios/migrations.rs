//! Migrations that keep every row and value, in blocks and outside, beside writers.
//!
//! Each migration takes its strongest lock first and each writer touches one row, so PostgreSQL has no deadlock here.

use std::sync::Arc;

use meridian_clock::Rng;
use rand::Rng as _;

use super::{Claim, Draw, Scenario, Script, Setting, Step, listing};

/// Rows that writers update.
const FIRST_ROWS: usize = 3;

struct Migrations {
    /// ` PRIMARY KEY`, or nothing for a table with hidden row ids.
    key: &'static str,
    /// Sessions below this number migrate.
    migrators: usize,
}

pub fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Migrations { key: if rng.random_bool(0.75) { " PRIMARY KEY" } else { "" }, migrators: rng.random_range(1..=2) })
}

impl Migrations {
    fn create(&self) -> String {
        format!("CREATE TABLE migrated (id int{}, n int, log int[])", self.key)
    }

    fn migrate(&self, draw: &mut Draw) -> Script {
        let (create, own) = (self.create(), draw.session);
        let retype = format!("ALTER TABLE migrated ALTER COLUMN n TYPE {}", draw.pick(&["int", "bigint", "numeric"]));
        let add = format!("ALTER TABLE migrated ADD COLUMN IF NOT EXISTS extra_{own} int NOT NULL DEFAULT 7");
        let drop = format!("ALTER TABLE migrated DROP COLUMN IF EXISTS extra_{own}");
        let (label, statements): (_, Vec<&str>) = match draw.below(8) {
            0 | 1 => {
                let copy = "INSERT INTO migrated (id, n, log) SELECT id, n, log FROM migrated_old";
                ("swap the table", vec!["ALTER TABLE migrated RENAME TO migrated_old", &create, copy, "DROP TABLE migrated_old"])
            }
            2 | 3 => (
                "copy a column",
                vec![
                    "ALTER TABLE migrated ADD COLUMN copy int[]",
                    "UPDATE migrated SET copy = log",
                    "ALTER TABLE migrated DROP COLUMN log",
                    "ALTER TABLE migrated RENAME COLUMN copy TO log",
                ],
            ),
            4 | 5 => ("change a type", vec![&retype]),
            6 => ("add a column", vec![&add]),
            _ => ("drop a column", vec![&drop]),
        };
        let script = match statements[..] {
            [only] => draw.statement(label, Step::new(only)),
            _ => draw.block(label, statements.into_iter().map(Step::new)),
        };
        if draw.chance(0.1) { script.rolled_back() } else { script }
    }

    fn write(&self, draw: &mut Draw) -> Script {
        let token = draw.token();
        let (label, sql) = match draw.chance(0.6) {
            true => ("insert", format!("INSERT INTO migrated (id, n, log) VALUES ({token}, 0, ARRAY[{token}])")),
            false => ("update", format!("UPDATE migrated SET n = n + 1, log = log || {token} WHERE id = {}", draw.below(FIRST_ROWS))),
        };
        draw.statement(label, Step::new(sql).claim(Claim::Adds("migrated", token)).claim(Claim::FindsRow))
    }
}

impl Scenario for Migrations {
    fn schema(&self) -> Vec<String> {
        vec![self.create(), format!("INSERT INTO migrated SELECT g, 0, '{{}}' FROM generate_series(0, {}) g", FIRST_ROWS - 1)]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session < self.migrators { self.migrate(draw).after(draw.millis(50, 500)) } else { self.write(draw) }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![listing("migrated", "SELECT log FROM migrated")]
    }
}
