//! The files of a layer, which is a full backup or an increment. `docs/internals/backup.md` specifies the format.
//!
//! A layer is a manifest and zero or more chunks. The manifest is written last, so a layer without one does not exist. It holds the last versions itself,
//! so a small layer is one file.

use std::fmt;
use std::sync::Arc;

use bytes::Buf;
use futures::stream::{self, BoxStream, StreamExt};
use meridian_sql::error::{Result, SqlError};
use meridian_storage::mvcc::{ExportedVersion, unpack_versions};
use serde::{Deserialize, Serialize};

use super::file::{self, Decoded, damaged};
use super::keys::{Key, KeyId};
use super::target::{Target, if_present};
use super::time::Millis;
use super::{blocking, in_task};

/// Manifests that are read at the same time. An archive has one for each second, and S3 takes tens of milliseconds for each.
pub(super) const PARALLEL_MANIFESTS: usize = 8;
const MANIFEST_SUFFIX: &str = "manifest";

/// Names a layer and its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LayerId {
    /// The layer is complete up to this instant.
    pub to: Millis,
    /// An increment has the changes after this instant. `None`: a full backup.
    pub from: Option<Millis>,
    /// Random, so that two writers never share a file.
    pub nonce: u32,
}

impl fmt::Display for LayerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = self.from.map_or_else(|| "full".to_owned(), |from| from.0.to_string());
        write!(f, "{}-{from}-{:08x}", self.to.0, self.nonce)
    }
}

impl LayerId {
    pub fn new(from: Option<Millis>, to: Millis) -> Self {
        LayerId { to, from, nonce: rand::random() }
    }

    /// The layer that a file belongs to, and whether the file is its manifest.
    pub fn of_file(name: &str) -> Option<(LayerId, bool)> {
        let (stem, suffix) = name.split_once('.')?;
        let mut parts = stem.splitn(3, '-');
        let to = Millis(parts.next()?.parse().ok()?);
        let from = match parts.next()? {
            "full" => None,
            from => Some(Millis(from.parse().ok()?)),
        };
        let id = LayerId { to, from, nonce: u32::from_str_radix(parts.next()?, 16).ok()? };
        (id.to_string() == stem).then_some((id, suffix == MANIFEST_SUFFIX))
    }

    /// The complete layers in a target, oldest first.
    pub async fn list(target: &Target) -> Result<Vec<LayerId>> {
        let names = target.main().list().await?;
        blocking(move || {
            let mut layers: Vec<LayerId> =
                names.iter().filter_map(|name| LayerId::of_file(name)).filter(|file| file.1).map(|file| file.0).collect();
            layers.sort_unstable();
            Ok(layers)
        })
        .await
    }

    pub fn manifest_file(&self) -> String {
        format!("{self}.{MANIFEST_SUFFIX}")
    }

    pub fn chunk_file(&self, number: usize) -> String {
        format!("{self}.{number}.chunk")
    }
}

/// It has no `Debug`, so that no log can show the key.
#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    /// The [`LayerId`], so that a renamed file is noticed.
    pub layer: String,
    pub cluster: String,
    /// The cluster version in whose forms the values are.
    pub cluster_version: u32,
    pub chunks: Vec<Chunk>,
    /// In a full backup, the first keys of the ranges, in Base64.
    pub borders: Vec<String>,
    /// In an encrypted layer, the key of its chunks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chunk_key: Option<String>,
}

/// What a manifest says of a chunk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Chunk {
    /// The size of the file.
    pub bytes: u64,
    /// The checksum at the end of the file.
    pub crc32: u32,
    /// Whether it has keys other than those of tables.
    pub has_metadata: bool,
    /// No key of a table lies outside of these two storage ids.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<(u32, u32)>,
    /// The region whose store has the file. `None`: it is beside the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// A layer whose manifest has been read.
pub(super) struct Layer {
    pub id: LayerId,
    pub manifest: Manifest,
    /// The versions in the manifest's file, which follow those of the chunks.
    pub tail: Vec<ExportedVersion>,
    /// The size of the manifest's file.
    pub manifest_bytes: u64,
    /// The key that the manifest was encrypted with.
    pub key: Option<KeyId>,
}

impl Layer {
    pub async fn read(target: &Target, id: LayerId) -> Result<Layer> {
        let name = id.manifest_file();
        let (file, path, keys) = (target.main().read(&name).await?, target.main().path(&name), target.keys());
        blocking(move || {
            let manifest_bytes = file.len() as u64;
            let Decoded { mut content, key, .. } = file::decode(file, &name, &path, &keys)?;
            let length = content.try_get_u32_le().ok().map(|length| length as usize).filter(|length| *length <= content.len());
            let json = content.split_to(length.ok_or_else(|| damaged(&path, "it is cut off"))?);
            let manifest: Manifest = serde_json::from_slice(&json).map_err(|error| damaged(&path, error))?;
            if manifest.layer != id.to_string() {
                return Err(damaged(&path, "it was written under another name"));
            }
            let tail = unpack_versions(content).map_err(|error| damaged(&path, error))?;
            Ok(Layer { id, manifest, tail, manifest_bytes, key })
        })
        .await
    }

    /// These layers in their order, read ahead.
    pub fn read_all(target: &Arc<Target>, ids: Vec<LayerId>) -> BoxStream<'static, Result<Layer>> {
        let target = target.clone();
        let read = move |id: LayerId| {
            let target = target.clone();
            in_task(async move { Layer::read(&target, id).await })
        };
        stream::iter(ids).map(read).buffered(PARALLEL_MANIFESTS).boxed()
    }

    /// The size of all its files.
    pub fn bytes(&self) -> u64 {
        self.manifest.chunks.iter().map(|chunk| chunk.bytes).fold(self.manifest_bytes, u64::saturating_add)
    }

    /// The versions in one of the manifest's chunks.
    pub async fn read_chunk(&self, target: &Target, number: usize) -> Result<Vec<ExportedVersion>> {
        let (expected, name) = (self.manifest.chunks[number].clone(), self.id.chunk_file(number));
        let (store, key) = (target.store(expected.region.as_deref()).await?, self.manifest.chunk_key.as_deref().and_then(Key::parse));
        let (file, path) = (store.read(&name).await?, store.path(&name));
        blocking(move || {
            let other = || damaged(&path, "it is not the file that the manifest names");
            if file.len() as u64 != expected.bytes || !file.ends_with(&expected.crc32.to_le_bytes()) {
                return Err(other());
            }
            let decoded = file::decode(file, &name, &path, key.as_slice())?;
            if decoded.key.is_some() != key.is_some() {
                return Err(other());
            }
            unpack_versions(decoded.content).map_err(|error| damaged(&path, error))
        })
        .await
    }
}

/// Completes a layer. Returns the size of the file.
pub(super) async fn write_manifest(target: &Target, id: LayerId, manifest: &Manifest, tail: Vec<u8>) -> Result<u64> {
    let json = serde_json::to_vec(manifest).map_err(|error| SqlError::internal(format!("encoding a manifest: {error}")))?;
    let keys = target.keys();
    let content = move || [&(json.len() as u32).to_le_bytes()[..], &json, &tail].concat();
    let (file, _) = blocking(move || file::encode(&content(), &id.manifest_file(), keys.first())).await?;
    let bytes = file.len() as u64;
    target.main().write(&id.manifest_file(), file).await?;
    Ok(bytes)
}

/// Encrypts a manifest with the node's first key, if it was encrypted with another. Returns the key that it had; `None` if the layer has expired.
pub(super) async fn rotate_key(target: Arc<Target>, id: LayerId) -> Result<Option<Option<KeyId>>> {
    let (name, keys) = (id.manifest_file(), target.keys());
    let Some(file) = if_present(target.main().read(&name).await)? else { return Ok(None) };
    let path = target.main().path(&name);
    let rewritten = blocking(move || {
        let Decoded { content, key, .. } = file::decode(file, &name, &path, &keys)?;
        let new_key = keys.first().filter(|new| key.is_some_and(|old| old != new.id()));
        Ok((key, new_key.map(|new| file::encode(&content, &name, Some(new))).transpose()?))
    });
    let (old_key, file) = rewritten.await?;
    if let Some((file, _)) = file {
        target.main().write(&id.manifest_file(), file).await?;
    }
    Ok(Some(old_key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_told_from_strangers_by_name() {
        let id = LayerId { to: Millis(20), from: Some(Millis(10)), nonce: 0xab };
        assert_eq!(LayerId::of_file("20-10-000000ab.manifest"), Some((id, true)));
        assert_eq!(LayerId::of_file("20-10-000000ab.manifest.0.partial"), Some((id, false)));
        assert_eq!(LayerId::of_file("20-full-000000ab.3.chunk"), Some((LayerId { from: None, ..id }, false)));
        assert_eq!(["CLUSTER", "2026-12-29.sql", "20-10-ab.manifest"].map(LayerId::of_file), [None; 3]);
    }
}
