//! The routines and blocks that are running in a session, for `PG_CONTEXT`.

use std::sync::Arc;

use super::code::Code;

/// A running routine or block.
struct Activation {
    name: Arc<str>,
    code: Arc<Code>,
    step: usize,
    /// The line that names the SQL which the step is running.
    statement: Option<String>,
}

/// The outermost one comes first.
#[derive(Default)]
pub struct CallStack(Vec<Activation>);

/// `PL/pgSQL function f() line 3 at IF`
pub(super) fn context_line(name: &str, code: &Code, step: usize) -> String {
    let place = code.places.get(step).copied().unwrap_or_default();
    match &code.signature {
        Some(signature) if signature.is_sql => format!("SQL function \"{name}\" statement {}", place.line),
        Some(_) if place.line == 0 => format!("PL/pgSQL function {name}"),
        _ => format!("PL/pgSQL function {name} line {} {}", place.line, place.doing),
    }
}

impl CallStack {
    /// Adds a routine, and returns the depth before it.
    pub(super) fn enter(&mut self, name: Arc<str>, code: Arc<Code>) -> usize {
        self.0.push(Activation { name, code, step: 0, statement: None });
        self.0.len() - 1
    }

    /// Forgets all routines beyond a depth.
    pub fn truncate(&mut self, depth: usize) {
        self.0.truncate(depth);
    }

    /// The innermost routine begins a step.
    pub(super) fn reach(&mut self, step: usize) {
        if let Some(innermost) = self.0.last_mut() {
            (innermost.step, innermost.statement) = (step, None);
        }
    }

    /// Its step runs the SQL that this line names.
    pub fn run(&mut self, statement: Option<String>) {
        if let Some(innermost) = self.0.last_mut() {
            innermost.statement = statement;
        }
    }

    /// Appends the lines of the innermost routine's callers to its `context`.
    pub(super) fn with_callers(&self, context: String) -> String {
        let callers = self.0.iter().rev().skip(1);
        let lines =
            callers.flat_map(|caller| caller.statement.clone().into_iter().chain([context_line(&caller.name, &caller.code, caller.step)]));
        [context].into_iter().chain(lines).collect::<Vec<_>>().join("\n")
    }
}
