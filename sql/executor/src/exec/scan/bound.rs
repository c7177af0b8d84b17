//! `ORDER BY … LIMIT` without an index: once a sort has as many rows as are wanted, no row behind the last of them matters, and the scan below leaves such rows where they are.
//!
//! ```text
//!   sort ── the last of the best so far ──▶ ExecState::bounds ──▶ scan: one more condition in the program of the next page
//! ```
//! So a leaseholder sends a page of rows, and after that a few. The condition is a hint: rows behind the bound may come all the same.
//!
//! A hash join whose smaller side has few keys tells them in the same way: rows of its other side that have none of them need not travel ([`tell_keys`]).

use std::sync::Arc;

use meridian_clock::thresholds::{JOIN_FILTER_NODES, JOIN_FILTER_ROWS};

use super::{PushedProgram, Started};
use crate::catalog::vector_index::Metric;
use crate::error::Result;
use crate::exec::context::{ExecContext, node_id};
use crate::exec::program::ScanProgram;
use crate::exec::relational::sort::Order;
use crate::exec::walk;
use crate::functions::resolve::resolve_operator;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::node::{Derived, Extent, JoinKind, Node, Plan, Scan, SortKey};
use crate::types::{Array, DataType, Datum};

/// What a scan is told.
#[derive(Debug)]
pub(crate) struct Bound {
    /// A column of the scan, or its distance from a vector.
    value: Expr,
    wanted: Wanted,
}

/// Of which rows a column says that they may be wanted.
#[derive(Debug)]
enum Wanted {
    /// Those that are not behind this value.
    UpTo(Order, Datum),
    /// Those that have one of these.
    Among(Vec<Datum>),
}

/// Joins tell this many keys at most.
pub(crate) const KEYS_MAX: usize = 256;
/// A scan is told keys only if it returns so many times as many rows as the join.
const FEWER: f64 = 4.0;

/// Takes back what an earlier run of the same join may have told a scan that never began.
pub(crate) fn forget_keys(left: &Plan, key: &Expr, cx: &mut ExecContext<'_>) {
    if let (false, Expr::Column { ordinal, .. }) = (cx.state.bounds.is_empty(), key)
        && let Some((scan, _)) = origin(left, *ordinal)
    {
        cx.state.bounds.remove(&node_id(scan));
    }
}

/// Tells the scan that a join's left key comes from which values the right side has. `left`: the side that has not begun, `joined`: rows of the join, as the planner thinks.
///
/// On a single node this is not worth it: its rows are looked at where they are, and a look at the join's table is quicker than one at a list.
pub(crate) fn tell_keys(left: &Plan, key: &Expr, joined: f64, keys: Vec<Datum>, cx: &mut ExecContext<'_>) {
    let Expr::Column { ordinal, ty } = *key else { return };
    let Some((scan, column)) = origin(left, ordinal) else { return };
    let is_far = cx.kv.node_count() >= JOIN_FILTER_NODES.lowered_if(cfg!(test)).get();
    if is_far && scan.rows >= JOIN_FILTER_ROWS.get() && joined * FEWER <= scan.rows && ty.array_type().is_some() {
        cx.state.bounds.insert(node_id(scan), Bound { value: Expr::Column { ordinal: column, ty }, wanted: Wanted::Among(keys) });
    }
}

/// The scan that a sort's first key comes from.
pub(crate) struct Bounded {
    scan: usize,
    value: Expr,
    order: Order,
    told: Option<Datum>,
}

impl Bounded {
    /// Below the input of a sort, if rows may be left out there.
    pub fn new(input: &Plan, key: &SortKey, cx: &mut ExecContext<'_>) -> Option<Bounded> {
        let (scan, value) = key_origin(input, &key.expr)?;
        // An earlier run of the same plan may have left one.
        cx.state.bounds.remove(&node_id(scan));
        Some(Bounded { scan: node_id(scan), value, order: Order::of(key), told: None })
    }

    /// Tells it the first key of the last row that is wanted so far.
    pub fn tell(&mut self, value: &Datum, cx: &mut ExecContext<'_>) {
        if value.is_null() || self.told.as_ref() == Some(value) {
            return;
        }
        self.told = Some(value.clone());
        let wanted = Wanted::UpTo(self.order, value.clone());
        cx.state.bounds.insert(self.scan, Bound { value: self.value.clone(), wanted });
    }
}

/// The scan that a sort key comes from, and the key over its rows. The key is a column, or the distance of one from a vector.
fn key_origin<'p>(plan: &'p Plan, key: &Expr) -> Option<(&'p Plan, Expr)> {
    match (key, &plan.node) {
        (Expr::Column { ordinal, .. }, Node::Project { input, exprs }) if !walk::any_suspends(exprs) => {
            key_origin(input, exprs.get(*ordinal)?)
        }
        (Expr::Column { ordinal, ty }, _) => origin(plan, *ordinal).map(|(scan, ordinal)| (scan, Expr::Column { ordinal, ty: *ty })),
        (Expr::Call { function, args, ty }, _) if Metric::of_operator(function.0.name).is_some() => {
            let is_fixed = |e: &Expr| matches!(e, Expr::Const { .. } | Expr::Param { .. });
            let [a, b] = &args[..] else { return None };
            let (column, vector) = [(a, b), (b, a)].into_iter().find(|(_, vector)| is_fixed(vector))?;
            let (scan, column) = key_origin(plan, column)?;
            Some((scan, Expr::Call { function: *function, args: vec![column, vector.clone()], ty: *ty }))
        }
        _ => None,
    }
}

/// The scan and its column that a column of a plan is, if each row of the plan comes of one row there.
fn origin(plan: &Plan, column: usize) -> Option<(&Plan, usize)> {
    match &plan.node {
        Node::Scan(scan) => {
            let plain = scan.lock.is_none() && scan.limit.is_none() && scan.aggregate.is_none() && scan.search.is_none();
            (plain && matches!(scan.extent, Extent::Whole)).then_some((plan, column))
        }
        Node::Filter { input, predicate } if !walk::suspends(predicate) => origin(input, column),
        Node::Project { input, exprs } if !walk::any_suspends(exprs) => match exprs.get(column)? {
            Expr::Column { ordinal, .. } => origin(input, *ordinal),
            _ => None,
        },
        Node::HashJoin { left, kind: JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti, .. }
        | Node::LookupJoin { left, .. }
            if column < left.columns.len() =>
        {
            origin(left, column)
        }
        _ => None,
    }
}

impl Bound {
    /// The condition of rows that may be wanted.
    fn condition(self) -> Option<Expr> {
        let (column, ty) = (|| self.value.clone(), self.value.ty());
        let operator = |symbol| Some(FunctionRef(resolve_operator(symbol, Some(ty), ty).ok()?.operator.function));
        let (order, value) = match self.wanted {
            Wanted::UpTo(order, value) => (order, value),
            Wanted::Among(elements) => {
                let dims = if elements.is_empty() { vec![] } else { vec![(elements.len() as i32, 1)] };
                let value = Datum::Array(Arc::new(Array { element: ty, dims, elements }));
                let array = Box::new(Expr::Const { value, ty: ty.array_of() });
                return Some(Expr::AnyAll { left: Box::new(column()), array, function: operator("=")?, all: false });
            }
        };
        let function = operator(if order.descending { ">=" } else { "<=" })?;
        let value = Expr::Const { value, ty };
        let compared = Expr::Call { function, args: vec![column(), value], ty: DataType::BOOL };
        Some(match order.nulls_first {
            true => Expr::Or(vec![Expr::IsNull { input: Box::new(column()), negated: false }, compared]),
            false => compared,
        })
    }
}

impl Started {
    /// Takes a bound that somebody has told into the program of the next page.
    pub(super) fn take_bound(&mut self, plan: &Plan, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<()> {
        if cx.state.bounds.is_empty() {
            return Ok(());
        }
        let Some(bound) = cx.state.bounds.remove(&node_id(plan)).filter(|_| self.program.is_some()) else { return Ok(()) };
        let Some(condition) = bound.condition() else { return Ok(()) };
        let filter = scan.filter.iter().cloned().chain([condition]).collect();
        let bounded = Scan { filter: Some(Expr::And(filter)), derived: Derived::default(), ..scan.clone() };
        if let Some(program) = ScanProgram::compile(&bounded, &self.access.layout, cx)? {
            self.program = Some(PushedProgram::new(&program)?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;

    use super::*;
    use crate::exec::batch::RowBatch;
    use crate::exec::tests::fixture::*;
    use crate::exec::{Operator, open_node};

    /// A scan that has been told a bound.
    struct BoundedScan(Box<dyn Operator>, Option<Bound>);

    #[async_trait]
    impl Operator for BoundedScan {
        async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
            if let Some(bound) = self.1.take() {
                cx.state.bounds.insert(node_id(plan), bound);
            }
            self.0.next(plan, cx).await
        }
    }

    #[tokio::test]
    async fn rows_behind_a_bound_stay_where_they_are() {
        let f = Fixture::new();
        let types = [INT4, INT4, TEXT];
        let rows = [Some(1), Some(2), None, Some(3)]
            .into_iter()
            .zip(1..)
            .map(|(b, a)| vec![int(a), b.map_or_else(null, int), text(&a.to_string())]);
        let source = values(rows.collect(), &types);
        f.run(plan(Node::Insert(Box::new(insert(&f.table("t"), source))), &[])).await.expect("inserts");
        for (descending, nulls_first, left) in [
            (false, false, vec!["1", "2"]),
            (false, true, vec!["1", "2", "3"]),
            (true, false, vec!["2", "4"]),
            (true, true, vec!["2", "3", "4"]),
        ] {
            let scan = Plan { rows: 1e6, ..scan_plan(scan(&f.table("t"), 1, vec![], None)) };
            let order = Order { descending, nulls_first, blank_padded: false };
            let bound = Bound { value: col(1, INT4), wanted: Wanted::UpTo(order, Datum::Int4(2)) };
            let told = BoundedScan(open_node(&scan, false), Some(bound));
            let found = f.operate(scan, Box::new(told)).await.expect("it runs");
            assert_eq!(found.iter().map(|row| shown(&[vec![row[0].clone()]]).remove(0)).collect::<Vec<_>>(), left);
        }
    }

    #[tokio::test]
    async fn rows_without_a_partner_stay_where_they_are() {
        let f = Fixture::new();
        let source = values((1..=9).map(|a| vec![int(a), int(a % 3), text(&a.to_string())]).collect(), &[INT4, INT4, TEXT]);
        f.run(plan(Node::Insert(Box::new(insert(&f.table("t"), source))), &[])).await.expect("inserts");
        let scan = Plan { rows: 1e6, ..scan_plan(scan(&f.table("t"), 1, vec![], None)) };
        let bound = Bound { value: col(1, INT4), wanted: Wanted::Among(vec![Datum::Int4(2), Datum::Int4(7)]) };
        let told = BoundedScan(open_node(&scan, false), Some(bound));
        let found = f.operate(scan, Box::new(told)).await.expect("it runs");
        assert_eq!(shown(&found), ["2 2 2", "5 2 5", "8 2 8"]);
    }

    #[tokio::test]
    async fn a_key_is_followed_to_its_scan() {
        let f = Fixture::new();
        let scan = || Box::new(scan_plan(scan(&f.table("t"), 1, vec![], None)));
        let picked = plan(
            Node::Project { input: scan(), exprs: vec![col(2, TEXT), col(1, INT4), op("+", col(0, INT4), int(1))] },
            &[TEXT, INT4, INT4],
        );
        let column = |plan: &Plan, at: usize| origin(plan, at).map(|(_, column)| column);
        assert_eq!((column(&picked, 1), column(&picked, 2)), (Some(1), None));
        let limited = plan(Node::Limit { input: scan(), limit: Some(int(1)), offset: None, with_ties: None }, &[INT4, INT4, TEXT]);
        assert_eq!(column(&limited, 0), None);
    }
}
