//! The values of the columns that system relations have only in PostgreSQL 18 ([`crate::catalog::system_18`]).

use super::cells::{Cell, Row, array};
use super::{Cx, fixed};
use crate::catalog::descriptor::Oid;
use crate::catalog::system_18;
use crate::error::{Result, SqlError};
use crate::types::{DataType, Datum};
use crate::value::hash_row;

/// A row with the columns of 15.
struct OldRow<'r> {
    columns: &'static [(&'static str, DataType)],
    cells: &'r [Datum],
    /// How many rows without an `error` there are up to this one.
    valid_so_far: i32,
}

impl OldRow<'_> {
    fn get(&self, column: &str) -> &Datum {
        self.columns.iter().position(|(name, _)| *name == column).and_then(|at| self.cells.get(at)).unwrap_or(&Datum::Null)
    }

    fn oid(&self, column: &str) -> Oid {
        self.get(column).as_oid().unwrap_or(0)
    }

    fn small(&self, column: &str) -> Option<i16> {
        if let Datum::Int4(number) = self.get(column) { i16::try_from(*number).ok() } else { None }
    }
}

/// The rows of a view that 15 lacks, before [`add_columns`]. The others describe a PostgreSQL server's buffers and I/O workers, and have no rows.
pub(super) fn new_view(table: &str) -> Option<Vec<Row>> {
    system_18::layout_of(table).filter(|_| fixed::relation_named(table).is_none())?;
    Some(if table == "pg_stat_checkpointer" { vec![vec![]] } else { vec![] })
}

/// Appends the added columns to the rows of a table.
pub(super) fn add_columns(cx: &Cx<'_>, table: &str, rows: &mut [Row]) -> Result<()> {
    let Some(layout) = system_18::layout_of(table) else { return Ok(()) };
    let columns = fixed::relation_named(table).map_or(&[][..], |relation| relation.columns);
    let mut valid_so_far = 0;
    for row in rows {
        crate::cancel::check()?;
        // `cumulative` fills the added columns itself.
        if table.starts_with("pg_stat_") && row.len() == columns.len() + layout.added.len() {
            continue;
        }
        row.resize(columns.len(), Datum::Null);
        let mut old = OldRow { columns, cells: row, valid_so_far };
        valid_so_far += i32::from(old.get("error").is_null());
        old.valid_so_far = valid_so_far;
        let added: Row = layout.added.iter().map(|(column, ty)| value(cx, table, column, *ty, &old)).collect::<Result<_>>()?;
        row.extend(added);
    }
    Ok(())
}

fn value(cx: &Cx<'_>, table: &str, column: &str, ty: DataType, old: &OldRow<'_>) -> Result<Datum> {
    let file = |at: usize| cx.extras.door().and_then(|source| source.file_names()[at].clone()).datum();
    Ok(match (table, column) {
        (_, "attndims" | "attinhcount" | "coninhcount") => old.small(column).datum(),
        ("pg_attribute", "attstattarget") if *old.get("attisdropped") == Datum::Bool(true) => Datum::Null,
        (_, "attstattarget" | "stxstattarget") => old.small(column).filter(|target| *target >= 0).datum(),
        ("pg_class", "relallfrozen") => Datum::Int4(0),
        ("pg_collation", "colllocale") => old.get("colliculocale").clone(),
        ("pg_database", "datlocale") => old.get("daticulocale").clone(),
        (_, "collicurules" | "daticurules") => Datum::Null,
        ("pg_database", "dathasloginevt") | ("pg_stat_gssapi", "credentials_delegated") => Datum::Bool(false),
        ("pg_constraint", _) => constraint(cx, column, old),
        ("pg_auth_members", _) => membership(cx, column, old),
        (_, "rule_number" | "map_number") => old.get("error").is_null().then_some(old.valid_so_far).datum(),
        ("pg_hba_file_rules", "file_name") => file(0),
        ("pg_ident_file_mappings", "file_name") => file(1),
        ("pg_prepared_statements", "result_types") => {
            let types = old.get("name").as_str().and_then(|name| cx.extras.result_types(cx.session.backend_pid, name));
            types.map(|types| array(DataType::REGTYPE, types)).datum()
        }
        ("pg_stat_checkpointer", "stats_reset") => cx.extras.counting_since().map(Datum::TimestampTz).datum(),
        ("pg_publication", "pubgencols") => 'n'.datum(),
        ("pg_subscription", "substream") => 'f'.datum(),
        ("pg_subscription", "suborigin") => "any".datum(),
        ("pg_subscription", "subrunasowner") | ("pg_replication_slots", "failover") => Datum::Bool(true),
        ("pg_subscription", _) | ("pg_replication_slots", "conflicting" | "synced") => Datum::Bool(false),
        ("pg_replication_slots", "invalidation_reason") => {
            (old.get("wal_status").as_str() == Some("lost")).then_some("rows_removed").datum()
        }
        ("pg_replication_slots", _) | ("pg_stat_subscription", "leader_pid") => Datum::Null,
        ("pg_stat_subscription", "worker_type") => (!old.get("pid").is_null()).then_some("apply").datum(),
        // ANALYZE gathers no histograms of ranges.
        ("pg_stats", _) => Datum::Null,
        _ if table.starts_with("pg_stat_") => super::statistics::uncounted(ty),
        _ => return Err(SqlError::internal(format!("column {table}.{column} has no value"))),
    })
}

fn constraint(cx: &Cx<'_>, column: &str, old: &OldRow<'_>) -> Datum {
    let (relation, oid) = (cx.view.catalog.relations.get(&old.oid("conrelid")), old.oid("oid"));
    // A partition's copy of a constraint has the options of its table's.
    let table = relation.and_then(|relation| relation.partition.as_ref()).and_then(|of| cx.view.catalog.relations.get(&of.table));
    let mut owners = relation.map(|relation| (relation, oid)).into_iter().chain(table.map(|table| (table, old.oid("conparentid"))));
    Datum::Bool(match column {
        "conenforced" => owners.all(|(owner, oid)| cx.view.shown(owner).is_enforced(oid)),
        _ => owners.any(|(owner, oid)| cx.view.shown(owner).has_period(oid)),
    })
}

fn membership(cx: &Cx<'_>, column: &str, old: &OldRow<'_>) -> Datum {
    let member = cx.view.catalog.all_roles().find(|role| role.id == old.oid("member"));
    match column {
        // A membership has no OID of its own. This one is derived from its key, above the OIDs that are assigned.
        "oid" => Datum::Oid(hash_row(&["roleid", "member", "grantor"].map(|key| old.get(key).clone()), 0) as u32 | 1 << 31),
        "inherit_option" => Datum::Bool(member.is_some_and(|member| member.inherits(old.oid("roleid")))),
        _ => Datum::Bool(member.is_some_and(|member| member.may_set(old.oid("roleid")))),
    }
}
