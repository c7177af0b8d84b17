//! Decides whether a generic plan serves all texts of a template (see `auto_parameterize`).
//!
//! A plan with parameters is correct for all values. This module only decides whether it is as good as a plan that knows the values:
//!
//! * A row that is found by the whole key of a unique index is best found so, whatever the key is.
//! * Any other plan must read the same as the plan of the text, in the same way. How common a value is and how long a range is are examined at each
//!   execution (`custom_plan`). Values that `custom_plan` does not examine must not matter to the plan: prefixes of patterns, terms of inverted indexes, and conditions
//!   that partial indexes have, too.

use std::mem::{Discriminant, discriminant};

use crate::catalog::descriptor::{IndexDescriptor, Oid, TableDescriptor};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, Scan};
use crate::plan::walk;

/// Whether a plan with parameters is as good as `plain`, the plan with values in their places, and stays so with others.
pub(in crate::session) fn serves_all(with_parameters: &Plan, plain: &Plan) -> bool {
    let wants_values = walk::any_node(with_parameters, &mut |node| scan_of(node).is_some_and(|scan| wants_values(node, scan)));
    !wants_values && ways(with_parameters) == ways(plain)
}

/// Whether every row that a plan reads is found by the whole key of a unique index.
pub(in crate::session) fn finds_single_rows(plan: &Plan) -> bool {
    !walk::any_node(plan, &mut |node| match &node.node {
        Node::OneRow
        | Node::Values { .. }
        | Node::Filter { .. }
        | Node::Project { .. }
        | Node::Sort { .. }
        | Node::Limit { .. }
        | Node::LockRows { .. }
        | Node::Insert(_)
        | Node::Update(_)
        | Node::Delete(_) => false,
        Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } => !finds_one(scan),
        _ => true,
    })
}

fn scan_of(plan: &Plan) -> Option<&Scan> {
    match &plan.node {
        Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } => Some(scan),
        _ => None,
    }
}

fn index_of(scan: &Scan) -> Option<(&TableDescriptor, &IndexDescriptor)> {
    let table = scan.table.table()?;
    Some((table, table.all_indexes().find(|index| index.id == scan.index)?))
}

fn finds_one(scan: &Scan) -> bool {
    let (Some((table, index)), [range]) = (index_of(scan), &scan.ranges[..]) else { return false };
    let whole = range.equal.len() == index.stored_keys().len() && !range.has_lists() && range.null_equal.is_empty();
    whole && (index.unique || index.id == table.primary.id)
}

/// How a plan reads its tables: its nodes, and of each scan the table, the index, its direction, whether rows are filtered, and what is known of its keys.
#[derive(Debug, PartialEq)]
struct Way {
    node: Discriminant<Node>,
    scan: Option<(Oid, u32, bool, bool, Vec<(usize, bool, bool, bool)>)>,
}

fn ways(plan: &Plan) -> Vec<Way> {
    let mut all = vec![];
    walk::any_node(plan, &mut |node| {
        let scan = scan_of(node).map(|scan| {
            let known =
                scan.ranges.iter().map(|range| (range.equal.len(), range.lower.is_some(), range.upper.is_some(), range.has_lists()));
            (scan.table.id, scan.index, scan.reverse, scan.filter.is_some(), known.collect())
        });
        all.push(Way { node: discriminant(&node.node), scan });
        false
    });
    all
}

fn has_parameter(expr: &Expr) -> bool {
    walk::any(expr, &mut |e| matches!(e, Expr::Param { .. }))
}

/// Whether parameters decide over the way in which a table should be read, and `custom_plan` does not examine them.
fn wants_values(node: &Plan, scan: &Scan) -> bool {
    let mut asked = false;
    walk::for_each_expr(node, &mut |expr| asked = asked || has_parameter(expr));
    if !asked || finds_one(scan) {
        return false;
    }
    let Some((table, index)) = index_of(scan) else { return true };
    let pattern =
        |e: &Expr| matches!(e, Expr::Call { function, args, .. } if function.0.name.contains("like") && args.iter().any(has_parameter));
    let list = |e: &Expr| matches!(e, Expr::AnyAll { array, .. } if has_parameter(array));
    let mut unseen = scan.search.is_some() || scan.ranges.iter().any(|range| range.has_lists() && range.equal.iter().any(has_parameter));
    walk::for_each_expr(node, &mut |expr| unseen = unseen || walk::any(expr, &mut |e| pattern(e) || list(e)));
    unseen || compared(scan, index).into_iter().any(|column| is_in_predicate(table, column))
}

/// Columns that parameters are compared with.
fn compared(scan: &Scan, index: &IndexDescriptor) -> Vec<u32> {
    let keys = index.stored_keys();
    let mut columns = vec![];
    for range in &scan.ranges {
        let bounds = range.lower.iter().chain(&range.upper).map(|(e, _)| (range.equal.len(), e));
        let asked = range.equal.iter().enumerate().chain(bounds).filter(|(_, e)| has_parameter(e));
        columns.extend(asked.filter_map(|(place, _)| keys.get(place).map(|key| key.column)));
    }
    if let Some(filter) = scan.filter.as_ref().filter(|filter| has_parameter(filter)) {
        walk::any(filter, &mut |e| {
            if let Expr::Column { ordinal, .. } = e {
                columns.extend(scan.columns.get(*ordinal));
            }
            false
        });
    }
    columns
}

/// Whether a partial index asks something of this column. Its condition is text here, in which the name may mean something else: then a plan is made once too often.
fn is_in_predicate(table: &TableDescriptor, column: u32) -> bool {
    let Some(column) = table.column(column) else { return true };
    table.kept_indexes().filter_map(|index| index.predicate.as_ref()).any(|predicate| predicate.contains(&column.name))
}
