//! Keeps the calls of a routine at their gateway for a while, when forwarding them has been in vain.

use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use crate::catalog::descriptor::Oid;

/// Calls that stay at the gateway during a pause.
const PAUSE_CALLS: u32 = 256;
/// A call that finds most of its rows at third nodes adds two strikes, and any other takes one away. So many begin a pause.
const STRIKES_MAX: u32 = 8;
/// With more routines than this, all are forgotten.
const ROUTINES_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, Default)]
struct Record {
    strikes: u32,
    paused_calls: u32,
}

/// The records of one gateway.
#[derive(Debug, Default)]
pub(in crate::session) struct Pauses(Mutex<FxHashMap<Oid, Record>>);

impl Pauses {
    /// Whether the next call may be forwarded. During a pause this counts the call.
    pub(super) fn allows(&self, routine: Oid) -> bool {
        let mut records = self.0.lock();
        let Some(record) = records.get_mut(&routine).filter(|record| record.paused_calls > 0) else { return true };
        record.paused_calls -= 1;
        false
    }

    pub(super) fn pause(&self, routine: Oid) {
        self.change(routine, |_| STRIKES_MAX);
    }

    /// A forwarded call has ended. `was_local`: most of its rows were at its proxy's node.
    pub(super) fn count(&self, routine: Oid, was_local: bool) {
        self.change(routine, |strikes| if was_local { strikes.saturating_sub(1) } else { strikes + 2 });
    }

    fn change(&self, routine: Oid, strikes: impl FnOnce(u32) -> u32) {
        let mut records = self.0.lock();
        if records.len() >= ROUTINES_MAX {
            records.clear();
        }
        let record = records.entry(routine).or_default();
        record.strikes = strikes(record.strikes);
        if record.strikes >= STRIKES_MAX {
            *record = Record { strikes: 0, paused_calls: PAUSE_CALLS };
        }
    }
}
