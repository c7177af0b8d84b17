//! A change of the publisher as a statement here. Columns are matched by name, and the others get their defaults.

use std::fmt::Write;

use bytes::Bytes;

use super::super::pgoutput::{FULL_IDENTITY, Relation, Value};
use super::publisher::local_table;
use crate::catalog::descriptor::{Identity, Oid};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::check::columns;
use crate::types::DataType;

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
        let _ = write!(self.sql, "${}", self.values.len());
    }
}

struct TargetColumn {
    quoted: String,
    ty: DataType,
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
        let column = |sent: &super::super::pgoutput::Column| {
            let Some(found) = columns(local).iter().find(|column| column.name == sent.name && column.has_name()) else {
                let message =
                    format!("logical replication target table \"{}.{}\" has no column \"{}\"", remote.schema, remote.name, sent.name);
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
            };
            let is_key = own_key.as_ref().map_or(sent.is_key, |key| key.contains(&&sent.name));
            let (is_generated, is_fixed) = (found.generated.is_some(), found.identity == Some(Identity::Always));
            Ok(TargetColumn { quoted: quote(&found.name), ty: found.ty, is_key, is_generated, is_fixed })
        };
        let own = columns(local).iter().filter(|column| column.has_name() && !column.hidden && column.generated.is_none());
        Ok(Target {
            own_columns: own.map(|column| &column.name).filter(|name| !is_sent(name)).map(|name| quote(name)).collect(),
            name: format!("{}.{}", quote(&remote.schema), quote(&remote.name)),
            only: if root.partitioned.is_some() { "" } else { "ONLY " },
            columns: remote.columns.iter().map(column).collect::<Result<_>>()?,
            has_duplicates: remote.identity == FULL_IDENTITY && own_key.is_none(),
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

    pub fn has_fixed_columns(&self) -> bool {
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
                Value::Text(_) => {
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
