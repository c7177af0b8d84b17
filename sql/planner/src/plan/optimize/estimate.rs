//! Estimated numbers of rows: of tables, joins and groupings. [`super::selectivity`] estimates conditions.
//!
//! There are three sources, in this order: ANALYZE, unique keys (as many different values as rows), and PostgreSQL's guesses where neither helps.
//!
//! An equality between two columns holds for one pair in *n*, where *n* is the number of different values on the side that has more of them. Filters do
//! not change *n*, however many rows they leave. If both sides have common values that meet, those are counted instead. Several equalities between two
//! relations hold for at least one pair in as many as the larger relation has rows, because their columns are correlated (foreign keys of several
//! columns).

use rustc_hash::FxHashMap;

use super::cost::{UNKNOWN_ROWS, constant_count};
use super::pushdown::comparison;
use crate::catalog::descriptor::{IndexDescriptor, Oid, PARTITION_NUMBER};
use crate::catalog::distribution::{Known, Together};
use crate::catalog::snapshot::ColumnStatistics;
use crate::functions::registry::ComparisonKind;
use crate::plan::PlanContext;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::JoinKind;

/// What estimates rest on.
#[derive(Clone, Copy)]
pub(super) struct Estimates<'a> {
    pub cx: &'a PlanContext<'a>,
    pub cols: &'a [ColInfo],
}

impl<'a> Estimates<'a> {
    /// Rows of a table.
    pub fn table_rows(&self, table: Oid) -> f64 {
        self.cx.catalog.expected_rows(table).map_or(UNKNOWN_ROWS, |n| (n as f64).max(1.0))
    }

    /// What is known of a table's column.
    pub fn column(&self, table: Oid, column: u32) -> Option<Known<'a>> {
        let catalog = self.cx.catalog;
        let rows = self.table_rows(table);
        if let Some(known) = catalog.known_of(table, column) {
            return Some(known);
        }
        let relation = catalog.relations.get(&table)?;
        let all_different = |distinct: f64| {
            let numbers = ColumnStatistics { distinct: distinct as u64, null_share: 0.0 };
            Some(Known { rows, numbers, distribution: None })
        };
        if column == PARTITION_NUMBER {
            return all_different(relation.divided()?.leaves().len().max(1) as f64);
        }
        let descriptor = relation.table()?;
        let alone = |i: &IndexDescriptor| {
            (i.unique || i.id == descriptor.primary.id) && i.predicate.is_none() && matches!(i.declared(), [key] if key.column == column)
        };
        descriptor.all_indexes().any(alone).then(|| all_different(rows)).flatten()
    }

    /// Whether ANALYZE has counted the values of a column.
    pub fn is_counted(&self, table: Oid, column: u32) -> bool {
        self.cx.catalog.usable_column_statistics(table).is_some_and(|t| t.contains_key(&column))
    }

    /// What is known of an expression: it is a table's column, perhaps widened, or a statistics object has it.
    pub fn known(&self, e: &Expr) -> Option<Known<'a>> {
        let Some((table, column)) = self.origin(e) else { return self.known_expression(e) };
        self.column(table, column)
    }

    /// How many different values an expression has, if that is known.
    pub fn distinct(&self, e: &Expr) -> Option<f64> {
        self.known(e).map(|known| (known.numbers.distinct as f64).clamp(1.0, known.rows))
    }

    /// The table and column that an expression is.
    pub fn origin(&self, e: &Expr) -> Option<(Oid, u32)> {
        match e {
            Expr::Column { ordinal, .. } => {
                let (table, column) = self.cols.get(*ordinal)?.origin?;
                Some((table, u32::try_from(column).ok()?))
            }
            Expr::Cast { input, .. } => self.origin(input),
            Expr::Call { function, args, .. } if super::join::is_key_conversion(*function) => self.origin(args.first()?),
            _ => None,
        }
    }

    /// The share of NULLs, if it is known.
    pub fn null_share(&self, e: &Expr) -> Option<f64> {
        let Some((table, column)) = self.origin(e) else { return Some(f64::from(self.known_expression(e)?.numbers.null_share)) };
        self.cx.catalog.usable_column_statistics(table)?.get(&column).map(|c| f64::from(c.null_share))
    }

    /// The share of pairs of rows of two relations that are equal in all of `pairs`. `left` and `right`: rows of the relations, for columns of which
    /// nothing is known.
    pub(crate) fn equal_pairs<'e>(&self, pairs: impl Iterator<Item = (&'e Expr, &'e Expr)>, left: f64, right: f64) -> f64 {
        // Two equalities of one column say no more than the sharper one: the other follows from what is equal elsewhere.
        let mut by_column: FxHashMap<Option<ColId>, f64> = FxHashMap::default();
        let (mut share, mut count, mut most_rows) = (1.0f64, 0, left.max(right).max(10.0));
        let mut ends: [Vec<(Oid, u32)>; 2] = [Vec::new(), Vec::new()];
        for (a, b) in pairs {
            let most = match (self.known(a), self.known(b)) {
                // One pair in so many.
                (Some(a), Some(b)) => 1.0 / a.matching(&b).max(f64::MIN_POSITIVE),
                (Some(known), None) | (None, Some(known)) => (known.numbers.distinct as f64).clamp(1.0, known.rows),
                // A foreign key, most likely: each row of the larger side has a partner.
                (None, None) => left.min(right).max(10.0),
            };
            for (end, e) in ends.iter_mut().zip([a, b]) {
                let Some((table, column)) = self.origin(e) else { continue };
                most_rows = most_rows.max(self.table_rows(table));
                end.push((table, column));
            }
            let column = match b {
                Expr::Column { ordinal, .. } => Some(*ordinal),
                _ => None,
            };
            count += 1;
            let before = by_column.insert(column, most).unwrap_or(1.0);
            let kept = if column.is_some() { most.max(before) } else { most * before };
            by_column.insert(column, kept);
            share = share * before / kept;
        }
        if count < 2 {
            return share;
        }
        // A foreign key of several columns, most likely: each row has its partner.
        let by_key = ends.iter().filter_map(|end| self.whole_key(end)).fold(0.0, f64::max);
        share.max(1.0 / most_rows).max(by_key)
    }

    /// One in as many as a table has rows, if these are all columns of one of its unique keys.
    fn whole_key(&self, columns: &[(Oid, u32)]) -> Option<f64> {
        let (table, _) = *columns.first()?;
        let descriptor = self.cx.catalog.relations.get(&table)?.table()?;
        let given = |id: u32| columns.contains(&(table, id));
        let is_whole = |i: &IndexDescriptor| {
            (i.unique || i.id == descriptor.primary.id)
                && i.predicate.is_none()
                && !i.declared().is_empty()
                && i.declared().iter().all(|key| given(key.column))
        };
        descriptor.all_indexes().any(is_whole).then(|| 1.0 / self.table_rows(table))
    }

    /// The rows of a logical tree, for choosing a join order before anything is lowered.
    pub fn rows(&self, rel: &Rel) -> f64 {
        let estimate = match rel {
            Rel::OneRow => 1.0,
            Rel::Empty { .. } => 0.0,
            Rel::Values { rows, .. } => rows.len() as f64,
            Rel::Table(t) => self.table_rows(t.table.id) * self.all(&t.filter),
            Rel::System { filter, .. } => 100.0 * self.all(filter),
            Rel::Function { .. } => 100.0,
            Rel::Filter { input, preds } => self.rows(input) * self.all(preds),
            Rel::Project { input, .. } | Rel::Sort { input, .. } | Rel::Window { input, .. } | Rel::Lock { input, .. } => self.rows(input),
            Rel::ProjectSet { input, .. } => self.rows(input) * 10.0,
            Rel::Join { left, right, kind, on } => {
                let (l, r) = (self.rows(left), self.rows(right));
                match kind {
                    JoinKind::Semi => l * self.matched(on, left, r),
                    JoinKind::Anti => l * (1.0 - self.matched(on, left, r)),
                    _ => (l * r * self.all(on)).max(l.min(r)),
                }
            }
            Rel::Aggregate(a) => self.groups(a.groups.iter().map(|g| &g.1), self.rows(&a.input)),
            Rel::Limit { input, limit, .. } => {
                let n = limit.as_ref().and_then(constant_count).unwrap_or(f64::MAX);
                self.rows(input).min(n)
            }
            Rel::Distinct { input, cols } => self.different(cols, self.rows(input)),
            Rel::DistinctOn { input, .. } => self.rows(input) * 0.3,
            Rel::SetOp { left, right, .. } => self.rows(left) + self.rows(right),
            Rel::With { body, .. } => self.rows(body),
            Rel::CteScan { .. } | Rel::WorkTable { .. } => 100.0,
            Rel::Recursive { base, .. } => self.rows(base) * 10.0,
            Rel::Insert(i) => self.rows(&i.source),
            Rel::Update(u) => self.rows(&u.source),
            Rel::Delete(d) => self.rows(&d.source),
            Rel::Merge(m) => self.rows(&m.source),
        };
        estimate.max(if matches!(rel, Rel::Empty { .. }) { 0.0 } else { 1.0 })
    }

    /// The share of rows of a semi join that have a partner among `others` rows: of as many different values as the one side has, so many are there.
    pub(crate) fn with_partner(&self, own: &Expr, other: &Expr, others: f64) -> f64 {
        match (self.distinct(own), self.distinct(other)) {
            (Some(own), Some(other)) => (other.min(others) / own).clamp(0.01, 0.95),
            _ => 0.5,
        }
    }

    /// The same, before anybody knows the sides of the conditions.
    fn matched(&self, on: &[Expr], left: &Rel, others: f64) -> f64 {
        let [Expr::Call { function, args, .. }] = on else { return 0.5 };
        let ([a, b], Some(ComparisonKind::Eq)) = (&args[..], comparison(*function)) else { return 0.5 };
        let outputs = left.outputs();
        let is_left = any(a, &|e| matches!(e, Expr::Column { ordinal, .. } if outputs.contains(ordinal)));
        if is_left { self.with_partner(a, b, others) } else { self.with_partner(b, a, others) }
    }

    /// How many different rows there are among so many.
    pub fn different(&self, cols: &[ColId], rows: f64) -> f64 {
        let exprs: Vec<Expr> = cols.iter().map(|col| Expr::Column { ordinal: *col, ty: self.cols[*col].ty }).collect();
        match exprs.iter().all(|e| self.distinct(e).is_some()) {
            true => self.groups(exprs.iter(), rows),
            false => (rows * 0.3).max(1.0),
        }
    }

    /// How many groups `rows` rows make.
    pub fn groups<'e>(&self, groups: impl Iterator<Item = &'e Expr>, rows: f64) -> f64 {
        let (mut out, mut columns) = (1.0, Vec::new());
        let groups: Vec<&Expr> = groups.collect();
        for group in &groups {
            match (self.distinct(group), self.origin(group)) {
                (Some(n), Some((table, column))) => columns.push((table, column, n)),
                _ => return self.groups_by_expressions(&groups, rows),
            }
        }
        while let Some((table, ..)) = columns.first().copied() {
            let (mut own, others): (Vec<_>, Vec<_>) = columns.into_iter().partition(|c| c.0 == table);
            columns = others;
            // Columns of one table that were looked at together have as many combinations as they have.
            if own.len() > 1
                && let Some(detail) = self.cx.catalog.details.get(&table).map(|detail| detail.get())
            {
                let has = |set: &&Together| set.columns.iter().all(|id| own.iter().any(|c| c.1 == *id));
                if let Some(set) = detail.together.iter().filter(has).max_by_key(|set| set.columns.len()) {
                    out *= (set.distinct as f64).max(1.0);
                    own.retain(|c| !set.columns.contains(&c.1));
                }
            }
            out *= own.iter().map(|c| c.2).product::<f64>();
        }
        out.min(rows).max(1.0)
    }
}
