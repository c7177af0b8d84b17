//! Virtual generated columns. A scan yields NULL for one, and the binder puts its expression in the place of every reference.
//!
//! In the target of a statement that is all. In FROM the expressions become a projection above the scan, like the columns of a view, so that
//! outer joins and groups treat them as columns. The optimizer drops those that the query does not read.

use super::Binder;
use super::scope::RelEntry;
use crate::catalog::descriptor::{ColumnDescriptor, TableDescriptor};
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::plan::logical::{ColId, Rel};

impl Binder<'_> {
    /// Binds the virtual columns of a table. `row` has all its columns, in the order of the descriptor.
    pub(super) fn bind_virtual_columns(&mut self, table: &TableDescriptor, row: &[(ColId, u32)], entry: &RelEntry) -> Result<()> {
        for (column, (id, _)) in table.columns.iter().zip(row).filter(|(column, _)| column.is_virtual) {
            let value = self.virtual_value(table, column, entry)?;
            self.computed.insert(*id, value);
        }
        Ok(())
    }

    /// Computes the virtual columns of a transition table, whose rows have NULL in their place.
    pub(super) fn virtual_columns_of_transition(&mut self, rel: Rel, entry: &mut RelEntry) -> Result<Rel> {
        let relations = &self.cx.catalog.relations;
        let relation = entry.oid.and_then(|oid| relations.get(&oid));
        let relation = relation.and_then(|relation| relations.get(&relation.partition.as_ref()?.table)).or(relation);
        let table = relation.and_then(|relation| relation.table());
        let Some(table) = table.filter(|table| table.columns.iter().any(|column| column.is_virtual)) else { return Ok(rel) };
        let (stored, mut exprs) = (entry.clone(), Vec::new());
        for col in &mut entry.cols {
            let mut value = self.column_expr(col.id);
            if let Some(column) = table.column_named(&col.name).filter(|column| column.is_virtual) {
                value = self.virtual_value(table, column, &stored)?;
                col.id = self.column(col.name.clone(), column.ty, column.typmod);
            }
            exprs.push((col.id, value));
        }
        Ok(Rel::Project { input: Box::new(rel), exprs })
    }

    fn virtual_value(&mut self, table: &TableDescriptor, column: &ColumnDescriptor, entry: &RelEntry) -> Result<Expr> {
        let (value, span) = self.stored(column.generated.as_deref().unwrap_or("NULL"), Some(entry.clone()))?;
        let value = self.assign(value, &column.name, column.ty, column.typmod, span)?;
        // It has the collation of its column, whatever that of its inputs is.
        if column.ty.is_string() && table.columns.iter().any(|other| other.collation.is_some()) {
            return self.declared_with(value, column.collation.as_deref().unwrap_or("default"), span);
        }
        Ok(value)
    }

    /// Gives the virtual columns of a scanned table numbers of their own. Returns what computes them.
    pub(super) fn separate_virtual_columns(&mut self, entry: &mut RelEntry) -> Vec<(ColId, Expr)> {
        let mut exprs = Vec::new();
        for col in &mut entry.cols {
            let Some(value) = self.computed.remove(&col.id) else { continue };
            self.cols.push(self.cols[col.id].clone());
            let id = self.cols.len() - 1;
            if let Some(unlisted) = self.unlisted.remove(&col.id) {
                self.unlisted.insert(id, unlisted);
            }
            col.id = id;
            exprs.push((id, value));
        }
        exprs
    }

    /// `rel` with these columns more.
    pub(super) fn with_columns(&self, rel: Rel, more: Vec<(ColId, Expr)>) -> Rel {
        if more.is_empty() {
            return rel;
        }
        let columns = rel.outputs().into_iter().map(|ordinal| (ordinal, Expr::Column { ordinal, ty: self.cols[ordinal].ty }));
        Rel::Project { exprs: columns.chain(more).collect(), input: Box::new(rel) }
    }
}
