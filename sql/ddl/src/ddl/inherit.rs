//! `INHERITS`: tables with the columns and checks of others.
//!
//! Each table has its own rows. A parent knows its heirs, since whoever reads or changes its rows means theirs too. What is done to its columns and checks is done to theirs,
//! and they alone cannot undo it.

use sqlparser::ast;

use super::DdlRun;
use super::column::{plain_column, push_column};
use super::generated::must_be_same_kind;
use super::inherited_checks::must_have_checks;
use super::names::display;
use super::not_null::must_have_not_null;
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{
    AlterAction, ColumnChange, ColumnDefinition, ColumnProperty, ConstraintDefinition, CreateTable, Persistence, Rule, TableElement,
};
use crate::types::release::Release;
use crate::types::{DataType, format_type};

fn wrong_type(message: String) -> SqlError {
    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
}

/// The columns of a table that can be inherited.
fn visible(relation: &RelationDescriptor) -> impl Iterator<Item = &ColumnDescriptor> {
    relation.table().into_iter().flat_map(|table| &table.columns).filter(|column| !column.hidden)
}

/// The checks of a table that its heirs have too.
pub(super) fn inherited_checks(relation: &RelationDescriptor) -> impl Iterator<Item = &CheckDescriptor> {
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

    /// Adds the columns that a new table declares. `inherited`: the names of those that it has from its parents.
    pub(super) async fn declare_columns(
        &mut self,
        relation: &mut RelationDescriptor,
        elements: &[TableElement],
        mut inherited: Vec<String>,
    ) -> Result<()> {
        let mut declared = 0;
        for element in elements {
            let merges = matches!(element, TableElement::Like(_)) && !inherited.is_empty()
                || matches!(element, TableElement::Column(column) if inherited.contains(&column.name));
            // A definition that may be merged is read apart from the columns so far.
            let earlier = merges.then(|| (take_columns(relation), relation.table().map_or(0, |table| table.next_column)));
            let before = visible(relation).count();
            match element {
                TableElement::Column(definition) => _ = self.add_column(relation, definition).await?,
                TableElement::Like(like) => self.like_columns(relation, like).await?,
                TableElement::Constraint(_) => {}
            }
            let first = declared;
            declared += visible(relation).count() - before;
            let Some(earlier) = earlier else { continue };
            let added = take_columns(relation);
            if let RelationKind::Table(table) = &mut relation.kind {
                (table.columns, table.next_column) = earlier;
            }
            for (place, own) in (first..).zip(added) {
                self.place_column(relation, own, place, &mut inherited)?;
            }
        }
        Ok(())
    }

    /// Merges a declared column with the inherited one of its name, once, or appends it. `place`: its position among the declared ones.
    fn place_column(
        &mut self,
        relation: &mut RelationDescriptor,
        mut own: ColumnDescriptor,
        place: usize,
        inherited: &mut Vec<String>,
    ) -> Result<()> {
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("columns of no table")) };
        let sequence = own.owned_sequence;
        let id = match table.columns.iter().position(|column| column.name == own.name).filter(|_| inherited.contains(&own.name)) {
            Some(at) => {
                inherited.retain(|name| *name != own.name);
                self.merge_column(&table.columns[at], &mut own, at != place)?;
                table.columns[at] = own;
                table.columns[at].id
            }
            None => push_column(&relation.name, table, own)?,
        };
        if let Some(sequence) = sequence {
            let mut sequence = self.current(sequence)?;
            if let RelationKind::Sequence(descriptor) = &mut sequence.kind {
                descriptor.owned_by = Some((relation.id, id));
            }
            self.changes.put_relation(sequence);
        }
        Ok(())
    }

    fn merge_column(&mut self, from: &ColumnDescriptor, own: &mut ColumnDescriptor, is_moved: bool) -> Result<()> {
        let merging = format!("merging column \"{}\" with inherited definition", own.name);
        if is_moved {
            let notice = SqlError::new(SqlState::SUCCESS, format!("moving and {merging}"));
            self.notices.push(("NOTICE", notice.detail("User-specified column moved to the position of the inherited column.")));
        } else {
            self.notice(SqlState::SUCCESS, merging);
        }
        same_type(from, own, &format!("column \"{}\"", own.name))?;
        if own.not_null && from.not_null && self.tracks_not_nulls() {
            own.not_null_options.is_local = true;
        }
        own.not_null |= from.not_null;
        inherit_generation(from, own)?;
        if own.default.is_none() && own.generated.is_none() && own.identity.is_none() {
            own.default.clone_from(&from.default);
        }
        own.advice.storage = own.advice.storage.or(from.advice.storage);
        own.advice.compression = own.advice.compression.or(from.advice.compression);
        (own.declared, own.id) = (true, from.id);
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
        if heir.partitioned.is_some() || heir.partition.is_some() {
            let what = if heir.partition.is_some() { "a partition" } else { "partitioned table" };
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot change inheritance of {what}")));
        }
        self.refuse_parent(&parent, self.is_temporary(&heir))?;
        if heir.parents.contains(&parent.id) {
            return Err(inherited_twice(&parent));
        }
        if parent.id == id || self.heirs_below(id).contains(&parent.id) {
            let detail = format!("\"{}\" is already a child of \"{}\".", parent.name, heir.name);
            return Err(SqlError::new(SqlState::DUPLICATE_TABLE, "circular inheritance not allowed").detail(detail));
        }
        let (heir_name, before) = (heir.name.clone(), heir.clone());
        let RelationKind::Table(table) = &mut heir.kind else { return Err(SqlError::internal("an heir that is no table")) };
        for column in visible(&parent) {
            let name = &column.name;
            let Some(own) = table.columns.iter_mut().find(|own| own.name == *name && !own.hidden) else {
                return Err(wrong_type(format!("child table is missing column \"{name}\"")));
            };
            if (own.ty, own.typmod) != (column.ty, column.typmod) {
                return Err(wrong_type(format!("child table \"{heir_name}\" has different type for column \"{name}\"")));
            }
            if own.collation.as_deref().unwrap_or("default") != column.collation.as_deref().unwrap_or("default") {
                let message = format!("child table \"{heir_name}\" has different collation for column \"{name}\"");
                return Err(SqlError::new(SqlState::COLLATION_MISMATCH, message));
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
            own.declared |= self.column_parents(&before, name) == 0;
        }
        must_have_checks(&parent, &heir)?;
        for check in inherited_checks(&parent).filter(|check| self.check_parents(&before, &check.name) == 0) {
            self.declare_check(&mut heir, &check.name);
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

    /// How many parents pass a column of this name on to a table.
    fn column_parents(&self, heir: &RelationDescriptor, name: &str) -> usize {
        let parents = heir.parents.iter().filter_map(|parent| self.catalog().relations.get(parent));
        parents.filter(|parent| column_named(parent, name).is_some()).count()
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
            AlterAction::ValidateConstraint(name)
                if alone
                    && inherited_checks(&relation)
                        .any(|check| check.name == *name && !check.validated && relation.is_enforced(check.oid)) =>
            {
                "constraint must be validated on child tables too".into()
            }
            AlterAction::AddColumn { column, .. }
                if !relation.heirs.is_empty()
                    && column_named(&relation, &column.name).is_none()
                    && column.properties.iter().any(|property| matches!(property, ColumnProperty::Identity { .. })) =>
            {
                "cannot recursively add identity column to table that has child tables".into()
            }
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

    /// `42501` if an action goes on to an heir that the role does not own.
    pub(super) fn must_own_heirs(&self, id: Oid, action: &AlterAction) -> Result<()> {
        if self.only || self.heirs_of(id).is_empty() {
            return Ok(());
        }
        let relation = self.current(id)?;
        let reaches_heirs = match action {
            AlterAction::AddColumn { .. } => true,
            AlterAction::AddConstraint(constraint) => {
                !constraint.no_inherit && matches!(constraint.rule, Rule::Check(_) | Rule::UnenforcedCheck(_) | Rule::NotNull { .. })
            }
            AlterAction::DropConstraint { name, .. }
                if self.not_null_named(&relation, name).is_some_and(|own| own.column.passes_on_not_null()) =>
            {
                true
            }
            _ => !self.for_heirs(&relation, action)?.is_empty(),
        };
        let heirs = if reaches_heirs { self.heirs_below(id) } else { Vec::new() };
        heirs.iter().filter_map(|heir| self.catalog().relations.get(heir)).try_for_each(|heir| self.rights().own(heir))
    }

    /// What an action on a parent is for its heirs. `before`: the parent as it was.
    pub(super) fn for_heirs(&self, before: &RelationDescriptor, action: &AlterAction) -> Result<Vec<AlterAction>> {
        if before.heirs.is_empty() || self.only {
            return Ok(Vec::new());
        }
        let is_check = |name: &str| inherited_checks(before).any(|check| check.name == *name);
        let now = self.current(before.id)?;
        Ok(match action {
            // IF NOT EXISTS has found it.
            AlterAction::AddColumn { column, .. } if column_named(before, &column.name).is_some() => Vec::new(),
            AlterAction::AddColumn { column, .. } => {
                let added = AlterAction::AddColumn { if_not_exists: false, column: Box::new(inherited_definition(&now, column)?) };
                std::iter::once(added).chain(new_checks(before, &now)?).collect()
            }
            AlterAction::AddConstraint(_) => new_checks(before, &now)?,
            AlterAction::DropColumn { name, .. } if column_named(before, name).is_none() => Vec::new(),
            AlterAction::DropColumn { .. }
            | AlterAction::RenameColumn { .. }
            | AlterAction::AlterColumn {
                change:
                    ColumnChange::Default(_)
                    | ColumnChange::NotNull(_)
                    | ColumnChange::Type { .. }
                    | ColumnChange::DropExpression { .. }
                    | ColumnChange::SetExpression(_)
                    | ColumnChange::Statistics(_),
                ..
            } => vec![action.clone()],
            AlterAction::DropConstraint { name, cascade, .. } if is_check(name) => {
                vec![AlterAction::DropConstraint { if_exists: true, name: name.clone(), cascade: *cascade }]
            }
            AlterAction::RenameConstraint { from, .. } | AlterAction::ValidateConstraint(from) if is_check(from) => vec![action.clone()],
            _ => Vec::new(),
        })
    }

    /// What ONLY a parent has dropped is its heirs' own, even if they have it from another parent too. For checks 18 has changed that.
    pub(super) fn leave_to_heirs(&mut self, before: &RelationDescriptor, action: &AlterAction) -> Result<()> {
        for id in self.heirs_of(before.id) {
            let mut heir = self.current(id)?;
            match action {
                AlterAction::DropColumn { name, .. } if column_named(before, name).is_some() => {
                    heir.own_columns_mut().iter_mut().filter(|own| own.name == *name).for_each(|own| own.declared = true);
                }
                AlterAction::DropConstraint { name, .. } if !Release::is_18() && inherited_checks(before).any(|own| own.name == *name) => {
                    self.declare_check(&mut heir, name);
                }
                _ => continue,
            }
            self.changes.put_relation(heir);
        }
        Ok(())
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
            let relation = self.current(*heir)?;
            let is_outside = |other: &RelationDescriptor| other.id != id && !heirs.contains(&other.id);
            if let AlterAction::RenameConstraint { from, .. } = action
                && self.inherits(&relation, |other| is_outside(other) && inherited_checks(other).any(|check| check.name == *from))
            {
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, format!("cannot rename inherited constraint \"{from}\"")));
            }
            let Some(column) = column else { continue };
            // It stays what it is in a parent that has nothing to do with the table.
            if self.inherits(&relation, |other| is_outside(other) && column_named(other, column).is_some()) {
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

    /// Whether an heir has to do what its parent did: it may have the column or check on its own account, or from another parent.
    pub(super) fn heir_follows(&mut self, heir: Oid, action: &AlterAction) -> Result<bool> {
        let mut relation = self.current(heir)?;
        let name = relation.name.clone();
        match action {
            AlterAction::AddColumn { column, .. } => {
                let has_one_parent = self.column_parents(&relation, &column.name) == 1;
                let RelationKind::Table(table) = &mut relation.kind else { return Ok(false) };
                let Some(own) = table.columns.iter_mut().find(|own| own.name == column.name && !own.hidden) else { return Ok(true) };
                let (ty, typmod) = self.analyzer.data_type(self.changes.snapshot(), &column.ty)?;
                if (own.ty, own.typmod) != (ty, typmod) {
                    return Err(wrong_type(format!("child table \"{name}\" has different type for column \"{}\"", column.name)));
                }
                if own.is_virtual || column.properties.iter().any(|property| matches!(property, ColumnProperty::Virtual(_))) {
                    return Err(SqlError::unsupported(format!("merging a virtual generated column with a column of child \"{name}\"")));
                }
                own.declared |= has_one_parent;
                self.notice(SqlState::SUCCESS, format!("merging definition of column \"{}\" for child \"{name}\"", column.name));
                self.changes.put_relation(relation);
                Ok(false)
            }
            AlterAction::DropColumn { name, .. } => {
                let declared = column_named(&relation, name).is_none_or(|column| column.declared);
                Ok(!declared && !self.inherits(&relation, |parent| column_named(parent, name).is_some()))
            }
            AlterAction::AddConstraint(constraint) => Ok(!self.merge_check_of_parent(heir, constraint)?),
            AlterAction::DropConstraint { name, .. } => {
                let is_own = inherited_checks(&relation).any(|check| check.name == *name && relation.options_of_check(check.oid).declared);
                Ok(!is_own && self.check_parents(&relation, name) == 0)
            }
            _ => Ok(true),
        }
    }
}

fn bad_column(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_COLUMN_DEFINITION, message)
}

fn parsed(text: &str) -> Result<Box<ast::Expr>> {
    Ok(Box::new(crate::front::parse_expression(text)?.1))
}

/// The actions that give an heir the checks that its parent has just got.
fn new_checks(before: &RelationDescriptor, now: &RelationDescriptor) -> Result<Vec<AlterAction>> {
    let is_new = |check: &&CheckDescriptor| inherited_checks(before).all(|old| old.oid != check.oid);
    let action = |check: &CheckDescriptor| -> Result<AlterAction> {
        let (expr, is_enforced) = (parsed(&check.expression)?, now.is_enforced(check.oid));
        Ok(AlterAction::AddConstraint(Box::new(ConstraintDefinition {
            name: Some(check.name.clone()),
            rule: if is_enforced { Rule::Check(expr) } else { Rule::UnenforcedCheck(expr) },
            deferrable: None,
            initially_deferred: false,
            not_valid: is_enforced && !check.validated,
            no_inherit: false,
        })))
    };
    inherited_checks(now).filter(is_new).map(action).collect()
}

/// The definition of a parent's new column for its heirs. They get none of its keys, and share the sequence of a serial column.
fn inherited_definition(parent: &RelationDescriptor, definition: &ColumnDefinition) -> Result<ColumnDefinition> {
    let mut inherited = definition.clone();
    inherited.properties.retain(|property| !matches!(property, ColumnProperty::NotNull | ColumnProperty::Constraint(_)));
    let Some(column) = column_named(parent, &definition.name) else { return Ok(inherited) };
    let is_key = |constraint: &ConstraintDefinition| matches!(&constraint.rule, Rule::Key(key) if key.primary);
    if column.passes_on_not_null() || super::table::constraints_among(&definition.properties).any(is_key) {
        inherited.properties.push(ColumnProperty::NotNull);
    }
    if let Some(default) = column.default.as_ref().filter(|_| column.owned_sequence.is_some()) {
        let name = match column.ty {
            DataType::INT2 => "int2",
            DataType::INT4 => "int4",
            _ => "int8",
        };
        inherited.ty = ast::DataType::Custom(ast::ObjectName::from(vec![ast::Ident::new("pg_catalog"), ast::Ident::new(name)]), vec![]);
        inherited.properties.push(ColumnProperty::Default(parsed(default)?));
    }
    Ok(inherited)
}

/// Refuses a new table whose parents disagree on a column's default or generation expression, unless it has one of its own.
pub(super) fn refuse_conflicting_defaults(
    relation: &RelationDescriptor,
    parents: &[RelationDescriptor],
    elements: &[TableElement],
) -> Result<()> {
    let expression = |column: &ColumnDescriptor| column.generated.clone().or(column.default.clone()).filter(|_| column.identity.is_none());
    let gives_value = |property: &ColumnProperty| {
        matches!(property, ColumnProperty::Default(_) | ColumnProperty::Generated(_) | ColumnProperty::Virtual(_))
    };
    for column in visible(relation).filter(|column| column.owned_sequence.is_none()) {
        let all: Vec<String> = parents.iter().filter_map(|parent| expression(column_named(parent, &column.name)?)).collect();
        let is_own = |element: &TableElement| matches!(element, TableElement::Column(own) if own.name == column.name && own.properties.iter().any(gives_value));
        if all.iter().all(|text| *text == all[0]) || elements.iter().any(is_own) || expression(column).as_ref() != all.first() {
            continue;
        }
        let (what, own) =
            if column.generated.is_some() { ("generation expressions", "generation expression") } else { ("default values", "default") };
        let error = bad_column(format!("column \"{}\" inherits conflicting {what}", column.name));
        let has_hint = column.generated.is_none() || Release::is_18();
        return Err(if has_hint { error.hint(format!("To resolve the conflict, specify a {own} explicitly.")) } else { error });
    }
    Ok(())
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
