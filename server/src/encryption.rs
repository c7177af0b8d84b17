//! The keys of a node's store: the flags that name them, their reloading, and `meridian store encryption`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Args;
use meridian_storage::encryption::{KEY_BYTES, Keyring, store_files};
use tokio::signal::unix::Signal;

use crate::backup::keys;

// These are no fields of `StoreFlags`, because new fields would break programs that construct that struct.
#[derive(Clone, Debug, Default, Args)]
#[group(skip)]
pub(crate) struct EncryptionFlags {
    /// File with the keys that encrypt the store, one a line, as `openssl rand -hex 32` prints them. The first one encrypts. Read again on SIGHUP.
    #[arg(long, value_name = "FILE")]
    encryption_key: Option<PathBuf>,
    /// Shell command that prints such keys, for example from a key management service.
    #[arg(long, value_name = "COMMAND", conflicts_with = "encryption_key")]
    encryption_key_command: Option<String>,
}

impl EncryptionFlags {
    pub fn arguments() -> Vec<clap::Arg> {
        EncryptionFlags::augment_args(clap::Command::new("meridian")).get_arguments().map(|flag| flag.clone().display_order(998)).collect()
    }

    async fn secrets(&self) -> Result<Vec<[u8; KEY_BYTES]>> {
        let file = ("--encryption-key", self.encryption_key.as_deref());
        let keys = keys::load_from(file, ("--encryption-key-command", self.encryption_key_command.as_deref())).await?;
        Ok(keys.iter().map(keys::Key::secret).collect())
    }

    /// Empty without a flag.
    pub async fn load(&self) -> Result<Keyring> {
        self.encryption_key.iter().filter(|file| file.is_file()).for_each(|file| crate::permissions::restrict_key(file));
        Ok(Keyring::new(&self.secrets().await?))
    }

    /// Reads the keys again at each signal. The store then brings its files under the first one.
    pub async fn follow(self, keys: Keyring, mut hangup: Signal) {
        while hangup.recv().await.is_some() {
            match self.secrets().await {
                Ok(secrets) => {
                    keys.prepend(&secrets);
                    tracing::info!(key = keys.current().map(|key| key.to_string()), "SIGHUP: the encryption keys are read again");
                }
                Err(error) => tracing::error!(%error, "SIGHUP: the encryption keys cannot be read, and the previous ones stay in use"),
            }
        }
    }
}

/// Prints how much of the store in `dir` is under which key.
pub(crate) fn print_status(dir: &Path) -> Result<()> {
    ensure!(dir.join("STORE").exists(), "{} holds no store", dir.display());
    let mut totals: BTreeMap<(PathBuf, String), (usize, u64)> = BTreeMap::new();
    for mut file in store_files(dir).with_context(|| format!("listing {}", dir.display()))? {
        let directory = file.path.parent().and_then(|parent| parent.strip_prefix(dir).ok()).unwrap_or(dir).to_owned();
        file.keys.dedup();
        let keys: Vec<String> = file.keys.iter().map(ToString::to_string).collect();
        let (files, bytes) = totals.entry((directory, if keys.is_empty() { "none".into() } else { keys.join("+") })).or_default();
        (*files, *bytes) = (*files + 1, *bytes + file.bytes);
    }
    println!("{:<16}  {:>7}  {:>15}  directory", "key", "files", "bytes");
    for ((directory, key), (files, bytes)) in totals {
        println!("{key:<16}  {files:>7}  {bytes:>15}  {}", directory.display());
    }
    Ok(())
}
