//! CREATE AGGREGATE.

use sqlparser::ast;

use super::create::check_determined;
use super::{invalid, shown_with};
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Aggregate, Body, Mode, Routine, RoutineKind};
use crate::ddl::DdlRun;
use crate::ddl::names::display;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AggregateOption, ParameterDefinition};
use crate::functions::FunctionBody;
use crate::functions::coerce::{is_polymorphic, solve_polymorphic};
use crate::functions::resolve::{Overload, built_in_signatures, choose_overload};
use crate::rights::check::denied;
use crate::types::casts::{CastContext, CastMethod, find_cast};
use crate::types::{DataType, NO_TYPMOD};

/// A function that an aggregate names.
struct Support {
    oid: Oid,
    parameters: Vec<DataType>,
    returns: DataType,
    strict: bool,
}

/// The functions of an aggregate for groups, or those for moving frames.
struct Implementation {
    aggregate: Aggregate,
    returns: DataType,
    is_strict: bool,
}

impl DdlRun<'_> {
    pub(super) async fn create_aggregate(
        &mut self,
        or_replace: bool,
        name: &ast::ObjectName,
        parameters: &[ParameterDefinition],
        options: &[AggregateOption],
    ) -> Result<()> {
        let mut routine = self.new_routine(RoutineKind::Aggregate, name, parameters).await?;
        if routine
            .parameters
            .iter()
            .any(|parameter| parameter.mode != Mode::In || parameter.default.is_some() || parameter.ty == DataType::ANY)
        {
            return Err(SqlError::unsupported("an aggregate with an output, variadic, optional or \"any\" parameter"));
        }
        let plain = self.implementation(&routine, &options.iter().collect::<Vec<_>>())?;
        routine.returns = plain.returns;
        (routine.body, routine.options.volatility, routine.options.cost) = (self.aggregate_body(&routine, plain, options)?, 'i', 1.0);
        for option in options {
            if let AggregateOption::Parallel(letter) = option {
                routine.options.parallel = *letter;
            }
        }
        self.store_routine(routine, or_replace).await.map(drop)
    }

    /// Adds the implementation for moving frames, if the options have one.
    fn aggregate_body(&self, routine: &Routine, plain: Implementation, options: &[AggregateOption]) -> Result<Body> {
        let moving: Vec<&AggregateOption> =
            options.iter().filter_map(|option| if let AggregateOption::Moving(option) = option { Some(&**option) } else { None }).collect();
        let inverse = options.iter().find_map(|option| if let AggregateOption::Inverse(name) = option { Some(name) } else { None });
        if moving.is_empty() && inverse.is_none() {
            return Ok(Body::Aggregate(plain.aggregate));
        }
        let has_state = moving.iter().any(|option| matches!(option, AggregateOption::State(_)));
        match (has_state, moving.iter().any(|option| matches!(option, AggregateOption::Transition(_)))) {
            (true, true) => {}
            (true, false) => return invalid("aggregate msfunc must be specified when mstype is specified"),
            (false, true) => return invalid("aggregate msfunc must not be specified without mstype"),
            (false, false) if inverse.is_some() => return invalid("aggregate minvfunc must not be specified without mstype"),
            (false, false) => return invalid("aggregate mfinalfunc and minitcond must not be specified without mstype"),
        }
        let moving = self.implementation(routine, &moving)?;
        let Some(name) = inverse else { return invalid("aggregate minvfunc must be specified when mstype is specified") };
        let state = moving.aggregate.state;
        let inverse = self.support_function(name, &std::iter::once(state).chain(routine.input_types()).collect::<Vec<_>>())?;
        if inverse.returns != state {
            let message = format!("return type of inverse transition function {} is not {}", display(name), state.name());
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if inverse.strict != moving.is_strict {
            return invalid("strictness of aggregate's forward and inverse transition functions must match");
        }
        if moving.returns != plain.returns {
            let (moving, plain) = (moving.returns.name(), plain.returns.name());
            return invalid(format!(
                "moving-aggregate implementation returns type {moving}, but plain implementation returns type {plain}"
            ));
        }
        Ok(Body::MovingAggregate { plain: plain.aggregate, moving: moving.aggregate, inverse: inverse.oid })
    }

    fn implementation(&self, routine: &Routine, options: &[&AggregateOption]) -> Result<Implementation> {
        let Some(state) = options.iter().find_map(|option| if let AggregateOption::State(ty) = option { Some(ty) } else { None }) else {
            return invalid("aggregate stype must be specified");
        };
        let state = self.analyzer.data_type(self.catalog(), state)?.0;
        if state.info().is_some_and(|info| info.kind == 'p') && !is_polymorphic(state) {
            return Err(SqlError::unsupported(format!("an aggregate with a state of type {}", state.name())));
        }
        check_determined(routine, state)?;
        let types = &std::iter::once(state).chain(routine.input_types()).collect::<Vec<DataType>>()[..];
        let finisher_takes_arguments = options.iter().any(|option| matches!(option, AggregateOption::FinisherTakesArguments));
        let (mut transition, mut initial, mut finisher, mut combiner, mut state_bytes) = (None, None, None, None, 0);
        for option in options {
            match option {
                AggregateOption::Transition(name) => transition = Some((name, self.support_function(name, types)?)),
                AggregateOption::Initial(text) => initial = Some(text.clone()),
                AggregateOption::Finisher(name) => {
                    finisher = Some(self.support_function(name, if finisher_takes_arguments { types } else { &types[..1] })?)
                }
                AggregateOption::Combiner(name) => combiner = Some(self.support_function(name, &[state, state])?.oid),
                AggregateOption::StateBytes(bytes) => state_bytes = *bytes,
                AggregateOption::State(_) | AggregateOption::FinisherTakesArguments | AggregateOption::Parallel(_) => {}
                AggregateOption::Moving(_) | AggregateOption::Inverse(_) => {}
            }
        }
        let Some((name, transition)) = transition else { return invalid("aggregate sfunc must be specified") };
        if transition.returns != state {
            let message = format!("return type of transition function {} is not {}", display(name), state.name());
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if transition.strict && initial.is_none() && types.get(1).is_none_or(|first| !is_binary_coercible(*first, state)) {
            return invalid(
                "must not omit initial value when transition function is strict and transition type is not compatible with input type",
            );
        }
        if let Some(text) = initial.as_ref().filter(|_| !is_polymorphic(state)) {
            let literal = ast::Expr::Value(ast::Value::SingleQuotedString(text.clone()).with_empty_span());
            self.analyzer.constant(self.catalog(), &literal, state, NO_TYPMOD)?;
        }
        let returns = finisher.as_ref().map_or(state, |finisher| finisher.returns);
        let finisher = finisher.map(|finisher| finisher.oid);
        let aggregate = Aggregate { transition: transition.oid, state, initial, finisher, finisher_takes_arguments, combiner, state_bytes };
        Ok(Implementation { aggregate, returns, is_strict: transition.strict })
    }

    /// The function of a name that takes these types as they are.
    fn support_function(&self, name: &ast::ObjectName, types: &[DataType]) -> Result<Support> {
        let (schema, last) = self.split_name(name)?;
        let of_users =
            self.visible_routines(name)?.into_iter().filter(|routine| routine.kind == RoutineKind::Function && !routine.returns_set);
        let mut all: Vec<Support> =
            of_users.map(|r| Support { oid: r.id, parameters: r.input_types(), returns: r.returns, strict: r.options.strict }).collect();
        all.retain(|support| support.parameters.len() == types.len());
        for (def, parameters, packs) in built_in_signatures(&last, types.len(), false) {
            let is_scalar = matches!(def.body, FunctionBody::Scalar(_) | FunctionBody::Typed(_));
            if is_scalar && !packs && schema.as_deref().is_none_or(|schema| schema == "pg_catalog") {
                all.push(Support { oid: def.oid, parameters, returns: def.returns, strict: def.strict });
            }
        }
        let shown = shown_with(&display(name), types);
        let signatures: Vec<&[DataType]> = all.iter().map(|support| &support.parameters[..]).collect();
        let Overload::One(at) = choose_overload(&signatures, types) else {
            return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function {shown} does not exist")));
        };
        let mut found = all.swap_remove(at);
        if !types.iter().zip(&found.parameters).all(|(given, wanted)| is_polymorphic(*wanted) || is_binary_coercible(*given, *wanted)) {
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, format!("function {shown} requires run-time type coercion")));
        }
        if !self.rights().on_function(found.oid) {
            return Err(denied("function", &last));
        }
        if is_polymorphic(found.returns) && !types.iter().any(|ty| is_polymorphic(*ty)) {
            found.returns = solve_polymorphic(types, &found.parameters, found.returns)?.1;
        }
        Ok(found)
    }
}

fn is_binary_coercible(from: DataType, to: DataType) -> bool {
    from == to || find_cast(from, to, CastContext::Implicit).is_some_and(|cast| cast.method == CastMethod::Relabel)
}
