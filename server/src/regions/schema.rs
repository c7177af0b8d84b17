//! Reads what the placement depends on from the system catalogs.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use tokio_postgres::{Client, Row};

use super::statements::{Statement, accesses};

pub(super) type Oid = u32;

const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL application_name = pg_dump; SET LOCAL dump_localities = off";
/// A dump without localities shows the hidden region columns only if a definition names one.
const IS_REGION_COLUMN_NAMED: &str = "SELECT EXISTS (SELECT FROM pg_attribute WHERE attname = 'crdb_region')";
/// The system catalogs show localities only with this setting.
const SHOW_LOCALITIES: &str = "SET LOCAL dump_localities = on";
const DATABASE: &str = "\
SELECT quote_ident(current_database()::text), count(*) FROM pg_enum e JOIN pg_type t ON t.oid = e.enumtypid WHERE t.typname = 'crdb_internal_region'";
const TABLES: &str = "\
SELECT c.oid, c.oid::regclass::text, coalesce(c.reloptions, '{}'),
       CASE WHEN c.relkind = 'p' THEN 'it is partitioned'
            WHEN c.oid IN (SELECT inhparent FROM pg_inherits UNION ALL SELECT inhrelid FROM pg_inherits) THEN 'it uses inheritance'
            WHEN c.oid IN (SELECT conrelid FROM pg_constraint WHERE contype = 'x' OR contype IN ('p', 'u') AND condeferrable)
            THEN 'it has an EXCLUDE constraint or a DEFERRABLE key' END,
       c.relname::text
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema')";
const COLUMNS: &str = "\
SELECT a.attrelid, a.attnum, a.attname::text, a.attnotnull, a.attgenerated <> '',
       coalesce(pg_get_expr(d.adbin, d.adrelid) ~ '(gen_random_uuid|unique_rowid|uuid_generate_v4)[(][)]$', false),
       a.atttypid::regtype::text IN ('text', 'character varying', 'character')
FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum WHERE a.attnum > 0 AND NOT a.attisdropped";
const SEQUENCES: &str = "\
SELECT d.refobjid, d.refobjsubid::int2, s.seqincrement = 1 AND NOT s.seqcycle
FROM pg_sequence s JOIN pg_depend d ON d.objid = s.seqrelid AND d.classid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')";
const FOREIGN_KEYS: &str = "\
SELECT conrelid, conname::text, confrelid, conkey, convalidated AND pg_get_constraintdef(oid) !~ ', PERIOD '
FROM pg_constraint WHERE contype = 'f' ORDER BY conkey";
const UNIQUE_KEYS: &str = "\
SELECT indrelid, indexrelid::regclass::text, (string_to_array(indkey::text, ' ')::int2[])[1:indnkeyatts], indisprimary
FROM pg_index WHERE indisunique ORDER BY 2";
const USAGE: &str = "SELECT relid, coalesce(seq_scan, 0) + coalesce(idx_scan, 0), n_tup_upd + n_tup_del FROM pg_stat_user_tables";
/// Inserts count by statement, so that loading a table does not make it a busy one.
const INSERTS: &str = r#"
SELECT coalesce(to_regclass(substring(query FROM '(?i)INSERT\s+INTO\s+((?:(?:"[^"]+"|\w+)\.)?(?:"[^"]+"|\w+))'))::oid, 0::oid), sum(calls)::int8
FROM meridian_statement_statistics WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) GROUP BY 1"#;
const STATEMENTS: &str = "\
SELECT plan, calls::int8, rows::int8 FROM meridian_statement_statistics
WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) AND plan IS NOT NULL AND calls > 0";

#[derive(Debug, Default)]
pub(super) struct Schema {
    /// As SQL.
    pub database: String,
    pub regions: usize,
    /// The database's mode.
    pub local_reads: String,
    /// A view, a key or another definition names a hidden region column.
    pub is_region_column_named: bool,
    pub root: Option<Oid>,
    pub tables: BTreeMap<Oid, Table>,
    pub statements: Vec<Statement>,
}

#[derive(Debug, Default)]
pub(super) struct Table {
    /// As SQL.
    pub name: String,
    /// Without schema and quotes.
    pub bare_name: String,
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
    pub is_text: bool,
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

    /// The names of columns, for a message.
    pub fn names(&self, numbers: &[i16]) -> String {
        let name = |number: &i16| self.columns.get(number).map_or("an expression", |column| &column.name);
        numbers.iter().map(name).collect::<Vec<_>>().join(", ")
    }

    /// Whether it is by row, with the hidden region column.
    pub fn has_hidden_regions(&self) -> bool {
        self.parameter("locality_column").is_some_and(|column| self.parameter("hidden_column") == Some(column))
    }

    /// Whether it has sequences, which can be regional, and its owner has not refused that.
    pub fn can_have_regional_sequences(&self) -> bool {
        let is_off = |value: &str| ["of", "f", "n", "0"].iter().any(|no| value.to_lowercase().starts_with(no));
        !self.parameter("regional_sequences").is_some_and(is_off)
            && !self.sequences.is_empty()
            && self.sequences.values().all(|can_be_regional| *can_be_regional)
    }
}

impl Schema {
    pub async fn read(client: &Client, root: Option<&str>) -> Result<Schema> {
        client.batch_execute(BEGIN).await?;
        let is_region_column_named = client.query_one(IS_REGION_COLUMN_NAMED, &[]).await?.try_get(0)?;
        client.batch_execute(SHOW_LOCALITIES).await?;
        let row = client.query_one(DATABASE, &[]).await?;
        let (database, regions) = (row.try_get(0)?, usize::try_from(row.try_get::<_, i64>(1)?)?);
        ensure!(
            regions > 0,
            "the database has no regions; add them with ALTER DATABASE ... PRIMARY REGION and ALTER DATABASE ... ADD REGION"
        );
        let mode: Option<String> = client.query_one("SELECT current_setting('local_reads', true)", &[]).await?.try_get(0)?;
        let local_reads = mode.context("the server has no setting local_reads; upgrade the cluster first")?;
        let tables = read_tables(client).await?;
        let mut schema = Schema { database, regions, local_reads, is_region_column_named, tables, ..Schema::default() };
        if let Some(root) = root {
            let found: Option<Oid> = client.query_one("SELECT to_regclass($1)::oid", &[&root]).await?.try_get(0)?;
            schema.root =
                Some(found.filter(|oid| schema.tables.contains_key(oid)).with_context(|| format!("table {root} does not exist"))?);
        }
        for row in client.query(STATEMENTS, &[]).await? {
            schema.statements.push(Statement { accesses: accesses(row.try_get(0)?), calls: row.try_get(1)?, rows: row.try_get(2)? });
        }
        client.batch_execute("COMMIT").await?;
        Ok(schema)
    }
}

async fn read_tables(client: &Client) -> Result<BTreeMap<Oid, Table>> {
    let mut tables = BTreeMap::<Oid, Table>::new();
    for row in client.query(TABLES, &[]).await? {
        let (name, bare_name) = (row.try_get(1)?, row.try_get(4)?);
        let table = Table { name, bare_name, parameters: row.try_get(2)?, obstacle: row.try_get(3)?, ..Table::default() };
        tables.insert(row.try_get(0)?, table);
    }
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
    // A key may refer to a partition.
    let known: Vec<Oid> = tables.keys().copied().collect();
    tables.values_mut().for_each(|table| table.foreign_keys.retain(|key| known.binary_search(&key.parent).is_ok()));
    Ok(tables)
}

/// Adds a row, whose first column names a table, to that table.
type AddDetail = fn(&mut Table, &Row) -> Result<()>;

fn add_column(table: &mut Table, row: &Row) -> Result<()> {
    let column = Column {
        name: row.try_get(2)?,
        is_required: row.try_get(3)?,
        is_generated: row.try_get(4)?,
        is_random: row.try_get(5)?,
        is_text: row.try_get(6)?,
    };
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
