//! How a foreign key compares texts: by their bytes, by their sort keys where the referenced key has a nondeterministic collation, or without
//! trailing blanks where they are of type `character`.

use std::borrow::Cow;

use super::ForeignKey;
use crate::catalog::descriptor::IndexDescriptor;
use crate::catalog::partition::referenced_index;
use crate::error::Result;
use crate::exec::context::{ExecContext, table_of};
use crate::exec::scan::layout::folded_key;
use crate::functions::collation::sort_key;
use crate::plan::expr::Expr;
use crate::types::{DataType, Datum};

/// The child's columns in which different texts can be equal.
#[derive(Debug, Default)]
pub(crate) struct Equality {
    /// Those that are compared by sort keys, with their locales.
    locales: Vec<(u32, String)>,
    /// Those of type `character`. The parent's column may pad to another length.
    padded: Vec<u32>,
}

impl Equality {
    pub fn of(key: &ForeignKey, cx: &ExecContext<'_>) -> Result<Self> {
        let (descriptor, child) = (key.descriptor()?, table_of(&key.child)?);
        let is_padded = |id: &u32| child.column(*id).is_some_and(|column| column.ty.base() == DataType::BPCHAR);
        let padded = descriptor.columns.iter().copied().filter(is_padded).collect();
        let parent = cx.relation(descriptor.referenced_table)?;
        let Some(index) = referenced_index(&key.child, descriptor, &parent).filter(|index| index.has_folded_key()) else {
            return Ok(Equality { locales: Vec::new(), padded });
        };
        let folded = |(own, referenced): (&u32, &u32)| {
            let at = index.keys.iter().position(|part| part.column == *referenced)?;
            Some((*own, index.folding_of_key(at)?.to_owned()))
        };
        Ok(Equality { locales: descriptor.columns.iter().zip(&descriptor.referenced_columns).filter_map(folded).collect(), padded })
    }

    fn locale(&self, column: u32) -> Option<&str> {
        self.locales.iter().find(|(own, _)| *own == column).map(|(_, locale)| locale.as_str())
    }

    fn compares_bytes(&self) -> bool {
        self.locales.is_empty() && self.padded.is_empty()
    }

    /// The values of the child's `columns` in a form in which equal ones are identical. Values that have this form stay as they are.
    pub fn folded(&self, columns: &[u32], mut values: Vec<Datum>) -> Result<Vec<Datum>> {
        for (column, value) in columns.iter().zip(&mut values).filter(|_| !self.compares_bytes()) {
            let Some(text) = value.as_str() else { continue };
            if let Some(locale) = self.locale(*column) {
                *value = Datum::Bytea(sort_key(locale, text)?.into());
            } else if self.padded.contains(column) && text.ends_with(' ') {
                *value = Datum::text(text.trim_end_matches(' '));
            }
        }
        Ok(values)
    }

    /// [`Equality::folded`] for many keys.
    pub(crate) fn all_folded<'k>(&self, columns: &[u32], keys: &'k [Vec<Datum>]) -> Result<Cow<'k, [Vec<Datum>]>> {
        if self.compares_bytes() {
            return Ok(Cow::Borrowed(keys));
        }
        keys.iter().map(|values| self.folded(columns, values.clone())).collect()
    }

    /// The expression for [`Equality::folded`] of one column.
    pub(crate) fn folded_expr(&self, column: u32, value: Expr) -> Expr {
        match self.locale(column) {
            Some(locale) => folded_key(value, locale),
            None if self.padded.contains(&column) => {
                Expr::Cast { input: Box::new(value), from: DataType::BPCHAR, to: DataType::TEXT, typmod: -1, explicit: false }
            }
            None => value,
        }
    }

    /// How many of the first declared keys of a child's index are among `columns`, and are compared as the foreign key compares them.
    pub(crate) fn leading_keys(&self, index: &IndexDescriptor, columns: &[u32]) -> usize {
        let first = index.keys.len() - index.declared().len();
        let keys = index.declared().iter().zip(first..);
        keys.take_while(|(key, at)| columns.contains(&key.column) && index.folding_of_key(*at) == self.locale(key.column)).count()
    }
}
