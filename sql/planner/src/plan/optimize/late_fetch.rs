//! Wide columns that no sort key or filter needs are read after the `LIMIT`, by primary key.
//!
//! ```text
//!   SELECT id, left(body, 100) FROM documents ORDER BY state LIMIT 10
//!     → the first ten (id, state), then their bodies, then the expression
//! ```
//! Both reads are of the statement's snapshot, so the lookup finds exactly the row that the scan has seen.

use std::cell::{Cell, RefCell};

use crate::catalog::descriptor::TableDescriptor;
use crate::catalog::large_values;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::plan::expr::Expr;
use crate::plan::logical::{any, has_subquery, substitute, volatile};
use crate::plan::node::{Derived, Extent, IndexRange, JoinKind, Node, OutputColumn, Plan, Scan};
use crate::types::{DataType, Datum};

/// The least mean width of a wide column, in bytes. Statistics count no value with more than twice as many.
const WIDE_BYTES: u32 = 512;
/// The scan must read so many times the rows that are looked up.
const ROWS_READ_MIN: f64 = 2.0;

/// In a slot, the ordinal of a wide column is this plus its id.
const LATE: usize = usize::MAX / 2;

/// A plan without the wide columns.
struct Narrow {
    plan: Plan,
    /// Each column of the original plan, as an expression over this plan's columns and the wide ones.
    slots: Vec<Expr>,
    /// The ordinals of the primary key.
    key: Vec<usize>,
}

/// Why a plan cannot do without the wide columns.
enum Obstacle {
    /// It computes with this one.
    Needs(u32),
    Unsupported,
}

/// Rewrites the limits near the root of a plan that writes nothing.
pub(super) fn rewrite(plan: &mut Plan, catalog: &CatalogSnapshot) {
    let mut next = Some(plan);
    while let Some(plan) = next {
        if let Some(late) = fetch_late(plan, catalog) {
            return *plan = late;
        }
        next = match &mut plan.node {
            Node::Project { input, .. } | Node::Filter { input, .. } | Node::Sort { input, .. } | Node::Limit { input, .. } => Some(input),
            Node::Aggregate(aggregate) => Some(&mut aggregate.input),
            Node::LookupJoin { left, .. } | Node::HashJoin { left, .. } | Node::NestedLoop { left, .. } => Some(left),
            _ => None,
        };
    }
}

fn fetch_late(limit: &Plan, catalog: &CatalogSnapshot) -> Option<Plan> {
    let Node::Limit { input, limit: Some(count), offset, with_ties: None } = &limit.node else { return None };
    let (scan, rows_read, is_sorted) = scan_below(input)?;
    let table = scan.table.table().filter(|_| offset.is_some() || is_sorted && rows_read >= ROWS_READ_MIN * limit.rows)?;
    let is_wide =
        |id: &u32| catalog.known_of(scan.table.id, *id).and_then(|known| known.distribution).is_some_and(|d| d.width >= WIDE_BYTES);
    let mut wide: Vec<u32> = scan.columns.iter().copied().filter(is_wide).collect();
    wide.retain(|id| large_values::columns(table).contains(id) && has_plain_key(table));
    // A projection at the top may compute with the wide columns after the limit.
    let (below, exprs) = match &input.node {
        Node::Project { input, exprs } if !exprs.iter().any(is_opaque) => (input, Some(exprs)),
        _ => (input, None),
    };
    let mut narrow = loop {
        match (!wide.is_empty()).then(|| narrow(below, &wide, table))? {
            Ok(narrow) => break narrow,
            Err(Obstacle::Needs(id)) => wide.retain(|other| *other != id),
            Err(Obstacle::Unsupported) => return None,
        }
    };
    let (columns, input) = (narrow.plan.columns.clone(), Box::new(narrow.plan));
    narrow.plan = like(limit, Node::Limit { input, limit: Some(count.clone()), offset: offset.clone(), with_ties: None }, columns);
    let whole = look_up(narrow, scan, table, wide, &below.columns)?;
    Some(match exprs {
        Some(exprs) => like(limit, Node::Project { input: Box::new(whole), exprs: exprs.clone() }, limit.columns.clone()),
        None => Plan { columns: limit.columns.clone(), ..whole },
    })
}

/// The scan at the end of a chain of sorts, filters and projections, its rows, and whether there is a sort.
fn scan_below(mut plan: &Plan) -> Option<(&Scan, f64, bool)> {
    let mut is_sorted = false;
    loop {
        is_sorted |= matches!(plan.node, Node::Sort { .. });
        plan = match &plan.node {
            Node::Project { input, .. } | Node::Filter { input, .. } | Node::Sort { input, .. } => input,
            Node::Scan(scan) => {
                let is_plain = scan.lock.is_none() && scan.aggregate.is_none() && scan.search.is_none() && scan.table.divided().is_none();
                return is_plain.then_some((scan, plan.rows, is_sorted));
            }
            _ => return None,
        };
    }
}

/// Whether the values of the primary key are its bounds as they are.
fn has_plain_key(table: &TableDescriptor) -> bool {
    let types = [DataType::INT2, DataType::INT4, DataType::INT8, DataType::UUID, DataType::TEXT, DataType::VARCHAR];
    table
        .primary
        .keys
        .iter()
        .all(|key| table.column(key.column).is_some_and(|column| types.contains(&column.ty) && column.collation.is_none()))
}

/// Whether an expression must stay where it is, over the row that it has.
fn is_opaque(expr: &Expr) -> bool {
    volatile(expr) || has_subquery(expr)
}

fn like(plan: &Plan, node: Node, columns: Vec<OutputColumn>) -> Plan {
    Plan { node, columns, rows: plan.rows, cost: plan.cost, guarantees: None }
}

fn output(table: &TableDescriptor, id: u32) -> Option<OutputColumn> {
    table.column(id).map(|column| OutputColumn { name: column.name.clone(), ty: column.ty, typmod: column.typmod, origin: None })
}

fn column(columns: &[OutputColumn], ordinal: usize) -> Expr {
    Expr::Column { ordinal, ty: columns[ordinal].ty }
}

/// The id of the wide column that an ordinal in a slot stands for.
fn late_id(ordinal: usize) -> Option<u32> {
    u32::try_from(ordinal.checked_sub(LATE)?).ok()
}

/// A wide column that a slot needs.
fn wide_in(slot: &Expr) -> Option<u32> {
    let found = Cell::new(None);
    any(slot, &|part| matches!(part, Expr::Column { ordinal, .. } if late_id(*ordinal).inspect(|id| found.set(Some(*id))).is_some()));
    found.get()
}

/// The slot of an expression over the original row.
fn slot_of(expr: &Expr, slots: &[Expr]) -> Result<Expr, Obstacle> {
    if is_opaque(expr) {
        return Err(Obstacle::Unsupported);
    }
    let (mut slot, nested) = (expr.clone(), Cell::new(None));
    substitute(&mut slot, &|ordinal| {
        // A postponed expression is not copied into another, which might evaluate it many times.
        if !matches!(expr, Expr::Column { .. }) && !matches!(slots[ordinal], Expr::Column { .. }) {
            nested.set(wide_in(&slots[ordinal]));
        }
        Some(slots[ordinal].clone())
    });
    nested.get().map_or(Ok(slot), |id| Err(Obstacle::Needs(id)))
}

/// An expression over the narrow row.
fn moved(expr: &Expr, slots: &[Expr]) -> Result<Expr, Obstacle> {
    let slot = slot_of(expr, slots)?;
    wide_in(&slot).map_or(Ok(slot), |id| Err(Obstacle::Needs(id)))
}

fn narrow(plan: &Plan, wide: &[u32], table: &TableDescriptor) -> Result<Narrow, Obstacle> {
    let (Node::Project { input, .. } | Node::Filter { input, .. } | Node::Sort { input, .. }) = &plan.node else {
        return narrow_scan(plan, wide, table);
    };
    let below = stacker::maybe_grow(128 << 10, 1 << 20, || narrow(input, wide, table))?;
    let Narrow { plan: input, slots, key } = match &plan.node {
        Node::Project { exprs, .. } => return narrow_project(plan, exprs, below),
        _ => below,
    };
    let (columns, input) = (input.columns.clone(), Box::new(input));
    let node = match &plan.node {
        Node::Filter { predicate, .. } => Node::Filter { input, predicate: moved(predicate, &slots)? },
        Node::Sort { keys, limit, .. } => {
            let mut keys = keys.clone();
            for key in &mut keys {
                key.expr = moved(&key.expr, &slots)?;
            }
            Node::Sort { input, keys, limit: limit.clone() }
        }
        _ => return Err(Obstacle::Unsupported),
    };
    Ok(Narrow { plan: like(plan, node, columns), slots, key })
}

fn narrow_scan(plan: &Plan, wide: &[u32], table: &TableDescriptor) -> Result<Narrow, Obstacle> {
    let Node::Scan(scan) = &plan.node else { return Err(Obstacle::Unsupported) };
    let (mut ids, mut columns, mut slots, mut key) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (id, output) in scan.columns.iter().zip(&plan.columns) {
        slots.push(Expr::Column { ordinal: if wide.contains(id) { LATE + *id as usize } else { ids.len() }, ty: output.ty });
        if !wide.contains(id) {
            ids.push(*id);
            columns.push(output.clone());
        }
    }
    for part in &table.primary.keys {
        key.push(ids.iter().position(|id| *id == part.column).unwrap_or(ids.len()));
        if !ids.contains(&part.column) {
            ids.push(part.column);
            columns.push(output(table, part.column).ok_or(Obstacle::Unsupported)?);
        }
    }
    let filter = scan.filter.as_ref().map(|filter| moved(filter, &slots)).transpose()?;
    let node = Node::Scan(Box::new(Scan { columns: ids, filter, ..Scan::clone(scan) }));
    Ok(Narrow { plan: like(plan, node, columns), slots, key })
}

fn narrow_project(plan: &Plan, exprs: &[Expr], below: Narrow) -> Result<Narrow, Obstacle> {
    let (kept, inputs) = (RefCell::new(Vec::new()), &below.plan.columns);
    let keep = |expr: Expr, output: &OutputColumn| {
        kept.borrow_mut().push((expr, output.clone()));
        kept.borrow().len() - 1
    };
    let pass_on = |ordinal: usize| keep(column(inputs, ordinal), &inputs[ordinal]);
    let mut slots = Vec::new();
    for (expr, output) in exprs.iter().zip(&plan.columns) {
        let mut slot = slot_of(expr, &below.slots)?;
        if wide_in(&slot).is_some() {
            substitute(&mut slot, &|ordinal| inputs.get(ordinal).map(|input| Expr::Column { ordinal: pass_on(ordinal), ty: input.ty }));
        } else {
            slot = Expr::Column { ordinal: keep(slot, output), ty: output.ty };
        }
        slots.push(slot);
    }
    let key = below.key.iter().copied().map(pass_on).collect();
    let (kept, columns) = kept.into_inner().into_iter().unzip();
    Ok(Narrow { plan: like(plan, Node::Project { input: Box::new(below.plan), exprs: kept }, columns), slots, key })
}

/// The rows of `narrow` with their wide columns, as `wanted`.
fn look_up(narrow: Narrow, scan: &Scan, table: &TableDescriptor, wide: Vec<u32>, wanted: &[OutputColumn]) -> Option<Plan> {
    let (left, mut columns) = (narrow.plan.columns.len(), narrow.plan.columns.clone());
    columns.extend(wide.iter().map(|id| output(table, *id)).collect::<Option<Vec<_>>>()?);
    let looked_up = |ordinal: usize| Some(column(&columns, left + wide.iter().position(|id| Some(*id) == late_id(ordinal))?));
    let mut exprs = narrow.slots;
    exprs.iter_mut().for_each(|slot| substitute(slot, &looked_up));
    let lookup = Scan {
        table: scan.table.clone(),
        index: table.primary.id,
        ranges: vec![IndexRange { equal: narrow.key.iter().map(|at| column(&columns, *at)).collect(), ..IndexRange::default() }],
        reverse: false,
        columns: wide,
        fetch_primary: false,
        filter: None,
        limit: None,
        aggregate: None,
        lock: None,
        partitions: None,
        search: None,
        // With this the join never turns to reading the whole table.
        extent: Extent::Top(Expr::Const { value: Datum::Int8(1), ty: DataType::INT8 }),
        derived: Derived::default(),
    };
    let (rows, cost) = (narrow.plan.rows, narrow.plan.cost);
    let node = Node::LookupJoin { left: Box::new(narrow.plan), kind: JoinKind::Inner, lookup: Box::new(lookup), residual: None };
    let input = Box::new(Plan { node, columns, rows, cost, guarantees: None });
    Some(Plan { node: Node::Project { input, exprs }, columns: wanted.to_vec(), rows, cost, guarantees: None })
}
