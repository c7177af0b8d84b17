//! Records the places where a stored definition matches values to the attributes of a composite type by position.
//!
//! ALTER TYPE rewrites a `ROW(…)` under a cast ([`crate::catalog::types::constants`]). So a row that is converted implicitly is stored with a cast, and
//! the whole row of a subquery as a `ROW(…)` of its columns. The columns of a function in FROM are pinned ([`function`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rustc_hash::FxHashMap;
use sqlparser::ast::{self, ObjectName, Spanned, TableFactor};
use sqlparser::tokenizer::Location;

use super::Binder;
use super::from::FromItem;
use super::recording::{Reference, column_reference};
use super::scope::{RelKind, ScopeCol};
use super::whole_row::row_parts;
use crate::catalog::pinned::function::{self, FunctionColumn};
use crate::catalog::types::references::type_reference;
use crate::front::parse_expression;
use crate::grammar::CloneTree;
use crate::plan::expr::Expr;
use crate::plan::logical::{ColId, same};
use crate::types::casts::CastContext;
use crate::types::{DataType, Datum};

/// Where an expression begins and ends.
type Place = (Location, Location);

/// How a row is stored.
#[derive(Clone)]
pub(super) struct Conversion {
    /// The type, if the definition does not name it.
    implicit: Option<DataType>,
    /// The columns, if it is the whole row of a relation.
    columns: Option<Vec<Reference>>,
}

/// A function's name in FROM, its columns, and the numbers that those got each time that it was bound.
type Function = (String, Vec<FunctionColumn>, Vec<Vec<ColId>>);

/// What the binder has resolved.
#[derive(Default)]
pub(super) struct RecordedRows {
    /// Bound rows by their [`address`], which can be reused.
    written: FxHashMap<usize, (Place, Expr)>,
    conversions: BTreeMap<Place, Conversion>,
    functions: BTreeMap<Location, Function>,
}

/// The address of an allocation that a bound anonymous row keeps when it is moved.
fn address(row: &Expr) -> Option<usize> {
    match row {
        Expr::Row { fields } if !fields.is_empty() => Some(fields.as_ptr().addr()),
        Expr::Case { otherwise: Some(row), .. } => address(row),
        Expr::Call { args, ty: DataType::RECORD, .. } => match args.first()? {
            Expr::Const { value: Datum::Array(names), .. } => Some(Arc::as_ptr(names).addr()),
            _ => None,
        },
        _ => None,
    }
}

/// The place of syntax that can be a row constructor or a whole row.
fn place(e: &ast::Expr) -> Option<Place> {
    let may_be_row = match e {
        ast::Expr::Tuple(_) | ast::Expr::Identifier(_) | ast::Expr::QualifiedWildcard(..) => true,
        ast::Expr::Function(call) => call.name.to_string() == "row",
        _ => false,
    };
    may_be_row.then(|| e.span()).filter(|span| span.start.line > 0).map(|span| (span.start, span.end))
}

impl Binder<'_> {
    /// `e` has been bound.
    pub(super) fn record_row(&mut self, e: &ast::Expr, bound: &Expr) {
        if let Some(recording) = self.recorder()
            && let Some(address) = address(bound)
            && let Some(place) = place(e)
        {
            recording.rows.written.insert(address, (place, bound.clone()));
        }
    }

    /// `row` is about to be converted to a composite type.
    pub(super) fn record_conversion(&mut self, row: &Expr, to: DataType, context: CastContext) -> Option<()> {
        let (place, _) = self.recorder()?.rows.written.remove(&address(row)?).filter(|(_, bound)| same(bound, row))?;
        let mut conversion = Conversion { implicit: (context == CastContext::Implicit).then_some(to), columns: None };
        if let Some(parts) = row_parts(row) {
            let column = |(name, value)| if let Expr::Column { ordinal, .. } = value { Some(ScopeCol { name, id: ordinal }) } else { None };
            let cols: Vec<ScopeCol> = parts.fields.into_iter().map(column).collect::<Option<_>>()?;
            conversion.columns = Some(cols.iter().map(|col| self.reference_to(col)).collect::<Option<_>>()?);
            cols.iter().for_each(|col| self.record_use(col.id));
        }
        self.recorder()?.rows.conversions.insert(place, conversion);
        Some(())
    }

    /// A copy of a call's argument is about to be converted. Only the original has the [`address`] that leads to its syntax.
    pub(super) fn record_argument(&mut self, argument: &Expr, to: DataType) {
        if to.base().is_composite() {
            self.record_conversion(argument, to.base(), CastContext::Implicit);
        }
    }

    /// `item` is what an item of FROM has been bound to.
    pub(super) fn record_function(&mut self, factor: &TableFactor, item: &FromItem) {
        let ([entry], true) = (&item.entries[..], self.recorder().is_some()) else { return };
        let attribute = |col: &ScopeCol| self.attribute_columns.get(&col.id).copied();
        let columns: Vec<FunctionColumn> =
            entry.cols.iter().map(|col| FunctionColumn { name: col.name.clone(), attribute: attribute(col), used: false }).collect();
        if matches!(entry.kind, RelKind::Function)
            && columns.iter().any(|column| column.attribute.is_some())
            && let Some(recording) = self.recorder()
        {
            let (.., numbers) = recording.rows.functions.entry(factor.span().start).or_insert((entry.name.clone(), columns, Vec::new()));
            numbers.push(entry.cols.iter().map(|col| col.id).collect());
        }
    }
}

impl RecordedRows {
    /// How an expression is stored, if it is a row that is converted.
    pub(super) fn conversion(&self, e: &ast::Expr) -> Option<Conversion> {
        self.conversions.first_key_value()?;
        self.conversions.get(&place(e)?).cloned()
    }

    /// Pins the columns of a function. The query depends on the `used` ones.
    pub(super) fn pin_function(&self, factor: &mut TableFactor, used: &BTreeSet<ColId>) {
        if self.functions.is_empty() || function::alias_of(factor).is_none() {
            return;
        }
        let Some((name, columns, numbers)) = self.functions.get(&factor.span().start) else { return };
        let is_used = |at: usize| numbers.iter().filter_map(|ids| ids.get(at)).any(|id| used.contains(id));
        let columns: Vec<_> =
            columns.iter().enumerate().map(|(at, column)| FunctionColumn { used: is_used(at), ..column.clone() }).collect();
        function::write(factor, name, &columns);
    }
}

impl Conversion {
    /// Gives a row its stored form.
    pub(super) fn write(&self, row: &mut ast::Expr) {
        if let Some(columns) = &self.columns {
            let fields: Vec<String> = columns.iter().map(|column| column_reference(column).to_string()).collect();
            let Ok((_, constructor)) = parse_expression(&format!("ROW({})", fields.join(", "))) else { return };
            *row = constructor;
        }
        if let Some(ty) = self.implicit {
            let data_type = ast::DataType::Custom(ObjectName::from(vec![type_reference(ty)]), vec![]);
            *row = ast::Expr::Cast { kind: ast::CastKind::DoubleColon, expr: Box::new(row.clone_tree()), data_type, format: None };
        }
    }
}
