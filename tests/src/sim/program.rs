//! A scan program that gives rows back as they are, so that what it says can be checked like any read; from blocks where the leaseholder keeps some.

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::api::{Block, BlockProgram, Needs, Packer, Program, ProgramError, ProgramEvaluator};

type Rows = Vec<(Key, Bytes)>;

/// The evaluator of the one program there is.
#[derive(Debug)]
pub struct AsTheyAre;

impl ProgramEvaluator for AsTheyAre {
    fn start(&self, _: &Bytes) -> Result<Box<dyn Program>, String> {
        Ok(Box::new(AsTheyAre))
    }
}

impl Program for AsTheyAre {
    fn row(&mut self, key: &[u8], value: &[u8], out: &mut Rows) -> Result<(), ProgramError> {
        out.push((Key::copy_from_slice(key), Bytes::copy_from_slice(value)));
        Ok(())
    }
    fn finish(&mut self, _: &mut Rows) -> Result<(), ProgramError> {
        Ok(())
    }
    fn over_blocks(&mut self) -> Option<&mut dyn BlockProgram> {
        Some(self)
    }
}

impl BlockProgram for AsTheyAre {
    fn needs(&self, block: Option<&Block>) -> Needs {
        if block.is_some() { Needs::Nothing } else { Needs::Packing(Box::new(Packed(Vec::new()))) }
    }
    fn block(&mut self, block: &Block, out: &mut Rows) -> Result<usize, ProgramError> {
        let rows = block.content.downcast_ref::<Rows>().ok_or_else(|| ProgramError(Bytes::from_static(b"a foreign block")))?;
        out.extend(rows.iter().cloned());
        Ok(rows.len())
    }
}

struct Packed(Rows);

impl Packer for Packed {
    fn row(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.0.push((Key::copy_from_slice(key), Bytes::copy_from_slice(value)));
        true
    }
    fn finish(self: Box<Self>) -> Block {
        Block { bytes: self.0.iter().map(|(key, value)| key.len() + value.len()).sum(), content: Arc::new(self.0), lean: None }
    }
}
