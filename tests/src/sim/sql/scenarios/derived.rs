//! `REFRESH MATERIALIZED VIEW` and `CREATE TABLE AS` beside steady writers. A copy has every write that was acknowledged before its
//! transaction began, and no writer is disturbed.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::Layout;
use super::{Claim, Draw, Freshness, Scenario, Script, Setting, Step, listing};

/// Rows that writers update.
const FIRST_ROWS: usize = 4;

struct Derived {
    layout: Layout,
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Derived { layout: Layout::draw(setting, rng) })
}

/// The statements that make a copy, and a query of it.
fn copy(draw: &mut Draw, label: &'static str, statements: &[&str], table: &str) -> Script {
    let list = Step::new(format!("SELECT log FROM {table}")).claim(Claim::Lists("source", Freshness::Transaction));
    let steps = statements.iter().map(|sql| Step::new(*sql)).chain([list]);
    let script = if draw.chance(0.6) { draw.block(label, steps) } else { Script::autocommit(label, steps) };
    script.after(draw.millis(50, 400))
}

impl Scenario for Derived {
    fn schema(&self) -> Vec<String> {
        let mut schema =
            self.layout.create("source", &format!("id int, part int NOT NULL, log int[], PRIMARY KEY ({})", self.layout.key("id")));
        schema.extend([
            format!("INSERT INTO source SELECT g, g % 3, '{{}}' FROM generate_series(0, {}) g", FIRST_ROWS - 1),
            "CREATE MATERIALIZED VIEW source_view AS SELECT id, log FROM source".into(),
            "CREATE UNIQUE INDEX ON source_view (id)".into(),
        ]);
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        match draw.session {
            0 => {
                let refresh = draw.pick(&["REFRESH MATERIALIZED VIEW source_view", "REFRESH MATERIALIZED VIEW CONCURRENTLY source_view"]);
                copy(draw, "refresh", &[refresh], "source_view")
            }
            1 => {
                let statements = ["DROP TABLE IF EXISTS source_copy", "CREATE TABLE source_copy AS SELECT id, log FROM source"];
                copy(draw, "create table as", &statements, "source_copy")
            }
            _ => {
                let token = draw.token();
                let sql = match draw.chance(0.4) {
                    true => format!("INSERT INTO source VALUES ({token}, {}, ARRAY[{token}])", token % 3),
                    false => format!("UPDATE source SET log = log || {token} WHERE id = {}", draw.below(FIRST_ROWS)),
                };
                draw.statement("write", Step::new(sql).claim(Claim::Adds("source", token)).claim(Claim::FindsRow))
            }
        }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![listing("source", "SELECT log FROM source")]
    }
}
