//! Finds the relations that use a type.

use std::sync::Arc;

use super::descriptor::RelationDescriptor;
use super::snapshot::CatalogSnapshot;
use crate::dependency::{Used, users};
use crate::types::DataType;

impl CatalogSnapshot {
    /// The relations that may use one of these types, or an array of it, in a column or a definition. They ascend by OID.
    pub fn relations_using(&self, types: impl IntoIterator<Item = DataType>) -> Vec<&Arc<RelationDescriptor>> {
        users(&self.relations, &types.into_iter().map(|ty| Used::Object(ty.0)).collect::<Vec<_>>())
    }
}
