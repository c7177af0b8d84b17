//! Blocks, some with DDL of their own, meet what other sessions have done to the catalog since they began: tables that were created or
//! dropped, new partitions, `TRUNCATE`. DDL on unrelated tables never conflicts.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Freshness, Kind, Scenario, Script, Setting, Step, listing};

/// Sessions below this number run DDL, each on a table of its own and on the shared ones.
const OWNERS: usize = 2;

struct Catalog;

pub fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Catalog)
}

fn change(draw: &mut Draw) -> Script {
    let table = format!("owned_{}", draw.session);
    let sets = |sql: String, value: &str| Step::new(sql).claim(Claim::Sets(table.clone(), value.into()));
    match draw.below(8) {
        0..=2 => draw
            .statement("create a table", sets(format!("CREATE TABLE IF NOT EXISTS {table} (id int PRIMARY KEY)"), "there"))
            .independent(),
        3..=5 => draw.statement("drop a table", sets(format!("DROP TABLE IF EXISTS {table}"), "42P01")).independent(),
        6 => draw.statement("truncate", Step::new("TRUNCATE emptied").claim(Claim::Clears("emptied"))),
        _ => {
            let token = draw.token();
            let create = Step::new(format!("CREATE TABLE growing_{token} PARTITION OF growing FOR VALUES IN ({token})"));
            let insert = Step::new(format!("INSERT INTO growing VALUES ({token})")).claim(Claim::Adds("growing", token));
            draw.block("add a partition", [create, insert])
        }
    }
}

fn read(draw: &mut Draw) -> Script {
    let (label, first) = match draw.chance(0.5) {
        true => ("read after own DDL", "CREATE TEMP TABLE scratch (a int) ON COMMIT DROP"),
        false => ("read after a query", "SELECT count(*) FROM anchor"),
    };
    let first = Step::new(first).pause(draw.millis(1, 500));
    if draw.chance(0.5) {
        let table = draw.pick(&["emptied", "growing"]);
        return draw.block(label, [first, Step::new(format!("SELECT id FROM {table}")).claim(Claim::Lists(table, Freshness::Snapshot))]);
    }
    let table = format!("owned_{}", draw.below(OWNERS));
    let query = Step::new(format!("SELECT 'there' FROM (SELECT count(*) FROM {table}) c"));
    draw.block(label, [first, query.claim(Claim::Reads(table, Freshness::Snapshot, Kind::StaleCatalog))]).expecting(&["42P01"])
}

impl Scenario for Catalog {
    fn schema(&self) -> Vec<String> {
        let tables = ["anchor (id int PRIMARY KEY)", "emptied (id int PRIMARY KEY)", "growing (id int) PARTITION BY LIST (id)"];
        tables.map(|table| format!("CREATE TABLE {table}")).into()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session < OWNERS {
            return change(draw).after(draw.millis(0, 200));
        }
        if draw.chance(0.6) {
            return read(draw);
        }
        let token = draw.token();
        draw.statement("insert", Step::new(format!("INSERT INTO emptied VALUES ({token})")).claim(Claim::Adds("emptied", token)))
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![listing("emptied", "SELECT id FROM emptied"), listing("growing", "SELECT id FROM growing")]
    }
}
