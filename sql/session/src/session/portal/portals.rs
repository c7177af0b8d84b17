//! The portals and cursors of a session, by name.
//!
//! Checkpoints, savepoints and `pg_cursors` each need a copy of the set. They share persistent maps, which are updated only for the names that have
//! changed. So a statement costs the same however many cursors are open.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;

use super::cursor_marks::PortalMark;
use crate::session::extended::Portal;
use crate::system_catalog::extras::Cursor;

/// Changed names that are collected before the persistent maps are updated.
const CHANGED_MAX: usize = 64;

/// Where each portal stood at some time.
pub(in crate::session) type PortalMarks = OrdMap<String, Arc<PortalMark>>;
/// The rows of `pg_cursors`.
pub(in crate::session) type ListedCursors = OrdMap<String, Cursor>;

#[derive(Default)]
pub(in crate::session) struct Portals {
    open: BTreeMap<String, Portal>,
    /// The names for which `marks` and `listed` may be out of date.
    changed: Vec<String>,
    marks: PortalMarks,
    listed: ListedCursors,
}

impl std::ops::Deref for Portals {
    type Target = BTreeMap<String, Portal>;

    fn deref(&self) -> &Self::Target {
        &self.open
    }
}

impl Portals {
    pub fn insert(&mut self, name: String, portal: Portal) {
        self.note_change(&name);
        self.open.insert(name, portal);
    }

    pub fn remove(&mut self, name: &str) -> Option<Portal> {
        self.open.contains_key(name).then(|| self.note_change(name))?;
        self.open.remove(name)
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Portal> {
        self.note_change(name);
        self.open.get_mut(name)
    }

    pub fn clear(&mut self) {
        *self = Portals::default();
    }

    /// Closes the portals whose names are not kept.
    pub fn retain(&mut self, is_kept: impl Fn(&str, &Portal) -> bool) {
        self.changed.extend(self.open.extract_if(.., |name, portal| !is_kept(name, portal)).map(|(name, _)| name));
    }

    /// Closes all but the cursors that outlive their transaction.
    pub fn end_transaction(&mut self, committed: bool) {
        self.open.retain(|name, portal| {
            let was_held = portal.cursor.as_ref().is_some_and(|cursor| cursor.key.is_outlived());
            let is_held = portal.cursor.as_mut().is_some_and(|cursor| cursor.outlives(committed));
            if !(was_held && is_held) {
                self.changed.push(name.clone());
            }
            is_held
        });
    }

    pub fn marks(&mut self) -> &PortalMarks {
        self.update();
        &self.marks
    }

    pub fn listed(&mut self) -> &ListedCursors {
        self.update();
        &self.listed
    }

    /// Called before the portal changes.
    fn note_change(&mut self, name: &str) {
        if self.changed.len() >= CHANGED_MAX {
            self.update();
        }
        if self.changed.last().is_none_or(|last| last != name) {
            self.changed.push(name.to_owned());
        }
    }

    fn update(&mut self) {
        for name in self.changed.drain(..) {
            let (portal, before) = (self.open.get(&name), self.marks.get(&name));
            if portal.is_none() && before.is_none() {
                continue;
            }
            if !portal.zip(before).is_some_and(|(portal, before)| before.is_of(portal)) {
                match portal.and_then(|portal| portal.cursor.as_ref()) {
                    Some(cursor) => self.listed.insert(name.clone(), cursor.listed.clone()),
                    None => self.listed.remove(&name),
                };
            }
            match portal {
                Some(portal) => self.marks.insert(name, Arc::new(PortalMark::of(portal))),
                None => self.marks.remove(&name),
            };
        }
    }
}
