//! Blocks: the columns of some thousand rows that programs have asked for so far, and how they are packed.
//!
//! A column goes by the reader that reads it alone, as bytes: programs with equal bytes read the same of every entry, whatever else they read. A program that finds
//! a column missing packs it from the rows; what the block had before is shared, not packed again. Where there was room, a block has the rows themselves as well, in one
//! piece, and nobody needs to ask the engine for them.

use std::sync::Arc;

use meridian_txn::api::{self, Needs, Packer};

use crate::error::Result;
use crate::exec::columns::{Builder, Column};
use crate::exec::scan::layout::EntryReader;

/// What a column is known by.
type Source = Arc<[u8]>;

/// Keys and values of rows, one after the other.
#[derive(Debug, Default)]
struct Entries {
    bytes: Vec<u8>,
    /// Where the key ends, and where the value does.
    ends: Vec<(u32, u32)>,
}

impl Entries {
    /// Adds a row. `false`: there is no room.
    fn push(&mut self, key: &[u8], value: &[u8]) -> bool {
        let key_end = self.bytes.len() + key.len();
        let (Ok(key_end), Ok(end)) = (u32::try_from(key_end), u32::try_from(key_end + value.len())) else { return false };
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.ends.push((key_end, end));
        true
    }

    fn read(&self, reader: &EntryReader, columns: &mut [Builder]) -> Result<()> {
        let mut start = 0;
        for (key_end, end) in &self.ends {
            let (key_end, end) = (*key_end as usize, *end as usize);
            reader.read_into(&self.bytes[start..key_end], &self.bytes[key_end..end], columns)?;
            start = end;
        }
        Ok(())
    }
}

/// The columns of a block.
#[derive(Clone, Debug, Default)]
pub(crate) struct Block {
    /// How many rows.
    pub rows: usize,
    columns: Vec<(Source, Arc<Column>)>,
    entries: Option<Arc<Entries>>,
}

impl Block {
    /// The block that this module made of rows.
    pub fn of(block: &api::Block) -> Option<&Block> {
        block.content.downcast_ref()
    }

    /// The column with this source.
    fn column(&self, source: &Source) -> Option<&Arc<Column>> {
        self.columns.iter().find(|(known, _)| known == source).map(|(_, column)| column)
    }

    fn bytes(&self) -> usize {
        let entries = self.entries.as_ref().map_or(0, |entries| entries.bytes.capacity() + 8 * entries.ends.capacity());
        size_of::<Self>() + entries + self.columns.iter().map(|(source, column)| source.len() + column.bytes()).sum::<usize>()
    }

    /// With these columns as well.
    fn with(mut self, sources: Vec<Source>, columns: Vec<Builder>) -> api::Block {
        self.columns.extend(sources.into_iter().zip(columns).map(|(source, column)| (source, Arc::new(column.finish()))));
        self.shared()
    }

    fn shared(self) -> api::Block {
        let lean = self.entries.is_some().then(|| Arc::new(Block { entries: None, ..self.clone() }.shared()));
        api::Block { bytes: self.bytes(), content: Arc::new(self), lean }
    }
}

/// What a program reads of blocks.
pub(crate) struct Wanted {
    reader: EntryReader,
    /// Where each column of the reader comes from.
    sources: Vec<Source>,
}

impl Wanted {
    /// All that `reader` reads. `None`: it cannot be told from others.
    pub fn new(reader: &EntryReader) -> Option<Wanted> {
        let source = |slot| postcard::to_stdvec(&reader.only(&[slot])).ok().map(Source::from);
        Some(Wanted { reader: reader.clone(), sources: (0..reader.width).map(source).collect::<Option<_>>()? })
    }

    /// The columns in the order of the reader, if all are there.
    pub fn columns<'b>(&self, block: &'b Block) -> Option<Vec<&'b Arc<Column>>> {
        self.sources.iter().map(|source| block.column(source)).collect()
    }

    /// What is missing in a block.
    pub fn missing(&self, block: Option<&api::Block>) -> Needs {
        let before = block.and_then(Block::of);
        let slots: Vec<usize> =
            (0..self.sources.len()).filter(|slot| before.is_none_or(|b| b.column(&self.sources[*slot]).is_none())).collect();
        if before.is_some() && slots.is_empty() {
            return Needs::Nothing;
        }
        let (reader, sources) = (self.reader.only(&slots), slots.iter().map(|slot| self.sources[*slot].clone()).collect());
        let mut columns: Vec<Builder> = slots.iter().map(|_| Builder::default()).collect();
        if let Some(block) = before
            && let Some(entries) = &block.entries
            && entries.read(&reader, &mut columns).is_ok()
        {
            return Needs::Made(block.clone().with(sources, columns));
        }
        let columns = slots.iter().map(|_| Builder::default()).collect();
        Needs::Packing(Box::new(Packing { before: before.cloned().unwrap_or_default(), reader, sources, columns, rows: 0, entries: None }))
    }
}

/// Columns that are being packed.
struct Packing {
    before: Block,
    reader: EntryReader,
    sources: Vec<Source>,
    columns: Vec<Builder>,
    rows: usize,
    entries: Option<Entries>,
}

impl Packer for Packing {
    fn keep_all(&mut self) {
        self.entries = Some(Entries::default());
    }

    fn row(&mut self, key: &[u8], entry: &[u8]) -> bool {
        self.rows += 1;
        if self.entries.as_mut().is_some_and(|entries| !entries.push(key, entry)) {
            self.entries = None;
        }
        // An entry that cannot be read is for the program to complain of.
        self.reader.read_into(key, entry, &mut self.columns).is_ok()
    }

    fn finish(self: Box<Self>) -> api::Block {
        let Packing { mut before, sources, columns, rows, entries, .. } = *self;
        before.rows = rows;
        before.entries = entries.map(|mut entries| {
            entries.bytes.shrink_to_fit();
            entries.ends.shrink_to_fit();
            Arc::new(entries)
        });
        before.with(sources, columns)
    }
}
