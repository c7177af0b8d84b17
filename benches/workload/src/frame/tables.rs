//! The tables of a workload, told apart from other objects with the same names.
//!
//! A workload marks each table that it creates with a comment. Earlier releases did not, so a table without the mark is also the workload's own if
//! it has exactly the workload's columns, with their types, nullability and primary key, and no default. Nothing else is loaded, emptied or dropped.

use anyhow::{Context, Result, ensure};

use super::connect::Session;

const CREATE_TABLE: &str = "create table if not exists ";
const CREATE_INDEX: &str = "create index if not exists ";

/// The visible relations and types with one of these names: name, oid, kind, whether in the current schema, comment, and the table of an index.
const OBJECTS: &str = "select c.relname::text, c.oid, c.relkind::text, coalesce(n.nspname = current_schema(), false), \
    obj_description(c.oid, 'pg_class'), (select t.relname::text from pg_index i join pg_class t on t.oid = i.indrelid where i.indexrelid = c.oid) \
    from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.relname::text = any($1::text[]) and pg_table_is_visible(c.oid) \
    union all select t.typname::text, t.oid, 'type', true, null, null from pg_type t join pg_namespace n on n.oid = t.typnamespace \
    where t.typname::text = any($1::text[]) and t.typtype in ('d', 'e', 'r') and n.nspname = current_schema()";

/// The fields of [`Column`]. Placing a table by region adds a column, which does not count.
const COLUMNS: &str = "select a.attname::text, format_type(a.atttypid, a.atttypmod), a.attnotnull, a.atthasdef, \
    exists (select 1 from pg_constraint k where k.conrelid = a.attrelid and k.contype = 'p' and a.attnum = any(k.conkey)) \
    from pg_attribute a where a.attrelid = $1 and a.attnum > 0 and not a.attisdropped \
    and format_type(a.atttypid, a.atttypmod) not like '%crdb_internal_region' order by a.attnum";

/// The tables and indexes of one workload.
pub(crate) struct Schema<'a> {
    /// The workload's name on the command line.
    pub workload: &'static str,
    /// Each begins with [`CREATE_TABLE`] or [`CREATE_INDEX`].
    pub statements: &'a [&'a str],
}

/// An existing object with one of a workload's names.
struct Object {
    name: String,
    is_own: bool,
    is_index_name: bool,
    is_in_current_schema: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Column {
    name: String,
    /// As `format_type` spells it.
    sql_type: String,
    not_null: bool,
    has_default: bool,
    in_primary_key: bool,
}

impl Schema<'_> {
    /// Creates what is missing, in the current schema. Creates nothing if another object has one of the names.
    pub async fn create(&self, session: &Session) -> Result<()> {
        let mut objects = self.objects(session).await?;
        objects.retain(|object| object.is_in_current_schema);
        self.refuse_foreign(&objects)?;
        for statement in self.statements {
            let name = name_of(statement);
            if objects.iter().any(|object| object.name == name) {
                continue;
            }
            let sql = match statement.starts_with(CREATE_TABLE) {
                true => format!("{statement}; comment on table {name} is '{}'", self.mark()),
                false => (*statement).to_owned(),
            };
            session.client.batch_execute(&sql).await.with_context(|| format!("creating {name}"))?;
        }
        Ok(())
    }

    /// Fails if the name of one of the tables stands for another object.
    pub(crate) async fn ensure_own(&self, session: &Session) -> Result<()> {
        let mut objects = self.objects(session).await?;
        objects.retain(|object| !object.is_index_name);
        self.refuse_foreign(&objects)
    }

    /// Drops the workload's own tables, all or none, and names the objects that it keeps.
    pub(crate) async fn drop_own(&self, session: &Session) -> Result<()> {
        let mut own = Vec::new();
        for object in self.objects(session).await?.into_iter().filter(|object| !object.is_index_name) {
            if object.is_own {
                own.push(object.name);
            } else {
                eprintln!("kept {}: it is not a table of workload {}", object.name, self.workload);
            }
        }
        if !own.is_empty() {
            session.client.batch_execute(&format!("drop table {}", own.join(", "))).await.context("dropping the tables")?;
        }
        Ok(())
    }

    fn mark(&self) -> String {
        format!("Created by meridian workload {}", self.workload)
    }

    fn refuse_foreign(&self, objects: &[Object]) -> Result<()> {
        let foreign: Vec<&str> = objects.iter().filter(|object| !object.is_own).map(|object| object.name.as_str()).collect();
        ensure!(
            foreign.is_empty(),
            "workload {} needs names that other objects have: {}. Nothing was changed. Give it a database of its own: CREATE DATABASE, then --url or PGDATABASE",
            self.workload,
            foreign.join(", ")
        );
        Ok(())
    }

    async fn objects(&self, session: &Session) -> Result<Vec<Object>> {
        let names: Vec<&str> = self.statements.iter().map(|statement| name_of(statement)).collect();
        let rows = session.client.query(OBJECTS, &[&names]).await.context("looking for the workload's tables")?;
        let mut objects = Vec::new();
        for row in rows {
            let (name, kind): (String, String) = (row.try_get(0)?, row.try_get(2)?);
            let (comment, indexed_table): (Option<String>, Option<String>) = (row.try_get(4)?, row.try_get(5)?);
            let Some(statement) = self.statements.iter().find(|statement| name_of(statement) == name) else { continue };
            let is_index_name = statement.starts_with(CREATE_INDEX);
            let is_own = if is_index_name {
                indexed_table.is_some_and(|table| statement.contains(&format!(" on {table} (")))
            } else {
                matches!(kind.as_str(), "r" | "p")
                    && (comment == Some(self.mark()) || stored_columns(session, row.try_get(1)?).await? == declared_columns(statement))
            };
            objects.push(Object { name, is_own, is_index_name, is_in_current_schema: row.try_get(3)? });
        }
        Ok(objects)
    }
}

/// The table or index that a statement creates.
fn name_of(statement: &str) -> &str {
    statement.trim_start_matches(CREATE_TABLE).trim_start_matches(CREATE_INDEX).split(' ').next().unwrap_or_default()
}

async fn stored_columns(session: &Session, table: u32) -> Result<Vec<Column>> {
    let mut columns = Vec::new();
    for row in session.client.query(COLUMNS, &[&table]).await.context("reading the columns of a table")? {
        columns.push(Column {
            name: row.try_get(0)?,
            sql_type: row.try_get(1)?,
            not_null: row.try_get(2)?,
            has_default: row.try_get(3)?,
            in_primary_key: row.try_get(4)?,
        });
    }
    Ok(columns)
}

/// The columns in one of this crate's statements, where a comma and a blank separate columns and a composite key comes last.
fn declared_columns(statement: &str) -> Vec<Column> {
    let body = statement.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')')).unwrap_or_default();
    let (columns, key) = body.split_once(", primary key (").unwrap_or((body, ""));
    let column = |definition: &str| {
        let mut words = definition.split(' ');
        let (name, sql_type) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let in_primary_key = definition.ends_with(" primary key") || key.trim_end_matches(')').split(", ").any(|part| part == name);
        let not_null = in_primary_key || definition.ends_with(" not null");
        Column { name: name.to_owned(), sql_type: standard_type(sql_type), not_null, has_default: false, in_primary_key }
    };
    columns.split(", ").map(column).collect()
}

/// A type as `format_type` spells it.
fn standard_type(declared: &str) -> String {
    let (name, modifier) = declared.split_at(declared.find('(').unwrap_or(declared.len()));
    let name = match name {
        "int" => "integer",
        "int8" => "bigint",
        "char" => "character",
        "varchar" => "character varying",
        "decimal" => "numeric",
        "timestamp" => "timestamp without time zone",
        other => other,
    };
    format!("{name}{modifier}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_gives_its_name_and_columns() {
        let statement = "create table if not exists t (a int, b decimal(4,2) not null, c char(2), d int8, primary key (a, d))";
        assert_eq!((name_of(statement), name_of("create index if not exists i on t (b)")), ("t", "i"));
        let columns = declared_columns(statement);
        let found: Vec<_> = columns.iter().map(|c| (c.name.as_str(), c.sql_type.as_str(), c.not_null, c.in_primary_key)).collect();
        let expected = [
            ("a", "integer", true, true),
            ("b", "numeric(4,2)", true, false),
            ("c", "character(2)", false, false),
            ("d", "bigint", true, true),
        ];
        assert_eq!(found, expected);
    }
}
