//! The collations of a domain, a range type and the attributes of a composite type, and the operator class of a range type.
//!
//! The stored form and the fields of [`super::TypeDescriptor`] are fixed, so the type's database holds them
//! ([`crate::catalog::descriptor::DatabaseDescriptor::type_options`]). Most types have no entry there.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::catalog::snapshot::CatalogSnapshot;
use crate::types::DataType;
use crate::types::own::{OwnKind, attributes};

/// What `CREATE DOMAIN` and `CREATE TYPE` say about the order of values. All of it means the order of bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeOptions {
    /// `C`, `POSIX` or `ucs_basic`.
    pub collation: Option<String>,
    /// `SUBTYPE_OPCLASS`, unless it is the default class of the subtype.
    pub operator_class: Option<String>,
    /// The collations of attributes, by number from 1, where they are not those of the attributes' types.
    pub attribute_collations: BTreeMap<u32, String>,
}

impl CatalogSnapshot {
    /// The options of a user's type, if it has any.
    pub fn type_options(&self, ty: DataType) -> Option<&TypeOptions> {
        self.databases.get(&self.types.get(&ty.0)?.database)?.type_options.get(&ty.0)
    }

    /// The collation of a domain, or of an array of a domain, unless it is the default one.
    pub fn domain_collation(&self, ty: DataType) -> Option<&str> {
        let domain = Some(ty).filter(|ty| ty.is_domain()).or(ty.element()).filter(|ty| ty.is_domain())?;
        self.type_options(domain)?.collation.as_deref()
    }

    /// The collation that values of a type have by themselves, unless it is the default one.
    pub fn type_collation(&self, ty: DataType) -> Option<&str> {
        let is_name = || ty.stored().element().unwrap_or(ty.base()) == DataType::NAME;
        self.domain_collation(ty).or_else(|| is_name().then_some("C"))
    }

    /// The collation that a field of a composite type or a row type records, as a column does: `None` is `C` for a `name`, and the
    /// default one otherwise.
    pub fn recorded_field_collation(&self, row: DataType, field: &str) -> Option<&str> {
        let row = row.base();
        if let OwnKind::Row(relation) = row.own_kind()? {
            let columns = crate::catalog::collation::columns_of(self.relations.get(&relation)?);
            return columns.iter().find(|column| column.name == field)?.collation.as_deref();
        }
        let attributes = attributes(row)?;
        let (number, attribute) = (1..).zip(attributes.iter()).find_map(|(n, a)| Some((n, a.as_ref().filter(|a| *a.name == *field)?)))?;
        let declared = self.type_options(row).and_then(|options| options.attribute_collations.get(&number));
        declared.map(String::as_str).or_else(|| self.domain_collation(attribute.ty))
    }

    /// The collation of a field of a composite type or a row type, unless it is the default one of `text`.
    pub fn field_collation(&self, row: DataType, field: &str) -> Option<&str> {
        let of_name = || self.type_collation(attributes(row)?.iter().flatten().find(|a| *a.name == *field)?.ty.stored());
        self.recorded_field_collation(row, field).or_else(of_name)
    }
}
