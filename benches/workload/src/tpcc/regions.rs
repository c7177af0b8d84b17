//! Warehouses that live in regions: each is stored where its gateway is, and the items are everywhere (Meridian, CockroachDB).

use anyhow::{Context, Result, ensure};

use crate::frame::connect::Session;
use crate::frame::gateway::Gateway;

/// Tables by warehouse, and the column that names it. Of HISTORY it is that of the payment.
const BY_WAREHOUSE: [(&str, &str); 8] = [
    ("warehouse", "w_id"),
    ("district", "d_w_id"),
    ("customer", "c_w_id"),
    ("history", "h_w_id"),
    ("orders", "o_w_id"),
    ("new_order", "no_w_id"),
    ("order_line", "ol_w_id"),
    ("stock", "s_w_id"),
];

/// Where a gateway stands.
pub(crate) async fn region_of(url: &Gateway) -> Result<String> {
    let gateway = Session::connect(url).await?;
    let row =
        gateway.client.query_one("select gateway_region()::text", &[]).await.context("--by-region: asking a gateway for its region")?;
    row.get::<_, Option<String>>(0).context("--by-region: a gateway has no region; nodes say theirs with --locality")
}

/// Gives the database the regions of the gateways and the empty tables their localities. Warehouses are dealt to regions as a run deals them to gateways.
pub(crate) async fn place(urls: &[Gateway], session: &Session) -> Result<()> {
    let mut regions: Vec<String> = Vec::new();
    for url in urls {
        regions.push(region_of(url).await?);
    }
    let (first, mut others) = (regions[0].clone(), regions.clone());
    others.sort();
    others.dedup();
    others.retain(|region| *region != first);
    ensure!(!others.is_empty(), "--by-region: give a --url in each region");
    let database: String = session.client.query_one("select current_database()::text", &[]).await?.get(0);
    let mut statements = vec![format!("alter database \"{database}\" primary region \"{first}\"")];
    statements.extend(others.iter().map(|region| format!("alter database \"{database}\" add region if not exists \"{region}\"")));
    let cases: Vec<String> =
        regions.iter().enumerate().map(|(n, region)| format!("when {n} then '{region}'::crdb_internal_region")).collect();
    for (table, warehouse) in BY_WAREHOUSE {
        let region = format!("case ({warehouse} - 1) % {} {} end", regions.len(), cases.join(" "));
        statements.push(format!(
            "alter table {table} add column if not exists region crdb_internal_region not null generated always as ({region}) stored"
        ));
        statements.push(format!("alter table {table} set locality regional by row as region"));
    }
    statements.push("alter table item set locality global".into());
    for statement in statements {
        session.client.batch_execute(&statement).await.with_context(|| statement.clone())?;
    }
    Ok(())
}
