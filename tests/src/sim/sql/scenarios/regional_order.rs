//! The values of a regional sequence ascend across regions (S6), and grow only by draws. One session draws far more than the others.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Rng;

use super::{Draw, Kind, Scenario, Script, Setting, Step, forbidden};

/// Values that the busy session takes at a time.
const BATCH: usize = 50;

struct RegionalOrder {
    /// A fault may delay or lose a raise. The values must still be unique: a duplicate fails its insert.
    has_faults: bool,
}

pub(super) fn new(setting: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(RegionalOrder { has_faults: setting.has_faults })
}

impl Scenario for RegionalOrder {
    fn schema(&self) -> Vec<String> {
        let columns = "id bigserial PRIMARY KEY, began timestamptz DEFAULT statement_timestamp(), drawn timestamptz";
        vec![format!("CREATE TABLE event ({columns}) WITH (regional_sequences = on) LOCALITY REGIONAL BY ROW")]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let count = if draw.session == 0 { BATCH } else { 1 };
        let values = format!("SELECT max(nextval('event_id_seq')) AS id FROM generate_series(1, {count})");
        let insert = Step::new(format!("INSERT INTO event (id, drawn) SELECT id, clock_timestamp() FROM ({values}) x"));
        Script::autocommit("draw values", [insert.pause(Duration::from_millis(100 + 100 * draw.below(10) as u64))])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let descending = "SELECT a.id, b.id FROM event a, event b WHERE a.drawn + interval '1 second' < b.began AND a.id > b.id LIMIT 3";
        let audit = forbidden("audit of the order of values", Kind::BrokenConstraint, descending.into());
        if self.has_faults { Vec::new() } else { vec![audit] }
    }
}
