//! A statement that runs again takes back its writes. If it has called routines, it also takes back what their statements did to the session.

use std::collections::BTreeMap;

use meridian_clock::Timestamp;
use meridian_txn::api::Isolation;

use crate::catalog::store::CatalogChanges;
use crate::session::Session;
use crate::session::settings::Settings;

/// The session before the first call of a statement.
pub(in crate::session) struct Undo {
    settings: Settings,
    local_settings: BTreeMap<String, String>,
    portals: Vec<String>,
    statements: Vec<String>,
    changes: Option<CatalogChanges>,
}

impl Session {
    /// Notes the state before a call, if it is the first of a statement that may run again.
    pub(super) fn prepare_undo(&mut self) {
        let Some(txn) = self.txn.as_ref().filter(|txn| txn.answered == 0 || txn.isolation == Isolation::ReadCommitted) else { return };
        if self.env.routines.undo.is_none() {
            self.env.routines.undo = Some(Box::new(Undo {
                settings: self.env.settings.clone(),
                local_settings: self.local_settings.clone(),
                portals: self.portals.keys().cloned().collect(),
                statements: self.statements.keys().cloned().collect(),
                changes: txn.changes.clone(),
            }));
        }
    }

    /// Goes back to that state.
    pub(in crate::session) fn undo_calls(&mut self, undo: Undo) {
        self.env.routines.notices = Default::default();
        self.env.functions.take_changes();
        if undo.settings != self.env.settings {
            self.env.settings = undo.settings;
            self.env.refresh();
        }
        self.local_settings = undo.local_settings;
        self.portals.retain(|name, _| undo.portals.contains(name));
        self.list_cursors();
        let prepared: Vec<String> = self.statements.keys().filter(|name| undo.statements.binary_search(name).is_err()).cloned().collect();
        prepared.iter().for_each(|name| self.forget_statement(name));
        if let Some(txn) = self.txn.as_mut().filter(|txn| txn.changes.is_some()) {
            (txn.changes, txn.catalog, txn.catalog_at) = (undo.changes, None, Timestamp::ZERO);
            self.see_temporary();
        }
    }
}
