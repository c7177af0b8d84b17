//! The seam between the wire and SQL.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::{Result, SqlError};
use crate::types::{DataType, Datum, Io};

/// A column of a result, as RowDescription shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Name.
    pub name: String,
    /// Table OID, or 0.
    pub table: u32,
    /// Attribute number, or 0.
    pub column: i16,
    /// Type.
    pub ty: DataType,
    /// Modifier, −1 for none.
    pub typmod: i32,
    /// Wire format of this column in this result.
    pub format: Format,
}

/// Wire formats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Text.
    #[default]
    Text,
    /// Binary.
    Binary,
}

/// Where results go. The wire encodes rows into its output buffer and waits when the client is slow; nothing is held for longer than one batch.
/// The default methods discard what they get.
#[async_trait]
pub trait ResultSink: Send {
    /// A result begins (simple protocol: RowDescription; extended: nothing is sent).
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()>;
    /// Rows, flattened: `datums.len()` is a multiple of the number of fields.
    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()>;
    /// `count` rows of no columns (`SELECT FROM t`).
    async fn empty_rows(&mut self, count: usize) -> Result<()> {
        let _ = count;
        Ok(())
    }
    /// CommandComplete with this tag.
    async fn complete(&mut self, tag: &str) -> Result<()>;
    /// EmptyQueryResponse.
    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }
    /// A notice or warning.
    async fn notice(&mut self, severity: &'static str, notice: &SqlError) -> Result<()> {
        let _ = (severity, notice);
        Ok(())
    }
    /// COPY … TO STDOUT begins: (binary?, number of columns).
    async fn copy_out(&mut self, binary: bool, columns: usize) -> Result<()> {
        let _ = (binary, columns);
        Ok(())
    }
    /// CopyData.
    async fn copy_data(&mut self, data: Bytes) -> Result<()> {
        let _ = data;
        Ok(())
    }
    /// Many CopyData messages at once: `data`, cut at these places, of which the last is its end.
    async fn copy_many(&mut self, data: &[u8], ends: &[usize]) -> Result<()> {
        let mut start = 0;
        for end in ends {
            self.copy_data(Bytes::copy_from_slice(&data[start..*end])).await?;
            start = *end;
        }
        Ok(())
    }
    /// CopyDone.
    async fn copy_done(&mut self) -> Result<()> {
        Ok(())
    }
    /// COPY … FROM STDIN: sends CopyInResponse, then yields CopyData bodies until `None` at CopyDone. CopyFail is an error `57014`.
    async fn copy_in(&mut self, binary: bool, columns: usize) -> Result<()> {
        let _ = (binary, columns);
        Ok(())
    }
    /// The next CopyData body; `None` at CopyDone.
    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Ok(None)
    }
    /// Remembers this point in the output: a statement begins.
    fn mark(&mut self);
    /// Takes back everything given since the mark, so that the statement can be run again inside the server. `false` if some of it has gone
    /// out already.
    fn rewind(&mut self) -> bool;
}

/// How an Execute ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Executed {
    /// The statement is done (CommandComplete or EmptyQueryResponse was given to the sink).
    Complete,
    /// The row limit was reached: PortalSuspended.
    Suspended,
}

/// ReadyForQuery's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionStatus {
    /// `I`
    Idle,
    /// `T`
    InTransaction,
    /// `E`
    Failed,
}

/// A notification for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotificationResponse {
    /// The process id of the sender.
    pub pid: i32,
    /// The channel.
    pub channel: String,
    /// The payload.
    pub payload: String,
}

/// What Describe of a statement answers.
#[derive(Clone, Debug)]
pub struct StatementDescription {
    /// Parameter types.
    pub parameters: Vec<DataType>,
    /// Result columns, `None` if it returns no rows.
    pub fields: Option<Arc<[Field]>>,
}

/// How a session begins.
#[derive(Clone, Debug, Default)]
pub struct SessionStart {
    /// Authenticated user.
    pub user: String,
    /// Database asked for.
    pub database: String,
    /// Other startup parameters: settings.
    pub parameters: Vec<(String, String)>,
    /// The client's address, for `pg_stat_activity`.
    pub client: String,
    /// What the server says of itself: values of settings that nobody can change.
    pub facts: Vec<(&'static str, String)>,
}

/// The bits of a process id that count within a node. Those above are the node's.
pub const PID_BITS: u32 = 21;
/// The last so many process ids of each node are those of its background jobs.
pub const BACKGROUND_PIDS: i32 = meridian_sql_jobs::SLOTS_MAX as i32;

/// The process id of one of a node's background jobs.
pub(crate) fn background_pid(node: u32, slot: i32) -> i32 {
    (node.wrapping_sub(1) as i32 & 0x3ff) << PID_BITS | ((1 << PID_BITS) - 1 - slot)
}

/// Whether [`background_pid`] gives this process id.
pub(crate) fn is_background_pid(pid: i32) -> bool {
    pid & ((1 << PID_BITS) - 1) >= (1 << PID_BITS) - BACKGROUND_PIDS
}
