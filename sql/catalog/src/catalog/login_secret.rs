//! A secret of the cluster, from which the salts of users come that do not exist.
//!
//! A login begins with the salt of the user's password. For a name without one it is made of this secret and the name: the same at every try and on every node, as
//! a true one would be, and nobody outside can tell it from one. The secret is laid down by the first node that needs it, and never changes.

use meridian_storage::Key;
use meridian_txn::Txn;
use meridian_txn::api::{Columns, Expect, Get, Got};
use sha2::{Digest, Sha256};

use super::keys::{CATALOG_STORAGE, table_prefix};
use super::store::CatalogStore;
use crate::error::{Result, SqlError, SqlState};

/// Bytes of a salt, as `scram_verifier` makes them.
const SALT_BYTES: usize = 16;

/// The secret.
#[derive(Clone)]
pub struct LoginSecret([u8; 32]);

impl LoginSecret {
    /// The stored secret, if the cluster has one.
    pub async fn read(txn: &mut Txn) -> Result<Option<LoginSecret>> {
        let got = txn.get(vec![Get { key: secret_key(), columns: Columns::All, lock: None }]).await?.pop();
        let Some(Got::Value(Some(stored))) = got else { return Ok(None) };
        let secret = stored[..].try_into().map_err(|_| SqlError::new(SqlState::DATA_CORRUPTED, "the login secret has a wrong length"))?;
        Ok(Some(LoginSecret(secret)))
    }

    /// The salt of a user that has none.
    pub fn salt_of(&self, user: &str) -> Vec<u8> {
        let digest = Sha256::new().chain_update(self.0).chain_update(user).finalize();
        digest[..SALT_BYTES].to_vec()
    }
}

fn secret_key() -> Key {
    let mut key = table_prefix(CATALOG_STORAGE);
    key.push(b'k');
    key.into()
}

impl CatalogStore {
    /// The cluster's secret; `fresh` becomes it if there is none yet.
    pub async fn login_secret(&self, fresh: [u8; 32]) -> Result<LoginSecret> {
        self.internal(move |txn| {
            Box::pin(async move {
                if let Some(secret) = LoginSecret::read(txn).await? {
                    return Ok(secret);
                }
                txn.put(secret_key(), fresh.to_vec().into(), Expect::AsRead)?;
                Ok(LoginSecret(fresh))
            })
        })
        .await
    }
}
