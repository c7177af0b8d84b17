//! A file and how its bytes become rows: found out once, then read as often as needed.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use encoding_rs::{Encoding, UTF_8};
use flate2::bufread::MultiGzDecoder;

use super::json::{DuplicateKeys, Objects};
use super::options::{Answer, Question, Reading};
use super::row::Taker;
use super::serial::Epoch;
use super::table::{self, Dialect};
use super::text::Decoded;
use super::workbook::{Formulas, Merged, Sheet, Uncalculated, Workbook};

/// The beginning of a text file, which tells its separator.
const SAMPLE_BYTES: u64 = 256 << 10;

/// How bytes become rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Lines of fields.
    Table {
        /// How the text is encoded.
        text: Text,
        /// How it is cut into fields.
        dialect: Dialect,
    },
    /// Objects with names, and the key of the array that holds them (`--unwrap`).
    Json(Text, Option<DuplicateKeys>, Option<String>),
    /// A sheet of a workbook.
    Workbook {
        /// Its name.
        sheet: String,
        /// Those that are left out: name, and whether it is hidden.
        others: Vec<(String, bool)>,
        /// Merged cells.
        merged: Merged,
        /// Formulas without results.
        uncalculated: Uncalculated,
        /// Its date system.
        epoch: Epoch,
    },
}

/// A text's encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Text {
    /// Which one.
    pub encoding: &'static Encoding,
}

/// A file that can be read.
#[derive(Clone, Debug)]
pub(crate) struct Input {
    /// Where it is.
    pub path: PathBuf,
    /// How it is read.
    pub form: Form,
    /// Names of JSON's objects, as far as they have come up.
    pub names: Vec<String>,
}

impl Input {
    /// Looks at a file.
    ///
    /// # Errors
    /// Also a [`Question`].
    pub fn open(path: &Path, reading: &Reading) -> Result<Self> {
        let form = form(path, reading).with_context(|| path.display().to_string())?;
        Ok(Input { path: path.to_owned(), form, names: vec![] })
    }

    /// What a row's number counts.
    pub fn unit(&self) -> &'static str {
        match self.form {
            Form::Table { .. } => "line",
            Form::Json(..) => "object",
            Form::Workbook { .. } => "row",
        }
    }

    /// Gives the rows, header and all.
    pub fn each(&mut self, take: &mut Taker<'_>) -> Result<()> {
        match &self.form {
            Form::Table { text, dialect } => table::each(text.open(&self.path)?, *dialect, take),
            Form::Json(text, duplicates, wrapper) => {
                let mut objects = Objects::new(std::mem::take(&mut self.names), *duplicates);
                let text = text.open(&self.path)?;
                let read = match wrapper {
                    Some(key) => objects.each_under(key, text, take),
                    None => objects.each(text, take),
                };
                self.names = objects.names().to_vec();
                read
            }
            Form::Workbook { sheet, merged, uncalculated, .. } => Workbook::open(&self.path)?.each(sheet, *merged, uncalculated, take),
        }
    }
}

impl Text {
    fn open(self, path: &Path) -> Result<impl Read> {
        Ok(Decoded::new(unpacked(path)?, self.encoding))
    }

    /// The encoding of the byte-order mark in `head`, or else the named one, or else UTF-8.
    fn new(head: &[u8], named: Option<&str>) -> Result<Self> {
        let find = |name: &str| {
            let unknown = || format!("--encoding {name} is not supported: convert the file to UTF-8, for example with iconv");
            Encoding::for_label_no_replacement(label(name).as_bytes()).with_context(unknown)
        };
        let named = named.map(find).transpose()?;
        Ok(Text { encoding: Encoding::for_bom(head).map(|(marked, _)| marked).or(named).unwrap_or(UTF_8) })
    }

    /// The beginning, and whether that is all.
    fn sample(self, path: &Path) -> Result<(String, bool)> {
        let mut sample = vec![];
        self.open(path)?.take(SAMPLE_BYTES).read_to_end(&mut sample)?;
        let whole = (sample.len() as u64) < SAMPLE_BYTES;
        // A character may be cut at the end.
        Ok((String::from_utf8_lossy(&sample).into_owned(), whole))
    }
}

/// The bytes of a file, unpacked if it is compressed with gzip.
fn unpacked(path: &Path) -> Result<Box<dyn Read>> {
    let mut file = BufReader::new(File::open(path)?);
    Ok(if file.fill_buf()?.starts_with(b"\x1f\x8b") { Box::new(MultiGzDecoder::new(file)) } else { Box::new(file) })
}

fn head(file: impl Read, length: u64) -> Result<Vec<u8>> {
    let mut head = vec![];
    file.take(length).read_to_end(&mut head)?;
    Ok(head)
}

/// A file's name without `.gz`.
pub(crate) fn unpacked_name(path: &Path) -> PathBuf {
    if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("gz")) { path.with_extension("") } else { path.to_owned() }
}

/// PostgreSQL's names of encodings, in the form that others know.
fn label(name: &str) -> String {
    let lower = name.to_ascii_lowercase();
    match lower.strip_prefix("win") {
        Some(number) if number.starts_with(|c: char| c.is_ascii_digit()) => format!("windows-{number}"),
        _ => lower,
    }
}

fn form(path: &Path, reading: &Reading) -> Result<Form> {
    if head(File::open(path)?, 4)? == b"PK\x03\x04" {
        return workbook(path, reading);
    }
    let head = head(unpacked(path)?, 8)?;
    if head.is_empty() {
        bail!("the file is empty");
    }
    if head.starts_with(b"\xd0\xcf\x11\xe0") {
        bail!("this is a workbook of Excel 2003 or before, or one with a password: save it as .xlsx or CSV");
    }
    if [&b"\x1f\x8b"[..], b"PK\x03\x04", b"\x28\xb5\x2f\xfd", b"\xfd7zXZ", b"%PDF", b"PAR1"].iter().any(|magic| head.starts_with(magic)) {
        bail!("this is neither a table nor JSON nor a workbook (of compressed files, only text in gzip is read)");
    }
    let text = Text::new(&head, reading.encoding.as_deref())?;
    let (sample, whole) = text.sample(path)?;
    let extension = unpacked_name(path).extension().map(|extension| extension.to_string_lossy().to_ascii_lowercase()).unwrap_or_default();
    let first = sample.trim_start().chars().next();
    if matches!(extension.as_str(), "json" | "jsonl" | "ndjson") || (first == Some('{') && reading.separator.is_none()) {
        return Ok(Form::Json(text, reading.duplicate_keys, reading.unwrap.clone()));
    }
    if reading.unwrap.is_some() {
        bail!("--unwrap is for JSON, and this is a table");
    }
    let (hinted, quotes) = (table::hinted(&sample), !reading.no_quotes);
    let separator = match (reading.separator.or(hinted), table::separators(&sample, whole, quotes)) {
        (Some(named), _) => named,
        (None, found) => match found[..] {
            [] => ',',
            [one] => one,
            _ if extension == "tsv" && found.contains(&'\t') => '\t',
            _ => {
                let about = "It is not clear what stands between the fields: several characters cut all rows alike.";
                let choice = |question: Question, separator: &char| {
                    let first = first_row(&sample, Dialect { separator: *separator, hint: false, quotes });
                    question.or(Answer::Separator(*separator), first)
                };
                return Err(found.iter().fold(Question::new(about), choice).into());
            }
        },
    };
    Ok(Form::Table { text, dialect: Dialect { separator, hint: hinted.is_some(), quotes } })
}

/// The first row as this separator cuts it.
fn first_row(sample: &str, dialect: Dialect) -> String {
    let mut shown = String::new();
    let taken = table::each(sample.as_bytes(), dialect, &mut |row| {
        shown = row.cells.iter().map(|cell| format!("[{}]", cell.text)).collect::<Vec<_>>().join(" ");
        Ok(std::ops::ControlFlow::Break(()))
    });
    // The sample may be cut anywhere; what it showed until then will do.
    drop(taken);
    shown
}

fn workbook(path: &Path, reading: &Reading) -> Result<Form> {
    let mut workbook = Workbook::open(path)?;
    let sheets = workbook.sheets()?;
    let sheet = choose_sheet(&sheets, reading)?;
    let others =
        sheets.iter().filter(|other| other.name != sheet && other.width > 0).map(|other| (other.name.clone(), other.hidden)).collect();
    let merged = reading.merged.unwrap_or(Merged::Empty);
    let uncalculated = match reading.formulas {
        Some(Formulas::Stored) => Uncalculated::default(),
        formulas => Uncalculated { cells: workbook.uncalculated(&sheet)?, are_empty: formulas.is_some() },
    };
    Ok(Form::Workbook { sheet, others, merged, uncalculated, epoch: workbook.epoch() })
}

fn choose_sheet(sheets: &[Sheet], reading: &Reading) -> Result<String> {
    if let Some(name) = &reading.sheet {
        let found =
            sheets.iter().find(|sheet| sheet.name == *name).or_else(|| sheets.iter().find(|sheet| sheet.name.eq_ignore_ascii_case(name)));
        let names: Vec<&str> = sheets.iter().map(|sheet| sheet.name.as_str()).collect();
        return found.map(|sheet| sheet.name.clone()).with_context(|| format!("there is no sheet \"{name}\", only: {}", names.join(", ")));
    }
    let seen = |width: usize| sheets.iter().filter(|sheet| !sheet.hidden && sheet.width >= width).collect::<Vec<_>>();
    // Notes have one column.
    let tables = if seen(2).is_empty() { seen(1) } else { seen(2) };
    match tables[..] {
        [] => bail!("the workbook has nothing on a sheet that is shown (--sheet names a hidden one)"),
        [one] => Ok(one.name.clone()),
        _ => {
            let choice =
                |question: Question, sheet: &&Sheet| question.or(Answer::Sheet(sheet.name.clone()), format!("{} columns", sheet.width));
            Err(tables.iter().fold(Question::new("Several sheets of the workbook hold tables."), choice).into())
        }
    }
}
