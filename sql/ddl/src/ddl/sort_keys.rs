//! Decides which keys of an index have sort keys ([`crate::catalog::sort_keys`]).
//!
//! Many statements create or copy indexes. So the decision is made once, at the end of each statement, for every index whose entries
//! are about to be built. An index that has entries already keeps what it has.

use std::collections::BTreeSet;

use super::DdlRun;
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::sort_keys::{FOLDED, SortKeys, is_supported};
use crate::functions::sort_key::VERSION;
use crate::types::DataType;

impl DdlRun<'_> {
    /// Records the locales and this node's version in the indexes that have no entries in `before`.
    pub(super) fn pin_sort_keys(&mut self, before: &CatalogSnapshot) {
        let changed: BTreeSet<Oid> = self.changes.changed_relations().map(|relation| relation.id).collect();
        for id in changed {
            // The entries of a partition are in the indexes of its table.
            let Some(relation) = self.catalog().relations.get(&id).filter(|relation| relation.partition.is_none()) else { continue };
            let Some(table) = relation.table() else { continue };
            let old = before.relations.get(&id).and_then(|old| old.table()).filter(|old| old.storage_id == table.storage_id);
            let pinned = |index: &IndexDescriptor| {
                let is_built = old.is_some_and(|old| old.all_indexes().any(|other| other.id == index.id));
                if is_built { index.sort_keys.clone() } else { self.sort_keys_for(relation.database, table, index) }
            };
            let wanted: Vec<Option<SortKeys>> = table.indexes.iter().map(pinned).collect();
            if table.primary.sort_keys.is_none() && table.indexes.iter().map(|index| &index.sort_keys).eq(&wanted) {
                continue;
            }
            let mut relation = relation.as_ref().clone();
            if let RelationKind::Table(table) = &mut relation.kind {
                table.primary.sort_keys = None;
                table.indexes.iter_mut().zip(wanted).for_each(|(index, keys)| index.sort_keys = keys);
            }
            self.changes.put_relation(relation);
        }
    }

    fn sort_keys_for(&self, database: Oid, table: &TableDescriptor, index: &IndexDescriptor) -> Option<SortKeys> {
        if index.method.is_some() || index.exclusion.is_some() {
            return None;
        }
        let locale = |(place, key): (u32, &IndexKey)| {
            // `text_pattern_ops` and its relatives ask for byte order.
            let column = table.column(key.column).filter(|column| is_supported(column.ty) && !index.classes.contains_key(&place))?;
            let named = |name: &str| collation::order(self.catalog(), database, name).as_deref().cloned();
            let order = match (index.collations.get(&place), &column.generated) {
                (Some(name), _) => named(name),
                (None, Some(text)) if column.index_expression => self.analyzer.collation_effect(self.catalog(), table, text).ok()?.order,
                _ => named(column.collation.as_deref().unwrap_or(if column.ty.stored() == DataType::NAME { "C" } else { "default" })),
            };
            let order = order?;
            Some(if order.deterministic { order.locale } else { format!("{FOLDED}{}", order.locale) })
        };
        let locales: Vec<Option<String>> = (0..).zip(index.declared()).map(locale).collect();
        locales.iter().any(Option::is_some).then(|| SortKeys { version: VERSION.to_owned(), locales })
    }
}

/// Gives the indexes of `relation` the sort keys of those of `copy`, whose entries it takes over.
pub(super) fn take_over(relation: &mut RelationDescriptor, copy: &RelationDescriptor) {
    let (RelationKind::Table(table), Some(copy)) = (&mut relation.kind, copy.table()) else { return };
    for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
        index.sort_keys = copy.indexes.iter().find(|other| other.id == index.id).and_then(|other| other.sort_keys.clone());
    }
}
