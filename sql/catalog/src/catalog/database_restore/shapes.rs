//! Which types have OIDs in their stored values.

use crate::catalog::descriptor::RelationKind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::TypeKind;
use crate::types::DataType;
use crate::types::own::OwnKind;

/// The types of a backup's catalog.
#[derive(Clone, Copy)]
pub(super) struct Shapes<'c>(pub &'c CatalogSnapshot);

impl Shapes<'_> {
    fn kind(&self, ty: DataType) -> Option<&TypeKind> {
        self.0.own_type(ty).map(|descriptor| &descriptor.kind)
    }

    /// The type without domains around it.
    pub fn base(&self, mut ty: DataType) -> DataType {
        while let Some(TypeKind::Domain(domain)) = self.kind(ty) {
            ty = domain.base;
        }
        ty
    }

    /// The type of a part of a value: of the field at `position`, of an element, or of a bound. `UNKNOWN` for a field that was dropped.
    pub fn part(&self, ty: DataType, position: usize) -> DataType {
        let part = match (ty.own_kind(), self.kind(ty)) {
            (Some(OwnKind::Row(_)), _) => self.row_fields(ty).find(|(at, _)| *at == position).map(|(_, ty)| ty),
            (_, Some(TypeKind::Composite(composite))) => composite.attributes.get(position).and_then(|field| Some(field.as_ref()?.ty)),
            (_, Some(TypeKind::Range(range))) => Some(range.subtype),
            _ => ty.element(),
        };
        self.base(part.unwrap_or(DataType::UNKNOWN))
    }

    /// The positions and types of the fields of a relation's row type.
    fn row_fields(&self, ty: DataType) -> impl Iterator<Item = (usize, DataType)> {
        self.0.relations.get(&ty.0).into_iter().flat_map(|relation| {
            let columns = match &relation.kind {
                RelationKind::Table(table) => &table.columns[..],
                RelationKind::View(view) => &view.columns[..],
                RelationKind::Sequence(_) => &[],
            };
            let shown = columns.iter().filter(|column| !column.hidden);
            shown.map(move |column| ((relation.attnum(column.id) as usize).wrapping_sub(1), column.ty))
        })
    }

    /// The types of all parts of a value, without domains.
    fn parts(&self, ty: DataType) -> Vec<DataType> {
        let parts = match (ty.own_kind(), self.0.own_type(ty)) {
            (Some(OwnKind::Row(_)), _) => self.row_fields(ty).map(|(_, ty)| ty).collect(),
            (_, Some(descriptor)) => descriptor.parts(),
            _ => Vec::from_iter(ty.element()),
        };
        parts.into_iter().map(|part| self.base(part)).collect()
    }

    /// Whether a value is of a `reg…` type, or contains one.
    pub fn has_references(&self, ty: DataType) -> bool {
        let ty = self.base(ty);
        ty.is_reg() || self.parts(ty).into_iter().any(|part| self.has_references(part))
    }

    /// Whether a column of this type can have an OID in a row. Arrays, ranges and fields name their types; a plain enum does not.
    pub(crate) fn has_oids_in_rows(&self, ty: DataType) -> bool {
        let ty = self.base(ty);
        (ty.is_own() && !ty.is_enum()) || self.has_references(ty)
    }

    /// Whether it can have one in a key. There only fields and bounds name their types.
    pub(crate) fn has_oids_in_keys(&self, ty: DataType) -> bool {
        let ty = self.base(ty);
        // A field that is itself composite is named `record`.
        let is_named = |part: DataType| ty.element().is_none() && part.is_own() && !part.is_composite();
        ty.is_reg() || self.parts(ty).into_iter().any(|part| is_named(part) || self.has_oids_in_keys(part))
    }
}
