//! Connections that users share. Whoever needs one waits in line for it, and the waiting is part of the response time.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Result;
use futures::stream::{self, StreamExt, TryStreamExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::connect::{Reconnecting, Session};
use super::gateway::Gateway;

/// Connections that are opened at a time.
const OPENING_MAX: usize = 32;

/// Connections, all with the same statements prepared. Cheap to clone.
#[derive(Clone)]
pub struct Pool {
    idle: Arc<Mutex<VecDeque<Reconnecting>>>,
    places: Arc<Semaphore>,
}

impl Pool {
    /// One connection for each number in `at`, which is that of its gateway; beyond the last it goes on with the first.
    pub(crate) async fn open(gateways: &[Gateway], at: impl IntoIterator<Item = usize>, statements: &[&'static str]) -> Result<Self> {
        let opening = at.into_iter().map(|at| Reconnecting::open(gateways.to_vec(), at, statements.to_vec()));
        let idle: VecDeque<Reconnecting> = stream::iter(opening).buffered(OPENING_MAX).try_collect().await?;
        let places = Arc::new(Semaphore::new(idle.len()));
        Ok(Pool { idle: Arc::new(Mutex::new(idle)), places })
    }

    /// The next connection that is free. They take turns.
    pub(crate) async fn take(&self) -> Lease {
        let place = self.places.clone().acquire_owned().await.unwrap_or_else(|_| unreachable!("the places are never closed"));
        let connection = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
        // There are as many places as connections, and a lease gives its connection back before its place.
        Lease { connection, idle: self.idle.clone(), _place: place }
    }
}

/// A connection until it is dropped.
pub(crate) struct Lease {
    connection: Option<Reconnecting>,
    idle: Arc<Mutex<VecDeque<Reconnecting>>>,
    _place: OwnedSemaphorePermit,
}

impl Lease {
    /// The session, as [`Reconnecting::session`] has it.
    pub async fn session(&mut self) -> Option<&Session> {
        match &mut self.connection {
            Some(connection) => connection.session().await,
            None => None,
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).extend(self.connection.take());
    }
}
