//! Joins that run as fragments, in transactions that also write. The tables are split by hand, hash-sharded or co-located.
//!
//! Transfers keep the sum of all balances at 0. Serializable sessions reserve a wallet only while a join counts fewer than two reservations.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Level, Scenario, Script, Setting, Step, forbidden, pick, product_check};

const OWNERS: usize = 9;
const JOIN: &str = "wallets JOIN owners USING (id)";
const DISTRIBUTE: &str = "SET distsql = on";

struct Fragments {
    /// What follows the primary keys.
    key: &'static str,
    /// Further storage parameters.
    parameters: &'static str,
}

pub(super) fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    let (key, parameters) =
        pick(rng, &[("", ""), ("USING HASH WITH (bucket_count = 3)", ""), ("", ", colocate_by = id, colocate_buckets = 4")]);
    Arc::new(Fragments { key, parameters })
}

fn sum_is(sum: i32, kind: Kind) -> Step {
    let query = format!("SELECT sum(balance), count(*) FROM {JOIN} HAVING sum(balance) <> {sum} OR count(*) <> {}", 2 * OWNERS);
    Step::new(query).claim(Claim::Empty(kind))
}

fn update(draw: &mut Draw, assignment: &str) -> String {
    format!("UPDATE wallets SET {assignment} WHERE id = {} AND number = {}", draw.below(OWNERS), draw.below(2))
}

impl Scenario for Fragments {
    fn schema(&self) -> Vec<String> {
        // Without statistics the planner expects enough rows for fragments.
        let (key, with) = (self.key, format!("WITH (autovacuum_enabled = false{})", self.parameters));
        let mut statements = vec![
            format!("CREATE TABLE owners (id int PRIMARY KEY {key}) {with}"),
            format!("CREATE TABLE wallets (id int, number int, balance int, reserved int, PRIMARY KEY (id, number) {key}) {with}"),
            format!("INSERT INTO owners SELECT generate_series(0, {})", OWNERS - 1),
            "INSERT INTO wallets SELECT id, number, 0, 0 FROM owners, generate_series(0, 1) number".into(),
        ];
        let splits = ["ALTER TABLE wallets SPLIT AT VALUES (3, 1), (6)", "ALTER TABLE owners SPLIT AT VALUES (2), (5)"];
        statements.extend(splits.into_iter().filter(|_| key.is_empty()).map(String::from));
        statements
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (label, steps) = match draw.below(6) {
            0..=2 if draw.level == Level::Serializable => {
                let reserve = format!("{} AND (SELECT sum(reserved) FROM {JOIN}) < 2", update(draw, "reserved = 1"));
                ("reserve a wallet", vec![Step::new(reserve)])
            }
            3 => ("release the wallets", vec![Step::new("UPDATE wallets SET reserved = 0 WHERE reserved = 1")]),
            _ => {
                let (debit, credit) = (update(draw, "balance = balance - 5"), update(draw, "balance = balance + 5"));
                ("transfer", vec![sum_is(0, Kind::TornSnapshot), Step::new(debit), sum_is(-5, Kind::LostWrite), Step::new(credit)])
            }
        };
        draw.block(label, [Step::new(DISTRIBUTE)].into_iter().chain(steps)).expecting(&["40P01"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let first_ids = "SELECT ids FROM (SELECT ARRAY(SELECT id FROM wallets ORDER BY id LIMIT 7) ids) s WHERE ids <> '{0,0,1,1,2,2,3}'";
        vec![
            Script::autocommit("audit of the sum", [Step::new(DISTRIBUTE), sum_is(0, Kind::TornSnapshot)]).independent(),
            forbidden("audit of reservations", Kind::BrokenConstraint, "SELECT sum(reserved) FROM wallets HAVING sum(reserved) > 2".into()),
            forbidden("audit of the order", Kind::SkippedRow, first_ids.into()),
            product_check("wallets"),
        ]
    }
}
