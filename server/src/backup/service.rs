//! Checks and runs the requests of `meridian backup` and `meridian restore` on a node.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Entropy, Timestamp};
use meridian_replication::api::Locality;
use meridian_replication::span_config::SpanConfig;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::access::audit::{Deed, Witness};
use meridian_sql::session::api::{Field, Format, TransactionStatus};
use meridian_sql::session::{Backups, Session};
use meridian_sql::types::{DataType, NO_TYPMOD};
use meridian_sql_jobs::JobKind;

use super::archive::Archive;
use super::archive_settings::Change;
use super::backup_job::{self, BackupJob, Continuation, Owner};
use super::flags::BackupFlags;
use super::inspect::{self, Inspection};
use super::keys::{self, Key};
use super::peers::Worker;
use super::progress::Progress;
use super::protocol::{OUTPUT, PROGRESS, RegionalTargets, Request, put_line};
use super::restore_job::{self, RestoreJob, RestoreRequest};
use super::target::Target;
use super::timeline::{self, Timeline};
use super::{Cluster, residency, store};
use crate::audit::AuditLog;
use crate::http::Metric;
use crate::node::Node;
use crate::wire::backend;
use crate::wire::io::ClientIo;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The least schedule and retention of an archive.
const ARCHIVE_PERIOD_MIN: Duration = Duration::from_secs(1);

/// The backups of one node.
pub(crate) struct BackupService {
    cluster: Arc<Cluster>,
    archive: Arc<Archive>,
    worker: Worker,
    audit: Option<Arc<AuditLog>>,
    is_store_encrypted: bool,
}

#[async_trait]
impl Backups for BackupService {
    async fn answer(self: Arc<Self>, message: Bytes) -> Vec<u8> {
        self.worker.answer(&self.cluster, &message).await.unwrap_or_default()
    }

    async fn check_placement(&self, configs: &[SpanConfig]) -> Result<()> {
        self.archive.check_placement(configs).await
    }
}

impl BackupService {
    /// Also has the node take part in the archive, and in the backups and restores of other nodes.
    pub fn start(node: &Node, locality: Locality, flags: BackupFlags, audit: Option<Arc<AuditLog>>, is_store_encrypted: bool) -> Arc<Self> {
        let cluster = Cluster::new(node.identity.cluster, node.database.clone(), locality, flags, &node.tasks, &Entropy::from_os());
        BackupService::on(cluster, audit, is_store_encrypted)
    }

    pub(super) fn on(cluster: Cluster, audit: Option<Arc<AuditLog>>, is_store_encrypted: bool) -> Arc<Self> {
        let (archive, cluster) = (Arc::new(Archive::new(cluster.clone())), Arc::new(cluster));
        cluster.database.jobs().register(JobKind::Backup, BackupJob(Arc::downgrade(&cluster)));
        cluster.database.jobs().register(JobKind::Restore, RestoreJob(Arc::downgrade(&cluster)));
        cluster.tasks.spawn(archive.clone().serve());
        let service = Arc::new(BackupService { cluster, archive, worker: Worker::default(), audit, is_store_encrypted });
        service.cluster.database.attach_backups(Arc::<BackupService>::downgrade(&service));
        service
    }

    /// The archive's age is absent while there is no archive.
    pub(crate) fn archive_metrics(&self) -> Vec<Metric> {
        let help = "1 if this node's store is encrypted and the backup archive is not, unless that was allowed.";
        let unencrypted = Metric::gauge("backup_archive_unencrypted", help, u64::from(self.is_store_encrypted && self.archive.lacks_key()));
        let help = "Age of the newest instant that the backup archive can restore.";
        let age = self.archive.age().map(|age| Metric::gauge("backup_archive_age_seconds", help, age.as_secs()));
        age.into_iter().chain([unencrypted]).collect()
    }

    /// Answers a request, up to CommandComplete. The request ends when its client leaves.
    pub async fn serve(&self, json: &str, io: &mut ClientIo, session: &mut Session) -> Result<()> {
        let invalid = |error: serde_json::Error| SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid backup request: {error}"));
        let request: Request = serde_json::from_str(json).map_err(invalid)?;
        let entry = self.cluster.database.sessions().into_iter().find(|(pid, _)| *pid == session.pid());
        let (pid, entry) = entry.ok_or_else(|| SqlError::internal("the session is not listed"))?;
        let outcome = match self.check_caller(&entry.user, session.is_superuser(), session.status()).await {
            Ok(()) => self.respond(&request, io).await,
            refused => refused,
        };
        if let Some(audit) = &self.audit {
            let (command, target) = request.describe();
            let statement = target.filter(|url| store::is_printable(url)).unwrap_or_default().to_owned();
            let (user, client, database, error) = (entry.user, entry.client, entry.database, outcome.as_ref().err().cloned());
            audit.note(Deed { kind: "backup", user, role: None, client, database, pid, command, statement, open: false, error }).await;
        }
        outcome
    }

    /// A backup holds every row and the verifiers of all passwords.
    async fn check_caller(&self, user: &str, acts_as_superuser: bool, status: TransactionStatus) -> Result<()> {
        if !acts_as_superuser || !self.cluster.database.login(user).await?.is_some_and(|login| login.superuser) {
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, "must be superuser to work with backups"));
        }
        if status != TransactionStatus::Idle {
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, "a backup request cannot run inside a transaction block"));
        }
        Ok(())
    }

    async fn respond(&self, request: &Request, io: &mut ClientIo) -> Result<()> {
        let field =
            |name: &str| Field { name: name.into(), table: 0, column: 0, ty: DataType::TEXT, typmod: NO_TYPMOD, format: Format::Text };
        let encoding = io.encoding();
        backend::row_description(&mut io.output, &[field("kind"), field("line")], encoding)?;
        let progress = Progress::default();
        progress.begin("starting", None);
        let mut running = Box::pin(self.run(request, &progress));
        let lines = loop {
            if let Ok(outcome) = tokio::time::timeout(PROGRESS_INTERVAL, &mut running).await {
                break outcome?;
            }
            put_line(&mut io.output, PROGRESS, &progress.describe());
            io.flush().await?;
        };
        lines.iter().for_each(|line| put_line(&mut io.output, OUTPUT, line));
        backend::complete(&mut io.output, "BACKUP");
        Ok(())
    }

    pub(super) async fn run(&self, request: &Request, progress: &Progress) -> Result<Vec<String>> {
        match request {
            Request::Create { target, regional_targets, is_incremental, allows_unencrypted } => {
                self.check_encryption(*allows_unencrypted).await?;
                let timeline = Timeline::open(&self.cluster, self.create_target(target, regional_targets).await?).await?;
                let after = if *is_incremental { Some(Continuation::of(&self.cluster, &timeline.target, false).await?) } else { None };
                Ok(vec![Box::pin(backup_job::write(&timeline, after, Owner::User, progress)).await?])
            }
            Request::List { target } => inspect::run(Inspection::List, &self.cluster, self.target(target).await?, progress).await,
            Request::Verify { target } => inspect::run(Inspection::Verify, &self.cluster, self.target(target).await?, progress).await,
            Request::RotateKey { target } => {
                let target = self.target(target).await?;
                self.check_archiver_key(&target).await?;
                inspect::run(Inspection::RotateKey, &self.cluster, target, progress).await
            }
            Request::NewTimeline { target } => Ok(vec![timeline::begin_new(&self.cluster, self.target(target).await?).await?]),
            Request::Restore { target, unix_micros, database, timeline, ignores_placement } => {
                let (at, timeline, ignores_placement) = (unix_micros.map(restore_time).transpose()?, *timeline, *ignores_placement);
                let request = RestoreRequest { target: target.clone(), at, timeline, database: database.clone(), ignores_placement };
                Box::pin(restore_job::restore(&self.cluster, &self.archive, request, progress)).await
            }
            Request::StartArchive { target, regional_targets, full_every, retention, allows_unencrypted } => {
                let change = Change { target: target.clone(), full_every: *full_every, retention: *retention };
                self.start_archive(change, regional_targets, *allows_unencrypted).await
            }
            Request::StopArchive => Box::pin(self.stop_archive(progress)).await,
            Request::ArchiveStatus => self.archive_status().await,
        }
    }

    async fn target(&self, url: &str) -> Result<Arc<Target>> {
        Target::open(&self.cluster.flags, url).await.map(Arc::new)
    }

    async fn create_target(&self, url: &str, regional_targets: &RegionalTargets) -> Result<Arc<Target>> {
        let nodes = self.cluster.kv().nodes();
        let has_nodes = |region: &str| nodes.iter().any(|node| node.locality.tier("region") == Some(region));
        if let Some(region) = regional_targets.keys().find(|region| !has_nodes(region)) {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("--regional-target: no node is in region \"{region}\"")));
        }
        let mut target = Target::open(&self.cluster.flags, url).await?;
        target.create(&self.cluster.id, regional_targets).await?;
        Ok(Arc::new(target))
    }

    /// Fails if this node would copy its encrypted store to unencrypted files.
    async fn check_encryption(&self, allows_unencrypted: bool) -> Result<()> {
        if !self.is_store_encrypted || allows_unencrypted || !keys::load(&self.cluster.flags).await?.is_empty() {
            return Ok(());
        }
        let error =
            SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this node's store is encrypted, and it has no key for backups");
        Err(error.hint("Start the nodes with --backup-key-file or --backup-key-command, or add --allow-unencrypted."))
    }

    /// Fails while the archiver writes to `target` with another key than this node's first.
    async fn check_archiver_key(&self, target: &Target) -> Result<()> {
        let (Some((_, state)), Some(key)) = (self.archive.read().await?, target.keys().first().map(Key::id)) else { return Ok(()) };
        let is_archive =
            store::open(&self.cluster.flags, &state.settings.target).await.is_ok_and(|store| store.path("") == target.location());
        if !is_archive || state.key == Some(key.to_string()) {
            return Ok(());
        }
        let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("the archiver does not encrypt with key {key} yet"));
        Err(error.hint("Put that key first on every node. The archiver reads its keys once a minute."))
    }

    async fn start_archive(&self, change: Change, regional_targets: &RegionalTargets, allows_unencrypted: bool) -> Result<Vec<String>> {
        if [change.full_every, change.retention].into_iter().flatten().any(|period| period < ARCHIVE_PERIOD_MIN) {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "--full-every and --retention must be at least 1s"));
        }
        self.check_encryption(allows_unencrypted).await?;
        let target = self.create_target(&change.target, regional_targets).await?;
        let destinations = residency::destinations(&self.cluster, &target, None, self.cluster.kv().now()).await?;
        destinations.refused().map_or(Ok(()), |(_, error)| Err(error.clone()))?;
        Timeline::open(&self.cluster, target.clone()).await?;
        let mut lines = self.archive.start(&change, &target, allows_unencrypted).await?.describe();
        lines.insert(0, "the archive is started; meridian backup archive status shows when it can restore".into());
        Ok(lines)
    }

    /// Ends with an increment, so that the archive has everything that was committed before the request.
    async fn stop_archive(&self, progress: &Progress) -> Result<Vec<String>> {
        let Some(settings) = self.archive.stop().await? else { return Ok(vec!["there is no archive".into()]) };
        let last_increment = async {
            let target = self.target(&settings.target).await?;
            target.prepare_writing(&self.cluster.id).await?;
            let timeline = Timeline::open(&self.cluster, target).await?;
            let after = Continuation::of(&self.cluster, &timeline.target, true).await?;
            backup_job::write(&timeline, Some(after), Owner::Archive, progress).await
        };
        let failed = |error: SqlError| SqlError {
            message: format!("the archive is stopped without its last increment: {}", error.message),
            ..error
        };
        Ok(vec![last_increment.await.map_err(failed)?, "the archive is stopped; its files stay".into()])
    }

    async fn archive_status(&self) -> Result<Vec<String>> {
        let Some((_, state)) = self.archive.read().await? else { return Ok(vec!["there is no archive".into()]) };
        let age = state.age(self.cluster.kv().now()).as_secs();
        let mut lines = state.settings.describe();
        lines.extend([
            format!("archiver: {}", state.archiver.map_or_else(|| "none yet".to_owned(), |(node, _)| format!("node {node}"))),
            state
                .restorable
                .map_or_else(|| "no instant can be restored yet".to_owned(), |at| format!("restorable up to: {at} ({age} s ago)")),
        ]);
        lines.extend(match self.archive.paused_job(&state).await {
            Ok(job) => job.map(|id| format!("warning: the archive is paused until RESUME JOB {id}")),
            Err(error) => Some(format!("warning: the archive's job cannot be read: {}", error.message)),
        });
        lines.extend(state.lag.iter().flat_map(|lag| lag.describe()));
        if self.is_store_encrypted && state.lacks_key() {
            lines.push("warning: this node's store is encrypted, and the archive is not".into());
        }
        lines.extend(state.key.map(|key| format!("key: {key}")));
        lines.extend(state.loss.map(|loss| format!("warning: {loss}")));
        lines.extend(state.error.map(|error| format!("error: {error}")));
        Ok(lines)
    }
}

fn restore_time(unix_micros: i64) -> Result<Timestamp> {
    let nanos = u64::try_from(unix_micros).ok().and_then(|micros| micros.checked_mul(1000));
    // A timestamp that does not convert back lies outside the clock's range.
    let at = nanos.map(|nanos| (Timestamp::from_unix_nanos(nanos), nanos)).filter(|(at, nanos)| at.unix_nanos().abs_diff(*nanos) < 1000);
    at.map(|(at, _)| at).ok_or_else(|| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "no backup can be from the time of --at"))
}
