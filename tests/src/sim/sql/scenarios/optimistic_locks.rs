//! Optimistic locking by `xmin` and `ctid`: a client reads a row, and writes it back only if that column is unchanged. No write is lost.
//!
//! A table records `xmin` from the first statement that names it, so there are several tables, and they are first named beside open writers.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step, listing};

const TABLES: [&str; 6] = ["versioned_0", "versioned_1", "versioned_2", "versioned_3", "versioned_4", "versioned_5"];
/// A session uses one more table after this many scripts.
const TURNS_FOR_TABLE: usize = 3;

struct OptimisticLocks;

pub fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(OptimisticLocks)
}

impl Scenario for OptimisticLocks {
    fn schema(&self) -> Vec<String> {
        let create = |table: &str| {
            [format!("CREATE TABLE {table} (id int PRIMARY KEY, log int[])"), format!("INSERT INTO {table} VALUES (0, '{{}}')")]
        };
        TABLES.into_iter().flat_map(create).collect()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (table, token) = (TABLES[draw.turn / TURNS_FOR_TABLE % TABLES.len()], draw.token());
        let adds = |sql: String| Step::new(sql).claim(Claim::Adds(table, token));
        if draw.chance(0.5) {
            let update = adds(format!("UPDATE {table} SET log = log || {token} WHERE id = 0")).pause(draw.millis(20, 150));
            return draw.block("update", [update]);
        }
        let version = draw.pick(&["xmin", "xmin", "ctid"]);
        let read =
            format!("SELECT set_config('app.version', {version}::text, false), set_config('app.log', log::text, false) FROM {table}");
        let write = format!(
            "UPDATE {table} SET log = current_setting('app.log')::int[] || {token} WHERE {version}::text = current_setting('app.version')"
        );
        Script::autocommit("write back if unchanged", [Step::new(read).pause(draw.millis(0, 200)), adds(write)])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        TABLES.into_iter().map(|table| listing(table, &format!("SELECT log FROM {table}"))).collect()
    }
}
