//! Logins in a region that reaches no other, and so cannot read the present catalog.
//!
//! They fail at once. With `max_catalog_staleness` they use the region's replica of the catalog instead, while it is no older than that.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::Span;
use meridian_txn::api::TxnOptions;

use crate::catalog::keys::{CATALOG_STORAGE, table_prefix};
use crate::catalog::login_secret::LoginSecret;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::settings::at_login;
use crate::session::Database;
use crate::session::settings::Settings;

pub(in crate::session) const SETTING: &str = "max_catalog_staleness";
/// How often a login that waits for the catalog checks whether the region is cut off.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(in crate::session) fn catalog_span() -> Span {
    Span::prefix(table_prefix(CATALOG_STORAGE))
}

/// The cluster's value of the setting.
pub(in crate::session) fn allowed_age(catalog: &CatalogSnapshot) -> Duration {
    Settings::at_start(&at_login(catalog, 0, 0), &[]).map(|settings| settings.millis(SETTING)).unwrap_or_default()
}

impl Database {
    /// The catalog that decides whether a client may log in.
    pub(in crate::session) async fn catalog_for_login(&self) -> Result<Arc<CatalogSnapshot>> {
        let present = async {
            let mut txn = self.kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
            let snapshot = self.catalog.snapshot(txn.as_mut()).await;
            txn.rollback().await;
            snapshot
        };
        match self.unless_cut_off(Box::pin(present)).await? {
            Ok(catalog) => Ok(catalog),
            Err(missing) => Box::pin(self.stale_catalog(&missing)).await.map(|(catalog, _)| catalog),
        }
    }

    /// The cluster's login secret; `fresh` becomes it if there is none yet.
    ///
    /// # Errors
    /// `57P03` if the node's region is cut off and accepts no logins.
    pub async fn login_secret(&self, fresh: [u8; 32]) -> Result<LoginSecret> {
        let missing = match self.unless_cut_off(Box::pin(self.catalog.login_secret(fresh))).await? {
            Ok(secret) => return Ok(secret),
            Err(missing) => missing,
        };
        let (_, at) = Box::pin(self.stale_catalog(&missing)).await?;
        let mut txn = self.kv.begin(TxnOptions { read_only: true, as_of: Some(at), ..TxnOptions::default() });
        LoginSecret::read(txn.as_mut()).await?.ok_or_else(|| self.refusal(&missing))
    }

    /// The result of a read of the catalog. The inner error names the nodes that a region which is cut off lacks for it.
    async fn unless_cut_off<T>(&self, mut read: impl Future<Output = Result<T>> + Unpin) -> Result<Result<T, String>> {
        loop {
            let failure = match tokio::time::timeout(CHECK_INTERVAL, &mut read).await {
                Ok(Ok(value)) => return Ok(Ok(value)),
                outcome => outcome.ok().and_then(Result::err),
            };
            if let Some(missing) = self.kv.cut_off_from(&catalog_span().start).await {
                return Ok(Err(missing));
            }
            failure.map_or(Ok(()), Err)?;
        }
    }

    /// The newest catalog that the region has, and its timestamp, if that catalog itself allows its age.
    async fn stale_catalog(&self, missing: &str) -> Result<(Arc<CatalogSnapshot>, Timestamp)> {
        let (ranges, catalog, now) = (self.kv.readable_in_region().await, catalog_span(), self.kv.now());
        let at = ranges.iter().find(|(span, _)| span.overlaps(&catalog)).map_or(Timestamp::ZERO, |(_, closed)| *closed);
        let allows = |catalog: &CatalogSnapshot| at <= now && now.since(at) < allowed_age(catalog);
        let catalog = if allows(&self.catalog.latest()) { self.catalog.snapshot_at(at).await.ok() } else { None };
        catalog.filter(|catalog| allows(catalog)).map(|catalog| (catalog, at)).ok_or_else(|| self.refusal(missing))
    }

    fn refusal(&self, missing: &str) -> SqlError {
        let own = self.kv.nodes().into_iter().find(|node| node.id == self.kv.node());
        let region = own.as_ref().and_then(|node| node.locality.tier("region")).unwrap_or_default();
        SqlError::new(SqlState::CANNOT_CONNECT_NOW, format!("region \"{region}\" is cut off from the other regions"))
            .detail(format!("The catalog is unavailable: {missing}"))
            .hint(format!("Connect to another region. A region that is cut off accepts logins only for as long as {SETTING} says."))
    }
}
