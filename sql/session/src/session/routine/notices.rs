//! The notices of a function wait until the calling statement has computed its batch. If that statement runs again, they are dropped.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::{Result, SqlError, SqlState};
use crate::session::Session;
use crate::session::api::{Field, ResultSink};
use crate::types::{Datum, Io};

/// The most that can wait.
const BYTES_MAX: usize = 256 << 20;
/// The size of a notice apart from its texts.
const OVERHEAD_BYTES: usize = 400;

/// The client of a function.
#[derive(Default)]
pub(in crate::session) struct Queue {
    notices: Vec<(&'static str, SqlError)>,
    bytes: usize,
}

impl Queue {
    pub fn is_empty(&self) -> bool {
        self.notices.is_empty()
    }

    pub(super) fn warn(&mut self, warning: SqlError) {
        self.notices.push(("WARNING", warning));
    }

    pub(in crate::session) fn append(&mut self, later: Queue) {
        self.notices.extend(later.notices);
        self.bytes += later.bytes;
    }

    fn no_rows<T>() -> Result<T> {
        Err(SqlError::internal("a function has sent rows to the client"))
    }
}

impl Session {
    /// Sends the notices that functions have left.
    pub(in crate::session) async fn send_queued_notices(&mut self, sink: &mut dyn ResultSink) -> Result<()> {
        for (severity, notice) in std::mem::take(&mut self.env.routines.notices).notices {
            sink.notice(severity, &notice).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl ResultSink for Queue {
    async fn notice(&mut self, severity: &'static str, notice: &SqlError) -> Result<()> {
        let more = notice.more.iter().flat_map(|more| [&more.detail, &more.hint, &more.context]).flatten();
        self.bytes += OVERHEAD_BYTES + notice.message.len() + more.map(String::len).sum::<usize>();
        if self.bytes > BYTES_MAX {
            let message = format!("the notices of a function call take more than {} MiB", BYTES_MAX >> 20);
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).hint("Raise client_min_messages, or use a procedure."));
        }
        self.notices.push((severity, notice.clone()));
        Ok(())
    }

    async fn begin(&mut self, _: &Arc<[Field]>) -> Result<()> {
        Self::no_rows()
    }

    async fn rows(&mut self, _: &[Datum], _: Io<'_>) -> Result<()> {
        Self::no_rows()
    }

    async fn empty_rows(&mut self, _: usize) -> Result<()> {
        Self::no_rows()
    }

    async fn complete(&mut self, _: &str) -> Result<()> {
        Self::no_rows()
    }

    async fn empty(&mut self) -> Result<()> {
        Self::no_rows()
    }

    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        Self::no_rows()
    }

    async fn copy_data(&mut self, _: Bytes) -> Result<()> {
        Self::no_rows()
    }

    async fn copy_done(&mut self) -> Result<()> {
        Self::no_rows()
    }

    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        Self::no_rows()
    }

    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Self::no_rows()
    }

    fn mark(&mut self) {}

    fn rewind(&mut self) -> bool {
        false
    }
}
