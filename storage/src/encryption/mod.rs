//! Encryption at rest.
//!
//! ```text
//!   store key (the operator's) ──AES key wrap──▶ file key (random, one for each file) ──AES-256-CTR──▶ the file's bytes
//!
//!   file = header (4096 bytes, with two copies of the wrapped file key) ‖ encrypted bytes
//! ```
//! The counter is the byte offset divided by 16. A file is only appended to, and only by the handle that created it, so no counter is used twice with a
//! key. Rotation rewrites headers and nothing else. A file without a valid header is read as plain text: it is either from before the store was
//! encrypted, or damaged, which the checksums inside then show.

mod cipher;
mod header;
mod inventory;
mod keyring;
mod temporary_file;

pub(crate) use cipher::FileCipher;
pub(crate) use header::HEADER_BYTES;
pub use inventory::{StoreFile, store_files};
pub use keyring::{KeyId, Keyring};
pub use temporary_file::TemporaryFile;

/// The size of store keys and file keys.
pub const KEY_BYTES: usize = 32;
