//! Checks and runs the requests of `meridian backup` and `meridian restore` on a node.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use meridian_clock::Timestamp;
use meridian_replication::api::Locality;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::Session;
use meridian_sql::session::api::{Field, Format, TransactionStatus};
use meridian_sql::session::audit::{Deed, Witness};
use meridian_sql::types::{DataType, NO_TYPMOD};
use meridian_txn::api::BACKUPS;

use super::Cluster;
use super::archive::Archive;
use super::archive_settings::Change;
use super::chain::{self, Chain};
use super::create::{is_kept, write_layer};
use super::flags::BackupFlags;
use super::keys::Key;
use super::layer::{self, Layer, LayerId, PARALLEL_MANIFESTS};
use super::progress::{Progress, format_bytes};
use super::protocol::{DatabaseChoice, OUTPUT, PROGRESS, RegionalTargets, Request, put_line};
use super::source::{self, KeyUse};
use super::target::Target;
use super::time::{Millis, format_time};
use super::{residency, restore, store};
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
    cluster: Cluster,
    flags: Arc<BackupFlags>,
    archive: Archive,
    audit: Option<Arc<AuditLog>>,
}

impl BackupService {
    /// Also has the node take part in the archive.
    pub fn start(node: &Node, locality: Locality, flags: BackupFlags, audit: Option<Arc<AuditLog>>) -> Arc<Self> {
        let cluster = Cluster { id: format!("{:032x}", node.identity.cluster), database: node.database.clone(), locality };
        let flags = Arc::new(flags);
        let service = Arc::new(BackupService { archive: Archive::new(cluster.clone(), flags.clone()), cluster, flags, audit });
        let archiver = service.clone();
        node.tasks.spawn(async move { archiver.archive.run().await });
        service
    }

    /// `None` while there is no archive.
    pub fn archive_metric(&self) -> Option<Metric> {
        let help = "Age of the newest instant that the backup archive can restore.";
        self.archive.age().map(|age| Metric::gauge("backup_archive_age_seconds", help, age.as_secs()))
    }

    /// Answers a request, up to CommandComplete. The request ends when its client leaves.
    pub async fn serve(&self, json: &str, io: &mut ClientIo, session: &mut Session) -> Result<()> {
        let invalid = |error: serde_json::Error| SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid backup request: {error}"));
        let request: Request = serde_json::from_str(json).map_err(invalid)?;
        let entry = self.cluster.database.sessions().into_iter().find(|(pid, _)| *pid == session.pid());
        let (pid, entry) = entry.ok_or_else(|| SqlError::internal("the session is not listed"))?;
        let outcome = match self.check_caller(&entry.user, session.is_superuser(), session.status()).await {
            Ok(()) => self.answer(&request, io).await,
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
        if !self.cluster.kv().version().allows(BACKUPS) {
            let error = SqlError::unsupported(format!("a backup before cluster version {BACKUPS}"));
            return Err(error.hint("Finish the upgrade with meridian upgrade finish."));
        }
        Ok(())
    }

    async fn answer(&self, request: &Request, io: &mut ClientIo) -> Result<()> {
        let field =
            |name: &str| Field { name: name.into(), table: 0, column: 0, ty: DataType::TEXT, typmod: NO_TYPMOD, format: Format::Text };
        let encoding = io.encoding();
        backend::row_description(&mut io.output, &[field("kind"), field("line")], encoding)?;
        let progress = Arc::new(Progress::default());
        progress.begin("starting", None);
        let mut running = pin!(self.run(request, &progress));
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

    async fn run(&self, request: &Request, progress: &Arc<Progress>) -> Result<Vec<String>> {
        match request {
            Request::Create { target, regional_targets, is_incremental } => {
                let target = self.create_target(target, regional_targets).await?;
                let from = if *is_incremental { Some(self.increment_start(&target).await?) } else { None };
                self.write(&target, from, progress).await
            }
            Request::List { target } => list(&self.target(target).await?).await,
            Request::Verify { target } => verify(&self.target(target).await?, progress).await,
            Request::RotateKey { target } => {
                let target = self.target(target).await?;
                self.check_archiver_key(&target).await?;
                rotate_key(target, progress).await
            }
            Request::Restore { target, unix_micros, database } => {
                self.restore(target, unix_micros.map(restore_time).transpose()?, database.as_ref(), progress).await
            }
            Request::StartArchive { target, regional_targets, full_every, retention } => {
                self.start_archive(Change { target: target.clone(), full_every: *full_every, retention: *retention }, regional_targets)
                    .await
            }
            Request::StopArchive => self.stop_archive(progress).await,
            Request::ArchiveStatus => self.archive_status().await,
        }
    }

    async fn target(&self, url: &str) -> Result<Arc<Target>> {
        Target::open(&self.flags, url).await.map(Arc::new)
    }

    async fn create_target(&self, url: &str, regional_targets: &RegionalTargets) -> Result<Arc<Target>> {
        let nodes = self.cluster.kv().nodes();
        let has_nodes = |region: &str| nodes.iter().any(|node| node.locality.tier("region") == Some(region));
        if let Some(region) = regional_targets.keys().find(|region| !has_nodes(region)) {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("--regional-target: no node is in region \"{region}\"")));
        }
        let mut target = Target::open(&self.flags, url).await?;
        target.create(&self.cluster.id, regional_targets).await?;
        Ok(Arc::new(target))
    }

    async fn restore(
        &self,
        url: &str,
        at: Option<Timestamp>,
        database: Option<&DatabaseChoice>,
        progress: &Arc<Progress>,
    ) -> Result<Vec<String>> {
        let target = self.target(url).await?;
        let (at, keys) = restore::restore(&self.cluster, &target, at, database, progress).await?;
        let new_name = database.map(|choice| choice.new_name.as_str());
        tracing::info!(target = url, at = format_time(at), database = new_name, "a backup was restored");
        let restored = new_name.map(|name| format!("database \"{name}\" ")).unwrap_or_default();
        // Whoever can write to the target can also write a layer that is not encrypted.
        let plain = keys.get(&None).filter(|_| !target.keys().is_empty());
        let warning = plain.map(|count| format!("warning: {count} of the restored backups and increments were not encrypted"));
        Ok([format!("{restored}restored to {}", format_time(at))].into_iter().chain(warning).collect())
    }

    /// Fails while the archiver writes to `target` with another key than this node's first.
    async fn check_archiver_key(&self, target: &Target) -> Result<()> {
        let (Some((_, state)), Some(key)) = (self.archive.read().await?, target.keys().first().map(Key::id)) else { return Ok(()) };
        let is_archive = store::open(&self.flags, &state.settings.target).await.is_ok_and(|store| store.path("") == target.main().path(""));
        if !is_archive || state.key == Some(key.to_string()) {
            return Ok(());
        }
        let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("the archiver does not encrypt with key {key} yet"));
        Err(error.hint("Put that key first on every node. The archiver reads its keys once a minute."))
    }

    /// Writes a layer up to the present.
    async fn write(&self, target: &Arc<Target>, from: Option<Millis>, progress: &Progress) -> Result<Vec<String>> {
        let id = LayerId::new(from, Millis::present(&**self.cluster.kv()).await);
        progress.begin("writing", None);
        let bytes = write_layer(&self.cluster, target, id, progress).await?;
        tracing::info!(file = target.main().path(&id.manifest_file()), bytes, "a backup was written");
        Ok(vec![match from {
            None => format!("full backup at {}, {}", id.to, format_bytes(bytes)),
            Some(from) => format!("increment from {from} to {}, {}", id.to, format_bytes(bytes)),
        }])
    }

    /// The end of the target's backups, if an increment can continue them.
    async fn increment_start(&self, target: &Target) -> Result<Millis> {
        let (layers, hint) = (LayerId::list(target).await?, "Make a full backup.");
        let newest = chain::newest(&layers).map_err(|error| error.hint(hint))?;
        let chain = Chain::to(&layers, newest.timestamp()).map_err(|error| error.hint(hint))?;
        // An increment is of no use behind a backup whose key is gone.
        for id in [chain.full].iter().chain(chain.increments.last()) {
            Layer::read(target, *id).await?;
        }
        if !is_kept(&**self.cluster.kv(), newest).await? {
            let message = format!("the last backup, at {newest}, is older than --gc-ttl");
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
        }
        Ok(newest)
    }

    async fn start_archive(&self, change: Change, regional_targets: &RegionalTargets) -> Result<Vec<String>> {
        if [change.full_every, change.retention].into_iter().flatten().any(|period| period < ARCHIVE_PERIOD_MIN) {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "--full-every and --retention must be at least 1s"));
        }
        let target = self.create_target(&change.target, regional_targets).await?;
        residency::destinations(&self.cluster, &target, None, self.cluster.kv().now()).await?;
        let mut lines = self.archive.start(&change).await?.describe();
        lines.insert(0, "the archive is started; meridian backup archive status shows when it can restore".into());
        Ok(lines)
    }

    /// Ends with an increment, so that the archive has everything that was committed before the request.
    async fn stop_archive(&self, progress: &Progress) -> Result<Vec<String>> {
        let Some(settings) = self.archive.stop().await? else { return Ok(vec!["there is no archive".into()]) };
        let last_increment = async {
            let target = self.target(&settings.target).await?;
            target.prepare_writing(&self.cluster.id).await?;
            let newest = self.increment_start(&target).await?;
            // A full backup can be ahead of the increments.
            let from = match LayerId::list(&target).await?.into_iter().rfind(|layer| layer.from.is_some()) {
                Some(increment) if is_kept(&**self.cluster.kv(), increment.to).await? => increment.to,
                _ => newest,
            };
            self.write(&target, Some(from), progress).await
        };
        let failed = |error: SqlError| SqlError {
            message: format!("the archive is stopped without its last increment: {}", error.message),
            ..error
        };
        let mut lines = last_increment.await.map_err(failed)?;
        lines.push("the archive is stopped; its files stay".into());
        Ok(lines)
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
        lines.extend(state.key.map(|key| format!("key: {key}")));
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

fn describe_periods(layers: &[LayerId]) -> impl Iterator<Item = String> + use<> {
    chain::periods(layers).into_iter().map(|(first, last)| match first == last {
        true => format!("restorable: {first}"),
        false => format!("restorable: any instant from {first} to {last}"),
    })
}

async fn list(target: &Arc<Target>) -> Result<Vec<String>> {
    let (layers, mut lines) = (LayerId::list(target).await?, Vec::new());
    let fulls: Vec<LayerId> = chain::fulls(&layers).collect();
    for id in &fulls {
        let size = Layer::read(target, *id).await.map_or_else(|error| error.message, |layer| format_bytes(layer.bytes()));
        lines.push(format!("full backup at {}, {size}", id.to));
    }
    lines.push(format!("full backups: {}, increments: {}", fulls.len(), layers.len() - fulls.len()));
    lines.extend(target.regions().map(|(region, url)| format!("rows of region {region}: {url}")));
    lines.extend(describe_periods(&layers));
    Ok(lines)
}

async fn verify(target: &Arc<Target>, progress: &Progress) -> Result<Vec<String>> {
    let layers = LayerId::list(target).await?;
    let (bytes, keys) = source::verify(target, &layers, progress).await?;
    let intact = format!("all files are intact, {}", format_bytes(bytes));
    Ok([intact].into_iter().chain(describe_keys(keys)).chain(describe_periods(&layers)).collect())
}

fn describe_keys(keys: KeyUse) -> impl Iterator<Item = String> {
    keys.into_iter().map(|(key, count)| match key {
        Some(key) => format!("backups and increments encrypted with key {key}: {count}"),
        None => format!("backups and increments not encrypted: {count}"),
    })
}

async fn rotate_key(target: Arc<Target>, progress: &Progress) -> Result<Vec<String>> {
    let Some(new_key) = target.keys().first().map(Key::id) else {
        let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this node has no key for backups");
        return Err(error.hint("Start it with --backup-key-file or --backup-key-command."));
    };
    let layers = LayerId::list(&target).await?;
    chain::newest(&layers)?;
    progress.begin("encrypting manifests", None);
    let rotations = stream::iter(layers).map(move |id: LayerId| layer::rotate_key(target.clone(), id));
    let (mut old_keys, mut keys, mut changed) = (rotations.buffer_unordered(PARALLEL_MANIFESTS).boxed(), KeyUse::new(), 0_usize);
    while let Some(old_key) = old_keys.try_next().await? {
        let Some(old_key) = old_key else { continue };
        changed += usize::from(old_key.is_some_and(|old| old != new_key));
        *keys.entry(old_key.map(|_| new_key)).or_default() += 1;
    }
    Ok([format!("manifests encrypted anew: {changed}")].into_iter().chain(describe_keys(keys)).collect())
}
