//! CREATE TABLE, CREATE TABLE AS.

use super::column::{plain_column, push_column, refuse_generated_source};
use super::inherit::{no_private_check, refuse_conflicting_defaults};
use super::names::{object_name, quote};
use super::{Analyzer, DdlRun, Job};
use crate::catalog::descriptor::*;
use crate::catalog::extension::citext_schema;
use crate::catalog::locality::{Zone, confinement, parameters};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{
    ColumnProperty, ConstraintDefinition, CreateTable, CreateTableAs, LocalityClause, Persistence, TableElement, TableOptions,
};
use crate::rights::ObjectKind;
use crate::types::{DataType, NO_TYPMOD};

/// The default of the hidden key of a table without a primary key.
pub(crate) const ROWID_DEFAULT: &str = "unique_rowid()";

/// Whether the elements of a table declare a generation expression for this column.
fn declares_expression(elements: &[TableElement], name: &str) -> bool {
    let is_expression = |property: &ColumnProperty| matches!(property, ColumnProperty::Generated(_) | ColumnProperty::Virtual(_));
    elements.iter().any(
        |element| matches!(element, TableElement::Column(column) if column.name == name && column.properties.iter().any(is_expression)),
    )
}

impl DdlRun<'_> {
    pub(super) async fn create_table(&mut self, create: &CreateTable) -> Result<String> {
        let (schema, name) = self.creation_target(&create.name, create.persistence).await?;
        if create.if_not_exists && self.exists_already(schema, &name) {
            return Ok("CREATE TABLE".into());
        }
        self.must_be_free(schema, &name)?;
        self.row_type_must_be_free(schema, &name)?;
        let mut relation = self.empty_table(schema, name).await?;
        let mut options = create.options.clone();
        let dumped_locality = if options.locality.is_none() { parameters::take(&mut options.with)? } else { None };
        self.apply_options(&mut relation, create.persistence, &options)?;
        if let Some(of_type) = &create.of_type {
            self.typed_columns(&mut relation, of_type, &create.elements).await?;
        }
        let parents = self.parents_of(create)?;
        let inherited = self.inherit_columns(&mut relation, &parents)?;
        let elements: &[TableElement] = if create.of_type.is_some() { &[] } else { &create.elements };
        self.declare_columns(&mut relation, elements, inherited).await?;
        refuse_conflicting_defaults(&relation, &parents, elements)?;
        let constraints = constraints_of(&create.elements);
        // Checks and keys first: foreign keys may refer to the table itself.
        self.add_constraints(&mut relation, &constraints).await?;
        self.inherit_checks(&mut relation, &parents).await?;
        for element in &create.elements {
            if let TableElement::Like(like) = element {
                self.like_constraints(&mut relation, like).await?;
            }
        }
        if let Some(key) = &create.partition_key {
            if relation.table().is_some_and(|t| t.indexes.iter().any(|i| i.exclusion.is_some() && !i.without_overlaps)) {
                self.may_exclude_over_partitions()?;
            }
            if !relation.private_checks.is_empty() {
                return Err(no_private_check(&relation));
            }
            super::unlogged::refuse_unlogged_partitioned(&relation)?;
            self.partition_table(&mut relation, key)?;
        }
        if let Some(locality) = options.locality.as_ref().or(dumped_locality.as_ref().map(|(locality, _)| locality)) {
            self.locate(&mut relation, locality).await?;
        }
        if let Some((_, Some(column))) = &dumped_locality {
            let regions = self.catalog().databases.get(&self.database).and_then(|database| database.regions.as_ref());
            parameters::hide_region_column(&mut relation, column, regions.map(|regions| regions.ty))?;
        }
        self.check_not_nulls(&relation)?;
        self.finish_primary(&mut relation, &create.elements).await?;
        let id = relation.id;
        self.changes.put_relation(relation);
        self.tell_parents(id, &parents)?;
        self.add_foreign_keys(id, &constraints, false).await?;
        Ok("CREATE TABLE".into())
    }

    /// CREATE TABLE AS, SELECT INTO, CREATE MATERIALIZED VIEW: columns of the query, rows by an INSERT afterwards.
    pub(super) async fn create_table_as(&mut self, create: &CreateTableAs) -> Result<String> {
        let tag = if create.materialized { "CREATE MATERIALIZED VIEW" } else { "CREATE TABLE AS" };
        let (schema, name) = self.creation_target(&create.name, create.persistence).await?;
        if create.if_not_exists && self.exists_already(schema, &name) {
            return Ok(tag.into());
        }
        self.must_be_free(schema, &name)?;
        self.row_type_must_be_free(schema, &name)?;
        let mut relation = self.empty_table(schema, name).await?;
        let mut options = create.options.clone();
        if options.locality.is_none() {
            options.locality = parameters::take(&mut options.with)?.map(|(locality, _)| locality);
        }
        self.apply_options(&mut relation, create.persistence, &options)?;
        let shape = match create.with_data {
            true => self.analyzer.executed_query(self.changes.snapshot(), &create.query)?,
            false => self.analyzer.query(self.changes.snapshot(), &create.query)?,
        };
        let collations = self.analyzer.collations(self.changes.snapshot(), &create.query)?;
        if create.columns.len() > shape.columns.len() {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "too many column names were specified"));
        }
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a new table is none")) };
        for (position, (name, ty, typmod)) in shape.columns.iter().enumerate() {
            let name = create.columns.get(position).unwrap_or(name);
            // PostgreSQL: an untyped literal becomes text.
            let ty = if *ty == DataType::UNKNOWN { DataType::TEXT } else { *ty };
            self.may_use(ty)?;
            let collation = collations.get(position).cloned().flatten();
            push_column(&relation.name, table, ColumnDescriptor { collation, ..plain_column(name.clone(), ty, *typmod) })?;
        }
        if let Some(locality) = &options.locality {
            if create.materialized && matches!(locality, LocalityClause::Row(_)) {
                return Err(SqlError::unsupported("REGIONAL BY ROW for a materialized view"));
            }
            self.locate(&mut relation, locality).await?;
        }
        self.finish_primary(&mut relation, &[]).await?;
        let insert = columns_and_query(&relation, &shape.text);
        let temporary = |id: &Oid| self.catalog().relations.get(id).is_some_and(|r| self.is_temporary(r));
        if create.materialized && shape.depends_on.iter().any(temporary) {
            let message = "materialized views must not use temporary tables or views";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if create.materialized {
            let query = MaterializedQuery { query: shape.text, depends_on: shape.depends_on, populated: false };
            self.tell_tables_of_places(&query.query, &query.depends_on)?;
            relation.materialized = Some(query);
            self.changes.put_relation(relation.clone());
            if create.with_data {
                self.fill_anew(relation, &insert).await?;
            }
        } else {
            if create.with_data {
                let sql = format!("INSERT INTO {}{insert}", self.qualified(&relation));
                self.jobs.push(Job::RunAs { sql, role: self.role });
            }
            self.changes.put_relation(relation);
        }
        Ok(if create.with_data { "SELECT".into() } else { tag.into() })
    }

    /// Notes what WITH and the like say; what has no effect here is said so.
    pub(super) fn apply_options(
        &mut self,
        relation: &mut RelationDescriptor,
        persistence: Persistence,
        options: &TableOptions,
    ) -> Result<()> {
        relation.on_commit = options.on_commit.unwrap_or_default();
        relation.unlogged = persistence == Persistence::Unlogged;
        if relation.unlogged {
            self.notice_unlogged_table();
        }
        if let Some(method) = options.method.as_deref().filter(|m| *m != "heap") {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("access method \"{method}\" does not exist")));
        }
        let mut with = options.with.clone();
        let database = self.catalog().databases.get(&self.database).ok_or_else(|| SqlError::internal("the database is gone"))?;
        let variables = confinement::take(&mut with, database)?;
        if !variables.is_empty() {
            relation.zone = Some(Box::new(super::regions::with_variables(Zone::default(), &variables, &self.store.kv().nodes())?));
        }
        relation.options = self.storage_options(&with, None)?;
        self.tablespace(options.tablespace.as_deref());
        Ok(())
    }

    pub(super) fn tablespace(&mut self, name: Option<&str>) {
        if let Some(name) = name.filter(|name| *name != "pg_default") {
            self.no_effect(&format!("tablespace \"{name}\""));
        }
    }

    /// Says that something is accepted and does nothing.
    pub(super) fn no_effect(&mut self, what: &str) {
        self.notice(SqlState::WARNING, format!("{what} has no effect here"));
    }

    /// Whether IF NOT EXISTS finds the name taken, which is told.
    pub(super) fn exists_already(&mut self, schema: Oid, name: &str) -> bool {
        let taken = self.owner_of_name(schema, name).is_some();
        if taken {
            self.notice(SqlState::DUPLICATE_TABLE, format!("relation \"{name}\" already exists, skipping"));
        }
        taken
    }

    /// An unused storage id, which the transaction may ingest rows into.
    pub(super) async fn allocate_storage(&mut self) -> Result<Oid> {
        let storage = self.store.allocate_oid().await?;
        self.changes.note_new_storage(crate::catalog::keys::table_prefix(storage));
        Ok(storage)
    }

    /// A table with no column yet.
    async fn empty_table(&mut self, schema: Oid, name: String) -> Result<RelationDescriptor> {
        let id = self.allocate_storage().await?;
        let primary = IndexDescriptor {
            id: 1,
            oid: 0,
            name: String::new(),
            unique: true,
            keys: vec![],
            include: vec![],
            predicate: None,
            state: IndexState::Public,
            constraint: None,
            ..IndexDescriptor::default()
        };
        let table = TableDescriptor {
            columns: vec![],
            next_column: 1,
            primary,
            indexes: vec![],
            next_index: 2,
            checks: vec![],
            foreign_keys: vec![],
            referenced_by: vec![],
            storage_id: id,
        };
        Ok(self.new_relation(id, schema, name, RelationKind::Table(table)))
    }

    /// A relation of the current role, with nothing said about it.
    pub(super) fn new_relation(&self, id: Oid, schema: Oid, name: String, kind: RelationKind) -> RelationDescriptor {
        let object = if matches!(kind, RelationKind::Sequence(_)) { ObjectKind::Sequence } else { ObjectKind::Table };
        RelationDescriptor {
            id,
            database: self.database,
            schema,
            name,
            owner: self.role,
            version: 0,
            comment: None,
            kind,
            grants: self.initial_grants(object, schema),
            ..RelationDescriptor::default()
        }
    }

    /// Gives a table without a primary key its hidden one, and every index its OID. `written`: what the statement declares of the table.
    pub(super) async fn finish_primary(&mut self, relation: &mut RelationDescriptor, written: &[TableElement]) -> Result<()> {
        self.bind_generated(relation, written)?;
        self.demote_folded_primary(relation);
        self.add_hidden_key(relation).await
    }

    /// The same for the hidden key alone.
    pub(super) async fn add_hidden_key(&mut self, relation: &mut RelationDescriptor) -> Result<()> {
        let name = relation.name.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
        if table.primary.keys.is_empty() {
            let mut rowid = plain_column(free_column_name(table), DataType::INT8, NO_TYPMOD);
            (rowid.not_null, rowid.hidden, rowid.default) = (true, true, Some(ROWID_DEFAULT.into()));
            let column = push_column(&name, table, rowid)?;
            table.primary.keys = vec![IndexKey { column, descending: false, nulls_first: false }];
            table.primary.name = object_name(&name, "", "rowid_key");
            table.primary.oid = self.store.allocate_oid().await?;
        }
        Ok(())
    }

    /// The analyzer for an expression that is stored already, in which a plain name finds the overloads of `citext`.
    pub(super) fn analyzer_of_stored(&self) -> Box<dyn Analyzer + Send + '_> {
        let mut path = self.search_path.to_vec();
        path.extend(citext_schema(self.catalog(), self.database).map(str::to_owned).filter(|schema| !self.search_path.contains(schema)));
        self.analyzer.within(&path)
    }

    /// Binds generated columns' expressions against the finished column list. Those that are not `written` come from stored definitions.
    fn bind_generated(&self, relation: &mut RelationDescriptor, written: &[TableElement]) -> Result<()> {
        let frozen = relation.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
        for column in table.columns.iter_mut().filter(|c| !c.index_expression && c.id != PARTITION_NUMBER) {
            if let Some(text) = &column.generated {
                let expr = crate::front::parse_expression(text)?.1;
                let catalog = self.changes.snapshot();
                let what = "GENERATED ALWAYS AS";
                refuse_generated_source(text, &frozen)?;
                let bound = if declares_expression(written, &column.name) {
                    self.analyzer.expression(catalog, Some(&frozen), &expr, column.ty, column.typmod, what)?
                } else {
                    self.analyzer_of_stored().expression(catalog, Some(&frozen), &expr, column.ty, column.typmod, what)?
                };
                column.generated = Some(bound);
                frozen.table().map_or(Ok(()), |table| super::generated::check_virtual(column, table))?;
            }
        }
        Ok(())
    }
}

/// What stands behind `INSERT INTO table` to fill its visible columns with a query's.
pub(super) fn columns_and_query(relation: &RelationDescriptor, query: &str) -> String {
    let columns = relation.table().map(|t| &t.columns[..]).unwrap_or_default();
    let names: Vec<String> = columns.iter().filter(|c| !c.hidden).map(|c| quote(&c.name)).collect();
    if names.is_empty() { format!(" {query}") } else { format!(" ({}) {query}", names.join(", ")) }
}

/// The constraints of columns, then those of the table, each in order of appearance.
fn constraints_of(elements: &[TableElement]) -> Vec<&ConstraintDefinition> {
    let of_columns = elements.iter().filter_map(|e| if let TableElement::Column(c) = e { Some(c) } else { None });
    let of_columns = of_columns.flat_map(|c| constraints_among(&c.properties));
    let of_table = elements.iter().filter_map(|e| if let TableElement::Constraint(c) = e { Some(c) } else { None });
    of_columns.chain(of_table).collect()
}

/// The constraints among a column's properties.
pub(super) fn constraints_among(properties: &[ColumnProperty]) -> impl Iterator<Item = &ConstraintDefinition> {
    properties.iter().filter_map(|p| if let ColumnProperty::Constraint(c) = p { Some(c) } else { None })
}

fn free_column_name(table: &TableDescriptor) -> String {
    let mut name = "rowid".to_owned();
    while table.column_named(&name).is_some() {
        name.push('_');
    }
    name
}
