//! The keys that encrypt backups, and where a node gets them and those of its store.

use std::fmt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use aws_lc_rs::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use aws_lc_rs::hmac;
use meridian_sql::error::{Result, SqlError, SqlState};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::flags::BackupFlags;

const SECRET_BYTES: usize = 32;
/// A key file, or the output of a key command, may have this size: about a thousand keys.
const TEXT_BYTES_MAX: u64 = 64 << 10;
const LOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Names a key without revealing it: the beginning of the SHA-256 of its text in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyId(pub [u8; 8]);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

#[derive(Clone)]
pub(crate) struct Key([u8; SECRET_BYTES]);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.id())
    }
}

impl Key {
    pub fn random() -> Result<Key> {
        random_bytes().map(Key)
    }

    /// Reads 64 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Key> {
        let digits: Vec<u8> = text.chars().map(|digit| digit.to_digit(16).map(|value| value as u8)).collect::<Option<_>>()?;
        let (pairs, []) = digits.as_chunks::<2>() else { return None };
        pairs.iter().map(|[high, low]| (high << 4) | low).collect::<Vec<u8>>().try_into().ok().map(Key)
    }

    pub fn secret(&self) -> [u8; SECRET_BYTES] {
        self.0
    }

    pub fn to_text(&self) -> String {
        hex::encode(self.0)
    }

    pub fn id(&self) -> KeyId {
        let digest = Sha256::digest(self.to_text());
        KeyId(std::array::from_fn(|at| digest[at]))
    }

    /// The cipher for the one file that has this random salt.
    pub fn cipher(&self, salt: &[u8]) -> Result<LessSafeKey> {
        let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), salt);
        UnboundKey::new(&AES_256_GCM, derived.as_ref()).map(LessSafeKey::new).map_err(|_| SqlError::internal("AES-256-GCM refuses a key"))
    }
}

/// From the operating system, never from a seeded generator.
pub(super) fn random_bytes<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| SqlError::internal("there are no random numbers"))?;
    Ok(bytes)
}

/// The keys of this node; the first one encrypts. Empty if it has no flag for them.
pub(super) async fn load(flags: &BackupFlags) -> Result<Vec<Key>> {
    load_from(("--backup-key-file", flags.backup_key_file.as_deref()), ("--backup-key-command", flags.backup_key_command.as_deref())).await
}

/// The keys in a file or in the output of a command. Each comes with the name of its flag, for errors.
pub(crate) async fn load_from(file: (&str, Option<&Path>), command: (&str, Option<&str>)) -> Result<Vec<Key>> {
    let (flag, text) = match (file, command) {
        ((flag, Some(file)), _) => (flag, within_timeout(async { read_text(tokio::fs::File::open(file).await?).await }).await),
        (_, (flag, Some(command))) => (flag, within_timeout(run(command)).await),
        _ => return Ok(Vec::new()),
    };
    let keys = text.map_err(|error| error.to_string()).and_then(|text| parse_all(&text));
    keys.map_err(|why| SqlError::new(SqlState::CONFIG_FILE_ERROR, format!("{flag}: {why}")))
}

async fn within_timeout(read: impl Future<Output = std::io::Result<String>>) -> std::io::Result<String> {
    let late = |_| std::io::Error::other(format!("no answer within {} s", LOAD_TIMEOUT.as_secs()));
    tokio::time::timeout(LOAD_TIMEOUT, read).await.map_err(late)?
}

async fn read_text(source: impl AsyncRead + Unpin) -> std::io::Result<String> {
    let mut text = String::new();
    if source.take(TEXT_BYTES_MAX + 1).read_to_string(&mut text).await? as u64 > TEXT_BYTES_MAX {
        return Err(std::io::Error::other(format!("more than {TEXT_BYTES_MAX} bytes")));
    }
    Ok(text)
}

/// The command's errors go to the node's standard error, and not to clients.
async fn run(command: &str) -> std::io::Result<String> {
    let mut shell = tokio::process::Command::new("sh");
    let mut child = shell.args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let text = read_text(child.stdout.take().ok_or_else(|| std::io::Error::other("no output"))?).await?;
    match child.wait().await? {
        status if status.success() => Ok(text),
        status => Err(std::io::Error::other(format!("the command has failed ({status}); the node's standard error has its messages"))),
    }
}

/// The error names a line by its number, since it may be most of a key.
fn parse_all(text: &str) -> Result<Vec<Key>, String> {
    let lines = text.lines().map(str::trim).zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
    let key = |(line, number): (&str, usize)| Key::parse(line).ok_or_else(|| format!("line {number} is not 64 hexadecimal digits"));
    let keys: Vec<Key> = lines.map(key).collect::<Result<_, String>>()?;
    if keys.is_empty() { Err("there is no key".into()) } else { Ok(keys) }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn from_command(command: &str) -> Result<Vec<String>, String> {
        let flags = BackupFlags { backup_key_command: Some(command.into()), ..BackupFlags::default() };
        load(&flags).await.map(|keys| keys.iter().map(Key::to_text).collect()).map_err(|error| error.message)
    }

    #[tokio::test]
    async fn a_command_gives_keys_or_an_error_without_its_output() {
        let (new, old) = ("Ab".repeat(32), "01".repeat(32));
        assert_eq!(from_command(&format!("printf '# 2027\n{new}\r\n\n {old}'")).await, Ok(vec![new.to_lowercase(), old.clone()]));
        let failures = [
            (format!("echo {old}0"), "line 1 is not"),
            (format!("echo {old}; exit 3"), "exit status: 3"),
            ("true".to_owned(), "there is no key"),
            (format!("yes {old}"), "more than 65536 bytes"),
        ];
        for (command, expected) in failures {
            let error = from_command(&command).await.unwrap_err();
            assert!(error.contains(expected) && !error.contains(&old), "{error}");
        }
    }
}
