//! A client of the replication protocol, for subscriptions and for `meridian changes`. `tokio-postgres` has no CopyBoth mode.

use async_trait::async_trait;
use bytes::{Buf, Bytes, BytesMut};
use meridian_client::gateway::Gateway;
use meridian_client::socket::{Route, Socket};
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::logical_replication::{Connector, Publisher, TextRow};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_postgres::Config;
use tokio_postgres::config::{self, TargetSessionAttrs};

/// The most bytes of a message: twice the largest value, as `bytea` is sent in hexadecimal, and the rest of its row.
const MESSAGE_BYTES_MAX: usize = 640 << 20;
/// The most bytes of a query's result.
const RESULT_BYTES_MAX: usize = 256 << 20;
const READ_BYTES: usize = 64 << 10;
/// How long a publisher may be silent in a query or a copy. Creating a slot waits for the transactions that are open there.
const SILENCE_MAX: std::time::Duration = std::time::Duration::from_secs(3600);

/// Connects subscriptions over the network.
#[derive(Debug)]
pub(crate) struct NetworkConnector;

fn gateway(connection: &str) -> Result<Gateway> {
    // The parser's message may quote a part of the password.
    let invalid = |_| SqlError::new(SqlState::SYNTAX_ERROR, "invalid connection string, or a file that it names cannot be read");
    let gateway: Gateway = connection.parse().map_err(invalid)?;
    check_guards(gateway.config()).map(|()| gateway)
}

/// Refuses the guards that only the driver enforces.
fn check_guards(config: &Config) -> Result<()> {
    if config.get_channel_binding() == config::ChannelBinding::Require || config.get_target_session_attrs() != TargetSessionAttrs::Any {
        return Err(SqlError::unsupported("channel_binding or target_session_attrs in a replication connection"));
    }
    Ok(())
}

#[async_trait]
impl Connector for NetworkConnector {
    fn check(&self, connection: &str) -> Result<()> {
        gateway(connection).map(|_| ())
    }

    async fn connect(&self, connection: &str, application: &str) -> Result<Box<dyn Publisher>> {
        Ok(Box::new(ReplicationClient::connect(&gateway(connection)?, application).await?))
    }
}

pub(crate) struct ReplicationClient {
    socket: Box<dyn Socket>,
    input: BytesMut,
}

fn lost(error: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::CONNECTION_FAILURE, error.to_string())
}

fn unexpected(tag: u8) -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, format!("unexpected message type 0x{tag:02X} from the server"))
}

/// The contents of an ErrorResponse.
fn server_error(body: &[u8]) -> SqlError {
    let field = |tag: u8| body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[tag])).map(String::from_utf8_lossy);
    let code = field(b'C').and_then(|code| SqlState::parse(&code)).unwrap_or(SqlState::INTERNAL_ERROR);
    let mut error = SqlError::new(code, field(b'M').unwrap_or_default());
    (error.fields().detail, error.fields().hint) = (field(b'D').map(Into::into), field(b'H').map(Into::into));
    error
}

fn data_row(mut body: Bytes) -> Option<TextRow> {
    let count = body.try_get_u16().ok()?;
    let value = |_| match usize::try_from(body.try_get_i32().ok()?) {
        Ok(length) if length <= body.len() => String::from_utf8(body.split_to(length).to_vec()).ok().map(Some),
        Ok(_) => None,
        Err(_) => Some(None),
    };
    (0..count).map(value).collect()
}

impl ReplicationClient {
    /// Tries each host in turn. The error is that of the first.
    pub(crate) async fn connect(gateway: &Gateway, application: &str) -> Result<Self> {
        check_guards(gateway.config())?;
        let mut first = None;
        for route in gateway.routes() {
            let outcome = tokio::time::timeout(route.timeout, Self::log_in(&route, gateway.config(), application)).await;
            match outcome.unwrap_or_else(|_| Err(lost("timeout expired"))) {
                Err(error) if error.code != SqlState::INVALID_PASSWORD => _ = first.get_or_insert(error),
                outcome => return outcome,
            }
        }
        Err(first.unwrap_or_else(|| lost("the connection string names no host")))
    }

    async fn log_in(route: &Route, config: &Config, application: &str) -> Result<Self> {
        let user = config.get_user().ok_or_else(|| lost("the connection string names no user"))?;
        let mut client = ReplicationClient { socket: route.open().await.map_err(lost)?, input: BytesMut::new() };
        let parameters = [
            ("user", user),
            ("database", config.get_dbname().unwrap_or(user)),
            ("replication", "database"),
            ("client_encoding", "UTF8"),
            ("application_name", config.get_application_name().unwrap_or(application)),
            ("options", config.get_options().unwrap_or_default()),
        ];
        client.write(|out| frontend::startup_message(parameters, out)).await?;
        client.authenticate(user, config.get_password()).await?;
        while client.message().await?.0 != b'Z' {}
        Ok(client)
    }

    async fn authenticate(&mut self, user: &str, password: Option<&[u8]>) -> Result<()> {
        let password =
            || password.ok_or_else(|| SqlError::new(SqlState::INVALID_PASSWORD, "the server asks for a password, and there is none"));
        let mut scram = None;
        loop {
            let (tag, mut body) = self.message().await?;
            match (body.try_get_u32().ok().filter(|_| tag == b'R'), &mut scram) {
                (Some(0), None) => return Ok(()),
                (Some(3), None) => self.write_password(password()?).await?,
                (Some(5), None) => {
                    let salt = body[..].try_into().map_err(|_| unexpected(tag))?;
                    self.write_password(md5_hash(user.as_bytes(), password()?, salt).as_bytes()).await?;
                }
                (Some(10), None) => {
                    let exchange = scram.insert(ScramSha256::new(password()?, ChannelBinding::unsupported()));
                    self.write(|out| frontend::sasl_initial_response(SCRAM_SHA_256, exchange.message(), out)).await?;
                }
                (Some(11), Some(exchange)) => {
                    exchange.update(&body).map_err(lost)?;
                    self.write(|out| frontend::sasl_response(exchange.message(), out)).await?;
                }
                (Some(12), Some(exchange)) => scram = exchange.finish(&body).map(|()| None).map_err(lost)?,
                (Some(_), _) => return Err(SqlError::unsupported("the authentication method that the server asks for")),
                (None, _) => return Err(unexpected(tag)),
            }
        }
    }

    async fn write_password(&mut self, password: &[u8]) -> Result<()> {
        self.write(|out| frontend::password_message(password, out)).await
    }

    async fn write(&mut self, encode: impl FnOnce(&mut BytesMut) -> std::io::Result<()>) -> Result<()> {
        let mut out = BytesMut::new();
        encode(&mut out).map_err(lost)?;
        self.socket.write_all(&out).await.map_err(lost)?;
        self.socket.flush().await.map_err(lost)
    }

    /// The next message that is no notice and no setting. An ErrorResponse is an error.
    async fn message(&mut self) -> Result<(u8, Bytes)> {
        loop {
            if let [tag, a, b, c, d, ..] = self.input[..] {
                let length = u32::from_be_bytes([a, b, c, d]) as usize;
                if !(4..=MESSAGE_BYTES_MAX).contains(&length) {
                    return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, format!("the server has sent a message of {length} bytes")));
                }
                if self.input.len() > length {
                    let body = self.input.split_to(length + 1).freeze().slice(5..);
                    match tag {
                        b'N' | b'S' | b'A' => continue,
                        b'E' => return Err(server_error(&body)),
                        _ => return Ok((tag, body)),
                    }
                }
            }
            self.input.reserve(READ_BYTES);
            let read = tokio::time::timeout(SILENCE_MAX, self.socket.read_buf(&mut self.input)).await;
            if read.map_err(|_| lost("the server does not answer"))?.map_err(lost)? == 0 {
                return Err(lost("the server has closed the connection"));
            }
        }
    }

    /// Reads up to ReadyForQuery.
    async fn result(&mut self) -> Result<Vec<TextRow>> {
        let (mut rows, mut bytes, mut failure) = (Vec::new(), 0, None);
        loop {
            match self.message().await {
                Ok((b'Z', _)) => return failure.map_or(Ok(rows), Err),
                Ok((b'D', body)) if bytes <= RESULT_BYTES_MAX => {
                    bytes += body.len();
                    rows.push(data_row(body).ok_or_else(|| unexpected(b'D'))?);
                }
                Ok((b'T' | b'C' | b'I', _)) => {}
                Ok((tag, _)) => return Err(unexpected(tag)),
                Err(error) if error.code.as_str().starts_with("08") || failure.is_some() => return Err(failure.unwrap_or(error)),
                Err(error) => failure = Some(error),
            }
        }
    }

    /// Ends a stream, and waits until the server has taken the last feedback.
    pub(crate) async fn finish(&mut self) -> Result<()> {
        self.write(|out| {
            frontend::copy_done(out);
            Ok(())
        })
        .await?;
        while self.message().await?.0 != b'Z' {}
        Ok(())
    }
}

#[async_trait]
impl Publisher for ReplicationClient {
    async fn query(&mut self, sql: &str) -> Result<Vec<TextRow>> {
        self.write(|out| frontend::query(sql, out)).await?;
        self.result().await
    }

    async fn start_copy(&mut self, sql: &str) -> Result<()> {
        self.write(|out| frontend::query(sql, out)).await?;
        match self.message().await? {
            (b'H' | b'W', _) => Ok(()),
            (tag, _) => Err(unexpected(tag)),
        }
    }

    async fn receive(&mut self) -> Result<Option<Bytes>> {
        loop {
            match self.message().await? {
                (b'd', data) => return Ok(Some(data)),
                (b'c' | b'C', _) => {}
                (b'Z', _) => return Ok(None),
                (tag, _) => return Err(unexpected(tag)),
            }
        }
    }

    async fn send(&mut self, data: Bytes) -> Result<()> {
        self.write(|out| frontend::CopyData::new(data).map(|message| message.write(out))).await
    }
}
