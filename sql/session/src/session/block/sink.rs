//! Where the results of a block's own statements go: rows to the block, notices to its client.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::{Result, SqlError};
use crate::exec::spill::RowStore;
use crate::exec::{MemoryBudget, RowBatch, SpillArea};
use crate::front::variables;
use crate::session::api::{Field, ResultSink};
use crate::types::{Datum, Io};

/// Which rows are wanted.
#[derive(Clone)]
pub(super) enum Wanted {
    /// This many of the first rows.
    First(usize),
    /// All; where they are kept.
    All(MemoryBudget, SpillArea),
}

/// The result of one statement.
pub(super) struct Inner<'a> {
    client: &'a mut dyn ResultSink,
    wanted: Wanted,
    /// Its columns, if it gives rows.
    pub columns: Option<Arc<[variables::Field]>>,
    /// The first rows.
    pub first: Vec<Vec<Datum>>,
    /// All of them.
    pub all: Option<RowStore>,
    /// How many there were.
    pub count: u64,
    /// The client has been told something meanwhile.
    told: bool,
}

impl<'a> Inner<'a> {
    pub fn new(client: &'a mut dyn ResultSink, wanted: Wanted) -> Self {
        Inner { client, wanted, columns: None, first: vec![], all: None, count: 0, told: false }
    }

    fn copied<T>() -> Result<T> {
        Err(SqlError::internal("a block copies to nobody"))
    }

    fn keep(&mut self, batch: RowBatch) -> Result<()> {
        self.count += batch.len as u64;
        match &self.wanted {
            Wanted::First(most) => {
                let room = most.saturating_sub(self.first.len());
                self.first.extend(batch.rows().take(room).map(<[Datum]>::to_vec));
                Ok(())
            }
            Wanted::All(memory, area) => self.all.get_or_insert_with(|| RowStore::new(batch.width, memory, area)).push(batch),
        }
    }
}

#[async_trait]
impl ResultSink for Inner<'_> {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        let field = |field: &Field| variables::Field { name: field.name.clone(), ty: field.ty, typmod: field.typmod };
        self.columns = Some(fields.iter().map(field).collect());
        if let Wanted::All(memory, area) = &self.wanted {
            self.all = Some(RowStore::new(fields.len(), memory, area));
        }
        Ok(())
    }

    async fn rows(&mut self, datums: &[Datum], _: Io<'_>) -> Result<()> {
        let width = self.columns.as_ref().map_or(0, |columns| columns.len()).max(1);
        self.keep(RowBatch { width, len: datums.len() / width, datums: datums.to_vec() })
    }

    async fn empty_rows(&mut self, count: usize) -> Result<()> {
        self.keep(RowBatch { width: 0, len: count, datums: vec![] })
    }

    async fn complete(&mut self, tag: &str) -> Result<()> {
        // CREATE TABLE AS counts the rows that it has made, MOVE those that it has gone by.
        if let Some(count) = tag.rsplit(' ').next().and_then(|count| count.parse().ok()) {
            self.count = count;
        }
        Ok(())
    }

    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }

    async fn notice(&mut self, severity: &'static str, notice: &SqlError) -> Result<()> {
        self.told = true;
        self.client.notice(severity, notice).await
    }

    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        Self::copied()
    }

    async fn copy_data(&mut self, _: Bytes) -> Result<()> {
        Self::copied()
    }

    async fn copy_done(&mut self) -> Result<()> {
        Self::copied()
    }

    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        Self::copied()
    }

    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Self::copied()
    }

    fn mark(&mut self) {
        self.told = false;
    }

    fn rewind(&mut self) -> bool {
        if !self.told {
            self.first.clear();
            (self.all, self.count) = (None, 0);
        }
        !self.told
    }
}
