//! The stored form of a body in standard SQL: `RETURN expression`, `BEGIN ATOMIC`.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast;

use super::invalid;
use crate::catalog::pinned::{self, Definition, changes};
use crate::catalog::routine::Routine;
use crate::ddl::{DdlRun, command_tag};
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::{Conflict, Field, Kind, Named, Names, Sight, Variables};
use crate::front::{Parsed, Statement, parse_expression, parse_one};
use crate::functions::quote_ident;
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::MergeOverriding;
use crate::grammar::walk;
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

/// `$1` or `($1).field` for a name that means a parameter.
fn numbered(routine: &Routine, variables: &Variables, names: &[ast::Ident]) -> Option<ast::Expr> {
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

fn last_name(expr: &ast::Expr) -> Option<&ast::Ident> {
    match expr {
        ast::Expr::CompoundIdentifier(names) => names.last(),
        ast::Expr::Identifier(name) => Some(name),
        _ => None,
    }
}

/// Replaces the names of parameters by their numbers.
struct Numbering<'a> {
    routine: &'a Routine,
    found: &'a Variables,
    /// The statement has a target. A column that is added to it later would capture an unqualified name.
    has_target: bool,
}

impl Numbering<'_> {
    fn number_of(&self, expr: &ast::Expr) -> Option<ast::Expr> {
        match expr {
            ast::Expr::CompoundIdentifier(names) => numbered(self.routine, self.found, names),
            ast::Expr::Identifier(name) if self.has_target => numbered(self.routine, self.found, std::slice::from_ref(name)),
            _ => None,
        }
    }

    /// A result column keeps the name of the parameter.
    fn keep_names(&self, items: &mut [ast::SelectItem]) {
        for item in items {
            if let ast::SelectItem::UnnamedExpr(expr) = &*item
                && self.number_of(expr).is_some()
                && let Some(alias) = last_name(expr)
            {
                *item = ast::SelectItem::ExprWithAlias { expr: expr.clone_tree(), alias: alias.clone() };
            }
        }
    }
}

impl ast::VisitorMut for Numbering<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        self.keep_names(&mut select.projection);
        ControlFlow::Continue(())
    }

    fn pre_visit_statement(&mut self, statement: &mut ast::Statement) -> ControlFlow<()> {
        changes::returning(statement).into_iter().for_each(|items| self.keep_names(items));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        self.number_of(expr).into_iter().for_each(|number| *expr = number);
        ControlFlow::Continue(())
    }
}

/// The text of a statement of the body. `0A000` if it cannot be pinned.
fn printed(parsed: &Parsed) -> Result<String> {
    let as_string = |error: SqlError| error.hint("Write the body as a string: AS $$ … $$.");
    let (Statement::Query { ast: tree, .. } | Statement::Dml(tree)) = &parsed.statement else {
        let command = match &parsed.statement {
            Statement::Ddl(ddl) => command_tag(ddl).to_owned(),
            _ => parsed.text().split_whitespace().next().unwrap_or_default().to_uppercase(),
        };
        let message = format!("{command} is not yet supported in unquoted SQL function body");
        return Err(as_string(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)));
    };
    crate::front::with_stack(parsed.depth, || {
        let (mut tree, mut refused) = ((**tree).clone_tree(), None);
        changes::each_statement(&mut tree, |statement| {
            if matches!(changes::conflict_target(statement), Some(ast::ConflictTarget::OnConstraint(_))) {
                refused = Some("ON CONFLICT ON CONSTRAINT");
            }
            if changes::merge_inserts(statement).iter().any(|insert| MergeOverriding::of(insert).is_some()) {
                refused = Some("MERGE with OVERRIDING");
            }
        });
        changes::prepare_for_printing(&mut tree);
        refused.map_or_else(|| Ok(tree.to_string()), |clause| Err(as_string(SqlError::unsupported(format!("{clause} in BEGIN ATOMIC")))))
    })
}

impl DdlRun<'_> {
    /// A statement of the body, pinned. Qualified names of parameters become numbers, so the routine can be renamed.
    pub(super) fn pinned_body(&self, routine: &Routine, query: &Parsed) -> Result<String> {
        if routine.is_polymorphic() {
            return invalid("SQL function with unquoted function body cannot have polymorphic arguments");
        }
        let text = printed(query)?;
        let pin = |query: &Parsed, variables: Arc<Variables>| {
            self.analyzer.query(self.catalog(), &Parsed { variables: Some(variables), parameters: 0, ..query.clone() })
        };
        // This reports errors at their places in the statement.
        pin(query, Arc::new(with_fields(routine)))?;
        let found = Arc::new(with_fields(routine));
        pin(&parsed(&text)?, found.clone())?;
        let text = pinned::rewritten(Definition::Query, &text, |tree| {
            let mut has_target = false;
            changes::each_statement(tree, |statement| has_target |= changes::target(statement).is_some());
            let _ = walk::visit_mut(tree, &mut Numbering { routine, found: &found, has_target });
        })?;
        let variables = Variables::of_parameters(&routine.name, routine.inputs().map(|input| (input.name.as_str(), input.ty)));
        Ok(pin(&parsed(&text)?, Arc::new(variables))?.text)
    }
}
