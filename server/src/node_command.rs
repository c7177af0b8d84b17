//! `meridian node`: the nodes of a cluster, listed, drained before a stop, and taken out for good.
//!
//! The commands only say what is wanted, at any node, and then look how far it is. Whoever breaks one off stops looking, not the work; the same command takes it up again.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use meridian_replication::api::NodeId;
use meridian_replication::registry::RegistryError;
use meridian_replication::registry::{Duty, Health, Member, Order, manage};
use meridian_replication::transport::TransportError;
use meridian_replication::transport::grpc::GrpcTransport;
use tokio::time::Instant;

use crate::upgrade::Asked;

/// Between two looks at how far nodes are.
const LOOK: Duration = Duration::from_secs(1);
/// A node that is asked may fail to answer for so long before the command gives up.
const SILENCE_LIMIT: Duration = Duration::from_secs(60);
/// An unanswered first order is repeated this long: just after a node has died, the asked node waits for leases to move.
const FIRST_ANSWER_LIMIT: Duration = Duration::from_secs(15);

/// What can be done with nodes.
#[derive(clap::Subcommand, Debug)]
pub(crate) enum NodeCommand {
    /// Lists the nodes with their locality, status and replicas. Without a majority, it shows what the contacted node knows.
    List {
        #[command(flatten)]
        asked: Asked,
        /// Includes decommissioned nodes.
        #[arg(long)]
        all: bool,
    },
    /// Moves a node's leases to other nodes and disconnects its clients, as a shutdown does (--drain-time). The node keeps its replicas,
    /// and serves again after a restart. Refused if a range would lose its majority because another node is down.
    Drain {
        #[command(flatten)]
        asked: Asked,
        /// Node ID.
        #[arg(required = true)]
        node: u32,
    },
    /// Removes nodes from the cluster permanently: moves their replicas to other nodes, then stops their processes. Waits until that is
    /// done.
    Decommission {
        #[command(flatten)]
        asked: Asked,
        /// Node IDs.
        #[arg(required = true)]
        nodes: Vec<u32>,
    },
    /// Cancels a decommission.
    Recommission {
        #[command(flatten)]
        asked: Asked,
        /// Node IDs.
        #[arg(required = true)]
        nodes: Vec<u32>,
    },
    /// Shows which losses of nodes, zones and regions the cluster survives now, and names the weakest table.
    Survival(Asked),
}

/// Carries out a command.
pub(crate) async fn run(command: NodeCommand) -> Result<()> {
    let ids = |nodes: Vec<u32>| nodes.into_iter().map(NodeId).collect::<Vec<_>>();
    let (asked, order, nodes) = match command {
        NodeCommand::List { asked, all } => {
            let members = Asking::begin(&asked).await?.once(None, &[]).await?;
            print!("{}", list(members.iter().filter(|member| all || !member.removed)));
            return Ok(());
        }
        NodeCommand::Survival(asked) => return crate::survival::print(&asked).await,
        NodeCommand::Drain { asked, node } => (asked, Order::Drain, ids(vec![node])),
        NodeCommand::Decommission { asked, nodes } => (asked, Order::Leave, ids(nodes)),
        NodeCommand::Recommission { asked, nodes } => (asked, Order::Stay, ids(nodes)),
    };
    let asking = Asking::begin(&asked).await?;
    asking.until_done(order, &nodes).await
}

fn is_unanswered(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(RegistryError::Peer { error: TransportError::NoAnswer(_), .. }))
}

/// The way to the node that is asked.
struct Asking<'a> {
    host: &'a str,
    transport: std::sync::Arc<GrpcTransport>,
    tasks: meridian_clock::TaskGroup,
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.tasks.abort_all();
    }
}

impl<'a> Asking<'a> {
    async fn begin(asked: &'a Asked) -> Result<Self> {
        let (transport, tasks) = crate::init::client(asked.certs_dir.as_deref().map(crate::serve::tls_paths)).await?;
        Ok(Asking { host: &asked.host, transport, tasks })
    }

    async fn once(&self, order: Option<Order>, nodes: &[NodeId]) -> Result<Vec<Member>> {
        manage(&*self.transport, self.host, order, nodes.to_vec()).await.with_context(|| format!("asking {}", self.host))
    }

    /// Gives an order again and again until it is carried out, and says how far it is.
    async fn until_done(&self, order: Order, nodes: &[NodeId]) -> Result<()> {
        let (mut said, mut heard) = (vec![String::new(); nodes.len()], None);
        let began = Instant::now();
        loop {
            // Somebody may have thought better of it meanwhile.
            if order == Order::Leave
                && heard.is_some()
                && let Ok(members) = self.once(None, &[]).await
                && let Some(stays) = members.iter().find(|m| nodes.contains(&m.id) && !m.removed && m.duty == Duty::Serving)
            {
                bail!("{} was told to stay, and is not taken out", stays.id);
            }
            let members = match (self.once(Some(order), nodes).await, heard) {
                (Ok(members), _) => members,
                // The first answer is the one that refuses; later the node that is asked may be away for a moment.
                (Err(error), Some(at)) if Instant::now().saturating_duration_since(at) < SILENCE_LIMIT => {
                    tracing::debug!("{error:#}");
                    tokio::time::sleep(LOOK).await;
                    continue;
                }
                (Err(error), None) if is_unanswered(&error) && began.elapsed() < FIRST_ANSWER_LIMIT => {
                    tokio::time::sleep(LOOK).await;
                    continue;
                }
                (Err(error), _) => return Err(error),
            };
            heard = Some(Instant::now());
            let mut done = true;
            for (node, said) in nodes.iter().zip(&mut said) {
                let Some(member) = members.iter().find(|member| member.id == *node) else { bail!("{node} is not in the cluster") };
                let (is_done, words) = progress(order, member);
                done &= is_done;
                if *said != words {
                    println!("{node}: {words}");
                    *said = words;
                }
            }
            if done {
                return Ok(());
            }
            tokio::time::sleep(LOOK).await;
        }
    }
}

/// Whether a node has done what it was told, and how far it is.
fn progress(order: Order, member: &Member) -> (bool, String) {
    match order {
        Order::Drain if member.duty == Duty::Drained => (true, "drained; stop its process now".into()),
        Order::Drain => (false, format!("draining, {} leases left", member.leases)),
        Order::Leave if member.removed => (true, "out of the cluster; its process ends, and its data directory can be deleted".into()),
        Order::Leave => (false, format!("leaving, {} ranges left", member.left.unwrap_or(member.replicas))),
        Order::Stay => (member.duty == Duty::Serving, member.duty.word().into()),
    }
}

/// A line a node, in columns.
fn list<'a>(members: impl Iterator<Item = &'a Member>) -> String {
    let heads = ["id", "address", "locality", "version", "state", "ranges", "leases", "requests/s"].map(str::to_owned);
    let mut rows = vec![heads];
    rows.extend(members.map(|member| {
        let locality: Vec<String> = member.locality.0.iter().map(|(tier, value)| format!("{tier}={value}")).collect();
        [
            member.id.0.to_string(),
            member.addresses.rpc.clone(),
            if locality.is_empty() { "-".into() } else { locality.join(",") },
            member.speaks.to_string(),
            state(member),
            member.replicas.to_string(),
            member.leases.to_string(),
            member.requests.to_string(),
        ]
    }));
    let widths: Vec<usize> =
        (0..rows[0].len()).map(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0)).collect();
    let line = |row: &[String; 8]| {
        let cells: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        format!("{}\n", cells.join("  ").trim_end())
    };
    rows.iter().map(line).collect()
}

fn state(member: &Member) -> String {
    let health = match member.health {
        _ if member.removed => return "removed".into(),
        Health::Live => "live",
        Health::Suspect => "silent",
        Health::Dead => "dead",
    };
    if member.duty == Duty::Serving { health.into() } else { format!("{health}, {}", member.duty.word()) }
}

#[cfg(test)]
mod tests {
    use meridian_replication::api::Locality;
    use meridian_replication::registry::Addresses;
    use meridian_storage::Version;

    use super::*;

    fn member(id: u32, health: Health, duty: Duty) -> Member {
        let addresses = Addresses { rpc: format!("host{id}:26357"), ..Addresses::default() };
        let locality = Locality(vec![("region".into(), "eu".into()), ("zone".into(), "b".into())]);
        let (speaks, removed, left) = (Version(7), false, None);
        Member { id: NodeId(id), addresses, locality, speaks, health, duty, removed, replicas: 12, leases: 4, requests: 310, left }
    }

    #[test]
    fn an_operator_reads_how_nodes_do() {
        let members = [member(1, Health::Live, Duty::Serving), member(12, Health::Suspect, Duty::Leaving)];
        let text = "id  address       locality          version  state            ranges  leases  requests/s\n\
                    1   host1:26357   region=eu,zone=b  7        live             12      4       310\n\
                    12  host12:26357  region=eu,zone=b  7        silent, leaving  12      4       310\n";
        assert_eq!(list(members.iter()), text);
    }

    #[test]
    fn an_operator_reads_how_far_it_is() {
        let leaving = Member { left: Some(3), ..member(4, Health::Live, Duty::Leaving) };
        assert_eq!(progress(Order::Leave, &leaving), (false, "leaving, 3 ranges left".into()));
        assert!(progress(Order::Leave, &Member { removed: true, ..leaving }).0);
        assert_eq!(progress(Order::Drain, &member(4, Health::Live, Duty::Draining)), (false, "draining, 4 leases left".into()));
        assert!(progress(Order::Drain, &member(4, Health::Live, Duty::Drained)).0);
        assert!(progress(Order::Stay, &member(4, Health::Live, Duty::Serving)).0);
    }
}
