//! The databases `template0` and `template1`.
//!
//! Tools connect to `template1` to create databases and roles. CREATE DATABASE copies nothing, so both templates must stay empty: then a
//! new database is what a copy of them would be. `template0` refuses connections.

use meridian_txn::Txn;
use meridian_txn::api::TxnOptions;

use super::descriptor::{DatabaseDescriptor, Oid, PUBLIC_SCHEMA_OID, ROOT_ROLE_OID, SchemaDescriptor};
use super::snapshot::CatalogSnapshot;
use super::store::{CatalogChanges, CatalogStore, Descriptor, public_schema_access};
use crate::error::Result;
use crate::privileges::{AclItem, Grants, PUBLIC, Privileges};

/// `template0`
pub const TEMPLATE0_OID: Oid = 4;
/// `template1`
pub const TEMPLATE1_OID: Oid = 1;

/// OID, name, and the OID of the schema `public`.
const TEMPLATES: [(Oid, &str, Oid); 2] =
    [(TEMPLATE0_OID, "template0", PUBLIC_SCHEMA_OID + 2), (TEMPLATE1_OID, "template1", PUBLIC_SCHEMA_OID + 3)];

/// Whether a database is one of the two. One that a user has given such a name under an earlier release is not.
pub fn is_template(database: Oid) -> bool {
    TEMPLATES.iter().any(|template| template.0 == database)
}

/// The OIDs of the template with this name and of its schema `public`. A template that is dropped and created again gets them back.
pub fn oids_of(name: &str) -> Option<(Oid, Oid)> {
    TEMPLATES.iter().find(|template| template.1 == name).map(|template| (template.0, template.2))
}

impl DatabaseDescriptor {
    /// `datistemplate`: it cannot be dropped.
    pub fn is_marked_template(&self) -> bool {
        is_template(self.id) && !self.is_unmarked_template
    }
}

/// The descriptors of the templates whose names are `wanted`.
pub(super) fn descriptors(wanted: impl Fn(&str) -> bool) -> Vec<Descriptor> {
    let item = |grantee, held| AclItem { grantee, grantor: ROOT_ROLE_OID, held, grantable: Privileges::NONE };
    let all = Privileges::CREATE | Privileges::TEMPORARY | Privileges::CONNECT;
    let of_template = |(id, name, public): (Oid, &str, Oid)| {
        let grants = Grants::Listed(vec![item(PUBLIC, Privileges::CONNECT), item(ROOT_ROLE_OID, all)]);
        let database = DatabaseDescriptor { id, name: name.into(), owner: ROOT_ROLE_OID, grants, ..DatabaseDescriptor::default() };
        let ((owner, grants), comment) = (public_schema_access(), Some("standard public schema".into()));
        let schema = SchemaDescriptor { id: public, database: id, name: "public".into(), owner, comment, grants };
        [Descriptor::Database(database), Descriptor::Schema(schema)]
    };
    TEMPLATES.into_iter().filter(|template| wanted(template.1)).flat_map(of_template).collect()
}

fn missing(catalog: &CatalogSnapshot) -> Vec<Descriptor> {
    descriptors(|name| catalog.database_named(name).is_none())
}

impl CatalogStore {
    /// Adds the templates to a cluster that an earlier release has created, unless `known` has databases of their names.
    ///
    /// # Errors
    /// Those of a transaction, for example if another node adds them at the same time.
    pub async fn add_templates(&self, known: &CatalogSnapshot) -> Result<()> {
        if missing(known).is_empty() {
            return Ok(());
        }
        let mut txn = self.kv.begin(TxnOptions::default());
        let outcome = self.add_templates_in(txn.as_mut()).await;
        txn.rollback().await;
        outcome
    }

    async fn add_templates_in(&self, txn: &mut Txn) -> Result<()> {
        let catalog = self.snapshot(txn).await?;
        let mut changes = CatalogChanges::new(&catalog);
        missing(&catalog).into_iter().for_each(|descriptor| changes.put(descriptor));
        self.commit_changes(txn, &catalog, changes).await
    }
}
