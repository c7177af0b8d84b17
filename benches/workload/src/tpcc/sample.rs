//! One fixed transaction of each kind on a miniature population: for tests that count what a server does for them.

use anyhow::{Context, Result};
use tokio_postgres::Error;

use super::delivery::Delivery;
use super::new_order::NewOrder;
use super::order_status::OrderStatus;
use super::payment::{Payment, Who};
use super::procedures::Style;
use super::stock_level::StockLevel;
use super::{procedures, schema};
use crate::frame::connect::Session;

/// How often each transaction can run as statements, and again as a procedure, before the orders to deliver are used up.
pub const RUNS_MAX: usize = 15;
/// Three customers of each district have it.
const LAST_NAME: &str = "name 1";

/// One warehouse with 100 items. Each district has 30 customers, and 30 new orders of ten lines.
const POPULATION: &str = "
    insert into warehouse values (1, 'w', 'a', 'b', 'c', 'st', 'zip', 0.1, 0);
    insert into district select 1, d, 'd', 'a', 'b', 'c', 'st', 'zip', 0.1, 0, 31 from generate_series(1, 10) d;
    insert into item select i, i, 'item', 1.5, 'data' from generate_series(1, 100) i;
    insert into stock select 1, i, 50, 'a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 0, 0, 0, 'data' from generate_series(1, 100) i;
    insert into customer select 1, d, c, 'first ' || c, 'OE', 'name ' || c % 10, 'a', 'b', 'c', 'st', 'zip', 'phone', '2026-01-01', 'GC', 50000, 0.1,
        0, 0, 0, 0, 'data' from generate_series(1, 10) d, generate_series(1, 30) c;
    insert into orders select 1, d, o, o, '2026-01-01', null, 10, 1 from generate_series(1, 10) d, generate_series(1, 30) o;
    insert into new_order select o_w_id, o_d_id, o_id from orders;
    insert into order_line select o_w_id, o_d_id, o_id, n, o_id + n, 1, null, 5, 7.5, 'a' from orders, generate_series(1, 10) n";

/// Creates and fills the tables in an empty database, creates the procedures, and prepares the statements.
pub async fn prepare(session: &mut Session) -> Result<()> {
    for statement in schema::CREATE.into_iter().chain([POPULATION, "analyze"]) {
        session.client.batch_execute(statement).await.context(statement)?;
    }
    procedures::create(session).await?;
    session.prepare(&[Style::Statements.statements(), Style::Procedures.statements()].concat()).await.context("preparing the statements")
}

/// Runs the transaction of the `kind`th of the first five [`super::KINDS`].
pub async fn run(kind: usize, session: &Session) -> Result<(), Error> {
    let who = Who::Name(LAST_NAME.to_owned());
    match kind {
        0 => NewOrder::sample().run(session).await.map(drop),
        1 => Payment::sample(who).run(session).await,
        2 => OrderStatus::sample(who).run(session).await,
        3 => Delivery { warehouse: 1, carrier: 1 }.run(session).await.map(drop),
        _ => StockLevel::sample().run(session).await,
    }
}

/// [`run`] as one `CALL`.
pub async fn call(kind: usize, session: &Session) -> Result<(), Error> {
    let who = Who::Name(LAST_NAME.to_owned());
    match kind {
        0 => NewOrder::sample().call(session).await.map(drop),
        1 => Payment::sample(who).call(session).await,
        2 => OrderStatus::sample(who).call(session).await,
        3 => Delivery { warehouse: 1, carrier: 1 }.call(session).await.map(drop),
        _ => StockLevel::sample().call(session).await,
    }
}
