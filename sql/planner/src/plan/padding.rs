//! `character` values of different lengths as keys.
//!
//! Trailing blanks do not count in comparisons of `character`, but they are part of the value. Hash tables compare bytes. So an operator that
//! groups such values gets the text without blanks as its key, and yields one of the values of each group.
//! Values of one declared length need none of this.

use super::bind::Finished;
use super::expr::{Expr, FunctionRef};
use super::logical::*;
use super::modifier::Modifiers;
use super::node::{AggregateCall, Frame, FrameBound, FrameUnit, SetOpKind, SortKey, WindowCall};
use crate::error::{Result, SqlError};
use crate::functions::{resolve_function, resolve_operator};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Rewrites the operators of a bound statement that have such keys.
pub fn resolve(rel: &mut Rel, finished: &mut Finished) -> Result<()> {
    if !finished.cols.iter().any(|col| col.ty.base_with(col.typmod) == (DataType::BPCHAR, NO_TYPMOD)) {
        return Ok(());
    }
    for index in 0..finished.subqueries.len() {
        let mut subquery = std::mem::replace(&mut finished.subqueries[index].rel, Rel::OneRow);
        Pass(finished).rel(&mut subquery)?;
        finished.subqueries[index].rel = subquery;
    }
    Pass(finished).rel(rel)
}

/// A `character` value without its trailing blanks.
pub(super) fn unpadded(e: Expr) -> Expr {
    Expr::Cast { input: Box::new(e), from: DataType::BPCHAR, to: DataType::TEXT, typmod: NO_TYPMOD, explicit: false }
}

struct Pass<'a>(&'a mut Finished);

impl Pass<'_> {
    fn is_uneven(&self, e: &Expr) -> bool {
        Modifiers { cols: &self.0.cols, subqueries: &self.0.subqueries }.has_uneven_padding(e)
    }

    fn column(&self, id: ColId) -> Expr {
        Expr::Column { ordinal: id, ty: self.0.cols[id].ty }
    }

    fn new_column(&mut self, ty: DataType) -> ColId {
        self.0.cols.push(ColInfo { name: "?key?".into(), ty, typmod: NO_TYPMOD, origin: None, not_null: false });
        self.0.cols.len() - 1
    }

    fn key(&self, e: Expr) -> Expr {
        if self.is_uneven(&e) { unpadded(e) } else { e }
    }

    fn has_uneven(&self, cols: &[ColId]) -> bool {
        cols.iter().any(|id| self.is_uneven(&self.column(*id)))
    }

    fn keys(&self, cols: &[ColId]) -> Vec<Expr> {
        cols.iter().map(|id| self.key(self.column(*id))).collect()
    }

    fn rel(&mut self, rel: &mut Rel) -> Result<()> {
        let mut result = Ok(());
        rel.inputs_mut(&mut |input| {
            if result.is_ok() {
                result = stacker::maybe_grow(128 << 10, 1 << 20, || self.rel(input));
            }
        });
        result?;
        *rel = match std::mem::replace(rel, Rel::OneRow) {
            Rel::Aggregate(aggregate) if aggregate.groups.iter().any(|group| self.is_uneven(&group.1)) => self.aggregate(*aggregate)?,
            Rel::Distinct { input, cols } if self.has_uneven(&cols) => self.distinct(*input, &cols)?,
            Rel::DistinctOn { input, keys } => Rel::DistinctOn { input, keys: keys.into_iter().map(|key| self.key(key)).collect() },
            Rel::SetOp { kind: SetOpKind::Union, all: false, cols, left, left_cols, right, right_cols } if self.has_uneven(&cols) => {
                let both = Rel::SetOp { kind: SetOpKind::Union, all: true, cols: cols.clone(), left, left_cols, right, right_cols };
                self.distinct(both, &cols)?
            }
            Rel::SetOp { kind, all, cols, left, left_cols, right, right_cols } if kind != SetOpKind::Union && self.has_uneven(&cols) => {
                self.intersect_or_except(kind, all, cols, [(*left, left_cols), (*right, right_cols)])?
            }
            Rel::Recursive { cols, distinct: true, .. } if self.has_uneven(&cols) => {
                return Err(SqlError::unsupported("recursive UNION over character values of different lengths")
                    .hint("Cast the column to text, or to character(n) in both terms."));
            }
            other => other,
        };
        Ok(())
    }

    /// Groups by the keys, and takes the values from `min`.
    fn aggregate(&mut self, mut aggregate: AggregateRel) -> Result<Rel> {
        let outputs = aggregate.groups.iter().map(|g| g.0).chain(aggregate.calls.iter().map(|c| c.0));
        let mut exprs: Vec<(ColId, Expr)> = outputs.chain(aggregate.grouping.iter().map(|g| g.0)).map(|id| (id, self.column(id))).collect();
        let min = FunctionRef(resolve_function("min", &[DataType::BPCHAR], false)?.def);
        for (at, output) in exprs.iter_mut().enumerate().take(aggregate.groups.len()) {
            let mut value = aggregate.groups[at].1.clone();
            if !self.is_uneven(&value) {
                continue;
            }
            let ty = value.ty();
            if !matches!(value, Expr::Column { .. }) {
                // The key and `min` must see the same value.
                let id = self.new_column(ty);
                aggregate.input = self.extended(aggregate.input, id, value);
                value = self.column(id);
            }
            let (key, least) = (self.new_column(DataType::TEXT), self.new_column(ty));
            aggregate.groups[at] = (key, unpadded(value.clone()));
            let call = AggregateCall { function: min, args: vec![value], distinct: false, order: Vec::new(), filter: None, ty };
            aggregate.calls.push((least, call));
            // In a grouping set without this key, the value is NULL as well.
            let has_key = Expr::IsNull { input: Box::new(self.column(key)), negated: true };
            output.1 = Expr::Case { branches: vec![(has_key, self.column(least))], otherwise: None, ty };
        }
        Ok(Rel::Project { input: Box::new(Rel::Aggregate(Box::new(aggregate))), exprs })
    }

    fn distinct(&mut self, input: Rel, cols: &[ColId]) -> Result<Rel> {
        let keys = self.keys(cols);
        let order = keys.iter().map(|key| SortKey { expr: key.clone(), descending: false, nulls_first: false }).collect();
        Ok(Rel::DistinctOn { input: Box::new(Rel::Sort { input: Box::new(input), keys: order }), keys })
    }

    fn extended(&self, input: Rel, id: ColId, value: Expr) -> Rel {
        let exprs = input.outputs().into_iter().map(|id| (id, self.column(id))).chain([(id, value)]).collect();
        Rel::Project { input: Box::new(input), exprs }
    }

    /// Numbers the left rows of each key, and compares that number with the count of the key's right rows.
    fn intersect_or_except(&mut self, kind: SetOpKind, all: bool, cols: Vec<ColId>, sides: [(Rel, Vec<ColId>); 2]) -> Result<Rel> {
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
        let input = Box::new(Rel::Window { input, partition: self.keys(&cols), order: Vec::new(), calls });
        let input = Box::new(Rel::Filter { input, preds: vec![Expr::Not(Box::new(self.column(side)))] });
        let calls = vec![(number, window_call("row_number", None)?)];
        let input = Box::new(Rel::Window { input, partition: self.keys(&cols), order: Vec::new(), calls });
        let operator = if kind == SetOpKind::Intersect { "<=" } else { ">" };
        let mut preds = vec![comparison(operator, self.column(number), self.column(others))?];
        if !all {
            preds.push(comparison("=", self.column(number), Expr::Const { value: Datum::Int8(1), ty: DataType::INT8 })?);
        }
        Ok(Rel::Project { input: Box::new(Rel::Filter { input, preds }), exprs: cols.iter().map(|id| (*id, self.column(*id))).collect() })
    }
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
