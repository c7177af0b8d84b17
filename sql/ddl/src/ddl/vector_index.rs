//! The catalog's part in creating vector indexes and in replacing their centroids ([`crate::catalog::vector_index`]).

use std::sync::Arc;

use super::DdlRun;
use super::index::discard;
use crate::catalog::descriptor::*;
use crate::catalog::vector_index::{Codebook, DIMENSIONS_MAX};
use crate::error::{Result, SqlError, SqlState};

/// Refuses a vector index whose column has no fixed number of dimensions, or too many.
pub(super) fn check_dimensions(table: &TableDescriptor, index: &IndexDescriptor) -> Result<()> {
    let (Some(method), Some(_), None) = (&index.method, index.metric(), index.vector_column(table)) else { return Ok(()) };
    let column = index.declared().first().and_then(|key| table.column(key.column));
    if column.is_some_and(|column| column.ty.base_with(column.typmod).1 > 0) {
        let message = format!("column cannot have more than {DIMENSIONS_MAX} dimensions for {method} index");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "column does not have dimensions"))
}

/// A step that changes the centroids of a vector index. Each names the index by its OID.
#[derive(Clone, Debug)]
pub enum CodebookChange {
    /// An index that has not been filled yet gets these centroids, and a new number.
    Set(Oid, Option<Arc<Codebook>>),
    /// A write-only copy with these centroids appears beside a readable index.
    AddCopy(Oid, Arc<Codebook>),
    /// The index takes over the number, the centroids and so the entries of its filled copy.
    Swap(Oid),
}

fn vanished() -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, "the vector index no longer exists")
}

impl DdlRun<'_> {
    /// Refuses a change of types after which a vector index could not be created again.
    pub(super) fn vector_indexes_must_fit(&self, relation: &RelationDescriptor) -> Result<()> {
        let Some(table) = relation.table() else { return Ok(()) };
        for index in table.indexes.iter().filter(|index| index.metric().is_some()) {
            if let Some((method, column)) = index.method.as_deref().zip(index.declared().first().and_then(|key| table.column(key.column))) {
                self.class_of_method(method, index.classes.get(&0).map(String::as_str), column.ty)?;
            }
            check_dimensions(table, index)?;
        }
        Ok(())
    }

    pub(crate) async fn change_codebook(&mut self, table: Oid, change: CodebookChange) -> Result<()> {
        let mut relation = self.current(table)?;
        let (id, schema) = (relation.id, relation.schema);
        let RelationKind::Table(table) = &mut relation.kind else { return Err(vanished()) };
        let (CodebookChange::Set(oid, _) | CodebookChange::AddCopy(oid, _) | CodebookChange::Swap(oid)) = change;
        let original = table.indexes.iter().find(|index| index.oid == oid).ok_or_else(vanished)?.clone();
        // A copy that is there already is filled if this is a swap. Otherwise its builder has died.
        let copy = table.indexes.extract_if(.., |index| index.replaces(&original)).last();
        let (new_id, mut changed) = (table.next_index, original.clone());
        table.next_index += 1;
        match change {
            CodebookChange::Set(_, codebook) => {
                changed.id = new_id;
                changed.set_codebook(codebook.as_deref())?;
            }
            CodebookChange::Swap(_) => {
                let copy = copy.as_ref().ok_or_else(vanished)?;
                changed.id = copy.id;
                changed.encoded_codebook.clone_from(&copy.encoded_codebook);
            }
            CodebookChange::AddCopy(_, codebook) => {
                let name = self.choose_name(schema, original.name.trim_start_matches(MARKER), "", "ccnew", &[]);
                let name = if original.only.is_some() { format!("{MARKER}{name}") } else { name };
                let (oid, state) = (self.store.allocate_oid().await?, IndexState::WriteOnly);
                let mut copy = IndexDescriptor { id: new_id, oid, name, state, ..original.clone() };
                copy.set_codebook(Some(&codebook))?;
                table.indexes.push(copy);
            }
        }
        for unused in copy.iter().chain([&original]).filter(|index| index.id != changed.id) {
            discard(self.changes, table.storage_id, unused);
        }
        table.indexes.iter_mut().filter(|index| index.oid == oid).for_each(|index| *index = changed.clone());
        self.changes.put_relation(relation);
        self.forget_indexes_of_partitions(id);
        Ok(())
    }
}
