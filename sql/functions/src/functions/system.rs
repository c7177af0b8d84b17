//! Session and system information, casts by function name, window functions, and what only the executor can do.
//!
//! Answers that need the catalog go through [`super::CatalogLookup`].

pub(super) mod acl;
pub(super) mod information_schema;
pub(super) mod objects;

use super::args::{Entry, array, boolean, err, i4, i8, oid, opt, s, text, text_array, txt};
use super::strings::t;
use super::{EvalContext, FunctionBody, functions_named, output_columns};
use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::types::release::Release;
use crate::types::{CastContext, DataType, Datum, Record, apply_cast, find_cast, format_type, format_typed, type_by_name};

/// What `version()` answers: drivers read the number behind "PostgreSQL".
pub const VERSION: &str = concat!("PostgreSQL 15.0 (Meridian ", env!("CARGO_PKG_VERSION"), ")");

/// `version()` at a release.
pub fn version_text(release: Release) -> String {
    format!("PostgreSQL {} (Meridian {})", release.version(), env!("CARGO_PKG_VERSION"))
}

const fn executor(key: &'static str) -> Entry {
    (key, FunctionBody::Executor)
}

const fn window(key: &'static str) -> Entry {
    (key, FunctionBody::Window)
}

/// Asks the catalog by the function's SQL name.
pub(super) fn ask(ctx: &EvalContext<'_>, name: &str, x: &[Datum]) -> Result<Datum> {
    let answer = ctx.catalog.system_function(name, x).unwrap_or_else(|| Err(SqlError::unsupported(format!("function {name}"))))?;
    let Datum::Record(fields) = &answer else { return Ok(answer) };
    // A row has the names and types of the function's output parameters.
    match functions_named(name).first().map(output_columns).filter(|columns| columns.len() == fields.len()) {
        Some(columns) => {
            let names = array(&text_array(columns.iter().map(|column| column.0)))?.clone();
            Ok(Datum::Record(Record::anonymous(fields.to_vec(), columns.iter().map(|column| column.1), Some(names))))
        }
        None => Ok(answer),
    }
}

fn relation_named(ctx: &EvalContext<'_>, name: &str) -> Result<Option<u32>> {
    match crate::types::split_name(name) {
        // From release 16 on, a text that is no name is like the name of nothing.
        None if ctx.session.release() < Release::Pg18 => err(SqlState::INVALID_NAME, "invalid name syntax"),
        _ => Ok(ctx.catalog.relation_oid(name, &ctx.session.search_path)),
    }
}

/// A definition text, NULL for an unknown object. A last argument of `true` asks for the pretty form, which the catalog knows by PostgreSQL's
/// own name for it: with `_ext`.
fn definition(ctx: &EvalContext<'_>, what: &str, x: &[Datum]) -> Result<Datum> {
    let column = match (what, x.get(1)) {
        ("pg_get_indexdef", Some(d)) => i4(d)?,
        _ => 0,
    };
    let object = match &x[0] {
        // `pg_get_viewdef` also takes a name.
        Datum::Text(name) => match relation_named(ctx, name)? {
            Some(found) => found,
            None => return err(SqlState::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist")),
        },
        other => oid(other)?,
    };
    // A width for lines asks for the pretty form, too.
    let pretty = matches!(x.last(), Some(Datum::Bool(true))) || what == "pg_get_viewdef" && matches!(x.get(1), Some(Datum::Int4(_)));
    let what = if pretty { format!("{what}_ext") } else { what.to_owned() };
    Ok(ctx.catalog.definition(&what, object, column).map_or(Datum::Null, txt))
}

/// A cast under its function name.
fn cast(ctx: &mut EvalContext<'_>, d: &Datum, from: DataType, to: DataType) -> Result<Datum> {
    let found = find_cast(from, to, CastContext::Explicit)
        .ok_or_else(|| SqlError::new(SqlState::CANNOT_COERCE, format!("cannot cast type {} to {}", from.name(), to.name())))?;
    apply_cast(&found, d.clone(), -1, true, ctx)
}

macro_rules! casts {
    ($($key:literal $to:ident,)*) => { &[$(t($key, |c, ty, x| cast(c, &x[0], ty.first().copied().unwrap_or(DataType::TEXT), DataType::$to)),)*] };
}

/// Functions behind `int4(x)`, `text(x)`, `date(x)`, ….
pub(super) const CASTS: &[Entry] = casts! {
    "i4toi2" INT2, "int82" INT2, "dtoi2" INT2, "ftoi2" INT2, "numeric_int2" INT2, "jsonb_int2" INT2,
    "i2toi4" INT4, "int84" INT4, "dtoi4" INT4, "ftoi4" INT4, "numeric_int4" INT4, "jsonb_int4" INT4, "bool_int4" INT4, "chartoi4" INT4,
    "int28" INT8, "int48" INT8, "dtoi8" INT8, "ftoi8" INT8, "numeric_int8" INT8, "jsonb_int8" INT8, "oidtoi8" INT8,
    "i2tof" FLOAT4, "i4tof" FLOAT4, "i8tof" FLOAT4, "dtof" FLOAT4, "numeric_float4" FLOAT4, "jsonb_float4" FLOAT4,
    "i2tod" FLOAT8, "i4tod" FLOAT8, "i8tod" FLOAT8, "ftod" FLOAT8, "numeric_float8" FLOAT8, "jsonb_float8" FLOAT8,
    "int2_numeric" NUMERIC, "int4_numeric" NUMERIC, "int8_numeric" NUMERIC, "float4_numeric" NUMERIC, "float8_numeric" NUMERIC, "jsonb_numeric" NUMERIC,
    "int4_bool" BOOL, "jsonb_bool" BOOL, "booltext" TEXT, "name_text" TEXT, "char_text" TEXT, "text_name" NAME, "bpchar_name" NAME,
    "text_char" CHAR_INTERNAL, "i4tochar" CHAR_INTERNAL, "name_bpchar" BPCHAR, "char_bpchar" BPCHAR, "i8tooid" OID, "text_regclass" REGCLASS,
    "timestamptz_date" DATE, "timestamp_date" DATE, "date_timestamp" TIMESTAMP, "timestamptz_timestamp" TIMESTAMP, "date_timestamptz" TIMESTAMPTZ,
    "timestamp_timestamptz" TIMESTAMPTZ, "timestamp_time" TIME, "timestamptz_time" TIME, "interval_time" TIME, "timetz_time" TIME,
    "time_interval" INTERVAL, "timestamptz_timetz" TIMETZ, "time_timetz" TIMETZ, "macaddr8tomacaddr" MACADDR, "macaddrtomacaddr8" MACADDR8,
};

/// `pg_size_pretty`.
fn size_pretty(bytes: i64) -> String {
    if bytes.unsigned_abs() < 10 * 1024 {
        return format!("{bytes} bytes");
    }
    // From here on the value carries one bit more than the unit, for rounding half away from zero.
    let mut value = bytes / 512;
    for unit in ["kB", "MB", "GB", "TB", "PB"] {
        if value.unsigned_abs() < 20 * 1024 - 1 || unit == "PB" {
            let rounded = if value >= 0 { (value + 1) / 2 } else { (value - 1) / 2 };
            return format!("{rounded} {unit}");
        }
        value /= 1024;
    }
    String::new()
}

fn setting(ctx: &EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let name = text(&x[0])?;
    let missing_ok = opt(x, 1).map(boolean).transpose()?.unwrap_or(false);
    let settings = &ctx.session.settings;
    let found = settings.get(name).or_else(|| settings.iter().find(|(k, _)| k.eq_ignore_ascii_case(name)).map(|(_, v)| v));
    match found {
        Some(v) => Ok(txt(v)),
        None if missing_ok => Ok(Datum::Null),
        None => err(SqlState::UNDEFINED_OBJECT, format!("unrecognized configuration parameter \"{name}\"")),
    }
}

/// Microseconds between PostgreSQL's epoch and 2020-01-01, where row ids begin.
const ROWID_EPOCH_MICROS: i64 = 631_152_000_000_000;
/// Bits of a row id that name the node.
const ROWID_NODE_BITS: u32 = 10;

thread_local! {
    /// The last row id's microsecond, on a thread that counts by itself.
    static LAST_ROW_ID_HERE: std::cell::Cell<Option<i64>> = const { std::cell::Cell::new(None) };
}

/// Makes this thread count row ids apart from the rest of the process. For the simulator, where all nodes of a cluster run on one
/// thread, and other clusters on other threads must not change their row ids.
pub fn count_row_ids_on_this_thread() {
    LAST_ROW_ID_HERE.set(Some(LAST_ROW_ID_HERE.get().unwrap_or(0)));
}

/// `unique_rowid()`: microseconds since 2020, then the node. Ascending within a process; two processes never share a node id, and one
/// that gives out more than a million ids a second runs ahead of its clock instead of repeating itself.
fn unique_rowid(ctx: &EvalContext<'_>) -> Datum {
    use std::sync::atomic::{AtomicI64, Ordering};
    static LAST: AtomicI64 = AtomicI64::new(0);
    let now = ctx.statement_micros - ROWID_EPOCH_MICROS;
    let next = |last: i64| Some(now.max(last + 1));
    let last = match LAST_ROW_ID_HERE.get() {
        Some(last) => {
            LAST_ROW_ID_HERE.set(next(last));
            last
        }
        None => LAST.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).unwrap_or_default(),
    };
    let node: i64 = ctx.session.settings.get("node_id").and_then(|n| n.parse().ok()).unwrap_or(0);
    Datum::Int8((now.max(last + 1) << ROWID_NODE_BITS) | (node & ((1 << ROWID_NODE_BITS) - 1)))
}

/// Schemas of the search path that exist. `pg_catalog` is in every path, but unless the user put it there it counts only when asked for.
fn schemas<'c>(ctx: &'c EvalContext<'_>, implicit: bool) -> Vec<&'c str> {
    let session = ctx.session;
    let is_named = |schema: &str| session.settings.get("search_path").is_some_and(|s| s.contains(schema));
    let named = is_named("pg_catalog");
    // Nor does the schema of temporary objects.
    let path = session.search_path.iter().map(String::as_str).filter(|s| implicit || !s.starts_with("pg_temp_") || is_named("pg_temp"));
    let mut all: Vec<&str> = path.filter(|s| (named || implicit || *s != "pg_catalog") && ctx.catalog.schema_oid(s).is_some()).collect();
    // New objects go to `pg_temp` if it comes first, also while the session has no such schema yet.
    let mut before_others = session.search_path.iter().take_while(|s| (!named && *s == "pg_catalog") || !all.contains(&s.as_str()));
    if before_others.any(|s| s == "pg_temp") {
        all.insert(usize::from(all.first() == Some(&"pg_catalog")), "pg_temp");
    }
    if implicit && !all.contains(&"pg_catalog") {
        all.insert(0, "pg_catalog");
    }
    all
}

/// An object's OID by its name as the type reads it, NULL if there is none.
fn named_object(ctx: &EvalContext<'_>, ty: DataType, name: &str) -> Result<Datum> {
    let missing = [SqlState::UNDEFINED_FUNCTION, SqlState::UNDEFINED_OBJECT, SqlState::INVALID_SCHEMA_NAME, SqlState::AMBIGUOUS_FUNCTION];
    match crate::types::parse_text(ty, -1, name, ctx) {
        // Before release 16, a number is a name here.
        _ if name.parse::<u32>().is_ok() && ctx.session.release() < Release::Pg18 => Ok(Datum::Null),
        Err(e) if missing.contains(&e.code) || e.code == SqlState::INVALID_NAME && ctx.session.release() >= Release::Pg18 => {
            Ok(Datum::Null)
        }
        found => found,
    }
}

pub(super) const ENTRIES: &[Entry] = &[
    s("unique_rowid", |c, _| Ok(unique_rowid(c))),
    s("gateway_region", |c, _| Ok(c.session.region().map_or(Datum::Null, txt))),
    s("default_to_database_primary_region", |c, x| ask(c, "default_to_database_primary_region", x)),
    s("rehome_row", |c, _| {
        let here = c.session.region().map_or(Datum::Null, txt);
        ask(c, "default_to_database_primary_region", &[here])
    }),
    s("pgsql_version", |cx, _| Ok(txt(version_text(cx.session.release())))),
    s("current_database", |c, _| Ok(txt(&c.session.database))),
    s("current_user", |c, _| Ok(txt(&c.session.user))),
    s("session_user", |c, _| Ok(txt(&c.session.session_user))),
    s("current_schema", |c, _| Ok(schemas(c, false).first().map_or(Datum::Null, txt))),
    s("current_schemas", |c, x| {
        let all = schemas(c, boolean(&x[0])?);
        Ok(super::args::one_dimension(DataType::NAME, all.into_iter().map(txt).collect()))
    }),
    s("show_config_by_name", |c, x| setting(c, x)),
    s("show_config_by_name_missing_ok", |c, x| setting(c, x)),
    s("pg_backend_pid", |c, _| Ok(Datum::Int4(c.session.backend_pid))),
    t("pg_typeof", |_, ty, _| Ok(Datum::Oid(ty.first().map_or(DataType::UNKNOWN.0, |t| t.0)))),
    s("PG_encoding_to_char", |_, x| Ok(txt(Encoding::numbered(i4(&x[0])?).map_or("", Encoding::name)))),
    s("PG_char_to_encoding", |_, x| Ok(Datum::Int4(Encoding::named(text(&x[0])?).map_or(-1, |encoding| encoding.number().into())))),
    s("pg_client_encoding", |c, _| Ok(txt(c.session.settings.get("client_encoding").map_or("UTF8", String::as_str)))),
    s("getdatabaseencoding", |c, _| Ok(txt(c.session.settings.get("server_encoding").map_or("UTF8", String::as_str)))),
    s("format_type", |_, x| {
        if let Datum::Null = x[0] {
            return Ok(Datum::Null);
        }
        let ty = DataType(oid(&x[0])?);
        Ok(txt(match opt(x, 1) {
            Some(typmod) => format_typed(ty, i4(typmod)?),
            None => format_type(ty, -1),
        }))
    }),
    s("pg_get_userbyid", |c, x| {
        let id = oid(&x[0])?;
        Ok(txt(c.catalog.role_name(id).unwrap_or_else(|| format!("unknown (OID={id})"))))
    }),
    s("pg_size_pretty", |_, x| Ok(txt(size_pretty(i8(&x[0])?)))),
    s("to_regclass", |c, x| Ok(relation_named(c, text(&x[0])?)?.map_or(Datum::Null, Datum::Oid))),
    s("to_regtype", |_, x| Ok(type_by_name(text(&x[0])?).map_or(Datum::Null, |t| Datum::Oid(t.0)))),
    s("to_regnamespace", |c, x| named_object(c, DataType::REGNAMESPACE, text(&x[0])?)),
    s("to_regcollation", |c, x| named_object(c, DataType(4191), text(&x[0])?)),
    s("to_regrole", |c, x| named_object(c, DataType::REGROLE, text(&x[0])?)),
    s("to_regproc", |c, x| named_object(c, DataType::REGPROC, text(&x[0])?)),
    s("gen_random_uuid", |c, _| {
        let mut b: [u8; 16] = rand::Rng::random(c.rng);
        b[6] = b[6] & 0x0f | 0x40;
        b[8] = b[8] & 0x3f | 0x80;
        Ok(Datum::Uuid(std::sync::Arc::new(b)))
    }),
    s("pg_get_viewdef_name", |c, x| definition(c, "pg_get_viewdef", x)),
    s("pg_get_viewdef_name_ext", |c, x| definition(c, "pg_get_viewdef", x)),
    s("pg_get_viewdef", |c, x| definition(c, "pg_get_viewdef", x)),
    s("pg_get_viewdef_ext", |c, x| definition(c, "pg_get_viewdef", x)),
    s("pg_get_viewdef_wrap", |c, x| definition(c, "pg_get_viewdef", x)),
    s("pg_get_indexdef", |c, x| definition(c, "pg_get_indexdef", x)),
    s("pg_get_indexdef_ext", |c, x| definition(c, "pg_get_indexdef", x)),
    s("pg_get_constraintdef", |c, x| definition(c, "pg_get_constraintdef", x)),
    s("pg_get_constraintdef_ext", |c, x| definition(c, "pg_get_constraintdef", x)),
    s("pg_get_triggerdef", |c, x| definition(c, "pg_get_triggerdef", x)),
    s("pg_get_triggerdef_ext", |c, x| definition(c, "pg_get_triggerdef", x)),
    s("pg_get_functiondef", |c, x| definition(c, "pg_get_functiondef", x)),
    s("pg_get_ruledef", |c, x| definition(c, "pg_get_ruledef", x)),
    s("pg_get_ruledef_ext", |c, x| definition(c, "pg_get_ruledef", x)),
    // Expression trees are stored as their text.
    s("pg_get_expr", |_, x| Ok(txt(text(&x[0])?))),
    s("pg_get_expr_ext", |c, x| match (x.get(2), c.catalog.system_function("pg_get_expr", x)) {
        (Some(Datum::Bool(true)), Some(pretty)) => pretty,
        _ => Ok(txt(text(&x[0])?)),
    }),
    // The executor answers this call. Only the scan programs of gateways at cluster version 7, which have no triggers, come here.
    s("pg_trigger_depth", |_, _| Ok(Datum::Int4(0))),
    s("inet_server_port", |c, _| Ok(c.session.settings.get("port").and_then(|port| port.parse().ok()).map_or(Datum::Null, Datum::Int4))),
    // No function has a body of standard SQL.
];

macro_rules! asked {
    ($($key:literal $name:literal,)*) => { &[$(s($key, |c, x| ask(c, $name, x)),)*] };
}

/// What the catalog answers under the SQL name.
pub(super) const ASKED: &[Entry] = asked! {
    "pg_table_is_visible" "pg_table_is_visible", "pg_type_is_visible" "pg_type_is_visible", "pg_function_is_visible" "pg_function_is_visible",
    "pg_operator_is_visible" "pg_operator_is_visible", "pg_opclass_is_visible" "pg_opclass_is_visible", "pg_opfamily_is_visible" "pg_opfamily_is_visible",
    "pg_collation_is_visible" "pg_collation_is_visible", "pg_conversion_is_visible" "pg_conversion_is_visible",
    "pg_statistics_obj_is_visible" "pg_statistics_obj_is_visible", "pg_ts_config_is_visible" "pg_ts_config_is_visible", "pg_ts_dict_is_visible" "pg_ts_dict_is_visible",
    "pg_ts_parser_is_visible" "pg_ts_parser_is_visible", "pg_ts_template_is_visible" "pg_ts_template_is_visible",
    "pg_index_column_has_property" "pg_index_column_has_property", "pg_index_has_property" "pg_index_has_property",
    "pg_index_position" "_pg_index_position",
    "brin_summarize_new_values" "brin_summarize_new_values", "brin_summarize_range" "brin_summarize_range", "brin_desummarize_range" "brin_desummarize_range",
    "gin_clean_pending_list" "gin_clean_pending_list",
    "obj_description(oid,name)" "obj_description", "obj_description(oid)" "obj_description", "col_description(oid,int4)" "col_description",
    "shobj_description(oid,name)" "shobj_description",
    "pg_tablespace_location" "pg_tablespace_location", "pg_get_serial_sequence" "pg_get_serial_sequence",
    "pg_get_function_sqlbody" "pg_get_function_sqlbody",
    "pg_get_function_arguments" "pg_get_function_arguments", "pg_get_function_result" "pg_get_function_result",
    "pg_get_function_identity_arguments" "pg_get_function_identity_arguments", "pg_get_function_arg_default" "pg_get_function_arg_default",
    "pg_get_replica_identity_index" "pg_get_replica_identity_index", "pg_get_partkeydef" "pg_get_partkeydef",
    "pg_get_statisticsobjdef" "pg_get_statisticsobjdef", "pg_get_statisticsobjdef_expressions" "pg_get_statisticsobjdef_expressions",
    "pg_get_statisticsobjdef_columns" "pg_get_statisticsobjdef_columns", "pg_get_partition_constraintdef" "pg_get_partition_constraintdef",
    "pg_relation_is_publishable" "pg_relation_is_publishable", "pg_relation_filenode" "pg_relation_filenode", "pg_filenode_relation" "pg_filenode_relation",
    "pg_identify_object_as_address" "pg_identify_object_as_address", "pg_get_object_address" "pg_get_object_address",
    "pg_describe_object" "pg_describe_object", "pg_identify_object" "pg_identify_object", "pg_relation_is_updatable" "pg_relation_is_updatable",
    "pg_column_is_updatable" "pg_column_is_updatable", "pg_sequence_parameters" "pg_sequence_parameters",
    "row_security_active" "row_security_active", "pg_is_in_recovery" "pg_is_in_recovery",
    "pg_is_other_temp_schema" "pg_is_other_temp_schema", "pg_my_temp_schema" "pg_my_temp_schema",
    "pg_stat_get_live_tuples" "pg_stat_get_live_tuples", "pg_stat_get_dead_tuples" "pg_stat_get_dead_tuples",
    "has_table_privilege_name_name" "has_table_privilege", "has_table_privilege_name_id" "has_table_privilege", "has_table_privilege_id_name" "has_table_privilege",
    "has_table_privilege_id_id" "has_table_privilege", "has_table_privilege_name" "has_table_privilege", "has_table_privilege_id" "has_table_privilege",
    "has_schema_privilege_name_name" "has_schema_privilege", "has_schema_privilege_name_id" "has_schema_privilege", "has_schema_privilege_id_name" "has_schema_privilege",
    "has_schema_privilege_id_id" "has_schema_privilege", "has_schema_privilege_name" "has_schema_privilege", "has_schema_privilege_id" "has_schema_privilege",
    "has_database_privilege_name_name" "has_database_privilege", "has_database_privilege_name_id" "has_database_privilege",
    "has_database_privilege_id_name" "has_database_privilege", "has_database_privilege_id_id" "has_database_privilege",
    "has_database_privilege_name" "has_database_privilege", "has_database_privilege_id" "has_database_privilege",
    "has_column_privilege_name_name" "has_column_privilege", "has_column_privilege_name_attnum" "has_column_privilege",
    "has_column_privilege_id_name" "has_column_privilege", "has_column_privilege_id_attnum" "has_column_privilege",
    "has_any_column_privilege_name" "has_any_column_privilege", "has_any_column_privilege_id" "has_any_column_privilege",
    "has_function_privilege_name" "has_function_privilege", "has_function_privilege_id" "has_function_privilege",
    "has_sequence_privilege_name" "has_sequence_privilege", "has_sequence_privilege_id" "has_sequence_privilege",
    "has_type_privilege_name" "has_type_privilege", "has_type_privilege_id" "has_type_privilege",
    "has_language_privilege_name" "has_language_privilege", "has_language_privilege_id" "has_language_privilege",
    "has_any_column_privilege_name_name" "has_any_column_privilege",
    "has_any_column_privilege_name_id" "has_any_column_privilege",
    "has_any_column_privilege_id_name" "has_any_column_privilege",
    "has_any_column_privilege_id_id" "has_any_column_privilege",
    "has_column_privilege_name_name_name" "has_column_privilege",
    "has_column_privilege_name_name_attnum" "has_column_privilege",
    "has_column_privilege_name_id_name" "has_column_privilege",
    "has_column_privilege_name_id_attnum" "has_column_privilege",
    "has_column_privilege_id_name_name" "has_column_privilege",
    "has_column_privilege_id_name_attnum" "has_column_privilege",
    "has_column_privilege_id_id_name" "has_column_privilege",
    "has_column_privilege_id_id_attnum" "has_column_privilege",
    "has_foreign_data_wrapper_privilege_name_name" "has_foreign_data_wrapper_privilege",
    "has_foreign_data_wrapper_privilege_name_id" "has_foreign_data_wrapper_privilege",
    "has_foreign_data_wrapper_privilege_id_name" "has_foreign_data_wrapper_privilege",
    "has_foreign_data_wrapper_privilege_id_id" "has_foreign_data_wrapper_privilege",
    "has_foreign_data_wrapper_privilege_name" "has_foreign_data_wrapper_privilege",
    "has_foreign_data_wrapper_privilege_id" "has_foreign_data_wrapper_privilege",
    "has_function_privilege_name_name" "has_function_privilege",
    "has_function_privilege_name_id" "has_function_privilege",
    "has_function_privilege_id_name" "has_function_privilege",
    "has_function_privilege_id_id" "has_function_privilege",
    "has_language_privilege_name_name" "has_language_privilege",
    "has_language_privilege_name_id" "has_language_privilege",
    "has_language_privilege_id_name" "has_language_privilege",
    "has_language_privilege_id_id" "has_language_privilege",
    "has_parameter_privilege_name_name" "has_parameter_privilege",
    "has_parameter_privilege_id_name" "has_parameter_privilege",
    "has_parameter_privilege_name" "has_parameter_privilege",
    "has_sequence_privilege_name_name" "has_sequence_privilege",
    "has_sequence_privilege_name_id" "has_sequence_privilege",
    "has_sequence_privilege_id_name" "has_sequence_privilege",
    "has_sequence_privilege_id_id" "has_sequence_privilege",
    "has_server_privilege_name_name" "has_server_privilege",
    "has_server_privilege_name_id" "has_server_privilege",
    "has_server_privilege_id_name" "has_server_privilege",
    "has_server_privilege_id_id" "has_server_privilege",
    "has_server_privilege_name" "has_server_privilege",
    "has_server_privilege_id" "has_server_privilege",
    "has_tablespace_privilege_name_name" "has_tablespace_privilege",
    "has_tablespace_privilege_name_id" "has_tablespace_privilege",
    "has_tablespace_privilege_id_name" "has_tablespace_privilege",
    "has_tablespace_privilege_id_id" "has_tablespace_privilege",
    "has_tablespace_privilege_name" "has_tablespace_privilege",
    "has_tablespace_privilege_id" "has_tablespace_privilege",
    "has_type_privilege_name_name" "has_type_privilege",
    "has_type_privilege_name_id" "has_type_privilege",
    "has_type_privilege_id_name" "has_type_privilege",
    "has_type_privilege_id_id" "has_type_privilege",
    "row_security_active_name" "row_security_active",
    "pg_has_role_name_name" "pg_has_role", "pg_has_role_name_id" "pg_has_role", "pg_has_role_id_name" "pg_has_role",
    "pg_has_role_id_id" "pg_has_role", "pg_has_role_name" "pg_has_role", "pg_has_role_id" "pg_has_role",
};

/// Evaluated by the executor under their SQL name.
pub(super) const EXECUTOR: &[Entry] = &[
    executor("nextval_oid"),
    executor("currval_oid"),
    executor("setval_oid"),
    executor("setval3_oid"),
    executor("lastval"),
    executor("set_config_by_name"),
    executor("pg_sleep"),
    executor("pg_sleep_for(interval)"),
    executor("pg_sleep_until(timestamptz)"),
    executor("timeofday"),
    executor("xid_age"),
    executor("pg_conf_load_time"),
    executor("clock_timestamp"),
    executor("pg_cancel_backend"),
    executor("pg_blocking_pids"),
    executor("pg_terminate_backend"),
    executor("pg_advisory_lock_int8"),
    executor("pg_advisory_lock_int4"),
    executor("pg_advisory_lock_shared_int8"),
    executor("pg_advisory_lock_shared_int4"),
    executor("pg_advisory_xact_lock_int8"),
    executor("pg_advisory_xact_lock_int4"),
    executor("pg_advisory_xact_lock_shared_int8"),
    executor("pg_advisory_xact_lock_shared_int4"),
    executor("pg_try_advisory_lock_int8"),
    executor("pg_try_advisory_lock_int4"),
    executor("pg_try_advisory_lock_shared_int8"),
    executor("pg_try_advisory_lock_shared_int4"),
    executor("pg_try_advisory_xact_lock_int8"),
    executor("pg_try_advisory_xact_lock_int4"),
    executor("pg_try_advisory_xact_lock_shared_int8"),
    executor("pg_try_advisory_xact_lock_shared_int4"),
    executor("pg_advisory_unlock_int8"),
    executor("pg_advisory_unlock_int4"),
    executor("pg_advisory_unlock_shared_int8"),
    executor("pg_advisory_unlock_shared_int4"),
    executor("pg_advisory_unlock_all"),
    executor("current_query"),
    executor("pg_current_xact_id"),
    executor("pg_current_xact_id_if_assigned"),
    executor("pg_current_snapshot"),
    executor("pg_export_snapshot"),
    executor("pg_notify"),
    executor("pg_notification_queue_usage"),
    executor("pg_stat_statements_reset"),
    executor("pg_stat_reset"),
    executor("pg_stat_reset_single_table_counters"),
    executor("pg_stat_clear_snapshot"),
    executor("pg_stat_force_next_flush"),
    executor("pg_relation_size"),
    executor("pg_relation_size(regclass)"),
    executor("pg_table_size"),
    executor("pg_indexes_size"),
    executor("pg_total_relation_size"),
    executor("pg_database_size_oid"),
    executor("pg_database_size_name"),
    executor("pg_tablespace_size_oid"),
    executor("pg_tablespace_size_name"),
    executor("pg_sequence_last_value"),
    executor("pg_postmaster_start_time"),
    executor("pg_current_wal_lsn"),
    executor("pg_current_wal_flush_lsn"),
    executor("pg_current_wal_insert_lsn"),
    executor("pg_create_logical_replication_slot"),
    executor("pg_drop_replication_slot"),
    executor("meridian_pause_job"),
    executor("meridian_resume_job"),
    executor("meridian_cancel_job"),
    executor("meridian_reload_schedule"),
    executor("pg_replication_slot_advance"),
    executor("pg_logical_emit_message_text"),
    executor("pg_logical_emit_message_bytea"),
];

/// Evaluated by the window operator under their SQL name.
pub(super) const WINDOW: &[Entry] = &[
    window("window_row_number"),
    window("window_rank"),
    window("window_dense_rank"),
    window("window_percent_rank"),
    window("window_cume_dist"),
    window("window_ntile"),
    window("window_lag"),
    window("window_lag_with_offset"),
    window("window_lag_with_offset_and_default"),
    window("window_lead"),
    window("window_lead_with_offset"),
    window("window_lead_with_offset_and_default"),
    window("window_first_value"),
    window("window_last_value"),
    window("window_nth_value"),
];
