//! Grouping and duplicate removal by keys, for values that can be equal although their bytes differ.
//!
//! Hash tables compare bytes. So such an operator becomes operators that compare a key of each value, and yield one value of each group.

use super::expr::{Expr, FunctionRef};
use super::logical::*;
use super::node::{AggregateCall, Frame, FrameBound, FrameUnit, SetOpKind, SortKey, WindowCall};
use crate::error::{Result, SqlError};
use crate::functions::{resolve_function, resolve_operator};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Builds the operators, with new columns among those of the statement.
pub(super) struct Rewriter<'a>(pub &'a mut Vec<ColInfo>);

impl Rewriter<'_> {
    fn column(&self, id: ColId) -> Expr {
        Expr::Column { ordinal: id, ty: self.0[id].ty }
    }

    fn new_column(&mut self, ty: DataType) -> ColId {
        self.0.push(ColInfo { name: "?key?".into(), ty, typmod: NO_TYPMOD, origin: None, not_null: false });
        self.0.len() - 1
    }

    /// DISTINCT, UNION, INTERSECT or EXCEPT, with a key for each of its columns.
    pub fn without_duplicates(&mut self, rel: Rel, keys: Vec<Expr>) -> Result<Rel> {
        match rel {
            Rel::Distinct { input, .. } => Ok(distinct(*input, keys)),
            Rel::SetOp { kind: kind @ SetOpKind::Union, cols, left, left_cols, right, right_cols, .. } => {
                Ok(distinct(Rel::SetOp { kind, all: true, cols, left, left_cols, right, right_cols }, keys))
            }
            Rel::SetOp { kind, all, cols, left, left_cols, right, right_cols } => {
                self.intersect_or_except((kind, all), cols, keys, [(*left, left_cols), (*right, right_cols)])
            }
            _ => Err(SqlError::internal("keys for an operator that removes no duplicates")),
        }
    }

    /// Groups by the keys of the groups at the places `keyed`, and takes their values from `min`.
    pub fn aggregate(&mut self, mut aggregate: AggregateRel, keyed: &[usize], key_of: impl Fn(usize, Expr) -> Result<Expr>) -> Result<Rel> {
        let outputs = aggregate.groups.iter().map(|g| g.0).chain(aggregate.calls.iter().map(|c| c.0));
        let mut exprs: Vec<(ColId, Expr)> = outputs.chain(aggregate.grouping.iter().map(|g| g.0)).map(|id| (id, self.column(id))).collect();
        for &at in keyed {
            let mut value = aggregate.groups[at].1.clone();
            let ty = value.ty();
            if !matches!(value, Expr::Column { .. }) {
                // The key and `min` must see the same value.
                let id = self.new_column(ty);
                aggregate.input = self.extended(aggregate.input, id, value);
                value = self.column(id);
            }
            let key_value = key_of(at, value.clone())?;
            let (key, least) = (self.new_column(key_value.ty()), self.new_column(ty));
            aggregate.groups[at] = (key, key_value);
            let compared = if ty.base() == DataType::BPCHAR { DataType::BPCHAR } else { DataType::TEXT };
            let min = FunctionRef(resolve_function("min", &[compared], false)?.def);
            let call = AggregateCall { function: min, args: vec![value], distinct: false, order: Vec::new(), filter: None, ty };
            aggregate.calls.push((least, call));
            // In a grouping set without this key, the value is NULL as well.
            let has_key = Expr::IsNull { input: Box::new(self.column(key)), negated: true };
            exprs[at].1 = Expr::Case { branches: vec![(has_key, self.column(least))], otherwise: None, ty };
        }
        Ok(Rel::Project { input: Box::new(Rel::Aggregate(Box::new(aggregate))), exprs })
    }

    fn extended(&self, input: Rel, id: ColId, value: Expr) -> Rel {
        let exprs = input.outputs().into_iter().map(|id| (id, self.column(id))).chain([(id, value)]).collect();
        Rel::Project { input: Box::new(input), exprs }
    }

    /// Numbers the left rows of each key, and compares that number with the count of the key's right rows.
    fn intersect_or_except(
        &mut self,
        (kind, all): (SetOpKind, bool),
        cols: Vec<ColId>,
        keys: Vec<Expr>,
        sides: [(Rel, Vec<ColId>); 2],
    ) -> Result<Rel> {
        let mut is_right = false;
        let [(left, left_cols), (right, right_cols)] = sides.map(|(rel, mut cols)| {
            let id = self.new_column(DataType::BOOL);
            let side = Expr::Const { value: Datum::Bool(std::mem::replace(&mut is_right, true)), ty: DataType::BOOL };
            cols.push(id);
            (Box::new(self.extended(rel, id, side)), cols)
        });
        let (side, number, others) = (self.new_column(DataType::BOOL), self.new_column(DataType::INT8), self.new_column(DataType::INT8));
        let with_side = cols.iter().copied().chain([side]).collect();
        let input = Box::new(Rel::SetOp { kind: SetOpKind::Union, all: true, cols: with_side, left, left_cols, right, right_cols });
        let calls = vec![(others, window_call("count", Some(self.column(side)))?)];
        let input = Box::new(Rel::Window { input, partition: keys.clone(), order: Vec::new(), calls });
        let input = Box::new(Rel::Filter { input, preds: vec![Expr::Not(Box::new(self.column(side)))] });
        let calls = vec![(number, window_call("row_number", None)?)];
        let input = Box::new(Rel::Window { input, partition: keys, order: Vec::new(), calls });
        let operator = if kind == SetOpKind::Intersect { "<=" } else { ">" };
        let mut preds = vec![comparison(operator, self.column(number), self.column(others))?];
        if !all {
            preds.push(comparison("=", self.column(number), Expr::Const { value: Datum::Int8(1), ty: DataType::INT8 })?);
        }
        Ok(Rel::Project { input: Box::new(Rel::Filter { input, preds }), exprs: cols.iter().map(|id| (*id, self.column(*id))).collect() })
    }
}

fn distinct(input: Rel, keys: Vec<Expr>) -> Rel {
    let order = keys.iter().map(|key| SortKey { expr: key.clone(), descending: false, nulls_first: false }).collect();
    Rel::DistinctOn { input: Box::new(Rel::Sort { input: Box::new(input), keys: order }), keys }
}

fn window_call(name: &str, filter: Option<Expr>) -> Result<WindowCall> {
    let frame = Frame { unit: FrameUnit::Range, start: FrameBound::UnboundedPreceding, end: FrameBound::CurrentRow, exclude: None };
    let function = FunctionRef(resolve_function(name, &[], false)?.def);
    Ok(WindowCall { function, args: Vec::new(), filter, frame, ty: DataType::INT8 })
}

fn comparison(operator: &str, left: Expr, right: Expr) -> Result<Expr> {
    let function = FunctionRef(resolve_operator(operator, Some(left.ty()), right.ty())?.call.def);
    Ok(Expr::Call { function, args: vec![left, right], ty: DataType::BOOL })
}
