//! Statements call a STABLE function while one session indexes and rewrites the function's table. The function finds every row (PS1).

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden};

const MEMBERS: usize = 200;
/// The function sleeps before it reads, so that a schema change can commit after its caller's snapshot.
const SLEEP_SECONDS: f64 = 0.2;
const MISSING_MEMBERS: &str = "SELECT id FROM document WHERE NOT is_member(id)";

struct StableFunctions;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(StableFunctions)
}

fn schema_change(draw: &mut Draw) -> Script {
    let sql = match draw.turn % 3 {
        0 => format!("CREATE INDEX {} IF NOT EXISTS member_id ON member (id)", draw.pick(&["", "CONCURRENTLY"])),
        1 => "DROP INDEX IF EXISTS member_id".to_owned(),
        _ => format!("ALTER TABLE member ALTER weight TYPE {} USING weight + 0", draw.pick(&["numeric", "int"])),
    };
    Script::autocommit("schema change", [Step::new(sql).pause(draw.millis(100, 500))])
}

impl Scenario for StableFunctions {
    fn schema(&self) -> Vec<String> {
        vec![
            format!("CREATE TABLE member AS SELECT g AS id, 0 AS weight FROM generate_series(1, {MEMBERS}) g"),
            "CREATE TABLE document AS SELECT generate_series(1, 2) AS id".into(),
            "ANALYZE member".into(),
            format!(
                "CREATE FUNCTION is_member(wanted int) RETURNS bool STABLE LANGUAGE plpgsql AS
                 'BEGIN PERFORM pg_sleep({SLEEP_SECONDS}); RETURN EXISTS (SELECT FROM member WHERE id = wanted); END'"
            ),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session == 0 {
            return schema_change(draw);
        }
        let finds_none = |sql: &str| Step::new(sql).claim(Claim::Empty(Kind::IndexMismatch));
        if draw.chance(0.5) {
            return draw.statement("call a stable function", finds_none(MISSING_MEMBERS));
        }
        draw.block(
            "fetch through a stable function",
            [Step::new(format!("DECLARE c CURSOR FOR {MISSING_MEMBERS}")), finds_none("FETCH ALL c")],
        )
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        last.then(|| forbidden("audit of a stable function", Kind::IndexMismatch, MISSING_MEMBERS.into())).into_iter().collect()
    }
}
