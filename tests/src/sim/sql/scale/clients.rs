//! One client on each node. It transfers between a few accounts of its own choice, which lie anywhere in the cluster.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Rng};
use parking_lot::Mutex;
use rand::Rng as _;
use rand::seq::IndexedRandom as _;
use tokio::time::{Instant, sleep};

use super::super::gateway::Connection;
use super::super::jobs::process;
use crate::sim::cluster::Cluster;
use crate::sim::node::Process;
use crate::sim::plan::Level;

const ACCOUNTS_PER_CLIENT: usize = 8;
/// The mean pause between two transfers.
const THINK: Duration = Duration::from_millis(500);

#[derive(Default)]
struct Client {
    accounts: Vec<usize>,
    commits: u64,
    /// When the last transfer that has committed began.
    last_began: Option<Instant>,
    last_error: Option<String>,
}

pub(super) struct Clients(Vec<Arc<Mutex<Client>>>);

impl Clients {
    pub fn start(cluster: &Cluster, rows: usize, rng: &mut Rng) -> Result<Clients, String> {
        let mut accounts = || rand::seq::index::sample(rng, rows, ACCOUNTS_PER_CLIENT).into_iter().map(|row| row + 1).collect();
        let clients =
            Clients((0..cluster.plan.nodes).map(|_| Arc::new(Mutex::new(Client { accounts: accounts(), ..Client::default() }))).collect());
        (0..cluster.plan.nodes).try_for_each(|node| clients.restart(cluster, node))?;
        Ok(clients)
    }

    /// Runs the client of a node until its process dies.
    pub fn restart(&self, cluster: &Cluster, node: usize) -> Result<(), String> {
        let (process, client) = (process(cluster, node)?, self.0[node].clone());
        let mut rng = Entropy::seeded(cluster.plan.seed).fork(&format!("client {node}")).rng();
        process.tasks.clone().spawn(async move {
            loop {
                sleep(THINK.mul_f64(rng.random())).await;
                let error = session(&process, &client, &mut rng).await.err();
                client.lock().last_error = error;
            }
        });
        Ok(())
    }

    pub fn commits(&self) -> u64 {
        self.0.iter().map(|client| client.lock().commits).sum()
    }

    /// Whether the clients of all running nodes have committed a transfer that began after `since`.
    pub fn have_committed_since(&self, cluster: &Cluster, since: Instant) -> Result<(), String> {
        let is_stuck = |node: &usize| cluster.process(*node).is_some() && self.0[*node].lock().last_began.is_none_or(|at| at < since);
        (0..self.0.len())
            .find(is_stuck)
            .map_or(Ok(()), |node| Err(format!("the client of node {node}: {:?}", self.0[node].lock().last_error)))
    }
}

/// Ends at the first error.
async fn session(process: &Process, client: &Mutex<Client>, rng: &mut Rng) -> Result<(), String> {
    let mut connection = process.sql()?.connect(Level::Serializable, false).await.map_err(|error| error.to_string())?;
    let error = loop {
        let mut pair: Vec<usize> = client.lock().accounts.choose_multiple(rng, 2).copied().collect();
        pair.sort_unstable();
        let began = Instant::now();
        if let Err(error) = transfer(&mut connection, pair[0], pair[1]).await {
            break error;
        }
        {
            let mut client = client.lock();
            (client.commits, client.last_began) = (client.commits + 1, Some(began));
        }
        sleep(THINK.mul_f64(rng.random_range(0.5..1.5))).await;
    };
    connection.close().await;
    Err(error)
}

async fn transfer(connection: &mut Connection, from: usize, to: usize) -> Result<(), String> {
    let update = |id: usize, amount: i32| format!("UPDATE accounts SET balance = balance + {amount} WHERE id = {id}");
    for statement in ["BEGIN".to_owned(), update(from, -1), update(to, 1), "COMMIT".to_owned()] {
        connection.run(&statement).await.map_err(|error| format!("{statement}: {error}"))?;
    }
    Ok(())
}
