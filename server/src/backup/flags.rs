//! The flags that say where a node may keep backups, and with which keys.

use std::path::PathBuf;

use anyhow::{Context, Result, anyhow};
use clap::Args;

use crate::serve::flags;

// These are no fields of `NodeFlags`, because new fields would break programs that construct that struct.
#[derive(Clone, Debug, Default, Args)]
#[group(skip)]
pub(crate) struct BackupFlags {
    /// Directory below which this node reads and writes backups. For an archive, all nodes should share it.
    #[arg(long)]
    pub backup_dir: Option<PathBuf>,
    /// File that lists the S3 buckets which this node may use for backups, with their endpoints and credentials.
    #[arg(long, value_name = "FILE")]
    pub backup_s3_config: Option<PathBuf>,
    /// File with the keys of backups, one a line, as `openssl rand -hex 32` prints them. The first one encrypts.
    #[arg(long, value_name = "FILE")]
    pub backup_key_file: Option<PathBuf>,
    /// Shell command that prints such keys, for example from a key management service.
    #[arg(long, value_name = "COMMAND", conflicts_with = "backup_key_file")]
    pub backup_key_command: Option<String>,
}

impl BackupFlags {
    pub fn arguments() -> Vec<clap::Arg> {
        BackupFlags::augment_args(clap::Command::new("meridian")).get_arguments().map(|flag| flag.clone().display_order(999)).collect()
    }

    /// Fails if a path names nothing. The files are read at each use, so that they can change while the node runs.
    pub fn checked(mut self) -> Result<Self> {
        let directory = self.backup_dir.map(|path| flags::directory(&path.to_string_lossy())).transpose();
        self.backup_dir = directory.map_err(|why| anyhow!("--backup-dir: {why}"))?;
        for (flag, file) in [("--backup-s3-config", &self.backup_s3_config), ("--backup-key-file", &self.backup_key_file)] {
            let Some(file) = file else { continue };
            file.metadata().with_context(|| format!("{flag}: {}", file.display()))?;
            crate::permissions::restrict_key(file);
        }
        Ok(self)
    }
}
