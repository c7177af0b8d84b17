//! Races between sessions, as scripts in simulated time.
//!
//! A script has one step a line. Sessions run at READ COMMITTED, each on a gateway of its own.
//!
//! ```text
//!   A: SQL                must succeed
//!   A: SQL => 1 2         must give these values, or this SQLSTATE
//!   A: SQL => waits       must not end
//!   A: ... => 1           the statement that waited ends so
//!   failover              every range gets a new leaseholder, without its locks
//!   transfer              every lease is handed over, with its locks
//!   place                 ranges are split and led as their tables' localities ask
//! ```
//!
//! Session `B` is in the region us-east, `C` in eu-west, and `A` and `S` in ap-south.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::client::{Client, Gateways, simulated, simulated_with_low};
use meridian_clock::controls::{Control, switch_off};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// A statement that has not ended after this long waits for another session. Deadlocks are found sooner.
const PATIENCE: Duration = Duration::from_secs(2);

struct Race {
    gateways: Gateways,
    idle: BTreeMap<char, Client>,
    running: BTreeMap<char, JoinHandle<(Client, String)>>,
    leaseholder: usize,
}

impl Race {
    async fn start() -> Race {
        Race { gateways: Gateways::start(1).await, idle: BTreeMap::new(), running: BTreeMap::new(), leaseholder: 0 }
    }

    async fn send(&mut self, session: char, sql: String) {
        let mut client = match self.idle.remove(&session) {
            Some(client) => client,
            None => {
                let mut client = self.gateways.client(session as usize % 3).await;
                client.all("set default_transaction_isolation = 'read committed'").await;
                client
            }
        };
        let run = async move {
            let outcome = match client.run(&sql).await {
                Ok(rows) => rows.concat().join(" "),
                Err(error) => format!("error {}", error.code.as_str()),
            };
            (client, outcome)
        };
        assert!(self.running.insert(session, tokio::spawn(run)).is_none(), "{session} still waits");
    }

    async fn outcome(&mut self, session: char) -> String {
        let Ok(ended) = timeout(PATIENCE, self.running.get_mut(&session).expect("a statement runs")).await else { return "waits".into() };
        let (client, outcome) = ended.unwrap();
        self.running.remove(&session);
        self.idle.insert(session, client);
        outcome
    }

    async fn move_leases(&mut self, planned: bool) {
        self.leaseholder = (self.leaseholder + 1) % 3;
        let (cluster, to) = (&self.gateways.cluster, self.gateways.nodes[self.leaseholder].node());
        for range in cluster.ranges() {
            if planned { cluster.move_lease(range, to).await } else { cluster.lose_lease(range, to, Duration::from_millis(50)) }
        }
        sleep(Duration::from_millis(200)).await;
    }

    /// The first step that ends otherwise than the script says.
    async fn play(&mut self, script: &str) -> Result<(), String> {
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            if line == "place" {
                crate::regions::place(&self.gateways).await;
                continue;
            }
            let Some((session, step)) = line.split_once(": ") else {
                assert!(line == "failover" || line == "transfer", "{line}");
                self.move_leases(line == "transfer").await;
                continue;
            };
            let session = session.chars().next().unwrap();
            let (sql, expected) = step.split_once(" => ").map_or((step, None), |(sql, expected)| (sql, Some(expected)));
            if sql != "..." {
                self.send(session, sql.to_owned()).await;
            }
            let outcome = self.outcome(session).await;
            let succeeded = outcome != "waits" && !outcome.starts_with("error");
            if !expected.map_or(succeeded, |expected| expected == outcome.trim_start_matches("error ")) {
                return Err(format!("{line}\n  but: {outcome}"));
            }
        }
        Ok(())
    }
}

pub fn passes(script: &str) {
    passes_with_low("", script);
}

/// The same with the low values of these thresholds.
pub fn passes_with_low(thresholds: &'static str, script: &str) {
    let script = script.to_owned();
    simulated_with_low(
        thresholds,
        async move { Race::start().await.play(&script).await.unwrap_or_else(|step| panic!("{step}\nin {script}")) },
    );
}

/// Each simulated run has a thread of its own, and the switch ends with that thread.
pub fn switch_off_for_this_run(control: Control) {
    std::mem::forget(switch_off(&[control]));
}

/// The script passes, and does not without `control`.
pub fn needs(control: Control, script: &str) {
    passes(script);
    let script = script.to_owned();
    simulated(async move {
        switch_off_for_this_run(control);
        assert!(Race::start().await.play(&script).await.is_err(), "passes without {control}: {script}");
    });
}
