//! A plan in words.

use std::fmt::Write as _;

use super::date::DateOrder;
use super::file::Form;
use super::number::{Decimal, Number};
use super::plan::Plan;
use super::table::NO_SEPARATOR;

/// Characters that are shown of a value.
const SHOWN: usize = 32;

fn shortened(text: &str) -> String {
    let line = text.replace(['\n', '\r', '\t'], " ");
    if line.chars().count() <= SHOWN { line } else { line.chars().take(SHOWN - 1).chain(['…']).collect() }
}

/// `3, 7 and 9`
fn list(numbers: &[u64]) -> String {
    let texts: Vec<String> = numbers.iter().map(u64::to_string).collect();
    match &texts[..] {
        [] => String::new(),
        [one] => one.clone(),
        [more @ .., last] => format!("{} and {last}", more.join(", ")),
    }
}

impl Plan {
    /// What was understood, for people. `table`: its name; `new`: it is made.
    pub fn describe(&self, table: &str, new: bool) -> String {
        let mut out = String::new();
        let mut line = |name: &str, text: &str| _ = writeln!(out, "  {name:<10} {text}");
        let unit = self.input.unit();
        line(&format!("{}:", if new { "new table" } else { "table" }), &format!("{table}, {} rows", self.rows));
        line("read as:", &self.form());
        match (self.layout.header, &self.input.form) {
            (_, Form::Json(..)) => {}
            (0, _) => line("names:", "none in the file"),
            (header, _) if self.layout.above.is_empty() => line("names:", &format!("{unit} {header}")),
            (header, _) => line("names:", &format!("{unit} {header}; left out above it: {}", list(&self.layout.above))),
        }
        for (row, why) in &self.left_out {
            line("left out:", &format!("{unit} {row} ({why})"));
        }
        for ((count, first), why) in [(&self.blank, "blank"), (&self.repeated, "repeated header")] {
            if *count > 0 {
                let more = if *count > first.len() as u64 { format!(" and more, {count} in all") } else { String::new() };
                line("left out:", &format!("{unit} {}{more} ({why})", list(first)));
            }
        }
        if let Some((decimal, (_, text))) = &self.conventions.0 {
            let plain = Number::read(text, *decimal, "").map_or(String::new(), |number| format!(": {text} is {}", number.plain));
            line("numbers:", &format!("with a decimal {}{plain}", if *decimal == Decimal::Point { "point" } else { "comma" }));
        }
        if let Some((order, (_, text))) = &self.conventions.1 {
            let plain = self.read_date(text, *order).map_or(String::new(), |date| format!(": {text} is {}", date.iso));
            let first = match order {
                DateOrder::Dmy => "day",
                DateOrder::Mdy => "month",
                DateOrder::Ymd => "year",
            };
            line("dates:", &format!("with the {first} first{plain}"));
        }
        self.notes.iter().for_each(|note| line("note:", note));
        out + &self.columns_in_words()
    }

    fn form(&self) -> String {
        match &self.input.form {
            Form::Table { text, dialect } if dialect.separator == NO_SEPARATOR => format!("one column, {}", text.encoding.name()),
            Form::Table { text, dialect } => {
                let separator = dialect.separator;
                let separator = if separator == '\t' { "tabs".into() } else { format!("\"{separator}\"") };
                format!("fields with {separator} between them, {}", text.encoding.name())
            }
            Form::Json(text, ..) => format!("JSON, {}", text.encoding.name()),
            Form::Workbook { sheet, others, .. } => {
                let other = |(name, hidden): &(String, bool)| format!("{name}{}", if *hidden { " (hidden)" } else { "" });
                let others: Vec<String> = others.iter().map(other).collect();
                let rest = if others.is_empty() { String::new() } else { format!("; not read: {}", others.join(", ")) };
                format!("sheet {sheet} of a workbook{rest}")
            }
        }
    }

    fn columns_in_words(&self) -> String {
        let rows: Vec<[String; 4]> = self
            .columns
            .iter()
            .map(|column| {
                let notes = column.typed.notes.join("; ");
                let from = if column.from == column.name { String::new() } else { format!("from \"{}\"", column.from) };
                let more = [from, notes].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ");
                [column.name.clone(), column.typed.sql.clone(), shortened(&column.example), more]
            })
            .collect();
        let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
        let (name, sql, example) = (width(0), width(1), width(2));
        let mut out = String::from("  columns:\n");
        for [a, b, c, d] in &rows {
            _ = writeln!(out, "{}", format!("    {a:<name$}  {b:<sql$}  {c:<example$}  {d}").trim_end());
        }
        out
    }
}
