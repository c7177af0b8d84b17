//! Background jobs: their records, the scheduler that assigns them, and the runner on each node.
//!
//! ```text
//!   kind       the kinds of jobs, and the policy of each
//!   schedule   when a job runs
//!   record     one job, and its state transitions; no I/O
//!   store      the records in the key space
//!   run        what the code of a running job sees: checkpoint, progress, and the request to stop
//!   runner     claims jobs and supervises their runs
//!   scheduler  offers due jobs to runners, and takes jobs away from dead nodes
//! ```
//! The leaseholder of the records' range is the scheduler. So it needs no election, and its polls send no message. Other nodes do nothing until
//! it offers them a job. Safety does not depend on there being only one scheduler:
//!
//! * **(J1)** A transaction of a run commits only while that run owns the job. A claim writes a new epoch, and every commit validates it.
//! * **(J2)** A claim advances the schedule in its own transaction, so each scheduled time is claimed at most once.

mod cron_zone;
mod kind;
mod record;
mod run;
mod runner;
mod schedule;
mod scheduler;
mod store;

pub use kind::{JobId, JobKind, SLOTS_MAX, SUBSCRIPTIONS_MAX};
pub use record::{Command, Job, JobError, JobSpec, Outcome, Progress, State};
pub use run::Run;
pub use runner::{Assignment, ForegroundRun, Handler, Jobs};
pub use schedule::{Micros, Schedule};
pub use scheduler::{JobCounts, Peers};
pub use store::{decode, definitions_changed, encode};

use meridian_sql_catalog::catalog;
use meridian_sql_types::{cancel, error};
