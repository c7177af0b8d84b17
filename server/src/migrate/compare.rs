//! Compares the rows of both sides, and names some of those that differ.
//!
//! A sum of the rows' hashes finds a difference in one scan. Sums by the hash of the key then narrow it down until the rows are few enough to read.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};
use futures::{StreamExt as _, TryStreamExt as _};

use super::Migration;
use super::source_tables::{IS_OF_EXTENSION, source_tables};
use super::table_changes::target_tables;

/// One row for each column of each table: table, column, whether it is generated, whether it is in the primary key.
const COLUMNS: &str = "SELECT c.oid::regclass, quote_ident(attname), attgenerated <> '', attnum = ANY (conkey) FROM pg_class c \
    JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped \
    LEFT JOIN pg_constraint ON conrelid = c.oid AND contype = 'p' \
    WHERE relkind = 'r' AND relpersistence = 'p' AND nspname !~ '^pg_' AND nspname <> 'information_schema'";

/// Tables whose queries are sent without waiting for an answer.
const TABLES_AT_ONCE: usize = 32;
/// Rows of one table that the report names at most.
const NAMED_MAX: usize = 10;
/// Rows that are read from one side at most, to name those.
const READ_MAX: u64 = 20_000;
/// Hexadecimal digits of the key's hash that each round adds, and that there are.
const DIGITS_A_ROUND: usize = 3;
const DIGITS: usize = 32;
/// Characters of a key that the report shows.
const SHOWN_CHARS: usize = 200;

/// Names are quoted.
#[derive(Default)]
struct Table {
    name: String,
    stored: Vec<String>,
    generated: Vec<String>,
    primary_key: Vec<String>,
}

enum Verdict {
    Equal,
    /// Meridian has computed other values from equal rows.
    Generated,
    Different(String),
    Unreadable(String),
}

/// By the hash of a row's key: the key as text, the hash of each column, and the number of such rows.
type Rows = BTreeMap<String, Vec<[String; 3]>>;

fn hash(columns: &[String]) -> String {
    format!("md5(convert_to(ROW({})::text, 'UTF8'))", columns.join(", "))
}

/// It does not depend on the order of the rows.
fn sum(columns: &[String]) -> String {
    format!("coalesce(sum(('x' || left({}, 15))::bit(60)::bigint), 0)", hash(columns))
}

impl Table {
    fn columns(&self) -> Vec<String> {
        [&self.stored[..], &self.generated].concat()
    }

    /// Without a primary key, a row's values identify it.
    fn key(&self) -> &[String] {
        if self.primary_key.is_empty() { &self.stored } else { &self.primary_key }
    }

    /// The rows whose key has a hash that begins with one of `prefixes`, which have the same length.
    fn rows_with(&self, prefixes: &[String]) -> String {
        let length = prefixes.first().map_or(0, String::len);
        format!("FROM ONLY {} WHERE left({}, {length}) IN ('{}')", self.name, hash(self.key()), prefixes.join("', '"))
    }
}

impl Migration {
    /// Prints the tables that differ. Returns the number of those that stop the cut-over.
    pub(super) async fn compare(&self, accepted: &[String]) -> Result<usize> {
        let tables = self.tables_to_compare().await?;
        if let Some(unknown) = accepted.iter().find(|name| !tables.iter().any(|table| table.name == **name)) {
            bail!("--accept-differences: PostgreSQL has no table {unknown}; write it with its schema, as in public.orders");
        }
        let verdicts: Vec<Verdict> =
            futures::stream::iter(&tables).map(|table| self.verdict(table)).buffered(TABLES_AT_ONCE).try_collect().await?;
        let (mut different, mut stopping) = (0, 0);
        for (table, verdict) in tables.iter().zip(verdicts) {
            let (name, is_accepted) = (&table.name, accepted.contains(&table.name));
            let how = match &verdict {
                Verdict::Equal => continue,
                Verdict::Generated => "has other values only in generated columns, which Meridian computes itself",
                Verdict::Different(how) | Verdict::Unreadable(how) => how.as_str(),
            };
            println!("{}: {name} {how}", if is_accepted { "accepted" } else { "differs" });
            (different, stopping) = (different + 1, stopping + usize::from(!is_accepted));
            if !matches!(verdict, Verdict::Unreadable(_)) {
                let columns = if matches!(verdict, Verdict::Generated) { table.columns() } else { table.stored.clone() };
                self.differing_rows(table, &columns).await?.iter().for_each(|line| println!("  {line}"));
            }
        }
        stopping += self.extra_tables().await?;
        println!("tables compared: {}, different: {different}", tables.len());
        Ok(stopping)
    }

    /// Prints the tables that only the target has. Returns the number of partitions among them, whose rows their parents would show.
    async fn extra_tables(&self) -> Result<usize> {
        let known: BTreeSet<String> = source_tables(&self.source).await?.into_iter().map(|table| table.name).collect();
        let mut partitions = 0;
        for table in target_tables(&self.target).await?.iter().filter(|table| !known.contains(&table.name)) {
            match known.contains(&table.parent) {
                true => println!("differs: {} has the partition {} only in Meridian; detach or drop it", table.parent, table.name),
                false => println!("note: {} exists only in Meridian", table.name),
            }
            partitions += usize::from(known.contains(&table.parent));
        }
        Ok(partitions)
    }

    async fn tables_to_compare(&self) -> Result<Vec<Table>> {
        let mut tables: BTreeMap<String, Table> = BTreeMap::new();
        for [name, column, is_generated, is_key] in
            self.source.tuples(&format!("{COLUMNS} AND NOT {IS_OF_EXTENSION} ORDER BY attnum")).await?
        {
            let table = tables.entry(name.clone()).or_insert_with(|| Table { name, ..Table::default() });
            table.primary_key.extend((is_key == "t").then(|| column.clone()));
            match is_generated.as_str() {
                "t" => table.generated.push(column),
                "f" => table.stored.push(column),
                _ => {}
            }
        }
        Ok(tables.into_values().collect())
    }

    async fn verdict(&self, table: &Table) -> Result<Verdict> {
        let whole = if table.generated.is_empty() { "0".to_owned() } else { sum(&[table.key(), &table.generated].concat()) };
        let query = format!("SELECT count(*), {}, {whole} FROM ONLY {}", sum(&table.stored), table.name);
        let (there, here) = tokio::join!(self.source.tuples::<3>(&query), self.target.tuples::<3>(&query));
        Ok(match (&there?[..], here.as_deref()) {
            (_, Err(error)) => Verdict::Unreadable(format!("cannot be read: {error}")),
            (there, Ok(here)) if there == here => Verdict::Equal,
            ([[there, ..]], Ok([[here, ..]])) if there != here => {
                Verdict::Different(format!("has {there} rows in PostgreSQL, and {here} in Meridian"))
            }
            ([[_, there, _]], Ok([[_, here, _]])) if there == here => Verdict::Generated,
            _ => Verdict::Different("has other values in Meridian".into()),
        })
    }

    /// One line for each of some rows that differ in `columns`.
    async fn differing_rows(&self, table: &Table, columns: &[String]) -> Result<Vec<String>> {
        let (prefixes, has_more) = self.differing_prefixes(table, columns).await?;
        if prefixes.is_empty() {
            return Ok(Vec::new());
        }
        let hashes: Vec<String> = columns.iter().map(|column| format!("left({}, 12)", hash(std::slice::from_ref(column)))).collect();
        let query = format!(
            "SELECT {}, left(ROW({})::text, {SHOWN_CHARS}), array_to_string(ARRAY[{}]::text[], ' '), count(*) {} GROUP BY 1, 2, 3",
            hash(table.key()),
            table.key().join(", "),
            hashes.join(", "),
            table.rows_with(&prefixes)
        );
        let (there, here) = tokio::try_join!(self.source.tuples(&query), self.target.tuples(&query))?;
        let [there, here] = [there, here].map(by_key);
        let keys: BTreeSet<&String> = there.keys().chain(here.keys()).filter(|key| there.get(*key) != here.get(*key)).collect();
        let first = |rows: &Rows, key: &String| rows.get(key).and_then(|rows| rows.first().cloned());
        let mut lines: Vec<String> =
            keys.iter().take(NAMED_MAX).map(|key| describe(table, columns, first(&there, key), first(&here, key))).collect();
        lines.sort();
        lines.extend((has_more || keys.len() > NAMED_MAX).then(|| "and more rows".to_owned()));
        Ok(lines)
    }

    /// Some prefixes of the keys' hashes under which the sides differ, and whether there are more.
    async fn differing_prefixes(&self, table: &Table, columns: &[String]) -> Result<(Vec<String>, bool)> {
        let (mut prefixes, mut has_more) = (vec![String::new()], false);
        for digits in (DIGITS_A_ROUND..DIGITS).step_by(DIGITS_A_ROUND) {
            let query = format!(
                "SELECT left({}, {digits}), count(*), {} {} GROUP BY 1",
                hash(table.key()),
                sum(columns),
                table.rows_with(&prefixes)
            );
            let (there, here) = tokio::try_join!(self.source.tuples::<3>(&query), self.target.tuples::<3>(&query))?;
            let (there, here) = (BTreeSet::from_iter(there), BTreeSet::from_iter(here));
            let counts: BTreeMap<&String, &String> = there.symmetric_difference(&here).map(|[prefix, count, _]| (prefix, count)).collect();
            has_more |= counts.len() > NAMED_MAX;
            prefixes = counts.keys().take(NAMED_MAX).map(|prefix| (*prefix).clone()).collect();
            let rows = there.iter().chain(&here).filter(|[prefix, ..]| prefixes.contains(prefix));
            if rows.map(|[_, count, _]| count.parse::<u64>()).sum::<Result<u64, _>>()? <= READ_MAX {
                break;
            }
        }
        Ok((prefixes, has_more))
    }
}

fn by_key(rows: Vec<[String; 4]>) -> Rows {
    let mut all = Rows::new();
    for [hash, key, columns, count] in BTreeSet::from_iter(rows) {
        all.entry(hash).or_default().push([key, columns, count]);
    }
    all
}

fn describe(table: &Table, columns: &[String], there: Option<[String; 3]>, here: Option<[String; 3]>) -> String {
    let how = match (&there, &here) {
        (Some([_, _, there]), Some([_, _, here])) if there != here => format!("{there} times in PostgreSQL, and {here} in Meridian"),
        (Some([_, there, _]), Some([_, here, _])) => {
            let pairs = columns.iter().zip(there.split(' ').zip(here.split(' ')));
            format!(
                "differs in {}",
                pairs.filter(|(_, (there, here))| there != here).map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ")
            )
        }
        (Some(_), None) => "only in PostgreSQL".to_owned(),
        (None, _) => "only in Meridian".to_owned(),
    };
    // A key is a user's text, so its control characters must not reach the terminal.
    let key = there.or(here).map(|[key, ..]| key.replace(char::is_control, "\u{fffd}")).unwrap_or_default();
    format!("({})={key}: {how}", table.key().join(", "))
}
