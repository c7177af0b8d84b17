//! ALTER TABLE, and the forms that other relations share with it.
//!
//! ```text
//!   column        ADD, DROP and ALTER COLUMN
//!   identity      identity columns
//!   constraint    ADD, DROP, VALIDATE and ALTER CONSTRAINT
//!   rewrite       a table's rows under a new definition
//! ```
//! A statement with several actions is carried out action by action, in PostgreSQL's order ([`pass`]), each with its work on rows: what one leaves behind is what
//! the next finds. Only new types of columns come together, since USING reads the row that all of them began with.

mod column;
mod constraint;
mod identity;
mod rewrite;

use sqlparser::ast;

pub use constraint::duplicates;

use super::names::display;
use super::remove::kind_word;
use super::rename::{StoredName, sequence_text};
use super::{DdlRun, Job, JobError};
use crate::catalog::descriptor::*;
use crate::catalog::{partition, row_ttl};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AlterAction, ColumnChange, RelationWord, Rule, TriggerFiring, TriggerSelection};

/// When PostgreSQL carries out an action of ALTER TABLE: what is dropped makes room first, and constraints come after the columns that they are on. If a USING
/// `reads` the old row, its columns stay until then.
pub fn pass(action: &AlterAction, reads: bool) -> u8 {
    use ColumnChange as C;
    match action {
        AlterAction::DropColumn { .. } if reads => 2,
        AlterAction::DropColumn { .. } | AlterAction::DropConstraint { .. } => 0,
        AlterAction::AlterColumn { change, .. } => match change {
            C::Default(None) | C::NotNull(false) | C::DropIdentity { .. } | C::DropExpression { .. } => 0,
            C::Type { .. } => 1,
            C::SetExpression(_) => 3,
            C::NotNull(true) => 4,
            C::Default(_) | C::AddIdentity { .. } => 6,
            _ => 7,
        },
        AlterAction::AddColumn { .. } => 3,
        AlterAction::AddConstraint(constraint) => match constraint.rule {
            Rule::NotNull { .. } => 4,
            Rule::Check(_) | Rule::UnenforcedCheck(_) => 6,
            Rule::Foreign(_) | Rule::ForeignWith(..) => 7,
            _ => 5,
        },
        _ => 7,
    }
}

impl DdlRun<'_> {
    pub(super) async fn alter_relation(
        &mut self,
        word: RelationWord,
        if_exists: bool,
        only: bool,
        name: &ast::ObjectName,
        actions: &[AlterAction],
    ) -> Result<()> {
        self.only = only;
        let Some(id) = self.find(name)? else {
            let message = format!("relation \"{}\" does not exist", display(name));
            if if_exists {
                self.skipped = true;
                self.notice(SqlState::UNDEFINED_TABLE, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
        };
        let last = self.split_name(name)?.1;
        let relation = self.current(id)?;
        if relation.name != last {
            return match relation.partition {
                Some(_) => self.alter_partition_index(id, &last, actions),
                None => Box::pin(self.alter_index(id, &last, actions)).await,
            };
        }
        let actual = kind_word(&relation);
        let wanted = match word {
            RelationWord::Table => actual,
            // As in PostgreSQL, for old programs.
            RelationWord::Index if matches!(actions, [AlterAction::RenameTo(_)]) => actual,
            RelationWord::Index => "index",
            RelationWord::View => "view",
            RelationWord::MaterializedView => "materialized view",
            RelationWord::Sequence => "sequence",
        };
        if wanted != actual {
            let article = if wanted == "index" { "an" } else { "a" };
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{last}\" is not {article} {wanted}")));
        }
        actions.iter().try_for_each(|action| self.must_own_heirs(id, action))?;
        match actions {
            [action] => self.alter(id, action).await?,
            together => self.alter_types(id, together).await?,
        }
        self.settle_partitions(id).await
    }

    /// Several columns get new types at once. Other actions come one by one.
    async fn alter_types(&mut self, id: Oid, actions: &[AlterAction]) -> Result<()> {
        let mut changes = vec![];
        for action in actions {
            if let AlterAction::AlterColumn { name, change: change @ ColumnChange::Type { .. } } = action {
                if self.is_to_alter(id, action).await? {
                    changes.push((name.as_str(), change));
                }
            } else {
                self.alter(id, action).await?;
            }
        }
        if changes.is_empty() {
            return Ok(());
        }
        let heirs = if self.only { vec![] } else { self.heirs_below(id) };
        for table in std::iter::once(id).chain(heirs) {
            self.change_types(self.current(table)?, &changes).await?;
        }
        Ok(())
    }

    async fn alter_index(&mut self, table: Oid, name: &str, actions: &[AlterAction]) -> Result<()> {
        for action in actions {
            let mut relation = self.current(table)?;
            let new_name = match action {
                AlterAction::RenameTo(to) => {
                    self.must_be_free(relation.schema, to)?;
                    if relation.table().is_some_and(|t| t.all_indexes().any(|index| index.name == name && index.constraint.is_some())) {
                        super::constraint::constraint_name_must_be_free(&relation, to)?;
                    }
                    to.clone()
                }
                _ => name.to_owned(),
            };
            let RelationKind::Table(t) = &mut relation.kind else { return Err(SqlError::internal("an index of no table")) };
            let Some(index) = std::iter::once(&mut t.primary).chain(&mut t.indexes).find(|i| i.name == name) else {
                return Err(SqlError::internal("the index vanished"));
            };
            match action {
                AlterAction::RenameTo(_) => index.name = new_name,
                AlterAction::SetParameters(with) => {
                    let method = index.method.clone();
                    let options = self.storage_options(with, Some(method.as_deref().unwrap_or("btree")))?;
                    set_options(&mut index.options, options);
                }
                AlterAction::ResetParameters(names) => index.options.retain(|(name, _)| !names.contains(name)),
                AlterAction::AttachIndex(other) => {
                    let oid = index.oid;
                    self.attach_index(table, oid, name, other)?;
                    continue;
                }
                AlterAction::Harmless(advice) => {
                    self.advise_index(table, name, advice)?;
                    continue;
                }
                _ => return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table"))),
            }
            self.store_altered_index(relation).await?;
        }
        Ok(())
    }

    /// The relation as changed so far.
    pub(crate) fn current(&self, id: Oid) -> Result<RelationDescriptor> {
        let relation = self.catalog().relations.get(&id).ok_or_else(|| SqlError::internal("the relation vanished"))?;
        let mut relation = relation.as_ref().clone();
        partition::unlead(&mut relation);
        Ok(relation)
    }

    /// Whether the action is still to be carried out; an error if it is none for this relation.
    async fn is_to_alter(&mut self, id: Oid, action: &AlterAction) -> Result<bool> {
        self.refuse_on_others(id, action)?;
        self.refuse_on_typed(id, action)?;
        self.refuse_partial_identity(id, action)?;
        if self.alter_partition(id, action).await? {
            return Ok(false);
        }
        self.refuse_only(id, action)?;
        self.refuse_of_inherited(id, action)?;
        Ok(true)
    }

    pub(super) async fn alter(&mut self, id: Oid, action: &AlterAction) -> Result<()> {
        if Box::pin(self.alter_not_null(id, action)).await? {
            return Ok(());
        }
        if self.is_to_alter(id, action).await? { self.alter_with_heirs(id, action).await } else { Ok(()) }
    }

    /// Changes a column of a typed table together with the attribute of its type.
    pub(super) async fn alter_typed_table(&mut self, id: Oid, action: &AlterAction) -> Result<()> {
        self.rights().own(&self.current(id)?)?;
        self.must_own_heirs(id, action)?;
        if !self.alter_partition(id, action).await? {
            self.alter_with_heirs(id, action).await?;
        }
        self.settle_partitions(id).await
    }

    /// What is done to a table is done to those that inherit from it.
    async fn alter_with_heirs(&mut self, id: Oid, action: &AlterAction) -> Result<()> {
        let before = self.current(id)?;
        self.alter_one(id, action).await?;
        if self.only {
            self.leave_to_heirs(&before, action)?;
        }
        for action in self.for_heirs(&before, action)? {
            self.alter_heirs(id, &action).await?;
        }
        Ok(())
    }

    async fn alter_heirs(&mut self, id: Oid, action: &AlterAction) -> Result<()> {
        if let Some(heirs) = self.heirs_at_once(id, action)? {
            for heir in heirs {
                self.alter_one(heir, action).await?;
            }
            return Ok(());
        }
        for heir in self.heirs_of(id) {
            if self.heir_follows(heir, action)? {
                Box::pin(self.alter_with_heirs(heir, action)).await?;
            }
        }
        Ok(())
    }

    async fn alter_one(&mut self, id: Oid, action: &AlterAction) -> Result<()> {
        match action {
            AlterAction::AddColumn { if_not_exists, column } => {
                let before = self.catalog().clone();
                self.alter_add_column(id, *if_not_exists, column).await?;
                self.conform_to_type(before, crate::types::DataType(id)).await
            }
            AlterAction::DropColumn { if_exists, name, cascade } => {
                let before = self.catalog().clone();
                self.drop_columns(id, std::slice::from_ref(name), *if_exists, *cascade).await?;
                self.conform_to_type(before, crate::types::DataType(id)).await
            }
            AlterAction::AlterColumn { name, change } => {
                self.alter_column(id, name, change).await?;
                if matches!(change, ColumnChange::Default(_)) && !self.only { self.spread_default(id, name) } else { Ok(()) }
            }
            AlterAction::AddConstraint(constraint) => {
                self.add_constraint(id, constraint).await?;
                self.spread_key(id, constraint).await
            }
            AlterAction::DropConstraint { if_exists, name, cascade } => self.drop_constraint(id, name, *if_exists, *cascade).await,
            AlterAction::Inherit(parent) => {
                self.refuse_transition_triggers(&self.current(id)?, "an inheritance child", "in inheritance hierarchies")?;
                self.start_inheriting(id, parent)
            }
            AlterAction::NoInherit(parent) => self.stop_inheriting(id, parent),
            AlterAction::ValidateConstraint(name) => self.validate_constraint(id, name),
            AlterAction::AlterConstraint { name, deferrable, initially_deferred } => {
                self.alter_constraint(id, name, *deferrable, *initially_deferred)
            }
            AlterAction::AlterConstraintOptions { name, timing, enforced, inherit } => {
                self.set_enforced(id, name, enforced.filter(|_| inherit.is_none()))?;
                timing.map_or(Ok(()), |(deferrable, deferred)| self.alter_constraint(id, name, deferrable, deferred))
            }
            AlterAction::RenameColumn { from, to } => self.rename_column(id, from, to),
            AlterAction::RenameConstraint { from, to } => self.rename_constraint(id, from, to),
            AlterAction::RenameTo(to) => {
                let schema = self.current(id)?.schema;
                self.move_relation(id, schema, to.clone())
            }
            AlterAction::SetSchema(schema) => self.set_schema(id, schema),
            AlterAction::SetLocality(clause) => self.set_locality(id, Some(clause)).await,
            AlterAction::OwnerTo(owner) => self.set_relation_owner(id, owner),
            AlterAction::SetParameters(with) => self.set_parameters(id, with).await,
            AlterAction::ResetParameters(names) if names.iter().any(|name| name == crate::catalog::locality::parameters::KIND) => {
                Box::pin(self.reset_locality(id, names)).await
            }
            AlterAction::ResetParameters(names) => {
                let mut relation = self.current(id)?;
                let ends_ttl = names.iter().any(|name| name == row_ttl::ENABLED);
                relation.options.retain(|(name, _)| !(names.contains(name) || ends_ttl && row_ttl::is_parameter(name)));
                Box::pin(self.store_parameters(relation)).await
            }
            AlterAction::SetLogged(logged) => {
                self.may_set_logged(id, *logged)?;
                self.set_unlogged(id, !logged)?;
                if matches!(self.current(id)?.kind, RelationKind::Sequence(_)) {
                    self.no_effect(if *logged { "SET LOGGED" } else { "SET UNLOGGED" });
                } else if !logged {
                    self.notice_unlogged_table();
                }
                Ok(())
            }
            AlterAction::TriggerFiring { triggers, firing } => self.set_trigger_firing(id, triggers, *firing),
            AlterAction::RowSecurity { force, on } => self.set_row_security(id, *force, *on),
            AlterAction::AttachPartition { name, bound } => self.attach_partition(id, name, bound),
            AlterAction::DetachPartition { name, how } => self.detach_partition(id, name, *how).await,
            AlterAction::AttachIndex(name) => {
                Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not an index", display(name))))
            }
            AlterAction::Harmless(advice) => self.advise(id, advice),
        }
    }

    /// What PostgreSQL says of a table's action on something else.
    fn refuse_on_others(&self, id: Oid, action: &AlterAction) -> Result<()> {
        let relation = self.current(id)?;
        let (kind, materialized) = (kind_word(&relation), relation.materialized.is_some());
        if kind == "table" {
            return Ok(());
        }
        let action = match action {
            AlterAction::AddColumn { .. } => "ADD COLUMN",
            AlterAction::DropColumn { .. } => "DROP COLUMN",
            AlterAction::TriggerFiring { triggers, firing } => firing_words(triggers, *firing),
            AlterAction::AddConstraint(_) => "ADD CONSTRAINT",
            AlterAction::DropConstraint { .. } => "DROP CONSTRAINT",
            AlterAction::ValidateConstraint(_) => "VALIDATE CONSTRAINT",
            AlterAction::AlterColumn { change, .. } => match change {
                ColumnChange::NotNull(true) => "ALTER COLUMN ... SET NOT NULL",
                ColumnChange::NotNull(false) => "ALTER COLUMN ... DROP NOT NULL",
                ColumnChange::Type { .. } => "ALTER COLUMN ... TYPE",
                ColumnChange::Default(_) if materialized => "ALTER COLUMN ... SET DEFAULT",
                _ => return Ok(()),
            },
            _ => return Ok(()),
        };
        let message = format!("ALTER action {action} cannot be performed on relation \"{}\"", relation.name);
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).detail(format!("This operation is not supported for {kind}s.")))
    }

    fn set_schema(&mut self, id: Oid, schema: &str) -> Result<()> {
        let schema = self.schema_oid(schema)?;
        let relation = self.current(id)?;
        if relation.schema == schema {
            return Ok(());
        }
        if let RelationKind::Sequence(SequenceDescriptor { owned_by: Some((table, _)), .. }) = &relation.kind {
            let table = self.current(*table)?.name;
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot move an owned sequence into another schema")
                .detail(format!("Sequence \"{}\" is linked to table \"{table}\".", relation.name)));
        }
        // As in PostgreSQL, a column's own sequence moves with its table.
        let owned = self.sequences_owned_by(id);
        for moved in std::iter::once(id).chain(owned) {
            let name = self.current(moved)?.name;
            self.move_relation(moved, schema, name)?;
        }
        Ok(())
    }

    /// Gives a relation another schema or name. What is stored as text and names it follows.
    fn move_relation(&mut self, id: Oid, schema: Oid, name: String) -> Result<()> {
        let mut relation = self.current(id)?;
        if schema != relation.schema && self.owner_of_name(schema, &name).is_some() {
            let message = format!("relation \"{name}\" already exists in schema \"{}\"", self.schema_name(schema));
            return Err(SqlError::new(SqlState::DUPLICATE_TABLE, message));
        }
        self.must_be_free(schema, &name)?;
        if !matches!(relation.kind, RelationKind::Sequence(_)) {
            self.row_type_must_be_free(schema, &name)?;
        }
        if schema != relation.schema
            && let RelationKind::Table(table) = &mut relation.kind
        {
            for index in &table.indexes {
                self.must_be_free(schema, &index.name)?;
            }
            if table.primary.constraint.is_some() {
                self.must_be_free(schema, &table.primary.name)?;
            } else {
                // The index of a hidden key has no name of a user.
                table.primary.name = self.choose_name(schema, &name, "", "rowid_key", &[]);
            }
        }
        let old = (self.stored_name(&relation), sequence_text(&self.qualified(&relation)));
        (relation.schema, relation.name) = (schema, name);
        let new = (self.stored_name(&relation), sequence_text(&self.qualified(&relation)));
        self.changes.put_relation(relation);
        self.retarget_queries(id, &old.0, &new.0)?;
        self.retarget_defaults(&old.1, &new.1);
        Ok(())
    }

    fn stored_name(&self, relation: &RelationDescriptor) -> StoredName {
        StoredName { schema: self.schema_name(relation.schema), name: relation.name.clone() }
    }

    async fn set_parameters(&mut self, id: Oid, with: &[(String, String)]) -> Result<()> {
        let mut relation = self.current(id)?;
        let options = match relation.kind {
            RelationKind::View(_) if relation.partition.is_none() => super::view::view_options(with)?,
            _ => self.storage_options(with, None)?,
        };
        if options.iter().any(|(name, _)| name == row_ttl::EXPRESSION) {
            relation.ttl_expression = None;
        }
        set_options(&mut relation.options, options);
        Box::pin(self.store_parameters(relation)).await
    }

    pub(super) fn check_rows(&self, relation: &RelationDescriptor, check: &CheckDescriptor) -> Job {
        Job::MustBeEmpty {
            query: format!("SELECT 1 FROM {} WHERE NOT ({})", self.own_rows(relation), check.expression),
            error: Box::new(JobError {
                code: SqlState::CHECK_VIOLATION,
                message: format!("check constraint \"{}\" of relation \"{}\" is violated by some row", check.name, relation.name),
                detail: None,
                table: relation.id,
                constraint: Some(check.name.clone()),
                column: None,
            }),
        }
    }

    /// The work that finds a row with NULL in a column.
    pub(in crate::ddl) fn not_null_rows(&self, relation: &RelationDescriptor, column: &str) -> Job {
        Job::MustBeEmpty {
            query: format!("SELECT 1 FROM {} WHERE {} IS NULL", self.own_rows(relation), super::names::quote(column)),
            error: Box::new(JobError {
                code: SqlState::NOT_NULL_VIOLATION,
                message: format!("column \"{column}\" of relation \"{}\" contains null values", relation.name),
                detail: None,
                table: relation.id,
                constraint: None,
                column: Some(column.to_owned()),
            }),
        }
    }
}

fn firing_words(triggers: &TriggerSelection, firing: TriggerFiring) -> &'static str {
    match (firing, triggers) {
        (TriggerFiring::Replica, _) => "ENABLE REPLICA TRIGGER",
        (TriggerFiring::Always, _) => "ENABLE ALWAYS TRIGGER",
        (TriggerFiring::Origin, TriggerSelection::Named(_)) => "ENABLE TRIGGER",
        (TriggerFiring::Origin, TriggerSelection::User) => "ENABLE TRIGGER USER",
        (TriggerFiring::Origin, TriggerSelection::All) => "ENABLE TRIGGER ALL",
        (TriggerFiring::Disabled, TriggerSelection::Named(_)) => "DISABLE TRIGGER",
        (TriggerFiring::Disabled, TriggerSelection::User) => "DISABLE TRIGGER USER",
        (TriggerFiring::Disabled, TriggerSelection::All) => "DISABLE TRIGGER ALL",
    }
}

/// Replaces options of the same names, and adds the others.
fn set_options(options: &mut Vec<StorageOption>, new: Vec<StorageOption>) {
    options.retain(|(name, _)| !new.iter().any(|(other, _)| other == name));
    options.extend(new);
}

pub(super) fn not_a_table(name: &str) -> SqlError {
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table"))
}
