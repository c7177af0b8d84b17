//! Functions whose results are stored: in indexes, generated columns and partition keys.
//!
//! A write finds the old index entries of a row by computing their keys again, so such a function must keep its meaning.

use std::collections::BTreeSet;

use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{Body, Routine, stored_routines};
use crate::ddl::DdlRun;
use crate::dependency::Used;
use crate::error::{Result, SqlError};

fn computes_alike(old: &Routine, new: &Routine) -> bool {
    let attributes =
        |routine: &Routine| (routine.language, routine.options.volatility, routine.options.strict, routine.options.security_definer);
    // A body that is a string can name its parameters by the name of the function.
    let keeps_names = old.name == new.name
        || !matches!(&old.body, Body::Source(text) if text.to_lowercase().contains(&format!("{}.", old.name.to_lowercase())));
    (&old.body, &old.parameters, &old.options.settings) == (&new.body, &new.parameters, &new.options.settings)
        && attributes(old) == attributes(new)
        && keeps_names
}

/// Whether an immutable function's body is a string in which the name of `callee` stands before a parenthesis.
fn may_call_by_name(caller: &Routine, callee: &Routine) -> bool {
    let Body::Source(text) = &caller.body else { return false };
    if caller.database != callee.database || caller.options.volatility != 'i' {
        return false;
    }
    let (text, name) = (text.to_lowercase(), callee.name.to_lowercase());
    text.match_indices(&name).any(|(at, _)| {
        let is_word = !text[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_');
        is_word && text[at + name.len()..].trim_start_matches('"').trim_start().starts_with('(')
    })
}

impl DdlRun<'_> {
    /// `0A000` if the new form of a routine could give other results than those that a table stores.
    pub(super) fn keep_stored_results(&self, new: &Routine) -> Result<()> {
        if self.catalog().routine(new.id).is_none_or(|old| computes_alike(old, new)) {
            return Ok(());
        }
        let callers = self.with_callers(new.id);
        let used: Vec<_> = callers.iter().copied().map(Used::Object).collect();
        let Some(table) = self.relations_using(&used).find(|relation| !stored_routines(relation).is_disjoint(&callers)) else {
            return Ok(());
        };
        let detail = format!("An index, a generated column or the partition key of table {} uses it.", self.shown(table));
        let error = SqlError::unsupported(format!("a change of function {}, whose results are stored,", self.shown_routine(new)));
        Err(error.detail(detail).hint("Drop what uses the function, change the function, and create it again."))
    }

    /// A routine, and those whose definitions call it, directly or not.
    pub(in crate::ddl) fn with_callers(&self, routine: Oid) -> BTreeSet<Oid> {
        let (mut found, mut pending) = (BTreeSet::from([routine]), vec![routine]);
        while let Some(called) = pending.pop() {
            let Some(callee) = self.catalog().routine(called) else { continue };
            let calls = |caller: &Routine| caller.called_routines().contains(&called) || may_call_by_name(caller, callee);
            let callers = self.routines_using(&[Used::Object(called), Used::Name(&callee.name)], calls);
            pending.extend(callers.iter().map(|caller| caller.id).filter(|id| found.insert(*id)));
        }
        found
    }
}
