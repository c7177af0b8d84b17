//! Time, and the other inputs that make a run repeatable.
//!
//! Everything above this crate sees the outside world through four narrow doors, so that a whole cluster can run inside
//! one seeded simulator. Three of them are here: physical time ([`PhysicalClock`], read only by [`Clock`]), randomness
//! ([`Entropy`]) and the birth and death of tasks ([`TaskGroup`]). The others are the disk (`meridian-storage`) and the
//! transport (`meridian-replication`).
//!
//! Sleeping is `tokio::time`, which the simulator pauses and advances itself. What decides or is stored never asks
//! `std::time::Instant`, `SystemTime::now` or `rand::rng()`. The parts of `server` that no simulator runs do: certificates,
//! secrets of connections, the time that a start took.

pub mod active_clients;
mod auto_traits;
mod clock;
pub mod controls;
mod course;
mod discipline;
mod entropy;
pub mod heavy;
pub mod histogram;
mod host;
#[cfg(test)]
mod manual;
mod mark;
pub mod memory;
mod physical;
pub mod polls;
#[cfg(test)]
mod scenarios;
pub mod sharded;
mod steady;
pub mod stop;
mod task;
pub mod thresholds;
mod timestamp;
pub mod trace;

pub use clock::{Clock, ClockError, ClockInterval};
pub use entropy::{Entropy, Rng};
pub use host::{BoundedClock, KernelClock, SharedHostClock};
pub use mark::Mark;
pub use physical::{PhysicalClock, PhysicalReading, SimulatedClock};
pub use task::TaskGroup;
pub use timestamp::Timestamp;
