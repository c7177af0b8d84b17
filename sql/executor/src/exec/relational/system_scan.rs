//! A table of `pg_catalog` or `information_schema`, of which only as much is made as is asked for.
//!
//! What is asked for is found in two places: conditions of the scan that compare a column with values known before it begins, and joins that know the
//! keys of their other side ([`Operator::narrow`]). Both are hints: a table gives at least the rows that have one of the values, the conditions are
//! evaluated all the same.

use std::sync::Arc;

use async_trait::async_trait;
pub use meridian_sql_catalog::system_tables::Asked;
use meridian_sql_catalog::system_tables::shows_other_roles;

use super::basic::mismatch;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::{system, system_18};
use crate::error::Result;
use crate::exec::batch::{BATCH_ROWS, RowBatch};
use crate::exec::context::ExecContext;
use crate::exec::{Operator, eval, subquery, walk};
use crate::functions::FunctionDef;
use crate::plan::expr::{Expr, SubqueryKind};
use crate::plan::node::{Node, Plan};
use crate::types::{DataType, Datum};

/// Equalities of names and object identifiers.
const EQUALITIES: [&str; 5] = ["oideq", "nameeq", "texteq", "nameeqtext", "texteqname"];

/// State of a `SystemScan`.
pub(crate) struct SystemScan {
    rows: Option<std::vec::IntoIter<Vec<Datum>>>,
    asked: Vec<Asked>,
    suspends: bool,
}

impl SystemScan {
    /// Nothing computed yet.
    pub fn new(filter: Option<&Expr>) -> Self {
        SystemScan { rows: None, asked: vec![], suspends: filter.is_some_and(walk::suspends) }
    }
}

/// Views that are not transactional and show values only to some roles. They are computed from the newest catalog, so that a `REVOKE` binds them.
const FILTERED_BY_PRIVILEGES: [&str; 6] =
    ["pg_hba_file_rules", "pg_ident_file_mappings", "pg_locks", "pg_sequences", "pg_stat_activity", "pg_stats"];

/// The catalog from which a system table is computed.
pub(crate) fn catalog_for(table: &str, cx: &mut ExecContext<'_>) -> Arc<CatalogSnapshot> {
    match FILTERED_BY_PRIVILEGES.contains(&table) || shows_other_roles(table) {
        true => cx.functions.newer_catalog().unwrap_or(&cx.catalog).clone(),
        false => cx.functions.catalog_to_scan(&cx.catalog),
    }
}

#[async_trait]
impl Operator for SystemScan {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::SystemScan { table, columns, filter } = &plan.node else { return Err(mismatch()) };
        if self.rows.is_none() {
            let mut asked = std::mem::take(&mut self.asked);
            for (ordinal, values) in by_filter(filter.as_ref(), cx).await {
                asked.extend(columns.get(ordinal).map(|column| Asked { column: *column, values: values.into() }));
            }
            let catalog = catalog_for(table, cx);
            let (system, session) = (cx.system.clone(), cx.session.clone());
            let width_in_15 = system::relation_named(table).map_or(0, |relation| relation.columns.len());
            let reads_18 = system_18::layout_of(table).is_some() && columns.iter().any(|column| *column >= width_in_15);
            asked.retain(|asked| !reads_18 || asked.column < width_in_15);
            let mut rows = cx.cancel.run(system.rows(table, &asked, &catalog, &session)).await??;
            if reads_18 {
                system.add_columns_of_18(table, &mut rows, &catalog, &session)?;
            }
            self.rows = Some(rows.into_iter());
        }
        let mut batch = RowBatch::new(columns.len());
        for row in self.rows.iter_mut().flatten().take(BATCH_ROWS) {
            batch.push_owned(columns.iter().map(|c| row.get(*c).cloned().unwrap_or(Datum::Null)));
        }
        if batch.is_empty() {
            return Ok(None);
        }
        if let Some(filter) = filter {
            subquery::filter(filter, self.suspends, &mut batch, cx).await?;
        }
        Ok(Some(batch))
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        if let Node::SystemScan { columns, .. } = &plan.node
            && let Some(column) = columns.get(column)
        {
            self.asked.push(Asked { column: *column, values: values.clone() });
        }
    }
}

/// Whether a plan reads the column from a system table, so that [`Operator::narrow`] may spare it something.
pub(crate) fn reads_system_column(plan: &Plan, column: usize) -> bool {
    match &plan.node {
        Node::SystemScan { .. } => true,
        Node::Filter { input, .. } => reads_system_column(input, column),
        Node::Project { input, exprs } => exprs.get(column).and_then(plain_column).is_some_and(|column| reads_system_column(input, column)),
        Node::HashJoin { left, .. } => column < left.columns.len() && reads_system_column(left, column),
        _ => false,
    }
}

/// Whether a plan reads only those rows of `pg_namespace` that have given names or OIDs.
pub(super) fn selects_schemas(plan: &Plan) -> bool {
    matches!(&plan.node, Node::SystemScan { table: "pg_namespace", filter: Some(filter), .. } if comparison(filter).is_some())
}

/// The input column that an expression is, casts that keep names and identifiers what they are aside.
pub(crate) fn plain_column(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Column { ordinal, .. } => Some(*ordinal),
        Expr::Cast { input, from, to, typmod: -1, .. } => {
            let text = |ty: &DataType| matches!(*ty, DataType::NAME | DataType::TEXT | DataType::VARCHAR);
            let same = (text(from) && text(to)) || (from.is_oid_like() && to.is_oid_like());
            if same { plain_column(input) } else { None }
        }
        _ => None,
    }
}

/// Which values a condition compares a column with, where they do not depend on the row.
enum Compared<'e> {
    One(&'e Expr),
    Any(&'e Expr),
}

fn is_equality(function: &FunctionDef) -> bool {
    EQUALITIES.contains(&function.name)
}

/// Whether a value is the same for all rows of the scan and can be had before it.
fn is_known(expr: &Expr) -> bool {
    !walk::any(expr, &mut |e| match e {
        Expr::Column { .. } | Expr::ExecutorCall { .. } => true,
        Expr::Subquery { correlated, kind, .. } => *correlated || !matches!(kind, SubqueryKind::Scalar | SubqueryKind::Array { .. }),
        Expr::Call { function, .. } => function.0.volatility == crate::functions::Volatility::Volatile,
        _ => false,
    })
}

fn comparison(expr: &Expr) -> Option<(usize, Compared<'_>)> {
    match expr {
        Expr::Call { function, args, .. } if is_equality(function.0) => match args.as_slice() {
            [column, value] if is_known(value) => Some((plain_column(column)?, Compared::One(value))),
            [value, column] if is_known(value) => Some((plain_column(column)?, Compared::One(value))),
            _ => None,
        },
        Expr::AnyAll { left, array, function, all: false } if is_equality(function.0) && is_known(array) => {
            Some((plain_column(left)?, Compared::Any(array)))
        }
        _ => None,
    }
}

/// The columns that a filter compares with known values, and the values. One whose evaluation fails is left out: the filter will say so, if it gets there.
async fn by_filter(filter: Option<&Expr>, cx: &mut ExecContext<'_>) -> Vec<(usize, Vec<Datum>)> {
    let conjuncts: &[Expr] = match filter {
        Some(Expr::And(all)) => all,
        Some(one) => std::slice::from_ref(one),
        None => return vec![],
    };
    let mut found = vec![];
    for conjunct in conjuncts {
        match conjunct {
            Expr::Or(branches) => found.extend(by_branches(branches, cx).await),
            one => found.extend(by_comparison(one, cx).await),
        }
    }
    found
}

/// `(a = 1 AND …) OR (a = 2 AND …)`: the column that every branch compares, with the values of all.
async fn by_branches(branches: &[Expr], cx: &mut ExecContext<'_>) -> Option<(usize, Vec<Datum>)> {
    let mut all: Option<Vec<(usize, Vec<Datum>)>> = None;
    for branch in branches {
        let conjuncts: &[Expr] = if let Expr::And(all) = branch { all } else { std::slice::from_ref(branch) };
        let mut here: Vec<(usize, Vec<Datum>)> = vec![];
        for conjunct in conjuncts {
            here.extend(by_comparison(conjunct, cx).await);
        }
        all = Some(match all {
            None => here,
            Some(before) => {
                let both = |(column, mut values): (usize, Vec<Datum>)| {
                    let more = here.iter().find(|(other, _)| *other == column)?;
                    values.extend(more.1.iter().cloned());
                    Some((column, values))
                };
                before.into_iter().filter_map(both).collect()
            }
        });
    }
    // The last one: schema names come first, and say less than a table's.
    all?.pop()
}

async fn by_comparison(expr: &Expr, cx: &mut ExecContext<'_>) -> Option<(usize, Vec<Datum>)> {
    let (column, compared) = comparison(expr)?;
    let (Compared::One(value) | Compared::Any(value)) = compared;
    let value = if walk::suspends(value) {
        subquery::eval_suspending(value, &[], cx).await.ok()?
    } else {
        eval::eval(value, &[], &mut cx.eval()).ok()?
    };
    let values = match (compared, value) {
        (_, Datum::Null) => vec![],
        (Compared::One(_), value) => vec![value],
        (Compared::Any(_), Datum::Array(array)) => array.elements.clone(),
        (Compared::Any(_), _) => return None,
    };
    Some((column, values))
}
