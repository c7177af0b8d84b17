//! What the machine needs from the code that runs it: SQL, the transaction, the client.
//!
//! The session is the host, of DO blocks and of routines.

use std::sync::Arc;

use super::call_stack::CallStack;
use super::code::SqlId;
use super::extra_checks::{CheckLevel, ExtraCheck};
use super::frame::{Frame, Typed};
use crate::error::{Result, SqlError};
use crate::exec::RowBatch;
use crate::exec::spill::RowStore;
use crate::front::FetchDirection;
use crate::front::variables::{Field, FieldCollations};
use crate::types::{DataType, Datum};

/// What kind of statement has run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ran {
    /// SELECT and its like.
    Query,
    /// INSERT, UPDATE, DELETE, MERGE.
    Change,
    /// Anything else.
    Other,
}

/// How a statement has ended.
#[derive(Debug)]
pub struct Outcome {
    /// What it was.
    pub ran: Ran,
    /// Rows that it gave or changed.
    pub count: u64,
    /// Its columns, if it gives rows, and the first of those.
    pub rows: Option<(Arc<[Field]>, Vec<Vec<Datum>>)>,
}

/// What is around a COMMIT or ROLLBACK.
#[derive(Debug, Default)]
pub struct Around {
    /// A block that could take changes back.
    pub guarded: bool,
    /// A loop over rows that its query changes.
    pub changes: bool,
    /// Loops over cursors, which are to live on.
    pub cursors: Vec<String>,
}

/// All rows of a query, as they were when it began: what a loop does with a table does not change what it goes through.
#[derive(Debug)]
pub struct Rows {
    /// Columns.
    pub columns: Arc<[Field]>,
    /// The query has changed rows.
    pub changes: bool,
    /// The collations of the columns.
    pub(super) collations: FieldCollations,
    store: RowStore,
    batch: RowBatch,
    at: usize,
    /// The host's state of a query that has more rows than these ([`Host::more_rows`]).
    pub rest: Option<parking_lot::Mutex<Box<dyn std::any::Any + Send>>>,
}

impl Rows {
    /// From a store that has them all.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn new(columns: Arc<[Field]>, mut store: RowStore, changes: bool) -> Result<Self> {
        store.rewind()?;
        Ok(Rows { columns, changes, collations: FieldCollations::OfTypes, store, batch: RowBatch::default(), at: 0, rest: None })
    }

    /// Whether the host must compute the next row first.
    pub(super) fn needs_more(&mut self) -> Result<bool> {
        Ok(self.rest.is_some() && !self.fill()?)
    }

    /// Continues with the rows of `store` after those that are left.
    pub fn append(&mut self, mut store: RowStore) -> Result<()> {
        store.rewind()?;
        self.fill()?;
        while let Some(batch) = self.store.take_next()? {
            batch.rows().for_each(|row| self.batch.push(row));
        }
        self.store = store;
        Ok(())
    }

    /// Whether a row is at hand, after reading from the store if necessary.
    fn fill(&mut self) -> Result<bool> {
        while self.at >= self.batch.len {
            match self.store.take_next()? {
                Some(batch) => (self.batch, self.at) = (batch, 0),
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// The next one.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn next_row(&mut self) -> Result<Option<Vec<Datum>>> {
        if !self.fill()? {
            return Ok(None);
        }
        self.at += 1;
        Ok(Some(self.batch.row(self.at - 1).to_vec()))
    }
}

/// Runs what the code says in SQL. Errors of it say where in which text they arose, but not in which line of the block.
#[allow(async_fn_in_trait, reason = "whoever needs it to move between threads sees the host's own futures")]
pub trait Host {
    /// The value of an expression.
    async fn value(&mut self, sql: SqlId, frame: &Frame) -> Result<Typed>;
    /// The same, if the host can compute it at once: it has done so before, and has run no statement since.
    fn ready_value(&mut self, sql: SqlId, frame: &Frame) -> Option<Result<Typed>>;
    /// [`Host::ready_value`] of an expression that is known to be a plain `boolean`, `smallint`, `integer` or `bigint`, and to raise no error.
    fn ready_arithmetic(&self, sql: SqlId, frame: &Frame) -> Option<Datum>;
    /// Runs a query to the row of this number, and keeps as many rows; 0: to its end, and keeps none. What changes rows runs to its end, and two are kept.
    async fn run(&mut self, sql: SqlId, frame: &Frame, rows_max: u64) -> Result<Outcome>;
    /// The same with a text that the block has made, and values for `$1`, `$2`, ….
    async fn run_text(&mut self, text: &str, values: &[Typed], rows_max: u64) -> Result<Outcome>;
    /// All rows of a query.
    async fn rows(&mut self, sql: SqlId, frame: &Frame) -> Result<Rows>;
    /// The same with a text that the block has made.
    async fn rows_of_text(&mut self, text: &str, values: &[Typed]) -> Result<Rows>;
    /// The rows of a loop's query. The host may return only the first ones, and compute the others in [`Self::more_rows`].
    async fn loop_rows(&mut self, sql: SqlId, frame: &Frame) -> Result<Rows>;
    /// The same with a text that the block has made.
    async fn loop_rows_of_text(&mut self, text: &str, values: &[Typed]) -> Result<Rows>;
    /// Computes further rows of a loop. `may_end`: the transaction may end next, so none may be left to compute if it can.
    async fn more_rows(&mut self, rows: &mut Rows, may_end: bool) -> Result<()>;
    /// If the expression is `variable[index] := value` or `array_append(variable, value)` and is ready: the index (`None` to append) and the value.
    fn ready_element(&mut self, sql: SqlId, variable: usize, frame: &Frame) -> Option<Result<(Option<Datum>, Datum)>>;
    /// The domain of an expression that has been evaluated, if it has one. [`Self::value`] returns the base type.
    fn domain_of(&self, sql: SqlId) -> Option<DataType>;
    /// The collations of the columns of the rows that it has answered last.
    fn column_collations(&self) -> FieldCollations;
    /// The collations of the fields of the value that it has answered last, if that is an anonymous record.
    fn value_collations(&self) -> FieldCollations;
    /// An error that arises from what stands in this piece of SQL.
    fn within(&self, error: SqlError, sql: SqlId) -> SqlError;
    /// The same if the piece is a constant, which is known before anything runs. `is_literal`: one without a type of its own.
    fn of_constant(&self, error: SqlError, sql: SqlId, is_literal: bool) -> SqlError;
    /// The variables that a statement uses, with their values.
    fn parameters(&self, sql: SqlId, frame: &Frame) -> Vec<(String, Typed)>;
    /// Whether there is a cursor of this name.
    fn is_open(&self, cursor: &str) -> bool;
    /// Opens a cursor for a query. `name`: as it is to be called; `None`: like no other. Answers with its name.
    async fn open(&mut self, name: Option<&str>, sql: SqlId, frame: &Frame, scroll: Option<bool>) -> Result<String>;
    /// The same with a text that the block has made.
    async fn open_text(&mut self, name: Option<&str>, text: &str, values: &[Typed], scroll: Option<bool>) -> Result<String>;
    /// Moves a cursor, and gives the first row that it comes by unless it only `moves`.
    async fn fetch(&mut self, cursor: &str, direction: FetchDirection, moves: bool) -> Result<Outcome>;
    /// Closes a cursor.
    fn close(&mut self, cursor: &str) -> Result<()>;
    /// A value as one of another type.
    fn convert(&self, value: Typed, to: DataType, typmod: i32) -> Result<Datum>;
    /// A value as people read it.
    fn text(&self, value: &Typed) -> String;
    /// The level of an optional check at present; `None`: it is off.
    fn extra_check(&self, check: ExtraCheck) -> Option<CheckLevel>;
    /// The routines that are running, if the host keeps them.
    fn call_stack(&mut self) -> Option<&mut CallStack>;
    /// Tells the client something.
    async fn say(&mut self, severity: &'static str, notice: SqlError) -> Result<()>;
    /// From here on changes can be taken back.
    async fn savepoint(&mut self) -> Result<()>;
    /// The changes since the last savepoint stay.
    fn release(&mut self) -> Result<()>;
    /// Takes back the changes since the last savepoint.
    async fn roll_back(&mut self) -> Result<()>;
    /// Whether a block may go on after this error, once its changes have been taken back.
    fn survives(&self, error: &SqlError) -> bool;
    /// A handler goes on after this error: if it was that the block is to stop, that is over.
    fn forgive(&mut self, error: &SqlError);
    /// COMMIT and ROLLBACK.
    async fn end_transaction(&mut self, commit: bool, chain: bool, around: Around) -> Result<()>;
    /// Runs the CALL that a piece stands for. Returns each output with the position of its argument, which must be a variable.
    async fn call(
        &mut self,
        sql: SqlId,
        frame: &Frame,
        around: Around,
        is_variable: &(dyn Fn(usize) -> bool + Sync),
    ) -> Result<Vec<(usize, Typed)>>;
    /// Said again and again: an error if the block is to stop.
    async fn go_on(&mut self) -> Result<()>;
    /// Bytes that variables may hold.
    fn memory_max(&self) -> usize;
}
