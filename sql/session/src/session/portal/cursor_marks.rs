//! Where portals and cursors stood at a checkpoint, so that a statement that fetches from them or closes them can run again.

use std::sync::Arc;

use super::portals::PortalMarks;
use crate::plan::logical::has_effects;
use crate::plan::walk;
use crate::session::Session;
use crate::session::cursor::CursorPosition;
use crate::session::extended::Portal;

/// One portal at a checkpoint.
pub(in crate::session) struct PortalMark {
    /// [`Portal::identity`]
    identity: Arc<()>,
    cursor: Option<CursorPosition>,
}

impl PortalMark {
    pub fn of(portal: &Portal) -> Self {
        PortalMark { identity: portal.identity.clone(), cursor: portal.cursor.as_ref().map(|cursor| cursor.mark()) }
    }

    pub fn is_of(&self, portal: &Portal) -> bool {
        Arc::ptr_eq(&self.identity, &portal.identity)
    }
}

/// Whether computing the rows of a portal does something that a rollback takes back.
fn has_side_effects(portal: &Portal) -> bool {
    portal.planned.as_ref().is_some_and(|planned| {
        walk::any_node(&planned.prepared.plan, &mut |node| {
            let mut found = planned.prepared.asked.calls_routines();
            walk::for_each_expr(node, &mut |expr| found |= has_effects(expr));
            found
        })
    })
}

impl Session {
    /// Closes a portal for a statement, and keeps it while a checkpoint has it. `false`: there is none of this name.
    pub(in crate::session) fn close_in_statement(&mut self, name: &str) -> bool {
        let Some(portal) = self.portals.remove(name) else { return false };
        // The update drops the present mark, so only those of checkpoints count below.
        self.portals.marks();
        self.closed_portals.extend(Some(portal).filter(|portal| Arc::strong_count(&portal.identity) > 1));
        if self.closed_portals.len() == self.closed_portals.capacity() {
            self.closed_portals.retain(|portal| Arc::strong_count(&portal.identity) > 1);
            self.closed_portals.reserve(self.closed_portals.len());
        }
        true
    }

    pub(in crate::session) fn can_restore_portal(&self, name: &str, mark: &PortalMark) -> bool {
        let found = self.portals.get(name).into_iter().chain(&self.closed_portals).find(|portal| mark.is_of(portal));
        found.is_some_and(|portal| match (&portal.cursor, &mark.cursor) {
            (Some(cursor), Some(position)) => cursor.can_return_to(position, || has_side_effects(portal)),
            _ => true,
        })
    }

    /// Makes the marked portals the only ones, each where it stood.
    pub(in crate::session) fn restore_portals(&mut self, marks: &PortalMarks) {
        let mut open = std::mem::take(&mut self.portals);
        for (name, mark) in marks {
            let closed = self.closed_portals.iter().position(|portal| mark.is_of(portal)).map(|at| self.closed_portals.swap_remove(at));
            let Some(mut portal) = closed.or_else(|| open.remove(name)) else { continue };
            if let (Some(cursor), Some(position)) = (&mut portal.cursor, &mark.cursor) {
                cursor.return_to(position);
            }
            self.portals.insert(name.clone(), portal);
        }
        self.list_cursors();
    }
}
