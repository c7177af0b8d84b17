//! A foreign key with any actions, immediate or deferred, while parents go and change their keys, and children change keys, partitions
//! and parents. In some runs one session keeps dropping the constraint and adding it again.

use std::sync::Arc;

use meridian_clock::Rng;
use rand::Rng as _;

use super::layout::{Layout, PARTS};
use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, index_audit, listing, numbers, pick, product_check};

/// Values of the parents' key. Parent 0 is the children's default and is never changed.
const PARENTS: usize = 6;
/// Values of the children's key.
const CHILDREN: usize = 8;
const ACTIONS: [&str; 7] = ["CASCADE", "CASCADE", "CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT", "NO ACTION"];

struct ForeignKeys {
    parent: Layout,
    child: Layout,
    /// The referenced column: the primary key or a unique one.
    target: &'static str,
    on_delete: &'static str,
    on_update: &'static str,
    deferred: bool,
    /// `INDEX` or `UNIQUE INDEX` on the referencing column.
    index: Option<&'static str>,
    /// Whether session 0 drops and adds the constraint.
    added_late: bool,
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(ForeignKeys {
        parent: Layout::draw(setting, rng).unpartitioned(),
        child: Layout::draw(setting, rng),
        target: pick(rng, &["id", "id", "code"]),
        on_delete: pick(rng, &ACTIONS),
        on_update: pick(rng, &ACTIONS),
        deferred: rng.random_bool(0.25),
        index: pick(rng, &[None, Some("INDEX"), Some("UNIQUE INDEX")]),
        added_late: rng.random_bool(0.3),
    })
}

impl ForeignKeys {
    fn add_constraint(&self) -> String {
        let ForeignKeys { target, on_delete, on_update, .. } = self;
        let deferral = if self.deferred { " DEFERRABLE INITIALLY DEFERRED" } else { "" };
        let actions = format!("ON DELETE {on_delete} ON UPDATE {on_update}{deferral}");
        format!("ALTER TABLE child ADD CONSTRAINT child_parent FOREIGN KEY (p) REFERENCES parent ({target}) {actions}")
    }

    fn orphans(&self) -> Script {
        let tables = "WITH c AS MATERIALIZED (SELECT * FROM child), ps AS MATERIALIZED (SELECT * FROM parent)";
        let enforced = " AND EXISTS (SELECT FROM pg_constraint WHERE conname = 'child_parent' AND convalidated)";
        let enforced = if self.added_late { enforced } else { "" };
        let query = format!("{tables} SELECT id, p FROM c WHERE p IS NOT NULL AND p NOT IN (SELECT {} FROM ps){enforced}", self.target);
        forbidden("audit for orphans", Kind::BrokenConstraint, query)
    }

    fn migrate(&self, draw: &mut Draw) -> Script {
        let repair = Step::new(format!("UPDATE child SET p = NULL WHERE p NOT IN (SELECT {} FROM parent)", self.target));
        let (drop, add) = (Step::new("ALTER TABLE child DROP CONSTRAINT IF EXISTS child_parent"), self.add_constraint());
        let mut steps = match draw.below(3) {
            0 => vec![drop, repair, Step::new("BEGIN"), Step::new(add).pause(draw.millis(0, 300)), Step::new("COMMIT")],
            1 if !self.child.is_partitioned() => {
                vec![drop, Step::new(add + " NOT VALID"), repair, Step::new("ALTER TABLE child VALIDATE CONSTRAINT child_parent")]
            }
            _ => vec![drop, repair, Step::new(add)],
        };
        steps.push(self.orphans().steps.swap_remove(0).pause(draw.millis(200, 800)));
        Script::autocommit("add the foreign key", steps)
    }

    fn change(&self, draw: &mut Draw) -> Step {
        let (key, other_key, target) = (1 + draw.below(PARENTS - 1), 1 + draw.below(PARENTS - 1), self.target);
        let (child, token) = (draw.below(CHILDREN), draw.token());
        match draw.below(14) {
            0..=2 => Step::new(format!("INSERT INTO parent VALUES ({key}, 0, {key}, ARRAY[{token}]) ON CONFLICT DO NOTHING"))
                .claim(Claim::Adds("parent", token)),
            3 | 4 => Step::new(format!("DELETE FROM parent WHERE {target} = {key} RETURNING log")).claim(Claim::Removes("parent")),
            5 => Step::new(format!("UPDATE parent SET id = {other_key}, code = {other_key} WHERE {target} = {key}")),
            6..=8 => {
                let row = format!("{child}, {}, {key}, ARRAY[{token}]", draw.below(PARTS));
                Step::new(format!("INSERT INTO child VALUES ({row}) ON CONFLICT DO NOTHING")).claim(Claim::Adds("child", token))
            }
            9 => Step::new(format!("UPDATE child SET id = {token} WHERE p = {key} AND id = (SELECT min(id) FROM child WHERE p = {key})")),
            10 => Step::new(format!("UPDATE child SET {} WHERE p = {key}", self.child.move_to(draw.below(PARTS)))),
            11 => Step::new(format!("UPDATE child SET p = {key} WHERE id = {child}")),
            12 => Step::new(format!("UPDATE parent SET {} WHERE {target} = {key}", self.parent.move_to(draw.below(PARTS)))),
            _ => Step::new(format!("DELETE FROM child WHERE id = {child} RETURNING log")).claim(Claim::Removes("child")),
        }
    }
}

impl Scenario for ForeignKeys {
    fn schema(&self) -> Vec<String> {
        let mut schema = self.parent.create("parent", "id int PRIMARY KEY, part int NOT NULL, code int NOT NULL UNIQUE, log int[]");
        let columns = format!("id int, part int NOT NULL, p int DEFAULT 0, log int[], PRIMARY KEY ({})", self.child.key("id"));
        schema.extend(self.child.create("child", &columns));
        schema.extend(self.index.map(|index| format!("CREATE {index} ON child ({})", self.child.key("p"))));
        schema.push(self.add_constraint());
        schema.push(format!("INSERT INTO parent SELECT g, 0, g, '{{}}' FROM generate_series(0, {}) g", PARENTS - 1));
        schema.push("INSERT INTO child SELECT g, g % 3, g, '{}' FROM generate_series(1, 3) g".into());
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let script = match self.added_late && draw.session == 0 {
            true => self.migrate(draw),
            false => draw.mixed("change parents and children", |draw| self.change(draw)),
        };
        let script = script.expecting(&["23503", "23505", "40P01"]);
        if self.parent.moves_rows() || self.child.moves_rows() { script.expecting(&["40001"]) } else { script }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        // Orphans disappear when their parent comes back, so they are looked for most often.
        let mut audits = vec![self.orphans(), self.orphans(), self.orphans(), listing("parent", "SELECT log FROM parent")];
        audits.push(product_check("child"));
        // A cascade does not say which children it has deleted.
        audits.extend((self.on_delete != "CASCADE").then(|| listing("child", "SELECT log FROM child")));
        audits.extend(self.index.map(|_| index_audit("child", &format!("p IN ({})", numbers(PARENTS)))));
        audits
    }
}
