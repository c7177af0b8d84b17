//! A connection before its startup message, for clients that speak what the driver does not, such as replication.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};

use super::tls::Tls;

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
/// Unless the connection string has `connect_timeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A byte stream to a server.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// One way to reach a server: a host, with or without TLS.
#[derive(Clone)]
pub struct Route {
    host: Host,
    /// `hostaddr`
    address: Option<std::net::IpAddr>,
    port: u16,
    mode: SslMode,
    tls: Tls,
    /// How long a client waits for the connection and its login.
    pub timeout: Duration,
}

impl Route {
    /// In the order in which libpq tries them.
    pub(super) fn all(config: &Config, tls: &Tls) -> Vec<Route> {
        let ((first, second), ports) = (tls.modes(), config.get_ports());
        let timeout = config.get_connect_timeout().copied().unwrap_or(CONNECT_TIMEOUT);
        let of_host = |(at, host): (usize, &Host)| {
            let (address, port) = (config.get_hostaddrs().get(at).copied(), ports.get(at).or(ports.first()).copied().unwrap_or(5432));
            let route = |mode| Route { host: host.clone(), address, port, mode, tls: tls.clone(), timeout };
            [Some(first), second].into_iter().flatten().map(route).collect::<Vec<_>>()
        };
        config.get_hosts().iter().enumerate().flat_map(of_host).collect()
    }

    /// Connects, and negotiates TLS.
    pub async fn open(&self) -> io::Result<Box<dyn Socket>> {
        let name = match &self.host {
            Host::Unix(directory) => return Ok(Box::new(UnixStream::connect(directory.join(format!(".s.PGSQL.{}", self.port))).await?)),
            Host::Tcp(name) => name,
        };
        let mut stream = TcpStream::connect((self.address.map_or_else(|| name.clone(), |address| address.to_string()), self.port)).await?;
        stream.set_nodelay(true)?;
        if self.mode == SslMode::Disable {
            return Ok(Box::new(stream));
        }
        stream.write_all(&SSL_REQUEST).await?;
        match stream.read_u8().await? {
            b'S' => {
                let connector = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut self.tls.connector(), name).map_err(io::Error::other)?;
                Ok(Box::new(connector.connect(stream).await?))
            }
            b'N' if self.mode == SslMode::Prefer => Ok(Box::new(stream)),
            _ => Err(io::Error::other("server does not support TLS")),
        }
    }
}
