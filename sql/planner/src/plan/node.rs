//! Physical plan nodes: what the executor runs, and all it runs.
//!
//! Every node yields rows of `columns.len()` datums. Conventions:
//! * an expression in a node sees the node's input row; a join's residual sees `left ++ right`;
//! * semi and anti joins yield left rows only; outer joins pad with NULLs;
//! * estimates are for EXPLAIN and for choosing, never for correctness.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use meridian_txn::api::{LockStrength, LockWait};

use super::expr::{Expr, FunctionRef};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::error::Result;
use crate::functions::terms::Question;
use crate::types::{DataType, Datum};

/// Rows that operators hand each other at a time, at most.
pub const BATCH_ROWS: usize = meridian_clock::thresholds::BATCH_ROWS.usual();

/// One output column.
#[derive(Clone, Debug)]
pub struct OutputColumn {
    /// Name as the client sees it.
    pub name: String,
    /// Type.
    pub ty: DataType,
    /// Modifier, −1 for none.
    pub typmod: i32,
    /// The table column it is, for RowDescription: (table OID, attnum).
    pub origin: Option<(Oid, i16)>,
}

/// A plan node.
#[derive(Clone, Debug)]
pub struct Plan {
    /// What it does.
    pub node: Node,
    /// What it yields.
    pub columns: Vec<OutputColumn>,
    /// Estimated rows.
    pub rows: f64,
    /// Estimated total cost, in PostgreSQL-like units.
    pub cost: f64,
    /// What the optimizer has derived about the rows. Only debug builds set it, and the executor then checks it.
    pub guarantees: Option<Arc<Guarantees>>,
}

meridian_clock::impl_auto_traits!(Send, Sync for Plan { node, columns, rows, cost, guarantees });

/// Properties of a node's rows, within one run of it. Columns are ordinals.
#[derive(Debug)]
pub struct Guarantees {
    /// Sets of columns in which no two rows have equal, non-NULL values.
    pub keys: Vec<Vec<usize>>,
    /// Columns that are never NULL.
    pub not_null: Vec<usize>,
    /// The order of the rows; each key is a column.
    pub order: Vec<SortKey>,
}

impl Plan {
    /// How deep operators are nested, this one and those of the CTEs that it reads included. (Subqueries in expressions start anew.)
    pub fn depth(&self) -> usize {
        self.depth_with(&mut BTreeMap::new())
    }

    fn depth_with(&self, of_ctes: &mut BTreeMap<usize, usize>) -> usize {
        match &self.node {
            Node::CteScan { cte } => return of_ctes.get(cte).map_or(1, |depth| depth + 1),
            Node::With { ctes, .. } => {
                for cte in ctes {
                    let depth = cte.plan.depth_with(of_ctes);
                    of_ctes.insert(cte.id, depth);
                }
            }
            _ => {}
        }
        let mut one = |input: &Plan| stacker::maybe_grow(128 << 10, 1 << 20, || input.depth_with(of_ctes));
        let below = match &self.node {
            Node::OneRow
            | Node::Empty
            | Node::Values { .. }
            | Node::Scan(_)
            | Node::SystemScan { .. }
            | Node::FunctionScan { .. }
            | Node::CteScan { .. }
            | Node::WorkTable { .. } => 0,
            Node::Filter { input, .. }
            | Node::Project { input, .. }
            | Node::ProjectSet { input, .. }
            | Node::Sort { input, .. }
            | Node::Limit { input, .. }
            | Node::Distinct { input }
            | Node::DistinctOn { input, .. }
            | Node::Window { input, .. }
            | Node::LockRows { input, .. } => one(input),
            Node::Aggregate(aggregate) => one(&aggregate.input),
            Node::HashJoin { left, right, .. } | Node::MergeJoin { left, right, .. } | Node::SetOp { left, right, .. } => {
                one(left).max(one(right))
            }
            Node::NestedLoop { left, right, .. } => one(left).max(one(right)),
            Node::LookupJoin { left, .. } => one(left),
            Node::Append { inputs } => inputs.iter().map(one).max().unwrap_or(0),
            Node::With { body, .. } => one(body),
            Node::RecursiveUnion { base, .. } => one(base),
            Node::Insert(insert) => one(&insert.source),
            Node::Update(update) => one(&update.source),
            Node::Delete(delete) => one(&delete.source),
            Node::Merge(merge) => one(&merge.source),
        };
        below + 1
    }
}

/// The node kinds.
#[derive(Clone, Debug)]
pub enum Node {
    /// One row without columns.
    OneRow,
    /// No row.
    Empty,
    /// Literal rows.
    Values { rows: Vec<Vec<Expr>> },
    /// Rows of a stored table through one of its indexes.
    Scan(Box<Scan>),
    /// A pg_catalog / information_schema table, by name.
    SystemScan { table: &'static str, columns: Vec<usize>, filter: Option<Expr> },
    /// A set-returning function in FROM; `columns` are its outputs, plus ordinality as int8 if asked.
    FunctionScan { function: FunctionRef, args: Vec<Expr>, ordinality: bool },
    /// Rows that pass.
    Filter { input: Box<Plan>, predicate: Expr },
    /// Computed columns.
    Project { input: Box<Plan>, exprs: Vec<Expr> },
    /// Computed columns of which some are set-returning calls (`SELECT unnest(a)`); shorter sets are padded with NULL.
    ProjectSet { input: Box<Plan>, exprs: Vec<ProjectSetExpr> },
    /// Ordered rows. Spills.
    Sort { input: Box<Plan>, keys: Vec<SortKey>, limit: Option<Expr> },
    /// LIMIT / OFFSET. `with_ties` keeps peers of the last row by these keys of the (sorted) input.
    Limit { input: Box<Plan>, limit: Option<Expr>, offset: Option<Expr>, with_ties: Option<Vec<SortKey>> },
    /// DISTINCT over all columns, by hashing (spills).
    Distinct { input: Box<Plan> },
    /// DISTINCT ON: the first row of each run of equal keys; the input is sorted by them.
    DistinctOn { input: Box<Plan>, keys: Vec<Expr> },
    /// Grouping. Output: group expressions (of `groups`), then aggregates, then, with grouping sets, one int4 bit mask per `GROUPING()` use.
    Aggregate(Box<Aggregate>),
    /// Window functions: output is input ++ one column per call. The input is sorted by partition and order keys.
    Window { input: Box<Plan>, partition: Vec<Expr>, order: Vec<SortKey>, calls: Vec<WindowCall> },
    /// Hash join: builds on the right, probes with the left. Spills.
    HashJoin { left: Box<Plan>, right: Box<Plan>, kind: JoinKind, left_keys: Vec<Expr>, right_keys: Vec<Expr>, residual: Option<Expr> },
    /// Merge join of inputs sorted by their keys.
    MergeJoin {
        left: Box<Plan>,
        right: Box<Plan>,
        kind: JoinKind,
        left_keys: Vec<SortKey>,
        right_keys: Vec<SortKey>,
        residual: Option<Expr>,
    },
    /// For every batch of left rows, fetches the matching entries of an index in one KV round. Kinds: Inner, Left, Semi, Anti. The bounds
    /// of `lookup` are over the left row (`Column`); its filter is over its own row; `residual` over `left ++ lookup.columns`.
    LookupJoin { left: Box<Plan>, kind: JoinKind, lookup: Box<Scan>, residual: Option<Expr> },
    /// For each left row, the whole right side. `lateral`: the right side refers to the left row as `Outer { depth: 1 }`; otherwise
    /// it is materialised once.
    NestedLoop { left: Box<Plan>, right: Box<Plan>, kind: JoinKind, predicate: Option<Expr>, lateral: bool },
    /// All rows of all inputs, in order (UNION ALL).
    Append { inputs: Vec<Plan> },
    /// UNION / INTERSECT / EXCEPT with SQL's duplicate rules.
    SetOp { left: Box<Plan>, right: Box<Plan>, kind: SetOpKind, all: bool },
    /// Evaluates CTEs once each, lazily, then the body. Data-modifying CTEs run to the end whether read or not.
    With { ctes: Vec<Cte>, body: Box<Plan> },
    /// Reads a CTE of an enclosing `With`, by its id.
    CteScan { cte: usize },
    /// Recursive CTE: `base`, then `step` over the previous round's rows (`WorkTable` with this id) until no more come. `distinct`: UNION.
    RecursiveUnion { id: usize, base: Box<Plan>, step: Box<Plan>, distinct: bool },
    /// The previous round's rows.
    WorkTable { id: usize },
    /// Locks rows of the input by their primary keys as they are asked for, re-reads and re-checks them. Used when the scan would lock more than what
    /// comes out. `below`: whether the scan may do it instead.
    LockRows { input: Box<Plan>, targets: Vec<LockTarget>, below: ScanLocks },
    /// INSERT.
    Insert(Box<Insert>),
    /// UPDATE.
    Update(Box<Update>),
    /// DELETE.
    Delete(Box<Delete>),
    /// MERGE.
    Merge(Box<Merge>),
}

/// A value that the executor derives from a node alone. It is kept there for every later run of a cached plan. The plan does not know its type.
#[derive(Default)]
pub struct Derived(OnceLock<Arc<dyn Any + Send + Sync>>);

impl Derived {
    /// Returns the derived value, computing it on first use.
    pub fn get<T: Any + Send + Sync>(&self, work_out: impl FnOnce() -> Result<T>) -> Result<Arc<T>> {
        if let Some(Ok(known)) = self.0.get().map(|known| known.clone().downcast()) {
            return Ok(known);
        }
        let new = Arc::new(work_out()?);
        let _ = self.0.set(new.clone());
        Ok(new)
    }
}

/// A copy of a node may be changed, so its value is derived again.
impl Clone for Derived {
    fn clone(&self) -> Self {
        Derived::default()
    }
}

impl fmt::Debug for Derived {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Derived")
    }
}

/// A read of one index of one table.
#[derive(Clone, Debug)]
pub struct Scan {
    /// The table.
    pub table: Arc<RelationDescriptor>,
    /// Index id within the table.
    pub index: u32,
    /// The stretches of the index to read; several are read in the given order. Empty means: the whole index.
    pub ranges: Vec<IndexRange>,
    /// Descending key order.
    pub reverse: bool,
    /// Column ids to yield, in output order. `tableoid` and friends are projected above.
    pub columns: Vec<u32>,
    /// If the index does not hold every needed column: fetch the row from the primary index.
    pub fetch_primary: bool,
    /// Over the output row (`columns`); evaluated at the leaseholder when it is pushable.
    pub filter: Option<Expr>,
    /// Stop after this many rows that pass (a constant, parameter, or outer reference).
    pub limit: Option<Expr>,
    /// Partial aggregation at the leaseholder: the scan yields `groups ++ partial states`, for an Aggregate in `Final` phase above.
    pub aggregate: Option<PartialAggregate>,
    /// Lock what passes.
    pub lock: Option<RowLock>,
    /// Which partitions are read, in words.
    pub partitions: Option<Arc<str>>,
    /// The index is inverted, and this is what its terms are asked. `ranges` name nothing but partitions then, and `filter` has all conditions.
    pub search: Option<Box<Search>>,
    /// How much of the ranges is read.
    pub extent: Extent,
    /// The executor's.
    pub derived: Derived,
}

/// How much a scan reads of its ranges. Leaving rows out is optional: more rows may come, and the operator above must cope with them.
#[derive(Clone, Debug, Default)]
pub enum Extent {
    /// All.
    #[default]
    Whole,
    /// At most this many passing rows of each stretch of the index are wanted.
    Top(Expr),
    /// Only the first entry for each value of this many leading key columns is wanted.
    Firsts(usize),
    /// Of a look-up for one row only the first rows are wanted. That is no hint: whoever looks up leaves out the others.
    Best(Box<FirstRows>),
    /// The ranges are of the key columns behind the first, and are looked up under each value that it has. `filter` has all conditions.
    /// The number is the estimate of those values.
    Under(usize),
}

impl Extent {
    /// All rows of a scan over several buckets, in the order of the index. It is [`Extent::Best`] without a count, since the variants are frozen.
    pub(crate) fn merged_buckets() -> Extent {
        let most = Expr::Const { value: Datum::Null, ty: DataType::VOID };
        Extent::Best(Box::new(FirstRows { keys: Vec::new(), most, in_order: true }))
    }

    /// Whether the scan must merge its buckets into the order of the index. A `LockRows` above takes the locks of such a scan.
    pub fn merges_buckets(&self) -> bool {
        matches!(self, Extent::Best(best) if best.most.ty() == DataType::VOID)
    }
}

/// The first rows of a look-up.
#[derive(Clone, Debug)]
pub struct FirstRows {
    /// Their order: columns of the scan.
    pub keys: Vec<SortKey>,
    /// So many.
    pub most: Expr,
    /// Entries of the index come in this order, and each is a row.
    pub in_order: bool,
}

impl Scan {
    /// The vector index that it reads by distance, if it does.
    pub fn vector_index(&self) -> Option<&crate::catalog::descriptor::IndexDescriptor> {
        self.search.as_ref()?;
        self.table.table()?.indexes.iter().find(|index| index.id == self.index && index.metric().is_some())
    }
}

/// What an inverted index is asked.
#[derive(Clone, Debug)]
pub struct Search {
    /// The question. A vector index is asked for the rows nearest to its one value, and `condition` is the distance.
    pub asked: Asked,
    /// The conditions that it comes from, over the output row: for EXPLAIN.
    pub condition: Option<Expr>,
}

/// A question to the terms of an inverted index. The answer is not certain for a row, so the conditions are evaluated on each row that is found.
#[derive(Clone, Debug)]
pub enum Asked {
    /// What a condition asks of one key.
    Key {
        /// Which, the number of a partition aside.
        place: usize,
        /// What.
        question: Question,
        /// The value in the condition, which depends on no row.
        value: Expr,
    },
    /// All of these.
    All(Vec<Asked>),
    /// One of these at least.
    Any(Vec<Asked>),
}

impl Asked {
    /// The values in it.
    pub fn values(&self) -> Vec<&Expr> {
        match self {
            Asked::Key { value, .. } => vec![value],
            Asked::All(parts) | Asked::Any(parts) => parts.iter().flat_map(Asked::values).collect(),
        }
    }
}

/// Bounds on the key columns of an index: `equal` for the leading ones, then a range on the next.
#[derive(Clone, Debug, Default)]
pub struct IndexRange {
    /// Values of the leading key columns, coerced to the column types. NULL matches nothing, except at the positions in `null_equal`.
    pub equal: Vec<Expr>,
    /// Lower bound in SQL order (not key order) of the next column, and whether it is included.
    pub lower: Option<(Expr, bool)>,
    /// Upper bound in SQL order of the next column, and whether it is included.
    pub upper: Option<(Expr, bool)>,
    /// Positions in `equal` that mean `IS NULL`.
    pub null_equal: Vec<usize>,
    /// From this position of `equal` on, the values and the bounds are arrays of one length: `IN`, `= ANY`, a chain of OR. The elements at each
    /// position make a span, unless one is NULL.
    pub lists_from: Option<usize>,
    /// Read only for what the ranges before it did not find: rows by their whole key that are in another region than this one, if they are there at all.
    pub elsewhere: bool,
}

/// The same ranges in every partition or region, if the table has any: its indexes begin with their numbers.
pub fn within_partitions(relation: &RelationDescriptor, ranges: Vec<IndexRange>) -> Vec<IndexRange> {
    let Some(partitioned) = relation.divided() else { return ranges };
    let leaves = partitioned.leaves();
    let numbers: Vec<Expr> = leaves.iter().map(|(n, _)| Expr::Const { value: Datum::Int4(*n), ty: DataType::INT4 }).collect();
    let ranges = if ranges.is_empty() { vec![IndexRange::default()] } else { ranges };
    if numbers.is_empty() {
        // No partition, no rows: NULL equals nothing.
        return vec![IndexRange { equal: vec![Expr::Const { value: Datum::Null, ty: DataType::INT4 }], ..IndexRange::default() }];
    }
    numbers.iter().flat_map(|number| ranges.iter().map(|range| range.within(number))).collect()
}

impl IndexRange {
    /// The range behind one more key before its own.
    pub fn within(&self, first: &Expr) -> IndexRange {
        let mut within = self.clone();
        within.equal.insert(0, first.clone());
        within.null_equal.iter_mut().chain(&mut within.lists_from).for_each(|at| *at += 1);
        within
    }

    /// Whether it has lists of values.
    pub fn has_lists(&self) -> bool {
        self.lists_from.is_some()
    }

    /// Whether the value of the key column at this position is a list.
    pub fn is_list(&self, position: usize) -> bool {
        self.lists_from.is_some_and(|first| position >= first)
    }
}

/// Grouping pushed into a scan.
#[derive(Clone, Debug)]
pub struct PartialAggregate {
    /// Group expressions over the scan's columns.
    pub groups: Vec<Expr>,
    /// Aggregates with partial forms.
    pub calls: Vec<AggregateCall>,
}

/// A row lock.
#[derive(Clone, Copy, Debug)]
pub struct RowLock {
    /// How strong.
    pub strength: LockStrength,
    /// What to do if held; `Block(None)` is replaced by the session's `lock_timeout`.
    pub wait: LockWait,
}

impl RowLock {
    /// The clause that asks for it, as messages name it.
    pub fn clause(&self) -> &'static str {
        match self.strength {
            LockStrength::KeyShare => "FOR KEY SHARE",
            LockStrength::Share => "FOR SHARE",
            LockStrength::NoKeyUpdate => "FOR NO KEY UPDATE",
            LockStrength::Update => "FOR UPDATE",
        }
    }
}

/// When the scan below a `LockRows` locks as it reads, so that nothing is left to do for the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanLocks {
    /// Never: there are joins or conditions in between.
    Never,
    /// It locks more than what comes out, or in another order: only where all of that is wanted anyway.
    Roughly,
    /// It locks just what comes out, unless the transaction has written: its own writes are laid over the rows, and filtered, here.
    Exactly,
}

/// A table whose rows `LockRows` locks.
#[derive(Clone, Debug)]
pub struct LockTarget {
    /// The table.
    pub table: Arc<RelationDescriptor>,
    /// Ordinals of its primary key columns in the input row. All NULL (outer join): nothing to lock.
    pub key: Vec<usize>,
    /// Ordinals of this table's columns in the input row, with column ids: refreshed from the locked version. See also
    /// [`TABLEOID_COLUMN`](super::logical::TABLEOID_COLUMN).
    pub columns: Vec<(usize, u32)>,
    /// Re-checked over the refreshed row.
    pub recheck: Option<Expr>,
    /// Ordinals of columns that decided in a way that cannot be looked at again here (an outer or semi join, a subquery): if one of them has changed, the
    /// statement is run again.
    pub decisive: Vec<usize>,
    /// The lock.
    pub lock: RowLock,
}

/// One column of a `ProjectSet`.
#[derive(Clone, Debug)]
pub enum ProjectSetExpr {
    /// An ordinary expression.
    Scalar(Expr),
    /// A set-returning call.
    Set { function: FunctionRef, args: Vec<Expr>, ty: DataType },
}

/// A sort key.
#[derive(Clone, Debug)]
pub struct SortKey {
    /// What to sort by.
    pub expr: Expr,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
}

/// Join kinds. Right joins are turned around by the planner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// Matching pairs.
    Inner,
    /// And unmatched left rows.
    Left,
    /// And unmatched rows of both sides.
    Full,
    /// Left rows with a match.
    Semi,
    /// Left rows without a match.
    Anti,
}

/// Set operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOpKind {
    /// UNION
    Union,
    /// INTERSECT
    Intersect,
    /// EXCEPT
    Except,
}

/// Grouping.
#[derive(Clone, Debug)]
pub struct Aggregate {
    /// What to group.
    pub input: Plan,
    /// Group expressions.
    pub groups: Vec<Expr>,
    /// With GROUPING SETS / ROLLUP / CUBE: the sets, as ordinals into `groups`; empty means one set of all.
    pub sets: Vec<Vec<usize>>,
    /// Aggregates.
    pub calls: Vec<AggregateCall>,
    /// `GROUPING(…)` uses, as ordinals into `groups`.
    pub grouping: Vec<Vec<usize>>,
    /// Whether the input arrives sorted by the groups (stream) or not (hash, spills).
    pub sorted: bool,
    /// Whole, or the final phase over partial states (input: `groups ++ partial state columns of each call in turn`).
    pub phase: AggregatePhase,
}

/// Where in a two-phase aggregation a node stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregatePhase {
    /// Rows in, results out.
    Complete,
    /// Partial states in, results out.
    Final,
}

/// One aggregate call.
#[derive(Clone, Debug)]
pub struct AggregateCall {
    /// The aggregate.
    pub function: FunctionRef,
    /// Arguments over the input row; empty for `count(*)`.
    pub args: Vec<Expr>,
    /// DISTINCT.
    pub distinct: bool,
    /// ORDER BY inside the call (and WITHIN GROUP).
    pub order: Vec<SortKey>,
    /// FILTER.
    pub filter: Option<Expr>,
    /// Result type.
    pub ty: DataType,
}

/// One window function call.
#[derive(Clone, Debug)]
pub struct WindowCall {
    /// A window function, a built-in aggregate or that of a user.
    pub function: FunctionRef,
    /// Arguments over the input row.
    pub args: Vec<Expr>,
    /// FILTER (aggregates).
    pub filter: Option<Expr>,
    /// The frame.
    pub frame: Frame,
    /// Result type.
    pub ty: DataType,
}

impl WindowCall {
    /// The call of a user's aggregate as an expression. Its arguments are the routine and a row of values.
    pub(crate) fn as_routine_call(&self) -> Option<Expr> {
        super::routine::is_routine(self.function.0).then(|| Expr::ExecutorCall {
            function: self.function,
            args: self.args.clone(),
            ty: self.ty,
        })
    }
}

/// A window frame.
#[derive(Clone, Debug)]
pub struct Frame {
    /// ROWS, RANGE or GROUPS.
    pub unit: FrameUnit,
    /// Where it begins.
    pub start: FrameBound,
    /// Where it ends.
    pub end: FrameBound,
    /// What is left out of it.
    pub exclude: Option<FrameExclusion>,
}

/// EXCLUDE
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameExclusion {
    /// The current row.
    CurrentRow,
    /// The current row and its peers.
    Group,
    /// Its peers, but not the current row.
    Ties,
}

/// Frame units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameUnit {
    /// Rows.
    Rows,
    /// Values.
    Range,
    /// Peer groups.
    Groups,
}

/// Frame bounds.
#[derive(Clone, Debug)]
pub enum FrameBound {
    /// UNBOUNDED PRECEDING
    UnboundedPreceding,
    /// n PRECEDING
    Preceding(Expr),
    /// CURRENT ROW
    CurrentRow,
    /// n FOLLOWING
    Following(Expr),
    /// UNBOUNDED FOLLOWING
    UnboundedFollowing,
}

/// A common table expression.
#[derive(Clone, Debug)]
pub struct Cte {
    /// Unique in the statement.
    pub id: usize,
    /// Name, for EXPLAIN.
    pub name: String,
    /// Its plan.
    pub plan: Plan,
    /// INSERT/UPDATE/DELETE: must run to the end.
    pub modifies: bool,
}

/// INSERT.
#[derive(Clone, Debug)]
pub struct Insert {
    /// Target.
    pub table: Arc<RelationDescriptor>,
    /// Yields one value per target column of `columns`, coerced to the column type, defaults of omitted columns already filled in.
    pub source: Plan,
    /// Column ids that `source` gives, in order: always all stored columns except generated ones.
    pub columns: Vec<u32>,
    /// Row checks and generated columns over the full new row (table columns in descriptor order).
    pub checks: RowChecks,
    /// ON CONFLICT.
    pub conflict: Option<OnConflict>,
    /// RETURNING over the full new row. With `DO UPDATE`, a boolean behind the row tells whether it was updated, and the old row follows.
    pub returning: Option<Vec<Expr>>,
    /// The executor's.
    pub derived: Derived,
}

/// ON CONFLICT.
#[derive(Clone, Debug)]
pub struct OnConflict {
    /// Arbiter index ids; empty: any unique index (DO NOTHING only).
    pub arbiters: Vec<u32>,
    /// DO UPDATE; `None` is DO NOTHING. Expressions see `existing row ++ excluded row`, both all columns in descriptor order.
    pub update: Option<ConflictUpdate>,
}

/// DO UPDATE SET … WHERE ….
#[derive(Clone, Debug)]
pub struct ConflictUpdate {
    /// Column id and its new value.
    pub assignments: Vec<(u32, Expr)>,
    /// WHERE.
    pub predicate: Option<Expr>,
}

/// UPDATE.
#[derive(Clone, Debug)]
pub struct Update {
    /// Target.
    pub table: Arc<RelationDescriptor>,
    /// Yields `all columns of the target row in descriptor order ++ columns of FROM tables`, rows locked. A target row met twice is updated once.
    pub source: Plan,
    /// Column id and its new value, over the source row.
    pub assignments: Vec<(u32, Expr)>,
    /// Over the full new row.
    pub checks: RowChecks,
    /// RETURNING over `new row ++ FROM columns`.
    pub returning: Option<Vec<Expr>>,
    /// The executor's.
    pub derived: Derived,
}

/// DELETE.
#[derive(Clone, Debug)]
pub struct Delete {
    /// Target.
    pub table: Arc<RelationDescriptor>,
    /// As for UPDATE.
    pub source: Plan,
    /// RETURNING over the source row.
    pub returning: Option<Vec<Expr>>,
    /// The executor's.
    pub derived: Derived,
}

/// MERGE.
#[derive(Clone, Debug)]
pub struct Merge {
    /// Target.
    pub table: Arc<RelationDescriptor>,
    /// Yields `all columns of the target row in descriptor order ++ columns of the data source`; the former are NULL if the source row has no match.
    pub source: Plan,
    /// The first that applies is done.
    pub clauses: Vec<MergeClause>,
    /// Over the full new row.
    pub checks: RowChecks,
    /// The executor's.
    pub derived: Derived,
}

/// `WHEN [NOT] MATCHED [AND …] THEN …`; expressions see the source row.
#[derive(Clone, Debug)]
pub struct MergeClause {
    /// Whether it is for rows of the target: MATCHED or NOT MATCHED BY SOURCE. The predicate tells those two apart.
    pub matched: bool,
    /// AND.
    pub predicate: Option<Expr>,
    /// THEN.
    pub action: MergeAction,
}

/// What a clause of MERGE does.
#[derive(Clone, Debug)]
pub enum MergeAction {
    /// DO NOTHING
    Nothing,
    /// DELETE
    Delete,
    /// UPDATE: column ids and their new values.
    Update(Vec<(u32, Expr)>),
    /// INSERT: all stored columns that are not generated.
    Insert(Vec<(u32, Expr)>),
    /// The RETURNING list, by output column. It is the last clause, and never chosen for a row. Its expressions see
    /// `written or deleted row ++ name of the action ++ has an old row ++ has a new row ++ source row`.
    Returning(Vec<(usize, Expr)>),
}

impl MergeClause {
    /// The RETURNING list among the clauses of a statement.
    pub fn returning(clauses: &[MergeClause]) -> Option<&[(usize, Expr)]> {
        if let MergeAction::Returning(list) = &clauses.last()?.action { Some(list) } else { None }
    }

    /// Its expressions.
    pub(crate) fn exprs(&self) -> impl Iterator<Item = &Expr> {
        let values = match &self.action {
            MergeAction::Update(values) | MergeAction::Insert(values) => &values[..],
            MergeAction::Nothing | MergeAction::Delete | MergeAction::Returning(_) => &[],
        };
        let returned = Self::returning(std::slice::from_ref(self)).unwrap_or_default();
        self.predicate.iter().chain(values.iter().map(|v| &v.1)).chain(returned.iter().map(|r| &r.1))
    }
}

/// The name in [`RowChecks::checks`] of what row security demands of an inserted row after its BEFORE triggers. Such a check raises its own error.
pub const INSERT_POLICY: &str = "\u{1}\u{1}insert";
/// The same for an updated row.
pub const UPDATE_POLICY: &str = "\u{1}\u{1}update";

/// What every new version of a row must pass. Expressions see the full row in descriptor order.
#[derive(Clone, Debug, Default)]
pub struct RowChecks {
    /// Generated columns: ordinal and expression, computed first.
    pub generated: Vec<(usize, Expr)>,
    /// CHECK constraints by name.
    pub checks: Vec<(String, Expr)>,
    /// Partial index predicates by index id.
    pub predicates: Vec<(u32, Expr)>,
}
