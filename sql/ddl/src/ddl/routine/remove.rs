//! DROP FUNCTION, PROCEDURE, AGGREGATE and ROUTINE. `ddl/types/remove.rs` finds what depends on a routine.

use crate::catalog::descriptor::Oid;
use crate::catalog::routine::RoutineKind;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AbsentForm, AbsentKind, AbsentObject, DropAbsent, ParameterType, RoutineName, RoutineWord};

impl DdlRun<'_> {
    pub(super) fn drop_named_routines(&mut self, word: RoutineWord, if_exists: bool, names: &[RoutineName], cascade: bool) -> Result<()> {
        let mut found = vec![];
        for named in names {
            found.extend(self.routine_to_drop(word, if_exists, named)?);
        }
        self.drop_routines_with(&found, &[], cascade)
    }

    /// The routine that a DROP names; `None` if it may be absent and is.
    fn routine_to_drop(&mut self, word: RoutineWord, if_exists: bool, named: &RoutineName) -> Result<Option<Oid>> {
        let types = named.parameters.as_deref().map(|parameters| self.input_types(parameters)).transpose();
        let routine = match types.and_then(|types| self.named_routine(word, named, types.as_deref())) {
            Ok(Some(routine)) => routine,
            Err(error) if !matches!(error.code, SqlState::UNDEFINED_OBJECT | SqlState::INVALID_SCHEMA_NAME) => return Err(error),
            _ => return self.drop_absent(&absent(word, if_exists, named)).map(|()| None),
        };
        if word == RoutineWord::Function && routine.kind == RoutineKind::Aggregate {
            let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is an aggregate function", routine.name));
            return Err(error.hint("Use DROP AGGREGATE to drop aggregate functions."));
        }
        let owns_schema = self.catalog().schemas.get(&routine.schema).is_some_and(|schema| self.rights().has(schema.owner));
        if !owns_schema {
            self.must_own_routine(&routine)?;
        }
        Ok(Some(routine.id))
    }
}

/// The statement for a routine that no user has, which reports why.
fn absent(word: RoutineWord, if_exists: bool, named: &RoutineName) -> DropAbsent {
    let written = |ty: &ParameterType| if let ParameterType::Named(ty) = ty { Some(ty.clone()) } else { None };
    let types: Option<Vec<_>> =
        named.parameters.as_ref().map(|all| all.iter().filter(|p| p.mode != Some('o')).map(|p| written(&p.ty)).collect());
    let star = word == RoutineWord::Aggregate && types.as_ref().is_some_and(Vec::is_empty);
    let object = AbsentObject { name: named.name.clone(), types, star, relation: None, method: None };
    DropAbsent { kind: AbsentKind { words: word.word(), noun: word.word(), form: AbsentForm::Routine }, if_exists, objects: vec![object] }
}
