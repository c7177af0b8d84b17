//! The nine tables (1.3), the two indexes that the transactions need, and the ten foreign keys (1.4), which a run may do without.

use anyhow::{Context, Result};

use crate::frame::connect::Session;
use crate::frame::tables::Schema;

pub(super) const SCHEMA: Schema<'static> = Schema { workload: "tpcc", statements: &CREATE };

/// Statements that make the schema; harmless if it is there.
pub(crate) const CREATE: [&str; 11] = [
    "create table if not exists warehouse (w_id int primary key, w_name varchar(10) not null, w_street_1 varchar(20) not null, \
     w_street_2 varchar(20) not null, w_city varchar(20) not null, w_state char(2) not null, w_zip char(9) not null, w_tax decimal(4,4) not null, \
     w_ytd decimal(12,2) not null)",
    "create table if not exists district (d_w_id int, d_id int, d_name varchar(10) not null, d_street_1 varchar(20) not null, \
     d_street_2 varchar(20) not null, d_city varchar(20) not null, d_state char(2) not null, d_zip char(9) not null, d_tax decimal(4,4) not null, \
     d_ytd decimal(12,2) not null, d_next_o_id int not null, primary key (d_w_id, d_id))",
    "create table if not exists customer (c_w_id int, c_d_id int, c_id int, c_first varchar(16) not null, c_middle char(2) not null, \
     c_last varchar(16) not null, c_street_1 varchar(20) not null, c_street_2 varchar(20) not null, c_city varchar(20) not null, \
     c_state char(2) not null, c_zip char(9) not null, c_phone char(16) not null, c_since timestamp not null, c_credit char(2) not null, \
     c_credit_lim decimal(12,2) not null, c_discount decimal(4,4) not null, c_balance decimal(12,2) not null, c_ytd_payment decimal(12,2) not null, \
     c_payment_cnt int not null, c_delivery_cnt int not null, c_data varchar(500) not null, primary key (c_w_id, c_d_id, c_id))",
    "create table if not exists history (h_c_id int not null, h_c_d_id int not null, h_c_w_id int not null, h_d_id int not null, h_w_id int not null, \
     h_date timestamp not null, h_amount decimal(6,2) not null, h_data varchar(24) not null)",
    "create table if not exists orders (o_w_id int, o_d_id int, o_id int, o_c_id int not null, o_entry_d timestamp not null, o_carrier_id int, \
     o_ol_cnt int not null, o_all_local int not null, primary key (o_w_id, o_d_id, o_id))",
    "create table if not exists new_order (no_w_id int, no_d_id int, no_o_id int, primary key (no_w_id, no_d_id, no_o_id))",
    "create table if not exists order_line (ol_w_id int, ol_d_id int, ol_o_id int, ol_number int, ol_i_id int not null, ol_supply_w_id int not null, \
     ol_delivery_d timestamp, ol_quantity int not null, ol_amount decimal(6,2) not null, ol_dist_info char(24) not null, \
     primary key (ol_w_id, ol_d_id, ol_o_id, ol_number))",
    "create table if not exists item (i_id int primary key, i_im_id int not null, i_name varchar(24) not null, i_price decimal(5,2) not null, \
     i_data varchar(50) not null)",
    "create table if not exists stock (s_w_id int, s_i_id int, s_quantity int not null, s_dist_01 char(24) not null, s_dist_02 char(24) not null, \
     s_dist_03 char(24) not null, s_dist_04 char(24) not null, s_dist_05 char(24) not null, s_dist_06 char(24) not null, s_dist_07 char(24) not null, \
     s_dist_08 char(24) not null, s_dist_09 char(24) not null, s_dist_10 char(24) not null, s_ytd int not null, s_order_cnt int not null, \
     s_remote_cnt int not null, s_data varchar(50) not null, primary key (s_w_id, s_i_id))",
    "create index if not exists customer_name on customer (c_w_id, c_d_id, c_last, c_first)",
    "create index if not exists orders_customer on orders (o_w_id, o_d_id, o_c_id, o_id)",
];

/// Tables, in the order in which they are loaded.
pub(crate) const TABLES: [&str; 9] = ["item", "warehouse", "district", "customer", "history", "orders", "new_order", "order_line", "stock"];

/// Foreign keys: their table, their columns, and what these refer to.
const FOREIGN_KEYS: [(&str, &str, &str); 10] = [
    ("district", "d_w_id", "warehouse (w_id)"),
    ("customer", "c_w_id, c_d_id", "district (d_w_id, d_id)"),
    ("history", "h_c_w_id, h_c_d_id, h_c_id", "customer (c_w_id, c_d_id, c_id)"),
    ("history", "h_w_id, h_d_id", "district (d_w_id, d_id)"),
    ("orders", "o_w_id, o_d_id, o_c_id", "customer (c_w_id, c_d_id, c_id)"),
    ("new_order", "no_w_id, no_d_id, no_o_id", "orders (o_w_id, o_d_id, o_id)"),
    ("order_line", "ol_w_id, ol_d_id, ol_o_id", "orders (o_w_id, o_d_id, o_id)"),
    ("order_line", "ol_supply_w_id, ol_i_id", "stock (s_w_id, s_i_id)"),
    ("stock", "s_w_id", "warehouse (w_id)"),
    ("stock", "s_i_id", "item (i_id)"),
];

/// A foreign key that is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ForeignKey {
    table: String,
    name: String,
}

/// Those between our tables, whoever made them.
pub(crate) async fn foreign_keys(session: &Session) -> Result<Vec<ForeignKey>> {
    let tables = TABLES.map(|table| format!("'{table}'")).join(", ");
    let query = format!(
        "select t.relname::text, c.conname::text from pg_constraint c join pg_class t on t.oid = c.conrelid \
         where c.contype = 'f' and t.relname in ({tables}) and pg_table_is_visible(t.oid)"
    );
    let rows = session.client.query(&query, &[]).await.context("looking for foreign keys")?;
    Ok(rows.iter().map(|row| ForeignKey { table: row.get(0), name: row.get(1) }).collect())
}

/// Drops them.
pub(crate) async fn drop_foreign_keys(session: &Session, all: &[ForeignKey]) -> Result<()> {
    for ForeignKey { table, name } in all {
        let statement = format!("alter table {table} drop constraint \"{}\"", name.replace('"', "\"\""));
        session.client.batch_execute(&statement).await.context(statement)?;
    }
    Ok(())
}

/// Makes all ten, which the server checks against what is loaded.
pub(crate) async fn add_foreign_keys(session: &Session) -> Result<()> {
    for (table, columns, target) in FOREIGN_KEYS {
        let statement = format!("alter table {table} add foreign key ({columns}) references {target}");
        session.client.batch_execute(&statement).await.context(statement)?;
    }
    Ok(())
}
