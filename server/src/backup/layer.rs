//! The files of a layer, which is a full backup or an increment. `docs/internals/backup.md` specifies the format.
//!
//! A layer is a manifest and zero or more chunks. The manifest is written last, so a layer without one does not exist. It holds the last versions itself,
//! so a small layer is one file.

use std::fmt;

use bytes::{Buf, Bytes};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::mvcc::{ExportedVersion, unpack_versions};
use serde::{Deserialize, Serialize};

use super::blocking;
use super::target::{FILE_BYTES_MAX, Target};
use super::time::Millis;

const MAGIC: &[u8; 8] = b"MERIDIAN";
const FORMAT: u8 = 1;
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
        let names = target.list().await?;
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

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// The [`LayerId`], so that a renamed file is noticed.
    pub layer: String,
    pub cluster: String,
    /// The cluster version in whose forms the values are.
    pub cluster_version: u32,
    pub chunks: Vec<Chunk>,
    /// In a full backup, the first keys of the ranges, in Base64.
    pub borders: Vec<String>,
}

/// What a manifest says of a chunk.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Chunk {
    /// The size of the file.
    pub bytes: u64,
    /// The checksum at the end of the file.
    pub crc32: u32,
    /// Whether it has keys other than those of tables.
    pub has_metadata: bool,
}

/// A layer whose manifest has been read.
#[derive(Debug)]
pub(super) struct Layer {
    pub manifest: Manifest,
    /// The versions in the manifest's file, which follow those of the chunks.
    pub tail: Vec<ExportedVersion>,
    /// The size of the manifest's file.
    pub manifest_bytes: u64,
}

impl Layer {
    pub async fn read(target: &Target, id: LayerId) -> Result<Layer> {
        let (file, path) = (target.read(&id.manifest_file()).await?, target.path(&id.manifest_file()));
        blocking(move || {
            let (mut content, _) = decode_file(&file, &path)?;
            let length = content.try_get_u32_le().ok().map(|length| length as usize).filter(|length| *length <= content.len());
            let json = content.split_to(length.ok_or_else(|| damaged(&path, "it is cut off"))?);
            let manifest: Manifest = serde_json::from_slice(&json).map_err(|error| damaged(&path, error))?;
            if manifest.layer != id.to_string() {
                return Err(damaged(&path, "it was written under another name"));
            }
            let tail = unpack_versions(content).map_err(|error| damaged(&path, error))?;
            Ok(Layer { manifest, tail, manifest_bytes: file.len() as u64 })
        })
        .await
    }

    /// The size of all its files.
    pub fn bytes(&self) -> u64 {
        self.manifest.chunks.iter().map(|chunk| chunk.bytes).fold(self.manifest_bytes, u64::saturating_add)
    }
}

pub(super) async fn read_chunk(target: &Target, id: LayerId, number: usize, expected: Chunk) -> Result<Vec<ExportedVersion>> {
    let (file, path) = (target.read(&id.chunk_file(number)).await?, target.path(&id.chunk_file(number)));
    blocking(move || {
        let (content, crc32) = decode_file(&file, &path)?;
        if (file.len() as u64, crc32) != (expected.bytes, expected.crc32) {
            return Err(damaged(&path, "it is not the file that the manifest names"));
        }
        unpack_versions(content).map_err(|error| damaged(&path, error))
    })
    .await
}

pub(super) async fn write_chunk(target: &Target, id: LayerId, number: usize, versions: Vec<u8>, has_metadata: bool) -> Result<Chunk> {
    let (file, crc32) = blocking(move || encode_file(&versions)).await?;
    let chunk = Chunk { bytes: file.len() as u64, crc32, has_metadata };
    target.write(&id.chunk_file(number), file).await?;
    Ok(chunk)
}

/// Completes a layer. Returns the size of the file.
pub(super) async fn write_manifest(target: &Target, id: LayerId, manifest: &Manifest, tail: Vec<u8>) -> Result<u64> {
    let json = serde_json::to_vec(manifest).map_err(|error| SqlError::internal(format!("encoding a manifest: {error}")))?;
    let (file, _) = blocking(move || encode_file(&[&(json.len() as u32).to_le_bytes()[..], &json, &tail].concat())).await?;
    let bytes = file.len() as u64;
    target.write(&id.manifest_file(), file).await?;
    Ok(bytes)
}

fn encode_file(content: &[u8]) -> Result<(Vec<u8>, u32)> {
    if content.len() > FILE_BYTES_MAX / 2 {
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a backup file of {} bytes is too large", content.len())));
    }
    let mut file = [&MAGIC[..], &[FORMAT], &(content.len() as u32).to_le_bytes(), &lz4_flex::block::compress(content)].concat();
    let crc32 = crc32fast::hash(&file);
    file.extend_from_slice(&crc32.to_le_bytes());
    Ok((file, crc32))
}

/// The content of a file, and its checksum.
fn decode_file(file: &[u8], path: &str) -> Result<(Bytes, u32)> {
    let (covered, crc32) = file.split_last_chunk().ok_or_else(|| damaged(path, "it is cut off"))?;
    let crc32 = u32::from_le_bytes(*crc32);
    if crc32fast::hash(covered) != crc32 {
        return Err(damaged(path, "its checksum does not match"));
    }
    let body = match covered.strip_prefix(MAGIC).and_then(<[u8]>::split_first) {
        Some((&FORMAT, body)) => body,
        Some((format, _)) => {
            let message = format!("\"{path}\" has backup format {format}, and this release reads format {FORMAT}");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Use a newer release."));
        }
        None => return Err(damaged(path, "it is no file of a backup")),
    };
    let sized = body.split_first_chunk().map(|(length, block)| (u32::from_le_bytes(*length) as usize, block));
    let (length, block) = sized.filter(|(length, _)| *length <= FILE_BYTES_MAX).ok_or_else(|| damaged(path, "its length is invalid"))?;
    let content = lz4_flex::block::decompress(block, length).map_err(|error| damaged(path, error))?;
    Ok((content.into(), crc32))
}

fn damaged(path: &str, why: impl fmt::Display) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, format!("\"{path}\" is damaged: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_changed_byte_and_every_cut_is_noticed() {
        let (file, crc32) = encode_file(b"some versions, some versions").unwrap();
        assert_eq!(decode_file(&file, "f").unwrap(), (Bytes::from_static(b"some versions, some versions"), crc32));
        for at in 0..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert_eq!([&changed[..], &file[..at]].map(|file| decode_file(file, "f").unwrap_err().code), [SqlState::DATA_CORRUPTED; 2]);
        }
    }

    #[test]
    fn files_are_told_from_strangers_by_name() {
        let id = LayerId { to: Millis(20), from: Some(Millis(10)), nonce: 0xab };
        assert_eq!(LayerId::of_file("20-10-000000ab.manifest"), Some((id, true)));
        assert_eq!(LayerId::of_file("20-10-000000ab.manifest.0.partial"), Some((id, false)));
        assert_eq!(LayerId::of_file("20-full-000000ab.3.chunk"), Some((LayerId { from: None, ..id }, false)));
        assert_eq!(["CLUSTER", "2026-12-29.sql", "20-10-ab.manifest"].map(LayerId::of_file), [None; 3]);
    }
}
