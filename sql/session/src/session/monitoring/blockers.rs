//! `pg_blocking_pids`: which sessions wait for which. Finding that out takes trips to all nodes, so the rows of one batch share an answer.

use std::collections::{BTreeMap, BTreeSet};

use meridian_txn::Kv;
use meridian_txn::api::SessionId;

#[derive(Debug, Default)]
pub(in crate::session) struct Blockers {
    by_waiter: BTreeMap<SessionId, BTreeSet<SessionId>>,
    /// The sessions that `by_waiter` has answered for.
    asked: BTreeSet<SessionId>,
}

impl Blockers {
    /// The process ids that `pid` waits for, ascending. A second question about one session gets a new answer, since its caller is polling.
    pub async fn of(&mut self, kv: &Kv, pid: i32) -> Vec<i32> {
        let waiter = SessionId(pid);
        if self.asked.is_empty() || self.asked.contains(&waiter) {
            *self = Blockers::read(kv).await;
        }
        self.asked.insert(waiter);
        let blockers = self.by_waiter.get(&waiter).into_iter().flatten();
        blockers.filter(|other| **other != waiter && **other != SessionId::NONE).map(|other| other.0).collect()
    }

    async fn read(kv: &Kv) -> Self {
        let (rows, objects) = futures::future::join(kv.locks(), kv.list_object_locks()).await;
        let of_rows = rows.into_iter().filter(|lock| !lock.granted).map(|lock| (lock.session, lock.blocked_by));
        let mut found = Blockers::default();
        for (waiter, blockers) in of_rows.chain(objects.into_iter().map(|lock| (lock.session, lock.blocked_by))) {
            found.by_waiter.entry(waiter).or_default().extend(blockers);
        }
        found
    }
}
