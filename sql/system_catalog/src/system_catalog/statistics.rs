//! Statistics views: `pg_stat…`, `pg_statio…`.
//!
//! They show rows at the last ANALYZE and when it was, and sessions; `cumulative` adds the counters of all nodes. Counters that no node keeps are zero, as after a reset, and
//! times that nobody noted are NULL.

use std::sync::Arc;

use super::Cx;
use super::cells::{Row, row};
use super::fixed;
use super::view::shown_indexes;
use crate::catalog::descriptor::*;
use crate::types::{DataType, Datum};

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    // Each topic covers one kind of relation. System relations have no statistics.
    let topic =
        table.strip_prefix("pg_statio_").or_else(|| table.strip_prefix("pg_stat_xact_")).or_else(|| table.strip_prefix("pg_stat_"))?;
    Some(match topic {
        "user_tables" | "all_tables" => tables(cx, table),
        "user_indexes" | "all_indexes" => indexes(cx, table),
        "user_sequences" | "all_sequences" => {
            cx.sequences().map(|(r, _)| counted(table, row![r.id, cx.view.schema_name(r.schema), &r.name])).collect()
        }
        "bgwriter" | "archiver" | "wal" | "recovery_prefetch" => {
            // The last column of each is `stats_reset`, but for `pg_stat_recovery_prefetch`, where it is the first.
            let mut row = counted(table, vec![]);
            let reset = if topic == "recovery_prefetch" { row.first_mut() } else { row.last_mut() };
            reset.into_iter().for_each(|cell| *cell = cx.extras.counting_since().map_or(Datum::Null, Datum::TimestampTz));
            vec![row]
        }
        "database_conflicts" => cx.view.catalog.databases.values().map(|d| counted(table, row![d.id, &d.name])).collect(),
        _ => return None,
    })
}

/// A row that begins with these cells: the other counters are zero.
fn counted(table: &str, mut row: Row) -> Row {
    let columns = fixed::relation_named(table).map_or(&[][..], |r| r.columns);
    row.extend(columns.iter().skip(row.len()).map(|(_, ty)| uncounted(*ty)));
    row
}

/// The value of a counter or a time that is not kept.
pub(super) fn uncounted(ty: DataType) -> Datum {
    match ty {
        DataType::INT8 => Datum::Int8(0),
        DataType::INT4 => Datum::Int4(0),
        DataType::FLOAT8 => Datum::Float8(0.0),
        _ => Datum::Null,
    }
}

pub(super) fn tables(cx: &Cx<'_>, table: &str) -> Vec<Row> {
    let place = |name: &str| fixed::relation_named(table).and_then(|r| r.columns.iter().position(|c| c.0 == name));
    let (live, analyzed, by_itself) = (place("n_live_tup"), place("last_analyze"), place("last_autoanalyze"));
    let row = |(r, _): (&RelationDescriptor, &TableDescriptor)| {
        let mut row = counted(table, row![r.id, cx.view.schema_name(r.schema), &r.name]);
        if let Some(cell) = live.and_then(|at| row.get_mut(at)) {
            *cell = Datum::Int8(cx.lookup.rows(r.id));
        }
        let detail = cx.view.catalog.details.get(&r.id).map(|detail| detail.get()).filter(|detail| detail.at != 0);
        if let Some(detail) = detail
            && let Some(cell) = if detail.by_itself { by_itself } else { analyzed }.and_then(|at| row.get_mut(at))
        {
            *cell = Datum::TimestampTz(detail.at);
        }
        row
    };
    cx.tables().map(row).collect()
}

fn indexes(cx: &Cx<'_>, table: &str) -> Vec<Row> {
    let mut out = vec![];
    for (r, t) in cx.tables() {
        for index in shown_indexes(t) {
            out.push(counted(table, row![r.id, index.oid, cx.view.schema_name(r.schema), &r.name, &index.name]));
        }
    }
    out
}

/// `pg_stat_database`.
pub(crate) async fn databases(cx: &Cx<'_>) -> Vec<Row> {
    let sessions = cx.extras.activity(cx.session.backend_pid).await;
    let row = |d: &Arc<DatabaseDescriptor>| {
        let connected = sessions.iter().filter(|a| a.database == d.name).count() as i32;
        let mut row = counted("pg_stat_database", row![d.id, &d.name, connected]);
        // Pages have checksums of the store, which is not counted by database.
        if let Some(failures) = row.get_mut(16) {
            *failures = Datum::Null;
        }
        row
    };
    cx.view.catalog.databases.values().map(row).collect()
}
