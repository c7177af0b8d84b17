//! A value is loaded unchanged, or the command asks. Each case gives the type and the values of the last column, or the flags that the question offers.

use std::ops::ControlFlow;

use clap::Parser;

use super::Scratch;
use crate::import::names::unique;
use crate::import::options::{Question, Reading};
use crate::import::plan::TableColumn;
use crate::import::samples::workbook::formatted;
use crate::import::user_types::UserType;

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    reading: Reading,
}

fn outcome(scratch: &Scratch, bytes: &[u8], flags: &str, table: Option<&[TableColumn]>) -> String {
    let mut reading = Flags::parse_from(["import"].into_iter().chain(flags.split_whitespace())).reading;
    let fields = [("price", "cents"), ("day", "date"), ("code", "text")].map(|(name, sql)| (name.to_owned(), sql.to_owned()));
    reading.user_types.0.extend([
        ("cents".to_owned(), UserType::Domain("numeric(8,2)".into())),
        ("band".to_owned(), UserType::Range("cents".into())),
        ("item".to_owned(), UserType::Composite(fields.into())),
    ]);
    let plan = match super::plan(&scratch.write("file", bytes), &reading, table) {
        Ok(plan) => plan,
        Err(error) => {
            let Some(question) = error.downcast_ref::<Question>() else { return format!("{error:#}") };
            return question.choices.iter().map(|(answer, _)| answer.to_string()).collect::<Vec<_>>().join(" or ");
        }
    };
    let mut values = vec![];
    plan.each(&mut |_, row| {
        values.push(row.last().unwrap().clone().unwrap_or("NULL".into()));
        Ok(ControlFlow::Continue(()))
    })
    .unwrap();
    format!("{}: {}", plan.columns.last().unwrap().typed.sql, values.join("|"))
}

fn assert_outcomes(outcomes: impl IntoIterator<Item = (String, String, &'static str)>) {
    let wrong = outcomes.into_iter().filter(|(_, got, expected)| got != expected);
    let wrong: Vec<String> = wrong.map(|(case, got, expected)| format!("{case}\n  expected {expected}\n  got      {got}")).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Cases are the file, the flags and the outcome.
fn assert_files(name: &str, cases: &[(&str, &str, &'static str)]) {
    let scratch = Scratch::new(name);
    assert_outcomes(
        cases
            .iter()
            .map(|(text, flags, expected)| (format!("{text:?} {flags}"), outcome(&scratch, text.as_bytes(), flags, None), *expected)),
    );
}

#[test]
fn identifiers_stay_text() {
    assert_files(
        "identifiers",
        &[
            ("id,v\n1,198.151.100.207\n2,203.100.113.255\n3,192.0.2.1\n", "", "text: 198.151.100.207|203.100.113.255|192.0.2.1"),
            ("price;v\n1,50;198.151.100.207\n", "", "text: 198.151.100.207"),
            ("peer,v\n198.151.100.207,1.250\n", "", "numeric: 1.250"),
            ("id,v\n1,612 345 678\n2,699 000 111\n", "", "--type v=text or --type v=bigint"),
            ("id,v\n1,612 345 678\n2,699 000 111\n", "--type v=bigint", "bigint: 612345678|699000111"),
            ("id,v\n1,4.100.200\n2,5.000.310\n", "", "--type v=text or --type v=bigint"),
            ("id;v\n1;83.200.000\n2;39.000\n", "", "bigint: 83200000|39000"),
            ("id;App version\n1;1.100\n2;1.200\n", "", "text: 1.100|1.200"),
            ("id,version\n1,10.11.12\n2,11.10.13\n", "", "text: 10.11.12|11.10.13"),
            ("id,v\n1,04109\n2,80331\n3,SW1A\n", "", "text: 04109|80331|SW1A"),
            ("id,v\n1,+15550100\n", "", "text: +15550100"),
            ("id,v\n1,(1)\n2,(2)\n", "", "text: (1)|(2)"),
            ("id,v\n1,10-\n2,20-\n", "", "text: 10-|20-"),
            ("id,v\n1,12:30\n2,45:10\n", "", "text: 12:30|45:10"),
            ("id,v\n1,\"101,102,103\"\n", "", "--type v=text or --type v=bigint"),
            ("id,v\n1,1.\n2,2.\n", "", "text: 1.|2."),
            ("id,v\n1,100:1\n2,50:1\n", "", "text: 100:1|50:1"),
            ("sizes,v\n\"1,2\",1.250\n", "", "--decimal point or --decimal comma"),
        ],
    );
}

#[test]
fn lists_are_no_numbers() {
    let (whole, fraction) = ("--type v=text or --type v=bigint", "--type v=text or --type v=numeric");
    assert_files(
        "lists",
        &[
            ("id,v\n1,\"101,102\"\n2,103\n3,\"101,104,105\"\n", "", whole),
            ("id,v\n1,\"101,102\"\n2,7\n", "", whole),
            ("id,v\n1,\"7,101\"\n2,\"7,101,102\"\n", "", whole),
            ("id,v\n1,\"1,2\"\n2,3\n", "", fraction),
            ("id,v\n1,\"1,2\"\n2,3\n", "--type v=numeric", "numeric: 1.2|3"),
            ("id,v\n1,\"1,500\"\n2,12\n", "", "bigint: 1500|12"),
            ("id,v\n1,\"101,102\"\n2,\"1,050,000\"\n", "", "bigint: 101102|1050000"),
            ("id,v\n1,\"12,50\"\n2,\"7,25\"\n", "", "numeric: 12.50|7.25"),
            ("id;v\n1;1,2\n2;3\n", "", "numeric: 1.2|3"),
        ],
    );
}

#[test]
fn a_second_table_is_no_data() {
    let two = "name,v\nAnna,Rome\nBen,Oslo\n\nproduct,colour\nchair,red\n";
    assert_files(
        "second",
        &[
            (two, "", "--last-line 3 or --header 5 or --one-table"),
            (two, "--last-line 3", "text: Rome|Oslo"),
            (two, "--header 5", "text: red"),
            (two, "--one-table", "text: Rome|Oslo|colour|red"),
            ("name,v\nAnna,Rome\nname,job\nBen,cook\n", "", "--last-line 2 or --header 3 or --one-table"),
            ("name,v\n\nAnna,Rome\n\nBen,Oslo\n\nCleo,Lima\n", "", "text: Rome|Oslo|Lima"),
            ("id,v\n1,Rome\n\n2,Oslo\n3,Lima\n", "", "text: Rome|Oslo|Lima"),
        ],
    );
}

#[test]
fn units_must_agree() {
    assert_files(
        "units",
        &[
            ("id,v\n1,7%\n2,0.08\n", "", "--type v=text or --type v=numeric"),
            ("id,v\n1,7%\n2,8%\n", "", "bigint: 7|8"),
            ("id,v\n1,$7\n2,8\n", "", "--type v=text or --type v=bigint"),
            ("id,v\n1,$7\n2,£8\n", "", "--type v=text"),
            ("id,v (kg)\n1,7 kg\n2,8\n", "", "bigint: 7|8"),
            ("id,v\na,7\nb,8\nTotal,$15\n", "", "bigint: 7|8"),
        ],
    );
}

#[test]
fn centuries_and_fractions_of_seconds() {
    let years = "--first-year 1930 or --first-year 1900 or --first-year 2000 or --type v=text";
    assert_files(
        "dates",
        &[
            ("id,v\n1,17.03.52\n", "", years),
            ("id,v\n1,1/31/24\n", "", years),
            ("id,v\n1,17/03/52\n", "--date-order dmy", years),
            ("id,v\n1,17/03/24\n", "--date-order dmy", "date: 2024-03-17"),
            ("id,v\n1,17.03.52\n2,18.03.05\n", "--first-year 1930", "date: 1952-03-17|2005-03-18"),
            ("id,v\n1,17-Mar-52\n", "--first-year 2000", "date: 2052-03-17"),
            ("id,v\n1,01.02.2024\n", "--date-order mdy", "date: 2024-01-02"),
            ("id,v\n1,03/04/2025\n", "--type v=text", "text: 03/04/2025"),
            ("id,v\n1,2024-01-31T12:00:00.123456789Z\n", "", "text: 2024-01-31T12:00:00.123456789Z"),
            ("id,v\n1,2024-01-31T12:00:00.123456000\n", "", "timestamp: 2024-01-31 12:00:00.123456"),
            ("id,v\n1,12:00:00.1234567\n", "", "text: 12:00:00.1234567"),
        ],
    );
}

#[test]
fn quotes_headers_and_single_columns() {
    assert_files(
        "structure",
        &[
            ("id,v\n1,\"Old\" town\n2,5\" nail\n3,\" padded \"\n", "", "text: \"Old\" town|5\" nail| padded "),
            ("id,v\n1,\"open\n2,\"b\"\n", "", "--no-quotes"),
            ("id\tv\n1\t\"open\n2\tb\n", "--no-quotes", "text: \"open|b"),
            ("v\nOslo, Norway\nLima, Peru\nRome, Italy\n", "", "--separator none or --separator ','"),
            ("v\nOslo, Norway\nLima\n", "--separator none", "text: Oslo, Norway|Lima"),
            ("v\n1,5\n2,25\n", "--separator none", "numeric: 1.5|2.25"),
            ("Stock\nid,v\n1,5\n", "", "bigint: 5"),
            ("v\npending\n5\n6\n", "", "--type v=text or --null pending or --skip 2"),
            ("id,v\n1,5\n\u{feff}id,v\n2,6\n", "", "bigint: 5|6"),
            ("k,v\na,b\nk,v\n", "--repeated-header keep", "text: b|v"),
            ("v\na\nv\n", "", "--repeated-header skip or --repeated-header keep"),
            ("k,v\na,b\nv,k\nc,d\n", "", "--skip 3 or --repeated-header keep"),
            (",,v\na,b,c\nd,e,f\n", "", "--header 1 or --header 2 or --header 0"),
            ("k,k,v\na,b,c\nd,e,f\n", "", "--header 1 or --header 2 or --header 0"),
            ("k,v\n```rust,a\nb,c\n", "", "text: a|c"),
        ],
    );
}

#[test]
fn ordinary_files_load() {
    assert_files(
        "ordinary",
        &[
            (
                ",k,v\n0,a,0.30000000000000004\n1,b,\n2,c,inf\n3,d,1e+16\n",
                "",
                "numeric: 0.30000000000000004|NULL|Infinity|10000000000000000",
            ),
            (",0,1\n0,5,6\n1,7,8\n", "", "bigint: 6|8"),
            (",v\nx,a\ny,b\n", "", "text: a|b"),
            ("\"\",\"k\",\"v\"\n\"1\",\"a\",1e+05\n\"2\",NA,NA\n\"3\",\"c\",-Inf\n", "", "numeric: 100000|NULL|-Infinity"),
            ("\"k\",\"v\"\n\"1\",\"a\",5\n", "--ignore v", "text: a"),
            ("v\n1.5\n\"\"\n\n2.5\n", "--empty-rows skip", "numeric: 1.5|NULL|2.5"),
            ("id,v\n", "", "text: "),
        ],
    );
}

#[test]
fn the_encoding_is_never_guessed() {
    let scratch = Scratch::new("encodings");
    let read = |bytes: &[u8], flags: &str| outcome(&scratch, bytes, flags, None);
    for bytes in [&b"id,v\n1,Jos\x82\n"[..], b"id,v\n1,\xa9imek\n", b"{\"v\":1}\n{\"v\":\"\xfc\"}"] {
        let said = read(bytes, "");
        assert!(said.contains("line 2: invalid byte sequence for UTF-8") && said.contains("--encoding"), "{said}");
    }
    assert_eq!(read(b"id,v\n1,\xa9imek\n", "--encoding LATIN2"), "text: Šimek");
    assert_eq!(read("\u{feff}id,v\n1,Šimek\n".as_bytes(), "--encoding LATIN2"), "text: Šimek");
    assert!(read(b"v\0\n\0a\0", "").contains("line 1: invalid byte sequence for UTF-8: 0x00"));
    assert_eq!(read(b"v\0\n\0a\0", "--encoding utf-16le"), "text: a");
}

#[test]
fn text_keeps_its_spaces_and_empty_rows_are_asked_about() {
    let ask = "--empty-rows keep or --empty-rows skip";
    assert_files(
        "spaces",
        &[
            ("id,v\n1,  a\n2,b \n3, \n4,\"\"\n5,\n", "", "text:   a|b | ||NULL"),
            ("id,v\n1, 5 \n2, \n3,\"\"\n", "", "bigint: 5|NULL|NULL"),
            ("id, v\n1, a \n2, \n3, \" b\"\n", "", "text: a|NULL| b"),
            ("\"id\",\"v\"\n\"1\",\"a\"\n\"2\",\"\"\n", "", "text: a|NULL"),
            ("id,v\n1,a\n,\n", "", ask),
            ("id,v\n1,a\n,\n\n", "--empty-rows keep", "text: a|NULL"),
            ("id,v\n1,a\n,\n", "--empty-rows skip", "text: a"),
            ("v\na\n\n \n", "", ask),
            ("v\na\n\n \n", "--empty-rows keep", "text: a|NULL| "),
            ("id,v\n1,a\n\n  \n", "", "text: a"),
            ("id,v\n,abc\n1,5\n2,6\n", "--type v=text", "text: abc|5|6"),
            ("Stock,\n,\nid,v\n1,5\n,\n2,6\n", "", "bigint: 5|6"),
            ("k,v\na,5\nb,6\n,\nTotal,11\n", "", "bigint: 5|6"),
        ],
    );
}

#[test]
fn json_keeps_digits_keys_and_objects() {
    assert_files(
        "json",
        &[
            ("{\"v\":9223372036854775807}", "", "bigint: 9223372036854775807"),
            ("{\"v\":9223372036854775808}{\"v\":1E20}", "", "numeric: 9223372036854775808|100000000000000000000"),
            ("{\"v\":1.5}", "--decimal comma", "numeric: 1.5"),
            ("{\"v\":[0.12345678901234567890,{\"a\":\"1\"}]}", "", "jsonb: [0.12345678901234567890,{\"a\":\"1\"}]"),
            ("{\"v\":\"12\"}{\"v\":\"\"}{\"v\":null}", "", "text: 12||NULL"),
            ("{\"v\":1,\"v\":2}", "", "--duplicate-keys first or --duplicate-keys last"),
            ("{\"v\":[{\"a\":1,\"a\":2}]}", "", "--duplicate-keys first or --duplicate-keys last"),
            ("{\"v\":{\"a\":1,\"a\":2}}", "--duplicate-keys first", "jsonb: {\"a\":1}"),
            ("{\"v\":1,\"v\":2}", "--duplicate-keys last", "bigint: 2"),
        ],
    );
}

#[test]
fn the_last_row_counts_like_the_first() {
    let file = |last: &str| format!("id,v\n{}1,{last}\n", "1,12345\n".repeat(3000));
    let scratch = Scratch::new("last");
    for (last, beginning) in [("01234", "text: "), ("0.5", "numeric: "), ("5%", "--type v=text"), ("x", "--type v=text")] {
        assert!(outcome(&scratch, file(last).as_bytes(), "", None).starts_with(beginning), "{last}");
    }
}

#[test]
fn workbooks() {
    let scratch = Scratch::new("workbooks");
    let (formulas, day) = ("--formulas empty or --formulas stored", "yyyy-mm-dd");
    let cases: &[(&[(&str, &str)], bool, &str, &'static str)] = &[
        (&[("00000", "<v>4109</v>"), ("00000", "<v>80331</v>")], false, "", "text: 04109|80331"),
        (&[("000\\-0000", "<v>5550100</v>")], false, "", "text: 555-0100"),
        (&[("0.00", "<v>3.141592653589793</v>"), ("0%", "<v>0.07</v>")], false, "", "numeric: 3.141592653589793|0.07"),
        (&[("0 \"kg\"", "<v>5</v>"), ("0 \"kg\"", "<v>6</v>")], false, "", "bigint: 5|6"),
        (&[("[$€-407]0", "<v>5</v>"), ("[$$-409]0", "<v>6</v>")], false, "", "--type v=text"),
        (&[("0", "<v>1234567890123450000</v>")], false, "", "--type v=numeric or --type v=text"),
        (&[("0", "<f>A2+1</f>"), ("0", "<v>5</v>")], false, "", formulas),
        (&[("0", "<f>A2+1</f>"), ("0", "<v>5</v>")], false, "--formulas empty", "bigint: NULL|5"),
        (&[("0", "<f>A2+1</f><v>0</v>"), ("0", "<f>A3+1</f><v>0</v>")], false, "", formulas),
        (&[("0", "<f>A2*0</f><v>0</v>")], false, "--formulas stored", "bigint: 0"),
        (&[("0", "<f>A2</f><v>0</v>"), ("0", "<f>A3</f><v>1</v>")], false, "", "bigint: 0|1"),
        (&[("0", "<f>A2+1</f>")], false, "--ignore v", "bigint: 0"),
        (&[(day, "<v>-5</v>")], false, "", "--null -5 or --type v=text"),
        (&[(day, "<v>-5</v>"), (day, "<v>61</v>")], false, "--null -5", "date: NULL|1900-03-01"),
        (&[(day, "<v>60</v>")], false, "", "--null 60 or --type v=text"),
        (&[(day, "<v>20240131</v>")], false, "", "--null 20240131 or --type v=text"),
        (&[(day, "<v>0</v>"), (day, "<v>43860</v>")], true, "", "date: 1904-01-01|2024-01-31"),
        (&[("0", "<v>43860</v>")], true, "--type v=date", "date: 2024-01-31"),
    ];
    assert_outcomes(cases.iter().map(|(cells, is_1904, flags, expected)| {
        (format!("{cells:?} {flags}"), outcome(&scratch, &formatted(cells, *is_1904), flags, None), *expected)
    }));
}

#[test]
fn a_table_rounds_and_truncates_only_if_told_to() {
    let scratch = Scratch::new("existing");
    let duplicate = r#""[{""a"":1.50,""a"":2}]""#;
    let confirm = "--type v=integer or --ignore v";
    let cases = [
        ("numeric(5,-2)", "1250", "", "--round"),
        ("numeric(5,-2)", "1200", "", "numeric(5,-2): 1200"),
        ("money", "1.005", "", "--round"),
        ("real", "16777217", "", "--round"),
        ("real", "1234.567", "", "real: 1234.567"),
        ("double precision", "9007199254740993", "", "--round"),
        ("double precision", "0.30000000000000004", "", "double precision: 0.30000000000000004"),
        ("integer", "007", "", confirm),
        ("integer", "007", "--type v=integer", "integer: 007"),
        ("integer", "7%\n2,8", "", confirm),
        ("integer", "NaN", "", "--null NaN or --skip 2"),
        ("date", "2024-01-31 00:00:00.5", "", "--round"),
        ("date", "45322.5", "", "--round"),
        ("timestamp(0) without time zone", "2024-01-31 12:00:00.5", "", "--round"),
        ("timestamp with time zone", "2024-01-31 12:00:00.1234567Z", "", "--round"),
        ("time without time zone", "2024-01-31 12:00:00", "", "--round"),
        ("time without time zone", "12:00:00+02", "", "--round"),
        ("time(1) without time zone", "12:00:00.25", "", "--round"),
        ("time without time zone", "5:30 PM", "", "time without time zone: 5:30 PM"),
        ("interval hour to minute", "01:02:03", "", "--round"),
        ("\"char\"", "ab", "", "--round"),
        ("numeric(5,2)[]", "\"{{1.5,NULL},{2,2.555}}\"", "", "--round"),
        ("numeric(5,2)[]", "\"[0:1]={1.5,NaN}\"", "", "numeric(5,2)[]: [0:1]={1.5,NaN}"),
        ("real[]", "{16777217}", "", "--round"),
        ("integer[]", "{007}", "", "--type 'v=integer[]' or --ignore v"),
        ("date[]", "{2024-01-31 12:00}", "", "--round"),
        ("date[]", "{03/04/2025}", "", "--date-order dmy or --date-order mdy"),
        ("date[]", "\"{03/04/2025,infinity}\"", "--date-order dmy", "date[]: {\"2025-04-03\",infinity}"),
        ("timestamp(0) without time zone[]", "{2024-01-31 12:00:00.5}", "", "--round"),
        ("tsrange", "\"[2024-01-31 12:00+02:00,)\"", "", "--round"),
        ("text[]", "\"{007,n/a}\"", "", "text[]: {007,n/a}"),
        ("jsonb", duplicate, "", "--duplicate-keys first or --duplicate-keys last"),
        ("jsonb", duplicate, "--duplicate-keys first", "jsonb: [{\"a\":1.50}]"),
        ("json", duplicate, "", "json: [{\"a\":1.50,\"a\":2}]"),
        ("hstore", "\"a=>1, a=>2\"", "", "--duplicate-keys first or --duplicate-keys last"),
        ("ext.hstore", "\"a=>1, b=>NULL, a => 2\"", "--duplicate-keys last", "ext.hstore: a => 2, b=>NULL"),
        ("hstore", "\"a=>1,a=>1\"", "", "hstore: a=>1,a=>1"),
        ("item", "\"(1.255,,)\"", "", "--round"),
        ("item", "\"(1.25,2024-01-31 12:00,)\"", "", "--round"),
        ("item", "\"(007,,)\"", "", "--type v=item or --ignore v"),
        ("item", "\"(,03/04/2025,)\"", "", "--date-order dmy or --date-order mdy"),
        ("item", "\"(1.5,31.01.2024, 007 )\"", "", "item: (1.5,\"2024-01-31\", 007 )"),
        ("band", "\"[1,2.555)\"", "", "--round"),
        ("band", "\"[1,2.55)\"", "", "band: [1,2.55)"),
        ("boolean", "#SPILL!", "", "--null '#SPILL!' or --skip 2"),
    ];
    assert_outcomes(cases.map(|(sql, value, flags, expected)| {
        let column =
            |name: &str, sql: &str| TableColumn { name: name.into(), sql: sql.into(), required: false, is_not_null: false, planned: false };
        let table = [column("id", "integer"), column("v", sql)];
        (format!("{value} as {sql}"), outcome(&scratch, format!("id,v\n1,{value}\n").as_bytes(), flags, Some(&table)), expected)
    }));
}

#[test]
fn long_names_stay_distinct_in_any_order() {
    let long = "Über die letzten zwölf Monate gesehen".repeat(2);
    let mut names = vec![format!("{long} A"), format!("{long} B"), format!("{long} x {long}"), format!("{long} y {long}"), "xmin".into()];
    let mut columns = unique(&names);
    assert!(columns.iter().enumerate().all(|(at, column)| column.len() <= 63 && !columns[..at].contains(column)), "{columns:?}");
    assert!(columns[0].ends_with("_a") && columns[4] == "xmin_2", "{columns:?}");
    names.reverse();
    columns.reverse();
    assert_eq!(unique(&names), columns);
}
