//! Extensions: `pg_extension`, those that are available, and the built-in objects that are members of a created one.

use std::borrow::Cow;

use meridian_sql_catalog::pg_cron;

use super::cells::{Row, array, row};
use super::view::View;
use super::{Cx, extension_classes, fixed};
use crate::catalog::descriptor::{ExtensionDescriptor, INFORMATION_SCHEMA_OID, Oid, PG_CATALOG_OID, ROOT_ROLE_OID};
use crate::catalog::extension::{BuiltInExtension, EXTENSIONS, required_by};
use crate::functions::registry::needs_extension;
use crate::functions::{OperatorDef, all_functions, all_operators, extension_of, function_by_oid, operators_named};
use crate::types::other::language::{UNACCENT_DICTIONARY, UNACCENT_TEMPLATE};
use crate::types::{Array, DataType, Datum};

/// `plpgsql`, which every database has.
const PLPGSQL: u32 = 13_566;
/// Functions with smaller OIDs are those of PostgreSQL's `pg_catalog`.
const FIRST_ADDED_FUNCTION: Oid = 60_000;
/// The position of the schema in rows of `pg_proc`.
const PRONAMESPACE: usize = 2;

impl View {
    /// The extensions that were created in this database.
    pub(crate) fn extensions(&self) -> impl Iterator<Item = &ExtensionDescriptor> {
        let all = self.catalog.databases.get(&self.database).into_iter().flat_map(|database| &database.extensions);
        // Earlier releases kept an extension when its schema was dropped.
        all.filter(|extension| self.schema_name(extension.schema).is_some())
    }

    /// One of them by name.
    pub(crate) fn extension(&self, name: &str) -> Option<&ExtensionDescriptor> {
        self.extensions().find(|extension| extension.name == name)
    }

    fn pg_cron_relations(&self) -> Vec<Oid> {
        pg_cron::RELATIONS.iter().filter_map(|name| Some(pg_cron::relation(&self.catalog, self.database, name)?.id)).collect()
    }

    /// The objects that `CREATE EXTENSION` has created for an extension, each by its system table and OID.
    pub(crate) fn created_members(&self, extension: &str) -> Vec<(&'static str, Oid)> {
        let Some(schema) = pg_cron::schema(&self.catalog, self.database).filter(|_| extension == pg_cron::EXTENSION) else { return vec![] };
        let routines = pg_cron::FUNCTIONS.iter().flat_map(|name| self.catalog.routines_named(schema, name));
        let relations = self.pg_cron_relations().into_iter().map(|oid| ("pg_class", oid));
        routines.map(|routine| ("pg_proc", routine.id)).chain(relations).chain([("pg_namespace", schema)]).collect()
    }

    /// The schema of a built-in object: that of its extension, if it has one and that was created.
    pub(crate) fn schema_of_member(&self, extension: Option<&str>) -> Oid {
        extension.and_then(|name| self.extension(name)).map_or(PG_CATALOG_OID, |extension| extension.schema)
    }

    /// Whether this database has the built-in function with this OID, and its operators.
    pub(crate) fn has_function(&self, oid: Oid) -> bool {
        if crate::functions::registry::is_newer_than_15(oid) {
            return crate::types::release::Release::is_18();
        }
        !needs_extension(oid) || extension_of(oid).is_some_and(|name| self.extension(name).is_some())
    }

    /// The rows of `pg_proc` about the built-in functions of this database.
    pub(crate) fn built_in_functions(&self) -> impl Iterator<Item = &'static Row> {
        super::types::pg_proc().iter().filter(|row| row.first().and_then(Datum::as_oid).is_some_and(|oid| self.has_function(oid)))
    }

    /// The schema of a function.
    pub(crate) fn schema_of_function(&self, oid: Oid) -> Oid {
        if let Some(routine) = self.routine(oid) {
            return routine.schema;
        }
        match function_by_oid(oid) {
            Some(function) if function.name.starts_with("_pg_") => INFORMATION_SCHEMA_OID,
            _ => self.schema_of_member(extension_of(oid)),
        }
    }

    /// A row of `pg_proc` with the schema that the function has in this database.
    pub(crate) fn placed_function<'r>(&self, row: &'r Row) -> Cow<'r, Row> {
        let mut row = Cow::Borrowed(row);
        if let Some(oid) = row.first().and_then(Datum::as_oid).filter(|oid| *oid >= FIRST_ADDED_FUNCTION) {
            row.to_mut()[PRONAMESPACE] = Datum::Oid(self.schema_of_function(oid));
        }
        row
    }
}

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let installed = |e: &BuiltInExtension| e.name == "plpgsql" || cx.view.extension(e.name).is_some();
    Some(match table {
        "pg_extension" => {
            let created = cx.view.extensions().map(|e| {
                let dumped = (e.name == pg_cron::EXTENSION).then(|| cx.view.pg_cron_relations());
                let conditions = dumped.as_ref().map(|dumped| array(DataType::TEXT, dumped.iter().map(|_| "")));
                row![
                    e.id,
                    &e.name,
                    e.owner,
                    e.schema,
                    dumped.is_none(),
                    &e.version,
                    dumped.map(|oids| array(DataType::OID, oids)),
                    conditions
                ]
            });
            [row![PLPGSQL, "plpgsql", ROOT_ROLE_OID, PG_CATALOG_OID, false, "1.0", (), ()]].into_iter().chain(created).collect()
        }
        "pg_available_extensions" => {
            EXTENSIONS.iter().map(|e| row![e.name, e.version, installed(e).then_some(e.version), e.comment]).collect()
        }
        "pg_available_extension_versions" => {
            let version = |e: &BuiltInExtension| {
                let schema = matches!(e.name, "plpgsql" | pg_cron::EXTENSION).then_some("pg_catalog");
                // For a trusted one, CREATE on the database is enough.
                row![
                    e.name,
                    e.version,
                    installed(e),
                    true,
                    e.name != pg_cron::EXTENSION,
                    schema.is_none(),
                    schema,
                    required(e.name),
                    e.comment
                ]
            };
            EXTENSIONS.iter().map(version).collect()
        }
        _ => return None,
    })
}

/// The extensions that one needs, as a `name[]`; NULL if there are none.
fn required(extension: &str) -> Datum {
    let list = |name: &str| Array { element: DataType::NAME, dims: vec![(1, 1)], elements: vec![Datum::text(name)] };
    required_by(extension).map_or(Datum::Null, |name| Datum::Array(list(name).into()))
}

/// Their rows in `pg_description`.
pub(crate) fn comments(cx: &Cx<'_>) -> Vec<Row> {
    let class = fixed::relation_named("pg_extension").map_or(0, |r| r.oid);
    cx.view.extensions().filter_map(|e| Some(row![e.id, class, 0, e.comment.as_ref()?])).collect()
}

/// The objects that an extension brings, each by its system table and OID.
pub(crate) fn members(extension: &str) -> impl Iterator<Item = (&'static str, Oid)> {
    let brings = move |function: Oid| extension_of(function) == Some(extension);
    let types = DataType::of_extension(extension).map(|ty| ("pg_type", ty.0));
    let functions = all_functions().filter(move |f| brings(f.oid)).map(|f| ("pg_proc", f.oid));
    let operators = all_operators().filter(move |o| brings(o.function.oid)).map(|o| ("pg_operator", o.oid));
    let search = [("pg_ts_dict", UNACCENT_DICTIONARY), ("pg_ts_template", UNACCENT_TEMPLATE)];
    types
        .chain(functions)
        .chain(operators)
        .chain(search.into_iter().filter(move |_| extension == "unaccent"))
        .chain(extension_classes::members(extension))
}

/// The operators of extensions, as rows of `pg_operator`.
pub(crate) fn operators(view: &View) -> Vec<Row> {
    let find = |symbol: Option<&str>, left: Option<DataType>, right: Option<DataType>| {
        let fits = |other: &&OperatorDef| other.left == left && Some(other.right) == right;
        symbol.and_then(|symbol| operators_named(symbol).iter().find(fits)).map_or(0, |other| other.oid)
    };
    let row = |o: &OperatorDef| {
        let schema = view.schema_of_member(Some(extension_of(o.function.oid)?));
        let (kind, left) = o.left.map_or(('l', DataType(0)), |left| ('b', left));
        let (commutator, negator) = (find(o.commutator, Some(o.right), o.left), find(o.negator, o.left, Some(o.right)));
        let mut row = row![o.oid, o.name, schema, ROOT_ROLE_OID, kind, o.can_hash, o.can_hash, left, o.right, o.result];
        row.extend(row![commutator, negator, o.function.oid, 0_u32, 0_u32]);
        Some(row)
    };
    all_operators().filter(|o| view.has_function(o.function.oid)).filter_map(row).collect()
}
