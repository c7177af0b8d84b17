//! The domains, range types and composite types that columns are made of. Their parts are checked like columns of the parts' types.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use tokio_postgres::{Client, SimpleQueryMessage, SimpleQueryRow};

use super::elements::element_type;
use super::types::Family;

/// What a user's type is made of. Types are named as in SQL, with their modifiers.
#[derive(Clone, Debug)]
pub(crate) enum UserType {
    /// A domain over this type.
    Domain(String),
    /// A range or multirange type with bounds of this type.
    Range(String),
    /// A composite type: the name and the type of each field.
    Composite(Vec<(String, String)>),
}

/// Users' types by name.
#[derive(Clone, Debug, Default)]
pub(crate) struct UserTypes(pub BTreeMap<String, UserType>);

impl UserTypes {
    /// Asks the server for a type and for all types in it.
    pub async fn load(&mut self, client: &Client, sql: &str) -> Result<()> {
        let mut pending = vec![sql.to_owned()];
        while let Some(sql) = pending.pop() {
            let name = sql.trim_end_matches("[]").trim_end();
            if Family::of(name) != Family::Other || self.0.contains_key(name) {
                continue;
            }
            let Some(found) = describe(client, name).await.with_context(|| format!("looking for type {name}"))? else { continue };
            match &found {
                UserType::Domain(part) | UserType::Range(part) => pending.push(part.clone()),
                UserType::Composite(fields) => pending.extend(fields.iter().map(|(_, sql)| sql.clone())),
            }
            self.0.insert(name.to_owned(), found);
        }
        Ok(())
    }

    /// The type without domains around it, which decides what is rounded.
    pub fn base<'t>(&'t self, mut sql: &'t str) -> &'t str {
        while let Some(UserType::Domain(base)) = self.0.get(sql) {
            sql = base;
        }
        sql
    }

    /// The base type of the elements of an array type, or of the bounds of a range type.
    pub fn element<'t>(&'t self, sql: &'t str) -> Option<&'t str> {
        let element = if let Some(UserType::Range(bound)) = self.0.get(sql) { bound } else { element_type(sql)? };
        Some(self.base(element))
    }

    /// The name and the base type of each field of a composite type. Other types have none.
    pub fn fields<'t>(&'t self, sql: &str) -> impl Iterator<Item = (&'t str, &'t str)> + use<'t> {
        let fields = if let Some(UserType::Composite(fields)) = self.0.get(sql) { &fields[..] } else { &[] };
        fields.iter().map(|(name, sql)| (name.as_str(), self.base(sql)))
    }
}

async fn describe(client: &Client, name: &str) -> Result<Option<UserType>> {
    let literal = name.replace('\'', "''");
    let sql = format!(
        "SELECT t.typtype, format_type(t.typbasetype, t.typtypmod), \
                (SELECT format_type(rngsubtype, NULL) FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid)), \
                a.attname, format_type(a.atttypid, a.atttypmod) \
         FROM pg_type t LEFT JOIN pg_attribute a ON a.attrelid = t.typrelid AND a.attnum > 0 AND NOT a.attisdropped \
         WHERE t.oid = to_regtype('{literal}') AND t.typnamespace <> 'pg_catalog'::regnamespace ORDER BY a.attnum"
    );
    let messages = client.simple_query(&sql).await?;
    let rows: Vec<&SimpleQueryRow> =
        messages.iter().filter_map(|message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None }).collect();
    let text = |row: &SimpleQueryRow, at: usize| row.get(at).map(str::to_owned);
    Ok(rows.first().and_then(|first| match first.get(0)? {
        "d" => text(first, 1).map(UserType::Domain),
        "r" | "m" => text(first, 2).map(UserType::Range),
        "c" => Some(UserType::Composite(rows.iter().filter_map(|row| text(row, 3).zip(text(row, 4))).collect())),
        _ => None,
    }))
}
