mod lossless;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use super::file::Input;
use super::options::{Answer, Question, Reading};
use super::plan::{Plan, TableColumn};
use super::samples::samples;

/// A directory that is removed afterwards.
struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("meridian-import-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        Scratch(path)
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.join(name);
        std::fs::write(&path, bytes).unwrap();
        path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn plan(path: &Path, reading: &Reading, table: Option<&[TableColumn]>) -> anyhow::Result<Plan> {
    Plan::new(Input::open(path, reading)?, reading, table)
}

/// `12.50` is `12.5`, and `2024-06-01T06:00:00Z` is `2024-06-01 06:00:00+00:00`.
fn plainly(value: &str) -> String {
    if let Some((day, time)) = value.strip_suffix('Z').and_then(|moment| moment.split_once('T')) {
        return format!("{day} {time}+00:00");
    }
    let is_number = value.contains('.') && value.parse::<f64>().is_ok();
    if is_number { value.trim_end_matches('0').trim_end_matches('.').to_owned() } else { value.to_owned() }
}

type Rows = Vec<BTreeMap<String, String>>;

/// The rows that would be loaded, by names, and the types.
fn rows(plan: &Plan) -> anyhow::Result<Rows> {
    let mut rows = vec![];
    plan.each(&mut |_, values| {
        let value = |value: &Option<String>| value.as_deref().map_or("∅".to_owned(), plainly);
        rows.push(plan.columns.iter().zip(values).map(|(column, text)| (column.name.clone(), value(text))).collect());
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(rows)
}

#[test]
fn every_way_to_save_a_table_gives_its_rows_or_a_question() {
    let scratch = Scratch::new("ways");
    let mut wrong = vec![];
    let mut tried = 0;
    for sample in samples() {
        let clean = plan(&scratch.write("clean.csv", sample.clean()), &Reading::default(), None).unwrap();
        let expected: Rows = sample
            .rows
            .iter()
            .map(|row| {
                sample.header.iter().cloned().zip(row.iter().map(|text| if text.is_empty() { "∅".into() } else { plainly(text) })).collect()
            })
            .collect();
        assert_eq!(rows(&clean).unwrap(), expected, "{}", sample.name);
        for variant in [sample.texts(), sample.others()].concat() {
            tried += 1;
            let path = scratch.write(&format!("variant.{}", variant.extension), &variant.bytes);
            let outcome = plan(&path, &Reading::default(), None).and_then(|plan| rows(&plan));
            match outcome {
                Ok(rows) if rows == expected => {}
                Ok(rows) => wrong.push(format!("{}, {}: silently different\n    {rows:?}", sample.name, variant.name)),
                Err(error) if !variant.same && format!("{error:#}").contains("--") => {}
                Err(error) => wrong.push(format!("{}, {}: {error:#}", sample.name, variant.name)),
            }
        }
    }
    assert!(wrong.is_empty(), "{} of {tried}:\n{}", wrong.len(), wrong.join("\n"));
}

fn question(scratch: &Scratch, name: &str, text: &str, table: Option<&[TableColumn]>) -> Question {
    let error = plan(&scratch.write(name, text), &Reading::default(), table).expect_err(text);
    error.downcast_ref::<Question>().unwrap_or_else(|| panic!("no question: {error:#}")).clone()
}

#[test]
fn what_can_be_read_in_two_ways_is_asked_and_the_answer_settles_it() {
    let scratch = Scratch::new("questions");
    for (text, first, loaded) in [
        ("id,day\n1,03/04/2025\n2,05/06/2025\n", "--date-order dmy", "2025-04-03"),
        ("id,day\n1,24-01-31\n2,24-02-05\n", "--date-order ymd", "2024-01-31"),
        ("id,day\n1,24/01/31\n2,24/02/15\n", "--date-order ymd", "2024-02-15"),
        ("id;weight\n1;1,234\n2;2,500\n", "--decimal point", "1234"),
        ("id,name\n1,a\n,\n", "--empty-rows keep", "∅"),
        ("id,amount\n1,5\n2,6\n3,about 7\n", "--type amount=text", "about 7"),
        ("id,amount\n1,5\n2,6\n3,#DIV/0!\n", "--null '#DIV/0!'", "∅"),
        ("id,account\n1,1.23457E+12\n", "--type account=numeric", "1234570000000"),
        ("id,ordered_date\n1,45322\n2,45323\n", "--type ordered_date=date", "2024-01-31"),
        ("1,5\n2,6\n", "--header 0", "5"),
        ("id,a,b\n1,2,3\n1,2\n", "--skip 3", "3"),
        ("id,amount\n1,5\n2,6\nTotal,12\n", "--totals skip", "6"),
    ] {
        let path = scratch.write("file.csv", text);
        let (mut reading, mut asked) = (Reading::default(), vec![]);
        let plan = loop {
            match plan(&path, &reading, None) {
                Ok(plan) => break plan,
                Err(error) => {
                    let question = error.downcast_ref::<Question>().unwrap_or_else(|| panic!("{text}: {error:#}")).clone();
                    asked.push(question.choices[0].0.to_string());
                    assert!(asked.len() < 4, "{text}: {asked:?}");
                    reading.hear(question.choices[0].0.clone());
                }
            }
        };
        assert_eq!(asked, [first], "{text}");
        let rows = rows(&plan).unwrap();
        assert!(rows.iter().any(|row| row.values().any(|value| value == loaded)), "{text}: {rows:?}");
    }
}

#[test]
fn columns_find_their_places_in_a_table() {
    let scratch = Scratch::new("places");
    let column = |name: &str, sql: &str, required| TableColumn {
        name: name.into(),
        sql: sql.into(),
        required,
        is_not_null: required,
        planned: false,
    };
    let table = [
        column("id", "integer", true),
        column("first_name", "text", false),
        column("price", "numeric(8,2)", false),
        column("note", "text", false),
    ];
    let good = scratch.write("good.csv", "Price,FIRST NAME,Id\n12.50,Anna,1\n");
    let plan = plan(&good, &Reading::default(), Some(&table)).unwrap();
    assert_eq!(plan.columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>(), ["price", "first_name", "id"]);
    assert_eq!(plan.notes, ["not in the file, so with their defaults: note"]);
    let asked = |text| question(&scratch, "bad.csv", text, Some(&table)).to_string();
    assert!(asked("id,first_nmae\n1,Anna\n").contains("--rename first_nmae=first_name"));
    assert!(asked("id,colour\n1,red\n").contains("--ignore colour"));
    assert!(asked("id,price\n1,12.345\n").contains("has no room for all digits of line 2: \"12.345\""));
    assert!(asked("id\n1\nx\n").contains("takes numbers (integer), and not line 3: \"x\""));
    let none = super::tests::plan(&scratch.write("none.csv", "price\n5\n"), &Reading::default(), Some(&table)).unwrap_err();
    assert!(none.to_string().contains("column id of the table must have a value"), "{none}");
}

#[test]
fn a_plan_says_what_was_understood() {
    let scratch = Scratch::new("plan");
    let text = "Sales 2024;;;\r\n\r\nOrder ID;Day;Amount €;Code\r\n1;31.01.2024;1.234,50;007\r\n2;1.2.2024;n/a;008\r\n\r\n3;2.2.2024;12,00;010\r\nTotal;;1.246,50;\r\n";
    let plan = plan(&scratch.write("sales.csv", text), &Reading::default(), None).unwrap();
    let expected = "  new table: sales, 3 rows
  read as:   fields with \";\" between them, UTF-8
  names:     line 3; left out above it: 1
  left out:  line 8 (totals)
  left out:  line 6 (blank)
  numbers:   with a decimal comma: 1.234,50 is 1234.50
  columns:
    order_id  bigint   1           from \"Order ID\"
    day       date     31.01.2024  from \"Day\"
    amount    numeric  1.234,50    from \"Amount €\"; \"n/a\" is no value (1 times)
    code      text     007         from \"Code\"; text, because of line 4: \"007\"
";
    assert_eq!(plan.describe("sales", true), expected);
}

#[test]
fn an_answer_is_written_as_a_shell_takes_it() {
    assert_eq!(Answer::Null("it's #1".into()).to_string(), "--null 'it'\\''s #1'");
    assert_eq!(Answer::Sheet("2024".into()).to_string(), "--sheet 2024");
}

#[test]
fn gzip_is_unpacked_and_a_cut_file_is_refused() {
    use std::io::Write;
    let scratch = Scratch::new("gzip");
    let pack = |text: &str| {
        let mut packer = flate2::write::GzEncoder::new(vec![], flate2::Compression::default());
        packer.write_all(text.as_bytes()).unwrap();
        packer.finish().unwrap()
    };
    let packed = [pack("\u{feff}id;name\n1;Zoë\n"), pack("2;Bo\n")].concat();
    let read = |name: &str, bytes: &[u8]| rows(&plan(&scratch.write(name, bytes), &Reading::default(), None)?);
    assert_eq!(read("people.csv.gz", &packed).unwrap(), read("people.csv", "id,name\n1,Zoë\n2,Bo\n".as_bytes()).unwrap());
    assert_eq!(read("people.json.gz", &pack("[{\"a\": 1}, {\"a\": 2}]")).unwrap().len(), 2);
    assert!(read("cut.csv.gz", &packed[..packed.len() - 6]).is_err());
    assert_eq!(super::named_after(Path::new("people.csv.gz")).unwrap(), "people");
}

#[test]
fn rows_inside_one_object_are_named_and_unwrapped() {
    let scratch = Scratch::new("unwrap");
    let page = r#"{"page": 1, "result": {"tags": [{"t": 1}], "items": [{"a": 1}, {"a": 2, "b": "x"}]}, "next": null}"#;
    let whole = plan(&scratch.write("page.json", page), &Reading::default(), None).unwrap();
    assert!(whole.rows == 1 && whole.notes.iter().any(|note| note.contains("--unwrap result.items ")), "{:?}", whole.notes);
    let pages = scratch.write("pages.json", format!("{page}\n{page}\n"));
    let unwrapped = |key: &str| plan(&pages, &Reading { unwrap: Some(key.into()), ..Reading::default() }, None);
    let values: Vec<String> =
        rows(&unwrapped("result.items").unwrap()).unwrap().iter().map(|row| format!("{} {}", row["a"], row["b"])).collect();
    assert_eq!(values, ["1 ∅", "2 x", "1 ∅", "2 x"]);
    assert!(format!("{:#}", unwrapped("data").err().unwrap()).contains("there is no key \"data\""));
}

#[test]
fn values_that_are_equal_only_as_numbers_are_asked_about() {
    let scratch = Scratch::new("spellings");
    let read = |text: &str| plan(&scratch.write("file.csv", text), &Reading::default(), None);
    let error = read("id,section\n1,1.1\n2,1.2\n3,1.10\n").err().unwrap();
    assert!(error.downcast_ref::<Question>().is_some_and(|question| question.about.contains("\"1.10\"")), "{error:#}");
    assert!(read("id;section\n1;1,1\n2;1,10\n").is_err_and(|error| error.to_string().contains("equal only as numbers")));
    assert!(read("id,price\n1,1.10\n2,1.5\n3,1.10\n4,2\n5,2.0\n").is_ok());
}
