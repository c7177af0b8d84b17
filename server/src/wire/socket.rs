//! One client's socket, and the answers that are held back on their way to it.
//!
//! A client that pipelines gets one write for many answers: while its next message is already here, an answer is held. That must never keep it from
//! an answer that it waits for, so whoever is about to wait for anything, a lock, a disk, another node, sends what is held first ([`sending_before_waits`]).
//!
//! Others can look at a socket from outside, whatever its session is at ([`Line`]): whether there is still anybody at the other end.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use futures::FutureExt;
use meridian_sql::session::settings::SocketSettings;
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_rustls::server::TlsStream;

use super::backend;

/// A client's TCP stream.
pub(crate) struct Stream {
    read: OwnedReadHalf,
    write: Arc<OwnedWriteHalf>,
}

/// A client's socket, plain or under TLS.
pub(crate) enum Socket {
    /// Plain TCP.
    Plain(Stream, Arc<Outbox>),
    /// TLS.
    Tls(Box<TlsStream<Stream>>),
}

/// The sending side of a plain socket. `held` is sent before anything else: answers that wait for company, or the rest of some that the socket did not take at once.
pub(crate) struct Outbox {
    write: Arc<OwnedWriteHalf>,
    held: Mutex<BytesMut>,
}

impl Stream {
    /// Over a fresh TCP stream.
    pub fn new(stream: TcpStream) -> Self {
        let (read, write) = stream.into_split();
        Stream { read, write: Arc::new(write) }
    }

    /// Waits for the next byte, and leaves it to be read. `None`: the client has gone.
    pub(super) async fn peek(&mut self) -> io::Result<Option<u8>> {
        let mut byte = [0];
        Ok((self.read.peek(&mut byte).await? == 1).then_some(byte[0]))
    }

    /// What others may hold of it.
    pub fn line(&self) -> Line {
        Line { write: self.write.clone(), outbox: None }
    }
}

impl Socket {
    /// A plain socket.
    pub fn plain(stream: Stream) -> Self {
        let outbox = Arc::new(Outbox { write: stream.write.clone(), held: Mutex::default() });
        Socket::Plain(stream, outbox)
    }

    /// Where answers can be held.
    pub fn outbox(&self) -> Option<&Arc<Outbox>> {
        match self {
            Socket::Plain(_, outbox) => Some(outbox),
            Socket::Tls(_) => None,
        }
    }

    /// What others may hold of it.
    pub fn line(&self) -> Line {
        match self {
            Socket::Plain(stream, outbox) => Line { outbox: Some(outbox.clone()), ..stream.line() },
            Socket::Tls(tls) => tls.get_ref().0.line(),
        }
    }

    /// Waits for input; 0: the client sends nothing more.
    pub async fn read(&mut self, input: &mut BytesMut) -> io::Result<usize> {
        match self {
            Socket::Plain(stream, _) => stream.read.read_buf(input).await,
            Socket::Tls(tls) => tls.read_buf(input).await,
        }
    }

    /// Sends `answers`, behind what is held, and leaves nothing there. If the future is dropped, the next call sends the rest.
    pub async fn send(&mut self, answers: &mut BytesMut) -> io::Result<()> {
        match self {
            Socket::Plain(_, outbox) => outbox.send(answers).await,
            Socket::Tls(tls) => {
                tls.write_all_buf(answers).await?;
                tls.flush().await
            }
        }
    }

    /// Says that nothing more comes.
    pub async fn shutdown(&mut self) -> io::Result<()> {
        match self {
            Socket::Plain(stream, _) => stream.shutdown().await,
            Socket::Tls(tls) => tls.shutdown().await,
        }
    }
}

impl Outbox {
    /// Whether anything is held.
    pub fn holds(&self) -> bool {
        !self.held.lock().is_empty()
    }

    /// Holds `answers` behind what is held already, and leaves nothing there.
    pub fn hold(&self, answers: &mut BytesMut) {
        let mut held = self.held.lock();
        if held.is_empty() {
            std::mem::swap(&mut *held, answers);
        } else {
            held.extend_from_slice(answers);
            answers.clear();
        }
    }

    async fn send(&self, answers: &mut BytesMut) -> io::Result<()> {
        {
            let mut held = self.held.lock();
            if held.is_empty() {
                let sent = self.send_from(answers)?;
                if sent == answers.len() {
                    answers.clear();
                    return Ok(());
                }
                answers.advance(sent);
                std::mem::swap(&mut *held, answers);
            } else {
                held.extend_from_slice(answers);
                answers.clear();
            }
        }
        // The rest of a message that was cut stands in `held`, so nobody can send anything between its parts.
        while !self.send_held()? {
            self.write.writable().await?;
        }
        Ok(())
    }

    /// Sends what is held as far as the socket takes it; whether that was all.
    fn send_held(&self) -> io::Result<bool> {
        let mut held = self.held.lock();
        let sent = self.send_from(&held)?;
        held.advance(sent);
        Ok(held.is_empty())
    }

    /// Sends as much as the socket takes at once.
    fn send_from(&self, answers: &[u8]) -> io::Result<usize> {
        let mut sent = 0;
        while sent < answers.len() {
            match self.write.try_write(&answers[sent..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(taken) => sent += taken,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(sent)
    }

    /// Sends a message that tells the client nothing new. Where something is held already, that will do.
    fn send_anything(&self) {
        let mut held = self.held.lock();
        if held.is_empty() {
            backend::known_parameter(&mut held);
            // An error of the socket is what is asked for, and shows when it is looked at again.
            let sent = self.send_from(&held).unwrap_or(held.len());
            held.advance(sent);
        }
    }
}

/// Does `work`; whenever it has to wait, what `outbox` holds is sent first.
pub(crate) async fn sending_before_waits<T>(outbox: Option<Arc<Outbox>>, mut work: Pin<&mut impl Future<Output = T>>) -> T {
    let Some(outbox) = outbox else { return work.await };
    std::future::poll_fn(|cx| {
        let polled = work.as_mut().poll(cx);
        if polled.is_pending() {
            // The rest, and an error of the socket, are for the next flush.
            let _ = outbox.send_held();
        }
        polled
    })
    .await
}

/// A client's socket as others than its session see it.
#[derive(Clone)]
pub(crate) struct Line {
    write: Arc<OwnedWriteHalf>,
    outbox: Option<Arc<Outbox>>,
}

/// What can be said of the other end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherEnd {
    /// Nothing speaks against it.
    There,
    /// It sends nothing more. A client that closed its socket looks like this, and one that has only said all it had to say.
    Silent,
    /// The other end no longer takes what is sent.
    Gone,
}

impl Line {
    fn stream(&self) -> &TcpStream {
        (*self.write).as_ref()
    }

    /// Looks, without waiting.
    pub(crate) fn other_end(&self) -> OtherEnd {
        let now = |interest| self.stream().ready(interest).now_or_never().and_then(io::Result::ok);
        if now(Interest::WRITABLE).is_some_and(|ready| ready.is_write_closed()) {
            OtherEnd::Gone
        } else if now(Interest::READABLE).is_some_and(|ready| ready.is_read_closed()) {
            OtherEnd::Silent
        } else {
            OtherEnd::There
        }
    }

    /// Whether there is input that nobody has read.
    pub(crate) fn has_input(&self) -> bool {
        self.stream().ready(Interest::READABLE).now_or_never().is_some()
    }

    /// Sends something harmless, so that a system without the client's socket says so. `false` under TLS, where only the session can send.
    pub(crate) fn send_anything(&self) -> bool {
        self.outbox.as_ref().map(|outbox| outbox.send_anything()).is_some()
    }

    /// Has the system look after a quiet connection as the session wants it.
    pub fn look_after(&self, settings: &SocketSettings) -> io::Result<()> {
        let system = SystemKeepalive::get();
        let or = |wanted: Duration, otherwise: Duration| if wanted.is_zero() { otherwise } else { wanted };
        let keepalive = TcpKeepalive::new()
            .with_time(or(settings.keepalive_idle, system.idle))
            .with_interval(or(settings.keepalive_interval, system.interval))
            .with_retries(if settings.keepalive_count == 0 { system.count } else { settings.keepalive_count });
        let socket = SockRef::from(self.stream());
        socket.set_tcp_keepalive(&keepalive)?;
        socket.set_tcp_user_timeout(Some(settings.user_timeout))
    }
}

/// What the system does with sockets that say nothing else.
struct SystemKeepalive {
    idle: Duration,
    interval: Duration,
    count: u32,
}

impl SystemKeepalive {
    /// Asked once, of a socket that nothing has been said to. Linux's own defaults, should it not answer.
    fn get() -> &'static Self {
        static SYSTEM: OnceLock<SystemKeepalive> = OnceLock::new();
        SYSTEM.get_or_init(|| {
            let ask = || -> io::Result<SystemKeepalive> {
                let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None)?;
                Ok(SystemKeepalive {
                    idle: socket.tcp_keepalive_time()?,
                    interval: socket.tcp_keepalive_interval()?,
                    count: socket.tcp_keepalive_retries()?,
                })
            };
            ask().unwrap_or(SystemKeepalive { idle: Duration::from_secs(7200), interval: Duration::from_secs(75), count: 9 })
        })
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().read).poll_read(cx, buf)
    }
}

/// Writes as soon as the socket takes something.
macro_rules! write_when_ready {
    ($stream:expr, $cx:expr, $write:ident($data:expr)) => {
        loop {
            let stream: &TcpStream = (*$stream.write).as_ref();
            ready!(stream.poll_write_ready($cx))?;
            match stream.$write($data) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
    };
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        write_when_ready!(self, cx, try_write(buf))
    }
    fn poll_write_vectored(self: Pin<&mut Self>, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        write_when_ready!(self, cx, try_write_vectored(bufs))
    }
    fn is_write_vectored(&self) -> bool {
        true
    }
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Nothing is buffered between us and the kernel.
        Poll::Ready(Ok(()))
    }
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let stream: &TcpStream = (*self.write).as_ref();
        Poll::Ready(SockRef::from(stream).shutdown(std::net::Shutdown::Write))
    }
}
