//! Runs a compiled block.
//!
//! The machine goes from step to step; what is around the present one, loops over something and blocks, is on its stack. A block with handlers is a savepoint: an
//! error takes the stack down to the nearest such block, undoes its changes, and goes on at the handler that catches it, or further down.

mod cursors;
mod results;
mod simple_steps;

use std::sync::Arc;

use super::code::{Code, Handlers, IntoClause, Query, Receiver, SqlId, Step, Target, VariableType};
use super::conditions::ASSERT_FAILURE;
use super::extra_checks::{CheckLevel, ExtraCheck};
use super::frame::{Frame, Typed};
use super::host::{Host, Outcome, Ran, Rows};
use super::{diagnostics, values};
use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::routine::Returned;
use crate::front::variables::FieldCollations;
use crate::types::{DataType, Datum};
pub use results::Results;

/// Steps between two looks at whether others wait for the thread.
const STEPS_APART: u32 = 64;

/// `P0002`
const NO_ROWS: SqlState = SqlState::of("P0002");
/// `P0003`
const TOO_MANY_ROWS: SqlState = SqlState::of("P0003");

/// What is around the present step.
enum Entry {
    /// `FOR i IN …`
    Count { slot: usize, next: i64, last: i64, by: i64, looped: bool },
    /// FOR over rows; `step` says what gets them.
    Rows { rows: Box<Rows>, step: usize, looped: bool },
    /// FOREACH
    Elements { elements: std::vec::IntoIter<Datum>, ty: DataType, step: usize, looped: bool },
    /// FOR over a cursor. `unnamed`: its variable, if that said nothing before.
    Cursor { name: String, unnamed: Option<usize>, step: usize, looped: bool },
    /// A block; `guard`: the step with its handlers, if it has any.
    Block { guard: Option<usize> },
    /// A handler, and the error that was being handled around it.
    Handling { before: Option<Box<SqlError>> },
}

/// Whether there is a next step.
enum Flow {
    On,
    End,
}

/// A running block.
pub(crate) struct Machine {
    pub(super) code: Arc<Code>,
    /// What errors call it.
    name: Arc<str>,
    pub(super) frame: Frame,
    stack: Vec<Entry>,
    at: usize,
    /// ROW_COUNT
    pub(super) count: u64,
    /// The error that is being handled.
    pub(super) error: Option<Box<SqlError>>,
    /// It is thrown again as it is.
    pub(super) again: bool,
    results: Results,
}

/// Runs a block to its end.
///
/// # Errors
/// What it raises and does not catch, with its place in the block.
pub async fn run(code: Arc<Code>, name: &str, host: &mut impl Host) -> Result<()> {
    run_routine(code, Arc::from(name), vec![], Results::one(Datum::Void), host).await.map(drop)
}

/// Runs the body of a routine. `arguments`: a value for each variable of its header.
///
/// # Errors
/// As [`run`].
pub async fn run_routine(
    code: Arc<Code>,
    name: Arc<str>,
    arguments: Vec<Typed>,
    results: Results,
    host: &mut impl Host,
) -> Result<Returned> {
    let depth = host.call_stack().map(|stack| stack.enter(name.clone(), code.clone()));
    let outcome = run_steps(code, name, arguments, results, host).await;
    host.call_stack().zip(depth).into_iter().for_each(|(stack, depth)| stack.truncate(depth));
    outcome
}

async fn run_steps(code: Arc<Code>, name: Arc<str>, arguments: Vec<Typed>, results: Results, host: &mut impl Host) -> Result<Returned> {
    let frame = Frame::new(code.clone(), host.memory_max());
    let mut machine = Machine { code, name, frame, stack: vec![], at: 0, count: 0, error: None, again: false, results };
    machine.take_arguments(arguments)?;
    machine.frame.set_found(false);
    let mut steps = 0u32;
    loop {
        let go_on = if steps >= STEPS_APART {
            steps = 0;
            host.go_on().await
        } else {
            cancel::check()
        };
        let outcome = match go_on.and_then(|()| machine.run_simple_steps(STEPS_APART - steps, host)) {
            Ok(0) => {
                steps += 1;
                host.call_stack().into_iter().for_each(|stack| stack.reach(machine.at));
                machine.step(host).await
            }
            Ok(ran) => {
                steps += ran;
                Ok(Flow::On)
            }
            Err(error) => {
                steps += 1;
                Err(error)
            }
        };
        for warning in std::mem::take(&mut machine.frame.warnings) {
            host.say("WARNING", warning).await?;
        }
        match outcome {
            Ok(Flow::On) => {}
            Ok(Flow::End) => return machine.results.finish(),
            Err(error) => machine.catch(error, host).await?,
        }
    }
}

impl Machine {
    /// `PL/pgSQL function f() line 3 at IF`
    pub(super) fn context(&self) -> String {
        super::call_stack::context_line(&self.name, &self.code, self.at)
    }

    /// Carries out one step.
    async fn step(&mut self, host: &mut impl Host) -> Result<Flow> {
        let code = self.code.clone();
        let Some(step) = code.steps.get(self.at) else { return Err(SqlError::internal("a block without its end")) };
        let mut next = self.at + 1;
        match step {
            Step::Jump(to) => next = *to,
            Step::Unless { condition, to } => {
                if !self.holds(*condition, host).await? {
                    next = *to;
                }
            }
            Step::Declare { slot, value } => self.declare(*slot, *value, host).await?,
            Step::Assign { target, value } => {
                // A field that is not there is found before the value is looked at.
                self.frame.wanted(target).map_err(|error| host.within(error, *value))?;
                let given = host.value(*value, &self.frame).await?;
                self.assign(target, given, *value, host)?;
            }
            Step::Copy { slot, from } => match self.frame.row(*from) {
                Some((fields, row)) => {
                    let of_row = || self.frame.field_collations().get(*from).cloned().unwrap_or_default();
                    let collations = self.frame.row_type(*from).map_or_else(of_row, FieldCollations::OfRowType);
                    values::receive_row(&mut self.frame, &Receiver::Row(*slot), (&fields, collations), Some(row), host)?;
                }
                None => values::assign(&mut self.frame, &whole(*slot), Typed::new(Datum::Null, DataType::UNKNOWN), host)?,
            },
            Step::Compare { value, slot } => {
                let value = host.value(*value, &self.frame).await?;
                self.frame.become_value(*slot, value)?;
            }
            Step::NoCase => {
                let error = SqlError::new(SqlState::of("20000"), "case not found").hint("CASE statement is missing ELSE part.");
                return Err(error);
            }
            Step::Perform(sql) => {
                let outcome = host.run(*sql, &self.frame, 0).await?;
                self.count = outcome.count;
                self.frame.set_found(outcome.count > 0);
            }
            Step::Run { sql, into } => {
                let counts_rows = into.as_ref().is_some_and(|into| !into.strict) && host.extra_check(ExtraCheck::TooManyRows).is_some();
                let outcome = host.run(*sql, &self.frame, if counts_rows { 2 } else { rows_wanted(into.as_ref()) }).await?;
                let finished = self.finish(outcome, into.as_ref(), true, host);
                finished.map_err(|error| self.asked_with(error, || host.parameters(*sql, &self.frame), host))?;
            }
            Step::Execute { text, using, into } => {
                let (text, using) = self.text_and_values(*text, using, host).await?;
                let outcome = host.run_text(&text, &using, rows_wanted(into.as_ref())).await?;
                let finished = self.finish(outcome, into.as_ref(), false, host);
                let values = || using.iter().enumerate().map(|(at, value)| (format!("${}", at + 1), value.clone())).collect();
                finished.map_err(|error| self.asked_with(error, values, host))?;
            }
            Step::Count { slot, from, to, by, reverse } => {
                self.begin_counting(*slot, [Some(*from), Some(*to), *by], *reverse, host).await?
            }
            Step::Rows { query, .. } => self.begin_rows(query, host).await?,
            Step::Elements { array, slice, into } => self.begin_elements(*array, *slice, into, host).await?,
            // Since PostgreSQL 16 a bound cursor gets a name of its own when it is opened.
            Step::Named(_) if crate::types::release::Release::is_18() => {}
            Step::Named(cursor) => self.name_cursor(*cursor)?,
            Step::Open { cursor, query, scroll } => _ = self.open(*cursor, query, *scroll, host).await?,
            Step::Fetch { cursor, way, count, into } => self.fetch(*cursor, (*way, *count), into.as_ref(), host).await?,
            Step::Close(cursor) => host.close(&self.cursor(*cursor)?)?,
            Step::Through { cursor, query, scroll, .. } => self.begin_cursor(*cursor, *query, *scroll, host).await?,
            Step::Next { end } => {
                if let (true, Some(Entry::Rows { rows, .. })) = (self.needs_more_rows()?, self.stack.last_mut()) {
                    host.more_rows(rows, false).await?;
                }
                let over_cursor = matches!(self.stack.last(), Some(Entry::Cursor { .. }));
                let goes_on = if over_cursor { self.next_of_cursor(host).await? } else { self.next_round(&code, host)? };
                if !goes_on {
                    next = *end;
                }
            }
            Step::Leave { depth, to } => {
                self.leave(*depth, host)?;
                next = *to;
            }
            Step::Guard(handlers) => {
                let guarded = !handlers.list.is_empty();
                if guarded {
                    host.savepoint().await?;
                }
                self.stack.push(Entry::Block { guard: guarded.then_some(self.at) });
            }
            Step::Raise(raise) => diagnostics::raise(self, raise, host).await?,
            Step::Assert { condition, message } => {
                if code.options.asserts && !self.holds(*condition, host).await? {
                    let mut said = "assertion failed".to_owned();
                    if let Some(message) = message {
                        let message = host.value(*message, &self.frame).await?;
                        said = if message.value.is_null() { said } else { host.text(&message) };
                    }
                    return Err(SqlError::new(ASSERT_FAILURE, said));
                }
            }
            Step::Diagnose { stacked, items } => diagnostics::diagnose(self, *stacked, items, host)?,
            Step::End { commit, chain } => {
                self.finish_loop_queries(host).await?;
                let around = self.around();
                host.end_transaction(*commit, *chain, around).await?;
            }
            Step::Result(step) => {
                let signature = code.signature.as_ref().ok_or_else(|| SqlError::internal("a result without a routine"))?;
                self.give_result(step, signature, host).await?;
            }
            Step::Call { sql, arguments } => {
                self.finish_loop_queries(host).await?;
                Box::pin(self.call(*sql, arguments, host)).await?
            }
            Step::Return => {
                self.leave(0, host)?;
                return Ok(Flow::End);
            }
        }
        self.at = next;
        Ok(Flow::On)
    }

    async fn holds(&mut self, condition: SqlId, host: &mut impl Host) -> Result<bool> {
        let value = host.value(condition, &self.frame).await?;
        is_true(value, host)
    }

    /// Assigns `given`, the value of the expression `sql`.
    fn assign(&mut self, target: &Target, given: Typed, sql: SqlId, host: &impl Host) -> Result<()> {
        // PostgreSQL finds a constant that does not fit when it plans the assignment.
        let is_literal = given.ty == DataType::UNKNOWN;
        let assigned = values::assign_computed(&mut self.frame, target, given, host);
        assigned.map_err(|error| if is_of_data(&error) { host.of_constant(error, sql, is_literal) } else { error })
    }

    async fn declare(&mut self, slot: usize, value: Option<SqlId>, host: &mut impl Host) -> Result<()> {
        self.frame.clear(slot);
        let value = match (value, &self.code.variables[slot].ty) {
            (Some(value), _) => host.value(value, &self.frame).await?,
            // A domain may have none of it.
            (None, VariableType::Value(ty, _) | VariableType::Row(_, Some(ty))) if ty.is_domain() => {
                Typed::new(Datum::Null, DataType::UNKNOWN)
            }
            _ => return Ok(()),
        };
        values::assign_computed(&mut self.frame, &whole(slot), value, host)
    }

    /// The text of EXECUTE, and what its parameters stand for.
    async fn text_and_values(&mut self, text: SqlId, using: &[SqlId], host: &mut impl Host) -> Result<(String, Vec<Typed>)> {
        let text = host.value(text, &self.frame).await?;
        if text.value.is_null() {
            return Err(null("query string argument of EXECUTE is null"));
        }
        let text = host.text(&text);
        let mut values = Vec::with_capacity(using.len());
        for expression in using {
            let typed = host.value(*expression, &self.frame).await?;
            values.push(match host.domain_of(*expression) {
                Some(domain) => Typed::new(typed.value, domain),
                None => typed,
            });
        }
        Ok((text, values))
    }

    /// What a statement leaves behind: FOUND, ROW_COUNT and what INTO asks for. `written`: it stands in the block itself.
    fn finish(&mut self, outcome: Outcome, into: Option<&IntoClause>, written: bool, host: &impl Host) -> Result<()> {
        self.count = outcome.count;
        if written && outcome.ran != Ran::Other {
            self.frame.set_found(outcome.count > 0);
        }
        let Some(into) = into else {
            if outcome.rows.is_none() || !written {
                return Ok(());
            }
            let error = SqlError::new(SqlState::SYNTAX_ERROR, "query has no destination for result data");
            return Err(match outcome.ran {
                Ran::Query => error.hint("If you want to discard the results of a SELECT, use PERFORM instead."),
                _ => error,
            });
        };
        let Some((columns, rows)) = outcome.rows else {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "INTO used with a command that cannot return data"));
        };
        let strict = into.strict || written && outcome.ran == Ran::Change;
        if rows.is_empty() && into.strict {
            return Err(SqlError::new(NO_ROWS, "query returned no rows"));
        }
        let level = || if strict { Some(CheckLevel::Error) } else { host.extra_check(ExtraCheck::TooManyRows).filter(|_| written) };
        if let Some(level) = (rows.len() > 1).then(level).flatten() {
            let error = SqlError::new(TOO_MANY_ROWS, "query returned more than one row");
            let hint = "Make sure the query returns a single row, or use LIMIT 1.";
            let error = if written { error.hint(hint) } else { error };
            if level == CheckLevel::Error {
                return Err(error);
            }
            self.frame.warnings.push(error);
            self.count = 1;
        }
        values::receive_row(&mut self.frame, &into.into, (&columns, host.column_collations()), rows.into_iter().next(), host)
    }

    /// An error about the number of rows, with what the query was asked with if the block wants to know.
    fn asked_with(&self, error: SqlError, values: impl FnOnce() -> Vec<(String, Typed)>, host: &impl Host) -> SqlError {
        if !self.code.options.shows_parameters || !matches!(error.code, NO_ROWS | TOO_MANY_ROWS) {
            return error;
        }
        let shown = |(name, value): &(String, Typed)| match value.value {
            Datum::Null => format!("{name} = NULL"),
            _ => format!("{name} = '{}'", host.text(value).replace('\'', "''")),
        };
        let shown: Vec<String> = values().iter().map(shown).collect();
        if shown.is_empty() { error } else { error.detail(format!("parameters: {}", shown.join(", "))) }
    }

    async fn begin_counting(&mut self, slot: usize, bounds: [Option<SqlId>; 3], reverse: bool, host: &mut impl Host) -> Result<()> {
        const NAMES: [&str; 3] = ["lower bound", "upper bound", "BY value"];
        let mut numbers = [0, 0, 1];
        for (at, bound) in bounds.into_iter().enumerate() {
            let Some(bound) = bound else { continue };
            let value = host.value(bound, &self.frame).await?;
            match host.convert(value, DataType::INT4, -1)? {
                Datum::Int4(number) => numbers[at] = i64::from(number),
                _ => return Err(null(&format!("{} of FOR loop cannot be null", NAMES[at]))),
            }
        }
        let [next, last, by] = numbers;
        if by <= 0 {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "BY value of FOR loop must be greater than zero"));
        }
        self.stack.push(Entry::Count { slot, next, last, by: if reverse { -by } else { by }, looped: false });
        Ok(())
    }

    async fn rows_of(&mut self, query: &Query, host: &mut impl Host) -> Result<Rows> {
        match query {
            Query::Static(sql) => host.rows(*sql, &self.frame).await,
            Query::Dynamic(text, using) => {
                let (text, using) = self.text_and_values(*text, using, host).await?;
                host.rows_of_text(&text, &using).await
            }
        }
    }

    async fn begin_rows(&mut self, query: &Query, host: &mut impl Host) -> Result<()> {
        let mut rows = match query {
            Query::Static(sql) => host.loop_rows(*sql, &self.frame).await?,
            Query::Dynamic(text, using) => {
                let (text, using) = self.text_and_values(*text, using, host).await?;
                host.loop_rows_of_text(&text, &using).await?
            }
        };
        rows.collations = host.column_collations();
        self.stack.push(Entry::Rows { rows: Box::new(rows), step: self.at, looped: false });
        Ok(())
    }

    /// Whether the innermost loop has used the rows that are computed so far.
    fn needs_more_rows(&mut self) -> Result<bool> {
        match self.stack.last_mut() {
            Some(Entry::Rows { rows, .. }) => rows.needs_more(),
            _ => Ok(false),
        }
    }

    /// Before a step that may end the transaction, which the queries of loops do not outlast.
    async fn finish_loop_queries(&mut self, host: &mut impl Host) -> Result<()> {
        // No commit is possible then. And a handler's rollback would release the locks of rows that the loop has yet to reach.
        let around = self.around();
        if around.guarded || around.changes {
            return Ok(());
        }
        for entry in &mut self.stack {
            if let Entry::Rows { rows, .. } = entry {
                host.more_rows(rows, true).await?;
            }
        }
        Ok(())
    }

    async fn begin_elements(&mut self, array: SqlId, slice: usize, into: &Receiver, host: &mut impl Host) -> Result<()> {
        let array = host.value(array, &self.frame).await?;
        let (elements, ty) = values::elements(array, slice, values::is_array(&self.frame, into))?;
        self.stack.push(Entry::Elements { elements: elements.into_iter(), ty, step: self.at, looped: false });
        Ok(())
    }

    /// Begins the next round of the innermost loop. `false`: there is none, and the loop is over.
    fn next_round(&mut self, code: &Code, host: &impl Host) -> Result<bool> {
        let goes_on = match self.stack.last_mut() {
            Some(Entry::Count { slot, next, last, by, looped }) => {
                let within = i32::try_from(*next).is_ok() && if *by > 0 { *next <= *last } else { *next >= *last };
                if within {
                    let value = Datum::Int4(*next as i32);
                    (*next, *looped) = (*next + *by, true);
                    if !self.frame.overwrite_integer(*slot, &value) {
                        self.frame.set(&whole(*slot), value)?;
                    }
                }
                within
            }
            Some(Entry::Rows { rows, step, looped }) => match (rows.next_row()?, code.steps.get(*step)) {
                (Some(row), Some(Step::Rows { into, .. })) => {
                    *looped = true;
                    values::receive_row(&mut self.frame, into, (&rows.columns, rows.collations.clone()), Some(row), host)?;
                    true
                }
                // Without any row the variable is null.
                (None, Some(Step::Rows { into, .. })) if !*looped => {
                    values::receive_row(&mut self.frame, into, (&rows.columns, rows.collations.clone()), None, host)?;
                    false
                }
                _ => false,
            },
            Some(Entry::Elements { elements, ty, step, looped }) => match (elements.next(), code.steps.get(*step)) {
                (Some(element), Some(Step::Elements { into, .. })) => {
                    *looped = true;
                    values::receive_element(&mut self.frame, into, Typed::new(element, *ty), host)?;
                    true
                }
                _ => false,
            },
            _ => return Err(SqlError::internal("a round without a loop")),
        };
        if !goes_on {
            self.pop(true);
        }
        Ok(goes_on)
    }

    /// Takes the innermost entry off the stack. A loop that ends without an error says in FOUND whether it has gone round.
    fn pop(&mut self, ends: bool) -> Option<Entry> {
        let entry = self.stack.pop();
        match &entry {
            Some(
                Entry::Count { looped, .. } | Entry::Rows { looped, .. } | Entry::Elements { looped, .. } | Entry::Cursor { looped, .. },
            ) if ends => self.frame.set_found(*looped),
            _ => {}
        }
        entry
    }

    /// Goes out of loops and blocks, until so many are left.
    fn leave(&mut self, depth: usize, host: &mut impl Host) -> Result<()> {
        while self.stack.len() > depth {
            match self.pop(true) {
                Some(Entry::Block { guard: Some(_) }) => host.release()?,
                Some(Entry::Handling { before }) => self.error = before,
                Some(Entry::Cursor { name, unnamed, .. }) => {
                    host.close(&name)?;
                    unnamed.into_iter().for_each(|cursor| self.frame.clear(cursor));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Goes on at the handler that catches this error; without one the error is the block's.
    async fn catch(&mut self, error: SqlError, host: &mut impl Host) -> Result<()> {
        let error = if std::mem::take(&mut self.again) { error } else { diagnostics::with_context(error, &self.context()) };
        if !host.survives(&error) {
            return Err(error);
        }
        let code = self.code.clone();
        while let Some(entry) = self.pop(false) {
            match entry {
                Entry::Block { guard: Some(guard) } => {
                    host.roll_back().await?;
                    let Some(Step::Guard(handlers)) = code.steps.get(guard) else { continue };
                    let goal = handlers.list.iter().find(|(caught, _)| caught.iter().any(|condition| condition.catches(error.code)));
                    if let Some((_, goal)) = goal {
                        host.forgive(&error);
                        return self.handle(error, handlers, *goal);
                    }
                }
                Entry::Handling { before } => self.error = before,
                _ => {}
            }
        }
        Err(error)
    }

    fn handle(&mut self, error: SqlError, handlers: &Handlers, goal: usize) -> Result<()> {
        for (slot, text) in [(handlers.state, error.code.as_str()), (handlers.message, error.message.as_str())] {
            self.frame.become_value(slot, Typed::new(Datum::text(text), DataType::TEXT))?;
        }
        let before = self.error.replace(Box::new(error));
        self.stack.push(Entry::Handling { before });
        self.at = goal;
        Ok(())
    }
}

fn is_true(value: Typed, host: &impl Host) -> Result<bool> {
    Ok(matches!(host.convert(value, DataType::BOOL, -1)?, Datum::Bool(true)))
}

/// A variable as what is assigned to.
fn whole(slot: usize) -> Target {
    Target { slot, field: None }
}

/// Whether a value could not become another.
fn is_of_data(error: &SqlError) -> bool {
    error.code.as_str().starts_with("22") && error.code != SqlState::NULL_VALUE_NOT_ALLOWED
}

fn null(message: &str) -> SqlError {
    SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message)
}

/// Rows that INTO has to see: two where a second one is an error.
fn rows_wanted(into: Option<&IntoClause>) -> u64 {
    match into {
        None => 0,
        Some(into) if into.strict => 2,
        Some(_) => 1,
    }
}
