//! A session's settings on their way to or from the proxy of a forwarded call.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::identity::ExportedIdentity;
use super::{Settings, Values};

/// The settings of a session outside of transactions.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::session) struct ExportedSettings {
    values: BTreeMap<String, String>,
    start: BTreeMap<String, String>,
    identity: ExportedIdentity,
}

impl Settings {
    pub(in crate::session) fn export(&self) -> ExportedSettings {
        let copy = |values: &Values| values.iter().map(|(name, value)| (name.clone(), value.clone())).collect();
        ExportedSettings { values: copy(&self.values), start: copy(&self.start), identity: self.identity.export() }
    }

    pub(in crate::session) fn import(&mut self, ExportedSettings { values, start, identity }: ExportedSettings) {
        values.keys().for_each(|name| self.note_spelling(name));
        (self.values, self.start, self.identity) = (values.into_iter().collect(), start.into_iter().collect(), identity.into());
        self.changed();
    }
}
