//! The collation of a domain or a range type, and the operator class of a range type.
//!
//! The stored form and the fields of [`super::TypeDescriptor`] are fixed, so the type's database holds them
//! ([`crate::catalog::descriptor::DatabaseDescriptor::type_options`]). Most types have no entry there.

use serde::{Deserialize, Serialize};

use crate::catalog::snapshot::CatalogSnapshot;
use crate::types::DataType;

/// What `CREATE DOMAIN` and `CREATE TYPE … AS RANGE` say about the order of values. All of it means the order of bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeOptions {
    /// `C`, `POSIX` or `ucs_basic`.
    pub collation: Option<String>,
    /// `SUBTYPE_OPCLASS`, unless it is the default class of the subtype.
    pub operator_class: Option<String>,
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
}
