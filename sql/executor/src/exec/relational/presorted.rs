//! A large aggregation whose calls want their rows in order: the input is sorted once, by its groups and then by that order, and calls take rows as they come.
//!
//! ```text
//!   percentile_cont(0.5) WITHIN GROUP (ORDER BY took) … GROUP BY kind      input ── sort by kind, took ── group after group
//! ```
//! Otherwise each call keeps all rows of its group in memory until that is complete (`held.rs`), and sorts them then. Here memory is that of a sort, which spills.
//! Where calls want several orders, the input goes to disk and is sorted once for each of them.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::thresholds::{self, Threshold};
use parking_lot::Mutex;

use super::aggregate::{HashAggregate, SortedAggregate};
use super::basic::mismatch;
use super::cte::alias;
use super::sort::Sort;
use crate::error::{Result, SqlError};
use crate::exec::Operator;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::memory::MemoryBudget;
use crate::exec::spill::RowStore;
use crate::functions::{FunctionBody, Takes};
use crate::plan::expr::Expr;
use crate::plan::logical::{any, has_subquery, volatile};
use crate::plan::node::{Aggregate, AggregateCall, AggregatePhase, Node, Plan, SortKey};
use crate::plan::same::same;
use crate::types::{DataType, Datum};

const PRESORTED_ROWS: Threshold<f64> = thresholds::PRESORTED_ROWS.lowered_if(cfg!(test));
/// What a call keeps of a row that it cannot use at once.
const KEPT_BYTES: f64 = 100.0;

/// The order in which a call wants the rows of a group; `None`: it takes any.
fn wanted(call: &AggregateCall) -> Option<Vec<SortKey>> {
    if !call.distinct {
        return (!call.order.is_empty()).then(|| call.order.clone());
    }
    // Equal arguments are to come one after the other.
    let mut keys = call.order.clone();
    let rest = call.args.iter().filter(|arg| !call.order.iter().any(|key| same(&key.expr, arg)));
    keys.extend(rest.map(|arg| ascending(arg.clone())));
    Some(keys)
}

fn ascending(expr: Expr) -> SortKey {
    SortKey { expr, descending: false, nulls_first: false }
}

fn are_same(a: &[SortKey], b: &[SortKey]) -> bool {
    let is_same = |(a, b): (&SortKey, &SortKey)| same(&a.expr, &b.expr) && (a.descending, a.nulls_first) == (b.descending, b.nulls_first);
    a.len() == b.len() && a.iter().zip(b).all(is_same)
}

/// Whether equal values of this type are the same.
fn is_exact(ty: DataType) -> bool {
    use DataType as T;
    matches!(ty, T::INT2 | T::INT4 | T::INT8 | T::DATE | T::TIMESTAMP | T::TIMESTAMPTZ | T::TEXT | T::VARCHAR)
}

/// Whether what a call gives does not depend on the order of its rows: counts, exact sums, the least and the greatest.
fn takes_any_order(call: &AggregateCall) -> bool {
    let FunctionBody::Aggregate { new, .. } = call.function.0.body else { return false };
    let types: Vec<DataType> = call.args.iter().map(Expr::ty).collect();
    let accumulator = new(&types);
    accumulator.takes() != Takes::Values || accumulator.keeps().is_some() && types.into_iter().all(is_exact)
}

/// Calls that want the same order, by number.
struct Class {
    order: Vec<SortKey>,
    calls: Vec<usize>,
}

/// The calls by the orders that they want, if they can have them. Who takes any order is in the first class.
fn classes(aggregate: &Aggregate) -> Option<Vec<Class>> {
    let is_plain = aggregate.phase == AggregatePhase::Complete && aggregate.sets.is_empty();
    let has_own_keys = aggregate.calls.iter().any(|call| super::group::key_types(call).is_some());
    if !is_plain || has_own_keys || !aggregate.calls.iter().any(|call| call.distinct || !call.order.is_empty()) {
        return None;
    }
    let (mut classes, mut others) = (Vec::<Class>::new(), Vec::new());
    for (number, call) in aggregate.calls.iter().enumerate() {
        match wanted(call) {
            None if takes_any_order(call) => others.push(number),
            None => return None,
            Some(order) => match classes.iter_mut().find(|class| are_same(&class.order, &order)) {
                Some(class) => class.calls.push(number),
                None => classes.push(Class { order, calls: vec![number] }),
            },
        }
    }
    classes.first_mut()?.calls.extend(others);
    let are_safe = classes.iter().all(|class| class.calls.iter().all(|call| is_safe(&aggregate.calls[*call], &class.order)));
    // Blanks that do not count would part what is equal, and so would values that are others each time.
    let mut keys = classes.iter().flat_map(|class| &class.order).map(|key| &key.expr).chain(&aggregate.groups);
    (are_safe && !keys.any(|expr| expr.ty() == DataType::BPCHAR || volatile(expr))).then_some(classes)
}

/// Whether an expression has one value for all rows, or fails for all of them: `array[$1, $2]`.
fn is_same_for_all(expr: &Expr) -> bool {
    !volatile(expr) && !has_subquery(expr) && !any(expr, &|part| matches!(part, Expr::Column { .. }))
}

/// Whether what a call computes behind the sort cannot fail: there another row would be the first to do so.
fn is_safe(call: &AggregateCall, order: &[SortKey]) -> bool {
    let is_known =
        |expr: &Expr| matches!(expr, Expr::Column { .. }) || is_same_for_all(expr) || order.iter().any(|key| same(&key.expr, expr));
    call.filter.is_none() && call.args.iter().all(is_known)
}

/// Whether sorting the input is worth it: for one ORDER BY it is soon, and otherwise as soon as memory is short.
fn is_worth(aggregate: &Aggregate, classes: &[Class], memory: usize) -> bool {
    let is_ordered = classes.len() == 1 && aggregate.calls.iter().any(|call| !call.order.is_empty());
    let keeping = aggregate.calls.iter().filter(|call| wanted(call).is_some()).count();
    let rows = aggregate.input.rows;
    (is_ordered && rows >= PRESORTED_ROWS.get()) || rows * keeping as f64 * KEPT_BYTES > memory as f64
}

/// Whether an aggregation may be done in this way.
pub(crate) fn may_be_presorted(aggregate: &Aggregate) -> bool {
    classes(aggregate).is_some()
}

/// The aggregation for the calls of a class, over its input in order.
fn over_sorted(plan: &Plan, class: &Class) -> Result<Box<Plan>> {
    let Node::Aggregate(aggregate) = &plan.node else { return Err(mismatch()) };
    let input = &aggregate.input;
    let keys = aggregate.groups.iter().cloned().map(ascending).chain(class.order.iter().cloned()).collect();
    let sort = Node::Sort { input: Box::new(input.clone()), keys, limit: None };
    let mut numbers = class.calls.clone();
    numbers.sort_unstable();
    let calls = numbers.into_iter().map(|call| AggregateCall { order: Vec::new(), ..aggregate.calls[call].clone() }).collect();
    let sorted = Aggregate {
        input: Plan { node: sort, columns: input.columns.clone(), rows: input.rows, cost: input.cost, guarantees: None },
        groups: aggregate.groups.clone(),
        sets: Vec::new(),
        calls,
        grouping: aggregate.grouping.clone(),
        sorted: true,
        phase: aggregate.phase,
    };
    Ok(Box::new(Plan {
        node: Node::Aggregate(Box::new(sorted)),
        columns: plan.columns.clone(),
        rows: plan.rows,
        cost: plan.cost,
        guarantees: None,
    }))
}

/// Rows on disk that are read several times.
struct Stored(Arc<Mutex<RowStore>>);

#[async_trait]
impl Operator for Stored {
    async fn next(&mut self, _: &Plan, _: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        self.0.lock().next()
    }
}

/// What one class gives, a row for each group.
struct Results {
    rows: RowStore,
    batch: RowBatch,
    at: usize,
    /// Where its columns go in the row of the whole.
    places: Vec<usize>,
}

impl Results {
    /// Puts the next group into a row of the whole; answers whether there was one.
    fn put(&mut self, whole: &mut [Datum]) -> Result<bool> {
        while self.at >= self.batch.len {
            let Some(batch) = self.rows.take_next()? else { return Ok(false) };
            (self.batch, self.at) = (batch, 0);
        }
        self.places.iter().zip(self.batch.row(self.at)).for_each(|(place, value)| whole[*place] = value.clone());
        self.at += 1;
        Ok(true)
    }
}

/// How such an aggregation goes on once it has begun.
enum Running {
    /// Its groups are kept in memory.
    Kept(Box<HashAggregate>),
    Sorted(Box<Plan>, SortedAggregate),
    /// One for each order, all of them in the order of the groups.
    Side(Vec<Results>),
}

/// State of an `Aggregate` that may be done in this way.
pub(crate) struct Presorted {
    /// Until it begins.
    input: Option<Box<dyn Operator>>,
    running: Option<Running>,
}

impl Presorted {
    /// Over an input in any order.
    pub fn new(input: Box<dyn Operator>) -> Self {
        Presorted { input: Some(input), running: None }
    }

    async fn begin(plan: &Plan, aggregate: &Aggregate, mut input: Box<dyn Operator>, cx: &mut ExecContext<'_>) -> Result<Running> {
        let classes = classes(aggregate).ok_or_else(|| SqlError::internal("an aggregation that wants no order"))?;
        if !is_worth(aggregate, &classes, cx.memory.limit) {
            return Ok(Running::Kept(Box::new(HashAggregate::new(input))));
        }
        if let [class] = &classes[..] {
            let sorted = over_sorted(plan, class)?;
            if let (Some(_), Node::Aggregate(copy)) = (&cx.state.stats, &sorted.node)
                && let Node::Sort { input: copy, .. } = &copy.input.node
            {
                let mut pairs = Vec::new();
                alias(&aggregate.input, copy, &mut pairs);
                cx.state.aliases.extend(pairs);
            }
            return Ok(Running::Sorted(sorted, SortedAggregate::in_order(Box::new(Sort::new(input)))));
        }
        // All memory is for the sorts.
        let mut store = RowStore::new(aggregate.input.columns.len(), &MemoryBudget::new(0), &cx.spill);
        while let Some(rows) = input.next(&aggregate.input, cx).await? {
            cx.cancel.go_on().await?;
            store.push(rows)?;
        }
        let store = Arc::new(Mutex::new(store));
        let (groups, calls) = (aggregate.groups.len(), aggregate.calls.len());
        let mut results = Vec::with_capacity(classes.len());
        for class in &classes {
            store.lock().rewind()?;
            let sorted = over_sorted(plan, class)?;
            let mut operator = SortedAggregate::in_order(Box::new(Sort::new(Box::new(Stored(store.clone())))));
            let mut own: Vec<usize> = class.calls.iter().map(|call| groups + call).collect();
            own.sort_unstable();
            let places: Vec<usize> = (0..groups).chain(own).chain(groups + calls..groups + calls + aggregate.grouping.len()).collect();
            let mut rows = RowStore::new(places.len(), &cx.memory, &cx.spill);
            while let Some(batch) = operator.next(&sorted, cx).await? {
                rows.push(batch)?;
            }
            rows.rewind()?;
            results.push(Results { rows, batch: RowBatch::default(), at: 0, places });
        }
        Ok(Running::Side(results))
    }
}

/// The next groups, with the values of all classes.
fn side_by_side(results: &mut [Results], width: usize) -> Result<Option<RowBatch>> {
    let mut out = RowBatch::new(width);
    while !out.is_full() {
        let mut whole = vec![Datum::Null; width];
        for (number, class) in results.iter_mut().enumerate() {
            match class.put(&mut whole)? {
                true => {}
                false if number == 0 => return Ok((!out.is_empty()).then_some(out)),
                false => return Err(SqlError::internal("orders of an aggregation have different groups")),
            }
        }
        out.push_owned(whole);
    }
    Ok(Some(out))
}

#[async_trait]
impl Operator for Presorted {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Aggregate(aggregate) = &plan.node else { return Err(mismatch()) };
        if let Some(input) = self.input.take() {
            self.running = Some(Box::pin(Self::begin(plan, aggregate, input, cx)).await?);
        }
        match &mut self.running {
            None => Ok(None),
            Some(Running::Kept(operator)) => operator.next(plan, cx).await,
            Some(Running::Sorted(plan, operator)) => operator.next(plan, cx).await,
            Some(Running::Side(results)) => {
                side_by_side(results, aggregate.groups.len() + aggregate.calls.len() + aggregate.grouping.len())
            }
        }
    }
}
