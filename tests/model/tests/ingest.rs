//! New storage is published whole or cleared, and that needs each of the rules.

use meridian_model::ingest::{Ingest, Rule};
use stateright::{Checker, Model};

#[test]
fn rows_are_lost_or_leak_only_without_a_rule() {
    Ingest(None).checker().spawn_bfs().join().assert_properties();
    let (lost, leaked) = ("published storage is whole", "unpublished rows have a record");
    for (rule, property) in
        [(Rule::RecordFirst, leaked), (Rule::CommitChecksRecord, lost), (Rule::AbandonFirst, lost), (Rule::ClearAgain, leaked)]
    {
        assert!(Ingest(Some(rule)).checker().spawn_bfs().join().discovery(property).is_some(), "{rule:?}");
    }
}
