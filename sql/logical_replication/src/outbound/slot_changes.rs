//! `pg_logical_slot_peek_binary_changes` and `pg_logical_slot_get_binary_changes`: the messages of a slot as rows.
//!
//! As in PostgreSQL, `get` moves the slot at once, and no rollback moves it back. A retry inside the server does, because it discards the rows.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::super::pgoutput::{Frame, Lsn, Message};
use super::consumer::{Consumer, Output};
use super::slot_reader::SlotReader;
use super::slots::{self, HANDOVER, SlotMoves};
use super::syntax::Options;
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError, SqlState};
use crate::system_catalog::lsn;
use crate::types::{Datum, Other};

/// A call with a limit on its rows begins with a window of this length, so that it does not sort a whole backlog.
const FIRST_WINDOW: Duration = Duration::from_secs(1);

type Emit<'e> = dyn FnMut(Vec<Datum>) -> Result<()> + Send + 'e;

struct Arguments<'a> {
    slot: &'a str,
    /// Only transactions that commit below this position.
    until: Option<u64>,
    /// The call ends with the transaction that reaches this number of rows.
    rows_max: Option<i64>,
    options: Options,
}

impl<'a> Arguments<'a> {
    /// A limit of 0 means none.
    fn parse(args: &'a [Datum]) -> Result<Self> {
        let is_null = |what: &str| SqlError::new(SqlState::of("22004"), format!("{what} must not be null"));
        let [slot, until, rows_max, Datum::Array(options)] = args else { return Err(is_null("options array")) };
        let slot = slot.as_str().ok_or_else(|| is_null("slot name"))?;
        let until = match until {
            Datum::Other(other) if let Other::Lsn(position @ 1..) = **other => Some(position),
            _ => None,
        };
        let refused = |message: &str| SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
        let words: Option<Vec<&str>> = options.elements.iter().map(Datum::as_str).collect();
        let words = words.ok_or_else(|| refused("array must not contain nulls"))?;
        if options.dims.len() > 1 {
            return Err(refused("array must be one-dimensional"));
        }
        let (pairs, []) = words.as_chunks::<2>() else { return Err(refused("array must have even number of elements")) };
        let options = pairs.iter().map(|[name, value]| (name.to_string(), value.to_string())).collect();
        Ok(Arguments { slot, until, rows_max: rows_max.as_i64().filter(|rows| *rows != 0), options })
    }
}

/// Passes the slot's messages to `emit`. With `moves`, it also consumes them.
pub async fn read_changes(
    consumer: Consumer,
    (role, pid): (Oid, i32),
    args: &[Datum],
    moves: Option<&mut SlotMoves>,
    emit: &mut Emit<'_>,
) -> Result<()> {
    let streams = consumer.streams.clone();
    slots::check_allowed(&streams, role)?;
    let Arguments { slot: name, until, rows_max, options } = Arguments::parse(args)?;
    let (mut slot, lock) = slots::acquire(&streams, name, pid, HANDOVER).await?;
    slots::check_database(name, &slot, consumer.of)?;
    let mut reader = SlotReader::open(consumer, Output::parse(&options)?, Some((name.to_owned(), slot.clone())), 0).await?;
    if rows_max.is_some_and(i64::is_negative) {
        return Ok(());
    }
    slot.confirmed = reader.position;
    let (sender, receiver) = mpsc::channel(1);
    let reach = if rows_max.is_some() { FIRST_WINDOW } else { Duration::MAX };
    let mut rows = std::pin::pin!(emit_rows(receiver, rows_max, emit));
    // The reader's end closes the channel. Its error counts only if the rows before it are too few.
    let reached = tokio::select! {
        biased;
        outcome = reader.read_until(until.unwrap_or(u64::MAX), reach, sender) => rows.await?.map_or(outcome, Ok)?,
        stopped_at = &mut rows => stopped_at?.unwrap_or_default(),
    };
    if let Some(moves) = moves {
        moves.advance(&streams, (name, &slot), &lock, reached).await?;
    }
    Ok(())
}

/// Returns the position after the last transaction if `rows_max` was reached.
async fn emit_rows(mut batches: mpsc::Receiver<Vec<Bytes>>, rows_max: Option<i64>, emit: &mut Emit<'_>) -> Result<Option<u64>> {
    let (mut position, mut xid, mut rows) = (0, 0, 0);
    while let Some(batch) = batches.recv().await {
        for frame in batch {
            let Some((Lsn(at), message)) = Frame::split_data(frame.clone()) else { continue };
            // The description of a relation or a type has no position of its own.
            if at != 0 {
                position = at;
            }
            if message.starts_with(b"B")
                && let Frame::Data(_, Message::Begin(_, _, id)) = Frame::decode(frame)?
            {
                xid = id;
            }
            emit(vec![lsn(position), Datum::Oid(xid), Datum::Bytea(message[..].into())])?;
            rows += 1;
            // A message that is not transactional stands alone.
            if message.starts_with(b"C") || message.starts_with(b"M\0") {
                xid = 0;
                if rows_max.is_some_and(|most| rows >= most) {
                    return Ok(Some(position));
                }
            }
        }
    }
    Ok(None)
}
