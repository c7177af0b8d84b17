//! Shows a long command in the `pg_stat_progress_…` views while it runs.

use std::sync::Arc;

use super::node::Slot;
use crate::catalog::descriptor::Oid;
use crate::exec::monitor::{LongCommand, Progress, SessionMonitor};
use crate::session::Session;

/// The command is shown until this is dropped. A command that it interrupts is shown again then.
#[must_use]
pub(crate) struct ShownProgress {
    slot: Arc<Slot>,
    outer: Option<(LongCommand, Progress)>,
}

impl ShownProgress {
    /// Takes the updates.
    pub fn monitor(&self) -> &SessionMonitor {
        &self.slot.monitor
    }
}

impl Drop for ShownProgress {
    fn drop(&mut self) {
        self.slot.monitor.replace_command(self.outer);
    }
}

impl Session {
    /// Shows a command that works on `table`. It expects as many rows as the last `ANALYZE` has found.
    pub(in crate::session) fn show_progress(&self, command: LongCommand, table: Oid) -> ShownProgress {
        let rows_expected = self.db.catalog.latest().row_counts.get(&table).copied().unwrap_or(0);
        let slot = self.env.functions.statistics.slot.clone();
        let outer = slot.monitor.replace_command(Some((command, Progress { table, rows_expected, ..Progress::default() })));
        ShownProgress { slot, outer }
    }

    /// Shows the build of the index that has this id in `table`.
    pub(in crate::session) fn show_index_build(&self, table: Oid, index: u32) -> ShownProgress {
        let catalog = self.txn.as_ref().and_then(|txn| txn.catalog.clone()).unwrap_or_else(|| self.db.catalog.latest());
        let found = catalog.relations.get(&table).and_then(|relation| relation.table()?.all_indexes().find(|other| other.id == index));
        self.show_progress(LongCommand::CreateIndex(found.map_or(0, |index| index.oid)), table)
    }
}
