//! Variables of the procedural block that a statement stands in.
//!
//! A name is looked for among columns and among variables. What is both is ambiguous, unless the block says what is meant (`#variable_conflict`).

use std::sync::Arc;

use sqlparser::ast::{self, Ident, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use crate::catalog::descriptor::ColumnDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::{Conflict, Meaning, Parts, Variables};
use crate::grammar::ast_extensions::{AssignmentPath, Step};
use crate::plan::expr::Expr;
use crate::plan::logical::children_mut;
use crate::types::{DataType, NO_TYPMOD};

fn texts(parts: &[Ident]) -> Vec<&str> {
    parts.iter().map(|part| part.value.as_str()).collect()
}

impl Binder<'_> {
    /// The variables in sight. The text of a view sees none.
    fn variables_here(&self) -> Option<Arc<Variables>> {
        self.variables.clone().filter(|_| self.view_depth == 0)
    }

    /// What a name means where there may be variables beside columns. `column`: what it means among columns, if anything.
    pub(super) fn column_or_variable(
        &mut self,
        parts: &[Ident],
        column: impl FnOnce(&mut Self) -> Result<Option<Expr>>,
    ) -> Result<Option<Expr>> {
        let Some(variables) = self.variables_here() else { return column(self) };
        let span = parts.first().map_or_else(Span::empty, |part| part.span);
        if variables.conflict == Conflict::Variable
            && let Some(variable) = self.variable(&variables, parts, false)?
        {
            return Ok(Some(variable));
        }
        let column = match column(self) {
            // `t.f` for `f(t)` counts as a column.
            Err(error) if error.code == SqlState::UNDEFINED_COLUMN && variables.declares_path(&texts(parts)) => {
                self.call_in_place_of_column(parts, error).map(Some)
            }
            Err(error) if error.code == SqlState::UNDEFINED_COLUMN => Err(error),
            other => Ok(other?),
        };
        match column {
            Ok(Some(column)) => {
                if variables.conflict == Conflict::Error && self.variable(&variables, parts, false)?.is_some() {
                    let message = format!("column reference \"{}\" is ambiguous", texts(parts).join("."));
                    let error = SqlError::new(SqlState::AMBIGUOUS_COLUMN, message)
                        .detail("It could refer to either a PL/pgSQL variable or a table column.");
                    return Err(self.at(span, error));
                }
                Ok(Some(column))
            }
            missing => match self.variable(&variables, parts, true)? {
                Some(variable) => Ok(Some(variable)),
                None => missing,
            },
        }
    }

    fn variable(&mut self, variables: &Variables, parts: &[Ident], required: bool) -> Result<Option<Expr>> {
        let span = parts.first().map_or_else(Span::empty, |part| part.span);
        let Some(meaning) = variables.meaning(&texts(parts), required)? else { return Ok(None) };
        if let Meaning::Value(index, ty, _) = meaning
            && !self.recording.as_ref().is_some_and(|recording| recording.is_check)
        {
            variables.note(span.start, index, ty);
        }
        self.meant(variables, meaning, span).map(Some)
    }

    /// The type modifier of an expression, in which variables have those of their declarations.
    pub(super) fn modifier_of(&self, value: &Expr) -> i32 {
        if self.parameter_modifiers.iter().all(|typmod| *typmod == NO_TYPMOD) {
            return self.modifiers().of(value);
        }
        let mut declared = value.clone();
        self.cast_variables(&mut declared);
        self.modifiers().of(&declared)
    }

    fn cast_variables(&self, value: &mut Expr) {
        match *value {
            Expr::Param { index, ty } => {
                let typmod = self.parameter_modifiers.get(index).copied().unwrap_or(NO_TYPMOD);
                *value = Expr::Cast { input: Box::new(value.clone()), from: ty, to: ty, typmod, explicit: true };
            }
            _ => children_mut(value, &mut |part| self.cast_variables(part)),
        }
    }

    fn parameter(&mut self, index: usize, ty: DataType) -> Expr {
        if self.params.len() <= index {
            self.params.resize(index + 1, None);
        }
        self.params[index] = Some(ty);
        Expr::Param { index, ty }
    }

    fn meant(&mut self, variables: &Variables, meaning: Meaning, span: Span) -> Result<Expr> {
        match meaning {
            Meaning::Value(index, ty, typmod) => {
                self.parameter_modifiers.resize(self.parameter_modifiers.len().max(index + 1), NO_TYPMOD);
                self.parameter_modifiers[index] = typmod;
                self.collated_parameter(variables, index, ty, span)
            }
            Meaning::Unassigned => Ok(Self::null(DataType::RECORD)),
            Meaning::Record(parts) => self.field_parameters(variables, parts, span).map(|fields| self.named_row(fields)),
        }
    }

    /// The parameter for a variable or a field, under its collation.
    fn collated_parameter(&mut self, variables: &Variables, index: usize, ty: DataType, span: Span) -> Result<Expr> {
        let value = self.parameter(index, ty);
        match variables.collation(index) {
            Some(name) if name != self.cx.catalog.type_collation(ty).unwrap_or("default") => self.declared_with(value, &name, span),
            _ => Ok(value),
        }
    }

    fn field_parameters(&mut self, variables: &Variables, parts: Parts, span: Span) -> Result<Vec<(String, Expr)>> {
        let field = |(name, index, ty, typmod)| {
            let value = self.collated_parameter(variables, index, ty, span)?;
            // The value conforms already. The cast tells the record its modifier.
            Ok((name, if typmod < 0 { value } else { Expr::Cast { input: Box::new(value), from: ty, to: ty, typmod, explicit: true } }))
        };
        parts.into_iter().map(field).collect()
    }

    /// `$1` in a block is the first argument of its function, under that name.
    pub(super) fn argument(&mut self, name: &str, span: Span) -> Result<Option<Expr>> {
        let Some(variables) = self.variables_here() else { return Ok(None) };
        match self.variable(&variables, &[Ident::with_span(span, name)], false)? {
            Some(value) => Ok(Some(value)),
            None => self.fail(span, SqlState::UNDEFINED_PARAMETER, format!("there is no parameter {name}")),
        }
    }

    /// The columns that `r.*` stands for, if `r` is a record variable and no relation.
    pub(super) fn variable_fields(&mut self, name: &ast::ObjectName) -> Result<Option<Vec<(String, Expr)>>> {
        let Some(variables) = self.variables_here() else { return Ok(None) };
        let parts: Vec<Ident> = super::scope::idents(name).into_iter().cloned().collect();
        if self.relation_in_sight(name).is_ok() {
            return Ok(None);
        }
        let fields = variables.fields(&texts(&parts))?;
        fields.map(|fields| self.field_parameters(&variables, fields, name.span())).transpose()
    }

    /// The value of a variable with another one in a part of it: `a[2] := …`.
    pub(super) fn assigned_variable(&mut self, target: &ast::ObjectName, value: &ast::Expr) -> Result<Expr> {
        let span = target.span();
        let (Some(variables), Some(AssignmentPath { name: first, steps })) = (self.variables_here(), AssignmentPath::of(target)) else {
            return self.unsupported(span, "an assignment here");
        };
        let names = steps.iter().map_while(|step| if let Step::Field { name } = step { Some(name.value.as_str()) } else { None });
        let names: Vec<&str> = std::iter::once(first.value.as_str()).chain(names).collect();
        let found = variables.beginning(&names)?;
        let Some((Meaning::Value(index, ty, typmod), taken)) = found else {
            return self.fail(span, SqlState::SYNTAX_ERROR, format!("\"{}\" is not a known variable", names.join(".")));
        };
        let base = self.parameter(index, ty);
        let column = plain_column(names[taken - 1], ty, typmod);
        self.with_part(&column, &steps[taken - 1..], base, value)
    }
}

/// A variable as assignments see columns.
fn plain_column(name: &str, ty: DataType, typmod: i32) -> ColumnDescriptor {
    ColumnDescriptor {
        id: 1,
        name: name.to_owned(),
        ty,
        typmod: if ty.element().is_some() { typmod } else { NO_TYPMOD },
        not_null: false,
        default: None,
        identity: None,
        generated: None,
        owned_sequence: None,
        missing_value: None,
        hidden: false,
        comment: None,
        ..ColumnDescriptor::default()
    }
}
