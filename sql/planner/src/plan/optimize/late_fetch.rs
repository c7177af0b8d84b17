//! Wide columns that only pass through a sort or an offset are read after the `LIMIT`, by primary key.
//!
//! ```text
//!   SELECT * FROM documents ORDER BY state LIMIT 10
//!     → the first ten (id, state), then their bodies
//! ```
//! Both reads are of the statement's snapshot, so the lookup finds exactly the row that the scan has seen.

use std::cell::Cell;

use crate::catalog::descriptor::TableDescriptor;
use crate::catalog::large_values;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::plan::expr::Expr;
use crate::plan::logical::{has_subquery, substitute, volatile};
use crate::plan::node::{Derived, Extent, IndexRange, JoinKind, Node, OutputColumn, Plan, Scan};
use crate::types::{DataType, Datum};

/// The least mean width of a wide column, in bytes. Statistics count no value with more than twice as many.
const WIDE_BYTES: u32 = 512;
/// The scan must read so many times the rows that are looked up.
const ROWS_READ_MIN: f64 = 2.0;

/// Where an output column is once the wide ones are left out.
#[derive(Clone, Copy)]
enum Slot {
    At(usize),
    /// The id of a wide column.
    Late(u32),
}

/// A plan without the wide columns.
struct Narrow {
    plan: Plan,
    /// One for each column of the original plan.
    slots: Vec<Slot>,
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

/// An expression over the narrow row.
fn moved(expr: &Expr, slots: &[Slot], columns: &[OutputColumn]) -> Result<Expr, Obstacle> {
    let (mut expr, obstacle) = (expr.clone(), Cell::new(is_opaque(expr).then_some(Obstacle::Unsupported)));
    substitute(&mut expr, &|ordinal| match slots[ordinal] {
        Slot::At(at) => Some(column(columns, at)),
        Slot::Late(id) => {
            obstacle.set(obstacle.take().or(Some(Obstacle::Needs(id))));
            None
        }
    });
    obstacle.into_inner().map_or(Ok(expr), Err)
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
        Node::Filter { predicate, .. } => Node::Filter { input, predicate: moved(predicate, &slots, &columns)? },
        Node::Sort { keys, limit, .. } => {
            let mut keys = keys.clone();
            for key in &mut keys {
                key.expr = moved(&key.expr, &slots, &columns)?;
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
        slots.push(if wide.contains(id) { Slot::Late(*id) } else { Slot::At(ids.len()) });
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
    let filter = scan.filter.as_ref().map(|filter| moved(filter, &slots, &columns)).transpose()?;
    let node = Node::Scan(Box::new(Scan { columns: ids, filter, ..Scan::clone(scan) }));
    Ok(Narrow { plan: like(plan, node, columns), slots, key })
}

fn narrow_project(plan: &Plan, exprs: &[Expr], below: Narrow) -> Result<Narrow, Obstacle> {
    let (mut kept, mut columns, mut slots) = (Vec::new(), Vec::new(), Vec::new());
    for (expr, output) in exprs.iter().zip(&plan.columns) {
        match expr {
            Expr::Column { ordinal, .. } if matches!(below.slots[*ordinal], Slot::Late(_)) => slots.push(below.slots[*ordinal]),
            _ => {
                slots.push(Slot::At(kept.len()));
                kept.push(moved(expr, &below.slots, &below.plan.columns)?);
                columns.push(output.clone());
            }
        }
    }
    let key = (kept.len()..kept.len() + below.key.len()).collect();
    kept.extend(below.key.iter().map(|at| column(&below.plan.columns, *at)));
    columns.extend(below.key.iter().map(|at| below.plan.columns[*at].clone()));
    Ok(Narrow { plan: like(plan, Node::Project { input: Box::new(below.plan), exprs: kept }, columns), slots, key })
}

/// The rows of `narrow` with their wide columns, as `wanted`.
fn look_up(narrow: Narrow, scan: &Scan, table: &TableDescriptor, wide: Vec<u32>, wanted: &[OutputColumn]) -> Option<Plan> {
    let (left, mut columns) = (narrow.plan.columns.len(), narrow.plan.columns.clone());
    columns.extend(wide.iter().map(|id| output(table, *id)).collect::<Option<Vec<_>>>()?);
    let ordinal = |slot: &Slot| match slot {
        Slot::At(at) => Some(*at),
        Slot::Late(id) => Some(left + wide.iter().position(|other| other == id)?),
    };
    let exprs = narrow.slots.iter().map(|slot| Some(column(&columns, ordinal(slot)?))).collect::<Option<_>>()?;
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
