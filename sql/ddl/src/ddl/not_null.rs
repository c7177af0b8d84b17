//! NOT NULL as a named constraint (`catalog::not_null`).
//!
//! At release 15 a column's own NOT NULL has no name that ALTER TABLE knows, and a child table may drop an inherited one. So only the
//! table-constraint form takes these paths there.

use super::DdlRun;
use super::constraint::{constraint_names, undefined_column};
use crate::catalog::descriptor::*;
use crate::catalog::not_null::{NotNull, NotNullOptions, not_nulls};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AlterAction, ColumnChange, ConstraintDefinition, Rule};
use crate::rights::check::columns;
use crate::types::release::Release;

const MAKE_INHERITABLE: &str =
    "You might need to make the existing constraint inheritable using ALTER TABLE ... ALTER CONSTRAINT ... INHERIT.";
const VALIDATE: &str = "You might need to validate it using ALTER TABLE ... VALIDATE CONSTRAINT.";

fn in_the_way(message: String) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message)
}

fn on_partitioned_table() -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "not-null constraints on partitioned tables cannot be NO INHERIT")
}

fn options_of(constraint: &ConstraintDefinition, is_table_constraint: bool) -> NotNullOptions {
    let (name, no_inherit, not_valid) = (constraint.name.clone(), constraint.no_inherit, constraint.not_valid);
    NotNullOptions { name, no_inherit, not_valid, is_local: is_table_constraint, is_table_constraint }
}

/// Refuses a child whose column lacks the NOT NULL constraint of its parent's.
pub(super) fn must_have_not_null(parent: &ColumnDescriptor, own: &ColumnDescriptor, child: &str) -> Result<()> {
    if !parent.passes_on_not_null() {
        return Ok(());
    }
    if !own.refuses_null() {
        let table = if Release::is_18() { format!(" \"{child}\"") } else { String::new() };
        let message = format!("column \"{}\" in child table{table} must be marked NOT NULL", own.name);
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    }
    let conflict = match (own.not_null_options.no_inherit, parent.not_null && !own.not_null) {
        (true, _) => "non-inherited",
        (false, true) => "NOT VALID",
        (false, false) => return Ok(()),
    };
    let name = own.not_null_options.name.clone().unwrap_or_else(|| format!("{child}_{}_not_null", own.name));
    let message = format!("constraint \"{name}\" conflicts with {conflict} constraint on child table \"{child}\"");
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message))
}

impl DdlRun<'_> {
    /// Whether derived names and the origin of constraints are stored, where a statement would change them.
    pub(super) fn tracks_not_nulls(&self) -> bool {
        Release::is_18()
    }

    fn not_null_on<'r>(&self, relation: &'r RelationDescriptor, column: &str) -> Option<NotNull<'r>> {
        not_nulls(self.catalog(), relation).into_iter().find(|own| own.column.name == column)
    }

    /// The constraint that a statement means by a name. Constraints of other kinds come first.
    pub(super) fn not_null_named<'r>(&self, relation: &'r RelationDescriptor, name: &str) -> Option<NotNull<'r>> {
        let is_known = |own: &NotNull<'_>| Release::is_18() || own.column.not_null_options.is_table_constraint;
        not_nulls(self.catalog(), relation).into_iter().find(|own| own.name == name).filter(is_known)
    }

    fn name_must_be_free(&self, relation: &RelationDescriptor, name: &str, column: &str) -> Result<()> {
        let is_taken = self.not_null_named(relation, name).is_some_and(|other| other.column.name != column);
        if is_taken || constraint_names(relation).iter().any(|other| other == name) {
            let message = format!("constraint \"{name}\" for relation \"{}\" already exists", relation.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        Ok(())
    }

    /// The constraint of a new table or a new column.
    pub(super) fn declare_not_null(&self, relation: &mut RelationDescriptor, constraint: &ConstraintDefinition) -> Result<()> {
        let Rule::NotNull { column: name, is_table_constraint } = &constraint.rule else { return Ok(()) };
        let is_strict = Release::is_18() || *is_table_constraint || constraint.no_inherit;
        if let Some(given) = constraint.name.as_ref().filter(|_| is_strict) {
            self.name_must_be_free(relation, given, name)?;
        }
        let table = relation.name.clone();
        let column =
            relation.own_columns_mut().iter_mut().find(|c| c.name == *name && !c.hidden).ok_or_else(|| undefined_column(name, &table))?;
        let before = std::mem::take(&mut column.not_null_options);
        if let (Some(first), Some(second)) = (&before.name, &constraint.name)
            && first != second
            && is_strict
        {
            let message = format!("conflicting not-null constraint names \"{first}\" and \"{second}\"");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        let is_second = *is_table_constraint && column.not_null || before.name.is_some() || before.no_inherit || before.is_table_constraint;
        if is_second && before.no_inherit != constraint.no_inherit || constraint.no_inherit && column.owned_sequence.is_some() {
            return Err(conflicting_no_inherit(name, *is_table_constraint));
        }
        let given = options_of(constraint, *is_table_constraint);
        column.not_null = true;
        column.not_null_options =
            NotNullOptions { name: before.name.or(given.name), not_valid: false, is_local: before.is_local || given.is_local, ..given };
        Ok(())
    }

    /// Refuses NO INHERIT in a new table where children must have the constraint.
    pub(super) fn check_not_nulls(&self, relation: &RelationDescriptor) -> Result<()> {
        let primary = relation.table().and_then(TableDescriptor::primary_key);
        for column in columns(relation).iter().filter(|column| column.not_null_options.no_inherit) {
            if relation.partitioned.is_some() {
                return Err(on_partitioned_table());
            }
            if primary.is_some_and(|index| index.keys.iter().any(|key| key.column == column.id)) {
                return Err(conflicting_no_inherit(&column.name, column.not_null_options.is_table_constraint));
            }
            if self.not_null_on(relation, &column.name).is_some_and(|own| own.parents > 0) {
                let message = format!("cannot define not-null constraint with NO INHERIT on column \"{}\"", column.name);
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).detail("The column has an inherited not-null constraint."));
            }
        }
        Ok(())
    }

    /// Refuses a new primary key of an existing table over a column whose constraint is NOT VALID or NO INHERIT.
    pub(super) fn may_be_primary(&self, relation: &RelationDescriptor, key: &[String]) -> Result<()> {
        let is_marked = |column: &ColumnDescriptor| column.not_null_options.no_inherit || column.not_null_options.not_valid;
        if !columns(relation).iter().any(is_marked) || !self.catalog().relations.contains_key(&relation.id) {
            return Ok(());
        }
        let Some(own) = key.iter().filter_map(|name| self.not_null_on(relation, name)).find(|own| is_marked(own.column)) else {
            return Ok(());
        };
        let (mark, hint) = if own.column.not_null_options.no_inherit { ("NO INHERIT", MAKE_INHERITABLE) } else { ("NOT VALID", VALIDATE) };
        let (name, column, table) = (&own.name, &own.column.name, &relation.name);
        Err(in_the_way(format!("cannot create primary key on column \"{column}\""))
            .detail(format!(
                "The constraint \"{name}\" on column \"{column}\" of table \"{table}\", marked {mark}, is incompatible with a primary key."
            ))
            .hint(hint))
    }

    fn change_not_null(&mut self, id: Oid, column: &str, change: impl FnOnce(&mut ColumnDescriptor)) -> Result<()> {
        let mut relation = self.current(id)?;
        if let Some(own) = relation.own_columns_mut().iter_mut().find(|own| own.name == column) {
            change(own);
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    /// Stores the derived names of a table's constraints, before what they are derived from changes.
    fn keep_not_null_names(&mut self, id: Oid, are_local: bool) -> Result<()> {
        let mut relation = self.current(id)?;
        let names: Vec<(u32, String)> = not_nulls(self.catalog(), &relation).into_iter().map(|own| (own.column.id, own.name)).collect();
        for column in relation.own_columns_mut() {
            if let Some((_, name)) = names.iter().find(|(id, _)| *id == column.id) {
                column.not_null_options.name = Some(name.clone());
                column.not_null_options.is_local = are_local || column.not_null_options.is_local;
            }
        }
        if !names.is_empty() {
            self.changes.put_relation(relation);
        }
        Ok(())
    }

    /// A new partition's constraints are only inherited where its parent has them, too.
    fn give_up_not_nulls(&mut self, partition: Oid, parent: Oid) -> Result<()> {
        let (parent, own) = (self.as_shown(self.current(parent)?), self.current(partition)?);
        let merged = columns(&own).iter().filter(|own| own.not_null_options.is_local && self.not_null_on(&parent, &own.name).is_some());
        let names: Vec<String> = merged.map(|column| column.name.clone()).collect();
        names.iter().try_for_each(|name| self.change_not_null(partition, name, |column| column.not_null_options.is_local = false))
    }

    /// Carries out an action of ALTER TABLE if it is about a NOT NULL constraint, and returns whether it was.
    pub(super) async fn alter_not_null(&mut self, id: Oid, action: &AlterAction) -> Result<bool> {
        let relation = self.as_shown(self.current(id)?);
        if relation.table().is_none() || relation.materialized.is_some() {
            return Ok(false);
        }
        let named = |name: &str| self.not_null_named(&relation, name);
        match action {
            AlterAction::AddConstraint(constraint) => {
                let Rule::NotNull { column, is_table_constraint } = &constraint.rule else {
                    return self.add_not_nulls_of_key(&relation, &constraint.rule).map(|()| false);
                };
                if *is_table_constraint || self.tracks_not_nulls() {
                    self.refuse_only(id, &change_of(column, true))?;
                    self.add_not_null(id, column, &options_of(constraint, *is_table_constraint))?;
                }
            }
            AlterAction::AlterColumn { name, change: ColumnChange::NotNull(true) } => return self.set_not_null(&relation, name),
            AlterAction::AlterColumn { name, change: ColumnChange::NotNull(false) } if Release::is_18() && relation.partition.is_none() => {
                let Some(own) = self.not_null_on(&relation, name) else { return Ok(false) };
                self.drop_not_null(&relation, &own).await?;
            }
            AlterAction::DropConstraint { name, .. } => {
                let Some(own) = named(name) else { return self.before_names_change(id, action) };
                self.drop_not_null(&relation, &own).await?;
            }
            AlterAction::ValidateConstraint(name) => {
                let Some(own) = named(name) else { return Ok(false) };
                self.validate_not_null(&relation, own.column)?;
            }
            AlterAction::RenameConstraint { from, to } => {
                let Some(own) = named(from) else { return Ok(false) };
                self.rename_not_null(&relation, &own, to)?;
            }
            AlterAction::AlterConstraintOptions { name, timing: None, enforced: None, inherit: Some(inherit) } => {
                let Some(own) = named(name) else { return Ok(false) };
                self.set_not_null_inheritance(&relation, &own, *inherit)?;
            }
            _ => return self.before_names_change(id, action),
        }
        Ok(true)
    }

    /// Gives the columns of a parent's new primary key their constraints, which are merged with those that its children have.
    fn add_not_nulls_of_key(&mut self, relation: &RelationDescriptor, rule: &Rule) -> Result<()> {
        if self.only || relation.heirs.is_empty() || !self.tracks_not_nulls() {
            return Ok(());
        }
        let is_key = |column: &ColumnDescriptor| match rule {
            Rule::Key(key) | Rule::TemporalKey(key) => key.primary && key.columns.contains(&column.name),
            Rule::UsingIndex { primary: true, index } => {
                let named = relation.table().and_then(|table| table.indexes.iter().find(|own| own.name == *index));
                named.is_some_and(|index| index.keys.iter().any(|key| key.column == column.id))
            }
            _ => false,
        };
        let mut lacking = columns(relation).iter().filter(|c| is_key(c) && !c.hidden && !c.refuses_null());
        lacking.try_for_each(|column| self.add_not_null(relation.id, &column.name, &NotNullOptions::default()))
    }

    /// Keeps the names that an action of another kind would change. The action is still to be carried out.
    fn before_names_change(&mut self, id: Oid, action: &AlterAction) -> Result<bool> {
        match action {
            _ if !self.tracks_not_nulls() => {}
            AlterAction::RenameTo(_)
            | AlterAction::RenameColumn { .. }
            | AlterAction::DropConstraint { .. }
            | AlterAction::NoInherit(_) => {
                self.keep_not_null_names(id, false)?;
            }
            AlterAction::Inherit(_) => self.keep_not_null_names(id, true)?,
            AlterAction::AttachPartition { name, .. } | AlterAction::DetachPartition { name, .. } => {
                if let Ok(partition) = self.relation(name) {
                    self.keep_not_null_names(partition.id, false)?;
                    if matches!(action, AlterAction::AttachPartition { .. }) {
                        self.give_up_not_nulls(partition.id, id)?;
                    }
                }
            }
            _ => {}
        }
        Ok(false)
    }

    /// SET NOT NULL, where it is more than a flag on the table and all its children.
    fn set_not_null(&mut self, relation: &RelationDescriptor, name: &str) -> Result<bool> {
        let column = columns(relation).iter().find(|column| column.name == name && !column.hidden);
        let Some(column) = column.filter(|_| relation.partition.is_none()) else { return Ok(false) };
        if column.not_null_options.not_valid {
            return self.validate_not_null(relation, column).map(|()| true);
        }
        if !self.tracks_not_nulls() || relation.parents.is_empty() && relation.heirs.is_empty() {
            return Ok(false);
        }
        let no_inherit = self.only && (column.not_null_options.no_inherit || !column.not_null && !relation.heirs.is_empty());
        self.add_not_null(relation.id, name, &NotNullOptions { no_inherit, is_local: true, ..NotNullOptions::default() }).map(|()| true)
    }

    /// Adds the constraint to a table and its children, or merges it with the one that they have.
    fn add_not_null(&mut self, id: Oid, name: &str, given: &NotNullOptions) -> Result<()> {
        let relation = self.as_shown(self.current(id)?);
        let column =
            columns(&relation).iter().find(|c| c.name == name && !c.hidden).ok_or_else(|| undefined_column(name, &relation.name))?;
        if given.no_inherit && relation.partitioned.is_some() {
            return Err(on_partitioned_table());
        }
        if let Some(own) = self.not_null_on(&relation, name) {
            return self.merge_not_null(&relation, &own, given);
        }
        if let Some(constraint) = &given.name {
            self.name_must_be_free(&relation, constraint, name)?;
        }
        if self.only && !given.no_inherit && !self.heirs_of(id).is_empty() {
            return Err(invalid("constraint must be added to child tables too".into()));
        }
        if relation.partition.is_some() {
            if given.not_valid {
                return Err(SqlError::unsupported("a NOT VALID not-null constraint that only a partition has"));
            }
            self.change_part(&relation, |part| part.not_null.push(column.id))?;
        }
        self.change_not_null(id, name, |column| (column.not_null, column.not_null_options) = (!given.not_valid, given.clone()))?;
        if !given.not_valid {
            self.jobs.push(self.not_null_rows(&relation, name));
        }
        if given.no_inherit { Ok(()) } else { self.pass_on_not_null(id, name, given.not_valid) }
    }

    fn pass_on_not_null(&mut self, id: Oid, column: &str, not_valid: bool) -> Result<()> {
        let only = std::mem::replace(&mut self.only, false);
        let inherited = NotNullOptions { not_valid, ..NotNullOptions::default() };
        let outcome = self.heirs_of(id).into_iter().try_for_each(|heir| self.add_not_null(heir, column, &inherited));
        self.only = only;
        outcome
    }

    fn merge_not_null(&mut self, relation: &RelationDescriptor, own: &NotNull<'_>, given: &NotNullOptions) -> Result<()> {
        let (name, table, column) = (&own.name, &relation.name, &own.column.name);
        if own.column.not_null_options.no_inherit != given.no_inherit {
            let message = format!("cannot change NO INHERIT status of NOT NULL constraint \"{name}\" on relation \"{table}\"");
            return Err(in_the_way(message).hint(MAKE_INHERITABLE));
        }
        if !own.column.not_null && !given.not_valid {
            return Err(in_the_way(format!("incompatible NOT VALID constraint \"{name}\" on relation \"{table}\"")).hint(VALIDATE));
        }
        if let Some(other) = given.name.as_ref().filter(|other| *other != name && own.is_local()) {
            return Err(in_the_way(format!("cannot create not-null constraint \"{other}\" on column \"{column}\" of table \"{table}\""))
                .detail(format!("A not-null constraint named \"{name}\" already exists for this column.")));
        }
        // A constraint that comes from a parent finds the child's own, unless the child has it from another parent.
        let is_local = given.is_local || own.parents <= 1;
        let name = if given.is_local || own.column.not_null_options.name.is_some() || own.parents > 1 {
            name.clone()
        } else {
            crate::catalog::names::object_name(table, column, "not_null")
        };
        self.change_not_null(relation.id, column, |column| {
            column.not_null_options.name = Some(name);
            column.not_null_options.is_local |= is_local;
            column.not_null_options.is_table_constraint |= given.is_table_constraint;
        })
    }

    async fn drop_not_null(&mut self, relation: &RelationDescriptor, own: &NotNull<'_>) -> Result<()> {
        let column = &own.column.name;
        if own.parents > 0 {
            return Err(invalid(format!("cannot drop inherited constraint \"{}\" of relation \"{}\"", own.name, relation.name)));
        }
        if relation.partition.is_some() {
            return self.alter_partition(relation.id, &change_of(column, false)).await.map(drop);
        }
        self.refuse_only(relation.id, &change_of(column, false))?;
        let mut losing = vec![relation.id];
        while let Some(id) = losing.pop() {
            for heir in self.heirs_of(id).into_iter().filter(|_| own.column.passes_on_not_null()) {
                let child = self.current(heir)?;
                match self.not_null_on(&child, column) {
                    Some(inherited) if inherited.parents == 1 && !inherited.is_local() && !self.only => losing.push(heir),
                    _ if self.tracks_not_nulls() => self.keep_not_null_names(heir, false)?,
                    _ => {}
                }
            }
            self.alter_column(id, column, &ColumnChange::NotNull(false)).await?;
        }
        Ok(())
    }

    fn validate_not_null(&mut self, relation: &RelationDescriptor, column: &ColumnDescriptor) -> Result<()> {
        if column.not_null {
            return Ok(());
        }
        if relation.partition.is_some() {
            self.jobs.push(self.not_null_rows(relation, &column.name));
            return self.change_part(relation, |part| part.not_null.push(column.id));
        }
        let heirs = if column.passes_on_not_null() { self.heirs_below(relation.id) } else { Vec::new() };
        if self.only && !heirs.is_empty() {
            return Err(invalid("constraint must be validated on child tables too".into()));
        }
        for id in std::iter::once(relation.id).chain(heirs) {
            self.change_not_null(id, &column.name, |column| (column.not_null, column.not_null_options.not_valid) = (true, false))?;
            self.jobs.push(self.not_null_rows(&self.current(id)?, &column.name));
        }
        Ok(())
    }

    fn rename_not_null(&mut self, relation: &RelationDescriptor, own: &NotNull<'_>, to: &str) -> Result<()> {
        if own.parents > 0 {
            return Err(invalid(format!("cannot rename inherited constraint \"{}\"", own.name)));
        }
        if self.only && own.column.passes_on_not_null() && !relation.heirs.is_empty() {
            return Err(invalid(format!("inherited constraint \"{}\" must be renamed in child tables too", own.name)));
        }
        self.name_must_be_free(relation, to, "")?;
        self.change_not_null(relation.id, &own.column.name, |column| column.not_null_options.name = Some(to.to_owned()))
    }

    /// `ALTER CONSTRAINT … [NO] INHERIT`
    fn set_not_null_inheritance(&mut self, relation: &RelationDescriptor, own: &NotNull<'_>, inherit: bool) -> Result<()> {
        if own.column.not_null_options.no_inherit != inherit {
            return Ok(());
        }
        if relation.partitioned.is_some() {
            let message = format!("not-null constraint \"{}\" on partitioned table \"{}\" cannot be NO INHERIT", own.name, relation.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if own.parents > 0 {
            return Err(in_the_way(format!("cannot alter inherited constraint \"{}\" on relation \"{}\"", own.name, relation.name)));
        }
        for heir in self.heirs_of(relation.id).into_iter().filter(|_| !inherit) {
            self.keep_not_null_names(heir, false)?;
            self.change_not_null(heir, &own.column.name, |column| column.not_null_options.is_local = true)?;
        }
        self.change_not_null(relation.id, &own.column.name, |column| column.not_null_options.no_inherit = !inherit)?;
        if inherit { self.pass_on_not_null(relation.id, &own.column.name, !own.column.not_null) } else { Ok(()) }
    }
}

fn change_of(column: &str, not_null: bool) -> AlterAction {
    AlterAction::AlterColumn { name: column.to_owned(), change: ColumnChange::NotNull(not_null) }
}

fn conflicting_no_inherit(column: &str, is_table_constraint: bool) -> SqlError {
    let what = if is_table_constraint { "declaration for not-null constraint" } else { "declarations for not-null constraints" };
    SqlError::new(SqlState::SYNTAX_ERROR, format!("conflicting NO INHERIT {what} on column \"{column}\""))
}
