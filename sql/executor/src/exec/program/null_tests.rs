//! Lets a leaseholder evaluate `IS [NOT] NULL` over large values, which it cannot load.

use bytes::Bytes;
use meridian_storage::row::references;

use super::Run;
use crate::error::Result;
use crate::exec::large_values::{PLACEHOLDER, with_values};
use crate::plan::expr::Expr;
use crate::plan::walk;

impl Run {
    /// The row with placeholders for the references that the program's expressions only test for NULL. `None`: it has no such reference.
    #[cold]
    pub(super) fn with_placeholders(&mut self, row: &[u8]) -> Result<Option<Bytes>> {
        let exprs = self.filter.iter().chain(self.prepared.iter().flat_map(|prepared| &prepared.exprs));
        let slots = self.null_tested.get_or_insert_with(|| only_tested(exprs));
        if slots.is_empty() {
            return Ok(None);
        }
        let mut tested = references(row)?;
        tested.retain(|(column, _)| self.reader.slots_of(*column).next().is_some());
        tested.retain(|(column, _)| self.reader.slots_of(*column).all(|slot| slots.contains(&slot)));
        (!tested.is_empty()).then(|| with_values(row, tested.iter().map(|(column, _)| (*column, PLACEHOLDER)))).transpose()
    }
}

/// The ordinals of the columns that `exprs` test for NULL, and use in no other way.
fn only_tested<'e>(exprs: impl Iterator<Item = &'e Expr>) -> Vec<usize> {
    let (mut tested, mut used) = (Vec::new(), Vec::new());
    for expr in exprs {
        let mut follows_test = false;
        walk::any(expr, &mut |part| {
            // The walk visits an operand right after its test.
            let is_operand = std::mem::replace(&mut follows_test, matches!(part, Expr::IsNull { .. }));
            match part {
                Expr::Column { ordinal, .. } if is_operand => tested.push(*ordinal),
                Expr::Column { ordinal, .. } => used.push(*ordinal),
                _ => {}
            }
            false
        });
    }
    tested.retain(|ordinal| !used.contains(ordinal));
    tested
}
