//! Planned files into a table, over COPY: one statement for all of them, so one transaction, unless batches are asked for.

use std::io::{IsTerminal, Write};
use std::ops::ControlFlow;
use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use futures::SinkExt;
use tokio::sync::mpsc;
use tokio_postgres::{Client, SimpleQueryMessage};

use super::plan::{Plan, TableColumn};

/// Bytes of a message, about.
const PIECE_BYTES: usize = 256 << 10;
/// Pieces that may wait for the server.
const PIECES_WAITING: usize = 8;
/// How often progress is shown: in a terminal, and elsewhere.
const SHOW_EVERY: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(10)];

/// A name as SQL text.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A table's name, which may have a schema in front.
pub(crate) fn table_name(name: &str) -> String {
    name.split('.').map(quoted).collect::<Vec<_>>().join(".")
}

/// The columns of a table, if it is there. A column of a domain has the base type, which decides what is rounded.
pub(crate) async fn columns(client: &Client, table: &str) -> Result<Option<Vec<TableColumn>>> {
    let literal = table_name(table).replace('\'', "''");
    let sql = format!(
        "WITH RECURSIVE typed AS ( \
           SELECT attnum, attname, atttypid AS id, atttypmod AS modifier, '' AS brackets, 0 AS depth, \
                  attnotnull AND NOT atthasdef AND attidentity = '' AS required, attnotnull \
           FROM pg_attribute WHERE attrelid = to_regclass('{literal}') AND attnum > 0 AND NOT attisdropped AND attgenerated = '' \
           UNION ALL \
           SELECT attnum, attname, d.typbasetype, d.typtypmod, brackets || CASE WHEN d.oid = id THEN '' ELSE '[]' END, depth + 1, \
                  required, attnotnull OR d.oid = id AND d.typnotnull \
           FROM typed JOIN pg_type d ON id IN (d.oid, d.typarray) WHERE d.typtype = 'd') \
         SELECT DISTINCT ON (attnum) attname, format_type(id, modifier) || brackets, required, attnotnull FROM typed ORDER BY attnum, depth DESC"
    );
    let mut columns = vec![];
    for message in client.simple_query(&sql).await.with_context(|| format!("looking for table {table}"))? {
        if let SimpleQueryMessage::Row(row) = message {
            let text = |at| row.get(at).unwrap_or_default().to_owned();
            columns.push(TableColumn {
                name: text(0),
                sql: text(1),
                required: text(2) == "t",
                is_not_null: text(3) == "t",
                planned: false,
            });
        }
    }
    Ok(if columns.is_empty() { None } else { Some(columns) })
}

/// The statement that makes a table for a plan.
pub(crate) fn create_table(table: &str, plan: &Plan, primary_key: &[String]) -> Result<String> {
    if let Some(stray) = primary_key.iter().find(|key| plan.columns.iter().all(|column| column.name != **key)) {
        bail!("--primary-key names {stray}, and there is no such column");
    }
    let mut parts: Vec<String> = plan.columns.iter().map(|column| format!("{} {}", quoted(&column.name), column.typed.sql)).collect();
    if !primary_key.is_empty() {
        parts.push(format!("PRIMARY KEY ({})", primary_key.iter().map(|key| quoted(key)).collect::<Vec<_>>().join(", ")));
    }
    Ok(format!("CREATE TABLE {} ({})", table_name(table), parts.join(", ")))
}

/// Appends a row in COPY's text format.
fn append(values: &[Option<String>], out: &mut Vec<u8>) {
    for (at, value) in values.iter().enumerate() {
        if at > 0 {
            out.push(b'\t');
        }
        let Some(value) = value else {
            out.extend_from_slice(b"\\N");
            continue;
        };
        for byte in value.bytes() {
            match byte {
                b'\\' => out.extend_from_slice(b"\\\\"),
                b'\n' => out.extend_from_slice(b"\\n"),
                b'\r' => out.extend_from_slice(b"\\r"),
                b'\t' => out.extend_from_slice(b"\\t"),
                _ => out.push(byte),
            }
        }
    }
    out.push(b'\n');
}

/// Bytes for the server, and how many rows are in them; or why the files could not be read on.
type Piece = Result<(Bytes, u64)>;

/// Reads the files. A piece ends with a batch, if there are any.
fn read(plans: &[Plan], batch: Option<u64>, pieces: &mpsc::Sender<Piece>) -> Result<()> {
    let (mut data, mut held, mut rows) = (vec![], 0, 0_u64);
    let send = |data: &mut Vec<u8>, held: &mut u64| {
        let piece = (Bytes::from(std::mem::take(data)), std::mem::take(held));
        // If nobody takes it any more, it is known there why.
        if pieces.blocking_send(Ok(piece)).is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    for plan in plans {
        plan.each(&mut |_, values| {
            append(values, &mut data);
            (held, rows) = (held + 1, rows + 1);
            let full = data.len() >= PIECE_BYTES || batch.is_some_and(|batch| rows.is_multiple_of(batch));
            Ok(if full { send(&mut data, &mut held) } else { ControlFlow::Continue(()) })
        })?;
    }
    if held > 0 {
        let _ = send(&mut data, &mut held);
    }
    Ok(())
}

/// Says how far it is.
struct Progress {
    of: u64,
    done: u64,
    terminal: bool,
    shown: Instant,
}

impl Progress {
    fn add(&mut self, rows: u64) {
        self.done += rows;
        if self.shown.elapsed() < SHOW_EVERY[usize::from(!self.terminal)] {
            return;
        }
        self.shown = Instant::now();
        let (end, percent) = (if self.terminal { "\r" } else { "\n" }, self.done * 100 / self.of.max(1));
        eprint!("  {} of {} rows ({percent} %){end}", self.done, self.of);
        // If the terminal is closed, nobody reads this.
        let _ = std::io::stderr().flush();
    }
}

/// Loads all rows of these plans. Answers how many there were.
pub(crate) async fn load(client: &Client, table: &str, mut plans: Vec<Plan>, batch: Option<u64>) -> Result<u64> {
    // Files with the same columns in another order are one statement.
    let order: Vec<String> = plans.iter().flat_map(|plan| &plan.columns).map(|column| column.name.clone()).collect();
    for plan in &mut plans {
        plan.columns.sort_by_key(|column| order.iter().position(|name| *name == column.name));
    }
    let columns = |plan: &Plan| plan.columns.iter().map(|column| quoted(&column.name)).collect::<Vec<_>>().join(", ");
    let same = |one: &Plan, other: &Plan| columns(one) == columns(other);
    let total = plans.iter().map(|plan| plan.rows).sum();
    let mut progress = Progress { of: total, done: 0, terminal: std::io::stderr().is_terminal(), shown: Instant::now() };
    let statements: Vec<&[Plan]> = plans.chunk_by(same).collect();
    // One statement is a transaction by itself, and may then be larger than memory.
    let block = statements.len() > 1 && batch.is_none();
    if block {
        client.batch_execute("BEGIN").await?;
    }
    let mut loaded = Ok(0);
    for files in statements {
        let Ok(before) = loaded else { break };
        let sql = format!("COPY {} ({}) FROM STDIN", table_name(table), columns(&files[0]));
        loaded = copy(client, &sql, files.to_vec(), batch, &mut progress).await.map(|rows| before + rows);
    }
    if block {
        client.batch_execute(if loaded.is_ok() { "COMMIT" } else { "ROLLBACK" }).await?;
    }
    loaded
}

async fn copy(client: &Client, sql: &str, plans: Vec<Plan>, batch: Option<u64>, progress: &mut Progress) -> Result<u64> {
    let (sender, mut pieces) = mpsc::channel(PIECES_WAITING);
    let own = plans.clone();
    let reader = tokio::task::spawn_blocking(move || {
        if let Err(error) = read(&own, batch, &sender) {
            let _ = sender.blocking_send(Err(error));
        }
    });
    let (mut loaded, mut next) = (0, pieces.recv().await);
    while next.is_some() {
        let before = loaded;
        let mut sink = pin!(client.copy_in::<_, Bytes>(sql).await.map_err(|error| refused(error, &plans, before))?);
        while let Some(piece) = next {
            // A sink that is dropped takes back what it sent.
            let (data, rows) = piece?;
            sink.send(data).await.map_err(|error| refused(error, &plans, before))?;
            loaded += rows;
            progress.add(rows);
            next = pieces.recv().await;
            if batch.is_some_and(|batch| loaded.is_multiple_of(batch)) {
                break;
            }
        }
        sink.as_mut().finish().await.map_err(|error| refused(error, &plans, before))?;
    }
    reader.await?;
    Ok(loaded)
}

/// The server's refusal, with the place in the files instead of that in the COPY. `before`: rows of earlier batches.
fn refused(error: tokio_postgres::Error, plans: &[Plan], before: u64) -> anyhow::Error {
    let Some(db) = error.as_db_error() else { return error.into() };
    let mut message = format!("{} (SQLSTATE {})", db.message(), db.code().code());
    if let Some(detail) = db.detail() {
        message += &format!("\n  {detail}");
    }
    let context = db.where_().unwrap_or_default();
    let line = context.split(", line ").nth(1).and_then(|rest| rest.split([',', ':']).next()?.parse::<u64>().ok());
    let place = line.and_then(|line| place(plans, before + line)).unwrap_or_else(|| context.to_owned());
    anyhow::anyhow!(message).context(format!("the server refuses {}", if place.is_empty() { "the rows" } else { &place }))
}

/// Where the row of this number stands.
fn place(plans: &[Plan], number: u64) -> Option<String> {
    let (mut rows, mut found) = (0, None);
    for plan in plans {
        // The files were read before; if one has gone since, the number in the COPY must do.
        let read = plan.each(&mut |at, _| {
            rows += 1;
            if rows < number {
                return Ok(ControlFlow::Continue(()));
            }
            found = Some(format!("{} {at} of {}", plan.input.unit(), plan.input.path.display()));
            Ok(ControlFlow::Break(()))
        });
        if read.is_err() || found.is_some() {
            break;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_for_copy() {
        let mut out = vec![];
        append(&[Some("a\tb\\\n".into()), None, Some(String::new())], &mut out);
        assert_eq!(out, b"a\\tb\\\\\\n\t\\N\t\n");
        assert_eq!(table_name("shop.Order"), "\"shop\".\"Order\"");
    }
}
