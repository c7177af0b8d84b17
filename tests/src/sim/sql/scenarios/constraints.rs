//! One table with a random choice of constraints and indexes, under DML that changes every key.

use std::sync::Arc;

use meridian_clock::Rng;
use rand::Rng as _;

use super::layout::{Layout, PARTS};
use super::{Claim, Draw, Scenario, Script, Setting, Step, constraint_audit, index_audit, listing, numbers, pick, product_check};

/// Values of `id`, `k` and `email`: few, so that writers collide.
const KEYS: usize = 10;
/// Values in `tags` and `doc`, and rooms.
const TAGS: usize = 3;
/// A key in another order than that of bytes: `e1`, `E1`, `e2`, …
const SWEDISH_EMAIL: &str = "email COLLATE \"sv-x-icu\"";

struct Constraints {
    layout: Layout,
    /// How the unique constraint on `k` is deferred; empty if it is not.
    deferral: &'static str,
    /// Whether `lower(email)` is unique where `n > 0`; otherwise it has a plain expression index.
    partial_unique: bool,
    inverted: bool,
    /// Whether there are covering indexes: one with INCLUDE, and one with ICU's sort keys.
    covering: bool,
    exclusion: bool,
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    let layout = Layout::draw(setting, rng);
    // A table that is REGIONAL BY ROW refuses deferrable keys and exclusion constraints.
    let by_row = layout == Layout::RegionalByRow;
    let deferral = pick(rng, &["", "", " DEFERRABLE", " DEFERRABLE INITIALLY DEFERRED"]);
    Arc::new(Constraints {
        layout,
        deferral: if by_row { "" } else { deferral },
        partial_unique: rng.random_bool(0.5),
        inverted: rng.random_bool(0.5),
        covering: rng.random_bool(0.5),
        exclusion: rng.random_bool(0.5) && !layout.is_partitioned() && !by_row,
    })
}

/// A value for a column that is not a part of the primary key.
fn value(column: &str, draw: &mut Draw) -> String {
    match column {
        "k" if draw.chance(0.1) => "NULL".into(),
        "k" => draw.below(KEYS).to_string(),
        "email" => format!("'{}{}'", draw.pick(&["e", "E"]), draw.below(KEYS)),
        "tags" => format!("ARRAY[{}, {}]", draw.below(TAGS), draw.below(TAGS)),
        "doc" => format!("'{{\"a\": {}}}'", draw.below(TAGS)),
        "during" => {
            let start = draw.below(12);
            format!("int4range({start}, {})", start + 1 + draw.below(3))
        }
        _ => draw.below(TAGS).to_string(),
    }
}

/// A row that collides with no old one, and only by its booking with the rows that other sessions insert at about the same time.
fn book(draw: &mut Draw) -> Step {
    let token = draw.token();
    let row = format!("{token}, 0, 0, int4range({0}, {0} + 1), ARRAY[{token}]", token / 6);
    Step::new(format!("INSERT INTO item (id, part, room, during, log) VALUES ({row})")).claim(Claim::Adds("item", token))
}

const COLUMNS: [&str; 7] = ["k", "email", "tags", "doc", "room", "during", "n"];

impl Constraints {
    fn insert(&self, draw: &mut Draw) -> Step {
        let token = draw.token();
        let values: Vec<String> = COLUMNS.iter().map(|column| value(column, draw)).collect();
        let arbiter = self.layout.key(if self.deferral.is_empty() && draw.chance(0.5) { "k" } else { "id" });
        let conflict = match draw.below(3) {
            0 => format!(" ON CONFLICT ({arbiter}) DO UPDATE SET log = item.log || excluded.log, email = excluded.email"),
            1 => format!(" ON CONFLICT ({arbiter}) DO NOTHING"),
            _ => String::new(),
        };
        let row = format!("{}, {}, {}, ARRAY[{token}]", draw.below(KEYS), draw.below(PARTS), values.join(", "));
        Step::new(format!("INSERT INTO item VALUES ({row}){conflict}")).claim(Claim::Adds("item", token))
    }

    fn change(&self, draw: &mut Draw) -> Step {
        if self.exclusion && draw.chance(0.3) {
            return book(draw);
        }
        let (id, other) = (draw.below(KEYS), draw.below(KEYS));
        let row = format!("{} = {id}", draw.pick(&["id", "k"]));
        match draw.below(12) {
            0..=3 => self.insert(draw),
            4 => Step::new(format!("DELETE FROM item WHERE {row} RETURNING log")).claim(Claim::Removes("item")),
            5 => Step::new(format!("UPDATE item SET id = {other} WHERE {row}")),
            6 => Step::new(format!("UPDATE item SET {} WHERE {row}", self.layout.move_to(draw.below(PARTS)))),
            7 => Step::new(format!("UPDATE item SET k = {} - k WHERE k IN ({id}, {other})", id + other)),
            8 => Step::new(format!("UPDATE item SET n = n {} 1 WHERE {row}", draw.pick(&["+", "-"]))),
            9 => {
                let copy = format!("SELECT {other}, part, {}, log FROM d", COLUMNS.join(", "));
                Step::new(format!("WITH d AS (DELETE FROM item WHERE {row} RETURNING *) INSERT INTO item {copy}"))
            }
            _ => {
                let (token, column) = (draw.token(), draw.pick(&COLUMNS));
                let part = if self.layout.is_partitioned() { format!(" AND part = {}", draw.below(PARTS)) } else { String::new() };
                let set = format!("{column} = {}, log = log || {token}", value(column, draw));
                Step::new(format!("UPDATE item SET {set} WHERE id = {id}{part}")).claim(Claim::Adds("item", token))
            }
        }
    }

    fn duplicates(&self, key: &str, among: &str) -> Script {
        let key = self.layout.key(key);
        constraint_audit("item", &format!("SELECT {key} FROM whole WHERE {among} GROUP BY {key} HAVING count(*) > 1"))
    }
}

impl Scenario for Constraints {
    fn schema(&self) -> Vec<String> {
        let key = |columns| self.layout.key(columns);
        let mut columns = format!(
            "id int, part int NOT NULL, k int, email text, tags int[], doc jsonb, room int, during int4range, \
             n int CHECK (n BETWEEN 0 AND 3), log int[], PRIMARY KEY ({}), UNIQUE ({}){}",
            key("id"),
            key("k"),
            self.deferral
        );
        let mut schema = Vec::new();
        if self.exclusion {
            schema.push("CREATE EXTENSION IF NOT EXISTS btree_gist".into());
            columns += ", EXCLUDE USING gist (room WITH =, during WITH &&)";
        }
        schema.extend(self.layout.create("item", &columns));
        schema.push(match self.partial_unique {
            true => format!("CREATE UNIQUE INDEX ON item ({}) WHERE n > 0", key("lower(email)")),
            false => "CREATE INDEX ON item (lower(email))".into(),
        });
        if self.inverted {
            schema.extend(["tags", "doc"].map(|column| format!("CREATE INDEX ON item USING gin ({column})")));
        }
        schema.extend(self.covering.then(|| "CREATE INDEX ON item (n DESC) INCLUDE (email)".into()));
        schema.extend(self.covering.then(|| format!("CREATE INDEX ON item ({SWEDISH_EMAIL}, id)")));
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let script = draw.mixed("change rows", |draw| self.change(draw)).expecting(&["23505", "23514", "23P01", "40P01"]);
        if self.layout.moves_rows() { script.expecting(&["40001"]) } else { script }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let emails: Vec<String> = (0..KEYS).map(|key| format!("'e{key}'")).collect();
        let mut audits = vec![
            listing("item", "SELECT log FROM item"),
            product_check("item"),
            self.duplicates("id", "true"),
            self.duplicates("k", "k IS NOT NULL"),
            constraint_audit("item", "SELECT id FROM whole WHERE n NOT BETWEEN 0 AND 3"),
            index_audit("item", &format!("k IN ({})", numbers(KEYS))),
            index_audit("item", &format!("lower(email) IN ({}) AND n > 0", emails.join(", "))),
        ];
        audits.extend(self.partial_unique.then(|| self.duplicates("lower(email)", "n > 0")));
        audits.extend(self.covering.then(|| index_audit("item", "n IN (0, 1, 2, 3)")));
        audits.extend(self.covering.then(|| index_audit("item", &format!("{SWEDISH_EMAIL} BETWEEN 'E2' AND 'e7'"))));
        for tag in (0..TAGS).filter(|_| self.inverted) {
            audits.push(index_audit("item", &format!("tags @> ARRAY[{tag}]")));
            audits.push(index_audit("item", &format!("doc @> '{{\"a\": {tag}}}'")));
        }
        let overlaps = "SELECT a.id, b.id FROM whole a, whole b WHERE a.id < b.id AND a.room = b.room AND a.during && b.during";
        audits.extend(self.exclusion.then(|| constraint_audit("item", overlaps)));
        audits
    }
}
