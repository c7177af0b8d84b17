//! `ALTER RANGE default CONFIGURE ZONE`. It changes no object of the catalog.

use meridian_sql_ddl::with_variables;
use meridian_txn::api::{LockStrength, Locking};

use crate::catalog::locality::{Zone, default_zone};
use crate::error::{Result, SqlError, SqlState};
use crate::front::Ddl;
use crate::front::statement::{RegionStatement, ZoneChange};
use crate::session::Session;
use crate::session::api::ResultSink;

/// What `ddl` does to the default zone, if it is such a statement.
pub(in crate::session) fn change_of(ddl: &Ddl) -> Option<&ZoneChange> {
    match ddl {
        Ddl::Regions(statement) => match &**statement {
            RegionStatement::Zone { of, change } if of.is_default_range() => Some(change),
            _ => None,
        },
        _ => None,
    }
}

impl Session {
    pub(in crate::session) async fn configure_default_zone(&mut self, change: &ZoneChange, sink: &mut dyn ResultSink) -> Result<()> {
        self.transaction().kv.begin_statement();
        self.catalog().await?;
        if !self.is_superuser() {
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, "must be superuser to configure RANGE default"));
        }
        let (kv, cancel, lock) =
            (self.db.kv.clone(), self.cancel.clone(), Locking { strength: LockStrength::Update, wait: self.lock_wait() });
        let txn = self.transaction().kv.as_mut();
        let stored = Zone::of(&cancel.run(default_zone::read(txn, Some(lock))).await??);
        let zone = match change {
            ZoneChange::Using(variables) if variables.iter().any(|(name, value)| name == "range_min_bytes" && value.is_some()) => {
                return Err(SqlError::unsupported("range_min_bytes for RANGE default").hint("Small and quiet ranges merge by themselves."));
            }
            ZoneChange::Using(variables) => with_variables(stored, variables, &kv.nodes())?,
            ZoneChange::Discard => Zone::default(),
        };
        default_zone::write(txn, &zone)?;
        sink.complete("ALTER RANGE").await
    }
}
