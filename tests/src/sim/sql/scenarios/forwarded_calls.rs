//! Calls of a procedure and of functions outside a block, which run at the node that leads their rows. Each takes effect at most once, whatever is lost.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Freshness, Scenario, Script, Setting, Step, listing};

const ROWS: usize = 4;

struct ForwardedCalls;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(ForwardedCalls)
}

impl Scenario for ForwardedCalls {
    fn schema(&self) -> Vec<String> {
        let append = "UPDATE called SET log = log || token WHERE id = target;";
        // A proxy declines the call when it reaches the system catalog, after its write.
        let declined = "PERFORM count(*) FROM pg_namespace;";
        let procedure = |name: &str, rest: &str| {
            format!("CREATE PROCEDURE {name}(target int, INOUT token int) LANGUAGE plpgsql AS $$ BEGIN {append} {rest} END $$")
        };
        vec![
            "CREATE TABLE called (id int PRIMARY KEY, log int[])".into(),
            format!("INSERT INTO called SELECT g, '{{}}' FROM generate_series(0, {}) g", ROWS - 1),
            procedure("append_called", ""),
            procedure("append_declined", declined),
            format!(
                "CREATE FUNCTION appended(target int, token int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN {append} RETURN token; END $$"
            ),
            "CREATE FUNCTION logs() RETURNS SETOF int[] STABLE LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT log FROM called; END $$"
                .into(),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (id, token) = (draw.below(ROWS), draw.token());
        let adds = |sql: String| Step::new(sql).claim(Claim::Adds("called", token));
        let (label, step) = match draw.below(8) {
            0..=2 => ("call a procedure", adds(format!("CALL append_called({id}, {token})"))),
            3..=5 => ("call a function", adds(format!("SELECT appended({id}, {token})"))),
            6 => ("call what a proxy declines", adds(format!("CALL append_declined({id}, {token})"))),
            _ => ("read in a function", Step::new("SELECT * FROM logs()").claim(Claim::Lists("called", Freshness::Snapshot))),
        };
        Script::autocommit(label, [step])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![listing("called", "SELECT log FROM called")]
    }
}
