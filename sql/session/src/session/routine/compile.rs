//! Compiles the bodies of routines.

use std::sync::Arc;

use super::cache::{Compiled, Scope};
use super::routine_of;
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Body, EVENT_TRIGGER, Language, Routine, RoutineKind, TRIGGER};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::routine::TriggerCall;
use crate::front::variables::{Field, TransitionNames};
use crate::front::{self, Parsed, Source};
use crate::functions::coerce::is_polymorphic;
use crate::plan::routine::Callee;
use crate::procedural::code::{Code, Sql, VariableType};
use crate::procedural::extra_checks::{CheckLevel, ExtraCheck};
use crate::procedural::frame::Frame;
use crate::procedural::signature::{FIRST_SLOT, Header, Returns, Signature};
use crate::procedural::{self, sql_body, with_context};
use crate::session::Session;
use crate::session::block::{Piece, in_source, row_type, variables_of};
use crate::types::own::seen;
use crate::types::{DataType, NO_TYPMOD};

/// The variables of a trigger function after NEW and OLD.
pub(super) const TRIGGER_VARIABLES: [(&str, DataType); 10] = [
    ("tg_name", DataType::NAME),
    ("tg_when", DataType::TEXT),
    ("tg_level", DataType::TEXT),
    ("tg_op", DataType::TEXT),
    ("tg_relname", DataType::NAME),
    ("tg_table_name", DataType::NAME),
    ("tg_table_schema", DataType::NAME),
    ("tg_relid", DataType::OID),
    ("tg_nargs", DataType::INT4),
    ("tg_argv", DataType::TEXT_ARRAY),
];

/// What a body is compiled for.
#[derive(Clone, Copy)]
pub(super) enum Instance<'a> {
    /// A call with these types.
    Call(&'a Callee),
    /// The triggers of this one's relation that have the same transition tables.
    Trigger(&'a TriggerCall),
    /// Any event trigger.
    EventTrigger,
}

impl Instance<'_> {
    pub fn transition(self) -> Option<TransitionNames> {
        let Instance::Trigger(call) = self else { return None };
        let trigger = call.relation.triggers.named(&call.name).filter(|trigger| trigger.has_transition_table())?;
        Some(TransitionNames { relation: call.relation.id, old: trigger.old_table.clone(), new: trigger.new_table.clone() })
    }
}

fn variable_type(ty: DataType) -> VariableType {
    if ty == DataType::RECORD { VariableType::Record } else { row_type(ty).unwrap_or(VariableType::Value(ty, NO_TYPMOD)) }
}

fn returns_of(callee: &Callee) -> Returns {
    let field = |(name, ty, typmod): &(String, DataType, i32)| Field { name: name.clone(), ty: *ty, typmod: *typmod };
    match variable_type(callee.returns) {
        VariableType::Value(DataType::VOID, _) => Returns::Void,
        VariableType::Value(ty, _) => Returns::Value(ty),
        VariableType::Row(fields, ty) => Returns::Row(fields, ty),
        VariableType::Record if callee.columns.is_empty() => Returns::Record,
        VariableType::Record => Returns::Row(callee.columns.iter().map(field).collect(), None),
    }
}

fn call_header(routine: &Routine, callee: &Callee) -> Header {
    let is_sql = routine.language == Language::Sql;
    let (mut variables, mut outputs, mut number) = (vec![], vec![], 0);
    for (parameter, ty) in routine.parameters.iter().zip(&callee.parameters) {
        outputs.extend(parameter.mode.is_output().then_some(FIRST_SLOT + variables.len()));
        // A body in SQL cannot name an output parameter.
        let mut names = vec![];
        if !is_sql || parameter.mode.is_input() {
            number += 1;
            names.extend([parameter.name.clone(), format!("${number}")].into_iter().filter(|name| !name.is_empty()));
        }
        variables.push((names, variable_type(*ty)));
    }
    if !is_sql && outputs.is_empty() && is_polymorphic(routine.returns) {
        variables.push((vec!["$0".into()], variable_type(callee.returns)));
    }
    let is_procedure = routine.kind == RoutineKind::Procedure;
    let signature = Signature { returns: returns_of(callee), returns_set: routine.returns_set, outputs, is_procedure, is_sql };
    // The collation of the arguments replaces those of the variables' types, even if it is the default one.
    let has_text = routine.parameters.iter().zip(&callee.parameters).any(|(parameter, ty)| parameter.mode.is_input() && ty.is_collatable());
    let collation = callee.collation.as_deref().or(has_text.then_some("default")).map(str::to_owned);
    Header { name: routine.name.clone(), variables, collation, signature }
}

/// `rows`: the type of NEW and OLD.
fn trigger_header(routine: &Routine, rows: VariableType) -> Header {
    let fields = if let VariableType::Row(fields, _) = &rows { fields.clone() } else { Arc::from([]) };
    let others = TRIGGER_VARIABLES.map(|(name, ty)| (name, VariableType::Value(ty, NO_TYPMOD)));
    let variables =
        [("new", rows.clone()), ("old", rows)].into_iter().chain(others).map(|(name, ty)| (vec![name.to_owned()], ty)).collect();
    let signature =
        Signature { returns: Returns::Trigger(fields), returns_set: false, outputs: vec![], is_procedure: false, is_sql: false };
    Header { name: routine.name.clone(), variables, collation: None, signature }
}

fn event_trigger_header(routine: &Routine) -> Header {
    let variables = ["tg_event", "tg_tag"].map(|name| (vec![name.to_owned()], VariableType::Value(DataType::TEXT, NO_TYPMOD))).into();
    let signature = Signature { returns: Returns::Void, returns_set: false, outputs: vec![], is_procedure: false, is_sql: false };
    Header { name: routine.name.clone(), variables, collation: None, signature }
}

fn statements_of(routine: &Routine) -> Result<Vec<Parsed>> {
    let texts = match &routine.body {
        Body::Source(text) => return front::parse_in_routine(text),
        Body::Return(text) => std::slice::from_ref(text),
        Body::Atomic(queries) => queries,
        Body::Aggregate(_) | Body::MovingAggregate { .. } => &[],
    };
    let mark = crate::catalog::pinned::user_objects::PINNED_BODY;
    let statements = texts.iter().map(|text| front::parse(&format!("{mark}{text}"))).collect::<Result<Vec<_>>>()?;
    Ok(statements.into_iter().flatten().collect())
}

impl Session {
    /// Takes the compiled body out of the cache, or compiles it.
    pub(super) async fn compiled(&mut self, routine: &Arc<Routine>, instance: Instance<'_>) -> Result<Compiled> {
        let catalog = self.planned_with().await?;
        let key = match instance {
            Instance::Call(callee) => (routine.id, callee.parameters.clone(), callee.columns.clone(), callee.collation.clone()),
            // No call has a parameter of this type.
            Instance::EventTrigger => (routine.id, vec![EVENT_TRIGGER], vec![], None),
            Instance::Trigger(call) => {
                let tables = instance.transition().into_iter().flat_map(|names| [names.old, names.new]);
                let row = DataType(call.relation.id);
                (routine.id, vec![row], tables.map(|name| (name.unwrap_or_default(), row, NO_TYPMOD)).collect(), None)
            }
        };
        if let Some(compiled) = self.env.routines.cache.take(&key, routine, catalog.version) {
            return Ok(compiled);
        }
        let scope = Scope {
            environment: self.env.plan_environment.clone(),
            options: self.block_options(),
            owner: catalog.is_own().then_some(self.pid),
        };
        if let Some(compiled) = self.db.routines.take(&key, &scope, routine, catalog.version) {
            return Ok(compiled);
        }
        self.lookup(&catalog);
        let header = match instance {
            Instance::Call(_) if matches!(routine.returns, TRIGGER | EVENT_TRIGGER) => {
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "trigger functions can only be called as triggers"));
            }
            Instance::Call(callee) => call_header(routine, callee),
            Instance::EventTrigger => event_trigger_header(routine),
            Instance::Trigger(call) => trigger_header(routine, variable_type(DataType(call.relation.id))),
        };
        let (code, sql) = self.compile_body(routine, &header, None).await?;
        let name = match routine.language {
            Language::Sql => routine.name.clone(),
            _ => routine.signature(&seen().and_then(|names| names.routine_name(routine.id)).unwrap_or_else(|| routine.name.clone())),
        };
        let pieces = sql.into_iter().map(Piece::new).collect();
        Ok(Compiled {
            key,
            scope,
            catalog_version: catalog.version,
            routine: routine.clone(),
            name: name.into(),
            code: Arc::new(code),
            pieces,
        })
    }

    /// `before`: how many characters of the client's statement precede the body.
    async fn compile_body(&mut self, routine: &Routine, header: &Header, before: Option<u32>) -> Result<(Code, Vec<Sql>)> {
        let text = if let Body::Source(text) = &routine.body { text.as_str() } else { "" };
        if routine.language == Language::Sql {
            let compiled = statements_of(routine).and_then(|statements| sql_body::compile_sql(statements, header));
            return compiled.map_err(|error| in_source(error, text, before, &format!("SQL function \"{}\"", routine.name)));
        }
        let types = self.declared_types().await?;
        procedural::compile_routine(&Source::new(text), header, &types, self.block_options()).map_err(|failure| {
            in_source(
                failure.error,
                text,
                before,
                &format!("compilation of PL/pgSQL function \"{}\" near line {}", routine.name, failure.line),
            )
        })
    }

    /// Checks the body of a new routine, unless `check_function_bodies` is off.
    pub(in crate::session) async fn check_routine(&mut self, oid: Oid, before: Option<u32>) -> Result<()> {
        let catalog = self.catalog().await?;
        let routine = routine_of(&catalog, oid)?;
        if self.env.settings.get("check_function_bodies")? == "off" {
            return Ok(());
        }
        let context = self.enter_routine(&routine).await?;
        let outcome = self.check_body(&routine, before).await;
        self.leave_routine(context);
        outcome
    }

    /// `shadowed_variables`, which applies only when a routine is created.
    fn report_shadowed(&mut self, routine: &Routine, code: &Code, before: Option<u32>) -> Result<()> {
        let (Body::Source(text), Some(level)) = (&routine.body, ExtraCheck::ShadowedVariables.level(&self.env.view.settings)) else {
            return Ok(());
        };
        for report in &code.shadowed {
            let report = in_source(report.clone(), text, before, &format!("compilation of PL/pgSQL function \"{}\"", routine.name));
            if level == CheckLevel::Error {
                return Err(report);
            }
            self.env.routines.notices.warn(report);
        }
        Ok(())
    }

    async fn check_body(&mut self, routine: &Routine, before: Option<u32>) -> Result<()> {
        let catalog = self.catalog().await?;
        self.lookup(&catalog);
        let header = match routine.returns {
            TRIGGER => trigger_header(routine, VariableType::Record),
            EVENT_TRIGGER => event_trigger_header(routine),
            _ => call_header(
                routine,
                &Callee::new(routine, routine.parameters.iter().map(|p| example(p.ty)).collect(), example(routine.returns)),
            ),
        };
        let (code, sql) = self.compile_body(routine, &header, before).await?;
        self.report_shadowed(routine, &code, before)?;
        if routine.language != Language::Sql || routine.is_polymorphic() {
            return Ok(());
        }
        let (frame, context) = (Frame::new(Arc::new(code), 0), format!("SQL function \"{}\"", routine.name));
        let mut columns = None;
        for Sql { parsed, sight, text, .. } in sql {
            let mut parsed = parsed?;
            columns = None;
            if crate::session::extended::plannable(&parsed) {
                parsed.variables = Some(Arc::new(variables_of(&frame.code.names, sight, frame.code.options.conflict, &frame)));
                let planned = match self.plan(&parsed, &[], false).await {
                    // The index need not exist until the routine is called.
                    Err(error) if error.message.ends_with("matching the ON CONFLICT specification") => return Ok(()),
                    outcome => outcome.map_err(|error| in_source(error, &text, before, &context))?,
                };
                let field = |field: &crate::session::api::Field| Field { name: field.name.clone(), ty: field.ty, typmod: field.typmod };
                columns = planned.fields.as_ref().map(|fields| fields.iter().map(field).collect::<Vec<_>>());
            }
        }
        let Signature { returns, is_procedure, .. } = &header.signature;
        match columns {
            _ if matches!(returns, Returns::Void) => Ok(()),
            Some(columns) => sql_body::check_result(returns, &columns, *is_procedure),
            None => Err(sql_body::no_final_query(returns)),
        }
        .map_err(|error| with_context(error, &context))
    }
}

/// A type that stands for a polymorphic one while the syntax of a body is checked.
fn example(ty: DataType) -> DataType {
    match ty {
        DataType::ANYARRAY | DataType::ANYCOMPATIBLEARRAY => DataType::INT4.array_of(),
        _ if is_polymorphic(ty) => DataType::INT4,
        _ => ty,
    }
}
