//! Rows that a leaseholder's program leaves to the gateway, because their large values are stored apart ([`crate::exec::large_values`]).

use bytes::Bytes;
use meridian_storage::{Key, grown};
use meridian_txn::api::{Columns, KvError, Program as _, ProgramError};

use super::{Run, ScanProgram, WireError, decode_error, encode_error, functions};
use crate::error::{Result, SqlError};
use crate::exec::eval::{EvalCx, eval_bool};

/// Begins an output that is a stored row. No datum begins with it.
const DEFERRED: u8 = u8::MAX;

/// The output that stands for a stored row.
pub(super) fn defer(key: &[u8], row: &[u8]) -> (Key, Bytes) {
    (Key::copy_from_slice(key), [&[DEFERRED], row].concat().into())
}

/// The stored row that an output stands for.
pub(in crate::exec) fn deferred_row(output: &Bytes) -> Option<Bytes> {
    (output.first() == Some(&DEFERRED)).then(|| output.slice(1..))
}

/// The error of a program that has met a reference in the row at `key`. The key stands behind the usual bytes.
pub(super) fn fail_at(error: &SqlError, key: &[u8]) -> ProgramError {
    ProgramError([&encode_error(error).0[..], key].concat().into())
}

/// The key in such an error.
pub(in crate::exec) fn failed_row(error: &KvError) -> Option<Key> {
    let KvError::Program(ProgramError(bytes)) = error else { return None };
    let (_, key) = postcard::take_from_bytes::<WireError>(bytes).ok()?;
    (!key.is_empty()).then(|| Key::copy_from_slice(key))
}

/// A program that runs at the gateway, over rows whose values it has loaded.
pub(in crate::exec) struct GatewayRun(Run);

impl GatewayRun {
    pub fn start(program: &Bytes) -> Result<Self> {
        let (program, _) = grown::read::<ScanProgram>(program).map_err(|error| SqlError::internal(error.to_string()))?;
        Ok(GatewayRun(Run { defers: false, ..Run::new(program)? }))
    }

    /// The columns that it reads.
    pub fn columns(&self) -> Columns {
        self.0.reader.dependency()
    }

    /// Those that [`Self::passes`] reads.
    pub(crate) fn filter_columns(&self) -> Columns {
        match (&self.0.sieve, &self.0.filter) {
            (Some(sieve), _) => sieve.columns(),
            (None, Some(_)) => self.columns(),
            (None, None) => Columns::Existence,
        }
    }

    /// Whether a row passes the filter.
    pub fn passes(&mut self, key: &[u8], entry: &[u8]) -> Result<bool> {
        let Run { sieve, filter, reader, row, environment, rng, .. } = &mut self.0;
        let mut cx = EvalCx::new(functions(environment, rng), &[], &[]);
        match (sieve, filter) {
            (Some(sieve), _) => sieve.passes(key, entry, &mut cx),
            (None, Some(filter)) => {
                row.clear();
                reader.read(key, entry, row)?;
                eval_bool(filter, row, &mut cx)
            }
            (None, None) => Ok(true),
        }
    }

    pub fn row(&mut self, key: &[u8], entry: &[u8], out: &mut Vec<(Key, Bytes)>) -> Result<()> {
        self.0.feed(key, entry, out)
    }

    pub fn finish(mut self, out: &mut Vec<(Key, Bytes)>) -> Result<()> {
        self.0.finish(out).map_err(|error| decode_error(&error))
    }
}
