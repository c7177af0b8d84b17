//! Constraints, for CREATE TABLE and ALTER TABLE alike: primary keys, unique keys, checks, foreign keys.

use sqlparser::ast;

use super::inherit::note_private;
use super::names::{first_free_name, quote};
use super::partition::{merge_foreign_keys, must_have_partition_key};
use super::regions::beside_regions;
use super::{DdlRun, Job, JobError, MAX_INDEX_COLUMNS, VALUES};
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::catalog::options::ForeignKeyOptions;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ConstraintDefinition, ForeignClauses, ForeignDefinition, KeyDefinition, Rule};
use crate::types::release::Release;
use crate::types::{DataType, NO_TYPMOD};

impl DdlRun<'_> {
    /// Adds keys and checks to a table that holds no rows yet.
    pub(super) async fn add_constraints(&mut self, relation: &mut RelationDescriptor, constraints: &[&ConstraintDefinition]) -> Result<()> {
        for constraint in constraints {
            match &constraint.rule {
                Rule::Key(key) => _ = self.add_key(relation, constraint, key).await?,
                Rule::TemporalKey(key) => _ = self.add_temporal_key(relation, constraint, key).await?,
                Rule::NotNull { .. } => self.declare_not_null(relation, constraint)?,
                Rule::Check(expr) | Rule::UnenforcedCheck(expr) => {
                    self.add_declared_check(relation, constraint, expr, true).await?;
                    note_private(relation, constraint);
                }
                Rule::Exclude(exclusion) => _ = self.add_exclusion(relation, constraint, exclusion).await?,
                Rule::Foreign(_) | Rule::ForeignWith(..) => {}
                Rule::UsingIndex { .. } => {
                    return Err(SqlError::unsupported("CREATE TABLE with a constraint USING INDEX"));
                }
            }
        }
        Ok(())
    }

    /// Adds a PRIMARY KEY or UNIQUE constraint; answers with the index's id. The rows of a primary key are the caller's business.
    pub(super) async fn add_key(
        &mut self,
        relation: &mut RelationDescriptor,
        constraint: &ConstraintDefinition,
        key: &KeyDefinition,
    ) -> Result<u32> {
        let deferrable = deferral(constraint);
        if key.primary {
            self.may_be_primary(relation, &key.columns)?;
        }
        if deferrable.is_some() && relation.by_row().is_some() {
            return Err(beside_regions());
        }
        // A key that two rows may share for a while cannot hold them.
        let holds_rows = key.primary && deferrable.is_none();
        let (index_oid, constraint_oid) = (self.store.allocate_oid().await?, self.store.allocate_oid().await?);
        let options = self.storage_options(&key.with, Some("btree"))?;
        self.tablespace(key.tablespace.as_deref());
        let (schema, table_name) = (relation.schema, relation.name.clone());
        let taken = own_names(relation);
        let is_free = constraint.name.as_ref().map_or(Ok(()), |name| self.key_name_must_be_free(relation, name));
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a key of no table")) };
        if key.primary && table.primary_key().is_some() {
            let message = format!("multiple primary keys for table \"{table_name}\" are not allowed");
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        let columns = &key.columns;
        let ids = column_ids(table, &table_name, columns)?;
        if let Some(twice) = columns.iter().enumerate().find(|(i, c)| columns[..*i].contains(c)).map(|(_, c)| c) {
            let kind = if key.primary { "primary key" } else { "unique" };
            let message = format!("column \"{twice}\" appears twice in {kind} constraint");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        if ids.len() > MAX_INDEX_COLUMNS {
            return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, format!("cannot use more than {MAX_INDEX_COLUMNS} columns in an index")));
        }
        for id in &ids {
            must_be_indexable(table, *id)?;
        }
        let all_names: Vec<&str> = columns.iter().chain(&key.include).map(String::as_str).collect();
        let include = column_ids(table, &table_name, &key.include)?;
        is_free?;
        let name = match &constraint.name {
            Some(name) => name.clone(),
            None if key.primary => self.choose_name(schema, &table_name, "", "pkey", &taken),
            None => self.choose_name(schema, &table_name, &all_names.join("_"), "key", &taken),
        };
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a key of no table")) };
        let keys = ids.iter().map(|c| IndexKey { column: *c, descending: false, nulls_first: false }).collect();
        let kind = if key.primary { ConstraintKind::Primary(constraint_oid) } else { ConstraintKind::Unique(constraint_oid) };
        let alone = self.only && relation.partitioned.as_ref().is_some_and(|p| !p.division.parts.is_empty());
        let mut index = IndexDescriptor {
            id: 0,
            oid: index_oid,
            name,
            unique: deferrable.is_none(),
            keys,
            include,
            predicate: None,
            state: IndexState::Public,
            constraint: Some(kind),
            nulls_not_distinct: key.nulls_not_distinct,
            options,
            deferrable,
            alone,
            ..IndexDescriptor::default()
        };
        super::generated::refuse_virtual_in_index(table, &index)?;
        if key.primary {
            table.columns.iter_mut().filter(|c| ids.contains(&c.id)).for_each(|column| column.not_null = true);
        }
        if holds_rows {
            index.id = table.primary.id;
            // The primary index holds whole rows.
            index.beside = std::mem::take(&mut index.include);
            table.primary = index;
        } else {
            index.id = table.next_index;
            table.next_index += 1;
            table.indexes.push(index);
        }
        let id = if holds_rows { table.primary.id } else { table.next_index - 1 };
        must_have_partition_key(relation, id)?;
        Ok(id)
    }

    /// Adds a CHECK constraint that a statement declares, which may be NOT ENFORCED.
    pub(super) async fn add_declared_check(
        &mut self,
        relation: &mut RelationDescriptor,
        constraint: &ConstraintDefinition,
        expr: &ast::Expr,
        validated: bool,
    ) -> Result<()> {
        self.add_check(relation, constraint.name.clone(), expr, validated).await?;
        if let (Rule::UnenforcedCheck(_), RelationKind::Table(table)) = (&constraint.rule, &mut relation.kind)
            && let Some(check) = table.checks.last_mut()
        {
            check.validated = false;
            relation.check_options.entry(check.oid).or_default().not_enforced = true;
        }
        Ok(())
    }

    /// A key or an exclusion constraint names its index too, so no relation of the schema and no constraint of the table may have that name.
    pub(super) fn key_name_must_be_free(&self, relation: &RelationDescriptor, name: &str) -> Result<()> {
        self.must_be_free(relation.schema, name)?;
        if relation.name == name || index_names(relation).any(|index| index == name) {
            return Err(SqlError::new(SqlState::DUPLICATE_TABLE, format!("relation \"{name}\" already exists")));
        }
        constraint_name_must_be_free(relation, name)
    }

    /// Adds a CHECK constraint.
    pub(super) async fn add_check(
        &mut self,
        relation: &mut RelationDescriptor,
        name: Option<String>,
        expr: &ast::Expr,
        validated: bool,
    ) -> Result<()> {
        let bound = self.analyzer.expression(self.changes.snapshot(), Some(relation), expr, DataType::BOOL, NO_TYPMOD, "CHECK")?;
        let oid = self.store.allocate_oid().await?;
        let taken = constraint_names(relation);
        let name = match name {
            Some(name) if taken.contains(&name) => {
                let message = if self.catalog().relations.contains_key(&relation.id) {
                    format!("constraint \"{name}\" for relation \"{}\" already exists", relation.name)
                } else {
                    format!("check constraint \"{name}\" already exists")
                };
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
            }
            Some(name) => name,
            None => {
                // PostgreSQL: a check of exactly one column is named after it, wherever it stands.
                let columns = relation.table().map(|t| t.columns.as_slice()).unwrap_or_default();
                let used = if bound.contains("tableoid") { vec![] } else { columns_used(&bound, columns) };
                let one = if let [one] = used[..] { columns.iter().find(|c| c.id == one) } else { None };
                first_free_name(&relation.name, one.map_or("", |c| &c.name), "check", |name| taken.contains(name))
            }
        };
        if let RelationKind::Table(table) = &mut relation.kind {
            table.checks.push(CheckDescriptor { oid, name, expression: bound, validated });
        }
        Ok(())
    }

    /// Adds the foreign keys among `constraints` to a table that is in the catalog already.
    pub(super) async fn add_foreign_keys(&mut self, table: Oid, constraints: &[&ConstraintDefinition], rows_exist: bool) -> Result<()> {
        for constraint in constraints {
            if let Rule::Foreign(key) | Rule::ForeignWith(key, _) = &constraint.rule {
                self.add_foreign_key(table, constraint, key, rows_exist).await?;
            }
        }
        Ok(())
    }

    /// Adds one foreign key, and the check of existing rows when there may be some.
    pub(super) async fn add_foreign_key(
        &mut self,
        table: Oid,
        constraint: &ConstraintDefinition,
        key: &ForeignDefinition,
        rows_exist: bool,
    ) -> Result<()> {
        let oid = self.store.allocate_oid().await?;
        let Some(relation) = self.catalog().relations.get(&table) else { return Err(SqlError::internal("a key of no table")) };
        let partition = relation.partition.as_ref().map(|of| (table, of.table));
        let mut relation = if partition.is_some() { self.as_shown(relation.as_ref().clone()) } else { relation.as_ref().clone() };
        let (target, target_table) = self.table(&key.target)?;
        let referenced_partition = target.partition.as_ref().map(|_| target.id);
        let clauses = if let Rule::ForeignWith(_, clauses) = &constraint.rule { *clauses } else { ForeignClauses::default() };
        if referenced_partition.is_some() {
            self.may_refer_to_partition(clauses.period)?;
        }
        let own = relation.table().cloned().ok_or_else(|| SqlError::internal("a key of no table"))?;
        let kinds = (self.is_temporary(&relation), self.is_temporary(&target));
        if kinds.0 != kinds.1 {
            let kind = if kinds.0 { "temporary" } else { "permanent" };
            let message = format!("constraints on {kind} tables may reference only {kind} tables");
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        if let Some(missing) = key.columns.iter().find(|c| own.column_named(c).is_none_or(|c| c.hidden)) {
            let message = format!("column \"{missing}\" referenced in foreign key constraint does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        }
        let ids = column_ids(&own, &relation.name, &key.columns)?;
        let referenced = match super::temporal::referenced_period(&target, key, clauses)? {
            Some(referenced) => referenced,
            None => self.referenced_columns(&target, &target_table, key)?,
        };
        if ids.len() != referenced.len() {
            let message = "number of referencing and referenced columns for foreign key disagree";
            return Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
        }
        let taken = constraint_names(&relation);
        let name = match &constraint.name {
            Some(name) if taken.contains(name) => {
                let message = format!("constraint \"{name}\" for relation \"{}\" already exists", relation.name);
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
            }
            Some(name) => name.clone(),
            None => first_free_name(&relation.name, &key.columns.join("_"), "fkey", |name| taken.contains(name)),
        };
        comparable(&own, &ids, &target_table, &referenced, &name)?;
        refuse_writing_generated(&own, &ids, action(key.on_delete), action(key.on_update))?;
        if ids.iter().any(|id| own.column(*id).is_some_and(|column| column.is_virtual)) {
            return Err(SqlError::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "foreign key constraints on virtual generated columns are not supported",
            ));
        }
        let options = ForeignKeyOptions { period: clauses.period, not_enforced: clauses.not_enforced, referenced_partition };
        let options = (options != ForeignKeyOptions::default()).then_some((oid, options));
        relation.key_options.extend(options);
        let set_on_delete = set_on_delete(&own, &ids, &key.set_on_delete)?;
        let mut descriptor = ForeignKeyDescriptor {
            oid,
            name,
            columns: ids,
            referenced_table: target.partition.as_ref().map_or(target.id, |of| of.table),
            referenced_columns: referenced,
            on_delete: action(key.on_delete),
            on_update: action(key.on_update),
            match_full: key.match_full,
            deferrable: constraint.deferrable == Some(true),
            initially_deferred: constraint.initially_deferred,
            validated: !clauses.not_enforced && (!constraint.not_valid || !rows_exist),
        };
        if rows_exist && descriptor.validated {
            let jobs = self.foreign_key_checks(&relation, &own, &target, &target_table, &descriptor);
            self.jobs.extend(jobs);
        }
        self.suggest_colocation(&relation, &target, &descriptor);
        descriptor.set_partition(partition.map(|(partition, _)| partition));
        let mut stored_in = match partition {
            Some((_, table)) => self.current(table)?,
            None => relation,
        };
        stored_in.key_options.extend(options);
        self.store_foreign_key(stored_in, descriptor, set_on_delete);
        Ok(())
    }

    fn store_foreign_key(&mut self, mut relation: RelationDescriptor, key: ForeignKeyDescriptor, set_on_delete: Vec<u32>) {
        let (id, target) = (relation.id, key.referenced_table);
        merge_foreign_keys(&mut relation, &key);
        if !set_on_delete.is_empty() {
            relation.set_on_delete.insert(key.oid, set_on_delete);
        }
        if let RelationKind::Table(table) = &mut relation.kind {
            table.foreign_keys.push(key);
        }
        self.changes.put_relation(relation);
        self.note_reference(target, id);
    }

    /// Records in the referenced table that `by` refers to it.
    pub(super) fn note_reference(&mut self, target: Oid, by: Oid) {
        let Some(relation) = self.catalog().relations.get(&target) else { return };
        let mut relation = relation.as_ref().clone();
        if let RelationKind::Table(table) = &mut relation.kind
            && !table.referenced_by.contains(&by)
        {
            table.referenced_by.push(by);
            self.changes.put_relation(relation);
        }
    }

    fn referenced_columns(&self, target: &RelationDescriptor, table: &TableDescriptor, key: &ForeignDefinition) -> Result<Vec<u32>> {
        if key.referenced.is_empty() {
            return match table.primary_key() {
                None => {
                    let message = format!("there is no primary key for referenced table \"{}\"", target.name);
                    Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
                }
                Some(key) if key.deferrable.is_some() => {
                    let message = format!("cannot use a deferrable primary key for referenced table \"{}\"", target.name);
                    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
                }
                Some(key) => Ok(key.keys.iter().map(|k| k.column).collect()),
            };
        }
        if let Some(missing) = key.referenced.iter().find(|c| table.column_named(c).is_none_or(|c| c.hidden)) {
            let message = format!("column \"{missing}\" referenced in foreign key constraint does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        }
        let ids = column_ids(table, &target.name, &key.referenced)?;
        let same_set = |index: &&IndexDescriptor| {
            index.predicate.is_none()
                && index.only.is_none()
                && index.exclusion.is_none()
                && index.state == IndexState::Public
                && index.keys.len() == ids.len()
                && index.keys.iter().all(|k| ids.contains(&k.column))
        };
        if table.all_indexes().filter(same_set).any(|i| i.unique) {
            return Ok(ids);
        }
        if table.all_indexes().filter(same_set).any(|i| i.deferrable.is_some()) {
            let message = format!("cannot use a deferrable unique constraint for referenced table \"{}\"", target.name);
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let message = format!("there is no unique constraint matching given keys for referenced table \"{}\"", target.name);
        Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message))
    }

    /// The queries that find a row without its referenced row, and one of whose key MATCH FULL wants all or nothing.
    pub(super) fn foreign_key_checks(
        &self,
        relation: &RelationDescriptor,
        own: &TableDescriptor,
        target: &RelationDescriptor,
        target_table: &TableDescriptor,
        key: &ForeignKeyDescriptor,
    ) -> Vec<Job> {
        let has_period = relation.options_of_key(key.oid).period;
        let partition = relation.options_of_key(key.oid).referenced_partition.and_then(|id| self.catalog().relations.get(&id));
        let target = partition.map_or(target, |partition| partition);
        let relation = key.relation(self.catalog(), relation);
        let name = |table: &TableDescriptor, id: u32| table.column(id).map(|c| quote(&c.name)).unwrap_or_default();
        let pairs: Vec<(String, String)> =
            key.columns.iter().zip(&key.referenced_columns).map(|(a, b)| (name(own, *a), name(target_table, *b))).collect();
        let mut equal: Vec<String> = pairs.iter().map(|(a, b)| format!("p.{b} = c.{a}")).collect();
        if let Some((last, (a, b))) = equal.last_mut().zip(pairs.last()).filter(|_| has_period) {
            *last = format!("p.{b} && c.{a} HAVING c.{a} <@ pg_catalog.range_agg(p.{b})");
        }
        let present: Vec<String> = pairs.iter().map(|(a, _)| format!("c.{a} IS NOT NULL")).collect();
        let qualified = |r: &RelationDescriptor| self.own_rows(r);
        let query = format!(
            "SELECT {} FROM {} c WHERE {} AND NOT EXISTS (SELECT 1 FROM {} p WHERE {})",
            pairs.iter().map(|(a, _)| format!("c.{a}::text")).collect::<Vec<_>>().join(", "),
            qualified(relation),
            present.join(" AND "),
            qualified(target),
            equal.join(" AND ")
        );
        let message = format!("insert or update on table \"{}\" violates foreign key constraint \"{}\"", relation.name, key.shown_name());
        let job = |query: String, detail: String| Job::MustBeEmpty {
            query,
            error: Box::new(JobError {
                code: SqlState::FOREIGN_KEY_VIOLATION,
                message: message.clone(),
                detail: Some(detail),
                table: relation.id,
                constraint: Some(key.shown_name().to_owned()),
                column: None,
            }),
        };
        let columns = key.columns.iter().filter_map(|id| own.column(*id)).map(|c| c.name.clone()).collect::<Vec<_>>().join(", ");
        let orphans = job(query, format!("Key ({columns})=({VALUES}) is not present in table \"{}\".", target.name));
        if !key.match_full || pairs.len() < 2 {
            return vec![orphans];
        }
        let mixed = format!("SELECT 1 FROM {} c WHERE NOT ({}) AND ({})", qualified(relation), present.join(" AND "), present.join(" OR "));
        vec![job(mixed, "MATCH FULL does not allow mixing of null and nonnull key values.".into()), orphans]
    }

    /// `42804` if a foreign key of the table, or to it, would compare what cannot be compared.
    pub(super) fn keys_must_compare(&self, relation: &RelationDescriptor) -> Result<()> {
        let Some(table) = relation.table() else { return Ok(()) };
        let current = |id: Oid| if id == relation.id { Ok(relation.clone()) } else { self.current(id) };
        for key in &table.foreign_keys {
            let target = current(key.referenced_table)?;
            let Some(target) = target.table() else { continue };
            comparable(table, &key.columns, target, &key.referenced_columns, key.shown_name())?;
            self.collations_must_agree(table, key, target)?;
        }
        for child in &table.referenced_by {
            let Ok(child) = current(*child) else { continue };
            let Some(own) = child.table() else { continue };
            for key in own.foreign_keys.iter().filter(|key| key.referenced_table == relation.id) {
                comparable(own, &key.columns, table, &key.referenced_columns, key.shown_name())?;
                self.collations_must_agree(own, key, table)?;
            }
        }
        Ok(())
    }
}

/// How a unique constraint may be put off, if it may.
pub(super) fn deferral(constraint: &ConstraintDefinition) -> Option<Deferrable> {
    (constraint.deferrable == Some(true)).then_some(Deferrable { initially_deferred: constraint.initially_deferred })
}

/// `42703`
pub(super) fn undefined_column(column: &str, table: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{column}\" of relation \"{table}\" does not exist"))
}

/// `42704`
pub(super) fn undefined_constraint(name: &str, table: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("constraint \"{name}\" of relation \"{table}\" does not exist"))
}

/// The columns that ON DELETE sets; they must be of the key.
fn set_on_delete(table: &TableDescriptor, key: &[u32], names: &[String]) -> Result<Vec<u32>> {
    let id = |name: &String| {
        let Some(column) = table.column_named(name).filter(|column| !column.hidden) else {
            let message = format!("column \"{name}\" referenced in foreign key constraint does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        };
        if key.contains(&column.id) {
            return Ok(column.id);
        }
        let message = format!("column \"{name}\" referenced in ON DELETE SET action must be part of foreign key");
        Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message))
    };
    names.iter().enumerate().filter(|(at, name)| !names[..*at].contains(name)).map(|(_, name)| id(name)).collect()
}

/// Column ids by name; `42703` for one that is not there.
pub(super) fn column_ids(table: &TableDescriptor, table_name: &str, names: &[String]) -> Result<Vec<u32>> {
    names
        .iter()
        .map(|name| match table.column_named(name) {
            Some(column) if !column.hidden => Ok(column.id),
            _ => {
                let message = format!("column \"{name}\" named in key does not exist");
                Err(if table_name.is_empty() {
                    undefined_column(name, table_name)
                } else {
                    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
                })
            }
        })
        .collect()
}

/// `42704` for a column of a type without an order.
pub(super) fn must_be_indexable(table: &TableDescriptor, column: u32) -> Result<()> {
    let Some(column) = table.column(column) else { return Ok(()) };
    let unordered = matches!(
        column.ty.element().unwrap_or(column.ty),
        DataType::JSON
            | DataType::VOID
            | DataType::ACLITEM
            | DataType::PG_NODE_TREE
            | DataType::LQUERY
            | DataType::LTXTQUERY
            | DataType::QUERY_INT
    );
    if !unordered {
        return Ok(());
    }
    let ty = crate::types::format_type(column.ty, NO_TYPMOD);
    let message = format!("data type {ty} has no default operator class for access method \"btree\"");
    Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message)
        .hint("You must specify an operator class for the index or define a default operator class for the data type."))
}

/// The two sides of a foreign key must be of types that compare as keys: the same, but for the widths of integers and texts.
fn comparable(own: &TableDescriptor, ids: &[u32], target: &TableDescriptor, referenced: &[u32], name: &str) -> Result<()> {
    let family = |ty: DataType| match ty {
        DataType::INT2 | DataType::INT4 | DataType::INT8 => DataType::INT8,
        DataType::VARCHAR | DataType::TEXT => DataType::TEXT,
        other => other,
    };
    for (a, b) in ids.iter().zip(referenced) {
        let (Some(a), Some(b)) = (own.column(*a), target.column(*b)) else { continue };
        if family(a.ty.stored()) != family(b.ty.stored()) {
            let (ta, tb) = (crate::types::format_type(a.ty, NO_TYPMOD), crate::types::format_type(b.ty, NO_TYPMOD));
            let (own, other) = if Release::is_18() { (" of the referencing table", " of the referenced table") } else { ("", "") };
            let detail = format!("Key columns \"{}\"{own} and \"{}\"{other} are of incompatible types: {ta} and {tb}.", a.name, b.name);
            let message = format!("foreign key constraint \"{name}\" cannot be implemented");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).detail(detail));
        }
    }
    Ok(())
}

fn action(action: ast::ReferentialAction) -> ReferentialAction {
    match action {
        ast::ReferentialAction::NoAction => ReferentialAction::NoAction,
        ast::ReferentialAction::Restrict => ReferentialAction::Restrict,
        ast::ReferentialAction::Cascade => ReferentialAction::Cascade,
        ast::ReferentialAction::SetNull => ReferentialAction::SetNull,
        ast::ReferentialAction::SetDefault => ReferentialAction::SetDefault,
    }
}

/// `42601` for what a foreign key would have to write into a generated column.
fn refuse_writing_generated(
    table: &TableDescriptor,
    columns: &[u32],
    on_delete: ReferentialAction,
    on_update: ReferentialAction,
) -> Result<()> {
    use ReferentialAction::{Cascade, SetDefault, SetNull};
    let generated = columns.iter().any(|id| table.column(*id).is_some_and(|c| c.generated.is_some()));
    let what = match (on_delete, on_update) {
        _ if !generated => return Ok(()),
        (_, Cascade | SetNull | SetDefault) => "ON UPDATE",
        (SetNull | SetDefault, _) => "ON DELETE",
        _ => return Ok(()),
    };
    let message = format!("invalid {what} action for foreign key constraint containing generated column");
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
}

/// `42710` if the table has a constraint of this name.
pub(super) fn constraint_name_must_be_free(relation: &RelationDescriptor, name: &str) -> Result<()> {
    if constraint_names(relation).iter().any(|other| other == name) {
        let message = format!("constraint \"{name}\" for relation \"{}\" already exists", relation.name);
        return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
    }
    Ok(())
}

fn index_names(relation: &RelationDescriptor) -> impl Iterator<Item = &String> {
    relation.table().into_iter().flat_map(TableDescriptor::all_indexes).map(|index| &index.name)
}

/// The names of a table, its indexes and its constraints.
pub(super) fn own_names(relation: &RelationDescriptor) -> Vec<String> {
    let mut names = constraint_names(relation);
    names.extend(index_names(relation).cloned());
    names.push(relation.name.clone());
    names
}

/// Names of a table's constraints. An index that enforces none may have the name of one.
pub(super) fn constraint_names(relation: &RelationDescriptor) -> Vec<String> {
    let Some(table) = relation.table() else { return vec![] };
    let indexes = table.all_indexes().filter(|i| i.constraint.is_some()).map(|i| i.name.clone());
    let checks = table.checks.iter().map(|c| c.name.clone());
    indexes.chain(checks).chain(table.foreign_keys.iter().map(|f| f.name.clone())).collect()
}
