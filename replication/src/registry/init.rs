//! `meridian init`, at the node that is told.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_storage::Space;
use tokio::time::Instant;

use super::founding::{Reply, Verdict};
use super::records::{Answer, Call, Claim, Question};
use super::{CALL_DEADLINE, Identity, Registry, RegistryError, decode};
use crate::api::SystemError;
use crate::transport::{Service, Transport, TransportError};

/// Set, in `Space::Meta`, in a store that took the place of a damaged one. An empty cluster must not be founded beside what can still be saved.
pub const SET_ASIDE_META_KEY: &[u8] = &[0x11];
/// A join address must answer a founder within this.
const ASK_LIMIT: Duration = Duration::from_millis(1500);
/// How long `init` waits for this node to be let into the cluster that was there; whoever called asks again.
const JOIN_PATIENCE: Duration = Duration::from_secs(2);
/// Between two looks at whether it has been.
const JOIN_POLL: Duration = Duration::from_millis(20);

/// What `init` came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Initialised {
    /// The node founded the cluster.
    Founded(Identity),
    /// There was a cluster, or another node founded it just now, and the node joined it.
    Joined(Identity),
    /// The node was a member already.
    Member(Identity),
}

/// Tells the node that listens at `address` to found the cluster: `meridian init`. `alone`: although most of its join addresses do not answer.
pub async fn init(transport: &dyn Transport, address: &str, alone: bool) -> Result<Initialised, RegistryError> {
    let failed = |error| RegistryError::Peer { address: address.into(), error };
    let call = Call { alone: Some(alone), ..Call::of(Question::Init) };
    let answer = transport.call_address(address, Service::Registry, call.encode(), CALL_DEADLINE).await.map_err(failed)?;
    match decode(&answer).map_err(SystemError)? {
        Answer::Founded(identity) => Ok(Initialised::Founded(identity)),
        Answer::Member { identity, joined_now: true } => Ok(Initialised::Joined(identity)),
        Answer::Member { identity, joined_now: false } => Ok(Initialised::Member(identity)),
        other => Err(SystemError(format!("unexpected answer: {other:?}")).into()),
    }
}

impl Registry {
    /// Founds the cluster here unless there is one. `alone`: as in [`Call`].
    pub(super) async fn init(self: &Arc<Self>, alone: Option<bool>) -> Result<Answer, String> {
        let member = |identity: Identity, joined_now| match alone {
            Some(_) => Ok(Answer::Member { identity, joined_now }),
            // The caller knows no other answer than that it was founded.
            None => Err(format!("this node is {} of a cluster already", identity.node)),
        };
        if let Some(identity) = self.identity.get() {
            return member(*identity, false);
        }
        let address = match self.try_to_found(alone.unwrap_or(false)).await? {
            Ok(identity) => return Ok(Answer::Founded(identity)),
            Err(address) => address,
        };
        tracing::info!(address, "nothing is founded: there is a cluster, or one is being founded, and this node joins it");
        let deadline = Instant::now() + JOIN_PATIENCE;
        loop {
            if let Some(identity) = self.identity.get() {
                return member(*identity, true);
            }
            if Instant::now() >= deadline {
                return Err(format!(
                    "there is a cluster at {address}, or one is being founded there, and this node has not been let in yet. If that node is gone and founded none: \
                     `meridian init --alone`"
                ));
            }
            tokio::time::sleep(JOIN_POLL).await;
        }
    }

    /// One round of [`super::founding`]: the new identity, or where there is a cluster.
    async fn try_to_found(self: &Arc<Self>, alone: bool) -> Result<Result<Identity, String>, String> {
        if self.engine.get(Space::Meta, SET_ASIDE_META_KEY).map_err(|error| error.to_string())?.is_some() {
            return Err(format!(
                "{SET_ASIDE}, and its damaged store was put aside: it founds no other one. See `meridian store accept-loss`; to begin anew, remove the directories \
                 damaged-* and start it again"
            ));
        }
        let began = Instant::now();
        let claim = match self.founding.lock().claim(alone) {
            Ok(claim) => claim,
            Err(rival) => return Ok(Err(rival)),
        };
        let mut replies = join_all(self.others().into_iter().map(|address| self.canvass(address, &claim))).await;
        if alone {
            // The process that has their votes may be none of the join addresses, or one of them under another name.
            let rival = |(_, reply): &(String, Reply)| match reply {
                Reply::Vote { rival, .. } => rival.clone(),
                _ => None,
            };
            let mut rivals: BTreeSet<String> = replies.iter().filter_map(rival).collect();
            rivals.retain(|rival| replies.iter().all(|(asked, _)| asked != rival));
            replies.extend(join_all(rivals.into_iter().map(|address| self.canvass(address, &claim))).await);
        }
        let mut founding = self.founding.lock();
        match founding.conclude(&replies, alone, began, Instant::now()) {
            Verdict::Found => self.found().map(Ok),
            Verdict::Elsewhere(address) => Ok(Err(address)),
            Verdict::TooFew(silent) => {
                let why = format!(
                    "nothing is founded: more than half of the nodes must answer, since there may be a cluster already, and there is no answer from {}. Start \
                     them, or, if there is certainly no cluster, use `meridian init --alone`",
                    silent.join(", ")
                );
                tracing::warn!("{why}");
                Err(why)
            }
        }
    }

    async fn canvass(&self, address: String, claim: &Claim) -> (String, Reply) {
        let call = Call { claim: Some(claim.clone()), ..Call::of(Question::Nodes) };
        let reply = match tokio::time::timeout(ASK_LIMIT, self.ask(&address, &call)).await {
            Ok(Ok(Answer::Nodes { .. })) => Reply::Member,
            Ok(Ok(Answer::Vote { voter, rival })) => Reply::Vote { voter: Some(voter), rival },
            // How a node without a cluster answers whose binary has no votes.
            Ok(Err(error)) if error.is_no_cluster() => Reply::Vote { voter: None, rival: None },
            Ok(Ok(other)) => Reply::Silent(format!("unexpected answer: {other:?}")),
            Ok(Err(RegistryError::Peer { error, .. })) => Reply::Silent(error.to_string()),
            Ok(Err(error)) => Reply::Silent(error.to_string()),
            Err(_) => Reply::Silent("no answer".into()),
        };
        (address, reply)
    }
}

/// How the refusal of a node begins beside whose store a damaged one lies.
const SET_ASIDE: &str = "this node was a member of a cluster";

impl RegistryError {
    /// Whether it is no use to ask for `init` again before somebody has done something about the node.
    pub fn is_final(&self) -> bool {
        self.refusal_begins(SET_ASIDE) || self.wants_tls()
    }

    /// Whether the node that was asked takes only TLS, and was asked without.
    pub fn wants_tls(&self) -> bool {
        matches!(self, RegistryError::Peer { error: TransportError::Refused(_, why), .. } if why.contains("it wants TLS"))
    }

    /// Whether the node that was asked has no cluster.
    pub(super) fn is_no_cluster(&self) -> bool {
        self.refusal_begins(NO_CLUSTER)
    }

    fn refusal_begins(&self, words: &str) -> bool {
        matches!(self, RegistryError::Peer { error: TransportError::Refused(_, why), .. } if why.starts_with(words))
    }
}

/// How the refusal of a node begins that has no cluster yet.
pub(super) const NO_CLUSTER: &str = "this node is in no cluster yet";
