//! Turns decisions into an SQL script.

use std::collections::BTreeMap;

use meridian_sql::functions::quote_literal;

use super::placement::{Decision, Placement};
use super::schema::{Oid, Schema, Table, UniqueKey};

#[derive(Debug)]
pub(super) struct Step {
    pub reason: String,
    pub statement: String,
}

/// A line break in a name must not end the comment.
pub(super) fn comment(text: &str) -> String {
    format!("-- {}", text.replace(char::is_control, " "))
}

/// The statements for what is not in place yet.
pub(super) fn steps(schema: &Schema, decisions: &[Decision<'_>]) -> Vec<Step> {
    let mut steps = Vec::new();
    for Decision { table, placement, reason } in decisions {
        let table = &schema.tables[table];
        let mut add = |reason: String, action: &str| {
            steps.push(Step { reason: format!("{}: {reason}.", table.name), statement: format!("ALTER TABLE {} {action}", table.name) });
        };
        match placement {
            _ if table.parameter("locality").is_some() => {}
            Placement::ByRow => add(format!("{reason}, so a row stays in the region that inserts it"), "SET LOCALITY REGIONAL BY ROW"),
            Placement::Follows(_) => add(format!("{reason}, so each row has a region"), "SET LOCALITY REGIONAL BY ROW"),
            Placement::Global => add(format!("{reason}, so every region reads it locally"), "SET LOCALITY GLOBAL"),
            Placement::OneRegion => {}
        }
        let mut parameters = Vec::new();
        if let (Placement::Follows(key), None) = (placement, table.parameter("region_from")) {
            parameters.push((
                format!("rows follow their parent by {}", names(table, &key.columns)),
                format!("region_from = {}", quote_literal(&key.name)),
            ));
        }
        if is_by_row(*placement) && has_regional_sequences(table) && table.parameter("regional_sequences").is_none() {
            parameters.push(("each region draws its own serial values".to_owned(), "regional_sequences = on".to_owned()));
        }
        let (reasons, settings): (Vec<String>, Vec<String>) = parameters.into_iter().unzip();
        if !settings.is_empty() {
            add(reasons.join(", and "), &format!("SET ({})", settings.join(", ")));
        }
    }
    steps
}

fn is_by_row(placement: Placement<'_>) -> bool {
    matches!(placement, Placement::ByRow | Placement::Follows(_))
}

fn has_regional_sequences(table: &Table) -> bool {
    let is_off = table
        .parameter("regional_sequences")
        .is_some_and(|value| ["of", "f", "n", "0"].iter().any(|no| value.to_lowercase().starts_with(no)));
    !is_off && !table.sequences.is_empty() && table.sequences.values().all(|can_be_regional| *can_be_regional)
}

fn names(table: &Table, columns: &[i16]) -> String {
    let name = |number: &i16| table.columns.get(number).map_or("an expression", |column| &column.name);
    columns.iter().map(name).collect::<Vec<_>>().join(", ")
}

/// Whether one region can tell that a new key is unique.
fn is_checked_locally(table: &Table, placement: Placement<'_>, key: &UniqueKey) -> bool {
    let is_serial = matches!(key.columns[..], [column] if key.is_primary && table.sequences.contains_key(&column));
    is_serial && has_regional_sequences(table)
        || table.columns_of(&key.columns).any(|column| column.is_random)
        || matches!(placement, Placement::Follows(parent) if parent.columns.iter().all(|column| key.columns.contains(column)))
}

/// The comments that end the script.
pub(super) fn remaining_trips(schema: &Schema, decisions: &[Decision<'_>]) -> String {
    let placements: BTreeMap<Oid, Placement<'_>> = decisions.iter().map(|decision| (decision.table, decision.placement)).collect();
    let mut crossing = vec!["a query that names neither a unique key nor the parent of its rows, or finds no such row at home".to_owned()];
    let mut everywhere = Vec::new();
    for Decision { table, placement, reason } in decisions {
        let table @ Table { name, .. } = &schema.tables[table];
        match placement {
            Placement::Global => crossing.push(format!("{name}: every write, because it is GLOBAL")),
            Placement::OneRegion => crossing.push(format!("{name}: every use outside of its region, because {reason}")),
            _ if !table.sequences.is_empty() && !has_regional_sequences(table) => {
                crossing.push(format!("{name}: its sequences, which are not regional"))
            }
            _ => {}
        }
        if !is_by_row(*placement) {
            continue;
        }
        for key in table.unique_keys.iter().filter(|key| !is_checked_locally(table, *placement, key)) {
            everywhere.push(format!("{name}: a new value of {} (unique key {})", names(table, &key.columns), key.name));
        }
        for key in table.foreign_keys.iter().filter(|key| !matches!(placement, Placement::Follows(own) if own.name == key.name)) {
            let (parent, columns) = (&schema.tables[&key.parent].name, names(table, &key.columns));
            everywhere.push(format!("{parent}: deleting a row or changing its key, which looks for {columns} in {name}"));
            if is_by_row(placements[&key.parent]) {
                crossing.push(format!("{name}: a search by {columns} alone, or a reference to a row of {parent} in another region"));
            }
        }
    }
    section("Still crosses regions:", &crossing) + &section("Writes that need every region:", &everywhere)
}

fn section(title: &str, lines: &[String]) -> String {
    let title = (!lines.is_empty()).then(|| title.to_owned());
    title.into_iter().chain(lines.iter().map(|line| format!("  {line}"))).map(|line| comment(&line) + "\n").collect()
}
