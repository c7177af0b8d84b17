//! Locks for node-wide state that every statement touches. Threads on different cores then write different cache lines.

use std::sync::PoisonError;
use std::sync::atomic::{AtomicUsize, Ordering};

use crossbeam_utils::CachePadded;
use crossbeam_utils::sync::{ShardedLock, ShardedLockReadGuard, ShardedLockWriteGuard};
use parking_lot::{Mutex, MutexGuard};

/// The number of shards of a [`Sharded`] value.
const SHARDS: usize = 64;

/// The number of this thread. Consecutive threads use different shards, and a simulation uses one.
pub fn thread_number() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static NUMBER: usize = NEXT.fetch_add(1, Ordering::Relaxed);
    }
    NUMBER.with(|number| *number)
}

/// State in parts, each under its own mutex.
#[derive(Debug)]
pub struct Sharded<T>(Box<[CachePadded<Mutex<T>>]>);

impl<T: Default> Default for Sharded<T> {
    fn default() -> Self {
        Sharded((0..SHARDS).map(|_| CachePadded::default()).collect())
    }
}

impl<T> Sharded<T> {
    /// Locks the shard that `number` selects: a [`thread_number`], or a counter in a key.
    pub fn lock(&self, number: usize) -> MutexGuard<'_, T> {
        self.0[number % SHARDS].lock()
    }

    /// Locks the shards in turn. Collect the guards to see all of them at one moment.
    pub fn lock_each(&self) -> impl Iterator<Item = MutexGuard<'_, T>> {
        self.0.iter().map(|shard| shard.lock())
    }
}

/// A reader-writer lock with sharded readers, for state that rarely changes. It is not reentrant, and a panic does not poison it.
#[derive(Debug, Default)]
pub struct ReadMostly<T>(ShardedLock<T>);

impl<T> ReadMostly<T> {
    /// Locks this thread's shard for reading.
    pub fn read(&self) -> ShardedLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks all shards.
    pub fn write(&self) -> ShardedLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_does_not_wait_for_the_shard_of_another() {
        let counts = Sharded::<u32>::default();
        let mut own = counts.lock(thread_number());
        *own += 1;
        std::thread::scope(|scope| _ = scope.spawn(|| *counts.lock(thread_number()) += 2));
        drop(own);
        let mut used: Vec<u32> = counts.lock_each().map(|count| *count).filter(|count| *count > 0).collect();
        used.sort_unstable();
        assert_eq!(used, [1, 2]);
    }
}
