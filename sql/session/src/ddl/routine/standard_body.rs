//! The stored form of a body in standard SQL: `RETURN expression`, `BEGIN ATOMIC`.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast;

use super::invalid;
use crate::catalog::pinned::{self, Definition};
use crate::catalog::routine::Routine;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError};
use crate::front::variables::{Conflict, Field, Kind, Named, Names, Sight, Variables};
use crate::front::{Parsed, Statement, parse_expression, parse_one};
use crate::functions::quote_ident;
use crate::types::own::attributes;
use crate::types::{DataType, NO_TYPMOD};

fn fields(ty: DataType) -> Option<Arc<[Field]>> {
    let attributes = attributes(ty)?;
    Some(attributes.iter().flatten().map(|field| Field { name: field.name.to_string(), ty: field.ty, typmod: field.typmod }).collect())
}

/// The input parameters. Composite ones have fields, which `parameter.field` names.
fn with_fields(routine: &Routine) -> Variables {
    let (mut names, mut kinds) = (Names::default(), vec![]);
    let mut sight = names.add(Sight::default(), &routine.name, Named::Block);
    for (slot, input) in routine.inputs().enumerate() {
        let fields = fields(input.ty);
        for name in [&input.name, &format!("${}", slot + 1)] {
            sight = names.add(sight, name, Named::Variable(slot, fields.is_some()));
        }
        let kind = if fields.is_some() { Kind::Record(fields, Some(input.ty)) } else { Kind::Value(input.ty, NO_TYPMOD) };
        kinds.push((Arc::from(input.name.as_str()), kind));
    }
    Variables::new(Arc::new(names), sight, kinds, Conflict::Column, vec![])
}

/// `$1` or `($1).field` for a qualified name that means a parameter.
fn numbered(routine: &Routine, variables: &Variables, expr: &ast::Expr) -> Option<ast::Expr> {
    let ast::Expr::CompoundIdentifier(names) = expr else { return None };
    let (used, _) = variables.at(names.first()?.span.start)?;
    let text = match used.field {
        Some(at) => format!("(${}).{}", used.slot + 1, quote_ident(&fields(routine.inputs().nth(used.slot)?.ty)?.get(at)?.name)),
        None => format!("${}", used.slot + 1),
    };
    parse_expression(&text).ok().map(|(_, expr)| expr)
}

fn parsed(text: &str) -> Result<Parsed> {
    parse_one(text)?.ok_or_else(|| SqlError::internal("an empty body"))
}

impl DdlRun<'_> {
    /// A query of the body, pinned. Qualified names of parameters become numbers, so the routine can be renamed.
    pub(super) fn pinned_body(&self, routine: &Routine, query: &Parsed) -> Result<String> {
        if routine.is_polymorphic() {
            return invalid("SQL function with unquoted function body cannot have polymorphic arguments");
        }
        let Statement::Query { ast: tree, .. } = &query.statement else {
            let error = SqlError::unsupported("a statement other than a query in BEGIN ATOMIC");
            return Err(error.hint("Write the body as a string: AS $$ … $$."));
        };
        let pin = |query: &Parsed, variables: Arc<Variables>| {
            self.analyzer.query(self.catalog(), &Parsed { variables: Some(variables), parameters: 0, ..query.clone() })
        };
        // This reports errors at their places in the statement.
        pin(query, Arc::new(with_fields(routine)))?;
        let (text, found) = (crate::front::with_stack(query.depth, || (**tree).to_string()), Arc::new(with_fields(routine)));
        pin(&parsed(&text)?, found.clone())?;
        let text = pinned::rewritten(Definition::Query, &text, |tree| {
            let _ = ast::visit_expressions_mut(tree, |expr| {
                numbered(routine, &found, expr).into_iter().for_each(|number| *expr = number);
                ControlFlow::<()>::Continue(())
            });
        })?;
        let variables = Variables::of_parameters(&routine.name, routine.inputs().map(|input| (input.name.as_str(), input.ty)));
        Ok(pin(&parsed(&text)?, Arc::new(variables))?.text)
    }
}
