//! Workbooks of Excel and its like (.xlsx): which sheet, and its rows, cell by cell from the file. The texts that cells share are held in memory.

use std::fs::File;
use std::io::BufReader;
use std::ops::ControlFlow;
use std::path::Path;

use anyhow::{Context, Result};
use calamine::{DataRef, Dimensions, ExcelDateTime, Reader, SheetType, SheetVisible, Xlsx, open_workbook};

use super::number_format::NumberFormat;
use super::row::{Cell, Form, Row, Taker};
use super::serial::{self, Epoch};

/// What formulas hold that were never calculated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Formulas {
    /// NULL.
    Empty,
    /// The placeholder stored in the workbook: zero or NULL.
    Stored,
}

/// The formulas of a sheet that were never calculated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Uncalculated {
    /// Their rows and columns, sorted.
    pub cells: Vec<(u32, u32)>,
    /// They are read as empty cells.
    pub are_empty: bool,
}

/// What happens to cells below and beside the first one of merged cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Merged {
    /// The value of the first cell.
    Fill,
    /// NULL.
    Empty,
}

/// A sheet that can be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sheet {
    /// Its name.
    pub(crate) name: String,
    /// The sheet is hidden in Excel.
    pub(crate) hidden: bool,
    /// The most cells that a row of it has something in, of the first rows.
    pub(crate) width: usize,
}

/// An open workbook.
pub(crate) struct Workbook(Xlsx<BufReader<File>>);

/// A number in a time format is a duration below so many days, and a timestamp from there on.
const DURATION_DAYS_MAX: f64 = 366.0;

/// Rows of a sheet that say how wide it is.
const ROWS_LOOKED_AT: usize = 50;

impl Workbook {
    /// Opens a file.
    pub fn open(path: &Path) -> Result<Self> {
        open_workbook(path).map(Workbook).map_err(|error: calamine::XlsxError| anyhow::anyhow!("{error}")).context("reading the workbook")
    }

    /// Its worksheets.
    pub(crate) fn sheets(&mut self) -> Result<Vec<Sheet>> {
        let all = self.0.sheets_metadata().to_vec();
        let mut sheets = vec![];
        for sheet in all.into_iter().filter(|sheet| sheet.typ == SheetType::WorkSheet) {
            let (mut width, mut rows) = (0, 0);
            self.each(&sheet.name, Merged::Empty, &Uncalculated::default(), &mut |row| {
                (width, rows) = (width.max(row.filled()), rows + 1);
                Ok(if rows < ROWS_LOOKED_AT { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            })?;
            sheets.push(Sheet { name: sheet.name, hidden: sheet.visible != SheetVisible::Visible, width });
        }
        Ok(sheets)
    }

    /// Merged cells of a sheet: first and last row from 1, and where, as Excel writes it.
    pub fn merged(&mut self, sheet: &str) -> Result<Vec<(u64, u64, String)>> {
        let name = |(row, column): (u32, u32)| format!("{}{}", column_name(column), row + 1);
        let merged = self.0.merge_cells_by_sheet_name(sheet).with_context(|| format!("reading sheet {sheet}"))?;
        Ok(merged
            .iter()
            .map(|m| (u64::from(m.start.0) + 1, u64::from(m.end.0) + 1, format!("{}:{}", name(m.start), name(m.end))))
            .collect())
    }

    /// Its date system.
    pub fn epoch(&self) -> Epoch {
        if self.0.has_1904_epoch() { Epoch::Year1904 } else { Epoch::Year1900 }
    }

    /// The positions of formulas without results. Libraries that write workbooks do not calculate: they store no result, or zero for every formula.
    pub(crate) fn uncalculated(&mut self, sheet: &str) -> Result<Vec<(u32, u32)>> {
        let context = || format!("reading sheet {sheet}");
        let mut cells = self.0.worksheet_cells_reader(sheet).with_context(context)?;
        let (mut missing, mut zeros) = (vec![], Some(vec![]));
        while let Some(cell) = cells.next_cell_with_formula_metadata().with_context(context)? {
            match cell.value {
                _ if cell.formula.is_none() => {}
                DataRef::Empty => missing.push(cell.pos),
                DataRef::Float(0.0) => zeros.iter_mut().for_each(|zeros| zeros.push(cell.pos)),
                DataRef::DateTime(value) if value.as_f64() == 0.0 => zeros.iter_mut().for_each(|zeros| zeros.push(cell.pos)),
                _ => zeros = None,
            }
        }
        missing.extend(zeros.into_iter().flatten());
        missing.sort_unstable();
        Ok(missing)
    }

    /// Gives the rows of a sheet.
    pub fn each(&mut self, sheet: &str, merged: Merged, uncalculated: &Uncalculated, take: &mut Taker<'_>) -> Result<()> {
        let context = || format!("reading sheet {sheet}");
        let mut fills = match merged {
            Merged::Fill => Fills::new(self.0.merge_cells_by_sheet_name(sheet).with_context(context)?),
            Merged::Empty => Fills::new(vec![]),
        };
        let epoch = self.epoch();
        let mut cells = self.0.worksheet_cells_reader(sheet).with_context(context)?;
        let codes = cells.styles().iter().map(|style| style.number_format.as_ref().map_or("", |format| &format.format_code));
        let formats: Vec<NumberFormat> = codes.map(NumberFormat::parse).collect();
        let (mut row, general) = (Row::default(), NumberFormat::default());
        while let Some((next, style)) = cells.next_cell_with_style_id().with_context(context)? {
            let (at, column) = next.get_position();
            let number = u64::from(at) + 1;
            if number != row.number {
                if row.number > 0 && give(&mut row, &mut fills, take)? == ControlFlow::Break(()) {
                    return Ok(());
                }
                row = Row { number, cells: vec![] };
            }
            let cell = match uncalculated.cells.binary_search(&(at, column)) {
                Ok(_) if uncalculated.are_empty => Cell::default(),
                Ok(_) => Cell { text: "=".into(), form: Form::Uncalculated },
                Err(_) => cell(next.get_value(), formats.get(style).unwrap_or(&general), epoch),
            };
            let column = column as usize;
            if row.cells.len() <= column {
                row.resize(column + 1);
            }
            row.cells[column] = cell;
        }
        if row.number > 0 {
            let _ = give(&mut row, &mut fills, take)?;
        }
        Ok(())
    }
}

fn give(row: &mut Row, fills: &mut Fills, take: &mut Taker<'_>) -> Result<ControlFlow<()>> {
    fills.fill(row);
    take(row)
}

/// The values of merged cells, while rows that they reach into come.
struct Fills(Vec<(Dimensions, Cell)>);

impl Fills {
    fn new(merged: Vec<Dimensions>) -> Self {
        Fills(merged.into_iter().map(|area| (area, Cell::default())).collect())
    }

    fn fill(&mut self, row: &mut Row) {
        let at = (row.number - 1) as u32;
        for (area, value) in self.0.iter_mut().filter(|(area, _)| (area.start.0..=area.end.0).contains(&at)) {
            let (first, last) = (area.start.1 as usize, area.end.1 as usize);
            if at == area.start.0 {
                *value = row.cells.get(first).cloned().unwrap_or_default();
            }
            if row.cells.len() <= last {
                row.resize(last + 1);
            }
            row.cells[first..=last].fill(value.clone());
        }
    }
}

/// `A` for 0, `AA` for 26.
fn column_name(column: u32) -> String {
    let letter = char::from(b'A' + (column % 26) as u8);
    if column < 26 { letter.to_string() } else { format!("{}{letter}", column_name(column / 26 - 1)) }
}

fn cell(value: &DataRef<'_>, format: &NumberFormat, epoch: Epoch) -> Cell {
    let written = |text: String| Cell { text, form: Form::Written };
    match value {
        DataRef::Empty => Cell::default(),
        DataRef::String(text) => Cell { text: text.clone(), form: Form::Verbatim },
        DataRef::SharedString(text) => Cell { text: (*text).to_owned(), form: Form::Verbatim },
        DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => written(text.clone()),
        DataRef::Int(value) => Cell { text: value.to_string(), form: Form::Number },
        DataRef::Bool(value) => written(value.to_string()),
        DataRef::Float(value) => format.cell(*value),
        DataRef::DateTime(value) => {
            moment(value, format, epoch).map_or_else(|| Cell { text: value.as_f64().to_string(), form: Form::InvalidDate }, written)
        }
        DataRef::Error(error) => Cell { text: error.to_string(), form: Form::Error },
    }
}

/// A date, a time of day or a duration as SQL writes it.
fn moment(value: &ExcelDateTime, format: &NumberFormat, epoch: Epoch) -> Option<String> {
    let serial = value.as_f64();
    // Under a format such as `h:mm`, a few days are a sum of times, and no date in January 1900.
    if value.is_duration() || (!format.shows_date() && serial.abs() < DURATION_DAYS_MAX) {
        return serial::duration(serial);
    }
    // A time of day under a date's format has no date in the 1900 system.
    if epoch == Epoch::Year1900 && serial > 0.0 && serial < 1.0 {
        return serial::duration(serial);
    }
    serial::date(serial, epoch)
}

#[cfg(test)]
mod tests {
    use calamine::ExcelDateTimeType;

    use super::*;

    #[test]
    fn the_format_tells_dates_from_times() {
        let of = |serial, code, kind| moment(&ExcelDateTime::new(serial, kind, false), &NumberFormat::parse(code), Epoch::Year1900);
        assert_eq!(of(45322.0, "d-mmm", ExcelDateTimeType::DateTime).unwrap(), "2024-01-31");
        assert_eq!(of(45322.5, "h:mm", ExcelDateTimeType::DateTime).unwrap(), "2024-01-31 12:00:00");
        assert_eq!(of(0.25, "h:mm", ExcelDateTimeType::DateTime).unwrap(), "06:00:00");
        assert_eq!(of(1.5, "h:mm", ExcelDateTimeType::DateTime).unwrap(), "36:00:00");
        assert_eq!(of(1.5, "[h]:mm", ExcelDateTimeType::TimeDelta).unwrap(), "36:00:00");
        assert_eq!(of(0.0, "d-mmm", ExcelDateTimeType::DateTime), None);
        assert_eq!([0, 25, 26, 702].map(column_name), ["A", "Z", "AA", "AAA"]);
    }
}
