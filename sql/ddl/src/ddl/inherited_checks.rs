//! CHECK constraints that a table shares with its parents.
//!
//! A child's check is the same constraint as a parent's if they have one name. How many parents it comes from is derived. Only the fact that
//! the child has also declared it is stored ([`CheckOptions::declared`]): such a check stays when the parents drop theirs.

use sqlparser::ast;

use super::DdlRun;
use super::inherit::inherited_checks;
use crate::catalog::descriptor::*;
use crate::catalog::options::CheckOptions;
use crate::catalog::partition::{division, parts};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ConstraintDefinition, Rule};
use crate::types::{DataType, NO_TYPMOD};

/// What decides whether two checks of one name can be merged.
#[derive(Clone, Copy)]
pub(super) struct CheckFacts<'c> {
    name: &'c str,
    expression: &'c str,
    no_inherit: bool,
    is_valid: bool,
    is_enforced: bool,
}

impl<'c> CheckFacts<'c> {
    pub fn of(relation: &RelationDescriptor, check: &'c CheckDescriptor) -> Self {
        CheckFacts {
            name: &check.name,
            expression: &check.expression,
            no_inherit: relation.private_checks.contains(&check.oid),
            is_valid: check.validated,
            is_enforced: relation.is_enforced(check.oid),
        }
    }

    /// As a table without rows gets it.
    pub fn without_rows(self) -> Self {
        CheckFacts { is_valid: self.is_enforced, ..self }
    }

    /// What keeps this check, which a table has, from being merged with a `new` one. `is_local`: the table declares the new one itself.
    fn conflict(self, new: CheckFacts<'_>, is_local: bool) -> Option<&'static str> {
        let (child, parent) = if is_local { (new.is_enforced, self.is_enforced) } else { (self.is_enforced, new.is_enforced) };
        match () {
            () if self.no_inherit => Some("non-inherited"),
            () if new.no_inherit => Some("inherited"),
            () if new.is_valid && self.is_enforced && !self.is_valid => Some("NOT VALID"),
            () if parent && !child => Some("NOT ENFORCED"),
            () => None,
        }
    }
}

fn named<'r>(relation: &'r RelationDescriptor, name: &str) -> Option<&'r CheckDescriptor> {
    relation.table()?.checks.iter().find(|check| check.name == name)
}

fn exists_already(name: &str, table: &str) -> SqlError {
    SqlError::new(SqlState::DUPLICATE_OBJECT, format!("constraint \"{name}\" for relation \"{table}\" already exists"))
}

/// `0A000`: the table stores one check for itself and all its partitions.
fn enforced_only_in_partition() -> SqlError {
    SqlError::unsupported("a check that is enforced in a partition and NOT ENFORCED in its table")
}

/// Refuses a table that is to become a child or a partition of `parent`, and lacks one of its checks.
pub(super) fn must_have_checks(parent: &RelationDescriptor, child: &RelationDescriptor) -> Result<()> {
    for check in inherited_checks(parent) {
        let (name, table) = (&check.name, &child.name);
        let Some(own) = named(child, name) else {
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, format!("child table is missing constraint \"{name}\"")));
        };
        if own.expression != check.expression {
            let message = format!("child table \"{table}\" has different definition for check constraint \"{name}\"");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if let Some(conflict) = CheckFacts::of(child, own).conflict(CheckFacts::of(parent, check), false) {
            let message = format!("constraint \"{name}\" conflicts with {conflict} constraint on child table \"{table}\"");
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        if parent.partitioned.is_some() && child.is_enforced(own.oid) && !parent.is_enforced(check.oid) {
            return Err(enforced_only_in_partition());
        }
    }
    Ok(())
}

/// Gives a table without rows a copy of a check of `source`.
pub(super) fn copy_check(relation: &mut RelationDescriptor, oid: Oid, source: &RelationDescriptor, check: &CheckDescriptor) {
    let validated = source.is_enforced(check.oid);
    if !validated {
        relation.check_options.insert(oid, CheckOptions { not_enforced: true, declared: false });
    }
    if let RelationKind::Table(table) = &mut relation.kind {
        table.checks.push(CheckDescriptor { oid, validated, ..check.clone() });
    }
}

fn start_enforcing(relation: &mut RelationDescriptor, oid: Oid) {
    if let (Some(options), RelationKind::Table(table)) = (relation.check_options.get_mut(&oid), &mut relation.kind)
        && std::mem::take(&mut options.not_enforced)
    {
        table.checks.iter_mut().filter(|check| check.oid == oid).for_each(|check| check.validated = true);
    }
}

impl DdlRun<'_> {
    /// How many parents pass a check of this name on to a table.
    pub(super) fn check_parents(&self, relation: &RelationDescriptor, name: &str) -> usize {
        let parents = relation.parents.iter().filter_map(|parent| self.catalog().relations.get(parent));
        parents.filter(|parent| inherited_checks(parent).any(|check| check.name == name)).count()
    }

    /// Records that a table has declared a check itself.
    pub(super) fn declare_check(&self, relation: &mut RelationDescriptor, name: &str) {
        if let Some(oid) = named(relation, name).map(|check| check.oid) {
            relation.check_options.entry(oid).or_default().declared = true;
        }
    }

    /// Reports that two checks become one, or why they cannot.
    fn merge_checks(&mut self, table: &str, existing: CheckFacts<'_>, new: CheckFacts<'_>, is_local: bool) -> Result<()> {
        let name = new.name;
        if existing.expression != new.expression {
            return Err(exists_already(name, table));
        }
        if let Some(conflict) = existing.conflict(new, is_local) {
            let message = format!("constraint \"{name}\" conflicts with {conflict} constraint on relation \"{table}\"");
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        self.notice(SqlState::SUCCESS, format!("merging constraint \"{name}\" with inherited definition"));
        Ok(())
    }

    /// Gives a new table the checks of its parents, and says whose heir it is.
    pub(super) async fn inherit_checks(&mut self, relation: &mut RelationDescriptor, parents: &[RelationDescriptor]) -> Result<()> {
        let mut all: Vec<(&RelationDescriptor, &CheckDescriptor)> = Vec::new();
        for (parent, check) in parents.iter().flat_map(|parent| inherited_checks(parent).map(move |check| (parent, check))) {
            match all.iter().position(|(_, known)| known.name == check.name) {
                None => all.push((parent, check)),
                Some(at) if all[at].1.expression != check.expression => {
                    let message = format!("check constraint name \"{}\" appears multiple times but with different expressions", check.name);
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                Some(at) if parent.is_enforced(check.oid) => all[at] = (parent, check),
                Some(_) => {}
            }
        }
        for (parent, check) in all {
            if let Some(own) = named(relation, &check.name) {
                self.merge_checks(&relation.name, CheckFacts::of(parent, check).without_rows(), CheckFacts::of(relation, own), true)?;
                self.declare_check(relation, &check.name);
            } else {
                copy_check(relation, self.store.allocate_oid().await?, parent, check);
            }
        }
        relation.parents.extend(parents.iter().map(|parent| parent.id));
        Ok(())
    }

    /// Merges a check that a table declares with the one of that name that it inherits. `false`: it has no check of that name.
    pub(super) fn declare_inherited_check(&mut self, relation: &mut RelationDescriptor, new: CheckFacts<'_>) -> Result<bool> {
        let Some(own) = named(relation, new.name) else { return Ok(false) };
        let oid = own.oid;
        if relation.options_of_check(oid).declared || self.check_parents(relation, new.name) == 0 {
            return Err(exists_already(new.name, &relation.name));
        }
        self.merge_checks(&relation.name, CheckFacts::of(relation, own), new, true)?;
        self.declare_check(relation, new.name);
        if new.is_enforced {
            start_enforcing(relation, oid);
        }
        Ok(true)
    }

    /// Calls `merge` with the facts of a check that a statement declares, if `relation` has a check of its name.
    fn with_declared(
        &mut self,
        mut relation: RelationDescriptor,
        constraint: &ConstraintDefinition,
        merge: impl FnOnce(&mut Self, &mut RelationDescriptor, CheckFacts<'_>) -> Result<bool>,
    ) -> Result<bool> {
        let (Some(name), Rule::Check(expr) | Rule::UnenforcedCheck(expr)) = (&constraint.name, &constraint.rule) else { return Ok(false) };
        if named(&relation, name).is_none() {
            return Ok(false);
        }
        let expression = self.check_text(&relation, expr)?;
        let is_enforced = matches!(constraint.rule, Rule::Check(_));
        let is_valid = is_enforced && !constraint.not_valid;
        merge(self, &mut relation, CheckFacts { name, expression: &expression, no_inherit: constraint.no_inherit, is_valid, is_enforced })
    }

    fn check_text(&self, relation: &RelationDescriptor, expr: &ast::Expr) -> Result<String> {
        self.analyzer.expression(self.catalog(), Some(relation), expr, DataType::BOOL, NO_TYPMOD, "CHECK")
    }

    /// ADD CONSTRAINT of a check that the table inherits. `false`: it has no check of that name.
    pub(super) fn add_inherited_check(&mut self, id: Oid, constraint: &ConstraintDefinition) -> Result<bool> {
        self.with_declared(self.current(id)?, constraint, |run, relation, new| {
            let was_enforced = named(relation, new.name).is_some_and(|own| relation.is_enforced(own.oid));
            run.declare_inherited_check(relation, new)?;
            if let Some(own) = named(relation, new.name).filter(|_| new.is_enforced && !was_enforced) {
                run.jobs.push(run.check_rows(relation, own));
            }
            run.changes.put_relation(relation.clone());
            Ok(true)
        })
    }

    /// Merges a parent's new check with the one of that name that an heir has. `false`: it has none.
    pub(super) fn merge_check_of_parent(&mut self, heir: Oid, constraint: &ConstraintDefinition) -> Result<bool> {
        self.with_declared(self.current(heir)?, constraint, |run, relation, new| {
            let Some(own) = named(relation, new.name) else { return Ok(false) };
            run.merge_checks(&relation.name, CheckFacts::of(relation, own), new, false)?;
            if run.check_parents(relation, new.name) == 1 {
                run.declare_check(relation, new.name);
                run.changes.put_relation(relation.clone());
            }
            Ok(true)
        })
    }

    /// Merges a check in the definition of a new partition with its table's. `false`: the table has no check of that name.
    pub(super) fn merge_check_of_partition(&mut self, partition: Oid, constraint: &ConstraintDefinition) -> Result<bool> {
        self.with_declared(self.as_shown(self.current(partition)?), constraint, |run, shown, new| {
            let is_inherited = |oid: Oid| shown.partition.iter().any(|of| of.constraints.values().any(|here| *here == oid));
            let Some(own) = named(shown, new.name).filter(|own| is_inherited(own.oid)) else { return Ok(false) };
            let existing = CheckFacts::of(shown, own).without_rows();
            if new.is_enforced && !existing.is_enforced {
                return Err(enforced_only_in_partition());
            }
            run.merge_checks(&shown.name, existing, new, true).map(|()| true)
        })
    }

    /// A new check of a partitioned table or partition replaces those of its name that the partitions below have.
    pub(super) fn absorb_checks_below(&mut self, shown: &RelationDescriptor, check: &CheckDescriptor) -> Result<()> {
        let table = self.current(shown.partition.as_ref().map_or(shown.id, |of| of.table))?;
        let new = CheckFacts::of(shown, check);
        for part in division(&table, shown.id).map(parts).unwrap_or_default() {
            let Some(own) = part.checks.iter().find(|own| own.name == check.name) else { continue };
            let partition = self.current(part.relation)?;
            let existing = CheckFacts { no_inherit: partition.private_checks.contains(&own.oid), ..CheckFacts::of(&table, own) };
            if existing.is_enforced && !new.is_enforced {
                return Err(enforced_only_in_partition());
            }
            self.merge_checks(&partition.name, existing, new, false)?;
            self.change_part(&partition, |part| part.checks.retain(|other| other.oid != own.oid))?;
        }
        Ok(())
    }
}
