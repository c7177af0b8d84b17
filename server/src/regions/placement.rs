//! Decides the locality of each table from the graph of foreign keys.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};

use super::schema::{ForeignKey, Oid, Schema, Table};

/// A table is written too often to be `GLOBAL` if it has had so many writes, and more than one for so many reads.
const FREQUENT_WRITES: i64 = 100;
const READS_PER_WRITE: i64 = 100;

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

#[derive(Debug)]
pub(super) struct Decision<'s> {
    pub table: Oid,
    pub placement: Placement<'s>,
    pub reason: String,
}

/// One decision for each table. A parent comes before the tables that follow it.
pub(super) fn decide(schema: &Schema) -> Result<Vec<Decision<'_>>> {
    let root = &schema.tables[&schema.root];
    if let Some(obstacle) = obstacle(root) {
        bail!("{} cannot be the root: {obstacle}", root.name);
    }
    let mut planner = Planner::new(schema);
    planner.place_tree(schema.root, "it is the root");
    planner.place_referenced();
    let has_open_parent = |planner: &Planner<'_>, id: Oid| {
        schema.tables[&id].foreign_keys.iter().any(|key| key.parent != id && !planner.placed.contains_key(&key.parent))
    };
    // The second pass takes the tables that refer to each other in a cycle.
    for takes_all in [false, true] {
        for id in schema.tables.keys() {
            if !planner.placed.contains_key(id) && (takes_all || !has_open_parent(&planner, *id)) {
                planner.place_unconnected(*id);
            }
        }
    }
    Ok(planner.decisions)
}

/// Why the command does not make a table `REGIONAL BY ROW`.
fn obstacle(table: &Table) -> Option<&str> {
    let is_declared = table.parameter("locality").is_some_and(|locality| locality != "regional_by_row");
    is_declared.then_some("it has another locality").or(table.obstacle.as_deref())
}

fn is_written_often(table: &Table) -> bool {
    table.writes >= FREQUENT_WRITES && table.writes.saturating_mul(READS_PER_WRITE) > table.reads
}

fn is_required(table: &Table, key: &ForeignKey) -> bool {
    table.columns_of(&key.columns).all(|column| column.is_required)
}

/// A table with a region column of the application's keeps the regions that the application gives to its rows.
fn can_follow(table: &Table, key: &ForeignKey) -> bool {
    if let Some(declared) = table.parameter("region_from") {
        return declared == key.name;
    }
    let region = table.parameter("locality_column");
    let has_usable_columns = table.columns_of(&key.columns).all(|column| !column.is_generated && Some(column.name.as_str()) != region);
    obstacle(table).is_none() && key.is_plain && has_usable_columns && region == table.parameter("hidden_column")
}

struct Planner<'s> {
    schema: &'s Schema,
    /// By parent: the tables that can follow it, each with the position of its key.
    children: BTreeMap<Oid, Vec<(Oid, usize)>>,
    placed: BTreeMap<Oid, Placement<'s>>,
    decisions: Vec<Decision<'s>>,
}

impl<'s> Planner<'s> {
    fn new(schema: &'s Schema) -> Self {
        let mut children = BTreeMap::<Oid, Vec<(Oid, usize)>>::new();
        for (id, table) in &schema.tables {
            for (at, key) in table.foreign_keys.iter().enumerate().filter(|(_, key)| key.parent != *id && can_follow(table, key)) {
                children.entry(key.parent).or_default().push((*id, at));
            }
        }
        Planner { schema, children, placed: BTreeMap::new(), decisions: Vec::new() }
    }

    fn place(&mut self, table: Oid, placement: Placement<'s>, reason: String) {
        self.placed.insert(table, placement);
        self.decisions.push(Decision { table, placement, reason });
    }

    fn open_children(&self, parent: Oid) -> impl Iterator<Item = (Oid, usize)> + '_ {
        self.children.get(&parent).into_iter().flatten().copied().filter(|(child, _)| !self.placed.contains_key(child))
    }

    fn descendants(&self, root: Oid) -> BTreeSet<Oid> {
        let (mut found, mut rest) = (BTreeSet::new(), vec![root]);
        while let Some(parent) = rest.pop() {
            rest.extend(self.open_children(parent).map(|(child, _)| child).filter(|child| found.insert(*child)));
        }
        found
    }

    /// Of two parents, a table follows the one that every row has, and then the one that is nearer to the root.
    fn place_tree(&mut self, root: Oid, reason: &str) {
        self.place(root, Placement::ByRow, reason.to_owned());
        let (tables, below, mut candidates) = (&self.schema.tables, self.descendants(root), BTreeSet::new());
        let (mut parent, mut depth) = (root, 0_usize);
        loop {
            for (child, at) in self.open_children(parent) {
                let (table, is_optional) = (&tables[&child], !is_required(&tables[&child], &tables[&child].foreign_keys[at]));
                let is_better = |key: &ForeignKey| key.parent != child && below.contains(&key.parent) && is_required(table, key);
                candidates.insert((is_optional && table.foreign_keys.iter().any(is_better), depth + 1, is_optional, child, at));
            }
            let next = std::iter::from_fn(|| candidates.pop_first()).find(|(.., child, _)| !self.placed.contains_key(child));
            let Some((_, level, _, child, at)) = next else { return };
            let key = &tables[&child].foreign_keys[at];
            self.place(child, Placement::Follows(key), format!("it belongs to {}", tables[&key.parent].name));
            (parent, depth) = (child, level);
        }
    }

    /// Places the tables that placed ones refer to, directly or not.
    fn place_referenced(&mut self) {
        let (tables, mut next) = (&self.schema.tables, 0);
        while let Some(child) = self.decisions.get(next).map(|decision| &tables[&decision.table]) {
            next += 1;
            for key in &child.foreign_keys {
                if !self.placed.contains_key(&key.parent) {
                    self.place_shared(key.parent, format!("{} refers to it", child.name));
                }
            }
        }
    }

    fn place_shared(&mut self, id: Oid, reason: String) {
        let table = &self.schema.tables[&id];
        if table.parameter("locality").is_none() && !is_written_often(table) {
            self.place(id, Placement::Global, format!("{reason}, and it is rarely written"));
        } else {
            self.place_by_row(id, &format!("{reason}, but it has had {} writes for {} reads", table.writes, table.reads));
        }
    }

    fn place_unconnected(&mut self, id: Oid) {
        let table = &self.schema.tables[&id];
        let is_key =
            |column: &i16| table.sequences.contains_key(column) || table.foreign_keys.iter().any(|key| key.columns.contains(column));
        let is_global = |key: &ForeignKey| matches!(self.placed.get(&key.parent), Some(Placement::Global));
        if table.foreign_keys.len() > 1 && table.foreign_keys.iter().all(is_global) && table.columns.keys().all(is_key) {
            self.place_shared(id, "it only links GLOBAL tables".to_owned());
        } else {
            self.place_by_row(id, "it does not belong to the root");
        }
    }

    fn place_by_row(&mut self, id: Oid, reason: &str) {
        let table = &self.schema.tables[&id];
        match obstacle(table) {
            Some(why) if table.parameter("locality") == Some("global") => self.place(id, Placement::Global, why.to_owned()),
            Some(why) => self.place(id, Placement::OneRegion, why.to_owned()),
            None => self.place_tree(id, reason),
        }
    }
}
