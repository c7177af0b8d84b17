//! Localities and zones as SQL says them.

use meridian_txn::api::span_config::{Constraint, Share};

use super::{ByRow, REGION_COLUMN, TableLocality, Zone};
use crate::catalog::descriptor::*;
use crate::functions::{quote_ident, quote_literal};

/// `REGIONAL BY ROW`, as it stands behind `LOCALITY`.
pub fn locality_words(table: &TableDescriptor, locality: &TableLocality) -> String {
    match locality {
        TableLocality::ByTable(None) => "REGIONAL BY TABLE IN PRIMARY REGION".into(),
        TableLocality::ByTable(Some(region)) => format!("REGIONAL BY TABLE IN {}", quote_ident(region)),
        TableLocality::Global => "GLOBAL".into(),
        TableLocality::ByRow(ByRow { column, .. }) => match table.column(*column) {
            Some(column) if column.name != REGION_COLUMN => format!("REGIONAL BY ROW AS {}", quote_ident(&column.name)),
            _ => "REGIONAL BY ROW".into(),
        },
    }
}

/// What stands behind `CONFIGURE ZONE USING`, one variable a line.
pub fn zone_words(zone: &Zone) -> Vec<String> {
    let words = |(name, value): (&str, String)| {
        let is_list = value.starts_with(['[', '{']);
        format!("{name} = {}", if is_list { quote_literal(&value) } else { value })
    };
    zone_variables(zone).into_iter().map(words).collect()
}

/// The variables that a zone sets, with their values as text.
pub(super) fn zone_variables(zone: &Zone) -> Vec<(&'static str, String)> {
    let all = [
        ("range_max_bytes", zone.range_mib.map(|mib| (u64::from(mib) << 20).to_string())),
        ("global_reads", zone.global_reads.map(|on| on.to_string())),
        ("num_replicas", zone.replicas.map(|count| count.to_string())),
        ("num_voters", zone.voters.map(|count| count.to_string())),
        ("constraints", zone.constraints.as_deref().map(shares)),
        ("voter_constraints", zone.voter_constraints.as_deref().map(shares)),
        ("lease_preferences", zone.lease_preferences.as_deref().map(preferences)),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

fn joined(constraints: &[Constraint], between: &str) -> String {
    constraints.iter().map(ToString::to_string).collect::<Vec<_>>().join(between)
}

fn shares(shares: &[Share]) -> String {
    match shares {
        [] => "[]".into(),
        [Share { replicas: 0, constraints }] => format!("[{}]", joined(constraints, ", ")),
        many => {
            let one = |share: &Share| format!("\"{}\": {}", joined(&share.constraints, ","), share.replicas);
            format!("{{{}}}", many.iter().map(one).collect::<Vec<_>>().join(", "))
        }
    }
}

fn preferences(all: &[Vec<Constraint>]) -> String {
    format!("[{}]", all.iter().map(|one| format!("[{}]", joined(one, ", "))).collect::<Vec<_>>().join(", "))
}

/// `a, b and c`, for messages.
pub fn list(names: &[&str]) -> String {
    match names {
        [] => "none".into(),
        [one] => (*one).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}
