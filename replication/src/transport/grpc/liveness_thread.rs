//! A thread with a runtime of its own for liveness messages and their connections, so that a busy node still renews its promises.
//!
//! A socket belongs to the runtime that polls it, so the accepting side must know what a connection is for before TLS or HTTP/2 begin. The dialling
//! side therefore sends [`PREAMBLE`] first. Older binaries do not know it: such connections exist from cluster version 10.

use std::io;
use std::net::SocketAddr;

use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};

/// The first byte of a connection for liveness. Neither TLS nor HTTP/2 begins with it.
pub(super) const PREAMBLE: u8 = b'L';

/// Starts the thread. It ends at `shutdown`, with all its tasks.
pub(super) async fn start(shutdown: CancellationToken) -> io::Result<Handle> {
    let (started, handle) = oneshot::channel();
    std::thread::Builder::new().name("liveness".into()).spawn(move || match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            _ = started.send(Ok(runtime.handle().clone()));
            runtime.block_on(shutdown.cancelled());
            runtime.shutdown_background();
        }
        Err(error) => _ = started.send(Err(error)),
    })?;
    handle.await.map_err(io::Error::other)?
}

/// Opens a connection for liveness to `target`, the address of `endpoint`.
pub(super) async fn connect(endpoint: &Endpoint, target: SocketAddr) -> Result<Channel, tonic::transport::Error> {
    let connector = tower::service_fn(move |_| async move {
        let mut socket = TcpStream::connect(target).await?;
        socket.set_nodelay(true)?;
        socket.write_all(&[PREAMBLE]).await?;
        Ok::<_, io::Error>(TokioIo::new(socket))
    });
    endpoint.connect_with_connector(connector).await
}
