//! `meridian regions plan`: turns local reads on, and places the tables that belong to a tenant by row.
//!
//! ```text
//!   schema       reads tables, keys and statistics
//!   statements   finds the table accesses in the plans of the statement statistics
//!   ownership    tells which foreign keys mean that a row belongs to its parent
//!   prediction   estimates the trips of those accesses under a placement
//!   placement    decides where each table goes
//!   script       writes the statements with their reasons, and the closing report
//!   undo         writes the statements that remove a placement
//! ```
//! Each step of a script is one transaction, and a script has only the steps that are missing. So a run that failed can be repeated.

mod ownership;
mod placement;
mod prediction;
mod schema;
mod script;
mod statements;
#[cfg(test)]
mod tests;
mod undo;

use std::io::Write;

use anyhow::{Result, anyhow};
use meridian_client::gateway::{Gateway, explain};
use tokio_postgres::Client;

use self::schema::Schema;
use self::script::{Script, Step};
use crate::advice::unreached;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum RegionsCommand {
    /// Prints the statements that let every region read locally, with their reasons.
    ///
    /// It sets local_reads to auto, unless the database has another mode than off. With --root it also keeps each tenant's rows in one
    /// region. A table that already has a locality keeps it. Run the command again after a migration, or after a failure.
    Plan(PlanOptions),
}

#[derive(Debug, clap::Args)]
pub(crate) struct PlanOptions {
    /// Connection URL of the database, as for `meridian sql`. With --apply, the role must own the database and its tables.
    #[arg(long)]
    url: Option<String>,
    /// The table of tenants, whose rows choose a region. Write its name as in SQL.
    #[arg(long, value_name = "TABLE")]
    root: Option<String>,
    /// Plans the reverse: GLOBAL tables and tables by row return to the primary region, and the mode auto ends.
    #[arg(long, conflicts_with = "root")]
    undo: bool,
    /// Also runs the statements. Writes to a table wait while it is rewritten.
    #[arg(long)]
    apply: bool,
}

impl RegionsCommand {
    pub(crate) async fn run(self) -> Result<()> {
        let RegionsCommand::Plan(options) = self;
        plan(&options).await.map_err(|error| match error.downcast::<tokio_postgres::Error>() {
            Ok(error) => anyhow!("{}", explain(&error)),
            Err(other) => other,
        })
    }
}

async fn plan(options: &PlanOptions) -> Result<()> {
    let gateway = options.url.as_deref().map_or_else(Gateway::of_environment, str::parse).map_err(|error| anyhow!("{error}"))?;
    let (client, _) = gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", unreached(&error)))?;
    client.batch_execute("SET statement_timeout = 0").await?;
    let schema = Schema::read(&client, options.root.as_deref()).await?;
    let Script { steps, report } = if options.undo { undo::script(&schema) } else { script::script(&schema, &placement::decide(&schema)?) };
    let mut out = std::io::stdout();
    for step in &steps {
        writeln!(out, "{}\n{}\n", script::comment(&step.reason), step.text())?;
        if options.apply {
            apply(&client, step).await?;
        }
    }
    write!(out, "{report}")?;
    match (steps.len(), options.apply) {
        (0, _) => eprintln!("Nothing needs to change."),
        (count, true) => eprintln!("Applied {count} changes."),
        (count, false) => eprintln!("Nothing was changed. Add --apply to make these {count} changes."),
    }
    Ok(())
}

/// The statements of one query string are one transaction, which the server retries after a conflict.
async fn apply(client: &Client, step: &Step) -> Result<()> {
    let hint = "This change was not made, unless the connection was lost. Run the command again to continue.";
    client.batch_execute(&step.statements.join("; ")).await.map_err(|error| anyhow!("{}\n{hint}", explain(&error)))
}
