//! The objects that a schema change has created and dropped, found by comparing the catalogs before and after it.
//!
//! The order and the flags of dropped objects follow from `pg_depend` as it was before the change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::cells::Row;
use super::identities::{Address, CatalogObject, Feature, objects_of};
use super::{Cx, SystemCatalog, dependencies};
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::functions::SessionView;
use crate::types::Datum;
use crate::types::release::Release;

/// Objects that a statement names.
#[derive(Clone, Debug)]
pub enum NamedObject {
    /// Those of a [`CatalogObject::class`]. `None` matches any holder or name.
    Of {
        /// The system table.
        class: &'static str,
        /// See [`CatalogObject::holder`].
        holder: Option<Oid>,
        /// See [`CatalogObject::own_name`].
        name: Option<String>,
    },
    /// Those that a role owns.
    OwnedBy(Oid),
}

impl NamedObject {
    /// Whether it means this object.
    pub fn matches(&self, object: &CatalogObject) -> bool {
        match self {
            NamedObject::Of { class, holder, name } => {
                object.class == *class
                    && holder.is_none_or(|holder| holder == object.holder)
                    && name.as_ref().is_none_or(|name| *name == object.own_name)
            }
            NamedObject::OwnedBy(role) => object.owner == Some(*role),
        }
    }
}

/// Objects by their addresses.
pub type Objects = BTreeMap<Address, CatalogObject>;

/// One object depends on another, with this `deptype`.
type Dependency = (Address, Address, u8);

fn dependency(row: &Row) -> Option<Dependency> {
    let address = |at: usize| Some((row.get(at)?.as_oid()?, row.get(at + 1)?.as_oid()?, row.get(at + 2)?.as_i64()? as u32));
    let Datum::Char(kind) = row.get(6)? else { return None };
    Some((address(0)?, address(3)?, *kind))
}

impl SystemCatalog {
    /// The objects that the descriptors with these OIDs have.
    pub fn objects(&self, holders: &BTreeSet<Oid>, catalog: &Arc<CatalogSnapshot>, session: &SessionView) -> Objects {
        let cx = Cx::new(catalog, session, &*self.extras);
        holders.iter().flat_map(|holder| objects_of(&cx.view, *holder)).map(|object| (object.address, object)).collect()
    }

    /// The rows of `pg_event_trigger_dropped_objects()`: the `named` objects among those that are `gone` from `before`, each followed by what
    /// depended on it. With `lists_all` the other objects follow; without it they count as replaced.
    pub fn dropped_rows(
        &self,
        mut gone: Objects,
        named: &[NamedObject],
        lists_all: bool,
        before: &Arc<CatalogSnapshot>,
        session: &SessionView,
    ) -> Vec<Row> {
        let wholes: BTreeSet<Address> = gone.keys().copied().filter(|address| address.2 == 0).collect();
        gone.retain(|&(class, oid, column), _| column == 0 || !wholes.contains(&(class, oid, 0)));
        if gone.is_empty() {
            return vec![];
        }
        let cx = Cx { only: Some(gone.values().map(|object| object.holder).collect()), ..Cx::new(before, session, &*self.extras) };
        let recorded = dependencies::rows(&cx, "pg_depend").unwrap_or_default();
        let parts = gone.values().filter_map(|object| Some((object.address, object.part_of?, b'a')));
        let graph = Graph::new(&gone, recorded.iter().filter_map(dependency).chain(parts));
        let mut by_age: Vec<&CatalogObject> = gone.values().collect();
        by_age.sort_by_key(|object| object.age);
        let originals: Vec<Address> =
            named.iter().flat_map(|named| by_age.iter().filter(|object| named.matches(object))).map(|object| object.address).collect();
        let others = by_age.iter().filter(|_| lists_all).map(|object| object.address);
        let mut seen = BTreeSet::new();
        let mut order = graph.in_order(originals.iter().copied(), &mut seen);
        order.extend(graph.in_order(others, &mut seen));
        let originals = BTreeSet::from_iter(originals);
        let row = |object: &CatalogObject| {
            let is_original = originals.contains(&object.address);
            let is_normal_part = object.feature == Feature::NormalPart || (object.class == "pg_rewrite" && !Release::is_18());
            object.dropped_row(is_original, graph.normal.contains(&object.address) || (is_normal_part && !is_original))
        };
        order.iter().filter_map(|address| gone.get(address)).map(row).collect()
    }
}

/// The dependencies among dropped objects.
#[derive(Default)]
struct Graph {
    /// The dependents of each object, oldest first.
    dependents: BTreeMap<Address, BTreeSet<((Oid, u32), Address)>>,
    /// The objects with a normal dependency.
    normal: BTreeSet<Address>,
}

impl Graph {
    fn new(gone: &Objects, dependencies: impl Iterator<Item = Dependency>) -> Graph {
        let dropped = |address: Address| [address, (address.0, address.1, 0)].into_iter().find(|address| gone.contains_key(address));
        let all: Vec<Dependency> = dependencies.filter_map(|(from, on, kind)| Some((dropped(from)?, dropped(on)?, kind))).collect();
        let owners: BTreeMap<Address, Address> = all.iter().filter(|edge| edge.2 == b'i').map(|edge| (edge.0, edge.1)).collect();
        let mut graph = Graph::default();
        for (part, on, kind) in all {
            // An internal part is dropped through its owner: a view goes for what its rule reads.
            let from = owners.get(&part).copied().filter(|owner| kind == b'n' && *owner != on).unwrap_or(part);
            let Some(object) = gone.get(&from).filter(|_| from != on) else { continue };
            graph.dependents.entry(on).or_default().insert((object.age, from));
            if kind == b'n' {
                graph.normal.extend([from, part]);
            }
        }
        graph
    }

    /// PostgreSQL deletes the dependents of an object before it, youngest first, and lists the deleted objects backwards.
    fn in_order(&self, roots: impl Iterator<Item = Address>, seen: &mut BTreeSet<Address>) -> Vec<Address> {
        let mut pending: Vec<(Address, bool)> = roots.map(|root| (root, false)).collect();
        pending.reverse();
        let mut deleted = vec![];
        while let Some((address, is_expanded)) = pending.pop() {
            if is_expanded {
                deleted.push(address);
            } else if seen.insert(address) {
                pending.push((address, true));
                pending.extend(self.dependents.get(&address).into_iter().flatten().map(|(_, dependent)| (*dependent, false)));
            }
        }
        deleted.reverse();
        deleted
    }
}
