//! Compiled routines, with the plans of their statements. They serve until the catalog changes.
//!
//! A running body is in no cache, so recursion and concurrent calls each have their own. A session keeps its bodies while its statement runs. It keeps
//! them afterwards too, as long as all sessions together stay within a share of the node's memory. Otherwise it hands them to the node's [`Pool`],
//! from which any session takes them.

use std::sync::Arc;

use indexmap::IndexMap;
use meridian_clock::memory::{Budget, Charge};
use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::catalog::descriptor::Oid;
use crate::catalog::routine::Routine;
use crate::procedural::code::{Code, Options};
use crate::session::block::Piece;
use crate::types::DataType;

/// Compiled bodies that a session keeps.
const CACHED_MAX: usize = 1024;
/// The approximate memory of a statement in a body: its syntax tree and its plan.
const PIECE_BYTES: usize = 20 << 10;
/// The memory of statements, divided by this, is for the bodies that sessions keep.
const SESSIONS_DIVISOR: usize = 8;
/// The same for the pool.
const POOL_DIVISOR: usize = 4;

/// A routine, and the types or the relation that it was compiled for.
pub(super) type Key = (Oid, Vec<DataType>, Vec<(String, DataType, i32)>, Option<Arc<str>>);

/// What sessions must have in common to share a body.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Scope {
    /// The database, the role and the settings by which names and literals are read.
    pub environment: Arc<str>,
    pub options: Options,
    /// The session, if its catalog has objects that no other sees.
    pub owner: Option<i32>,
}

/// A body that is ready to run.
pub(super) struct Compiled {
    pub key: Key,
    pub scope: Scope,
    pub catalog_version: u64,
    /// A trigger may run an older definition than the catalog has.
    pub routine: Arc<Routine>,
    /// What errors call it.
    pub name: Arc<str>,
    pub code: Arc<Code>,
    pub pieces: Vec<Piece>,
}

impl Compiled {
    fn bytes(&self) -> usize {
        (self.pieces.len() + 1) * PIECE_BYTES
    }

    fn is_current(&self, routine: &Arc<Routine>, catalog_version: u64) -> bool {
        self.catalog_version == catalog_version && Arc::ptr_eq(&self.routine, routine)
    }
}

/// The bodies of one session.
#[derive(Default)]
pub(super) struct Cache {
    bodies: FxHashMap<Key, Vec<Compiled>>,
    count: usize,
    bytes: usize,
    charge: Charge,
}

impl Cache {
    pub fn take(&mut self, key: &Key, routine: &Arc<Routine>, catalog_version: u64) -> Option<Compiled> {
        let compiled = self.bodies.get_mut(key)?.pop()?;
        self.count -= 1;
        self.bytes -= compiled.bytes();
        compiled.is_current(routine, catalog_version).then_some(compiled)
    }

    pub fn put(&mut self, compiled: Compiled, pool: &Pool) {
        if self.count >= CACHED_MAX || self.bodies.len() >= CACHED_MAX {
            self.hand_over(pool);
        }
        self.count += 1;
        self.bytes += compiled.bytes();
        match self.bodies.get_mut(&compiled.key) {
            Some(bodies) => bodies.push(compiled),
            None => drop(self.bodies.insert(compiled.key.clone(), vec![compiled])),
        }
    }

    /// The client's statement has ended.
    pub fn trim(&mut self, pool: &Pool) {
        if self.charge.set(&pool.of_sessions, self.bytes) && pool.of_sessions.charged() > pool.of_sessions.limit() {
            self.hand_over(pool);
        }
    }

    fn hand_over(&mut self, pool: &Pool) {
        pool.put(std::mem::take(self).bodies.into_values().flatten());
    }
}

/// The bodies that the sessions of a node share.
pub(in crate::session) struct Pool {
    shared: Mutex<Shared>,
    bytes_max: usize,
    of_sessions: Arc<Budget>,
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool").field("bytes", &self.bytes()).finish()
    }
}

#[derive(Default)]
struct Shared {
    bodies: IndexMap<(Key, Scope), Vec<Compiled>, FxBuildHasher>,
    bytes: usize,
}

impl Pool {
    /// `statement_bytes`: the node's memory for statements.
    pub fn new(statement_bytes: usize) -> Pool {
        Pool {
            shared: Mutex::default(),
            bytes_max: statement_bytes / POOL_DIVISOR,
            of_sessions: Budget::new(statement_bytes / SESSIONS_DIVISOR),
        }
    }

    /// The approximate memory of the bodies in the pool and in sessions.
    pub fn bytes(&self) -> usize {
        self.shared.lock().bytes + self.of_sessions.charged()
    }

    /// Frees the pool's memory for a statement that needs it.
    pub fn clear(&self) {
        let bodies = std::mem::take(&mut *self.shared.lock());
        drop(bodies);
    }

    pub(super) fn take(&self, key: &Key, scope: &Scope, routine: &Arc<Routine>, catalog_version: u64) -> Option<Compiled> {
        let key = (key.clone(), scope.clone());
        let mut shared = self.shared.lock();
        let bodies = shared.bodies.get_mut(&key)?;
        let compiled = bodies.pop();
        if bodies.is_empty() {
            shared.bodies.swap_remove(&key);
        }
        shared.bytes -= compiled.as_ref().map_or(0, Compiled::bytes);
        drop(shared);
        compiled.filter(|compiled| compiled.is_current(routine, catalog_version))
    }

    fn put(&self, bodies: impl Iterator<Item = Compiled>) {
        let mut evicted = Vec::new();
        let mut shared = self.shared.lock();
        for compiled in bodies {
            shared.bytes += compiled.bytes();
            shared.bodies.entry((compiled.key.clone(), compiled.scope.clone())).or_default().push(compiled);
        }
        while shared.bytes > self.bytes_max {
            // Bodies that are in use move to the end.
            let (count, before) = (shared.bodies.len().div_ceil(8), evicted.len());
            evicted.extend(shared.bodies.drain(..count).flat_map(|(_, bodies)| bodies));
            shared.bytes -= evicted[before..].iter().map(Compiled::bytes).sum::<usize>();
        }
        // Syntax trees are freed without the lock.
        drop(shared);
    }
}
