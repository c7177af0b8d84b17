//! Operators over columns against the same operators over rows: what comes out is the same, in the same order, and so is what goes wrong.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use proptest::prelude::*;

use super::fixture::*;
use crate::error::Result;
use crate::exec::columns::{Batch, ColumnBatch};
use crate::exec::program::tests::{TYPES, aggregate, datum, expr};
use crate::exec::relational::{self, basic, hash_join, merge_join, sort};
use crate::exec::{ExecContext, Operator, RowBatch, value};
use crate::plan::expr::Expr;
use crate::plan::node::*;
use crate::types::{DataType, Datum};

/// Gives what it has, in columns or in rows.
struct Source(VecDeque<Batch>);

#[async_trait]
impl Operator for Source {
    async fn next(&mut self, _: &Plan, _: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        Ok(self.0.pop_front().map(Batch::into_rows))
    }
    async fn next_batch(&mut self, _: &Plan, _: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        Ok(self.0.pop_front())
    }
}

type Rows = Vec<Vec<Datum>>;

/// Which rows come together, and which of those parts in columns.
type Cuts = Vec<(usize, bool)>;

fn source(rows: &Rows, cuts: &Cuts, columns: bool) -> Box<dyn Operator> {
    let (mut rest, mut batches) = (&rows[..], VecDeque::new());
    for (length, by_column) in cuts.iter().copied().chain([(usize::MAX, true)]) {
        let (part, behind) = rest.split_at(length.min(rest.len()));
        rest = behind;
        let mut batch = RowBatch::new(TYPES.len());
        part.iter().for_each(|row| batch.push(row));
        batches.push_back(if columns && by_column { Batch::Columns(ColumnBatch::from_rows(batch)) } else { Batch::Rows(batch) });
    }
    Box::new(Source(batches))
}

fn rows() -> impl Strategy<Value = Rows> {
    let row: Vec<_> = TYPES.iter().map(|ty| datum(*ty)).collect();
    proptest::collection::vec(row, 0..60)
}

fn cuts() -> impl Strategy<Value = Cuts> {
    proptest::collection::vec((0..30_usize, any::<bool>()), 0..4)
}

/// Stands for an input, of which operators look at nothing but its columns and how many rows it may have.
fn input() -> Plan {
    Plan { rows: 1e6, ..plan(Node::Empty, &TYPES) }
}

/// The same rows as a plan.
fn constants(rows: &Rows) -> Plan {
    let constant = |(value, ty): (&Datum, DataType)| Expr::Const { value: value.clone(), ty };
    values(rows.iter().map(|row| row.iter().zip(TYPES).map(constant).collect()).collect(), &TYPES)
}

/// Rows to the byte, or code and message of an error.
type Outcome = std::result::Result<Vec<Vec<u8>>, (String, String)>;

fn encoded(result: Result<Rows>) -> Outcome {
    let bytes = |row: &Vec<Datum>| {
        let mut bytes = Vec::new();
        value::encode_spill(row, &mut bytes);
        bytes
    };
    match result {
        Ok(rows) => Ok(rows.iter().map(bytes).collect()),
        Err(error) => Err((error.code.to_string(), error.message)),
    }
}

async fn outcome(f: &Fixture, plan: Plan, root: Box<dyn Operator>) -> Outcome {
    encoded(f.operate(plan, root).await)
}

fn block<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(work)
}

fn any_type() -> impl Strategy<Value = DataType> {
    proptest::sample::select(TYPES.to_vec())
}

const KINDS: [JoinKind; 5] = [JoinKind::Inner, JoinKind::Left, JoinKind::Full, JoinKind::Semi, JoinKind::Anti];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn filters_and_projections(
        rows in rows(), cuts in cuts(), predicate in expr(DataType::BOOL, 2),
        exprs in proptest::collection::vec(any_type().prop_flat_map(|ty| expr(ty, 2)), 1..4),
    ) {
        block(async {
            let f = Fixture::new();
            let filter = || plan(Node::Filter { input: Box::new(input()), predicate: predicate.clone() }, &TYPES);
            let filtered = |columns| Box::new(basic::Filter::new(source(&rows, &cuts, columns), &predicate)) as Box<dyn Operator>;
            assert_eq!(outcome(&f, filter(), filtered(true)).await, outcome(&f, filter(), filtered(false)).await, "{predicate:?}");
            let types: Vec<DataType> = exprs.iter().map(Expr::ty).collect();
            let project = || plan(Node::Project { input: Box::new(input()), exprs: exprs.clone() }, &types);
            let projected = |columns| Box::new(basic::Project::new(source(&rows, &cuts, columns), &exprs)) as Box<dyn Operator>;
            assert_eq!(outcome(&f, project(), projected(true)).await, outcome(&f, project(), projected(false)).await, "{exprs:?}");
        });
    }

    #[test]
    fn joins(
        left in (rows(), cuts()), right in (rows(), cuts()), kind in 0..5_usize, keys in proptest::collection::vec(0..TYPES.len(), 1..3),
        divides in proptest::option::of(-3..4_i32), merges in any::<bool>(), tight in any::<bool>(),
    ) {
        block(async {
            let mut f = Fixture::new();
            // A merge join must have room for the rows of a key.
            f.budget = if !tight { 1 << 30 } else if merges { 6000 } else { 1 };
            let (kind, width) = (KINDS[kind], TYPES.len());
            let types: Vec<DataType> = if matches!(kind, JoinKind::Semi | JoinKind::Anti) { TYPES.to_vec() } else { [TYPES, TYPES].concat() };
            // It fails where the right side has a zero.
            let residual = divides.map(|least| op("<", op("/", col(0, INT4), col(width + 1, INT4)), int(least)));
            let key = |n: &usize| col(*n, TYPES[*n]);
            let sorted = |n: &usize| SortKey { expr: key(n), descending: false, nulls_first: false };
            let (mut left, mut right) = (left, right);
            if merges {
                let orders: Vec<sort::Order> = keys.iter().map(|n| sort::Order::of(&sorted(n))).collect();
                let by = |row: &Vec<Datum>| keys.iter().map(|n| row[*n].clone()).collect::<Vec<_>>();
                left.0.sort_by(|a, b| sort::compare_orders(&orders, &by(a), &by(b)));
                right.0.sort_by(|a, b| sort::compare_orders(&orders, &by(a), &by(b)));
            }
            let join = || {
                let (left, right, residual) = (Box::new(input()), Box::new(input()), residual.clone());
                let node = if merges {
                    let (left_keys, right_keys) = (keys.iter().map(sorted).collect(), keys.iter().map(sorted).collect());
                    Node::MergeJoin { left, right, kind, left_keys, right_keys, residual }
                } else {
                    let (left_keys, right_keys) = (keys.iter().map(key).collect(), keys.iter().map(key).collect());
                    Node::HashJoin { left, right, kind, left_keys, right_keys, residual }
                };
                plan(node, &types)
            };
            let joined = |columns| -> Box<dyn Operator> {
                let (left, right) = (source(&left.0, &left.1, columns), source(&right.0, &right.1, columns));
                if merges { Box::new(merge_join::MergeJoin::new(left, right)) } else { Box::new(hash_join::HashJoin::new(left, right)) }
            };
            // The same by looking at every pair, one after the other where the right side is read anew for each row, and many at once.
            let equal = || keys.iter().map(|n| op("=", key(n), col(width + n, TYPES[*n])));
            let nested = |lateral| Node::NestedLoop {
                left: Box::new(constants(&left.0)), right: Box::new(constants(&right.0)), kind,
                predicate: Some(Expr::And(equal().chain(residual.clone()).collect())), lateral,
            };
            let mut expected = encoded(f.run(plan(nested(kind != JoinKind::Full), &types)).await.map(|(rows, _)| rows));
            let at_once = encoded(f.run(plan(nested(false), &types)).await.map(|(rows, _)| rows));
            assert_eq!(at_once, expected);
            let mut found = outcome(&f, join(), joined(true)).await;
            expected.iter_mut().chain(&mut found).for_each(|rows| rows.sort());
            // Which of several matches a semi join looks at first, and whether it fails there, is its own business.
            let matches = matches!(kind, JoinKind::Semi | JoinKind::Anti) && (expected.is_err() || found.is_err());
            // AND goes on behind a comparison that gives NULL; a join by keys does not.
            let unknown = left.0.iter().chain(&right.0).any(|row| keys.iter().any(|n| matches!(row[*n], Datum::Null)));
            let either = residual.is_some() && (matches || unknown && expected.is_err());
            assert!(found == expected || either, "{found:?} {expected:?}");
        });
    }

    #[test]
    fn groups(
        rows in rows(), cuts in cuts(), by in proptest::collection::vec(any_type().prop_flat_map(|ty| expr(ty, 1)), 0..3),
        calls in proptest::collection::vec((aggregate(), proptest::bool::weighted(0.2)), 0..4), tight in any::<bool>(),
    ) {
        let distinct = |(call, distinct): (AggregateCall, bool)| AggregateCall { distinct: distinct && !call.args.is_empty(), ..call };
        let calls: Vec<AggregateCall> = calls.into_iter().map(distinct).collect();
        block(async {
            let mut f = Fixture::new();
            f.budget = if tight { 1 } else { 1 << 30 };
            let types: Vec<DataType> = by.iter().map(Expr::ty).chain(calls.iter().map(|call| call.ty)).collect();
            let node = || Aggregate {
                input: input(), groups: by.clone(), sets: vec![], calls: calls.clone(), grouping: vec![], sorted: false, phase: AggregatePhase::Complete,
            };
            let grouped = |columns| relational::aggregate::open(source(&rows, &cuts, columns), &node());
            let plan = || plan(Node::Aggregate(Box::new(node())), &types);
            let (mut columns, mut rows) = (outcome(&f, plan(), grouped(true)).await, outcome(&f, plan(), grouped(false)).await);
            if tight {
                columns.iter_mut().chain(&mut rows).for_each(|rows| rows.sort());
            }
            assert_eq!(columns, rows, "{by:?} {calls:?}");
        });
    }

    #[test]
    fn sorts(
        rows in rows(), cuts in cuts(), keys in proptest::collection::vec((any_type().prop_flat_map(|ty| expr(ty, 1)), any::<[bool; 2]>()), 1..3),
        limit in proptest::option::of(0..50_i32), tight in any::<bool>(),
    ) {
        block(async {
            let mut f = Fixture::new();
            f.budget = if tight { 1 } else { 1 << 30 };
            let key = |(expr, [descending, nulls_first]): (Expr, [bool; 2])| SortKey { expr, descending, nulls_first };
            let keys: Vec<SortKey> = keys.into_iter().map(key).collect();
            let node = || plan(Node::Sort { input: Box::new(input()), keys: keys.clone(), limit: limit.map(int) }, &TYPES);
            let sorted = |columns| Box::new(sort::Sort::new(source(&rows, &cuts, columns))) as Box<dyn Operator>;
            assert_eq!(outcome(&f, node(), sorted(true)).await, outcome(&f, node(), sorted(false)).await, "{keys:?}");
        });
    }

    #[test]
    fn ranks(rows in rows(), cuts in cuts(), partition in 0..TYPES.len(), by in 0..TYPES.len()) {
        block(async {
            let f = Fixture::new();
            let (keys, mut rows) = ([key(col(partition, TYPES[partition]), false), key(col(by, TYPES[by]), false)], rows);
            rows.sort_by(|a, b| sort::compare_keys(&keys, &[a[partition].clone(), a[by].clone()], &[b[partition].clone(), b[by].clone()]));
            let frame = Frame { unit: FrameUnit::Range, start: FrameBound::UnboundedPreceding, end: FrameBound::CurrentRow, exclude: None };
            let call = |name| WindowCall { function: function(name, &[]), args: vec![], filter: None, frame: frame.clone(), ty: DataType::INT8 };
            let types: Vec<DataType> = TYPES.into_iter().chain([DataType::INT8; 3]).collect();
            let node = || {
                let calls = ["row_number", "rank", "dense_rank"].map(call).to_vec();
                plan(Node::Window { input: Box::new(input()), partition: vec![keys[0].expr.clone()], order: vec![keys[1].clone()], calls }, &types)
            };
            let ranked = Box::new(relational::ranks::Ranks::new(source(&rows, &cuts, true)));
            let windowed = Box::new(relational::window::Window::new(source(&rows, &cuts, false)));
            assert_eq!(outcome(&f, node(), ranked).await, outcome(&f, node(), windowed).await);
            let firsts = || plan(Node::DistinctOn { input: Box::new(input()), keys: vec![keys[0].expr.clone()] }, &TYPES);
            let distinct = |columns| Box::new(relational::distinct::DistinctOn::new(source(&rows, &cuts, columns))) as Box<dyn Operator>;
            assert_eq!(outcome(&f, firsts(), distinct(true)).await, outcome(&f, firsts(), distinct(false)).await);
        });
    }

    /// Through a real table: the leaseholder hands over blocks, and rows where there are none.
    #[test]
    fn tables(values in proptest::collection::vec((proptest::option::of(-4..12_i32), 0..5_i32), 0..90), least in -5..12_i32, writes in any::<bool>()) {
        block(async {
            let f = Fixture::in_blocks();
            let t = f.table("t");
            let row = |(n, (b, c)): (usize, &(Option<i32>, i32))| vec![int(n as i32), b.map_or_else(null, int), text(&format!("{c}-{n}"))];
            let stored: Vec<Vec<Expr>> = values.iter().enumerate().map(row).collect();
            if !stored.is_empty() {
                f.run(plan(Node::Insert(Box::new(insert(&t, self::values(stored.clone(), &[INT4, INT4, TEXT])))), &[])).await.expect("inserts");
            }
            let filter = op(">", col(1, INT4), int(least));
            let here = || plan(Node::Filter { input: Box::new(self::values(stored.clone(), &[INT4, INT4, TEXT])), predicate: filter.clone() }, &[INT4, INT4, TEXT]);
            let expected = shown(&f.rows(here()).await);
            // The first scan packs, later ones read blocks, one that records its reads digests what it is given; and a write cuts.
            for round in 0..3 {
                let there = || Plan { rows: 1e6, ..scan_plan(scan(&t, 1, vec![], Some(filter.clone()))) };
                assert_eq!(shown(&f.rows(there()).await), expected, "round {round}");
                if writes && round == 1 && !stored.is_empty() {
                    let mut txn = f.kv.begin(Default::default());
                    let (rows, _) = f.run_in(&mut txn, false, there()).await.expect("reads");
                    assert_eq!(shown(&rows), expected);
                    txn.commit().await.expect("commits");
                }
            }
        });
    }
}

#[tokio::test]
async fn look_ups_turn_to_the_whole_table() {
    let mut f = Fixture::new();
    let (t, types) = (f.table("t"), [INT4, INT4, TEXT]);
    let row = |n: i32| vec![int(n), if n % 5 == 0 { null() } else { int(n % 7) }, text(&n.to_string())];
    f.run(plan(Node::Insert(Box::new(insert(&t, values((0..40).map(row).collect(), &types)))), &[])).await.expect("inserts");
    // Batches of a few rows, some of which find nothing.
    let some = |from: i32| values((from..from + 6).map(|n| vec![if n == 8 { null() } else { int(n) }]).collect(), &[INT4]);
    let join = |kind| {
        let range = IndexRange { equal: vec![col(0, INT4)], ..IndexRange::default() };
        let lookup = Box::new(scan(&t, 2, vec![range], Some(op(">", col(0, INT4), int(3)))));
        let left = Box::new(plan(Node::Append { inputs: (0..5).map(|n| some(2 * n)).collect() }, &[INT4]));
        let pairs = if matches!(kind, JoinKind::Inner | JoinKind::Left) { 4 } else { 1 };
        plan(
            Node::LookupJoin { left, kind, lookup, residual: Some(op("<", col(0, INT4), col(1, INT4))) },
            &[INT4, INT4, INT4, TEXT][..pairs],
        )
    };
    for kind in [JoinKind::Inner, JoinKind::Left, JoinKind::Semi, JoinKind::Anti] {
        let mut found = Vec::new();
        // Never, in the middle, and at once.
        for rows in [0, 200, 40] {
            Arc::get_mut(&mut f.catalog).expect("nobody else has it").row_counts.insert(t.id, rows);
            let mut joined = shown(&f.rows(join(kind)).await);
            joined.sort();
            found.push(joined);
        }
        assert!(!found[0].is_empty());
        assert!(found.iter().all(|joined| *joined == found[0]), "{kind:?}: {found:?}");
    }
}
