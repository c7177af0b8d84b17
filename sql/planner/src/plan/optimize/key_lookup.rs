//! Replaces a scan below a hash or merge join by index lookups of the join keys that the other side really has.
//!
//! The executor asks at run time, so the choice does not depend on the estimate of the other side. The replacement yields every row of the scan
//! that has one of the keys, each row once. Conditions that the scan's own index range answered become part of its filter.

use super::access::{gives, has_key_equality};
use super::cost;
use super::join::RISK;
use crate::catalog::descriptor::{IndexDescriptor, IndexState, TableDescriptor};
use crate::catalog::distribution::Known;
use crate::catalog::sharding::Shards;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::functions::resolve::resolve_operator;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::node::{Extent, IndexRange, Node, OutputColumn, Plan, Scan};
use crate::plan::walk;
use crate::types::{DataType, Datum};

/// Keys that are looked up at most, however large the table is. Each takes some hundred bytes.
const KEYS_MAX: usize = 20_000;

/// Where the value of one index column comes from.
enum KeyPart {
    /// The scan's own equality on the column.
    Fixed(Expr),
    /// The next value of a key, of this type.
    Joined(DataType),
}

/// A way to read only those rows of a scan that have certain join keys.
pub struct KeyLookup {
    /// The scan on the chosen index, without ranges. Columns that only its filter needs follow the original ones.
    scan: Scan,
    parts: Vec<KeyPart>,
    /// For each value of a key: its position among the join's keys, and its column.
    joined: Vec<(usize, u32)>,
    is_unique: bool,
    /// Index entries that an average key has.
    entries: f64,
}

impl KeyLookup {
    /// The cheapest lookup for `plan`, if it is a plain scan and an index begins with join keys and the scan's own equalities.
    /// `keys` are over the rows of `plan`. With `keep_order`, keys in the order of the scan give its rows in that order.
    pub fn find(plan: &Plan, keys: &[&Expr], keep_order: bool, catalog: &CatalogSnapshot) -> Option<KeyLookup> {
        let Node::Scan(scan) = &plan.node else { return None };
        if plan.cost <= cost::ROUND * RISK || !is_plain(scan) || keep_order && scan.reverse {
            return None;
        }
        let table = scan.table.table()?;
        let scanned = table.all_indexes().find(|index| index.id == scan.index && !index.has_folded_key())?;
        let conditions = range_conditions(scan, scanned)?;
        let key_columns = keys.iter().map(|key| key_column(key, scan, table)).collect();
        let source = Source { scan, table, scanned, conditions, key_columns, keys };
        let may_change_index = !keep_order && is_complete(scanned) && scan.columns.iter().all(|id| is_stored(table, *id));
        let is_usable = |index: &&IndexDescriptor| {
            index.id == scan.index
                || may_change_index && index.state == IndexState::Public && is_complete(index) && index.check_sort_key_version().is_ok()
        };
        let lookups = table
            .ordered_indexes()
            .filter(is_usable)
            .filter(|index| !index.has_folded_key())
            .filter_map(|index| source.lookup(index, catalog));
        let lookups = lookups.filter(|lookup| !keep_order || lookup.joined.len() == keys.len());
        lookups.min_by(|a, b| a.cost(1, a.entries).total_cmp(&b.cost(1, b.entries)))
    }

    /// The number of average keys up to which lookups are cheaper than the scan `plan`.
    pub fn keys_max(&self, plan: &Plan) -> usize {
        let (fixed, with_one) = (self.cost(0, 0.0), self.cost(1, self.entries));
        (((plan.cost / RISK - fixed) / (with_one - fixed)) as usize).min(KEYS_MAX)
    }

    /// The positions, among the join's keys, of the values that make up a key of this lookup.
    pub fn key_positions(&self) -> impl Iterator<Item = usize> {
        self.joined.iter().map(|(position, _)| *position)
    }

    /// The replacement of `plan` for these distinct keys without NULLs. `None`: they have so many rows that the scan is cheaper.
    pub fn plan(self, plan: &Plan, keys: &[&[Datum]], catalog: &CatalogSnapshot) -> Option<Plan> {
        let entries: f64 = keys.iter().map(|key| self.entries_of(key, catalog)).sum();
        let cost = self.cost(keys.len(), entries);
        if cost * RISK > plan.cost {
            return None;
        }
        let node = |node: Node, columns: Vec<OutputColumn>| Plan { node, columns, rows: entries.min(plan.rows), cost, guarantees: None };
        // A scan without ranges would read the whole index.
        if keys.is_empty() {
            return Some(node(Node::Empty, plan.columns.clone()));
        }
        let scan = Scan { ranges: keys.iter().map(|key| self.range(key)).collect(), ..self.scan };
        let mut columns = plan.columns.clone();
        for id in &scan.columns[plan.columns.len()..] {
            let column = scan.table.table()?.column(*id)?;
            columns.push(OutputColumn { name: column.name.clone(), ty: column.ty, typmod: column.typmod, origin: None });
        }
        let lookups = node(Node::Scan(Box::new(scan)), columns);
        if lookups.columns.len() == plan.columns.len() {
            return Some(lookups);
        }
        let exprs = plan.columns.iter().enumerate().map(|(ordinal, column)| Expr::Column { ordinal, ty: column.ty }).collect();
        Some(node(Node::Project { input: Box::new(lookups), exprs }, plan.columns.clone()))
    }

    fn range(&self, key: &[Datum]) -> IndexRange {
        let mut values = key.iter().cloned();
        let value = |part: &KeyPart| match part {
            KeyPart::Fixed(expr) => expr.clone(),
            KeyPart::Joined(ty) => Expr::Const { value: values.next().unwrap_or(Datum::Null), ty: *ty },
        };
        IndexRange { equal: self.parts.iter().map(value).collect(), ..IndexRange::default() }
    }

    /// The entries of one key: more than average where its values are common ones.
    fn entries_of(&self, key: &[Datum], catalog: &CatalogSnapshot) -> f64 {
        if self.is_unique {
            return 1.0;
        }
        let skew = |((_, column), value): (&(usize, u32), &Datum)| {
            catalog.known_of(self.scan.table.id, *column).map_or(1.0, |known| known.equal(value) / known.average().max(f64::MIN_POSITIVE))
        };
        self.entries * self.joined.iter().zip(key).map(skew).product::<f64>()
    }

    fn cost(&self, keys: usize, entries: f64) -> f64 {
        let fetches = if self.scan.fetch_primary { cost::ROUND + entries * cost::FETCH } else { 0.0 };
        cost::ROUND + keys as f64 * cost::lookup(self.is_unique) + entries * cost::ENTRY + fetches
    }
}

/// `column operator value`: a condition that the scan's index range answers.
struct Condition<'p> {
    column: u32,
    operator: &'static str,
    value: &'p Expr,
}

/// The scan that is to be replaced.
struct Source<'p> {
    scan: &'p Scan,
    table: &'p TableDescriptor,
    scanned: &'p IndexDescriptor,
    conditions: Vec<Condition<'p>>,
    keys: &'p [&'p Expr],
    /// The column of each join key, if it is one.
    key_columns: Vec<Option<u32>>,
}

impl Source<'_> {
    fn lookup(&self, index: &IndexDescriptor, catalog: &CatalogSnapshot) -> Option<KeyLookup> {
        let stored = index.stored_keys();
        let (mut parts, mut joined, mut rest) = (Vec::new(), Vec::new(), self.conditions.iter().collect::<Vec<_>>());
        for key in stored.iter() {
            if let Some(at) = rest.iter().position(|condition| condition.column == key.column && condition.operator == "=") {
                parts.push(KeyPart::Fixed(rest.remove(at).value.clone()));
            } else if let Some(position) = self.key_columns.iter().position(|column| *column == Some(key.column)) {
                parts.push(KeyPart::Joined(self.keys[position].ty()));
                joined.push((position, key.column));
            } else {
                break;
            }
        }
        if joined.is_empty() || Shards::of(index).is_some() && parts.len() < stored.len() {
            return None;
        }
        let is_primary = index.id == self.table.primary.id;
        let is_unique = parts.len() == stored.len() && (index.unique || is_primary);
        let known = stored[..parts.len()].iter().map(|key| catalog.known_of(self.scan.table.id, key.column));
        let entries = if is_unique { 1.0 } else { average_entries(known.collect::<Option<_>>()?) };
        let mut scan = Scan { index: index.id, ranges: Vec::new(), reverse: false, ..self.scan.clone() };
        self.add_to_filter(&mut scan, &rest)?;
        scan.fetch_primary = !is_primary && !scan.columns.iter().all(|id| gives(self.table, index, *id));
        let can_fetch = scan.columns.iter().all(|id| is_stored(self.table, *id));
        (can_fetch || !scan.fetch_primary).then_some(KeyLookup { scan, parts, joined, is_unique, entries })
    }

    /// Puts conditions in front of the filter, which relies on them. `None`: one has no operator that means the same as the index's order.
    fn add_to_filter(&self, scan: &mut Scan, conditions: &[&Condition<'_>]) -> Option<()> {
        if conditions.is_empty() {
            return Some(());
        }
        let mut filter = Vec::new();
        for Condition { column, operator, value } in conditions {
            let place = self.scanned.keys.iter().position(|key| key.column == *column)?;
            if !is_stored(self.table, *column) || *operator != "=" && self.scanned.locale_of_key(place).is_some() {
                return None;
            }
            let ty = self.table.column(*column)?.ty.stored();
            let resolved = resolve_operator(operator, Some(ty), value.ty()).ok()?.operator;
            if !resolved.left.is_some_and(|left| is_same_form(left, ty)) || !is_same_form(resolved.right, value.ty()) {
                return None;
            }
            let ordinal = scan.columns.iter().position(|id| id == column).unwrap_or(scan.columns.len());
            if ordinal == scan.columns.len() {
                scan.columns.push(*column);
            }
            let args = vec![Expr::Column { ordinal, ty }, (*value).clone()];
            filter.push(Expr::Call { function: FunctionRef(resolved.function), args, ty: DataType::BOOL });
        }
        filter.extend(scan.filter.take());
        scan.filter = Some(Expr::And(filter));
        Some(())
    }
}

fn is_plain(scan: &Scan) -> bool {
    scan.lock.is_none()
        && scan.limit.is_none()
        && scan.aggregate.is_none()
        && scan.search.is_none()
        && matches!(scan.extent, Extent::Whole)
        && scan.table.divided().is_none()
}

/// Whether an index has an entry for every row, in the order of its declared keys.
fn is_complete(index: &IndexDescriptor) -> bool {
    index.predicate.is_none() && index.only.is_none() && index.exclusion.is_none()
}

/// Whether the primary index has the column.
fn is_stored(table: &TableDescriptor, id: u32) -> bool {
    table.column(id).is_some_and(|column| !column.index_expression && !column.is_virtual)
}

/// Whether values of one type are values of the other without a conversion.
fn is_same_form(a: DataType, b: DataType) -> bool {
    a == b || [a, b].iter().all(|ty| matches!(*ty, DataType::TEXT | DataType::VARCHAR))
}

/// What the scan's range says. `None`: it has several ranges, lists, NULL tests or subqueries.
fn range_conditions<'p>(scan: &'p Scan, index: &IndexDescriptor) -> Option<Vec<Condition<'p>>> {
    let range = match &scan.ranges[..] {
        [] => return Some(Vec::new()),
        [range] if !range.has_lists() && !range.elsewhere && range.null_equal.is_empty() => range,
        _ => return None,
    };
    let next = range.equal.len();
    let equal = range.equal.iter().enumerate().map(|(at, value)| (at, "=", value));
    let lower = range.lower.iter().map(|(value, inclusive)| (next, if *inclusive { ">=" } else { ">" }, value));
    let upper = range.upper.iter().map(|(value, inclusive)| (next, if *inclusive { "<=" } else { "<" }, value));
    let keys = index.stored_keys();
    let condition = |(at, operator, value): (usize, &'static str, &'p Expr)| {
        (!walk::suspends(value)).then_some(Condition { column: keys.get(at)?.column, operator, value })
    };
    equal.chain(lower).chain(upper).map(condition).collect()
}

/// The column that a join key is, through a cast that leaves its index key as it is: all integers have one form there, and so have texts.
fn key_column(key: &Expr, scan: &Scan, table: &TableDescriptor) -> Option<u32> {
    use DataType as T;
    let column = match key {
        Expr::Cast { input, from, to, typmod: -1, .. } => match (*from, *to) {
            (T::INT2, T::INT4 | T::INT8) | (T::INT4, T::INT8) | (T::VARCHAR, T::TEXT) => input,
            _ => return None,
        },
        other => other,
    };
    let Expr::Column { ordinal, ty } = column else { return None };
    let id = *scan.columns.get(*ordinal)?;
    (has_key_equality(*ty) && table.column(id)?.ty.stored() == *ty).then_some(id)
}

/// The rows that have one average value in each of these columns.
fn average_entries(columns: Vec<Known<'_>>) -> f64 {
    let rows = columns.first().map_or(1.0, |known| known.rows);
    (rows * columns.iter().map(Known::average).product::<f64>()).max(1.0)
}
