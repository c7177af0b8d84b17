//! The operators and functions over `citext` that are bound as those of `text`.
//!
//! PostgreSQL finds the overloads of `citext` through the search path, and otherwise casts the values to `text` without a warning:
//!
//! ```text
//! SET search_path = '';
//! SELECT 'a'::public.citext = 'A';                     -- false
//! SELECT 'a'::public.citext OPERATOR(public.=) 'A';    -- true
//! ```
//! A client's statement does the same here. In stored text a plain name always finds the overloads, so a new definition that would need the
//! casts is refused. Sorting, grouping and keys use the type's own order under any search path.

use sqlparser::ast::{self, BinaryOperator};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::expr::call_expr;
use crate::catalog::descriptor::Oid;
use crate::catalog::extension::{citext_schema, excludes_citext};
use crate::error::{Result, SqlError};
use crate::functions::{FunctionDef, ResolvedOperator, SessionView, extension_of, function_by_oid, resolve_function, resolve_operator};
use crate::plan::expr::Expr;
use crate::types::DataType;

/// Put before a statement that the server has generated. Its comparisons are those of the columns' types, whatever the search path is.
pub const GENERATED_SQL: &str = "/* generated */ ";

/// What the binder does where PostgreSQL would not find an overload of `citext`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fallback {
    /// It uses that overload anyway.
    Never,
    /// It casts the values to `text`.
    Text,
    /// It reports an error.
    Refused,
}

impl Fallback {
    /// For a definition that a client has written.
    ///
    /// A dump cannot qualify the operators of `IS DISTINCT FROM`, `NULLIF`, `CASE` or `USING`, and has casts where `text` is meant. So its
    /// definitions keep the overloads.
    pub(super) fn of_definition(session: &SessionView) -> Fallback {
        if is_restoring(session) { Fallback::Never } else { Fallback::Refused }
    }
}

/// Whether a session has the settings with which `pg_dump` begins its output. Subscriptions and `meridian check` have them too. Such a session
/// handles rows that applications wrote under another search path, so the routines that it calls keep the overloads of `citext`.
pub fn is_restoring(session: &SessionView) -> bool {
    session.search_path.iter().all(|schema| schema == "pg_catalog" || schema.starts_with("pg_temp"))
        && session.settings.get("check_function_bodies").is_some_and(|value| value == "off")
}

/// The schema that is written before the name of an operator or a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Qualifier {
    /// There is none, so the search path decides.
    None,
    /// `pg_catalog`
    Catalog,
    /// Another one. It is that of the extension, if the name resolves to one of its overloads.
    Other,
}

impl Qualifier {
    fn of_schema(schema: Option<&str>) -> Qualifier {
        schema.map_or(Qualifier::None, |schema| if schema == "pg_catalog" { Qualifier::Catalog } else { Qualifier::Other })
    }

    pub(super) fn of_function(name: &ast::ObjectName) -> Qualifier {
        Self::of_schema(name.0.iter().rev().nth(1).and_then(|part| part.as_ident()).map(|schema| schema.value.as_str()))
    }

    /// That of the top node of an expression.
    pub(super) fn of(e: &ast::Expr) -> Qualifier {
        use ast::Expr as E;
        match e {
            E::Function(call) => Self::of_function(&call.name),
            E::BinaryOp { op, .. } | E::AnyOp { compare_op: op, .. } | E::AllOp { compare_op: op, .. } => match op {
                BinaryOperator::PGCustomBinaryOperator(parts) => Self::of_schema(parts.iter().rev().nth(1).map(String::as_str)),
                _ => Qualifier::None,
            },
            _ => Qualifier::None,
        }
    }
}

fn is_of_citext(function: &FunctionDef) -> bool {
    extension_of(function.oid) == Some("citext")
}

fn is_citext(ty: DataType) -> bool {
    ty.base() == DataType::CITEXT
}

fn as_text(ty: DataType) -> DataType {
    if is_citext(ty) { DataType::TEXT } else { ty }
}

/// `lower(text)`
const LOWER: Oid = 870;

impl Binder<'_> {
    /// Does `work`, which resolves a name that has this qualifier.
    pub(super) fn with_qualifier<T>(&mut self, qualifier: Qualifier, work: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.qualifier, qualifier);
        let out = work(self);
        self.qualifier = outer;
        out
    }

    /// Does `work` under another [`Fallback`].
    pub(super) fn with_citext_fallback<T>(&mut self, fallback: Fallback, work: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.citext_fallback, fallback);
        let out = work(self);
        self.citext_fallback = outer;
        out
    }

    /// Whether the name that is being resolved does not find the overloads of `citext`.
    ///
    /// # Errors
    /// `0A000` if it does not, and the fallback to `text` is refused.
    pub(super) fn falls_back_to_text(&self, name: &str) -> Result<bool> {
        if self.citext_fallback == Fallback::Never || self.qualifier == Qualifier::Other || !self.is_client_text() {
            return Ok(false);
        }
        let Some(schema) = citext_schema(self.cx.catalog, self.cx.database) else { return Ok(false) };
        if self.qualifier == Qualifier::None && self.search_path().iter().any(|(_, searched)| searched == schema) {
            return Ok(false);
        }
        if self.citext_fallback == Fallback::Text {
            return Ok(true);
        }
        Err(SqlError::unsupported(format!("an implicit cast of citext to text for \"{name}\" in this place"))
            .detail(format!("The operators and functions of citext are in schema \"{schema}\", which is not searched for this name."))
            .hint("To ignore case, add that schema to search_path or qualify the name with it. Otherwise cast the values to text."))
    }

    /// Resolves a built-in binary operator that the statement names.
    pub(super) fn visible_operator(&self, name: &str, left: DataType, right: DataType) -> Result<ResolvedOperator> {
        let resolved = resolve_operator(name, Some(left), right)?;
        if (is_citext(left) || is_citext(right)) && is_of_citext(resolved.call.def) && self.falls_back_to_text(name)? {
            return resolve_operator(name, Some(as_text(left)), as_text(right));
        }
        Ok(resolved)
    }

    /// The arguments of a built-in function, as `text` if its name does not find the overload of `citext`.
    pub(super) fn citext_arguments(&mut self, name: &str, args: Vec<Expr>) -> Result<Vec<Expr>> {
        if !args.iter().any(|arg| is_citext(arg.ty())) {
            return Ok(args);
        }
        let types: Vec<DataType> = args.iter().map(Expr::ty).collect();
        let texts: Vec<DataType> = types.iter().copied().map(as_text).collect();
        let finds_citext = |types: &[DataType]| resolve_function(name, types, false).ok().map(|call| is_of_citext(call.def));
        if finds_citext(&types) != Some(true) || finds_citext(&texts) != Some(false) || !self.falls_back_to_text(name)? {
            return Ok(args);
        }
        args.into_iter().map(|arg| if is_citext(arg.ty()) { self.coerce(arg, DataType::TEXT, Span::empty()) } else { Ok(arg) }).collect()
    }

    /// An operand of `operator`. Those of `pg_catalog` take a `citext` as `text`.
    pub(super) fn operand_of(&mut self, operator: &BinaryOperator, value: Expr) -> Result<Expr> {
        if value.ty().base() != DataType::CITEXT || !excludes_citext(operator) {
            return Ok(value);
        }
        self.coerce(value, DataType::TEXT, Span::empty())
    }

    /// Both operands. Two row constructors are compared field by field.
    pub(super) fn operands_of(&mut self, operator: &BinaryOperator, left: Expr, right: Expr) -> Result<(Expr, Expr)> {
        let compares_fields = matches!((&left, &right), (Expr::Row { .. }, Expr::Row { .. }));
        let mut converted = |value: Expr| match value {
            Expr::Row { fields } if compares_fields => {
                fields.into_iter().map(|field| self.operand_of(operator, field)).collect::<Result<_>>().map(|fields| Expr::Row { fields })
            }
            value => self.operand_of(operator, value),
        };
        Ok((converted(left)?, converted(right)?))
    }

    /// The array of `ANY` or `ALL` as an operand.
    pub(super) fn array_operand_of(&mut self, operator: &BinaryOperator, array: Expr) -> Result<Expr> {
        if array.ty().stored().element() != Some(DataType::CITEXT) || !excludes_citext(operator) {
            return Ok(array);
        }
        self.coerce(array, DataType::TEXT_ARRAY, Span::empty())
    }

    /// The operands of an operator. The pattern operators compare the bytes of the lower case.
    pub(super) fn citext_operands(&mut self, name: &str, left: Expr, right: Expr) -> Result<(Expr, Expr)> {
        if !matches!(name, "~<~" | "~<=~" | "~>~" | "~>=~") {
            return Ok((left, right));
        }
        let types = [left.ty().base(), right.ty().base()];
        if !types.contains(&DataType::CITEXT) || types.iter().any(|ty| !matches!(*ty, DataType::CITEXT | DataType::UNKNOWN)) {
            return Ok((left, right));
        }
        let (left, right) = (self.coerce(left, DataType::TEXT, Span::empty())?, self.coerce(right, DataType::TEXT, Span::empty())?);
        if self.falls_back_to_text(name)? {
            return Ok((left, right));
        }
        self.has_case = true;
        let lower = function_by_oid(LOWER).ok_or_else(|| SqlError::internal("no function lower"))?;
        Ok((call_expr(lower, vec![left], DataType::TEXT), call_expr(lower, vec![right], DataType::TEXT)))
    }
}
