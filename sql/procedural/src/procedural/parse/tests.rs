use super::*;
use crate::procedural::code::{SqlId, VariableType};
use crate::types::NO_TYPMOD;

/// Types without a catalog.
struct BuiltIn;

impl Types for BuiltIn {
    fn find(&self, declared: &Declared) -> Result<Option<VariableType>> {
        match declared {
            Declared::Named(ty) => crate::plan::bind::types::resolve(ty).map(|(ty, typmod)| Some(VariableType::Value(ty, typmod))),
            Declared::OfRow(_) => Ok(Some(VariableType::Record)),
            Declared::OfColumn(names) => Ok((names.len() == 2).then_some(VariableType::Value(DataType::INT4, NO_TYPMOD))),
        }
    }
}

fn compiled(text: &str) -> std::result::Result<(Code, Vec<Sql>), Failure> {
    compile(&Source::new(text), "f", &BuiltIn, Options::default())
}

fn error(text: &str) -> String {
    let Failure { error, line } = compiled(text).expect_err(text);
    match error.more.as_ref().and_then(|more| more.position) {
        Some(position) => format!("{} {} @{position}", error.code.as_str(), error.message),
        None => format!("{} {} line {line}", error.code.as_str(), error.message),
    }
}

#[test]
fn jumps_lead_where_the_text_says() {
    let (code, sql) = compiled(
        "declare i int := 3; begin\n while i > 0 loop\n  i := i - 1;\n  continue when i = 2;\n  exit;\n end loop;\n exception when others then null; end",
    )
    .expect("compiles");
    let shown: Vec<String> = code.steps.iter().zip(&code.places).map(|(step, place)| format!("{}: {}", place.line, brief(step))).collect();
    assert_eq!(
        shown,
        [
            "1: declare 1",
            "1: guard 9",
            "2: unless 1 to 8",
            "3: assign 1",
            "4: unless 3 to 6",
            "4: leave to 2 with 1",
            "5: leave to 8 with 1",
            "2: jump to 2",
            "1: leave to 10 with 0",
            "1: leave to 10 with 0",
            "1: return",
        ]
        .map(str::to_owned)
    );
    assert_eq!(sql.iter().map(|sql| sql.text.as_str()).collect::<Vec<_>>(), ["3", "i > 0", "i := i - 1", "i = 2"]);
}

fn brief(step: &Step) -> String {
    match step {
        Step::Declare { slot, .. } => format!("declare {slot}"),
        Step::Assign { target, .. } => format!("assign {}", target.slot),
        Step::Jump(to) => format!("jump to {to}"),
        Step::Unless { condition: SqlId(condition), to } => format!("unless {condition} to {to}"),
        Step::Leave { depth, to } => format!("leave to {to} with {depth}"),
        Step::Guard(handlers) => format!("guard {}", handlers.list.iter().map(|handler| handler.1.to_string()).collect::<String>()),
        Step::Return => "return".into(),
        other => format!("{other:?}"),
    }
}

#[test]
fn into_is_cut_out_of_a_statement() {
    let (code, sql) = compiled(
        "declare a int; r record; begin select 1 into strict a from (select 2) q; insert into t values (1) returning * into r; end;",
    )
    .unwrap();
    let texts: Vec<&str> = sql.iter().map(|sql| sql.text.as_str()).collect();
    let blanks = " ".repeat("into strict a ".len());
    assert_eq!(texts, [&*format!("select 1 {blanks}from (select 2) q"), "insert into t values (1) returning *"]);
    let strict: Vec<bool> =
        code.steps.iter().filter_map(|step| if let Step::Run { into: Some(into), .. } = step { Some(into.strict) } else { None }).collect();
    assert_eq!(strict, [true, false]);
}

#[test]
fn errors_are_those_of_plpgsql() {
    for (text, wanted) in [
        ("begin", "42601 syntax error at end of input @6"),
        ("begin x := 1; end", "42601 \"x\" is not a known variable @7"),
        ("declare x int; x int; begin end", "42601 duplicate declaration at or near \"x\" @16"),
        ("declare x nothing; begin end", "42704 type \"nothing\" does not exist @11"),
        ("declare x int not null; begin end", "22004 variable \"x\" must have a default value, since it's declared NOT NULL @15"),
        ("declare x constant int := 1; begin x := 2; end", "22005 variable \"x\" is declared CONSTANT @36"),
        ("begin exit; end", "42601 EXIT cannot be used outside a loop, unless it has a label @7"),
        ("begin if true then null; end", "42601 syntax error at end of input @29"),
        ("begin if then null; end if; end", "42601 missing expression at or near \"then\" @10"),
        ("begin perform 1 end", "42601 missing \";\" at end of SQL statement"),
        ("begin raise notice '% %', 1; end", "42601 too few parameters specified for RAISE line 1"),
        ("begin exception when nonsense then null; end", "42704 unrecognized exception condition \"nonsense\" line 1"),
        ("begin return 1; end", "42804 RETURN cannot have a parameter in function returning void @14"),
        (
            "<<a>> begin loop exit b; end loop; end",
            "42601 there is no label \"b\" attached to any block or loop enclosing this statement @23",
        ),
        ("<<a>> begin end b", "42601 end label \"b\" differs from block's label \"a\" @17"),
        ("begin select * fro t; end", "42601 syntax error at or near \"fro\" @16"),
    ] {
        assert!(error(text).starts_with(wanted), "{text}: {}", error(text));
    }
}
