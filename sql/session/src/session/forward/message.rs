//! What a gateway and a proxy send each other, as postcard. These forms belong to cluster version 9.

use meridian_txn::api::{KvError, NodeId};
use serde::{Deserialize, Serialize};

use crate::catalog::descriptor::Oid;
use crate::error::{ErrorFields, SqlError, SqlState};
use crate::functions::SessionView;
use crate::session::api::{Field, Format};
use crate::session::settings::ExportedSettings;
use crate::types::{DataType, Datum};

/// The most bytes of a call, and of its rows and notices together. Larger calls run at their gateway.
pub(super) const BYTES_MAX: usize = 8 << 20;

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Answered with an `Option<Outcome>` when the call has ended. `None`: it was declined.
    Run(Box<Call>),
    /// The gateway still waits. Answered with the `Option<Notices>` after the first `delivered`. `None`: the call does not run there.
    Poll { id: CallId, delivered: usize, signal: Option<Signal> },
    /// From the scheduler of jobs, since cluster version 10. Answered with a `Vec<JobId>`.
    Jobs(meridian_sql_jobs::Assignment),
    /// For the node's backups, since cluster version 10. They define the answer.
    Backup(bytes::Bytes),
    /// For the node's `FragmentWorker`, since cluster version 10. It defines the answer.
    Fragment(bytes::Bytes),
}

/// The `FragmentEnvelope` of sessions. A node answers an empty body as undelivered.
pub(in crate::session) fn fragment_request(message: Vec<u8>) -> Vec<u8> {
    postcard::to_stdvec(&Request::Fragment(message.into())).unwrap_or_default()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Signal {
    Cancel,
    /// The client's session ends, so no handler may catch the error.
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct CallId {
    pub gateway: NodeId,
    pub pid: i32,
    /// The gateway's clock.
    pub sent: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Call {
    pub id: CallId,
    /// OID and name.
    pub database: (Oid, String),
    pub client: String,
    pub system_user: Option<String>,
    pub statement_micros: i64,
    pub settings: ExportedSettings,
    pub state: SessionState,
    /// `pg_listening_channels()`.
    pub channels: Vec<String>,
    pub text: String,
    pub parameters: Option<Parameters>,
    /// The types of the columns that the client expects of a query.
    pub columns: Option<Vec<DataType>>,
    pub may_write: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Parameters {
    pub declared: Vec<Option<DataType>>,
    pub types: Vec<DataType>,
    pub values: Vec<Value>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Value(#[serde(with = "crate::value::serde_datum")] pub Datum);

/// What a call can change of its session even if it fails.
#[derive(Serialize, Deserialize)]
pub(super) struct SessionState {
    pub sequences: (Vec<(Oid, i64)>, Option<Oid>),
    pub seeded: Option<[u64; 2]>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Outcome {
    pub notices: Notices,
    pub result: Result<Rows, Report>,
    /// `None`: they have not changed.
    pub settings: Option<ExportedSettings>,
    pub state: SessionState,
    /// Whether the proxy's node has served most requests itself.
    pub was_local: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Rows {
    pub fields: Option<Vec<Column>>,
    pub count: usize,
    pub values: Vec<Value>,
    /// The settings that print the values, if the call had changed them by then. `SET LOCAL` has ended before the gateway prints.
    pub printed_under: Option<Box<SessionView>>,
}

/// Name, type and modifier of an output parameter.
#[derive(Serialize, Deserialize)]
pub(super) struct Column(pub String, pub DataType, pub i32);

impl From<Column> for Field {
    fn from(Column(name, ty, typmod): Column) -> Field {
        Field { name, table: 0, column: 0, ty, typmod, format: Format::Text }
    }
}

/// Consecutive notices of a call, each with its severity.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Notices {
    /// How many came before them.
    pub first: usize,
    pub list: Vec<(String, Report)>,
}

/// An error or a notice.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Report {
    code: String,
    message: String,
    texts: [Option<String>; 8],
    position: Option<u32>,
    inner: Option<(u32, String)>,
    kv: Option<KvError>,
}

impl Report {
    pub fn bytes(&self) -> usize {
        size_of::<Report>() + self.message.len() + self.texts.iter().flatten().map(String::len).sum::<usize>()
    }
}

impl From<SqlError> for Report {
    fn from(SqlError { code, message, more }: SqlError) -> Report {
        let ErrorFields { detail, hint, position, inner, context, schema, table, column, datatype, constraint, kv, row_detail: _ } =
            *more.unwrap_or_default();
        let texts = [detail, hint, context, schema, table, column, datatype, constraint];
        Report { code: code.as_str().to_owned(), message, texts, position, inner, kv }
    }
}

impl From<Report> for SqlError {
    fn from(Report { code, message, texts, position, inner, kv }: Report) -> SqlError {
        let [detail, hint, context, schema, table, column, datatype, constraint] = texts;
        let more =
            ErrorFields { detail, hint, position, inner, context, schema, table, column, datatype, constraint, kv, row_detail: None };
        SqlError { code: SqlState::parse(&code).unwrap_or(SqlState::INTERNAL_ERROR), message, more: Some(Box::new(more)) }
    }
}
