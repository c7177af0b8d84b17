//! What a type is. Stored as postcard, like all descriptors: the structs keep their fields for ever.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::catalog::descriptor::Oid;
use crate::catalog::descriptor::{RelationDescriptor, RelationKind};
use crate::catalog::objects::{Described, Kind, Named};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::front::MAX_IDENTIFIER;
use crate::privileges::Grants;
use crate::types::DataType;
use crate::types::own::{Attribute, Label, Shape};

/// A type that a user has made.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TypeDescriptor {
    /// `pg_type.oid`
    pub ty: DataType,
    /// Its database.
    pub database: Oid,
    /// Its schema.
    pub schema: Oid,
    /// Name.
    pub name: String,
    /// Owning role.
    pub owner: Oid,
    /// `COMMENT ON TYPE`, `COMMENT ON DOMAIN`.
    pub comment: Option<String>,
    /// What it is.
    pub kind: TypeKind,
    /// The access control list of the type.
    pub grants: Grants,
}

/// The kinds of type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum TypeKind {
    /// `AS ENUM`: the labels in their order.
    Enum(Arc<[Label]>),
    /// `CREATE DOMAIN`
    Domain(DomainDescriptor),
    /// `AS (…)`
    Composite(CompositeDescriptor),
    /// `AS RANGE`
    Range(RangeDescriptor),
}

/// A domain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DomainDescriptor {
    /// The type below.
    pub base: DataType,
    /// Its modifier.
    pub typmod: i32,
    /// NOT NULL.
    pub not_null: bool,
    /// DEFAULT, as stored text.
    pub default: Option<String>,
    /// CHECK constraints.
    pub checks: Vec<DomainCheck>,
}

/// A constraint of a domain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DomainCheck {
    /// OID.
    pub oid: Oid,
    /// Name.
    pub name: String,
    /// A condition on `value`, as stored text.
    pub expression: String,
    /// Whether what is stored is known to satisfy it.
    pub validated: bool,
    /// `COMMENT ON CONSTRAINT`.
    pub comment: Option<String>,
}

/// A composite type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CompositeDescriptor {
    /// Its OID in `pg_class`.
    pub relation: Oid,
    /// Attributes by number, from 1; a dropped one keeps its place.
    pub attributes: Arc<[Option<Attribute>]>,
    /// `COMMENT ON COLUMN`, by number.
    pub comments: BTreeMap<u32, String>,
}

/// A range type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RangeDescriptor {
    /// The type of the bounds.
    pub subtype: DataType,
    /// Name of the multirange type.
    pub multirange: String,
    /// `SUBTYPE_DIFF`, which is only shown.
    pub difference: Option<String>,
}

impl TypeDescriptor {
    /// What values and the binder ask of it.
    pub fn shape(&self) -> Shape {
        match &self.kind {
            TypeKind::Enum(labels) => Shape::Enum(labels.clone()),
            TypeKind::Domain(domain) => Shape::Domain { base: domain.base, typmod: domain.typmod },
            TypeKind::Composite(composite) => Shape::Composite(composite.attributes.clone()),
            TypeKind::Range(range) => Shape::Range(range.subtype),
        }
    }
    /// The domain, if it is one.
    pub fn domain(&self) -> Option<&DomainDescriptor> {
        match &self.kind {
            TypeKind::Domain(domain) => Some(domain),
            _ => None,
        }
    }
    /// Its name, and that of the multirange type that comes with a range type.
    pub(crate) fn names(&self) -> impl Iterator<Item = (&str, DataType)> {
        let multirange = match &self.kind {
            TypeKind::Range(range) => self.ty.multirange_of().map(|ty| (range.multirange.as_str(), ty)),
            _ => None,
        };
        std::iter::once((self.name.as_str(), self.ty)).chain(multirange)
    }
    /// `type` or `domain`, as DDL calls it.
    pub fn word(&self) -> &'static str {
        if self.domain().is_some() { "domain" } else { "type" }
    }
    /// The types that it is made of.
    pub fn parts(&self) -> Vec<DataType> {
        match &self.kind {
            TypeKind::Enum(_) => vec![],
            TypeKind::Domain(domain) => vec![domain.base],
            TypeKind::Composite(composite) => composite.attributes.iter().flatten().map(|a| a.ty).collect(),
            TypeKind::Range(range) => vec![range.subtype],
        }
    }
}

impl Described for TypeDescriptor {
    const KIND: Kind = Kind::Type;
    fn references(&self) -> Vec<Oid> {
        crate::dependency::of_type(self)
    }
    fn named(&self) -> Option<(Oid, &str)> {
        None
    }
}

impl Named for DataType {
    fn owner(self) -> Oid {
        self.range_of().unwrap_or(self).0
    }
}

/// The name of an array type over a type of this name.
pub(crate) fn array_name(element: &str) -> String {
    let mut name = format!("_{element}");
    while name.len() > MAX_IDENTIFIER {
        name.pop();
    }
    name
}

impl CatalogSnapshot {
    /// The name of the array type over a type of a schema. It gets a number while another type there has its usual name.
    pub fn array_name_in(&self, schema: Oid, element: &str) -> String {
        let is_type = |name: &str| {
            let has_rows = |relation: &Arc<RelationDescriptor>| !matches!(relation.kind, RelationKind::Sequence(_));
            self.type_names.contains_key(&(schema, name.to_owned())) || self.relation_named(schema, name).is_some_and(has_rows)
        };
        let usual = array_name(element);
        if !is_type(&usual) {
            return usual;
        }
        let mut numbered = (1_u32..).map(|n| crate::catalog::names::object_name(&usual, "", &n.to_string()));
        numbered.find(|name| !is_type(name) && !is_type(&name[1..])).unwrap_or(usual)
    }

    /// Adds or replaces a type, keeping the name index true.
    pub(in crate::catalog) fn insert_type(&mut self, ty: TypeDescriptor) {
        self.remove_type(ty.ty);
        ty.names().for_each(|(name, named)| self.type_names.insert((ty.schema, name.to_owned()), named));
        self.types.insert(ty.ty.0, Arc::new(ty));
    }

    /// Removes a type and its names.
    pub(in crate::catalog) fn remove_type(&mut self, ty: DataType) {
        if let Some(ty) = self.types.remove(&ty.0) {
            ty.names().for_each(|(name, named)| self.type_names.remove(ty.schema, name, named));
        }
    }

    /// The descriptor of a type that a user has made; for a multirange type that of its range type.
    pub fn own_type(&self, ty: DataType) -> Option<&Arc<TypeDescriptor>> {
        if ty == DataType::EARTH {
            return Some(super::earth::descriptor());
        }
        self.types.get(&ty.range_of().unwrap_or(ty).0)
    }
}
