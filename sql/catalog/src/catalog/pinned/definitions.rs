//! The places in a relation's descriptor that hold a query or an expression of a user.

use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor, RelationKind};
use crate::catalog::partition::each_part;
use crate::types::DataType;

/// What a stored text defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Definition {
    /// A view or a materialized view.
    Query,
    /// The default of a column with this type and modifier.
    Default(DataType, i32),
    /// A generated column with this type and modifier.
    Generated(DataType, i32),
    /// An expression in an index, in a partition key, in extended statistics or of row TTL.
    Key,
    /// A check, or the predicate of an index.
    Condition,
    /// A condition of the policy at this position.
    Policy(usize),
}

/// Calls `visit` with every definition of a relation, except those that the system generates for its hidden columns.
pub fn each_definition(relation: &mut RelationDescriptor, visit: &mut dyn FnMut(Definition, &mut String)) {
    match &mut relation.kind {
        RelationKind::Table(table) => {
            table.columns.iter_mut().for_each(|column| of_column(column, visit));
            table.checks.iter_mut().for_each(|check| visit(Definition::Condition, &mut check.expression));
            for index in &mut table.indexes {
                let predicate = index.only.as_mut().and_then(|only| only.predicate.as_mut());
                predicate.into_iter().chain(&mut index.predicate).for_each(|text| visit(Definition::Condition, text));
            }
        }
        RelationKind::View(view) => {
            view.columns.iter_mut().for_each(|column| of_column(column, visit));
            if relation.partition.is_none() {
                visit(Definition::Query, &mut view.query);
            }
        }
        RelationKind::Sequence(_) => {}
    }
    if let Some(materialized) = &mut relation.materialized {
        visit(Definition::Query, &mut materialized.query);
    }
    if let Some(partitioned) = &mut relation.partitioned {
        each_part(&mut partitioned.division, &mut |part| {
            part.checks.iter_mut().for_each(|check| visit(Definition::Condition, &mut check.expression));
        });
    }
    relation.statistics.iter_mut().flat_map(|object| &mut object.expressions).for_each(|text| visit(Definition::Key, text));
    relation.ttl_expression.iter_mut().for_each(|text| visit(Definition::Key, text));
    for (at, policy) in relation.policies.iter_mut().enumerate() {
        policy.using.iter_mut().chain(&mut policy.check).for_each(|text| visit(Definition::Policy(at), text));
    }
    relation.triggers.list.iter_mut().flat_map(|trigger| &mut trigger.condition).for_each(|text| visit(Definition::Condition, text));
}

fn of_column(column: &mut ColumnDescriptor, visit: &mut dyn FnMut(Definition, &mut String)) {
    if column.hidden && !column.index_expression {
        return;
    }
    let generated = if column.hidden { Definition::Key } else { Definition::Generated(column.ty, column.typmod) };
    column.generated.iter_mut().for_each(|text| visit(generated, text));
    column.default.iter_mut().for_each(|text| visit(Definition::Default(column.ty, column.typmod), text));
}

/// Copies of the definitions that [`each_definition`] visits.
pub fn definitions(relation: &RelationDescriptor) -> Vec<(Definition, String)> {
    let mut found = Vec::new();
    each_definition(&mut relation.clone(), &mut |definition, text| found.push((definition, std::mem::take(text))));
    found
}

/// Whether the query, a check, a policy or a trigger of a relation contains `needle`. Unlike [`definitions`], this copies nothing.
pub fn has_in_query_or_condition(relation: &RelationDescriptor, needle: &str) -> bool {
    let view = if let RelationKind::View(view) = &relation.kind { Some(&view.query) } else { None };
    let queries = view.into_iter().chain(relation.materialized.iter().map(|materialized| &materialized.query));
    let checks = relation.table().into_iter().flat_map(|table| &table.checks).map(|check| &check.expression);
    let policies = relation.policies.iter().flat_map(|policy| policy.using.iter().chain(&policy.check));
    let triggers = relation.triggers.list.iter().flat_map(|trigger| &trigger.condition);
    queries.chain(checks).chain(policies).chain(triggers).any(|text| text.contains(needle))
}
