//! A simple query on a replication connection, and the CopyBoth mode that follows `START_REPLICATION`.

use std::time::Duration;

use bytes::{BufMut, Bytes};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::Session;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::backend;
use super::connection::Phase;
use super::frontend::violation;
use super::io::ClientIo;
use super::sink::WireSink;

/// CopyBothResponse: text, no columns.
const COPY_BOTH: &[u8] = b"W\0\0\0\x07\0\0\0";
/// While the consumer reads nothing, its messages are read at this interval.
const BLOCKED_READ_EVERY: Duration = Duration::from_millis(250);
/// Batches of frames, and messages of the consumer, that may wait.
const QUEUE: usize = 4;

pub(super) async fn query(sql: &str, io: &mut ClientIo, session: &mut Session, phase: watch::Receiver<Phase>) -> Result<()> {
    let Some(stream) = session.replication_query(sql, &mut WireSink::new(io, false)).await? else { return Ok(()) };
    io.output.put_slice(COPY_BOTH);
    let ((frames, outgoing), (incoming, feedback)) = (mpsc::channel(QUEUE), mpsc::channel(QUEUE));
    // Each ends the other by closing its channels. So the consumer's last feedback reaches the slot also when the connection is lost.
    let timeout = stream.timeout();
    let (streamed, relayed) = tokio::join!(stream.run(frames, feedback), relay(io, outgoing, incoming, phase, timeout));
    session.end_stream();
    if !relayed? {
        return streamed;
    }
    backend::bare(&mut io.output, backend::COPY_DONE);
    backend::complete(&mut io.output, "COPY 0");
    backend::complete(&mut io.output, "START_REPLICATION");
    Ok(())
}

/// Returns whether the consumer has ended the stream.
async fn relay(
    io: &mut ClientIo,
    mut outgoing: mpsc::Receiver<Vec<Bytes>>,
    incoming: mpsc::Sender<Bytes>,
    mut phase: watch::Receiver<Phase>,
    timeout: Option<Duration>,
) -> Result<bool> {
    let gone = |message: &str| SqlError::new(SqlState::CONNECTION_FAILURE, message);
    let (mut heard, mut leaving) = (Instant::now(), std::pin::pin!(draining(&mut phase)));
    let outcome = loop {
        let is_blocked = match tokio::time::timeout(BLOCKED_READ_EVERY, io.flush()).await {
            Ok(Err(error)) => break Err(error),
            flushed => flushed.is_err(),
        };
        tokio::select! {
            biased;
            message = io.message() => match message {
                Ok(Some((b'd', body))) => {
                    heard = Instant::now();
                    _ = incoming.send(body).await;
                }
                Ok(Some((b'c', _))) => break Ok(true),
                Ok(None | Some((b'X', _))) => break Err(gone("the consumer has left")),
                Ok(Some((tag, _))) => break Err(violation(format!("unexpected message type 0x{tag:02X} during replication"))),
                Err(error) => break Err(error),
            },
            () = &mut leaving => break Err(SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command")),
            () = tokio::time::sleep_until(heard + timeout.unwrap_or_default()), if timeout.is_some() => {
                tracing::warn!("a change stream ends: its consumer has sent nothing for wal_sender_timeout");
                break Err(gone("the consumer does not answer"));
            }
            () = std::future::ready(()), if is_blocked => {}
            batch = outgoing.recv() => match batch {
                Some(frames) => frames.iter().for_each(|frame| put_copy_data(io, frame)),
                None => break Ok(false),
            },
        }
    };
    drop(incoming);
    // The stream must end because its feedback has, and not because it cannot send.
    while outgoing.recv().await.is_some() {}
    outcome
}

async fn draining(phase: &mut watch::Receiver<Phase>) {
    if phase.wait_for(|phase| *phase >= Phase::Draining).await.is_err() {
        std::future::pending::<()>().await;
    }
}

fn put_copy_data(io: &mut ClientIo, data: &[u8]) {
    io.output.put_u8(b'd');
    io.output.put_u32(data.len() as u32 + 4);
    io.output.put_slice(data);
}
