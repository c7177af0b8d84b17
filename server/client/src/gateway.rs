//! Where sessions go: a URL, or `key=value` words, as libpq understands them, with what its files and variables add ([`super::libpq`]). What TLS is to do is said by libpq's
//! words too ([`super::tls`]); the driver knows only some of them, so they are taken out before it reads the rest.

use std::fmt;
use std::str::FromStr;

use tokio::task::JoinHandle;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, Error};

use super::libpq;
use super::tls::Tls;
use super::words::Words;

/// Where a server of ours listens, if nobody says anything else.
const DEFAULT: [(&str, &str); 4] = [("host", "127.0.0.1"), ("port", "26257"), ("user", "root"), ("dbname", "defaultdb")];

/// A server, and how its sessions begin.
#[derive(Clone)]
pub struct Gateway {
    config: Config,
    tls: Tls,
    /// What each new session is told first.
    settings: Vec<String>,
    pub(crate) memory: Option<crate::Connect>,
}

impl Gateway {
    /// The same, whose sessions have this default level of isolation.
    #[must_use]
    pub fn at_isolation(mut self, level: Isolation) -> Self {
        self.settings.push(format!("set default_transaction_isolation = '{}'", level.words()));
        self
    }

    /// The same server, with another database.
    #[must_use]
    pub fn in_database(mut self, name: &str) -> Self {
        self.config.dbname(name);
        self
    }

    /// What the connection string says, apart from TLS.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The ways to reach the server without the driver.
    pub fn routes(&self) -> Vec<super::socket::Route> {
        super::socket::Route::all(&self.config, &self.tls)
    }

    /// One attempt to connect. The task is the connection; it ends with the client.
    pub async fn dial(&self) -> Result<(Client, JoinHandle<()>), Error> {
        let (client, connection) = match self.tls.modes() {
            (only, None) => self.connect(only).await?,
            // As libpq does for `prefer` and `allow`: what fails in the one way is tried in the other. Who is refused for his password is refused there too.
            (first, Some(second)) => match self.connect(first).await {
                Ok(connected) => connected,
                Err(error) if error.code() == Some(&SqlState::INVALID_PASSWORD) => return Err(error),
                Err(error) => match self.connect(second).await {
                    Ok(connected) => connected,
                    // What happened under TLS says more.
                    Err(other) => return Err(if first == SslMode::Disable { other } else { error }),
                },
            },
        };
        for setting in &self.settings {
            client.batch_execute(setting).await?;
        }
        Ok((client, connection))
    }

    async fn connect(&self, mode: SslMode) -> Result<(Client, JoinHandle<()>), Error> {
        if let Some(connect) = &self.memory {
            let (client, connection) = self.config.connect_raw(connect(), tokio_postgres::NoTls).await?;
            return Ok((client, tokio::spawn(async move { drop(connection.await) })));
        }
        let mut config = self.config.clone();
        config.ssl_mode(mode);
        let (client, connection) = config.connect(self.tls.connector()).await?;
        // Its end shows in the client's next call.
        Ok((client, tokio::spawn(async move { drop(connection.await) })))
    }
}

impl FromStr for Gateway {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Gateway::read(text, &DEFAULT[..1])
    }
}

impl Gateway {
    /// Where libpq's variables and files point to; what they do not say is as for a server of ours on this machine.
    pub fn of_environment() -> Result<Self, String> {
        Gateway::read("", &DEFAULT)
    }

    fn read(text: &str, otherwise: &[(&str, &str)]) -> Result<Self, String> {
        let (rest, mut words) = Words::taken_from(text)?;
        let mut config: Config = rest.parse().map_err(|e: Error| match std::error::Error::source(&e) {
            Some(cause) => format!("{e}: {cause}"),
            None => e.to_string(),
        })?;
        if let Some(service) = words.get("service").map(str::to_owned).or_else(|| libpq::variable("PGSERVICE")) {
            for (word, value) in libpq::service(&service)? {
                if !words.fill(&word, &value) {
                    libpq::fill(&mut config, &word, &value)?;
                }
            }
        }
        words.fill_from_environment();
        libpq::fill_from_environment(&mut config)?;
        for (word, value) in otherwise {
            libpq::fill(&mut config, word, value)?;
        }
        libpq::fill_from_password_file(&mut config, words.get("passfile"));
        words.enforce(&mut config)?;
        let tls = Tls::new(&words)?;
        Ok(Gateway { config, tls, settings: Vec::new(), memory: None })
    }
}

/// What an error says, with all that lies below it, and what to do about it if that is known.
pub fn explain(error: &Error) -> String {
    let mut text = match error.as_db_error() {
        Some(said) => said.message().to_owned(),
        None => error.to_string(),
    };
    let mut source = std::error::Error::source(error).filter(|_| error.as_db_error().is_none());
    while let Some(inner) = source {
        text = format!("{text}: {inner}");
        source = inner.source();
    }
    match advice(&text) {
        Some(advice) => format!("{text}. {advice}"),
        None => text,
    }
}

/// What the server wants and the client has not offered, or the other way round.
pub fn advice(error: &str) -> Option<&'static str> {
    let has = |words: &[&str]| words.iter().any(|word| error.contains(word));
    Some(if has(&["accepts only TLS", "no encryption"]) {
        "The server wants TLS: say sslmode=verify-full and sslrootcert=FILE, where FILE is the ca.crt of its cluster"
    } else if has(&["server does not support TLS"]) {
        "The server speaks no TLS: say sslmode=disable, if nobody can listen in on the way"
    } else if has(&["did not use channel binding"]) {
        "This client has no channel binding: use sslmode=verify-full in place of channel_binding=require (PGCHANNELBINDING)"
    } else if has(&["password missing"]) {
        "The server asks for a password: set PGPASSWORD, or write it into ~/.pgpass"
    } else if has(&["requires a valid client certificate", "CertificateRequired"]) {
        "The server asks for a certificate: say sslcert=FILE and sslkey=FILE (`meridian cert create-client` makes them)"
    } else if has(&["UnknownIssuer"]) {
        "None of the root certificates vouches for the server: sslrootcert must name the ca.crt of its cluster"
    } else if has(&["NotValidForName", "not valid for name"]) {
        "The server's certificate is for other names: connect by one of them"
    } else {
        return None;
    })
}

/// Host, port and database: neither user nor password.
impl fmt::Display for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = match (self.config.get_hosts().first(), self.config.get_hostaddrs().first()) {
            (Some(Host::Tcp(name)), _) => name.clone(),
            (Some(Host::Unix(path)), _) => path.display().to_string(),
            (None, Some(address)) => address.to_string(),
            (None, None) => "?".into(),
        };
        let port = self.config.get_ports().first().copied().unwrap_or(5432);
        write!(f, "{host}:{port}/{}", self.config.get_dbname().unwrap_or_default())
    }
}

impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A level of isolation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// The level below all others that PostgreSQL has.
    ReadCommitted,
    /// A snapshot.
    RepeatableRead,
    /// As if one transaction ran at a time.
    Serializable,
}

impl Isolation {
    /// As SQL calls it.
    pub(crate) fn words(self) -> &'static str {
        match self {
            Isolation::ReadCommitted => "read committed",
            Isolation::RepeatableRead => "repeatable read",
            Isolation::Serializable => "serializable",
        }
    }
}

impl FromStr for Isolation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.to_lowercase().replace(['-', '_'], " ").as_str() {
            "read committed" | "rc" => Ok(Isolation::ReadCommitted),
            "repeatable read" | "rr" | "snapshot" => Ok(Isolation::RepeatableRead),
            "serializable" | "ser" => Ok(Isolation::Serializable),
            _ => Err("a level is read-committed, repeatable-read or serializable".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_is_a_url_or_words_and_shows_no_password() {
        let url: Gateway = "postgresql://me:secret@db.example:26257/shop?sslmode=require&connect_timeout=3".parse().unwrap();
        assert_eq!(format!("{url} {url:?}"), "db.example:26257/shop db.example:26257/shop");
        let words: Gateway = "host=db.example port=26257 user=me dbname=shop sslmode=disable".parse().unwrap();
        assert_eq!(words.to_string(), "db.example:26257/shop");
        assert_eq!("postgresql://x/y?colour=red".parse::<Gateway>().unwrap_err(), "invalid connection string: unknown option `colour`");
        assert_eq!("Repeatable_Read".parse(), Ok(Isolation::RepeatableRead));
        assert!("dirty".parse::<Isolation>().is_err());
    }
}
