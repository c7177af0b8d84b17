//! One server, with a session that runs the parts of pieces.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;

use super::client::{Answer, Client, Failure};
use super::list::Piece;
use super::text::{Numbers, written};
use crate::differential::corpus::Statement;
use crate::differential::servers::{DATABASE, USER, postgres_bin};

/// Rows that are made and copied at once.
const CHUNK_ROWS: i64 = 200_000;
/// What is not timed may take so long.
const SET_UP_MAX: Duration = Duration::from_secs(600);
/// With what `timeout` ends when it had to end its program.
const TIMED_OUT: i32 = 124;

/// A server and a session there.
pub struct Server {
    /// As reports call it.
    pub name: String,
    /// Its SQL port.
    pub port: u16,
    /// The SQL port of the PostgreSQL that makes the rows of tables.
    source: u16,
    client: Client,
}

impl Server {
    /// Connects to it.
    ///
    /// # Errors
    /// Nobody answers there.
    pub fn open(name: &str, port: u16, source: u16) -> Result<Self, Failure> {
        let mut server = Server { name: name.to_owned(), port, source, client: Client::connect(port)? };
        server.settle()?;
        Ok(server)
    }

    fn settle(&mut self) -> Result<(), Failure> {
        self.client.simple("set timezone = 'UTC'", SET_UP_MAX)?;
        self.client.simple("set search_path = scratch, public", SET_UP_MAX)?;
        Ok(())
    }

    fn renew(&mut self) -> Result<(), Failure> {
        self.client = Client::connect(self.port)?;
        self.settle()
    }

    /// Runs what is not timed.
    ///
    /// # Errors
    /// See [`Failure`].
    pub fn prepare(&mut self, statements: &[Statement], numbers: &Numbers) -> Result<(), Failure> {
        self.run(statements, numbers, SET_UP_MAX).map(drop)
    }

    /// A new session for a piece, with an empty schema if it makes anything, and what comes first.
    ///
    /// # Errors
    /// See [`Failure`].
    pub fn begin(&mut self, piece: &Piece, numbers: &Numbers) -> Result<(), Failure> {
        self.renew()?;
        if makes_anything(piece) {
            self.client.simple("create schema if not exists scratch", SET_UP_MAX)?;
        }
        self.prepare(&piece.first, numbers)
    }

    /// Takes away what a piece has made.
    ///
    /// # Errors
    /// See [`Failure`].
    pub fn end(&mut self, piece: &Piece) -> Result<(), Failure> {
        if makes_anything(piece) {
            self.renew()?;
            self.client.simple("drop schema if exists scratch cascade", SET_UP_MAX)?;
        }
        Ok(())
    }

    /// The work itself: how long it took, and what was answered. If it fails, a new session takes back what there may be of it.
    ///
    /// # Errors
    /// See [`Failure`].
    pub fn work(&mut self, piece: &Piece, numbers: &Numbers, limit: Duration) -> Result<(Duration, Answer), Failure> {
        let done = self.run(&piece.work, numbers, limit);
        if done.is_err() {
            self.renew()?;
            for statement in &piece.after {
                // Whatever of it was not done cannot be taken back.
                let _ = self.run(std::slice::from_ref(statement), numbers, SET_UP_MAX);
            }
        }
        done
    }

    fn run(&mut self, statements: &[Statement], numbers: &Numbers, limit: Duration) -> Result<(Duration, Answer), Failure> {
        let (mut took, mut answer) = (Duration::ZERO, Answer::default());
        for statement in statements {
            let step = self.step(statement, numbers, limit.saturating_sub(took)).map_err(|failure| match failure {
                Failure::TooLong(_) => Failure::TooLong(limit),
                Failure::Refused(why) => Failure::Refused(format!("{why}, in: {}", shortened(&statement.sql))),
                lost => lost,
            })?;
            took += step.0;
            answer.add(step.1);
        }
        Ok((took, answer))
    }

    fn step(&mut self, statement: &Statement, numbers: &Numbers, limit: Duration) -> Result<(Duration, Answer), Failure> {
        if let Some(what) = statement.sql.strip_prefix("fill ") {
            return self.fill(what, numbers, limit);
        }
        let sql = written(&statement.sql, numbers)?;
        if let Some(command) = sql.strip_prefix("\\run ") {
            return self.program(command, limit);
        }
        if sql == "\\connect" {
            let began = Instant::now();
            self.client = Client::connect(self.port)?;
            let took = began.elapsed();
            self.settle()?;
            return Ok((took, Answer::default()));
        }
        let Some(parameters) = &statement.parameters else {
            let began = Instant::now();
            let answer = self.client.simple(&sql, limit)?;
            return Ok((began.elapsed(), answer));
        };
        let mut values = Vec::with_capacity(parameters.len());
        for parameter in parameters {
            values.push(parameter.as_ref().map(|text| written(text, numbers)).transpose()?);
        }
        let name = self.client.prepare(&sql, limit)?;
        let began = Instant::now();
        let answer = self.client.execute(&name, &values, limit)?;
        Ok((began.elapsed(), answer))
    }

    /// `TABLE with COUNT rows of SELECT`: the time that copying takes, not that of making the rows.
    fn fill(&mut self, what: &str, numbers: &Numbers, limit: Duration) -> Result<(Duration, Answer), Failure> {
        let parts = what.split_once(" with ").and_then(|(table, rest)| Some((table, rest.split_once(" rows of")?)));
        let (table, (count, select)) = parts.with_context(|| format!("fill TABLE with COUNT rows of SELECT, not {what}"))?;
        let (count, copy) = (numbers.value(&written(count, numbers)?)?, format!("copy {table} from stdin"));
        let mut source = Client::connect(self.source)?;
        source.simple("set timezone = 'UTC'", SET_UP_MAX)?;
        let (mut took, mut answer, mut first) = (Duration::ZERO, Answer::default(), 1);
        while first <= count {
            let last = count.min(first + CHUNK_ROWS - 1);
            let rows = source.copy_out(&written(select, &numbers.with("first", first).with("last", last))?)?;
            let began = Instant::now();
            answer.add(self.client.copy_in(&copy, &rows, limit.saturating_sub(took))?);
            took += began.elapsed();
            first = last + 1;
        }
        Ok((took, answer))
    }

    /// One of PostgreSQL's programs; what it prints is its answer, but for comments.
    fn program(&self, command: &str, limit: Duration) -> Result<(Duration, Answer), Failure> {
        let (program, arguments) = command.split_once(' ').unwrap_or((command, ""));
        let mut command = Command::new("timeout");
        command.arg(limit.as_secs().max(1).to_string()).arg(postgres_bin().join(program)).args(arguments.split_whitespace());
        command.env("PGHOST", "127.0.0.1").env("PGPORT", self.port.to_string()).env("PGUSER", USER).env("PGDATABASE", DATABASE);
        let began = Instant::now();
        let output = command.stdin(Stdio::null()).output()?;
        let took = began.elapsed();
        if output.status.code() == Some(TIMED_OUT) {
            return Err(Failure::TooLong(limit));
        }
        if !output.status.success() {
            return Err(Failure::Refused(shortened(&String::from_utf8_lossy(&output.stderr))));
        }
        let mut answer = Answer::default();
        // `\restrict` has another key each time.
        let is_said = |line: &&[u8]| {
            !line.is_empty() && !line.starts_with(b"--") && !line.starts_with(b"\\restrict") && !line.starts_with(b"\\unrestrict")
        };
        output.stdout.split(|byte| *byte == b'\n').filter(is_said).for_each(|line| answer.row(line));
        Ok((took, answer))
    }
}

fn makes_anything(piece: &Piece) -> bool {
    !(piece.first.is_empty() && piece.before.is_empty() && piece.after.is_empty())
}

/// The beginning, on one line.
fn shortened(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(160).collect()
}
