//! Transactions that wait for each other in PostgreSQL but never in a cycle, so that `40P01` is a violation.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step, constraint_audit, listing, pick};

/// Rows, and rooms, that the sessions share.
const KEYS: usize = 2;

#[derive(Clone, Copy)]
enum Deadlocks {
    /// An upsert by a unique column beside a delete by the primary key.
    UpsertBesideDelete,
    /// A child is inserted, and then its parent upserted.
    ChildThenParent,
    /// Bookings of two rooms in any order, at times that no other booking has.
    Bookings,
}

pub fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(pick(rng, &[Deadlocks::UpsertBesideDelete, Deadlocks::ChildThenParent, Deadlocks::Bookings]))
}

fn upsert(draw: &mut Draw, id: usize, name: usize, arbiter: &str) -> Step {
    let token = draw.token();
    let update = format!("ON CONFLICT ({arbiter}) DO UPDATE SET log = account.log || excluded.log");
    let sql = format!("INSERT INTO account VALUES ({id}, {name}, ARRAY[{token}]) {update}");
    Step::new(sql).claim(Claim::Adds("account", token)).claim(Claim::FindsRow)
}

fn booking(draw: &mut Draw, room: usize) -> Step {
    let token = draw.token();
    Step::new(format!("INSERT INTO booking VALUES ({token}, {room}, int4range({token}, {token} + 1))")).claim(Claim::Adds("booking", token))
}

impl Scenario for Deadlocks {
    fn schema(&self) -> Vec<String> {
        let account = "CREATE TABLE account (id int PRIMARY KEY, name int UNIQUE, log int[])";
        let statements = match self {
            Deadlocks::UpsertBesideDelete => vec![account],
            Deadlocks::ChildThenParent => vec![
                account,
                "INSERT INTO account VALUES (0, 0, '{}'), (1, 1, '{}')",
                "CREATE TABLE posting (id int PRIMARY KEY, account int REFERENCES account)",
            ],
            Deadlocks::Bookings => vec![
                "CREATE EXTENSION IF NOT EXISTS btree_gist",
                "CREATE TABLE booking (id int PRIMARY KEY, room int, during int4range, EXCLUDE USING gist (room WITH =, during WITH &&))",
            ],
        };
        statements.into_iter().map(String::from).collect()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let key = draw.below(KEYS);
        match self {
            Deadlocks::UpsertBesideDelete => {
                // Each name has two possible ids, and each transaction touches one name.
                let id = key + KEYS * draw.below(2);
                if draw.chance(0.4) {
                    let delete = Step::new(format!("DELETE FROM account WHERE id = {id} RETURNING log")).claim(Claim::Removes("account"));
                    return draw.block("delete beside an upsert", [delete]);
                }
                // Two inserts at once can collide in the primary key, which is not the arbiter.
                let step = upsert(draw, id, key, "name");
                draw.statement("upsert beside a delete", step).expecting(&["23505"])
            }
            Deadlocks::ChildThenParent => {
                let child = Step::new(format!("INSERT INTO posting VALUES ({}, {key})", draw.token()));
                let parent = upsert(draw, key, key, "id");
                draw.block("insert a child, upsert its parent", [child, parent])
            }
            Deadlocks::Bookings => {
                let steps = [booking(draw, key), booking(draw, 1 - key)];
                draw.block("book two rooms", steps)
            }
        }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        match self {
            Deadlocks::Bookings => vec![listing("booking", "SELECT id FROM booking")],
            _ => vec![
                listing("account", "SELECT log FROM account"),
                constraint_audit("account", "SELECT name FROM whole GROUP BY name HAVING count(*) > 1"),
            ],
        }
    }
}
