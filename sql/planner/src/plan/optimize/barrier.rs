//! Conditions that may be evaluated before those of row security.
//!
//! A condition can reveal something of a row that its reader may not see, in two ways: it fails on some values (a cast that does not fit, a division by
//! zero), or it reports its arguments (a function that warns). Comparisons do neither, and neither does a condition without columns. Only such conditions
//! are moved below a barrier ([`Rel::guarded`]), where an index may answer them.
//!
//! [`Rel::guarded`]: crate::plan::logical::Rel::guarded

use super::pushdown::comparison;
use crate::plan::expr::Expr;
use crate::plan::logical::{any, children, has_subquery, volatile};

/// Whether a condition may be looked at for rows that nobody may see.
pub(super) fn may_pass(condition: &Expr) -> bool {
    !volatile(condition) && !has_subquery(condition) && !any(condition, &|e| matches!(e, Expr::ExecutorCall { .. })) && is_silent(condition)
}

fn is_silent(e: &Expr) -> bool {
    // What is the same for all rows tells nothing of one.
    if !any(e, &|e| matches!(e, Expr::Column { .. })) {
        return true;
    }
    let compares = match e {
        Expr::Column { .. }
        | Expr::And(_)
        | Expr::Or(_)
        | Expr::Not(_)
        | Expr::IsNull { .. }
        | Expr::IsBool { .. }
        | Expr::IsDistinct { .. }
        | Expr::Coalesce { .. } => true,
        Expr::Call { function, .. } | Expr::AnyAll { function, .. } => comparison(*function).is_some(),
        _ => false,
    };
    let mut silent = compares;
    children(e, &mut |child| silent = silent && is_silent(child));
    silent
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::{functions_named, operators_named};
    use crate::plan::expr::FunctionRef;
    use crate::types::{DataType, Datum};

    #[test]
    fn comparisons_pass_and_what_can_fail_does_not() {
        let column = || Expr::Column { ordinal: 0, ty: DataType::INT4 };
        let one = || Expr::Const { value: Datum::Int4(1), ty: DataType::INT4 };
        let operator = |name: &str| {
            let found = operators_named(name).iter().find(|o| o.left == Some(DataType::INT4) && o.right == DataType::INT4).unwrap();
            FunctionRef(found.function)
        };
        let call = |name: &str, a: Expr, ty| Expr::Call { function: operator(name), args: vec![a, one()], ty };
        assert!(may_pass(&call("=", column(), DataType::BOOL)));
        assert!(may_pass(&Expr::Not(Box::new(call("<", column(), DataType::BOOL)))));
        assert!(!may_pass(&call("=", call("/", column(), DataType::INT4), DataType::BOOL)), "x / 0 tells that there is a row");
        assert!(may_pass(&call("=", call("/", one(), DataType::INT4), DataType::BOOL)));
        let random = Expr::Call { function: FunctionRef(&functions_named("random")[0]), args: vec![], ty: DataType::FLOAT8 };
        assert!(!may_pass(&random));
    }
}
