//! Procedures that commit, read a row through a cursor, and write it back. A retry inside the server repeats the read too, so no write is lost.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step, listing};
use crate::sim::plan::Level;

const ROWS: usize = 2;

struct Procedures;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Procedures)
}

/// A procedure that appends a token to a row. It returns the token, so that the history knows of the write.
fn appending_procedure(name: &str, lock: &str) -> String {
    format!(
        "CREATE PROCEDURE {name}(target int, INOUT token int) LANGUAGE plpgsql AS $$
         DECLARE c CURSOR FOR SELECT log FROM fetched WHERE id = target {lock}; old int[];
         BEGIN COMMIT; OPEN c; FETCH c INTO old; CLOSE c; UPDATE fetched SET log = old || token WHERE id = target; END $$"
    )
}

impl Scenario for Procedures {
    fn schema(&self) -> Vec<String> {
        vec![
            "CREATE TABLE fetched (id int PRIMARY KEY, log int[])".into(),
            format!("INSERT INTO fetched SELECT g, '{{}}' FROM generate_series(0, {}) g", ROWS - 1),
            appending_procedure("append_fetched", ""),
            appending_procedure("append_locked", "FOR UPDATE"),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (id, token) = (draw.below(ROWS), draw.token());
        let adds = |sql: String| Step::new(sql).claim(Claim::Adds("fetched", token));
        if draw.chance(0.4) {
            return draw.statement("update", adds(format!("UPDATE fetched SET log = log || {token} WHERE id = {id}")));
        }
        // READ COMMITTED allows a lost update unless the reader locks.
        let procedure = if draw.level == Level::ReadCommitted || draw.chance(0.3) { "append_locked" } else { "append_fetched" };
        Script::autocommit("write back what a cursor has read", [adds(format!("CALL {procedure}({id}, {token})"))])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![listing("fetched", "SELECT log FROM fetched")]
    }
}
