//! Estimates the round trips between regions that a plan waits for, with their reasons.
//!
//! The estimate follows the declared localities. It assumes one batch of rows, no contention, and three nodes in each region.

use super::expr::Expr;
use super::node::{Insert, MergeAction, Node, Plan, Scan};
use super::{region_key, walk};
use crate::catalog::descriptor::{IndexDescriptor, IndexState, Oid, RelationDescriptor, RelationKind};
use crate::catalog::locality::local_reads::LocalReads;
use crate::catalog::locality::regional_sequence::{Counters, KeyOwners};
use crate::catalog::locality::{Regions, Survival, TableLocality};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::types::Datum;

/// Functions whose values need no check for duplicates.
pub const FRESH_VALUES: [&str; 3] = ["gen_random_uuid", "unique_rowid", "uuid_generate_v4"];

/// The expected trips of a statement and its commit.
#[derive(Clone, Debug, Default)]
pub struct TripEstimate {
    /// Their number, if the rows that the statement looks up by key are in the gateway's region.
    pub(crate) trips: u32,
    /// One line for each trip, and for each that rows in other regions would add.
    pub(crate) reasons: Vec<String>,
}

/// Whether a plan is an UPDATE or DELETE whose locks protect nothing but the rows that it writes.
pub fn locks_only_own_rows(plan: &Plan) -> bool {
    let (relation, source, assigned) = match &plan.node {
        Node::Update(update) => (&update.table, &update.source, Some(&update.assignments)),
        Node::Delete(delete) => (&delete.table, &delete.source, None),
        _ => return false,
    };
    let (Some(table), Node::Scan(_)) = (relation.table(), &source.node) else { return false };
    let mut suspends = false;
    [plan, source].into_iter().for_each(|part| walk::for_each_expr(part, &mut |expr| suspends |= walk::suspends(expr)));
    let is_plain = |index: &IndexDescriptor| index.exclusion.is_none() && index.deferrable.is_none() && index.state == IndexState::Public;
    let columns: Option<Vec<u32>> = assigned.map(|assigned| assigned.iter().map(|(column, _)| *column).collect());
    let keeps_keys = columns.map_or(table.referenced_by.is_empty(), |columns| {
        let of_indexes = table.all_indexes().filter(|index| index.unique).flat_map(|index| index.declared()).map(|key| key.column);
        let mut keys = of_indexes
            .chain(table.foreign_keys.iter().flat_map(|key| key.columns.clone()))
            .chain(relation.by_row().map(|rows| rows.column));
        !keys.any(|id| {
            columns.contains(&id) || table.column(id).is_some_and(|column| column.generated.is_some() && !is_computed_region(relation, id))
        })
    });
    keeps_keys && !suspends && relation.triggers == Default::default() && table.all_indexes().all(is_plain)
}

/// Whether a column is a region that follows from the primary key.
fn is_computed_region(relation: &RelationDescriptor, column: u32) -> bool {
    relation.by_row().zip(relation.table()).is_some_and(|(rows, table)| rows.column == column && rows.follows_from(&table.primary))
}

/// The estimate for a gateway in `region`. `is_alone`: the statement is a whole transaction.
pub fn estimate(plan: &Plan, catalog: &CatalogSnapshot, regions: &Regions, region: &str, is_alone: bool) -> TripEstimate {
    let mut estimator =
        Estimator { catalog, regions, region, is_alone, estimate: TripEstimate::default(), commit: Vec::new(), writes: false };
    estimator.visit(plan, is_alone && locks_only_own_rows(plan));
    if estimator.writes && !estimator.commit.is_empty() {
        estimator.commit.sort_unstable();
        estimator.commit.dedup();
        estimator.certain(format!("commit: {}", estimator.commit.join(", ")));
    }
    if estimator.writes && regions.survives == Survival::Region {
        estimator.certain("commit: replicate to a second region".to_owned());
    }
    estimator.estimate
}

struct Estimator<'a> {
    catalog: &'a CatalogSnapshot,
    regions: &'a Regions,
    region: &'a str,
    is_alone: bool,
    estimate: TripEstimate,
    /// What the commit does in other regions, all at once.
    commit: Vec<String>,
    writes: bool,
}

impl Estimator<'_> {
    fn certain(&mut self, reason: String) {
        self.estimate.trips += 1;
        self.estimate.reasons.push(format!("1: {reason}"));
    }

    fn unless_at_home(&mut self, what: String) {
        self.estimate.reasons.push(format!("0: more if {what} is not in {}", self.region));
    }

    /// The region that leads a table as a whole, unless it is the gateway's.
    fn far_home(&self, table: &RelationDescriptor) -> Option<String> {
        let home = if let Some(TableLocality::ByTable(Some(home))) = &table.locality { home } else { &self.regions.primary };
        (home != self.region).then(|| home.clone())
    }

    /// The `local_reads` of a table's database, if the gateway's region has a replica of the table.
    fn local_reads(&self, table: &RelationDescriptor) -> LocalReads {
        let has_replica = !self.regions.restricted && self.regions.named(self.region).is_some();
        self.catalog.databases.get(&table.database).filter(|_| has_replica).map_or(LocalReads::Off, |database| database.local_reads)
    }

    /// Whether a replica in the gateway's region answers the plain reads of a table.
    fn is_read_nearby(&self, table: &RelationDescriptor) -> bool {
        table.locality == Some(TableLocality::Global)
            || match self.local_reads(table) {
                LocalReads::On => true,
                // The lag covers only the distance from the primary region.
                LocalReads::Regional => table.by_row().is_none() && self.far_home(table).is_none_or(|home| home == self.regions.primary),
                LocalReads::Off | LocalReads::Auto => false,
            }
    }

    /// `is_optimistic`: the commit validates a row that the statement reads from a replica nearby.
    fn visit(&mut self, plan: &Plan, is_optimistic: bool) {
        walk::inputs(plan).into_iter().for_each(|(input, _)| self.visit(input, is_optimistic));
        walk::for_each_expr(plan, &mut |expr| self.expression(expr));
        match &plan.node {
            Node::Scan(scan) if is_optimistic && scan.table.by_row().is_none() && is_point(scan) => {}
            Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } => self.scan(scan),
            Node::Insert(insert) => self.insert(insert),
            Node::Update(update) => {
                let is_set = |column: u32| update.assignments.iter().any(|(id, _)| *id == column);
                self.write(&update.table, &|index| index.declared().iter().any(|key| is_set(key.column)), &is_set);
                self.children(&update.table, &is_set);
                if update.table.by_row().is_some_and(|rows| is_set(rows.column)) {
                    self.unless_at_home(format!("the new region of a row of {}", update.table.name));
                }
            }
            Node::Delete(delete) => {
                self.write(&delete.table, &|_| false, &|_| false);
                self.children(&delete.table, &|_| true);
            }
            Node::Merge(merge) => {
                let is_set = |column: u32| merge.clauses.iter().any(|clause| sets(&clause.action, column));
                self.write(&merge.table, &|index| index.declared().iter().any(|key| is_set(key.column)), &is_set);
            }
            _ => {}
        }
    }

    fn expression(&mut self, expr: &Expr) {
        walk::for_each_operand(expr, &mut |operand| self.expression(operand));
        if let Expr::Subquery { plan, .. } = expr {
            self.visit(plan, false);
        }
        let Some(sequence) = drawn_sequence(expr).and_then(|oid| self.catalog.relations.get(&oid)) else { return };
        let RelationKind::Sequence(descriptor) = &sequence.kind else { return };
        let owner = descriptor.owned_by.and_then(|(table, _)| self.catalog.relations.get(&table)).unwrap_or(sequence);
        if let Some(home) = self.far_home(owner).filter(|_| Counters::of(sequence).regions.is_empty()) {
            let reason = format!("draw from sequence {} in {home}", sequence.name);
            if !self.estimate.reasons.iter().any(|known| known.ends_with(&reason)) {
                self.certain(reason);
            }
        }
    }

    fn scan(&mut self, scan: &Scan) {
        let (table, home) = (&scan.table, self.regions.named(self.region).map(|region| region.number));
        if scan.lock.is_none() && self.is_read_nearby(table) {
            return;
        }
        if table.by_row().is_none() {
            if let Some(home) = self.far_home(table) {
                self.certain(format!("read {} in {home}", table.name));
            }
            return;
        }
        let far: Vec<_> = scan.ranges.iter().filter(|range| home.is_none() || region_key::region_of(range) != home).collect();
        let is_computed = matches!(&scan.ranges[..], [only] if !only.equal.is_empty() && region_key::region_of(only).is_none());
        if far.is_empty() && !scan.ranges.is_empty() || self.regions.all.len() == 1 && home.is_some() {
            return;
        }
        if home.is_some() && region_key::values(scan).is_some() {
            self.unless_at_home(format!("the parent of the rows of {}", table.name));
        } else if home.is_some() && (is_computed || !far.is_empty() && far.iter().all(|range| range.elsewhere)) {
            self.unless_at_home(format!("a row of {}", table.name));
        } else {
            self.certain(format!("read {} in other regions", table.name));
            self.commit.extend(scan.lock.is_some().then(|| format!("write or validate {}", table.name)));
        }
    }

    fn insert(&mut self, insert: &Insert) {
        let owned = KeyOwners::of(&insert.table).map(|owners| owners.column);
        let is_new = |column: u32| {
            let is_generated = |value: &Expr| match value {
                Expr::Call { function, .. } if FRESH_VALUES.contains(&function.0.name) => matches!(insert.source.node, Node::Values { .. }),
                Expr::Const { value: Datum::Null, .. } => true,
                _ => owned == Some(column) && walk::any(value, &mut |part| drawn_sequence(part).is_some()),
            };
            let rows = match &insert.source.node {
                Node::Values { rows } => &rows[..],
                Node::Project { exprs, .. } => std::slice::from_ref(exprs),
                _ => return false,
            };
            insert
                .columns
                .iter()
                .position(|id| *id == column)
                .is_some_and(|at| rows.iter().all(|row| row.get(at).is_some_and(is_generated)))
        };
        self.write(&insert.table, &|index| !index.declared().iter().any(|key| is_new(key.column)), &|_| true);
    }

    /// `is_checked`: the statement may give a unique index a key that exists. `is_set`: it sets a column.
    fn write(&mut self, relation: &RelationDescriptor, is_checked: &dyn Fn(&IndexDescriptor) -> bool, is_set: &dyn Fn(u32) -> bool) {
        let Some(table) = relation.table() else { return };
        self.writes = true;
        let unique = table.all_indexes().filter(|index| index.unique && is_checked(index) && !is_confined(relation, index));
        let keys = unique.map(|index| index.name.as_str()).collect::<Vec<_>>().join(", ");
        if relation.by_row().is_some() {
            if !keys.is_empty() && self.regions.all.len() > 1 {
                self.check(format!("check {keys} in all regions"));
                self.estimate.reasons.push("0: the commit checks again if concurrent transactions delay it".to_owned());
            }
        } else if let Some(home) = self.far_home(relation) {
            self.commit.push(format!("write {} in {home}", relation.name));
            if !keys.is_empty() {
                self.check(format!("check {keys} in {home}"));
            }
        }
        if relation.locality == Some(TableLocality::Global) || self.local_reads(relation) == LocalReads::On {
            self.estimate.reasons.push(format!("0: the commit waits until all regions can read {}", relation.name));
        }
        let (catalog, mut far) = (self.catalog, Vec::new());
        let keys = table.foreign_keys.iter().filter(|key| key.columns.iter().any(|column| is_set(*column)));
        for parent in keys.filter_map(|key| catalog.relations.get(&key.referenced_table)) {
            match parent.locality {
                Some(TableLocality::Global) => {}
                Some(TableLocality::ByRow(_)) => self.unless_at_home(format!("the parent in {}", parent.name)),
                _ => far.extend(self.far_home(parent).map(|home| format!("{} in {home}", parent.name))),
            }
        }
        if !far.is_empty() {
            self.certain(format!("lock the parents: {}", far.join(", ")));
            self.commit.push("validate the locks".to_owned());
        }
    }

    /// A check of unique keys in other regions. A statement that is alone leaves it to its commit.
    fn check(&mut self, what: String) {
        if self.is_alone {
            self.commit.push(what);
        } else {
            self.certain(what);
        }
    }

    /// The search for rows that refer to a deleted or changed key.
    fn children(&mut self, parent: &RelationDescriptor, is_changed: &dyn Fn(u32) -> bool) {
        let is_far = |child: &RelationDescriptor| {
            let keys = child.table().into_iter().flat_map(|table| &table.foreign_keys).filter(|key| key.referenced_table == parent.id);
            let mut keys = keys.filter(|key| key.referenced_columns.iter().any(|column| is_changed(*column)));
            (child.by_row().is_some() || self.far_home(child).is_some())
                && keys.any(|key| child.region_key().is_none_or(|(_, own)| own.oid != key.oid))
        };
        let children = parent.table().into_iter().flat_map(|table| &table.referenced_by).filter_map(|oid| self.catalog.relations.get(oid));
        let far: Vec<&str> = children.filter(|child| is_far(child)).map(|child| child.name.as_str()).collect();
        if !far.is_empty() {
            self.certain(format!("look for children in other regions: {}", far.join(", ")));
        }
    }
}

fn sets(action: &MergeAction, column: u32) -> bool {
    matches!(action, MergeAction::Update(values) | MergeAction::Insert(values) if values.iter().any(|(id, _)| *id == column))
}

fn drawn_sequence(expr: &Expr) -> Option<Oid> {
    let Expr::ExecutorCall { function, args, .. } = expr else { return None };
    if let ("nextval", [Expr::Const { value: Datum::Oid(sequence), .. }]) = (function.0.name, &args[..]) { Some(*sequence) } else { None }
}

/// Whether a scan names rows by their whole primary key.
fn is_point(scan: &Scan) -> bool {
    let primary = scan.table.table().map(|table| &table.primary).filter(|primary| primary.id == scan.index && !scan.ranges.is_empty());
    primary.is_some_and(|primary| scan.ranges.iter().all(|range| range.equal.len() >= primary.keys.len()))
}

/// Whether equal keys of a unique index are impossible, or can only be in one region.
fn is_confined(relation: &RelationDescriptor, index: &IndexDescriptor) -> bool {
    let mut columns = index.declared().iter().filter_map(|key| relation.table()?.column(key.column));
    columns.any(|column| column.hidden && !column.unlisted && !column.index_expression)
        || relation.by_row().is_some_and(|rows| rows.follows_from(index))
        || relation.region_key().is_some_and(|(_, key)| key.columns.iter().all(|id| index.keys.iter().any(|part| part.column == *id)))
}
