//! The first packets of a connection: TLS, cancel requests, the start-up packet.

use bytes::{Buf, Bytes};
use meridian_sql::encoding::Encoding;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::api::SessionStart;
use pgwire::messages::startup::NegotiateProtocolVersion;
use tokio_rustls::TlsAcceptor;

use super::backend;
use super::frontend::{Body, violation};
use super::io::{ClientIo, MAX_STARTUP_BYTES};
use super::login_slots::LoginSlot;
use super::socket::{Socket, Stream};

/// The first byte of a TLS handshake. No start-up packet is long enough to begin with it.
const TLS_HANDSHAKE: u8 = 0x16;
const SSL_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;
const CANCEL_REQUEST: u32 = 80_877_102;
/// The newest protocol that is spoken here, as PostgreSQL 15 names it to clients that ask for a newer one.
const PROTOCOL: i32 = 3 << 16;

/// What the first packets of a connection turned out to be.
pub(crate) enum Opening {
    /// A client that wants a session; not yet authenticated.
    Session(Box<ClientIo>, SessionStart),
    /// A cancel request: process id and secret.
    Cancel(i32, Bytes),
    /// The client left.
    Gone,
}

/// Answers TLS and GSS requests until a start-up or cancel packet comes.
pub(crate) async fn open(stream: Stream, place: &LoginSlot, tls: Option<&TlsAcceptor>, require_tls: bool) -> Result<Opening> {
    let mut io = Box::new(ClientIo::new(first_socket(stream, place, tls).await?, MAX_STARTUP_BYTES));
    // Each request may be made once: more is a client playing games.
    for _ in 0..3 {
        let Some(mut packet) = io.startup_packet().await? else { return Ok(Opening::Gone) };
        place.heard();
        match packet.get_u32() {
            SSL_REQUEST if !io.is_tls() => match tls {
                Some(acceptor) => {
                    io.output.extend_from_slice(b"S");
                    io.flush().await?;
                    let stream = acceptor.accept(io.into_plain_socket()?).await.map_err(super::io::lost)?;
                    io = Box::new(ClientIo::new(Socket::Tls(Box::new(stream)), MAX_STARTUP_BYTES));
                }
                None => {
                    io.output.extend_from_slice(b"N");
                    io.flush().await?;
                }
            },
            GSS_REQUEST => {
                io.output.extend_from_slice(b"N");
                io.flush().await?;
            }
            CANCEL_REQUEST => {
                if packet.len() < 8 {
                    return Err(violation("invalid length of cancel request packet"));
                }
                let pid = packet.get_i32();
                return Ok(Opening::Cancel(pid, packet));
            }
            version => {
                if require_tls && !io.is_tls() {
                    let refusal = SqlError::new(SqlState::INVALID_AUTHORIZATION, "this node accepts only TLS connections");
                    return fatal(&mut io, refusal).await;
                }
                let start = match parameters(&mut io, version, packet) {
                    Ok(start) => start,
                    Err(error) => return fatal(&mut io, error).await,
                };
                return Ok(Opening::Session(io, start));
            }
        }
    }
    fatal(&mut io, violation("too many negotiation requests")).await
}

/// The socket, under TLS if the client begins with a handshake (`sslnegotiation=direct`).
async fn first_socket(mut stream: Stream, place: &LoginSlot, tls: Option<&TlsAcceptor>) -> Result<Socket> {
    let Some(acceptor) = tls else { return Ok(Socket::plain(stream)) };
    if stream.peek().await.map_err(super::io::lost)? != Some(TLS_HANDSHAKE) {
        return Ok(Socket::plain(stream));
    }
    place.heard();
    let stream = acceptor.accept(stream).await.map_err(super::io::lost)?;
    // Without it, the client may have meant a server of another protocol.
    if stream.get_ref().1.alpn_protocol().is_none() {
        return Err(violation("received direct SSL connection request without ALPN protocol negotiation extension"));
    }
    Ok(Socket::Tls(Box::new(stream)))
}

async fn fatal<T>(io: &mut ClientIo, error: SqlError) -> Result<T> {
    io.refuse(&error).await;
    Err(error)
}

fn parameters(io: &mut ClientIo, version: u32, packet: Bytes) -> Result<SessionStart> {
    let (major, minor) = (version >> 16, version & 0xffff);
    if major != 3 {
        let message = format!("unsupported frontend protocol {major}.{minor}: server supports 3.0 to 3.0");
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let mut start = SessionStart::default();
    let mut unknown_options = vec![];
    let mut body = Body { bytes: packet, encoding: Encoding::UTF8 };
    loop {
        let name = body.string()?;
        if name.is_empty() {
            break;
        }
        let value = body.string()?;
        match name.as_str() {
            "user" => start.user = value,
            "database" => start.database = value,
            "options" => start.parameters.extend(command_line_options(&value)?),
            "replication" if matches!(value.as_str(), "false" | "off" | "no" | "0") => {}
            "replication" if value == "database" => start.parameters.push((name, value)),
            "replication" => {
                return Err(SqlError::unsupported("physical replication").hint("Logical replication uses replication=database."));
            }
            name if name.starts_with("_pq_.") => unknown_options.push(name.to_owned()),
            _ => start.parameters.push((name, value)),
        }
    }
    if start.user.is_empty() {
        return Err(SqlError::new(SqlState::INVALID_AUTHORIZATION, "no PostgreSQL user name specified in startup packet"));
    }
    if start.database.is_empty() {
        start.database.clone_from(&start.user);
        // What a user of a fresh cluster means by `psql -U root`.
        if start.user == "root" {
            start.database = "defaultdb".into();
        }
    }
    if minor > 0 || !unknown_options.is_empty() {
        backend::put(&mut io.output, &NegotiateProtocolVersion::new(PROTOCOL, unknown_options));
    }
    Ok(start)
}

/// `-c name=value` and `--name=value` of the `options` parameter, backslash-escaped as libpq writes it.
fn command_line_options(text: &str) -> Result<Vec<(String, String)>> {
    let mut words = vec![String::new()];
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (c, words.last_mut()) {
            ('\\', Some(word)) => word.extend(chars.next()),
            (c, _) if c.is_ascii_whitespace() => words.push(String::new()),
            (c, Some(word)) => word.push(c),
            (_, None) => {}
        }
    }
    let mut words = words.into_iter().filter(|w| !w.is_empty());
    let mut options = vec![];
    while let Some(word) = words.next() {
        let setting = match (word.as_str(), word.strip_prefix("--"), word.strip_prefix("-c")) {
            ("-c", _, _) => words.next(),
            (_, Some(rest), _) => Some(rest.replace('-', "_")),
            (_, _, Some(rest)) => Some(rest.to_owned()),
            _ => None,
        };
        let Some((name, value)) = setting.as_deref().and_then(|s| s.split_once('=')) else {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid command-line argument for server process: {word}")));
        };
        options.push((name.to_owned(), value.to_owned()));
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_split_as_libpq_joins_them() {
        let options = command_line_options(r"-c statement_timeout=5s --application-name=my\ app -cgeqo=off").unwrap();
        let expected = [("statement_timeout", "5s"), ("application_name", "my app"), ("geqo", "off")];
        assert_eq!(options, expected.map(|(a, b)| (a.to_owned(), b.to_owned())));
        assert!(command_line_options("-z").is_err());
    }
}
