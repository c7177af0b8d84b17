//! Memory for the index entries of a load. Two allocations for each entry would be a large part of its cost.

use bytes::{Bytes, BytesMut};

use crate::error::Result;
use crate::exec::scan::layout::IndexLayout;
use crate::types::Datum;

const BLOCK_BYTES: usize = 64 << 10;
/// A longer key or value gets its own allocation. It may be split into chunks, and would then occupy a block for nothing.
const SHARED_BYTES_MAX: usize = 1 << 10;

/// Each index has its own block, because an entry keeps its whole block allocated, and the indexes are sent at different times.
#[derive(Default)]
pub(crate) struct EntryArena {
    encoded: Vec<u8>,
    blocks: Vec<BytesMut>,
}

impl EntryArena {
    /// The key of `row` in the index at position `at`.
    pub fn key(&mut self, at: usize, layout: &IndexLayout, row: &[Datum]) -> Result<Bytes> {
        self.encoded.clear();
        layout.put_key(row, &mut self.encoded)?;
        Ok(self.store(at))
    }

    /// Its value there.
    pub fn value(&mut self, at: usize, layout: &IndexLayout, row: &[Datum]) -> Bytes {
        self.encoded.clear();
        layout.put_value(row, &mut self.encoded);
        self.store(at)
    }

    fn store(&mut self, at: usize) -> Bytes {
        if self.encoded.is_empty() || self.encoded.len() > SHARED_BYTES_MAX {
            return Bytes::copy_from_slice(&self.encoded);
        }
        self.blocks.resize_with(self.blocks.len().max(at + 1), BytesMut::new);
        let block = &mut self.blocks[at];
        if block.capacity() < self.encoded.len() {
            *block = BytesMut::with_capacity(BLOCK_BYTES);
        }
        block.extend_from_slice(&self.encoded);
        block.split().freeze()
    }
}
