//! CREATE, ALTER and DROP PUBLICATION.

use sqlparser::ast::ObjectName;

use super::{boolean_option, error, refuse_repeated};
use crate::catalog::descriptor::{FIRST_USER_OID, Oid, PUBLIC_SCHEMA_OID, RelationDescriptor};
use crate::catalog::replication::{Definitions, Operations, Publication, is_publishable};
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ListChange, Parameter, PublicationChange, PublicationMember};
use crate::rights::Privileges;
use crate::rights::check::{self, denied, not_owner, refused};

fn operations(list: &str) -> Result<Operations> {
    let mut all = Operations::default();
    (all.insert, all.update, all.delete, all.truncate) = (false, false, false, false);
    for word in list.split(',').map(|word| word.trim().to_ascii_lowercase()).filter(|word| !word.is_empty()) {
        *match word.as_str() {
            "insert" => &mut all.insert,
            "update" => &mut all.update,
            "delete" => &mut all.delete,
            "truncate" => &mut all.truncate,
            _ => return error(SqlState::SYNTAX_ERROR, format!("unrecognized value for publication option \"publish\": \"{word}\"")),
        } = true;
    }
    Ok(all)
}

fn set_options(publication: &mut Publication, options: &[Parameter]) -> Result<()> {
    refuse_repeated(options)?;
    for (name, value) in options {
        match name.as_str() {
            "publish" => publication.operations = operations(value)?,
            "publish_via_partition_root" => publication.is_via_root = boolean_option(name, value)?,
            "publish_generated_columns" if value.eq_ignore_ascii_case("none") => {}
            "publish_generated_columns" => return Err(SqlError::unsupported("publishing generated columns")),
            _ => return error(SqlState::SYNTAX_ERROR, format!("unrecognized publication parameter: \"{name}\"")),
        }
    }
    Ok(())
}

/// The ids of a column list, ascending.
fn column_ids(relation: &RelationDescriptor, names: &[String]) -> Result<Vec<u32>> {
    let mut ids = vec![];
    for name in names {
        let Some(column) = check::columns(relation).iter().find(|column| column.name == *name && !column.hidden) else {
            return error(SqlState::UNDEFINED_COLUMN, format!("column \"{name}\" of relation \"{}\" does not exist", relation.name));
        };
        if column.generated.is_some() {
            return error(SqlState::INVALID_COLUMN_REFERENCE, format!("cannot use generated column \"{name}\" in publication column list"));
        }
        if ids.contains(&column.id) {
            return error(SqlState::DUPLICATE_OBJECT, format!("duplicate column \"{name}\" in publication column list"));
        }
        ids.push(column.id);
    }
    ids.sort_unstable();
    Ok(ids)
}

fn must_be_new(all: &Definitions, name: &str) -> Result<()> {
    match all.publication(name) {
        Ok(_) => error(SqlState::DUPLICATE_OBJECT, format!("publication \"{name}\" already exists")),
        Err(_) => Ok(()),
    }
}

impl DdlRun<'_> {
    pub(super) async fn change_publication(
        &mut self,
        all: &mut Definitions,
        name: &str,
        is_new: bool,
        changes: &[PublicationChange],
    ) -> Result<()> {
        let mut publication = if is_new { self.new_publication(all, name).await? } else { self.owned_publication(all, name)?.clone() };
        for change in changes {
            match change {
                PublicationChange::AllTables if self.rights().is_superuser() => publication.has_all_tables = true,
                PublicationChange::AllTables => return Err(refused("must be superuser to create FOR ALL TABLES publication")),
                PublicationChange::Members(change, members) => self.change_published_members(&mut publication, *change, members)?,
                PublicationChange::Options(options) => set_options(&mut publication, options)?,
                PublicationChange::Rename(name) => publication.name = must_be_new(all, name).map(|()| name.clone())?,
                PublicationChange::Owner(owner) => self.give_publication(&mut publication, self.role_oid(owner)?)?,
            }
        }
        self.check_column_lists(&publication)?;
        self.check_row_filters(&publication, changes)?;
        all.publications.retain(|other| other.id != publication.id);
        all.publications.push(publication);
        all.publications.sort_by_key(|publication| publication.id);
        Ok(())
    }

    pub(super) fn drop_publications(&mut self, all: &mut Definitions, names: &[String], if_exists: bool) -> Result<()> {
        let mut dropped = vec![];
        for name in names {
            match self.owned_publication(all, name) {
                Err(error) if if_exists && error.code == SqlState::UNDEFINED_OBJECT => {
                    self.notice(SqlState::SUCCESS, format!("{}, skipping", error.message));
                }
                found => dropped.push(found?.id),
            }
        }
        all.publications.retain(|publication| !dropped.contains(&publication.id));
        Ok(())
    }

    async fn new_publication(&self, all: &Definitions, name: &str) -> Result<Publication> {
        self.may_create_publications(self.role)?;
        must_be_new(all, name)?;
        let mut publication = Publication::default();
        (publication.id, publication.name, publication.owner) = (self.store.allocate_oid().await?, name.to_owned(), self.role);
        Ok(publication)
    }

    fn may_create_publications(&self, role: Oid) -> Result<()> {
        let database = self.current_database()?;
        if self.rights().of(role).on_database(&database, Privileges::CREATE).is_empty() {
            return Err(denied("database", &database.name));
        }
        Ok(())
    }

    pub(in crate::ddl) fn owned_publication<'d>(&self, all: &'d Definitions, name: &str) -> Result<&'d Publication> {
        let publication = all.publication(name)?;
        if self.rights().has(publication.owner) { Ok(publication) } else { Err(not_owner("publication", name)) }
    }

    pub(super) fn give_publication(&self, publication: &mut Publication, owner: Oid) -> Result<()> {
        if owner != publication.owner && !self.rights().is_superuser() {
            self.may_give_to(owner)?;
            self.may_create_publications(owner)?;
            if publication.has_all_tables || !publication.schemas.is_empty() {
                self.must_be_superuser_to_own(owner, "publication", &publication.name)?;
            }
        }
        publication.owner = owner;
        Ok(())
    }

    fn change_published_members(&self, publication: &mut Publication, change: ListChange, members: &[PublicationMember]) -> Result<()> {
        if publication.has_all_tables {
            let message = format!("publication \"{}\" is defined as FOR ALL TABLES", publication.name);
            return error(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        }
        if change == ListChange::Set {
            (publication.tables, publication.schemas, publication.row_filters) = Default::default();
        }
        let before = publication.clone();
        for member in members {
            match member {
                PublicationMember::Table { name, only, columns, filter } => {
                    for relation in self.with_heirs_to_publish(name, *only)? {
                        let is_member = before.tables.contains_key(&relation.id);
                        let is_repeated = !is_member && publication.tables.contains_key(&relation.id);
                        self.change_published_table(publication, change, &relation, columns.as_deref(), is_member)?;
                        self.change_row_filter(publication, change, &relation, filter.as_deref(), is_repeated)?;
                    }
                }
                PublicationMember::Schema(name) => {
                    let schema = name.as_deref().map_or_else(|| self.creation_schema(), |name| self.schema_oid(name))?;
                    self.change_published_schema(publication, change, schema, before.schemas.contains(&schema))?;
                }
            }
        }
        Ok(())
    }

    fn with_heirs_to_publish(&self, name: &ObjectName, only: bool) -> Result<Vec<RelationDescriptor>> {
        let (mut all, mut next) = (vec![self.relation(name)?], 0);
        while let Some(heirs) = all.get(next).filter(|_| !only).map(|relation| relation.heirs.clone()) {
            all.extend(heirs.iter().filter_map(|heir| self.catalog().relations.get(heir)).map(|heir| heir.as_ref().clone()));
            next += 1;
        }
        // A table can inherit through several parents.
        let mut seen = std::collections::BTreeSet::new();
        all.retain(|relation| seen.insert(relation.id));
        Ok(all)
    }

    fn change_published_table(
        &self,
        publication: &mut Publication,
        change: ListChange,
        relation: &RelationDescriptor,
        columns: Option<&[String]>,
        is_member: bool,
    ) -> Result<()> {
        let name = &relation.name;
        match (change, is_member) {
            (ListChange::Drop, _) if columns.is_some() => {
                return error(SqlState::SYNTAX_ERROR, "column list must not be specified in ALTER PUBLICATION ... DROP");
            }
            (ListChange::Drop, true) => drop(publication.tables.remove(&relation.id)),
            (ListChange::Drop, false) => {
                return error(SqlState::UNDEFINED_OBJECT, format!("relation \"{name}\" is not part of the publication"));
            }
            (_, true) => {
                let message = format!("relation \"{name}\" is already member of publication \"{}\"", publication.name);
                return error(SqlState::DUPLICATE_OBJECT, message);
            }
            (_, false) => {
                self.rights().own(relation)?;
                if !is_publishable(self.catalog(), relation) {
                    let error = SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("cannot add relation \"{name}\" to publication"));
                    return Err(error.detail("Only tables that are neither temporary nor unlogged can be published."));
                }
                publication.tables.insert(relation.id, columns.map(|names| column_ids(relation, names)).transpose()?);
            }
        }
        Ok(())
    }

    fn change_published_schema(&self, publication: &mut Publication, change: ListChange, schema: Oid, is_member: bool) -> Result<()> {
        let name = self.schema_name(schema);
        match (change, is_member) {
            (ListChange::Drop, true) => drop(publication.schemas.remove(&schema)),
            (ListChange::Drop, false) => {
                return error(SqlState::UNDEFINED_OBJECT, format!("tables from schema \"{name}\" are not part of the publication"));
            }
            _ if !self.rights().is_superuser() => return Err(refused("must be superuser to add or set schemas")),
            _ if schema < FIRST_USER_OID && schema != PUBLIC_SCHEMA_OID => {
                return error(SqlState::INVALID_PARAMETER_VALUE, format!("cannot add schema \"{name}\" to publication"));
            }
            (_, true) => {
                return error(
                    SqlState::DUPLICATE_OBJECT,
                    format!("schema \"{name}\" is already member of publication \"{}\"", publication.name),
                );
            }
            (_, false) => drop(publication.schemas.insert(schema)),
        }
        Ok(())
    }

    /// The root of a partition's tree, which has its columns; or the table itself.
    pub(super) fn holder_of<'r>(&'r self, relation: &'r RelationDescriptor) -> &'r RelationDescriptor {
        relation.partition.as_ref().and_then(|of| self.catalog().relations.get(&of.table)).map_or(relation, |root| root)
    }

    pub(super) fn has_partition_key(&self, relation: &RelationDescriptor) -> bool {
        crate::catalog::partition::division(self.holder_of(relation), relation.id).is_some()
    }

    /// After ATTACH or DETACH PARTITION: column lists and row filters follow the new ids of a table's columns.
    pub(in crate::ddl) fn renumber_published_columns(&mut self, table: Oid, new_id: &dyn Fn(u32) -> u32) -> Result<()> {
        let mut all = self.replication();
        for publication in &mut all.publications {
            if let Some(Some(list)) = publication.tables.get_mut(&table) {
                list.iter_mut().for_each(|id| *id = new_id(*id));
                list.sort_unstable();
            }
            if let Some(filter) = publication.row_filters.get_mut(&table) {
                *filter = meridian_sql_catalog::row_filter::renumbered(filter, new_id)?;
            }
        }
        self.store_replication(&all)
    }

    /// Refuses a column list that other parts of the publication would bypass.
    fn check_column_lists(&self, publication: &Publication) -> Result<()> {
        let listed = publication.tables.iter().filter(|(_, list)| list.is_some());
        for relation in listed.filter_map(|(table, _)| self.catalog().relations.get(table)) {
            let reason = if !publication.schemas.is_empty() {
                "Column lists cannot be specified in publications containing FOR TABLES IN SCHEMA elements."
            } else if self.has_partition_key(relation) && !publication.is_via_root {
                "Column lists cannot be specified for partitioned tables when publish_via_partition_root is false."
            } else {
                continue;
            };
            let schema = self.catalog().schemas.get(&relation.schema).map_or("", |schema| &schema.name);
            let message =
                format!("cannot use column list for relation \"{schema}.{}\" in publication \"{}\"", relation.name, publication.name);
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message).detail(reason));
        }
        Ok(())
    }
}
