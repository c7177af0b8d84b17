//! UNION, INTERSECT and EXCEPT.
//!
//! As in PostgreSQL, each operand of a chain is resolved against all before it. Operands that leave the types as they are form a balanced tree.

use itertools::Itertools;
use sqlparser::ast::{SetExpr, SetOperator, SetQuantifier, Spanned};

use super::Binder;
use super::query::{Output, Tail};
use super::whole_row::RecordFields;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::coerce::select_common_type;
use crate::grammar::set_chain;
use crate::plan::logical::{ColId, Rel};
use crate::plan::node::SetOpKind;
use crate::types::{DataType, NO_TYPMOD};

/// The operator of a chain.
#[derive(Clone, Copy)]
struct Operation {
    kind: SetOpKind,
    all: bool,
    name: &'static str,
}

impl Binder<'_> {
    pub(super) fn set_operation(&mut self, body: &SetExpr, op: SetOperator, quantifier: SetQuantifier) -> Result<(Rel, Output)> {
        let (kind, name) = match op {
            SetOperator::Union => (SetOpKind::Union, "UNION"),
            SetOperator::Intersect => (SetOpKind::Intersect, "INTERSECT"),
            SetOperator::Except => (SetOpKind::Except, "EXCEPT"),
            SetOperator::Minus => return self.unsupported(body.span(), "MINUS"),
        };
        let operation = Operation { kind, all: quantifier == SetQuantifier::All, name };
        // The operands so far. If there are several, they have the same types.
        let mut operands: Vec<(Rel, Output)> = Vec::new();
        for written in set_chain::operands(body) {
            let mut operand = self.operand(written)?;
            if let Some((_, first)) = operands.first() {
                let types = self.common_types(operation, first, &operand.1, written)?;
                if first.iter().zip(&types).any(|((id, _), ty)| self.cols[*id].ty != *ty) {
                    let before = self.combine_all(operation, operands)?;
                    operands = vec![self.with_types(before, &types)?];
                }
                operand = self.with_types(operand, &types)?;
            }
            operands.push(operand);
        }
        self.combine_all(operation, operands)
    }

    fn operand(&mut self, body: &SetExpr) -> Result<(Rel, Output)> {
        // A chain of different set operations nests to the left as deep as it is long.
        self.expr_depth += 1;
        let result = if self.expr_depth > super::MAX_EXPR_DEPTH * 2 {
            Err(crate::front::too_deep())
        } else {
            stacker::maybe_grow(512 << 10, 8 << 20, || self.body(body, Tail::default(), false))
        };
        self.expr_depth -= 1;
        result
    }

    /// The types of the result. An error points to `written`, the right operand.
    fn common_types(&self, operation: Operation, left: &Output, right: &Output, written: &SetExpr) -> Result<Vec<DataType>> {
        let name = operation.name;
        if left.len() != right.len() {
            return self.fail(written.span(), SqlState::SYNTAX_ERROR, format!("each {name} query must have the same number of columns"));
        }
        let common = |((l, _), (r, _)): (&(ColId, String), &(ColId, String))| {
            let ty = select_common_type(&[self.cols[*l].ty, self.cols[*r].ty], name).map_err(|e| self.at(written.span(), e))?;
            if !operation.all && ty == DataType::JSON {
                return self.fail(written.span(), SqlState::UNDEFINED_FUNCTION, "could not identify an equality operator for type json");
            }
            Ok(ty)
        };
        left.iter().zip(right).map(common).collect()
    }

    fn with_types(&mut self, (rel, output): (Rel, Output), types: &[DataType]) -> Result<(Rel, Output)> {
        let wanted: Vec<(ColId, DataType)> = output.iter().map(|(id, _)| *id).zip(types.iter().copied()).collect();
        let (rel, cols) = self.retype(rel, &wanted, Vec::new())?;
        Ok((rel, cols.into_iter().zip(output.into_iter().map(|(_, name)| name)).collect()))
    }

    fn combine_all(&mut self, operation: Operation, operands: Vec<(Rel, Output)>) -> Result<(Rel, Output)> {
        let combined = operands.into_iter().tree_reduce(|left, right| self.combine(operation, left, right));
        combined.ok_or_else(|| SqlError::internal("a set operation without operands"))
    }

    /// Two operands of the same types.
    fn combine(&mut self, operation: Operation, (left, left_output): (Rel, Output), (right, right_output): (Rel, Output)) -> (Rel, Output) {
        let mut output = Vec::with_capacity(left_output.len());
        for ((l, name), (r, _)) in left_output.iter().zip(&right_output) {
            let typmod = if self.cols[*l].typmod == self.cols[*r].typmod { self.cols[*l].typmod } else { NO_TYPMOD };
            let id = self.column(name.clone(), self.cols[*l].ty, typmod);
            if let Some(fields) = self.records.get(l).filter(|fields| self.records.get(r).is_some_and(|right| same_types(fields, right))) {
                self.records.insert(id, fields.clone());
            }
            output.push((id, name.clone()));
        }
        let ids = |output: &Output| output.iter().map(|(id, _)| *id).collect();
        let (cols, left_cols, right_cols) = (ids(&output), ids(&left_output), ids(&right_output));
        let Operation { kind, all, .. } = operation;
        (Rel::SetOp { kind, all, cols, left: Box::new(left), left_cols, right: Box::new(right), right_cols }, output)
    }
}

fn same_types(a: &RecordFields, b: &RecordFields) -> bool {
    a.iter().map(|field| field.1).eq(b.iter().map(|field| field.1))
}
