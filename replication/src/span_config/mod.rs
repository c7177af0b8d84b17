//! What tables want of the ranges that hold their rows: places of replicas and leases, size, timestamps closed ahead.
//!
//! ```text
//!   0x02 ‖ 's' ‖ start key   → SpanConfig (postcard, and what was added later behind it)
//! ```
//! Schema changes write these rows in their own transaction, so a table and its wishes change at one moment. The spans do not overlap. What none covers
//! has the default zone, whose row has an empty start key ([`default_zone_key`]). Leaseholders read them ([`Wishes`]), split ranges at their borders, and place replicas and leases accordingly.
//! Rows are written once the cluster is at `Version::NEGOTIATED`: older nodes do not know them and would place by other rules.
//!
//! **What cannot be met.** A share of [`SpanConfig::placed`] for *every* replica is a ban on all other places. If too few nodes meet it, there are fewer
//! replicas, and none elsewhere. Everything else is met as far as nodes allow and never costs a replica: if five voters are wanted in a region with two
//! nodes, two stand there and the others elsewhere.

pub mod borders;
mod effective;
mod local_reads;
mod wishes;

use std::fmt;

use bytes::Bytes;
use meridian_storage::key::{CLUSTER_PREFIX, TABLE_PREFIX};
use meridian_storage::{Key, Span, Version, grown};
use serde::{Deserialize, Serialize};

pub use self::local_reads::{Closing, LocalReads, chosen_key, chosen_rows};
pub use self::wishes::Wishes;
use crate::locality::Locality;

/// The end of the system data, which every statement depends on: range addressing, cluster state, the catalog and sequences.
pub const SYSTEM_END: &[u8] = &[TABLE_PREFIX, 0, 0, 0, 2];

/// Whether `key` is system data.
pub(crate) fn is_system_key(key: &[u8]) -> bool {
    key < SYSTEM_END
}

/// Whether replicas are wanted where a tier of the locality has a value, or must not be there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Demanded {
    /// Only there.
    Required,
    /// Never there.
    Prohibited,
}

/// A condition on a node's locality, such as `+region=eu-west`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Constraint {
    /// Required or prohibited.
    pub demanded: Demanded,
    /// The tier: `region`, `zone`, or an attribute of the node.
    pub tier: String,
    /// Its value.
    pub value: String,
}

impl Constraint {
    /// `+region=NAME`.
    pub fn region(name: &str) -> Self {
        Constraint { demanded: Demanded::Required, tier: "region".to_owned(), value: name.to_owned() }
    }

    /// Whether a node in `locality` is as wanted.
    pub fn admits(&self, locality: &Locality) -> bool {
        (locality.tier(&self.tier) == Some(self.value.as_str())) == (self.demanded == Demanded::Required)
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.demanded == Demanded::Required { '+' } else { '-' };
        write!(f, "{sign}{}={}", self.tier, self.value)
    }
}

/// A number of replicas, on nodes that meet all of `constraints`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Share {
    /// How many; 0: every replica (in [`SpanConfig::placed`] a ban, see above).
    pub replicas: u32,
    /// What their nodes must meet.
    pub constraints: Vec<Constraint>,
}

/// What is wanted of the ranges of one span. Numbers that are 0 and lists that are empty leave the choice to the cluster's own defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SpanConfig {
    /// Where the span ends (exclusive).
    pub end: Vec<u8>,
    /// Voters of a range.
    pub voters: u32,
    /// Replicas of a range, voters and others together.
    pub replicas: u32,
    /// Where replicas stand, voters and others alike.
    pub placed: Vec<Share>,
    /// Where voters stand.
    pub voters_placed: Vec<Share>,
    /// Where the lease is, the best first: it goes to the first of these that a live voter meets.
    pub leases: Vec<Vec<Constraint>>,
    /// Whether timestamps are closed ahead of the present while other nodes read (`GLOBAL`, `global_reads`). Such a span has no home: its
    /// readers send no fragments or calls to its leaseholder.
    pub closed_ahead: bool,
    /// Size in MiB at which a range is split.
    pub range_mib: u32,
    /// Seconds that old versions are to be kept. Stored for those who set it; nothing follows this number. `--gc-ttl` is one time for all tables, since reads
    /// in the past, protections and the collectors of all nodes rest on it without asking each other.
    pub versions_kept: u32,
    /// The setting of the span's database. It is stored behind the other fields.
    #[serde(skip)]
    pub local_reads: LocalReads,
    /// For [`LocalReads::Auto`]: whether the span is one region's part of a table by row. It is stored behind the other fields too.
    #[serde(skip)]
    pub is_by_row: bool,
    /// Whether [`LocalReads::Auto`] has chosen to close timestamps ahead here. That is stored in a row of its own ([`chosen_key`]).
    #[serde(skip)]
    pub is_chosen: bool,
}

/// The numbers of the fields behind a stored [`SpanConfig`].
const LOCAL_READS_FIELD: u32 = 1;
const BY_ROW_FIELD: u32 = 2;

impl SpanConfig {
    /// As it stands in its row.
    pub fn to_stored(&self) -> Bytes {
        // Plain data into memory: postcard fails only on sequences of unknown length.
        let Ok(mut writer) = grown::Writer::new(self, Version::NEWEST) else { return Bytes::new() };
        // SQL refuses the setting below that version.
        _ = writer.field(Version::LOCAL_READS, LOCAL_READS_FIELD, &self.local_reads);
        _ = writer.field(Version::LOCAL_READS, BY_ROW_FIELD, &self.is_by_row);
        writer.finish().into()
    }

    /// Reads a row. `Err` says what is wrong with the bytes.
    pub fn from_stored(bytes: &[u8]) -> Result<Self, String> {
        let read = |(config, mut fields): (SpanConfig, grown::Fields)| {
            Ok(SpanConfig { local_reads: fields.take(LOCAL_READS_FIELD)?, is_by_row: fields.take(BY_ROW_FIELD)?, ..config })
        };
        grown::read(bytes).and_then(read).map_err(|error| error.to_string())
    }

    /// Fills in what this leaves open from the `default` zone. The two counts come together, and so do the three kinds of places.
    pub fn inherit(&mut self, default: &SpanConfig) {
        if (self.voters, self.replicas) == (0, 0) {
            self.voters = if default.voters == 0 { default.replicas } else { default.voters };
            self.replicas = default.replicas.max(self.voters);
        }
        if self.placed.is_empty() && self.voters_placed.is_empty() && self.leases.is_empty() {
            (self.placed, self.voters_placed, self.leases) =
                (default.placed.clone(), default.voters_placed.clone(), default.leases.clone());
        }
        if self.range_mib == 0 {
            self.range_mib = default.range_mib;
        }
    }

    /// Whether a replica may be there at all.
    pub fn allows(&self, place: &Locality) -> bool {
        self.bans().all(|constraint| constraint.admits(place))
    }

    /// The constraints that every replica must meet. A span that has any is *confined*.
    pub fn bans(&self) -> impl Iterator<Item = &Constraint> {
        self.placed.iter().filter(|share| share.replicas == 0).flat_map(|share| &share.constraints)
    }

    /// Whether `other` wants the same of its ranges, so that no border is needed between the two.
    pub(crate) fn wants_as(&self, other: &SpanConfig) -> bool {
        let SpanConfig {
            end: _,
            voters,
            replicas,
            placed,
            voters_placed,
            leases,
            closed_ahead,
            range_mib,
            versions_kept,
            local_reads,
            is_chosen,
            is_by_row: _,
        } = self;
        (*voters, *replicas, *closed_ahead) == (other.voters, other.replicas, other.closed_ahead)
            && (*local_reads, *is_chosen) == (other.local_reads, other.is_chosen)
            && (*range_mib, *versions_kept) == (other.range_mib, other.versions_kept)
            && (placed, voters_placed, leases) == (&other.placed, &other.voters_placed, &other.leases)
    }
}

/// Where the wishes for the span that begins at `start` are kept.
pub fn span_config_key(start: &[u8]) -> Key {
    Bytes::from([&[CLUSTER_PREFIX, b's'][..], start].concat())
}

/// Where the default zone is kept, from cluster version 10. Its `end` is empty, and with `voters` 0 all its replicas vote.
pub fn default_zone_key() -> Key {
    span_config_key(&[])
}

/// Where all of them are.
pub fn span_config_rows() -> Span {
    Span::prefix(vec![CLUSTER_PREFIX, b's'])
}
