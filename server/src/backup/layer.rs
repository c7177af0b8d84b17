//! The files of a layer, which is a full backup or an increment. `docs/internals/backup.md` specifies the format.
//!
//! A layer is a manifest and zero or more chunks. The manifest is written last, so a layer without one does not exist. It holds the last versions itself,
//! so a small layer is one file.

use std::fmt;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::stream::{self, BoxStream, StreamExt};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::Version;
use meridian_storage::mvcc::{ExportedVersion, unpack_versions};
use serde::{Deserialize, Serialize};

use super::chunks::Region;
use super::file::{self, Decoded, damaged};
use super::keys::{Key, KeyId};
use super::spans::SpanSet;
use super::target::{Target, if_present};
use super::time::Millis;
use super::{compute, in_task};

/// Manifests that are read at the same time. An archive has one for each second, and S3 takes tens of milliseconds for each.
pub(super) const PARALLEL_MANIFESTS: usize = 8;
const MANIFEST_SUFFIX: &str = "manifest";
/// Earlier releases do not take such a file for a layer.
const PARTIAL_MANIFEST_SUFFIX: &str = "span-manifest";

/// Names a layer and its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LayerId {
    /// The layer is complete up to this instant.
    pub to: Millis,
    /// An increment has the changes after this instant. `None`: a full backup.
    pub from: Option<Millis>,
    /// Random, so that two writers never share a file.
    pub nonce: u32,
    /// It has only the spans of its [`Extent`]. The names of its chunks do not say so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
}

impl fmt::Display for LayerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = self.from.map_or_else(|| "full".to_owned(), |from| from.0.to_string());
        write!(f, "{}-{from}-{:08x}", self.to.0, self.nonce)
    }
}

impl LayerId {
    pub fn new(from: Option<Millis>, to: Millis, random: u64) -> Self {
        LayerId { to, from, nonce: random as u32, is_partial: false }
    }

    /// The layer that a file belongs to, and whether the file is its manifest.
    pub(crate) fn of_file(name: &str) -> Option<(LayerId, bool)> {
        let (stem, suffix) = name.split_once('.')?;
        let mut parts = stem.splitn(3, '-');
        let to = Millis(parts.next()?.parse().ok()?);
        let from = match parts.next()? {
            "full" => None,
            from => Some(Millis(from.parse().ok()?)),
        };
        let is_partial = suffix == PARTIAL_MANIFEST_SUFFIX && from.is_some();
        let id = LayerId { to, from, nonce: u32::from_str_radix(parts.next()?, 16).ok()?, is_partial };
        (id.to_string() == stem && !suffix.contains('/')).then_some((id, is_partial || suffix == MANIFEST_SUFFIX))
    }

    /// The complete layers in a target, oldest first.
    pub async fn list(target: &Target) -> Result<Vec<LayerId>> {
        let names = target.main().list().await?;
        compute(move || {
            let mut layers: Vec<LayerId> =
                names.iter().filter_map(|name| LayerId::of_file(name)).filter(|file| file.1).map(|file| file.0).collect();
            layers.sort_unstable();
            Ok(layers)
        })
        .await
    }

    /// Whether an error says that a file of this layer is missing or damaged. Such errors quote the file's path.
    pub(crate) fn is_lost_by(&self, error: &SqlError) -> bool {
        [SqlState::UNDEFINED_FILE, SqlState::DATA_CORRUPTED].contains(&error.code) && error.message.contains(&format!("{self}."))
    }

    /// Makes an error about one of its chunks name this layer. A merged layer has chunks under the names of others.
    pub fn name_in(&self, mut error: SqlError) -> SqlError {
        if !error.message.contains(&format!("{self}.")) {
            error.message = format!("{}; \"{}\" needs that file", error.message, self.manifest_file());
        }
        error
    }

    pub(crate) fn manifest_file(&self) -> String {
        format!("{self}.{}", if self.is_partial { PARTIAL_MANIFEST_SUFFIX } else { MANIFEST_SUFFIX })
    }

    pub(crate) fn chunk_file(&self, number: usize) -> String {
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
    /// The layer that an increment continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<LayerId>,
    /// The spans of a partial layer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extent: Option<Extent>,
    /// In a merged layer, the files that it makes unnecessary.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<(Region, String)>,
}

impl Manifest {
    /// A manifest of values in the forms of `version`.
    pub fn new(id: LayerId, cluster: String, version: Version, mut chunks: Vec<Chunk>) -> Self {
        for (number, chunk) in chunks.iter_mut().enumerate() {
            chunk.file.take_if(|file| *file == id.chunk_file(number));
        }
        let (borders, chunk_key, previous, extent, replaces) = Default::default();
        Manifest { layer: id.to_string(), cluster, cluster_version: version.0, chunks, borders, chunk_key, previous, extent, replaces }
    }

    /// The size of the chunks' files.
    pub fn chunk_bytes(&self) -> u64 {
        self.chunks.iter().map(|chunk| chunk.bytes).fold(0, u64::saturating_add)
    }

    /// Whether it fits the name of its file, and names only files of layers.
    fn is_valid(&self, id: LayerId) -> bool {
        let mut files = self.chunks.iter().flat_map(|chunk| &chunk.file).chain(self.replaces.iter().map(|(_, name)| name));
        self.layer == id.to_string() && self.extent.is_some() == id.is_partial && files.all(|name| LayerId::of_file(name).is_some())
    }
}

/// What a partial layer has.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Extent {
    pub spans: SpanSet,
    /// The spans were dropped at the layer's start. So it has no versions, and later instants do not need earlier ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dropped: bool,
}

/// What a manifest says of a chunk. It has no `Debug` either.
#[derive(Clone, Serialize, Deserialize)]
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
    pub region: Region,
    /// The name of the file, unless it follows from the chunk's number. Backups before cluster version 10 lack this and the following.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// No key lies outside of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<SpanSet>,
    /// It is of a full backup, and its keys ascend.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sorted: bool,
    /// The key of a chunk that a merged layer has taken over from another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// A layer whose manifest has been read.
pub(super) struct Layer {
    pub id: LayerId,
    pub manifest: Manifest,
    /// The versions in the manifest's file, which follow those of the chunks.
    pub packed_tail: Bytes,
    /// The size of the manifest's file.
    pub manifest_bytes: u64,
    /// The key that the manifest was encrypted with.
    pub key: Option<KeyId>,
}

impl Layer {
    pub async fn read(target: &Target, id: LayerId) -> Result<Layer> {
        let name = id.manifest_file();
        let (file, path, keys) = (target.main().read(&name).await?, target.main().path(&name), target.keys());
        compute(move || {
            let manifest_bytes = file.len() as u64;
            let Decoded { mut content, key, .. } = file::decode(file, &name, &path, &keys)?;
            let length = content.try_get_u32_le().ok().map(|length| length as usize).filter(|length| *length <= content.len());
            let json = content.split_to(length.ok_or_else(|| damaged(&path, "it is cut off"))?);
            let manifest: Manifest = serde_json::from_slice(&json).map_err(|error| damaged(&path, error))?;
            if !manifest.is_valid(id) {
                return Err(damaged(&path, "it was written under another name"));
            }
            Ok(Layer { id, manifest, packed_tail: content, manifest_bytes, key })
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
        self.manifest.chunk_bytes().saturating_add(self.manifest_bytes)
    }

    /// The versions in the manifest's file.
    pub fn tail(&self, target: &Target) -> Result<Vec<ExportedVersion>> {
        unpack_versions(self.packed_tail.clone()).map_err(|error| damaged(&target.main().path(&self.id.manifest_file()), error))
    }

    pub(crate) fn chunk_file(&self, number: usize) -> String {
        self.manifest.chunks[number].file.clone().unwrap_or_else(|| self.id.chunk_file(number))
    }

    /// The versions in one of the manifest's chunks.
    pub(crate) async fn read_chunk(&self, target: &Target, number: usize) -> Result<Vec<ExportedVersion>> {
        let (packed, name) = (self.read_packed(target, number).await?, self.chunk_file(number));
        compute(move || unpack_versions(packed).map_err(|error| damaged(&name, error))).await
    }

    /// The content of one of the manifest's chunks.
    pub(crate) async fn read_packed(&self, target: &Target, number: usize) -> Result<Bytes> {
        let (expected, name) = (self.manifest.chunks[number].clone(), self.chunk_file(number));
        let key = expected.key.as_ref().or(self.manifest.chunk_key.as_ref()).and_then(|key| Key::parse(key));
        let store = target.store(expected.region.as_deref()).await?;
        let (file, path) = (store.read(&name).await, store.path(&name));
        let content = compute(move || {
            let (file, other) = (file?, || damaged(&path, "it is not the file that the manifest names"));
            if file.len() as u64 != expected.bytes || !file.ends_with(&expected.crc32.to_le_bytes()) {
                return Err(other());
            }
            let decoded = file::decode(file, &name, &path, key.as_slice())?;
            if decoded.key.is_some() == key.is_some() { Ok(decoded.content) } else { Err(other()) }
        });
        content.await.map_err(|error| self.id.name_in(error))
    }
}

/// The manifest's file.
pub(super) async fn encode_manifest(target: &Target, id: LayerId, manifest: &Manifest, tail: Vec<u8>) -> Result<Vec<u8>> {
    let json = serde_json::to_vec(manifest).map_err(|error| SqlError::internal(format!("encoding a manifest: {error}")))?;
    let keys = target.keys();
    let content = move || [&(json.len() as u32).to_le_bytes()[..], &json, &tail].concat();
    Ok(compute(move || file::encode(&content(), &id.manifest_file(), keys.first())).await?.0)
}

/// Completes a layer. Returns the size of the file.
pub(super) async fn write_manifest(target: &Target, id: LayerId, manifest: &Manifest, tail: Vec<u8>) -> Result<u64> {
    let file = encode_manifest(target, id, manifest, tail).await?;
    let bytes = file.len() as u64;
    target.main().write(&id.manifest_file(), file).await?;
    Ok(bytes)
}

/// Encrypts a manifest with the node's first key, if it was encrypted with another. Returns the key that it had; `None` if the layer has expired.
pub(super) async fn rotate_key(target: Arc<Target>, id: LayerId) -> Result<Option<Option<KeyId>>> {
    let (name, keys) = (id.manifest_file(), target.keys());
    let Some(file) = if_present(target.main().read(&name).await)? else { return Ok(None) };
    let path = target.main().path(&name);
    let rewritten = compute(move || {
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
        let id = LayerId { to: Millis(20), from: Some(Millis(10)), nonce: 0xab, is_partial: false };
        assert_eq!(LayerId::of_file("20-10-000000ab.manifest"), Some((id, true)));
        assert_eq!(LayerId::of_file("20-10-000000ab.manifest.0.partial"), Some((id, false)));
        assert_eq!(LayerId::of_file("20-full-000000ab.3.chunk"), Some((LayerId { from: None, ..id }, false)));
        assert_eq!(["CLUSTER", "2026-12-29.sql", "20-10-ab.manifest", "20-10-000000ab./../x"].map(LayerId::of_file), [None; 4]);
        assert_eq!(LayerId::of_file("20-10-000000ab.span-manifest"), Some((LayerId { is_partial: true, ..id }, true)));
    }
}
