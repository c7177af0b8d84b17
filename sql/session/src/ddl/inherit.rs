//! `INHERITS`: tables with the columns and checks of others.
//!
//! Each table has its own rows. A parent knows its heirs, since whoever reads or changes its rows means theirs too. What is done to its columns and checks is done to theirs,
//! and they alone cannot undo it.

use sqlparser::ast;

use super::DdlRun;
use super::column::{plain_column, push_column};
use super::generated::must_be_same_kind;
use super::names::display;
use super::not_null::must_have_not_null;
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{
    AlterAction, ColumnChange, ColumnDefinition, ColumnProperty, ConstraintDefinition, CreateTable, Persistence, Rule,
};
use crate::types::release::Release;
use crate::types::{DataType, NO_TYPMOD, format_type};

fn wrong_type(message: String) -> SqlError {
    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
}

/// The columns of a table that can be inherited.
fn visible(relation: &RelationDescriptor) -> impl Iterator<Item = &ColumnDescriptor> {
    relation.table().into_iter().flat_map(|table| &table.columns).filter(|column| !column.hidden)
}

/// The checks of a table that its heirs have too.
fn inherited_checks(relation: &RelationDescriptor) -> impl Iterator<Item = &CheckDescriptor> {
    let checks = relation.table().into_iter().flat_map(|table| &table.checks);
    checks.filter(move |check| !relation.private_checks.contains(&check.oid))
}

fn column_named<'r>(relation: &'r RelationDescriptor, name: &str) -> Option<&'r ColumnDescriptor> {
    visible(relation).find(|column| column.name == name)
}

fn inherited_twice(parent: &RelationDescriptor) -> SqlError {
    let message = format!("relation \"{}\" would be inherited from more than once", parent.name);
    SqlError::new(SqlState::DUPLICATE_TABLE, message)
}

fn take_columns(relation: &mut RelationDescriptor) -> Vec<ColumnDescriptor> {
    match &mut relation.kind {
        RelationKind::Table(table) => std::mem::take(&mut table.columns),
        _ => vec![],
    }
}

/// `42P16`: the partitions of a table have all of its checks.
pub(super) fn no_private_check(relation: &RelationDescriptor) -> SqlError {
    let message = format!("cannot add NO INHERIT constraint to partitioned table \"{}\"", relation.name);
    SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message)
}

/// Notes of the check that was added last whether heirs are to have it.
pub(super) fn note_private(relation: &mut RelationDescriptor, constraint: &ConstraintDefinition) {
    if let Some(check) = relation.table().and_then(|table| table.checks.last()).map(|check| check.oid)
        && constraint.no_inherit
    {
        relation.private_checks.push(check);
    }
}

impl DdlRun<'_> {
    /// A table in a query of the server that is about its own rows.
    pub(super) fn own_rows(&self, relation: &RelationDescriptor) -> String {
        format!("{}{}", relation.only(), self.qualified(relation))
    }

    /// The tables that a new table inherits from.
    pub(super) fn parents_of(&self, create: &CreateTable) -> Result<Vec<RelationDescriptor>> {
        let mut parents: Vec<RelationDescriptor> = vec![];
        for name in &create.inherits {
            let parent = self.relation(name)?;
            self.refuse_parent(&parent, create.persistence == Persistence::Temporary)?;
            if parents.iter().any(|other| other.id == parent.id) {
                return Err(inherited_twice(&parent));
            }
            parents.push(parent);
        }
        Ok(parents)
    }

    fn refuse_parent(&self, parent: &RelationDescriptor, temporary: bool) -> Result<()> {
        let name = &parent.name;
        let message = if parent.partitioned.is_some() {
            format!("cannot inherit from partitioned table \"{name}\"")
        } else if parent.partition.is_some() {
            format!("cannot inherit from partition \"{name}\"")
        } else if parent.table().is_none() || parent.materialized.is_some() {
            format!("inherited relation \"{name}\" is not a table or foreign table")
        } else if parent.by_row().is_some() {
            format!("cannot inherit from table \"{name}\", which is REGIONAL BY ROW")
        } else if !temporary && self.is_temporary(parent) {
            format!("cannot inherit from temporary relation \"{name}\"")
        } else {
            return Ok(());
        };
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
    }

    /// Gives a new table the columns of its parents; answers their names.
    pub(super) fn inherit_columns(&mut self, relation: &mut RelationDescriptor, parents: &[RelationDescriptor]) -> Result<Vec<String>> {
        let table_name = relation.name.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("columns of no table")) };
        for column in parents.iter().flat_map(visible) {
            let mut copy = plain_column(column.name.clone(), column.ty, column.typmod);
            (copy.not_null, copy.is_virtual) = (column.passes_on_not_null(), column.is_virtual);
            copy.generated.clone_from(&column.generated);
            copy.default = column.default.clone().filter(|_| column.identity.is_none());
            copy.collation.clone_from(&column.collation);
            copy.advice = column.advice.clone();
            let Some(known) = table.columns.iter_mut().find(|known| known.name == copy.name) else {
                push_column(&table_name, table, copy)?;
                continue;
            };
            self.notice(SqlState::SUCCESS, format!("merging multiple inherited definitions of column \"{}\"", copy.name));
            same_type(known, &copy, &format!("inherited column \"{}\"", copy.name))?;
            if (known.generated.is_some(), known.is_virtual) != (copy.generated.is_some(), copy.is_virtual) {
                return Err(bad_column(format!("inherited column \"{}\" has a generation conflict", copy.name)));
            }
            known.not_null |= copy.not_null;
            known.default = known.default.take().or(copy.default);
        }
        Ok(table.columns.iter().map(|column| column.name.clone()).collect())
    }

    /// Adds a column to a new table. `inherited`: the names of columns that it has from its parents, with which a definition is merged once.
    pub(super) async fn add_or_merge(
        &mut self,
        relation: &mut RelationDescriptor,
        definition: &ColumnDefinition,
        inherited: &mut Vec<String>,
    ) -> Result<()> {
        let Some(known) = inherited.iter().position(|name| *name == definition.name) else {
            return self.add_column(relation, definition).await.map(|_| ());
        };
        inherited.remove(known);
        // The definition is read as that of any column, and takes the place of the inherited one.
        let mut columns = take_columns(relation);
        self.add_column(relation, definition).await?;
        let Some(mut own) = take_columns(relation).pop() else { return Err(SqlError::internal("a column that was not added")) };
        let Some(place) = columns.iter().position(|column| column.name == own.name) else {
            return Err(SqlError::internal("an inherited column that is not there"));
        };
        let from = &columns[place];
        self.notice(SqlState::SUCCESS, format!("merging column \"{}\" with inherited definition", own.name));
        same_type(from, &own, &format!("column \"{}\"", own.name))?;
        if own.not_null && from.not_null && self.tracks_not_nulls() {
            own.not_null_options.is_local = true;
        }
        own.not_null |= from.not_null;
        inherit_generation(from, &mut own)?;
        own.default = own.default.or_else(|| from.default.clone().filter(|_| own.generated.is_none() && own.identity.is_none()));
        own.declared = true;
        own.id = from.id;
        if let Some(sequence) = own.owned_sequence {
            let mut sequence = self.current(sequence)?;
            if let RelationKind::Sequence(descriptor) = &mut sequence.kind {
                descriptor.owned_by = Some((relation.id, own.id));
            }
            self.changes.put_relation(sequence);
        }
        columns[place] = own;
        if let RelationKind::Table(table) = &mut relation.kind {
            table.columns = columns;
            // The number that the definition was given is free again.
            table.next_column -= 1;
        }
        Ok(())
    }

    /// Gives a new table the checks of its parents, and says whose heir it is.
    pub(super) async fn inherit_checks(&mut self, relation: &mut RelationDescriptor, parents: &[RelationDescriptor]) -> Result<()> {
        for parent in parents {
            let checks: Vec<CheckDescriptor> = inherited_checks(parent).cloned().collect();
            for check in checks {
                let oid = self.store.allocate_oid().await?;
                let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("checks of no table")) };
                match table.checks.iter().find(|own| own.name == check.name) {
                    None => table.checks.push(CheckDescriptor { oid, validated: check.is_enforced(), ..check }),
                    Some(own) if own.expression == check.expression || own.expression == check.condition() => {
                        self.notice(SqlState::SUCCESS, format!("merging constraint \"{}\" with inherited definition", check.name));
                    }
                    Some(_) => {
                        let message =
                            format!("check constraint name \"{}\" appears multiple times but with different expressions", check.name);
                        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                    }
                }
            }
            relation.parents.push(parent.id);
        }
        Ok(())
    }

    /// Tells parents of a new heir.
    pub(super) fn tell_parents(&mut self, heir: Oid, parents: &[RelationDescriptor]) -> Result<()> {
        for parent in parents {
            let mut parent = self.current(parent.id)?;
            parent.heirs.push(heir);
            self.changes.put_relation(parent);
        }
        Ok(())
    }

    /// `INHERIT`: the table must have what it would inherit.
    pub(super) fn start_inheriting(&mut self, id: Oid, from: &ast::ObjectName) -> Result<()> {
        let (mut heir, parent) = (self.current(id)?, self.relation(from)?);
        self.refuse_parent(&parent, self.is_temporary(&heir))?;
        if heir.parents.contains(&parent.id) {
            return Err(inherited_twice(&parent));
        }
        if parent.id == id || self.heirs_below(id).contains(&parent.id) {
            let detail = format!("\"{}\" is already a child of \"{}\".", parent.name, heir.name);
            return Err(SqlError::new(SqlState::DUPLICATE_TABLE, "circular inheritance not allowed").detail(detail));
        }
        let heir_name = heir.name.clone();
        let RelationKind::Table(table) = &mut heir.kind else { return Err(SqlError::internal("an heir that is no table")) };
        for column in visible(&parent) {
            let name = &column.name;
            let Some(own) = table.columns.iter_mut().find(|own| own.name == *name && !own.hidden) else {
                return Err(wrong_type(format!("child table is missing column \"{name}\"")));
            };
            if (own.ty, own.typmod) != (column.ty, column.typmod) {
                return Err(wrong_type(format!("child table \"{heir_name}\" has different type for column \"{name}\"")));
            }
            must_have_not_null(column, own, &heir_name)?;
            must_be_same_kind(column, own, SqlState::DATATYPE_MISMATCH)?;
            match (&column.generated, &own.generated) {
                (Some(_), None) => return Err(wrong_type(format!("column \"{name}\" in child table must be a generated column"))),
                (None, Some(_)) if own.is_virtual || Release::is_18() => {
                    return Err(wrong_type(format!("column \"{name}\" in child table must not be a generated column")));
                }
                (Some(above), Some(here)) if above != here && !own.is_virtual && !Release::is_18() => {
                    return Err(wrong_type(format!("column \"{name}\" in child table has a conflicting generation expression")));
                }
                _ => {}
            }
            own.declared = true;
        }
        for check in inherited_checks(&parent) {
            let name = &check.name;
            match table.checks.iter().find(|own| own.name == *name) {
                None => return Err(wrong_type(format!("child table is missing constraint \"{name}\""))),
                Some(own) if own.expression != check.expression && own.expression != check.condition() => {
                    let message = format!("child table \"{heir_name}\" has different definition for check constraint \"{name}\"");
                    return Err(wrong_type(message));
                }
                Some(_) => {}
            }
        }
        heir.parents.push(parent.id);
        self.changes.put_relation(heir);
        self.tell_parents(id, &[parent])
    }

    /// `NO INHERIT`
    pub(super) fn stop_inheriting(&mut self, id: Oid, from: &ast::ObjectName) -> Result<()> {
        let (mut heir, parent) = (self.current(id)?, self.relation(from)?);
        if !heir.parents.contains(&parent.id) {
            let message = format!("relation \"{}\" is not a parent of relation \"{}\"", display(from), heir.name);
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
        }
        heir.parents.retain(|other| *other != parent.id);
        self.changes.put_relation(heir);
        self.forget_heir(parent.id, id)
    }

    /// An heir goes, or inherits no more.
    pub(super) fn forget_heir(&mut self, parent: Oid, heir: Oid) -> Result<()> {
        let mut parent = self.current(parent)?;
        parent.heirs.retain(|other| *other != heir);
        self.changes.put_relation(parent);
        Ok(())
    }

    /// All that inherit from a table, directly or not.
    pub(super) fn heirs_below(&self, id: Oid) -> Vec<Oid> {
        let mut found = vec![id];
        let mut at = 0;
        while at < found.len() {
            let new: Vec<Oid> = self.heirs_of(found[at]).into_iter().filter(|heir| !found.contains(heir)).collect();
            found.extend(new);
            at += 1;
        }
        found.remove(0);
        found
    }

    /// Those that inherit from a table directly. Temporary ones of other sessions are not in sight.
    pub(super) fn heirs_of(&self, id: Oid) -> Vec<Oid> {
        let relations = &self.catalog().relations;
        let heirs = relations.get(&id).map(|relation| relation.heirs.clone()).unwrap_or_default();
        heirs.into_iter().filter(|heir| relations.contains_key(heir)).collect()
    }

    /// Whether a table has a column, or a check, from one of its parents.
    fn inherits(&self, heir: &RelationDescriptor, has: impl Fn(&RelationDescriptor) -> bool) -> bool {
        heir.parents.iter().filter_map(|parent| self.catalog().relations.get(parent)).any(|parent| has(parent))
    }

    /// What PostgreSQL refuses to do to something inherited, or to a parent alone.
    pub(super) fn refuse_of_inherited(&self, id: Oid, action: &AlterAction) -> Result<()> {
        let relation = self.current(id)?;
        let column = |name: &str| self.inherits(&relation, |parent| column_named(parent, name).is_some());
        let check = |name: &str| self.inherits(&relation, |parent| inherited_checks(parent).any(|check| check.name == *name));
        let alone = self.only && !relation.heirs.is_empty();
        let message = match action {
            AlterAction::DropColumn { name, .. } if column(name) => format!("cannot drop inherited column \"{name}\""),
            AlterAction::RenameColumn { from, .. } if column(from) => format!("cannot rename inherited column \"{from}\""),
            AlterAction::AlterColumn { name, change: ColumnChange::Type { .. } } if column(name) => {
                format!("cannot alter inherited column \"{name}\"")
            }
            AlterAction::AlterColumn { change: ColumnChange::DropExpression { .. }, .. } if alone && Release::is_18() => {
                let message = "ALTER TABLE / DROP EXPRESSION must be applied to child tables too";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            AlterAction::AlterColumn { name, change: ColumnChange::DropExpression { .. } } if column(name) && Release::is_18() => {
                "cannot drop generation expression from inherited column".into()
            }
            AlterAction::DropConstraint { name, .. } if check(name) => {
                format!("cannot drop inherited constraint \"{name}\" of relation \"{}\"", relation.name)
            }
            AlterAction::RenameConstraint { from, .. } if check(from) => format!("cannot rename inherited constraint \"{from}\""),
            AlterAction::AddColumn { .. } if alone => "column must be added to child tables too".into(),
            AlterAction::AddConstraint(constraint)
                if alone && !constraint.no_inherit && matches!(constraint.rule, Rule::Check(_) | Rule::UnenforcedCheck(_)) =>
            {
                "constraint must be added to child tables too".into()
            }
            AlterAction::RenameColumn { from, .. } if alone => format!("inherited column \"{from}\" must be renamed in child tables too"),
            AlterAction::RenameConstraint { from, .. } if alone && inherited_checks(&relation).any(|check| check.name == *from) => {
                format!("inherited constraint \"{from}\" must be renamed in child tables too")
            }
            AlterAction::AlterColumn { name, change: ColumnChange::Type { .. } } if alone => {
                format!("type of inherited column \"{name}\" must be changed in child tables too")
            }
            _ => return Ok(()),
        };
        Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message))
    }

    /// What an action on a parent is for its heirs; `None`: nothing. `before`: the parent as it was.
    pub(super) fn for_heirs(&self, before: &RelationDescriptor, action: &AlterAction) -> Option<AlterAction> {
        if before.heirs.is_empty() || self.only {
            return None;
        }
        let is_check = |name: &str| inherited_checks(before).any(|check| check.name == *name);
        match action {
            AlterAction::AddColumn { if_not_exists, column } => {
                Some(AlterAction::AddColumn { if_not_exists: *if_not_exists, column: Box::new(self.with_names_of_checks(before, column)) })
            }
            AlterAction::DropColumn { .. } | AlterAction::RenameColumn { .. } => Some(action.clone()),
            AlterAction::AlterColumn {
                change:
                    ColumnChange::Default(_)
                    | ColumnChange::NotNull(_)
                    | ColumnChange::Type { .. }
                    | ColumnChange::DropExpression { .. }
                    | ColumnChange::SetExpression(_)
                    | ColumnChange::Statistics(_),
                ..
            } => Some(action.clone()),
            AlterAction::AddConstraint(constraint)
                if matches!(constraint.rule, Rule::Check(_) | Rule::UnenforcedCheck(_)) && !constraint.no_inherit =>
            {
                // The heirs' checks have the name that the parent's was given.
                let now = self.current(before.id).ok()?;
                let name = now.table()?.checks.last().map(|check| check.name.clone());
                Some(AlterAction::AddConstraint(Box::new(ConstraintDefinition { name, ..(**constraint).clone() })))
            }
            AlterAction::DropConstraint { name, cascade, .. } if is_check(name) => {
                Some(AlterAction::DropConstraint { if_exists: true, name: name.clone(), cascade: *cascade })
            }
            AlterAction::RenameConstraint { from, .. } | AlterAction::ValidateConstraint(from) if is_check(from) => Some(action.clone()),
            _ => None,
        }
    }

    /// The definition of a column that a table has got, with the names that its checks were given there.
    fn with_names_of_checks(&self, before: &RelationDescriptor, column: &ColumnDefinition) -> ColumnDefinition {
        let mut column = column.clone();
        let known = |oid: Oid| before.table().is_some_and(|table| table.checks.iter().any(|check| check.oid == oid));
        let now = self.current(before.id).ok();
        let checks = now.as_ref().and_then(|now| now.table()).map_or(&[][..], |table| &table.checks[..]);
        let mut names = checks.iter().filter(|check| !known(check.oid)).map(|check| check.name.clone());
        let is_not_null = |c: &ConstraintDefinition| matches!(c.rule, Rule::NotNull { .. });
        if super::table::constraints_among(&column.properties).any(|c| is_not_null(c) && c.no_inherit) {
            column
                .properties
                .retain(|p| !matches!(p, ColumnProperty::NotNull) && !matches!(p, ColumnProperty::Constraint(c) if is_not_null(c)));
        }
        for property in &mut column.properties {
            if let ColumnProperty::Constraint(constraint) = property
                && matches!(constraint.rule, Rule::Check(_) | Rule::UnenforcedCheck(_))
            {
                constraint.name = names.next().or(constraint.name.take());
            }
        }
        column
    }

    /// What is in the primary key of a table is NOT NULL in those that inherit from it.
    pub(super) async fn spread_key(&mut self, id: Oid, constraint: &ConstraintDefinition) -> Result<()> {
        let (Rule::Key(key) | Rule::TemporalKey(key)) = &constraint.rule else { return Ok(()) };
        if !key.primary || self.only {
            return Ok(());
        }
        for heir in self.heirs_below(id) {
            for name in &key.columns {
                Box::pin(self.alter_column(heir, name, &ColumnChange::NotNull(true))).await?;
            }
        }
        Ok(())
    }

    /// The heirs that an action is carried out on once, however many ways lead there from the table. `None`: what happens to an heir depends on the way.
    pub(super) fn heirs_at_once(&self, id: Oid, action: &AlterAction) -> Result<Option<Vec<Oid>>> {
        let column = match action {
            AlterAction::RenameColumn { from: name, .. } | AlterAction::AlterColumn { name, change: ColumnChange::Type { .. } } => {
                Some(name)
            }
            AlterAction::AlterColumn { .. } | AlterAction::RenameConstraint { .. } | AlterAction::ValidateConstraint(_) => None,
            _ => return Ok(None),
        };
        let heirs = self.heirs_below(id);
        for heir in &heirs {
            let Some(column) = column else { break };
            let relation = self.current(*heir)?;
            // It stays what it is in a parent that has nothing to do with the table.
            if self.inherits(&relation, |other| other.id != id && !heirs.contains(&other.id) && column_named(other, column).is_some()) {
                return Err(SqlError::new(
                    SqlState::INVALID_TABLE_DEFINITION,
                    match action {
                        AlterAction::RenameColumn { .. } => format!("cannot rename inherited column \"{column}\""),
                        _ => format!("cannot alter inherited column \"{column}\" of relation \"{}\"", relation.name),
                    },
                ));
            }
        }
        Ok(Some(heirs))
    }

    /// Whether a table has a check already that it is to get, from a parent.
    pub(super) fn has_from_parent(
        &mut self,
        relation: &RelationDescriptor,
        constraint: &ConstraintDefinition,
        expr: &ast::Expr,
    ) -> Result<bool> {
        let Some(name) = &constraint.name else { return Ok(false) };
        let known = inherited_checks(relation).find(|check| check.name == *name).map(|check| check.expression.clone());
        let Some(known) = known.filter(|_| self.inherits(relation, |parent| inherited_checks(parent).any(|check| check.name == *name)))
        else {
            return Ok(false);
        };
        let given = self.analyzer.expression(self.changes.snapshot(), Some(relation), expr, DataType::BOOL, NO_TYPMOD, "CHECK")?;
        if given != known {
            return Ok(false);
        }
        self.notice(SqlState::SUCCESS, format!("merging constraint \"{name}\" with inherited definition"));
        Ok(true)
    }

    /// Whether an heir has to do what its parent did: it may have the column or check on its own account, or from another parent.
    pub(super) fn heir_follows(&mut self, heir: Oid, action: &AlterAction) -> Result<bool> {
        let mut relation = self.current(heir)?;
        let name = relation.name.clone();
        match action {
            AlterAction::AddColumn { column, .. } => {
                let RelationKind::Table(table) = &mut relation.kind else { return Ok(false) };
                let Some(own) = table.columns.iter_mut().find(|own| own.name == column.name && !own.hidden) else { return Ok(true) };
                let (ty, typmod) = self.analyzer.data_type(self.changes.snapshot(), &column.ty)?;
                if (own.ty, own.typmod) != (ty, typmod) {
                    return Err(wrong_type(format!("child table \"{name}\" has different type for column \"{}\"", column.name)));
                }
                if own.is_virtual || column.properties.iter().any(|property| matches!(property, ColumnProperty::Virtual(_))) {
                    return Err(SqlError::unsupported(format!("merging a virtual generated column with a column of child \"{name}\"")));
                }
                own.declared = true;
                self.notice(SqlState::SUCCESS, format!("merging definition of column \"{}\" for child \"{name}\"", column.name));
                self.changes.put_relation(relation);
                Ok(false)
            }
            AlterAction::DropColumn { name, .. } => {
                let declared = column_named(&relation, name).is_none_or(|column| column.declared);
                Ok(!declared && !self.inherits(&relation, |parent| column_named(parent, name).is_some()))
            }
            AlterAction::AddConstraint(constraint) => {
                let known = inherited_checks(&relation).find(|check| Some(&check.name) == constraint.name.as_ref());
                let Some(known) = known else { return Ok(true) };
                let check = known.name.clone();
                if matches!(constraint.rule, Rule::Check(_)) && !known.is_enforced() {
                    let message = format!("constraint \"{check}\" conflicts with NOT ENFORCED constraint on relation \"{name}\"");
                    return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
                }
                self.notice(SqlState::SUCCESS, format!("merging constraint \"{check}\" with inherited definition"));
                Ok(false)
            }
            AlterAction::DropConstraint { name, .. } => {
                Ok(!self.inherits(&relation, |parent| inherited_checks(parent).any(|check| check.name == *name)))
            }
            _ => Ok(true),
        }
    }
}

fn bad_column(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_COLUMN_DEFINITION, message)
}

/// A column that is generated in a parent is generated alike in its heirs.
fn inherit_generation(from: &ColumnDescriptor, own: &mut ColumnDescriptor) -> Result<()> {
    let (name, may_override) = (&own.name, own.is_virtual || Release::is_18());
    let Some(expression) = &from.generated else {
        if own.generated.is_some() && may_override {
            let error = bad_column(format!("child column \"{name}\" specifies generation expression"));
            return Err(error.hint("A child table column cannot be generated unless its parent column is."));
        }
        return Ok(());
    };
    if own.is_virtual && from.is_virtual && own.generated != from.generated {
        return Err(SqlError::unsupported("a child table's own expression for a virtual generated column"));
    }
    if own.generated.is_some() && may_override {
        return must_be_same_kind(from, own, SqlState::INVALID_COLUMN_DEFINITION);
    }
    if own.generated.is_some() {
        let hint = "Omit the generation expression in the definition of the child table column to inherit the generation expression from the parent table.";
        return Err(bad_column(format!("child column \"{name}\" specifies generation expression")).hint(hint));
    }
    let given = if own.identity.is_some() { Some("identity") } else { own.default.as_ref().map(|_| "default") };
    if let Some(given) = given {
        return Err(bad_column(format!("column \"{name}\" inherits from generated column but specifies {given}")));
    }
    (own.generated, own.is_virtual) = (Some(expression.clone()), from.is_virtual);
    Ok(())
}

fn same_type(known: &ColumnDescriptor, given: &ColumnDescriptor, what: &str) -> Result<()> {
    if (known.ty, known.typmod) == (given.ty, given.typmod) {
        let collation = |column: &ColumnDescriptor| column.collation.clone().unwrap_or_else(|| "default".into());
        let (first, second) = (collation(known), collation(given));
        if first == second {
            return Ok(());
        }
        let error = SqlError::new(SqlState::COLLATION_MISMATCH, format!("{what} has a collation conflict"));
        return Err(error.detail(format!("\"{first}\" versus \"{second}\"")));
    }
    let detail = format!("{} versus {}", format_type(known.ty, known.typmod), format_type(given.ty, given.typmod));
    Err(wrong_type(format!("{what} has a type conflict")).detail(detail))
}
