//! The domain `earth` of the extension `earthdistance`. Built-in functions take and return it, so it has one OID in all databases and is not stored.

use std::sync::{Arc, LazyLock};

use super::references::type_reference;
use super::{DomainCheck, DomainDescriptor, TypeDescriptor, TypeKind};
use crate::catalog::descriptor::{Oid, PG_CATALOG_OID, ROOT_ROLE_OID};
use crate::privileges::Grants;
use crate::types::{DataType, NO_TYPMOD};

/// The OID of its first constraint.
const FIRST_CHECK: Oid = 63_390;

/// Its descriptor, without the database and the schema, which are those of the extension.
pub fn descriptor() -> &'static Arc<TypeDescriptor> {
    static EARTH: LazyLock<Arc<TypeDescriptor>> = LazyLock::new(|| {
        let (cube, float) = (type_reference(DataType::CUBE), type_reference(DataType::FLOAT8));
        let conditions = [
            ("not_point", "cube_is_point(value)".to_owned()),
            ("not_3d", "cube_dim(value) <= 3".to_owned()),
            ("on_surface", format!("abs(cube_distance(value, '(0)'::{cube}) / earth() - '1'::{float}) < '1e-06'::{float}")),
        ];
        let check = |((name, expression), oid): ((&str, String), Oid)| DomainCheck {
            oid,
            name: name.into(),
            expression,
            validated: true,
            comment: None,
        };
        let checks = conditions.into_iter().zip(FIRST_CHECK..).map(check).collect();
        Arc::new(TypeDescriptor {
            ty: DataType::EARTH,
            database: 0,
            schema: PG_CATALOG_OID,
            name: "earth".into(),
            owner: ROOT_ROLE_OID,
            comment: None,
            kind: TypeKind::Domain(DomainDescriptor { base: DataType::CUBE, typmod: NO_TYPMOD, not_null: false, default: None, checks }),
            grants: Grants::Standard,
        })
    });
    &EARTH
}
