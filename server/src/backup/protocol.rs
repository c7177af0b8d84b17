//! Requests and answers on a SQL connection, which provides authentication and TLS.
//!
//! A request is a simple query of [`PREFIX`] and JSON. The answer is rows of two text columns, a kind and a line, which are sent as they arise.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use serde::{Deserialize, Serialize};

/// No SQL statement begins with this.
pub(crate) const PREFIX: &str = "MERIDIAN_BACKUP ";
/// The kind of a line about progress. It is sent every second, which also shows whether the client is still there.
pub(super) const PROGRESS: &str = "progress";
/// The kind of a line of the result.
pub(super) const OUTPUT: &str = "output";

/// URLs by region.
pub(super) type RegionalTargets = BTreeMap<String, String>;

/// The one database that a restore brings into a running cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct DatabaseChoice {
    pub name: String,
    pub new_name: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Request {
    Create {
        target: String,
        regional_targets: RegionalTargets,
        is_incremental: bool,
        // Nodes of earlier releases refuse a request that has this field.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allows_unencrypted: bool,
    },
    List {
        target: String,
    },
    Verify {
        target: String,
    },
    RotateKey {
        target: String,
    },
    NewTimeline {
        target: String,
    },
    Restore {
        target: String,
        unix_micros: Option<i64>,
        database: Option<DatabaseChoice>,
        // Nodes of earlier releases refuse a request that has this field.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeline: Option<usize>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        ignores_placement: bool,
    },
    // Nodes of 1b254b77 need both periods. They refuse a request that omits one, and so reset nothing.
    StartArchive {
        target: String,
        regional_targets: RegionalTargets,
        full_every: Option<Duration>,
        retention: Option<Duration>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allows_unencrypted: bool,
    },
    StopArchive,
    ArchiveStatus,
}

impl Request {
    /// The command's name in the audit log, and its target.
    pub fn describe(&self) -> (&'static str, Option<&str>) {
        match self {
            Request::Create { target, .. } => ("backup create", Some(target)),
            Request::List { target } => ("backup list", Some(target)),
            Request::Verify { target } => ("backup verify", Some(target)),
            Request::RotateKey { target } => ("backup rotate-key", Some(target)),
            Request::NewTimeline { target } => ("backup new-timeline", Some(target)),
            Request::Restore { target, .. } => ("restore", Some(target)),
            Request::StartArchive { target, .. } => ("backup archive start", Some(target)),
            Request::StopArchive => ("backup archive stop", None),
            Request::ArchiveStatus => ("backup archive status", None),
        }
    }
}

/// Appends a DataRow message.
pub(super) fn put_line(output: &mut BytesMut, kind: &str, line: &str) {
    output.put_u8(b'D');
    output.put_u32((4 + 2 + 2 * 4 + kind.len() + line.len()) as u32);
    output.put_u16(2);
    for column in [kind, line] {
        output.put_u32(column.len() as u32);
        output.put_slice(column.as_bytes());
    }
}
