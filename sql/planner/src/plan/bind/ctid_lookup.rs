//! Turns the equalities on `ctid` in WHERE and ON into equalities on the primary key, which an index can answer.
//!
//! ```text
//!   ctid = x                 id = ctid_key(x)
//!   a.ctid = b.ctid          a.id = b.id
//!   ctid = ANY (array)       id = ANY (ctid_key(array))
//!   ctid IN (SELECT x …)     id IN (SELECT ctid_key(x) …)
//! ```
//! The checksum of the row counts as the key's last column. A value that is no key of the table gives NULL instead of false, so only conjuncts are rewritten.
//!
//! A comparison with a block number passes all rows or none, so it is decided without reading them.

use sqlparser::tokenizer::Span;

use super::Binder;
use super::expr::call_expr;
use crate::functions::ctid::{CTID, IS_POSITION, KEY_COLUMN};
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::*;
use crate::plan::system_column::ROW_CHECKSUM;
use crate::types::{DataType, Datum, NO_TYPMOD, Other};

/// The key columns of a `ctid`.
fn key_of(expr: &Expr) -> Option<&[Expr]> {
    match expr {
        Expr::Call { function, args, .. } if *function == FunctionRef(&CTID) => Some(args),
        _ => None,
    }
}

fn is_equality(function: &FunctionRef) -> bool {
    function.0.name == "tideq"
}

/// Column `at` of the key that `ctid` holds, as a value of type `ty`.
fn key_column(ctid: &Expr, key: &[Expr], at: usize, ty: DataType) -> Expr {
    let position = Expr::Const { value: Datum::Int4(at as i32), ty: DataType::INT4 };
    let types = key.iter().map(|column| Binder::null(column.ty().stored()));
    call_expr(&KEY_COLUMN, [ctid.clone(), position].into_iter().chain(types).collect(), ty)
}

/// `ctid < bound` and the like, with a condition in front that needs no row if the bound is a block number.
fn with_block_test(function: FunctionRef, args: &[Expr]) -> Option<Expr> {
    let (side, key) = args.iter().enumerate().find_map(|(side, arg)| Some((side, key_of(arg)?)))?;
    let bound = args.get(1 - side)?;
    if volatile(bound) || any(bound, &|part| matches!(part, Expr::Column { .. } | Expr::Subquery { .. })) {
        return None;
    }
    let compare = |args: Vec<Expr>| Expr::Call { function, args, ty: DataType::BOOL };
    let mut of_any_row = args.to_vec();
    of_any_row[side] = Expr::Const { value: Other::RowKey([0].into()).into(), ty: DataType::TID };
    let is_position = call_expr(&IS_POSITION, vec![bound.clone()], DataType::BOOL);
    // An outer join may have found no row.
    let is_row = Expr::IsNull { input: Box::new(key.first()?.clone()), negated: true };
    let passes_any = Expr::Or(vec![Expr::Not(Box::new(is_position.clone())), compare(of_any_row)]);
    Some(Expr::And(vec![passes_any, is_row, Expr::Or(vec![is_position, compare(args.to_vec())])]))
}

/// An equality with its operands coerced.
struct Equality {
    function: FunctionRef,
    left: Expr,
    right: Expr,
}

impl Equality {
    fn into_expr(self) -> Expr {
        Expr::Call { function: self.function, args: vec![self.left, self.right], ty: DataType::BOOL }
    }
}

impl Binder<'_> {
    /// A condition that passes the same rows.
    pub(super) fn with_key_lookups(&mut self, condition: Expr) -> Expr {
        if let Expr::And(parts) = condition {
            return Expr::And(parts.into_iter().map(|part| self.with_key_lookups(part)).collect());
        }
        let rewritten = match &condition {
            Expr::Call { function, args, .. } if is_equality(function) => {
                self.key_equals(&args[0], &args[1]).or_else(|| self.key_equals(&args[1], &args[0]))
            }
            Expr::Call { function, args, .. } if matches!(function.0.name, "tidlt" | "tidle" | "tidgt" | "tidge") => {
                with_block_test(*function, args)
            }
            Expr::AnyAll { left, array, function, all: false } if is_equality(function) => self.key_in_array(&condition, left, array),
            Expr::Subquery { plan, kind: SubqueryKind::AnyAll { left, function, all: false }, .. } if is_equality(function) => {
                self.key_in_subquery(left, subquery_ref(plan))
            }
            _ => None,
        };
        rewritten.unwrap_or(condition)
    }

    fn equality(&mut self, left: &Expr, right: Expr) -> Option<Equality> {
        let Ok(Expr::Call { function, args, .. }) =
            self.built_in_only(|binder| binder.value_operator("=", left.clone(), right, Span::empty(), Span::empty()))
        else {
            return None;
        };
        let [left, right] = <[Expr; 2]>::try_from(args).ok()?;
        Some(Equality { function, left, right })
    }

    /// Each key column with its part of `value`.
    fn key_equalities(&mut self, key: &[Expr], value: &Expr) -> Option<Vec<Equality>> {
        let is_alike = |other: &&[Expr]| other.iter().map(Expr::ty).eq(key.iter().map(Expr::ty));
        let other = key_of(value).filter(is_alike);
        let part = |at: usize| other.map_or_else(|| key_column(value, key, at, key[at].ty().stored()), |other| other[at].clone());
        key.iter().enumerate().map(|(at, column)| self.equality(column, part(at))).collect()
    }

    /// The key columns of a `ctid`, if equal values of them are equal keys. A nondeterministic collation makes different keys equal.
    fn comparable_key<'e>(&self, ctid: &'e Expr) -> Option<&'e [Expr]> {
        let is_plain = |expr: &Expr| {
            let Expr::Column { ordinal, ty } = expr else {
                return matches!(expr, Expr::Call { function, .. } if *function == FunctionRef(&ROW_CHECKSUM));
            };
            let declared = self.cols[*ordinal].origin.and_then(|(table, column)| {
                self.cx.catalog.relations.get(&table)?.table()?.column(u32::try_from(column).ok()?)?.collation.as_deref()
            });
            let may_inherit_collation = ty.is_own() && (ty.stored().is_string() || ty.stored().element().is_some());
            declared.is_none_or(|name| matches!(name, "C" | "POSIX")) && !may_inherit_collation
        };
        key_of(ctid).filter(|key| key.iter().all(is_plain))
    }

    fn key_equals(&mut self, ctid: &Expr, value: &Expr) -> Option<Expr> {
        let key = self.comparable_key(ctid)?;
        if volatile(value) || key_of(value).is_some() && self.comparable_key(value).is_none() {
            return None;
        }
        conjunction(self.key_equalities(key, value)?.into_iter().map(Equality::into_expr).collect())
    }

    fn key_in_array(&mut self, condition: &Expr, ctid: &Expr, array: &Expr) -> Option<Expr> {
        let key = self.comparable_key(ctid).filter(|_| !volatile(array))?;
        if let (Expr::Subquery { plan, kind: SubqueryKind::Array { element: DataType::TID }, .. }, [_, _, ..]) = (array, key) {
            let index = subquery_ref(plan);
            return self.key_in_subquery(ctid, index);
        }
        let mut conditions = Vec::new();
        for (at, column) in key.iter().enumerate() {
            let ty = column.ty().stored();
            let list = key_column(array, key, at, ty.array_type().filter(|_| ty.element().is_none())?);
            let Equality { function, left, right } = self.equality(column, Self::null(ty))?;
            let list = self.coerce(list, right.ty().array_type()?, Span::empty()).ok()?;
            conditions.push(Expr::AnyAll { left: Box::new(left), array: Box::new(list), function, all: false });
        }
        // Lists of several columns also pass combinations that the array does not have.
        conditions.extend((key.len() > 1).then(|| condition.clone()));
        conjunction(conditions)
    }

    fn key_in_subquery(&mut self, ctid: &Expr, index: usize) -> Option<Expr> {
        let key = self.comparable_key(ctid)?;
        let value = self.column_expr(*self.subqueries[index].cols.first()?);
        if value.ty() != DataType::TID {
            return None;
        }
        let (mut left, mut functions, mut exprs) = (Vec::new(), Vec::new(), Vec::new());
        for equality in self.key_equalities(key, &value)? {
            left.push(equality.left);
            functions.push(equality.function);
            exprs.push((self.column("ctid_key", equality.right.ty(), NO_TYPMOD), equality.right));
        }
        let kind = match functions[..] {
            [function] => SubqueryKind::AnyAll { left: Box::new(left.pop()?), function, all: false },
            _ => SubqueryKind::RowIn { left, functions },
        };
        let subquery = &mut self.subqueries[index];
        subquery.cols = exprs.iter().map(|expr| expr.0).collect();
        subquery.rel = Rel::Project { input: Box::new(std::mem::replace(&mut subquery.rel, Rel::OneRow)), exprs };
        Some(subquery.reference(index, kind, DataType::BOOL))
    }
}
