//! Finds the user's routine that a call means, among those of the search path and the built-in functions of the same name.

use std::sync::Arc;

use sqlparser::ast::{self, Ident};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::scope::{idents, shown};
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{self, Mode, Parameter, Routine, RoutineKind};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::coerce::is_polymorphic;
use crate::functions::extension_of;
use crate::functions::resolve::{Overload, built_in_signatures, choose_overload};
use crate::rights::Rights;
use crate::types::DataType;

/// Functions that PostgreSQL itself does not have start here. A user's function of the same signature takes precedence.
const FIRST_ADDED_FUNCTION: Oid = 60_000;

/// The routines that a name can mean.
pub(super) struct Candidates {
    /// The name as it is written.
    pub name: String,
    /// Each with the position of its schema in the search path.
    pub routines: Vec<(usize, Arc<Routine>)>,
    /// Whether the name can also mean a built-in function.
    pub includes_built_in: bool,
}

/// The arguments of a call.
pub(super) struct Given<'a> {
    pub types: Vec<DataType>,
    pub names: &'a [Option<&'a Ident>],
    /// The last one is marked VARIADIC.
    pub variadic: bool,
}

/// How the arguments of a call meet the parameters of a routine.
#[derive(Clone)]
pub(super) struct Match {
    pub routine: Arc<Routine>,
    /// For each argument the position of its parameter in `routine.parameters`.
    pub positions: Vec<usize>,
    /// The arguments of the VARIADIC parameter are the elements of its array.
    pub packs: bool,
}

/// A function that takes as many arguments as the call has.
struct Signature {
    /// `None`: a built-in function.
    found: Option<Match>,
    types: Vec<DataType>,
    /// The lowest one hides others of the same types.
    rank: (usize, bool),
}

/// The parameters for which a call has arguments: `CALL` has one for each output parameter too.
pub(super) fn is_passed(routine: &Routine, parameter: &Parameter) -> bool {
    parameter.mode.is_input() || routine.kind == RoutineKind::Procedure
}

/// The type of the elements of a VARIADIC parameter.
pub fn variadic_element(array: DataType) -> Option<DataType> {
    match array {
        DataType::ANYARRAY => Some(DataType::ANYELEMENT),
        DataType::ANYCOMPATIBLEARRAY => Some(DataType::ANYCOMPATIBLE),
        other => other.element(),
    }
}

impl Match {
    fn of(routine: &Arc<Routine>, given: &Given<'_>) -> Option<Match> {
        let passed: Vec<usize> = (0..routine.parameters.len()).filter(|at| is_passed(routine, &routine.parameters[*at])).collect();
        let last = passed.last().copied().filter(|at| routine.parameters[*at].mode == Mode::Variadic);
        let packs = last.is_some() && !given.variadic && given.types.len() >= passed.len();
        let mut positions = Vec::with_capacity(given.types.len());
        for at in 0..given.types.len() {
            let position = match given.names.get(at).copied().flatten() {
                Some(_) if last.is_some() && !given.variadic => return None,
                Some(name) => passed.iter().copied().find(|at| routine.parameters[*at].name == name.value && !positions.contains(at))?,
                None => passed.get(at).copied().or(last.filter(|_| packs))?,
            };
            positions.push(position);
        }
        let is_complete = passed.iter().all(|at| positions.contains(at) || routine.parameters[*at].default.is_some());
        is_complete.then(|| Match { routine: routine.clone(), positions, packs })
    }

    /// The declared type of the parameter of each argument.
    pub fn types(&self) -> Vec<DataType> {
        let declared = |at: &usize| match &self.routine.parameters[*at] {
            Parameter { mode: Mode::Variadic, ty, .. } if self.packs => variadic_element(*ty).unwrap_or(*ty),
            parameter => parameter.ty,
        };
        self.positions.iter().map(declared).collect()
    }
}

impl Binder<'_> {
    /// The users' routines of a name; `None` if there are none. Stored text calls them by OID, so a name there is that of a built-in function.
    pub(super) fn candidates(&mut self, name: &ast::ObjectName) -> Result<Option<Candidates>> {
        let catalog = self.cx.catalog;
        if let Some(oid) = routine::pinned(name) {
            let found = catalog.routine(oid).filter(|routine| routine.database == self.cx.database);
            let missing = || SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function with OID {oid} does not exist"));
            let routine = found.ok_or_else(missing)?.clone();
            return Ok(Some(Candidates { name: routine.name.clone(), routines: vec![(0, routine)], includes_built_in: false }));
        }
        if !self.is_client_text() {
            return Ok(None);
        }
        let parts = idents(name);
        let (schemas, last): (Vec<&str>, &str) = match parts[..] {
            [last] => (self.cx.session.search_path.iter().map(String::as_str).collect(), &last.value),
            [schema, last] => (vec![&schema.value], &last.value),
            [database, schema, last] if database.value == self.cx.session.database => (vec![&schema.value], &last.value),
            _ => return Ok(None),
        };
        let mut routines = vec![];
        for (position, schema) in schemas.into_iter().enumerate() {
            let is_skipped = schema == "pg_catalog" || (parts.len() == 1 && schema.starts_with("pg_temp"));
            let Some(schema) = catalog.schema_named(self.cx.database, schema).filter(|_| !is_skipped) else { continue };
            let found: Vec<_> = catalog.routines_found(schema, last).collect();
            let rights = self.cx.role.filter(|_| !found.is_empty()).map(|role| Rights::new(catalog, self.cx.database, role));
            match rights.map_or(Ok(()), |rights| rights.use_schema(schema)) {
                Ok(()) => routines.extend(found.into_iter().map(|routine| (position, routine.clone()))),
                Err(error) if parts.len() > 1 => return Err(error),
                Err(_) => {}
            }
        }
        let includes_built_in = match parts[..] {
            [.., schema, _] => super::call::is_in_schema(&schema.value, last),
            _ => true,
        };
        Ok((!routines.is_empty()).then(|| Candidates { name: shown(name), routines, includes_built_in }))
    }

    /// The routine that fits best; `None` if that is a built-in function, or if the built-in functions are left to report the error.
    pub(super) fn choose(&self, candidates: &Candidates, given: &Given<'_>, word: &str, span: Span) -> Result<Option<Match>> {
        let all = self.signatures(candidates, given);
        let is_hidden = |one: &Signature| all.iter().any(|other| other.types == one.types && other.rank < one.rank);
        let visible: Vec<&Signature> = all.iter().filter(|one| !is_hidden(one)).collect();
        let types: Vec<&[DataType]> = visible.iter().map(|one| &one.types[..]).collect();
        let (code, what, hint) = match choose_overload(&types, &given.types) {
            Overload::One(at) if types.iter().filter(|other| **other == types[at]).count() == 1 => return Ok(visible[at].found.clone()),
            Overload::None if candidates.includes_built_in && word == "function" && !self.is_undetermined(&visible, given) => {
                return Ok(None);
            }
            Overload::None if self.is_undetermined(&visible, given) => {
                return Err(SqlError::new(
                    SqlState::DATATYPE_MISMATCH,
                    "could not determine polymorphic type because input has type unknown",
                ));
            }
            Overload::None => {
                (SqlState::UNDEFINED_FUNCTION, "does not exist", format!("No {word} matches the given name and argument types."))
            }
            _ => (SqlState::AMBIGUOUS_FUNCTION, "is not unique", format!("Could not choose a best candidate {word}.")),
        };
        let error = SqlError::new(code, format!("{word} {} {what}", shown_call(&candidates.name, given)));
        Err(self.at(span, error.hint(format!("{hint} You might need to add explicit type casts."))))
    }

    /// Whether the only signature is polymorphic, and the call has nothing but untyped literals there.
    fn is_undetermined(&self, visible: &[&Signature], given: &Given<'_>) -> bool {
        let [only] = visible else { return false };
        let mut polymorphic = only.types.iter().zip(&given.types).filter(|(ty, _)| is_polymorphic(**ty)).peekable();
        polymorphic.peek().is_some() && polymorphic.all(|(_, given)| *given == DataType::UNKNOWN)
    }

    fn signatures(&self, candidates: &Candidates, given: &Given<'_>) -> Vec<Signature> {
        let of_user = |(position, routine): &(usize, Arc<Routine>)| {
            let found = Match::of(routine, given)?;
            Some(Signature { types: found.types(), rank: (*position, found.packs), found: Some(found) })
        };
        let mut all: Vec<Signature> = candidates.routines.iter().filter_map(of_user).collect();
        let Some((_, first)) = candidates.routines.first() else { return all };
        if candidates.includes_built_in && given.names.iter().all(Option::is_none) {
            let system = self.cx.session.search_path.iter().position(|schema| schema == "pg_catalog").unwrap_or(0);
            for (def, types, packs) in built_in_signatures(&first.name, given.types.len(), given.variadic) {
                // A newer built-in function is left for calls that no routine of a user takes.
                if crate::functions::registry::is_newer_than_15(def.oid) {
                    continue;
                }
                let is_added = def.oid >= FIRST_ADDED_FUNCTION || extension_of(def.oid).is_some();
                all.push(Signature { found: None, types, rank: (if is_added { usize::MAX } else { system }, packs) });
            }
        }
        all
    }
}

/// `f(integer, b => text)`
pub(super) fn shown_call(name: &str, given: &Given<'_>) -> String {
    let argument = |(at, ty): (usize, &DataType)| match given.names.get(at).copied().flatten() {
        Some(name) => format!("{} => {}", name.value, ty.name()),
        None => ty.name(),
    };
    format!("{name}({})", given.types.iter().enumerate().map(argument).collect::<Vec<_>>().join(", "))
}
