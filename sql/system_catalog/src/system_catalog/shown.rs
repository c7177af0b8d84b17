//! Which rows of PostgreSQL's own catalog are shown: those about types, functions and operators that Meridian has. What comes to be
//! there later appears by itself.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use super::cells::Row;
use super::fixed;
use crate::catalog::descriptor::Oid;
use crate::functions::{all_operators, function_by_oid};
use crate::types::{DataType, Datum};
use meridian_sql_types::encoding::Encoding;

fn oid(row: &Row, column: usize) -> Oid {
    row.get(column).and_then(Datum::as_oid).unwrap_or(0)
}

fn is_type(oid: Oid) -> bool {
    oid == 0 || DataType(oid).info().is_some()
}

fn is_operator(oid: Oid) -> bool {
    static OPERATORS: LazyLock<BTreeSet<Oid>> = LazyLock::new(|| all_operators().map(|o| o.oid).collect());
    OPERATORS.contains(&oid)
}

/// Whether a table's file has a row with this OID that is shown.
pub(crate) fn has_row(table: &str, oid: Oid) -> bool {
    fixed::rows(table).unwrap_or(&[]).iter().any(|r| r.first().and_then(Datum::as_oid) == Some(oid))
}

/// The families of the operator classes that are shown.
fn is_family(oid: Oid) -> bool {
    static FAMILIES: LazyLock<BTreeSet<Oid>> =
        LazyLock::new(|| fixed::rows("pg_opclass").unwrap_or(&[]).iter().map(|r| self::oid(r, 5)).collect());
    FAMILIES.contains(&oid)
}

/// The row as it is shown, if it is.
pub(crate) fn row(table: &str, mut row: Row) -> Option<Row> {
    let there = match table {
        "pg_aggregate" => function_by_oid(oid(&row, 0)).is_some(),
        "pg_amop" => is_family(oid(&row, 1)) && is_operator(oid(&row, 6)),
        "pg_amproc" => is_family(oid(&row, 1)) && is_type(oid(&row, 2)) && is_type(oid(&row, 3)),
        "pg_cast" => is_type(oid(&row, 1)) && is_type(oid(&row, 2)),
        "pg_conversion" => {
            // Text is stored as UTF8, and converted from and to the encoding of a client.
            let ends = [4, 5].map(|at| row.get(at).and_then(Datum::as_i64).and_then(|n| Encoding::numbered(i32::try_from(n).ok()?)));
            ends.contains(&Some(Encoding::UTF8)) && ends.iter().all(|end| end.is_some_and(Encoding::is_convertible))
        }
        "pg_opclass" => is_type(oid(&row, 6)),
        "pg_operator" => is_operator(oid(&row, 0)),
        "pg_opfamily" => is_family(oid(&row, 0)),
        "pg_range" => is_type(oid(&row, 0)) && is_type(oid(&row, 1)),
        _ => true,
    };
    if table == "pg_operator" {
        // Commutator and negator.
        for cell in row.iter_mut().skip(10).take(2).filter(|cell| !cell.as_oid().is_some_and(is_operator)) {
            *cell = Datum::Oid(0);
        }
    }
    there.then_some(row)
}
