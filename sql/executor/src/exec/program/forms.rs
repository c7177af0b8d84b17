//! Programs between releases: what the release before understands, and what becomes of a program of the next one.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use meridian_storage::Version;
use meridian_txn::api::ProgramEvaluator;

use super::tests::{program, table};
use super::*;
use crate::exec::tests::fixture::{call, col, function};
use crate::forms::before;
use crate::functions::{Volatility, all_functions};

fn file(name: &str) -> PathBuf {
    Path::new("src/exec/program").join(name)
}

/// A leaseholder refuses a program with a function that it does not have.
#[test]
fn released_functions_keep_their_oids_and_names() {
    let may_travel = all_functions().filter(|f| f.volatility != Volatility::Volatile);
    let now: BTreeSet<String> = may_travel.map(|f| format!("{} {}", f.oid, f.name)).collect();
    let before = before(&file("functions.txt"), &now);
    let gone: Vec<_> = before.difference(&now).collect();
    assert!(gone.is_empty(), "gateways of the release before send programs with these: {gone:?}");
}

/// A program with a bit of everything, with the environment that stable functions need.
fn sample() -> ScanProgram {
    let table = table();
    let layout = IndexLayout::new(&table, &table.primary).unwrap();
    let like = Expr::Call {
        function: function("like", &[DataType::TEXT; 2]),
        args: vec![col(4, DataType::TEXT), Expr::Const { value: Datum::text("%a%"), ty: DataType::TEXT }],
        ty: DataType::BOOL,
    };
    let filter = Expr::And(vec![like, Expr::IsNull { input: Box::new(col(1, DataType::INT4)), negated: true }]);
    let bytes = program(&layout, &(Some(filter), Some((vec![col(7, DataType::BOOL)], vec![call("count", Vec::new())]))));
    let (program, _) = grown::read::<ScanProgram>(&bytes).unwrap();
    let session = Arc::new(value::neutral_session().clone());
    ScanProgram { environment: Some(Environment { session, transaction_micros: 1, statement_micros: 2 }), ..program }
}

#[test]
fn the_release_before_reads_the_same_bytes() {
    let bytes = sample().encode().unwrap();
    let hex = bytes.chunks(32).enumerate().map(|(at, line)| {
        line.iter().fold(format!("{at:02} "), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        })
    });
    let now: BTreeSet<String> = hex.collect();
    assert_eq!(
        before(&file("program.txt"), &now),
        now,
        "nodes of the release before read programs as they always were: see the essay of this module"
    );
}

#[test]
fn a_program_of_the_next_release_is_refused_if_it_means_more() {
    let next = Version(Version::NEWEST.0 + 1);
    let with = |sampled: Option<u32>| {
        let mut writer = Writer::new(&sample(), next).unwrap();
        writer.field(next, 1, &sampled).unwrap();
        Bytes::from(writer.finish())
    };
    assert_eq!(with(None), sample().encode().unwrap(), "one that makes no use of it is as ever");
    assert!(SqlPrograms.start(&with(None)).is_ok());
    let refusal = SqlPrograms.start(&with(Some(10))).err().unwrap();
    assert!(refusal.contains("newer release"), "{refusal}");
}
