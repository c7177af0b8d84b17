//! ADD, DROP, VALIDATE and ALTER CONSTRAINT.

use super::not_a_table;
use crate::catalog::descriptor::*;
use crate::ddl::constraint::undefined_constraint;
use crate::ddl::index::discard;
use crate::ddl::inherit::{no_private_check, note_private};
use crate::ddl::names::quote;
use crate::ddl::{DdlRun, Job, JobError, VALUES};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ConstraintDefinition, KeyDefinition, Rule};
use crate::types::release::Release;

impl DdlRun<'_> {
    pub(super) async fn add_constraint(&mut self, id: Oid, constraint: &ConstraintDefinition) -> Result<()> {
        let mut relation = self.current(id)?;
        match &constraint.rule {
            Rule::Key(key) if key.primary && constraint.deferrable != Some(true) => self.change_primary(relation, constraint, key).await,
            Rule::Key(key) => {
                let frozen = relation.clone();
                let index = self.add_key(&mut relation, constraint, key).await?;
                if key.primary {
                    self.jobs.extend(key.columns.iter().map(|column| self.not_null_rows(&frozen, column)).collect::<Vec<_>>());
                }
                self.hide_until_filled(&mut relation, index);
                self.changes.put_relation(relation.clone());
                if constraint.deferrable == Some(true) {
                    // Filling its index finds no duplicates: they are allowed there for a while.
                    self.jobs.extend(self.duplicate_rows(&relation, index));
                }
                Ok(())
            }
            Rule::Exclude(exclusion) => {
                let index = self.add_exclusion(&mut relation, constraint, exclusion).await?;
                self.hide_until_filled(&mut relation, index);
                self.changes.put_relation(relation);
                self.jobs.push(Job::CheckExclusion { table: id, index });
                Ok(())
            }
            Rule::UsingIndex { primary, index } => self.constraint_of_index(relation, constraint, *primary, index).await,
            Rule::TemporalKey(key) => self.alter_add_temporal_key(relation, constraint, key).await,
            Rule::NotNull { .. } => Err(not_a_table(&relation.name)),
            Rule::Check(_) | Rule::UnenforcedCheck(_) if constraint.no_inherit && relation.partitioned.is_some() => {
                Err(no_private_check(&relation))
            }
            Rule::Check(expr) | Rule::UnenforcedCheck(expr) => {
                if self.add_inherited_check(id, constraint)? {
                    return Ok(());
                }
                self.add_declared_check(&mut relation, constraint, expr, !constraint.not_valid).await?;
                note_private(&mut relation, constraint);
                self.changes.put_relation(relation.clone());
                let Some(check) = relation.table().and_then(|t| t.checks.last()) else { return Ok(()) };
                if check.validated {
                    self.jobs.push(self.check_rows(&relation, check));
                }
                self.absorb_checks_below(&relation, check)
            }
            Rule::Foreign(key) | Rule::ForeignWith(key, _) => self.add_foreign_key(id, constraint, key, true).await,
        }
    }

    /// The work that finds two rows with one key.
    fn duplicate_rows(&self, relation: &RelationDescriptor, index: u32) -> Option<Job> {
        duplicates(&self.own_rows(relation), relation, index)
    }

    /// A new primary key moves every row to a new key: the table is filled anew beside itself, then takes over the copy's storage.
    async fn change_primary(
        &mut self,
        mut relation: RelationDescriptor,
        constraint: &ConstraintDefinition,
        key: &KeyDefinition,
    ) -> Result<()> {
        let original = relation.clone();
        self.add_key(&mut relation, constraint, key).await?;
        for column in &key.columns {
            self.jobs.push(self.not_null_rows(&original, column));
        }
        if let RelationKind::Table(t) = &mut relation.kind {
            t.columns.retain(|c| c.has_name() || c.index_expression || c.id == PARTITION_NUMBER);
        }
        self.rewrite(&original, relation, &[]).await
    }

    /// `ADD [CONSTRAINT name] UNIQUE | PRIMARY KEY USING INDEX index`: the index becomes the constraint's, under its name.
    async fn constraint_of_index(
        &mut self,
        mut relation: RelationDescriptor,
        constraint: &ConstraintDefinition,
        primary: bool,
        name: &str,
    ) -> Result<()> {
        let table_name = relation.name.clone();
        let schema = relation.schema;
        let oid = self.store.allocate_oid().await?;
        let Some(table) = relation.table() else { return Err(not_a_table(&table_name)) };
        let Some(index) = table.indexes.iter().find(|i| i.name == name).cloned() else {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist")));
        };
        refuse_index(&index, table)?;
        if primary && index.nulls_not_distinct && Release::is_18() {
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, "primary keys cannot use NULLS NOT DISTINCT indexes"));
        }
        let new_name = constraint.name.clone().unwrap_or_else(|| name.to_owned());
        if new_name != name {
            self.must_be_free(schema, &new_name)?;
        }
        super::super::constraint::constraint_name_must_be_free(&relation, &new_name)?;
        if new_name != name {
            let message = format!("ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"{name}\" to \"{new_name}\"");
            self.notice(SqlState::SUCCESS, message);
        }
        if constraint.deferrable == Some(true) {
            return Err(SqlError::unsupported("a DEFERRABLE constraint USING INDEX"));
        }
        if primary {
            // The primary key holds the rows: it takes the index's name and columns, and the index is not needed any more.
            let columns = index.keys.iter().filter_map(|k| table.column(k.column)).map(|c| c.name.clone()).collect();
            let include = index.include.iter().filter_map(|id| table.column(*id)).map(|c| c.name.clone()).collect();
            let key =
                KeyDefinition { primary, columns, include, with: crate::ddl::sharding::parameters_of(&index), ..KeyDefinition::default() };
            if let RelationKind::Table(table) = &mut relation.kind {
                table.indexes.retain(|i| i.id != index.id);
                self.changes.discard_index(table.storage_id, index.id);
            }
            self.changes.put_relation(relation.clone());
            let named = ConstraintDefinition { name: Some(new_name), ..constraint.clone() };
            return self.change_primary(relation, &named, &key).await;
        }
        if let RelationKind::Table(table) = &mut relation.kind
            && let Some(index) = table.indexes.iter_mut().find(|i| i.name == name)
        {
            (index.name, index.constraint) = (new_name, Some(ConstraintKind::Unique(oid)));
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    pub(in crate::ddl) async fn drop_constraint(&mut self, id: Oid, name: &str, if_exists: bool, cascade: bool) -> Result<()> {
        let old = self.current(id)?;
        let mut relation = old.clone();
        let table_name = relation.name.clone();
        let what = format!("constraint {name} on table {}", self.shown(&old));
        if let Some(trigger) = old.triggers.list.iter().find(|trigger| trigger.constraint.as_ref().is_some_and(|own| own.name == name)) {
            let trigger = self.trigger_shown(&old, &trigger.name);
            let message = format!("cannot drop {what} because {trigger} requires it");
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).hint(format!("You can drop {trigger} instead.")));
        }
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&table_name)) };
        let of_primary = table.primary.name == name && table.primary.constraint.is_some();
        let index = table.all_indexes().find(|i| i.name == name && i.constraint.is_some()).cloned();
        if let Some(index) = index {
            let columns: Vec<u32> = index.keys.iter().map(|k| k.column).collect();
            if !of_primary {
                discard(self.changes, table.storage_id, &index);
                table.indexes.retain(|i| i.id != index.id);
            }
            for other in table.referenced_by.clone() {
                self.drop_key_references(other, id, index.oid, &columns, cascade, &what)?;
            }
            if of_primary || matches!(index.constraint, Some(ConstraintKind::Primary(_))) {
                self.drop_primary_viewers(&old, cascade, &what)?;
            }
            if of_primary {
                let now = self.current(id)?;
                return self.without_primary(&now, relation).await;
            }
        } else if let Some(at) = table.checks.iter().position(|c| c.name == name) {
            relation.check_options.remove(&table.checks.remove(at).oid);
        } else if let Some(key) = table.foreign_keys.iter().find(|f| f.name == name).cloned() {
            table.foreign_keys.retain(|f| f.name != name);
            if !table.foreign_keys.iter().any(|f| f.referenced_table == key.referenced_table) {
                self.changes.put_relation(relation);
                self.forget_reference(key.referenced_table, id);
                return Ok(());
            }
        } else if if_exists {
            self.notice(SqlState::UNDEFINED_OBJECT, format!("constraint \"{name}\" of relation \"{table_name}\" does not exist, skipping"));
            return Ok(());
        } else {
            return Err(undefined_constraint(name, &table_name));
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    pub(in crate::ddl) fn validate_constraint(&mut self, id: Oid, name: &str) -> Result<()> {
        let mut relation = self.current(id)?;
        let frozen = relation.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&frozen.name)) };
        if crate::catalog::constraint::constraints(table).any(|own| own.name() == name && !frozen.is_enforced(own.oid())) {
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "cannot validate NOT ENFORCED constraint"));
        }
        let jobs: Vec<Job>;
        if let Some(check) = table.checks.iter_mut().find(|c| c.name == name) {
            jobs = (!check.validated).then(|| self.check_rows(&frozen, check)).into_iter().collect();
            check.validated = true;
        } else if let Some(key) = table.foreign_keys.iter_mut().find(|f| f.name == name) {
            let target = self.current(key.referenced_table)?;
            jobs = match (frozen.table(), target.table()) {
                (Some(own), Some(other)) if !key.validated => self.foreign_key_checks(&frozen, own, &target, other, key),
                _ => vec![],
            };
            key.validated = true;
        } else if table.all_indexes().any(|i| i.name == name && i.constraint.is_some()) {
            let message = format!("constraint \"{name}\" of relation \"{}\" is not a foreign key or check constraint", frozen.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        } else {
            return Err(undefined_constraint(name, &frozen.name));
        }
        self.jobs.extend(jobs);
        self.changes.put_relation(relation);
        Ok(())
    }

    /// `ALTER CONSTRAINT … [NOT] ENFORCED`. A foreign key that is enforced again is validated.
    pub(in crate::ddl) fn set_enforced(&mut self, id: Oid, name: &str, enforced: Option<bool>) -> Result<()> {
        let mut relation = self.current(id)?;
        let (table_name, others) = (relation.name.clone(), super::super::constraint::constraint_names(&relation));
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&table_name)) };
        let Some((key, enforced)) = table.foreign_keys.iter_mut().find(|key| key.name == name).zip(enforced) else {
            let message = match enforced {
                _ if !others.iter().any(|other| other == name) => return Err(undefined_constraint(name, &table_name)),
                Some(_) => format!("cannot alter enforceability of constraint \"{name}\" of relation \"{table_name}\""),
                None => format!("constraint \"{name}\" of relation \"{table_name}\" is not a not-null constraint"),
            };
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        let options = relation.key_options.entry(key.oid).or_default();
        if options.not_enforced != enforced {
            return Ok(());
        }
        (options.not_enforced, key.validated) = (!enforced, false);
        self.changes.put_relation(relation);
        if enforced { self.validate_constraint(id, name) } else { Ok(()) }
    }

    pub(in crate::ddl) fn alter_constraint(&mut self, id: Oid, name: &str, deferrable: bool, initially_deferred: bool) -> Result<()> {
        let mut relation = self.current(id)?;
        let table_name = relation.name.clone();
        let others: Vec<String> = super::super::constraint::constraint_names(&relation);
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&table_name)) };
        let Some(key) = table.foreign_keys.iter_mut().find(|f| f.name == name) else {
            if others.iter().any(|other| other == name) {
                let message = format!("constraint \"{name}\" of relation \"{table_name}\" is not a foreign key constraint");
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            return Err(undefined_constraint(name, &table_name));
        };
        (key.deferrable, key.initially_deferred) = (deferrable, initially_deferred);
        self.changes.put_relation(relation);
        Ok(())
    }
}

/// What keeps an index from becoming a constraint.
fn refuse_index(index: &IndexDescriptor, table: &TableDescriptor) -> Result<()> {
    let name = &index.name;
    if index.constraint.is_some() {
        let message = format!("index \"{name}\" is already associated with a constraint");
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    let expression = index.keys.iter().any(|k| table.column(k.column).is_some_and(|c| c.index_expression));
    let sorted = index.keys.iter().any(|k| k.descending || k.nulls_first) || !index.classes.is_empty();
    let problem = match () {
        () if !index.unique => format!("\"{name}\" is not a unique index"),
        () if expression => format!("index \"{name}\" contains expressions"),
        () if index.predicate.is_some() => format!("\"{name}\" is a partial index"),
        () if sorted => format!("index \"{name}\" column number 1 does not have default sorting behavior"),
        () => return Ok(()),
    };
    let detail = "Cannot create a primary key or unique constraint using such an index.";
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, problem).detail(detail))
}

/// The same for rows that are read `from` somewhere.
pub fn duplicates(from: &str, relation: &RelationDescriptor, index: u32) -> Option<Job> {
    let table = relation.table()?;
    let index = table.all_indexes().find(|i| i.id == index)?;
    let columns: Vec<&ColumnDescriptor> = index.declared().iter().filter_map(|k| table.column(k.column)).collect();
    let keys: Vec<String> = columns
        .iter()
        .map(|c| match &c.generated {
            Some(expression) if c.index_expression => format!("({expression})"),
            _ => quote(&c.name),
        })
        .collect();
    let shown: Vec<String> = keys.iter().map(|key| format!("{key}::text")).collect();
    let mut conditions: Vec<String> = index.predicate.iter().map(|predicate| format!("({predicate})")).collect();
    if !index.nulls_not_distinct {
        conditions.extend(keys.iter().map(|key| format!("{key} IS NOT NULL")));
    }
    let condition = if conditions.is_empty() { String::new() } else { format!(" WHERE {}", conditions.join(" AND ")) };
    let names: Vec<&str> = columns.iter().map(|c| c.shown_name()).collect();
    Some(Job::MustBeEmpty {
        query: format!("SELECT {} FROM {from}{condition} GROUP BY {} HAVING count(*) > 1 LIMIT 1", shown.join(", "), keys.join(", ")),
        error: Box::new(JobError {
            code: SqlState::UNIQUE_VIOLATION,
            message: format!("could not create unique index \"{}\"", index.name),
            detail: Some(format!("Key ({})=({VALUES}) is duplicated.", names.join(", "))),
            table: relation.id,
            constraint: Some(index.name.clone()),
            column: None,
        }),
    })
}
