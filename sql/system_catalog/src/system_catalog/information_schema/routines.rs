//! Functions and their parameters, read from `pg_proc`.

use super::domains::place;
use super::{cells, digits, exact_data_type, sparse};
use crate::catalog::routine::{Language, Parameter};
use crate::system_catalog::Cx;
use crate::system_catalog::cells::{Row, yes_no};
use crate::system_catalog::definitions::arguments;
use crate::system_catalog::routines::mode_letter;
use crate::types::{DataType, Datum};

/// Rows of the views of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "routines" => Some(all(cx, &of_users(cx)).into_iter().map(|p| routine(cx, p)).collect()),
        "parameters" => Some(all(cx, &of_users(cx)).into_iter().flat_map(|p| parameters(cx, p)).collect()),
        _ => None,
    }
}

fn all<'r>(cx: &Cx<'_>, of_users: &'r [Row]) -> Vec<&'r Row> {
    let mut all: Vec<&'r Row> = cx.view.built_in_functions().collect();
    all.extend(of_users);
    all
}

/// The rows of the users' routines that the role may call.
fn of_users(cx: &Cx<'_>) -> Vec<Row> {
    let mut rows = cx.view.routine_rows("pg_proc", &[]);
    rows.retain(|proc| cx.rights().on_function(identity(proc).0));
    rows
}

/// OID and name of a row of `pg_proc`.
fn identity(proc: &Row) -> (u32, &str) {
    (proc.first().and_then(Datum::as_oid).unwrap_or(0), proc.get(1).and_then(Datum::as_str).unwrap_or_default())
}

fn routine(cx: &Cx<'_>, proc: &Row) -> Row {
    let database = cx.view.database_name();
    let (oid, name) = identity(proc);
    let schema = cx.view.schema_name(cx.view.schema_of_function(oid));
    let letter = |i: usize| match proc.get(i) {
        Some(Datum::Char(c)) => *c,
        _ => 0,
    };
    let returns = DataType(proc.get(18).and_then(Datum::as_oid).unwrap_or(0));
    let own = cx.view.routine(oid);
    let language = match own.map(|own| own.language) {
        Some(Language::Sql) => "SQL",
        Some(Language::PlPgSql) => "PLPGSQL",
        Some(Language::Internal) | None => "INTERNAL",
    };
    let strict = proc.get(12).and_then(Datum::as_bool).unwrap_or(false);
    let is_function = letter(9) != b'p';
    let (type_schema, type_name) = if is_function { place(cx, returns) } else { (None, None) };
    sparse(
        "routines",
        cells! {
            specific_catalog: database,
            specific_schema: schema,
            specific_name: format!("{name}_{oid}"),
            routine_catalog: database,
            routine_schema: schema,
            routine_name: name,
            routine_type: [(b'f', "FUNCTION"), (b'p', "PROCEDURE")].into_iter().find(|kind| kind.0 == letter(9)).map(|kind| kind.1),
            data_type: is_function.then(|| exact_data_type(returns)),
            type_udt_catalog: is_function.then_some(database),
            type_udt_schema: type_schema,
            type_udt_name: type_name,
            dtd_identifier: is_function.then_some("0"),
            routine_body: if language == "SQL" { "SQL" } else { "EXTERNAL" },
            routine_definition: proc.get(25).filter(|_| own.is_none_or(|own| cx.rights().has(own.owner))).cloned(),
            external_language: language,
            parameter_style: "GENERAL",
            is_deterministic: yes_no(letter(14) == b'i'),
            sql_data_access: "MODIFIES",
            is_null_call: is_function.then(|| yes_no(strict)),
            schema_level_routine: "YES",
            max_dynamic_result_sets: 0,
            security_type: if own.is_some_and(|own| own.options.security_definer) { "DEFINER" } else { "INVOKER" },
            as_locator: "NO",
            is_udt_dependent: "NO",
        },
    )
}

fn parameters(cx: &Cx<'_>, proc: &Row) -> Vec<Row> {
    let database = cx.view.database_name();
    let (oid, name) = identity(proc);
    let schema = cx.view.schema_name(cx.view.schema_of_function(oid));
    let own = cx.view.routine(oid).filter(|own| cx.rights().has(own.owner));
    let row = |(i, (mode, parameter, ty)): (usize, (u8, String, DataType))| {
        let mode = match mode {
            b'o' | b't' => "OUT",
            b'b' => "INOUT",
            _ => "IN",
        };
        let (udt_schema, udt_name) = place(cx, ty);
        sparse(
            "parameters",
            cells! {
                specific_catalog: database,
                specific_schema: schema,
                specific_name: format!("{name}_{oid}"),
                ordinal_position: i as i32 + 1,
                parameter_mode: mode,
                is_result: "NO",
                as_locator: "NO",
                parameter_name: (!parameter.is_empty()).then_some(parameter),
                data_type: exact_data_type(ty),
                udt_catalog: database,
                udt_schema: udt_schema,
                udt_name: udt_name,
                dtd_identifier: digits(i + 1),
                parameter_default: own.and_then(|own| cx.view.default_of(own.parameters.get(i)?)),
            },
        )
    };
    let declared = |parameter: &Parameter| (mode_letter(parameter.mode) as u8, parameter.name.clone(), parameter.ty);
    let all = cx.view.routine(oid).map_or_else(|| arguments(oid), |own| own.parameters.iter().map(declared).collect());
    all.into_iter().enumerate().map(row).collect()
}
