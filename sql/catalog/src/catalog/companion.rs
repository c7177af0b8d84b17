//! The companion of an index whose expression or predicate calls a user's routine: a hidden index from each row to its entries.
//!
//! ```text
//!   the key of the row, with companion_index(id) for the id of its index  →  the keys of the row's entries
//! ```
//! Such a routine may depend on a setting or a table although it is declared `IMMUTABLE`, and it can be replaced. So a writer cannot compute the key
//! under which an entry was written. Like the chunks of large values, a companion has the bucket, partition and region of its row.

use meridian_storage::{Key, Version};

use super::descriptor::{IndexDescriptor, TableDescriptor};
use super::large_values::in_index;

/// The cluster version from which indexes have companions.
pub(crate) const SINCE: Version = Version::INDEX_COMPANIONS;

/// How a pinned text begins the name of a user's routine, operator or cast.
const USER_OBJECTS: [&str; 3] = ["\"@f", "\"@o", "\"@c"];

/// How far the companion of an index is built. Writers maintain it in both states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompanionState {
    /// The upgrade is building it.
    Pending,
    /// It covers all entries whenever readers use the index.
    Complete,
}

/// The id of the companion of the index with this id. No descriptor lists it.
pub const fn companion_index(index: u32) -> u32 {
    index | 1 << 30
}

/// The key of a row's companion. `None`: `row` is no key of a table.
pub fn companion_key(row: &[u8], index: u32) -> Option<Key> {
    in_index(row, companion_index(index)).map(Key::from)
}

impl IndexDescriptor {
    /// Whether the index calls a user's routine.
    pub fn needs_companion(&self, table: &TableDescriptor) -> bool {
        let columns = self.keys.iter().filter_map(|key| table.column(key.column));
        let expressions = columns.filter(|column| column.index_expression && !column.partition_key);
        let mut texts = expressions.filter_map(|column| column.generated.as_ref()).chain(&self.predicate);
        !self.is_noted() && texts.any(|text| USER_OBJECTS.iter().any(|start| text.contains(start)))
    }

    /// Gives an index without entries the companion that it needs, if the cluster's `version` has them.
    pub fn add_companion(&mut self, table: &TableDescriptor, version: Version) {
        if version >= SINCE && self.needs_companion(table) {
            self.companion = Some(CompanionState::Complete);
        }
    }
}

impl TableDescriptor {
    /// The ids of the table's companions.
    pub fn companions(&self) -> impl Iterator<Item = u32> {
        self.indexes.iter().filter(|index| index.companion.is_some()).map(|index| companion_index(index.id))
    }
}
