//! The tasks of one node, which live and die together.
//!
//! A node spawns every background task through its [`TaskGroup`]. Shutting a node down aborts the group; so does a crash
//! in the simulator, where many nodes share one runtime and a crashed node must not run one more step.

use std::future::Future;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinHandle};

use crate::sharded::{Sharded, thread_number};
use crate::{heavy, polls};

/// A handle on the tasks of one node; clones name the same group.
#[derive(Clone, Debug, Default)]
pub struct TaskGroup {
    inner: Arc<Sharded<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    aborted: bool,
    handles: Vec<AbortHandle>,
    /// Finished handles are swept when the list reaches this length, so that the group stays as small as what runs.
    sweep_at: usize,
}

impl TaskGroup {
    /// An empty group.
    pub fn new() -> Self {
        Self::default()
    }

    /// Runs `future` until it ends or the group is aborted. In an aborted group it never runs. Its polls are watched, under the name of the
    /// calling line, and it can go on on a thread of its own ([`heavy::enter`]).
    #[track_caller]
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let mut inner = self.inner.lock(thread_number());
        let handle = tokio::spawn(heavy::movable(polls::watched(Location::caller(), future)));
        if inner.aborted {
            handle.abort();
            return handle;
        }
        if inner.handles.len() >= inner.sweep_at.max(64) {
            inner.handles.retain(|h| !h.is_finished());
            inner.sweep_at = inner.handles.len() * 2;
        }
        inner.handles.push(handle.abort_handle());
        handle
    }

    /// Stops every task of the group at its next await, and those spawned later before their first step.
    pub fn abort_all(&self) {
        self.abort_running();
    }

    /// [`Self::abort_all`], and waits for the tasks that are in a blocking call. Such a task panics at its next timer if the runtime has shut down.
    pub async fn shutdown(&self) {
        for handle in self.abort_running() {
            while !handle.is_finished() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    }

    fn abort_running(&self) -> Vec<AbortHandle> {
        let mut running = Vec::new();
        for mut inner in self.inner.lock_each() {
            inner.aborted = true;
            inner.handles.iter().for_each(AbortHandle::abort);
            running.append(&mut inner.handles);
        }
        running
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn shutdown_waits_for_a_task_in_a_blocking_call() {
        let (group, (blocks, has_blocked)) = (TaskGroup::new(), tokio::sync::oneshot::channel());
        let task = group.spawn(async move {
            tokio::task::block_in_place(|| {
                blocks.send(()).expect("the test waits");
                std::thread::sleep(Duration::from_millis(100));
            });
            std::future::pending::<()>().await;
        });
        has_blocked.await.expect("the task runs");
        group.shutdown().await;
        assert!(task.is_finished());
    }

    #[tokio::test]
    async fn an_abort_stops_the_tasks_of_every_thread() {
        let (group, runtime) = (TaskGroup::new(), tokio::runtime::Handle::current());
        let spawn_on_new_thread = || {
            let spawn = || {
                let _entered = runtime.enter();
                group.spawn(std::future::ready(()))
            };
            std::thread::scope(|scope| scope.spawn(spawn).join().unwrap())
        };
        let before = spawn_on_new_thread();
        group.abort_all();
        for task in [before, spawn_on_new_thread()] {
            assert!(task.await.unwrap_err().is_cancelled());
        }
    }
}
