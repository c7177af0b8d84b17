//! Sessions in all regions update one hot row together with rows of other ranges, so that the row is handed over (H1).
//! Others compete for a single slot that only validation protects, which a far gateway delegates.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, listing};
use crate::sim::plan::Level;

struct RegionalPayments;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(RegionalPayments)
}

impl Scenario for RegionalPayments {
    fn schema(&self) -> Vec<String> {
        let schema = [
            "CREATE TABLE till (id int PRIMARY KEY, log int[])",
            "CREATE TABLE receipt (id int PRIMARY KEY)",
            "CREATE TABLE slot (id int PRIMARY KEY, number int)",
            "ALTER TABLE receipt SPLIT AT VALUES (0)",
            "ALTER TABLE slot SPLIT AT VALUES (0)",
            "INSERT INTO till VALUES (0, '{}')",
        ];
        schema.map(String::from).into()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let token = draw.token();
        let pay = Step::new(format!("UPDATE till SET log = log || {token} WHERE id = 0"))
            .claim(Claim::Adds("till", token))
            .claim(Claim::FindsRow);
        match draw.below(6) {
            0 | 1 if draw.level == Level::Serializable => {
                let take = format!(
                    "INSERT INTO slot SELECT sign * {token}, sign * (SELECT count(*) + 1 FROM slot) FROM (VALUES (1), (-1)) s (sign)"
                );
                Script::block("take the next slot", [Step::new(take).pause(Duration::from_millis(50))])
            }
            2 => {
                let update = format!("UPDATE till SET log = log || {token} WHERE id = 0");
                let both = format!("WITH paid AS ({update} RETURNING 1) INSERT INTO receipt SELECT {token} FROM paid");
                Script::autocommit("pay in one statement", [Step { sql: both, ..pay }])
            }
            3 => Script::autocommit("touch the row", [Step::new("UPDATE till SET log = log WHERE id = 0").claim(Claim::FindsRow)]),
            _ => Script::block("pay", [Step::new(format!("INSERT INTO receipt VALUES ({token})")), pay]),
        }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let torn = "SELECT n, cardinality(log) FROM (SELECT count(*) AS n FROM receipt) r, till WHERE id = 0 AND n <> cardinality(log)";
        vec![
            listing("till", "SELECT log FROM till"),
            listing("till", "SELECT log FROM till WHERE id = 0"),
            forbidden("audit of the receipts", Kind::TornSnapshot, torn.into()),
            forbidden("audit of the slots", Kind::BrokenConstraint, "SELECT number FROM slot GROUP BY 1 HAVING count(*) > 1".into()),
        ]
    }
}
