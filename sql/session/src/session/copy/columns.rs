//! Which columns COPY reads or writes, and which of them an option names.

use super::options::Columns;
use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor};
use crate::error::{Result, SqlError, SqlState};

/// What columns are picked from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source<'s> {
    /// A table.
    Table(&'s str, &'s [ColumnDescriptor]),
    /// A query's result.
    Query(&'s [&'s str]),
}

impl Source<'_> {
    fn len(&self) -> usize {
        match self {
            Source::Table(_, columns) => columns.len(),
            Source::Query(names) => names.len(),
        }
    }

    fn name(&self, at: usize) -> &str {
        match self {
            Source::Table(_, columns) => &columns[at].name,
            Source::Query(names) => names[at],
        }
    }

    fn hidden(&self, at: usize) -> bool {
        matches!(self, Source::Table(_, columns) if columns[at].hidden)
    }

    /// Whether it can be named: the region of a row can, although it is hidden.
    fn has_name(&self, at: usize) -> bool {
        !matches!(self, Source::Table(_, columns) if !columns[at].has_name())
    }

    fn generated(&self, at: usize) -> bool {
        matches!(self, Source::Table(_, columns) if columns[at].generated.is_some())
    }

    /// All columns but generated ones: what is copied out can be copied in again.
    pub fn all(&self) -> Vec<usize> {
        (0..self.len()).filter(|at| !self.hidden(*at) && !self.generated(*at)).collect()
    }

    /// The same in the order of `relation`, which may stand for a partition with a column order of its own.
    pub fn all_of(&self, relation: &RelationDescriptor) -> Vec<usize> {
        let mut all = self.all();
        if let Source::Table(_, columns) = self
            && !relation.column_order.is_empty()
        {
            all.sort_by_cached_key(|at| relation.attnum(columns[*at].id));
        }
        all
    }

    /// The places of these columns, in the order of the names.
    pub fn named(&self, names: &[String]) -> Result<Vec<usize>> {
        let mut found = Vec::with_capacity(names.len());
        for name in names {
            let Some(at) = (0..self.len()).find(|at| self.name(*at) == name && self.has_name(*at)) else {
                let message = match self {
                    Source::Table(table, _) => format!("column \"{name}\" of relation \"{table}\" does not exist"),
                    Source::Query(_) => format!("column \"{name}\" does not exist"),
                };
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
            };
            if self.generated(at) {
                let message = format!("column \"{name}\" is a generated column");
                return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message).detail("Generated columns cannot be used in COPY."));
            }
            if found.contains(&at) {
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once")));
            }
            found.push(at);
        }
        Ok(found)
    }

    /// For each of the `copied` columns whether `option` is about it.
    pub fn forced(&self, option: &str, columns: Option<&Columns>, copied: &[usize]) -> Result<Vec<bool>> {
        let named = match columns {
            None => return Ok(vec![false; copied.len()]),
            Some(Columns::All) => return Ok(vec![true; copied.len()]),
            Some(Columns::Named(names)) => self.named(names)?,
        };
        if let Some(stray) = named.iter().find(|at| !copied.contains(at)) {
            let message = format!("{option} column \"{}\" not referenced by COPY", self.name(*stray));
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
        }
        Ok(copied.iter().map(|at| named.contains(at)).collect())
    }
}
