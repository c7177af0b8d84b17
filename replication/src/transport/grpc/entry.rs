//! The entry for connections from other nodes: plain TCP, or mutual TLS with the cluster's authority. Clients have certificates of that authority, too,
//! so only those of nodes are let in.
//!
//! A connection that is refused hears why, in its own language, and the log says it here. A node without TLS that comes to one with TLS gets HTTP/2's
//! `GOAWAY` with a sentence. A node with TLS that comes to one without gets the first bytes of HTTP/2, which its TLS reports as such.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use meridian_clock::TaskGroup;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;

use super::super::connection_errors::ConnectionErrors;
use super::liveness_thread::PREAMBLE;
use super::tls::{Keys, Shown};

/// A connection must have become one within this.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);
/// A connection that cannot become one is read to its end for so long, and so many bytes.
const PARTING_LIMIT: Duration = Duration::from_secs(1);
const PARTING_BYTES: u64 = 64 << 10;
/// Connections that are becoming one at a time; further ones wait in the kernel.
const HANDSHAKES_MAX: usize = 256;
/// Pause after the kernel has refused to accept, as when files have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;
/// An empty HTTP/2 `SETTINGS` frame, with which every server begins.
const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
/// HTTP/2's `INADEQUATE_SECURITY`.
const INADEQUATE_SECURITY: u32 = 0xc;
/// The answer to a process that comes without TLS.
pub(super) const WANTS_TLS: &str = "this node wants TLS and a certificate of its cluster's authority (--certs-dir)";
/// How the refusal begins that a certificate gets that is no node's.
const WANTS_NODE: &str = "this port is for nodes";
/// Addresses that are remembered to have shown certificates of older releases.
const OLDER_MAX: usize = 256;

/// An open connection.
pub(super) enum Connection {
    Plain(TcpStream),
    Secure(Box<TlsStream<TcpStream>>),
}

/// Where a connection comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller(pub Option<SocketAddr>);

impl Connected for Connection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        let socket = match self {
            Connection::Plain(socket) => socket,
            Connection::Secure(stream) => stream.get_ref().0,
        };
        Caller(socket.peer_addr().ok())
    }
}

macro_rules! either {
    ($self:ident, $stream:ident => $call:expr) => {
        match $self.get_mut() {
            Connection::Plain($stream) => $call,
            Connection::Secure($stream) => $call,
        }
    };
}

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => Pin::new(stream).poll_read(cx, buf))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        either!(self, stream => Pin::new(stream).poll_write(cx, buf))
    }

    fn poll_write_vectored(self: Pin<&mut Self>, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        either!(self, stream => Pin::new(stream).poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Connection::Plain(stream) => stream.is_write_vectored(),
            Connection::Secure(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => Pin::new(stream).poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, stream => Pin::new(stream).poll_shutdown(cx))
    }
}

pub(super) type Incoming = ReceiverStream<io::Result<Connection>>;

/// What the connections of one listener share.
struct Acceptor {
    keys: Option<Arc<Keys>>,
    troubles: Arc<ConnectionErrors>,
    older: Older,
    tasks: TaskGroup,
    liveness_runtime: Handle,
    ordinary: mpsc::Sender<io::Result<Connection>>,
    for_liveness: mpsc::Sender<io::Result<Connection>>,
}

/// Accepts in `tasks` until `shutdown`. With `keys`, only who shows the certificate of a node comes in. The second stream has the connections for
/// liveness, which belong to `liveness_runtime`.
pub(super) fn connections(
    listener: TcpListener,
    keys: Option<Arc<Keys>>,
    troubles: Arc<ConnectionErrors>,
    (tasks, liveness_runtime): (&TaskGroup, Handle),
    shutdown: CancellationToken,
) -> (Incoming, Incoming) {
    let ((ordinary, connections), (for_liveness, liveness_connections)) = (mpsc::channel(1), mpsc::channel(1));
    let permits = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    let acceptor =
        Arc::new(Acceptor { keys, troubles, older: Older::default(), tasks: tasks.clone(), liveness_runtime, ordinary, for_liveness });
    tasks.spawn(async move {
        loop {
            let Ok(permit) = permits.clone().acquire_owned().await else { return };
            let accepted = tokio::select! {
                biased;
                () = shutdown.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((socket, from)) => _ = acceptor.tasks.spawn(acceptor.clone().dispatch(socket, from, permit)),
                Err(error) => {
                    tracing::warn!("accepting a connection of another node: {error}");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
    (ReceiverStream::new(connections), ReceiverStream::new(liveness_connections))
}

impl Acceptor {
    /// Continues on the runtime that the connection's first byte asks for.
    async fn dispatch(self: Arc<Self>, mut socket: TcpStream, from: SocketAddr, permit: OwnedSemaphorePermit) {
        let (deadline, mut first) = (Instant::now() + HANDSHAKE_LIMIT, [0]);
        let is_for_liveness = matches!(timeout_at(deadline, socket.peek(&mut first)).await, Ok(Ok(1))) && first == [PREAMBLE];
        if !is_for_liveness {
            return self.handshake(socket, from, deadline, &self.ordinary).await;
        }
        let Ok(socket) = socket.read_u8().await.and_then(|_| socket.into_std()) else { return };
        let (acceptor, _entered) = (self.clone(), self.liveness_runtime.enter());
        self.tasks.spawn(async move {
            if let Ok(socket) = TcpStream::from_std(socket) {
                acceptor.handshake(socket, from, deadline, &acceptor.for_liveness).await;
            }
            drop(permit);
        });
    }

    async fn handshake(&self, socket: TcpStream, from: SocketAddr, deadline: Instant, ready: &mpsc::Sender<io::Result<Connection>>) {
        match timeout_at(deadline, admit(socket, self.keys.clone())).await {
            Ok(Ok((connection, shown))) => {
                if shown == Shown::OlderNode {
                    self.older.warn_of(from.ip());
                }
                _ = ready.send(Ok(connection)).await;
            }
            Ok(Err(Refusal::Unfit(why))) => self.troubles.note(&from.ip().to_string(), &why),
            Ok(Err(Refusal::Gone)) => {}
            Err(_) => tracing::debug!(%from, "a connection said nothing for {HANDSHAKE_LIMIT:?}"),
        }
    }
}

enum Refusal {
    /// It went before it was one.
    Gone,
    /// An operator has to put something right.
    Unfit(String),
}

/// Nodes whose certificates do not say that they are nodes'.
#[derive(Default)]
struct Older(Mutex<BTreeSet<IpAddr>>);

impl Older {
    /// Says so, once.
    fn warn_of(&self, from: IpAddr) {
        let mut known = self.0.lock();
        if known.len() < OLDER_MAX && known.insert(from) {
            tracing::warn!(
                peer = %from,
                "its certificate does not say that it is a node's, as older releases made them. It is taken for one; give every node a new one with \
                 `meridian cert create-node --replace`, and the authority a successor with `meridian cert rotate-ca`, and only those that say so are let in"
            );
        }
    }
}

async fn admit(socket: TcpStream, keys: Option<Arc<Keys>>) -> Result<(Connection, Shown), Refusal> {
    let _ = socket.set_nodelay(true);
    let mut first = [0];
    let speaks_tls = match socket.peek(&mut first).await {
        Ok(1) => first[0] == TLS_HANDSHAKE,
        _ => return Err(Refusal::Gone),
    };
    match keys {
        None if speaks_tls => {
            part(socket, &SETTINGS).await;
            Err(Refusal::Unfit("it speaks TLS, and this node runs with --insecure".into()))
        }
        None => Ok((Connection::Plain(socket), Shown::Node)),
        Some(_) if !speaks_tls => {
            part(socket, &go_away(WANTS_TLS)).await;
            Err(Refusal::Unfit("it speaks without TLS, and this node wants it (--certs-dir)".into()))
        }
        Some(keys) => {
            let material = keys.now();
            let stream = material.acceptor.accept(socket).await.map_err(|error| {
                Refusal::Unfit(certificate_trouble(&error.to_string()).unwrap_or_else(|| format!("no TLS connection came about: {error}")))
            })?;
            let whose = material.whose(stream.get_ref().1.peer_certificates().unwrap_or_default());
            match whose {
                Ok(shown) => Ok((Connection::Secure(Box::new(stream)), shown)),
                Err(why) => {
                    part(stream, &go_away(&format!("{WANTS_NODE}, and {why}"))).await;
                    Err(Refusal::Unfit(why))
                }
            }
        }
    }
}

/// Says something last. What the other side still sends is read: closing over it would reset the connection, and take the last words along.
async fn part(mut socket: impl AsyncRead + AsyncWrite + Unpin, last_words: &[u8]) {
    let farewell = async {
        socket.write_all(last_words).await?;
        socket.shutdown().await?;
        tokio::io::copy(&mut socket.take(PARTING_BYTES), &mut tokio::io::sink()).await
    };
    let _ = tokio::time::timeout(PARTING_LIMIT, farewell).await;
}

/// `SETTINGS`, then `GOAWAY` with a reason.
fn go_away(reason: &str) -> BytesMut {
    let mut frames = BytesMut::from(&SETTINGS[..]);
    frames.put_uint(8 + reason.len() as u64, 3);
    frames.put_slice(&[7, 0, 0, 0, 0, 0]);
    frames.put_u32(0);
    frames.put_u32(INADEQUATE_SECURITY);
    frames.put_slice(reason.as_bytes());
    frames
}

/// Translates an error of TLS or of HTTP/2 for the operator. `None` if it has nothing to do with certificates and flags.
pub(super) fn certificate_trouble(error: &str) -> Option<String> {
    let has = |words: &[&str]| words.iter().any(|word| error.contains(word));
    let meaning = if has(&["certificate expired", "Expired"]) {
        return Some(format!("a certificate has expired ({error})"));
    } else if has(&["not valid for name", "NotValidForName"]) {
        return Some(format!(
            "its certificate does not name the address by which it is reached: make one that does, with `meridian cert create-node` ({error})"
        ));
    } else if has(&["UnknownIssuer", "UnknownCA", "BadSignature", "DecryptError"]) {
        "its certificate and this node's come from different authorities: give all nodes certificates of one (`meridian cert create-node`)"
    } else if has(&["peer sent no certificates", "CertificateRequired"]) {
        "no certificate was shown"
    } else if has(&["InvalidContentType"]) {
        "it speaks without TLS, and this node with it: start all nodes with --certs-dir, or all with --insecure"
    } else if error.contains(WANTS_TLS) {
        "it wants TLS, and this node runs with --insecure: start all nodes with --certs-dir, or all with --insecure"
    } else if error.contains(WANTS_NODE) {
        "it lets only nodes in, and this certificate is none of a node: make one with `meridian cert create-node`"
    } else {
        return None;
    };
    Some(meaning.into())
}
