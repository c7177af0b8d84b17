//! `meridian_sql`: catalog descriptors.

use std::collections::BTreeMap;

use meridian_sql::catalog::descriptor::{
    CheckDescriptor, ColumnDescriptor, DatabaseDescriptor, ForeignKeyDescriptor, IndexDescriptor, IndexKey, ReferentialAction,
    RelationDescriptor, RelationKind, RoleDescriptor, SchemaDescriptor, SequenceDescriptor, TableDescriptor, ViewDescriptor,
};
use meridian_sql::rights::{AclItem, Grants};
use meridian_sql::types::{DataType, Oid};
use meridian_txn::api::TxnOptions;

use crate::in_simulated_time;
use crate::session::{CREATE_ITEM, open, query, start};

has_fields! {
    DatabaseDescriptor {
        id: Oid, name: String, owner: Oid, comment: Option<String>, extensions: Vec<_>, grants: Grants, connection_limit: Option<i32>,
        settings: Vec<_>, default_grants: Vec<_>, functions: BTreeMap<Oid, Vec<AclItem>>, system: BTreeMap<Oid, Vec<AclItem>>,
        regions: Option<_>, zone: Option<Box<_>>, system_columns: BTreeMap<(Oid, u32), Vec<AclItem>>, collations: Vec<_>,
        type_options: BTreeMap<Oid, _>, locale: Option<_>, has_simple_citext_folding: bool, is_unmarked_template: bool, is_sql_ascii: bool,
        event_triggers: Vec<_>
    }
    SchemaDescriptor { id: Oid, database: Oid, name: String, owner: Oid, comment: Option<String>, grants: Grants }
    RoleDescriptor {
        id: Oid, name: String, superuser: bool, create_db: bool, create_role: bool, login: bool, verifier: Option<String>,
        connection_limit: i32, no_inherit: bool, replication: bool, bypass_rls: bool, valid_until: Option<i64>, memberships: Vec<_>,
        membership_options: BTreeMap<Oid, _>, settings: Vec<_>, settings_of_all: Vec<_>, settings_of_system: Vec<_>
    }
    RelationDescriptor {
        id: Oid, database: Oid, schema: Oid, name: String, owner: Oid, version: u64, comment: Option<String>, kind: RelationKind,
        unlogged: bool, lockable: bool, of_type: Option<Oid>, options: Vec<_>, materialized: Option<_>, partitioned: Option<_>,
        partition: Option<_>, column_order: Vec<u32>, within: Vec<i32>, grants: Grants, row_security: _, policies: Vec<_>, triggers: _,
        set_on_delete: BTreeMap<Oid, Vec<u32>>, key_options: BTreeMap<Oid, _>, check_options: BTreeMap<Oid, _>, statistics: Vec<_>,
        parents: Vec<Oid>, heirs: Vec<Oid>, private_checks: Vec<Oid>, locality: Option<_>, zone: Option<Box<_>>, replica_identity: _,
        xmin_tracking: Option<_>, on_commit: _
    }
    TableDescriptor {
        columns: Vec<ColumnDescriptor>, next_column: u32, primary: IndexDescriptor, indexes: Vec<IndexDescriptor>, next_index: u32,
        checks: Vec<CheckDescriptor>, foreign_keys: Vec<ForeignKeyDescriptor>, referenced_by: Vec<Oid>, storage_id: Oid
    }
    ViewDescriptor { columns: Vec<ColumnDescriptor>, query: String, depends_on: Vec<Oid> }
    SequenceDescriptor {
        ty: DataType, start: i64, increment: i64, min: i64, max: i64, cache: i64, cycle: bool, owned_by: Option<(Oid, u32)>
    }
    ColumnDescriptor {
        id: u32, name: String, ty: DataType, typmod: i32, not_null: bool, default: Option<String>, identity: Option<_>,
        generated: Option<String>, is_virtual: bool, not_null_options: _, owned_sequence: Option<Oid>, missing_value: Option<String>,
        hidden: bool, comment: Option<String>, index_expression: bool, partition_key: bool, bound_order: Option<_>,
        collation: Option<String>, grants: Vec<AclItem>, declared: bool, unlisted: bool, statistics_target: Option<u16>, advice: _,
        options: Vec<_>
    }
    IndexDescriptor {
        id: u32, oid: Oid, name: String, unique: bool, keys: Vec<IndexKey>, include: Vec<u32>, predicate: Option<String>, state: _,
        constraint: Option<_>, nulls_not_distinct: bool, classes: BTreeMap<u32, String>, collations: BTreeMap<u32, String>,
        sort_keys: Option<_>, method: Option<String>, options: Vec<_>, deferrable: Option<_>, alone: bool, only: Option<_>, inverted: bool,
        exclusion: Option<_>, without_overlaps: bool, zone: Option<Box<_>>, beside: Vec<u32>, clustered: bool, damaged: bool
    }
    IndexKey { column: u32, descending: bool, nulls_first: bool }
    CheckDescriptor { oid: Oid, name: String, expression: String, validated: bool }
    ForeignKeyDescriptor {
        oid: Oid, name: String, columns: Vec<u32>, referenced_table: Oid, referenced_columns: Vec<u32>, on_delete: ReferentialAction,
        on_update: ReferentialAction, match_full: bool, deferrable: bool, initially_deferred: bool, validated: bool
    }
}

has_variants! {
    RelationKind { Table(TableDescriptor), View(ViewDescriptor), Sequence(SequenceDescriptor) }
    ReferentialAction { NoAction, Restrict, Cascade, SetNull, SetDefault }
}

#[test]
fn the_catalog_describes_a_created_table() {
    in_simulated_time(|| async {
        let directory = tempfile::tempdir().unwrap();
        let database = start(directory.path()).await;
        query(&mut open(&database).await, CREATE_ITEM).await.unwrap();
        let mut txn = database.kv().begin(TxnOptions { read_only: true, ..TxnOptions::default() });
        let catalog = database.catalog.snapshot(txn.as_mut()).await.unwrap();
        txn.rollback().await;
        assert!(catalog.role_named("root").unwrap().superuser);
        let schema = catalog.schema_named(catalog.database_named("defaultdb").unwrap().id, "public").unwrap();
        let table = catalog.relation_named(schema, "item").unwrap().table().unwrap();
        let name = table.column_named("name").unwrap();
        assert_eq!((name.ty, name.not_null), (DataType::TEXT, true));
        assert_eq!(table.primary_key().unwrap().name, "item_pkey");
    });
}
