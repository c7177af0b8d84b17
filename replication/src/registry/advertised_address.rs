//! Checks that other nodes can reach this one at the address that it advertises.
//!
//! A node with a wrong address still reaches the others and gets their answers, so it serves. But it receives nothing that they send by themselves.

use futures::future::join_all;

use super::records::{Answer, Call, Question};
use super::{Registry, RegistryError};
use crate::transport::TransportError;

/// Peers that one check asks.
const ASKED_PEERS_MAX: usize = 3;

impl Registry {
    /// Says what is wrong with the advertised address, if this node hears no member and the address looks like the cause. A peer that has just started
    /// looks the same for a moment, so the caller should ask twice.
    pub async fn check_advertised_address(&self) -> Option<String> {
        if self.hears_a_member() {
            return None;
        }
        let (us, own, call) = (self.identity.get()?, &self.addresses.rpc, Call::of(Question::Nodes));
        let peers: Vec<String> = {
            let table = self.table.lock();
            let others = table.records().filter(|record| record.id != us.node && !record.removed);
            others.take(ASKED_PEERS_MAX).map(|record| record.addresses.rpc.clone()).collect()
        };
        let answers = join_all(peers.iter().map(|address| self.ask(address, &call))).await;
        let peer_answers = answers.iter().any(|answer| matches!(answer, Ok(Answer::Nodes { cluster, .. }) if *cluster == us.cluster));
        if peer_answers && !self.hears_a_member() {
            return Some(format!("other nodes answer this node, but do not reach it at its advertised address {own}"));
        }
        match self.ask(own, &call).await {
            Err(RegistryError::Peer { error: TransportError::Unreachable(_) | TransportError::NoAnswer(_), .. }) => {
                Some(format!("this node hears no other node, and does not reach itself at its advertised address {own}"))
            }
            _ => None,
        }
    }
}
