//! `meridian sql`: a small SQL shell, for machines without psql.

use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal, Write};
use std::path::PathBuf;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use clap::{ArgMatches, Args};
use futures::{SinkExt, StreamExt, TryFutureExt};
use meridian_client::gateway::{Gateway, explain};
use meridian_sql::front::script::{ClientCopy, client_copy, whole_statements};
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::advice::unreached;

/// The flags of `meridian sql`.
#[derive(Debug, Args)]
pub(crate) struct SqlOptions {
    /// Connection URL in libpq's format, including its TLS options:
    /// postgresql://root@HOST:26257/defaultdb?sslmode=verify-full&sslrootcert=certs/ca.crt. The default comes from libpq's environment
    /// variables, then postgresql://root@127.0.0.1:26257/defaultdb.
    #[arg(long)]
    url: Option<String>,
    /// Statement to run; may be repeated.
    #[arg(short, long)]
    execute: Vec<String>,
    /// Same as --execute.
    #[arg(short, long, value_name = "SQL", allow_hyphen_values = true)]
    command: Vec<String>,
    /// File whose statements run one at a time, or - for standard input; may be repeated.
    #[arg(short, long, value_name = "FILE")]
    file: Vec<PathBuf>,
    /// Prints unaligned output, with values separated by |.
    #[arg(short = 'A', long)]
    no_align: bool,
    /// Prints rows only, without column names or the row count.
    #[arg(short, long)]
    tuples_only: bool,
}

/// Where statements come from.
enum Input {
    Text(String),
    File(PathBuf),
}

/// Runs statements and files in the order of the command line, which `matches` has, or else standard input. Returns whether all succeeded.
pub(crate) async fn run(flags: &SqlOptions, matches: &ArgMatches) -> Result<bool> {
    let places = |flag: &str| matches.indices_of(flag).into_iter().flatten();
    let texts = places("execute").zip(flags.execute.clone()).chain(places("command").zip(flags.command.clone()));
    let files = places("file").zip(flags.file.iter().cloned().map(Input::File));
    let mut inputs: Vec<(usize, Input)> = texts.map(|(place, text)| (place, Input::Text(text))).chain(files).collect();
    inputs.sort_by_key(|(place, _)| *place);
    run_inputs(flags.url.as_deref(), inputs.into_iter().map(|(_, input)| input).collect(), flags).await
}

async fn run_inputs(url: Option<&str>, inputs: Vec<Input>, flags: &SqlOptions) -> Result<bool> {
    let gateway = url.map_or_else(Gateway::of_environment, str::parse).map_err(|error| anyhow!("{error}"))?;
    let (client, connection) = gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", unreached(&error)))?;
    let mut shell = Shell { client, flags, ok: true };
    let mut stdin = BufReader::new(std::io::stdin());
    if inputs.is_empty() {
        let reading = if stdin.get_ref().is_terminal() { Reading::Terminal } else { Reading::Pipe };
        shell.read(&mut stdin, reading).await?;
    }
    for input in inputs {
        match input {
            Input::Text(sql) => shell.statement(&sql, &mut stdin).await?,
            Input::File(path) if path.as_os_str() == "-" => shell.read(&mut stdin, Reading::File).await?,
            Input::File(path) => {
                let read = async { shell.read(BufReader::new(File::open(&path)?), Reading::File).await };
                read.await.with_context(|| path.display().to_string())?;
            }
        }
    }
    let ok = shell.ok;
    drop(shell);
    connection.await?;
    Ok(ok)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    Terminal,
    Pipe,
    /// Statements that share a line are sent one at a time too, as psql sends them.
    File,
}

/// What the server has made of a statement.
type Outcome = Result<(), tokio_postgres::Error>;

struct Shell<'f> {
    client: Client,
    flags: &'f SqlOptions,
    /// No statement has failed.
    ok: bool,
}

impl Shell<'_> {
    async fn read(&mut self, mut lines: impl BufRead, reading: Reading) -> Result<()> {
        let mut pending = String::new();
        loop {
            if reading == Reading::Terminal {
                print!("{}", if pending.is_empty() { "meridian> " } else { "       -> " });
                std::io::stdout().flush()?;
            }
            let mut line = String::new();
            // Only this task reads, so blocking is fine.
            if lines.read_line(&mut line)? == 0 || pending.trim().is_empty() && matches!(line.trim(), "\\q" | "quit" | "exit") {
                break;
            }
            // A dump begins and ends with these commands of psql, which restrict its other commands.
            if !(line.starts_with("\\restrict ") || line.starts_with("\\unrestrict ")) || whole_statements(&format!("{pending};")).is_none()
            {
                pending.push_str(&line);
            }
            let Some(statements) = line.contains(';').then(|| whole_statements(&pending)).flatten() else { continue };
            for sql in if reading == Reading::File { statements } else { vec![pending.as_str()] } {
                self.statement(sql, &mut lines).await?;
            }
            pending.clear();
        }
        if pending.trim().is_empty() { Ok(()) } else { self.statement(&pending, &mut lines).await }
    }

    /// `data`: the lines of a `COPY … FROM STDIN`.
    async fn statement(&mut self, sql: &str, data: &mut impl BufRead) -> Result<()> {
        let outcome = match client_copy(sql) {
            Some(ClientCopy::FromClient) => self.copy_in(sql, data).await?,
            Some(ClientCopy::ToClient) => self.copy_out(sql).await?,
            _ => match self.client.simple_query(sql).await {
                Ok(messages) => Ok(self.print(messages, &mut std::io::stdout().lock())?),
                Err(error) => Err(error),
            },
        };
        let Err(error) = outcome else { return Ok(()) };
        let Some(db) = error.as_db_error() else { return Err(error.into()) };
        eprintln!("{}:  {} (SQLSTATE {})", db.severity(), db.message(), db.code().code());
        for (label, text) in [("DETAIL", db.detail()), ("HINT", db.hint())] {
            if let Some(text) = text {
                eprintln!("{label}:  {text}");
            }
        }
        self.ok = false;
        Ok(())
    }

    /// Reads all of the data even if the server refuses it, so that none of it is taken for SQL.
    async fn copy_in(&self, sql: &str, data: &mut impl BufRead) -> Result<Outcome> {
        // The driver loses the connection if the server refuses the statement itself.
        let begun = self.client.copy_in::<_, Bytes>(sql).await.map_err(|error| anyhow!("COPY has not begun: {}", explain(&error)))?;
        let mut sink = Ok(Box::pin(begun));
        loop {
            let mut line = Vec::new();
            if data.read_until(b'\n', &mut line)? == 0 || line.trim_ascii_end() == b"\\." {
                break;
            }
            if let Ok(open) = &mut sink
                && let Err(error) = open.feed(line.into()).await
            {
                sink = Err(error);
            }
        }
        Ok(match async { sink?.as_mut().finish().await }.await {
            Ok(rows) => Ok(self.print(vec![SimpleQueryMessage::CommandComplete(rows)], &mut std::io::stdout().lock())?),
            Err(error) => Err(error),
        })
    }

    async fn copy_out(&self, sql: &str) -> Result<Outcome> {
        let mut data = Box::pin(self.client.copy_out(sql).try_flatten_stream());
        while let Some(bytes) = data.next().await {
            match bytes {
                Ok(bytes) => std::io::stdout().write_all(&bytes)?,
                Err(error) => return Ok(Err(error)),
            }
        }
        Ok(Ok(()))
    }

    fn print(&self, messages: Vec<SimpleQueryMessage>, out: &mut impl Write) -> std::io::Result<()> {
        let mut table: Vec<Vec<String>> = vec![];
        for message in messages {
            match message {
                SimpleQueryMessage::RowDescription(columns) => table = vec![columns.iter().map(|c| c.name().to_owned()).collect()],
                SimpleQueryMessage::Row(row) => table.push((0..row.len()).map(|i| row.get(i).unwrap_or("").to_owned()).collect()),
                SimpleQueryMessage::CommandComplete(rows) => match std::mem::take(&mut table).split_first() {
                    Some((names, rows)) => print_table(names, rows, self.flags, out)?,
                    None if self.flags.tuples_only => {}
                    None => writeln!(out, "OK, {rows} rows affected")?,
                },
                _ => {}
            }
        }
        Ok(())
    }
}

fn print_table(names: &[String], rows: &[Vec<String>], flags: &SqlOptions, out: &mut impl Write) -> std::io::Result<()> {
    let width = |column: usize| rows.iter().map(|row| &row[column]).chain([&names[column]]).map(|value| value.chars().count()).max();
    let widths: Vec<usize> = (0..names.len()).filter_map(width).collect();
    let line = |row: &[String]| {
        if flags.no_align {
            return row.join("|");
        }
        let padded = |(value, width): (&String, &usize)| format!(" {value}{} ", " ".repeat(width - value.chars().count()));
        row.iter().zip(&widths).map(padded).collect::<Vec<_>>().join("|").trim_end().to_owned()
    };
    if !flags.tuples_only {
        writeln!(out, "{}", line(names))?;
        if !flags.no_align {
            writeln!(out, "{}", widths.iter().map(|width| "-".repeat(width + 2)).collect::<Vec<_>>().join("+"))?;
        }
    }
    rows.iter().try_for_each(|row| writeln!(out, "{}", line(row)))?;
    if flags.tuples_only { Ok(()) } else { writeln!(out, "({} rows)", rows.len()) }
}
