//! Framing and buffered output over one client's socket.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use meridian_clock::memory::{GRANULE_BYTES, heap};
use meridian_sql::encoding::{ClientEncoding, Encoding};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::types::limits;
use rustls_pki_types::CertificateDer;

use super::backend;
use super::frontend::{Frontend, decode, violation};
use super::socket::{Line, Outbox, Socket, Stream};

/// Output beyond this is sent without waiting for Sync.
pub(crate) const FLUSH_BYTES: usize = 64 * 1024;
/// Longest message before authentication, in bytes (PostgreSQL: 10,000 for start-up, 65,535 for SASL).
pub(crate) const MAX_STARTUP_BYTES: usize = 10_000;
/// What an idle connection keeps of each buffer.
const IDLE_BUFFER_BYTES: usize = 8 * 1024;
/// Bytes that a connection reads at a time while its client streams COPY data.
const COPY_READ_BYTES: usize = 64 * 1024;
/// A longer length field is no message at all, as in PostgreSQL: the connection is closed.
const FRAME_BYTES_MAX: usize = 0x3fff_ffff;
/// A message needs this many times its length while it is buffered, decoded and parsed.
const MESSAGE_COPIES: usize = 5;

/// How long an Execute waits to see whether Sync follows it.
const SYNC_WAIT_MAX: Duration = Duration::from_millis(100);

/// A message that is read and discarded, so that its client gets an error and the connection goes on.
struct Refused {
    tag: u8,
    /// Bytes that have not been discarded yet.
    left: usize,
    error: SqlError,
}

/// One client's byte streams.
pub(crate) struct ClientIo {
    socket: Socket,
    input: BytesMut,
    /// Encoded messages not yet sent.
    pub output: BytesMut,
    sent: u64,
    max_message_bytes: usize,
    /// Whether a message that is too long is [`Refused`]. Otherwise it ends the connection.
    discards: bool,
    refused: Option<Box<Refused>>,
    encoding: Arc<ClientEncoding>,
}

/// A socket failure as an error; the client will hardly read it.
pub(crate) fn lost(error: std::io::Error) -> SqlError {
    SqlError::new(SqlState::CONNECTION_FAILURE, format!("connection to client lost: {error}"))
}

/// Whether an empty buffer has an allocation of more than `bytes`. Its capacity leaves out what was consumed.
fn is_larger_than(buffer: &mut BytesMut, bytes: usize) -> bool {
    buffer.try_reclaim(bytes + 1)
}

impl ClientIo {
    /// Streams over `socket`; messages longer than `max_message_bytes` are refused.
    pub fn new(socket: Socket, max_message_bytes: usize) -> Self {
        ClientIo {
            socket,
            input: BytesMut::new(),
            output: BytesMut::new(),
            sent: 0,
            max_message_bytes,
            discards: false,
            refused: None,
            encoding: Arc::default(),
        }
    }

    /// Changes the limit (it is small until the client has authenticated).
    pub(crate) fn set_max_message_bytes(&mut self, bytes: usize) {
        self.max_message_bytes = bytes;
    }

    /// From now on a message that is too long, or for which the node has no memory, is an error that the connection survives ([`Self::decode`]).
    pub(crate) fn discard_long_messages(&mut self) {
        self.discards = true;
    }

    /// Decodes the message that was read last.
    pub fn decode(&mut self, tag: u8, body: Bytes) -> Result<Frontend> {
        match self.refused.take() {
            Some(refused) => Err(refused.error),
            None => decode(tag, body, self.encoding()),
        }
    }

    /// Follows a session's encoding from now on.
    pub(crate) fn follow_encoding(&mut self, encoding: Arc<ClientEncoding>) {
        self.encoding = encoding;
    }

    /// What the client's text is in.
    pub fn encoding(&self) -> Encoding {
        self.encoding.get()
    }

    /// The socket as others than the session see it.
    pub fn line(&self) -> Line {
        self.socket.line()
    }

    /// Takes the socket out to put TLS around it. Fails if the client has already sent more: it would be read in the clear.
    pub(crate) fn into_plain_socket(self) -> Result<Stream> {
        match self.socket {
            Socket::Plain(stream, _) if self.input.is_empty() => Ok(stream),
            _ => Err(violation("received unencrypted data after SSL request")),
        }
    }

    /// Whether TLS is on.
    pub(crate) fn is_tls(&self) -> bool {
        matches!(self.socket, Socket::Tls(_))
    }

    /// The state of TLS, if it is on.
    pub(super) fn tls(&self) -> Option<&rustls::ServerConnection> {
        match &self.socket {
            Socket::Tls(stream) => Some(stream.get_ref().1),
            Socket::Plain(..) => None,
        }
    }

    /// The certificates that the client has shown, its own first.
    pub(crate) fn client_certificates(&self) -> &[CertificateDer<'static>] {
        match &self.socket {
            Socket::Tls(stream) => stream.get_ref().1.peer_certificates().unwrap_or_default(),
            Socket::Plain(..) => &[],
        }
    }

    async fn fill(&mut self) -> Result<bool> {
        if self.input.capacity() - self.input.len() < 1024 {
            self.input.reserve(IDLE_BUFFER_BYTES);
        }
        Ok(self.socket.read(&mut self.input).await.map_err(lost)? > 0)
    }

    /// The next start-up packet (no type byte): its body. `None` if the client has gone.
    pub(crate) async fn startup_packet(&mut self) -> Result<Option<Bytes>> {
        loop {
            if self.input.len() >= 4 {
                let length = u32::from_be_bytes([self.input[0], self.input[1], self.input[2], self.input[3]]) as usize;
                if !(8..=MAX_STARTUP_BYTES).contains(&length) {
                    return Err(violation("invalid length of startup packet"));
                }
                if self.input.len() >= length {
                    let mut packet = self.input.split_to(length);
                    packet.advance(4);
                    return Ok(Some(packet.freeze()));
                }
            }
            if !self.fill().await? {
                return Ok(None);
            }
        }
    }

    /// The next message: type byte and body. `None` if the client has gone.
    pub async fn message(&mut self) -> Result<Option<(u8, Bytes)>> {
        loop {
            if let Some(message) = self.buffered_message()? {
                return Ok(Some(message));
            }
            if self.input.is_empty() && is_larger_than(&mut self.input, 4 * IDLE_BUFFER_BYTES) {
                self.input = BytesMut::new();
            }
            if !self.fill().await? {
                return Ok(None);
            }
        }
    }

    /// The length field of the first message in the input, if all of that message is there.
    fn buffered_length(&self) -> Result<Option<usize>> {
        let [_, a, b, c, d, ..] = self.input[..] else { return Ok(None) };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length < 4 || length > self.max_message_bytes {
            return Err(violation(format!("invalid message length {length}")));
        }
        // The buffer grows with what arrives, never with what a length field claims.
        Ok((self.input.len() > length).then_some(length))
    }

    /// Whether to refuse the first message in the input. Asked again as more of it arrives, since a length field alone reserves nothing.
    fn refusal(&self) -> Option<Box<Refused>> {
        let [tag, a, b, c, d, ..] = self.input[..] else { return None };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if !self.discards || !(GRANULE_BYTES..=FRAME_BYTES_MAX).contains(&length) {
            return None;
        }
        let error = if length > self.max_message_bytes {
            let message = format!("message of {length} bytes exceeds the maximum allowed ({})", self.max_message_bytes);
            SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).hint("Send several statements, or load the data with COPY.")
        } else if !heap::fits(length.saturating_mul(MESSAGE_COPIES).saturating_sub(self.input.capacity())) {
            limits::out_of_memory(&format!("a message of {length} bytes"))
        } else {
            return None;
        };
        Some(Box::new(Refused { tag, left: length + 1, error }))
    }

    /// A message that has arrived already.
    pub(crate) fn buffered_message(&mut self) -> Result<Option<(u8, Bytes)>> {
        if self.refused.is_none() {
            self.refused = self.refusal();
        }
        if let Some(refused) = &mut self.refused {
            let arrived = refused.left.min(self.input.len());
            refused.left -= arrived;
            self.input.advance(arrived);
            return Ok((refused.left == 0).then(|| (refused.tag, Bytes::new())));
        }
        let Some(length) = self.buffered_length()? else { return Ok(None) };
        let tag = self.input[0];
        let mut frame = self.input.split_to(length + 1);
        frame.advance(5);
        Ok(Some((tag, frame.freeze())))
    }

    /// `data` and the CopyData messages that have arrived behind it. Most clients send one for each row.
    pub(super) fn with_further_copy_data(&mut self, data: Bytes) -> Bytes {
        if data.len() >= COPY_READ_BYTES {
            return data;
        }
        let mut all = Vec::with_capacity(data.len() + self.input.len().min(COPY_READ_BYTES));
        all.extend_from_slice(&data);
        drop(data);
        while let Ok(Some(length)) = self.buffered_length()
            && self.input[0] == b'd'
            && all.len() + length < 2 * COPY_READ_BYTES
        {
            all.extend_from_slice(&self.input[5..=length]);
            self.input.advance(length + 1);
        }
        if !self.input.is_empty() && self.input.len() < IDLE_BUFFER_BYTES {
            self.input.reserve(COPY_READ_BYTES);
        }
        all.into()
    }

    /// Sends all output, unless the client's next message is here already: then what is sent next goes with it (see `socket`).
    pub(crate) async fn flush_or_hold(&mut self) -> Result<()> {
        match self.socket.outbox() {
            Some(outbox) if self.output.len() < FLUSH_BYTES && matches!(self.buffered_length(), Ok(Some(_))) => {
                outbox.hold(&mut self.output);
                Ok(())
            }
            _ => self.flush().await,
        }
    }

    /// Where answers are held, if any are.
    pub fn held(&self) -> Option<&Arc<Outbox>> {
        self.socket.outbox().filter(|outbox| outbox.holds())
    }

    /// Sends all output.
    pub async fn flush(&mut self) -> Result<()> {
        if !self.output.is_empty() || self.held().is_some() {
            self.send_output().await?;
            if is_larger_than(&mut self.output, 4 * FLUSH_BYTES) {
                self.output = BytesMut::new();
            }
        }
        Ok(())
    }

    /// Sends output if there is much of it: the back-pressure of a slow client.
    pub(crate) async fn flush_if_large(&mut self) -> Result<()> {
        if self.output.len() >= FLUSH_BYTES {
            self.send_output().await?;
        }
        Ok(())
    }

    async fn send_output(&mut self) -> Result<()> {
        self.sent += self.output.len() as u64;
        self.socket.send(&mut self.output).await.map_err(lost)
    }

    /// Bytes sent so far: tells whether something in the output buffer can still be taken back.
    pub(crate) fn sent_bytes(&self) -> u64 {
        self.sent
    }

    /// Whether the next message has arrived already and is a Sync.
    pub(crate) fn sync_is_next(&self) -> bool {
        self.input.first() == Some(&b'S')
    }

    /// Waits briefly for the start of the next message, unless it has arrived. A read, a TLS record or a proxy may end right before a Sync.
    pub(crate) async fn await_next_message(&mut self) {
        if self.input.is_empty() {
            // The next read reports a closed or failed socket.
            let _ = Box::pin(tokio::time::timeout(SYNC_WAIT_MAX, self.fill())).await;
        }
    }

    /// Whether the next message, a Describe aside, has arrived and is the Execute of this portal.
    pub(crate) fn execute_is_next(&self, portal: &str) -> bool {
        let next = match self.input[..] {
            [b'D', a, b, c, d, ..] => self.input[1..].get(u32::from_be_bytes([a, b, c, d]) as usize..).unwrap_or_default(),
            _ => &self.input[..],
        };
        let [b'E', _, _, _, _, body @ ..] = next else { return false };
        body.strip_prefix(portal.as_bytes()).is_some_and(|rest| rest.first() == Some(&0))
    }

    /// Says why the client cannot stay, and closes.
    pub async fn refuse(&mut self, error: &SqlError) {
        let encoding = self.encoding();
        backend::error(&mut self.output, "FATAL", error, encoding);
        self.close().await;
    }

    /// Sends what is left and closes.
    pub async fn close(&mut self) {
        // The client may be gone already; nothing more can be done for it.
        let _ = self.flush().await;
        let _ = self.socket.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn a_sync_that_arrives_apart_from_its_execute_is_seen() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.set_nodelay(true).unwrap();
        let mut io = ClientIo::new(Socket::plain(Stream::new(listener.accept().await.unwrap().0)), MAX_STARTUP_BYTES);
        client.write_all(b"E\0\0\0\x09\0\0\0\0\0").await.unwrap();
        assert_eq!(io.message().await.unwrap().map(|(tag, _)| tag), Some(b'E'));
        io.await_next_message().await;
        assert!(!io.sync_is_next(), "the wait ends without a message");

        client.write_all(b"S\0\0\0\x04").await.unwrap();
        io.await_next_message().await;
        assert!(io.sync_is_next());
    }
}
