//! Joins and groups whose rows are repartitioned between nodes, in transactions that also write. The run has low thresholds (`sim::thresholds`).
//!
//! Each route has one sender and one receiver, and leads neither primary key. Transfers keep the sum of all amounts at 0. Serializable sessions
//! reserve a sender only while the join counts fewer than two reservations.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Level, Scenario, Script, Setting, Step, forbidden, pick};

const ROUTES: usize = 24;
const JOIN: &str = "senders JOIN receivers USING (route)";
const DISTRIBUTE: &str = "SET distsql = on";

struct Exchanges {
    /// What follows the primary keys.
    key: &'static str,
}

pub(super) fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Exchanges { key: pick(rng, &["", "", "USING HASH WITH (bucket_count = 3)"]) })
}

fn sum_is(sum: i32, kind: Kind) -> Step {
    let query = format!("SELECT sum(sent + received), count(*) FROM {JOIN} HAVING sum(sent + received) <> {sum} OR count(*) <> {ROUTES}");
    Step::new(query).claim(Claim::Empty(kind))
}

/// All groups have two rows, so the top five are the groups 0 to 4.
fn top_groups(source: &str) -> Step {
    let top = format!("SELECT route / 2 AS pair, count(*) AS n FROM {source} GROUP BY 1 ORDER BY n DESC, pair LIMIT 5");
    let query = format!("SELECT count(*), sum(pair), sum(n) FROM ({top}) top HAVING count(*) <> 5 OR sum(pair) <> 10 OR sum(n) <> 10");
    Step::new(query).claim(Claim::Empty(Kind::SkippedRow))
}

/// A lost receiver shows as a sender without a partner.
fn all_are_matched() -> Step {
    let query =
        format!("SELECT count(*), count(received) FROM senders LEFT JOIN receivers USING (route) HAVING count(received) <> {ROUTES}");
    Step::new(query).claim(Claim::Empty(Kind::SkippedRow))
}

impl Scenario for Exchanges {
    fn schema(&self) -> Vec<String> {
        // Without statistics the planner expects two tables of the same size.
        let (key, with) = (self.key, "WITH (autovacuum_enabled = false)");
        let mut statements = vec![
            format!("CREATE TABLE senders (id int PRIMARY KEY {key}, route int, sent int, reserved int) {with}"),
            format!("CREATE TABLE receivers (id int PRIMARY KEY {key}, route int, received int) {with}"),
            format!("INSERT INTO senders SELECT g, g * 5 % {ROUTES}, 0, 0 FROM generate_series(0, {}) g", ROUTES - 1),
            format!("INSERT INTO receivers SELECT g, g * 7 % {ROUTES}, 0 FROM generate_series(0, {}) g", ROUTES - 1),
        ];
        let splits = ["ALTER TABLE senders SPLIT AT VALUES (6), (12), (18)", "ALTER TABLE receivers SPLIT AT VALUES (0), (8), (16)"];
        statements.extend(splits.into_iter().filter(|_| key.is_empty()).map(String::from));
        statements
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (sender, receiver) = (draw.below(ROUTES), draw.below(ROUTES));
        let (label, steps) = match draw.below(10) {
            0 | 1 if draw.level == Level::Serializable => {
                let reserve = format!("UPDATE senders SET reserved = 1 WHERE id = {sender} AND (SELECT sum(reserved) FROM {JOIN}) < 2");
                ("reserve a sender", vec![Step::new(reserve)])
            }
            2 => ("release the senders", vec![Step::new("UPDATE senders SET reserved = 0 WHERE reserved = 1")]),
            3 => {
                let rotate = Step::new(format!("UPDATE receivers SET route = (route + 1) % {ROUTES}"));
                ("rotate the routes", vec![rotate, all_are_matched(), top_groups(JOIN)])
            }
            4 | 5 => ("report", vec![top_groups(JOIN), top_groups("receivers"), all_are_matched()]),
            _ => {
                let debit = Step::new(format!("UPDATE senders SET sent = sent - 5 WHERE id = {sender}"));
                let credit = Step::new(format!("UPDATE receivers SET received = received + 5 WHERE id = {receiver}"));
                ("transfer", vec![sum_is(0, Kind::TornSnapshot), debit, sum_is(-5, Kind::LostWrite), credit])
            }
        };
        draw.block(label, [Step::new(DISTRIBUTE)].into_iter().chain(steps)).expecting(&["40P01"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let distributed = |label: &'static str, step: Step| Script::autocommit(label, [Step::new(DISTRIBUTE), step]).independent();
        vec![
            distributed("audit of the sum", sum_is(0, Kind::TornSnapshot)),
            distributed("audit of the groups", top_groups(JOIN)),
            distributed("audit of the partners", all_are_matched()),
            forbidden("audit of reservations", Kind::BrokenConstraint, "SELECT sum(reserved) FROM senders HAVING sum(reserved) > 2".into()),
        ]
    }
}
