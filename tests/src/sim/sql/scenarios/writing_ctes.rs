//! Statements that reach one row at two places. The first change of the row wins, and the second place skips it.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::Layout;
use super::{Claim, Draw, Scenario, Script, Setting, Step, listing};

const ROWS: usize = 4;

struct WritingCtes {
    layout: Layout,
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(WritingCtes { layout: Layout::draw(setting, rng) })
}

impl Scenario for WritingCtes {
    fn schema(&self) -> Vec<String> {
        let columns = format!("id int, part int NOT NULL, log int[], PRIMARY KEY ({})", self.layout.key("id"));
        let mut schema = self.layout.create("twice", &columns);
        schema.push(format!("INSERT INTO twice SELECT g, g % 3, '{{}}' FROM generate_series(0, {}) g", ROWS - 1));
        schema
    }

    /// A second change would add the token again, or delete the row.
    fn next(&self, draw: &mut Draw) -> Script {
        let (id, token) = (draw.below(ROWS), draw.token());
        let update = format!("UPDATE twice SET log = log || {token} WHERE id = {id}");
        let second = if draw.chance(0.5) { update.clone() } else { format!("DELETE FROM twice WHERE id = {id}") };
        let step = Step::new(format!("WITH later AS ({second}) {update}"));
        draw.statement("change a row at two places", step.claim(Claim::Adds("twice", token)).claim(Claim::FindsRow))
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![listing("twice", "SELECT log FROM twice")]
    }
}
