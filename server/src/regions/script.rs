//! Turns a plan into an SQL script.

use meridian_sql::functions::quote_literal;

use super::placement::{Decision, Placement, Placements, Plan, placements};
use super::prediction::{Load, Reads, is_checked_locally, predict};
use super::schema::{Schema, Table};

/// The report predicts the trips of so many tables, the busiest first.
const PREDICTED_TABLES_MAX: usize = 20;

#[derive(Debug)]
pub(super) struct Script {
    pub steps: Vec<Step>,
    /// The comments that follow the steps.
    pub report: String,
}

/// One transaction.
#[derive(Debug)]
pub(super) struct Step {
    pub reason: String,
    pub statements: Vec<String>,
}

impl Step {
    pub fn text(&self) -> String {
        match &self.statements[..] {
            [only] => format!("{only};"),
            several => format!("BEGIN;\n{};\nCOMMIT;", several.join(";\n")),
        }
    }
}

/// A line break in a name must not end the comment.
pub(super) fn comment(text: &str) -> String {
    format!("-- {}", text.replace(char::is_control, " "))
}

pub(super) fn section(title: &str, lines: &[String]) -> String {
    let title = (!lines.is_empty()).then(|| title.to_owned());
    title.into_iter().chain(lines.iter().map(|line| format!("  {line}"))).map(|line| comment(&line) + "\n").collect()
}

/// The steps for what is not in place yet.
pub(super) fn script(schema: &Schema, plan: &Plan<'_>) -> Script {
    let setting = (schema.local_reads == "off").then(|| Step {
        reason: "Every region reads a table locally once that saves more time than its writers wait.".to_owned(),
        statements: vec![format!("ALTER DATABASE {} SET local_reads = auto", schema.database)],
    });
    let tables = plan.decisions.iter().filter_map(|decision| step(&schema.tables[&decision.table], decision));
    let placed = placements(schema, &plan.decisions);
    let report = [left_alone(schema, plan), strays(schema, plan), remaining_trips(schema, plan, &placed), predictions(schema, &placed)];
    Script { steps: setting.into_iter().chain(tables).collect(), report: report.concat() }
}

/// A table gets its locality and its parameters together, so that no failure leaves it by row without its parent.
fn step(table: &Table, decision: &Decision<'_>) -> Option<Step> {
    let (mut effects, mut actions, mut parameters) = (Vec::new(), Vec::new(), Vec::new());
    if table.parameter("locality").is_none() {
        let (effect, locality) = match decision.placement {
            Placement::ByRow => ("a new row stays in the region that inserts it", "REGIONAL BY ROW"),
            Placement::Follows(_) => ("each row has a region", "REGIONAL BY ROW"),
            Placement::Global => ("every region reads and locks it locally", "GLOBAL"),
            Placement::OneRegion => return None,
        };
        effects.push(effect.to_owned());
        actions.push(format!("SET LOCALITY {locality}"));
    }
    if let (Placement::Follows(key), None) = (decision.placement, table.parameter("region_from")) {
        effects.push(format!("rows follow their parent by {}", table.names(&key.columns)));
        parameters.push(format!("region_from = {}", quote_literal(&key.name)));
    }
    if decision.placement.is_by_row() && table.can_have_regional_sequences() && table.parameter("regional_sequences").is_none() {
        effects.push("each region draws its own serial values".to_owned());
        parameters.push("regional_sequences = on".to_owned());
    }
    actions.extend((!parameters.is_empty()).then(|| format!("SET ({})", parameters.join(", "))));
    let statements: Vec<String> = actions.iter().map(|action| format!("ALTER TABLE {} {action}", table.name)).collect();
    let reason = format!("{}: {}, so {}.", table.name, decision.reason, effects.join(", and "));
    (!statements.is_empty()).then_some(Step { reason, statements })
}

fn left_alone(schema: &Schema, plan: &Plan<'_>) -> String {
    let lines: Vec<String> = plan.left_alone.iter().map(|(id, reason)| format!("{}: {reason}", schema.tables[id].name)).collect();
    section("Not placed by row:", &lines)
}

/// Earlier releases placed every table by row.
fn strays(schema: &Schema, plan: &Plan<'_>) -> String {
    let unplanned = schema.tables.iter().filter(|(id, _)| plan.decisions.iter().all(|decision| decision.table != **id));
    let lines: Vec<String> = unplanned.filter(|(_, table)| table.has_hidden_regions()).map(|(_, table)| table.name.clone()).collect();
    section("By row, but not part of this plan (--undo returns such tables to the primary region):", &lines)
}

fn remaining_trips(schema: &Schema, plan: &Plan<'_>, placed: &Placements<'_>) -> String {
    let mut crossing = vec!["a write from another region to a table that is not by row".to_owned()];
    if !plan.decisions.is_empty() {
        crossing.push("a query of a table by row that names neither a unique key nor the parent, or finds no such row at home".to_owned());
    }
    let mut everywhere = Vec::new();
    for Decision { table, placement, .. } in plan.decisions.iter().filter(|decision| decision.placement.is_by_row()) {
        let table @ Table { name, .. } = &schema.tables[table];
        if !table.sequences.is_empty() && !table.can_have_regional_sequences() {
            crossing.push(format!("{name}: its sequences, which are not regional"));
        }
        for key in table.unique_keys.iter().filter(|key| !is_checked_locally(table, *placement, key)) {
            everywhere.push(format!("{name}: a new value of {} (unique key {})", table.names(&key.columns), key.name));
        }
        for key in table.foreign_keys.iter().filter(|key| !matches!(placement, Placement::Follows(own) if own.name == key.name)) {
            let (parent, columns) = (&schema.tables[&key.parent].name, table.names(&key.columns));
            everywhere.push(format!("{parent}: deleting a row or changing its key, which looks for {columns} in {name}"));
            if !matches!(placed[&key.parent], Placement::Global) {
                crossing.push(format!("{name}: a search by {columns} alone, or a reference to a row of {parent} in another region"));
            }
        }
    }
    section("Still crosses regions:", &crossing) + &section("Writes that need every region:", &everywhere)
}

fn predictions(schema: &Schema, placed: &Placements<'_>) -> String {
    let reads = if schema.local_reads == "off" { Reads::AtLeaseholder } else { Reads::Local };
    let (before, after) = (predict(schema, &placements(schema, &[]), reads), predict(schema, placed, Reads::Local));
    let mut tables: Vec<(&str, Load, Load)> =
        before.iter().zip(after.values()).map(|((id, before), after)| (schema.tables[id].name.as_str(), *before, *after)).collect();
    if tables.is_empty() {
        return comment("No trips are predicted, because the statement statistics have no statement on these tables.") + "\n";
    }
    tables.sort_by_key(|(_, before, _)| std::cmp::Reverse(before.accesses));
    let all = ("all tables", total(before.values()), total(after.values()));
    let line = |(name, before, after): (&str, Load, Load)| {
        let change =
            |from: f64, to: f64| format!("{:.2} -> {:.2}", from / before.accesses.max(1) as f64, to / after.accesses.max(1) as f64);
        let (primary, elsewhere) =
            (change(before.trips.primary, after.trips.primary), change(before.trips.elsewhere, after.trips.elsewhere));
        format!("{name}: {} accesses; {primary} in the primary region, {elsewhere} in the others", before.accesses)
    };
    let lines: Vec<String> = [all].into_iter().chain(tables.into_iter().take(PREDICTED_TABLES_MAX)).map(line).collect();
    section("Predicted trips for each access, before -> after:", &lines)
}

fn total<'l>(loads: impl Iterator<Item = &'l Load>) -> Load {
    let mut total = Load::default();
    for load in loads {
        total.accesses += load.accesses;
        total.trips.primary += load.trips.primary;
        total.trips.elsewhere += load.trips.elsewhere;
    }
    total
}
