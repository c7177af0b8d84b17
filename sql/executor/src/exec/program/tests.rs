//! Programs over blocks against the same programs over rows: random tables, programs, cuts between the two.

use meridian_txn::api::{Block, Needs as Missing, ProgramEvaluator};
use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::catalog::descriptor::*;
use crate::exec::tests::fixture::{call, col, column, function, index, op};

pub(crate) const TYPES: [DataType; 8] =
    [DataType::INT4, DataType::INT4, DataType::INT8, DataType::FLOAT8, DataType::TEXT, DataType::NUMERIC, DataType::DATE, DataType::BOOL];

/// `id` and one column of each type, of which each entry has all.
pub(super) fn table() -> TableDescriptor {
    let columns: Vec<_> = (1..).zip(TYPES).map(|(id, ty)| column(id, &format!("c{id}"), ty, id == 1)).collect();
    TableDescriptor {
        next_column: columns.len() as u32 + 1,
        columns,
        primary: index(1, "pkey", true, &[(1, false)]),
        indexes: Vec::new(),
        next_index: 2,
        checks: Vec::new(),
        foreign_keys: Vec::new(),
        referenced_by: Vec::new(),
        storage_id: 100,
    }
}

/// A value of a type, of few or of many.
pub(crate) fn datum(ty: DataType) -> BoxedStrategy<Datum> {
    let some = match ty {
        DataType::INT4 => prop_oneof![6 => -3..9, 1 => select(vec![i32::MIN, i32::MAX, 70_000])].prop_map(Datum::Int4).boxed(),
        DataType::INT8 => prop_oneof![6 => -3..9_i64, 1 => select(vec![i64::MIN, i64::MAX])].prop_map(Datum::Int8).boxed(),
        DataType::FLOAT8 => {
            let odd = select(vec![0.0, -0.0, f64::NAN, f64::INFINITY, 1e-300, 1e308]);
            prop_oneof![9 => -9.0..9.0, 1 => odd].prop_map(Datum::Float8).boxed()
        }
        DataType::TEXT => {
            prop_oneof![select(vec!["", "a", "b", "a ", "é"]).prop_map(Datum::text), "[a-c]{0,6}".prop_map(Datum::text)].boxed()
        }
        DataType::NUMERIC => {
            let numbers = select(vec!["1", "1.0", "-2.50", "NaN", "123456789012345678901234567890"]);
            numbers.prop_map(|n| value::from_text(n, DataType::NUMERIC, -1).expect("a number")).boxed()
        }
        DataType::DATE => prop_oneof![0..5, select(vec![i32::MIN, i32::MAX])].prop_map(Datum::Date).boxed(),
        _ => proptest::bool::ANY.prop_map(Datum::Bool).boxed(),
    };
    prop_oneof![5 => some, 1 => Just(Datum::Null)].boxed()
}

fn leaf(ty: DataType) -> BoxedStrategy<Expr> {
    let columns: Vec<usize> = (0..TYPES.len()).filter(|n| TYPES[*n] == ty).collect();
    prop_oneof![2 => select(columns).prop_map(move |n| col(n, ty)), 1 => datum(ty).prop_map(move |value| Expr::Const { value, ty })].boxed()
}

/// An expression of a type, which may fail.
pub(crate) fn expr(ty: DataType, depth: u32) -> BoxedStrategy<Expr> {
    if depth == 0 {
        return leaf(ty);
    }
    let below = move |ty| expr(ty, depth - 1);
    let case = (proptest::collection::vec((below(DataType::BOOL), below(ty)), 1..3), proptest::option::of(below(ty)));
    let chosen = prop_oneof![
        case.prop_map(move |(branches, otherwise)| Expr::Case { branches, otherwise: otherwise.map(Box::new), ty }),
        proptest::collection::vec(below(ty), 1..3).prop_map(move |args| Expr::Coalesce { args, ty }),
    ];
    let plain = match ty {
        DataType::INT4 | DataType::INT8 | DataType::FLOAT8 => {
            let operators = if ty == DataType::FLOAT8 { vec!["+", "-", "*", "/"] } else { vec!["+", "-", "*", "/", "%"] };
            let call = (select(operators), below(ty), below(ty)).prop_map(|(name, a, b)| op(name, a, b));
            prop_oneof![2 => leaf(ty), 2 => call].boxed()
        }
        DataType::BOOL => {
            let comparison = select(TYPES.to_vec()).prop_flat_map(move |ty| {
                (select(vec!["=", "<>", "<", "<=", ">", ">="]), below(ty), below(ty)).prop_map(|(name, a, b)| op(name, a, b))
            });
            let null = (select(TYPES.to_vec()).prop_flat_map(below), proptest::bool::ANY);
            let like = (select(vec!["~~", "!~~"]), leaf(DataType::TEXT), "[ab%%_\\\\]{0,4}")
                .prop_map(|(name, text, pattern)| op(name, text, Expr::Const { value: Datum::text(pattern), ty: DataType::TEXT }));
            prop_oneof![
                5 => comparison,
                1 => like,
                2 => proptest::collection::vec(below(ty), 2..4).prop_map(Expr::And),
                2 => proptest::collection::vec(below(ty), 2..4).prop_map(Expr::Or),
                1 => below(ty).prop_map(|input| Expr::Not(Box::new(input))),
                1 => null.prop_map(|(input, negated)| Expr::IsNull { input: Box::new(input), negated }),
            ]
            .boxed()
        }
        _ => leaf(ty),
    };
    prop_oneof![7 => plain, 2 => chosen].boxed()
}

pub(crate) fn aggregate() -> impl Strategy<Value = AggregateCall> {
    let of = |names: &'static [&'static str], ty| (select(names), expr(ty, 1)).prop_map(|(name, arg)| call(name, vec![arg]));
    let plain = prop_oneof![
        Just(call("count", Vec::new())),
        of(&["count", "sum", "min", "max", "avg"], DataType::INT4),
        of(&["sum", "max", "avg"], DataType::INT8),
        of(&["sum", "min", "max", "avg", "stddev"], DataType::FLOAT8),
        of(&["min", "max", "count"], DataType::TEXT),
        of(&["sum", "min", "max"], DataType::NUMERIC),
        of(&["min", "max"], DataType::DATE),
        of(&["bool_and", "count"], DataType::BOOL),
    ];
    (plain, proptest::option::weighted(0.2, expr(DataType::BOOL, 1))).prop_map(|(call, filter)| AggregateCall { filter, ..call })
}

pub(super) type Shape = (Option<Expr>, Option<(Vec<Expr>, Vec<AggregateCall>)>);

fn shape() -> impl Strategy<Value = Shape> {
    let group = select(TYPES.to_vec()).prop_flat_map(|ty| expr(ty, 1));
    let groups = (proptest::collection::vec(group, 0..3), proptest::collection::vec(aggregate(), 0..4));
    (proptest::option::of(expr(DataType::BOOL, 2)), proptest::option::weighted(0.8, groups))
}

/// A program that reads the columns which `shape` names, as a planner would have it.
pub(super) fn program(layout: &IndexLayout, (filter, aggregate): &Shape) -> Bytes {
    let columns: Vec<u32> = (1..=TYPES.len() as u32).collect();
    let mut rng = meridian_clock::Rng::seed_from_u64(0);
    let mut cx = EvalCx::new(functions(&None, &mut rng), &[], &[]);
    let mut needs = Needs::default();
    let program = ScanProgram {
        reader: layout.reader(&table(), &columns).expect("a reader"),
        filter: filter.as_ref().map(|f| to_wire(f, &mut cx, &mut needs).expect("converts").expect("travels")),
        aggregate: aggregate.as_ref().map(|(g, c)| wire_aggregate(g, c, &mut cx, &mut needs).expect("converts").expect("travels")),
        environment: None,
        width: 0,
        packs: aggregate.is_none(),
    };
    program.encode().expect("serializes")
}

type Entries = Vec<(Bytes, Bytes)>;
type Output = std::result::Result<Vec<(Key, Bytes)>, ProgramError>;

fn by_rows(program: &mut dyn Program, entries: &Entries, out: &mut Vec<(Key, Bytes)>) -> std::result::Result<(), ProgramError> {
    entries.iter().try_for_each(|(key, entry)| program.row(key, entry, out))
}

/// Runs over stretches, those that say so as blocks, of which parts may be there from programs before.
fn run(program: &Bytes, stretches: &mut [(Entries, Option<Option<Block>>)]) -> Output {
    let (mut program, mut out) = (SqlPrograms.start(program).expect("starts"), Vec::new());
    for (entries, block) in stretches {
        let Some(block) = block else {
            by_rows(&mut *program, entries, &mut out)?;
            continue;
        };
        let over = program.over_blocks().expect("reads blocks");
        if let Missing::Packing(mut packer) = over.needs(block.as_ref()) {
            assert!(entries.iter().all(|(key, entry)| packer.row(key, entry)));
            *block = Some(packer.finish());
        }
        if let Some(block) = block {
            over.block(block, &mut out)?;
        }
    }
    program.finish(&mut out)?;
    Ok(out)
}

fn rows() -> impl Strategy<Value = Vec<Vec<Datum>>> {
    let row: Vec<_> = TYPES[1..].iter().map(|ty| datum(*ty)).collect();
    proptest::collection::vec(row, 0..200)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    /// Output and errors are the same to the byte, whichever stretches are read as blocks.
    #[test]
    fn blocks_say_what_rows_say(rows in rows(), shapes in proptest::collection::vec(shape(), 1..4), cuts in proptest::collection::vec((0..90_usize, proptest::bool::ANY), 0..5)) {
        let table = table();
        let layout = IndexLayout::new(&table, &table.primary).expect("a layout");
        let mut entries: Entries = (0..).zip(rows).map(|(id, mut row)| {
            row.insert(0, Datum::Int4(id));
            (layout.key(&row).expect("a key"), layout.value(&row))
        }).collect();
        let mut stretches = Vec::new();
        for (rows, as_block) in &cuts {
            let rest = entries.split_off(entries.len().min(*rows));
            stretches.push((std::mem::replace(&mut entries, rest), as_block.then_some(None)));
        }
        stretches.push((entries, Some(None)));
        for shape in &shapes {
            let program = program(&layout, shape);
            let mut as_rows: Vec<_> = stretches.iter().map(|(entries, _)| (entries.clone(), None)).collect();
            prop_assert_eq!(run(&program, &mut stretches), run(&program, &mut as_rows), "{:?}", shape);
        }
    }
}

#[test]
fn a_like_is_asked_once_a_value() {
    let table = table();
    let layout = IndexLayout::new(&table, &table.primary).expect("a layout");
    let like = Expr::Call {
        function: function("like", &[DataType::TEXT; 2]),
        args: vec![col(4, DataType::TEXT), Expr::Const { value: Datum::text("%a%"), ty: DataType::TEXT }],
        ty: DataType::BOOL,
    };
    let row = |id: i32| {
        let mut row = vec![Datum::Null; TYPES.len()];
        (row[0], row[4]) = (Datum::Int4(id), Datum::text(["bad", "good"][id as usize % 2]));
        (layout.key(&row).expect("a key"), layout.value(&row))
    };
    let shape = (Some(like), Some((Vec::new(), vec![call("count", Vec::new())])));
    let (program, entries): (_, Entries) = (SqlPrograms.start(&program(&layout, &shape)).expect("starts"), (0..1000).map(row).collect());
    let mut program = program;
    let over = program.over_blocks().expect("reads blocks");
    let Missing::Packing(mut packer) = over.needs(None) else { panic!("nothing is there yet") };
    entries.iter().for_each(|(key, entry)| assert!(packer.row(key, entry)));
    let work = over.block(&packer.finish(), &mut Vec::new()).expect("runs");
    assert!(work < 100, "{work}");
}

#[test]
fn a_leaseholder_tests_a_large_value_for_null() {
    use meridian_storage::row::{Reference, replace_columns};

    let table = table();
    let layout = IndexLayout::new(&table, &table.primary).expect("a layout");
    let mut row = vec![Datum::Null; TYPES.len()];
    (row[0], row[4]) = (Datum::Int4(1), Datum::text("document"));
    let inline = layout.value(&row);
    let apart = Bytes::from(replace_columns(&inline, &[], &[(5, Reference::new(8, [7; 16]))]).expect("a row"));
    let output = |shape: &Shape, entry: &Bytes| {
        run(&program(&layout, shape), &mut [(vec![(layout.key(&row).expect("a key"), entry.clone())], None)])
    };
    let document = || col(4, DataType::TEXT);
    let test = |negated| Expr::IsNull { input: Box::new(document()), negated };
    let count = |groups| Some((groups, vec![call("count", Vec::new())]));
    for shape in [(Some(test(false)), None), (Some(test(true)), count(Vec::new())), (None, count(vec![test(false)]))] {
        assert_eq!(output(&shape, &apart), Ok(output(&shape, &inline).expect("runs")), "{shape:?}");
    }
    for shape in [(Some(test(true)), None), (Some(test(true)), count(vec![document()]))] {
        let error = meridian_txn::api::KvError::Program(output(&shape, &apart).expect_err("the output needs the value"));
        assert!(deferred::failed_row(&error).is_some(), "{shape:?}");
    }
}
