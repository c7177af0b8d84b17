//! Whole-row references: the name of a relation as a value.
//!
//! The row of a table or view is a value of its row type. That of any other relation is a `record` with the names of its columns. Neither is a
//! row constructor: they are compared as one value, in which NULL equals NULL. Where an outer join finds no row, the value is NULL.
//! The row of a join is made of its columns, so it is a row of NULLs there.

use std::sync::Arc;

use sqlparser::ast;

use super::Binder;
use super::from::FromItem;
use super::own::composite;
use super::scope::{RelEntry, RelKind, idents};
use crate::error::Result;
use crate::functions::FunctionDef;
use crate::functions::output_columns;
use crate::functions::records::{NAMED_ROW, ROW_IS_NOT_NULL, ROW_IS_NULL};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::{ColId, Rel, children_mut};
use crate::plan::routine::Callee;
use crate::types::own::attributes;
use crate::types::{Array, DataType, Datum, NO_TYPMOD, Record};

/// Names and types of the fields of an anonymous record.
pub(super) type RecordFields = Arc<[(String, DataType)]>;

/// Whether a relation has a row in every row of FROM.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Presence {
    /// No outer join can leave it without one.
    #[default]
    Always,
    /// It has none where this column is NULL.
    MarkedBy(ColId),
    /// It may have none, and no column shows that.
    Unmarked,
}

/// A whole-row reference, taken apart.
pub(super) struct RowParts {
    /// True where there is no row.
    pub missing: Option<Expr>,
    pub fields: Vec<(String, Expr)>,
}

impl Binder<'_> {
    /// The row of a relation in FROM. `columns`: the values of its columns.
    pub(super) fn whole_row(&mut self, entry: &RelEntry, columns: Vec<Expr>) -> Expr {
        let row_type = entry.oid.map(DataType).or_else(|| self.returned_type(entry)).and_then(|ty| Some((ty, attributes(ty)?)));
        let row = match row_type.filter(|(_, attributes)| attributes.iter().flatten().count() == columns.len()) {
            Some((ty, attributes)) => {
                let mut columns = columns.into_iter();
                let fields = attributes.iter().map(|a| a.as_ref().and_then(|_| columns.next()).unwrap_or(Self::null(DataType::TEXT)));
                composite(fields.collect(), ty)
            }
            None => self.named_row(entry.cols.iter().map(|col| col.name.clone()).zip(columns).collect()),
        };
        self.unless_padded(entry.presence, row)
    }

    /// `value`, or NULL where an outer join has found no row of the relation.
    pub(super) fn unless_padded(&mut self, presence: Presence, value: Expr) -> Expr {
        let missing = match presence {
            Presence::Always => None,
            Presence::MarkedBy(id) => Some(Expr::IsNull { input: Box::new(self.column_expr(id)), negated: false }),
            Presence::Unmarked => {
                self.wanted.row_markers = true;
                None
            }
        };
        unless_missing(missing, value)
    }

    /// A `record` whose fields have these names, and the type modifiers of their values.
    pub(super) fn named_row(&self, fields: Vec<(String, Expr)>) -> Expr {
        let header = Record::header(fields.iter().map(|(name, value)| (name.as_str(), self.modifier_of(value))));
        let names = Expr::Const { value: Datum::Array(header), ty: DataType::TEXT_ARRAY };
        let args = std::iter::once(names).chain(fields.into_iter().map(|field| field.1)).collect();
        Expr::Call { function: FunctionRef(&NAMED_ROW), args, ty: DataType::RECORD }
    }

    /// An argument of a function. The functions that read texts into the fields of a `ROW(…)` get it with its type modifiers.
    pub(super) fn with_field_modifiers(&mut self, function: &FunctionDef, argument: Expr) -> Expr {
        if argument.ty() != DataType::RECORD || !function.name.contains("populate_record") {
            return argument;
        }
        // The row may be built by a subquery that is bound already.
        self.wanted.row_modifiers |= !self.options.row_modifiers && !matches!(argument, Expr::Row { .. });
        self.with_described_rows(argument)
    }

    /// An output of a query, whose rows carry their type modifiers if the statement needs them.
    pub(super) fn as_output(&self, value: Expr) -> Expr {
        if self.options.row_modifiers { self.with_described_rows(value) } else { value }
    }

    /// Lets the `ROW(…)` outputs of a query in a routine carry the type modifiers of their fields into a record variable.
    pub(super) fn describe_rows_for_variables(&self, rel: &mut Rel) {
        let (Some(_), Rel::Project { exprs, .. }) = (&self.variables, rel) else { return };
        for (_, value) in exprs {
            if matches!(value, Expr::Row { fields } if fields.iter().any(|field| self.modifier_of(field) != NO_TYPMOD)) {
                *value = self.with_described_rows(std::mem::replace(value, Self::null(DataType::RECORD)));
            }
        }
    }

    /// Replaces each `ROW(…)` that the expression can yield by a record that carries the type modifiers of its fields.
    fn with_described_rows(&self, mut value: Expr) -> Expr {
        if !matches!(value.ty(), DataType::RECORD | DataType::RECORD_ARRAY) {
            return value;
        }
        children_mut(&mut value, &mut |part| *part = self.with_described_rows(std::mem::replace(part, Self::null(DataType::RECORD))));
        match value {
            Expr::Row { fields } => {
                self.named_row(fields.into_iter().enumerate().map(|(at, field)| (format!("f{}", at + 1), field)).collect())
            }
            other => other,
        }
    }

    /// The composite type that a function in FROM returns, if all columns are attributes of that.
    fn returned_type(&self, entry: &RelEntry) -> Option<DataType> {
        let type_of = |id: ColId| self.attribute_columns.get(&id).map(|(ty, _)| *ty);
        let ty = type_of(entry.cols.first()?.id).filter(|_| matches!(entry.kind, RelKind::Function))?;
        entry.cols.iter().all(|col| type_of(col.id) == Some(ty)).then_some(ty)
    }

    /// Whether `missing` is the test by which [`Self::whole_row`] tells that an outer join has found no row.
    pub(super) fn is_presence_test(&self, missing: &Expr) -> bool {
        let Expr::IsNull { input, negated: false } = missing else { return false };
        let marks = |entry: &RelEntry| matches!((entry.presence, &**input), (Presence::MarkedBy(id), Expr::Column { ordinal, .. }) if id == *ordinal);
        self.scopes.iter().flat_map(|scope| &scope.entries).any(marks)
    }

    /// Notes that an outer join may leave this side without a row.
    pub(super) fn may_be_missing(&mut self, side: &mut FromItem) {
        let mut marker = None;
        let is_new = |entry: &&mut RelEntry| matches!(entry.presence, Presence::Always) && !matches!(entry.kind, RelKind::Join(_));
        for entry in side.entries.iter_mut().filter(is_new) {
            entry.presence = match self.never_null(entry) {
                Some(id) => Presence::MarkedBy(id),
                None if self.options.row_markers => {
                    Presence::MarkedBy(*marker.get_or_insert_with(|| self.column(entry.name.clone() + ".*", DataType::BOOL, -1)))
                }
                None => Presence::Unmarked,
            };
        }
        if let Some(marker) = marker {
            let columns = side.rel.outputs().into_iter().map(|id| (id, self.column_expr(id)));
            let exprs = columns.chain([(marker, Expr::Const { value: Datum::Bool(true), ty: DataType::BOOL })]).collect();
            side.rel = Rel::Project { input: Box::new(std::mem::replace(&mut side.rel, Rel::OneRow)), exprs };
        }
    }

    /// A NOT NULL column of a table.
    fn never_null(&self, entry: &RelEntry) -> Option<ColId> {
        // A child table may lack the constraint.
        entry.table.as_ref().filter(|(relation, _)| relation.heirs.is_empty())?;
        entry.cols.iter().map(|col| col.id).find(|id| self.cols[*id].not_null)
    }

    /// The columns of the relation that `e` names, if `value` is its whole row. `(t).a` is `t.a`.
    pub(super) fn columns_named(&self, e: &ast::Expr, value: &Expr) -> Option<Vec<(String, Expr)>> {
        let name = match e {
            ast::Expr::Nested(inner) => return self.columns_named(inner, value),
            ast::Expr::Identifier(name) => name,
            ast::Expr::QualifiedWildcard(name, _) => idents(name).last().copied()?,
            _ => return None,
        };
        let mut fields = row_parts(value)?.fields;
        let entry = self.scopes.iter().rev().flat_map(|scope| &scope.entries).find(|entry| entry.name == name.value);
        if let Some(entry) = entry.filter(|entry| entry.cols.len() == fields.len()) {
            // An alias can give the columns other names than the row type has.
            fields.iter_mut().zip(&entry.cols).for_each(|(field, col)| field.0.clone_from(&col.name));
        }
        Some(fields)
    }

    /// The fields of an anonymous record, if all of its values have the same ones.
    pub(super) fn record_fields(&self, value: &Expr) -> Option<RecordFields> {
        if value.ty() != DataType::RECORD {
            return None;
        }
        let known = |ty: DataType| if ty == DataType::UNKNOWN { DataType::TEXT } else { ty };
        if let Some(parts) = row_parts(value) {
            return Some(parts.fields.into_iter().map(|(name, field)| (name, known(field.ty()))).collect());
        }
        match value {
            Expr::Column { ordinal, .. } => self.records.get(ordinal).cloned(),
            Expr::Row { fields } => Some(fields.iter().enumerate().map(|(n, field)| (format!("f{}", n + 1), known(field.ty()))).collect()),
            Expr::ExecutorCall { function, args, .. } if crate::plan::routine::is_routine(function.0) => {
                super::routine::result_fields(&Callee::of_call(*function, args)?)
            }
            Expr::Call { function, .. } | Expr::ExecutorCall { function, .. } => {
                Some(output_columns(function.0)).filter(|columns| !columns.is_empty()).map(fields_named)
            }
            _ => None,
        }
    }

    /// `IS [NOT] NULL`. Of a row it asks about each field, and [`Expr::IsNull`] only about the value itself.
    pub(super) fn null_test(&mut self, e: &ast::Expr, negated: bool) -> Result<Expr> {
        let input = self.expr(e)?;
        let input = self.settle(input)?;
        let is_null = |input: Expr| Expr::IsNull { input: Box::new(input), negated };
        let columns = self.columns_named(e, &input).filter(|columns| !columns.is_empty());
        Ok(match (columns, input) {
            (Some(columns), _) => Expr::And(columns.into_iter().map(|column| is_null(column.1)).collect()),
            (None, Expr::Row { fields }) if !fields.is_empty() => Expr::And(fields.into_iter().map(is_null).collect()),
            (None, input) if input.ty() == DataType::RECORD || input.ty().base().is_composite() => row_null_test(input, negated),
            (None, input) => is_null(input),
        })
    }
}

/// `IS [NOT] NULL` of a row value.
pub fn row_null_test(row: Expr, negated: bool) -> Expr {
    let function = FunctionRef(if negated { &ROW_IS_NOT_NULL } else { &ROW_IS_NULL });
    Expr::Call { function, args: vec![row], ty: DataType::BOOL }
}

/// The fields of the records that a function with these output columns returns.
pub(super) fn fields_named(columns: &[(&str, DataType)]) -> RecordFields {
    columns.iter().map(|(name, ty)| ((*name).to_owned(), *ty)).collect()
}

/// A constant `text[]`.
pub(super) fn name_array<'n>(names: impl Iterator<Item = &'n str>) -> Arc<Array> {
    let elements: Vec<Datum> = names.map(Datum::text).collect();
    let dims = if elements.is_empty() { Vec::new() } else { vec![(elements.len() as i32, 1)] };
    Arc::new(Array { element: DataType::TEXT, dims, elements })
}

/// `value`, but NULL where `missing` is true.
pub(super) fn unless_missing(missing: Option<Expr>, value: Expr) -> Expr {
    let Some(missing) = missing else { return value };
    let ty = value.ty();
    Expr::Case { branches: vec![(missing, Binder::null(ty))], otherwise: Some(Box::new(value)), ty }
}

/// The reverse of [`Binder::whole_row`].
pub(super) fn row_parts(value: &Expr) -> Option<RowParts> {
    match value {
        Expr::Case { branches, otherwise: Some(row), .. } => match &branches[..] {
            [(missing, Expr::Const { value: Datum::Null, .. })] => {
                row_parts(row).filter(|parts| parts.missing.is_none()).map(|parts| RowParts { missing: Some(missing.clone()), ..parts })
            }
            _ => None,
        },
        Expr::Call { function, args, .. } if *function == FunctionRef(&NAMED_ROW) => {
            let (Expr::Const { value: Datum::Array(names), .. }, fields) = args.split_first()? else { return None };
            let names = names.elements.iter().map(|name| name.as_str().unwrap_or_default().to_owned());
            Some(RowParts { missing: None, fields: names.zip(fields.iter().cloned()).collect() })
        }
        Expr::Cast { input, to, .. } => {
            let (Expr::Row { fields }, attributes) = (&**input, attributes(*to)?) else { return None };
            let fields = attributes.iter().zip(fields).filter_map(|(a, field)| Some((a.as_ref()?.name.to_string(), field.clone())));
            Some(RowParts { missing: None, fields: fields.collect() })
        }
        _ => None,
    }
}
