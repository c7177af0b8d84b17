//! Tables that others inherit from. Unless ONLY is said, their rows are also those of their heirs, with as many columns as the table has.
//!
//! ```text
//!   SELECT a FROM parent              SELECT a FROM ONLY parent UNION ALL SELECT a FROM ONLY heir …
//!   UPDATE parent SET a = 1           the same in each of them, one after the other
//! ```

use std::sync::Arc;

use super::Binder;
use super::locking::LockingClause;
use super::query::Output;
use super::scope::{RelEntry, ScopeCol};
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError};
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::SetOpKind;
use crate::rights::RowSecurity;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Rows, and their columns.
type Rows = (Rel, Vec<ColId>);

/// UPDATE and DELETE evaluate their FROM and their subqueries again for each heir of `table`. Refuses one that may have other rows then.
pub(super) fn must_be_repeatable(table: &RelationDescriptor, rel: &Rel) -> Result<()> {
    fn varies(rel: &Rel, limited: bool) -> bool {
        let limited = limited || matches!(rel, Rel::Limit { limit: Some(_), .. });
        // A locking read skips the rows that the statement has changed, so a limit reaches other rows.
        let mut found = limited && matches!(rel, Rel::Lock { .. });
        rel.exprs(&mut |e| found = found || volatile(e));
        rel.inputs(&mut |input| found = found || varies(input, limited));
        found
    }
    if table.heirs.is_empty() || !varies(rel, false) {
        return Ok(());
    }
    Err(SqlError::unsupported("a volatile subquery in a statement that changes a table with inheritance children")
        .hint("Compute it in a WITH query, or use ONLY."))
}

impl Binder<'_> {
    /// All that inherit from a table, directly or not, in PostgreSQL's order.
    fn heirs(&self, table: &RelationDescriptor) -> Vec<Arc<RelationDescriptor>> {
        let mut all: Vec<Arc<RelationDescriptor>> = vec![];
        let (mut next, mut at) = (table.heirs.clone(), 0);
        loop {
            next.sort_unstable();
            for id in next {
                let new = id != table.id && all.iter().all(|known| known.id != id);
                all.extend(self.cx.catalog.relations.get(&id).filter(|_| new).cloned());
            }
            let Some(heir) = all.get(at) else { return all };
            next = heir.heirs.clone();
            at += 1;
        }
    }

    /// The rows of a table and of its heirs. `called`: its name in FROM.
    pub(super) fn rows_of_all(&mut self, table: &Arc<RelationDescriptor>, schema: &str, called: &str) -> (Rel, RelEntry) {
        let locks = self.locks_into(called);
        let (rel, first) = self.table(table, schema);
        let names: Vec<String> = first.cols.iter().map(|column| column.name.clone()).collect();
        let mut all = self.rows_of_one(rel, &first, &names, &locks);
        for heir in self.heirs(table) {
            let (rel, entry) = self.table(&heir, schema);
            let rows = self.rows_of_one(rel, &entry, &names, &locks);
            all = self.both(all, rows);
        }
        let (rel, ids) = all;
        if let [first, .., oid] = ids[..] {
            self.oids_of_heirs.insert(first, oid);
        }
        let cols = names.into_iter().zip(ids).map(|(name, id)| ScopeCol { name, id }).collect();
        (rel, RelEntry { cols, table: None, ..first })
    }

    /// The named columns of one table, and its OID behind them.
    fn rows_of_one(&mut self, rel: Rel, entry: &RelEntry, names: &[String], locks: &[LockingClause]) -> Rows {
        let rel = match &entry.table {
            Some((table, cols)) if !locks.is_empty() => {
                let target = |c: &LockingClause| LockRel { table: table.clone(), cols: cols.clone(), lock: c.lock, pushed: true };
                Rel::Lock { input: Box::new(rel), targets: locks.iter().map(target).collect() }
            }
            _ => rel,
        };
        let own = names.iter().filter_map(|name| entry.cols.iter().find(|column| column.name == *name));
        let mut exprs: Vec<(ColId, Expr)> = own.map(|column| (column.id, self.column_expr(column.id))).collect();
        let oid = Expr::Const { value: Datum::Oid(entry.oid.unwrap_or(0)), ty: DataType::OID };
        exprs.push((self.column("tableoid", DataType::OID, NO_TYPMOD), oid));
        let ids = exprs.iter().map(|expr| expr.0).collect();
        (Rel::Project { input: Box::new(rel), exprs }, ids)
    }

    fn both(&mut self, (left, left_cols): Rows, (right, right_cols): Rows) -> Rows {
        let mut cols = Vec::with_capacity(left_cols.len());
        for (l, r) in left_cols.iter().zip(&right_cols) {
            let not_null = self.cols[*l].not_null && self.cols[*r].not_null;
            let column = ColInfo { not_null, ..self.cols[*l].clone() };
            self.cols.push(column);
            cols.push(self.cols.len() - 1);
        }
        let (left, right) = (Box::new(left), Box::new(right));
        (Rel::SetOp { kind: SetOpKind::Union, all: true, cols: cols.clone(), left, left_cols, right, right_cols }, cols)
    }

    /// Binds UPDATE or DELETE of a table, and again for each heir.
    pub(super) fn with_heirs(&mut self, mut change: impl FnMut(&mut Self) -> Result<(Rel, Output)>) -> Result<(Rel, Output)> {
        let around = self.changed.take();
        let first_subquery = self.subqueries.len();
        let done = change(self);
        let changed = std::mem::replace(&mut self.changed, around);
        let (mut rel, mut output) = done?;
        let Some(changed) = changed.filter(|table| !table.heirs.is_empty()) else { return Ok((rel, output)) };
        if changed.row_security.enabled {
            return Err(SqlError::unsupported("changing what inherits from a table with row security"));
        }
        for subquery in self.subqueries[first_subquery..].iter().filter(|subquery| subquery.free.is_empty()) {
            must_be_repeatable(&changed, &subquery.rel)?;
        }
        for heir in self.heirs(&changed) {
            // Rights and policies are those of the table that the statement names.
            let mut heir = (*heir).clone();
            heir.row_security = RowSecurity::default();
            self.heir = Some(Arc::new(heir));
            let asked = std::mem::take(&mut self.asked);
            self.asked.in_name_of(asked.name());
            let next = change(self);
            self.asked = asked;
            let (next, columns) = next?;
            let ids = |output: &Output| output.iter().map(|column| column.0).collect::<Vec<_>>();
            let (all, cols) = self.both((rel, ids(&output)), (next, ids(&columns)));
            rel = all;
            output = cols.into_iter().zip(output).map(|(id, (_, name))| (id, name)).collect();
        }
        Ok((rel, output))
    }
}
