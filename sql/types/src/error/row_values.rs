//! Text that contains values of table rows.
//!
//! Such text has no `Display`, and an error keeps it outside the fields that reach a client. [`RowValues::reveal`] is the only way to the text,
//! and asks for the right to read each table.

use std::fmt;

use super::SqlError;

/// Text with values of rows, and the OIDs of the tables that they are from.
#[derive(Clone)]
pub struct RowValues {
    tables: Vec<u32>,
    text: String,
}

impl fmt::Debug for RowValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "values of the tables {:?}", self.tables)
    }
}

impl RowValues {
    /// Text with values of one table.
    pub fn new(table: u32, text: String) -> Self {
        RowValues { tables: vec![table], text }
    }

    /// The same text, which also tells of a row of `table`.
    pub fn also_of(mut self, table: u32) -> Self {
        self.tables.push(table);
        self
    }

    /// The same text, as that of `table` alone.
    pub fn moved_to(self, table: u32) -> Self {
        RowValues::new(table, self.text)
    }

    /// Puts the text into a sentence.
    pub fn map(self, sentence: impl FnOnce(&str) -> String) -> Self {
        RowValues { text: sentence(&self.text), tables: self.tables }
    }

    /// Puts two texts into a sentence.
    pub fn join(mut self, other: RowValues, sentence: impl FnOnce(&str, &str) -> String) -> Self {
        self.tables.extend(other.tables);
        self.map(|text| sentence(text, &other.text))
    }

    /// The text, if all of its tables may be read.
    pub fn reveal(&self, may_read: impl Fn(u32) -> bool) -> Option<&str> {
        self.tables.iter().all(|table| may_read(*table)).then_some(self.text.as_str())
    }
}

/// The `DETAIL` of an error for roles that may read the rows, and for all others.
#[derive(Clone, Debug)]
pub struct RowDetail {
    /// With the values.
    pub values: RowValues,
    /// Without them.
    pub redacted: Option<String>,
}

impl SqlError {
    /// Adds a `DETAIL` that replaces the present one for roles that may read the rows.
    pub fn row_detail(mut self, values: RowValues) -> Self {
        let fields = self.fields();
        fields.row_detail = Some(RowDetail { values, redacted: fields.detail.clone() });
        self
    }
}
