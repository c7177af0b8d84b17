//! `meridian upgrade`: how far the upgrade of a cluster is, and its end.

use std::fmt::Write;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use meridian_replication::api::NodeId;
use meridian_replication::registry::{self, UpgradeStatus};

/// What `upgrade` can do.
#[derive(clap::Subcommand, Debug)]
pub(crate) enum UpgradeCommand {
    /// Shows the cluster's active version, and what blocks the next one.
    Status(Asked),
    /// Activates the features of the newer release. After that, no node can be downgraded.
    Finish {
        #[command(flatten)]
        asked: Asked,
        /// Removes these permanently lost nodes from the cluster: node IDs, comma-separated.
        #[arg(long, value_delimiter = ',')]
        without: Vec<u32>,
    },
}

/// The node that is asked.
#[derive(clap::Args, Debug)]
pub(crate) struct Asked {
    /// Node-to-node address of any node.
    #[arg(long)]
    pub host: String,
    /// For a secure cluster: a directory with ca.crt and any node's node.crt and node.key. The root user's certificate is not enough.
    #[arg(long)]
    pub certs_dir: Option<PathBuf>,
}

/// Carries out a command.
pub(crate) async fn run(command: UpgradeCommand) -> Result<()> {
    let (asked, finish, without) = match command {
        UpgradeCommand::Status(asked) => (asked, false, vec![]),
        UpgradeCommand::Finish { asked, without } => (asked, true, without.into_iter().map(NodeId).collect()),
    };
    let (transport, tasks) = crate::init::client(asked.certs_dir.as_deref().map(crate::serve::tls_paths)).await?;
    let outcome = registry::upgrade(&*transport, &asked.host, finish, without).await;
    tasks.abort_all();
    let status = outcome.with_context(|| format!("asking {}", asked.host))?;
    print!("{}", describe(&status));
    if finish && status.next.is_some() {
        bail!("the upgrade cannot be finished yet");
    }
    Ok(())
}

fn describe(status: &UpgradeStatus) -> String {
    let mut text = format!("cluster version {}\n", status.active);
    for (node, speaks, live) in &status.nodes {
        let _ = writeln!(text, "  {node}  speaks up to {speaks}{}", if *live { "" } else { "  (down)" });
    }
    let Some(next) = status.next else { return text + "nothing to finish\n" };
    if status.held_back.is_empty() {
        let left = status.rises_after_secs.saturating_sub(status.ready_secs);
        let _ = writeln!(
            text,
            "rises to {next} in {left} s, or with `meridian upgrade finish`; until then every node can go back to a binary of this version"
        );
    } else {
        let _ = writeln!(text, "does not rise to {next} yet:");
        status.held_back.iter().for_each(|why| _ = writeln!(text, "  {why}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use meridian_storage::Version;

    use super::*;

    #[test]
    fn an_operator_reads_what_is_missing() {
        let status = UpgradeStatus {
            active: Version(6),
            next: Some(Version(7)),
            held_back: vec!["n2 runs a binary that speaks version 6 and no newer one".into()],
            ready_secs: 0,
            rises_after_secs: 3600,
            nodes: vec![(NodeId(1), Version(7), true), (NodeId(2), Version(6), false)],
        };
        let text = "cluster version 6\n  n1  speaks up to 7\n  n2  speaks up to 6  (down)\ndoes not rise to 7 yet:\n  n2 runs a binary that speaks version 6 \
                    and no newer one\n";
        assert_eq!(describe(&status), text);
        let ready = describe(&UpgradeStatus { held_back: vec![], ready_secs: 600, ..status.clone() });
        assert!(
            ready.ends_with(
                "rises to 7 in 3000 s, or with `meridian upgrade finish`; until then every node can go back to a binary of this version\n"
            ),
            "{ready}"
        );
        assert!(describe(&UpgradeStatus { next: None, ..status }).ends_with("nothing to finish\n"));
    }
}
