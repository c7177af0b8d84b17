//! Operator classes of access methods other than `btree`, and which of their indexes are kept by terms.

use super::descriptor::{IndexDescriptor, TableDescriptor};
use crate::functions::terms::TermClass;
use crate::types::DataType;
use crate::types::data_type::all_types;

/// An operator class of an index that searches within values.
pub struct Class {
    /// Access method.
    pub method: &'static str,
    /// Name.
    pub name: &'static str,
    /// Names of types; `[]`: arrays, `()`: ranges and multiranges.
    takes: &'static [&'static str],
    /// Whether it is taken if none is named.
    pub default: bool,
    /// The extension that brings it.
    pub extension: Option<&'static str>,
}

const fn class(method: &'static str, name: &'static str, takes: &'static [&'static str], default: bool) -> Class {
    Class { method, name, takes, default, extension: None }
}

const TEXT: &[&str] = &["text", "varchar", "bpchar"];

/// Those that search within values.
pub const CLASSES: [Class; 23] = [
    Class { extension: Some("bloom"), ..class("bloom", "int4_ops", &["int4"], true) },
    Class { extension: Some("bloom"), ..class("bloom", "text_ops", &["text", "varchar"], true) },
    class("gin", "array_ops", &["[]"], true),
    class("gin", "jsonb_ops", &["jsonb"], true),
    class("gin", "jsonb_path_ops", &["jsonb"], false),
    class("gin", "tsvector_ops", &["tsvector"], true),
    Class { extension: Some("pg_trgm"), ..class("gin", "gin_trgm_ops", TEXT, false) },
    Class { extension: Some("hstore"), ..class("gin", "gin_hstore_ops", &["hstore"], true) },
    class("gist", "range_ops", &["()"], true),
    class("gist", "multirange_ops", &["()"], true),
    class("gist", "tsvector_ops", &["tsvector"], true),
    class("gist", "tsquery_ops", &["tsquery"], true),
    class("gist", "inet_ops", &["inet", "cidr"], false),
    class("gist", "box_ops", &["box"], true),
    class("gist", "circle_ops", &["circle"], true),
    class("gist", "point_ops", &["point"], true),
    class("gist", "poly_ops", &["polygon"], true),
    Class { extension: Some("pg_trgm"), ..class("gist", "gist_trgm_ops", TEXT, false) },
    Class { extension: Some("hstore"), ..class("gist", "gist_hstore_ops", &["hstore"], true) },
    class("spgist", "text_ops", TEXT, true),
    class("spgist", "range_ops", &["()"], true),
    class("spgist", "inet_ops", &["inet", "cidr"], true),
    class("spgist", "quad_point_ops", &["point"], true),
];

const fn of_extension(extension: &'static str, method: &'static str, name: &'static str, takes: &'static [&'static str]) -> Class {
    Class { method, name, takes, default: true, extension: Some(extension) }
}

pub(super) const fn of_vectors(method: &'static str, name: &'static str, takes: &'static [&'static str]) -> Class {
    Class { default: false, ..of_extension("vector", method, name, takes) }
}

/// The classes that exist only in a database that has created their extension.
pub fn created_classes() -> impl Iterator<Item = &'static Class> {
    EXTENSION_CLASSES.iter().chain(&super::vector_index::CLASSES)
}

const EXTENSION_CLASSES: &[Class] = &[
    of_extension("ltree", "btree", "ltree_ops", &["ltree"]),
    of_extension("ltree", "gist", "gist_ltree_ops", &["ltree"]),
    of_extension("ltree", "gist", "gist__ltree_ops", &["_ltree"]),
    of_extension("cube", "btree", "cube_ops", &["cube"]),
    of_extension("cube", "gist", "gist_cube_ops", &["cube"]),
    of_extension("intarray", "gist", "gist__int_ops", &["_int4"]),
    Class { default: false, ..of_extension("intarray", "gist", "gist__intbig_ops", &["_int4"]) },
    Class { default: false, ..of_extension("intarray", "gin", "gin__int_ops", &["_int4"]) },
    of_extension("vector", "btree", "vector_ops", &["vector"]),
    of_extension("vector", "btree", "halfvec_ops", &["halfvec"]),
    of_extension("vector", "btree", "sparsevec_ops", &["sparsevec"]),
];

/// Types whose values `btree_gin` and `btree_gist` bring to `gin` and `gist`, with the names that the latter has for them in its classes.
const SCALARS: [(&str, &str); 28] = [
    ("bit", "bit"),
    ("bool", "bool"),
    ("bpchar", "bpchar"),
    ("bytea", "bytea"),
    ("char", ""),
    ("cidr", "cidr"),
    ("date", "date"),
    ("float4", "float4"),
    ("float8", "float8"),
    ("inet", "inet"),
    ("int2", "int2"),
    ("int4", "int4"),
    ("int8", "int8"),
    ("interval", "interval"),
    ("macaddr", "macaddr"),
    ("macaddr8", "macaddr8"),
    ("money", "cash"),
    ("name", ""),
    ("numeric", "numeric"),
    ("oid", "oid"),
    ("text", "text"),
    ("time", "time"),
    ("timestamp", "timestamp"),
    ("timestamptz", "timestamptz"),
    ("timetz", "timetz"),
    ("uuid", "uuid"),
    ("varbit", "vbit"),
    ("varchar", "text"),
];

const ANYENUM: DataType = DataType(3500);

/// The class that `btree_gin` or `btree_gist` has for a type.
pub fn scalar_class(method: &str, ty: DataType) -> Option<String> {
    let ty = ty.stored();
    let (of_gin, of_gist) = if ty.is_enum() { ("enum", "enum") } else { *SCALARS.iter().find(|(name, _)| *name == ty.typname())? };
    match method {
        "gin" => Some(format!("{of_gin}_ops")),
        "gist" if !of_gist.is_empty() => Some(format!("gist_{of_gist}_ops")),
        _ => None,
    }
}

/// An operator class that an extension brings, for the catalog.
pub struct ExtensionClass {
    /// The extension.
    pub extension: &'static str,
    /// The access method.
    pub method: &'static str,
    /// Its name.
    pub name: String,
    /// The type whose values it takes.
    pub ty: DataType,
    /// Whether it is taken if none is named.
    pub default: bool,
}

/// The operator classes of all extensions, always in this order.
pub fn extension_classes() -> Vec<ExtensionClass> {
    let named = |name: &str| all_types().find(|info| info.name == name).map(|info| info.ty);
    let listed = |class: &Class| {
        let (extension, ty) = (class.extension?, named(class.takes.first()?)?);
        Some(ExtensionClass { extension, method: class.method, name: class.name.to_owned(), ty, default: class.default })
    };
    let mut out: Vec<ExtensionClass> = CLASSES.iter().filter_map(listed).collect();
    for (extension, method) in [("btree_gin", "gin"), ("btree_gist", "gist")] {
        for ty in SCALARS.iter().filter_map(|(name, _)| named(name)) {
            let name = scalar_class(method, ty);
            // `btree_gist` has one class for all texts, that of `text`.
            let new = |name: &String| !out.iter().any(|class| class.extension == extension && class.name == *name);
            if let Some(name) = name.filter(new) {
                out.push(ExtensionClass { extension, method, name, ty, default: true });
            }
        }
        let of_enums = if method == "gin" { "enum_ops" } else { "gist_enum_ops" };
        out.push(ExtensionClass { extension, method, name: of_enums.to_owned(), ty: ANYENUM, default: true });
    }
    out.extend(created_classes().filter_map(listed));
    out
}

/// Whether an index is kept by terms: all its keys, given by operator class and type, are searched by them.
fn is_inverted<'k>(method: Option<&str>, mut keys: impl Iterator<Item = (Option<&'k str>, DataType)>) -> bool {
    match method {
        Some("gin" | "bloom" | "hnsw" | "ivfflat") => true,
        Some(method @ ("gist" | "spgist")) => keys.all(|(class, ty)| match TermClass::of(class, ty) {
            TermClass::Lexemes | TermClass::Trigrams | TermClass::Pairs | TermClass::Ranges | TermClass::Paths => true,
            TermClass::Elements => ty.stored() == DataType::INT4_ARRAY,
            TermClass::Value => class.is_none() && scalar_class(method, ty).is_some(),
            _ => false,
        }),
        _ => false,
    }
}

/// The same of an index that is there. That of an exclusion constraint is an ordinary one.
pub fn has_terms(table: &TableDescriptor, index: &IndexDescriptor) -> bool {
    if index.exclusion.is_some() {
        return false;
    }
    let declared = index.declared().iter().filter_map(|key| table.column(key.column));
    let classes = &index.classes;
    is_inverted(index.method.as_deref(), (0..).zip(declared).map(|(place, c)| (classes.get(&place).map(String::as_str), c.ty)))
}

impl Class {
    pub(super) const fn by_default(self) -> Class {
        Class { default: true, ..self }
    }

    /// Whether it takes values of a type.
    pub fn takes(&self, ty: DataType) -> bool {
        self.takes.iter().any(|name| match *name {
            "[]" => ty.is_array(),
            "()" => ty.category() == 'R',
            name => ty.stored().typname() == name,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scalars_have_classes_of_the_extensions() {
        let class = |method, ty| scalar_class(method, ty);
        assert_eq!(class("gist", DataType::INT4).as_deref(), Some("gist_int4_ops"));
        assert_eq!(class("gin", DataType::VARCHAR).as_deref(), Some("varchar_ops"));
        assert_eq!((class("gist", DataType::JSONB), class("spgist", DataType::INT4)), (None, None));
    }

    #[test]
    fn what_terms_can_answer_is_inverted() {
        let inverted = |method, keys: &[(Option<&'static str>, DataType)]| is_inverted(Some(method), keys.iter().copied());
        assert!(
            inverted("gin", &[(None, DataType::JSONB), (None, DataType::INT4)])
                && inverted("gist", &[(Some("gist_trgm_ops"), DataType::TEXT)])
        );
        assert!(inverted("gist", &[(None, DataType::INT4), (None, DataType(3908))]) && inverted("spgist", &[(None, DataType(3908))]));
        assert!(
            !inverted("gist", &[(None, DataType::TSVECTOR), (None, DataType::TSQUERY)]) && !inverted("spgist", &[(None, DataType::TEXT)])
        );
    }

    #[test]
    fn extensions_bring_each_class_once() {
        let classes = extension_classes();
        let names: std::collections::BTreeSet<_> = classes.iter().map(|class| (class.method, &class.name)).collect();
        assert_eq!(names.len(), classes.len());
        let gist_text = classes.iter().find(|class| class.name == "gist_text_ops").map(|class| class.ty);
        assert_eq!(gist_text, Some(DataType::TEXT));
    }

    #[test]
    fn classes_are_for_their_types() {
        let takes = |name: &str, ty| CLASSES.iter().filter(|c| c.name == name).any(|c| c.takes(ty));
        assert!(takes("array_ops", DataType::TEXT.array_of()) && !takes("array_ops", DataType::TEXT));
        assert!(takes("jsonb_path_ops", DataType::JSONB) && takes("gin_trgm_ops", DataType::VARCHAR));
    }
}
