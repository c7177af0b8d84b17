//! `meridian regions plan`: places the tables of a database by their foreign keys.
//!
//! ```text
//!   schema      reads tables, keys and statistics
//!   placement   decides where each table goes
//!   script      writes the statements with their reasons, and lists what still crosses regions
//! ```

mod placement;
mod schema;
mod script;
#[cfg(test)]
mod tests;

use std::io::Write;

use anyhow::{Result, anyhow};
use meridian_client::gateway::{Gateway, explain};

use self::schema::Schema;
use crate::advice::unreached;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum RegionsCommand {
    /// Prints the statements that keep each tenant's rows in one region, with their reasons.
    ///
    /// A table that already has a locality keeps it. Run the command again after a migration, or if it is interrupted.
    Plan(PlanOptions),
}

#[derive(Debug, clap::Args)]
pub(crate) struct PlanOptions {
    /// Connection URL of the database, as for `meridian sql`. With --apply, the role must own the tables.
    #[arg(long)]
    url: Option<String>,
    /// The table of tenants or users, whose rows choose a region. Write its name as in SQL.
    #[arg(long, value_name = "TABLE")]
    root: String,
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
    let schema = Schema::read(&client, &options.root).await?;
    let decisions = placement::decide(&schema)?;
    let (steps, mut out) = (script::steps(&schema, &decisions), std::io::stdout());
    for step in &steps {
        writeln!(out, "{}\n{};\n", script::comment(&step.reason), step.statement)?;
        if options.apply {
            client.batch_execute(&step.statement).await?;
        }
    }
    write!(out, "{}", script::remaining_trips(&schema, &decisions))?;
    match (steps.len(), options.apply) {
        (0, _) => eprintln!("All tables are placed."),
        (count, true) => {
            eprintln!("Applied {count} statements. Existing rows of {} stay where they are until you update their region.", options.root)
        }
        (count, false) => eprintln!("Nothing was changed. Add --apply to run these {count} statements."),
    }
    Ok(())
}
