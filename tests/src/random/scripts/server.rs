//! Runs the steps of a script in one session and keeps all that the comparison needs.
//!
//! A step is one line: SQL for the simple protocol, or
//!
//! ```text
//!   \pipeline A \; B \bind 7 \; \sync \; \query C     A and B through the extended protocol, B with a parameter; Sync; C as a simple Query; Sync
//!   \exchange dumps                                   each server replaces the schema by the other server's pg_dump of it
//! ```

use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::differential::servers::{DATABASE, USER, postgres_bin};
use crate::wire::{self, Answer, Raw};

pub const EXCHANGE_DUMPS: &str = "\\exchange dumps";
/// Only OIDs below this are fixed in PostgreSQL. The types of extensions and users have another OID on each server.
const FIRST_ASSIGNED_OID: u32 = 10_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub type_oid: u32,
    pub modifier: i32,
}

/// How a part of a reply ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// A command tag, or a notification.
    Complete(String),
    Error {
        sqlstate: String,
        message: String,
    },
    /// `ReadyForQuery`, with the transaction status.
    Ready(char),
    /// The connection broke, or the server did not answer.
    Lost(String),
}

/// One result within the reply to a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    pub columns: Vec<Column>,
    pub rows: Vec<Vec<Option<String>>>,
    pub end: End,
}

impl From<End> for Part {
    fn from(end: End) -> Part {
        Part { columns: Vec::new(), rows: Vec::new(), end }
    }
}

pub type Reply = Vec<Part>;

/// A server with one session, which is opened again after it was lost.
pub struct Server {
    port: u16,
    /// What each session starts with.
    settings: &'static str,
    session: Option<BufReader<TcpStream>>,
}

impl Server {
    pub fn new(port: u16, settings: &'static str) -> Server {
        Server { port, settings, session: None }
    }

    pub fn is_connected(&self) -> bool {
        self.session.is_some()
    }

    pub fn connect(&mut self) -> Result<()> {
        if self.session.is_none() {
            let mut raw = Raw::connect(self.port)?;
            let outcome = raw.outcome(&wire::query(self.settings.as_bytes()))?;
            ensure!(outcome.code.is_empty(), "{}: {}", self.settings, outcome.message);
            self.session = Some(BufReader::new(raw.into_socket()));
        }
        Ok(())
    }

    /// Sends steps without waiting for their replies. A failure shows in `receive`.
    pub fn send(&mut self, steps: &[&str]) {
        let messages: Vec<u8> = steps.iter().flat_map(|step| encode(step)).collect();
        if self.session.as_mut().is_some_and(|session| session.get_mut().write_all(&messages).is_err()) {
            self.session = None;
        }
    }

    pub fn receive(&mut self, steps: &[&str]) -> Vec<Reply> {
        let mut receive = |step: &&str| {
            self.reply(step.starts_with("\\pipeline "), is_described(step)).unwrap_or_else(|error| {
                self.session = None;
                vec![End::Lost(format!("{error:#}")).into()]
            })
        };
        steps.iter().map(&mut receive).collect()
    }

    fn reply(&mut self, is_pipeline: bool, is_described: bool) -> Result<Reply> {
        if !is_described {
            return self.answers(is_pipeline).map(|(reply, _)| reply);
        }
        let ((mut reply, described), (mut executed, _)) = (self.answers(false)?, self.answers(false)?);
        for (column, described) in executed.iter_mut().flat_map(|part| &mut part.columns).zip(described) {
            column.modifier = described.modifier;
        }
        reply.append(&mut executed);
        Ok(reply)
    }

    /// The answers up to ReadyForQuery, and the columns of a description that no result followed.
    fn answers(&mut self, is_pipeline: bool) -> Result<(Reply, Vec<Column>)> {
        let session = self.session.as_mut().context("no session")?;
        let (mut reply, mut columns, mut rows) = (Vec::new(), Vec::new(), Vec::new());
        let (mut is_last, mut notifications) = (!is_pipeline, Vec::new());
        loop {
            let mut head = [0; 5];
            session.read_exact(&mut head)?;
            let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
            let mut body = vec![0; length.checked_sub(4).context("a message shorter than its header")?];
            session.read_exact(&mut body)?;
            match wire::decode(head[0], &body) {
                Answer::Other(b'T', body) => columns = decode_columns(&body).context("a malformed RowDescription")?,
                Answer::Other(b'D', body) => rows.push(decode_row(&body).context("a malformed DataRow")?),
                Answer::Other(b'C', body) => {
                    let end = End::Complete(String::from_utf8_lossy(&body).trim_end_matches('\0').to_owned());
                    reply.push(Part { columns: std::mem::take(&mut columns), rows: std::mem::take(&mut rows), end });
                }
                Answer::Other(b'A', body) => notifications.push(decode_notification(&body).context("a malformed notification")?),
                Answer::Other(b'3', _) => is_last = true,
                Answer::Error(_, sqlstate, message) => {
                    // How many rows precede an error depends on the plan.
                    (columns, rows) = (Vec::new(), Vec::new());
                    reply.push(End::Error { sqlstate, message }.into());
                }
                Answer::Ready(status) => {
                    // Their order is defined within a channel only.
                    notifications.sort_by(|a: &(String, String), b| a.0.cmp(&b.0));
                    let part = |(channel, payload)| Part::from(End::Complete(format!("notification on {channel}: {payload}")));
                    reply.extend(notifications.drain(..).map(part));
                    reply.push(End::Ready(char::from(status)).into());
                    if is_last {
                        return Ok((reply, columns));
                    }
                }
                _ => {}
            }
        }
    }

    /// Writes a dump of the schema to `file`.
    pub fn dump(&self, file: &Path) -> End {
        self.run_client("pg_dump", &["--schema=s", "--file", &file.to_string_lossy()])
    }

    /// Replaces the schema by the dump in `file`.
    pub fn restore(&self, file: &Path) -> End {
        self.run_client("psql", &["-Xq", "-v", "ON_ERROR_STOP=1", "-c", "drop schema s cascade", "-f", &file.to_string_lossy()])
    }

    fn run_client(&self, program: &str, arguments: &[&str]) -> End {
        let url = format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", self.port);
        match Command::new(postgres_bin().join(program)).args(arguments).args(["--dbname", &url]).output() {
            Ok(output) if output.status.success() => End::Complete(program.to_owned()),
            Ok(output) => {
                let text = String::from_utf8_lossy(&output.stderr);
                let message = text.split_once("ERROR:").map_or(&*text, |(_, message)| message).trim().replace('\n', " ");
                End::Error { sqlstate: program.to_owned(), message }
            }
            Err(error) => End::Lost(format!("starting {program}: {error}")),
        }
    }
}

/// Whether a step's modifiers are taken from Describe. In the answer to a Query, PostgreSQL has those of the plan, and folding a conditional
/// expression to one of its constants can give it a modifier.
fn is_described(step: &str) -> bool {
    let is_plannable =
        ["select ", "with ", "insert ", "update ", "delete "].iter().any(|verb| step.trim_start_matches('(').starts_with(verb));
    is_plannable && !step.contains(';') && ["coalesce(", "case ", "nullif("].iter().any(|word| step.contains(word))
}

fn encode(step: &str) -> Vec<u8> {
    if is_described(step) {
        return [wire::parse("", step), wire::message(b'D', b"S\0"), wire::sync(), wire::query(step.as_bytes())].concat();
    }
    let Some(items) = step.strip_prefix("\\pipeline ") else { return wire::query(step.as_bytes()) };
    let mut messages = Vec::new();
    for item in items.split(" \\; ") {
        if item == "\\sync" {
            messages.push(wire::sync());
        } else if let Some(sql) = item.strip_prefix("\\query ") {
            messages.push(wire::query(sql.as_bytes()));
        } else {
            let (sql, value) = item.split_once(" \\bind ").unwrap_or((item, ""));
            let values = if sql.contains("$1") { vec![Some(value.as_bytes())] } else { Vec::new() };
            messages.extend([wire::parse("", sql), wire::bind("", "", 0, &values), wire::message(b'D', b"S\0"), wire::execute("", 0)]);
        }
    }
    // A discarded Query has no ReadyForQuery, so counting them cannot find the end of the reply. CloseComplete marks it.
    messages.extend([wire::sync(), wire::message(b'C', b"Send\0"), wire::sync()]);
    messages.concat()
}

fn decode_columns(body: &[u8]) -> Option<Vec<Column>> {
    let (mut rest, mut columns) = (body.get(2..)?, Vec::new());
    while !rest.is_empty() {
        let (name, fields) = rest.split_at(rest.iter().position(|byte| *byte == 0)?);
        let type_oid = u32::from_be_bytes(fields.get(7..11)?.try_into().ok()?).min(FIRST_ASSIGNED_OID);
        let modifier = i32::from_be_bytes(fields.get(13..17)?.try_into().ok()?);
        columns.push(Column { name: String::from_utf8_lossy(name).into_owned(), type_oid, modifier });
        rest = fields.get(19..)?;
    }
    Some(columns)
}

/// Channel and payload, without the sender's process id.
fn decode_notification(body: &[u8]) -> Option<(String, String)> {
    let (channel, payload) = std::str::from_utf8(body.get(4..)?).ok()?.strip_suffix('\0')?.split_once('\0')?;
    Some((channel.to_owned(), payload.to_owned()))
}

fn decode_row(body: &[u8]) -> Option<Vec<Option<String>>> {
    let (mut rest, mut row) = (body.get(2..)?, Vec::new());
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        let (value, after) = after.split_at_checked(length.unwrap_or(0))?;
        row.push(length.map(|_| String::from_utf8_lossy(value).into_owned()));
        rest = after;
    }
    Some(row)
}
