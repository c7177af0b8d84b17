//! Built-in objects: `pg_type`, `pg_proc`, `pg_operator`, `pg_aggregate`. Only types can be users' own.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use super::Cx;
use super::cells::{Cell, Row, row, vector};
use super::fixed::{self, ProcRow};
use super::{row_types, user_types};
use crate::catalog::descriptor::{Oid, PG_CATALOG_OID, ROOT_ROLE_OID};
use crate::functions::{FunctionBody, FunctionDef, Volatility, all_functions};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// The language of built-in functions.
const INTERNAL_LANGUAGE: Oid = 12;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "pg_type" => Some(
            fixed::types()
                .iter()
                // Both kinds of row begin with the OID and the name.
                .filter(|fixed| cx.conditions.iter().all(|asked| asked.column > 1 || super::is_asked(fixed, std::slice::from_ref(asked))))
                .map(type_row)
                .chain(extension_types(cx))
                .chain(row_types::rows(cx))
                .chain(user_types::pg_type(cx))
                .collect(),
        ),
        _ => None,
    }
}

fn type_row(fixed: &Row) -> Row {
    let mut cells = fixed.iter().cloned();
    let mut take = |n: usize, out: &mut Row| out.extend(cells.by_ref().take(n));
    let mut out = vec![];
    take(2, &mut out);
    out.extend(row![PG_CATALOG_OID, ROOT_ROLE_OID]);
    take(5, &mut out);
    out.push(true.datum());
    take(1, &mut out);
    out.push(0_u32.datum());
    take(12, &mut out);
    out.extend(row![false, 0_u32, NO_TYPMOD, 0]);
    take(1, &mut out);
    out.extend(row![(), (), ()]);
    out
}

/// Types that PostgreSQL has in extensions and Meridian has built in.
fn extension_types(cx: &Cx<'_>) -> impl Iterator<Item = Row> {
    static OF_POSTGRESQL: LazyLock<BTreeSet<Oid>> =
        LazyLock::new(|| fixed::types().iter().filter_map(|row| row.first()?.as_oid()).collect());
    let known = |oid: Oid| OF_POSTGRESQL.contains(&oid);
    let exists = |ty: DataType| !ty.needs_extension() || ty.extension().is_some_and(|name| cx.view.extension(name).is_some());
    crate::types::data_type::all_types().filter(move |info| !known(info.ty.0) && exists(info.ty)).map(|info| {
        let [input, output, receive, send] = if info.element == 0 { [0_u32; 4] } else { [750, 751, 2400, 2401] };
        let mut out = row![
            info.ty,
            info.name,
            cx.view.schema_of_member(info.ty.extension()),
            ROOT_ROLE_OID,
            info.len,
            info.by_value,
            info.kind,
            info.category
        ];
        out.extend(row![info.preferred, true, ',', 0_u32, 0_u32, info.element, info.array, input, output, receive, send]);
        out.extend(row![0_u32, 0_u32, 0_u32, info.align, info.storage, false, 0_u32, NO_TYPMOD, 0, info.collation, (), (), ()]);
        out
    })
}

/// The rows of `pg_proc` about all built-in functions, including those of extensions that a database has not created.
pub(crate) fn pg_proc() -> &'static [Row] {
    static ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
        let known = fixed::procs().values().map(|p| proc_row(p));
        let own = all_functions().filter(|f| !fixed::procs().contains_key(&f.oid)).map(own_proc_row);
        known.chain(own).collect()
    });
    &ROWS
}

/// The rows of a table that has the same in every database.
pub(crate) fn same_everywhere(table: &str) -> Option<&'static [Row]> {
    match table {
        "pg_proc" => Some(pg_proc()),
        "pg_operator" | "pg_aggregate" | "pg_cast" | "pg_am" | "pg_amop" | "pg_amproc" | "pg_opclass" | "pg_opfamily" => fixed::rows(table),
        _ => None,
    }
}

fn proc_row(proc: &ProcRow) -> Row {
    let mut cells = proc.cells.iter().cloned();
    let mut take = |n: usize, out: &mut Row| out.extend(cells.by_ref().take(n));
    let arguments = match proc.cells.get(12) {
        Some(Datum::Array(a)) => a.elements.len() as i16,
        _ => 0,
    };
    let mut out = row![proc.oid, &proc.name, PG_CATALOG_OID, ROOT_ROLE_OID, INTERNAL_LANGUAGE];
    take(5, &mut out);
    out.push(false.datum());
    take(5, &mut out);
    out.push(arguments.datum());
    take(6, &mut out);
    // Defaults as text: the values after DEFAULT.
    let defaults = proc
        .arguments
        .as_ref()
        .map(|a| a.split(", ").filter_map(|a| a.split_once(" DEFAULT ")).map(|d| d.1).collect::<Vec<_>>().join(", "));
    out.extend(row![defaults, ()]);
    take(1, &mut out);
    out.extend(row![(), (), (), ()]);
    out
}

/// A function that PostgreSQL does not have.
fn own_proc_row(def: &FunctionDef) -> Row {
    let set = matches!(def.body, FunctionBody::Set { .. });
    let kind = match def.body {
        FunctionBody::Aggregate { .. } => 'a',
        FunctionBody::Window => 'w',
        _ => 'f',
    };
    let volatility = match def.volatility {
        Volatility::Immutable => 'i',
        Volatility::Stable => 's',
        Volatility::Volatile => 'v',
    };
    let variadic = def.args.last().filter(|_| def.variadic).and_then(|t| t.element()).map_or(0, |t| t.0);
    row![
        def.oid,
        def.name,
        PG_CATALOG_OID,
        ROOT_ROLE_OID,
        INTERNAL_LANGUAGE,
        1.0_f32,
        if set { 1000.0_f32 } else { 0.0 },
        variadic,
        0_u32,
        kind,
        false,
        false,
        def.strict,
        set,
        volatility,
        's',
        def.args.len() as i16,
        def.optional as i16,
        def.returns,
        vector(DataType::OID, def.args.iter().copied()),
        (),
        (),
        (),
        (),
        (),
        def.name,
        (),
        (),
        (),
        ()
    ]
}
