//! Other [`ReadOptions`] for a part of a statement.

use std::ops::{Deref, DerefMut};

use bytes::Bytes;
use meridian_txn::api::{ReadOptions, Validation};

use super::context::ExecContext;

/// A context that gets its earlier options back when this is dropped.
pub(crate) struct ReadScope<'s, 'a> {
    cx: &'s mut ExecContext<'a>,
    outer: ReadOptions,
}

impl<'a> ExecContext<'a> {
    pub(crate) fn with_reads(&mut self, options: ReadOptions) -> ReadScope<'_, 'a> {
        ReadScope { outer: std::mem::replace(&mut self.reads, options), cx: self }
    }

    pub(crate) fn validating(&mut self, validation: Validation) -> ReadScope<'_, 'a> {
        self.with_reads(ReadOptions { validation, ..self.reads.clone() })
    }

    pub(crate) fn prefetching(&mut self, row_mapping: Option<Bytes>) -> ReadScope<'_, 'a> {
        self.with_reads(ReadOptions { row_mapping, ..self.reads.clone() })
    }
}

impl<'a> Deref for ReadScope<'_, 'a> {
    type Target = ExecContext<'a>;

    fn deref(&self) -> &ExecContext<'a> {
        self.cx
    }
}

impl DerefMut for ReadScope<'_, '_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.cx
    }
}

impl Drop for ReadScope<'_, '_> {
    fn drop(&mut self) {
        std::mem::swap(&mut self.cx.reads, &mut self.outer);
    }
}
