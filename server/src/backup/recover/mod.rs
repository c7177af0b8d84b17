//! `meridian store recover`: exports what is left of a cluster that has lost its majority, as a full backup. `docs/operations/lost-majority.md` is the
//! manual.
//!
//! ```text
//!   survivor   a copy of each store, with its committed log entries applied
//!   plan       the instant, and the source of each span
//!   archived   the spans that come from backups
//!   sources    reads the spans, and finds the rows that must stay in a region
//! ```

mod archived;
mod plan;
mod sources;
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
use meridian_storage::{Key, Reader, Span};

use self::archived::Archive;
use self::plan::{Origin, Plan};
use self::sources::Sources;
use self::survivor::Survivor;
use super::chunks::{ChunkWriter, Pending, Region};
use super::cli::regional_target;
use super::flags::BackupFlags;
use super::keys::random_bytes;
use super::layer::{self, LayerId, Manifest};
use super::progress::{Progress, format_bytes};
use super::residency::Destinations;
use super::spans::SpanSet;
use super::target::{Target, if_present};
use super::time::Millis;
use crate::store_command::Names;

#[derive(Debug, clap::Args)]
pub(crate) struct RecoverOptions {
    /// Data directory of a surviving node, which must be stopped. Repeat it for each survivor.
    #[arg(long = "data-dir", value_name = "DATA_DIR", required = true)]
    data_dirs: Vec<PathBuf>,
    /// Target for the new backup: a directory in --backup-dir, or s3://BUCKET/PREFIX. It must not contain a backup yet.
    #[arg(long, value_name = "TARGET")]
    to: String,
    /// Target for the rows that must stay in a region. Repeat it for each region.
    #[arg(long = "regional-target", value_name = "REGION=TARGET", value_parser = regional_target)]
    regional_targets: Vec<(String, String)>,
    /// Target with the cluster's backups or archive, used for ranges that have no surviving replica.
    #[arg(long, value_name = "TARGET")]
    archive: Option<String>,
    /// Writes the backup. Without this flag the command only reports what would be lost.
    #[arg(long)]
    confirm: bool,
    /// Writes an unencrypted backup of encrypted stores, if no backup key is given.
    #[arg(long)]
    allow_unencrypted: bool,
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
    if keys.current().is_some() && target.keys().is_empty() && !options.allow_unencrypted {
        let refusal = "the stores are encrypted, so the backup needs --backup-key-file, --backup-key-command or --allow-unencrypted";
        ensure!(!options.confirm, refusal);
        println!("Before --confirm: {refusal}.");
    }
    let open = |dir: &PathBuf| Survivor::open(dir, keys).with_context(|| format!("reading the store in {}", dir.display()));
    let survivors: Vec<Survivor> = options.data_dirs.iter().map(open).collect::<Result<_>>()?;
    let cluster = cluster_of(&survivors)?;
    let archive = match &options.archive {
        Some(url) => Some(Archive::open(&flags, url, &cluster, &survivors).await?),
        None => None,
    };
    let plan = Plan::make(&survivors, archive.as_ref().map(|archive| archive.end.timestamp()))?;
    let archive = archive.filter(|_| !plan.spans_from(Origin::Archive).is_empty());
    archive.as_ref().map(|archive| archive.chain_to(plan.at.timestamp())).transpose()?;
    let sources = Sources::open(&survivors, &plan, archive.as_ref())?;
    sources.fetch(&Span::new(Span::all().start, table_span().start)).await?;
    let regional: BTreeMap<String, String> = options.regional_targets.into_iter().collect();
    let regions = regional.keys().cloned().chain(target.regions().map(|(region, _)| region.to_owned())).collect();
    let destinations = sources.destinations(regions)?;
    report(&survivors, &plan, &destinations);
    archive.iter().filter_map(Archive::warning).for_each(|warning| println!("{warning}"));
    if let Some(refusal) = placement_refusal(&plan, &destinations) {
        ensure!(!options.confirm, refusal);
        println!("Before --confirm: {refusal}");
    }
    if !options.confirm {
        println!("Nothing was changed. Add --confirm to write the backup.");
        return Ok(());
    }

    target.create(&cluster, &regional).await?;
    sources.fetch(&table_span()).await?;
    let bytes = write_backup(&survivors, &sources, &destinations, cluster, &Arc::new(target)).await?;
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

/// Why some rows have no target. Lost rows need none.
fn placement_refusal(plan: &Plan, destinations: &Destinations) -> Option<String> {
    let is_read = |refused: &SpanSet| plan.parts.iter().any(|(span, origin)| *origin != Origin::Lost && refused.overlaps(span));
    destinations.refused().filter(|(refused, _)| is_read(refused)).map(|(_, error)| crate::changes::explain(error))
}

fn report(survivors: &[Survivor], plan: &Plan, destinations: &Destinations) {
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
    // The boundary of a range may be the key of a row.
    let hex = |key: &Key| match destinations.is_main(key) {
        true => hex::encode(key),
        false => "(hidden)".to_owned(),
    };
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
async fn write_backup(
    survivors: &[Survivor],
    sources: &Sources<'_>,
    destinations: &Destinations,
    cluster: String,
    target: &Arc<Target>,
) -> Result<u64> {
    let plan = sources.plan;
    let (id, at, progress) = (LayerId::new(None, plan.at, u64::from_le_bytes(random_bytes()?)), plan.at.timestamp(), Progress::default());
    let chunks = ChunkWriter::new(target, id, &progress)?;
    for (span, origin) in &plan.parts {
        let Some(store) = sources.store(*origin) else { continue };
        for (region, spans) in destinations.divide(&span.clone().into()) {
            for span in spans.iter() {
                copy(store, Export::new(span.clone(), at, Selection::Rows), &chunks, &region).await?;
            }
        }
        for counters in counter_spans().iter().filter_map(|counters| counters.intersect(span)) {
            copy(store, Export::new(counters, at, Selection::Newer(at)), &chunks, &None).await?;
        }
    }
    let starts = plan.parts.iter().map(|(Span { start, .. }, _)| start);
    let borders =
        starts.filter(|start| **start > table_span().start && destinations.is_main(start)).map(|start| BASE64.encode(start)).collect();
    let cluster_version = survivors.iter().map(|survivor| survivor.version).max().context("there is no survivor")?;
    let chunk_key = chunks.key.as_ref().map(|key| key.to_text());
    let (mut chunks, tail) = chunks.finish().await?;
    destinations.hide_keys(&mut chunks);
    let manifest = Manifest { borders, chunk_key, ..Manifest::new(id, cluster, cluster_version, chunks) };
    Ok(layer::write_manifest(target, id, &manifest, tail).await? + manifest.chunk_bytes())
}

async fn copy(store: &dyn Reader, first: Export, chunks: &ChunkWriter<'_>, region: &Region) -> Result<()> {
    let (mut pending, mut next) = (Pending::default(), Some(first));
    while let Some(export) = next {
        let page = export.scan(store)?;
        pending.add(&export, &page);
        if chunks.is_full(&pending) {
            chunks.write(std::mem::take(&mut pending), region).await?;
        }
        next = page.rest;
    }
    Ok(chunks.add_rest(pending, region).await?)
}
