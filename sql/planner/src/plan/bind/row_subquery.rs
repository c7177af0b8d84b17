//! Subqueries of one row with several columns: `(a, b) < (SELECT x, y …)` and `SET (a, b) = (SELECT x, y …)`.
//!
//! The subquery becomes a scalar one whose value is a record, and its columns are fields of that. So all of them come from the same row.

use sqlparser::ast::{self, Spanned};

use super::Binder;
use super::once::Once;
use crate::error::{Result, SqlState};
use crate::plan::expr::{Expr, SubqueryKind};
use crate::plan::logical::Rel;
use crate::types::DataType;

/// An expression without its parentheses.
pub(super) fn bare(mut e: &ast::Expr) -> &ast::Expr {
    while let ast::Expr::Nested(inner) = e {
        e = inner;
    }
    e
}

/// Whether a row is written out, as `(a, b)` or `ROW(a, b)`. The name of a table is a row too, but is compared as one value.
pub(super) fn is_row_constructor(e: &ast::Expr) -> bool {
    match bare(e) {
        ast::Expr::Tuple(_) => true,
        ast::Expr::Function(f) => f.name.to_string().eq_ignore_ascii_case("row"),
        _ => false,
    }
}

/// The fields of a record, which have these types.
fn fields(record: &Expr, types: &[DataType]) -> Vec<Expr> {
    types.iter().enumerate().map(|(index, ty)| Expr::Field { input: Box::new(record.clone()), index, ty: *ty }).collect()
}

impl Binder<'_> {
    /// `row op (query)`. `None`: the operands are not of that form.
    pub(super) fn row_with_subquery(&mut self, name: &str, left: &ast::Expr, right: &ast::Expr) -> Result<Option<Expr>> {
        let ast::Expr::Subquery(query) = bare(right) else { return Ok(None) };
        if !is_row_constructor(left) {
            return Ok(None);
        }
        let (row, (index, _)) = self.reversed_for_parameters(|b| b.expr(left), |b| b.subquery(query))?;
        let width = if let Expr::Row { fields } = &row { fields.len() } else { 1 };
        let (record, types) = self.record_of(index);
        if let [ty] = types[..]
            && width != 1
            && (ty == DataType::RECORD || ty.is_composite())
        {
            let value = Expr::Field { input: Box::new(record), index: 0, ty };
            return self.operator(name, row, value, left.span(), right.span()).map(Some);
        }
        if types.len() != width {
            let message = if width < types.len() { "subquery has too many columns" } else { "subquery has too few columns" };
            return self.fail(left.span(), SqlState::SYNTAX_ERROR, message);
        }
        let mut once = Once::among([&row]);
        let other = Expr::Row { fields: fields(&once.share(record), &types) };
        let body = self.row_comparison(name, row, other, left.span())?;
        Ok(Some(once.around(body)))
    }

    /// Makes one record of the columns of a subquery. Answers its value, and the types of the fields.
    fn record_of(&mut self, index: usize) -> (Expr, Vec<DataType>) {
        let fields: Vec<Expr> = self.subqueries[index].cols.iter().map(|col| self.column_expr(*col)).collect();
        let types = fields.iter().map(Expr::ty).collect();
        let id = self.column("row", DataType::RECORD, -1);
        let subquery = &mut self.subqueries[index];
        let input = Box::new(std::mem::replace(&mut subquery.rel, Rel::OneRow));
        subquery.rel = Rel::Project { input, exprs: vec![(id, Expr::Row { fields })] };
        subquery.cols = vec![id];
        (subquery.reference(index, SubqueryKind::Scalar, DataType::RECORD), types)
    }

    /// The value of each column of a subquery. The values share its plan, so it runs once for a row.
    pub(super) fn column_values(&mut self, index: usize) -> Vec<Expr> {
        let (record, types) = self.record_of(index);
        fields(&record, &types)
    }
}
