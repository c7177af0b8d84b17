//! EXPLAIN and EXPLAIN ANALYZE.

use std::sync::Arc;
use std::time::Duration;

use meridian_storage::disk_reads::DiskReads;
use meridian_txn::api::Trips;
use sqlparser::ast;
use tokio::time::Instant;

use super::Session;
use super::api::{Field, ResultSink};
use super::extended::plannable;
use super::plan_cache::Planned;
use super::planning::filled_in::query_within;
use super::run::Commit;
use super::settings::Settings;
use super::show::{field, text};
use crate::error::{Result, SqlError};
use crate::exec::NodeStats;
use crate::front::{ExplainFormat, ExplainOptions, Parsed, Statement};
use crate::plan::explain::{self, Around, FigureSource, Figures, no_figures};
use crate::plan::node::{Node, Plan};
use crate::plan::trips::{self, TripEstimate};
use crate::types::{DataType, Datum};

/// The one column of the result.
pub(super) fn fields(options: &ExplainOptions) -> Arc<[Field]> {
    Arc::from([field("QUERY PLAN", if options.format == ExplainFormat::Json { DataType::JSON } else { DataType::TEXT })])
}

impl Session {
    /// What the open transaction has waited for so far.
    fn trips(&self) -> Trips {
        self.txn.as_ref().map_or_else(Trips::default, |txn| txn.kv.status().stats().trips)
    }

    /// `None` unless the database and the gateway have regions. Replicas nearby answer a read in the past.
    fn estimate_trips(&self, plan: &Plan) -> Option<TripEstimate> {
        let catalog = self.txn.as_ref().filter(|txn| !txn.in_the_past)?.catalog.as_ref()?;
        let regions = catalog.databases.get(&self.database)?.regions.as_ref()?;
        Some(trips::estimate(plan, catalog, regions, self.env.view.region()?, !self.is_in_block()))
    }

    pub(super) async fn explain(&mut self, options: &ExplainOptions, inner: &Parsed, sink: &mut dyn ResultSink) -> Result<()> {
        // For a cursor or a new table, the query is shown. ANALYZE would have to create the cursor or the table, so it takes the whole statement.
        let inner = query_within(inner).filter(|_| !options.analyze).unwrap_or(inner);
        if let Statement::Execute { name, args } = &inner.statement {
            return self.explain_execute(options, name, args, sink).await;
        }
        if !plannable(inner) {
            return Err(SqlError::unsupported("EXPLAIN of this kind of statement"));
        }
        self.enter_past(inner, !options.analyze).await?;
        let (planning, trips) = (Instant::now(), self.trips());
        let planned = if options.analyze { self.plan_to_analyze(inner, &[]).await? } else { self.plan(inner, &[], false).await? };
        self.explain_planned(options, &planned, Arc::from([]), planning.elapsed(), trips, sink).await
    }

    /// Plans a statement, and takes the locks that it takes before it runs.
    async fn plan_to_analyze(&mut self, parsed: &Parsed, declared: &[Option<DataType>]) -> Result<Arc<Planned>> {
        let planned = self.plan_and_lock(parsed, declared).await?;
        match &planned.unlocked_row {
            Some(row) if self.may_run(&planned.prepared).is_ok() && !self.lock_current_row(row).await? => {
                self.plan_and_lock(parsed, declared).await
            }
            _ => Ok(planned),
        }
    }

    /// EXPLAIN EXECUTE: programs that check queries before they run ask for the plan of what they have prepared.
    async fn explain_execute(&mut self, options: &ExplainOptions, name: &str, args: &[ast::Expr], sink: &mut dyn ResultSink) -> Result<()> {
        let statement = self.statement_named(name)?;
        let Some(parsed) = statement.parsed.as_ref().filter(|parsed| plannable(parsed)) else {
            return Err(SqlError::unsupported("EXPLAIN EXECUTE of this kind of statement"));
        };
        self.enter_past(parsed, !options.analyze).await?;
        let (planning, trips) = (Instant::now(), self.trips());
        if options.analyze {
            self.plan_to_analyze(parsed, &statement.declared).await?;
        }
        let planned = self.planned(&statement).await?;
        let values: Arc<[Datum]> = Arc::from(self.arguments(name, &planned, args).await?);
        let other = self.fitting(&planned, parsed, &statement.declared, &values).await?;
        self.explain_planned(options, other.as_ref().unwrap_or(&planned), values, planning.elapsed(), trips, sink).await
    }

    async fn explain_planned(
        &mut self,
        options: &ExplainOptions,
        planned: &Planned,
        params: Arc<[Datum]>,
        planning: Duration,
        trips: Trips,
        sink: &mut dyn ResultSink,
    ) -> Result<()> {
        self.may_run(&planned.prepared)?;
        let plan = planned.prepared.plan.clone();
        // How many rows a policy hides is nobody's business, not even about how many.
        let secured = planned.prepared.asked.secured;
        let options = &ExplainOptions { costs: options.costs && !secured, ..*options };
        let mut around = Around { settings: if options.settings { self.settings_of_plans() } else { vec![] }, ..Around::default() };
        let summary = options.summary.unwrap_or(options.analyze);
        around.planning_ms = summary.then_some(planning.as_secs_f64() * 1e3);
        let estimate = self.estimate_trips(&plan).filter(|_| options.costs);
        let lines = if options.analyze {
            if self.txn.is_some() {
                self.begin_client_statement();
            }
            self.env.functions.statistics.monitor().clear_disk_reads();
            let began = Instant::now();
            let mut running = self.running(planned, true);
            // The rows are what ANALYZE counts; nobody reads them.
            while self.next_batch(&mut running, params.clone(), Commit::Later).await?.is_some() {}
            around.execution_ms = summary.then(|| began.elapsed().as_secs_f64() * 1e3);
            let monitor = self.env.functions.statistics.monitor();
            let has_io_timing = options.timing && self.env.settings.get("track_io_timing")? == "on";
            let figures = |node: &Plan| {
                running.execution.stats(node).map(|s| Figures {
                    first_ms: s.first_micros as f64 / 1e3,
                    total_ms: s.micros as f64 / 1e3,
                    rows: s.rows,
                    loops: s.loops,
                    extra: [
                        extra(node, &s, options.format == ExplainFormat::Text),
                        fragments(&monitor.fragments(node)),
                        buffers(monitor.disk_reads(node), options, has_io_timing),
                    ]
                    .concat(),
                })
            };
            let figures: FigureSource<'_> = if secured { &no_figures } else { &figures };
            let mut lines = explain::print_with_trips(&plan, options, &self.env.view, figures, &around, estimate.as_ref());
            let Trips { nodes, regions } = self.trips().since(trips);
            if nodes > 0 && summary && options.format == ExplainFormat::Text {
                lines.push(format!("Round Trips: {nodes}, {regions} of them between regions"));
            }
            lines
        } else {
            explain::print_with_trips(&plan, options, &self.env.view, &no_figures, &around, estimate.as_ref())
        };
        sink.begin(&fields(options)).await?;
        for line in lines {
            let value = if options.format == ExplainFormat::Json { Datum::Json(Arc::from(line)) } else { text(line) };
            sink.rows(&[value], self.io()).await?;
        }
        sink.complete("EXPLAIN").await
    }
}

/// Settings that plans and their running depend on.
const OF_PLANS: [&str; 4] = ["default_statistics_target", "search_path", "TimeZone", "work_mem"];

impl Session {
    /// Those of them that are not what they are by default.
    fn settings_of_plans(&self) -> Vec<(String, String)> {
        let usual = Settings::default();
        let value = |settings: &Settings, name: &str| settings.get(name).unwrap_or_default();
        let changed = OF_PLANS.into_iter().map(|name| (name, value(&self.env.settings, name)));
        changed.filter(|(name, now)| *now != value(&usual, name)).map(|(name, now)| (name.to_owned(), now)).collect()
    }
}

/// What else was measured of a node: memory and disk that it and its inputs took, and what they asked the store, here and over the network.
fn extra(node: &Plan, stats: &NodeStats, as_text: bool) -> Vec<(String, String)> {
    let (memory, disk) = (stats.memory.div_ceil(1024), stats.spilled.div_ceil(1024));
    let mut extra = vec![];
    let mut say = |name: &str, value: String| extra.push((name.to_owned(), value));
    match &node.node {
        Node::Sort { limit, .. } => {
            let (method, space, kind) = match (disk, limit) {
                (0, None) => ("quicksort", memory, "Memory"),
                (0, Some(_)) => ("top-N heapsort", memory, "Memory"),
                _ => ("external merge", disk, "Disk"),
            };
            if as_text {
                say("Sort Method", format!("{method}  {kind}: {space}kB"));
            } else {
                say("Sort Method", method.to_owned());
                say("Sort Space Used", space.to_string());
                say("Sort Space Type", kind.to_owned());
            }
        }
        Node::HashJoin { .. } | Node::Aggregate(_) | Node::Distinct { .. } | Node::SetOp { .. } | Node::Window { .. }
            if memory + disk > 0 =>
        {
            match (as_text, disk) {
                (true, 0) => say("Memory Usage", format!("{memory}kB")),
                (true, _) => say("Memory Usage", format!("{memory}kB  Disk Usage: {disk}kB")),
                (false, _) => {
                    say("Peak Memory Usage", memory.to_string());
                    say("Disk Usage", disk.to_string());
                }
            }
        }
        _ => {}
    }
    if stats.local_batches + stats.remote_batches > 0 {
        say("KV Requests", format!("local={} network={} ranges={}", stats.local_batches, stats.remote_batches, stats.ranges));
    }
    extra
}

/// Where the input of a node has run, by the rows that were scanned there.
fn fragments(rows: &std::collections::BTreeMap<meridian_txn::api::NodeId, u64>) -> Vec<(String, String)> {
    let nodes: Vec<String> = rows.iter().map(|(node, rows)| format!("node {} ({rows} rows)", node.0)).collect();
    if nodes.is_empty() { Vec::new() } else { vec![("Fragments".to_owned(), nodes.join(", "))] }
}

/// The reads of data files that a node and its inputs have caused, on any node of the cluster.
fn buffers(reads: DiskReads, options: &ExplainOptions, has_timing: bool) -> Vec<(String, String)> {
    let millis = reads.time.as_secs_f64() * 1e3;
    let entries = match options.format {
        _ if !options.buffers => return Vec::new(),
        ExplainFormat::Text if reads.count == 0 => return Vec::new(),
        ExplainFormat::Text => [("Buffers", format!("shared read={}", reads.count)), ("I/O Timings", format!("shared read={millis:.3}"))],
        _ => [("Shared Read Blocks", reads.count.to_string()), ("I/O Read Time", format!("{millis:.3}"))],
    };
    entries.into_iter().take(if has_timing { 2 } else { 1 }).map(|(name, value)| (name.to_owned(), value)).collect()
}
