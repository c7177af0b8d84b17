//! The workloads. Each scenario draws a schema from the seed and generates the scripts of its sessions.
//!
//! To add one: write a module with a type that implements [`Scenario`], give its tables names that no other scenario has, attach
//! [`Claim`](super::script::Claim)s to its statements, and list it in [`ALL`]. PostgreSQL 15 decides which errors a script may expect.

mod advisory;
mod bulk_writes;
mod catalog;
mod change_streams;
mod colocated;
mod constraints;
mod deadlocks;
mod derived;
mod exchanges;
mod foreign_keys;
mod forwarded_calls;
mod fragments;
mod index_builds;
mod large_values;
mod layout;
mod locks;
mod migrations;
mod moved_rows;
mod notifications;
mod optimistic_locks;
mod outbox;
mod partition_references;
mod periods;
mod privileges;
mod procedures;
mod regional_keys;
mod regional_order;
mod regional_payments;
mod regional_reads;
mod regional_tenants;
mod row_ttl;
mod snapshots;
mod stable_functions;
mod stream_events;
mod triggers;
mod vectors;
mod writing_ctes;

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Rng;
use rand::Rng as _;

use super::check::Kind;
use super::history::History;
use super::script::{Claim, Freshness, Script, Step, Token};
use crate::sim::plan::Level;

/// A schema with the transactions that run on it.
pub trait Scenario: Send + Sync {
    /// Statements that create its tables and first rows, each a transaction by itself.
    fn schema(&self) -> Vec<String>;

    /// The next transaction of a session.
    fn next(&self, draw: &mut Draw) -> Script;

    /// Queries whose claims hold in every snapshot. An auditor runs them beside the sessions, and all of them run at the end (`last`).
    fn audits(&self, last: bool) -> Vec<Script>;
}

/// What a scenario knows of the run.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Whether the database has the regions `region-0` to `region-2`.
    pub regions: bool,
    /// How many sessions run its scripts.
    pub sessions: usize,
    /// Whether the run injects any fault.
    pub has_faults: bool,
}

type Constructor = fn(Setting, &mut Rng) -> Arc<dyn Scenario>;

/// All scenarios by name.
pub const ALL: [(&str, Constructor); 12] = [
    ("constraints", constraints::new),
    ("index_builds", index_builds::new),
    ("foreign_keys", foreign_keys::new),
    ("migrations", migrations::new),
    ("derived", derived::new),
    ("moved_rows", moved_rows::new),
    ("snapshots", snapshots::new),
    ("locks", locks::new),
    ("catalog", catalog::new),
    ("privileges", privileges::new),
    ("deadlocks", deadlocks::new),
    ("advisory", advisory::new),
];

/// Scenarios that run only when they are asked for by name. A new entry of [`ALL`] would give the recorded seeds other scenarios.
pub const ON_REQUEST: &[(&str, Constructor)] = &[
    ("triggers", triggers::new),
    ("writing_ctes", writing_ctes::new),
    ("notifications", notifications::new),
    ("partition_references", partition_references::new),
    ("periods", periods::new),
    ("optimistic_locks", optimistic_locks::new),
    ("regional_tenants", regional_tenants::new),
    ("regional_keys", regional_keys::new),
    ("regional_order", regional_order::new),
    ("regional_payments", regional_payments::new),
    ("procedures", procedures::new),
    ("stable_functions", stable_functions::new),
    ("forwarded_calls", forwarded_calls::new),
    ("colocated", colocated::new),
    ("large_values", large_values::new),
    ("outbox", outbox::new),
    ("vectors", vectors::new),
    ("row_ttl", row_ttl::new),
    ("change_streams", change_streams::new),
    ("stream_events", stream_events::new),
    ("fragments", fragments::new),
    ("bulk_writes", bulk_writes::new),
    ("exchanges", exchanges::new),
    ("regional_reads", regional_reads::new),
];

/// Every scenario that can be asked for by name.
pub(super) fn named() -> impl Iterator<Item = (&'static str, Constructor)> {
    ALL.into_iter().chain(ON_REQUEST.iter().copied())
}

/// The scenarios of a seed: consecutive seeds take turns, and some get a second one, whose DDL and locks must not disturb the first.
pub fn draw(seed: u64, rng: &mut Rng) -> Vec<String> {
    let first = ALL[(seed % ALL.len() as u64) as usize].0;
    let second = ALL[rng.random_range(0..ALL.len())].0;
    // Advisory locks need a long idle time, which is expensive beside other work.
    let both = rng.random_bool(0.2) && second != first && first != "advisory" && second != "advisory";
    [first].into_iter().chain(both.then_some(second)).map(String::from).collect()
}

/// The choices of one session.
pub struct Draw<'a> {
    /// Its number within the scenario, from 0.
    pub session: usize,
    /// How many scripts it has run since its gateway started.
    pub turn: usize,
    /// The level of its transactions.
    pub level: Level,
    rng: &'a mut Rng,
    history: &'a History,
}

impl<'a> Draw<'a> {
    pub fn new(session: usize, turn: usize, level: Level, rng: &'a mut Rng, history: &'a History) -> Self {
        Draw { session, turn, level, rng, history }
    }

    fn token(&mut self) -> Token {
        self.history.token()
    }

    fn below(&mut self, limit: usize) -> usize {
        self.rng.random_range(0..limit)
    }

    fn chance(&mut self, share: f64) -> bool {
        self.rng.random_bool(share)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        pick(self.rng, choices)
    }

    fn millis(&mut self, least: u64, most: u64) -> Duration {
        Duration::from_millis(self.rng.random_range(least..=most))
    }

    /// A client's time between two statements: mostly none or short, sometimes long enough for others to commit.
    fn pause(&mut self) -> Duration {
        let most = self.pick(&[0, 0, 20, 60, 300]);
        self.millis(0, most)
    }

    /// The statements in a block, with pauses between them.
    fn block(&mut self, label: &'static str, steps: impl IntoIterator<Item = Step>) -> Script {
        let paused = |step: Step| if step.pause.is_zero() { step.pause(self.pause()) } else { step };
        Script::block(label, steps.into_iter().map(paused))
    }

    /// One statement, by itself or in a block.
    fn statement(&mut self, label: &'static str, step: Step) -> Script {
        if step.needs_block() || self.chance(0.5) { self.block(label, [step]) } else { Script::autocommit(label, [step]) }
    }

    /// One to three generated statements. Some are rolled back to a savepoint, and some blocks as a whole.
    fn mixed(&mut self, label: &'static str, mut generate: impl FnMut(&mut Self) -> Step) -> Script {
        if self.chance(0.4) {
            let step = generate(self);
            return self.statement(label, step);
        }
        let mut steps = Vec::new();
        for _ in 0..=self.below(3) {
            let step = generate(self);
            if self.chance(0.15) { steps.extend(step.undone()) } else { steps.push(step) }
        }
        let script = self.block(label, steps);
        if self.chance(0.08) { script.rolled_back() } else { script }
    }
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}

/// An audit whose query lists a set.
fn listing(set: &'static str, query: &str) -> Script {
    Script::autocommit("audit of writes", [Step::new(query).claim(Claim::Lists(set, Freshness::Snapshot))]).independent()
}

/// An audit whose query must find nothing.
fn forbidden(label: &'static str, kind: Kind, query: String) -> Script {
    Script::autocommit(label, [Step::new(query).claim(Claim::Empty(kind))]).independent()
}

/// An audit of a constraint. `query` reads the rows of `table` as `whole`, which no index and no assumption of the planner can shorten.
fn constraint_audit(table: &str, query: &str) -> Script {
    forbidden("audit of a constraint", Kind::BrokenConstraint, format!("WITH whole AS MATERIALIZED (SELECT * FROM {table}) {query}"))
}

/// An audit of an index: the rows that `condition` finds in the table, where the planner picks the index, and in a full copy of it.
fn index_audit(table: &str, condition: &str) -> Script {
    let ids = |source: &str| format!("(SELECT array_agg(id ORDER BY id) FROM {source} WHERE {condition})");
    let both = format!("SELECT {} AS by_index, {} AS by_scan", ids(table), ids("whole"));
    let query =
        format!("WITH whole AS MATERIALIZED (SELECT * FROM {table}) SELECT * FROM ({both}) x WHERE by_index IS DISTINCT FROM by_scan");
    forbidden("audit of an index", Kind::IndexMismatch, query)
}

/// An audit by the product's own check, which must report no damage in a healthy table, whatever runs beside it.
fn product_check(table: &str) -> Script {
    forbidden(
        "audit by meridian_check",
        Kind::IndexMismatch,
        format!("SELECT kind, object, row_key, detail FROM meridian_check('{table}')"),
    )
}

/// `0, 1, …` below `limit`.
fn numbers(limit: usize) -> String {
    (0..limit).map(|number| number.to_string()).collect::<Vec<_>>().join(", ")
}
