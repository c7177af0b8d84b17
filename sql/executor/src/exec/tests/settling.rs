//! What is the same for every row is computed once, and only if it can be.

use std::sync::Arc;

use super::fixture::*;
use crate::plan::expr::Expr;
use crate::plan::node::*;
use crate::types::{DataType, Datum};

fn rows(exprs: Vec<Expr>) -> Plan {
    let types: Vec<DataType> = exprs.iter().map(Expr::ty).collect();
    let input = values(vec![vec![int(1)], vec![int(2)]], &[INT4]);
    plan(Node::Project { input: Box::new(input), exprs }, &types)
}

#[tokio::test]
async fn rows_share_what_does_not_depend_on_them() {
    let f = Fixture::new();
    let array = |first| Expr::Array { elements: vec![first, op("+", int(1), int(2))], element: INT4, nested: false };
    let found = f.rows(rows(vec![array(int(7)), array(col(0, INT4))])).await;
    assert_eq!(shown(&found), ["{7,3} {1,3}", "{7,3} {2,3}"]);
    let (Datum::Array(first), Datum::Array(second)) = (&found[0][0], &found[1][0]) else { panic!("{found:?}") };
    assert!(Arc::ptr_eq(first, second), "it was computed for each row");
}

#[tokio::test]
async fn what_fails_fails_where_a_row_asks_for_it() {
    let f = Fixture::new();
    let broken = |from: i32| {
        let divided =
            Expr::Case { branches: vec![(op(">=", col(0, INT4), int(from)), op("/", int(1), int(0)))], otherwise: None, ty: INT4 };
        rows(vec![divided])
    };
    assert_eq!(shown(&f.rows(broken(3)).await), ["null", "null"]);
    assert_eq!(f.run(broken(2)).await.expect_err("it divides").code.as_str(), "22012");
}
