//! `meridian store`: a store that may be damaged, while no node runs on it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::RangeId;
use meridian_replication::store::{Store, loss};
use meridian_sql::catalog::store as catalog;
use meridian_storage::encryption::Keyring;
use meridian_storage::rocks::{self, Damage, DamagedFile, RocksEngine, RocksOptions};
use meridian_storage::{Reader, Space, Span, mvcc};

use crate::backup::recover::{self, RecoverOptions};
use crate::encryption::{self, EncryptionFlags};

/// What can be done with a store.
#[derive(clap::Subcommand, Debug)]
enum StoreCommand {
    /// Reads the whole store, and lists damaged files and the data lost with them. Changes nothing. Fails if it finds damage.
    Check(StoreDir),
    /// Rebuilds the store from its readable data, after listing what is lost. Acknowledged commits may be lost permanently.
    AcceptLoss(StoreDir),
    /// Recovers from the permanent loss of a majority of nodes: reports what the survivors hold, and writes it as a backup for a new
    /// cluster.
    Recover(Box<RecoverOptions>),
    /// Shows how much of a store each key encrypts. It needs no key, and the node may be running.
    Encryption {
        /// Data directory of the node.
        #[arg(long)]
        data_dir: PathBuf,
    },
}

/// Where a node keeps its data.
#[derive(clap::Args, Clone, Debug)]
struct StoreDir {
    /// Data directory of the node, which must be stopped.
    #[arg(long)]
    pub data_dir: PathBuf,
}

/// The subcommand and the flags of `meridian store`.
#[derive(Debug, clap::Args)]
pub(crate) struct StoreOptions {
    #[command(subcommand)]
    command: StoreCommand,
    #[command(flatten)]
    encryption: EncryptionFlags,
}

impl StoreOptions {
    /// Runs the subcommand. `false`: the store is damaged.
    pub async fn run(self) -> Result<bool> {
        crate::permissions::create_files_for_owner_only();
        let keys = self.encryption.load().await?;
        match self.command {
            StoreCommand::Check(StoreDir { data_dir }) => check(&data_dir, &keys),
            StoreCommand::AcceptLoss(StoreDir { data_dir }) => accept_loss(&data_dir, &keys).map(|()| true),
            StoreCommand::Recover(options) => recover::run(*options, &keys).await.map(|()| true),
            StoreCommand::Encryption { data_dir } => encryption::print_status(&data_dir).map(|()| true),
        }
    }
}

fn check(data_dir: &Path, keys: &Keyring) -> Result<bool> {
    let aside = rocks::aside(data_dir)?.filter(|aside| is_unused(data_dir, keys).is_ok_and(|unused| unused) && aside.exists());
    if let Some(aside) = &aside {
        println!("The store of this node was damaged and put aside. This is {}:", aside.display());
    }
    let found = look(aside.as_deref().unwrap_or(data_dir), keys)?;
    if found.is_whole() {
        // What a process noted may have been a fault of its memory: everything has been read now.
        rocks::forget_damage(aside.as_deref().unwrap_or(data_dir))?;
        println!("Everything that was synced is there and legible.");
    }
    Ok(found.is_whole() && aside.is_none())
}

fn accept_loss(dir: &Path, keys: &Keyring) -> Result<()> {
    if let Some(aside) = rocks::aside(dir)? {
        // A missing key ends the command before it changes anything.
        rocks::examine_with(&aside, keys)?;
        if !is_unused(dir, keys).with_context(|| format!("opening the store that replaced {}", aside.display()))? {
            bail!(
                "this node has joined the cluster as a new one since its store was put aside in {}: the others have given it everything. To get at the old store, copy it \
                 to another directory",
                aside.display()
            );
        }
        rocks::take_back(dir, &aside)?;
        println!("The store that was put aside is back in its place.");
    }
    let found = look(dir, keys)?;
    if found.is_whole() {
        rocks::forget_damage(dir)?;
        println!("Everything that was synced is there and legible: nothing had to be given up.");
        return Ok(());
    }
    let kept = rocks::accept_loss_with(dir, &found.damage, &found.blocks, keys)?;
    let engine = RocksEngine::open_with(dir, &RocksOptions::default(), &rocks::keys_in_use(dir, keys)).context("opening what is left")?;
    loss::go_on(&engine)?;
    drop(engine);
    println!("The store opens again, without that. The files as they were are in {}.", kept.display());
    println!(
        "In a cluster, do the same on every node whose store was put aside. Then start them one after the other, each when the one before it is ready, beside a node whose \
         store is whole if there is one: so what it has is kept."
    );
    Ok(())
}

/// Whether the directory has no store yet, or one that belongs to no cluster.
fn is_unused(dir: &Path, keys: &Keyring) -> Result<bool> {
    let identity = match std::fs::read_to_string(dir.join("STORE")) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(true),
        read => read?,
    };
    // The node stopped while it created this store, which has no data and may have no database to open.
    if identity.lines().any(|line| line == "state creating") {
        return Ok(true);
    }
    let engine = RocksEngine::open_to_look_with(dir, &RocksOptions::default(), keys)?;
    Ok(Store::ident(&engine)?.is_none())
}

struct Found {
    damage: Damage,
    /// Data files with damaged blocks.
    blocks: Vec<DamagedFile>,
}

impl Found {
    /// Whether nothing is wrong, but for what a process has noted.
    fn is_whole(&self) -> bool {
        self.blocks.is_empty() && self.damage.log.is_none() && self.damage.files.iter().all(|file| file.name == "DAMAGED")
    }
}

/// Looks at everything and says what is wrong.
fn look(dir: &Path, keys: &Keyring) -> Result<Found> {
    let damage = rocks::examine_with(dir, keys)?.damage.unwrap_or_default();
    let missing = damage.files.iter().any(|file| file.name != "DAMAGED" && !file.name.ends_with(".log"));
    // RocksDB does not open what lacks files: then the blocks of the others are read once the loss is accepted.
    let blocks = if missing { Ok(Vec::new()) } else { rocks::read_all_with(dir, &RocksOptions::default(), keys) };
    let blocks = match blocks {
        // The same goes for a log that is missing or was cut.
        Err(_) if damage.log.is_some() || !damage.files.is_empty() => Vec::new(),
        read => read?,
    };
    let names = RocksEngine::open_to_look_with(dir, &RocksOptions::default(), keys).map(|engine| Names::read(&engine)).unwrap_or_default();
    for file in damage.files.iter().chain(&blocks) {
        let at = file.at.map_or(String::new(), |at| format!(", byte {at}"));
        println!("{}{at}: {}", file.name, file.what);
        match &file.keys {
            Some((Space::Log, ..)) => println!("  It holds Raft logs."),
            Some((Space::Meta, ..)) => println!("  It holds what the node knows of its ranges."),
            Some((Space::Data | Space::Lock, from, to)) => println!("  It holds a part of {}.", names.between(from, to)),
            None => {}
        }
    }
    if let Some(log) = &damage.log {
        let since = log.since.map_or("the beginning of the log".into(), written_at);
        match log.records {
            0 => println!(
                "  Whether what was written after {since} had been acknowledged cannot be told: the version that wrote it left no marks."
            ),
            records => println!("  {records} synced records are lost: commits acknowledged after {since}, among them some in"),
        }
        for range in loss::ranges_of(&log.prefixes) {
            println!("  {range}: {}", names.in_range(range));
        }
    }
    Ok(Found { damage, blocks })
}

fn written_at(millis: u64) -> String {
    let at = std::time::UNIX_EPOCH + std::time::Duration::from_millis(millis);
    jiff::Timestamp::try_from(at).map_or_else(|_| format!("{millis} ms after 1970"), |at| at.to_string())
}

/// What the ranges and tables of a store are called, as far as that is legible, and where their keys are.
#[derive(Default)]
pub(crate) struct Names {
    ranges: BTreeMap<RangeId, (Bytes, Bytes)>,
    tables: Vec<(String, (Bytes, Bytes))>,
}

impl Names {
    pub(crate) fn read(store: &dyn Reader) -> Names {
        let mut names = Names::default();
        let replicas = loss::replicas_in(store).unwrap_or_default();
        names.ranges.extend(replicas.into_iter().map(|(_, range)| (range.id, mvcc::engine_span(&range.span))));
        let mut visit = |_: &[u8], version: mvcc::VersionRef<'_>| {
            if let Some((name, spans)) = version.value.and_then(catalog::stored_table_spans) {
                names.tables.extend(spans.iter().map(|span| (name.clone(), mvcc::engine_span(span))));
            }
            true
        };
        // What cannot be read has no name.
        let _ = mvcc::scan(store, &catalog::relation_span(), Timestamp::MAX, mvcc::Direction::Forward, &mut visit);
        names
    }

    fn in_range(&self, range: RangeId) -> String {
        self.ranges.get(&range).map_or("not legible".into(), |(from, to)| self.between(from, to))
    }

    /// The tables with keys from `from` to `to`.
    fn between(&self, from: &[u8], to: &[u8]) -> String {
        self.describe(|start, end| start <= to && from < end)
    }

    /// The tables with keys in `span`.
    pub(crate) fn in_span(&self, span: &Span) -> String {
        let (from, to) = mvcc::engine_span(span);
        self.describe(|start, end| start < &to[..] && &from[..] < end)
    }

    pub(crate) fn table_count(&self) -> usize {
        self.tables.len()
    }

    fn describe(&self, is_inside: impl Fn(&[u8], &[u8]) -> bool) -> String {
        let inside = self.tables.iter().filter(|(_, (start, end))| is_inside(start, end));
        let mut names: Vec<&str> = inside.map(|(name, _)| name.as_str()).collect();
        names.dedup();
        match names.len() {
            0 if self.tables.is_empty() => "tables whose names have not reached the data files yet".into(),
            0 => "the cluster's own records".into(),
            1..=20 => names.join(", "),
            more => format!("{}, and {} more tables", names[..20].join(", "), more - 20),
        }
    }
}
