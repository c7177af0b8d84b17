//! What the system catalog shows of sessions, settings and sequences.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use futures::future::try_join_all;
use meridian_sql_jobs::Jobs;
use meridian_sql_logical_replication::outbound::slot_status::slot_statuses;
use meridian_storage::Key;
use meridian_txn::Kv;
use meridian_txn::api::{CountState, LockInfo, LockStrength, SessionId, Standing};

use super::access::redact;
use super::monitoring::peers::Roster;
use super::settings;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::keys::sequence_key;
use crate::catalog::kv_micros;
use crate::catalog::locality::regional_sequence::Counters;
use crate::catalog::object_locks::{Lockable, mode_name};
use crate::catalog::objects;
use crate::catalog::replication::state::{SlotStatus, SubscriptionStatus};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::rights::Rights;
use crate::system_catalog::extras::{
    Activity, Cursor, Lock, PreparedStatement, SequenceInfo, SettingInfo, SettingState, SystemExtras, Tls,
};
use crate::system_catalog::login_rules::LoginRuleSource;
use crate::system_catalog::report::{Report, Topic};
use crate::types::Datum;

/// The gateway's side of the system catalog.
pub(crate) struct Extras {
    /// The store, for sequences' states.
    pub kv: Arc<Kv>,
    /// The sessions.
    pub roster: Arc<Roster>,
    /// The node's login rules.
    pub door: Arc<OnceLock<Arc<dyn LoginRuleSource>>>,
    /// The jobs.
    pub jobs: Arc<Jobs>,
}

#[async_trait]
impl SystemExtras for Extras {
    fn now_micros(&self) -> i64 {
        kv_micros(&self.kv)
    }

    async fn activity(&self, asking: i32) -> Vec<Activity> {
        self.roster.everywhere(asking).await
    }

    async fn replication_slots(&self, catalog: &CatalogSnapshot) -> Result<Vec<SlotStatus>> {
        slot_statuses(&self.kv, super::replication::slot_bytes_max(catalog)).await
    }

    async fn subscription_status(&self, subscription: Oid) -> Result<SubscriptionStatus> {
        super::replication::subscription_status(&self.kv, &self.jobs, subscription).await
    }

    async fn local_reads(&self, catalog: &CatalogSnapshot, database: Oid) -> Vec<Vec<Datum>> {
        super::monitoring::local_reads_view::rows(&self.kv, catalog, database).await
    }

    async fn jobs(&self, catalog: &CatalogSnapshot, rights: &Rights<'_>) -> Result<Vec<Vec<Datum>>> {
        super::monitoring::job_control::rows(&self.jobs, catalog, rights).await
    }

    async fn encryption(&self) -> Vec<(i32, Option<Tls>)> {
        self.roster.encryption().await
    }

    async fn statistics(&self, asking: i32, topic: Topic) -> Arc<Report> {
        self.roster.cluster_report(asking, topic).await
    }

    fn transactions(&self) -> (u64, u64) {
        let databases = self.roster.transactions.lock();
        databases.values().fold((0, 0), |(commits, rollbacks), counts| {
            (commits + counts.commits.load(Ordering::Relaxed), rollbacks + counts.rollbacks.load(Ordering::Relaxed))
        })
    }

    fn transactions_in(&self, database: Oid) -> (u64, u64) {
        let counts = self.roster.transactions.lock().get(&database).cloned().unwrap_or_default();
        (counts.commits.load(Ordering::Relaxed), counts.rollbacks.load(Ordering::Relaxed))
    }

    fn counting_since(&self) -> Option<i64> {
        Some(self.roster.counting_since)
    }

    fn settings(&self) -> Vec<SettingInfo> {
        // As in PostgreSQL, SHOW has the session's identity and `pg_settings` does not.
        let listed = settings::listed().iter().filter(|def| !matches!(def.name, "is_superuser" | "role" | "session_authorization"));
        let listed = listed.filter(|def| settings::is_listed(def.name));
        listed.map(|def| def.info()).collect()
    }

    fn setting_state(&self, pid: i32, name: &str, shown: &str) -> Option<SettingState> {
        let settings = self.roster.details.lock().get(&pid)?.settings.clone();
        Some(settings.lock().state(settings::definition(name)?, shown))
    }

    async fn locks(&self) -> Vec<Lock> {
        let shown = |lock: LockInfo| {
            let name = lock.name.as_deref().and_then(super::advisory::Name::shown);
            // As PostgreSQL names the locks on tuples, and on what advisory locks name.
            let mode = match (lock.strength, name) {
                (LockStrength::Share, Some(_)) => "ShareLock",
                (_, Some(_)) => "ExclusiveLock",
                (LockStrength::KeyShare, None) => "AccessShareLock",
                (LockStrength::Share, None) => "RowShareLock",
                (LockStrength::NoKeyUpdate, None) => "ExclusiveLock",
                (LockStrength::Update, None) => "AccessExclusiveLock",
            };
            Lock {
                locktype: if name.is_some() { "advisory" } else { "tuple" },
                database: name.map(|n| n.0),
                key: name.is_none().then_some(lock.key),
                object: name.map(|n| (n.1, n.2, n.3)),
                transaction: format!("{:032x}", lock.attempt.0),
                pid: lock.session.0,
                mode,
                granted: lock.granted,
            }
        };
        let (keys, objects) = tokio::join!(self.kv.locks(), self.kv.list_object_locks());
        keys.into_iter().map(shown).chain(objects.into_iter().filter_map(object_lock)).collect()
    }

    fn prepared_statements(&self, pid: i32) -> Vec<PreparedStatement> {
        let mut all: Vec<PreparedStatement> =
            self.roster.sessions.lock().get(&pid).map(|entry| entry.prepared.values().cloned().collect()).unwrap_or_default();
        for prepared in &mut all {
            prepared.statement = redact::redacted(&prepared.statement).into_owned();
        }
        all
    }

    fn result_types(&self, pid: i32, statement: &str) -> Option<Vec<crate::types::DataType>> {
        self.roster.details.lock().get(&pid)?.result_types.get(statement)?.clone()
    }

    fn cursors(&self, pid: i32) -> Vec<Cursor> {
        self.roster.sessions.lock().get(&pid).map(|entry| entry.cursors.values().cloned().collect()).unwrap_or_default()
    }

    fn door(&self) -> Option<&dyn LoginRuleSource> {
        self.door.get().map(|door| &**door)
    }

    async fn sequence(&self, sequence: Oid) -> Result<Option<SequenceInfo>> {
        standing(&self.kv, sequence_key(sequence)).await.map(sequence_info)
    }

    async fn sequence_of(&self, sequence: &RelationDescriptor) -> Result<Option<SequenceInfo>> {
        let counters = try_join_all(Counters::of(sequence).keys().into_iter().map(|key| standing(&self.kv, key))).await?;
        Ok(counters.into_iter().filter_map(sequence_info).max_by_key(|info| (info.last, info.called)))
    }
}

fn sequence_info(Standing { state, ahead }: Standing) -> Option<SequenceInfo> {
    state.map(|CountState { last, called }| SequenceInfo { last, called, ahead: i64::try_from(ahead).unwrap_or(i64::MAX) })
}

/// Where a sequence stands: how far values have been given out, not how far its row runs ahead of them.
pub(crate) async fn standing(kv: &Kv, key: Key) -> Result<Standing> {
    Ok(kv.standing(SessionId::NONE, &key).await?)
}

/// A lock on a table or another object as `pg_locks` shows it. A lock on a definition or a name is one on an object: that, or its schema or database.
fn object_lock(info: meridian_txn::api::ObjectLockInfo) -> Option<Lock> {
    use objects::Kind::{Comment, Database, Relation, Role, Routines, Schema, Statistics, Type, UserObjects};
    let object = match Lockable::of(&info.lock.object)? {
        Lockable::Object(Relation, _) => None,
        Lockable::Object(kind, oid) | Lockable::Definition(kind, oid) => Some((kind, oid)),
        Lockable::Name(Relation | Type | Routines, schema, _) => Some((Schema, schema)),
        Lockable::Name(Schema, database, _) => Some((Database, database)),
        Lockable::Name(kind, ..) => Some((kind, 0)),
        Lockable::Memberships => Some((Role, 0)),
    };
    let class = |kind| {
        let table = match kind {
            Database => "pg_database",
            Schema => "pg_namespace",
            Relation | Statistics => "pg_class",
            Role => "pg_authid",
            Comment => "pg_description",
            Type => "pg_type",
            Routines => "pg_proc",
            UserObjects => "pg_operator",
        };
        crate::catalog::system::relation_named(table).map_or(0, |table| table.oid)
    };
    Some(Lock {
        locktype: if object.is_some() { "object" } else { "relation" },
        database: None,
        key: object.is_none().then_some(info.lock.object),
        object: object.map(|(kind, oid)| (class(kind), oid, 0)),
        transaction: format!("{:032x}", info.holder.0),
        pid: info.session.0,
        mode: mode_name(info.lock.mode),
        granted: info.granted,
    })
}
