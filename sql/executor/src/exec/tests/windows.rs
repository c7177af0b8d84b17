//! Windows whose rows go through give what windows give that are collected.

use proptest::prelude::*;

use super::fixture::*;
use crate::exec::open_node;
use crate::exec::relational::running::{RunningWindow, are_running};
use crate::exec::relational::window::Window;
use crate::plan::expr::Expr;
use crate::plan::node::*;
use crate::types::{DataType, Datum};

const T: [DataType; 3] = [INT4, INT4, INT4];

fn number(most: i32) -> impl Strategy<Value = Datum> {
    prop_oneof![1 => Just(Datum::Null), 5 => (0..most).prop_map(Datum::Int4)]
}

/// A call of a window function over the third column.
fn window_call(name: &str, args: Vec<Expr>, (unit, end): (FrameUnit, FrameBound), filter: Option<Expr>) -> WindowCall {
    let types: Vec<DataType> = args.iter().map(Expr::ty).collect();
    let (function, frame) = (function(name, &types), Frame { unit, start: FrameBound::UnboundedPreceding, end, exclude: None });
    WindowCall { function, args, filter, frame, ty: DataType::INT8 }
}

/// A sum over a row and the two before it.
fn moving(args: Vec<Expr>) -> WindowCall {
    let call = window_call("sum", args, (FrameUnit::Rows, FrameBound::CurrentRow), Some(op("<>", col(2, INT4), int(5))));
    WindowCall { frame: Frame { start: FrameBound::Preceding(int(2)), ..call.frame }, ..call }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn rows_that_go_through_get_the_same(
        rows in proptest::collection::vec((number(3), number(4), number(9)), 0..70),
        which in proptest::collection::vec((0..12_usize, 0..3_usize, 0..3_usize), 1..4),
        ordered: bool, tight: bool,
    ) {
        let mut rows: Vec<Vec<Datum>> = rows.into_iter().map(|(a, b, c)| vec![a, b, c]).collect();
        rows.sort();
        let rows: Vec<Vec<Expr>> = rows.into_iter().map(|row| row.into_iter().map(|value| Expr::Const { value, ty: INT4 }).collect()).collect();
        let one = |(name, unit, end): &(usize, usize, usize)| {
            let unit = [FrameUnit::Rows, FrameUnit::Range, FrameUnit::Groups][*unit];
            let end = if *end == 0 { FrameBound::UnboundedFollowing } else { FrameBound::CurrentRow };
            let value = col(2, INT4);
            let (name, args) = match name {
                0 => ("sum", vec![value]),
                1 => ("count", vec![value]),
                2 => ("first_value", vec![value]),
                3 => ("last_value", vec![value]),
                4 => ("lag", vec![value, int(2), int(-1)]),
                5 => ("rank", vec![]),
                7 => ("lead", vec![value, int(3), int(-1)]),
                8 => return moving(vec![value]),
                9 => ("ntile", vec![int(3)]),
                10 => ("percent_rank", vec![]),
                11 => ("cume_dist", vec![]),
                _ => ("max", vec![value]),
            };
            let filter = (name == "count").then(|| op(">", col(2, INT4), int(3)));
            window_call(name, args, (unit, end), filter)
        };
        let calls: Vec<WindowCall> = which.iter().map(one).collect();
        let order = if ordered { vec![key(col(1, INT4), false)] } else { vec![] };
        // Whoever looks ahead does not wait for the end of its peers.
        prop_assume!(are_running(&order, &calls));
        let types: Vec<DataType> = T.into_iter().chain(calls.iter().map(|call| call.ty)).collect();
        let (input, partition) = (Box::new(values(rows, &T)), vec![col(0, INT4)]);
        let plan = plan(Node::Window { input: input.clone(), partition, order, calls }, &types);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let mut f = Fixture::new();
            let collected = f.operate(plan.clone(), Box::new(Window::new(open_node(&input, false)))).await.expect("collects");
            // Rows that wait for their partition go to disk.
            f.budget = if tight { 2000 } else { f.budget };
            let through = f.operate(plan.clone(), Box::new(RunningWindow::new(open_node(&input, false), &plan))).await.expect("goes through");
            assert_eq!(shown(&through), shown(&collected));
        });
    }
}
