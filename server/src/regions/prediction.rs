//! Estimates the trips between regions that the statements of the statistics take under a placement.
//!
//! It assumes that a client works on rows of its own region, that every statement is a transaction, and that local reads have begun where
//! they are on. Each access counts for its own table.

use std::collections::BTreeMap;

use super::placement::{Placement, Placements};
use super::schema::{Oid, Schema, Table, UniqueKey};
use super::statements::{Access, AccessKind, Statement};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Trips {
    /// For clients in the primary region.
    pub primary: f64,
    /// For clients in another one.
    pub elsewhere: f64,
}

impl Trips {
    fn everywhere(trips: f64) -> Trips {
        Trips { primary: trips, elsewhere: trips }
    }

    /// The mean for clients that are spread evenly over the regions.
    pub fn mean(self, regions: usize) -> f64 {
        let regions = regions.max(1) as f64;
        (self.primary + (regions - 1.0) * self.elsewhere) / regions
    }
}

/// The accesses to one table, and their trips in total.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    pub accesses: i64,
    pub trips: Trips,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    Local,
    AtLeaseholder,
}

/// The load of each table that the statistics know.
pub(super) fn predict(schema: &Schema, placements: &Placements<'_>, reads: Reads) -> BTreeMap<Oid, Load> {
    let mut by_name = BTreeMap::<&str, Vec<Oid>>::new();
    schema.tables.iter().for_each(|(id, table)| by_name.entry(&table.bare_name).or_default().push(*id));
    let (model, mut loads) = (Model { schema, placements, reads }, BTreeMap::<Oid, Load>::new());
    for statement in &schema.statements {
        // Tables of one name in several schemas share their accesses.
        let tables_of = |access: &Access| by_name.get(access.table.as_str()).cloned().unwrap_or_default();
        let accesses: Vec<(Oid, &Access)> =
            statement.accesses.iter().flat_map(|access| tables_of(access).into_iter().map(move |id| (id, access))).collect();
        let has_anchor = accesses.iter().any(|(id, access)| model.is_at_home(*id, &|column| access.fixed.contains(column)));
        for (id, access) in accesses {
            let (trips, load) = (model.trips(id, access, statement, has_anchor), loads.entry(id).or_default());
            load.accesses += statement.calls;
            load.trips.primary += trips.primary * statement.calls as f64;
            load.trips.elsewhere += trips.elsewhere * statement.calls as f64;
        }
    }
    loads
}

/// Whether one region of a table by row can tell that a new key is unique.
pub(super) fn is_checked_locally(table: &Table, placement: Placement<'_>, key: &UniqueKey) -> bool {
    let is_serial = matches!(key.columns[..], [column] if key.is_primary && table.sequences.contains_key(&column));
    is_serial && table.can_have_regional_sequences()
        || table.columns_of(&key.columns).any(|column| column.is_random)
        || matches!(placement, Placement::Follows(parent) if parent.columns.iter().all(|column| key.columns.contains(column)))
}

struct Model<'m, 's> {
    schema: &'m Schema,
    placements: &'m Placements<'s>,
    reads: Reads,
}

impl Model<'_, '_> {
    /// Whether the `known` columns name a unique key or the parent of a table by row, so that a read stays in its region.
    fn is_at_home(&self, id: Oid, known: &dyn Fn(&str) -> bool) -> bool {
        let (table, placement) = (&self.schema.tables[&id], self.placements[&id]);
        let are_known = |columns: &[i16]| columns.iter().all(|number| table.columns.get(number).is_some_and(|column| known(&column.name)));
        placement.is_by_row()
            && (table.unique_keys.iter().any(|key| are_known(&key.columns))
                || matches!(placement, Placement::Follows(key) if are_known(&key.columns)))
    }

    /// `has_anchor`: the statement finds rows at home by constants, so the rows that it joins with them are at home too.
    fn trips(&self, id: Oid, access: &Access, statement: &Statement, has_anchor: bool) -> Trips {
        let placement = self.placements[&id];
        match access.kind {
            AccessKind::Read | AccessKind::LockingRead if placement.is_by_row() => {
                Trips::everywhere(self.read_by_row(id, access, statement, has_anchor))
            }
            AccessKind::Read if self.reads == Reads::Local || matches!(placement, Placement::Global) => Trips::default(),
            AccessKind::Insert => self.insert(id),
            AccessKind::Update | AccessKind::Delete if placement.is_by_row() => Trips::default(),
            _ => Trips { primary: 0.0, elsewhere: 1.0 },
        }
    }

    fn read_by_row(&self, id: Oid, access: &Access, statement: &Statement, has_anchor: bool) -> f64 {
        if !self.is_at_home(id, &|column| access.fixed.contains(column) || has_anchor && access.joined.contains(column)) {
            return 1.0;
        }
        let table = &self.schema.tables[&id];
        let names_parent = matches!(self.placements[&id], Placement::Follows(key)
            if table.columns_of(&key.columns).all(|column| access.fixed.contains(&column.name)));
        // A lookup by a unique key that finds no row has asked every region.
        let misses = 1.0 - statement.rows as f64 / statement.calls.max(1) as f64;
        if statement.accesses.len() == 1 && !names_parent { misses.max(0.0) } else { 0.0 }
    }

    /// One trip each for the sequences, the unique keys, the parents and the commit, unless they are at home.
    fn insert(&self, id: Oid) -> Trips {
        let (table, placement) = (&self.schema.tables[&id], self.placements[&id]);
        let count = |steps: &[bool]| steps.iter().filter(|step| **step).count() as f64;
        let has_far_parent = table.foreign_keys.iter().any(|key| matches!(self.placements[&key.parent], Placement::OneRegion));
        let has_checked_key = table.unique_keys.iter().any(|key| !is_checked_locally(table, placement, key));
        if !placement.is_by_row() {
            return Trips { primary: 0.0, elsewhere: count(&[!table.sequences.is_empty(), has_checked_key, has_far_parent, true]) };
        }
        let has_far_sequence = !table.sequences.is_empty() && !table.can_have_regional_sequences();
        Trips { primary: count(&[has_checked_key]), elsewhere: count(&[has_far_sequence, has_checked_key, has_far_parent]) }
    }
}
