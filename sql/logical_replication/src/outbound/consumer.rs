//! The session that reads changes, and what its options select.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_sql_ddl::boolean_option;

use super::super::pgoutput::Value;
use super::syntax::{self, Options};
use crate::Streams;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::replication::Definitions;
use crate::catalog::replication::recording::{SlotTables, TableNames};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::SessionView;
use crate::types::{DataType, Datum, Io, limits, to_text, write_binary};

/// Changes which tables the writers record. That is a schema change, and needs a session.
pub trait RecordedTables: Send + Sync {
    /// Turns the recording of `database` on, and edits the tables of its slots. `55P03` if writers of the added tables hold it up for a second.
    fn try_edit(self: Arc<Self>, database: Oid, edit: Box<dyn Fn(&mut SlotTables) + Send + Sync>) -> BoxFuture<'static, Result<()>>;
}

/// The session for which changes are decoded.
#[derive(Clone)]
pub struct Consumer {
    pub(super) streams: Arc<Streams>,
    pub(super) recorded_tables: Arc<dyn RecordedTables>,
    pub(super) of: Oid,
    pub(super) view: Arc<SessionView>,
    pub(super) cancel: CancelToken,
}

impl Consumer {
    /// Fails if the session's client encoding would need a conversion.
    pub fn new(
        streams: Arc<Streams>,
        recorded_tables: Arc<dyn RecordedTables>,
        of: Oid,
        (view, encoding): (Arc<SessionView>, &str),
        cancel: CancelToken,
    ) -> Result<Self> {
        if !matches!(encoding, "UTF8" | "SQL_ASCII") {
            return Err(SqlError::unsupported("logical replication in another client encoding than UTF8"));
        }
        Ok(Consumer { streams, recorded_tables, of, view, cancel })
    }

    /// `42704` if a selected publication does not exist. The consumer would otherwise miss changes without an error.
    pub(super) fn check_publications(&self, selection: &Selection) -> Result<()> {
        let Selection::Publications(names) = selection else { return Ok(()) };
        let definitions = Definitions::in_database(&self.streams.catalog.latest(), self.of);
        names.iter().try_for_each(|name| definitions.publication(name).map(drop))
    }
}

/// The tables that a consumer asks for.
#[derive(Clone, Debug)]
pub enum Selection {
    Publications(Vec<String>),
    AllTables,
    /// All tables, with the changes of partitions under the name of their root.
    AllRoots,
}

/// The form in which a consumer gets values.
#[derive(Clone, Copy)]
pub enum Format {
    Text,
    Binary,
}

impl Format {
    pub(crate) fn value(self, datum: &Datum, ty: DataType, io: Io<'_>) -> Result<Value> {
        // PostgreSQL has no binary form for privileges, and sends them as text.
        let has_binary_form = || ty.stored().element().unwrap_or(ty.stored()) != DataType::ACLITEM;
        if matches!(self, Format::Binary) && has_binary_form() {
            let (_claim, mut bytes) = (limits::reserve_binary_form(datum)?, Vec::new());
            write_binary(datum, ty, &mut bytes);
            return Ok(Value::Binary(bytes.into()));
        }
        limits::reserve_text_form(datum).map(|_claim| Value::Text(to_text(datum, ty, io).into()))
    }
}

/// The options of `pgoutput`.
#[derive(Clone)]
pub struct Output {
    pub selection: Selection,
    pub format: Format,
    pub has_messages: bool,
    /// Without a publication: the tables that the consumer needs. It may get others too.
    pub tables: TableNames,
}

pub fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
}

/// The value of the option `tables`.
pub fn table_names(list: &str) -> Result<TableNames> {
    if list.is_empty() { Ok(TableNames::new()) } else { syntax::names(list).map(TableNames::from_iter) }
}

impl Output {
    /// Options that only permit more kinds of messages need none to be sent.
    pub fn parse(options: &Options) -> Result<Self> {
        let (mut selection, mut format, mut has_messages, mut tables) = (None, Format::Text, false, TableNames::new());
        for (name, value) in options {
            match (name.as_str(), value.as_str()) {
                ("proto_version", "1" | "2" | "3" | "4") | ("streaming", "parallel") | ("origin", "any") => {}
                ("streaming" | "two_phase", _) => _ = boolean_option(name, value)?,
                ("messages", _) => has_messages = boolean_option(name, value)?,
                ("tables", _) => tables = table_names(value)?,
                ("binary", _) => format = if boolean_option(name, value)? { Format::Binary } else { Format::Text },
                ("origin" | "proto_version", _) => return Err(SqlError::unsupported(format!("pgoutput with {name} '{value}'"))),
                ("publication_names", _) => selection = Some(Selection::Publications(syntax::names(value)?)),
                ("all_tables", "true") => selection = Some(Selection::AllTables),
                ("all_tables", "roots") => selection = Some(Selection::AllRoots),
                _ => return invalid(format!("unrecognized pgoutput option: {name}")),
            }
        }
        let Some(selection) = selection else { return invalid("option \"publication_names\" missing") };
        Ok(Output { selection, format, has_messages, tables })
    }
}
