//! The memory of named prepared statements.
//!
//! A syntax tree takes about 200 times the bytes of its text, and each connection of a pool prepares the same statements. So sessions share the tree of a
//! text. Under memory pressure the oldest statements lose their trees and plans, also in idle sessions. Their next use parses and plans them again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::error::{Result, SqlError};
use crate::front::{self, Parsed};
use crate::session::extended::Statement;
use crate::types::release::Release;

/// The approximate bytes of a syntax tree and its plan, for each byte of text.
pub(in crate::session) const BYTES_PER_TEXT_BYTE: usize = 200;
/// Longer texts are not evicted, because parsing them again would hold a shared thread for too long.
const TEXT_BYTES_MAX: usize = 64 << 10;

/// All that a syntax tree depends on.
type Source = (Release, Arc<str>);

/// A prepared statement in its session's table.
#[derive(Clone)]
pub(in crate::session) enum KeptStatement {
    Pinned(Arc<Statement>),
    Evictable(Arc<Evictable>),
}

pub(in crate::session) struct Evictable {
    source: Source,
    /// Without a tree, the statement is evicted.
    state: Mutex<(Arc<Statement>, Option<Arc<SharedTree>>)>,
}

impl KeptStatement {
    /// The statement as it is now, perhaps without its tree and plan.
    pub(in crate::session) fn peek(&self) -> Arc<Statement> {
        match self {
            KeptStatement::Pinned(statement) => statement.clone(),
            KeptStatement::Evictable(kept) => kept.state.lock().0.clone(),
        }
    }
}

struct SharedTree {
    parsed: Parsed,
    total: Arc<AtomicUsize>,
}

fn tree_bytes(parsed: &Parsed) -> usize {
    parsed.source.text().len() * BYTES_PER_TEXT_BYTE
}

impl Drop for SharedTree {
    fn drop(&mut self) {
        self.total.fetch_sub(tree_bytes(&self.parsed), Ordering::Relaxed);
    }
}

/// The evictable statements of a node's sessions.
#[derive(Debug, Default)]
pub(in crate::session) struct NamedStatements {
    tables: Mutex<Tables>,
    bytes: Arc<AtomicUsize>,
}

#[derive(Debug, Default)]
struct Tables {
    trees: BTreeMap<Source, Weak<SharedTree>>,
    /// The statements that have a tree, oldest first.
    resident: VecDeque<Weak<Evictable>>,
    /// The entries of both at which those of closed statements are removed.
    prune_at: usize,
}

impl NamedStatements {
    /// The estimated memory of the trees and their plans.
    pub(in crate::session) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Registers a query or DML statement whose source is that statement alone, or its `PREPARE`.
    pub(in crate::session) fn keep(&self, mut statement: Statement, release: Release) -> KeptStatement {
        let Some(parsed) = statement.parsed.take_if(|parsed| parsed.source.text().len() <= TEXT_BYTES_MAX) else {
            return KeptStatement::Pinned(Arc::new(statement));
        };
        let tree = self.share(release, parsed);
        let source = (release, tree.parsed.source.text().clone());
        statement.parsed = Some(tree.parsed.clone());
        let kept = Arc::new(Evictable { source, state: Mutex::new((Arc::new(statement), Some(tree))) });
        self.register(&kept);
        KeptStatement::Evictable(kept)
    }

    /// The statement with its tree, and whether that had to be restored.
    pub(in crate::session) fn get(&self, kept: &KeptStatement) -> Result<(Arc<Statement>, bool)> {
        let kept = match kept {
            KeptStatement::Pinned(statement) => return Ok((statement.clone(), false)),
            KeptStatement::Evictable(kept) => kept,
        };
        let evicted = match &*kept.state.lock() {
            (statement, Some(_)) => return Ok((statement.clone(), false)),
            (statement, None) => statement.clone(),
        };
        let shared = self.tables.lock().trees.get(&kept.source).and_then(Weak::upgrade);
        let tree = match shared {
            Some(tree) => tree,
            None => self.share(kept.source.0, parse_again(&kept.source)?),
        };
        let statement = Arc::new(evicted.unplanned(Some(tree.parsed.clone())));
        *kept.state.lock() = (statement.clone(), Some(tree));
        self.register(kept);
        Ok((statement, true))
    }

    /// Evicts the oldest statement. Returns whether there was one.
    pub(in crate::session) fn evict_oldest(&self) -> bool {
        let Some(oldest) = self.tables.lock().resident.pop_front() else { return false };
        if let Some(kept) = oldest.upgrade() {
            let mut state = kept.state.lock();
            *state = (Arc::new(state.0.unplanned(None)), None);
        }
        true
    }

    fn share(&self, release: Release, parsed: Parsed) -> Arc<SharedTree> {
        let mut tables = self.tables.lock();
        let entry = tables.trees.entry((release, parsed.source.text().clone())).or_default();
        entry.upgrade().unwrap_or_else(|| {
            self.bytes.fetch_add(tree_bytes(&parsed), Ordering::Relaxed);
            let tree = Arc::new(SharedTree { parsed, total: self.bytes.clone() });
            *entry = Arc::downgrade(&tree);
            tree
        })
    }

    fn register(&self, kept: &Arc<Evictable>) {
        let mut tables = self.tables.lock();
        if tables.resident.len() + tables.trees.len() >= tables.prune_at {
            tables.resident.retain(|kept| kept.strong_count() > 0);
            tables.trees.retain(|_, tree| tree.strong_count() > 0);
            tables.prune_at = 2 * (tables.resident.len() + tables.trees.len());
        }
        tables.resident.push_back(Arc::downgrade(kept));
    }
}

fn parse_again((release, text): &Source) -> Result<Parsed> {
    match front::parse_one_for(*release, text)? {
        Some(Parsed { statement: front::Statement::Prepare { statement, .. }, .. }) => Ok(*statement),
        parsed => parsed.ok_or_else(|| SqlError::internal("the text of an evicted statement is empty")),
    }
}

/// Whether the `PREPARE` of this statement is the only one in its source.
pub(in crate::session) fn is_prepared_alone(parsed: &Parsed) -> bool {
    let (source, is_end) = (parsed.source.text(), |c: char| c == ';' || c.is_ascii_whitespace());
    source.get(..parsed.range.start).is_some_and(|before| !before.contains(';'))
        && source.get(parsed.range.end..).is_some_and(|after| after.chars().all(is_end))
}
