//! The job of the change log. It orders new transactions, removes those that every slot has, and cleans up after slots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_sql_jobs::{JobKind, JobSpec, Run, Schedule};
use meridian_sql_logical_replication::outbound::positions::head;
use meridian_sql_logical_replication::outbound::retention::{self, Kept, Limits};
use meridian_sql_logical_replication::outbound::{change_log, slots};
use meridian_sql_logical_replication::{claim, reader};
use meridian_txn::api::LockWait;
use tokio::time::{Instant, sleep, sleep_until};

use crate::catalog::descriptor::ROOT_ROLE_OID;
use crate::catalog::replication::Definitions;
use crate::catalog::replication::state::{self, Slot};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlState};
use crate::session::Database;
use crate::session::internal::job_pid;
use crate::session::replication::{recorded_tables, slot_bytes_max};

/// The time between two rounds after one that has found transactions, and after another.
const ROUND_EVERY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_millis(200));
/// The same while no table is recorded. Only messages can come then.
const IDLE_ROUND_EVERY: Duration = Duration::from_secs(10);
/// A transaction stays for one to two such periods after the last slot has passed it. That covers a slot that is being created or moved back.
const TRIM_EVERY: Duration = Duration::from_secs(15);

fn has_published_tables(catalog: &CatalogSnapshot) -> bool {
    let mut all = catalog.databases.values().map(|database| &database.replication);
    all.any(|of| !of.publications.is_empty() || of.recording.as_ref().is_some_and(|slots| !slots.is_empty()))
}

/// The job exists from the first publication or slot on.
pub(crate) async fn definitions(database: &Database, catalog: &CatalogSnapshot) -> Result<Vec<JobSpec>> {
    let is_needed = has_published_tables(catalog) || change_log::has_begun(&database.streams).await?;
    let spec = || JobSpec::new(JobKind::ChangeLog, 0, (ROOT_ROLE_OID, 0), "order and trim published changes");
    Ok(is_needed.then(|| spec().with_schedule(Schedule::Continuous)).into_iter().collect())
}

pub(crate) async fn run(database: &Arc<Database>, run: &Arc<Run>) -> Result<()> {
    let both = futures::future::try_join(order_forever(database, run), maintain_forever(database, job_pid(&run.job)));
    run.cancel_token().run(both).await?.map(drop)
}

async fn order_forever(database: &Database, run: &Run) -> Result<()> {
    let (mut lsn, mut next_idle_round) = (0, Instant::now());
    loop {
        let (started, before) = (Instant::now(), lsn);
        if started >= next_idle_round || has_published_tables(&database.catalog.latest()) {
            lsn = change_log::extend(&database.streams).await?.lsn;
            run.set_error(None);
            next_idle_round = started + IDLE_ROUND_EVERY;
        }
        sleep_until(started + if lsn > before { ROUND_EVERY.0 } else { ROUND_EVERY.1 }).await;
    }
}

async fn maintain_forever(database: &Arc<Database>, pid: i32) -> Result<()> {
    let mut needed_before = 0;
    loop {
        let log_head = head(database.kv(), None).await?;
        let slots = state::slots(&mut reader(database.kv(), None)).await?;
        let (catalog, store) = (database.catalog.present().await?, database.kv().change_store());
        let limits = Limits {
            slot_bytes_max: slot_bytes_max(&catalog),
            room: store.scarce_room(),
            versions_from: database.kv().now().minus(store.retention()),
        };
        let Kept { position: needed, evicted } = retention::decide(slots.iter(), &log_head, limits);
        let earlier = std::mem::replace(&mut needed_before, needed);
        if !evicted.is_empty() {
            let is_disk_nearly_full = limits.room.is_some();
            tracing::warn!(slots = ?evicted, is_disk_nearly_full, "giving up replication slots that hold back too many changes");
        }
        change_log::trim(&database.streams, if evicted.is_empty() { needed.min(earlier) } else { needed }).await?;
        clean_up_slots(database, &catalog, &slots, pid).await?;
        match update_recording(database, &catalog, &slots, pid).await {
            Err(error) if error.code == SqlState::LOCK_NOT_AVAILABLE => tracing::debug!(%error, "the recorded tables change later"),
            outcome => outcome?,
        }
        start_idle_slots(database, &slots, pid).await?;
        sleep(TRIM_EVERY).await;
    }
}

/// Removes the temporary slots of ended sessions. A provisional slot needs no versions once its database has a publication.
async fn clean_up_slots(database: &Database, catalog: &CatalogSnapshot, all: &BTreeMap<String, Slot>, pid: i32) -> Result<()> {
    for (name, slot) in all {
        if slots::is_temporary(name) {
            if let Some(lock) = claim(database.kv(), slots::lock_name(name), pid, LockWait::NoWait).await? {
                slots::remove_locked(&database.streams, name, &lock).await?;
            }
        } else if slot.start.is_some_and(|start| start.is_provisional)
            && !Definitions::in_database(catalog, slot.database).publications.is_empty()
        {
            slots::edit(&database.streams, name, |slot| slot.start.iter_mut().for_each(|start| start.is_provisional = false)).await?;
        }
    }
    Ok(())
}

/// Gives the slots of an earlier release their start in the log. A connected consumer does that itself.
async fn start_idle_slots(database: &Database, all: &BTreeMap<String, Slot>, pid: i32) -> Result<()> {
    for (name, _) in all.iter().filter(|(_, slot)| slot.start.is_none()) {
        if let Some(lock) = claim(database.kv(), slots::lock_name(name), pid, LockWait::NoWait).await?
            && let Some(slot) = slots::find(&database.streams, name).await?.filter(|slot| slot.start.is_none())
            && database.streams.present_definitions(slot.database).await?.recording.is_some()
        {
            let start =
                change_log::start_at_snapshot(&database.streams, (slot.database, pid), change_log::snapshot_now(&database.streams)).await?;
            slots::edit_locked(&database.streams, name, &lock, move |slot| slot.start = Some(start)).await?;
        }
    }
    Ok(())
}

/// Starts to record the publications of an earlier release, and ends the recording for dropped slots.
async fn update_recording(database: &Arc<Database>, catalog: &CatalogSnapshot, all: &BTreeMap<String, Slot>, pid: i32) -> Result<()> {
    let databases: Vec<_> = catalog.databases.values().map(|descriptor| descriptor.id).collect();
    for of in databases {
        let definitions = Definitions::in_database(catalog, of);
        if definitions.recording.is_none() && !definitions.publications.is_empty() {
            recorded_tables::edit(database, (of, false), |_| ()).await?;
        }
        for name in definitions.recording.unwrap_or_default().into_keys() {
            if all.get(&name).is_none_or(|slot| slot.database != of)
                && let Some(lock) = claim(database.kv(), slots::lock_name(&name), pid, LockWait::NoWait).await?
                && slots::find(&database.streams, &name).await?.is_none_or(|slot| slot.database != of)
            {
                slots::confirm_lock(&lock).await?;
                recorded_tables::edit(database, (of, false), move |slots| _ = slots.remove(&name)).await?;
            }
        }
    }
    Ok(())
}
