//! Forms that SQL writes with keywords: `SIMILAR TO`, `LIKE … ESCAPE`, rows, `POSITION` and the like.

use sqlparser::ast::{self, BinaryOperator, Expr};

use super::{Binding, Printed, Printer, atom, plain_argument, string_of, unnest};
use crate::functions::{extension_of, functions_named, quote_ident};
use crate::grammar::ast_extensions::ExprNode;
use crate::types::own::attributes;
use crate::types::{DataType, NO_TYPMOD, format_typed};

/// The fields of `(a, b)` and of `ROW(a, b)`.
fn row_fields(expr: &Expr) -> Option<Vec<&Expr>> {
    match unnest(expr) {
        Expr::Tuple(fields) => Some(fields.iter().collect()),
        Expr::Function(ast::Function { name, args: ast::FunctionArguments::List(list), .. }) if name.to_string() == "row" => {
            list.args.iter().map(plain_argument).collect()
        }
        _ => None,
    }
}

impl Printer<'_> {
    /// The fields of a row constructor, if each is one value of a certain type.
    fn certain_fields<'e>(&self, expr: &'e Expr) -> Option<Vec<&'e Expr>> {
        row_fields(expr).filter(|fields| !fields.is_empty() && fields.iter().all(|field| self.operand_type(field).is_some()))
    }

    /// A match whose pattern PostgreSQL passes through a function first.
    pub(super) fn escaped_match(
        &self,
        value: &Expr,
        operator: &str,
        function: &str,
        pattern: &Expr,
        escape: Option<&Expr>,
    ) -> Option<Printed> {
        let parts: Vec<&Expr> = std::iter::once(pattern).chain(escape).collect();
        let is_text = |expr: &&Expr| matches!(self.operand_type(expr), Some(DataType::TEXT | DataType::VARCHAR | DataType::UNKNOWN));
        if !parts.iter().chain([&value]).all(is_text) {
            return None;
        }
        let text = |expr: &&Expr| self.taken(expr, Some(DataType::TEXT), None);
        let call = format!("{function}({})", parts.iter().map(text).collect::<Vec<_>>().join(", "));
        let value = self.side(value, Some(DataType::TEXT), Some(DataType::TEXT), Binding::Other);
        Some(Printed { text: format!("{value} {operator} {call}"), binding: Binding::Other })
    }

    /// PostgreSQL expands `=` and `<>` of two row constructors into comparisons of their fields.
    pub(super) fn row_comparison(&self, left: &Expr, op: &BinaryOperator, right: &Expr) -> Option<Printed> {
        let (left, right) = (self.certain_fields(left)?, self.certain_fields(right)?);
        let symbol = op.to_string();
        let pairs = || left.iter().zip(&right);
        let is_scalar = |field: &&Expr| self.operand_type(field).is_some_and(|ty| !ty.is_own() && ty != DataType::RECORD);
        if left.len() != right.len() || left.len() < 2 || !left.iter().chain(&right).all(is_scalar) {
            return None;
        }
        if matches!(op, BinaryOperator::Eq | BinaryOperator::NotEq) {
            return Some(self.join(&pairs().map(|(a, b)| self.compare(a, &symbol, b)).collect::<Vec<_>>(), *op == BinaryOperator::Eq));
        }
        let types: Vec<Vec<DataType>> = pairs().map(|(a, b)| Some(self.operator(&symbol, a, b)?.arg_types)).collect::<Option<_>>()?;
        let row = |fields: &[&Expr], side: usize| {
            let fields = fields.iter().zip(&types).map(|(field, types)| self.taken(field, types.get(side).copied(), None));
            format!("ROW({})", fields.collect::<Vec<_>>().join(", "))
        };
        Some(Printed { text: format!("{} {symbol} {}", row(&left, 0), row(&right, 1)), binding: Binding::Any })
    }

    /// `(a, b) IN (…)` as one comparison for each row.
    pub(super) fn row_in_list(&self, left: &Expr, list: &[Expr], negated: bool) -> Option<Printed> {
        let op = if negated { BinaryOperator::NotEq } else { BinaryOperator::Eq };
        let terms: Vec<Printed> = list.iter().map(|row| self.row_comparison(left, &op, row)).collect::<Option<_>>()?;
        terms.into_iter().reduce(|before, term| self.join(&[before, term], negated))
    }

    /// `ROW(…)::type`, with each field converted to its attribute's type.
    pub(super) fn typed_row(&self, row: &Expr, ty: DataType, type_name: &str) -> Option<Printed> {
        let (fields, attributes) = (self.certain_fields(row)?, attributes(ty).filter(|_| ty.is_composite())?);
        let attributes: Vec<_> = attributes.iter().flatten().collect();
        if fields.len() != attributes.len() || attributes.iter().any(|attribute| attribute.typmod != NO_TYPMOD) {
            return None;
        }
        let field = |(field, ty): (&&Expr, DataType)| match self.type_of(field) {
            Some(own) if own != ty => self.converted(field, &format_typed(ty, NO_TYPMOD)),
            _ => self.argument(field, Some(ty)),
        };
        let fields: Vec<String> = fields.iter().zip(attributes.iter().map(|attribute| attribute.ty)).map(field).collect();
        Some(atom(format!("ROW({})::{type_name}", fields.join(", "))))
    }

    /// The call of a function that has keywords in its syntax, and that PostgreSQL reads in no other way.
    pub(super) fn keyword_call(&self, name: &str, args: &[&Expr]) -> Option<Printed> {
        let text = |expr: &Expr| self.taken(expr, Some(DataType::TEXT), None);
        Some(atom(match (name.trim_matches('"'), args) {
            ("current_time" | "current_timestamp" | "localtime" | "localtimestamp", [precision]) => {
                format!("{}({precision})", name.trim_matches('"').to_uppercase())
            }
            ("pg_collation_for", [value]) => format!("COLLATION FOR ({})", self.argument(value, None)),
            ("normalize", [value]) => format!("NORMALIZE({})", text(value)),
            ("normalize", [value, form]) => {
                let form = if let Expr::Cast { expr, .. } = form { expr } else { *form };
                let form = string_of(form).filter(|form| matches!(form.as_str(), "NFC" | "NFD" | "NFKC" | "NFKD"))?;
                format!("NORMALIZE({}, {form})", text(value))
            }
            _ => return None,
        }))
    }

    /// Whether a call names `pg_catalog`, although its name alone would find the function.
    pub(super) fn is_unhidden(&self, call: &ast::Function) -> bool {
        let (Some(objects), [schema, name]) = (self.objects(), &call.name.0[..]) else { return false };
        let (schema, name) = (schema.to_string(), name.to_string());
        // These have keywords in their syntax, so PostgreSQL keeps them apart.
        let is_syntax = matches!(name.as_str(), "extract" | "normalize" | "overlay" | "position" | "substring" | "timezone");
        schema == "pg_catalog" && !is_syntax && !objects.has_routine_named(&name)
    }

    /// A call with `name => value` arguments. Their types are not looked up, so literals stay as they are stored.
    pub(super) fn call_with_names(&self, call: &ast::Function, list: &ast::FunctionArgumentList) -> Option<Printed> {
        let argument = |argument: &ast::FunctionArg| match argument {
            ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(value)) if ExprNode::of(value).is_none() => Some(self.unchanged(value)),
            ast::FunctionArg::Named { name, arg: ast::FunctionArgExpr::Expr(value), .. } if ExprNode::of(value).is_none() => {
                Some(format!("{} => {}", quote_ident(&name.value), self.unchanged(value)))
            }
            _ => None,
        };
        let is_plain = list.clauses.is_empty() && list.duplicate_treatment.is_none() && call.over.is_none() && call.filter.is_none();
        let arguments: Vec<String> = list.args.iter().map(argument).collect::<Option<_>>()?;
        // The function of an extension may need its schema, which only the stored form of a view gets.
        let is_of_extension = functions_named(&call.name.to_string()).iter().any(|function| extension_of(function.oid).is_some());
        (is_plain && call.within_group.is_empty() && !is_of_extension).then(|| atom(format!("{}({})", call.name, arguments.join(", "))))
    }

    /// `None` unless the operands are texts.
    pub(super) fn text_form(&self, expr: &Expr) -> Option<Printed> {
        let is_text = |expr: &Expr| matches!(self.operand_type(expr), Some(DataType::TEXT | DataType::VARCHAR | DataType::UNKNOWN));
        let text = |expr: &Expr| is_text(expr).then(|| self.taken(expr, Some(DataType::TEXT), None));
        let number = |keyword: &str, expr: Option<&Expr>| match expr {
            Some(expr) => (self.type_of(expr) == Some(DataType::INT4)).then(|| format!(" {keyword} {}", self.argument(expr, None))),
            None => Some(String::new()),
        };
        Some(atom(match expr {
            Expr::Position { expr, r#in } => format!("POSITION(({}) IN ({}))", text(expr)?, text(r#in)?),
            Expr::Substring { expr, substring_from: from @ Some(_), substring_for: length, .. } => {
                format!("SUBSTRING({}{}{})", text(expr)?, number("FROM", from.as_deref())?, number("FOR", length.as_deref())?)
            }
            Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let (from, length) = (number("FROM", Some(overlay_from))?, number("FOR", overlay_for.as_deref())?);
                format!("OVERLAY({} PLACING {}{from}{length})", text(expr)?, text(overlay_what)?)
            }
            Expr::Trim { trim_where, trim_what, expr, trim_characters: None } => {
                let characters = trim_what.as_deref().map_or(Some(String::new()), |what| Some(format!(" {}", text(what)?)))?;
                format!("TRIM({}{characters} FROM {})", trim_where.unwrap_or(ast::TrimWhereField::Both), text(expr)?)
            }
            _ => return None,
        }))
    }
}
