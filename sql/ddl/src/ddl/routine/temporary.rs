//! Routines that depend on temporary objects.
//!
//! Such a routine ends with its session, as in PostgreSQL. The shared catalog must not refer to a session's objects, so the routine is kept
//! in the temporary schema. Name lookups still find it in the schema that it was created in ([`Routine::declared_schema`]).

use crate::catalog::descriptor::Oid;
use crate::catalog::routine::Routine;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError};
use crate::types::DataType;

impl DdlRun<'_> {
    /// Moves a new routine to the temporary schema if it depends on an object there. `replaced`: the routine whose place it takes.
    pub(super) fn keep_with_temporary_parts(&self, routine: &mut Routine, replaced: Option<&Routine>) -> Result<()> {
        let Some(temporary) = self.catalog().temporary().schema().map(|own| own.id) else { return Ok(()) };
        if routine.schema == temporary || !self.has_temporary_parts(routine, temporary) {
            return Ok(());
        }
        if replaced.is_some_and(|old| old.schema != temporary) {
            let error = SqlError::unsupported("replacing a permanent function by one that depends on a temporary object");
            return Err(error.hint("Drop the function first."));
        }
        let is_namesake = |other: &Routine| other.declared_schema != Some(routine.schema) && other.input_types() == routine.input_types();
        if self.catalog().routines_named(temporary, &routine.name).iter().any(|other| is_namesake(other)) {
            return Err(SqlError::unsupported("a second temporary function with the same name and argument types"));
        }
        (routine.declared_schema, routine.schema) = (Some(routine.schema), temporary);
        Ok(())
    }

    fn has_temporary_parts(&self, routine: &Routine, temporary: Oid) -> bool {
        let catalog = self.catalog();
        let is_read = |relation: &Oid| routine.definitions().any(|text| text.contains(&format!("\"@{relation}\"")));
        let is_row = |relation: &Oid| routine.types().any(|ty| ty.element().unwrap_or(ty) == DataType(*relation));
        let has_type = routine.types().filter_map(|ty| catalog.own_type(ty.element().unwrap_or(ty))).any(|ty| ty.schema == temporary);
        let calls = routine.called_routines().into_iter().filter_map(|oid| catalog.routine(oid)).any(|called| called.schema == temporary);
        has_type || calls || catalog.temporary().relations().iter().any(|relation| is_read(relation) || is_row(relation))
    }
}
