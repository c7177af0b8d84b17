//! Statistics of the whole cluster: a request goes to every node that is up, over the channel of `peers`.
//!
//! A node that is down or answers late is left out, and the client gets a warning that names it, until the node is declared dead.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};

use super::node::Reset;
use super::recorder::SessionStatistics;
use crate::catalog::descriptor::Oid;
use crate::catalog::kv_micros;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{SqlError, SqlState};
use crate::session::monitoring::peers::Roster;
use crate::system_catalog::report::{Report, StatementKey, Topic};
use crate::types::Datum;

/// What a node is asked. The asking node has checked the privileges.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Report(Topic),
    Reset(Reset),
}

/// A node's answer. After a reset the report is empty.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply {
    node: u32,
    report: Report,
}

impl Roster {
    /// Carries out a request on this node.
    pub(in crate::session) fn serve_statistics(&self, request: Request) -> Reply {
        let report = match request {
            Request::Report(Topic::Databases) => self.database_report(),
            Request::Report(topic) => self.statistics.report(topic),
            Request::Reset(reset) => {
                self.statistics.reset(reset, kv_micros(&self.kv));
                if let Reset::Database(database) = reset
                    && let Some(counts) = self.transactions.lock().get(&database)
                {
                    counts.commits.store(0, Ordering::Relaxed);
                    counts.rollbacks.store(0, Ordering::Relaxed);
                }
                Report::default()
            }
        };
        Reply { node: self.kv.node().0, report }
    }

    fn database_report(&self) -> Report {
        let mut report = self.statistics.report(Topic::Databases);
        for (database, transactions) in self.transactions.lock().iter() {
            let counts = report.databases.entry(*database).or_default();
            (counts.commits, counts.rollbacks) =
                (transactions.commits.load(Ordering::Relaxed), transactions.rollbacks.load(Ordering::Relaxed));
            counts.since_micros = counts.since_micros.max(self.counting_since);
        }
        report
    }

    /// Carries out a request on all nodes. Returns the sum of their reports, and the nodes that have not answered.
    async fn request_everywhere(&self, request: Request) -> (Report, Vec<u32>) {
        let mut report = self.serve_statistics(request).report;
        let mut missing = self.other_members();
        for reply in self.ask_for_statistics(request).await {
            missing.retain(|node| *node != reply.node);
            report.add(reply.report);
        }
        (report, missing)
    }

    /// The cluster's report for the statement that the session `asking` runs.
    pub(in crate::session) async fn cluster_report(&self, asking: i32, topic: Topic) -> Arc<Report> {
        let Some(slot) = self.statistics.slot(asking) else { return Arc::new(self.request_everywhere(Request::Report(topic)).await.0) };
        let known = slot.pending.lock().snapshots.iter().find(|(of, _)| *of == topic).map(|(_, report)| report.clone());
        if let Some(report) = known {
            return report;
        }
        let (report, missing) = self.request_everywhere(Request::Report(topic)).await;
        let report = Arc::new(report);
        slot.note_missing_nodes(missing);
        slot.pending.lock().snapshots.push((topic, report.clone()));
        report
    }
}

impl SessionStatistics {
    /// Runs `pg_stat_statements_reset`, `pg_stat_reset` or their kin. `None` if the call is of another function.
    pub(in crate::session) async fn call(&self, function: &str, args: &[Datum]) -> Option<Datum> {
        let oid = |at: usize| args.get(at).and_then(Datum::as_oid).unwrap_or(0);
        let reset = match function {
            "pg_stat_statements_reset" => {
                let query_id = if let Some(Datum::Int8(id)) = args.get(2) { *id } else { 0 };
                Some(Reset::Statements(StatementKey { role: oid(0), database: oid(1), query_id }))
            }
            "pg_stat_reset" => Some(Reset::Database(self.slot.database)),
            "pg_stat_reset_single_table_counters" => reset_of_relation(&self.db.catalog.latest(), self.slot.database, oid(0)),
            // A reader drains every slot, so counters never wait for a flush.
            "pg_stat_clear_snapshot" | "pg_stat_force_next_flush" => None,
            _ => return None,
        };
        if let Some(reset) = reset {
            let (_, missing) = self.db.roster.request_everywhere(Request::Reset(reset)).await;
            self.slot.note_missing_nodes(missing);
        }
        self.slot.pending.lock().snapshots.clear();
        Some(Datum::Void)
    }

    /// The warning about nodes that have not answered since the last call.
    pub(in crate::session) fn take_warning(&self) -> Option<SqlError> {
        if !self.slot.has_missing_nodes.load(Ordering::Relaxed) {
            return None;
        }
        self.slot.has_missing_nodes.store(false, Ordering::Relaxed);
        let nodes: Vec<String> = std::mem::take(&mut self.slot.pending.lock().missing_nodes).iter().map(u32::to_string).collect();
        let message = format!("statistics of node{} {} are not available", if nodes.len() == 1 { "" } else { "s" }, nodes.join(", "));
        let detail = "A node is left out if it is down, or if it does not answer in time.";
        Some(SqlError::new(SqlState::WARNING, message).detail(detail))
    }
}

/// `None` for a relation of another database. A temporary table is not in `catalog`.
fn reset_of_relation(catalog: &CatalogSnapshot, database: Oid, oid: Oid) -> Option<Reset> {
    let Some(relation) = catalog.relations.get(&oid).or_else(|| catalog.table_of_index(oid)) else { return Some(Reset::Table(oid, None)) };
    let index = relation.table()?.all_indexes().find(|index| index.oid == oid).map(|index| index.id);
    (relation.database == database).then_some(Reset::Table(relation.id, index))
}
