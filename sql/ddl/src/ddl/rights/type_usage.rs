//! An object may depend on a type only if its creator has `USAGE` on that type. Otherwise any role could keep the type's owner from changing it.
//!
//! The check looks at what a statement has stored, so it covers every kind of definition. Types that the changed relations or their parents used
//! before need no privilege: a rename, a rewrite or a new partition only copies them.

use std::collections::BTreeSet;

use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::pinned::{Definition, definitions};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references::named_types;
use crate::ddl::{DdlRun, Job};
use crate::error::Result;
use crate::rights::check::columns;
use crate::types::DataType;

/// Where a relation uses a type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Column,
    Expression,
}

/// The users' types in a relation's columns and definitions.
fn used_types(relation: &RelationDescriptor) -> Vec<(Place, u32)> {
    let mut used: Vec<(Place, DataType)> = columns(relation).iter().filter(|c| !c.hidden).map(|c| (Place::Column, c.ty)).collect();
    for (definition, text) in definitions(relation) {
        used.extend(named_types(&text).map(|ty| (Place::Expression, ty)));
        // A default is cast to the domain of its column.
        if let Definition::Default(ty, _) = definition
            && ty.is_domain()
        {
            used.push((Place::Expression, ty));
        }
    }
    used.into_iter().filter(|(_, ty)| ty.is_own()).map(|(place, ty)| (place, ty.0)).collect()
}

impl DdlRun<'_> {
    /// `42501` unless the role may use the types that a stored expression or query names.
    pub(in crate::ddl) fn may_use_types_in(&self, text: &str) -> Result<()> {
        named_types(text).try_for_each(|ty| self.may_use(ty))
    }

    /// `42501` unless the role may use the types that the statement has added to relations.
    pub(in crate::ddl) fn may_use_added_types(&self, before: &CatalogSnapshot) -> Result<()> {
        if self.rights().is_superuser() {
            return Ok(());
        }
        let present = self.changes.changed_relations().filter_map(|changed| self.catalog().relations.get(&changed.id));
        let changed =
            present.filter(|relation| relation.database == self.database && before.relations.get(&relation.id) != Some(*relation));
        let (mut added, mut known) = (Vec::new(), BTreeSet::new());
        for relation in changed {
            added.extend(used_types(relation));
            let rewritten = self.jobs.iter().filter_map(|job| match job {
                Job::Adopt { table, scratch } if *scratch == relation.id => Some(*table),
                Job::LeaveTable { partition, copy } if *copy == relation.id => {
                    Some(before.relations.get(partition)?.partition.as_ref()?.table)
                }
                _ => None,
            });
            let above = relation.parents.iter().copied().chain(relation.partition.iter().map(|of| of.table));
            let sources = [relation.id].into_iter().chain(rewritten).chain(above);
            known.extend(sources.filter_map(|id| before.relations.get(&id)).flat_map(|source| used_types(source)));
        }
        added.iter().filter(|used| !known.contains(used)).try_for_each(|(_, ty)| self.may_use(DataType(*ty)))
    }
}
