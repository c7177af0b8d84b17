//! Which entries of the catalog were read, and what depends on them.
//!
//! A plan is valid for as long as the entries that were read while it was made are unchanged. A transaction may commit if the entries that it has used
//! are unchanged at its commit. The maps of a snapshot note each read by themselves ([`super::objects`]), so code that looks a name up, at any depth,
//! need not care:
//!
//! ```text
//!   uses::of(|| plan(…))  →  relation 16400 · no relation "t" in schema 16390 · no schema "root" in database 5
//! ```
//! The **absence** of an entry is noted as well: if an earlier schema of the search path had a table of that name, that table would have been found
//! instead. Code that goes through all objects of a kind depends on every change of the catalog.

use std::sync::Arc;

use parking_lot::Mutex;
use rustc_hash::FxHashSet;

use super::descriptor::Oid;
use super::objects::Kind;

/// Something in the catalog that may change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Use {
    /// An object, there or not.
    Object(Kind, Oid),
    /// This name stands for nothing there: kind, where it was looked for, name.
    NoSuchName(Kind, Oid, Arc<str>),
}

/// What a piece of work looked at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Uses {
    looked: FxHashSet<Use>,
    /// All objects of a kind, which ones nobody knows.
    everything: bool,
}

impl Uses {
    /// Whether any change of the catalog is one of what was looked at.
    pub(crate) fn everything(&self) -> bool {
        self.everything
    }

    /// Whether nothing was looked at.
    pub(crate) fn is_empty(&self) -> bool {
        !self.everything && self.looked.is_empty()
    }

    /// One by one.
    pub fn iter(&self) -> impl Iterator<Item = &Use> {
        self.looked.iter()
    }

    fn add(&mut self, other: &Uses) {
        self.everything |= other.everything;
        self.looked.extend(other.looked.iter().cloned());
    }
}

/// Takes the notes of a piece of work. Clones write into the same book.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<Uses>>);

tokio::task_local! {
    static RECORDER: Recorder;
}

impl Recorder {
    /// Does `work`, and notes what it looks at.
    pub async fn during<F: Future>(&self, work: F) -> F::Output {
        RECORDER.scope(self.clone(), work).await
    }

    /// What was noted since the last time.
    pub fn take(&self) -> Uses {
        std::mem::take(&mut self.0.lock())
    }
}

/// Does `work`; answers also with what it looked at. Whoever takes notes around it has it in his too.
pub fn of<T>(work: impl FnOnce() -> T) -> (T, Uses) {
    let recorder = Recorder::default();
    let out = RECORDER.sync_scope(recorder.clone(), work);
    let uses = recorder.take();
    note(|outer| outer.add(&uses));
    (out, uses)
}

/// Does `work` without noting what it reads. The caller has another reason why the answers stay true.
pub fn unnoted<T>(work: impl FnOnce() -> T) -> T {
    RECORDER.sync_scope(Recorder::default(), work)
}

fn note(what: impl FnOnce(&mut Uses)) {
    // Usually nobody records.
    let _ = RECORDER.try_with(|recorder| what(&mut recorder.0.lock()));
}

/// An object was looked at.
pub(super) fn object(kind: Kind, oid: Oid) {
    note(|uses| _ = uses.looked.insert(Use::Object(kind, oid)));
}

/// A name was looked for and not found.
pub(super) fn no_such_name(kind: Kind, within: Oid, name: &str) {
    note(|uses| _ = uses.looked.insert(Use::NoSuchName(kind, within, name.into())));
}

/// All objects of a kind were gone through.
pub fn everything() {
    note(|uses| uses.everything = true);
}
