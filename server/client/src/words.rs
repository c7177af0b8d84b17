//! The options of libpq that the driver does not know, or does not take from the environment.
//!
//! Most of them are *guards*: they restrict which connections a user accepts. A guard is either enforced, here or in [`super::tls`], or the client
//! refuses to connect.

use std::collections::BTreeMap;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, Host, TargetSessionAttrs};

/// Each option, with its environment variable.
const OPTIONS: &[(&str, &str)] = &[
    ("channel_binding", "PGCHANNELBINDING"),
    ("gssencmode", "PGGSSENCMODE"),
    ("min_protocol_version", "PGMINPROTOCOLVERSION"),
    ("passfile", "PGPASSFILE"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("service", "PGSERVICE"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcert", "PGSSLCERT"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslkey", "PGSSLKEY"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslsni", "PGSSLSNI"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
];

/// Guards that this client can meet only with these values.
const SUPPORTED_VALUES: &[(&str, &[&str])] = &[
    ("channel_binding", &["disable", "prefer", "require"]),
    ("gssencmode", &["disable", "prefer"]),
    ("min_protocol_version", &["3.0"]),
    ("require_auth", &[]),
    ("sslcertmode", &["allow", "disable"]),
    ("sslcrldir", &[]),
    ("sslnegotiation", &["postgres"]),
    ("sslsni", &["0", "1"]),
    ("target_session_attrs", &["any", "read-only", "read-write"]),
];

/// The values of these options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Words(BTreeMap<&'static str, String>);

impl Words {
    /// A connection string without these words, and those.
    pub(crate) fn taken_from(text: &str) -> Result<(String, Self), String> {
        let mut words = Words::default();
        if text.starts_with("postgres://") || text.starts_with("postgresql://") {
            let Some((before, query)) = text.split_once('?') else { return Ok((text.to_owned(), words)) };
            let mut rest = Vec::new();
            for pair in query.split('&') {
                let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
                if !words.take(key, || unescaped(value))? {
                    rest.push(pair);
                }
            }
            let rest = if rest.is_empty() { String::new() } else { format!("?{}", rest.join("&")) };
            return Ok((format!("{before}{rest}"), words));
        }
        let mut rest = String::new();
        for (key, value, whole) in pairs(text)? {
            if !words.take(key, || Ok(value))? {
                rest.push_str(whole);
                rest.push(' ');
            }
        }
        Ok((rest, words))
    }

    /// `None` if the option is missing or empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Keeps a value from elsewhere, unless there is one already. Returns whether the key is one of these options.
    pub fn fill(&mut self, key: &str, value: &str) -> bool {
        let Some((key, value)) = canonical(key, value) else { return false };
        self.0.entry(key).or_insert_with(|| value.to_owned());
        true
    }

    /// Keeps the value if the key is one of these options.
    fn take(&mut self, key: &str, value: impl FnOnce() -> Result<String, String>) -> Result<bool, String> {
        if canonical(key, "").is_none() {
            return Ok(false);
        }
        let value = value()?;
        self.0.extend(canonical(key, &value).map(|(key, value)| (key, value.to_owned())));
        Ok(true)
    }

    /// Takes the missing options from the environment.
    pub(crate) fn fill_from_environment(&mut self) {
        // `PGREQUIRESSL` comes last, because `PGSSLMODE` overrides it.
        for (key, name) in OPTIONS.iter().chain(&[("requiressl", "PGREQUIRESSL")]) {
            if let Some(value) = super::libpq::variable(name) {
                self.fill(key, &value);
            }
        }
    }

    /// Hands the driver its guards. Fails if there is one that nothing would enforce.
    pub fn enforce(&self, config: &mut Config) -> Result<(), String> {
        let is_local = config.get_hosts().iter().any(|host| matches!(host, Host::Unix(_)));
        let is_supported = |key: &str, value: &str| match key {
            // libpq too checks it only on a Unix socket.
            "requirepeer" => !is_local,
            "sslrootcert" => value != "system",
            _ => SUPPORTED_VALUES.iter().all(|(guard, values)| *guard != key || values.contains(&value)),
        };
        for (key, name) in OPTIONS {
            if let Some(value) = self.get(key).filter(|value| !is_supported(key, value)) {
                return Err(format!("{key}={value} ({name}) is not supported"));
            }
        }
        if self.get("channel_binding") == Some("require") {
            config.channel_binding(ChannelBinding::Require);
        }
        config.target_session_attrs(match self.get("target_session_attrs") {
            Some("read-only") => TargetSessionAttrs::ReadOnly,
            Some("read-write") => TargetSessionAttrs::ReadWrite,
            _ => TargetSessionAttrs::Any,
        });
        Ok(())
    }
}

/// `None` unless it is one of [`OPTIONS`]. `requiressl` is the former name of `sslmode`.
fn canonical<'v>(key: &str, value: &'v str) -> Option<(&'static str, &'v str)> {
    if key == "requiressl" {
        return Some(("sslmode", if value.starts_with('1') { "require" } else { "prefer" }));
    }
    OPTIONS.iter().find(|(known, _)| *known == key).map(|(known, _)| (*known, value))
}

/// `%2F` and the like.
fn unescaped(text: &str) -> Result<String, String> {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let escaped = after.get(..2).and_then(|two| u8::from_str_radix(std::str::from_utf8(two).ok()?, 16).ok());
        match (first, escaped) {
            (b'%', Some(byte)) => {
                bytes.push(byte);
                rest = &after[2..];
            }
            _ => {
                bytes.push(*first);
                rest = after;
            }
        }
    }
    String::from_utf8(bytes).map_err(|_| format!("{text:?} is not UTF-8"))
}

/// The pairs of `key=value key='another value'`: key, value, and both as they stand there.
fn pairs(text: &str) -> Result<Vec<(&str, String, &str)>, String> {
    let mut all = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (key, after) = rest.split_once('=').ok_or_else(|| format!("missing \"=\" after {rest:?} in connection info string"))?;
        let value_at = rest.len() - after.trim_start().len();
        let mut value = String::new();
        let (mut quoted, mut escaped, mut end) = (false, false, rest.len());
        for (at, c) in rest[value_at..].char_indices() {
            match c {
                _ if escaped => {
                    value.push(c);
                    escaped = false;
                }
                '\\' => escaped = true,
                '\'' => quoted = !quoted,
                c if c.is_whitespace() && !quoted => {
                    end = value_at + at;
                    break;
                }
                c => value.push(c),
            }
        }
        if quoted {
            return Err("unterminated quoted string in connection info string".into());
        }
        all.push((key.trim(), value, &rest[..end]));
        rest = rest[end..].trim_start();
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_are_taken_out_of_both_forms() {
        let words = |mode: &str, roots: &str| Words([("sslmode", mode.to_owned()), ("sslrootcert", roots.to_owned())].into());
        assert_eq!(
            Words::taken_from("postgresql://me@h:1/d?sslmode=verify-full&application_name=x&sslrootcert=%2Fa%20b%2Fca.crt"),
            Ok(("postgresql://me@h:1/d?application_name=x".into(), words("verify-full", "/a b/ca.crt")))
        );
        assert_eq!(
            Words::taken_from(r"host=h sslrootcert = '/a b/it\'s.crt' password='a = b'  requiressl=1"),
            Ok(("host=h password='a = b' ".into(), words("require", "/a b/it's.crt")))
        );
        assert!(Words::taken_from("host").is_err() && Words::taken_from("host='x").is_err());
    }
}
