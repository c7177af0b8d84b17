//! The source's tables, and why some cannot be published.

use anyhow::Result;

use super::side::Side;

/// The relation `c` belongs to an extension, so `pg_dump` leaves it out.
pub(super) const IS_OF_EXTENSION: &str = "c.oid IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')";

/// The logged tables of users as `c`, each with its row of `pg_inherits` if it is a partition.
pub(super) const FROM_TABLES: &str = "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    LEFT JOIN pg_inherits ON inhrelid = c.oid AND relispartition \
    WHERE relkind IN ('r', 'p') AND relpersistence = 'p' AND nspname !~ '^pg_' AND nspname <> 'information_schema'";

/// PostgreSQL refuses UPDATE and DELETE on a published table without a replica identity, and release 18 also if that has a generated column.
const OBSTACLE: &str = "CASE WHEN relkind = 'p' THEN NULL \
    WHEN NOT pg_has_role(relowner, 'USAGE') \
        THEN format('%s belongs to another role; run: GRANT %s TO %I', c.oid::regclass, relowner::regrole, current_user) \
    WHEN row_security_active(c.oid) THEN format('row security would hide rows of %s; run: ALTER ROLE %I BYPASSRLS', c.oid::regclass, current_user) \
    WHEN current_setting('server_version_num')::int >= 180000 AND EXISTS (SELECT FROM pg_attribute \
        LEFT JOIN pg_index ON indexrelid = pg_get_replica_identity_index(c.oid) \
        WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped AND coalesce(attnum = ANY (indkey), true)) \
        THEN format('%s needs a primary key or a replica identity index without generated columns', c.oid::regclass) \
    WHEN relreplident <> 'f' AND pg_get_replica_identity_index(c.oid) IS NULL \
        THEN format('%s has no primary key; run: ALTER TABLE %1$s REPLICA IDENTITY FULL', c.oid::regclass) END";

/// Names are quoted, and have their schema.
pub(super) struct SourceTable {
    pub oid: u32,
    pub name: String,
    pub has_rows: bool,
    /// Empty unless it is a partition.
    pub parent: String,
    pub bound: String,
    /// Why it cannot be published.
    pub obstacle: Option<String>,
}

/// Oldest first.
pub(super) async fn source_tables(source: &Side) -> Result<Vec<SourceTable>> {
    let columns = "c.oid, c.oid::regclass, relkind, inhparent::regclass, pg_get_expr(relpartbound, c.oid)";
    let table = |[oid, name, kind, parent, bound, obstacle]: [String; 6]| {
        let obstacle = Some(obstacle).filter(|obstacle| !obstacle.is_empty());
        Ok(SourceTable { oid: oid.parse()?, name, has_rows: kind == "r", parent, bound, obstacle })
    };
    let query = format!("SELECT {columns}, {OBSTACLE} {FROM_TABLES} AND NOT {IS_OF_EXTENSION} ORDER BY c.oid");
    source.tuples(&query).await?.into_iter().map(table).collect()
}
