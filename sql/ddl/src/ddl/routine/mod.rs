//! What statements about functions, procedures and aggregates do to the catalog.
//!
//! ```text
//!   create     CREATE FUNCTION, CREATE PROCEDURE
//!   library    functions that name a shared library
//!   aggregate  CREATE AGGREGATE
//!   remove     DROP
//! ```

mod aggregate;
mod create;
mod library;
mod remove;
mod standard_body;
mod stored_results;
mod temporary;

use std::sync::Arc;

use sqlparser::ast;

use super::DdlRun;
use super::names::{display, parts};
use crate::catalog::descriptor::{INFORMATION_SCHEMA_OID, Oid, PG_CATALOG_OID};
use crate::catalog::routine::{Routine, RoutineKind};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{
    ParameterDefinition, ParameterType, RoutineAction, RoutineName, RoutineOption, RoutineStatement, RoutineWord,
};
use crate::functions::quote_ident;
use crate::rights::check::{not_owner, refused};
use crate::types::DataType;

/// `42P13`
const INVALID_DEFINITION: SqlState = SqlState::of("42P13");

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(INVALID_DEFINITION, message))
}

/// `f(integer, text)`
fn shown_with(name: &str, types: &[DataType]) -> String {
    format!("{name}({})", types.iter().map(|ty| ty.name()).collect::<Vec<_>>().join(", "))
}

impl DdlRun<'_> {
    pub(super) async fn change_routines(&mut self, statement: &RoutineStatement) -> Result<()> {
        match statement {
            RoutineStatement::Create(create) => self.create_routine(create).await,
            RoutineStatement::CreateAggregate { or_replace, name, parameters, options } => {
                self.create_aggregate(*or_replace, name, parameters, options).await
            }
            RoutineStatement::Drop { word, if_exists, routines, cascade } => {
                self.drop_named_routines(*word, *if_exists, routines, *cascade)
            }
            RoutineStatement::Alter { word, routine, action } => {
                let mut routine = self.owned_routine(*word, routine)?;
                self.alter_routine(&mut routine, action)?;
                self.put_routine(routine).await
            }
            RoutineStatement::Comment { word, routine, comment } => {
                let comment = comment.clone().filter(|text| !text.is_empty());
                let routine = self.owned_routine(*word, routine)?;
                self.replace_routine(Routine { comment, ..routine });
                Ok(())
            }
        }
    }

    /// Stores a routine that is new, or may have a new name.
    async fn put_routine(&mut self, routine: Routine) -> Result<()> {
        self.keep_stored_results(&routine)?;
        let group = self.store.allocate_oid().await?;
        self.changes.put_routine(routine, group);
        Ok(())
    }

    /// Stores a routine that keeps its name and schema.
    pub(super) fn replace_routine(&mut self, routine: Routine) {
        self.changes.put_routine(routine, 0);
    }

    /// Copies of those routines of this database that are wanted.
    pub(super) fn routines_where(&self, is_wanted: impl Fn(&Routine) -> bool) -> Vec<Routine> {
        let all = self.catalog().all_routines().map(Arc::as_ref);
        all.filter(|routine| routine.database == self.database && is_wanted(routine)).cloned().collect()
    }

    /// `f(integer)`, with the schema unless the search path has it.
    pub(super) fn shown_routine(&self, routine: &Routine) -> String {
        let (schema, name) = (self.schema_name(routine.schema), quote_ident(&routine.name));
        routine.signature(&if self.search_path.contains(&schema) { name } else { format!("{}.{name}", quote_ident(&schema)) })
    }

    fn parameter_type(&mut self, ty: &ParameterType) -> Result<DataType> {
        let name = match ty {
            ParameterType::Named(ty) => return self.analyzer.data_type(self.catalog(), ty).map(|(ty, _)| ty),
            ParameterType::OfColumn(name) => name,
        };
        let Some((_, table @ [_, ..])) = name.0.split_last() else {
            return Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                format!("improper %TYPE reference (too few dotted names): {}", display(name)),
            ));
        };
        let (relation, column) = (self.relation(&ast::ObjectName(table.to_vec()))?, parts(name)?.pop().unwrap_or_default());
        let Some(found) = crate::rights::check::columns(&relation).iter().find(|c| c.name == column && !c.hidden) else {
            let message = format!("column \"{column}\" of relation \"{}\" does not exist", relation.name);
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        };
        self.notice(SqlState::SUCCESS, format!("type reference {}%TYPE converted to {}", display(name), found.ty.name()));
        Ok(found.ty)
    }

    fn input_types(&mut self, parameters: &[ParameterDefinition]) -> Result<Vec<DataType>> {
        parameters.iter().filter(|parameter| parameter.mode != Some('o')).map(|parameter| self.parameter_type(&parameter.ty)).collect()
    }

    /// The routines that a name can mean. Those of an earlier schema hide those with the same input types.
    pub(in crate::ddl) fn visible_routines(&self, name: &ast::ObjectName) -> Result<Vec<Arc<Routine>>> {
        let (schema, last) = self.split_name(name)?;
        let schemas: Vec<Oid> = match schema {
            Some(schema) => {
                let schema = self.schema_oid(&schema)?;
                self.rights().use_schema(schema)?;
                vec![schema]
            }
            None => {
                let searched = self.search_path.iter().filter(|schema| !schema.starts_with("pg_temp"));
                searched.filter_map(|schema| self.catalog().schema_named(self.database, schema)).collect()
            }
        };
        let mut found: Vec<Arc<Routine>> = vec![];
        for routine in schemas.into_iter().flat_map(|schema| self.catalog().routines_found(schema, &last)) {
            if found.iter().all(|earlier| earlier.input_types() != routine.input_types()) {
                found.push(routine.clone());
            }
        }
        Ok(found)
    }

    /// The user's routine with a name and, if they are given, these argument types.
    pub(super) fn find_routine(
        &self,
        word: RoutineWord,
        name: &ast::ObjectName,
        types: Option<&[DataType]>,
    ) -> Result<Option<Arc<Routine>>> {
        let is_of_kind = |routine: &Routine| match word {
            RoutineWord::Function => routine.kind != RoutineKind::Procedure,
            RoutineWord::Procedure => routine.kind == RoutineKind::Procedure,
            RoutineWord::Aggregate => routine.kind == RoutineKind::Aggregate,
            RoutineWord::Routine => true,
        };
        let mut found = self.visible_routines(name)?;
        found.retain(|routine| match types {
            // A procedure can also be named with the types of its output parameters.
            Some(types) if routine.kind == RoutineKind::Procedure && routine.parameters.iter().map(|p| p.ty).eq(types.iter().copied()) => {
                true
            }
            Some(types) => routine.input_types() == types,
            None => is_of_kind(routine),
        });
        let noun = if word == RoutineWord::Routine && types.is_some() { "function" } else { word.word() };
        match &found[..] {
            [one] if !is_of_kind(one) => {
                let shown = shown_with(&display(name), types.unwrap_or_default());
                let message = if word == RoutineWord::Aggregate {
                    format!("function {shown} is not an aggregate")
                } else {
                    format!("{shown} is not a {noun}")
                };
                Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
            }
            [_, _, ..] => Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("{noun} name \"{}\" is not unique", display(name)))
                .hint(format!("Specify the argument list to select the {noun} unambiguously."))),
            _ => Ok(found.pop()),
        }
    }

    /// [`Self::find_routine`] for a name in DROP or ALTER. Once a mode is written, the list is of the input types alone.
    fn named_routine(&self, word: RoutineWord, named: &RoutineName, types: Option<&[DataType]>) -> Result<Option<Arc<Routine>>> {
        let has_modes = named.parameters.iter().flatten().any(|parameter| parameter.mode.is_some());
        match types.filter(|_| has_modes) {
            Some(types) => {
                let mut found = self.visible_routines(&named.name)?;
                found.retain(|routine| routine.input_types() == types);
                match found.first() {
                    Some(one) if one.kind == RoutineKind::Procedure && matches!(word, RoutineWord::Procedure | RoutineWord::Routine) => {
                        Ok(Some(one.clone()))
                    }
                    Some(_) => self.find_routine(word, &named.name, Some(types)),
                    None => Ok(None),
                }
            }
            None => self.find_routine(word, &named.name, types),
        }
    }

    /// The routine that a statement names, if there is one.
    pub(super) fn routine_oid(&mut self, word: RoutineWord, named: &RoutineName) -> Option<Oid> {
        let told = self.notices.len();
        let types = named.parameters.as_deref().map(|parameters| self.input_types(parameters)).transpose();
        self.notices.truncate(told);
        Some(self.named_routine(word, named, types.ok()?.as_deref()).ok()??.id)
    }

    /// A copy of a routine that the role owns.
    fn owned_routine(&mut self, word: RoutineWord, named: &RoutineName) -> Result<Routine> {
        let types = named.parameters.as_deref().map(|parameters| self.input_types(parameters)).transpose()?;
        let Some(routine) = self.named_routine(word, named, types.as_deref())? else {
            let (noun, name) = (if word == RoutineWord::Routine { "function" } else { word.word() }, display(&named.name));
            let built_in = crate::functions::functions_named(&self.split_name(&named.name)?.1);
            if built_in.iter().any(|def| types.as_ref().is_none_or(|types| def.args == types)) {
                return Err(SqlError::unsupported(format!("a change of built-in function {name}")));
            }
            let message = match types {
                Some(types) => format!("{noun} {} does not exist", shown_with(&name, &types)),
                None => format!("could not find a {noun} named \"{name}\""),
            };
            return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message));
        };
        self.must_own_routine(&routine)?;
        Ok(routine.as_ref().clone())
    }

    fn must_own_routine(&self, routine: &Routine) -> Result<()> {
        if self.rights().has(routine.owner) { Ok(()) } else { Err(not_owner(routine.kind.word(), &routine.name)) }
    }

    fn alter_routine(&mut self, routine: &mut Routine, action: &RoutineAction) -> Result<()> {
        let before = (routine.schema, routine.name.clone());
        match action {
            RoutineAction::Options(_) if routine.kind == RoutineKind::Aggregate => {
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is an aggregate function", routine.name)));
            }
            RoutineAction::Options(options) => return self.apply_routine_options(routine, options),
            RoutineAction::Owner(owner) => return self.set_routine_owner(routine, owner),
            RoutineAction::Rename(name) => routine.name.clone_from(name),
            RoutineAction::Schema(schema) => routine.schema = self.schema_oid(schema)?,
        }
        let is_temporary = |schema: Oid| self.catalog().temporary().schema().is_some_and(|own| own.id == schema);
        if routine.schema != before.0 && (is_temporary(routine.schema) || is_temporary(before.0)) {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot move objects into or out of temporary schemas"));
        }
        if matches!(routine.schema, PG_CATALOG_OID | INFORMATION_SCHEMA_OID) {
            return Err(SqlError::unsupported("a user's function in a system schema"));
        }
        self.rights().create_in(routine.schema)?;
        let is_same = |other: &Arc<Routine>| other.input_types() == routine.input_types();
        let stays = matches!(action, RoutineAction::Schema(_)) && routine.schema == before.0;
        let declared = routine.declared_schema.unwrap_or(routine.schema);
        if !stays && [declared, routine.schema].into_iter().any(|schema| self.catalog().routines_found(schema, &routine.name).any(is_same))
        {
            let (shown, schema) = (shown_with(&routine.name, &routine.input_types()), self.schema_name(declared));
            return Err(SqlError::new(SqlState::of("42723"), format!("function {shown} already exists in schema \"{schema}\"")));
        }
        Ok(())
    }

    fn apply_routine_options(&self, routine: &mut Routine, changes: &[RoutineOption]) -> Result<()> {
        use RoutineOption as O;
        let options = &mut routine.options;
        for change in changes {
            match change {
                O::SecurityDefiner(on) => options.security_definer = *on,
                O::Set(name, value) => match options.settings.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
                    Some((_, old)) => old.clone_from(value),
                    None => options.settings.push((name.clone(), value.clone())),
                },
                O::SetFromCurrent(_) => return Err(SqlError::internal("a setting without its value")),
                O::Reset(name) => options.settings.retain(|(known, _)| name.as_ref().is_some_and(|name| !known.eq_ignore_ascii_case(name))),
                _ if routine.kind == RoutineKind::Procedure => return invalid("invalid attribute in procedure definition"),
                O::Volatility(letter) => options.volatility = *letter,
                O::Strict(on) => options.strict = *on,
                O::Leakproof(true) if !self.rights().is_superuser() => {
                    return Err(refused("only superuser can define a leakproof function"));
                }
                O::Leakproof(on) => options.leakproof = *on,
                O::Parallel(letter) => options.parallel = *letter,
                O::Cost(cost) => options.cost = *cost,
                O::Rows(rows) if routine.returns_set => options.rows = *rows,
                O::Rows(_) => {
                    return Err(SqlError::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        "ROWS is not applicable when function does not return a set",
                    ));
                }
            }
        }
        Ok(())
    }
}
