//! `--undo`: returns `GLOBAL` tables and tables by row to the default placement.
//!
//! The catalog does not record who declared a locality. So this removes every locality that the command of any release can set, and keeps
//! the others. It also keeps those of confined tables, whose rows must not move to the primary region.

use std::collections::BTreeMap;

use super::placement::Placement;
use super::schema::{Oid, Schema, Table};
use super::script::{Script, Step, section};

pub(super) fn script(schema: &Schema) -> Script {
    let mut kept = BTreeMap::<Oid, String>::new();
    for (id, table) in &schema.tables {
        let Some(reason) = reason_to_keep(table) else { continue };
        kept.insert(*id, reason.to_owned());
        for parent in ancestors(schema, *id) {
            kept.entry(parent).or_insert_with(|| format!("{} follows it", table.name));
        }
    }
    let is_undone = |id: &Oid| schema.tables[id].parameter("locality").is_some() && !kept.contains_key(id);
    let mut undone: Vec<Oid> = schema.tables.keys().copied().filter(is_undone).collect();
    // A parent must stay by row while a table follows it.
    undone.sort_by_cached_key(|id| std::cmp::Reverse(ancestors(schema, *id).count()));
    let mut steps: Vec<Step> = undone.iter().map(|id| step(schema, &schema.tables[id])).collect();
    steps.extend((schema.local_reads == "auto").then(|| Step {
        reason: "Other regions read at the leaseholders again.".to_owned(),
        statements: vec![format!("ALTER DATABASE {} RESET local_reads", schema.database)],
    }));
    let lines: Vec<String> = kept.iter().map(|(id, reason)| format!("{}: {reason}", schema.tables[id].name)).collect();
    Script { steps, report: section("Keeps its locality:", &lines) }
}

fn reason_to_keep(table: &Table) -> Option<&'static str> {
    match table.parameter("locality")? {
        "regional_by_table" => Some("it was placed by hand"),
        "regional_by_row" if !table.has_hidden_regions() => Some("it has a region column of its own"),
        _ if table.parameter("zone_constraints").or(table.parameter("placement")).is_some() => Some("its rows must stay in their regions"),
        _ => None,
    }
}

/// The tables that a table follows, directly or not. The server allows no cycle.
fn ancestors(schema: &Schema, id: Oid) -> impl Iterator<Item = Oid> + '_ {
    let parent = |id: &Oid| if let Placement::Follows(key) = Placement::of(&schema.tables[id]) { Some(key.parent) } else { None };
    std::iter::successors(Some(id), parent).skip(1).take(schema.tables.len())
}

fn step(schema: &Schema, table: &Table) -> Step {
    let mut statements = vec![format!("ALTER TABLE {} RESET (locality)", table.name)];
    if table.has_hidden_regions() && !schema.is_region_column_named {
        statements.push(format!("ALTER TABLE {} DROP COLUMN crdb_region", table.name));
    }
    Step { reason: format!("{}: it returns to the primary region.", table.name), statements }
}
