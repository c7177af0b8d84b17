//! The handover of a contended row keeps a commit, and needs both of its rules for that.

use meridian_model::row_handover::{RowHandover, Rule};
use stateright::{Checker, Model};

fn loses_a_commit(without: Option<Rule>) -> bool {
    !RowHandover(without).checker().spawn_bfs().join().discoveries().is_empty()
}

#[test]
fn recovery_aborts_a_committed_transaction_only_without_a_rule() {
    assert!(!loses_a_commit(None));
    assert!(loses_a_commit(Some(Rule::RecordInProposal)));
    assert!(loses_a_commit(Some(Rule::RecordStaysCommitted)));
}
