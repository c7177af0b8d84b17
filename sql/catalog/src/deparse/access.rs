//! Subscripts of arrays and fields of composite values: `tags[1]`, `(address).city`.

use sqlparser::ast::{AccessExpr, Expr, Subscript};

use super::{Printed, Printer, atom, column_parts, unnest};
use crate::functions::quote_ident;
use crate::types::DataType;
use crate::types::own::attributes;

fn is_subscript(step: &AccessExpr) -> bool {
    matches!(step, AccessExpr::Subscript(_))
}

impl Printer<'_> {
    /// The type of the part, if it is certain.
    pub(super) fn accessed_type(&self, root: &Expr, chain: &[AccessExpr]) -> Option<DataType> {
        // Without parentheses, `a.b` names a column of a relation.
        if !matches!(root, Expr::Nested(_)) && !chain.first().is_some_and(is_subscript) {
            return None;
        }
        // Subscripts in a row address one array.
        chain.chunk_by(|a, b| is_subscript(a) && is_subscript(b)).try_fold(self.type_of(root)?, |ty, steps| match steps {
            [AccessExpr::Dot(Expr::Identifier(field))] => {
                attributes(ty)?.iter().flatten().find(|attribute| *attribute.name == *field.value).map(|attribute| attribute.ty)
            }
            [AccessExpr::Dot(_)] => None,
            _ if steps.iter().any(|step| matches!(step, AccessExpr::Subscript(Subscript::Slice { .. }))) => ty.element().map(|_| ty),
            _ => ty.element(),
        })
    }

    /// `None` if the type of the part is not certain.
    pub(super) fn access(&self, root: &Expr, chain: &[AccessExpr]) -> Option<Printed> {
        if let (Some(_), [AccessExpr::Dot(Expr::Identifier(field))], Expr::Nested(_)) = (self.whole_row(root), chain, root) {
            let relation = match unnest(root) {
                Expr::QualifiedWildcard(name, _) => name.0.last()?.as_ident()?,
                other => column_parts(other)?.last()?,
            };
            return Some(self.print(&Expr::CompoundIdentifier(vec![relation.clone(), field.clone()]), None));
        }
        let is_json = self.type_of(root) == Some(DataType::JSONB) && chain.iter().all(is_subscript);
        if !is_json {
            self.accessed_type(root, chain)?;
        }
        let is_parameter = self.scope.is_some_and(|scope| scope.relations.is_empty() && scope.outer.is_none());
        let is_bare = column_parts(root).is_some() && !is_parameter && chain.first().is_some_and(is_subscript);
        let mut text = self.argument(unnest(root), None);
        if !is_bare {
            text = format!("({text})");
        }
        let bound = |bound: &Option<Expr>| bound.as_ref().map(|e| self.argument(e, Some(DataType::INT4))).unwrap_or_default();
        for step in chain {
            text += &match step {
                AccessExpr::Dot(Expr::Identifier(field)) => format!(".{}", quote_ident(&field.value)),
                AccessExpr::Dot(_) => return None,
                AccessExpr::Subscript(Subscript::Index { index }) => {
                    format!("[{}]", self.argument(index, (!is_json).then_some(DataType::INT4)))
                }
                AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, .. }) => {
                    format!("[{}:{}]", bound(lower_bound), bound(upper_bound))
                }
            };
        }
        Some(atom(text))
    }
}
