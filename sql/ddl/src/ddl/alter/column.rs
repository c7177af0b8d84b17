//! ADD, DROP and ALTER COLUMN.

use sqlparser::ast;

use super::not_a_table;
use crate::catalog::descriptor::*;
use crate::catalog::partition::each_part;
use crate::ddl::advice::identifies;
use crate::ddl::column::{forget_unused_expressions, may_be_identity, refuse_generated_source, visible_column};
use crate::ddl::constraint::undefined_column;
use crate::ddl::generated::{check_virtual, not_for_virtual};
use crate::ddl::index::discard;
use crate::ddl::inherit::note_private;
use crate::ddl::names::quote;
use crate::ddl::rename::{StoredName, names_column};
use crate::ddl::table::constraints_among;
use crate::ddl::{Constant, DdlRun, Job, dependents};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ColumnChange, ColumnDefinition, ColumnProperty, ConstraintDefinition, Rule, SequenceOption};
use crate::grammar::CloneTree;
use crate::types::DataType;
use crate::types::casts::{CastContext, find_cast};
use crate::types::release::Release;

impl DdlRun<'_> {
    pub(super) async fn alter_add_column(&mut self, id: Oid, if_not_exists: bool, definition: &ColumnDefinition) -> Result<()> {
        let mut relation = self.current(id)?;
        let name = &definition.name;
        if relation.table().is_some_and(|t| t.column_named(name).is_some()) {
            let message = format!("column \"{name}\" of relation \"{}\" already exists", relation.name);
            if if_not_exists {
                self.notice(SqlState::DUPLICATE_COLUMN, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        self.refuse_other_places(&relation)?;
        let column = self.add_column(&mut relation, definition).await?;
        if let Some(added) = relation.table().and_then(|table| table.column(column)) {
            self.refuse_itself_inside(&relation, added.ty)?;
        }
        let constraints: Vec<&ConstraintDefinition> = constraints_among(&definition.properties).collect();
        let rewrite = self.missing_value(&mut relation, column, definition)?;
        let mut primary = None;
        for constraint in &constraints {
            match &constraint.rule {
                // A new primary key moves the rows, with the column in them.
                Rule::Key(key) if key.primary && constraint.deferrable != Some(true) => primary = Some(*constraint),
                Rule::Key(key) => {
                    let index = self.add_key(&mut relation, constraint, key).await?;
                    self.hide_until_filled(&mut relation, index);
                }
                Rule::NotNull { .. } => self.declare_not_null(&mut relation, constraint)?,
                Rule::Check(expr) | Rule::UnenforcedCheck(expr) => {
                    self.add_declared_check(&mut relation, constraint, expr, true).await?;
                    note_private(&mut relation, constraint);
                    let check = relation.table().and_then(|t| t.checks.last().cloned());
                    self.changes.put_relation(relation.clone());
                    self.jobs.extend(check.filter(|c| c.validated).map(|c| self.check_rows(&relation, &c)));
                }
                Rule::Foreign(_) | Rule::ForeignWith(..) | Rule::TemporalKey(_) | Rule::UsingIndex { .. } | Rule::Exclude(_) => {}
            }
        }
        // Rows that were there have the constant, unless they get a value of their own.
        let may_be_null = |c: &ColumnDescriptor| c.not_null && (rewrite.is_some() || c.missing_value.is_none());
        let unproven = relation.table().and_then(|t| t.column(column)).is_some_and(may_be_null);
        self.changes.put_relation(relation.clone());
        self.hide_from_policies(id, column, name)?;
        if let Some(assignment) = rewrite {
            self.jobs.insert(0, Job::Run(format!("UPDATE {} SET {} = {assignment}", self.own_rows(&relation), quote(name))));
        }
        if unproven && primary.is_none() {
            self.jobs.push(self.not_null_rows(&relation, name));
        }
        self.add_foreign_keys(id, &constraints, true).await?;
        match primary {
            Some(constraint) => self.add_constraint(id, constraint).await,
            None => Ok(()),
        }
    }

    /// What rows written before the column was there read in it: a constant kept in the catalog, or (volatile, serial, generated) a rewrite.
    fn missing_value(&mut self, relation: &mut RelationDescriptor, column: u32, definition: &ColumnDefinition) -> Result<Option<String>> {
        let default = definition.properties.iter().find_map(|p| if let ColumnProperty::Default(expr) = p { Some(expr) } else { None });
        let frozen = relation.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Ok(None) };
        let Some(descriptor) = table.columns.iter_mut().find(|c| c.id == column) else { return Ok(None) };
        if let Some(text) = &descriptor.generated {
            let expr = crate::front::parse_expression(text)?.1;
            let (ty, typmod) = (descriptor.ty, descriptor.typmod);
            refuse_generated_source(text, &frozen)?;
            let bound = self.analyzer.expression(self.changes.snapshot(), Some(&frozen), &expr, ty, typmod, "GENERATED")?;
            descriptor.generated = Some(bound);
            frozen.table().map_or(Ok(()), |table| check_virtual(descriptor, table))?;
            return Ok((!descriptor.is_virtual).then(|| "DEFAULT".into()));
        }
        if descriptor.owned_sequence.is_some() {
            return Ok(Some("DEFAULT".into()));
        }
        // A domain may have a default of its own, or refuse NULL.
        let Some(default) = default else { return Ok(descriptor.ty.is_domain().then(|| "DEFAULT".into())) };
        // The text of a `regtype` is a name, which can change.
        if crate::types::ordering::any_part(descriptor.ty, &|part| part == DataType::REGTYPE) {
            return Ok(Some("DEFAULT".into()));
        }
        match self.analyzer.constant(self.changes.snapshot(), default, descriptor.ty, descriptor.typmod)? {
            Constant::Value(value) => {
                descriptor.missing_value = value;
                Ok(None)
            }
            Constant::Varies => Ok(Some("DEFAULT".into())),
        }
    }

    /// An index on a table with rows is filled before readers use it.
    pub(in crate::ddl) fn hide_until_filled(&mut self, relation: &mut RelationDescriptor, index: u32) {
        if let RelationKind::Table(table) = &mut relation.kind
            && let Some(descriptor) = table.indexes.iter_mut().find(|i| i.id == index)
        {
            descriptor.state = IndexState::WriteOnly;
        }
        self.jobs.push(Job::Backfill { table: relation.id, index });
    }

    pub(in crate::ddl) async fn drop_columns(&mut self, id: Oid, names: &[String], if_exists: bool, cascade: bool) -> Result<()> {
        let mut with_key = None;
        names.iter().try_for_each(|name| self.drop_column(id, name, if_exists, cascade, &mut with_key))?;
        let Some(kind) = with_key else { return Ok(()) };
        let new = self.current(id)?;
        self.without_primary(&RelationDescriptor { kind, ..new.clone() }, new).await
    }

    /// If the primary key goes with the column, `with_key` gets the table as its rows are stored, for one rewrite after the last column.
    fn drop_column(&mut self, id: Oid, name: &str, if_exists: bool, cascade: bool, with_key: &mut Option<RelationKind>) -> Result<()> {
        let relation = self.current(id)?;
        let table = relation.table().ok_or_else(|| not_a_table(&relation.name))?;
        let Some(column) = table.column_named(name).filter(|c| c.has_name()).cloned() else {
            if if_exists {
                let message = format!("column \"{name}\" of relation \"{}\" does not exist, skipping", relation.name);
                self.notice(SqlState::UNDEFINED_COLUMN, message);
                return Ok(());
            }
            return Err(undefined_column(name, &relation.name));
        };
        refuse_of_partition_key(&relation, column.id, "drop")?;
        crate::ddl::colocation::refuse_drop(&relation, name)?;
        self.drop_column_viewers(id, name, cascade)?;
        self.drop_generated_from(id, &column, cascade, with_key)?;
        self.drop_column_policies(id, &column, cascade)?;
        self.drop_column_readers(id, &column, cascade)?;
        self.drop_column_triggers(id, name, cascade)?;
        self.drop_column_row_filters(&relation, name, cascade)?;
        self.refuse_other_places(&relation)?;
        let old = self.current(id)?;
        let (stored, what) =
            (StoredName { schema: self.schema_name(old.schema), name: old.name.clone() }, format!("column {name} of table {}", old.name));
        let mut new = old.clone();
        let RelationKind::Table(table) = &mut new.kind else { return Err(not_a_table(&old.name)) };
        let place = table.columns.iter().filter(|c| !c.hidden).position(|c| c.id == column.id).unwrap_or(0);
        let frozen = table.clone();
        // As in PostgreSQL, the column's own indexes and constraints go with it; what other tables have on it needs CASCADE.
        let uses = |text: &str| names_column(text, &frozen, column.id);
        let of_key = |id: u32| id == column.id || frozen.column(id).and_then(|c| c.generated.as_deref()).is_some_and(uses);
        let needs = |i: &IndexDescriptor| {
            i.keys.iter().any(|k| of_key(k.column)) || i.include.contains(&column.id) || i.predicate.as_deref().is_some_and(uses)
        };
        for index in table.indexes.iter().filter(|i| needs(i)) {
            discard(self.changes, table.storage_id, index);
        }
        table.indexes.retain(|i| !needs(i));
        let refers = |f: &ForeignKeyDescriptor| f.referenced_table == id && f.referenced_columns.contains(&column.id);
        table.foreign_keys.retain(|f| !f.columns.contains(&column.id) && !refers(f));
        table.checks.retain(|c| !uses(&c.expression));
        if let Some(partitioned) = &mut new.partitioned {
            each_part(&mut partitioned.division, &mut |part| part.checks.retain(|c| !uses(&c.expression)));
        }
        new.statistics.retain(|s| !s.columns.contains(&column.id) && !s.expressions.iter().any(|text| uses(text)));
        table.columns.retain(|c| c.id != column.id);
        forget_unused_expressions(table);
        let (referenced_by, moves) = (
            table.referenced_by.clone(),
            table.primary.keys.iter().any(|k| k.column == column.id) || table.primary.beside.contains(&column.id),
        );
        let still = |target: Oid| target == id || table.foreign_keys.iter().any(|f| f.referenced_table == target);
        let lost: Vec<Oid> = frozen.foreign_keys.iter().map(|f| f.referenced_table).filter(|target| !still(*target)).collect();
        for target in lost {
            self.forget_reference(target, id);
        }
        for other in referenced_by.into_iter().filter(|other| *other != id) {
            self.drop_references(other, id, Some(column.id), cascade, &what)?;
        }
        for sequence in self.sequences_of_column(id, column.id) {
            if let Some(owned) = self.catalog().relations.get(&sequence).cloned() {
                // Heirs lose the column next, and its default with it, unless they declare it themselves.
                let mut gone = if self.only { vec![] } else { self.heirs_below(id) };
                gone.retain(|heir| {
                    let heir = self.catalog().relations.get(heir).and_then(|r| r.table());
                    heir.and_then(|t| t.column_named(name)).is_some_and(|c| !c.declared)
                });
                gone.push(id);
                self.drop_sequence_users(&owned, cascade, &gone, &what)?;
            }
            self.changes.drop_relation(sequence);
        }
        if !column.hidden {
            self.forget_place(id, &stored, place)?;
        }
        if moves {
            with_key.get_or_insert(old.kind);
        }
        self.changes.put_relation(new);
        Ok(())
    }

    /// Columns that are generated from a column go with it, or keep it.
    fn drop_generated_from(
        &mut self,
        id: Oid,
        column: &ColumnDescriptor,
        cascade: bool,
        with_key: &mut Option<RelationKind>,
    ) -> Result<()> {
        let relation = self.current(id)?;
        let Some(table) = relation.table() else { return Ok(()) };
        let uses = |c: &&ColumnDescriptor| !c.hidden && c.generated.as_deref().is_some_and(|g| names_column(g, table, column.id));
        let generated: Vec<&ColumnDescriptor> = table.columns.iter().filter(uses).collect();
        if generated.is_empty() {
            return Ok(());
        }
        let table_name = self.shown(&relation);
        let what = format!("column {} of table {table_name}", column.name);
        if !cascade {
            let lines: Vec<String> =
                generated.iter().map(|g| format!("column {} of table {table_name} depends on {what}", g.name)).collect();
            return Err(dependents(&what, &lines.join("\n")));
        }
        self.tell_cascade(generated.iter().map(|g| format!("column {} of table {table_name}", g.name)).collect());
        for generated in &generated {
            self.drop_column(id, &generated.name, false, true, with_key)?;
        }
        Ok(())
    }

    pub(in crate::ddl) async fn alter_column(&mut self, id: Oid, name: &str, change: &ColumnChange) -> Result<()> {
        let mut relation = self.current(id)?;
        let frozen = relation.clone();
        if let (RelationKind::View(view), ColumnChange::Default(default)) = (&mut relation.kind, change) {
            let Some(column) = view.columns.iter_mut().find(|c| c.name == name) else { return Err(undefined_column(name, &frozen.name)) };
            column.default = self.default_text(column, default.as_deref())?;
            self.changes.put_relation(relation);
            return Ok(());
        }
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&frozen.name)) };
        let primary: Vec<u32> = table.primary_key().into_iter().flat_map(|index| &index.keys).map(|k| k.column).collect();
        let column = visible_column(table, name, &frozen.name)?;
        match change {
            ColumnChange::NotNull(true) if column.not_null => return Ok(()),
            ColumnChange::NotNull(true) => {
                (column.not_null, column.not_null_options.not_valid) = (true, false);
                self.jobs.push(self.not_null_rows(&frozen, name));
            }
            ColumnChange::NotNull(false) if column.identity.is_some() => {
                let message = format!("column \"{name}\" of relation \"{}\" is an identity column", frozen.name);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            ColumnChange::NotNull(false) if primary.contains(&column.id) => {
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, format!("column \"{name}\" is in a primary key")));
            }
            ColumnChange::NotNull(false) if identifies(&frozen, column.id) => {
                let message = format!("column \"{name}\" is in index used as replica identity");
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
            }
            ColumnChange::NotNull(false) if frozen.by_row().is_some_and(|by_row| by_row.column == column.id) => {
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, format!("column \"{name}\" names the region of each row")));
            }
            ColumnChange::NotNull(false) => (column.not_null, column.not_null_options) = (false, Default::default()),
            ColumnChange::Default(default) => {
                refuse_default(column, &frozen.name, default.is_none())?;
                column.default = self.default_text(column, default.as_deref())?;
            }
            ColumnChange::Type { .. } => return self.change_types(frozen, &[(name, change)]).await,
            ColumnChange::SetExpression(expr) => return Box::pin(self.set_expression(frozen, name, expr)).await,
            ColumnChange::DropExpression { .. } if column.is_virtual => {
                return Err(not_for_virtual("DROP EXPRESSION", "", name, &frozen.name));
            }
            ColumnChange::DropExpression { if_exists } => {
                if column.generated.take().is_none() {
                    let stored = if Release::is_18() { "" } else { "stored " };
                    let message = format!("column \"{name}\" of relation \"{}\" is not a {stored}generated column", frozen.name);
                    if !if_exists {
                        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
                    }
                    self.notice(SqlState::SUCCESS, format!("{message}, skipping"));
                }
            }
            ColumnChange::AddIdentity { always, options } => return self.add_identity(relation, name, *always, options).await,
            ColumnChange::SetIdentity { always, options } => return self.set_identity(id, name, *always, options),
            ColumnChange::DropIdentity { if_exists } => return self.drop_identity(id, name, *if_exists),
            ColumnChange::Statistics(target) => return self.set_statistics(id, name, *target),
            ColumnChange::Harmless(advice) => return self.advise_column(id, name, advice),
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    fn default_text(&self, column: &ColumnDescriptor, default: Option<&ast::Expr>) -> Result<Option<String>> {
        let bind = |expr| self.analyzer.expression(self.changes.snapshot(), None, expr, column.ty, column.typmod, "DEFAULT");
        default.map(bind).transpose()
    }

    /// ALTER COLUMN TYPE of one or several columns, all of whose USING see the old row. In the catalog alone when stored values stay as they are, otherwise
    /// by a rewrite.
    pub(super) async fn change_types(&mut self, old: RelationDescriptor, changes: &[(&str, &ColumnChange)]) -> Result<()> {
        let (mut new, mut casts) = (old.clone(), vec![]);
        for (at, (name, change)) in changes.iter().enumerate() {
            let ColumnChange::Type { ty, collation, using } = change else { return Err(SqlError::internal("no new type")) };
            if changes[..at].iter().any(|(before, _)| before == name) {
                let message = format!("cannot alter type of column \"{name}\" twice");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            if let Some(value) = self.retype(&old, &mut new, name, ty, collation.as_ref(), using.as_deref())? {
                casts.push((*name, value));
            }
        }
        // Rows of the table that columns hold have the old types inside.
        if let Some((table, column, _)) = self.columns_with(DataType(old.id)).first() {
            let column = format!("{}.{}", table.name, column.name);
            let message = format!("cannot alter table \"{}\" because column \"{column}\" uses its row type", old.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        self.retype_expressions(&mut new)?;
        self.keys_must_compare(&new)?;
        self.vector_indexes_must_fit(&new)?;
        if casts.is_empty() {
            self.changes.put_relation(new);
            return Ok(());
        }
        let changed: Vec<u32> = casts.iter().filter_map(|(name, _)| Some(new.table()?.column_named(name)?.id)).collect();
        let checks = self.checks_of_keys_over(&new, &changed)?;
        self.rewrite(&old, new, &casts).await?;
        self.jobs.extend(checks);
        Ok(())
    }

    /// The checks of the validated foreign keys from and to these columns, whose values a rewrite changes.
    pub(in crate::ddl) fn checks_of_keys_over(&self, relation: &RelationDescriptor, columns: &[u32]) -> Result<Vec<crate::ddl::Job>> {
        let current = |id: Oid| if id == relation.id { Ok(relation.clone()) } else { self.current(id) };
        let is_changed = |table: Oid, ids: &[u32]| table == relation.id && ids.iter().any(|id| columns.contains(id));
        let referring = relation.table().into_iter().flat_map(|table| &table.referenced_by).filter(|id| **id != relation.id);
        let mut jobs = Vec::new();
        for child in std::iter::once(&relation.id).chain(referring) {
            let Ok(child) = current(*child) else { continue };
            let Some(own) = child.table() else { continue };
            for key in own.foreign_keys.iter().filter(|key| key.validated) {
                if is_changed(child.id, &key.columns) || is_changed(key.referenced_table, &key.referenced_columns) {
                    let target = current(key.referenced_table)?;
                    jobs.extend(target.table().into_iter().flat_map(|other| self.foreign_key_checks(&child, own, &target, other, key)));
                }
            }
        }
        Ok(jobs)
    }

    /// Expressions in indexes may have other types when a column has one.
    fn retype_expressions(&self, new: &mut RelationDescriptor) -> Result<()> {
        let retyped = new.clone();
        let RelationKind::Table(table) = &mut new.kind else { return Ok(()) };
        for column in table.columns.iter_mut().filter(|c| c.index_expression && !c.partition_key) {
            if let Some(text) = &column.generated {
                let expr = crate::front::parse_expression(text)?.1;
                let key = self.analyzer_of_stored().index_expression(self.catalog(), &retyped, &expr)?;
                (column.ty, column.typmod) = (key.ty, key.typmod);
            }
        }
        Ok(())
    }

    /// `42P16` for a column whose values would have rows of its own table inside.
    fn refuse_itself_inside(&self, relation: &RelationDescriptor, ty: DataType) -> Result<()> {
        if !self.contains(ty, DataType(relation.id), 0) {
            return Ok(());
        }
        let message = format!("composite type {} cannot be made a member of itself", relation.name);
        Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message))
    }

    /// Gives a column of `new` its type, and answers the expression that makes its value unless stored values stay as they are.
    fn retype(
        &mut self,
        old: &RelationDescriptor,
        new: &mut RelationDescriptor,
        name: &str,
        ty: &ast::DataType,
        collation: Option<&ast::ObjectName>,
        using: Option<&ast::Expr>,
    ) -> Result<Option<String>> {
        let changed = old.table().and_then(|t| t.column_named(name)).map_or(0, |c| c.id);
        refuse_of_partition_key(old, changed, "alter")?;
        let asked = ty;
        let (ty, typmod) = self.analyzer.data_type(self.catalog(), asked)?;
        self.refuse_itself_inside(old, ty)?;
        if let Some(view) = self.viewers_of_column(old.id, name).first() {
            let message = "cannot alter type of a column used by a view or rule";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(format!(
                "rule _RETURN on {} {} depends on column \"{name}\"",
                super::kind_word(view),
                self.shown(view)
            )));
        }
        self.refuse_retype_under_policy(old, name)?;
        self.refuse_retype_under_routine(old, name)?;
        self.refuse_retype_under_trigger(old.id, name)?;
        self.refuse_retype_under_row_filter(old, name)?;
        let collation = self.column_collation(collation, ty)?;
        let RelationKind::Table(table) = &mut new.kind else { return Err(not_a_table(&old.name)) };
        let frozen = table.clone();
        let column = visible_column(table, name, &old.name)?;
        if using.is_some() && column.generated.is_some() && (column.is_virtual || Release::is_18()) {
            return Err(SqlError::new(SqlState::INVALID_COLUMN_DEFINITION, "cannot specify USING when altering type of generated column")
                .detail(format!("Column \"{name}\" is a generated column.")));
        }
        if let (Some(_), Some(sequence)) = (column.identity, column.owned_sequence) {
            may_be_identity(ty)?;
            self.change_sequence(sequence, &[SequenceOption::As(asked.clone_tree())])?;
        }
        if let Some(user) =
            frozen.columns.iter().find(|c| !c.hidden && c.generated.as_deref().is_some_and(|g| names_column(g, &frozen, column.id)))
        {
            let message = "cannot alter type of a column used by a generated column";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .detail(format!("Column \"{name}\" is used by generated column \"{}\".", user.name)));
        }
        let by_assignment = |to| column.ty == to || find_cast(column.ty, to, CastContext::Assignment).is_some();
        let own_value = ast::Expr::Identifier(ast::Ident::with_quote('"', name));
        let user_cast = self.by_user_cast(Some(old), using.unwrap_or(&own_value), ty);
        if using.is_some() && user_cast.is_err() {
            let target = crate::types::format_type(ty, -1);
            let message = format!("result of USING clause for column \"{name}\" cannot be cast automatically to type {target}");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).hint("You might need to add an explicit cast."));
        }
        // The expression of a generated column keeps its casts.
        let is_castable = user_cast.as_ref().is_ok_and(|text| if text.is_some() { column.generated.is_none() } else { by_assignment(ty) });
        if using.is_none() && !is_castable {
            let target = crate::types::format_type(ty, typmod);
            let message = format!("column \"{name}\" cannot be cast automatically to type {}", crate::types::format_type(ty, -1));
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                .hint(format!("You might need to specify \"USING {}::{target}\".", quote(name))));
        }
        let default = column.default.as_deref().map(crate::front::parse_expression).transpose()?;
        let default = default.map_or(Ok(None), |(_, default)| self.by_user_cast(None, &default, ty));
        if column.default.is_some() && column.identity.is_none() && !default.as_ref().is_ok_and(|text| text.is_some() || by_assignment(ty))
        {
            let message =
                format!("default for column \"{name}\" cannot be cast automatically to type {}", crate::types::format_type(ty, -1));
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        let is_key = frozen.indexes.iter().flat_map(|index| &index.keys).any(|key| key.column == column.id);
        let order = collation.as_deref().and_then(|name| crate::catalog::collation::order(self.catalog(), self.database, name));
        let leaves_primary =
            order.is_some_and(|order| !order.deterministic) && frozen.primary.keys.iter().any(|key| key.column == column.id);
        let changes_entries = column.collation != collation && (is_key || leaves_primary || is_in_expression(&frozen, column.id));
        let user_cast = user_cast?;
        column.default = default?.or(column.default.take());
        let widened = using.is_none() && user_cast.is_none() && !changes_entries && stored_alike(column.ty, column.typmod, ty, typmod);
        (column.ty, column.typmod, column.collation) = (ty, typmod, collation);
        check_virtual(column, &frozen)?;
        if widened {
            return Ok(None);
        }
        // The rewrite stores it in every row.
        column.missing_value = None;
        // The INSERT of the rewrite casts by assignment, which finds values that are too long.
        let value = user_cast.or(using.map(|expr| self.conversion(old, expr, ty)).transpose()?);
        Ok(Some(value.map_or_else(|| quote(name), |text| format!("({text})"))))
    }

    /// The stored text that assigns `value` to type `to`, if a user's cast has a part in that. The rewrite itself knows only built-in casts.
    ///
    /// # Errors
    /// `42804` if users have casts to the type and the value cannot be assigned. The rewrite reports other errors.
    fn by_user_cast(&self, table: Option<&RelationDescriptor>, value: &ast::Expr, to: DataType) -> Result<Option<String>> {
        let mut casts = self.catalog().user_objects_of(self.database).iter().filter_map(|object| object.cast());
        if !casts.any(|cast| cast.to == to.base() || Some(cast.to) == to.base().element()) {
            return Ok(None);
        }
        let bind = |ty| self.analyzer.expression(self.catalog(), table, value, ty, crate::types::NO_TYPMOD, "USING");
        match bind(to) {
            Ok(text) => Ok(Some(text).filter(|text| crate::catalog::pinned::user_objects::has_pins(text))),
            Err(error) if error.code == SqlState::DATATYPE_MISMATCH && bind(DataType::ANY).is_ok() => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// The text of a USING expression for the rewrite, which finds users' functions only by OID and reports most errors in the expression.
    fn conversion(&self, table: &RelationDescriptor, using: &ast::Expr, to: DataType) -> Result<String> {
        let bind = |ty| self.analyzer.expression(self.catalog(), Some(table), using, ty, crate::types::NO_TYPMOD, "TYPE");
        // A row constructor takes its type from the column, which the query of the rewrite does not see.
        if to.base().is_composite()
            && let Ok(text) = bind(to)
        {
            return Ok(format!("({text})::{}", crate::catalog::types::references::type_reference(to)));
        }
        let pinned = bind(DataType::ANY);
        let has_pins = crate::catalog::pinned::user_objects::has_pins;
        match pinned {
            Ok(text) if crate::catalog::routine::pinned_in(&text).next().is_some() || has_pins(&text) => Ok(text),
            // The rewrite is a query, in which a set-returning call or an aggregate would change the number of rows.
            Err(error) if error.message.contains("transform expression") => Err(error),
            _ => Ok(using.to_string()),
        }
    }
}

/// Whether an index or a check of the table computes something from a column.
fn is_in_expression(table: &TableDescriptor, column: u32) -> bool {
    let keys = table.columns.iter().filter(|c| c.index_expression).filter_map(|c| c.generated.as_deref());
    let predicates = table.indexes.iter().filter_map(|index| index.predicate.as_deref());
    let checks = table.checks.iter().map(|check| check.expression.as_str());
    keys.chain(predicates).chain(checks).any(|text| names_column(text, table, column))
}

/// `42P16` for a column that decides about the partition.
fn refuse_of_partition_key(relation: &RelationDescriptor, column: u32, verb: &str) -> Result<()> {
    let (Some(divided), Some(table)) = (relation.divided(), relation.table()) else { return Ok(()) };
    if !divided.rests_on(table, column) {
        return Ok(());
    }
    let name = table.column(column).map_or("", |c| &c.name);
    let why = if relation.by_row().is_some() { "it decides about the regions of rows" } else { "it is part of the partition key" };
    let message = format!("cannot {verb} column \"{name}\" because {why} of relation \"{}\"", relation.name);
    Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message))
}

/// Defaults of columns that get their values otherwise.
fn refuse_default(column: &ColumnDescriptor, table: &str, drop: bool) -> Result<()> {
    let (what, hint) = match (&column.identity, &column.generated) {
        (Some(_), _) => ("an identity column", "Use ALTER TABLE ... ALTER COLUMN ... DROP IDENTITY instead."),
        (_, Some(_)) => ("a generated column", "Use ALTER TABLE ... ALTER COLUMN ... DROP EXPRESSION instead."),
        _ => return Ok(()),
    };
    let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("column \"{}\" of relation \"{table}\" is {what}", column.name));
    Err(match (drop, column.generated.is_some()) {
        (true, _) if column.is_virtual => error,
        (true, _) => error.hint(hint),
        (false, true) if Release::is_18() => error.hint("Use ALTER TABLE ... ALTER COLUMN ... SET EXPRESSION instead."),
        (false, _) => error,
    })
}

/// Whether values of the old type are stored exactly as values of the new one, in rows and in keys, and are all allowed there.
fn stored_alike(old: DataType, old_mod: i32, new: DataType, new_mod: i32) -> bool {
    let text = |ty| matches!(ty, DataType::TEXT | DataType::VARCHAR);
    if text(old) && text(new) {
        return new_mod == -1 || (old_mod != -1 && old_mod <= new_mod);
    }
    if old != new {
        return false;
    }
    let more_digits = || {
        // PostgreSQL's numeric modifier: precision in the upper half, scale below.
        let parts = |m: i32| ((m - 4) >> 16, (m - 4) & 0x7ff);
        let (old, new) = (parts(old_mod), parts(new_mod));
        old.1 == new.1 && old.0 <= new.0
    };
    new_mod == -1 || old_mod == new_mod || old == DataType::NUMERIC && old_mod != -1 && more_digits()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_that_store_alike_need_no_rewrite() {
        let varchar = |n: i32| (DataType::VARCHAR, n + 4);
        let alike = |(old, old_mod), (new, new_mod)| stored_alike(old, old_mod, new, new_mod);
        assert!(
            alike(varchar(10), varchar(20))
                && alike(varchar(10), (DataType::TEXT, -1))
                && alike((DataType::TEXT, -1), (DataType::VARCHAR, -1))
        );
        assert!(!alike(varchar(20), varchar(10)) && !alike((DataType::TEXT, -1), varchar(10)));
        let numeric = |precision: i32, scale: i32| (DataType::NUMERIC, (precision << 16 | scale) + 4);
        assert!(alike(numeric(8, 2), numeric(10, 2)) && alike(numeric(8, 2), (DataType::NUMERIC, -1)));
        assert!(!alike(numeric(8, 2), numeric(8, 3)) && !alike((DataType::NUMERIC, -1), numeric(8, 2)));
        assert!(!alike((DataType::INT4, -1), (DataType::INT8, -1)));
    }
}
