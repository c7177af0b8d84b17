//! The zone of `RANGE default`. It is a row beside the placement of tables, and nodes apply it to whatever those leave open.

use meridian_txn::Txn;
use meridian_txn::api::span_config::{SpanConfig, default_zone_key};
use meridian_txn::api::{Columns, Expect, Get, Got, Locking};

use super::Zone;
use crate::error::{Result, SqlError};

/// Reads the default zone, with a lock if it is to be changed. It is empty until somebody configures it.
pub async fn read(txn: &mut Txn, lock: Option<Locking>) -> Result<SpanConfig> {
    match txn.get(vec![Get { key: default_zone_key(), columns: Columns::All, lock }]).await?.pop() {
        Some(Got::Value(Some(bytes))) => {
            SpanConfig::from_stored(&bytes).map_err(|why| SqlError::internal(format!("the default zone: {why}")))
        }
        Some(Got::Value(None)) => Ok(SpanConfig::default()),
        _ => Err(SqlError::internal("the read of the default zone was skipped")),
    }
}

/// Replaces the default zone, which `txn` has read.
pub fn write(txn: &mut Txn, zone: &Zone) -> Result<()> {
    if zone.global_reads == Some(true) {
        return Err(SqlError::unsupported("global_reads for RANGE default").hint("Set it for a database or a table."));
    }
    // Backups and new tables learn of a ban from their own database's zone alone.
    if zone.constraints.iter().flatten().any(|share| share.replicas == 0) {
        let hint = "Give numbers, as in {\"+region=a\": 2}, or set the constraint for each database.";
        return Err(SqlError::unsupported("a constraint on all replicas for RANGE default").hint(hint));
    }
    let mut config = SpanConfig::default();
    zone.apply(&mut config);
    // Only what was named is stored, so that a later change of `num_replicas` changes the voters too.
    (config.voters, config.replicas) = (zone.voters.unwrap_or(0), zone.replicas.unwrap_or(0));
    if config == SpanConfig::default() {
        return Ok(txn.delete(default_zone_key())?);
    }
    Ok(txn.put(default_zone_key(), config.to_stored(), Expect::AsRead)?)
}
