//! The stores that a recovery reads from: the survivors' copies, and one for what comes from the archive.

use anyhow::{Context, Result};
use meridian_replication::api::Locality;
use meridian_replication::span_config::span_config_rows;
use meridian_sql::catalog::backup::{garbage_notes, garbage_span};
use meridian_storage::encryption::Keyring;
use meridian_storage::mvcc::{Export, ExportedVersion, Selection, unpack_versions};
use meridian_storage::{RocksEngine, RocksOptions, Span};

use super::archived::Archive;
use super::plan::{Origin, Plan};
use super::survivor::Survivor;
use crate::backup::keys::Key;
use crate::backup::residency::{Destinations, Stores};

/// The directory of the archive's store, inside the first survivor's scratch copy.
const ARCHIVE_DIR: &str = "archive";

pub(super) struct Sources<'a> {
    survivors: &'a [Survivor],
    pub plan: &'a Plan,
    archive: Option<(&'a Archive, RocksEngine)>,
}

impl<'a> Sources<'a> {
    /// The archive's rows may be confined to another region than the survivor's. So their store has a key that exists only in memory.
    pub fn open(survivors: &'a [Survivor], plan: &'a Plan, archive: Option<&'a Archive>) -> Result<Self> {
        let with_store = |archive: &'a Archive| -> Result<(&'a Archive, RocksEngine)> {
            let dir = survivors.first().context("there is no survivor")?.copy.path().join(ARCHIVE_DIR);
            std::fs::create_dir(&dir).with_context(|| format!("creating {}", dir.display()))?;
            Ok((archive, RocksEngine::open_with(&dir, &RocksOptions::default(), &Keyring::new(&[Key::random()?.secret()]))?))
        };
        Ok(Sources { survivors, plan, archive: archive.map(with_store).transpose()? })
    }

    /// Reads from the archive what the plan takes from there within `span`.
    pub async fn fetch(&self, span: &Span) -> Result<()> {
        let Some((archive, store)) = &self.archive else { return Ok(()) };
        let spans: Vec<Span> = self.plan.spans_from(Origin::Archive).iter().filter_map(|archived| archived.intersect(span)).collect();
        archive.copy(&spans, self.plan.at.timestamp(), store).await
    }

    /// `None` if the keys are lost.
    pub fn store(&self, origin: Origin) -> Option<&RocksEngine> {
        match origin {
            Origin::Survivor(number) => Some(&self.survivors[number].engine),
            Origin::Archive => self.archive.as_ref().map(|(_, store)| store),
            Origin::Lost => None,
        }
    }

    /// Where the backup writes each key, if these regions have a target. The metadata must have been fetched.
    pub(crate) fn destinations(&self, regions: Vec<String>) -> Result<Destinations> {
        let (rules, notes) = (self.rows(&span_config_rows())?, self.rows(&garbage_notes())?);
        let dropped = notes.iter().filter_map(|note| garbage_span(&note.key));
        Ok(Destinations::new(&rules, dropped, &Stores::of_regions(regions), &Locality(Vec::new())))
    }

    fn rows(&self, span: &Span) -> Result<Vec<ExportedVersion>> {
        let mut rows = Vec::new();
        for (part, origin) in &self.plan.parts {
            let Some((part, store)) = part.intersect(span).zip(self.store(*origin)) else { continue };
            let mut next = Some(Export::new(part, self.plan.at.timestamp(), Selection::Rows));
            while let Some(export) = next {
                let page = export.scan(store)?;
                rows.extend(unpack_versions(page.versions)?);
                next = page.rest;
            }
        }
        Ok(rows)
    }
}
