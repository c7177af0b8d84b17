//! A session's settings on their way to or from the proxy of a forwarded call.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Settings;
use super::identity::ExportedIdentity;

/// The settings of a session outside of transactions.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::session) struct ExportedSettings {
    values: BTreeMap<String, String>,
    start: BTreeMap<String, String>,
    identity: ExportedIdentity,
}

impl Settings {
    pub(in crate::session) fn export(&self) -> ExportedSettings {
        ExportedSettings { values: (*self.values).clone(), start: (*self.start).clone(), identity: self.identity.export() }
    }

    pub(in crate::session) fn import(&mut self, ExportedSettings { values, start, identity }: ExportedSettings) {
        (self.values, self.start, self.identity) = (Arc::new(values), Arc::new(start), identity.into());
        self.changed();
    }
}
