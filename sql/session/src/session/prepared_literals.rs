//! Composite literals of prepared statements, when their type gains or loses attributes.
//!
//! A literal lists its fields by position, and a statement is bound again after a schema change. So the statement keeps the values that it read
//! first, and is then bound with their present text.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, Expr, Value};

use super::Session;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references::TypedLiteral;
use crate::error::Result;
use crate::front::{Ast, Parsed, Statement};
use crate::plan::PlanContext;
use crate::plan::bind::stored;
use crate::types::{DataType, to_text};
use crate::value::neutral_session;

/// Each literal, with the text that its value had when it was read.
#[derive(Default)]
pub(super) struct CompositeLiterals(Vec<(TypedLiteral, String)>);

impl CompositeLiterals {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn present_text(literal: &TypedLiteral) -> String {
    to_text(&literal.value, literal.ty, neutral_session())
}

impl Session {
    /// The composite literals of a statement whose parameters have these types.
    pub(super) async fn composite_literals(&mut self, parsed: &Parsed, parameters: &[DataType]) -> Result<CompositeLiterals> {
        if !["'(", "\"(", "{("].iter().any(|start| parsed.text().contains(start)) {
            return Ok(CompositeLiterals::default());
        }
        let catalog = self.catalog().await?;
        let lookup = self.lookup(&catalog);
        let cx = PlanContext {
            catalog: &catalog,
            database: self.database,
            session: &self.env.view,
            lookup: Some(&*lookup),
            now: self.txn.as_ref().map(|txn| txn.start_micros),
            system: crate::catalog::system::find,
            role: Some(self.env.role),
            values: &[],
        };
        let is_composite = |literal: &TypedLiteral| literal.ty.element().unwrap_or(literal.ty).base().is_composite();
        let with_text = |literal: TypedLiteral| {
            let text = present_text(&literal);
            (literal, text)
        };
        Ok(CompositeLiterals(stored::literals(&cx, parsed, parameters).into_iter().filter(is_composite).map(with_text).collect()))
    }

    /// The statement with the text that the values of its literals have under `catalog`. `None`: that is the same as before.
    pub(super) fn with_present_literals(
        &self,
        parsed: &Parsed,
        literals: &CompositeLiterals,
        catalog: &Arc<CatalogSnapshot>,
    ) -> Option<Parsed> {
        literals.0.first()?;
        // This makes the catalog's types those that values are printed with.
        self.lookup(catalog);
        let exists = |literal: &TypedLiteral| crate::types::own::type_name(literal.ty).is_some();
        let changed = |(literal, before): &&(TypedLiteral, String)| exists(literal) && present_text(literal) != *before;
        let changed: Vec<&TypedLiteral> = literals.0.iter().filter(changed).map(|(literal, _)| literal).collect();
        changed.first()?;
        let rewritten = |tree: &ast::Statement| {
            let mut copy = tree.clone();
            let _ = ast::visit_expressions_mut(&mut copy, |expr| {
                if let Expr::Value(value) | Expr::TypedString(ast::TypedString { value, .. }) = expr
                    && let Some(literal) = changed.iter().find(|literal| literal.at == value.span.start)
                {
                    value.value = Value::SingleQuotedString(present_text(literal));
                }
                ControlFlow::<()>::Continue(())
            });
            Ast::new(copy, parsed.depth)
        };
        let statement = crate::front::with_stack(parsed.depth, || match &parsed.statement {
            Statement::Query { ast, as_of } => Some(Statement::Query { ast: rewritten(ast), as_of: as_of.clone() }),
            Statement::Dml(ast) => Some(Statement::Dml(rewritten(ast))),
            _ => None,
        })?;
        Some(Parsed { statement, ..parsed.clone() })
    }
}
