//! Sessions hold one exclusive lock each (on a row, on a table, or an advisory one), for long enough that its leaseholder can fail meanwhile.
//! They write elsewhere, so that nothing but the lock keeps two of them from committing together.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::Layout;
use super::{Claim, Draw, Scenario, Script, Setting, Step, listing, pick};

const ROWS: usize = 2;

#[derive(Clone, Copy)]
enum Target {
    Row,
    Table,
    Advisory,
}

struct Locks {
    layout: Layout,
    targets: &'static [Target],
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    let choices: [&[Target]; 4] = [&[Target::Row], &[Target::Row], &[Target::Table], &[Target::Row, Target::Table, Target::Advisory]];
    Arc::new(Locks { layout: Layout::draw(setting, rng).unpartitioned(), targets: pick(rng, &choices) })
}

impl Scenario for Locks {
    fn schema(&self) -> Vec<String> {
        let mut schema = self.layout.create("locked_rows", "id int PRIMARY KEY, part int");
        schema.extend([
            format!("INSERT INTO locked_rows SELECT g, 0 FROM generate_series(0, {}) g", ROWS - 1),
            "CREATE TABLE locked_table (id int PRIMARY KEY)".into(),
            "CREATE TABLE lock_log (id int PRIMARY KEY)".into(),
        ]);
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (label, name, sql) = match draw.pick(self.targets) {
            Target::Row => {
                let (id, strength) = (draw.below(ROWS), draw.pick(&["UPDATE", "UPDATE", "NO KEY UPDATE"]));
                ("row lock", format!("row {id}"), format!("SELECT id FROM locked_rows WHERE id = {id} FOR {strength}"))
            }
            Target::Table => {
                let mode = draw.pick(&["ACCESS EXCLUSIVE", "EXCLUSIVE", "SHARE ROW EXCLUSIVE", "SHARE UPDATE EXCLUSIVE"]);
                ("table lock", "the table".into(), format!("LOCK TABLE locked_table IN {mode} MODE"))
            }
            Target::Advisory => ("advisory lock", "advisory key 77".into(), "SELECT pg_advisory_xact_lock(77)".into()),
        };
        let longest = draw.pick(&[50, 300, 2500]);
        let mut steps = vec![Step::new(sql).claim(Claim::Locks(name)).pause(draw.millis(1, longest))];
        let token = draw.token();
        let write = Step::new(format!("INSERT INTO lock_log VALUES ({token})")).claim(Claim::Adds("lock_log", token));
        match draw.below(6) {
            0 => {}
            // A rollback to a later savepoint keeps the lock.
            1 => steps.extend(write.undone()),
            _ => steps.push(write),
        }
        draw.block(label, steps)
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        last.then(|| listing("lock_log", "SELECT id FROM lock_log")).into_iter().collect()
    }
}
