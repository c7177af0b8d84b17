//! A session takes an advisory lock after its node has held none for about as long as the node's lease for such locks lasts. A healthy
//! session keeps its lock, and is not ended.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step};

/// Sessions that take locks: at most one on each node, so that a node's locks really lapse.
const LOCKERS: usize = 3;

struct Advisory;

pub fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Advisory)
}

impl Scenario for Advisory {
    fn schema(&self) -> Vec<String> {
        Vec::new()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session >= LOCKERS {
            return Script::autocommit("idle", [Step::new("SELECT 1")]).after(draw.millis(1000, 3000));
        }
        let key = draw.session;
        let lock = || Step::new(format!("SELECT pg_advisory_lock({key})"));
        let unlock = || Step::new(format!("SELECT 1 WHERE pg_advisory_unlock({key})")).claim(Claim::FindsRow);
        let steps = [lock(), unlock().pause(draw.millis(8000, 13_000)), lock().pause(draw.millis(500, 3500)), unlock()];
        Script::autocommit("lock after an idle time", steps).independent()
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        Vec::new()
    }
}
