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
        // A node renews its lease for as long as a session that has had a lock is connected.
        let (idle, held) = if draw.turn == 0 { Default::default() } else { (draw.millis(8000, 13_000), draw.millis(500, 3500)) };
        let lock = Step::new(format!("SELECT pg_advisory_lock({key})")).pause(held);
        let unlock = Step::new(format!("SELECT 1 WHERE pg_advisory_unlock({key})")).claim(Claim::FindsRow);
        Script::autocommit("lock after an idle time", [lock, unlock]).independent().after(idle).then_disconnect()
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        Vec::new()
    }
}
