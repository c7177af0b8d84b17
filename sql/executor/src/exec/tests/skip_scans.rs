//! Scans that leave rows out: what they give is enough, and little more.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::fixture::*;
use crate::catalog::descriptor::RelationKind;
use crate::plan::expr::Expr;
use crate::plan::node::*;
use crate::types::DataType;

const ROWS: i32 = 1500;
const T: [DataType; 3] = [INT4, INT4, TEXT];

/// `t` with the numbers from 0, `b` is one of 0 to 5 or NULL; and two more indexes, on (b, c) and on (c, a).
async fn filled() -> Fixture {
    let mut f = Fixture::new();
    let mut table = (*f.table("t")).clone();
    if let RelationKind::Table(t) = &mut table.kind {
        t.indexes.push(index(4, "t_b_c", false, &[(2, false), (3, false)]));
        t.indexes.push(index(5, "t_c_a", false, &[(3, false), (1, false)]));
    }
    let mut catalog = (*f.catalog).clone();
    catalog.relations.insert(table.id, Arc::new(table));
    f.catalog = Arc::new(catalog);
    let row = |n: i32| vec![int(n), if n % 7 == 6 { null() } else { int(n % 7) }, text(&format!("r{n:04}"))];
    let rows = values((0..ROWS).map(row).collect(), &T);
    f.run(plan(Node::Insert(Box::new(insert(&f.table("t"), rows))), &[])).await.expect("inserts");
    f
}

async fn found(f: &Fixture, index: u32, ranges: Vec<IndexRange>, filter: Option<Expr>, change: impl Fn(&mut Scan)) -> Vec<String> {
    let mut scan = scan(&f.table("t"), index, ranges, filter);
    change(&mut scan);
    shown(&f.rows(scan_plan(scan)).await)
}

#[tokio::test]
async fn a_skip_scan_seeks_to_each_value() {
    let f = filled().await;
    let all: BTreeSet<String> = ["0", "1", "2", "3", "4", "5", "null"].map(String::from).into();
    for (index, reverse) in [(2, false), (2, true), (4, false), (4, true)] {
        let rows = found(&f, index, vec![], None, |scan| (scan.extent, scan.reverse) = (Extent::Firsts(1), reverse)).await;
        let values: BTreeSet<String> = rows.iter().filter_map(|row| row.split(' ').nth(1)).map(String::from).collect();
        assert_eq!(values, all);
        assert!(rows.len() < 20, "{rows:?}");
        // The first of each, by the second key.
        let first = if reverse { "1498 0 r1498" } else { "0 0 r0000" };
        assert!(index != 4 || rows.iter().any(|row| row == first), "{rows:?}");
    }
    let rows = found(&f, 5, vec![], None, |scan| scan.extent = Extent::Firsts(1)).await;
    assert_eq!(rows.len(), ROWS as usize, "all values are different");
}

#[tokio::test]
async fn the_first_rows_of_each_range_are_read() {
    let f = filled().await;
    let range = |b: i32| IndexRange { equal: vec![int(b)], ..IndexRange::default() };
    let rows = found(&f, 4, vec![range(1), range(5)], None, |scan| scan.extent = Extent::Top(int(2))).await;
    assert_eq!(rows, ["1 1 r0001", "8 1 r0008", "5 5 r0005", "12 5 r0012"]);
    let last = found(&f, 4, vec![range(1), range(5)], None, |scan| (scan.extent, scan.reverse) = (Extent::Top(int(1)), true)).await;
    assert_eq!(last, ["1496 5 r1496", "1499 1 r1499"]);
    assert!(found(&f, 4, vec![range(1)], None, |scan| scan.extent = Extent::Top(int(0))).await.is_empty());
}

#[tokio::test]
async fn a_second_key_is_looked_up_under_each_value_of_the_first() {
    let f = filled().await;
    let under = |scan: &mut Scan| scan.extent = Extent::Under(1);
    let range = IndexRange { equal: vec![text("r0006")], ..IndexRange::default() };
    assert_eq!(found(&f, 4, vec![range], Some(op("=", col(2, TEXT), text("r0006"))), under).await, ["6 null r0006"]);
    // There are too many first values to try them all.
    for a in [7, 1400] {
        let range = IndexRange { equal: vec![int(a)], ..IndexRange::default() };
        let rows = found(&f, 5, vec![range], Some(op("=", col(0, INT4), int(a))), under).await;
        assert_eq!(rows, [format!("{a} {} r{a:04}", a % 7)]);
    }
}
