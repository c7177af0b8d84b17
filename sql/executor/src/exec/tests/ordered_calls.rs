//! Aggregates that want their rows in order: the input sorted once gives what each call gives that keeps and sorts its rows.

use proptest::prelude::*;

use super::fixture::*;
use crate::plan::expr::Expr;
use crate::plan::node::*;
use crate::types::{DataType, Datum};

const T: [DataType; 3] = [INT4, INT4, TEXT];

/// Groups, numbers and texts, with a few of each.
fn rows() -> impl Strategy<Value = Vec<Vec<Expr>>> {
    let number = |most: i32| prop_oneof![1 => Just(null()), 6 => (0..most).prop_map(int)];
    let row = (number(3), number(5), "[ab]{0,2}").prop_map(|(group, number, word)| vec![group, number, text(&word)]);
    proptest::collection::vec(row, 0..60)
}

fn ordered(name: &str, args: Vec<Expr>, order: Vec<SortKey>, distinct: bool) -> AggregateCall {
    AggregateCall { order, distinct, ..call(name, args) }
}

/// `grouped`: by the first column.
fn aggregate(rows: &[Vec<Expr>], estimate: f64, grouped: bool, calls: Vec<AggregateCall>) -> Plan {
    let input = Plan { rows: estimate, ..values(rows.to_vec(), &T) };
    let groups = if grouped { vec![col(0, INT4)] } else { vec![] };
    let types: Vec<DataType> = groups.iter().map(Expr::ty).chain(calls.iter().map(|call| call.ty)).collect();
    let (sets, grouping, phase) = (vec![], vec![], AggregatePhase::Complete);
    plan(Node::Aggregate(Box::new(Aggregate { input, groups, sets, calls, grouping, sorted: false, phase })), &types)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn one_sort_serves_all_calls(rows in rows(), grouped: bool, descending: bool, which in 0..6_usize) {
        let (number, word) = (col(1, INT4), col(2, TEXT));
        let calls = || match which {
            0 => vec![ordered("array_agg", vec![word.clone()], vec![key(number.clone(), descending)], false), call("count", vec![number.clone()])],
            1 => vec![ordered("count", vec![number.clone()], vec![], true), ordered("sum", vec![number.clone()], vec![], true)],
            2 => vec![ordered("array_agg", vec![number.clone()], vec![key(number.clone(), descending)], true), call("max", vec![word.clone()])],
            3 => vec![ordered("count", vec![word.clone()], vec![], true), call("max", vec![number.clone()]), ordered("sum", vec![number.clone()], vec![], true)],
            4 => vec![
                ordered("array_agg", vec![word.clone()], vec![key(number.clone(), descending)], false),
                ordered("count", vec![number.clone()], vec![], true),
                ordered("array_agg", vec![number.clone()], vec![key(word.clone(), descending), key(number.clone(), false)], false),
            ],
            _ => {
                let value = Expr::Cast { input: Box::new(number.clone()), from: INT4, to: DataType::FLOAT8, typmod: -1, explicit: false };
                let half = Expr::Const { value: Datum::Float8(0.4), ty: DataType::FLOAT8 };
                vec![ordered("percentile_cont", vec![half, value.clone()], vec![key(value, descending)], false)]
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let f = Fixture::new();
            let mut kept = shown(&f.rows(aggregate(&rows, 1.0, grouped, calls())).await);
            let mut sorted = shown(&f.rows(aggregate(&rows, 1e6, grouped, calls())).await);
            kept.sort();
            sorted.sort();
            assert_eq!(kept, sorted);
            assert!(grouped || kept.len() == 1);
        });
    }
}
