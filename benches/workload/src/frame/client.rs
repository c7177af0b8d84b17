//! One emulated user's loop, the same for every workload: waits as long as the user types and thinks, runs a transaction until it is through, and
//! so on. What a transaction is says the workload ([`User`]).

use std::future::Future;
use std::time::Duration;

use anyhow::Result;
use futures::stream::{self, StreamExt, TryStreamExt};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;
use tokio_postgres::Error;

use super::connect::{CONNECT_PAUSE, NO_CONNECTION, Session, error_name, is_retry};
use super::gateway::Gateway;
use super::pool::Pool;
use super::run::{Stop, Task, pause, stopped};
use super::stats::Stats;

/// Users that connect at a time.
const OPENING_MAX: usize = 32;

/// How a transaction ended that the server let through.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// Committed.
    Committed,
    /// Rolled back, as the workload asks for.
    RolledBack,
    /// The server answered something that cannot be; counted as an error of this name.
    Wrong(&'static str),
}

/// The state of one emulated user of a workload.
pub trait User: Send + Sync + 'static {
    /// A transaction with its parameters: those stay the same when it has to begin again.
    type Work: Send + Sync;

    /// All statements that its transactions run, to be prepared on each connection.
    fn statements(&self) -> Vec<&'static str>;

    /// How long the user waits before the next transaction: thinks about the last one, and types.
    fn wait(&mut self, _rng: &mut ChaCha8Rng) -> Duration {
        Duration::ZERO
    }

    /// The next transaction, and the number of its kind.
    fn next(&mut self, rng: &mut ChaCha8Rng) -> (usize, Self::Work);

    /// Does what needs no server, and answers whether that was all.
    fn run_here(&self, _work: &Self::Work) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// It was committed, after so long.
    fn committed(&self, _work: &Self::Work, _took: Duration) {}

    /// Runs it once.
    fn run(&self, work: &Self::Work, session: &Session) -> impl Future<Output = Result<Done, Error>> + Send;
}

/// A user and its connections.
#[derive(Clone)]
pub struct Client<U> {
    /// Its own, or those that it shares with others.
    pub connections: Pool,
    /// What it does.
    pub user: U,
    /// Its randomness.
    pub seed: u64,
}

/// `count` users, dealt to the gateways in turn, each with a connection and randomness of its own.
pub(crate) async fn clients<U: User>(
    gateways: &[Gateway],
    count: usize,
    seed: u64,
    stats: &Stats,
    mut user: impl FnMut(usize) -> U,
) -> Result<Vec<Task>> {
    let opening: Vec<_> = (0..count)
        .map(|n| {
            let user = user(n);
            async move {
                let connections = Pool::open(gateways, [n], &user.statements()).await?;
                anyhow::Ok(Client { connections, user, seed: seed_of(seed, n) }.task(stats.clone()))
            }
        })
        .collect();
    stream::iter(opening).buffered(OPENING_MAX).try_collect().await
}

/// The seed of the `n`th user of a run.
pub(crate) fn seed_of(seed: u64, n: usize) -> u64 {
    seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(n as u64)
}

impl<U: User> Client<U> {
    /// Its loop, to be run.
    pub(crate) fn task(self, stats: Stats) -> Task {
        Box::new(move |stop| Box::pin(self.work(stats, stop)))
    }

    /// Works until told to stop. A connection that is lost is made anew; the transaction counts as failed, and so does each that finds no connection.
    async fn work(mut self, stats: Stats, mut stop: Stop) -> Result<()> {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        loop {
            pause(&mut stop, self.user.wait(&mut rng)).await;
            if stopped(&stop) {
                return Ok(());
            }
            let (kind, work) = self.user.next(&mut rng);
            let began = Instant::now();
            stats.begin(kind);
            if self.user.run_here(&work).await {
                stats.record(kind, began.elapsed(), Ok(Done::Committed));
                continue;
            }
            let mut lease = self.connections.take().await;
            let Some(session) = lease.session().await else {
                drop(lease);
                stats.failed(kind, NO_CONNECTION);
                pause(&mut stop, CONNECT_PAUSE).await;
                continue;
            };
            let outcome = until_through(session, &stats, kind, || self.user.run(&work, session)).await;
            drop(lease);
            let took = began.elapsed();
            if matches!(outcome, Ok(Done::Committed)) {
                self.user.committed(&work, took);
            }
            stats.record(kind, took, outcome);
        }
    }
}

/// The same transaction until it is through: what the server could not serialize begins again, and is counted.
pub(crate) async fn until_through<F>(session: &Session, stats: &Stats, kind: usize, run: impl Fn() -> F) -> Result<Done, Error>
where
    F: Future<Output = Result<Done, Error>>,
{
    loop {
        match run().await {
            Ok(done) => return Ok(done),
            Err(error) if session.is_closed() => return Err(error),
            Err(error) => {
                session.client.batch_execute("rollback").await?;
                if !is_retry(&error) {
                    return Err(error);
                }
                stats.retried(kind, &error_name(&error));
            }
        }
    }
}
