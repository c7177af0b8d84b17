//! The audit log: logins and their failures, changes of roles and rights, changes of schemas. One line of JSON each.
//!
//! Nothing is lost: a line is synced to the disk before the client that it is about hears how it went. The price is that both wait together. While the file cannot be written, a full disk being
//! the usual reason, nobody logs in and no schema changes on this node; sessions that are there go on with everything else. `meridian_audit_waiting` shows it.
//!
//! | field | |
//! |---|---|
//! | `time`, `event` | `login`, `role`, `schema`, `commit`, `rollback` |
//! | `user`, `role`, `address`, `database`, `session` | `role`: what `SET ROLE` has made of the user |
//! | `method`, `application` | of a login |
//! | `command`, `statement` | without passwords |
//! | `open` | the change counts once a `commit` of the same session follows, unless a `rollback` names it first |
//! | `result` | `ok`, or `refused` with `sqlstate` and `message` |

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use async_trait::async_trait;
use meridian_sql::error::SqlError;
use meridian_sql::session::access::audit::{Deed, Witness};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

use crate::http::Metric;

/// Lines that wait to be written. If there are this many, senders wait until there is room.
const QUEUE: usize = 1024;
/// Bytes that are kept of a name that a client sends before it has logged in, and of an error's message.
const NAME_BYTES_MAX: usize = 256;
const MESSAGE_BYTES_MAX: usize = 1024;
/// Between two tries to write.
const RETRY: Duration = Duration::from_secs(1);

/// Where the lines go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// Among the node's own log lines.
    Stderr,
    /// A file, which is appended to.
    File(PathBuf),
}

impl std::str::FromStr for Target {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(if text == "stderr" { Target::Stderr } else { Target::File(text.into()) })
    }
}

enum Entry {
    Line(String, oneshot::Sender<()>),
    Reopen,
}

/// The log of a node.
#[derive(Debug)]
pub struct AuditLog {
    entries: mpsc::Sender<Entry>,
    waiting: AtomicU64,
    written: AtomicU64,
}

/// An attempt to log in.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub user: String,
    pub database: String,
    pub address: String,
    pub application: String,
}

impl AuditLog {
    /// Begins to write.
    pub(crate) fn open(target: Target) -> Result<Arc<Self>> {
        let (entries, queue) = mpsc::channel(QUEUE);
        let writer = Writer { out: Out::open(&target)?, target, queue };
        std::thread::Builder::new().name("audit".into()).spawn(move || writer.run()).context("starting a thread for the audit log")?;
        Ok(Arc::new(AuditLog { entries, waiting: AtomicU64::new(0), written: AtomicU64::new(0) }))
    }

    /// Goes on in a new file, if somebody has moved the old one away.
    pub(crate) async fn reopen(&self) {
        // Fails only when the writer is gone, and with it the process.
        let _ = self.entries.send(Entry::Reopen).await;
    }

    /// Notes how an attempt to log in has ended: with the method and the session, or the error.
    pub(crate) async fn login(&self, who: &Attempt, outcome: Result<(&'static str, i32), &SqlError>) {
        let mut event = json!({
            "event": "login", "user": clipped(&who.user, NAME_BYTES_MAX), "database": clipped(&who.database, NAME_BYTES_MAX),
            "address": who.address, "application": clipped(&who.application, NAME_BYTES_MAX),
        });
        match outcome {
            Ok((method, session)) => {
                event["method"] = method.into();
                event["session"] = session.into();
                add_outcome(&mut event, None);
            }
            Err(error) => add_outcome(&mut event, Some(error)),
        }
        self.write(event).await;
    }

    /// Figures.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let (waiting, written) = (self.waiting.load(Ordering::Relaxed), self.written.load(Ordering::Relaxed));
        vec![
            Metric::gauge("audit_waiting", "Clients that wait until the audit log has their line.", waiting),
            Metric::counter("audit_lines_total", "Lines written to the audit log.", written),
        ]
    }

    async fn write(&self, mut event: Value) {
        event["time"] = jiff::Timestamp::now().to_string().into();
        self.waiting.fetch_add(1, Ordering::Relaxed);
        // A client that gives up meanwhile still leaves its line.
        let _leaves = Leaves(&self.waiting);
        let (done, written) = oneshot::channel();
        if self.entries.send(Entry::Line(format!("{event}\n"), done)).await.is_ok() && written.await.is_ok() {
            self.written.fetch_add(1, Ordering::Relaxed);
        }
    }
}

struct Leaves<'a>(&'a AtomicU64);

impl Drop for Leaves<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// An error's message as logs keep it: it may quote a name of any length.
pub(crate) fn clipped_message(error: &SqlError) -> String {
    clipped(&error.message, MESSAGE_BYTES_MAX)
}

fn clipped(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_owned();
    }
    let end = (0..=bytes).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
    format!("{} [truncated]", &text[..end])
}

fn add_outcome(event: &mut Value, error: Option<&SqlError>) {
    event["result"] = if error.is_some() { "refused" } else { "ok" }.into();
    if let Some(error) = error {
        event["sqlstate"] = error.code.as_str().into();
        event["message"] = clipped_message(error).into();
    }
}

#[async_trait]
impl Witness for AuditLog {
    async fn note(&self, deed: Deed) {
        let mut event = json!({
            "event": deed.kind, "user": deed.user, "database": deed.database, "address": deed.client, "session": deed.pid,
            "command": deed.command,
        });
        if !deed.statement.is_empty() {
            event["statement"] = deed.statement.into();
        }
        if let Some(role) = deed.role {
            event["role"] = role.into();
        }
        if deed.open {
            event["open"] = true.into();
        }
        add_outcome(&mut event, deed.error.as_ref());
        self.write(event).await;
    }
}

enum Out {
    Stderr,
    File(File),
}

impl Out {
    fn open(target: &Target) -> Result<Out> {
        Ok(match target {
            Target::Stderr => Out::Stderr,
            Target::File(path) => {
                crate::permissions::restrict_file(path);
                let is_new = !path.exists();
                let file = File::options().append(true).create(true).open(path);
                let file = file.with_context(|| format!("opening the audit log {}", path.display()))?;
                if is_new && let Some(directory) = std::path::absolute(path)?.parent() {
                    // A directory that the node may write but not read cannot be synced, and is no reason to have no log.
                    let _ = File::open(directory).and_then(|directory| directory.sync_all());
                }
                Out::File(file)
            }
        })
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Out::Stderr => io::stderr().write(bytes),
            Out::File(file) => file.write(bytes),
        }
    }

    fn sync(&self) -> io::Result<()> {
        match self {
            Out::File(file) if file.metadata()?.is_file() => file.sync_data(),
            // A pipe or a terminal has nothing to sync.
            _ => Ok(()),
        }
    }
}

/// Writes on a thread of its own: a disk may take its time.
struct Writer {
    target: Target,
    out: Out,
    queue: mpsc::Receiver<Entry>,
}

impl Writer {
    fn run(mut self) {
        let (mut entries, mut lines) = (Vec::new(), Vec::new());
        while self.queue.blocking_recv_many(&mut entries, QUEUE) > 0 {
            for entry in entries.drain(..) {
                match entry {
                    Entry::Line(line, done) => lines.push((line, done)),
                    Entry::Reopen => {
                        self.commit(std::mem::take(&mut lines));
                        self.reopen();
                    }
                }
            }
            self.commit(std::mem::take(&mut lines));
        }
    }

    /// Writes the lines with one sync, and lets their clients continue.
    fn commit(&mut self, lines: Vec<(String, oneshot::Sender<()>)>) {
        while !lines.is_empty() {
            lines.iter().for_each(|(line, _)| self.write(line.as_bytes()));
            let Err(error) = self.out.sync() else { break };
            // After a failed sync the kernel may have dropped the pages, so a second sync alone would prove nothing.
            tracing::error!(%error, "the audit log could not be synced: its last lines are written again");
            std::thread::sleep(RETRY);
            self.reopen();
        }
        for (_, done) in lines {
            // The client may have left.
            let _ = done.send(());
        }
    }

    fn reopen(&mut self) {
        match Out::open(&self.target) {
            Ok(out) => self.out = out,
            Err(error) => tracing::error!("the audit log goes on in the old file: {error:#}"),
        }
    }

    /// Writes all of it, however long that takes.
    fn write(&mut self, line: &[u8]) {
        let (mut rest, mut said) = (line, false);
        while !rest.is_empty() {
            match self.out.write(rest) {
                Ok(written) if written > 0 => rest = &rest[written..],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                outcome => {
                    if !std::mem::replace(&mut said, true) {
                        let why = outcome.err().map_or("nothing is taken".into(), |error| error.to_string());
                        tracing::error!(
                            "the audit log cannot be written: {why}. Until it can, nobody logs in on this node and no schema changes"
                        );
                    }
                    std::thread::sleep(RETRY);
                    // An operator may make room by moving the file away, which must be closed for that. A new file gets the whole line.
                    if let Ok(out) = Out::open(&self.target) {
                        if matches!(&out, Out::File(file) if file.metadata().is_ok_and(|about| about.len() == 0)) {
                            rest = line;
                        }
                        self.out = out;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use meridian_sql::error::SqlState;

    use super::*;

    #[tokio::test]
    async fn lines_are_there_before_anybody_goes_on_and_follow_a_rotation() {
        let path = std::env::temp_dir().join(format!("meridian-audit-{}", std::process::id()));
        let log = AuditLog::open(Target::File(path.clone())).unwrap();
        let who = Attempt { user: "app".into(), database: "shop".into(), address: "127.0.0.1:1".into(), application: "psql".into() };
        log.login(&who, Ok(("cert", 7))).await;
        let line: Value = serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        assert!(line["event"] == "login" && line["result"] == "ok" && line["session"] == 7 && line["time"].is_string(), "{line}");
        let old = path.with_extension("old");
        std::fs::rename(&path, &old).unwrap();
        log.reopen().await;
        log.login(&who, Err(&SqlError::new(SqlState::INVALID_PASSWORD, "no"))).await;
        let line: Value = serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        assert!(line["result"] == "refused" && line["sqlstate"] == "28P01", "{line}");
        for file in [path, old] {
            std::fs::remove_file(file).unwrap();
        }
    }
}
