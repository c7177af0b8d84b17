//! Groups and their running aggregates: shared by hash and sorted aggregation here and by partial aggregation at the leaseholder.
//!
//! Rows come *projected*: `group values ++ (arguments ++ order keys ++ filter) of each call`; in the final phase `group values ++ partial states`.

use std::ops::Range;

use super::held::{Held, Rows as HeldRows, Taken};
use super::sort::Order;
use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::columns::feed::Rows;
use crate::exec::columns::grouping::{ByWords, Grouping};
use crate::exec::columns::{ColumnBatch, is_plain, operand};
use crate::exec::eval::EvalCx;
use crate::exec::{cancel, value};
use crate::functions::{Accumulator, FunctionBody};
use crate::plan::expr::Expr;
use crate::plan::node::{AggregateCall, AggregatePhase};
use crate::types::{DataType, Datum};

/// One call, resolved against the projected row.
pub(crate) struct CallSpec {
    new: fn(&[DataType]) -> Box<dyn Accumulator>,
    types: Vec<DataType>,
    args: Range<usize>,
    order: Range<usize>,
    orders: Vec<Order>,
    filter: Option<usize>,
    distinct: bool,
    /// With DISTINCT: the types of the arguments that are compared, unless these are all arguments as they are.
    key_types: Option<std::sync::Arc<[DataType]>>,
    /// Rows come in the order that it wants, so that equal arguments come one after the other.
    is_in_order: bool,
    /// Keeps its input (`array_agg`, `string_agg`): counts against memory.
    collects: bool,
    merges: bool,
    /// Columns of its partial state.
    pub partial: usize,
}

/// See [`CallSpec::key_types`]. Arguments beyond the declared ones are derived from those, and are not compared.
pub(super) fn key_types(call: &AggregateCall) -> Option<std::sync::Arc<[DataType]>> {
    let types = || call.args.iter().take(call.function.0.args.len()).map(|arg| arg.ty().base());
    (call.distinct && (types().len() < call.args.len() || types().any(|ty| ty == DataType::BPCHAR))).then(|| types().collect())
}

/// The calls of an aggregation, and the expressions that make the projected row.
pub(crate) struct GroupSpec<'p> {
    /// Number of group columns.
    pub groups: usize,
    /// The calls.
    pub calls: Vec<CallSpec>,
    /// What to project; empty in the final phase, whose rows come projected.
    pub exprs: Vec<&'p Expr>,
}

impl<'p> GroupSpec<'p> {
    /// Resolves calls over groups.
    pub fn new(groups: &'p [Expr], calls: &'p [AggregateCall], phase: AggregatePhase) -> Result<Self> {
        let mut spec = GroupSpec { groups: groups.len(), calls: Vec::with_capacity(calls.len()), exprs: Vec::new() };
        let merges = phase == AggregatePhase::Final;
        if !merges {
            spec.exprs.extend(groups);
        }
        let mut at = groups.len();
        for call in calls {
            let FunctionBody::Aggregate { new, partial } = call.function.0.body else {
                return Err(SqlError::internal(format!("{}() is not an aggregate", call.function.0.name)));
            };
            let mut take = |count: usize| {
                at += count;
                at - count..at
            };
            let (args, order, filter) = if merges {
                (take(partial.len()), 0..0, None)
            } else {
                spec.exprs.extend(call.args.iter().chain(call.order.iter().map(|k| &k.expr)).chain(&call.filter));
                (take(call.args.len()), take(call.order.len()), call.filter.as_ref().map(|_| take(1).start))
            };
            spec.calls.push(CallSpec {
                new,
                types: call.args.iter().map(Expr::ty).collect(),
                args,
                order,
                orders: call.order.iter().map(Order::of).collect(),
                filter,
                distinct: call.distinct && !merges,
                key_types: key_types(call),
                is_in_order: false,
                collects: partial.is_empty(),
                merges,
                partial: partial.len(),
            });
        }
        Ok(spec)
    }
}

impl GroupSpec<'_> {
    /// Feeds input rows to `groups`. Returns the memory that this has added.
    pub(in crate::exec) fn feed_rows(&self, rows: &RowBatch, groups: &mut Groups, cx: &mut EvalCx<'_>) -> Result<usize> {
        let (mut bytes, mut projected) = (0, Vec::new());
        for row in rows.rows() {
            projected.clear();
            for expr in &self.exprs {
                projected.push(crate::exec::eval::eval(expr, row, cx)?);
            }
            let key = &projected[..self.groups];
            let hash = value::hash_row(key, 0);
            let (group, added) = groups.find(hash, key).map_or_else(|| groups.add(hash, key, &self.calls), |group| (group, 0));
            bytes += added + groups.feed(group, &projected, &self.calls)?;
        }
        Ok(bytes)
    }

    /// A row of `groups ++ partial states` for each group.
    pub(in crate::exec) fn partial_states(&self, groups: Groups) -> Result<RowBatch> {
        let mut output = RowBatch::new(self.groups + self.calls.iter().map(|call| call.partial).sum::<usize>());
        for (mut row, states) in groups.drain(self.calls.len()) {
            for (call, state) in self.calls.iter().zip(states) {
                row.extend(call.finish_partial(state)?);
            }
            output.push_owned(row);
        }
        Ok(output)
    }

    /// Whether groups can be fed from columns: calls get rows, and nothing has to be asked for.
    pub(crate) fn takes_columns(&self) -> bool {
        self.calls.iter().all(CallSpec::takes_rows) && self.exprs.iter().all(|expr| is_plain(expr))
    }

    /// Feeds rows that come in columns. Answers the memory of new groups, and what calls hold in addition.
    pub fn feed(
        &self,
        columns: &ColumnBatch,
        groups: &mut Groups,
        by_words: &mut Option<ByWords>,
        cx: &mut EvalCx<'_>,
    ) -> Result<(usize, usize)> {
        let lined = columns.lined(self.exprs.iter().copied());
        let operands = operand::all(&self.exprs, &mut lined.view(), cx)?;
        let selected: Vec<u32> = (0..columns.len as u32).collect();
        if by_words.is_none() {
            *by_words = ByWords::new(self.exprs[..self.groups].iter().map(|expr| expr.ty()));
        }
        let before = by_words.as_ref().map_or(0, ByWords::bytes);
        let mut grouping = Grouping::new(&operands[..self.groups], &selected);
        let (ids, bytes) = grouping.assign(0, usize::MAX, groups, &self.calls, by_words.as_mut());
        let held = Rows { selected: &selected, places: 0..ids.len(), ids: &ids }.feed(&operands, &self.calls, groups)?;
        Ok((bytes + by_words.as_ref().map_or(0, ByWords::bytes) - before, held))
    }
}

/// One call's state in one group.
pub(crate) struct CallState {
    accumulator: Box<dyn Accumulator>,
    /// With DISTINCT or ORDER BY.
    held: Option<Box<Held>>,
}

impl CallSpec {
    /// Where its arguments are in the projected row.
    pub fn args(&self) -> Range<usize> {
        self.args.clone()
    }

    /// Where its filter is there.
    pub fn filter(&self) -> Option<usize> {
        self.filter
    }

    /// Where its order keys are there.
    pub fn order(&self) -> Range<usize> {
        self.order.clone()
    }

    /// Whether its accumulator gets all rows as they come, and keeps little of them.
    pub(crate) fn is_direct(&self) -> bool {
        !self.collects && !self.distinct && self.order.is_empty()
    }

    /// Whether it takes rows, and no partial states.
    pub(crate) fn takes_rows(&self) -> bool {
        !self.merges
    }

    /// Says that rows come in the order that it wants, from which its own keys are left out.
    pub(crate) fn take_in_order(&mut self) {
        self.is_in_order = true;
    }

    /// A fresh state.
    pub fn start(&self) -> CallState {
        let (different, rows) = (|| value::KeyMap::new(self.args.len()), || HeldRows::new(self.order.len() + self.args.len()));
        let held = match (self.distinct, self.order.is_empty()) {
            (true, _) if self.is_in_order => Some(Held::Last(None)),
            (true, by_key) if self.key_types.is_some() => self.key_types.clone().map(|types| {
                let rows = HeldRows::new(if by_key { types.len() } else { self.order.len() } + self.args.len());
                Held::ByKey(types.clone(), value::KeyMap::new(types.len()), rows)
            }),
            (true, true) => Some(Held::Different(different())),
            (true, false) => Some(Held::DifferentRows(different(), rows())),
            (false, false) => Some(Held::Rows(rows())),
            (false, true) => None,
        };
        CallState { accumulator: (self.new)(&self.types), held: held.map(Box::new) }
    }

    /// Feeds arguments and order keys of a row that passes its filter. Answers bytes newly held.
    #[inline]
    fn take(&self, state: &mut CallState, order: &[Datum], args: &[Datum]) -> Result<usize> {
        if let Some(held) = &mut state.held
            && let Taken::Kept(bytes) = held.take(order, args)
        {
            return Ok(bytes);
        }
        if !self.collects {
            return state.accumulator.update(args).map(|()| 0);
        }
        let before = state.accumulator.size();
        state.accumulator.update(args)?;
        Ok(state.accumulator.size().saturating_sub(before))
    }

    /// Feeds a projected row. Answers bytes newly held.
    #[inline]
    pub fn feed(&self, state: &mut CallState, row: &[Datum]) -> Result<usize> {
        if self.merges {
            state.accumulator.merge(&row[self.args.clone()])?;
            return Ok(0);
        }
        if let Some(filter) = self.filter
            && !matches!(row[filter], Datum::Bool(true))
        {
            return Ok(0);
        }
        self.take(state, &row[self.order.clone()], &row[self.args.clone()])
    }

    fn settle(&self, state: &mut CallState) -> Result<()> {
        let Some(held) = state.held.take() else { return Ok(()) };
        held.give(&self.orders, &mut |args| {
            cancel::check()?;
            state.accumulator.update(args)
        })
    }

    /// The result.
    pub fn finish(&self, mut state: CallState) -> Result<Datum> {
        self.settle(&mut state)?;
        state.accumulator.into_result()
    }

    /// The partial state.
    pub(crate) fn finish_partial(&self, mut state: CallState) -> Result<Vec<Datum>> {
        self.settle(&mut state)?;
        state.accumulator.partial()
    }
}

/// Groups by key, with the states of all calls.
pub(crate) struct Groups {
    keys: value::KeyMap,
    states: Vec<CallState>,
}

impl Groups {
    /// Keys of `width` datums.
    pub fn new(width: usize) -> Self {
        Groups { keys: value::KeyMap::new(width), states: Vec::new() }
    }
    /// With one group that has been going on.
    pub(crate) fn going_on(key: &[Datum], states: Vec<CallState>) -> Self {
        let mut groups = Groups { states, ..Groups::new(key.len()) };
        groups.keys.add(value::hash_row(key, 0), key);
        groups
    }
    /// How many groups.
    pub fn len(&self) -> usize {
        self.keys.len()
    }
    /// A group by key.
    pub fn find(&self, hash: u64, key: &[Datum]) -> Option<usize> {
        self.keys.find(hash, key)
    }
    /// Adds a group. Answers its number and bytes.
    pub fn add(&mut self, hash: u64, key: &[Datum], calls: &[CallSpec]) -> (usize, usize) {
        let mut bytes = 48 + value::row_size(key);
        for call in calls {
            let state = call.start();
            bytes += 64 + state.accumulator.size();
            self.states.push(state);
        }
        (self.keys.add(hash, key), bytes)
    }
    /// Feeds a projected row to a group. Answers bytes newly held.
    #[inline]
    pub fn feed(&mut self, group: usize, row: &[Datum], calls: &[CallSpec]) -> Result<usize> {
        let mut bytes = 0;
        let base = group * calls.len();
        for (call, state) in calls.iter().zip(&mut self.states[base..base + calls.len()]) {
            bytes += call.feed(state, row)?;
        }
        Ok(bytes)
    }
    /// What a call without DISTINCT has of a group, for one who feeds columns. Calls are counted through all groups.
    #[inline]
    pub(crate) fn accumulator(&mut self, slot: usize) -> &mut dyn Accumulator {
        &mut *self.states[slot].accumulator
    }
    /// Feeds a call one row by its order keys and arguments, counted as before. Answers bytes newly held.
    #[inline]
    pub fn take(&mut self, slot: usize, call: &CallSpec, order: &[Datum], args: &[Datum]) -> Result<usize> {
        call.take(&mut self.states[slot], order, args)
    }
    /// All groups with their states, in order of arrival.
    pub fn drain(self, calls: usize) -> impl Iterator<Item = (Vec<Datum>, Vec<CallState>)> {
        let mut states = self.states.into_iter();
        let keys = self.keys;
        (0..keys.len()).map(move |group| (keys.key(group).to_vec(), states.by_ref().take(calls).collect()))
    }
}
