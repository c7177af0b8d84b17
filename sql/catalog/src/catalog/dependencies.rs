//! The types and relations that a relation refers to, so that a schema change can find their users without a look at every relation.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::descriptor::{FIRST_USER_OID, Oid, RelationDescriptor, RelationKind};
use super::pinned::definitions;
use super::snapshot::CatalogSnapshot;
use crate::types::DataType;

/// An array counts as its element. `None`: a built-in type.
fn key(ty: DataType) -> Option<Oid> {
    (ty.0 >= FIRST_USER_OID).then(|| ty.element().unwrap_or(ty).0)
}

/// The types of its columns, and every number in its definitions that is written like an OID. Some of these name nothing.
pub(super) fn of_relation(relation: &RelationDescriptor) -> Vec<Oid> {
    let columns = match &relation.kind {
        RelationKind::Table(table) => &table.columns[..],
        RelationKind::View(view) => &view.columns,
        RelationKind::Sequence(_) => &[],
    };
    let mut found: Vec<Oid> = columns.iter().filter_map(|column| key(column.ty)).collect();
    for (_, text) in definitions(relation).iter().filter(|(_, text)| text.contains("\"@")) {
        let numbers = text.split(['@', '\'']).filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok());
        found.extend(numbers.map(DataType).filter_map(key));
    }
    found
}

impl CatalogSnapshot {
    /// The relations that may use one of these types, or an array of it, in a column or a definition. They ascend by OID.
    pub fn relations_using(&self, types: impl IntoIterator<Item = DataType>) -> Vec<&Arc<RelationDescriptor>> {
        let Some(keys) = types.into_iter().map(key).collect::<Option<Vec<Oid>>>() else { return self.relations.values().collect() };
        let users = keys.into_iter().flat_map(|used| self.relations.users_of(used));
        users.map(|relation| (relation.id, relation)).collect::<BTreeMap<_, _>>().into_values().collect()
    }
}
