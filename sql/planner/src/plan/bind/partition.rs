//! Partitions in statements. By its name a partition stands for the rows of its table that have its number.

use std::sync::Arc;

use sqlparser::ast;

use super::Binder;
use super::scope::RelEntry;
use crate::catalog::descriptor::*;
use crate::catalog::partition::with_rows;
use crate::functions::function_by_oid;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::types::{Array, DataType, Datum};

/// `int4eq`
const INT4_EQUAL: Oid = 65;

/// The condition that a number is one of these.
pub(crate) fn is_one_of(number: Expr, numbers: &[i32]) -> Option<Expr> {
    let function = FunctionRef(function_by_oid(INT4_EQUAL)?);
    if let [one] = numbers {
        let wanted = Expr::Const { value: Datum::Int4(*one), ty: DataType::INT4 };
        return Some(Expr::Call { function, args: vec![number, wanted], ty: DataType::BOOL });
    }
    let dims = if numbers.is_empty() { vec![] } else { vec![(numbers.len() as i32, 1)] };
    let elements = numbers.iter().map(|n| Datum::Int4(*n)).collect();
    let value = Datum::Array(Arc::new(Array { element: DataType::INT4, dims, elements }));
    let array = Box::new(Expr::Const { value, ty: DataType::INT4.array_of() });
    Some(Expr::AnyAll { left: Box::new(number), array, function, all: false })
}

/// `ONLY t`: a partitioned table has no rows but those of its partitions.
pub(crate) fn with_inheritance(rel: Rel, entry: Option<&RelEntry>, inheritance: Option<&ast::TableInheritance>) -> Rel {
    let divided = || entry.and_then(|e| e.table.as_ref()).is_some_and(|(table, _)| is_divided(table));
    if !matches!(inheritance, Some(ast::TableInheritance::Only { .. })) || !divided() {
        return rel;
    }
    let never = Expr::Const { value: Datum::Bool(false), ty: DataType::BOOL };
    Rel::Filter { input: Box::new(rel), preds: vec![never] }
}

/// Whether what a relation stands for has partitions. Some of its rows may have no place among them ([`RelationDescriptor::within`]).
fn is_divided(relation: &RelationDescriptor) -> bool {
    relation.partitioned.is_some() && (relation.within.is_empty() || relation.within.iter().any(|number| *number < 0))
}

impl Binder<'_> {
    /// What is read and written for a relation: for a partition its table, for this one.
    pub(super) fn with_rows(&self, relation: &Arc<RelationDescriptor>) -> Arc<RelationDescriptor> {
        if relation.partition.is_some() { with_rows(self.cx.catalog, relation) } else { relation.clone() }
    }

    /// The condition that a row is in the partition that the table stands for, if it stands for one. `number`: the first column of the table.
    pub(super) fn in_partition(&self, table: &RelationDescriptor, number: Option<ColId>) -> Option<Expr> {
        if table.within.is_empty() {
            return None;
        }
        let numbers: Vec<i32> = table.within.iter().copied().filter(|n| *n > 0).collect();
        is_one_of(self.column_expr(number?), &numbers)
    }

    /// The relation that each row of a partitioned table is in.
    pub(super) fn oids_of_partitions(&self, entry: &RelEntry) -> Option<Expr> {
        let (relation, cols) = entry.table.as_ref()?;
        let leaves = relation.partitioned.as_ref()?.leaves();
        let oid = |relation: Oid| Expr::Const { value: Datum::Oid(relation), ty: DataType::OID };
        if let [number] = relation.within[..]
            && let Some((_, part)) = leaves.iter().find(|(n, _)| *n == number)
        {
            return Some(oid(part.relation));
        }
        let number = self.column_expr(cols.iter().find(|c| c.1 == PARTITION_NUMBER)?.0);
        let branch = |(n, part): &(i32, &Part)| Some((is_one_of(number.clone(), &[*n])?, oid(part.relation)));
        let branches: Vec<(Expr, Expr)> = leaves.iter().filter_map(branch).collect();
        if branches.is_empty() { None } else { Some(Expr::Case { branches, otherwise: None, ty: DataType::OID }) }
    }
}
