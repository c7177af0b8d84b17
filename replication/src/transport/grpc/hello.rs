//! What both sides say of themselves when they meet, and whether they can live together.
//!
//! A stream is opened, and a call at an address made, with metadata that both sides check, so that an address that now belongs to another node or
//! another cluster, a binary of a release that cannot follow, or a flag that must be the same on all nodes is noticed before anything is said:
//!
//! | key | who says it | |
//! |---|---|---|
//! | `meridian-version` | both | the active version of its cluster, as it knows it |
//! | `meridian-speaks` | both | `6-7`: the oldest and the newest version that it can live with |
//! | `meridian-cluster` | both | cluster id in hex, 0 if not known yet |
//! | `meridian-from` | both | its node id |
//! | `meridian-to` | the caller | the node it means |
//! | `meridian-class` | the caller | traffic class |
//! | `meridian-region-bin` | both | its region (for injected latency) |
//! | `meridian-gc-ttl-ms` | both | `--gc-ttl`, in milliseconds |
//!
//! Binaries that know no versions say `6` and nothing of what they speak. Every binary that does not speak [`Version::OLDEST_SERVED`] is refused. Such a
//! binary accepts a stream from this one, so the caller checks the answer too.

use std::time::Duration;

use meridian_storage::Version;
use tonic::metadata::{MetadataMap, MetadataValue};

use super::super::{OTHER_CLUSTER, TrafficClass};
use super::wire::{class, class_number};
use crate::api::NodeId;

/// The versions that a binary can live with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Speaks {
    pub oldest: Version,
    pub newest: Version,
}

impl Speaks {
    /// The versions of this process.
    pub fn ours() -> Self {
        Speaks { oldest: Version::OLDEST, newest: Version::newest() }
    }

    fn includes(self, version: Version) -> bool {
        self.oldest <= version && version <= self.newest
    }
}

/// What one side says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    pub cluster: u128,
    pub from: NodeId,
    pub to: Option<NodeId>,
    pub class: Option<TrafficClass>,
    pub region: String,
    pub active: Version,
    pub speaks: Speaks,
    /// `None`: it did not say, as binaries that know no versions and tools without data.
    pub gc_ttl: Option<Duration>,
}

impl Hello {
    pub fn write(&self, metadata: &mut MetadataMap) {
        let mut number = |key: &'static str, value: u32| metadata.insert(key, MetadataValue::from(value));
        number("meridian-version", self.active.0);
        number("meridian-from", self.from.0);
        self.to.map(|to| number("meridian-to", to.0));
        self.class.map(|class| number("meridian-class", class_number(class)));
        let mut text = |key: &'static str, value: String| value.parse().map(|value| metadata.insert(key, value)).is_ok();
        text("meridian-cluster", format!("{:x}", self.cluster));
        text("meridian-speaks", format!("{}-{}", self.speaks.oldest, self.speaks.newest));
        self.gc_ttl.map(|ttl| text("meridian-gc-ttl-ms", ttl.as_millis().to_string()));
        metadata.insert_bin("meridian-region-bin", MetadataValue::from_bytes(self.region.as_bytes()));
    }

    /// Reads what the other side wrote.
    pub fn read(metadata: &MetadataMap) -> Result<Self, String> {
        let text = |key: &'static str| metadata.get(key).and_then(|value| value.to_str().ok());
        let number = |key: &'static str| text(key).and_then(|value| value.parse::<u32>().ok());
        let active = Version(number("meridian-version").ok_or("not a Meridian node")?);
        let speaks = text("meridian-speaks").and_then(|range| {
            let (oldest, newest) = range.split_once('-')?;
            Some(Speaks { oldest: Version(oldest.parse().ok()?), newest: Version(newest.parse().ok()?) })
        });
        let cluster = text("meridian-cluster").and_then(|value| u128::from_str_radix(value, 16).ok()).ok_or("no cluster id")?;
        let from = NodeId(number("meridian-from").ok_or("no node id")?);
        let region = metadata.get_bin("meridian-region-bin").and_then(|value| value.to_bytes().ok()).unwrap_or_default();
        let region = String::from_utf8(region.to_vec()).map_err(|_| "its region is not UTF-8")?;
        Ok(Hello {
            cluster,
            from,
            to: number("meridian-to").map(NodeId),
            class: number("meridian-class").and_then(class),
            region,
            active,
            speaks: speaks.unwrap_or(Speaks { oldest: active, newest: active }),
            gc_ttl: text("meridian-gc-ttl-ms").and_then(|ms| ms.parse().ok()).map(Duration::from_millis),
        })
    }

    /// Why `caller` and `called` cannot live in one cluster, if they cannot: in words that both sides can show.
    pub(crate) fn objection(caller: &Hello, called: &Hello) -> Option<String> {
        let both_members = caller.cluster != 0 && called.cluster != 0;
        if both_members && caller.cluster != called.cluster {
            return Some(format!("{OTHER_CLUSTER}: the caller to {:032x}, the called node to {:032x}", caller.cluster, called.cluster));
        }
        let sides = [("the caller", caller, "the called node", called), ("the called node", called, "the caller", caller)];
        for (who, this, other_name, other) in sides {
            // A node without a cluster follows whatever it joins.
            if other.cluster != 0 && !this.speaks.includes(other.active) {
                let (active, Speaks { oldest, newest }) = (other.active, this.speaks);
                return Some(if newest < active {
                    format!(
                        "the cluster of {other_name} is at version {active}, and the binary of {who} speaks up to {newest}: start that node with a release \
                         that speaks version {active}"
                    )
                } else {
                    format!(
                        "the cluster of {other_name} is at version {active}, and the binary of {who} can live with {oldest} and newer: finish the upgrade of \
                         the cluster to a release in between first"
                    )
                });
            }
        }
        if let Some((who, old, ..)) = sides.into_iter().find(|(_, side, ..)| side.speaks.newest < Version::OLDEST_SERVED) {
            return Some(format!(
                "the binary of {who} speaks up to version {}, and the other one needs peers that speak version {}: stop all nodes and start them with \
                 the new release, or upgrade them one by one to release 1b254b77 first",
                old.speaks.newest,
                Version::OLDEST_SERVED
            ));
        }
        // Nodes that know no versions did not check this, and a cluster that has lived with it until now goes on until it rises.
        let tolerated = both_members && caller.active.min(called.active) == Version::OLDEST;
        match (caller.gc_ttl, called.gc_ttl) {
            (Some(one), Some(other)) if one != other && !tolerated => Some(format!(
                "--gc-ttl must be the same on all nodes of a cluster, and is {one:?} at the caller and {other:?} at the called node: start one of them with \
                 the other's"
            )),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(active: u32, oldest: u32, newest: u32) -> Hello {
        let speaks = Speaks { oldest: Version(oldest), newest: Version(newest) };
        Hello { cluster: 9, from: NodeId(3), to: None, class: None, region: String::new(), active: Version(active), speaks, gc_ttl: None }
    }

    #[test]
    fn what_is_said_is_what_is_read() {
        let hello = Hello {
            cluster: u128::MAX,
            to: Some(NodeId(4)),
            class: Some(TrafficClass::Bulk),
            region: "são-paulo".into(),
            gc_ttl: Some(Duration::from_secs(4 * 3600)),
            ..member(7, 6, 7)
        };
        let mut metadata = MetadataMap::new();
        hello.write(&mut metadata);
        assert_eq!(Hello::read(&metadata), Ok(hello));
        // What a binary that knows no versions says.
        for key in ["meridian-speaks", "meridian-gc-ttl-ms"] {
            metadata.remove(key);
        }
        metadata.insert("meridian-version", 6.into());
        let old = Hello::read(&metadata).unwrap();
        assert_eq!((old.active, old.speaks, old.gc_ttl), (Version(6), Speaks { oldest: Version(6), newest: Version(6) }, None));
    }

    #[test]
    fn neighbouring_releases_live_together_until_the_cluster_rises() {
        let objection = |a: &Hello, b: &Hello| (Hello::objection(a, b), Hello::objection(b, a));
        let old = member(10, 6, 10);
        assert_eq!(objection(&old, &member(10, 6, 11)), (None, None));
        assert_eq!(objection(&member(10, 6, 11), &member(11, 6, 11)), (None, None), "one that has not heard of the rise");
        let (there, back) = objection(&old, &member(11, 6, 11));
        assert!(
            there.unwrap().contains("binary of the caller speaks up to 10")
                && back.unwrap().contains("binary of the called node speaks up to 10")
        );
        // A release that has given up the old forms must wait until the cluster has, too.
        assert!(objection(&member(6, 6, 11), &member(6, 7, 12)).0.unwrap().contains("a release in between"));
        let waiting = Hello { cluster: 0, ..member(6, 6, 11) };
        assert_eq!(objection(&waiting, &member(11, 6, 11)), (None, None), "one that joins follows");
        assert!(objection(&Hello { cluster: 0, ..old }, &member(11, 6, 11)).0.is_some());
    }

    #[test]
    fn binaries_before_version_10_are_refused_at_their_own_cluster_version() {
        for version in 6..10 {
            let (old, new) = (member(version, 6, version), member(version, 6, 11));
            for why in [Hello::objection(&old, &new), Hello::objection(&new, &old)] {
                assert!(why.is_some_and(|why| why.contains("stop all nodes") && why.contains("1b254b77")), "{version}");
            }
            assert_eq!(Hello::objection(&member(version, 6, 10), &new), None, "an unfinished upgrade to 1b254b77");
        }
    }

    #[test]
    fn another_cluster_and_another_ttl_are_named() {
        let with = |hello: Hello, secs| Hello { gc_ttl: Some(Duration::from_secs(secs)), ..hello };
        let foreign = Hello { cluster: 8, ..member(7, 6, 11) };
        assert!(Hello::objection(&member(7, 6, 11), &foreign).unwrap().starts_with(OTHER_CLUSTER));
        let (one, other) = (with(member(7, 6, 11), 60), with(member(7, 6, 11), 90));
        assert!(Hello::objection(&one, &other).unwrap().contains("--gc-ttl"));
        assert_eq!(Hello::objection(&one, &one), None);
        assert_eq!(Hello::objection(&with(member(6, 6, 11), 60), &other.clone()), None, "not before the cluster has risen");
        assert!(
            Hello::objection(&Hello { cluster: 0, ..one }, &with(member(6, 6, 11), 90)).is_some(),
            "but nobody new comes in with another"
        );
        assert_eq!(Hello::objection(&member(7, 6, 11), &other), None, "unknown");
    }
}
