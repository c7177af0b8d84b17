//! CREATE FUNCTION and CREATE PROCEDURE.

use sqlparser::ast;

use super::{INVALID_DEFINITION, invalid};
use crate::catalog::routine::{self, Body, EVENT_TRIGGER, Language, Mode, Parameter, Routine, RoutineKind, RoutineOptions, TRIGGER};
use crate::ddl::{DdlRun, Job};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateRoutine, ParameterDefinition, Persistence, RoutineBody};
use crate::functions::coerce::is_polymorphic;
use crate::plan::bind::variadic_element;
use crate::rights::ObjectKind;
use crate::types::{DataType, NO_TYPMOD};

/// Input parameters of a routine, as in PostgreSQL.
const INPUTS_MAX: usize = 100;
/// PostgreSQL's defaults of COST and ROWS.
const COST: f32 = 100.0;
const ROWS: f32 = 1000.0;

fn language_of(create: &CreateRoutine) -> Result<Language> {
    let is_standard = matches!(create.body, Some(RoutineBody::Return(_) | RoutineBody::Atomic(_)));
    let is_in_library = matches!(create.body, Some(RoutineBody::Library(..)));
    match create.language.as_deref() {
        // See `library_body`.
        Some("c") if is_in_library => Ok(Language::Sql),
        Some(language @ ("sql" | "plpgsql")) if is_in_library => invalid(format!("only one AS item needed for language \"{language}\"")),
        Some("sql") => Ok(Language::Sql),
        None if is_standard => Ok(Language::Sql),
        None => invalid("no language specified"),
        Some("plpgsql") if is_standard => invalid("inline SQL function body only valid for language SQL"),
        Some("plpgsql") => Ok(Language::PlPgSql),
        Some(language @ ("c" | "internal")) => Err(SqlError::unsupported(format!("a function in language {language}"))),
        Some(language) => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("language \"{language}\" does not exist"))),
    }
}

/// The result type: that of the output parameters, if there are any. `written`: the one after RETURNS.
fn result_type(routine: &Routine, written: Option<DataType>) -> Result<DataType> {
    let outputs: Vec<DataType> = routine.outputs().map(|output| output.ty).collect();
    let required = match (&outputs[..], routine.kind) {
        ([], RoutineKind::Procedure) => DataType::VOID,
        ([], _) => return written.map_or_else(|| invalid("function result type must be specified"), Ok),
        ([only], RoutineKind::Function) => *only,
        _ => DataType::RECORD,
    };
    if written.is_some_and(|written| written != required) {
        return invalid(format!("function result type must be {} because of OUT parameters", required.name()));
    }
    Ok(required)
}

/// Checks one more parameter against those before it.
fn check_parameter(new: &Parameter, before: &[Parameter], kind: RoutineKind) -> Result<()> {
    let follows_variadic = before.iter().any(|old| old.mode == Mode::Variadic);
    let follows_default = before.iter().any(|old| old.default.is_some());
    let is_procedure = kind == RoutineKind::Procedure;
    // A pure input and a pure output may share a name.
    let clashes = |old: &Parameter| {
        old.name == new.name && (old.mode.is_input() && new.mode.is_input() || old.mode.is_output() && new.mode.is_output())
    };
    match new.mode {
        mode if follows_variadic && mode.is_input() => invalid("VARIADIC parameter must be the last input parameter"),
        _ if follows_variadic && is_procedure => invalid("VARIADIC parameter must be the last parameter"),
        Mode::Variadic if variadic_element(new.ty).is_none() && new.ty != DataType::ANY => invalid("VARIADIC parameter must be an array"),
        _ if !new.name.is_empty() && before.iter().any(clashes) => invalid(format!("parameter name \"{}\" used more than once", new.name)),
        mode if new.default.is_some() && !mode.is_input() => invalid("only input parameters can have default values"),
        mode if follows_default && new.default.is_none() && mode.is_input() => {
            invalid("input parameters after one with a default value must also have defaults")
        }
        Mode::Out if follows_default && is_procedure => invalid("procedure OUT parameters cannot appear after one with a default value"),
        _ => Ok(()),
    }
}

/// Checks that a call determines each polymorphic result.
pub(super) fn check_determined(routine: &Routine, result: DataType) -> Result<()> {
    let family = |ty: DataType| is_polymorphic(ty).then(|| (ty.name().starts_with("anycompatible"), ty.name().ends_with("range")));
    let Some((is_compatible, is_range)) = family(result) else { return Ok(()) };
    if routine.inputs().filter_map(|input| family(input.ty)).any(|input| input.0 == is_compatible && (input.1 || !is_range)) {
        return Ok(());
    }
    let detail = format!("A result of type {} requires an input of a polymorphic type that determines it.", result.name());
    Err(SqlError::new(INVALID_DEFINITION, "cannot determine result data type").detail(detail))
}

fn check_types(routine: &Routine) -> Result<()> {
    routine.outputs().map(|output| output.ty).chain([routine.returns]).try_for_each(|result| check_determined(routine, result))?;
    let is_sql = routine.language == Language::Sql;
    let is_pseudo = |ty: DataType| ty.info().is_some_and(|info| info.kind == 'p') && !is_polymorphic(ty);
    let (code, language) = if is_sql { (INVALID_DEFINITION, "SQL") } else { (SqlState::FEATURE_NOT_SUPPORTED, "PL/pgSQL") };
    let returns = routine.returns;
    if is_pseudo(returns)
        && !matches!(returns, DataType::RECORD | DataType::VOID)
        && (is_sql || !matches!(returns, TRIGGER | EVENT_TRIGGER))
    {
        return Err(SqlError::new(code, format!("{language} functions cannot return type {}", returns.name())));
    }
    if let Some(input) = routine.inputs().find(|input| is_pseudo(input.ty) && (is_sql || input.ty != DataType::RECORD)) {
        let verb = if is_sql { "have arguments of" } else { "accept" };
        return Err(SqlError::new(code, format!("{language} functions cannot {verb} type {}", input.ty.name())));
    }
    if returns == EVENT_TRIGGER && !routine.parameters.is_empty() {
        return invalid("event trigger functions cannot have declared arguments");
    }
    if returns == TRIGGER && !routine.parameters.is_empty() {
        let error = SqlError::new(INVALID_DEFINITION, "trigger functions cannot have declared arguments");
        return Err(error.hint("The arguments of the trigger can be accessed through TG_NARGS and TG_ARGV instead."));
    }
    Ok(())
}

impl DdlRun<'_> {
    pub(super) async fn create_routine(&mut self, create: &CreateRoutine) -> Result<()> {
        let kind = if create.is_procedure { RoutineKind::Procedure } else { RoutineKind::Function };
        let language = language_of(create)?;
        let mut routine = self.new_routine(kind, &create.name, &create.parameters).await?;
        let written = create.returns.as_ref().map(|ty| self.parameter_type(ty)).transpose()?;
        (routine.language, routine.returns, routine.returns_set) = (language, result_type(&routine, written)?, create.returns_set);
        routine.options.rows = if create.returns_set { ROWS } else { 0.0 };
        self.apply_routine_options(&mut routine, &create.options)?;
        if !matches!(create.body, Some(RoutineBody::Library(..))) {
            check_types(&routine)?;
        }
        routine.body = match &create.body {
            Some(RoutineBody::Library(file, symbol)) => self.library_body(&routine, file, symbol)?,
            None => return invalid("no function body specified"),
            Some(RoutineBody::Source(text, _)) => Body::Source(text.clone()),
            Some(RoutineBody::Return(query)) => Body::Return(self.pinned_body(&routine, query)?),
            Some(RoutineBody::Atomic(queries)) => {
                Body::Atomic(queries.iter().map(|query| self.pinned_body(&routine, query)).collect::<Result<_>>()?)
            }
        };
        routine.definitions().try_for_each(|text| self.may_use_types_in(text))?;
        let before = if let Some(RoutineBody::Source(_, before)) = create.body { before } else { None };
        let routine = self.store_routine(routine, create.or_replace).await?;
        self.jobs.push(Job::CheckRoutine { routine, before });
        Ok(())
    }

    /// A routine of the current role with these parameters, and without a body.
    pub(super) async fn new_routine(
        &mut self,
        kind: RoutineKind,
        name: &ast::ObjectName,
        parameters: &[ParameterDefinition],
    ) -> Result<Routine> {
        self.may_create(name, Persistence::Permanent)?;
        let (schema, name) = self.creation_target(name, Persistence::Permanent).await?;
        let options = RoutineOptions {
            volatility: 'v',
            strict: false,
            security_definer: false,
            leakproof: false,
            parallel: 'u',
            cost: COST,
            rows: 0.0,
            settings: vec![],
        };
        Ok(Routine {
            id: 0,
            database: self.database,
            schema,
            name,
            owner: self.role,
            kind,
            language: Language::Internal,
            parameters: self.parameters(parameters, kind)?,
            returns: DataType::VOID,
            returns_set: false,
            body: Body::Source(String::new()),
            options,
            grants: self.initial_grants(ObjectKind::Function, schema),
            comment: None,
            is_of_18: crate::types::release::Release::is_18(),
            declared_schema: None,
        })
    }

    fn parameters(&mut self, written: &[ParameterDefinition], kind: RoutineKind) -> Result<Vec<Parameter>> {
        let mut parameters: Vec<Parameter> = vec![];
        for definition in written {
            let mode = match definition.mode {
                Some('o') => Mode::Out,
                Some('b') => Mode::InOut,
                Some('v') => Mode::Variadic,
                Some('t') => Mode::Table,
                _ => Mode::In,
            };
            let ty = self.parameter_type(&definition.ty)?;
            let default = definition.default.as_ref().map(|value| self.parameter_default(value, ty)).transpose()?;
            let parameter = Parameter { name: definition.name.clone(), mode, ty, default };
            check_parameter(&parameter, &parameters, kind)?;
            parameters.push(parameter);
            if parameters.iter().filter(|parameter| parameter.mode.is_input()).count() > INPUTS_MAX {
                return Err(SqlError::new(SqlState::TOO_MANY_ARGUMENTS, format!("functions cannot have more than {INPUTS_MAX} arguments")));
            }
        }
        Ok(parameters)
    }

    fn parameter_default(&self, value: &ast::Expr, ty: DataType) -> Result<String> {
        let expected = if is_polymorphic(ty) { DataType::ANY } else { ty };
        self.analyzer.expression(self.catalog(), None, value, expected, NO_TYPMOD, "DEFAULT")
    }

    /// Adds the routine, or replaces the one with its input types. Returns its OID.
    pub(super) async fn store_routine(&mut self, mut routine: Routine, or_replace: bool) -> Result<u32> {
        routine.types().try_for_each(|ty| self.may_use(ty))?;
        let types = routine.input_types();
        let old = self.catalog().routines_found(routine.schema, &routine.name).find(|old| old.input_types() == types).cloned();
        self.keep_with_temporary_parts(&mut routine, old.as_deref().filter(|_| or_replace))?;
        match old {
            None => routine.id = routine::FIRST_OID + self.store.allocate_oid().await?,
            Some(old) if or_replace => {
                self.must_own_routine(&old)?;
                if old.body == routine.body {
                    routine.is_of_18 = old.is_of_18;
                }
                self.check_replaceable(&old, &routine)?;
                (routine.id, routine.owner, routine.grants, routine.comment) = (old.id, old.owner, old.grants.clone(), old.comment.clone());
            }
            Some(_) => {
                let message = format!("function \"{}\" already exists with same argument types", routine.name);
                return Err(SqlError::new(SqlState::of("42723"), message));
            }
        }
        let id = routine.id;
        self.put_routine(routine).await?;
        Ok(id)
    }

    /// Stored calls must keep their meaning.
    fn check_replaceable(&self, old: &Routine, new: &Routine) -> Result<()> {
        if old.kind != new.kind {
            let what = if old.kind == RoutineKind::Aggregate { "an aggregate function".into() } else { format!("a {}", old.kind.word()) };
            let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, "cannot change routine kind");
            return Err(error.detail(format!("\"{}\" is {what}.", old.name)));
        }
        let hint = format!("Use DROP {} {} first.", old.kind.word().to_uppercase(), self.shown_routine(old));
        let refused = |message: &str| Err(SqlError::new(INVALID_DEFINITION, message).hint(hint.clone()));
        if (old.returns, old.returns_set) != (new.returns, new.returns_set) {
            let is_procedure = old.kind == RoutineKind::Procedure;
            return refused(if is_procedure {
                "cannot change whether a procedure has output parameters"
            } else {
                "cannot change return type of existing function"
            });
        }
        if old.returns == DataType::RECORD && !old.outputs().map(|p| (&p.name, p.ty)).eq(new.outputs().map(|p| (&p.name, p.ty))) {
            return refused("cannot change return type of existing function")
                .map_err(|e| e.detail("Row type defined by OUT parameters is different."));
        }
        if let Some((renamed, _)) = old.inputs().zip(new.inputs()).find(|(old, new)| !old.name.is_empty() && old.name != new.name) {
            return refused(&format!("cannot change name of input parameter \"{}\"", renamed.name));
        }
        if old.inputs().zip(new.inputs()).any(|(old, new)| old.default.is_some() && new.default.is_none()) {
            return refused("cannot remove parameter defaults from existing function");
        }
        Ok(())
    }
}
