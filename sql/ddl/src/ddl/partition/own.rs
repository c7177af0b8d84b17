//! ALTER TABLE of a partition: what is its own, and what PostgreSQL says where something is its table's.

use sqlparser::ast;

use crate::catalog::constraint::constraints;
use crate::catalog::descriptor::*;
use crate::catalog::partition::as_table;
use crate::ddl::DdlRun;
use crate::ddl::constraint::{undefined_column, undefined_constraint};
use crate::ddl::inherit::no_private_check;
use crate::ddl::names::display;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AlterAction, ColumnChange, ConstraintDefinition, Rule};

impl DdlRun<'_> {
    /// Carries out an action on a partition. `false`: it is the same as for any table.
    pub(in crate::ddl) async fn alter_partition(&mut self, id: Oid, action: &AlterAction) -> Result<bool> {
        let partition = self.current(id)?;
        let RelationKind::View(own) = &partition.kind else { return Ok(false) };
        if partition.partition.is_none() {
            return Ok(false);
        }
        if self.alter_own_foreign_key(&partition, action).await? {
            return Ok(true);
        }
        let inherited = |verb: &str, what: &str, name: &str| {
            let message = format!("cannot {verb} inherited {what} \"{name}\"");
            Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message))
        };
        let known = |name: &str| own.columns.iter().any(|c| c.name == name);
        match action {
            AlterAction::AddColumn { .. } => {
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "cannot add column to a partition"));
            }
            AlterAction::DropColumn { name, if_exists, .. } if known(name) || !if_exists => {
                return if known(name) { inherited("drop", "column", name) } else { Err(undefined_column(name, &partition.name)) };
            }
            AlterAction::DropColumn { name, .. } => {
                let message = format!("column \"{name}\" of relation \"{}\" does not exist, skipping", partition.name);
                self.notice(SqlState::UNDEFINED_COLUMN, message);
            }
            AlterAction::RenameColumn { from, .. } if known(from) => return inherited("rename", "column", from),
            AlterAction::AlterColumn { name, change } if known(name) => return self.alter_own_column(&partition, name, change),
            AlterAction::AlterColumn { name, .. } => return Err(undefined_column(name, &partition.name)),
            AlterAction::AddConstraint(constraint) => self.add_own_constraint(&partition, constraint).await?,
            AlterAction::DropConstraint { if_exists, name, cascade } => self.drop_own_constraint(&partition, name, *if_exists, *cascade)?,
            AlterAction::RenameConstraint { from, to } => self.rename_own_constraint(&partition, from, to)?,
            // The constraints of a partition are looked at as they are added.
            AlterAction::ValidateConstraint(name) => {
                let shown = self.as_table(&partition)?;
                let table = shown.table().ok_or_else(|| SqlError::internal("a partition of no table"))?;
                if !constraints(table).any(|c| c.name() == name) {
                    return Err(undefined_constraint(name, &partition.name));
                }
                if let Some(check) = table.checks.iter().find(|c| c.name == *name && !c.validated && shown.is_enforced(c.oid)) {
                    self.jobs.push(self.check_rows(&partition, check));
                    self.change_part(&partition, |part| {
                        part.checks.iter_mut().filter(|c| c.name == *name).for_each(|c| c.validated = true);
                    })?;
                }
            }
            AlterAction::AlterConstraint { name, .. } | AlterAction::AlterConstraintOptions { name, .. } => {
                let message = format!("cannot alter constraint \"{name}\" on relation \"{}\"", partition.name);
                return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                    .hint("You may alter the constraint it derives from instead."));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// What is not done to a partitioned table, or not to it ONLY.
    pub(in crate::ddl) fn refuse_only(&self, id: Oid, action: &AlterAction) -> Result<()> {
        let Some(relation) = self.catalog().relations.get(&id) else { return Ok(()) };
        let Some(partitioned) = &relation.partitioned else { return Ok(()) };
        let unsupported = |message: String| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        if let AlterAction::AddConstraint(constraint) = action {
            match &constraint.rule {
                Rule::UsingIndex { .. } => {
                    return unsupported("ALTER TABLE / ADD CONSTRAINT USING INDEX is not supported on partitioned tables".into());
                }
                Rule::Foreign(key) | Rule::ForeignWith(key, _) if self.only => {
                    let (name, target) = (&relation.name, display(&key.target));
                    return unsupported(format!(
                        "cannot use ONLY for foreign key on partitioned table \"{name}\" referencing relation \"{target}\""
                    ));
                }
                _ => {}
            }
        }
        if !self.only || partitioned.division.parts.is_empty() {
            return Ok(());
        }
        let message = match action {
            AlterAction::AddColumn { .. } => "column must be added to child tables too".into(),
            AlterAction::DropColumn { .. } => "cannot drop column from only the partitioned table when partitions exist".into(),
            AlterAction::AddConstraint(constraint) if matches!(constraint.rule, Rule::Check(_) | Rule::UnenforcedCheck(_)) => {
                "constraint must be added to child tables too".into()
            }
            AlterAction::AlterColumn { change: ColumnChange::NotNull(true), .. } => "constraint must be added to child tables too".into(),
            AlterAction::AlterColumn { change: ColumnChange::NotNull(false), .. } => {
                "cannot remove constraint from only the partitioned table when partitions exist".into()
            }
            AlterAction::DropConstraint { name, .. } if relation.table().is_some_and(|t| t.checks.iter().any(|c| c.name == *name)) => {
                "cannot remove constraint from only the partitioned table when partitions exist".into()
            }
            AlterAction::RenameColumn { from, .. } => format!("inherited column \"{from}\" must be renamed in child tables too"),
            AlterAction::AlterColumn { name, change: ColumnChange::Type { .. } } => {
                format!("type of inherited column \"{name}\" must be changed in child tables too")
            }
            _ => return Ok(()),
        };
        Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message))
    }

    /// A partition as it is shown.
    fn as_table(&self, partition: &RelationDescriptor) -> Result<RelationDescriptor> {
        let of = partition.partition.as_ref().ok_or_else(|| SqlError::internal("a partition that is none"))?;
        as_table(partition, &self.current(of.table)?).ok_or_else(|| SqlError::internal("a partition of no table"))
    }

    /// Changes what the table knows of a partition.
    pub(in crate::ddl) fn change_part(&mut self, partition: &RelationDescriptor, change: impl FnOnce(&mut Part)) -> Result<()> {
        let of = partition.partition.as_ref().ok_or_else(|| SqlError::internal("a partition that is none"))?;
        let mut table = self.current(of.table)?;
        let part = table.partitioned.as_mut().and_then(|p| p.division.part_mut(partition.id));
        change(part.ok_or_else(|| SqlError::internal("a partition that its table does not know"))?);
        self.changes.put_relation(table);
        Ok(())
    }

    fn alter_own_column(&mut self, partition: &RelationDescriptor, name: &str, change: &ColumnChange) -> Result<bool> {
        let shown = self.as_table(partition)?;
        let Some(column) = shown.table().and_then(|t| t.column_named(name)) else { return Err(undefined_column(name, &partition.name)) };
        let refuse = |message: String| Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        match change {
            ColumnChange::NotNull(true) if column.not_null => {}
            ColumnChange::NotNull(true) => {
                self.jobs.push(self.not_null_rows(partition, name));
                self.change_part(partition, |part| part.not_null.push(column.id))?;
            }
            ColumnChange::NotNull(false) if column.not_null => {
                let table = shown.table();
                let primary = table.and_then(|t| t.all_indexes().find(|i| matches!(i.constraint, Some(ConstraintKind::Primary(_)))));
                if primary.is_some_and(|i| i.declared().iter().any(|k| k.column == column.id)) {
                    return refuse(format!("column \"{name}\" is in a primary key"));
                }
                let mut own = false;
                self.change_part(partition, |part| {
                    own = part.not_null.contains(&column.id);
                    part.not_null.retain(|id| *id != column.id);
                })?;
                if !own {
                    return refuse(format!("column \"{name}\" is marked NOT NULL in parent table"));
                }
            }
            ColumnChange::NotNull(false) => {}
            ColumnChange::Type { .. } => return refuse(format!("cannot alter inherited column \"{name}\"")),
            ColumnChange::SetExpression(_) => return Err(SqlError::unsupported("a generation expression that only a partition has")),
            ColumnChange::DropExpression { .. } => return refuse("cannot drop generation expression from inherited column".into()),
            ColumnChange::AddIdentity { .. } | ColumnChange::SetIdentity { .. } | ColumnChange::DropIdentity { .. } => {
                return Err(SqlError::unsupported("an identity that only a partition has"));
            }
            ColumnChange::Statistics(target) => {
                self.set_statistics(partition.id, name, *target)?;
                // ANALYZE reads its rows with all others. The target is kept for dumps, and for after DETACH.
                self.no_effect("ALTER COLUMN … SET STATISTICS of a partition");
            }
            ColumnChange::Harmless(advice) => self.advise_column(partition.id, name, advice)?,
            ColumnChange::Default(_) if column.generated.is_some() => {
                let message = format!("column \"{name}\" of relation \"{}\" is a generated column", partition.name);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            // Its relation has it.
            ColumnChange::Default(_) => return Ok(false),
        }
        Ok(true)
    }

    async fn add_own_constraint(&mut self, partition: &RelationDescriptor, constraint: &ConstraintDefinition) -> Result<()> {
        match &constraint.rule {
            Rule::Key(key) if constraint.deferrable != Some(true) => self.key_of_partition(partition, constraint, key).await,
            Rule::Key(_) | Rule::TemporalKey(_) | Rule::Exclude(_) => Box::pin(self.checked_key_of_partition(partition, constraint)).await,
            Rule::NotNull { .. } => Err(SqlError::internal("a not-null constraint among the others")),
            Rule::Check(expr) | Rule::UnenforcedCheck(expr) => self.add_own_check(partition, constraint, expr).await,
            Rule::Foreign(key) | Rule::ForeignWith(key, _) => self.add_foreign_key(partition.id, constraint, key, true).await,
            Rule::UsingIndex { .. } => Err(SqlError::unsupported("a constraint USING INDEX that only a partition has")),
        }
    }

    async fn add_own_check(&mut self, partition: &RelationDescriptor, constraint: &ConstraintDefinition, expr: &ast::Expr) -> Result<()> {
        let mut shown = self.as_table(partition)?;
        if constraint.no_inherit && shown.partitioned.is_some() {
            return Err(no_private_check(&shown));
        }
        self.add_declared_check(&mut shown, constraint, expr, !constraint.not_valid).await?;
        let (Some(check), Some(of)) = (shown.table().and_then(|t| t.checks.last()), &partition.partition) else { return Ok(()) };
        if check.validated {
            self.jobs.push(self.check_rows(partition, check));
        }
        if constraint.no_inherit {
            let mut partition = partition.clone();
            partition.private_checks.push(check.oid);
            self.changes.put_relation(partition);
        }
        if let Some(options) = shown.check_options.get(&check.oid) {
            let mut table = self.current(of.table)?;
            table.check_options.insert(check.oid, *options);
            self.changes.put_relation(table);
        }
        self.absorb_checks_below(&shown, check)?;
        self.change_part(partition, |part| part.checks.push(check.clone()))
    }

    fn drop_own_constraint(&mut self, partition: &RelationDescriptor, name: &str, if_exists: bool, cascade: bool) -> Result<()> {
        let mut found = false;
        self.change_part(partition, |part| {
            let before = part.checks.len();
            part.checks.retain(|check| check.name != name);
            found = part.checks.len() < before;
        })?;
        let index = partition.partition.iter().flat_map(|of| &of.indexes);
        let index = index.filter(|(_, own)| own.constraint.is_some() && own.name == name).map(|(oid, _)| *oid).next();
        if found {
            return Ok(());
        }
        if let Some((index, of)) = index.zip(partition.partition.as_ref())
            && self.discard_own_index(partition, index)?
        {
            let what = format!("constraint {name} on table {}", self.shown(partition));
            return self.drop_keys_without_index(of.table, name, &what, cascade);
        }
        let shown = self.as_table(partition)?;
        if shown.table().is_some_and(|t| constraints(t).any(|c| c.name() == name)) {
            let message = format!("cannot drop inherited constraint \"{name}\" of relation \"{}\"", partition.name);
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        if !if_exists {
            return Err(undefined_constraint(name, &partition.name));
        }
        let message = format!("constraint \"{name}\" of relation \"{}\" does not exist, skipping", partition.name);
        self.notice(SqlState::UNDEFINED_OBJECT, message);
        Ok(())
    }

    fn rename_own_constraint(&mut self, partition: &RelationDescriptor, from: &str, to: &str) -> Result<()> {
        let is_key = partition.partition.iter().flat_map(|of| of.indexes.values()).any(|own| own.constraint.is_some() && own.name == from);
        if is_key {
            return self.alter_partition_index(partition.id, from, &[AlterAction::RenameTo(to.to_owned())]);
        }
        let mut found = false;
        self.change_part(partition, |part| {
            for check in part.checks.iter_mut().filter(|check| check.name == from) {
                to.clone_into(&mut check.name);
                found = true;
            }
        })?;
        if found {
            return Ok(());
        }
        let shown = self.as_table(partition)?;
        if shown.table().is_some_and(|t| constraints(t).any(|c| c.name() == from)) {
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, format!("cannot rename inherited constraint \"{from}\"")));
        }
        Err(undefined_constraint(from, &partition.name))
    }
}
