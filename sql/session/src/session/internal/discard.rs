//! A sink for statements whose results nobody needs.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::{Result, SqlError};
use crate::session::api::{Field, ResultSink};
use crate::types::{Datum, Io};

/// Takes results that no client waits for.
pub struct Discard;

#[async_trait]
impl ResultSink for Discard {
    async fn begin(&mut self, _: &Arc<[Field]>) -> Result<()> {
        Ok(())
    }
    async fn rows(&mut self, _: &[Datum], _: Io<'_>) -> Result<()> {
        Ok(())
    }
    async fn empty_rows(&mut self, _: usize) -> Result<()> {
        Ok(())
    }
    async fn complete(&mut self, _: &str) -> Result<()> {
        Ok(())
    }
    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }
    async fn notice(&mut self, _: &'static str, _: &SqlError) -> Result<()> {
        Ok(())
    }
    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        Ok(())
    }
    async fn copy_data(&mut self, _: Bytes) -> Result<()> {
        Ok(())
    }
    async fn copy_done(&mut self) -> Result<()> {
        Ok(())
    }
    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        Ok(())
    }
    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Ok(None)
    }
    fn mark(&mut self) {}
    fn rewind(&mut self) -> bool {
        true
    }
}
