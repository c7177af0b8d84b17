//! Code as a program for release f8569f15 has it. It must keep compiling: a struct that is built or destructured here cannot get another field.
#![allow(deprecated)]

use std::cell::Cell;
use std::sync::Arc;

use meridian_sql::catalog::additions::{IndexMore, RelationMore};
use meridian_sql::catalog::descriptor::RelationDescriptor;
use meridian_sql::catalog::snapshot::CatalogSnapshot;
use meridian_sql::ddl::QueryShape;
use meridian_sql::deparse::Printer;
use meridian_sql::error::SqlError;
use meridian_sql::exec::ExecContext;
use meridian_sql::plan::Prepared;
use meridian_sql::plan::bind::Finished;
use meridian_sql::session::SessionEntry;
use meridian_sql::types::Datum;

use crate::fixture::catalog;

/// Builds the struct from exactly these fields of another value.
macro_rules! has_fields {
    ($name:ident: $($field:ident)+) => {
        let _ = |old: $name| _ = $name { $($field: old.$field),+ };
    };
}

#[test]
fn structs_have_their_released_fields() {
    has_fields!(QueryShape: columns text depends_on);
    has_fields!(Prepared: plan command returns_rows read_only table_locks relations cacheable notices denied asked);
    has_fields!(Finished: cols subqueries relations cacheable writes locked notices asked collated);
    has_fields!(SessionEntry: user database client application query active failed changed wait transaction_started started
        statement_started prepared cursors cancel);
    has_fields!(ExecContext: txn kv params session catalog lookup system functions expressions sequences deferred rng cancel memory spill
        transaction_micros statement_micros lock_timeout autocommit read_only pace state);
    let (relation, unsure) = (&str::to_owned, Cell::new(false));
    let printer = Printer { columns: &[], pretty: false, relation, scope: None, queries: None, around: None, unsure };
    assert_eq!(printer.expression("1+2"), "(1 + 2)");
}

#[test]
fn descriptors_have_their_fields_under_more() {
    let mut relation = RelationDescriptor { name: "t".into(), ..RelationDescriptor::default() };
    relation.more.heirs.push(7);
    relation.more.unlogged = true;
    let more: &RelationMore = &relation.more;
    assert_eq!((&more.heirs[..], relation.unlogged, relation.more.unlogged), (&[7][..], true, true));
    assert!(IndexMore { method: Some("gin".into()), ..IndexMore::default() }.is_noted());
}

#[test]
fn errors_name_relations_without_a_trait_in_scope() {
    let of_relation: fn(SqlError, &CatalogSnapshot, &RelationDescriptor) -> SqlError = SqlError::of_relation;
    let catalog = catalog();
    let relation = catalog.relations.values().next().unwrap();
    assert_eq!(of_relation(SqlError::internal("x"), &catalog, relation).more.unwrap().table.as_ref(), Some(&relation.name));
}

#[test]
fn a_record_converts_from_and_to_a_shared_slice() {
    let values: Arc<[Datum]> = Arc::from([Datum::Int4(1), Datum::Null]);
    let (Datum::Record(one), Datum::Record(two)) = (Datum::Record(values.clone().into()), Datum::Record(values.iter().cloned().collect()))
    else {
        unreachable!()
    };
    assert!(one == two && one.as_ref() == &two[..]);
    assert_eq!(Arc::<[Datum]>::from(one), values);
}
