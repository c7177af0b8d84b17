//! What nodes yield, for VERBOSE: columns of tables by table and column, as PostgreSQL names them.
//!
//! Programs that check queries when they are compiled look which outputs of an outer join come from the side that may be missing: these can be NULL. So a join's results and those of its
//! sides have the same names, and the join stands for the projection above it.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::describe_node;
use super::expr::Printer;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::functions::quote_ident;
use crate::plan::node::{JoinKind, Node, OutputColumn, Plan};

/// The tables that a plan reads.
pub(super) type Tables<'p> = BTreeMap<Oid, &'p RelationDescriptor>;

pub(super) fn tables<'p>(plan: &'p Plan, p: &Printer<'_>, out: &mut Tables<'p>) {
    if let Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } = &plan.node {
        out.insert(scan.table.id, &scan.table);
    }
    for (_, child) in describe_node(plan, p).children {
        tables(child, p, out);
    }
}

impl Printer<'_> {
    /// The names of columns.
    pub(super) fn outputs(&self, columns: &[OutputColumn]) -> Vec<String> {
        let of_table = |column: &OutputColumn| {
            let (table, number) = column.origin?;
            let relation = self.tables.get(&table)?;
            let found = relation.table()?.column(u32::try_from(number).ok()?)?;
            Some(format!("{}.{}", quote_ident(&relation.name), quote_ident(&found.name)))
        };
        columns.iter().map(|column| of_table(column).unwrap_or_else(|| column.name.clone())).collect()
    }
}

/// `Join Type`, if the node joins.
pub(super) fn join_type(node: &Node) -> Option<&'static str> {
    let (Node::HashJoin { kind, .. } | Node::MergeJoin { kind, .. } | Node::LookupJoin { kind, .. } | Node::NestedLoop { kind, .. }) = node
    else {
        return None;
    };
    Some(match kind {
        JoinKind::Inner => "Inner",
        JoinKind::Left => "Left",
        JoinKind::Full => "Full",
        JoinKind::Semi => "Semi",
        JoinKind::Anti => "Anti",
    })
}

/// The node that is shown in the place of `plan`.
pub(super) fn shown(plan: &Plan) -> &Plan {
    match &plan.node {
        Node::Project { input, .. } if join_type(&input.node).is_some() => input,
        _ => plan,
    }
}

/// The right side of a lookup join, which is no node of its own.
pub(super) fn looked_up(plan: &Plan, p: &Printer<'_>) -> Option<Value> {
    let Node::LookupJoin { left, .. } = &plan.node else { return None };
    let columns = plan.columns.get(left.columns.len()..)?;
    Some(json!({ "Node Type": "Index Scan", "Parent Relationship": "Inner", "Output": p.outputs(columns) }))
}
