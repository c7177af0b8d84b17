//! Who may connect: certificates, rules, the first password, and what is written down about it. The files may change while the node runs.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use meridian_replication::transport::grpc::{GrpcTransport, TlsPaths};
use tokio::signal::unix::Signal;
use tokio::time::Instant;

use super::PROBE_INTERVAL;
use crate::audit::{AuditLog, Target};
use crate::auth::jwt::{JwtFlags, TokenVerifier};
use crate::auth::{LoginPolicy, RuleFiles};
use crate::http::Metric;
use crate::node::Node;
use crate::tls::Keys;

/// How often a node looks by itself whether its certificates have been replaced.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Between two reminders of certificates that end soon.
const ADVISE_EVERY: Duration = Duration::from_secs(86_400);

/// Flags about security.
#[derive(Clone, Debug, clap::Args)]
pub struct SecurityFlags {
    /// Disables TLS and passwords. Anyone who can reach the ports can read and change all data.
    #[arg(long)]
    pub(crate) insecure: bool,
    /// Directory with ca.crt, node.crt and node.key, as created by `meridian cert`.
    #[arg(long)]
    pub(crate) certs_dir: Option<PathBuf>,
    /// File whose first line becomes the password of root, if root has none yet. Use ALTER ROLE to change it later.
    #[arg(long, env = "MERIDIAN_ROOT_PASSWORD_FILE")]
    pub(crate) root_password_file: Option<PathBuf>,
    /// Client authentication rules, in the format of PostgreSQL's pg_hba.conf. By default clients need TLS, and a password or a certificate
    /// from `meridian cert create-client`. Reloaded on SIGHUP.
    #[arg(long)]
    pub(crate) hba_file: Option<PathBuf>,
    /// Maps from names in certificates and tokens to users, in the format of pg_ident.conf. Reloaded on SIGHUP.
    #[arg(long, requires = "hba_file")]
    pub(crate) ident_file: Option<PathBuf>,
    /// File that gets a JSON line for each login and each change to roles, privileges and schemas. `stderr` writes them to the node's log.
    /// Reopened on SIGHUP. Audited operations block while the log is unwritable.
    #[arg(long, value_name = "FILE")]
    pub(crate) audit_log: Option<Target>,
    /// Requires a login for health checks and metrics too, not only for pages that show data.
    #[arg(long)]
    pub(crate) http_login: bool,
    #[command(flatten, next_help_heading = "Token login")]
    pub(crate) jwt: JwtFlags,
}

/// What keeps the doors of a node.
#[derive(Clone)]
pub(super) struct Security {
    /// `None`: the node runs with `--insecure`.
    pub keys: Option<Arc<Keys>>,
    pub door: Arc<LoginPolicy>,
    pub audit: Option<Arc<AuditLog>>,
}

impl Security {
    /// As the flags want it.
    pub fn open(flags: &SecurityFlags) -> Result<Self> {
        let files = RuleFiles { rules: flags.hba_file.clone(), maps: flags.ident_file.clone() };
        if let Some(dir) = &flags.certs_dir {
            crate::permissions::restrict_key(&dir.join("node.key"));
        }
        Ok(Security {
            keys: flags.certs_dir.as_deref().filter(|_| !flags.insecure).map(Keys::read).transpose()?,
            door: LoginPolicy::with_tokens(files, flags.insecure, TokenVerifier::open(&flags.jwt)?)
                .context("reading the rules for logins")?,
            audit: flags.audit_log.clone().map(AuditLog::open).transpose()?,
        })
    }

    /// Figures.
    pub fn metrics(&self) -> Vec<Metric> {
        let (keys, audit) = (self.keys.as_ref().map(|keys| keys.metrics()), self.audit.as_ref().map(|audit| audit.metrics()));
        keys.into_iter().chain(audit).flatten().chain(self.door.token_metrics()).collect()
    }

    /// Follows the files: certificates whenever they change, everything on SIGHUP. Connections that stand are left alone.
    pub async fn follow(self, transport: Arc<GrpcTransport>, mut hangup: Signal) {
        let mut certificates = Certificates { transport, advised: None, failed: None, behind: false };
        loop {
            if let Some(keys) = &self.keys {
                certificates.look(keys).await;
            }
            tokio::select! {
                biased;
                _ = hangup.recv() => self.read_again().await,
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
    }

    async fn read_again(&self) {
        match self.door.renew() {
            Ok(()) => tracing::info!("SIGHUP: certificates and rules are read again"),
            Err(error) => tracing::error!("the rules for logins were not read again, and the old ones stay in force: {error:#}"),
        }
        if let Some(audit) = &self.audit {
            audit.reopen().await;
        }
    }
}

/// The certificates in use, and what has been said of them.
struct Certificates {
    transport: Arc<GrpcTransport>,
    advised: Option<Instant>,
    /// Why they could not be read at the last look, and whether that has been told. Files that are just being replaced do not fit together for a moment: only what stays
    /// wrong is told.
    failed: Option<(String, bool)>,
    /// The port between nodes has not taken up what the others have.
    behind: bool,
}

impl Certificates {
    async fn look(&mut self, keys: &Keys) {
        match self.renew(keys).await {
            Ok(changed) => {
                self.failed = None;
                if changed {
                    tracing::info!("new certificates are in use for connections that begin now");
                    self.advised = None;
                }
            }
            Err(error) => {
                let why = format!("{error:#}");
                match &mut self.failed {
                    Some((known, told)) if *known == why => {
                        if !std::mem::replace(told, true) {
                            tracing::error!("the new certificates cannot be used, and the old ones stay in use: {why}");
                        }
                    }
                    failed => *failed = Some((why, false)),
                }
            }
        }
        if self.advised.is_none_or(|at| at.elapsed() >= ADVISE_EVERY) {
            self.advised = Some(Instant::now());
            keys.now().advice().iter().for_each(|advice| tracing::warn!("{advice}"));
        }
    }

    /// Whether there were new ones.
    async fn renew(&mut self, keys: &Keys) -> Result<bool> {
        let changed = keys.renew()?;
        if changed || self.behind {
            self.behind = true;
            self.transport.renew_certificates().await?;
            self.behind = false;
        }
        Ok(changed)
    }
}

/// Refuses a node that would be open without its operator having said so.
pub(super) fn check(flags: &SecurityFlags) -> Result<()> {
    if flags.insecure {
        if flags.http_login {
            bail!("--http-login wants certificates (--certs-dir): with --insecure nobody can log in to the HTTP port");
        }
        tracing::warn!(
            "RUNNING WITHOUT SECURITY (--insecure): no TLS, no passwords. Anyone who reaches the ports can read and change all data."
        );
        return Ok(());
    }
    if flags.certs_dir.is_none() {
        bail!("a node needs TLS material: make it with `meridian cert` and name it with --certs-dir, or say --insecure");
    }
    Ok(())
}

/// The files of a certificates directory, for node-to-node TLS.
pub fn tls_paths(dir: &std::path::Path) -> TlsPaths {
    TlsPaths { authority: dir.join("ca.crt"), certificate: dir.join("node.crt"), key: dir.join("node.key"), server_name: None }
}

/// The first line of a password file.
pub(super) fn read_password(file: &std::path::Path) -> Result<String> {
    let text = std::fs::read_to_string(file).with_context(|| format!("reading root's password from {}", file.display()))?;
    let password = text.lines().next().unwrap_or_default();
    if password.is_empty() {
        bail!("{}: the first line should be root's password, but it is empty", file.display());
    }
    Ok(password.to_owned())
}

/// Gives root a password unless it has one: the way into a new secure cluster. Every node may be started with the same file, and the first one sets the
/// password. A password that was changed later by SQL stays.
pub(super) async fn set_first_password(node: &Node, password: &str) {
    loop {
        let outcome = match node.database.password_verifier("root").await {
            Ok(Some(_)) => return,
            Ok(None) => node.database.set_password("root", password).await,
            Err(error) => Err(error),
        };
        match outcome {
            Ok(()) => return tracing::info!("root's first password was set"),
            Err(error) => tracing::debug!(%error, "root's password is not set yet"),
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
}
