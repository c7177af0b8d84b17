//! Changes of the publisher as statements here. Columns are matched by name, and the others get their defaults.

use std::fmt::Write;

use bytes::Bytes;

use crate::catalog::descriptor::{ColumnDescriptor, Identity, IndexDescriptor, IndexState, Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::check::columns;
use crate::types::{DataType, format_type};
use meridian_sql_logical_replication::pgoutput::{FULL_IDENTITY, Relation, Value};
use meridian_sql_logical_replication::publisher::local_table;

/// Characters of a value that an error quotes.
const QUOTED_CHARS_MAX: usize = 64;
/// Types whose equal values have the same text. Where all columns identify a row, those of other types are compared as text.
const COMPARED_DIRECTLY: [DataType; 8] = [
    DataType::INT2,
    DataType::INT4,
    DataType::INT8,
    DataType::TEXT,
    DataType::UUID,
    DataType::DATE,
    DataType::TIMESTAMP,
    DataType::TIMESTAMPTZ,
];

/// Types whose modifier rounds a value, or changes its text.
const ROUNDED: [DataType; 6] =
    [DataType::NUMERIC, DataType::TIME, DataType::TIMETZ, DataType::TIMESTAMP, DataType::TIMESTAMPTZ, DataType::INTERVAL];

/// A statement with its parameters.
#[derive(Default)]
pub(super) struct Statement {
    pub sql: String,
    pub types: Vec<u32>,
    pub values: Vec<Option<Bytes>>,
}

impl Statement {
    fn parameter(&mut self, column: &TargetColumn, value: &Value) {
        self.types.push(column.ty.0);
        self.values.push(if let Value::Text(text) = value { Some(text.clone()) } else { None });
        let _ = write!(self.sql, "${}{}", self.values.len(), column.rounding);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Insert,
    Update,
    Delete,
}

/// What the changes that share a statement have in common. Columns are named by their places.
#[derive(PartialEq, Eq)]
pub(super) struct Shape {
    pub operation: Operation,
    pub key: Vec<usize>,
    pub written: Vec<usize>,
}

struct TargetColumn {
    quoted: String,
    ty: DataType,
    /// The cast that makes a sent value equal to the stored one, or nothing.
    rounding: String,
    /// Rows are found by it.
    is_key: bool,
    is_generated: bool,
    /// `GENERATED ALWAYS AS IDENTITY`, which no UPDATE may set.
    is_fixed: bool,
}

/// The table that gets the changes of one relation of the publisher.
pub(super) struct Target {
    /// With its schema, quoted.
    pub name: String,
    /// `ONLY `, unless it is partitioned.
    pub only: &'static str,
    /// In the publisher's order.
    columns: Vec<TargetColumn>,
    /// The quoted names of the stored columns that the publisher does not send.
    own_columns: Vec<String>,
    /// Several rows may have the same key.
    has_duplicates: bool,
    /// An index here guarantees that they do not. Only then does a count of updated rows show that none is missing.
    has_unique_key: bool,
    /// A row trigger fires for its changes, and may read any table.
    pub has_triggers: bool,
}

fn rounding(column: &ColumnDescriptor) -> String {
    let is_rounded = column.typmod >= 0 && ROUNDED.contains(&column.ty.element().unwrap_or(column.ty));
    if is_rounded { format!("::{}", format_type(column.ty, column.typmod)) } else { String::new() }
}

fn has_unique_key(table: &TableDescriptor, columns: &[TargetColumn]) -> bool {
    let is_key = |name: &str| columns.iter().any(|column| column.is_key && column.quoted == quote(name));
    let is_enforced = |index: &&IndexDescriptor| {
        index.unique && index.state == IndexState::Public && index.predicate.is_none() && index.deferrable.is_none()
    };
    let mut indexes = table.all_indexes().filter(is_enforced);
    indexes.any(|index| index.declared().iter().all(|key| table.column(key.column).is_some_and(|column| is_key(&column.name))))
}

fn has_replica_triggers(catalog: &CatalogSnapshot, root: &RelationDescriptor) -> bool {
    let leaves = root.partitioned.iter().flat_map(|partitioned| partitioned.leaves());
    let partitions = leaves.filter_map(|(_, part)| catalog.relations.get(&part.relation)).map(|partition| &**partition);
    partitions.chain([root]).flat_map(|table| &table.triggers.list).any(|trigger| trigger.for_each_row && trigger.is_enabled(true))
}

impl Target {
    pub fn of(catalog: &CatalogSnapshot, database: Oid, remote: &Relation) -> Result<Target> {
        let local = local_table(catalog, database, &remote.schema, &remote.name)?;
        let root = local.partition.as_ref().and_then(|of| catalog.relations.get(&of.table)).map_or(local, |root| root);
        let key = root.table().and_then(|table| Some((table, table.primary_key().filter(|index| index.deferrable.is_none())?)));
        let key: Option<Vec<&String>> =
            key.and_then(|(table, index)| index.declared().iter().map(|key| Some(&table.column(key.column)?.name)).collect());
        let is_sent = |name: &&String| remote.columns.iter().any(|column| column.name == **name);
        let own_key = key.filter(|key| remote.identity == FULL_IDENTITY && key.iter().all(is_sent));
        let column = |sent: &meridian_sql_logical_replication::pgoutput::Column| {
            let Some(found) = columns(local).iter().find(|column| column.name == sent.name && column.has_name()) else {
                let message =
                    format!("logical replication target table \"{}.{}\" has no column \"{}\"", remote.schema, remote.name, sent.name);
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
            };
            let is_key = own_key.as_ref().map_or(sent.is_key, |key| key.contains(&&sent.name));
            let (is_generated, is_fixed) = (found.generated.is_some(), found.identity == Some(Identity::Always));
            Ok(TargetColumn { quoted: quote(&found.name), ty: found.ty, rounding: rounding(found), is_key, is_generated, is_fixed })
        };
        let own = columns(local).iter().filter(|column| column.has_name() && !column.hidden && column.generated.is_none());
        let sent: Vec<TargetColumn> = remote.columns.iter().map(column).collect::<Result<_>>()?;
        Ok(Target {
            own_columns: own.map(|column| &column.name).filter(|name| !is_sent(name)).map(|name| quote(name)).collect(),
            name: format!("{}.{}", quote(&remote.schema), quote(&remote.name)),
            only: if root.partitioned.is_some() { "" } else { "ONLY " },
            has_unique_key: root.table().is_some_and(|table| has_unique_key(table, &sent)),
            columns: sent,
            has_duplicates: remote.identity == FULL_IDENTITY && own_key.is_none(),
            has_triggers: has_replica_triggers(catalog, root),
        })
    }

    fn zip<'r>(&'r self, row: &'r [Value]) -> Result<impl Iterator<Item = (&'r TargetColumn, &'r Value)> + Clone> {
        if row.len() != self.columns.len() {
            return Err(SqlError::new(
                SqlState::PROTOCOL_VIOLATION,
                format!("the publisher has sent a row of another width for {}", self.name),
            ));
        }
        Ok(self.columns.iter().zip(row))
    }

    pub fn insert(&self, new: &[Value]) -> Result<Statement> {
        let written = self.zip(new)?.filter(|(column, _)| !column.is_generated);
        // A row filter turns an update into an insert.
        if written.clone().any(|(_, value)| *value == Value::Unchanged) {
            let error = SqlError::new(SqlState::DATA_CORRUPTED, "the publisher has sent a new row without one of its large values");
            return Err(error.hint("Set REPLICA IDENTITY FULL on a published table with a row filter."));
        }
        let names: Vec<&str> = written.clone().map(|(column, _)| column.quoted.as_str()).collect();
        if names.is_empty() {
            return Ok(Statement { sql: format!("INSERT INTO {} DEFAULT VALUES", self.name), ..Statement::default() });
        }
        let sql = format!("INSERT INTO {} ({}) OVERRIDING SYSTEM VALUE VALUES (", self.name, names.join(", "));
        let mut statement = Statement { sql, ..Statement::default() };
        for (at, (column, value)) in written.enumerate() {
            statement.sql.push_str(if at == 0 { "" } else { ", " });
            statement.parameter(column, value);
        }
        statement.sql.push(')');
        Ok(statement)
    }

    /// `old` has the key. `None`: there is no column that an UPDATE may set, or it would have to set a fixed key.
    pub fn update(&self, old: &[Value], new: &[Value]) -> Result<Option<Statement>> {
        let mut statement = Statement { sql: format!("UPDATE {}{} SET ", self.only, self.name), ..Statement::default() };
        let is_kept = |column: &TargetColumn, old: &Value, new: &Value| *new == Value::Unchanged || column.is_key && old == new;
        let changed = self.zip(new)?.zip(old).filter(|((column, new), old)| !column.is_generated && !is_kept(column, old, new));
        let (fixed, set): (Vec<_>, Vec<_>) = changed.map(|(changed, _)| changed).partition(|(column, _)| column.is_fixed);
        if set.is_empty() || fixed.iter().any(|(column, _)| column.is_key) {
            return Ok(None);
        }
        for (at, (column, value)) in set.into_iter().enumerate() {
            statement.sql.extend([if at == 0 { "" } else { ", " }, &column.quoted, " = "]);
            statement.parameter(column, value);
        }
        self.put_condition(&mut statement, old)?;
        // If one of these has changed, the row is not found, and the caller replaces it.
        for (column, value) in fixed {
            statement.sql.extend([" AND ", &column.quoted, " = "]);
            statement.parameter(column, value);
        }
        Ok(Some(statement))
    }

    /// The shape of a change. `None`: it needs a statement of its own.
    pub fn shape(&self, old: Option<&[Value]>, new: Option<&[Value]>) -> Option<Shape> {
        if self.has_triggers || old.into_iter().chain(new).any(|row| row.len() != self.columns.len()) {
            return None;
        }
        let places = |has: &dyn Fn(usize, &TargetColumn) -> bool| -> Vec<usize> {
            self.columns.iter().enumerate().filter(|(at, column)| has(*at, column)).map(|(at, _)| at).collect()
        };
        let Some(old) = old else {
            let written = places(&|_, column| !column.is_generated);
            let is_whole = !written.is_empty() && !new?.contains(&Value::Unchanged);
            return is_whole.then_some(Shape { operation: Operation::Insert, key: Vec::new(), written });
        };
        let key = places(&|_, column| column.is_key);
        let is_kept = |at: &usize| matches!(old[*at], Value::Text(_)) && new.is_none_or(|new| new[*at] == old[*at]);
        if self.has_duplicates || key.is_empty() || !key.iter().all(is_kept) {
            return None;
        }
        let Some(new) = new else { return Some(Shape { operation: Operation::Delete, key, written: Vec::new() }) };
        let written = places(&|at, column| !column.is_key && !column.is_generated && new[at] != Value::Unchanged);
        let may_set = self.has_unique_key && !written.is_empty() && written.iter().all(|at| !self.columns[*at].is_fixed);
        may_set.then_some(Shape { operation: Operation::Update, key, written })
    }

    /// One statement for changes of this shape. It changes as many rows as it is given.
    pub fn change_rows(&self, shape: &Shape, rows: &[Vec<Value>]) -> Result<Statement> {
        match (shape.operation, rows) {
            (Operation::Insert, [row]) => return self.insert(row),
            (Operation::Update, [row]) => return self.update(row, row)?.ok_or_else(|| SqlError::internal("an update sets no column")),
            (Operation::Delete, [row]) => return self.delete(row),
            _ => {}
        }
        let mut statement = Statement::default();
        for (n, row) in rows.iter().enumerate() {
            statement.sql.push_str(if n == 0 { "VALUES (" } else { "), (" });
            for (n, at) in shape.key.iter().chain(&shape.written).enumerate() {
                statement.sql.push_str(if n == 0 { "" } else { ", " });
                statement.parameter(&self.columns[*at], &row[*at]);
            }
        }
        let pairs = |places: &[usize], table: &str, first: usize, separator: &str| {
            let pair = |(at, n): (&usize, usize)| format!("{table}{} = sent.column{n}", self.columns[*at].quoted);
            places.iter().zip(first..).map(pair).collect::<Vec<_>>().join(separator)
        };
        let (name, only, values, matches) = (&self.name, self.only, &statement.sql, pairs(&shape.key, "stored.", 1, " AND "));
        statement.sql = match shape.operation {
            Operation::Insert => {
                let names: Vec<&str> = shape.written.iter().map(|at| self.columns[*at].quoted.as_str()).collect();
                format!("INSERT INTO {name} ({}) OVERRIDING SYSTEM VALUE {values})", names.join(", "))
            }
            Operation::Update => {
                let assignments = pairs(&shape.written, "", shape.key.len() + 1, ", ");
                format!("UPDATE {only}{name} stored SET {assignments} FROM ({values})) sent WHERE {matches}")
            }
            Operation::Delete => format!("DELETE FROM {only}{name} stored USING ({values})) sent WHERE {matches}"),
        };
        Ok(statement)
    }

    pub(crate) fn has_fixed_columns(&self) -> bool {
        self.columns.iter().any(|column| column.is_fixed)
    }

    /// Updates a row by deleting and inserting it, since only an INSERT can give a fixed column a value.
    pub fn replace(&self, old: &[Value], new: &[Value]) -> Result<Statement> {
        let mut statement = self.delete(old)?;
        let (kept, sent): (Vec<_>, Vec<_>) =
            self.zip(new)?.filter(|(column, _)| !column.is_generated).partition(|(_, value)| **value == Value::Unchanged);
        let kept: Vec<&str> = kept.iter().map(|(column, _)| &column.quoted).chain(&self.own_columns).map(String::as_str).collect();
        let names: Vec<&str> = kept.iter().copied().chain(sent.iter().map(|(column, _)| column.quoted.as_str())).collect();
        let insert = format!("INSERT INTO {} ({}) OVERRIDING SYSTEM VALUE SELECT {}", self.name, names.join(", "), kept.join(", "));
        statement.sql = format!("WITH deleted AS ({} RETURNING *) {insert}", statement.sql);
        for (at, (column, value)) in sent.into_iter().enumerate() {
            statement.sql.push_str(if at == 0 && kept.is_empty() { "" } else { ", " });
            statement.parameter(column, value);
        }
        statement.sql.push_str(" FROM deleted");
        Ok(statement)
    }

    pub fn delete(&self, old: &[Value]) -> Result<Statement> {
        let mut statement = Statement { sql: format!("DELETE FROM {}{}", self.only, self.name), ..Statement::default() };
        self.put_condition(&mut statement, old).map(|()| statement)
    }

    fn put_condition(&self, statement: &mut Statement, old: &[Value]) -> Result<()> {
        if !self.has_duplicates && !self.columns.iter().any(|column| column.is_key) {
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("the publisher sends no key for {}", self.name)));
        }
        if self.has_duplicates {
            statement.sql.extend([" WHERE ctid = (SELECT ctid FROM ", self.only, &self.name]);
        }
        statement.sql.push_str(" WHERE true");
        for (column, value) in self.zip(old)?.filter(|(column, _)| column.is_key) {
            let cast = if self.has_duplicates && !COMPARED_DIRECTLY.contains(&column.ty) { "::text" } else { "" };
            match value {
                Value::Text(_) | Value::Binary(_) => {
                    statement.sql.extend([" AND ", &column.quoted, cast, " = "]);
                    statement.parameter(column, value);
                    statement.sql.push_str(cast);
                }
                Value::Null => statement.sql.extend([" AND ", &column.quoted, cast, " IS NULL"]),
                Value::Unchanged => {
                    return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "the publisher has left out a column of a key"));
                }
            }
        }
        statement.sql.push_str(if self.has_duplicates { " LIMIT 1)" } else { "" });
        Ok(())
    }

    /// `(id)=(7)`: the key of a row, or all of it if there is none.
    pub fn describe(&self, row: &[Value]) -> String {
        let has_key = self.columns.iter().any(|column| column.is_key);
        let shown = |value: &Value| match value {
            Value::Text(text) => String::from_utf8_lossy(text).chars().take(QUOTED_CHARS_MAX).collect(),
            _ => "null".to_owned(),
        };
        let key = self.columns.iter().zip(row).filter(|(column, _)| column.is_key || !has_key);
        let (names, values): (Vec<&str>, Vec<String>) = key.map(|(column, value)| (column.quoted.as_str(), shown(value))).unzip();
        format!("({})=({})", names.join(", "), values.join(", "))
    }
}
