//! A subscription copies two tables while sessions write them (O1, I1). Each write raises a counter and logs the new value. So the copy shows
//! a change that is lost, repeated, out of order or apart from its transaction, and the original shows one that came before its commit.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, listing};
use crate::sim::sql::loopback::{PUBLISHED, SUBSCRIBED};

const COUNTERS: usize = 6;
/// How long the subscription may take to catch up after the last write.
const CATCH_UP_SECONDS: u32 = 15;

struct ChangeStreams;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(ChangeStreams)
}

pub(super) fn catch_up() -> Script {
    Script::autocommit("catch up", [Step::new(format!("SELECT pg_sleep({CATCH_UP_SECONDS})"))]).independent()
}

fn count(draw: &mut Draw) -> Step {
    let (id, token) = (draw.below(COUNTERS), draw.token());
    let raise = format!("UPDATE {PUBLISHED}.tallies SET n = n + 1 WHERE id = {id} RETURNING n");
    Step::new(format!("WITH raised AS ({raise}) INSERT INTO {PUBLISHED}.tally_log SELECT {token}, {id}, n FROM raised"))
        .claim(Claim::Adds("tally_log", token))
}

fn swap_places(draw: &mut Draw) -> Script {
    let first = draw.below(COUNTERS - 1);
    let (table, both) = (format!("{PUBLISHED}.tallies"), format!("id IN ({first}, {first} + 1)"));
    let other = format!("(SELECT -place FROM {table} WHERE id = 2 * {first} + 1 - t.id)");
    let steps = [format!("UPDATE {table} SET place = -place WHERE {both}"), format!("UPDATE {table} t SET place = {other} WHERE {both}")];
    draw.block("swap unique keys", steps.map(Step::new))
}

impl Scenario for ChangeStreams {
    fn schema(&self) -> Vec<String> {
        let side = |schema: &str| {
            [
                format!("CREATE SCHEMA {schema}"),
                format!("CREATE TABLE {schema}.tallies (id int PRIMARY KEY, n int NOT NULL, place int UNIQUE)"),
                format!("CREATE TABLE {schema}.tally_log (token int PRIMARY KEY, tally int, n int)"),
            ]
        };
        let rest = [
            format!("INSERT INTO {PUBLISHED}.tallies SELECT g, 0, g + 1 FROM generate_series(0, {COUNTERS} - 1) g"),
            format!("CREATE PUBLICATION tallies FOR TABLES IN SCHEMA {PUBLISHED}"),
            "CREATE SUBSCRIPTION tallies CONNECTION 'loopback' PUBLICATION tallies".to_owned(),
        ];
        [side(PUBLISHED), side(SUBSCRIBED), rest].concat()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.chance(0.2) { swap_places(draw) } else { draw.mixed("count", count) }.expecting(&["40P01", "40001"])
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        // Tables that were copied at different times agree once the stream has passed both.
        let is_in_step = "(SELECT bool_and(coalesce(srsublsn <= (SELECT max(latest_end_lsn) FROM pg_stat_subscription), false)) \
            AND count(DISTINCT srsublsn) = 1 FROM pg_subscription_rel)";
        let logged = format!("(SELECT count(*), coalesce(max(n), 0) FROM {SUBSCRIBED}.tally_log WHERE tally = t.id)");
        let torn = format!(
            "SELECT * FROM {SUBSCRIBED}.tallies t WHERE (n, n) <> {logged} AND EXISTS (TABLE {SUBSCRIBED}.tally_log) AND {is_in_step}"
        );
        let early = format!("TABLE {SUBSCRIBED}.tally_log EXCEPT TABLE {PUBLISHED}.tally_log");
        let mut audits =
            vec![forbidden("audit of the order", Kind::TornSnapshot, torn), forbidden("audit of commits", Kind::PhantomWrite, early)];
        if last {
            let differs = format!("TABLE {PUBLISHED}.tallies EXCEPT TABLE {SUBSCRIBED}.tallies");
            audits.extend([
                catch_up(),
                listing("tally_log", &format!("SELECT token FROM {SUBSCRIBED}.tally_log")),
                forbidden("audit of the copy", Kind::LostWrite, differs),
            ]);
        }
        audits
    }
}
