//! What `CONFIGURE ZONE USING` can say, and what becomes of it where zones lie within each other.

use meridian_txn::api::span_config::{Constraint, Demanded, Share, SpanConfig};
use serde::{Deserialize, Serialize};

use super::{Regions, Survival};
use crate::error::{Result, SqlError, SqlState};

/// Voters of a range that outlives a zone, and of one that outlives a region.
const VOTERS: u32 = 3;
const VOTERS_OVER_REGIONS: u32 = 5;
/// How many of the voters of a range that outlives a region stand at home. With those of the nearest other region they are the majority.
const VOTERS_AT_HOME: u32 = 2;
/// The least size at which ranges may be split.
const RANGE_MIB_MIN: u64 = 1;

/// Wishes of one object. What it leaves open is up to whatever is around it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// `num_replicas`
    pub replicas: Option<u32>,
    /// `num_voters`
    pub voters: Option<u32>,
    /// `constraints`
    pub constraints: Option<Vec<Share>>,
    /// `voter_constraints`
    pub voter_constraints: Option<Vec<Share>>,
    /// `lease_preferences`
    pub lease_preferences: Option<Vec<Vec<Constraint>>>,
    /// `range_max_bytes`, in MiB.
    pub range_mib: Option<u32>,
    /// `global_reads`
    pub global_reads: Option<bool>,
}

impl Zone {
    /// Whether nothing is said.
    pub fn is_empty(&self) -> bool {
        *self == Zone::default()
    }

    /// Lays it over what applies around the object.
    pub fn apply(&self, to: &mut SpanConfig) {
        fn set<T: Clone>(value: &Option<T>, to: &mut T) {
            if let Some(value) = value {
                to.clone_from(value);
            }
        }
        set(&self.replicas, &mut to.replicas);
        // If a zone names replicas and nobody has named voters, all replicas vote.
        set(&self.voters.or(self.replicas.filter(|_| to.voters == 0)), &mut to.voters);
        set(&self.constraints, &mut to.placed);
        set(&self.voter_constraints, &mut to.voters_placed);
        set(&self.lease_preferences, &mut to.leases);
        set(&self.range_mib, &mut to.range_mib);
        set(&self.global_reads, &mut to.closed_ahead);
        to.replicas = to.replicas.max(to.voters);
    }

    /// The other way round: what applies somewhere, in these words.
    pub fn of(wishes: &SpanConfig) -> Self {
        fn some<T: Clone + Default + PartialEq>(value: &T) -> Option<T> {
            Some(value).filter(|value| **value != T::default()).cloned()
        }
        Zone {
            replicas: some(&wishes.replicas),
            voters: some(&wishes.voters),
            constraints: some(&wishes.placed),
            voter_constraints: some(&wishes.voters_placed),
            lease_preferences: some(&wishes.leases),
            range_mib: some(&wishes.range_mib),
            global_reads: some(&wishes.closed_ahead),
        }
    }

    /// The zone of what is at home in a region of a database. `everywhere`: it is read in every region.
    pub fn at_home(regions: &Regions, home: &str, everywhere: bool) -> Self {
        let at = |replicas: u32, region: &str| Share { replicas, constraints: vec![Constraint::region(region)] };
        let (voters, at_home) = match regions.survives {
            Survival::Zone => (VOTERS, VOTERS),
            Survival::Region => (VOTERS_OVER_REGIONS, VOTERS_AT_HOME),
        };
        let others = regions.all.len().saturating_sub(1) as u32;
        let (replicas, constraints) = match regions.restricted && !everywhere {
            true => (voters, vec![at(0, home)]),
            // Every region has a replica, for reads in the past or at the present.
            false => (voters.max(at_home + others), regions.all.iter().map(|region| at(1, &region.name)).collect()),
        };
        Zone {
            replicas: Some(replicas),
            voters: Some(voters),
            constraints: Some(constraints),
            voter_constraints: Some(vec![at(if at_home == voters { 0 } else { at_home }, home)]),
            lease_preferences: Some(vec![vec![Constraint::region(home)]]),
            global_reads: Some(everywhere),
            ..Zone::default()
        }
    }

    /// All conditions on nodes.
    pub fn demands(&self) -> impl Iterator<Item = &Constraint> {
        let shares = self.constraints.iter().chain(&self.voter_constraints).flatten().flat_map(|share| &share.constraints);
        shares.chain(self.lease_preferences.iter().flatten().flatten())
    }

    /// Takes over one `name = value`.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let number = |most: u64| -> Result<Option<u32>> {
            let Some(value) = value else { return Ok(None) };
            let number = value.parse::<u64>().ok().filter(|n| *n <= most);
            number.map(|n| Some(n as u32)).ok_or_else(|| invalid(name, value, &format!("It is a number up to {most}.")))
        };
        match name {
            "num_replicas" => self.replicas = number(u64::from(u8::MAX))?,
            "num_voters" => self.voters = number(u64::from(u8::MAX))?,
            "constraints" => self.constraints = value.map(parse_constraints).transpose()?,
            "voter_constraints" => self.voter_constraints = value.map(parse_constraints).transpose()?,
            "lease_preferences" => self.lease_preferences = value.map(parse_preferences).transpose()?,
            "gc.ttlseconds" if value.is_some() => {
                let hint = "Old versions are kept as long of all tables: start nodes with --gc-ttl.";
                return Err(SqlError::unsupported("gc.ttlseconds of a zone").hint(hint));
            }
            "range_max_bytes" => {
                let bytes =
                    value.map(|value| value.parse::<u64>().map_err(|_| invalid(name, value, "It is a number of bytes."))).transpose()?;
                self.range_mib = bytes.map(|bytes| u32::try_from((bytes >> 20).max(RANGE_MIB_MIN)).unwrap_or(u32::MAX));
            }
            "global_reads" => {
                self.global_reads = match value.map(str::to_ascii_lowercase).as_deref() {
                    None => None,
                    Some("true" | "on") => Some(true),
                    Some("false" | "off") => Some(false),
                    Some(other) => return Err(invalid(name, other, "It is true or false.")),
                }
            }
            // Small ranges merge by what they hold and how often they are asked.
            "range_min_bytes" | "gc.ttlseconds" => {}
            _ => {
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("zones have no variable \"{name}\"")).hint(
                    "There are num_replicas, num_voters, constraints, voter_constraints, lease_preferences, range_max_bytes and global_reads.",
                ));
            }
        }
        Ok(())
    }

    /// Refuses what cannot be met together.
    pub fn check(&self) -> Result<()> {
        if let (Some(voters), Some(replicas)) = (self.voters, self.replicas)
            && voters > replicas
        {
            let message = format!("num_voters is {voters}, more than the {replicas} of num_replicas");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        if self.replicas == Some(0) || self.voters == Some(0) {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "a range has one replica at least"));
        }
        Ok(())
    }
}

fn invalid(name: &str, value: &str, detail: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for {name}: \"{value}\"")).detail(detail)
}

/// `+region=eu-west`
fn constraint(text: &str) -> Result<Constraint> {
    let text = unquoted(text);
    let wrong = || invalid("a constraint", text, "It is written +tier=value or -tier=value, with a tier that nodes have in --locality.");
    let demanded = match text.chars().next() {
        Some('+') => Demanded::Required,
        Some('-') => Demanded::Prohibited,
        _ => return Err(wrong()),
    };
    match text[1..].split_once('=') {
        Some((tier, value)) if !tier.trim().is_empty() && !value.trim().is_empty() => {
            Ok(Constraint { demanded, tier: tier.trim().to_owned(), value: value.trim().to_owned() })
        }
        _ => Err(wrong()),
    }
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches(['"', '\'']).trim()
}

/// `+region=a, +zone=b`
fn constraints_in(text: &str) -> Result<Vec<Constraint>> {
    text.split(',').filter(|part| !unquoted(part).is_empty()).map(constraint).collect()
}

/// `[+region=a]`, which is true of every replica, or `{"+region=a": 2, "+region=b": 1}`.
pub fn parse_constraints(text: &str) -> Result<Vec<Share>> {
    let text = text.trim();
    let within = |open: char, close: char| text.strip_prefix(open)?.strip_suffix(close);
    if let Some(list) = within('[', ']') {
        let constraints = constraints_in(list)?;
        return Ok(if constraints.is_empty() { vec![] } else { vec![Share { replicas: 0, constraints }] });
    }
    let Some(mut rest) = within('{', '}').map(str::trim) else {
        return Err(invalid("constraints", text, "Write [+region=a], or {\"+region=a\": 2, \"+region=b\": 1}."));
    };
    let mut shares = vec![];
    while !rest.is_empty() {
        // A key may have commas in it, but no colon.
        let Some((key, behind)) = rest.split_once(':') else { return Err(invalid("constraints", text, "A number is missing.")) };
        let (number, others) = behind.split_once(',').unwrap_or((behind, ""));
        let replicas = number.trim().parse().ok().filter(|n| (1..=u32::from(u8::MAX)).contains(n));
        let replicas = replicas.ok_or_else(|| invalid("constraints", number.trim(), "It is a number of replicas."))?;
        shares.push(Share { replicas, constraints: constraints_in(unquoted(key))? });
        rest = others.trim();
    }
    Ok(shares)
}

/// `[[+region=a], [+region=b]]`
pub fn parse_preferences(text: &str) -> Result<Vec<Vec<Constraint>>> {
    let wrong = || invalid("lease_preferences", text, "Write [[+region=a], [+region=b]], the best first.");
    let inner = text.trim().strip_prefix('[').and_then(|t| t.strip_suffix(']')).ok_or_else(wrong)?;
    let mut all = vec![];
    for part in inner.split('[').skip(1) {
        let (list, _) = part.split_once(']').ok_or_else(wrong)?;
        all.push(constraints_in(list)?);
    }
    if all.is_empty() && !inner.trim().is_empty() { Err(wrong()) } else { Ok(all) }
}
