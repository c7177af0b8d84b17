//! `character` values of different lengths as keys.
//!
//! Trailing blanks do not count in comparisons of `character`, but they are part of the value. Hash tables compare bytes. So an operator that
//! groups such values gets the text without blanks as its key, and yields one of the values of each group.
//! Values of one declared length need none of this.

use super::bind::Finished;
use super::expr::Expr;
use super::grouping_keys::Rewriter;
use super::logical::*;
use super::modifier::Modifiers;
use super::node::SetOpKind;
use crate::error::{Result, SqlError};
use crate::types::{DataType, NO_TYPMOD};

/// Rewrites the operators of a bound statement that have such keys.
pub(crate) fn resolve(rel: &mut Rel, finished: &mut Finished) -> Result<()> {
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
            Rel::DistinctOn { input, keys } => Rel::DistinctOn { input, keys: keys.into_iter().map(|key| self.key(key)).collect() },
            union_all @ Rel::SetOp { kind: SetOpKind::Union, all: true, .. } => union_all,
            other @ (Rel::Distinct { .. } | Rel::SetOp { .. }) if self.has_uneven(&other.outputs()) => {
                let keys = self.keys(&other.outputs());
                Rewriter(&mut self.0.cols).without_duplicates(other, keys)?
            }
            Rel::Recursive { cols, distinct: true, .. } if self.has_uneven(&cols) => {
                return Err(SqlError::unsupported("recursive UNION over character values of different lengths")
                    .hint("Cast the column to text, or to character(n) in both terms."));
            }
            other => other,
        };
        Ok(())
    }

    fn aggregate(&mut self, aggregate: AggregateRel) -> Result<Rel> {
        let keyed: Vec<usize> = (0..aggregate.groups.len()).filter(|at| self.is_uneven(&aggregate.groups[*at].1)).collect();
        Rewriter(&mut self.0.cols).aggregate(aggregate, &keyed, |_, value| Ok(unpadded(value)))
    }
}
