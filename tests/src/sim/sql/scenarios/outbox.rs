//! An outbox. Each message has the ID of its transaction, and readers note how many messages their `pg_current_snapshot()` sees. No later count
//! may be higher: that message would have been skipped.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, listing};

struct Outbox;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Outbox)
}

/// The number of messages that `snapshot` sees.
fn seen_by(snapshot: &str) -> String {
    format!("(SELECT count(*) FROM outbox WHERE pg_visible_in_snapshot(tx, {snapshot}))")
}

impl Scenario for Outbox {
    fn schema(&self) -> Vec<String> {
        vec![
            "CREATE TABLE outbox (token int PRIMARY KEY, tx xid8 NOT NULL DEFAULT pg_current_xact_id())".into(),
            "CREATE TABLE outbox_reads (token int PRIMARY KEY, snapshot pg_snapshot, seen bigint)".into(),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.chance(0.7) {
            let send = |draw: &mut Draw| {
                let token = draw.token();
                Step::new(format!("INSERT INTO outbox VALUES ({token})")).claim(Claim::Adds("outbox", token))
            };
            return draw.mixed("send messages", send).expecting(&["40001"]);
        }
        let note = format!("INSERT INTO outbox_reads SELECT {}, pg_current_snapshot(), {}", draw.token(), seen_by("pg_current_snapshot()"));
        draw.block("read messages", [Step::new("SELECT count(*) FROM outbox_reads WHERE token = 0"), Step::new(note)]).expecting(&["40001"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let skipped = format!("SELECT * FROM outbox_reads WHERE seen <> {}", seen_by("snapshot"));
        vec![listing("outbox", "SELECT token FROM outbox"), forbidden("audit of readers", Kind::BrokenConstraint, skipped)]
    }
}
