//! Uses the crates from an outside program.
// A released name may be deprecated later, and must still work then.
#![allow(deprecated)]

/// Compiles only if a struct literal with exactly these fields and types does. `_` stands for a type that is not checked.
macro_rules! has_fields {
    ($($name:ident { $($field:ident: $ty:ty),+ })+) => {$(
        const _: fn() = || {
            let _ = |$($field: $ty),+| $name { $($field),+ };
        };
    )+};
}

/// Compiles only if a match on exactly these variants is exhaustive, and each variant can be built from these types.
macro_rules! has_variants {
    ($($name:ident { $($variant:ident $(($($payload:ty),+))? $({ $($field:ident: $ty:ty),+ })?),+ })+) => {$(
        const _: fn($name) = |value| {
            match value {
                $($name::$variant $(($(wildcard!($payload)),+))? $({ $($field: _),+ })? => {})+
            }
            $($(let _: fn($($payload),+) -> $name = $name::$variant;)?)+
            $($(let _ = |$($field: $ty),+| $name::$variant { $($field),+ };)?)+
        };
    )+};
}

/// One `_` pattern for a payload type.
macro_rules! wildcard {
    ($payload:ty) => {
        _
    };
}

mod catalog;
mod clock;
mod node;
mod replication;
mod session;
mod storage;
mod transactions;
mod types;
mod workload;

use std::sync::Arc;

use meridian_clock::{Clock, SimulatedClock};
use tokio::runtime::{Builder, Runtime};

/// A moment in June 2025.
const UNIX_NANOS: u64 = 1_750_000_000_000_000_000;
/// Unoptimized, a statement's futures need more than the stack of a test's thread.
const STACK_BYTES: usize = 32 << 20;

/// A clock that follows the time of the current runtime.
fn simulated_clock() -> Clock {
    Clock::new(Arc::new(SimulatedClock::new(tokio::time::Instant::now(), UNIX_NANOS))).unwrap()
}

fn in_simulated_time<F: Future<Output = ()> + 'static>(test: fn() -> F) {
    run_on(Builder::new_current_thread().enable_all().start_paused(true).build().unwrap(), test);
}

fn in_real_time<F: Future<Output = ()> + 'static>(test: fn() -> F) {
    run_on(Builder::new_multi_thread().worker_threads(2).thread_stack_size(STACK_BYTES).enable_all().build().unwrap(), test);
}

fn run_on<F: Future<Output = ()> + 'static>(runtime: Runtime, test: fn() -> F) {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || runtime.block_on(test())).unwrap();
    if let Err(panic) = thread.join() {
        std::panic::resume_unwind(panic);
    }
}
