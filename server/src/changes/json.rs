//! Messages of `pgoutput` as JSON lines.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use meridian_sql::logical_replication::pgoutput::{Column, Lsn, Message, Relation, Value};
use meridian_sql::types::DataType;
use serde_json::{Map, Value as Json, json};

/// 2000-01-01 in microseconds since 1970.
const POSTGRES_EPOCH_MICROS: i64 = 946_684_800_000_000;

/// Follows the relations and transactions of one connection.
#[derive(Default)]
pub(super) struct Formatter {
    /// The values of `--table`; empty: all.
    tables: Vec<String>,
    relations: BTreeMap<u32, Relation>,
    commit: Lsn,
    time: String,
    /// Lines of the open transaction so far.
    count: u64,
}

/// Numbers keep their digits. What JSON has no form for, such as NaN, is a string like the values of all other types.
fn json_value(column: &Column, text: &[u8]) -> Json {
    let parsed = match DataType(column.ty) {
        DataType::BOOL => Some(Json::Bool(text == b"t")),
        DataType::INT2 | DataType::INT4 | DataType::INT8 | DataType::FLOAT4 | DataType::FLOAT8 | DataType::NUMERIC => {
            serde_json::from_slice(text).ok()
        }
        DataType::JSON | DataType::JSONB => serde_json::from_slice(text).ok(),
        _ => None,
    };
    parsed.unwrap_or_else(|| Json::String(String::from_utf8_lossy(text).into_owned()))
}

fn json_row(relation: &Relation, values: &[Value], only_key: bool) -> Json {
    let columns = relation.columns.iter().zip(values).filter(|(column, _)| column.is_key || !only_key);
    let fields = columns.filter_map(|(column, value)| match value {
        Value::Text(text) => Some((column.name.clone(), json_value(column, text))),
        Value::Null => Some((column.name.clone(), Json::Null)),
        _ => None,
    });
    Json::Object(fields.collect())
}

impl Formatter {
    pub fn new(tables: &[String]) -> Self {
        Formatter { tables: tables.to_vec(), ..Formatter::default() }
    }

    /// The lines for a message.
    pub fn lines(&mut self, message: Message) -> Result<Vec<Json>> {
        let mut lines = Vec::new();
        match message {
            Message::Relation(relation) => drop(self.relations.insert(relation.id, relation)),
            Message::Begin(commit, micros, _) => {
                let time = jiff::Timestamp::from_microsecond(micros.saturating_add(POSTGRES_EPOCH_MICROS))?;
                (self.commit, self.time, self.count) = (commit, time.to_string(), 0);
            }
            Message::Commit(_, end, _) if self.count > 0 => {
                lines.push(json!({"op": "commit", "lsn": self.commit.to_string(), "time": self.time, "changes": self.count, "position": end.to_string()}));
            }
            Message::Insert(relation, new) => lines.extend(self.line("insert", relation, None, Some(&new))?),
            Message::Update(relation, old, new) => {
                lines.extend(self.line("update", relation, old.as_ref().map(|old| &old.values[..]), Some(&new))?)
            }
            Message::Delete(relation, old) => lines.extend(self.line("delete", relation, Some(&old.values), None)?),
            Message::Truncate(relations, ..) => {
                for relation in relations {
                    lines.extend(self.line("truncate", relation, None, None)?);
                }
            }
            _ => {}
        }
        Ok(lines)
    }

    fn line(&mut self, operation: &str, relation: u32, old: Option<&[Value]>, new: Option<&[Value]>) -> Result<Option<Json>> {
        let relation = self.relations.get(&relation).context("the server has sent a change of an unknown relation")?;
        let is_named = |table: &String| *table == relation.name || table.split_once('.') == Some((&relation.schema, &relation.name));
        if !self.tables.is_empty() && !self.tables.iter().any(is_named) {
            return Ok(None);
        }
        self.count += 1;
        let head = [
            ("op", operation),
            ("schema", &relation.schema),
            ("table", &relation.name),
            ("lsn", &self.commit.to_string()),
            ("time", &self.time),
        ];
        let mut line: Map<String, Json> = head.into_iter().map(|(name, value)| (name.to_owned(), value.into())).collect();
        line.insert("index".into(), self.count.into());
        line.extend(old.or(new).map(|row| ("key".to_owned(), json_row(relation, row, true))));
        line.extend(new.map(|row| ("row".to_owned(), json_row(relation, row, false))));
        let unchanged = relation.columns.iter().zip(new.unwrap_or_default()).filter(|(_, value)| **value == Value::Unchanged);
        let unchanged: Vec<&str> = unchanged.map(|(column, _)| column.name.as_str()).collect();
        line.extend((!unchanged.is_empty()).then(|| ("unchanged".to_owned(), unchanged.into())));
        Ok(Some(Json::Object(line)))
    }
}
