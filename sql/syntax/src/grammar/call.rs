//! Calls: `f(DISTINCT a, b => c ORDER BY d) WITHIN GROUP (…) FILTER (…) OVER (…)`.

use sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgOperator, FunctionArgumentClause, FunctionArgumentList,
    FunctionArguments, ObjectName, OrderByExpr, WindowType,
};
use sqlparser::tokenizer::Token;

use super::ast_extensions::ExprNode;
use super::keywords::Class;
use super::parser::Parser;
use crate::error::{Result, SqlError, SqlState};

/// A call with nothing but its arguments.
pub(super) fn function(name: ObjectName, args: FunctionArguments) -> Function {
    Function {
        name,
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args,
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    }
}

pub(super) fn plain_call(name: ObjectName, args: Vec<Expr>) -> Expr {
    let args = args.into_iter().map(|e| FunctionArg::Unnamed(FunctionArgExpr::Expr(e))).collect();
    let list = FunctionArgumentList { duplicate_treatment: None, args, clauses: Vec::new() };
    Expr::Function(function(name, FunctionArguments::List(list)))
}

impl Parser<'_> {
    /// A call whose `(` is next, with what follows it.
    pub(super) fn call(&mut self, name: ObjectName) -> Result<Expr> {
        let args = self.arguments()?;
        if self.at_string() {
            return self.typed_by_call(name, &args);
        }
        let mut call = function(name, args);
        self.aggregation(&mut call)?;
        self.indirection(Expr::Function(call))
    }

    /// `(…)` of a call.
    pub(super) fn arguments(&mut self) -> Result<FunctionArguments> {
        self.expect_token(&Token::LParen)?;
        let mut list = FunctionArgumentList { duplicate_treatment: None, args: Vec::new(), clauses: Vec::new() };
        if self.accept_token(&Token::RParen) {
            return Ok(FunctionArguments::List(list));
        }
        self.nested(|p| {
            if p.is(&Token::Mul) && p.peek_at(1) == Some(&Token::RParen) {
                p.at += 1;
                list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Wildcard));
                return Ok(());
            }
            list.duplicate_treatment = if p.accept(&["distinct"]) {
                Some(DuplicateTreatment::Distinct)
            } else if p.accept(&["all"]) {
                Some(DuplicateTreatment::All)
            } else {
                None
            };
            loop {
                let span = p.span();
                if p.accept(&["variadic"]) {
                    list.args.push(p.argument(|argument| ExprNode::Variadic { argument }.into_expr(span))?);
                    break;
                }
                list.args.push(p.argument(|e| e)?);
                if !p.accept_token(&Token::Comma) {
                    break;
                }
            }
            if p.word() == "order" {
                list.clauses.push(FunctionArgumentClause::OrderBy(p.order_by()?));
            }
            Ok(())
        })?;
        self.expect_token(&Token::RParen)?;
        Ok(FunctionArguments::List(list))
    }

    /// `a`, `name => a`, `name := a`, `t.*`
    fn argument(&mut self, wrap: impl FnOnce(Expr) -> Expr) -> Result<FunctionArg> {
        let operator = match self.peek_at(1) {
            Some(Token::RArrow) => Some(FunctionArgOperator::RightArrow),
            Some(Token::Assignment) => Some(FunctionArgOperator::Assignment),
            _ => None,
        };
        if let Some(operator) = operator
            && matches!(self.class_at(0), Some(Class::Free | Class::TypeOrFunction))
        {
            let name = self.function_name()?;
            self.at += 1;
            return Ok(FunctionArg::Named { name, arg: FunctionArgExpr::Expr(wrap(self.expr()?)), operator });
        }
        Ok(FunctionArg::Unnamed(FunctionArgExpr::Expr(wrap(self.expr()?))))
    }

    /// WITHIN GROUP, FILTER and OVER.
    pub(super) fn aggregation(&mut self, call: &mut Function) -> Result<()> {
        if self.sees(&["within", "group"]) {
            let span = self.span();
            self.at += 2;
            self.expect_token(&Token::LParen)?;
            call.within_group = self.order_by()?;
            self.expect_token(&Token::RParen)?;
            self.check_ordered_set(call, span)?;
        }
        if self.word() == "filter" && self.peek_at(1) == Some(&Token::LParen) {
            self.at += 2;
            self.expect(&["where"])?;
            call.filter = Some(Box::new(self.nested(Self::expr)?));
            self.expect_token(&Token::RParen)?;
        }
        if self.accept(&["over"]) {
            call.over = Some(if self.is(&Token::LParen) {
                WindowType::WindowSpec(self.nested(Self::window)?)
            } else {
                WindowType::NamedWindow(self.name()?)
            });
        }
        Ok(())
    }

    fn check_ordered_set(&self, call: &Function, span: sqlparser::tokenizer::Span) -> Result<()> {
        let FunctionArguments::List(list) = &call.args else { return Ok(()) };
        let variadic = |a: &FunctionArg| matches!(a, FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) if is_variadic(e));
        if !list.clauses.is_empty() {
            self.fail(span, "cannot use multiple ORDER BY clauses with WITHIN GROUP")
        } else if list.duplicate_treatment == Some(DuplicateTreatment::Distinct) {
            self.fail(span, "cannot use DISTINCT with WITHIN GROUP")
        } else if list.args.iter().any(variadic) {
            self.fail(span, "cannot use VARIADIC with WITHIN GROUP")
        } else {
            Ok(())
        }
    }

    /// `ORDER BY …`, whose first word has been seen.
    pub(crate) fn order_by(&mut self) -> Result<Vec<OrderByExpr>> {
        self.expect(&["order", "by"])?;
        self.list(Self::sort_key)
    }

    fn sort_key(&mut self) -> Result<OrderByExpr> {
        use sqlparser::ast::{OrderByOptions, OrderBySort};
        let expr = self.expr()?;
        let sort = if self.accept(&["asc"]) {
            Some(OrderBySort::Asc)
        } else if self.accept(&["desc"]) {
            Some(OrderBySort::Desc)
        } else if self.accept(&["using"]) {
            let span = self.span();
            let name = if self.word() == "operator" { self.qualified_operator()? } else { self.operator_name()? };
            let parts = name.into_iter().map(|part| super::parser::keyword(&part, span)).collect();
            Some(OrderBySort::Using(super::names::object_of(parts)))
        } else {
            None
        };
        let nulls_first = if self.accept(&["nulls", "first"]) {
            Some(true)
        } else if self.accept(&["nulls", "last"]) {
            Some(false)
        } else {
            None
        };
        Ok(OrderByExpr { expr, options: OrderByOptions { sort, nulls_first }, with_fill: None })
    }

    /// Refuses XML by name: nothing of it is here.
    pub(super) fn refuse_xml<T>(&self) -> Result<T> {
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{} is not supported", self.word().to_uppercase()));
        Err(self.source.at(error, self.span()))
    }
}

/// Whether an argument follows VARIADIC.
pub(super) fn is_variadic(argument: &Expr) -> bool {
    matches!(ExprNode::of(argument), Some(ExprNode::Variadic { .. }))
}
