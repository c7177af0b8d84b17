//! What all workloads share: see the crate's essay.

pub mod client;
pub mod connect;
pub mod load;
pub mod machine;
pub mod outcome;
pub mod page;
pub mod pool;
pub mod random;
pub mod run;
pub mod stats;
pub(crate) mod tables;

use gateway::Gateway;
pub use meridian_client::{gateway, libpq, socket};

/// How to run, whatever the workload.
#[derive(Clone, Debug)]
pub(crate) struct RunOptions {
    /// Gateways; sessions are dealt to them in turn.
    pub urls: Vec<Gateway>,
    /// Sessions.
    pub connections: usize,
    /// Ramp and measurement.
    pub course: run::Course,
    /// Randomness.
    pub seed: u64,
}
