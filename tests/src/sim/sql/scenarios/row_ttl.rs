//! Rows that have expired, and a TTL job that deletes them slowly. Sessions renew some of them meanwhile, and those must stay.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step, listing, product_check};

const ROWS: usize = 400;

struct RowTtl;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(RowTtl)
}

fn renew(draw: &mut Draw) -> Step {
    let (id, token) = (draw.below(ROWS), draw.token());
    Step::new(format!("UPDATE leases SET ends = NULL, token = {token} WHERE id = {id} AND token IS NULL"))
        .claim(Claim::Adds("leases", token))
}

impl Scenario for RowTtl {
    fn schema(&self) -> Vec<String> {
        let job = "ttl_job_cron = '* * * * * *', ttl_delete_batch_size = 5, ttl_delete_rate_limit = 100";
        vec![
            format!(
                "CREATE TABLE leases (id int PRIMARY KEY, token int UNIQUE, ends timestamptz) WITH (ttl_expiration_expression = 'ends', {job})"
            ),
            format!("INSERT INTO leases SELECT g, NULL, to_timestamp(0) FROM generate_series(0, {ROWS} - 1) g"),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        // The first job starts after ten seconds, and must find rows that have not been renewed.
        let delay = draw.millis(0, 600);
        draw.mixed("renew leases", renew).expecting(&["40P01", "40001"]).after(delay)
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![listing("leases", "SELECT token FROM leases WHERE token IS NOT NULL"), product_check("leases")]
    }
}
