//! Tables in the ways in which people save them, made from clean ones. For tests, of COPY too: only the standard library is used here.

pub(crate) mod workbook;

/// A clean table.
#[derive(Clone, Debug)]
pub struct Sample {
    /// For messages.
    pub name: &'static str,
    /// Names of the columns.
    pub header: Vec<String>,
    /// Values as text.
    pub rows: Vec<Vec<String>>,
    /// Columns of numbers and of dates.
    pub numbers: Vec<usize>,
    /// See there.
    pub dates: Vec<usize>,
}

/// One way to save it.
#[derive(Clone, Debug)]
pub struct Variant {
    /// What is different.
    pub name: String,
    /// The file.
    pub bytes: Vec<u8>,
    /// The end of its name.
    pub extension: &'static str,
    /// It must be read as the clean file is. Otherwise a question about it will do.
    pub same: bool,
}

fn sample(name: &'static str, text: &str, numbers: &[usize], dates: &[usize]) -> Sample {
    let cells = |line: &str| line.split('|').map(|cell| cell.trim().replace("\\n", "\n")).collect::<Vec<_>>();
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty()).map(cells);
    let header = lines.next().unwrap_or_default();
    Sample { name, header, rows: lines.collect(), numbers: numbers.to_vec(), dates: dates.to_vec() }
}

/// Three of them.
pub fn samples() -> Vec<Sample> {
    vec![
        sample(
            "orders",
            "order_id | customer         | city   | ordered_on | amount  | paid
             1001     | Müller, Anna     | Zürich | 2024-01-31 | 1234.50 | true
             1002     | O'Neill \"Pat\"  | Köln   | 2024-02-03 | 12.25   | false
             1003     | Ben              |        | 2024-02-14 | -7.5    | true
             1004     | two\\nlines      | Basel  | 2023-12-24 | 98765.4 | true",
            &[0, 4],
            &[3],
        ),
        sample(
            "readings",
            "station | measured_at          | temperature | remark
             north   | 2024-06-01T06:00:00Z | -12.5       | calm
             south   | 2024-06-01T07:30:00Z | 1023.25     |
             east    | 2024-07-01T06:00:00Z | 0.125       | windy",
            &[2],
            &[],
        ),
        sample(
            "products",
            "sku   | label          | price   | stock | weight_kg | since
             00123 | Läufer; rot    | 1999.90 | 12    | 3.5       | 2019-05-17
             00124 | Regal          | 49.00   | 1500  | 21.25     | 2020-11-30
             01007 | Stuhl | 129.95  | 0     | 7.5       | 2021-02-28",
            &[2, 3, 4],
            &[5],
        ),
    ]
}

/// How a table is written as text.
#[derive(Clone, Copy)]
struct Style {
    separator: char,
    end: &'static str,
    quote_all: bool,
    space: bool,
}

const PLAIN: Style = Style { separator: ',', end: "\n", quote_all: false, space: false };

fn field(text: &str, style: Style) -> String {
    let needed = text.contains([style.separator, '"', '\n', '\r']);
    if needed || style.quote_all { format!("\"{}\"", text.replace('"', "\"\"")) } else { text.to_owned() }
}

fn line(cells: &[String], style: Style) -> String {
    let separator = if style.space { format!("{} ", style.separator) } else { style.separator.to_string() };
    cells.iter().map(|cell| field(cell, style)).collect::<Vec<_>>().join(&separator) + style.end
}

/// `1234567` as `1,234,567`.
fn grouped(number: &str, between: &str, point: &str) -> String {
    let (whole, fraction) = number.split_once('.').map_or((number, None), |(whole, fraction)| (whole, Some(fraction)));
    let (sign, digits) = whole.strip_prefix('-').map_or(("", whole), |digits| ("-", digits));
    let mut out = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out += between;
        }
        out.push(digit);
    }
    format!("{sign}{out}{}", fraction.map_or(String::new(), |fraction| format!("{point}{fraction}")))
}

/// In a code page that has Latin-1's letters.
fn western(text: &str) -> Vec<u8> {
    text.chars().map(|c| u8::try_from(u32::from(c)).expect("the samples have letters of Latin-1 only")).collect()
}

impl Sample {
    fn text(&self, style: Style) -> String {
        line(&self.header, style) + &self.rows.iter().map(|row| line(row, style)).collect::<String>()
    }

    /// The clean file.
    pub(crate) fn clean(&self) -> Vec<u8> {
        self.text(PLAIN).into_bytes()
    }

    fn edited(&self, columns: &[usize], edit: impl Fn(&str) -> String) -> Sample {
        let mut edited = self.clone();
        for row in &mut edited.rows {
            columns
                .iter()
                .filter(|at| !row[**at].is_empty())
                .copied()
                .collect::<Vec<_>>()
                .into_iter()
                .for_each(|at| row[at] = edit(&row[at]));
        }
        edited
    }

    /// With an empty column at the end.
    fn widened(&self) -> Sample {
        let mut widened = self.clone();
        widened.header.push(String::new());
        widened.rows.iter_mut().for_each(|row| row.push(String::new()));
        widened
    }

    fn reordered(&self) -> Sample {
        let mut reordered = self.clone();
        reordered.header.reverse();
        reordered.rows.iter_mut().for_each(|row| row.reverse());
        reordered
    }

    fn renamed(&self, rename: impl Fn(&str) -> String) -> Sample {
        Sample { header: self.header.iter().map(|name| rename(name)).collect(), ..self.clone() }
    }

    /// A row with something in the columns of numbers.
    fn beside_numbers(&self, first: &str, cell: impl Fn(usize) -> String) -> Vec<String> {
        (0..self.header.len())
            .map(|at| {
                if self.numbers.contains(&at) {
                    cell(at)
                } else if at == 0 {
                    first.into()
                } else {
                    String::new()
                }
            })
            .collect()
    }

    fn total(&self) -> Vec<String> {
        let sum = |at: usize| {
            let thousandths = |text: &String| (text.parse::<f64>().unwrap_or(0.0) * 1000.0).round() as i64;
            let sum: i64 = self.rows.iter().map(|row| thousandths(&row[at])).sum();
            format!("{}.{:03}", sum / 1000, sum.abs() % 1000)
        };
        let mut total = self.beside_numbers("Total", sum);
        "Total".clone_into(&mut total[0]);
        total
    }

    /// The ways that concern text files.
    pub fn texts(&self) -> Vec<Variant> {
        let mut all = vec![];
        let mut add = |name: &str, bytes: Vec<u8>, same: bool| all.push(Variant { name: name.into(), bytes, extension: "csv", same });
        let clean = self.text(PLAIN);
        let styled = |style: Style| self.text(style).into_bytes();
        let wide = |text: &str, order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect::<Vec<u8>>();
        // Encodings.
        add("byte-order mark", [b"\xef\xbb\xbf", clean.as_bytes()].concat(), true);
        add("UTF-16 with a mark", [vec![0xff, 0xfe], wide(&clean, u16::to_le_bytes)].concat(), true);
        add("UTF-16, high byte first", [vec![0xfe, 0xff], wide(&clean, u16::to_be_bytes)].concat(), true);
        add("UTF-16 without a mark", wide(&clean, u16::to_le_bytes), false);
        add(
            "Excel's Unicode text",
            [vec![0xff, 0xfe], wide(&self.text(Style { separator: '\t', end: "\r\n", ..PLAIN }), u16::to_le_bytes)].concat(),
            true,
        );
        add("a Windows code page", western(&clean), false);
        add(
            "one letter of a code page",
            clean.replacen('ü', "\u{1}", 1).into_bytes().into_iter().map(|byte| if byte == 1 { 0xfc } else { byte }).collect(),
            false,
        );
        // Line ends.
        add("\\r\\n", styled(Style { end: "\r\n", ..PLAIN }), true);
        add("\\r", styled(Style { end: "\r", ..PLAIN }), true);
        let half = clean.find("\n").unwrap_or(0) + 1;
        add("mixed line ends", [clean[..half].replace('\n', "\r\n"), clean[half..].to_owned()].concat().into_bytes(), true);
        add("no last line end", clean.trim_end().as_bytes().to_vec(), true);
        add("blank lines at the end", [&clean, "\n\n  \n"].concat().into_bytes(), true);
        add("a blank line", [&clean[..half], "\n", &clean[half..]].concat().into_bytes(), true);
        add("a line of spaces", [&clean[..half], "   \n", &clean[half..]].concat().into_bytes(), true);
        // Separators and quotes.
        for separator in [';', '\t', '|'] {
            add(&format!("separated by {separator:?}"), styled(Style { separator, ..PLAIN }), true);
        }
        add("all in quotes", styled(Style { quote_all: true, ..PLAIN }), true);
        add("spaces behind separators", styled(Style { space: true, ..PLAIN }), true);
        add("sep=;", [b"sep=;\r\n".to_vec(), styled(Style { separator: ';', ..PLAIN })].concat(), true);
        add("a separator at the end of lines", self.widened().text(PLAIN).into_bytes(), true);
        let empty = ",".repeat(self.header.len() - 1) + "\n";
        add("lines of separators at the end", [&*clean, &empty, &empty].concat().into_bytes(), false);
        add("in a code fence", ["```csv\n", &clean, "```\n"].concat().into_bytes(), true);
        // Numbers.
        let numbers = |edit: &dyn Fn(&str) -> String, style| self.edited(&self.numbers, edit).text(style).into_bytes();
        let semicolon = Style { separator: ';', ..PLAIN };
        add("decimal commas", numbers(&|number| number.replace('.', ","), semicolon), true);
        add("thousands points", numbers(&|number| grouped(number, ".", ","), semicolon), true);
        add("thousands spaces", numbers(&|number| grouped(number, "\u{a0}", ","), semicolon), true);
        add("thousands commas", numbers(&|number| grouped(number, ",", "."), PLAIN), true);
        add("currency", numbers(&|number| format!("{number} €"), PLAIN), true);
        add("negative in brackets", numbers(&|number| number.strip_prefix('-').map_or(number.into(), |n| format!("({n})")), PLAIN), true);
        add("typographic minus", numbers(&|number| number.replace('-', "\u{2212}"), PLAIN), true);
        add("minus at the end", numbers(&|number| number.strip_prefix('-').map_or(number.into(), |n| format!("{n}-")), PLAIN), true);
        add("a word before a number", self.worded().text(PLAIN).into_bytes(), false);
        // Dates.
        let dates = |edit: &dyn Fn(&str, &str, &str) -> String| {
            let edit = |date: &str| {
                date.split('-').collect::<Vec<_>>().as_slice().try_into().map_or(date.into(), |[y, m, d]: [&str; 3]| edit(y, m, d))
            };
            self.edited(&self.dates, edit).text(PLAIN).into_bytes()
        };
        add("31/01/2024", dates(&|y, m, d| format!("{d}/{m}/{y}")), true);
        add("1/31/2024", dates(&|y, m, d| format!("{}/{}/{y}", m.trim_start_matches('0'), d.trim_start_matches('0'))), true);
        add("31.01.2024", dates(&|y, m, d| format!("{d}.{m}.{y}")), true);
        add("2024/01/31", dates(&|y, m, d| format!("{y}/{m}/{d}")), true);
        add("31 Jan 2024", dates(&|y, m, d| format!("{d} {} {y}", MONTHS[m.parse::<usize>().unwrap_or(1) - 1])), true);
        // The table in the file.
        let pad = |text: &str| format!("{text}{}", empty);
        add("a title", [&*pad("Export"), &empty, &clean].concat().into_bytes(), true);
        add("comments above", ["# Exported: today\n# Source: shop\n", &clean].concat().into_bytes(), true);
        add("totals below", [&*clean, &line(&self.total(), PLAIN)].concat().into_bytes(), true);
        let units = line(&self.beside_numbers("", |_| "kg".into()), PLAIN);
        add("units below the names", [&clean[..half], &units, &clean[half..]].concat().into_bytes(), true);
        let groups = format!("Left{}Right\n", ",".repeat(self.header.len() - 1));
        add("groups above the names", [&*groups, &clean].concat().into_bytes(), true);
        add("other order of columns", self.reordered().text(PLAIN).into_bytes(), true);
        add("names in capitals", self.renamed(str::to_uppercase).text(PLAIN).into_bytes(), true);
        add("names as words", self.renamed(|name| name.replace('_', " ")).text(PLAIN).into_bytes(), true);
        all
    }

    /// The ways that are no text: JSON and workbooks.
    pub(crate) fn others(&self) -> Vec<Variant> {
        let mut all = vec![];
        let mut add = |name: &str, bytes: Vec<u8>, extension, same| all.push(Variant { name: name.into(), bytes, extension, same });
        let is_plain = |at: usize, value: &str| self.numbers.contains(&at) || matches!(value, "true" | "false");
        let value = |(at, value): (usize, &String)| match value.as_str() {
            "" => format!("\"{}\": null", self.header[at]),
            plain if is_plain(at, plain) => format!("\"{}\": {plain}", self.header[at]),
            text => format!("\"{}\": \"{}\"", self.header[at], text.replace('"', "\\\"").replace('\n', "\\n")),
        };
        let objects: Vec<String> =
            self.rows.iter().map(|row| format!("{{{}}}", row.iter().enumerate().map(value).collect::<Vec<_>>().join(", "))).collect();
        add("JSON lines", objects.join("\n").into_bytes(), "jsonl", true);
        add("a JSON array", format!("[\n{}\n]\n", objects.join(",\n")).into_bytes(), "json", true);
        let rows: Vec<Vec<String>> = [vec![self.header.clone()], self.rows.clone()].concat();
        let sheet = |name: &'static str, rows: &[Vec<String>]| workbook::Sheet::new(name, rows, &self.numbers, &self.dates);
        let notes = workbook::Sheet::new("Read me", &[vec!["Made by the shop".into()]], &[], &[]);
        add("a workbook", workbook::file(&[sheet("Data", &rows)]), "xlsx", true);
        add("a workbook with notes first", workbook::file(&[notes.clone(), sheet("Data", &rows)]), "xlsx", true);
        add("a workbook with a hidden sheet", workbook::file(&[sheet("Old", &rows[..2]).hidden(), sheet("Data", &rows)]), "xlsx", true);
        add("a workbook with two tables", workbook::file(&[sheet("2023", &rows[..2]), sheet("2024", &rows)]), "xlsx", false);
        let mut lower = vec![vec![]];
        lower.extend(rows.iter().map(|row| [vec![String::new()], row.clone()].concat()));
        let (numbers, dates) =
            (self.numbers.iter().map(|at| at + 1).collect::<Vec<_>>(), self.dates.iter().map(|at| at + 1).collect::<Vec<_>>());
        add("a workbook whose table begins at B2", workbook::file(&[workbook::Sheet::new("Data", &lower, &numbers, &dates)]), "xlsx", true);
        let mut failed = rows.clone();
        "#N/A".clone_into(&mut failed[2][self.numbers[0]]);
        add("a workbook with a failed formula", workbook::file(&[sheet("Data", &failed)]), "xlsx", false);
        add("a workbook with merged cells", workbook::file(&[sheet("Data", &rows).merged("A2:A3")]), "xlsx", false);
        all
    }

    /// One number with a word before it.
    fn worded(&self) -> Sample {
        let mut worded = self.clone();
        let at = self.numbers[self.numbers.len() - 1];
        worded.rows[1][at] = format!("about {}", worded.rows[1][at]);
        worded
    }
}

const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
