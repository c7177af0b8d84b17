//! What of the system catalog is the same in every database: which system relations there are, and the rows that PostgreSQL 15 has in
//! tables about built-in objects. `scripts/generate/system-catalog.sh` takes the files in `data/` from PostgreSQL; [`super::shown`] says which of their rows
//! are about something that Meridian has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use super::cells::Row;
use super::shown;
use crate::catalog::descriptor::Oid;
use crate::catalog::system::known;
#[cfg(test)]
pub use crate::catalog::system::relations;
pub use crate::catalog::system::{SystemRelation, relation_by_oid, relation_named};
use crate::functions::SessionView;
use crate::types::{DataType, Datum, NO_TYPMOD, parse_text};

/// A session for reading the data files: nothing in them depends on settings.
fn neutral_session() -> SessionView {
    SessionView {
        user: String::new(),
        session_user: String::new(),
        database: String::new(),
        search_path: vec![],
        timezone: "UTC".into(),
        datestyle: "ISO, MDY".into(),
        intervalstyle: "postgres".into(),
        extra_float_digits: 1,
        bytea_escape: false,
        backend_pid: 0,
        settings: BTreeMap::new(),
        seeded: Default::default(),
        ctid_handles: Default::default(),
        client: String::new(),
    }
}

/// A value as the type that a column has: text, where Meridian does not have it.
pub(crate) fn value(ty: DataType, text: &str) -> Datum {
    match known(ty) {
        DataType::TEXT => Datum::text(text),
        ty => parse_text(ty, NO_TYPMOD, text, &neutral_session()).unwrap_or(Datum::Null),
    }
}

/// Undoes the escapes of COPY's text format.
fn unescape(field: &str) -> String {
    let mut out = String::with_capacity(field.len());
    let mut chars = field.chars();
    while let Some(c) = chars.next() {
        match (c, c == '\\') {
            (_, true) => match chars.next() {
                Some('n') => out.push('\n'),
                Some('t') => out.push('\t'),
                Some('r') => out.push('\r'),
                Some('b') => out.push('\u{8}'),
                Some(other) => out.push(other),
                None => {}
            },
            _ => out.push(c),
        }
    }
    out
}

/// Reads rows in COPY's text format. The files are part of the program: a field that does not fit its type is NULL, and a test says that there is none.
fn read(text: &str, types: &[DataType]) -> Vec<Row> {
    let session = neutral_session();
    let field = |field: &str, ty: &DataType| match field {
        "\\N" => Datum::Null,
        // A number names the object here; no look-up.
        _ if ty.is_oid_like() => field.parse().map_or(Datum::Null, Datum::Oid),
        _ => parse_text(*ty, NO_TYPMOD, &unescape(field), &session).unwrap_or(Datum::Null),
    };
    text.lines().map(|line| line.split('\t').zip(types).map(|(f, ty)| field(f, ty)).collect()).collect()
}

macro_rules! files {
    ($($name:literal $file:literal;)*) => {
        /// Rows that a system table has from its file, in all its columns: those about what there is.
        pub fn rows(table: &str) -> Option<&'static [Row]> {
            match table {
                $($name => {
                    static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
                        let types: Vec<DataType> = relation_named($name).map(|r| r.columns.iter().map(|c| c.1).collect()).unwrap_or_default();
                        read(include_str!($file), &types).into_iter().filter_map(|row| shown::row($name, row)).collect()
                    });
                    Some(&ROWS)
                })*
                _ => None,
            }
        }
    };
}

files! {
    "pg_aggregate" "data/pg_aggregate.txt";
    "pg_am" "data/pg_am.txt";
    "pg_amop" "data/pg_amop.txt";
    "pg_amproc" "data/pg_amproc.txt";
    "pg_cast" "data/pg_cast.txt";
    "pg_conversion" "data/pg_conversion.txt";
    "pg_opclass" "data/pg_opclass.txt";
    "pg_operator" "data/pg_operator.txt";
    "pg_opfamily" "data/pg_opfamily.txt";
    "pg_range" "data/pg_range.txt";
}

/// A function of PostgreSQL's that Meridian has, or that belongs to a type: its columns of `pg_proc` as far as they differ between functions.
#[derive(Debug)]
pub(crate) struct ProcRow {
    /// `oid`
    pub oid: Oid,
    /// `proname`
    pub name: String,
    /// `procost`, `prorows`, `provariadic`, `prosupport`, `prokind`, `proleakproof`, `proisstrict`, `proretset`, `provolatile`, `proparallel`,
    /// `pronargdefaults`, `prorettype`, `proargtypes`, `proallargtypes`, `proargmodes`, `proargnames`, `prosrc`
    pub cells: Row,
    /// `pg_get_function_arguments`, where there are defaults.
    pub arguments: Option<String>,
}

impl ProcRow {
    pub(crate) fn is_aggregate(&self) -> bool {
        self.cells.get(4) == Some(&Datum::Char(b'a'))
    }

    /// Whether only the server can call it: SQL has no value of the type `internal`.
    fn is_internal(&self) -> bool {
        matches!(self.cells.get(12), Some(Datum::Array(types)) if types.elements.contains(&Datum::Oid(DataType::INTERNAL.0)))
    }
}

/// The rows of `pg_get_catalog_foreign_keys()`.
pub(crate) fn foreign_keys() -> Vec<Row> {
    use DataType as T;
    read(include_str!("data/foreign_keys.txt"), &[T::OID, T::TEXT_ARRAY, T::OID, T::TEXT_ARRAY, T::BOOL, T::BOOL])
}

/// What is between `proname` and the argument text in `pg_proc.txt`.
const PROC_CELLS: [DataType; 17] = [
    DataType::FLOAT4,
    DataType::FLOAT4,
    DataType::OID,
    DataType::OID,
    DataType::CHAR_INTERNAL,
    DataType::BOOL,
    DataType::BOOL,
    DataType::BOOL,
    DataType::CHAR_INTERNAL,
    DataType::CHAR_INTERNAL,
    DataType::INT2,
    DataType::OID,
    DataType::OIDVECTOR,
    DataType::OID_ARRAY,
    DataType::CHAR_INTERNAL_ARRAY,
    DataType::TEXT_ARRAY,
    DataType::TEXT,
];

/// Every function of PostgreSQL's, by OID.
fn all_procs() -> &'static BTreeMap<Oid, ProcRow> {
    static PROCS: LazyLock<BTreeMap<Oid, ProcRow>> = LazyLock::new(|| {
        let mut types = vec![DataType::OID, DataType::TEXT];
        types.extend(PROC_CELLS);
        types.push(DataType::TEXT);
        let own = |mut row: Row| {
            let arguments = row.pop()?.as_str().map(str::to_owned);
            let cells = row.split_off(2);
            let (oid, name) = (row.first()?.as_oid()?, row.get(1)?.as_str()?.to_owned());
            Some((oid, ProcRow { oid, name, cells, arguments }))
        };
        read(include_str!("data/pg_proc.txt"), &types).into_iter().filter_map(own).collect()
    });
    &PROCS
}

/// Every function that Meridian has, and those that other catalogs refer to: of types, aggregates, operators and access methods.
pub(crate) fn procs() -> &'static BTreeMap<Oid, &'static ProcRow> {
    static SHOWN: LazyLock<BTreeMap<Oid, &'static ProcRow>> = LazyLock::new(|| {
        // `typinput` to `typmodout` of every type.
        let of_type = |r: &'static Row| r.get(11..17).unwrap_or(&[]).iter().filter_map(Datum::as_oid);
        let of_types: BTreeSet<Oid> = types().iter().flat_map(of_type).collect();
        let listed_types: BTreeSet<Oid> = types().iter().filter_map(|row| row.first()?.as_oid()).collect();
        let is_support =
            |p: &ProcRow| p.is_internal() && p.cells.get(11).and_then(Datum::as_oid).is_some_and(|ty| listed_types.contains(&ty));
        let there = |p: &&ProcRow| crate::functions::function_by_oid(p.oid).is_some() || of_types.contains(&p.oid) || is_support(p);
        all_procs().values().filter(there).map(|p| (p.oid, p)).collect()
    });
    &SHOWN
}

/// The name of a function that other catalogs refer to, also of one that cannot be called.
pub(crate) fn proc_name(oid: Oid) -> Option<&'static str> {
    all_procs().get(&oid).map(|p| p.name.as_str()).or_else(|| crate::functions::function_by_oid(oid).map(|f| f.name))
}

/// OIDs of the functions of a name, those that only types use included.
pub(crate) fn procs_named(name: &str) -> Vec<Oid> {
    let mut found: Vec<Oid> = procs().values().filter(|p| p.name == name).map(|p| p.oid).collect();
    found.extend(crate::functions::functions_named(name).iter().map(|f| f.oid).filter(|oid| !procs().contains_key(oid)));
    found
}

/// Rows of `pg_type` as far as they differ between types: see the script for the columns.
pub fn types() -> &'static [Row] {
    static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
        use DataType as T;
        let types = [
            T::OID,
            T::NAME,
            T::INT2,
            T::BOOL,
            T::CHAR_INTERNAL,
            T::CHAR_INTERNAL,
            T::BOOL,
            T::CHAR_INTERNAL,
            T::OID,
            T::OID,
            T::OID,
            T::OID,
            T::OID,
            T::OID,
            T::OID,
            T::OID,
            T::OID,
            T::OID,
            T::CHAR_INTERNAL,
            T::CHAR_INTERNAL,
            T::OID,
        ];
        let there = |row: &Row| row.first().and_then(Datum::as_oid).is_some_and(|oid| DataType(oid).info().is_some());
        read(include_str!("data/pg_type.txt"), &types).into_iter().filter(there).collect()
    });
    &ROWS
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A field that could not be read would have become NULL.
    #[test]
    fn every_field_of_the_data_files_is_read() {
        for relation in relations() {
            for row in rows(relation.name).unwrap_or(&[]) {
                assert_eq!(row.len(), relation.columns.len(), "{} {row:?}", relation.name);
                for ((value, (column, _)), not_null) in row.iter().zip(relation.columns).zip(&relation.not_null) {
                    assert!(!not_null || !value.is_null(), "{}.{column} {row:?}", relation.name);
                }
            }
        }
        assert!(types().iter().flatten().all(|d| !d.is_null()));
        assert!(procs().values().all(|p| p.cells[..13].iter().all(|d| !d.is_null()) && !p.cells[16].is_null()));
        assert_eq!(all_procs().len(), include_str!("data/pg_proc.txt").lines().count());
        assert_eq!(relations().len(), include_str!("../../../catalog/src/catalog/system_relations.txt").lines().count());
        let names: BTreeSet<&str> = relations().iter().map(|relation| relation.name).collect();
        assert_eq!(names.len(), relations().len(), "names are unique across the two schemas");
    }
}
