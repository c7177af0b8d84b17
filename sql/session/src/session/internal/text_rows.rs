//! The result of one statement that a background task runs.

use std::sync::Arc;

use async_trait::async_trait;

use crate::error::Result;
use crate::session::api::{Field, ResultSink};
use crate::types::{Datum, Io};

/// Keeps rows whose columns are of type `text`.
#[derive(Default)]
pub struct TextRows {
    width: usize,
    pub rows: Vec<Vec<String>>,
    /// The number in the command tag.
    pub count: u64,
}

#[async_trait]
impl ResultSink for TextRows {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        self.width = fields.len();
        Ok(())
    }
    async fn rows(&mut self, datums: &[Datum], _: Io<'_>) -> Result<()> {
        let text = |value: &Datum| if let Datum::Text(text) = value { text.to_string() } else { String::new() };
        self.rows.extend(datums.chunks(self.width.max(1)).map(|row| row.iter().map(text).collect()));
        Ok(())
    }
    async fn complete(&mut self, tag: &str) -> Result<()> {
        self.count = tag.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0);
        Ok(())
    }
    fn mark(&mut self) {}
    fn rewind(&mut self) -> bool {
        self.rows.clear();
        true
    }
}
