//! The HTTP port's connections: plain, and under TLS where the node has certificates. Both come to the same port, and their first byte tells them apart, so load
//! balancers and scrapers that know nothing of certificates go on.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use meridian_replication::transport::certificate::Certificate;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};

use crate::tls::Keys;

/// A connection must have become one within this.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);
/// Connections that are becoming one at a time; further ones wait in the kernel.
const HANDSHAKES_MAX: usize = 1024;
/// Pause after the kernel has refused to accept, as when files have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

/// What bytes go over.
pub trait Wire: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Wire for T {}

/// The client of a connection.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Where he is.
    pub from: SocketAddr,
    /// The node's address that it has connected to.
    pub to: IpAddr,
    /// Under TLS.
    pub encrypted: bool,
    /// The certificate that he has shown, if it is worth something.
    pub certificate: Option<Certificate>,
}

/// Accepts connections as long as it is there.
pub(crate) struct Port {
    address: SocketAddr,
    connections: mpsc::Receiver<(Box<dyn Wire>, Caller)>,
    accepting: tokio::task::JoinHandle<()>,
}

impl Port {
    /// Over this listener. `keys`: TLS is understood.
    pub fn new(listener: TcpListener, keys: Option<Arc<Keys>>) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let (ready, connections) = mpsc::channel(1);
        Ok(Port { address, connections, accepting: tokio::spawn(accept(listener, keys, ready)) })
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn accept(listener: TcpListener, keys: Option<Arc<Keys>>, ready: mpsc::Sender<(Box<dyn Wire>, Caller)>) {
    let permits = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let (socket, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "accepting an HTTP client failed");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (ready, keys) = (ready.clone(), keys.clone());
        tokio::spawn(async move {
            if let Ok(Ok(connection)) = tokio::time::timeout(HANDSHAKE_LIMIT, connect(socket, from, keys)).await {
                // Fails when the port is closed.
                let _ = ready.send(connection).await;
            }
            drop(permit);
        });
    }
}

async fn connect(socket: TcpStream, from: SocketAddr, keys: Option<Arc<Keys>>) -> io::Result<(Box<dyn Wire>, Caller)> {
    let plain = Caller { from, to: socket.local_addr()?.ip(), encrypted: false, certificate: None };
    let Some(keys) = keys else { return Ok((Box::new(socket), plain)) };
    let mut first = [0];
    if socket.peek(&mut first).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if first[0] != TLS_HANDSHAKE {
        return Ok((Box::new(socket), plain));
    }
    let material = keys.now();
    let stream = material.acceptor().accept(socket).await?;
    let certificate = material.client(stream.get_ref().1.peer_certificates().unwrap_or_default()).and_then(Result::ok);
    Ok((Box::new(stream), Caller { encrypted: true, certificate, ..plain }))
}

impl Listener for Port {
    type Io = Box<dyn Wire>;
    type Addr = Caller;

    async fn accept(&mut self) -> (Box<dyn Wire>, Caller) {
        match self.connections.recv().await {
            Some(connection) => connection,
            // The accepting task ends with the port only.
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<Caller> {
        Ok(Caller { from: self.address, to: self.address.ip(), encrypted: false, certificate: None })
    }
}

impl Connected<IncomingStream<'_, Port>> for Caller {
    fn connect_info(stream: IncomingStream<'_, Port>) -> Self {
        stream.remote_addr().clone()
    }
}
