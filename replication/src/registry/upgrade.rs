//! The rise of the cluster's active version ([`meridian_storage::version`]).
//!
//! ```text
//!   0x02 ‖ 'v' in ranges   ── compare-and-set by whoever first sees that nothing holds it back ──►  the cluster has risen
//!        │ read at every refresh                      │ every frame between nodes says the version that its sender knows
//!        ▼                                            ▼
//!   noted in the node's store, then written in      noted likewise, before anything in the frame is looked at
//! ```
//! The next version comes when every member that was not removed is live and speaks it, and has been and done so for `--finish-upgrade-after`. It comes
//! at once when an operator says so (`meridian upgrade finish`). A node that is down holds it back, since nobody knows with which binary it returns.
//!
//! Below [`Version::OLDEST_SERVED`] nodes serve no SQL, so the cluster rises to that version without the wait. It still needs every member: a node that
//! raised its store alone could not go back to its old binary, and its messages would raise its peers.
//!
//! **Why a node that has not heard of the rise is safe.** It writes the old forms, which everybody reads. It reads the new ones, since only a binary that
//! speaks the version is a member. Two dangers are left: it could pass a new form on to somebody who cannot read it, or drop what is new when it writes a
//! value back.
//! * **(U1)** A frame names a version that is at least that of every body in it: the name is read when the frame is made, after its bodies, and only
//!   rises.
//! * **(U2)** A node notes a version in its store, and then in memory, before it looks at what came in the frame that told it. So a node that holds a new
//!   form, in its log, in a snapshot or as the value of a catalog row that it has read, knows of the rise. Its store then refuses an older binary.
//! * **(U3)** Nothing goes out on a stream whose other end does not read the version that the frame names. Both sides refuse new streams there.
//!
//! So messages, log entries, snapshots, scan programs and catalog rows need no care of their own. A node that returns with an old binary just when the
//! version rises is turned away. What it has acknowledged is on its disk, and counts again when it comes with the new binary.

use std::time::Duration;

use meridian_storage::{ActiveVersion, Version};
use tokio::time::Instant;

use super::records::{Abilities, Answer, Call, NodeRecord, Question, UpgradeStatus, decode, encode, node_span, version_key};
use super::{CALL_DEADLINE, Health, RACES_MAX, Registry, RegistryError};
use crate::api::{NodeId, SystemError};
use crate::transport::{Service, Transport, TransportError};

/// Asks the node at `address` how far the upgrade of its cluster is. `finish`: raises the version if nothing holds it back. `without`: dead nodes that will not
/// return, and are removed.
pub async fn upgrade(transport: &dyn Transport, address: &str, finish: bool, without: Vec<NodeId>) -> Result<UpgradeStatus, RegistryError> {
    let failed = |error| RegistryError::Peer { address: address.into(), error };
    let call = Call::of(Question::Upgrade { finish, without }).encode();
    let answer = transport.call_address(address, Service::Registry, call, CALL_DEADLINE).await.map_err(|error| match error {
        TransportError::Refused(node, why) if why.starts_with("malformed registry record") => failed(TransportError::Refused(
            node,
            format!("the binary there knows no upgrades: it speaks version {} alone", Version::OLDEST),
        )),
        error => failed(error),
    })?;
    match decode(&answer).map_err(SystemError)? {
        Answer::Upgrade(status) => Ok(status),
        other => Err(SystemError(format!("unexpected answer: {other:?}")).into()),
    }
}

/// A node's record, and what its binary can do.
type Member = (NodeRecord, Abilities);

impl Registry {
    /// The version in which this node writes.
    pub fn version(&self) -> ActiveVersion {
        self.transport.version()
    }

    /// Takes over what the ranges say, or tells them: the founder of a cluster knows its version before there are ranges.
    pub(super) async fn settle_version(&self) -> Result<(), RegistryError> {
        let (kv, active) = (self.kv()?, self.version());
        for _ in 0..RACES_MAX {
            let stored = kv.get(version_key()).await?;
            let known = stored.as_deref().map_or(Ok(Version::OLDEST), decode).map_err(SystemError)?;
            if active.raise(known)? {
                tracing::info!(version = %known, "the cluster has risen to a new version");
            }
            if known >= active.get() || kv.compare_and_set(version_key(), stored, Some(encode(&active.get()))).await? {
                return Ok(());
            }
        }
        Err(SystemError("the active version keeps changing".into()).into())
    }

    /// Raises the version by itself when it is time.
    pub(super) async fn tend_upgrade(&self, members: &[Member]) -> Result<(), RegistryError> {
        if self.version().allows(Version::newest()) {
            return Ok(());
        }
        self.settle_version().await?;
        let status = self.upgrade_status(members);
        let Some(next) = status.next.filter(|_| status.held_back.is_empty()) else { return Ok(()) };
        if status.ready_secs >= status.rises_after_secs {
            self.rise(next).await
        } else if status.active < Version::OLDEST_SERVED {
            self.rise(next.min(Version::OLDEST_SERVED)).await
        } else {
            Ok(())
        }
    }

    /// What keeps the cluster from its next version. It reads the members' records, and so needs a majority.
    pub async fn upgrade_blockers(&self) -> Result<Vec<String>, RegistryError> {
        Ok(self.upgrade_status(&self.members().await?).held_back)
    }

    /// Answers [`upgrade`].
    pub(super) async fn answer_upgrade(&self, finish: bool, without: Vec<NodeId>) -> Result<UpgradeStatus, RegistryError> {
        for node in without {
            self.remove(node).await?;
        }
        self.settle_version().await?;
        let members = self.members().await?;
        let status = self.upgrade_status(&members);
        match status.next {
            Some(next) if finish && status.held_back.is_empty() => {
                self.rise(next).await?;
                Ok(self.upgrade_status(&members))
            }
            _ => Ok(status),
        }
    }

    async fn rise(&self, next: Version) -> Result<(), RegistryError> {
        let kv = self.kv()?;
        let stored = kv.get(version_key()).await?;
        let known = stored.as_deref().map_or(Ok(Version::OLDEST), decode).map_err(SystemError)?;
        if known < next && kv.compare_and_set(version_key(), stored, Some(encode(&next))).await? {
            tracing::info!(version = %next, "the cluster rises to a new version: nodes cannot go back to a binary that does not speak it");
        }
        self.settle_version().await
    }

    /// Every member's record and what its binary can do, as the ranges have them.
    pub(super) async fn members(&self) -> Result<Vec<Member>, RegistryError> {
        let mut members = Vec::new();
        for (_, value) in self.kv()?.scan(node_span()).await? {
            members.push(NodeRecord::from_stored(&value).map_err(SystemError)?);
        }
        Ok(members)
    }

    fn upgrade_status(&self, members: &[Member]) -> UpgradeStatus {
        let active = self.version().get();
        let members: Vec<&Member> = members.iter().filter(|(record, _)| !record.removed).collect();
        let speaks = |abilities: &Abilities| abilities.newest.unwrap_or(Version::OLDEST);
        // As far as all can go, and one step at least.
        let all_speak = members.iter().map(|(_, abilities)| speaks(abilities)).min().unwrap_or(active);
        let next = all_speak.max(Version(active.0 + 1)).max(Version::OLDEST_SERVED).min(Version::newest());
        let mut held_back = Vec::new();
        for (record, abilities) in members.iter().filter(|_| next > active) {
            let (node, live) = (record.id, self.health(record.id) == Health::Live);
            let remove = format!("remove it (`meridian upgrade finish --without {}`)", node.0);
            // Such a binary is refused, so its node looks down whether it runs or not.
            if speaks(abilities) < Version::OLDEST_SERVED && !live {
                held_back.push(format!("{node} has not started with the new binary; if it never will, {remove}"));
            } else if speaks(abilities) < next {
                held_back.push(format!("{node} runs a binary that speaks version {} and no newer one", speaks(abilities)));
            } else if !live {
                held_back.push(format!("{node} is down, and may return with its old binary; if it never will, {remove}"));
            }
        }
        let ttl = |member: &&Member| member.1.gc_ttl_ms;
        if let Some(first) = members.iter().find_map(ttl)
            && let Some((record, other)) = members.iter().find_map(|member| Some((&member.0, ttl(member).filter(|other| *other != first)?)))
            && next > active
        {
            let (node, first, other) = (record.id, Duration::from_millis(first), Duration::from_millis(other));
            held_back.push(format!("--gc-ttl must be the same on all nodes, and is {other:?} on {node} and {first:?} on others"));
        }
        let ready = {
            let (mut since, can_rise) = (self.ready_to_rise.lock(), held_back.is_empty() && next > active);
            *since = if can_rise { since.or_else(|| Some(Instant::now())) } else { None };
            since.map_or(Duration::ZERO, |since| since.elapsed())
        };
        UpgradeStatus {
            active,
            next: (next > active).then_some(next),
            held_back,
            ready_secs: ready.as_secs(),
            rises_after_secs: self.options.finish_upgrade_after.as_secs(),
            nodes: members
                .iter()
                .map(|(record, abilities)| (record.id, speaks(abilities), self.health(record.id) == Health::Live))
                .collect(),
        }
    }
}
