//! Reading a table through an inverted index: which conditions its terms can answer.
//!
//! Nobody counts terms, so the estimates are PostgreSQL's guesses for such conditions. How many rows there are under a term the executor finds out as it reads them, and it
//! turns to the table where they are too many (`exec/scan/terms.rs`). So a plan is never much worse than reading everything.

use super::access::{Own, Path, Request, coerced};
use super::cost;
use super::estimate::Estimates;
use super::prune::Partitions;
use super::pushdown::comparison;
use crate::catalog::descriptor::*;
use crate::catalog::terms::TermKey;
use crate::functions::registry::ComparisonKind;
use crate::functions::terms::{Question, TermClass};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::has_subquery;
use crate::plan::node::Asked;
use crate::types::{DataType, Datum};

/// What an inverted index is asked, over logical expressions.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub asked: Asked,
    /// The conditions that it comes from.
    pub preds: Vec<usize>,
}

/// The way through an inverted index, if its terms answer any of the conditions. `answered`: those that every entry satisfies.
pub(super) fn path(
    request: &Request<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
    partitions: &Partitions,
    answered: &[usize],
) -> Option<Path> {
    let searched = Searched { request, table, own: Own::new(request, table), keys: TermKey::of(table, index).ok()? };
    let (mut parts, mut preds) = (vec![], vec![]);
    for (n, pred) in request.preds.iter().enumerate() {
        if let Some(asked) = searched.asked(pred) {
            parts.push(asked);
            preds.push(n);
        }
    }
    if parts.is_empty() {
        return None;
    }
    let estimates = Estimates { cx: request.cx, cols: request.cols };
    let share = |of: &[usize]| of.iter().map(|n| estimates.selectivity(&request.preds[*n])).product::<f64>();
    let looked_up: Vec<usize> = answered.iter().chain(&preds).copied().collect();
    let found = (estimates.table_rows(request.table.table.id) * share(&looked_up)).max(1.0);
    let rest: Vec<usize> = (0..request.preds.len()).filter(|n| !looked_up.contains(n)).collect();
    let rows = (found * share(&rest)).max(1.0);
    let entries = cost::ROUND + found * cost::ENTRY * parts.len() as f64 + (partitions.count() - 1.0) * cost::LOOKUP_SPAN;
    let fetched = cost::ROUND + found * (cost::FETCH + cost::CONDITION * request.preds.len() as f64);
    let sorted = if request.want.is_empty() { 0.0 } else { cost::sort(rows) };
    Some(Path {
        rows,
        cost: entries + fetched + sorted,
        ..Path::of_search(index.id, partitions, Found { asked: Asked::All(parts), preds }, found)
    })
}

/// An inverted index before conditions.
struct Searched<'a> {
    request: &'a Request<'a>,
    table: &'a TableDescriptor,
    own: Own<'a>,
    keys: Vec<TermKey>,
}

impl Searched<'_> {
    fn asked(&self, pred: &Expr) -> Option<Asked> {
        match pred {
            Expr::Call { function, args, .. } => match &args[..] {
                [a, b] => self.of_key(*function, a, b, true).or_else(|| self.of_key(*function, b, a, false)),
                _ => None,
            },
            Expr::Or(args) => args.iter().map(|arg| self.asked(arg)).collect::<Option<Vec<_>>>().map(Asked::Any),
            Expr::And(args) => {
                let parts: Vec<Asked> = args.iter().filter_map(|arg| self.asked(arg)).collect();
                (!parts.is_empty()).then_some(Asked::All(parts))
            }
            _ => None,
        }
    }

    /// What a call asks of the column that one of its arguments is. `first`: it is the first one.
    fn of_key(&self, function: FunctionRef, column: &Expr, value: &Expr, first: bool) -> Option<Asked> {
        let column = self.column(column)?;
        let question = match comparison(function) {
            Some(ComparisonKind::Eq) => Question::Equals,
            Some(_) => return None,
            None => Question::of(function.0.name, first)?,
        };
        let place = self.keys.iter().position(|key| key.column == column && key.class.answers(question))?;
        if !self.own.is_known(value) || has_subquery(value) {
            return None;
        }
        let class = self.keys[place].class;
        let value = match class {
            // Terms of `char(n)` have blanks at their end that the value asked for may lack.
            TermClass::Value => coerced(self.request, self.table, column, value).filter(|value| value.ty() != DataType::BPCHAR)?,
            _ => value.clone(),
        };
        // A pattern of two letters, say, is in every text as far as terms can tell.
        let says_nothing = |value: &Datum| !matches!(class.asked(question, value, self.request.cx.session), Ok(Some(_)));
        if matches!(&value, Expr::Const { value, .. } if !value.is_null() && says_nothing(value)) {
            return None;
        }
        Some(Asked::Key { place, question, value })
    }

    fn column(&self, e: &Expr) -> Option<u32> {
        let found = match e {
            // Arrays of `varchar` are searched as those of `text`.
            Expr::Cast { input, from, to, .. }
                if from.element() == Some(DataType::VARCHAR) && to.element() == Some(DataType::TEXT) && to.is_array() =>
            {
                self.own.column(input)
            }
            _ => self.own.column(e),
        };
        found.map(|(column, _)| column)
    }
}
