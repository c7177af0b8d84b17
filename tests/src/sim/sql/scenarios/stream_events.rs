//! A subscription gets events whose rows their transaction deletes again, and updates of many rows beside rewrites of their table.
//!
//! A trigger at the subscriber keeps each event. So its table shows an event that is lost, repeated, or from a rolled-back savepoint.

use std::sync::Arc;

use meridian_clock::Rng;

use super::change_streams::catch_up;
use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, listing};
use crate::sim::sql::loopback::{PUBLISHED, SUBSCRIBED};

const GAUGES: usize = 20;

struct StreamEvents;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(StreamEvents)
}

/// An event before the first copy of its table would reach no subscriber.
fn send(draw: &mut Draw) -> Script {
    let (token, is_copied) = (draw.token(), "(SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel)");
    let insert = Step::new(format!("INSERT INTO {PUBLISHED}.stream_events SELECT {token} WHERE {is_copied}"));
    let delete = Step::new(format!("DELETE FROM {PUBLISHED}.stream_events WHERE token = {token}"));
    let undone = if draw.chance(0.2) { delete.clone().undone().to_vec() } else { Vec::new() };
    let script = draw.block("send", [insert.claim(Claim::Adds("delivered", token))].into_iter().chain(undone).chain([delete]));
    if draw.chance(0.1) { script.rolled_back() } else { script }
}

/// Raises all gauges, so that they are equal in every snapshot.
fn raise(draw: &mut Draw) -> Script {
    let update = Step::new(format!("UPDATE {PUBLISHED}.gauges SET n = n + 1"));
    let rewrite = draw.chance(0.1).then(|| Step::new(format!("ALTER TABLE {PUBLISHED}.gauges ALTER n TYPE int USING n + 1")));
    draw.block("raise", rewrite.into_iter().chain([update]))
}

impl Scenario for StreamEvents {
    fn schema(&self) -> Vec<String> {
        let side = |schema: &str| {
            [
                format!("CREATE SCHEMA {schema}"),
                format!("CREATE TABLE {schema}.stream_events (token int PRIMARY KEY)"),
                format!("CREATE TABLE {schema}.gauges (id int PRIMARY KEY, n int NOT NULL)"),
            ]
        };
        let keep = format!("BEGIN INSERT INTO {SUBSCRIBED}.delivered VALUES (NEW.token); RETURN NULL; END");
        let rest = [
            format!("CREATE TABLE {SUBSCRIBED}.delivered (token int)"),
            format!("CREATE FUNCTION {SUBSCRIBED}.keep() RETURNS trigger LANGUAGE plpgsql AS '{keep}'"),
            format!("CREATE TRIGGER keep AFTER INSERT ON {SUBSCRIBED}.stream_events FOR EACH ROW EXECUTE FUNCTION {SUBSCRIBED}.keep()"),
            format!("ALTER TABLE {SUBSCRIBED}.stream_events ENABLE REPLICA TRIGGER keep"),
            format!("INSERT INTO {PUBLISHED}.gauges SELECT g, 0 FROM generate_series(1, {GAUGES}) g"),
            format!("CREATE PUBLICATION events FOR TABLES IN SCHEMA {PUBLISHED} WITH (publish = 'insert, update, delete')"),
            "CREATE SUBSCRIPTION events CONNECTION 'loopback' PUBLICATION events".to_owned(),
        ];
        side(PUBLISHED).into_iter().chain(side(SUBSCRIBED)).chain(rest).collect()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.chance(0.3) { raise(draw) } else { send(draw) }.expecting(&["40P01", "40001"])
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        let unequal = format!("SELECT min(n), max(n) FROM {SUBSCRIBED}.gauges HAVING min(n) <> max(n)");
        let mut audits = vec![
            forbidden("audit of the gauges", Kind::TornSnapshot, unequal),
            forbidden("audit of the deletes", Kind::TornSnapshot, format!("TABLE {SUBSCRIBED}.stream_events")),
        ];
        if last {
            audits.extend([
                catch_up(),
                listing("delivered", &format!("SELECT token FROM {SUBSCRIBED}.delivered")),
                forbidden("audit of the copy", Kind::LostWrite, format!("TABLE {PUBLISHED}.gauges EXCEPT TABLE {SUBSCRIBED}.gauges")),
            ]);
        }
        audits
    }
}
