//! `meridian import`: files as people have them, into tables.
//!
//! COPY takes what is in PostgreSQL's formats and refuses the rest, rightly. This command reads what spreadsheets, scripts and people make: any separator,
//! line end, spelling of numbers and dates, titles above the table and totals below it, workbooks and JSON. It says what it understood, and where a file can be read in two ways it
//! asks, or stops with the flags that settle it. Nothing is changed that it does not tell of.
//!
//! ```text
//!   file        what the file is: a table, JSON, a workbook
//!     text        bytes → UTF-8, one kind of line end
//!     table json workbook   → rows (row)
//!     number_format serial  a workbook's numbers and dates
//!   layout      where the table begins: its header
//!   profile     what all rows hold, column by column  ◀── number date sum lists elements hstore second_table
//!   types       a column's type, and how its values are written
//!   check       whether the values fit a type that is given  ◀── user_types
//!   plan        which rows and columns go where       ◀── names
//!   describe    the plan in words
//!   ask         questions in a terminal
//!   load        rows → COPY
//!   options     flags, questions and answers
//! ```
//! A file is read as a stream, once to understand it and once to load it, and never held. (Of a workbook, the texts that its cells share are.)

mod ask;
mod check;
mod date;
mod describe;
mod elements;
mod file;
mod hstore;
mod json;
mod layout;
mod lists;
mod load;
mod names;
mod number;
mod number_format;
mod options;
mod plan;
mod profile;
mod row;
mod second_table;
mod serial;
mod sum;
mod table;
mod text;
mod types;
mod user_types;
mod workbook;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use meridian_client::gateway::{Gateway, explain};
use tokio_postgres::Client;

use options::{Reading, Totals};
use plan::{Plan, TableColumn};

/// What to load, how, and where to.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ImportOptions {
    /// Files to import: CSV or other delimited text, JSON (one object per line, or an array), or Excel workbooks (.xlsx).
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Table for all files. By default each file goes into a table named after it. A missing table is created.
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// Connection URL in libpq's format, including its TLS options. The default comes from libpq's environment variables (PGHOST, PGPORT,
    /// PGDATABASE, …), then postgresql://root@127.0.0.1:26257/defaultdb.
    #[arg(long)]
    url: Option<String>,
    /// Shows what would be imported, and changes nothing.
    #[arg(long)]
    dry_run: bool,
    /// Primary key columns of a new table, comma-separated.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    primary_key: Vec<String>,
    /// Commits after every ROWS rows. By default the import is all or nothing.
    #[arg(long, value_name = "ROWS", value_parser = clap::value_parser!(u64).range(1..))]
    batch_rows: Option<u64>,
    #[command(flatten)]
    reading: Reading,
}

/// Loads files. Answers `true`: what cannot be loaded is an error.
pub(crate) async fn run(options: &ImportOptions) -> Result<bool> {
    let gateway = options.url.as_deref().map_or_else(Gateway::of_environment, str::parse).map_err(anyhow::Error::msg)?;
    let (client, connection) = match gateway.dial().await {
        Ok((client, connection)) => (Some(client), Some(connection)),
        // A plan can be made without a server, as for a table that is not there.
        Err(error) if options.dry_run => {
            println!("No connection to {gateway}, so as if there were no table: {}", explain(&error));
            (None, None)
        }
        Err(error) => bail!("connecting to {gateway}: {}", explain(&error)),
    };
    if let Some(client) = &client {
        // A URL need not name the database.
        let database: String = client.query_one("SELECT current_database()::text", &[]).await?.try_get(0)?;
        println!("Destination: {}", gateway.in_database(&database));
    }
    let mut reading = options.reading.clone();
    if !options.primary_key.is_empty() {
        // A row with a primary key is never all NULL.
        reading.empty_rows.get_or_insert(Totals::Skip);
    }
    match &options.table {
        Some(table) => import(client.as_ref(), &options.files, table, options, &mut reading).await?,
        None => {
            for file in &options.files {
                import(client.as_ref(), std::slice::from_ref(file), &named_after(file)?, options, &mut reading).await?;
            }
        }
    }
    drop(client);
    if let Some(connection) = connection {
        connection.await?;
    }
    Ok(true)
}

fn named_after(file: &Path) -> Result<String> {
    let name = names::plain(&file::unpacked_name(file).file_stem().unwrap_or_default().to_string_lossy());
    if name.is_empty() {
        bail!("{}: no table can be named after this file: say --table", file.display());
    }
    Ok(name)
}

async fn import(client: Option<&Client>, files: &[PathBuf], table: &str, options: &ImportOptions, reading: &mut Reading) -> Result<()> {
    let there = match client {
        Some(client) => load::columns(client, table).await?,
        None => None,
    };
    if let Some(client) = client {
        let of_table = there.iter().flatten().map(|column| &column.sql);
        // A column of a table keeps its type, whatever `--type` says.
        let of_flags = reading.types.iter().filter(|_| there.is_none()).map(|pair| &pair.1);
        for sql in of_table.chain(of_flags).cloned().collect::<Vec<String>>() {
            reading.user_types.load(client, &sql).await?;
        }
    }
    let (plans, answered) = {
        let (files, there, mut reading) = (files.to_vec(), there.clone(), reading.clone());
        tokio::task::spawn_blocking(move || plan_all(&files, there, &mut reading).map(|plans| (plans, reading))).await??
    };
    *reading = answered;
    for plan in &plans {
        println!("{}", plan.input.path.display());
        print!("{}", plan.describe(table, there.is_none()));
    }
    let create = match &there {
        None => Some(load::create_table(table, &plans[0], &options.primary_key)?),
        Some(_) if !options.primary_key.is_empty() => bail!("table {table} is there already: --primary-key is for new ones"),
        Some(_) => None,
    };
    let Some(client) = client.filter(|_| !options.dry_run) else {
        println!("Nothing was done (--dry-run).");
        return Ok(());
    };
    if let Some(create) = &create {
        client.batch_execute(create).await.with_context(|| format!("making table {table}"))?;
    }
    let loaded = load::load(client, table, plans, options.batch_rows).await;
    if loaded.is_err() && create.is_some() && options.batch_rows.is_none() {
        // It was made for these rows, and has none of them.
        client
            .batch_execute(&format!("DROP TABLE {}", load::table_name(table)))
            .await
            .with_context(|| format!("removing table {table}"))?;
    }
    println!("{} rows loaded into {table}.", loaded?);
    Ok(())
}

/// Plans files for one table. The first one of a new table says what its columns are.
fn plan_all(files: &[PathBuf], table: Option<Vec<TableColumn>>, reading: &mut Reading) -> Result<Vec<Plan>> {
    let (mut plans, mut columns): (Vec<Plan>, _) = (vec![], table.clone());
    while let Some(file) = files.get(plans.len()) {
        let types = reading.types.len();
        let plan = ask::plan(file, reading, columns.as_deref())?;
        if table.is_none() && !plans.is_empty() && reading.types.len() > types {
            // An answer has changed the type of a column, which the first file defines.
            (plans, columns) = (vec![], None);
            continue;
        }
        if columns.is_none() {
            let column = |column: &plan::ColumnPlan| TableColumn {
                name: column.name.clone(),
                sql: column.typed.sql.clone(),
                required: false,
                is_not_null: false,
                planned: true,
            };
            columns = Some(plan.columns.iter().map(column).collect());
        }
        plans.push(plan);
    }
    Ok(plans)
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
