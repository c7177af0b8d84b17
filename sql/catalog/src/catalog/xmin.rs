//! Tables that record which transaction wrote each row: the system column `xmin`.
//!
//! A table records nothing until a statement first names its `xmin`. That statement marks the table under a `SHARE` lock, with a new transaction ID.
//! From then on every writer stores its own ID in each row, behind the last column. Rows without an ID have the ID of the mark, as if that
//! transaction had rewritten the table.
//!
//! **(XM1)** Every row version that is committed after the mark has an ID in it, so two committed versions of a row never show the same `xmin`. A
//! mark is valid for one storage only. A rewrite copies rows without their IDs, and the next use marks the table again with a newer ID.

use serde::{Deserialize, Serialize};

use super::descriptor::{Oid, RelationDescriptor};

/// The column id under which a stored row has the low 32 bits of its writer's transaction ID. No descriptor lists this column.
pub const XMIN_COLUMN: u32 = u32::MAX - 1;

/// The mark of a table that records `xmin`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct XminTracking {
    /// The storage that was marked.
    pub storage: Oid,
    /// The `xmin` of the rows that were written before.
    pub initial: u32,
    /// The ID of the marking transaction, if that had written rows before the mark. Until it commits, those rows show this ID.
    pub writer: Option<u32>,
}

impl RelationDescriptor {
    /// The `xmin` of the rows that store none. `None`: the table does not record `xmin`.
    pub fn initial_xmin(&self) -> Option<u32> {
        let tracking = self.xmin_tracking?;
        (self.table()?.storage_id == tracking.storage).then_some(tracking.initial)
    }
}
