//! A text that identifies an expression over one table, whatever its columns are called and wherever they stand in a row.
//!
//! ANALYZE stores it with the statistics of an expression, and the optimizer finds them by it. A signature that no longer matches costs
//! an estimate until the next ANALYZE.

use super::expr::Expr;
use super::logical::children;

/// `column_id` gives the id of the table's column with an ordinal. `None`: the expression has a part that statistics do not describe.
pub fn signature(expr: &Expr, column_id: &dyn Fn(usize) -> Option<u32>) -> Option<String> {
    let head = match expr {
        Expr::Column { ordinal, .. } => return Some(format!("#{}", column_id(*ordinal)?)),
        Expr::Const { value, .. } => return Some(format!("{value:?}")),
        Expr::Call { function, .. } => format!("{function:?}"),
        Expr::AnyAll { function, all, .. } => format!("{function:?} all={all}"),
        Expr::Cast { to, typmod, .. } => format!("cast {to:?} {typmod}"),
        Expr::IsNull { negated, .. } => format!("null={}", !negated),
        Expr::MinMax { greatest, .. } => format!("greatest={greatest}"),
        Expr::Field { index, .. } => format!("field {index}"),
        Expr::And(_) => "and".into(),
        Expr::Or(_) => "or".into(),
        Expr::Not(_) => "not".into(),
        Expr::Case { .. } => "case".into(),
        Expr::Coalesce { .. } => "coalesce".into(),
        _ => return None,
    };
    let mut operands = Vec::new();
    children(expr, &mut |operand| operands.push(signature(operand, column_id)));
    Some(format!("{head}({})", operands.into_iter().collect::<Option<Vec<_>>>()?.join(",")))
}
