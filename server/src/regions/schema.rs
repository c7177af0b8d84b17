//! Reads what the placement depends on from the system catalogs.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use tokio_postgres::{Client, Row};

pub(super) type Oid = u32;

/// The system catalogs show localities only with this setting.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL dump_localities = on";
const HAS_REGIONS: &str = "SELECT FROM pg_type WHERE typname = 'crdb_internal_region'";
const TABLES: &str = "\
SELECT c.oid, c.oid::regclass::text, coalesce(c.reloptions, '{}'),
       CASE WHEN c.relkind = 'p' THEN 'it is partitioned'
            WHEN c.oid IN (SELECT inhparent FROM pg_inherits UNION ALL SELECT inhrelid FROM pg_inherits) THEN 'it uses inheritance'
            WHEN c.oid IN (SELECT conrelid FROM pg_constraint WHERE contype = 'x' OR contype IN ('p', 'u') AND condeferrable)
            THEN 'it has an EXCLUDE constraint or a DEFERRABLE key' END
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema')";
const COLUMNS: &str = "\
SELECT a.attrelid, a.attnum, a.attname::text, a.attnotnull, a.attgenerated <> '',
       coalesce(pg_get_expr(d.adbin, d.adrelid) ~ '(gen_random_uuid|unique_rowid|uuid_generate_v4)[(][)]$', false)
FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum WHERE a.attnum > 0 AND NOT a.attisdropped";
const SEQUENCES: &str = "\
SELECT d.refobjid, d.refobjsubid::int2, s.seqincrement = 1 AND NOT s.seqcycle
FROM pg_sequence s JOIN pg_depend d ON d.objid = s.seqrelid AND d.classid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')";
const FOREIGN_KEYS: &str = "\
SELECT conrelid, conname::text, confrelid, conkey, convalidated AND pg_get_constraintdef(oid) !~ ', PERIOD '
FROM pg_constraint WHERE contype = 'f' ORDER BY conname";
const UNIQUE_KEYS: &str = "\
SELECT indrelid, indexrelid::regclass::text, (string_to_array(indkey::text, ' ')::int2[])[1:indnkeyatts], indisprimary
FROM pg_index WHERE indisunique ORDER BY 2";
const USAGE: &str = "SELECT relid, coalesce(seq_scan, 0) + coalesce(idx_scan, 0), n_tup_upd + n_tup_del FROM pg_stat_user_tables";
/// Inserts count by statement, so that loading a table does not make it a busy one.
const INSERTS: &str = r#"
SELECT coalesce(to_regclass(substring(query FROM '(?i)INSERT\s+INTO\s+((?:(?:"[^"]+"|\w+)\.)?(?:"[^"]+"|\w+))'))::oid, 0::oid), sum(calls)::int8
FROM meridian_statement_statistics WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) GROUP BY 1"#;

#[derive(Debug, Default)]
pub(super) struct Schema {
    pub root: Oid,
    pub tables: BTreeMap<Oid, Table>,
}

#[derive(Debug, Default)]
pub(super) struct Table {
    /// As SQL.
    pub name: String,
    /// Its storage parameters, as `name=value`.
    pub parameters: Vec<String>,
    /// Why it cannot be `REGIONAL BY ROW`.
    pub obstacle: Option<String>,
    pub columns: BTreeMap<i16, Column>,
    /// The columns that own a sequence, and whether that sequence can be regional.
    pub sequences: BTreeMap<i16, bool>,
    pub foreign_keys: Vec<ForeignKey>,
    pub unique_keys: Vec<UniqueKey>,
    pub reads: i64,
    pub writes: i64,
}

#[derive(Debug, Default)]
pub(super) struct Column {
    pub name: String,
    pub is_required: bool,
    pub is_generated: bool,
    /// Its default is unique without a check.
    pub is_random: bool,
}

#[derive(Debug)]
pub(super) struct ForeignKey {
    pub name: String,
    pub parent: Oid,
    pub columns: Vec<i16>,
    /// It is validated, and has no `PERIOD`.
    pub is_plain: bool,
}

#[derive(Debug)]
pub(super) struct UniqueKey {
    pub name: String,
    pub columns: Vec<i16>,
    pub is_primary: bool,
}

impl Table {
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find_map(|parameter| parameter.strip_prefix(name)?.strip_prefix('='))
    }

    pub fn columns_of<'t>(&'t self, numbers: &'t [i16]) -> impl Iterator<Item = &'t Column> {
        numbers.iter().filter_map(|number| self.columns.get(number))
    }
}

impl Schema {
    pub async fn read(client: &Client, root: &str) -> Result<Schema> {
        client.batch_execute(BEGIN).await?;
        ensure!(
            !client.query(HAS_REGIONS, &[]).await?.is_empty(),
            "the database has no regions; add them with ALTER DATABASE ... PRIMARY REGION and ALTER DATABASE ... ADD REGION"
        );
        let mut tables = BTreeMap::new();
        for row in client.query(TABLES, &[]).await? {
            let table = Table { name: row.try_get(1)?, parameters: row.try_get(2)?, obstacle: row.try_get(3)?, ..Table::default() };
            tables.insert(row.try_get(0)?, table);
        }
        let found: Option<Oid> = client.query_one("SELECT to_regclass($1)::oid", &[&root]).await?.try_get(0)?;
        let root = found.filter(|oid| tables.contains_key(oid)).with_context(|| format!("table {root} does not exist"))?;
        let details: [(&str, AddDetail); 6] = [
            (COLUMNS, add_column),
            (SEQUENCES, add_sequence),
            (FOREIGN_KEYS, add_foreign_key),
            (UNIQUE_KEYS, add_unique_key),
            (USAGE, add_usage),
            (INSERTS, add_inserts),
        ];
        for (query, add) in details {
            for row in client.query(query, &[]).await? {
                tables.get_mut(&row.try_get(0)?).map_or(Ok(()), |table| add(table, &row))?;
            }
        }
        client.batch_execute("COMMIT").await?;
        // A key may refer to a partition.
        let known: Vec<Oid> = tables.keys().copied().collect();
        tables.values_mut().for_each(|table| table.foreign_keys.retain(|key| known.binary_search(&key.parent).is_ok()));
        Ok(Schema { root, tables })
    }
}

/// Adds a row, whose first column names a table, to that table.
type AddDetail = fn(&mut Table, &Row) -> Result<()>;

fn add_column(table: &mut Table, row: &Row) -> Result<()> {
    let column = Column { name: row.try_get(2)?, is_required: row.try_get(3)?, is_generated: row.try_get(4)?, is_random: row.try_get(5)? };
    table.columns.insert(row.try_get(1)?, column);
    Ok(())
}

fn add_sequence(table: &mut Table, row: &Row) -> Result<()> {
    table.sequences.insert(row.try_get(1)?, row.try_get(2)?);
    Ok(())
}

fn add_foreign_key(table: &mut Table, row: &Row) -> Result<()> {
    table.foreign_keys.push(ForeignKey {
        name: row.try_get(1)?,
        parent: row.try_get(2)?,
        columns: row.try_get(3)?,
        is_plain: row.try_get(4)?,
    });
    Ok(())
}

fn add_unique_key(table: &mut Table, row: &Row) -> Result<()> {
    table.unique_keys.push(UniqueKey { name: row.try_get(1)?, columns: row.try_get(2)?, is_primary: row.try_get(3)? });
    Ok(())
}

fn add_usage(table: &mut Table, row: &Row) -> Result<()> {
    (table.reads, table.writes) = (row.try_get(1)?, row.try_get(2)?);
    Ok(())
}

fn add_inserts(table: &mut Table, row: &Row) -> Result<()> {
    table.writes += row.try_get::<_, i64>(1)?;
    Ok(())
}
