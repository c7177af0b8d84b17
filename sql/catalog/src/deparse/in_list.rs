//! `x IN (…)` as the comparisons that the binder makes of it.
//!
//! Two or more items without columns get a common type with `x`, and become `x = ANY (ARRAY[…])`. Each other item is compared in its own
//! type. If a type is not certain, the list stays a list.

use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr};

use super::typing::is_untyped;
use super::{Binding, Printed, Printer, column_parts, operator_name, string_of};
use crate::functions::resolve_operator;
use crate::grammar::walk;
use crate::types::{DataType, NO_TYPMOD, format_typed};

impl Printer<'_> {
    pub(super) fn in_list(&self, left: &Expr, list: &[Expr], negated: bool) -> Printed {
        self.comparisons(left, list, negated).unwrap_or_else(|| {
            let left = if is_untyped(left) { self.unchanged(left) } else { self.operand(left, None, Binding::Other) };
            let items: Vec<String> = list.iter().map(|item| self.unchanged(item)).collect();
            Printed { text: format!("{left} {}IN ({})", if negated { "NOT " } else { "" }, items.join(", ")), binding: Binding::Any }
        })
    }

    fn comparisons(&self, left: &Expr, list: &[Expr], negated: bool) -> Option<Printed> {
        self.operand_type(left)?;
        let types: Vec<DataType> = list.iter().map(|item| self.operand_type(item)).collect::<Option<_>>()?;
        let (mut constants, mut others) = (Vec::new(), Vec::new());
        for item in list {
            if self.has_own_columns(item)? { others.push(item) } else { constants.push(item) }
        }
        let mut terms = Vec::new();
        if constants.len() > 1 {
            let common = self.common_type(std::iter::once(left).chain(constants.iter().copied()))?;
            // The binder keeps the type of such a list.
            if !others.is_empty() && types.iter().all(|ty| *ty == types[0] && *ty != common) {
                return None;
            }
            terms.push(self.in_array(left, &constants, common, negated)?);
        } else {
            others = list.iter().collect();
        }
        terms.extend(others.into_iter().map(|item| self.compare(left, if negated { "<>" } else { "=" }, item)));
        if self.pretty && terms.len() > 1 {
            return Some(self.join(&terms, negated));
        }
        terms.into_iter().reduce(|before, term| self.join(&[before, term], negated))
    }

    fn in_array(&self, left: &Expr, items: &[&Expr], common: DataType, negated: bool) -> Option<Printed> {
        common.array_type().filter(|_| !common.is_array() && common != DataType::RECORD)?;
        let call = resolve_operator("=", Some(self.type_of(left).unwrap_or(common)), common).ok()?.call;
        let item = |item: &&Expr| match (item, self.type_of(item)) {
            // An earlier binder has read the literals of such a list as `text`.
            (Expr::Cast { expr, .. }, Some(DataType::TEXT)) if common == DataType::VARCHAR && string_of(expr).is_some() => {
                self.argument(expr, Some(common))
            }
            (_, Some(own)) if own != common => self.converted(item, &format_typed(common, NO_TYPMOD)),
            _ => self.argument(item, Some(common)),
        };
        let mut array = format!("ARRAY[{}]", items.iter().map(item).collect::<Vec<_>>().join(", "));
        if common == DataType::VARCHAR {
            array = if self.pretty { format!("{array}::text[]") } else { format!("({array})::text[]") };
        }
        let (symbol, quantifier) = if negated { ("<>", "ALL") } else { ("=", "ANY") };
        let operator = operator_name(symbol, self.type_of(left), Some(common));
        let left = self.side(left, Some(common), call.arg_types.first().copied(), Binding::Comparison);
        Some(Printed { text: format!("{left} {operator} {quantifier} ({array})"), binding: Binding::Any })
    }

    /// Whether an item has columns of the innermost query. `None`: it has a subquery, or a name that may belong to an outer query.
    fn has_own_columns(&self, item: &Expr) -> Option<bool> {
        let mut found = false;
        let walk = walk::visit_expressions(item, |expr| {
            let is_array_query = matches!(expr, Expr::Function(call) if matches!(call.args, ast::FunctionArguments::Subquery(_)));
            let is_in_query = matches!(expr, Expr::In { target: ast::InTarget::Subquery(_), .. });
            if is_array_query || is_in_query || matches!(expr, Expr::Subquery(_) | Expr::Exists { .. } | Expr::QualifiedWildcard(..)) {
                return ControlFlow::Break(());
            }
            let Some(parts) = column_parts(expr) else { return ControlFlow::Continue(()) };
            found = true;
            if self.scope.is_none_or(|scope| scope.owns(parts)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        walk.is_continue().then_some(found)
    }
}
