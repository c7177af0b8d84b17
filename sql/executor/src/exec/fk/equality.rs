//! How a foreign key compares texts: by their bytes, or by their sort keys where the referenced key has a nondeterministic collation.

use std::borrow::Cow;

use super::ForeignKey;
use crate::catalog::descriptor::IndexDescriptor;
use crate::catalog::partition::referenced_index;
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::functions::collation::{SORT_KEY, sort_key};
use crate::plan::expr::{Expr, FunctionRef};
use crate::types::{DataType, Datum};

/// The child's columns that are compared by sort keys, with their locales.
#[derive(Debug, Default)]
pub(crate) struct Equality(Vec<(u32, String)>);

impl Equality {
    pub fn of(key: &ForeignKey, cx: &ExecContext<'_>) -> Result<Self> {
        let descriptor = key.descriptor()?;
        let parent = cx.relation(descriptor.referenced_table)?;
        let Some(index) = referenced_index(&key.child, descriptor, &parent).filter(|index| index.has_folded_key()) else {
            return Ok(Equality::default());
        };
        let folded = |(own, referenced): (&u32, &u32)| {
            let at = index.keys.iter().position(|part| part.column == *referenced)?;
            Some((*own, index.folding_of_key(at)?.to_owned()))
        };
        Ok(Equality(descriptor.columns.iter().zip(&descriptor.referenced_columns).filter_map(folded).collect()))
    }

    fn locale(&self, column: u32) -> Option<&str> {
        self.0.iter().find(|(own, _)| *own == column).map(|(_, locale)| locale.as_str())
    }

    /// The values of the child's `columns` in a form in which equal ones are identical. Values that have this form stay as they are.
    pub fn folded(&self, columns: &[u32], mut values: Vec<Datum>) -> Result<Vec<Datum>> {
        for (column, value) in columns.iter().zip(&mut values).filter(|_| !self.0.is_empty()) {
            if let Some((locale, text)) = self.locale(*column).zip(value.as_str()) {
                *value = Datum::Bytea(sort_key(locale, text)?.into());
            }
        }
        Ok(values)
    }

    /// [`Equality::folded`] for many keys.
    pub fn all_folded<'k>(&self, columns: &[u32], keys: &'k [Vec<Datum>]) -> Result<Cow<'k, [Vec<Datum>]>> {
        if self.0.is_empty() {
            return Ok(Cow::Borrowed(keys));
        }
        keys.iter().map(|values| self.folded(columns, values.clone())).collect()
    }

    /// The expression for [`Equality::folded`] of one column.
    pub fn folded_expr(&self, column: u32, value: Expr) -> Expr {
        let Some(locale) = self.locale(column) else { return value };
        let locale = Expr::Const { value: Datum::text(locale), ty: DataType::TEXT };
        let may_be_equal = Expr::Const { value: Datum::Bool(true), ty: DataType::BOOL };
        Expr::Call { function: FunctionRef(&SORT_KEY), args: vec![value, locale, may_be_equal], ty: DataType::BYTEA }
    }

    /// How many of the first declared keys of a child's index are among `columns`, and are compared as the foreign key compares them.
    pub fn leading_keys(&self, index: &IndexDescriptor, columns: &[u32]) -> usize {
        let first = index.keys.len() - index.declared().len();
        let keys = index.declared().iter().zip(first..);
        keys.take_while(|(key, at)| columns.contains(&key.column) && index.folding_of_key(*at) == self.locale(key.column)).count()
    }
}
