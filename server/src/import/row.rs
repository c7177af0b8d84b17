//! A row of a file, as every kind of file gives it.

use std::ops::ControlFlow;

/// What is known of a cell's value besides its text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Form {
    /// Typed by somebody: what it is has to be found out.
    #[default]
    Written,
    /// Like `Written`, but its spaces are never padding: a quoted field, or a string of a workbook.
    Verbatim,
    /// A number of JSON, which has all its digits.
    Number,
    /// A floating-point number of a workbook. The unit of its format, if there is one, follows after a space.
    Float,
    /// A string that is a string: `"123"` in JSON is no number.
    Text,
    /// A list or an object of JSON.
    Json,
    /// What a spreadsheet shows where a formula fails: `#N/A`.
    Error,
    /// A number that is formatted as a date and is none in the workbook's date system.
    InvalidDate,
    /// A formula whose result the workbook does not store.
    Uncalculated,
}

/// A cell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    /// Its text; empty: there is nothing.
    pub text: String,
    /// What is known of it.
    pub form: Form,
}

/// A row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    /// Where it begins: the line of a text file, the row of a sheet, from 1.
    pub number: u64,
    /// Its cells. What is not there is empty.
    pub cells: Vec<Cell>,
}

impl Row {
    /// The text of a cell.
    pub fn text(&self, at: usize) -> &str {
        self.cells.get(at).map_or("", |cell| cell.text.trim())
    }

    /// Cells with something in them.
    pub fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.text.trim().is_empty()).count()
    }

    /// Cells up to the last one with something in it.
    pub fn width(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.text.trim().is_empty()).map_or(0, |last| last + 1)
    }

    /// Has room for so many cells; those that are there keep their memory.
    pub fn resize(&mut self, cells: usize) {
        self.cells.resize_with(cells, Cell::default);
    }

    /// Sets a cell.
    pub fn set(&mut self, at: usize, text: &str, form: Form) {
        let cell = &mut self.cells[at];
        cell.text.clear();
        cell.text.push_str(text);
        cell.form = form;
    }
}

/// Takes rows one after the other; `Break`: no more are wanted.
pub(crate) type Taker<'t> = dyn FnMut(&Row) -> anyhow::Result<ControlFlow<()>> + 't;
