//! Policies follow what their conditions name, or go with it.
//!
//! The columns of a policy's own table get their new names in its conditions. Where those have subqueries, the same name may mean something else there: then the
//! policy goes on calling the column by the old one.

use crate::catalog::descriptor::*;
use crate::ddl::DdlRun;
use crate::ddl::remove::dependents;
use crate::ddl::rename::{names_column, with_column_renamed};
use crate::error::Result;
use crate::rights::Policy;

/// A policy and its table.
type Found = (Oid, String);

/// The conditions of a policy.
fn conditions(policy: &Policy) -> impl Iterator<Item = &String> {
    policy.using.iter().chain(&policy.check)
}

/// Whether a text has a name as a word of its own.
fn says(text: &str, name: &str) -> bool {
    let part = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(name).any(|(at, found)| !text[..at].ends_with(part) && !text[at + found.len()..].starts_with(part))
}

impl DdlRun<'_> {
    fn policies_where(&self, wanted: impl Fn(&RelationDescriptor, &Policy) -> bool) -> Vec<Found> {
        let mut out = vec![];
        for relation in self.catalog().relations.values().filter(|r| !r.policies.is_empty()) {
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
        let found = self.policies_where(|r, policy| !gone.contains(&r.id) && policy.depends_on.contains(&relation));
        found.iter().map(|policy| self.policy_shown(policy)).collect()
    }

    /// Drops them.
    pub(in crate::ddl) fn drop_policies_onto(&mut self, relation: Oid, gone: &[Oid]) -> Result<()> {
        let found = self.policies_where(|r, policy| !gone.contains(&r.id) && policy.depends_on.contains(&relation));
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

    /// Before a column goes: policies that look at it go with CASCADE, or keep it.
    pub(in crate::ddl) fn drop_column_policies(&mut self, id: Oid, column: &ColumnDescriptor, cascade: bool) -> Result<()> {
        let relation = self.current(id)?;
        let looks = |r: &RelationDescriptor, policy: &Policy| {
            let called = policy.called.get(&column.id).unwrap_or(&column.name);
            let names = |text: &String| match relation.table() {
                Some(table) if policy.depends_on.is_empty() => names_column(text, table, column.id),
                _ => says(text, called),
            };
            let own = r.id == id && conditions(policy).any(names);
            own || policy.depends_on.contains(&id) && conditions(policy).any(|text| says(text, &column.name))
        };
        let found = self.policies_where(looks);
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
        let mut relation = self.current(id)?;
        if relation.policies.is_empty() {
            return Ok(());
        }
        for policy in &mut relation.policies {
            if !policy.depends_on.is_empty() {
                policy.called.entry(column).or_insert_with(|| old.to_owned());
                continue;
            }
            for text in policy.using.iter_mut().chain(&mut policy.check) {
                *text = with_column_renamed(text, old, new)?;
            }
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    /// Changes the conditions of policies whose subqueries read a relation.
    pub(in crate::ddl) fn adapt_policies(&mut self, id: Oid, adapt: &dyn Fn(&str) -> Result<String>) -> Result<()> {
        for (table, name) in self.policies_where(|_, policy| policy.depends_on.contains(&id)) {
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
