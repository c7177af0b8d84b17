//! Sessions hold one exclusive lock each (on a row, on a table, or an advisory one), for long enough that its leaseholder can fail meanwhile.
//! They write elsewhere, so that nothing but the lock keeps two of them from committing together. Each holder also numbers its write by
//! what the holders before it have written, so a number that comes twice shows a holder that missed its predecessor's commit.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::Layout;
use super::{Claim, Draw, Kind, Level, Scenario, Script, Setting, Step, forbidden, listing, pick};

const ROWS: usize = 2;

#[derive(Clone, Copy, PartialEq)]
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
            "CREATE TABLE lock_log (id int PRIMARY KEY, name text, number int)".into(),
        ]);
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let target = draw.pick(self.targets);
        let (label, name, sql) = match target {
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
        let longest = draw.pick(&[1, 50, 50, 300, 2500]);
        let mut steps = vec![Step::new(sql).claim(Claim::Locks(name.clone())).pause(draw.millis(1, longest))];
        let token = draw.token();
        // Above READ COMMITTED, only LOCK TABLE comes before the snapshot.
        let row = match draw.level == Level::ReadCommitted || target == Target::Table {
            true => format!("SELECT {token}, '{name}', coalesce(max(number), 0) + 1 FROM lock_log WHERE name = '{name}'"),
            false => format!("VALUES ({token})"),
        };
        let write = Step::new(format!("INSERT INTO lock_log {row}")).claim(Claim::Adds("lock_log", token));
        match draw.below(6) {
            0 => {}
            // A rollback to a later savepoint keeps the lock.
            1 => steps.extend(write.undone()),
            _ => steps.push(write),
        }
        draw.block(label, steps)
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        let twice = "SELECT name, number, array_agg(id) FROM lock_log WHERE number > 0 GROUP BY name, number HAVING count(*) > 1";
        let audits =
            [listing("lock_log", "SELECT id FROM lock_log"), forbidden("audit of the holders' numbers", Kind::SharedLock, twice.into())];
        if last { audits.into() } else { Vec::new() }
    }
}
