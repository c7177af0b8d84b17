//! Policies follow what their conditions name, or go with it.
//!
//! The columns of a policy's own table get their new names in its conditions. Where those have subqueries, the same name may mean something else there: then the
//! policy goes on calling the column by the old one.

use std::ops::ControlFlow;

use sqlparser::ast;

use crate::catalog::descriptor::*;
use crate::catalog::partition::parts;
use crate::catalog::pinned::{self, Definition};
use crate::ddl::DdlRun;
use crate::ddl::remove::dependents;
use crate::ddl::rename::{names_column, with_column_renamed};
use crate::dependency::with_partitions;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::walk;
use crate::rights::Policy;

/// A policy and its table.
type Found = (Oid, String);

/// The conditions of a policy.
fn conditions(policy: &Policy) -> impl Iterator<Item = &String> {
    policy.using.iter().chain(&policy.check)
}

/// Whether the conditions name the table's columns by their present names, and nothing else by a name.
fn follows_renames(policy: &Policy) -> bool {
    policy.called.is_empty() && policy.depends_on.is_empty() && !conditions(policy).any(|text| text.contains("SELECT "))
}

/// Whether a condition has a name without a relation before it.
fn has_bare_name(text: &str, name: &str) -> bool {
    let Ok((_, condition)) = crate::front::parse_expression(text) else { return false };
    let found = walk::visit_expressions(&condition, |expr| match expr {
        ast::Expr::Identifier(bare) if bare.value == name => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    found.is_break()
}

/// Whether a text has a name as a word of its own.
fn says(text: &str, name: &str) -> bool {
    let part = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(name).any(|(at, found)| !text[..at].ends_with(part) && !text[at + found.len()..].starts_with(part))
}

impl DdlRun<'_> {
    fn policies_where(&self, used: Oid, wanted: impl Fn(&RelationDescriptor, &Policy) -> bool) -> Vec<Found> {
        let mut out = vec![];
        for relation in self.relations_using(&with_partitions(self.catalog(), used)) {
            out.extend(relation.policies.iter().filter(|policy| wanted(relation, policy)).map(|policy| (relation.id, policy.name.clone())));
        }
        out
    }

    /// `policy p on table t`
    fn policy_shown(&self, (table, policy): &Found) -> String {
        let table = self.catalog().relations.get(table).map(|r| self.shown(r)).unwrap_or_default();
        format!("policy {policy} on table {table}")
    }

    /// The policies whose subqueries read a relation, as messages call them. Those of tables in `gone` go anyway.
    pub(in crate::ddl) fn policies_onto(&self, relation: Oid, gone: &[Oid]) -> Vec<String> {
        let found = self.policies_where(relation, |r, policy| !gone.contains(&r.id) && policy.depends_on.contains(&relation));
        found.iter().map(|policy| self.policy_shown(policy)).collect()
    }

    /// Drops them.
    pub(in crate::ddl) fn drop_policies_onto(&mut self, relation: Oid, gone: &[Oid]) -> Result<()> {
        let found = self.policies_where(relation, |r, policy| !gone.contains(&r.id) && policy.depends_on.contains(&relation));
        self.drop_policies(&found)
    }

    fn drop_policies(&mut self, policies: &[Found]) -> Result<()> {
        for (table, name) in policies {
            let mut relation = self.current(*table)?;
            relation.policies.retain(|policy| policy.name != *name);
            self.changes.put_relation(relation);
        }
        Ok(())
    }

    /// The policies whose conditions use a column of `relation`.
    fn policies_of_column(&self, relation: &RelationDescriptor, column: &ColumnDescriptor) -> Vec<Found> {
        let id = relation.id;
        let looks = |r: &RelationDescriptor, policy: &Policy| {
            let called = policy.called.get(&column.id).unwrap_or(&column.name);
            let names = |text: &String| match relation.table() {
                Some(table) if follows_renames(policy) => names_column(text, table, column.id),
                _ => says(text, called),
            };
            let is_own = r.id == id || r.partition.as_ref().is_some_and(|of| of.table == id);
            let in_subquery = |text: &String| match pinned::relations(Definition::Condition, text).is_empty() {
                true => policy.depends_on.contains(&id) && says(text, &column.name),
                false => pinned::uses_column(self.catalog(), Definition::Condition, text, id, column.id),
            };
            conditions(policy).any(|text| (is_own && names(text)) || in_subquery(text))
        };
        self.policies_where(id, looks)
    }

    /// A policy keeps the type of the columns that it uses.
    pub(in crate::ddl) fn refuse_retype_under_policy(&self, relation: &RelationDescriptor, name: &str) -> Result<()> {
        let Some(column) = relation.table().and_then(|table| table.column_named(name)) else { return Ok(()) };
        let Some(policy) = self.policies_of_column(relation, column).into_iter().next() else { return Ok(()) };
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot alter type of a column used in a policy definition");
        Err(error.detail(format!("{} depends on column \"{name}\"", self.policy_shown(&policy))))
    }

    /// Before a column goes: policies that look at it go with CASCADE, or keep it.
    pub(in crate::ddl) fn drop_column_policies(&mut self, id: Oid, column: &ColumnDescriptor, cascade: bool) -> Result<()> {
        let relation = self.current(id)?;
        let found = self.policies_of_column(&relation, column);
        if found.is_empty() {
            return Ok(());
        }
        let shown: Vec<String> = found.iter().map(|policy| self.policy_shown(policy)).collect();
        if !cascade {
            let what = format!("column {} of table {}", column.name, self.shown(&relation));
            let lines: Vec<String> = shown.iter().map(|policy| format!("{policy} depends on {what}")).collect();
            return Err(dependents(&what, &lines.join("\n")));
        }
        self.tell_cascade(shown);
        self.drop_policies(&found)
    }

    /// A column has got another name.
    pub(in crate::ddl) fn rename_in_policies(&mut self, id: Oid, column: u32, old: &str, new: &str) -> Result<()> {
        self.change_policies(id, |policy| {
            // A column with the table's name would capture references to the whole row.
            if !follows_renames(policy) || new == policy.table {
                policy.called.entry(column).or_insert_with(|| old.to_owned());
                return Ok(());
            }
            for text in policy.using.iter_mut().chain(&mut policy.check) {
                *text = with_column_renamed(text, old, new)?;
            }
            Ok(())
        })
    }

    /// Hides a new column from the policies in which its name means the whole row or another column.
    pub(in crate::ddl) fn hide_from_policies(&mut self, id: Oid, column: u32, name: &str) -> Result<()> {
        self.change_policies(id, |policy| {
            if name == policy.table
                || conditions(policy).any(|text| has_bare_name(text, name))
                || policy.called.values().any(|called| called == name)
            {
                policy.called.insert(column, format!("{MARKER}{name}"));
            }
            Ok(())
        })
    }

    /// Changes the policies of a table and of its partitions.
    fn change_policies(&mut self, id: Oid, change: impl Fn(&mut Policy) -> Result<()>) -> Result<()> {
        let table = self.current(id)?;
        let partitions = table.partitioned.iter().flat_map(|partitioned| parts(&partitioned.division)).map(|part| part.relation);
        for id in partitions.chain([id]) {
            let mut relation = self.current(id)?;
            let before = relation.policies.clone();
            relation.policies.iter_mut().try_for_each(&change)?;
            if relation.policies != before {
                self.changes.put_relation(relation);
            }
        }
        Ok(())
    }

    /// Changes the conditions of policies whose subqueries read a relation.
    pub(in crate::ddl) fn adapt_policies(&mut self, id: Oid, adapt: &dyn Fn(&str) -> Result<String>) -> Result<()> {
        for (table, name) in self.policies_where(id, |_, policy| policy.depends_on.contains(&id)) {
            let mut relation = self.current(table)?;
            for policy in relation.policies.iter_mut().filter(|policy| policy.name == name) {
                for text in policy.using.iter_mut().chain(&mut policy.check) {
                    let query = adapt(&format!("SELECT {text}"))?;
                    *text = query.strip_prefix("SELECT ").unwrap_or(&query).to_owned();
                }
            }
            self.changes.put_relation(relation);
        }
        Ok(())
    }
}
