//! A primary key from a regional sequence stays unique (RS1) under explicit values, moves, `setval`, `RESTART` and conversions.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step, constraint_audit, listing, product_check};

/// Explicit keys lie below this, and the sequence keeps returning there.
const KEYS: usize = 12;

struct RegionalKeys;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(RegionalKeys)
}

fn change(draw: &mut Draw) -> Step {
    let (key, other, region, token) = (1 + draw.below(KEYS), 1 + draw.below(KEYS), draw.below(3), draw.token());
    let (value, conflict) = (if draw.chance(0.5) { key.to_string() } else { "DEFAULT".into() }, draw.pick(&["", "ON CONFLICT DO NOTHING"]));
    match draw.below(10) {
        0..=4 => Step::new(format!("INSERT INTO ticket VALUES ({value}, ARRAY[{token}]) {conflict}")).claim(Claim::Adds("ticket", token)),
        5 => Step::new(format!("UPDATE ticket SET crdb_region = 'region-{region}' WHERE id = {key}")),
        6 => Step::new(format!("UPDATE ticket SET id = {other} WHERE id = {key}")),
        7 => Step::new(format!("SELECT setval('ticket_id_seq', {key})")),
        _ => Step::new(format!("DELETE FROM ticket WHERE id IN ({key}, {other}) RETURNING log")).claim(Claim::Removes("ticket")),
    }
}

impl Scenario for RegionalKeys {
    fn schema(&self) -> Vec<String> {
        let schema = [
            "CREATE TABLE ticket (id serial PRIMARY KEY, log int[]) LOCALITY REGIONAL BY ROW",
            "INSERT INTO ticket (log) VALUES ('{}'), ('{}')",
            "ALTER TABLE ticket SET (regional_sequences = on)",
        ];
        schema.map(String::from).into()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let script = if draw.session == 0 && draw.chance(0.15) {
            let change = draw.pick(&["SEQUENCE ticket_id_seq RESTART", "TABLE ticket RESET (regional_sequences)"]);
            Script::autocommit(
                "alter the sequence",
                [format!("ALTER {change}"), "ALTER TABLE ticket SET (regional_sequences)".into()].map(Step::new),
            )
        } else {
            draw.mixed("change tickets", change)
        };
        // As with partitions, a statement that has waited for a moved row may fail at any level.
        script.expecting(&["23505", "40P01", "40001"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let duplicates = constraint_audit("ticket", "SELECT id FROM whole GROUP BY 1 HAVING count(*) > 1");
        vec![listing("ticket", "SELECT log FROM ticket"), duplicates, product_check("ticket")]
    }
}
