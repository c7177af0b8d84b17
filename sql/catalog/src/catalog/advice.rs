//! What a schema tells PostgreSQL's storage. Ours does not follow it: it is shown by the system catalog, and so in dumps.

use serde::{Deserialize, Serialize};

use super::descriptor::{IndexDescriptor, Oid};

/// What is said of a column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnAdvice {
    /// `SET STORAGE`, as `attstorage` has it.
    pub storage: Option<char>,
    /// `COMPRESSION`, as `attcompression` has it.
    pub compression: Option<char>,
}

/// `REPLICA IDENTITY`: by what a subscriber would know a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaIdentity {
    /// Its primary key.
    #[default]
    Default,
    /// All of it.
    Full,
    /// Nothing.
    Nothing,
    /// The key of the index with this OID.
    Index(Oid),
}

impl ReplicaIdentity {
    /// As `relreplident` has it.
    pub fn letter(self) -> char {
        match self {
            ReplicaIdentity::Default => 'd',
            ReplicaIdentity::Full => 'f',
            ReplicaIdentity::Nothing => 'n',
            ReplicaIdentity::Index(_) => 'i',
        }
    }
}

impl IndexDescriptor {
    /// INCLUDE, also of the key whose index holds the rows.
    pub fn included(&self) -> impl Iterator<Item = u32> {
        self.include.iter().chain(&self.beside).copied()
    }
}
