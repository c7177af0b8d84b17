//! Decides the locality of each table.
//!
//! A table by row is read without a trip only by its key or its parent, and a statement that reads it otherwise fails while any region is
//! cut off. So a table stays in the primary region unless it belongs to the root, and also if
//!
//! * a table that does not belong to the root refers to it, because its rows are then used from every region;
//! * the statement statistics predict more trips for it and the tables that would follow it;
//! * it is the root, and no table would follow it.

use std::collections::BTreeMap;

use anyhow::{Result, bail};

use super::ownership::{holds_sessions, is_declared, is_named_after_parent, is_ownership, is_required, owned_tables};
use super::prediction::{Reads, predict};
use super::schema::{ForeignKey, Oid, Schema, Table};

/// A table is written too often to be `GLOBAL` if it has had so many writes, and more than one for so many reads.
const FREQUENT_WRITES: i64 = 100;
const READS_PER_WRITE: i64 = 100;
/// Fewer accesses than this, such as those of a migration or an operator, say nothing about a table's use.
const ACCESSES_MIN: i64 = 20;

#[derive(Clone, Copy, Debug)]
pub(super) enum Placement<'s> {
    /// Each row is in the region that inserted it.
    ByRow,
    /// Each row is in the region of its parent.
    Follows(&'s ForeignKey),
    Global,
    /// The whole table is in one region.
    OneRegion,
}

/// The placement of every table.
pub(super) type Placements<'s> = BTreeMap<Oid, Placement<'s>>;

impl<'s> Placement<'s> {
    /// The placement that a table has now.
    pub fn of(table: &'s Table) -> Self {
        match table.parameter("locality") {
            Some("global") => Placement::Global,
            Some("regional_by_row") => {
                table.foreign_keys.iter().find(|key| is_declared(table, key)).map_or(Placement::ByRow, Placement::Follows)
            }
            _ => Placement::OneRegion,
        }
    }

    pub fn is_by_row(self) -> bool {
        matches!(self, Placement::ByRow | Placement::Follows(_))
    }
}

#[derive(Debug)]
pub(super) struct Decision<'s> {
    pub table: Oid,
    pub placement: Placement<'s>,
    pub reason: String,
}

#[derive(Debug, Default)]
pub(super) struct Plan<'s> {
    /// A parent comes before the tables that follow it.
    pub decisions: Vec<Decision<'s>>,
    /// The tables that belong to the root and do not go by row, each with the reason.
    pub left_alone: BTreeMap<Oid, String>,
}

/// The placements after `decisions`.
pub(super) fn placements<'s>(schema: &'s Schema, decisions: &[Decision<'s>]) -> Placements<'s> {
    let present = schema.tables.iter().map(|(id, table)| (*id, Placement::of(table)));
    present.chain(decisions.iter().map(|decision| (decision.table, decision.placement))).collect()
}

pub(super) fn decide(schema: &Schema) -> Result<Plan<'_>> {
    let Some(root) = schema.root else { return Ok(Plan::default()) };
    if let Some(obstacle) = obstacle(&schema.tables[&root]) {
        bail!("{} cannot be the root: {obstacle}", schema.tables[&root].name);
    }
    let owned = owned_tables(schema, root);
    let mut left_alone = BTreeMap::new();
    for table in schema.tables.iter().filter(|(id, table)| !owned.contains(id) && !is_by_row(table)).map(|(_, table)| table) {
        for key in table.foreign_keys.iter().filter(|key| owned.contains(&key.parent) && !is_by_row(&schema.tables[&key.parent])) {
            let reason = || format!("{} does not belong to the root, and refers to it by {}", table.name, table.names(&key.columns));
            left_alone.entry(key.parent).or_insert_with(reason);
        }
    }
    let decisions = loop {
        let mut decisions = by_row(schema, root, &left_alone);
        if decisions.len() == 1 && !is_by_row(&schema.tables[&root]) {
            let reason = if owned.len() == 1 { "no foreign key says that a table belongs to it" } else { "no table would follow it" };
            left_alone.insert(root, reason.to_owned());
            continue;
        }
        decisions.extend(sessions(schema, &decisions, &left_alone));
        decisions.extend(global_parents(schema, &decisions, &|id| owned.contains(&id)));
        let worse = worse_tables(schema, &decisions);
        if worse.is_empty() {
            break decisions;
        }
        left_alone.extend(worse);
    };
    let placed = placements(schema, &decisions);
    for id in owned.into_iter().filter(|id| !placed[id].is_by_row()) {
        let reason = obstacle(&schema.tables[&id]).unwrap_or("it has no parent to follow");
        left_alone.entry(id).or_insert_with(|| reason.to_owned());
    }
    Ok(Plan { decisions, left_alone })
}

fn is_by_row(table: &Table) -> bool {
    Placement::of(table).is_by_row()
}

/// Why the command does not make a table `REGIONAL BY ROW`.
fn obstacle(table: &Table) -> Option<&str> {
    let has_other = table.parameter("locality").is_some() && !is_by_row(table);
    let is_confined = table.parameter("zone_constraints").is_some() && !is_by_row(table);
    has_other.then_some("it has another locality").or(is_confined.then_some("it has zone constraints")).or(table.obstacle.as_deref())
}

/// A table with a region column of the application's keeps the regions that the application gives to its rows.
fn can_follow(table: &Table, key: &ForeignKey) -> bool {
    if table.parameter("region_from").is_some() {
        return is_declared(table, key);
    }
    let region = table.parameter("locality_column");
    let has_usable_columns = table.columns_of(&key.columns).all(|column| !column.is_generated && Some(column.name.as_str()) != region);
    obstacle(table).is_none() && key.is_plain && has_usable_columns && region == table.parameter("hidden_column")
}

/// The root and the tables that follow it, level by level.
fn by_row<'s>(schema: &'s Schema, root: Oid, left_alone: &BTreeMap<Oid, String>) -> Vec<Decision<'s>> {
    if left_alone.contains_key(&root) {
        return Vec::new();
    }
    let mut decisions = vec![Decision { table: root, placement: Placement::ByRow, reason: "it is the root".to_owned() }];
    let mut depths = BTreeMap::from([(root, 0_usize)]);
    loop {
        let open = || schema.tables.iter().filter(|(id, _)| !depths.contains_key(id) && !left_alone.contains_key(id));
        let is_certain = |table: &Table, key: &ForeignKey| is_required(table, key) || is_declared(table, key);
        let mut level: Vec<(Oid, &ForeignKey)> =
            open().filter_map(|(id, table)| Some((*id, best_key(schema, table, &depths, &|key| is_certain(table, key))?))).collect();
        if level.is_empty() {
            // A nullable key is followed only if rows of the tenant need a row of its table, as orders need their user.
            let needs = |table: &Table, id: Oid| table.foreign_keys.iter().any(|key| key.parent == id && is_required(table, key));
            let needed = open().filter(|(id, _)| depths.keys().any(|placed| needs(&schema.tables[placed], **id)));
            level.extend(needed.filter_map(|(id, table)| Some((*id, best_key(schema, table, &depths, &|_| true)?))));
        }
        if level.is_empty() {
            return decisions;
        }
        for (table, key) in level {
            depths.insert(table, depths[&key.parent] + 1);
            let reason = format!("it belongs to {}", schema.tables[&key.parent].name);
            decisions.push(Decision { table, placement: Placement::Follows(key), reason });
        }
    }
}

/// Of several keys the one nearest to the root wins. Then one that statements search by, one that is part of a unique key, one that is
/// named after its parent, and at last the first column.
fn best_key<'s>(
    schema: &Schema,
    table: &'s Table,
    depths: &BTreeMap<Oid, usize>,
    is_allowed: &dyn Fn(&ForeignKey) -> bool,
) -> Option<&'s ForeignKey> {
    let is_candidate = |key: &&ForeignKey| {
        depths.contains_key(&key.parent) && is_allowed(key) && can_follow(table, key) && is_ownership(schema, table, key)
    };
    table.foreign_keys.iter().filter(is_candidate).min_by_key(|key| {
        let is_in_unique_key = table.unique_keys.iter().any(|unique| key.columns.iter().all(|column| unique.columns.contains(column)));
        let searches = std::cmp::Reverse(searches_by(schema, table, key));
        (depths[&key.parent], searches, !is_in_unique_key, !is_named_after_parent(schema, table, key), key.columns.clone())
    })
}

/// How often statements have read a table by the columns of a key.
fn searches_by(schema: &Schema, table: &Table, key: &ForeignKey) -> i64 {
    let searches = schema.statements.iter().filter(|statement| {
        statement.accesses.iter().filter(|access| access.table == table.bare_name).any(|access| {
            table.columns_of(&key.columns).all(|column| access.fixed.contains(&column.name) || access.joined.contains(&column.name))
        })
    });
    searches.map(|statement| statement.calls).sum()
}

/// Every request of a tenant reads its session, so sessions go by row if tenants do.
fn sessions<'s>(schema: &'s Schema, placed: &[Decision<'s>], left_alone: &BTreeMap<Oid, String>) -> Vec<Decision<'s>> {
    let is_referenced = |id: Oid| schema.tables.values().any(|table| table.foreign_keys.iter().any(|key| key.parent == id));
    let is_open = |id: Oid| !placed.is_empty() && !left_alone.contains_key(&id) && placed.iter().all(|decision| decision.table != id);
    let tables = schema.tables.iter().filter(|(_, table)| holds_sessions(table) && obstacle(table).is_none()).map(|(id, _)| *id);
    let decision = |table| Decision { table, placement: Placement::ByRow, reason: "it holds the sessions of users".to_owned() };
    tables.filter(|id| is_open(*id) && !is_referenced(*id)).map(decision).collect()
}

/// The writer of a row locks its parents. Only a `GLOBAL` parent is locked without a trip in every region.
fn global_parents<'s>(schema: &'s Schema, placed: &[Decision<'s>], is_owned: &dyn Fn(Oid) -> bool) -> Vec<Decision<'s>> {
    let mut parents = BTreeMap::new();
    for child in placed.iter().map(|decision| &schema.tables[&decision.table]) {
        for key in child.foreign_keys.iter().filter(|key| !is_owned(key.parent) && can_be_global(&schema.tables[&key.parent])) {
            parents.entry(key.parent).or_insert_with(|| format!("{} refers to it, and it is rarely written", child.name));
        }
    }
    parents.into_iter().map(|(table, reason)| Decision { table, placement: Placement::Global, reason }).collect()
}

fn can_be_global(table: &Table) -> bool {
    let is_written_often = table.writes >= FREQUENT_WRITES && table.writes.saturating_mul(READS_PER_WRITE) > table.reads;
    table.parameter("locality").is_none() && table.parameter("zone_constraints").is_none() && !is_written_often
}

/// The tables that would take more trips by row than in the primary region with local reads, after what their followers save.
fn worse_tables(schema: &Schema, decisions: &[Decision<'_>]) -> Vec<(Oid, String)> {
    let kept = predict(schema, &placements(schema, &[]), Reads::Local);
    let moved = predict(schema, &placements(schema, decisions), Reads::Local);
    let (mut saved_below, mut worse) = (BTreeMap::<Oid, f64>::new(), Vec::new());
    for Decision { table, placement, .. } in decisions.iter().rev().filter(|decision| decision.placement.is_by_row()) {
        let [kept, moved] = [&kept, &moved].map(|loads| loads.get(table).copied().unwrap_or_default());
        let [before, after] = [kept, moved].map(|load| load.trips.mean(schema.regions));
        let saved = before - after + saved_below.get(table).copied().unwrap_or_default();
        if saved < 0.0 && moved.accesses >= ACCESSES_MIN && !is_by_row(&schema.tables[table]) {
            let reason = format!("its {} accesses would take {after:.0} trips instead of {before:.0}", moved.accesses);
            worse.push((*table, reason));
        } else if let Placement::Follows(key) = placement {
            *saved_below.entry(key.parent).or_default() += saved.max(0.0);
        }
    }
    worse
}
