//! Rows that always exist change their primary key, partition or region while other sessions wait for them. A waiter follows the row; only
//! after a move to another partition or region may it get `40001` instead. It never finds nothing.

use std::sync::Arc;

use meridian_clock::Rng;
use rand::Rng as _;

use super::layout::{Layout, PARTS};
use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, index_audit, listing, numbers};

const ROWS: usize = 3;

struct MovedRows {
    layout: Layout,
    indexed: bool,
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(MovedRows { layout: Layout::draw(setting, rng), indexed: rng.random_bool(0.6) })
}

impl Scenario for MovedRows {
    fn schema(&self) -> Vec<String> {
        let columns = format!("id int, part int NOT NULL, name int, log int[], PRIMARY KEY ({})", self.layout.key("id"));
        let mut schema = self.layout.create("moving", &columns);
        schema.extend(self.indexed.then(|| "CREATE INDEX ON moving (name)".into()));
        schema.push(format!("INSERT INTO moving SELECT g, g % 3, g, '{{}}' FROM generate_series(0, {}) g", ROWS - 1));
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (name, token) = (draw.below(ROWS), draw.token());
        let update = |set: String| Step::new(format!("UPDATE moving SET {set} WHERE name = {name}"));
        let (label, step) = match draw.below(6) {
            0 => ("change the key", update(format!("id = {token}"))),
            1 | 2 => ("move", update(self.layout.move_to(draw.below(PARTS)))),
            3 => ("lock", Step::new(format!("SELECT id FROM moving WHERE name = {name} FOR {}", draw.pick(&["UPDATE", "SHARE"])))),
            _ => ("update", update(format!("log = log || {token}")).claim(Claim::Adds("moving", token))),
        };
        let script = draw.statement(label, step.claim(Claim::FindsRow));
        if self.layout.moves_rows() { script.expecting(&["40001"]) } else { script }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let count = format!("SELECT count(*) FROM moving HAVING count(*) <> {ROWS} OR count(DISTINCT name) <> {ROWS}");
        vec![
            listing("moving", "SELECT log FROM moving"),
            forbidden("audit of the number of rows", Kind::TornSnapshot, count),
            index_audit("moving", &format!("name IN ({})", numbers(ROWS))),
        ]
    }
}
