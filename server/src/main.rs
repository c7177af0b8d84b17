//! The `meridian` binary: sets up the process, and runs the command that the command line names.

mod allocator;
mod cpu_check;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use meridian::{dispatch, logging};
use meridian_clock::memory::heap::Metered;

/// A statement is a few dozen small allocations that often end on another thread: what glibc's allocator is slow at (a tenth of a point read).
#[global_allocator]
static ALLOCATOR: Metered<allocator::Purging> = Metered(allocator::Purging);

/// Stack of a worker thread: recursion over deep values and plans is limited by depth, and must fit here in unoptimised builds too. Untouched
/// pages cost nothing.
const WORKER_STACK_BYTES: usize = 16 << 20;

/// What heavy statements still do when the process ends is waited for no longer than this.
const HEAVY_END_LIMIT: Duration = Duration::from_secs(2);

fn main() -> ExitCode {
    let invocation = dispatch::parse_arguments();
    let is_node = invocation.is_node();
    if !is_node {
        logging::start_direct();
    } else if let Err(error) = logging::start_queued() {
        eprintln!("meridian: starting the thread that writes the log: {error}");
        return ExitCode::FAILURE;
    }
    // Dropped after the runtime, whose tasks start the reads.
    let _disk_reads = meridian_txn::DiskReadGuard;
    // Two at least: one may be waiting for a quick disk (`LogWriter::sync_pending`). More than cores would make every read dearer.
    let threads = std::thread::available_parallelism().map_or(2, |cores| cores.get().max(2));
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(threads).thread_stack_size(WORKER_STACK_BYTES).enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("meridian: starting the runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let running = async {
        meridian_clock::heavy::start(WORKER_STACK_BYTES).context("starting a thread for heavy statements")?;
        if is_node {
            allocator::watch().context("starting the thread that watches memory")?;
        }
        dispatch::run(invocation).await
    };
    let outcome = runtime.block_on(running);
    meridian_clock::heavy::end(HEAVY_END_LIMIT);
    logging::flush();
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            logging::print_and_flush(&format!("meridian: {error:#}"));
            if let Some(step) = meridian::advice::after(&error) {
                logging::print_and_flush(step);
            }
            ExitCode::FAILURE
        }
    }
}
