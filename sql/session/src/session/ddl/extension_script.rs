//! The statements that follow `CREATE EXTENSION pg_cron` and `DROP EXTENSION pg_cron` in their transaction.

use meridian_sql_catalog::pg_cron;

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::front::statement::ObjectWord;
use crate::front::{self, Ddl, Statement};

/// `ddl` and its script. `None`: it has none.
pub(super) fn steps(ddl: &Ddl, catalog: &CatalogSnapshot, database: Oid) -> Result<Option<Vec<Ddl>>> {
    let is_installed = || pg_cron::is_installed(catalog, database);
    let is_named =
        |name: &sqlparser::ast::ObjectName| name.0.iter().all(|part| part.as_ident().is_some_and(|part| part.value == pg_cron::EXTENSION));
    let script = match ddl {
        Ddl::CreateExtension(create) | Ddl::CreateExtensionCascade(create) if create.name == pg_cron::EXTENSION && !is_installed() => {
            pg_cron::INSTALL.to_owned()
        }
        Ddl::Drop(drop) if drop.kind == ObjectWord::Extension && drop.names.iter().any(is_named) && is_installed() => {
            pg_cron::UNINSTALL.map(|statement| format!("{statement} {};", if drop.cascade { "CASCADE" } else { "RESTRICT" })).concat()
        }
        _ => return Ok(None),
    };
    let mut steps = vec![ddl.clone()];
    for parsed in front::parse(&script)? {
        let Statement::Ddl(step) = &parsed.statement else { return Err(SqlError::internal("an extension's script is not DDL")) };
        steps.push(Ddl::clone(step));
    }
    Ok(Some(steps))
}
