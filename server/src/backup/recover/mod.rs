//! `meridian store recover`: exports what is left of a cluster that has lost its majority, as a full backup. `docs/operations/lost-majority.md` is the
//! manual.
//!
//! ```text
//!   survivor   a copy of each store, with its committed log entries applied
//!   plan       the instant, and the source of each span
//!   archived   the spans that come from backups
//! ```

mod archived;
mod plan;
mod survivor;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use meridian_sql::catalog::backup::{counter_spans, table_span};
use meridian_storage::encryption::Keyring;
use meridian_storage::mvcc::{Export, Selection};
use meridian_storage::{Reader, Span};

use self::archived::Archive;
use self::plan::{Origin, Plan};
use self::survivor::Survivor;
use super::chunks::{ChunkWriter, Pending};
use super::flags::BackupFlags;
use super::keys::random_bytes;
use super::layer::{self, LayerId, Manifest};
use super::progress::{Progress, format_bytes};
use super::target::{Target, if_present};
use super::time::Millis;
use crate::store_command::Names;

/// The survivor whose scratch copy takes the archive's versions.
const ARCHIVE_HOST: usize = 0;

#[derive(Debug, clap::Args)]
pub(crate) struct RecoverOptions {
    /// Data directory of a surviving node, which must be stopped. Repeat it for each survivor.
    #[arg(long = "data-dir", value_name = "DATA_DIR", required = true)]
    data_dirs: Vec<PathBuf>,
    /// Target for the new backup: a directory in --backup-dir, or s3://BUCKET/PREFIX. It must not contain a backup yet.
    #[arg(long, value_name = "TARGET")]
    to: String,
    /// Target with the cluster's backups or archive, used for ranges that have no surviving replica.
    #[arg(long, value_name = "TARGET")]
    archive: Option<String>,
    /// Writes the backup. Without this flag the command only reports what would be lost.
    #[arg(long)]
    confirm: bool,
    #[command(flatten)]
    backups: BackupFlags,
}

pub(crate) async fn run(options: RecoverOptions, keys: &Keyring) -> Result<()> {
    let flags = Arc::new(options.backups.checked()?);
    ensure!(flags.backup_dir.is_some() || options.to.starts_with("s3://"), "--to names a directory, so it needs --backup-dir");
    let mut target = Target::open(&flags, &options.to).await?;
    ensure!(
        if_present(LayerId::list(&target).await)?.is_none_or(|layers| layers.is_empty()),
        "the target of --to holds a backup already: name a new one"
    );
    let open = |dir: &PathBuf| Survivor::open(dir, keys).with_context(|| format!("reading the store in {}", dir.display()));
    let survivors: Vec<Survivor> = options.data_dirs.iter().map(open).collect::<Result<_>>()?;
    let cluster = cluster_of(&survivors)?;
    let archive = match &options.archive {
        Some(url) => Some(Archive::open(&flags, url, &cluster, &survivors).await?),
        None => None,
    };
    let plan = Plan::make(&survivors, archive.as_ref().map(|archive| archive.end.timestamp()))?;
    let archived = plan.spans_from(Origin::Archive);
    let archive = archive.filter(|_| !archived.is_empty());
    archive.as_ref().map(|archive| archive.chain_to(plan.at.timestamp())).transpose()?;
    report(&survivors, &plan);
    archive.iter().filter_map(Archive::warning).for_each(|warning| println!("{warning}"));
    if keys.current().is_some() && target.keys().is_empty() {
        println!("The stores are encrypted, and the backup will not be: it needs --backup-key-file or --backup-key-command for that.");
    }
    if !options.confirm {
        println!("Nothing was changed. Add --confirm to write the backup.");
        return Ok(());
    }

    target.create(&cluster, &BTreeMap::new()).await?;
    if let Some(archive) = archive {
        archive.copy(&archived, plan.at.timestamp(), &survivors[ARCHIVE_HOST].engine).await?;
    }
    let bytes = write_backup(&survivors, &plan, cluster, &Arc::new(target)).await?;
    println!(
        "Wrote a full backup of {} ({}). Restore it into a new cluster: meridian restore --from {}",
        plan.at,
        format_bytes(bytes),
        options.to
    );
    Ok(())
}

fn cluster_of(survivors: &[Survivor]) -> Result<String> {
    let [first, others @ ..] = survivors else { bail!("name a store with --data-dir") };
    if let Some(other) = others.iter().find(|other| other.ident.cluster != first.ident.cluster) {
        bail!("{} and {} belong to different clusters", first.dir.display(), other.dir.display());
    }
    Ok(format!("{:032x}", first.ident.cluster))
}

fn report(survivors: &[Survivor], plan: &Plan) {
    for Survivor { dir, ident, ranges, last_contact, .. } in survivors {
        let (node, last_contact) = (ident.node.0, Millis::before(*last_contact));
        println!("{}: node {node}, {} ranges, last in contact with a majority at about {last_contact}", dir.display(), ranges.len());
    }
    println!("The cluster goes back to {}. Every transaction that committed later is lost.", plan.at);
    let names = survivors.iter().map(|survivor| Names::read(&survivor.engine)).max_by_key(Names::table_count).unwrap_or_default();
    let (archived, lost) = (plan.spans_from(Origin::Archive), plan.spans_from(Origin::Lost));
    println!("The limit comes from {}: {}.", names.in_span(&plan.limit.0), plan.limit.1);
    for tables in archived.iter().map(|span| names.in_span(span)).collect::<BTreeSet<String>>() {
        println!("From the archive: {tables}.");
    }
    let hex = |key: &[u8]| key.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    for span in &lost {
        println!("No replica has survived: {}. Keys {} to {}.", names.in_span(span), hex(&span.start), hex(&span.end));
    }
    match (archived.is_empty(), lost.is_empty()) {
        (true, true) => println!("Every range has a surviving replica."),
        (_, false) => {
            println!("Their rows and index entries will be missing, so constraints may not hold. Name backups with --archive to get them.")
        }
        (false, true) => {}
    }
}

/// Returns the size of the backup's files.
async fn write_backup(survivors: &[Survivor], plan: &Plan, cluster: String, target: &Arc<Target>) -> Result<u64> {
    let (id, at, progress) = (LayerId::new(None, plan.at, u64::from_le_bytes(random_bytes()?)), plan.at.timestamp(), Progress::default());
    let chunks = ChunkWriter::new(target, id, &progress)?;
    for (span, origin) in &plan.parts {
        let store = match origin {
            Origin::Survivor(number) => &survivors[*number].engine,
            Origin::Archive => &survivors[ARCHIVE_HOST].engine,
            Origin::Lost => continue,
        };
        copy(store, Export::new(span.clone(), at, Selection::Rows), &chunks).await?;
        for counters in counter_spans().iter().filter_map(|counters| counters.intersect(span)) {
            copy(store, Export::new(counters, at, Selection::Newer(at)), &chunks).await?;
        }
    }
    let starts = plan.parts.iter().map(|(Span { start, .. }, _)| start);
    let borders = starts.filter(|start| **start > table_span().start).map(|start| BASE64.encode(start)).collect();
    let cluster_version = survivors.iter().map(|survivor| survivor.version).max().context("there is no survivor")?;
    let chunk_key = chunks.key.as_ref().map(|key| key.to_text());
    let (chunks, tail) = chunks.finish().await?;
    let manifest = Manifest { borders, chunk_key, ..Manifest::new(id, cluster, cluster_version, chunks) };
    Ok(layer::write_manifest(target, id, &manifest, tail).await? + manifest.chunk_bytes())
}

async fn copy(store: &dyn Reader, first: Export, chunks: &ChunkWriter<'_>) -> Result<()> {
    let (mut pending, mut next) = (Pending::default(), Some(first));
    while let Some(export) = next {
        let page = export.scan(store)?;
        pending.add(&export, &page);
        if chunks.is_full(&pending) {
            chunks.write(std::mem::take(&mut pending), &None).await?;
        }
        next = page.rest;
    }
    Ok(chunks.add_rest(pending, &None).await?)
}
