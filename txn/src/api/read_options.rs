//! The options of a read.

use bytes::Bytes;
use meridian_clock::Timestamp;

/// Whether the commit checks that a read without a lock still holds. The weakest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Validation {
    /// The transaction does not depend on the read. For example, `SKIP LOCKED` locks the rows that it takes, and reads them again.
    Never,
    /// At SERIALIZABLE.
    ByIsolation,
    /// At every isolation level, for constraints. That includes the absence of rows.
    Always,
}

/// How a read is answered, and what the transaction then depends on.
#[derive(Clone, Debug)]
pub struct ReadOptions {
    /// Whether the commit checks the read.
    pub validation: Validation,
    /// A nearby replica may answer with a few outdated rows and without their locks, if that saves a trip to another region. The commit validates
    /// them. Needs `Declarations::single_statement`. At READ COMMITTED it applies to locking reads, whose locks must protect only their own rows.
    pub optimistic: bool,
    /// The read's locks protect more than their rows, so the commit fails if one was lost, also if its row is written (R1).
    pub unbroken_locks: bool,
    /// Scans read at this timestamp of `Snapshot::present` instead of at the snapshot.
    pub at: Option<Timestamp>,
    /// The read is of index entries whose rows are read next. Another region finds those rows by this mapping, and sends them with the entries.
    pub row_mapping: Option<Bytes>,
}

impl ReadOptions {
    /// Those of `Txn::get` and `Txn::scan`.
    pub const DEFAULT: Self = Self::with_validation(Validation::ByIsolation);
    /// The default with [`Validation::Never`].
    pub const UNVALIDATED: Self = Self::with_validation(Validation::Never);

    /// The default with another validation.
    pub const fn with_validation(validation: Validation) -> Self {
        ReadOptions { validation, optimistic: false, unbroken_locks: false, at: None, row_mapping: None }
    }
}
