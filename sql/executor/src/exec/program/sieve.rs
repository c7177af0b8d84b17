//! A filter that decodes of each row only the columns that it looks at: most rows need no others.

use crate::error::Result;
use crate::exec::eval::{EvalCx, eval_bool};
use crate::exec::scan::layout::EntryReader;
use crate::plan::expr::Expr;
use crate::plan::logical::substitute;
use crate::plan::walk;
use crate::types::{DataType, Datum};

/// See above.
pub(crate) struct Sieve {
    reader: EntryReader,
    filter: Expr,
    row: Vec<Datum>,
}

impl Sieve {
    /// For a filter over the rows of `reader`; `None`: it looks at all that is read.
    pub fn new(filter: &Expr, reader: &EntryReader) -> Option<Sieve> {
        let mut columns: Vec<(usize, DataType)> = Vec::new();
        walk::any(filter, &mut |e| {
            if let Expr::Column { ordinal, ty } = e
                && !columns.iter().any(|(known, _)| known == ordinal)
            {
                columns.push((*ordinal, *ty));
            }
            false
        });
        if columns.len() >= reader.width {
            return None;
        }
        let slots: Vec<usize> = columns.iter().map(|(ordinal, _)| *ordinal).collect();
        let mut filter = filter.clone();
        substitute(&mut filter, &|column| {
            let at = slots.iter().position(|slot| *slot == column)?;
            Some(Expr::Column { ordinal: at, ty: columns[at].1 })
        });
        Some(Sieve { reader: reader.only(&slots), filter, row: Vec::with_capacity(slots.len()) })
    }

    /// The columns that it looks at.
    pub fn columns(&self) -> meridian_txn::api::Columns {
        self.reader.dependency()
    }

    /// Whether a row passes.
    pub fn passes(&mut self, key: &[u8], entry: &[u8], cx: &mut EvalCx<'_>) -> Result<bool> {
        self.row.clear();
        self.reader.read(key, entry, &mut self.row)?;
        eval_bool(&self.filter, &self.row, cx)
    }
}
