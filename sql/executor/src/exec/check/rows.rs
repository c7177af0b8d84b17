//! Constraints that concern one row: NOT NULL, CHECK, and the bounds of its partition.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_storage::Key;

use super::finding::{Damage, Problem};
use super::table::CheckedTable;
use super::{Output, Pass};
use crate::catalog::descriptor::CheckDescriptor;
use crate::catalog::partition::parts;
use crate::error::Result;
use crate::exec::backfill::sorted::SortedEntries;
use crate::exec::context::ExecContext;
use crate::exec::eval::eval;
use crate::exec::walk;
use crate::functions::Volatility;
use crate::plan::expr::Expr;
use crate::types::Datum;

pub(super) struct RowsPass {
    table: Arc<CheckedTable>,
    /// Ordinals of the NOT NULL columns.
    not_null: Vec<usize>,
    /// The CHECK constraints to verify: their positions among the bound ones, and in the table's descriptor.
    checks: Vec<(usize, usize)>,
    verifies_partition: bool,
}

impl RowsPass {
    pub fn new(table: &Arc<CheckedTable>) -> Self {
        let columns = table.descriptor().columns.iter().enumerate();
        let not_null =
            columns.filter(|(_, column)| column.not_null && !column.index_expression && !column.is_virtual).map(|(at, _)| at).collect();
        let checks = table.relation.enforced_checks().into_iter().zip(&table.checks.checks).enumerate();
        let checks =
            checks.filter(|(_, ((_, check), (_, bound)))| is_validated(table, check) && !can_change(bound) && !reads_virtual(table, bound));
        let checks = checks.map(|(bound, ((at, _), _))| (bound, at)).collect();
        RowsPass { table: table.clone(), not_null, checks, verifies_partition: true }
    }

    /// A pass that only decodes the rows.
    pub(crate) fn without_constraints(table: &Arc<CheckedTable>) -> Self {
        RowsPass { table: table.clone(), not_null: Vec::new(), checks: Vec::new(), verifies_partition: false }
    }
}

/// The table's copy of a constraint of one partition has no OID, and earlier releases always marked it as validated. The partition's own descriptor knows.
fn is_validated(table: &CheckedTable, check: &CheckDescriptor) -> bool {
    let Some(divided) = table.relation.divided().filter(|_| check.oid == 0) else { return check.validated };
    let mut originals = parts(&divided.division).into_iter().flat_map(|part| &part.checks);
    !originals.any(|original| !original.validated && original.name == check.name && check.expression.contains(&original.expression))
}

/// Stored rows lack virtual columns.
fn reads_virtual(table: &CheckedTable, check: &Expr) -> bool {
    let is_virtual = |ordinal: usize| table.descriptor().columns.get(ordinal).is_some_and(|column| column.is_virtual);
    walk::any(check, &mut |expr| matches!(expr, Expr::Column { ordinal, .. } if is_virtual(*ordinal)))
}

/// A row may rightly have passed `CHECK (due > now())` when it was written, and fail it today.
fn can_change(check: &Expr) -> bool {
    walk::any(check, &mut |expr| match expr {
        Expr::Call { function, .. } | Expr::ExecutorCall { function, .. } => function.0.volatility != Volatility::Immutable,
        _ => false,
    })
}

#[async_trait]
impl Pass for RowsPass {
    fn read_row(&mut self, key: &Key, row: &mut [Datum], out: Output<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let mut report = |problem| out.found.push(Damage { problem, row: key.clone() });
        for ordinal in self.not_null.iter().filter(|ordinal| row[**ordinal].is_null()) {
            report(Problem::Null { ordinal: *ordinal });
        }
        for (bound, at) in &self.checks {
            let passes = match eval(&self.table.checks.checks[*bound].1, row, &mut cx.eval()) {
                Ok(value) => !matches!(value, Datum::Bool(false)),
                // A data exception, such as a division by zero, would have refused the row as well.
                Err(error) if error.code.as_str().starts_with("22") => false,
                Err(error) => return Err(error),
            };
            if !passes {
                report(Problem::Check { at: *at });
            }
        }
        if self.verifies_partition && self.table.misplaced(row, cx)?.is_some() {
            report(Problem::Misplaced);
        }
        Ok(())
    }

    async fn compare(&mut self, _: &mut SortedEntries, _: &mut Vec<Damage>, _: &mut ExecContext<'_>) -> Result<bool> {
        Ok(false)
    }
}
