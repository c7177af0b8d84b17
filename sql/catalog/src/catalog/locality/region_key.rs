//! Tables whose rows take their region from a parent row: `WITH (region_from = 'name of a foreign key')`.
//!
//! **(RF1) In every committed state, a row whose region key has no NULL has a parent, and is in that parent's region.**
//!
//! A new table may name a foreign key that it gets later, as in a dump. The parameter takes effect when the key is added.

use super::parameters::value_of;
use crate::catalog::descriptor::{ForeignKeyDescriptor, RelationDescriptor};

/// The storage parameter that names the foreign key.
pub const PARAMETER: &str = "region_from";

impl RelationDescriptor {
    /// The foreign key that gives the table's rows their region, and its position in the table's list.
    pub fn region_key(&self) -> Option<(usize, &ForeignKeyDescriptor)> {
        let name = self.by_row().and_then(|_| value_of(self, PARAMETER))?;
        self.table()?.foreign_keys.iter().enumerate().find(|(_, key)| key.name == name)
    }
}
