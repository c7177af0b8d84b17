//! The statements that only routines have: RETURN with a result, RETURN NEXT, RETURN QUERY, and CALL.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::Parser;
use super::sql::{As, End};
use crate::error::{Result, SqlState};
use crate::front::Statement;
use crate::front::variables::Named;
use crate::procedural::code::{Query, Step, Target, VariableType};
use crate::procedural::signature::{Header, Operand, ResultStep, Returns, Signature};

impl Parser<'_> {
    /// Declares the variables that the caller fills.
    pub(super) fn parameters(&mut self, header: &Header) -> Result<()> {
        for (names, ty) in &header.variables {
            let Some((name, others)) = names.split_first() else { continue };
            let slot = self.declare(name, ty.clone(), false, false)?;
            for other in others {
                self.sight = self.names.add(self.sight, other, Named::Variable(slot, !matches!(ty, VariableType::Value(..))));
            }
        }
        self.code.signature = Some(header.signature.clone());
        Ok(())
    }

    /// What a routine does at the end of its body.
    pub(super) fn implicit_return(&mut self) {
        let Some(signature) = self.code.signature.as_ref().filter(|signature| !signature.returns_set) else { return };
        let step = match signature.returns {
            Returns::Void => return,
            _ if signature.outputs.is_empty() => ResultStep::Missing,
            _ => ResultStep::Return(Operand::Outputs),
        };
        self.place = Default::default();
        self.emit(Step::Result(Box::new(step)));
    }

    /// RETURN in all its forms.
    pub(super) fn return_from(&mut self, signature: &Signature) -> Result<()> {
        let (start, span) = (self.at, self.span());
        self.at += 1;
        let form = ["next", "query"].into_iter().find(|word| self.accept(&[word]));
        if let Some(word) = form.filter(|_| !signature.returns_set) {
            return self.fail(
                SqlState::DATATYPE_MISMATCH,
                format!("cannot use RETURN {} in a non-SETOF function", word.to_uppercase()),
                span,
            );
        }
        let (step, doing) = match form {
            Some("next") => (Some(ResultStep::Next(self.operand(signature, "RETURN NEXT")?)), "at RETURN NEXT"),
            Some(_) => (Some(ResultStep::Query(self.returned_query()?)), "at RETURN QUERY"),
            None => (self.returned(signature)?.map(ResultStep::Return), "at RETURN"),
        };
        self.place = self.place_at(start, doing);
        step.into_iter().for_each(|step| _ = self.emit(Step::Result(Box::new(step))));
        if form.is_none() {
            self.emit(Step::Return);
        }
        Ok(())
    }

    /// What follows a plain RETURN.
    fn returned(&mut self, signature: &Signature) -> Result<Option<Operand>> {
        let is_empty = signature.returns_set || matches!(signature.returns, Returns::Void);
        if is_empty && self.accept_token(&Token::SemiColon) {
            return Ok(None);
        }
        if signature.is_procedure && !self.is(&Token::SemiColon) {
            return self.fail(SqlState::SYNTAX_ERROR, "RETURN cannot have a parameter in a procedure", self.span());
        }
        if signature.returns_set {
            let refused = self.fail(SqlState::DATATYPE_MISMATCH, "RETURN cannot have a parameter in function returning set", self.span());
            return refused.map_err(|error| error.hint("Use RETURN NEXT or RETURN QUERY."));
        }
        if is_empty {
            return self.fail(SqlState::DATATYPE_MISMATCH, "RETURN cannot have a parameter in function returning void", self.span());
        }
        self.operand(signature, "RETURN").map(Some)
    }

    fn operand(&mut self, signature: &Signature, statement: &str) -> Result<Operand> {
        if !signature.outputs.is_empty() {
            if self.accept_token(&Token::SemiColon) {
                return Ok(Operand::Outputs);
            }
            let message = format!("{statement} cannot have a parameter in function with OUT parameters");
            return self.fail(SqlState::DATATYPE_MISMATCH, message, self.span());
        }
        match self.variable() {
            Some((target, length)) if self.is_record(&target) && self.peek_at(length) == Some(&Token::SemiColon) => {
                self.at += length + 1;
                Ok(Operand::Record(target.slot))
            }
            _ => self.expression(End::Semicolon, ";").map(Operand::Expression),
        }
    }

    fn returned_query(&mut self) -> Result<Query> {
        if !self.accept(&["execute"]) {
            let (piece, _) = self.until(&[End::Semicolon], ";", false)?;
            return self.piece(piece, As::Statement).map(Query::Static);
        }
        let (text, end) = self.expression_until(&[End::Semicolon, End::Word("using")], "; or USING")?;
        let using = if end == End::Semicolon { vec![] } else { self.expressions(&[End::Semicolon], ", or ;")?.0 };
        Ok(Query::Dynamic(text, using))
    }

    /// `CALL p(…);`
    pub(super) fn call(&mut self) -> Result<()> {
        let place = self.here("at CALL");
        let (piece, _) = self.until(&[End::Semicolon], ";", false)?;
        let sql = self.piece(piece, As::Statement)?;
        let mut arguments = vec![];
        if let Ok(Statement::Call(query)) = self.sql[sql.0].parsed.as_ref().map(|parsed| parsed.statement.clone()) {
            arguments = call_arguments(&query.statement).into_iter().map(|argument| self.target_of(argument?)).collect();
            self.sql[sql.0].parsed = Ok(crate::front::Parsed { parameters: 0, ..*query });
        }
        self.place = place;
        self.emit(Step::Call { sql, arguments });
        Ok(())
    }

    /// The variable that an argument is, if it is one.
    fn target_of(&self, argument: &ast::Expr) -> Option<Target> {
        let names: Vec<&str> = match argument {
            ast::Expr::Identifier(name) => vec![&name.value],
            ast::Expr::CompoundIdentifier(names) => names.iter().map(|name| name.value.as_str()).collect(),
            ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(name), .. }) => vec![name],
            _ => return None,
        };
        let (slot, taken) = self.names.find(self.sight, &names)?;
        Some(Target { slot, field: names.get(taken).map(|field| (*field).to_owned()) })
    }
}

/// The arguments in the query that stands for CALL.
fn call_arguments(query: &Statement) -> Vec<Option<&ast::Expr>> {
    let Statement::Query { ast: tree, .. } = query else { return vec![] };
    let ast::Statement::Query(query) = &**tree else { return vec![] };
    let ast::SetExpr::Select(select) = &*query.body else { return vec![] };
    let Some(ast::SelectItem::ExprWithAlias { expr: ast::Expr::Function(call), .. }) = select.projection.first() else { return vec![] };
    let ast::FunctionArguments::List(list) = &call.args else { return vec![] };
    fn value(argument: &ast::FunctionArg) -> Option<&ast::Expr> {
        let (ast::FunctionArg::Named { arg, .. } | ast::FunctionArg::ExprNamed { arg, .. } | ast::FunctionArg::Unnamed(arg)) = argument;
        if let ast::FunctionArgExpr::Expr(value) = arg { Some(value) } else { None }
    }
    list.args.iter().map(value).collect()
}
