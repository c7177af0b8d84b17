//! `meridian changes`: a consumer of the replication protocol that writes JSON lines. It reads the next batch only when the last is delivered.

pub(crate) mod client;
mod json;
mod output;
mod position;

use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use futures::FutureExt;
use meridian_client::gateway::Gateway;
use meridian_sql::catalog::replication::log::is_lsn;
use meridian_sql::ddl::quote;
use meridian_sql::error::{SqlError, SqlState};
use meridian_sql::functions::quote_literal;
use meridian_sql::logical_replication::pgoutput::{Frame, Lsn, Message};
use meridian_sql::logical_replication::{Publisher, TextRow};

use self::client::ReplicationClient;
use self::json::Formatter;
use self::output::Output;
use self::position::Position;

/// A batch is delivered at this size, or when no more changes have arrived.
const BATCH_BYTES: usize = 1 << 20;
/// How often the server hears from a consumer that waits for its output.
const FEEDBACK_EVERY: Duration = Duration::from_secs(5);
/// The server speaks every ten seconds at least.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const RECONNECT_AFTER: Duration = Duration::from_secs(1);
const SETTINGS: &str = "SET DateStyle = ISO; SET IntervalStyle = iso_8601; SET TimeZone = UTC; SET extra_float_digits = 1";

/// For each relation: whether it is partitioned, whether it is a partition, why it is no table of a user, and why it has unlogged rows.
const NAMED_RELATIONS: &str = "SELECT relkind = 'p', relispartition, \
    CASE WHEN relkind NOT IN ('r', 'p') THEN 'it is not a table' WHEN relpersistence = 't' THEN 'it is temporary' \
        WHEN nspname IN ('pg_catalog', 'information_schema') THEN 'it is a system table' END, \
    (SELECT min(l.oid::regclass::text) || ' is unlogged' FROM pg_class l WHERE l.relkind = 'r' AND l.relpersistence = 'u' \
        AND (l.oid = c.oid OR l.oid IN (SELECT relid FROM pg_partition_tree(c.oid)))) \
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind NOT IN ('i', 'I', 'c')";

/// The names of the tables `c` that inherit from a table `p`. Partitions and temporary tables are left out.
const CHILDREN: &str = "SELECT cn.nspname || '.' || c.relname FROM pg_inherits \
    JOIN pg_class c ON c.oid = inhrelid JOIN pg_namespace cn ON cn.oid = c.relnamespace \
    JOIN pg_class p ON p.oid = inhparent JOIN pg_namespace pn ON pn.oid = p.relnamespace \
    WHERE p.relkind = 'r' AND c.relpersistence <> 't'";

/// Flags of `meridian changes`.
#[derive(Debug, clap::Args)]
pub(crate) struct ChangesOptions {
    /// Connection URL, as for `meridian sql`. Several hosts are tried in turn. The role must be a superuser or have REPLICATION.
    #[arg(long)]
    url: Option<String>,
    /// Starts at this position, taken from a commit line. Without --from and --slot, the stream starts now.
    #[arg(long, value_name = "POSITION")]
    from: Option<Lsn>,
    /// Stores the position in this replication slot, so that the next run resumes there. The slot is created if it does not exist.
    #[arg(long)]
    slot: Option<String>,
    /// Exits after delivering all changes up to this position. `SELECT pg_current_wal_lsn()` returns the current one.
    #[arg(long, value_name = "POSITION")]
    until: Option<Lsn>,
    /// Streams only the tables of this publication; may be repeated. The default is all tables of the database.
    #[arg(long)]
    publication: Vec<String>,
    /// Streams only this table, given as name or schema.name without quotes; may be repeated.
    #[arg(long)]
    table: Vec<String>,
    /// Posts the lines to this URL instead of printing them.
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// HTTP header for each request, as "Name: value"; may be repeated.
    #[arg(long, requires = "webhook", env = "MERIDIAN_WEBHOOK_HEADER", hide_env_values = true)]
    header: Vec<String>,
}

struct Consumer {
    options: ChangesOptions,
    output: Output,
    /// All before this has been delivered.
    delivered: Lsn,
    until: Position,
    has_started: bool,
    /// `--table` names a partitioned table.
    wants_roots: bool,
}

/// An error of the server, with its detail and hint.
pub(crate) fn explain(error: &SqlError) -> String {
    let more = error.more.iter().flat_map(|more| [&more.detail, &more.hint]).flatten().map(String::as_str);
    [error.message.as_str()].into_iter().chain(more).map(|part| part.trim_end_matches('.')).collect::<Vec<_>>().join(". ")
}

/// Names as the quoted value of an option.
fn name_list(names: &[String]) -> String {
    names.iter().map(|name| quote(name)).collect::<Vec<_>>().join(",").replace('\'', "''")
}

/// Whether another connection may succeed.
fn may_pass(error: &SqlError) -> bool {
    error.code == SqlState::OBJECT_IN_USE || ["08", "40", "53", "57", "58"].iter().any(|class| error.code.as_str().starts_with(class))
}

pub(crate) async fn run(options: ChangesOptions) -> Result<()> {
    let gateway = options.url.as_deref().map_or_else(Gateway::of_environment, str::parse).map_err(|error| anyhow!("{error}"))?;
    ensure!(options.from != Some(Lsn(0)), "--from 0/0 is no position: changes are kept only for --gc-ttl");
    let (output, delivered) = (Output::new(options.webhook.as_deref(), &options.header)?, options.from.unwrap_or_default());
    let mut consumer = Consumer { options, output, delivered, until: Position::NEVER, has_started: false, wants_roots: false };
    loop {
        let Err(error) = consumer.consume(&gateway).await else { return Ok(()) };
        match error.downcast_ref::<SqlError>() {
            Some(error) if consumer.has_started && may_pass(error) => eprintln!("meridian: {}; connecting again", explain(error)),
            Some(error) => return Err(anyhow!("{gateway}: {}", explain(error))),
            None if error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe) => {
                return Ok(());
            }
            None => return Err(error),
        }
        tokio::time::sleep(RECONNECT_AFTER).await;
    }
}

impl Consumer {
    async fn start(&mut self, gateway: &Gateway) -> Result<ReplicationClient> {
        let mut client = ReplicationClient::connect(gateway, "meridian changes").await?;
        client.query(SETTINGS).await?;
        let ChangesOptions { slot, publication, table, from, until, .. } = &self.options;
        let records_tables = publication.is_empty();
        if !self.has_started {
            check_publications(&mut client, publication).await?;
            self.wants_roots = check_tables(&mut client, table, publication, slot.as_deref().filter(|_| records_tables)).await?;
            check_position(&mut client, slot.as_deref(), *from).await?;
        }
        let recorded = if records_tables { format!(", tables '{}'", name_list(table)) } else { String::new() };
        // With --from, a new slot would begin later than asked.
        if let Some(slot) = slot.as_ref().filter(|_| !self.has_started && from.is_none()) {
            match client.query(&format!("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput (snapshot 'nothing'{recorded})", quote(slot))).await {
                Err(error) if error.code != SqlState::DUPLICATE_OBJECT => return Err(error.into()),
                _ => {}
            }
        }
        if slot.is_none() && self.delivered == Lsn(0) {
            self.delivered = client.query("SELECT pg_current_wal_lsn()").await?.concat().pop().flatten().unwrap_or_default().parse()?;
        }
        if let Some(until) = until {
            self.until = Position::new(&mut client, *until).await?;
        }
        let names = name_list(publication);
        let all = if self.wants_roots { "roots" } else { "true" };
        let tables = if names.is_empty() { format!("all_tables '{all}'{recorded}") } else { format!("publication_names '{names}'") };
        let slot = slot.as_ref().map(|slot| format!("SLOT {} ", quote(slot))).unwrap_or_default();
        client.start_copy(&format!("START_REPLICATION {slot}LOGICAL {} (proto_version '1', {tables})", self.delivered)).await?;
        self.has_started = true;
        Ok(client)
    }

    /// `--until` in the kind of a position of the stream. A slot that reads versions reaches every future LSN later.
    fn end_like(&self, position: Lsn) -> Result<Lsn> {
        let later = (self.options.slot.is_some() && !is_lsn(position.0)).then_some(Lsn(u64::MAX));
        self.until
            .like(position)
            .or(later)
            .ok_or_else(|| anyhow!("--until lies in the future, so it must be of the same kind as {position}"))
    }

    /// One connection. Returns `Ok` at `--until`.
    async fn consume(&mut self, gateway: &Gateway) -> Result<()> {
        let (mut client, mut formatter) = (self.start(gateway).await?, Formatter::new(&self.options.table));
        let (mut batch, mut reached) = (Vec::new(), self.delivered);
        while self.until.like(reached).is_none_or(|until| reached < until) {
            let received = match client.receive().now_or_never() {
                Some(received) => received,
                None => {
                    self.deliver(&mut client, &mut batch, reached).await?;
                    let silent = |_| SqlError::new(SqlState::CONNECTION_FAILURE, "the server does not answer");
                    tokio::time::timeout(SILENCE_MAX, client.receive()).await.map_err(silent)?
                }
            };
            match Frame::decode(received?.ok_or_else(|| SqlError::new(SqlState::CONNECTION_FAILURE, "the server has ended the stream"))?)? {
                Frame::Data(_, Message::Begin(commit, ..)) if commit >= self.end_like(commit)? => reached = self.end_like(commit)?,
                Frame::Data(_, message) => {
                    reached = if let Message::Commit(_, end, _) = message { end } else { reached };
                    formatter
                        .lines(message)?
                        .iter()
                        .try_for_each(|line| serde_json::to_writer(&mut batch, line).map(|()| batch.push(b'\n')))?;
                }
                Frame::Keepalive(sent, _) if is_lsn(sent.0) != is_lsn(reached.0) || sent > reached => {
                    reached = sent.min(self.end_like(sent)?)
                }
                _ => {}
            }
            if batch.len() >= BATCH_BYTES {
                self.deliver(&mut client, &mut batch, reached).await?;
            }
        }
        self.deliver(&mut client, &mut batch, reached).await?;
        Ok(client.finish().await?)
    }

    /// Delivers the batch, which completes all before `reached`, and tells the server.
    async fn deliver(&mut self, client: &mut ReplicationClient, batch: &mut Vec<u8>, reached: Lsn) -> Result<()> {
        if !batch.is_empty() {
            let mut delivery = std::pin::pin!(self.output.deliver(std::mem::take(batch).into()));
            loop {
                match tokio::time::timeout(FEEDBACK_EVERY, &mut delivery).await {
                    Ok(outcome) => break outcome?,
                    // A lost connection shows again after the delivery.
                    Err(_) => _ = client.send(Frame::Feedback(self.delivered, false).encode(0)).await,
                }
            }
        }
        self.delivered = reached;
        Ok(client.send(Frame::Feedback(reached, false).encode(0)).await?)
    }
}

/// The server checks them too, but only after the slot has been created.
async fn check_publications(client: &mut ReplicationClient, names: &[String]) -> Result<()> {
    for name in names {
        let found = client.query(&format!("SELECT 1 FROM pg_publication WHERE pubname = {}", quote_literal(name))).await?;
        ensure!(!found.is_empty(), "publication \"{name}\" does not exist");
    }
    Ok(())
}

/// Why the rows of [`NAMED_RELATIONS`] for one name cannot be streamed. A view or a system table does not matter beside a table of its name.
fn obstacle(relations: &[TextRow]) -> Option<&str> {
    let column = |at: usize| relations.iter().map(move |row| row.get(at).and_then(|value| value.as_deref()));
    column(3).flatten().next().or_else(|| column(2).flatten().next().filter(|_| !relations.iter().any(is_table)))
}

fn is_table(relation: &TextRow) -> bool {
    matches!(relation.get(2), Some(None))
}

/// The condition that a value of `--table` names the relation with these columns for its schema and its name.
fn is_named(table: &str, schema: &str, name: &str) -> String {
    format!("{} IN ({name}::text, {schema} || '.' || {name})", quote_literal(table))
}

fn literal_list(names: &[String]) -> String {
    names.iter().map(|name| quote_literal(name)).collect::<Vec<_>>().join(", ")
}

/// Refuses an inheritance parent unless `tables` has its children too, since their rows are rows of the parent in a query.
/// A child that `publications` leave out need not be named.
async fn check_children(client: &mut ReplicationClient, parent: &str, tables: &[String], publications: &[String]) -> Result<()> {
    let mut conditions = vec![is_named(parent, "pn.nspname", "p.relname")];
    conditions.extend(tables.iter().map(|table| format!("NOT ({})", is_named(table, "cn.nspname", "c.relname"))));
    if !publications.is_empty() {
        let published =
            format!("SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname IN ({})", literal_list(publications));
        conditions.push(format!("(cn.nspname, c.relname) IN ({published})"));
    }
    let children = client.query(&format!("{CHILDREN} AND {} ORDER BY 1", conditions.join(" AND "))).await?;
    let flags: Vec<String> = children.into_iter().flatten().flatten().map(|child| format!("--table {child}")).collect();
    ensure!(
        flags.is_empty(),
        "--table {parent}: other tables inherit from it. Add {}, or stream a publication FOR TABLE ONLY {parent}",
        flags.join(" ")
    );
    Ok(())
}

/// Refuses a table whose changes would not all come under its name. Returns whether one of them is partitioned.
/// A table that `slot` records may have been dropped, and its last changes still come.
async fn check_tables(client: &mut ReplicationClient, tables: &[String], publications: &[String], slot: Option<&str>) -> Result<bool> {
    let (mut partitioned, mut partition) = (None, None);
    for table in tables {
        let is_named = |schema: &str, name: &str| is_named(table, schema, name);
        let found = client.query(&format!("{NAMED_RELATIONS} AND {}", is_named("nspname", "relname"))).await?;
        if let Some(slot) = slot.filter(|_| found.iter().all(|row| !is_table(row)))
            && client.query(&format!("IS_RECORDED {} {}", quote(slot), quote(table))).await?.concat() == [Some("true".to_owned())]
        {
            continue;
        }
        ensure!(!found.is_empty(), "table \"{table}\" does not exist");
        if let Some(obstacle) = obstacle(&found) {
            bail!("--table {table}: {obstacle}, so its changes are not streamed");
        }
        check_children(client, table, tables, publications).await?;
        let any = |column: usize| found.iter().any(|row| row.get(column).is_some_and(|value| value.as_deref() == Some("t")));
        (partitioned, partition) = (partitioned.or(any(0).then_some(table)), partition.or(any(1).then_some(table)));
        if !publications.is_empty() {
            let names = literal_list(publications);
            let query =
                format!("SELECT 1 FROM pg_publication_tables WHERE pubname IN ({names}) AND {}", is_named("schemaname", "tablename"));
            ensure!(!client.query(&query).await?.is_empty(), "pg_publication_tables does not list \"{table}\" for these publications");
        }
    }
    match partitioned.zip(partition).filter(|_| publications.is_empty()) {
        Some((_, partition)) => {
            Err(anyhow!("\"{partition}\" is a partition: name either whole partitioned tables, or partitions that have rows"))
        }
        None => Ok(partitioned.is_some()),
    }
}

/// The server would begin at the slot's position, and leave out what lies between.
async fn check_position(client: &mut ReplicationClient, slot: Option<&str>, from: Option<Lsn>) -> Result<()> {
    let Some((slot, from)) = slot.zip(from) else { return Ok(()) };
    let query = format!("SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = {}", quote_literal(slot));
    let Some(position) = client.query(&query).await?.concat().pop().flatten().map(|text| text.parse::<Lsn>()).transpose()? else {
        return Ok(());
    };
    let is_past = Position::new(client, from).await?.like(position).is_some_and(|from| position > from);
    ensure!(!is_past, "slot \"{slot}\" is at {position}, which is past --from: leave out one of the two flags");
    Ok(())
}
