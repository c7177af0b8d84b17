//! Compares two catalogs for a transaction that has worked with the older one.

use meridian_txn::api::Known;

use super::descriptor::{ColumnDescriptor, IndexDescriptor, IndexState, Oid, RelationDescriptor, RelationKind, TableDescriptor};
use super::objects::Kind;
use super::snapshot::CatalogSnapshot;
use super::store::descriptor_key;
use super::uses::{self, Use, Uses};
use crate::types::DataType;
use crate::types::own::{OwnKind, Shape};

impl CatalogSnapshot {
    /// Whether `newer` has another descriptor of this object. The transaction's own objects do not count.
    pub fn differs(&self, newer: &CatalogSnapshot, kind: Kind, oid: Oid) -> bool {
        let one = Use::Object(kind, oid);
        !self.stored.own.contains(&one) && self.fingerprint(&one) != newer.fingerprint(&one)
    }

    /// The user-defined types that the columns of a relation are made of, at any depth.
    pub fn types_of(&self, relation: Oid) -> Vec<DataType> {
        let columns = |relation: Oid| -> Vec<DataType> {
            let table = self.relations.get(&relation).and_then(|relation| relation.table());
            table.into_iter().flat_map(|table| &table.columns).map(|column| column.ty).collect()
        };
        uses::unnoted(|| {
            let (mut found, mut rest) = (Vec::new(), columns(relation));
            while let Some(ty) = rest.pop() {
                let ty = ty.element().unwrap_or(ty);
                if !ty.is_own() || found.contains(&ty) {
                    continue;
                }
                found.push(ty);
                match (ty.own_kind(), self.own_type(ty).map(|descriptor| descriptor.shape())) {
                    (Some(OwnKind::Row(relation)), _) => rest.extend(columns(relation)),
                    (_, Some(Shape::Domain { base: inner, .. } | Shape::Range(inner))) => rest.push(inner),
                    (_, Some(Shape::Composite(attributes))) => rest.extend(attributes.iter().flatten().map(|attribute| attribute.ty)),
                    (_, Some(Shape::Enum(_)) | None) => {}
                }
            }
            found
        })
    }

    /// Whether one of [`Self::types_of`] a relation has changed in `newer`. The constraints of domains restrict rows too.
    pub fn differs_in_types(&self, newer: &CatalogSnapshot, relation: Oid) -> bool {
        self.types_of(relation).into_iter().any(|ty| match ty.own_kind() {
            Some(OwnKind::Row(relation)) => self.differs(newer, Kind::Relation, relation),
            _ => self.differs(newer, Kind::Type, ty.range_of().unwrap_or(ty).0),
        })
    }

    /// Whether the database of a relation has other regions in `newer`.
    pub fn differs_in_regions(&self, newer: &CatalogSnapshot, relation: Oid) -> bool {
        uses::unnoted(|| {
            let Some(database) = self.relations.get(&relation).map(|relation| relation.database) else { return false };
            let [old, new] = [self, newer].map(|catalog| catalog.databases.get(&database).map(|database| &database.regions));
            self.differs(newer, Kind::Database, database) && old != new
        })
    }

    /// Whether one of the look-ups in `uses` has another result in `newer`.
    pub fn differs_in(&self, newer: &CatalogSnapshot, uses: &Uses) -> bool {
        if uses.everything() && self.stored.version != newer.stored.version {
            return true;
        }
        uses.iter().any(|one| match one {
            Use::Object(Kind::Statistics, _) => false,
            Use::Object(kind, oid) => self.differs(newer, *kind, *oid),
            Use::NoSuchName(kind, within, name) => {
                uses::unnoted(|| self.is_free(*kind, *within, name) && !newer.is_free(*kind, *within, name))
            }
        })
    }

    /// Whether what a statement has read of a relation under this catalog is still kept up to date under `newer`, and means the same. New columns, indexes,
    /// constraints, comments and privileges change nothing of that.
    pub fn reads_hold_in(&self, newer: &CatalogSnapshot, relation: Oid) -> bool {
        if !self.differs(newer, Kind::Relation, relation) {
            return true;
        }
        uses::unnoted(|| match (self.relations.get(&relation), newer.relations.get(&relation)) {
            (Some(old), Some(new)) => has_same_rows(old, new),
            (old, _) => old.is_none(),
        })
    }

    /// The stored descriptor of a relation, for a commit to validate.
    pub fn known_relation(&self, relation: Oid) -> Option<Known> {
        let value = self.fingerprint(&Use::Object(Kind::Relation, relation))?;
        Some(Known { key: descriptor_key(Kind::Relation, relation), value: Some(value) })
    }
}

fn has_same_rows(old: &RelationDescriptor, new: &RelationDescriptor) -> bool {
    let parts = |relation: &RelationDescriptor| {
        let leaves = relation.divided().map(|partitioned| partitioned.leaves().into_iter().map(|(number, _)| number));
        (leaves.map(Iterator::collect::<Vec<_>>), relation.heirs.clone(), relation.partition.as_ref().map(|of| of.table))
    };
    let same_kind = match (&old.kind, &new.kind) {
        (RelationKind::Table(old), RelationKind::Table(new)) => has_same_storage(old, new),
        (RelationKind::View(old), RelationKind::View(new)) => old.query == new.query,
        (RelationKind::Sequence(_), RelationKind::Sequence(_)) => true,
        _ => false,
    };
    same_kind && (old.schema, &old.name) == (new.schema, &new.name) && parts(old) == parts(new)
}

fn has_same_storage(old: &TableDescriptor, new: &TableDescriptor) -> bool {
    let has_column = |old: &ColumnDescriptor| new.column(old.id).is_some_and(|new| (&new.name, new.ty) == (&old.name, old.ty));
    let has_index = |old: &IndexDescriptor| old.state != IndexState::Public || new.all_indexes().any(|new| new.id == old.id);
    old.storage_id == new.storage_id && old.columns.iter().all(has_column) && old.all_indexes().all(has_index)
}
