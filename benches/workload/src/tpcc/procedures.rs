//! The five transactions as PL/pgSQL procedures: one `CALL` each, so one round trip.

use anyhow::{Context, Result};

use super::terminal;
use crate::frame::connect::Session;

pub(super) const NEW_ORDER: &str = "call tpcc_new_order($1, $2, $3, $4, $5, $6, $7, null, null)";
pub(super) const PAYMENT: &str = "call tpcc_payment($1, $2, $3, $4, $5, $6, $7, null, null, null, null)";
pub(super) const ORDER_STATUS: &str = "call tpcc_order_status($1, $2, $3, $4, null, null, null, null, null, null)";
pub(super) const DELIVERY: &str = "call tpcc_delivery($1, $2, null)";
pub(super) const STOCK_LEVEL: &str = "call tpcc_stock_level($1, $2, $3, null)";
/// The SQLSTATE with which New-Order rolls back an order for an unknown item.
pub(super) const UNKNOWN_ITEM: &str = "TP001";
/// What the settings of a report end with.
pub(crate) const SETTINGS_SUFFIX: &str = ", as procedures";

/// Each routine with the types of its inputs, as `regprocedure` reads it.
const ROUTINES: [&str; 6] = [
    "tpcc_new_order(int, int, int, int[], int[], int[], int[])",
    "tpcc_customer(int, int, int, text)",
    "tpcc_payment(int, int, int, int, int, text, bigint)",
    "tpcc_order_status(int, int, int, text)",
    "tpcc_delivery(int, int)",
    "tpcc_stock_level(int, int, int)",
];

/// How a client runs a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Style {
    #[default]
    Statements,
    Procedures,
}

impl Style {
    /// The statements that each connection prepares.
    pub(super) fn statements(self) -> Vec<&'static str> {
        match self {
            Style::Statements => terminal::statements(),
            Style::Procedures => vec![NEW_ORDER, PAYMENT, ORDER_STATUS, DELIVERY, STOCK_LEVEL],
        }
    }
}

/// Creates or replaces the routines.
pub(super) async fn create(session: &Session) -> Result<()> {
    session.client.batch_execute(include_str!("procedures.sql")).await.context("creating the procedures")
}

/// Drops those that exist. A server without any is asked no more than a query of `pg_proc`.
pub(super) async fn drop_all(session: &Session) -> Result<()> {
    let query = "select proname::text from pg_proc where proname like 'tpcc%' and pg_function_is_visible(oid)";
    for row in session.client.query(query, &[]).await.context("looking for the procedures")? {
        let name: &str = row.get(0);
        if let Some(routine) = ROUTINES.iter().find(|routine| routine.split('(').next() == Some(name)) {
            session.client.batch_execute(&format!("drop routine if exists {routine}")).await.context(*routine)?;
        }
    }
    Ok(())
}
