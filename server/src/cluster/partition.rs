//! `cluster partition` and `cluster heal`.

use std::io::ErrorKind;
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};

use super::state::{ClusterState, NodeEntry};
use super::wait;
use crate::serve::partition::{FLAG, POLL};

/// The file that all nodes of a cluster follow.
pub(crate) fn file(state: &ClusterState) -> PathBuf {
    state.dir.join("partition.txt")
}

/// Cuts the nodes that `names` give, by number or by region, off from all others. It replaces an earlier partition.
pub(crate) async fn partition(state: &ClusterState, names: &[String]) -> Result<()> {
    let is_named = |node: &NodeEntry, name: &String| node.region == *name || node.number.to_string() == *name;
    if let Some(name) = names.iter().find(|name| !state.nodes.iter().any(|node| is_named(node, name))) {
        bail!("\"{name}\" is neither a node nor a region of this cluster");
    }
    let (inside, outside): (Vec<&NodeEntry>, Vec<&NodeEntry>) =
        state.nodes.iter().partition(|node| names.iter().any(|name| is_named(node, name)));
    ensure!(!outside.is_empty(), "these are all nodes of the cluster: name those of one side");
    if let Some(node) = state.nodes.iter().find(|node| node.running() && !follows_file(node)) {
        bail!("an earlier release has started node {0}: run `meridian cluster restart {0}` first", node.number);
    }
    let (file, text) = (file(state), format!("{}\n{}\n", ids(&inside).await, ids(&outside).await));
    let unfinished = file.with_extension("new");
    std::fs::write(&unfinished, text)
        .and_then(|()| std::fs::rename(&unfinished, &file))
        .with_context(|| format!("writing {}", file.display()))?;
    tokio::time::sleep(2 * POLL).await;
    let numbers = |side: &[&NodeEntry]| side.iter().map(|node| node.number.to_string()).collect::<Vec<String>>().join(", ");
    println!("no message passes between the nodes {{{}}} and {{{}}}; clients still reach all", numbers(&inside), numbers(&outside));
    Ok(())
}

/// Ends the partition, if there is one.
pub(crate) async fn heal(state: &ClusterState) -> Result<()> {
    match std::fs::remove_file(file(state)) {
        Ok(()) => tokio::time::sleep(2 * POLL).await,
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("removing {}", file(state).display())),
    }
    Ok(())
}

fn follows_file(node: &NodeEntry) -> bool {
    std::fs::read(format!("/proc/{}/cmdline", node.pid)).is_ok_and(|arguments| String::from_utf8_lossy(&arguments).contains(FLAG))
}

/// A node that does not answer is taken to have its number as its id.
async fn ids(nodes: &[&NodeEntry]) -> String {
    let mut ids = Vec::new();
    for node in nodes {
        ids.push(wait::id(node).await.unwrap_or(node.number as u64).to_string());
    }
    ids.join(" ")
}
