//! What is known of a type from its OID: the columns of `pg_type`, its names, and its place among arrays.

use super::other::vector::VectorKind;
use super::own::OwnKind;
use super::type_table::{ROWS, Row};
use super::{DataType, NO_TYPMOD, own};

/// One row of `pg_type`.
#[derive(Clone, Copy, Debug)]
pub struct TypeInfo {
    /// `oid`
    pub ty: DataType,
    /// `typname`
    pub name: &'static str,
    /// `typlen`: bytes, or -1 for varlena, -2 for a C string.
    pub len: i16,
    /// `typbyval`
    pub by_value: bool,
    /// `typtype`: `b` base, `p` pseudo, `r` range, `m` multirange; of users' types also `e` enum, `d` domain, `c` composite.
    pub kind: char,
    /// `typcategory`
    pub category: char,
    /// `typispreferred`
    pub preferred: bool,
    /// `typarray`, 0 if none.
    pub array: u32,
    /// `typelem`, 0 if none.
    pub element: u32,
    /// `typalign`
    pub align: char,
    /// `typstorage`
    pub storage: char,
    /// `typcollation`
    pub collation: u32,
}

impl From<&Row> for TypeInfo {
    fn from(r: &Row) -> Self {
        TypeInfo {
            ty: DataType(r.0),
            name: r.1,
            len: r.2,
            by_value: r.3,
            kind: r.4,
            category: r.5,
            preferred: r.6,
            array: r.7,
            element: r.8,
            align: r.9,
            storage: r.10,
            collation: r.11,
        }
    }
}

fn row(ty: DataType) -> Option<&'static Row> {
    ROWS.binary_search_by_key(&ty.0, |r| r.0).ok().map(|i| &ROWS[i])
}

/// Every built-in type, by OID.
pub fn all_types() -> impl Iterator<Item = TypeInfo> {
    ROWS.iter().map(TypeInfo::from)
}

/// Every type that is the same in all databases, with its `typname`.
fn typnames() -> impl Iterator<Item = (&'static str, DataType)> {
    ROWS.iter().map(|r| (r.1, DataType(r.0))).chain([("earth", DataType::EARTH), ("_earth", DataType::EARTH_ARRAY)])
}

/// SQL spellings that are not the `typname`.
const ALIASES: &[(&str, DataType)] = &[
    ("boolean", DataType::BOOL),
    ("smallint", DataType::INT2),
    ("integer", DataType::INT4),
    ("int", DataType::INT4),
    ("bigint", DataType::INT8),
    ("real", DataType::FLOAT4),
    ("double precision", DataType::FLOAT8),
    ("float", DataType::FLOAT8),
    ("decimal", DataType::NUMERIC),
    ("dec", DataType::NUMERIC),
    ("character varying", DataType::VARCHAR),
    ("char varying", DataType::VARCHAR),
    ("character", DataType::BPCHAR),
    ("time without time zone", DataType::TIME),
    ("time with time zone", DataType::TIMETZ),
    ("timestamp without time zone", DataType::TIMESTAMP),
    ("timestamp with time zone", DataType::TIMESTAMPTZ),
    ("national character varying", DataType::VARCHAR),
    ("national character", DataType::BPCHAR),
    ("string", DataType::TEXT),
    ("bit varying", DataType::VARBIT),
];

impl DataType {
    /// The row of `pg_type`, without the name if a user has made the type.
    pub fn info(self) -> Option<TypeInfo> {
        if self.is_own() {
            own::type_name(self.element().unwrap_or(self))?;
            return self.own_layout();
        }
        row(self).map(TypeInfo::from)
    }
    /// `typname`: `int4`, `_int4`; `???` for an unknown OID.
    pub fn typname(self) -> &'static str {
        row(self).map_or("???", |r| r.1)
    }
    /// The name as `format_type(oid, NULL)` prints it: `integer`, `integer[]`.
    pub fn name(self) -> String {
        format_type(self, NO_TYPMOD)
    }
    /// The extension that brings this type.
    pub fn extension(self) -> Option<&'static str> {
        match self.0 {
            14001 | 14002 => Some("citext"),
            14003 | 14004 => Some("hstore"),
            14005..=14010 => Some("ltree"),
            14011 | 14012 => Some("cube"),
            14013 | 14014 => Some("intarray"),
            14015..=14020 => Some("vector"),
            _ if matches!(self, DataType::EARTH | DataType::EARTH_ARRAY) => Some("earthdistance"),
            _ => None,
        }
    }
    /// Whether it exists only in the schema of its extension, and only in a database that has created that. [`DataType::from_name`] and
    /// [`DataType::from_typname`] do not find such a type.
    pub fn needs_extension(self) -> bool {
        self.0 >= DataType::LTREE.0 && self.extension().is_some()
    }
    /// The types that an extension brings, arrays included.
    pub fn of_extension(extension: &str) -> impl Iterator<Item = DataType> {
        typnames().map(|(_, ty)| ty).filter(move |ty| ty.extension() == Some(extension))
    }
    /// The type with this `typname` that [needs an extension](DataType::needs_extension), and that extension.
    pub fn from_extension_typname(name: &str) -> Option<(DataType, &'static str)> {
        let (_, ty) = typnames().find(|(typname, ty)| ty.needs_extension() && *typname == name)?;
        Some((ty, ty.extension()?))
    }
    /// The built-in type that a call of this name can be a cast to, in the database of the running statement.
    pub fn from_call_name(name: &str) -> Option<DataType> {
        let of_extension = || Self::from_extension_typname(name).filter(|(_, extension)| own::has_extension(extension));
        Self::from_typname(name).or_else(|| Some(of_extension()?.0))
    }
    /// Whether values of it have a collation: it is a string type, or a domain or an array of one.
    pub fn is_collatable(self) -> bool {
        let base = self.base();
        base.element().unwrap_or(base).category() == 'S'
    }
    /// Whether it is `int2vector` or `oidvector`: a list of numbers that can be read like an array, but is an element itself in arrays.
    pub fn is_vector(self) -> bool {
        matches!(self, DataType::INT2VECTOR | DataType::OIDVECTOR)
    }
    /// The array type over this element type (`record[]` for what has none).
    pub fn array_of(self) -> DataType {
        self.array_type().unwrap_or(DataType::RECORD_ARRAY)
    }
    /// The array type over this element type, if there is one.
    pub fn array_type(self) -> Option<DataType> {
        if self.is_own() {
            return self.own_array();
        }
        row(self).map(|r| r.7).filter(|&oid| oid != 0).map(DataType)
    }
    /// The element type of an array type (also of `int2vector` and `oidvector`).
    pub fn element(self) -> Option<DataType> {
        if self.is_own() {
            return self.own_element();
        }
        row(self).filter(|r| r.8 != 0 && (r.5 == 'A' || r.1.starts_with('_'))).map(|r| DataType(r.8))
    }
    /// Whether values are [`super::Datum::Array`].
    pub fn is_array(self) -> bool {
        self.element().is_some()
    }
    /// `typcategory`; `U` for an unknown OID.
    pub fn category(self) -> char {
        if self.is_own() {
            return self.own_category();
        }
        row(self).map_or('U', |r| r.5)
    }
    /// `typispreferred`
    pub fn preferred(self) -> bool {
        row(self).is_some_and(|r| r.6)
    }
    /// `typlen`
    pub fn len(self) -> i16 {
        if self.is_own() {
            return self.own_layout().map_or(-1, |info| info.len);
        }
        row(self).map_or(-1, |r| r.2)
    }
    /// Never: a type has a length. (Here because clippy wants it beside `len`.)
    pub fn is_empty(self) -> bool {
        false
    }
    /// Pseudo-types cannot be column types.
    pub fn is_pseudo(self) -> bool {
        row(self).is_some_and(|r| r.4 == 'p')
    }
    /// `text`, `varchar`, `bpchar`, `name`, `unknown`: values are [`super::Datum::Text`].
    pub fn is_string(self) -> bool {
        matches!(
            self,
            DataType::TEXT
                | DataType::VARCHAR
                | DataType::BPCHAR
                | DataType::NAME
                | DataType::UNKNOWN
                | DataType::CSTRING
                | DataType::REFCURSOR
        )
    }
    /// `oid` and the types that are an OID with a name: values are [`super::Datum::Oid`].
    pub fn is_oid_like(self) -> bool {
        matches!(self, DataType::OID | DataType::XID | DataType::CID) || self.is_reg()
    }
    /// The `reg…` types.
    pub fn is_reg(self) -> bool {
        matches!(
            self,
            DataType::REGPROC
                | DataType::REGPROCEDURE
                | DataType::REGOPER
                | DataType::REGOPERATOR
                | DataType::REGCLASS
                | DataType::REGTYPE
                | DataType::REGNAMESPACE
                | DataType::REGROLE
                | DataType::REGCOLLATION
                | DataType::REGCONFIG
                | DataType::REGDICTIONARY
        )
    }
    /// A type by its SQL name or `typname`, lower case, without modifiers: `integer`, `int4`, `double precision`, `text[]`,
    /// `timestamp with time zone`, `_int4`. A `pg_catalog.` prefix is allowed. `"char"` (with its quotes) is the one-byte type, `char` is `bpchar`.
    pub fn from_name(name: &str) -> Option<DataType> {
        let name = name.trim();
        let name = name.strip_prefix("pg_catalog.").unwrap_or(name);
        if let Some(inner) = name.strip_suffix("[]") {
            let inner = inner.trim_end();
            let ty = Self::from_name(inner)?;
            return if inner.ends_with(']') { Some(ty) } else { ty.array_type() };
        }
        if name == "\"char\"" {
            return Some(DataType::CHAR_INTERNAL);
        }
        if name == "char" {
            return Some(DataType::BPCHAR);
        }
        let name = name.strip_prefix('"').and_then(|n| n.strip_suffix('"')).unwrap_or(name);
        ALIASES.iter().find(|(alias, _)| *alias == name).map(|(_, ty)| *ty).or_else(|| Self::from_typname(name))
    }
    /// A type by its `typname` alone, as quoted identifiers and catalogs name it.
    pub fn from_typname(name: &str) -> Option<DataType> {
        ROWS.iter().find(|r| r.1 == name).map(|r| DataType(r.0)).filter(|ty| !ty.needs_extension())
    }
}

/// The name of a column's type, or of a constant's: without a modifier `character` and `bit` would mean one place.
pub fn format_typed(ty: DataType, typmod: i32) -> String {
    match ty {
        DataType::BPCHAR if typmod < 0 => "bpchar".into(),
        DataType::BIT if typmod < 0 => "\"bit\"".into(),
        DataType::BPCHAR_ARRAY if typmod < 0 => "bpchar[]".into(),
        DataType(1561) if typmod < 0 => "\"bit\"[]".into(),
        ty => format_type(ty, typmod),
    }
}

/// `format_type(oid, typmod)`: `character varying(10)`, `timestamp(3) without time zone`, `numeric(10,2)[]`.
pub fn format_type(ty: DataType, typmod: i32) -> String {
    if ty.0 == 0 {
        return "-".to_owned();
    }
    if ty.is_own() {
        return own_name(ty, typmod);
    }
    let Some(info) = ty.info() else { return "???".to_owned() };
    if let Some(element) = ty.element()
        && info.name.starts_with('_')
    {
        return format!("{}[]", format_type(element, typmod));
    }
    if ty.extension().is_some() {
        let name = super::own::type_name(ty).unwrap_or_else(|| info.name.to_owned());
        return if typmod > 0 && VectorKind::of(ty).is_some() { format!("{name}({typmod})") } else { name };
    }
    let precision = |suffix: &str, base: &str| {
        if typmod >= 0 { format!("{base}({typmod}){suffix}") } else { format!("{base}{suffix}") }
    };
    match ty {
        DataType::BOOL => "boolean".into(),
        DataType::INT2 => "smallint".into(),
        DataType::INT4 => "integer".into(),
        DataType::INT8 => "bigint".into(),
        DataType::FLOAT4 => "real".into(),
        DataType::FLOAT8 => "double precision".into(),
        DataType::CHAR_INTERNAL => "\"char\"".into(),
        DataType::VARCHAR if typmod > 4 => format!("character varying({})", typmod - 4),
        DataType::VARCHAR => "character varying".into(),
        DataType::BPCHAR if typmod > 4 => format!("character({})", typmod - 4),
        // Without a modifier `character` would mean `character(1)`.
        DataType::BPCHAR => {
            if typmod == NO_TYPMOD {
                "character".into()
            } else {
                "bpchar".into()
            }
        }
        DataType::BIT if typmod > 0 => format!("bit({typmod})"),
        DataType::VARBIT if typmod > 0 => format!("bit varying({typmod})"),
        DataType::VARBIT => "bit varying".into(),
        DataType::NUMERIC if typmod >= 4 => {
            let (precision, scale) = numeric_typmod(typmod);
            format!("numeric({precision},{scale})")
        }
        DataType::TIME => precision(" without time zone", "time"),
        DataType::TIMETZ => precision(" with time zone", "time"),
        DataType::TIMESTAMP => precision(" without time zone", "timestamp"),
        DataType::TIMESTAMPTZ => precision(" with time zone", "timestamp"),
        DataType::INTERVAL => format!("interval{}", super::interval::typmod_suffix(typmod)),
        DataType::ANY => "\"any\"".into(),
        // The search path can find a user's type first.
        _ if super::own::find_type(None, info.name).is_some_and(|found| found.is_own()) => format!("pg_catalog.{}", info.name),
        _ => info.name.into(),
    }
}

impl DataType {
    /// What `pg_type` has of a type that a user has made, but for its name. Whether there is such a type, this does not ask.
    pub fn own_layout(self) -> Option<TypeInfo> {
        own_layout(self)
    }
}

fn own_layout(ty: DataType) -> Option<TypeInfo> {
    let element = ty.element();
    let variable = TypeInfo {
        ty,
        name: "???",
        len: -1,
        by_value: false,
        kind: 'b',
        category: ty.category(),
        preferred: false,
        array: ty.array_type().map_or(0, |array| array.0),
        element: element.map_or(0, |element| element.0),
        align: 'd',
        storage: 'x',
        collation: 0,
    };
    Some(match ty.own_kind() {
        None => TypeInfo { align: if element?.is_enum() { 'i' } else { 'd' }, ..variable },
        Some(OwnKind::Enum) => TypeInfo { len: 4, by_value: true, kind: 'e', align: 'i', storage: 'p', ..variable },
        Some(OwnKind::Domain) => {
            let base = ty.base().info()?;
            TypeInfo { ty, name: "???", kind: 'd', array: variable.array, element: 0, preferred: false, ..base }
        }
        Some(OwnKind::Composite | OwnKind::Row(_)) => TypeInfo { kind: 'c', ..variable },
        Some(OwnKind::Range) => TypeInfo { kind: 'r', ..variable },
        Some(OwnKind::Multirange) => TypeInfo { kind: 'm', ..variable },
    })
}

fn own_name(ty: DataType, typmod: i32) -> String {
    match ty.element() {
        Some(element) => format!("{}[]", format_type(element, typmod)),
        None => own::type_name(ty).unwrap_or_else(|| "???".to_owned()),
    }
}

/// Precision and scale of a `numeric` modifier (which must be ≥ 4). The scale may be negative.
pub fn numeric_typmod(typmod: i32) -> (i32, i32) {
    let bits = typmod - 4;
    ((bits >> 16) & 0xffff, ((bits & 0x7ff) ^ 1024) - 1024)
}

/// The modifier of `numeric(precision, scale)`.
pub fn make_numeric_typmod(precision: i32, scale: i32) -> i32 {
    ((precision << 16) | (scale & 0x7ff)) + 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names() {
        assert_eq!(format_type(DataType::VARCHAR, 14), "character varying(10)");
        assert_eq!(format_type(DataType::VARCHAR_ARRAY, 14), "character varying(10)[]");
        assert_eq!(format_type(DataType::TIMESTAMP, 3), "timestamp(3) without time zone");
        assert_eq!(format_type(DataType::NUMERIC, make_numeric_typmod(10, -2)), "numeric(10,-2)");
        assert_eq!(DataType::INT4_ARRAY.name(), "integer[]");
        assert_eq!(DataType::INT2VECTOR.name(), "int2vector");
        for info in all_types() {
            if info.ty == DataType::CHAR_INTERNAL {
                continue;
            }
            let found = Some(info.ty).filter(|ty| !ty.needs_extension());
            assert_eq!(DataType::from_name(&info.ty.name()), found, "{}", info.name);
            assert_eq!(DataType::from_typname(info.name), found);
            assert_eq!(DataType::from_extension_typname(info.name).map(|(ty, _)| ty).xor(found), Some(info.ty));
            if let Some(array) = info.ty.array_type() {
                assert_eq!(array.element(), Some(info.ty));
            }
        }
    }
}
