//! Three nodes in the place of one. A second session splits each table after an `INSERT`, and the allocator spreads its leases.
//!
//! The split comes after the rows, because a table with range boundaries would not get new storage for its load.

use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Result, ensure};
use meridian_tests::differential::client::{Answer, Client};
use meridian_tests::differential::servers::USER;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port, rpc_address, wait_replicated, wait_until};
use regex::Regex;

const LIMIT: Duration = Duration::from_secs(60);
/// Ranges of a table that has enough keys. So many new leases exceed the allocator's slack.
const RANGES: usize = 12;
/// How long a file waits for the leases of each further table. It goes on either way.
const FURTHER_TABLES_WAIT: Duration = Duration::from_secs(2);

static INSERT: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?i)^insert\s+into\s+([\w.]+)").expect("the pattern is valid"));

pub(super) struct Cluster {
    servers: Vec<Server>,
    _scratch: Scratch,
}

impl Cluster {
    pub(super) fn start(variables: &[(&str, &str)]) -> Result<Cluster> {
        let (scratch, ports) = (Scratch::new("differential-cluster")?, [870, 873, 876].map(port));
        let start = |sql_port: &u16| {
            let env = variables.iter().map(|&(variable, value)| (variable.to_owned(), value.to_owned())).collect();
            let options = ServerOptions::member(scratch.path(), *sql_port, &ports).flag("--memory-mib", "512");
            Server::start(ServerOptions { data_dir: scratch.path().join(sql_port.to_string()), env, ..options })
        };
        let mut servers = ports.iter().map(start).collect::<Result<Vec<Server>>>()?;
        let init = Command::new(binary()).args(["init", "--host", &rpc_address(ports[0])]).output()?;
        ensure!(init.status.success(), "{}", String::from_utf8_lossy(&init.stderr));
        servers.iter_mut().try_for_each(|server| server.wait_ready(LIMIT).map(drop))?;
        wait_replicated(&servers, LIMIT)?;
        Ok(Cluster { servers, _scratch: scratch })
    }

    /// The SQL port of the last node. The first one leads every range at first.
    pub(super) fn gateway_port(&self) -> u16 {
        self.servers[2].http_port() - 1
    }
}

/// Gives the `float8` values of `ours` the digits of `theirs` where only the last two bits differ. Each range adds up its own rows, as each
/// parallel worker of PostgreSQL does, and the rounding of a sum depends on its order.
pub(super) fn align_rounding(theirs: &Answer, ours: &mut Answer) {
    const FLOAT8: u32 = 701;
    let number = |value: &Option<String>| value.as_deref()?.parse::<f64>().ok();
    for (their_row, our_row) in theirs.rows.iter().zip(&mut ours.rows) {
        for ((their_value, our_value), column) in their_row.iter().zip(our_row).zip(&theirs.columns) {
            let distance = number(their_value).zip(number(our_value)).map(|(a, b)| a.to_bits().abs_diff(b.to_bits()));
            if column.type_oid == FLOAT8 && matches!(distance, Some(1..=3)) {
                our_value.clone_from(their_value);
            }
        }
    }
}

/// Splits the tables of one database.
pub(super) struct Splitter {
    client: Client,
    has_spread: bool,
}

impl Splitter {
    pub(super) fn connect(port: u16, database: &str) -> Result<Splitter> {
        let mut splitter = Splitter { client: Client::connect(port, USER, database)?, has_spread: false };
        // Another session of the file may hold a table's lock.
        splitter.column("SET lock_timeout = '1s'", 0)?;
        Ok(splitter)
    }

    /// Whether several nodes have led one table.
    pub(super) fn has_spread(&self) -> bool {
        self.has_spread
    }

    /// Splits the table that a committed statement has inserted into. Fails if the first large table stays with one leaseholder.
    pub(super) fn split_after(&mut self, statement: &str) -> Result<()> {
        let Some(table) = INSERT.captures(statement).and_then(|captures| captures.get(1)).map(|name| name.as_str()) else { return Ok(()) };
        if self.leaseholders(table)?.len() != 1 {
            return Ok(());
        }
        let keys = self.keys(table)?;
        let parts = keys.len().min(RANGES);
        if parts < 2 {
            return Ok(());
        }
        let values: Vec<&str> = (1..parts).map(|part| keys[part * keys.len() / parts].as_str()).collect();
        self.column(&format!("ALTER TABLE {table} SPLIT AT VALUES ({})", values.join("), (")), 0)?;
        self.wait_for_leases(table)
    }

    fn wait_for_leases(&mut self, table: &str) -> Result<()> {
        if self.leaseholders(table)?.len() < RANGES {
            return Ok(());
        }
        let is_optional = self.has_spread;
        let is_spread = || self.leaseholders(table).is_ok_and(|nodes| nodes.iter().any(|node| *node != nodes[0]));
        let waited = wait_until(&format!("several nodes lead {table}"), if is_optional { FURTHER_TABLES_WAIT } else { LIMIT }, is_spread);
        self.has_spread = true;
        if is_optional { Ok(()) } else { waited.map(drop) }
    }

    /// One for each range.
    fn leaseholders(&mut self, table: &str) -> Result<Vec<String>> {
        self.column(&format!("SHOW RANGES FROM TABLE {table}"), 3)
    }

    /// The values of the first column of the primary key, as ascending literals.
    fn keys(&mut self, table: &str) -> Result<Vec<String>> {
        let first_column = format!(
            "SELECT quote_ident(attname) FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0] \
             WHERE indisprimary AND indrelid = to_regclass('{table}')"
        );
        let Some(key) = self.column(&first_column, 0)?.pop() else { return Ok(Vec::new()) };
        self.column(&format!("SELECT quote_literal(k) FROM (SELECT DISTINCT {key} AS k FROM {table}) found ORDER BY k"), 0)
    }

    /// Empty after an SQL error: a view, a temporary table or a locked one is left as it is.
    fn column(&mut self, sql: &str, position: usize) -> Result<Vec<String>> {
        Ok(self.client.simple(sql)?.rows.into_iter().filter_map(|row| row.into_iter().nth(position).flatten()).collect())
    }
}
