//! Finds the row at which a second table may begin. If its values are texts, no type reveals it, and its header would be loaded as data.

use super::layout::{Layout, is_value};
use super::options::{Answer, Question};
use super::profile::{Example, Role};
use super::row::Row;

/// What the rows so far say about a second table.
#[derive(Clone, Debug, Default)]
pub(crate) struct SecondTable {
    /// The number of the last row of data, and of the last row that is not blank.
    last_data: Option<u64>,
    last_filled: u64,
    /// A blank row has come since the last one.
    is_after_blank: bool,
    /// Two rows of data have no blank row between them.
    has_adjacent_rows: bool,
    /// The first row that may be a title or a header, and the row of data before it.
    candidate: Option<(Example, u64)>,
}

impl SecondTable {
    /// Looks at the next row. `omits_blank_rows`: a gap in the rows' numbers stands for blank rows, as in a workbook.
    pub fn take(&mut self, row: &Row, role: Role, layout: &Layout, omits_blank_rows: bool) {
        let is_after_blank = std::mem::replace(&mut self.is_after_blank, role == Role::Blank);
        if role == Role::Blank {
            return;
        }
        let is_after_blank = is_after_blank || (omits_blank_rows && row.number > self.last_filled + 1);
        self.last_filled = row.number;
        if role != Role::Data {
            return;
        }
        let Some(previous) = self.last_data.replace(row.number) else { return };
        self.has_adjacent_rows |= !is_after_blank;
        // In a single column, a blank row is a missing value.
        if self.candidate.is_some() || layout.names.len() < 2 {
            return;
        }
        let is_own_name = |(at, name): (usize, &String)| !name.is_empty() && row.text(at).eq_ignore_ascii_case(name);
        let shares_a_name = layout.header > 0 && layout.names.iter().enumerate().any(is_own_name) && !layout.repeats_header(row);
        if (is_after_blank || shares_a_name) && !row.cells.iter().any(is_value) {
            self.candidate = Some(((row.number, super::layout::shown(row)), previous));
        }
    }

    /// Asks about a row that may begin a table. The last row begins none, nor does any row of a double-spaced file.
    pub fn check(&self, unit: &str) -> Result<(), Question> {
        let Some(((row, text), previous)) = &self.candidate else { return Ok(()) };
        if !self.has_adjacent_rows || self.last_data == Some(*row) {
            return Ok(());
        }
        let question = Question::new(format!("A second table may begin in {unit} {row}: {text}"));
        let question = question.or(Answer::LastLine(*previous), "only the first table is loaded");
        let question = question.or(Answer::Header(*row), "only the second one is, and these are its names");
        Err(question.or(Answer::OneTable, "it is a row like the others"))
    }
}
