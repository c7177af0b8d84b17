//! Triggers follow the columns and tables that they name, or go with them.

use std::ops::ControlFlow;

use sqlparser::ast;

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::pinned::{self, Definition, identifier};
use crate::catalog::trigger::Trigger;
use crate::ddl::DdlRun;
use crate::ddl::remove::dependents;
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::walk;

/// A trigger that depends on something.
pub(in crate::ddl) struct DependentTrigger {
    pub(crate) relation: Oid,
    pub(crate) id: Oid,
    /// What messages call it.
    pub(crate) shown: String,
}

impl DdlRun<'_> {
    /// The triggers of `relations` that are `wanted`. Clones are left out: they go with their parents.
    fn triggers_where<'r>(
        &self,
        relations: impl Iterator<Item = &'r RelationDescriptor>,
        wanted: impl Fn(&Trigger) -> bool,
    ) -> Vec<DependentTrigger> {
        let mut found = Vec::new();
        for relation in relations {
            for trigger in relation.triggers.list.iter().filter(|trigger| trigger.parent.is_none() && wanted(trigger)) {
                found.push(DependentTrigger { relation: relation.id, id: trigger.id, shown: self.trigger_shown(relation, &trigger.name) });
            }
        }
        found.sort_by_key(|trigger| trigger.id);
        found
    }

    /// The triggers of a table and of its partitions that name a column.
    fn triggers_of_column(&self, table: Oid, column: &str) -> Result<Vec<DependentTrigger>> {
        let ids = self.partitions_below(table)?;
        let relations = ids.iter().chain([&table]).filter_map(|id| self.catalog().relations.get(id)).map(|relation| &**relation);
        Ok(self.triggers_where(relations, |trigger| trigger.used_columns().iter().any(|used| used == column)))
    }

    /// A trigger keeps the type of the columns that it names.
    pub(in crate::ddl) fn refuse_retype_under_trigger(&self, table: Oid, column: &str) -> Result<()> {
        let Some(trigger) = self.triggers_of_column(table, column)?.into_iter().next() else { return Ok(()) };
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot alter type of a column used in a trigger definition");
        Err(error.detail(format!("{} depends on column \"{column}\"", trigger.shown)))
    }

    /// Before a column is dropped: the triggers that name it go with CASCADE, or keep it.
    pub(in crate::ddl) fn drop_column_triggers(&mut self, table: Oid, column: &str, cascade: bool) -> Result<()> {
        let found = self.triggers_of_column(table, column)?;
        if !cascade && !found.is_empty() {
            let what = format!("column {column} of table {}", self.shown(&self.current(table)?));
            let lines: Vec<String> = found.iter().map(|trigger| format!("{} depends on {what}", trigger.shown)).collect();
            return Err(dependents(&what, &lines.join("\n")));
        }
        self.tell_cascade(found.iter().map(|trigger| trigger.shown.clone()).collect());
        found.into_iter().try_for_each(|trigger| self.remove_trigger(trigger.relation, trigger.id))
    }

    /// Drops the constraint triggers whose FROM names a table that is dropped. The relations in `gone` are dropped anyway.
    pub(in crate::ddl) fn drop_triggers_from(&mut self, table: Oid, gone: &[Oid]) -> Result<()> {
        let staying = self
            .relations_using(&[Used::Object(table)])
            .map(|relation| &**relation)
            .filter(|relation| !relation.triggers.list.is_empty() && !gone.contains(&relation.id));
        let found = self.triggers_where(staying, |trigger| trigger.constraint.as_ref().is_some_and(|own| own.referenced == Some(table)));
        found.into_iter().try_for_each(|trigger| self.remove_trigger(trigger.relation, trigger.id))
    }

    /// A column of a table, or of a view, has got another name.
    pub(in crate::ddl) fn rename_in_triggers(&mut self, table: Oid, old: &str, new: &str) -> Result<()> {
        for id in self.partitions_below(table)?.into_iter().chain([table]) {
            let mut relation = self.current(id)?;
            let before = relation.triggers.clone();
            for trigger in &mut relation.triggers.list {
                trigger.columns.iter_mut().filter(|column| *column == old).for_each(|column| new.clone_into(column));
                trigger.condition = trigger.condition.as_deref().map(|text| with_column_renamed(text, old, new)).transpose()?;
            }
            if relation.triggers != before {
                self.changes.put_relation(relation);
            }
        }
        Ok(())
    }
}

/// A bare `old` or `new` is a row here, and never a column.
fn with_column_renamed(condition: &str, old: &str, new: &str) -> Result<String> {
    pinned::rewritten(Definition::Condition, condition, |tree| {
        let _ = walk::visit_expressions_mut(tree, |expr| {
            if let ast::Expr::CompoundIdentifier(parts) = expr
                && let Some(column) = parts.get_mut(1).filter(|column| column.value == old)
            {
                *column = identifier(new);
            }
            ControlFlow::<()>::Continue(())
        });
    })
}
